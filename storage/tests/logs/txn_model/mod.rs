//! A model of transactions that predicts the log's results, and a `read_committed` consumer.

#![allow(dead_code, reason = "each test file is a crate of its own and uses a part")]

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol::records::{BatchBuilder, batches};
use storage::{PartitionLog, ProducerState};

/// A record: key and value.
pub(crate) type Pair = (String, String);

/// The contents of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BatchContent {
    /// A producer's records, starting at a sequence number.
    Records { sequence: i32, transactional: bool, pairs: Vec<Pair> },
    /// A transaction marker.
    Marker { committed: bool, coordinator_epoch: i32 },
}

/// A batch in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) base: i64,
    /// The producer ID and epoch, or −1 for both.
    pub(crate) producer: (i64, i16),
    pub(crate) content: BatchContent,
}

impl Event {
    pub(crate) fn next_offset(&self) -> i64 {
        match &self.content {
            BatchContent::Records { pairs, .. } => self.base + pairs.len() as i64,
            BatchContent::Marker { .. } => self.base + 1,
        }
    }
}

/// A producer's expected state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedProducer {
    pub(crate) epoch: i16,
    pub(crate) next_sequence: i32,
    pub(crate) coordinator_epoch: i32,
    pub(crate) txn_first_offset: Option<i64>,
}

impl ExpectedProducer {
    pub(crate) fn from_state(state: &ProducerState) -> ExpectedProducer {
        ExpectedProducer {
            epoch: state.producer_epoch,
            next_sequence: state.last_sequence + 1,
            coordinator_epoch: state.coordinator_epoch,
            txn_first_offset: state.current_txn_start_offset,
        }
    }
}

/// The state derived from a list of batches.
#[derive(Debug, Default)]
pub(crate) struct ReplayedState {
    pub(crate) producers: BTreeMap<i64, ExpectedProducer>,
    /// Each completed transaction's producer, first and last offset, and whether it committed, in marker order.
    pub(crate) completed: Vec<(i64, i64, i64, bool)>,
    /// The records that a `read_committed` consumer sees, by offset.
    pub(crate) committed: BTreeMap<i64, Pair>,
}

impl ReplayedState {
    pub(crate) fn from_events(events: &[Event]) -> ReplayedState {
        let mut replayed = ReplayedState::default();
        let mut pending: BTreeMap<i64, Vec<(i64, Pair)>> = BTreeMap::new();
        for event in events {
            let (id, epoch) = event.producer;
            let fresh = ExpectedProducer { epoch, next_sequence: 0, coordinator_epoch: -1, txn_first_offset: None };
            let state = replayed.producers.entry(id).or_insert(fresh);
            if state.epoch != epoch {
                (state.epoch, state.next_sequence) = (epoch, 0);
            }
            match &event.content {
                BatchContent::Records { sequence, transactional, pairs } => {
                    state.next_sequence = sequence + pairs.len() as i32;
                    let records = (event.base..).zip(pairs.iter().cloned());
                    if *transactional {
                        state.txn_first_offset.get_or_insert(event.base);
                        pending.entry(id).or_default().extend(records);
                    } else {
                        replayed.committed.extend(records);
                    }
                }
                BatchContent::Marker { committed, coordinator_epoch } => {
                    state.coordinator_epoch = *coordinator_epoch;
                    let records = pending.remove(&id).unwrap_or_default();
                    if let Some(first) = state.txn_first_offset.take() {
                        replayed.completed.push((id, first, event.base, *committed));
                    }
                    if *committed {
                        replayed.committed.extend(records);
                    }
                }
            }
        }
        replayed.producers.remove(&-1);
        replayed
    }

    pub(crate) fn first_open_txn_offset(&self) -> Option<i64> {
        self.producers.values().filter_map(|state| state.txn_first_offset).min()
    }

    /// Returns the producer and first offset of the aborted transactions that overlap `from..upper`, in marker order.
    pub(crate) fn aborted(&self, from: i64, upper: i64) -> Vec<(i64, i64)> {
        let overlaps = |txn: &&(i64, i64, i64, bool)| !txn.3 && txn.2 >= from && txn.1 < upper;
        self.completed.iter().filter(overlaps).map(|txn| (txn.0, txn.1)).collect()
    }
}

/// Encodes a batch of records as a client sends it.
pub(crate) fn batch(producer: (i64, i16), sequence: i32, transactional: bool, pairs: &[Pair], now_ms: i64) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    if producer.0 >= 0 {
        builder = builder.producer(producer.0, producer.1, sequence);
    }
    if transactional {
        builder = builder.transactional();
    }
    for (key, value) in pairs {
        builder.append(now_ms, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
    }
    builder.build().freeze()
}

/// Returns the log's batches that have survived deletion and compaction.
pub(crate) fn events(log: &PartitionLog) -> Vec<Event> {
    let mut found = Vec::new();
    for_each_batch(log, log.log_start_offset(), log.log_end_offset(), |batch, _| {
        let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().to_vec()).unwrap();
        let content = match batch.end_txn_marker() {
            Some(end) => BatchContent::Marker { committed: end.committed, coordinator_epoch: end.coordinator_epoch },
            None => {
                let records = batch.records(1 << 20).unwrap();
                let pairs = records.iter().map(Result::unwrap).map(|record| (text(record.key), text(record.value)));
                let (sequence, transactional) = (batch.base_sequence(), batch.is_transactional());
                BatchContent::Records { sequence, transactional, pairs: pairs.collect() }
            }
        };
        found.push(Event {
            base: batch.base_offset(),
            producer: (batch.producer_id(), batch.producer_epoch()),
            content,
        });
    });
    found
}

/// Returns the records that a consumer with `isolation.level=read_committed` delivers, from `from` up to the last
/// stable offset.
pub(crate) fn read_committed(log: &PartitionLog, from: i64) -> BTreeMap<i64, Pair> {
    let upper = log.last_stable_offset(log.log_end_offset());
    let mut seen = BTreeMap::new();
    let mut aborted_producers: BTreeSet<i64> = BTreeSet::new();
    let mut fetch = None;
    for_each_batch(log, from, upper, |batch, fetched| {
        if fetch.as_ref().is_none_or(|(range, _)| range != fetched) {
            let mut aborted = log.aborted_transactions(fetched.start, fetched.end).unwrap();
            aborted.sort_by_key(|txn| std::cmp::Reverse(txn.first_offset));
            fetch = Some((fetched.clone(), aborted));
            aborted_producers.clear();
        }
        let (_, aborted) = fetch.as_mut().unwrap();
        while aborted.last().is_some_and(|txn| txn.first_offset <= batch.last_offset()) {
            aborted_producers.insert(aborted.pop().unwrap().producer_id);
        }
        if batch.is_control() {
            if batch.end_txn_marker().is_some_and(|marker| !marker.committed) {
                aborted_producers.remove(&batch.producer_id());
            }
            return;
        }
        if batch.is_transactional() && aborted_producers.contains(&batch.producer_id()) {
            return;
        }
        for record in &batch.records(1 << 20).unwrap() {
            let record = record.unwrap();
            let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().to_vec()).unwrap();
            if record.offset >= from {
                seen.insert(record.offset, (text(record.key), text(record.value)));
            }
        }
    });
    seen
}

/// Calls `visit` with each batch and the offset range of the read that returned it.
fn for_each_batch(
    log: &PartitionLog,
    from: i64,
    upper: i64,
    mut visit: impl FnMut(&protocol::records::Batch<'_>, &std::ops::Range<i64>),
) {
    let mut offset = from;
    while offset < upper {
        let read = log.read(offset, 700, upper, true).unwrap();
        let all: Vec<_> = read.records.chunks().iter().flat_map(|chunk| batches(chunk)).map(Result::unwrap).collect();
        let Some(last) = all.last() else { break };
        let fetched = offset..last.next_offset();
        all.iter().for_each(|batch| visit(batch, &fetched));
        offset = fetched.end;
    }
}
