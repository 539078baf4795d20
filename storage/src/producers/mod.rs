//! A log's producer state: deduplicates retries (KIP-98) and tracks open transactions.
//!
//! For each producer, the log keeps the epoch, the last five batches, the first offset of the open transaction and the
//! last coordinator epoch. A batch with the next sequence is new. A batch that matches one of the five is a duplicate
//! and gets the original offset. Any other batch is out of order (`validation.rs`).
//!
//! The state is a function of the log's batches, and snapshots (`snapshot.rs`) only speed up loading. The exceptions are
//! batches that are no longer on this disk, and pending verifications (`verification.rs`), which exist only in memory.
//!
//! Of a mirrored batch's producer, only the open transaction is kept. Its ID is another cluster's, and a local producer
//! with the same one would have its batches taken for duplicates.

mod earlier_batches;
mod replay;
mod snapshot;
mod snapshot_files;
mod validation;
mod verification;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};

use protocol::records::{Batch, is_mirrored_epoch};

pub(crate) use replay::load_producers;
pub(crate) use snapshot_files::{
    remove_old_snapshots, remove_snapshots_beyond, remove_snapshots_except, snapshot_offsets, snapshot_path,
};
pub use validation::TxnMarker;
pub(crate) use validation::{SequenceCheck, check_marker};
pub use verification::{TransactionCheck, Verification, VerificationGuard, VerificationRequest};

use crate::segment::txn_index::AbortedTxn;
use verification::Verifications;

/// The number of batches retained per producer, which equals a client's maximum in-flight requests.
const BATCHES_RETAINED: usize = 5;

static PRODUCER_COUNT: AtomicUsize = AtomicUsize::new(0);

/// The number of producer states in all logs of this process.
pub fn producer_count() -> usize {
    PRODUCER_COUNT.load(Ordering::Relaxed)
}

/// The number of producers that one log has added to the process-wide [`producer_count`].
#[derive(Debug, Default)]
struct CountContribution(usize);

impl CountContribution {
    fn set(&mut self, count: usize) {
        if count != self.0 {
            PRODUCER_COUNT.fetch_add(count.wrapping_sub(self.0), Ordering::Relaxed);
            self.0 = count;
        }
    }
}

impl Drop for CountContribution {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BatchMetadata {
    first_sequence: i32,
    last_sequence: i32,
    last_offset: i64,
    offset_delta: i32,
    timestamp: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProducerEntry {
    epoch: i16,
    batches: VecDeque<BatchMetadata>,
    /// The maximum timestamp of the producer's last batch or marker.
    last_timestamp: i64,
    /// The epoch of the coordinator that ended the last transaction, or −1.
    coordinator_epoch: i32,
    /// The first offset of the open transaction.
    txn_first_offset: Option<i64>,
    /// The time, by the broker's clock, at which the producer's last batch or marker was applied.
    last_seen_ms: i64,
}

impl ProducerEntry {
    fn new(epoch: i16, now_ms: i64) -> ProducerEntry {
        ProducerEntry {
            epoch,
            batches: VecDeque::new(),
            last_timestamp: -1,
            coordinator_epoch: -1,
            txn_first_offset: None,
            last_seen_ms: now_ms,
        }
    }

    /// Sets the epoch. A new epoch resets the sequence numbers.
    fn set_epoch(&mut self, epoch: i16) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.batches.clear();
        }
    }
}

/// The producers of one log.
#[derive(Debug, Default)]
pub(crate) struct ProducerStates {
    producers: BTreeMap<i64, ProducerEntry>,
    /// The producer IDs of open transactions, by first offset.
    open_txns: BTreeMap<i64, i64>,
    verifications: Verifications,
    limit: usize,
    count_contribution: CountContribution,
    /// Whether the state began with a snapshot, and so covers the batches before the log's first segment.
    pub(crate) is_from_snapshot: bool,
}

/// A transaction that a commit or abort marker has ended. Despite its type, `txn` describes a committed transaction
/// too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CompletedTxn {
    pub(crate) txn: AbortedTxn,
    pub(crate) committed: bool,
}

/// A producer's state, as returned by DescribeProducers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerState {
    pub producer_id: i64,
    /// The epoch of the last batch or marker.
    pub producer_epoch: i16,
    /// The sequence of the last record, or −1 if there is none in this epoch.
    pub last_sequence: i32,
    /// The maximum timestamp of the last batch or marker in ms, or −1.
    pub last_timestamp: i64,
    /// The epoch of the coordinator that ended the last transaction on this partition, or −1.
    pub coordinator_epoch: i32,
    /// The first offset of the open transaction.
    pub current_txn_start_offset: Option<i64>,
}

/// Identifies the batch that compaction must keep to preserve a producer's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastRecord {
    /// The data batch with this last offset, which holds the producer's last sequence.
    Data(i64),
    /// The producer has written no data in its current epoch (the value), so the transaction marker with that epoch
    /// must be kept.
    Marker(i16),
    /// The last batch may be truncated, which would make an earlier one the last. So all are kept.
    Uncommitted,
}

impl LastRecord {
    /// Becomes `Uncommitted` unless it is known to lie below `high_watermark`. The offset of a marker is not known.
    pub(crate) fn mark_uncommitted_from(&mut self, high_watermark: i64) {
        if !matches!(self, LastRecord::Data(offset) if *offset < high_watermark) {
            *self = LastRecord::Uncommitted;
        }
    }
}

impl ProducerStates {
    /// Creates an empty state that tracks at most `limit` producers. Producers with an open transaction are kept even
    /// beyond the limit.
    pub(crate) fn new(limit: usize) -> ProducerStates {
        ProducerStates { verifications: Verifications::new(limit), limit, ..ProducerStates::default() }
    }

    /// Returns the number of tracked producers.
    pub(crate) fn len(&self) -> usize {
        self.producers.len()
    }

    /// Returns the first offset of the oldest open transaction.
    pub(crate) fn first_open_txn_offset(&self) -> Option<i64> {
        self.open_txns.first_key_value().map(|(first_offset, _)| *first_offset)
    }

    /// Returns when the oldest open transaction was last written to, by the broker's clock.
    pub(crate) fn first_open_txn_written_ms(&self) -> Option<i64> {
        let (_, id) = self.open_txns.first_key_value()?;
        self.producers.get(id).map(|producer| producer.last_seen_ms)
    }

    /// Returns the state of every producer, ordered by producer ID.
    pub(crate) fn states(&self) -> Vec<ProducerState> {
        let state = |(id, producer): (&i64, &ProducerEntry)| ProducerState {
            producer_id: *id,
            producer_epoch: producer.epoch,
            last_sequence: producer.batches.back().map_or(-1, |metadata| metadata.last_sequence),
            last_timestamp: producer.last_timestamp,
            coordinator_epoch: producer.coordinator_epoch,
            current_txn_start_offset: producer.txn_first_offset,
        };
        self.producers.iter().map(state).collect()
    }

    /// Returns the batch that compaction must keep for each producer ID.
    pub(crate) fn last_records(&self) -> BTreeMap<i64, LastRecord> {
        let last = |producer: &ProducerEntry| {
            let data = producer.batches.back().map(|metadata| LastRecord::Data(metadata.last_offset));
            data.unwrap_or(LastRecord::Marker(producer.epoch))
        };
        self.producers.iter().map(|(id, producer)| (*id, last(producer))).collect()
    }

    /// Applies an appended batch. Returns the transaction that it completes, if any.
    pub(crate) fn apply(&mut self, batch: &Batch<'_>, now_ms: i64) -> Option<CompletedTxn> {
        if !batch.has_producer_id() {
            return None;
        }
        if is_mirrored_epoch(batch.partition_leader_epoch()) {
            return self.apply_mirrored(batch, now_ms);
        }
        if batch.is_control() {
            return self.apply_marker(batch, now_ms);
        }
        let id = batch.producer_id();
        let producer = self.entry(batch, now_ms);
        if producer.batches.len() == BATCHES_RETAINED {
            producer.batches.pop_front();
        }
        producer.last_timestamp = batch.max_timestamp();
        producer.batches.push_back(BatchMetadata {
            first_sequence: batch.base_sequence(),
            last_sequence: batch.last_sequence(),
            last_offset: batch.last_offset(),
            offset_delta: batch.last_offset_delta(),
            timestamp: batch.max_timestamp(),
        });
        if batch.is_transactional() {
            if producer.txn_first_offset.is_none() {
                producer.txn_first_offset = Some(batch.base_offset());
                self.open_txns.insert(batch.base_offset(), id);
            }
            // The transaction is now open on this partition, so its pending verification is no longer needed.
            self.verifications.remove(id);
        }
        None
    }

    fn apply_mirrored(&mut self, batch: &Batch<'_>, now_ms: i64) -> Option<CompletedTxn> {
        let id = batch.producer_id();
        if batch.is_control() {
            let completed = self.apply_marker(batch, now_ms);
            if self.producers.get(&id).is_some_and(|producer| producer.txn_first_offset.is_none()) {
                self.producers.remove(&id);
                self.count_contribution.set(self.producers.len());
            }
            return completed;
        }
        // Compaction may have emptied the last batch of an aborted transaction, and then the marker too.
        if batch.is_transactional() && batch.record_count() > 0 {
            let producer = self.entry(batch, now_ms);
            producer.last_timestamp = batch.max_timestamp();
            let first_offset = *producer.txn_first_offset.get_or_insert(batch.base_offset());
            self.open_txns.insert(first_offset, id);
        }
        None
    }

    fn apply_marker(&mut self, batch: &Batch<'_>, now_ms: i64) -> Option<CompletedTxn> {
        let marker = batch.end_txn_marker();
        if marker.is_none() && batch.record_count() > 0 {
            return None;
        }
        let (id, epoch) = (batch.producer_id(), batch.producer_epoch());
        let ends_earlier_epoch = self
            .producers
            .get(&id)
            .is_some_and(|producer| producer.txn_first_offset.is_some() && producer.epoch < epoch);
        let producer = self.entry(batch, now_ms);
        // Kafka's log cleaner removes the record from the marker of a fully compacted transaction. Such an empty marker
        // only updates the producer epoch, which `entry` has taken from the batch header.
        let marker = marker?;
        producer.coordinator_epoch = marker.coordinator_epoch;
        producer.last_timestamp = batch.max_timestamp();
        let first_offset = producer.txn_first_offset.take();
        // With transaction version 2, the next transaction has the marker's epoch, and may be waiting for this marker.
        if !(ends_earlier_epoch && self.verifications.is_for_epoch(id, epoch)) {
            self.verifications.remove(id);
        }
        let first_offset = first_offset?;
        self.open_txns.remove(&first_offset);
        let last_offset = batch.last_offset();
        let last_stable_offset = self.first_open_txn_offset().unwrap_or(last_offset + 1);
        let txn = AbortedTxn { producer_id: id, first_offset, last_offset, last_stable_offset };
        Some(CompletedTxn { txn, committed: marker.committed })
    }

    /// Returns the state of a batch's producer, creating it if necessary and updating its epoch.
    fn entry(&mut self, batch: &Batch<'_>, now_ms: i64) -> &mut ProducerEntry {
        if !self.producers.contains_key(&batch.producer_id()) {
            if self.producers.len() >= self.limit {
                self.evict_oldest();
            }
            self.count_contribution.set(self.producers.len() + 1);
        }
        let fresh = || ProducerEntry::new(batch.producer_epoch(), now_ms);
        let producer = self.producers.entry(batch.producer_id()).or_insert_with(fresh);
        producer.set_epoch(batch.producer_epoch());
        producer.last_seen_ms = now_ms;
        producer
    }

    /// Evicts the least recently seen producer. Producers with an open transaction are kept, because their marker is
    /// still to come.
    fn evict_oldest(&mut self) {
        let idle = self.producers.iter().filter(|(_, producer)| producer.txn_first_offset.is_none());
        if let Some(id) = idle.min_by_key(|(_, producer)| producer.last_seen_ms).map(|(id, _)| *id) {
            self.producers.remove(&id);
        }
    }

    /// Removes producers that have been idle for `expiration_ms` and have no open transaction. Their own timestamps must agree,
    /// because the broker's clock may have been behind when it last saw them.
    pub(crate) fn expire(&mut self, now_ms: i64, expiration_ms: u64) {
        let expiration_ms = i64::try_from(expiration_ms).unwrap_or(i64::MAX);
        let is_live = |since_ms: i64| now_ms.saturating_sub(since_ms) < expiration_ms;
        self.producers.retain(|_, producer| {
            producer.txn_first_offset.is_some() || is_live(producer.last_seen_ms.max(producer.last_timestamp))
        });
        self.verifications.retain(is_live);
        self.count_contribution.set(self.producers.len());
    }

    pub(crate) fn contains(&self, producer_id: i64) -> bool {
        self.producers.contains_key(&producer_id)
    }

    /// Removes all state before a rebuild.
    pub(crate) fn clear(&mut self) {
        self.producers.clear();
        self.open_txns.clear();
        self.verifications.clear();
        self.is_from_snapshot = false;
        self.count_contribution.set(0);
    }

    fn restore(&mut self, entries: impl Iterator<Item = (i64, ProducerEntry)>) {
        self.producers.extend(entries);
        self.count_contribution.set(self.producers.len());
        let open_txns = |(id, producer): (&i64, &ProducerEntry)| Some((producer.txn_first_offset?, *id));
        self.open_txns = self.producers.iter().filter_map(open_txns).collect();
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use protocol::records::{BatchBuilder, EndTxnMarker, MarkerPosition, control_batch};

    use super::*;
    use crate::AppendError;
    use crate::batch_validation::AppendOrigin;
    use crate::disk::OsDisk;

    fn batch(epoch: i16, sequence: i32, count: usize, base_offset: i64) -> BytesMut {
        let mut builder = BatchBuilder::new(base_offset).producer(7, epoch, sequence);
        for _ in 0..count {
            builder.append(1000, None, Some(b"v"), &[]);
        }
        builder.build()
    }

    fn check(producers: &ProducerStates, bytes: &[u8]) -> Result<SequenceCheck, AppendError> {
        producers.check(&Batch::parse(bytes).unwrap(), AppendOrigin::Client, TransactionCheck::Ongoing)
    }

    fn apply(producers: &mut ProducerStates, bytes: &[u8]) {
        producers.apply(&Batch::parse(bytes).unwrap(), 1000);
    }

    #[test]
    fn sequence_is_new_duplicate_or_out_of_order() {
        let mut producers = ProducerStates::new(10);
        for i in 0..7 {
            let next = batch(0, i * 2, 2, i64::from(i) * 2);
            assert_eq!(check(&producers, &next).unwrap(), SequenceCheck::New);
            apply(&mut producers, &next);
        }
        let duplicate = SequenceCheck::Duplicate { base_offset: 4, last_offset: 5, timestamp: 1000 };
        assert_eq!(check(&producers, &batch(0, 4, 2, 0)).unwrap(), duplicate);
        // Only five batches are retained, so a retry of the sixth-last batch is out of order.
        assert!(matches!(check(&producers, &batch(0, 2, 2, 0)), Err(AppendError::OutOfOrderSequence { .. })));
        assert!(matches!(check(&producers, &batch(0, 16, 1, 0)), Err(AppendError::OutOfOrderSequence { .. })));
    }

    #[test]
    fn new_epoch_starts_at_sequence_zero_and_fences_the_old_epoch() {
        let mut producers = ProducerStates::new(10);
        apply(&mut producers, &batch(3, 0, 1, 0));
        assert!(matches!(check(&producers, &batch(4, 5, 1, 0)), Err(AppendError::OutOfOrderSequence { .. })));
        apply(&mut producers, &batch(4, 0, 1, 1));
        assert!(matches!(check(&producers, &batch(3, 1, 1, 0)), Err(AppendError::InvalidProducerEpoch { .. })));
    }

    #[test]
    fn sequences_wrap() {
        let mut producers = ProducerStates::new(10);
        apply(&mut producers, &batch(0, i32::MAX - 1, 2, 0));
        assert_eq!(check(&producers, &batch(0, 0, 1, 2)).unwrap(), SequenceCheck::New);
    }

    #[test]
    fn snapshot_restores_all_producer_state() {
        let dir = tempfile::tempdir().unwrap();
        let path = snapshot_path(dir.path(), 5);
        let mut producers = ProducerStates::new(10);
        for i in 0..7 {
            apply(&mut producers, &batch(2, i * 3, 3, i64::from(i) * 3));
        }
        producers.save(&OsDisk, dir.path(), 5, None).unwrap();
        let mut restored = ProducerStates::new(10);
        assert!(restored.load(&OsDisk, &path).unwrap());
        assert_eq!(restored.producers, producers.producers);
        let misplaced = snapshot_path(dir.path(), 6);
        std::fs::copy(&path, &misplaced).unwrap();
        assert!(!ProducerStates::new(10).load(&OsDisk, &misplaced).unwrap(), "it was taken at another offset");

        let mut damaged = std::fs::read(&path).unwrap();
        damaged[12] ^= 1;
        std::fs::write(&path, damaged).unwrap();
        assert!(!restored.load(&OsDisk, &path).unwrap());
    }

    #[test]
    fn the_number_of_producers_is_bounded_and_they_expire() {
        let mut producers = ProducerStates::new(2);
        for id in 0..5 {
            let mut builder = BatchBuilder::new(0).producer(id, 0, 0);
            builder.append(0, None, None, &[]);
            producers.apply(&Batch::parse(&builder.build()).unwrap(), id);
        }
        assert_eq!(producers.len(), 2);
        producers.expire(100, 97);
        assert_eq!(producers.len(), 1);
    }

    #[test]
    fn a_producer_expires_only_by_both_clocks() {
        for (timestamp, seen_ms) in [(0, 1_000), (1_000, 0)] {
            let (mut producers, mut builder) = (ProducerStates::new(2), BatchBuilder::new(0).producer(7, 0, 0));
            builder.append(timestamp, None, None, &[]);
            producers.apply(&Batch::parse(&builder.build()).unwrap(), seen_ms);
            let is_kept = [1_099, 1_100].map(|now_ms| {
                producers.expire(now_ms, 100);
                producers.contains(7)
            });
            assert_eq!(is_kept, [true, false], "seen at {seen_ms}");
        }
    }

    fn transactional(epoch: i16, sequence: i32, base_offset: i64) -> BytesMut {
        let mut builder = BatchBuilder::new(base_offset).producer(7, epoch, sequence).transactional();
        builder.append(1000, None, Some(b"v"), &[]);
        builder.build()
    }

    fn marker(epoch: i16, committed: bool, offset: i64) -> BytesMut {
        let position = MarkerPosition { offset, leader_epoch: 0, timestamp: 2000 };
        control_batch(EndTxnMarker { committed, coordinator_epoch: 3 }, 7, epoch, position)
    }

    #[test]
    fn a_transaction_is_open_from_its_first_batch_to_its_marker() {
        let mut producers = ProducerStates::new(10);
        apply(&mut producers, &transactional(0, 0, 5));
        apply(&mut producers, &transactional(0, 1, 6));
        assert_eq!(producers.first_open_txn_offset(), Some(5));
        assert!(matches!(check(&producers, &batch(0, 2, 1, 7)), Err(AppendError::InvalidTxnState { .. })));
        let ended = producers.apply(&Batch::parse(&marker(0, false, 7)).unwrap(), 1000).unwrap();
        let txn = AbortedTxn { producer_id: 7, first_offset: 5, last_offset: 7, last_stable_offset: 8 };
        assert_eq!(ended, CompletedTxn { txn, committed: false });
        assert_eq!(producers.first_open_txn_offset(), None);
        // The marker kept the epoch, so the next sequence number is still 2. Only a non-transactional batch is
        // accepted, because no transaction is open.
        assert!(matches!(check(&producers, &transactional(0, 2, 8)), Err(AppendError::InvalidTxnState { .. })));
        assert_eq!(check(&producers, &batch(0, 2, 1, 8)).unwrap(), SequenceCheck::New);
        assert!(
            producers.apply(&Batch::parse(&marker(0, false, 8)).unwrap(), 1000).is_none(),
            "the marker ends no transaction"
        );
    }

    #[test]
    fn marker_with_a_bumped_epoch_resets_the_sequence() {
        let mut producers = ProducerStates::new(10);
        apply(&mut producers, &transactional(0, 0, 0));
        apply(&mut producers, &marker(1, true, 1));
        assert!(matches!(check(&producers, &batch(0, 1, 1, 2)), Err(AppendError::InvalidProducerEpoch { .. })));
        assert!(matches!(check(&producers, &batch(1, 1, 1, 2)), Err(AppendError::OutOfOrderSequence { .. })));
        assert_eq!(check(&producers, &batch(1, 0, 1, 2)).unwrap(), SequenceCheck::New);
    }

    #[test]
    fn a_snapshot_restores_transactions_in_kafkas_fields() {
        let dir = tempfile::tempdir().unwrap();
        let path = snapshot_path(dir.path(), 9);
        let mut producers = ProducerStates::new(10);
        apply(&mut producers, &transactional(0, 0, 4));
        apply(&mut producers, &marker(1, true, 5));
        producers.save(&OsDisk, dir.path(), 9, None).unwrap();
        let file = std::fs::read(&path).unwrap();
        // Check the producer's entry in the snapshot file. Its fields are, in order: last sequence, last offset, offset
        // delta, timestamp, coordinator epoch, and first offset of the open transaction.
        let no_batch =
            [&(-1i32).to_be_bytes()[..], &(-1i64).to_be_bytes(), &0i32.to_be_bytes(), &2000i64.to_be_bytes()];
        assert_eq!(file[20..44], no_batch.concat());
        assert_eq!(file[44..56], [&3i32.to_be_bytes()[..], &(-1i64).to_be_bytes()].concat());
        apply(&mut producers, &transactional(1, 0, 6));
        producers.save(&OsDisk, dir.path(), 9, None).unwrap();
        assert_eq!(std::fs::read(&path).unwrap()[48..56], 6i64.to_be_bytes());
        let mut restored = ProducerStates::new(10);
        assert!(restored.load(&OsDisk, &path).unwrap());
        assert_eq!((&restored.producers, &restored.open_txns), (&producers.producers, &producers.open_txns));
    }

    #[test]
    fn producer_with_an_open_transaction_is_never_evicted() {
        let mut producers = ProducerStates::new(2);
        apply(&mut producers, &transactional(0, 0, 0));
        for id in 10..15 {
            let mut builder = BatchBuilder::new(id).producer(id, 0, 0);
            builder.append(0, None, None, &[]);
            producers.apply(&Batch::parse(&builder.build()).unwrap(), 2_000 + id);
        }
        producers.expire(1_000_000, 1);
        assert_eq!(producers.states().iter().map(|state| state.producer_id).collect::<Vec<_>>(), [7]);
        assert_eq!(producers.first_open_txn_offset(), Some(0));
        apply(&mut producers, &marker(0, true, 20));
        producers.expire(1_000_000, 1);
        assert_eq!(producers.len(), 0);
    }
}
