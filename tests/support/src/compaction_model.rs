//! A model of the records that a compacted log must keep and must drop.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use protocol::records::{BatchBuilder, Codec, batches};
use storage::{AppendOrigin, PartitionLog, Throttler};

/// Unthrottled compaction.
pub struct NoThrottle;

impl Throttler for NoThrottle {
    fn throttle(&self, _bytes: u64, is_cancelled: &dyn Fn() -> bool) -> bool {
        !is_cancelled()
    }
}

/// A record as it was appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub timestamp: i64,
    /// The last offset of its batch.
    pub batch_end: i64,
    pub codec: Codec,
    pub producer: (i64, i16),
    pub epoch: i32,
}

/// Every appended record by offset, and the changes that compaction may have made.
#[derive(Clone, Debug, Default)]
pub struct CompactionModel {
    pub written: BTreeMap<i64, WrittenRecord>,
    /// For each tombstone's offset, the time of the first compaction pass that may have set its delete horizon, which
    /// starts the tombstone's retention period.
    horizon_set_ms: BTreeMap<i64, i64>,
    /// Tombstones that compaction may have removed.
    removable: BTreeMap<i64, bool>,
    /// All offsets below this one were compacted.
    pub compacted_end: i64,
}

impl CompactionModel {
    /// Appends one batch of random records to the log and the model. Keys are drawn from `keys` distinct values.
    /// `producer` is the producer ID, epoch and first sequence number.
    pub fn append(&mut self, rng: &mut Rng, log: &PartitionLog, keys: u32, producer: (i64, i16, i32), now_ms: i64) {
        let codec = Codec::ALL[rng.usize(..Codec::ALL.len())];
        let mut builder = BatchBuilder::new(0).codec(codec, None);
        if producer.0 >= 0 {
            builder = builder.producer(producer.0, producer.1, producer.2);
        }
        let (base, count) =
            (log.log_end_offset(), 1 + rng.i64(0..if keys > 1_000 { 60 } else { i64::from(keys.min(12)) }));
        let epoch = (base / 100) as i32;
        for offset in base..base + count {
            let key = (log.config().compact || rng.bool()).then(|| format!("key {}", rng.u32(..keys)).into_bytes());
            let value = (rng.u32(..5) > 0 || key.is_none()).then(|| format!("value {offset} ").repeat(rng.usize(1..9)));
            let timestamp = now_ms + rng.i64(-20..20);
            builder.append(timestamp, key.as_deref(), value.as_deref().map(str::as_bytes), &[]);
            let value = value.map(String::into_bytes);
            let producer = if producer.0 < 0 { (-1, -1) } else { (producer.0, producer.1) };
            let batch_end = base + count - 1;
            self.written.insert(offset, WrittenRecord { key, value, timestamp, batch_end, codec, producer, epoch });
        }
        let appended = log.append_as_leader(builder.build().freeze(), epoch, AppendOrigin::Client, now_ms).unwrap();
        assert_eq!((appended.base_offset, appended.last_offset, appended.duplicate), (base, base + count - 1, false));
    }

    /// Records the start of a compaction pass that may compact the log up to `compacted_end`.
    pub fn record_pass_start(&mut self, compacted_end: i64, now_ms: i64, retention_ms: i64) {
        for (offset, record) in &self.written {
            if record.value.is_none() && *offset < compacted_end {
                match self.horizon_set_ms.get(offset) {
                    Some(horizon_set_ms) if horizon_set_ms + retention_ms <= now_ms => {
                        self.removable.insert(*offset, true);
                    }
                    Some(_) => {}
                    None if record.batch_end < compacted_end => drop(self.horizon_set_ms.insert(*offset, now_ms)),
                    None => {}
                }
            }
        }
    }

    /// Truncates the model at `end_offset`, after the log lost its tail.
    pub fn truncate(&mut self, end_offset: i64) {
        self.written.split_off(&end_offset);
        self.horizon_set_ms.split_off(&end_offset);
        self.removable.split_off(&end_offset);
    }

    /// Compares the log with the model and returns the log's records. Set `is_exact` if every compaction pass so far
    /// succeeded: the check then also requires that superseded records were removed.
    pub fn check(&self, log: &PartitionLog, is_exact: bool) -> BTreeMap<i64, WrittenRecord> {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        assert_eq!(
            self.written.keys().next_back().map_or(start, |last| last + 1).max(start),
            end,
            "the log end offset changed"
        );
        let found = read(log);
        for (offset, record) in &found {
            assert_eq!(Some(record), self.written.get(offset), "offset {offset}");
        }
        let mut latest_offsets: BTreeMap<&[u8], i64> = BTreeMap::new();
        let mut last_cleaned: BTreeMap<&[u8], i64> = BTreeMap::new();
        for (offset, record) in &self.written {
            if let Some(key) = &record.key {
                latest_offsets.insert(key, *offset);
                if *offset < self.compacted_end {
                    last_cleaned.insert(key, *offset);
                }
            }
        }
        for (offset, record) in self.written.range(start..) {
            let Some(key) = &record.key else {
                assert!(
                    !is_exact || *offset >= self.compacted_end || !found.contains_key(offset),
                    "{offset} has no key"
                );
                continue;
            };
            let is_last = latest_offsets[key.as_slice()] == *offset;
            let removable = self.removable.contains_key(offset);
            assert!(
                !is_last || removable || found.contains_key(offset),
                "{offset}, the latest for its key, was removed"
            );
            assert!(
                *offset < self.compacted_end || !is_exact || found.contains_key(offset),
                "{offset} was removed too early"
            );
            if is_exact && *offset < self.compacted_end {
                let is_superseded = last_cleaned[key.as_slice()] != *offset;
                assert!(!is_superseded || !found.contains_key(offset), "{offset} is superseded but was kept");
                assert!(!removable || !found.contains_key(offset), "tombstone {offset} was not removed");
            }
        }
        check_timestamp_lookups(log, &found);
        found
    }
}

fn check_timestamp_lookups(log: &PartitionLog, found: &BTreeMap<i64, WrittenRecord>) {
    let offset_and_timestamp = |(offset, record): (&i64, &WrittenRecord)| (*offset, record.timestamp);
    let newest = found.values().map(|record| record.timestamp).max();
    let expected = found.iter().map(offset_and_timestamp).find(|(_, timestamp)| Some(*timestamp) == newest);
    assert_eq!(log.offset_of_max_timestamp().unwrap(), expected);
    for wanted in found.values().step_by(7).flat_map(|record| [record.timestamp, record.timestamp + 1]) {
        let expected = found.iter().map(offset_and_timestamp).find(|(_, timestamp)| *timestamp >= wanted);
        assert_eq!(log.offset_for_timestamp(wanted).unwrap(), expected, "timestamp {wanted}");
    }
}

/// All records in a log, by offset, from its start on.
pub fn read(log: &PartitionLog) -> BTreeMap<i64, WrittenRecord> {
    let start = log.log_start_offset();
    let mut found = BTreeMap::new();
    for bytes in chunks(log) {
        for batch in batches(&bytes) {
            let batch = batch.unwrap();
            for record in &batch.records(1 << 20).unwrap() {
                let record = record.unwrap();
                let written = WrittenRecord {
                    key: record.key.map(<[u8]>::to_vec),
                    value: record.value.map(<[u8]>::to_vec),
                    timestamp: record.timestamp,
                    batch_end: batch.last_offset(),
                    codec: batch.codec(),
                    producer: (batch.producer_id(), batch.producer_epoch()),
                    epoch: batch.partition_leader_epoch(),
                };
                if record.offset >= start {
                    assert!(found.insert(record.offset, written).is_none(), "duplicate offset {}", record.offset);
                }
            }
        }
    }
    found
}

/// Returns all batches from the log start offset on, in read-sized chunks. Skips a compaction gap at the end.
pub fn chunks(log: &PartitionLog) -> Vec<Bytes> {
    let (mut offset, mut all) = (log.log_start_offset(), Vec::new());
    while offset < log.log_end_offset() {
        let read = log.read(offset, 5_000, i64::MAX, true).unwrap();
        let before = offset;
        for batch in read.records.chunks().iter().flat_map(|chunk| batches(chunk)) {
            let batch = batch.unwrap();
            assert!(batch.is_crc_valid() && batch.last_offset() >= offset, "{} after {offset}", batch.base_offset());
            offset = batch.next_offset();
        }
        all.extend_from_slice(read.records.chunks());
        if offset == before {
            break;
        }
    }
    all
}
