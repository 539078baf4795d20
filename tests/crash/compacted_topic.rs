//! A continuously compacted topic: the latest value of each key must survive, and older values must not reappear.

use std::collections::BTreeMap;

use client::{Cluster, FetchedRecord, OutgoingRecord, Producer};
use protocol::records::Codec;
use test_support::partition_reader::{PartitionContents, read_partition};
use test_support::topics::{create_topic, now_ms};

use crate::clients::{ClientContext, random_codec};
use crate::record_value::random_bytes;

/// The topic, which has a single partition.
pub(crate) const COMPACTED_TOPIC: &str = "compacted";
const KEYS: u32 = 8;
const RECORDS_MAX: u32 = 6;
/// One in this many records is a tombstone.
const TOMBSTONE_INTERVAL: u32 = 5;
/// Header with the record's sequence number, because a tombstone has no value to carry it.
const SEQUENCE_HEADER: &str = "number";
/// Key of the sentinel record that is written before a full read and marks its end.
const SENTINEL_KEY: &str = "mark";
const PADDING_MAX: usize = 2000;
const READ_PASSES_MAX: u32 = 50;

/// Creates the topic with very short-lived segments, so that the cleaner always has work.
pub(crate) async fn create_compacted(cluster: &Cluster, tombstones_expire: bool) {
    let delete_retention_ms = if tombstones_expire { "0" } else { "86400000" };
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "60"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", delete_retention_ms),
    ];
    create_topic(cluster, COMPACTED_TOPIC, 1, &configs).await;
}

/// The producer's state for one key.
#[derive(Debug, Default)]
struct KeyState {
    /// The sequence number of the key's last acknowledged record. Sequence numbers start at 1; 0 means none.
    acknowledged: u32,
    sent: u32,
}

/// A producer with its own set of keys, which retries until it gets a response.
pub(crate) struct KeyedWriter {
    id: u32,
    producer: Producer,
    idempotent: bool,
    tombstones_expire: bool,
    random: fastrand::Rng,
    keys: BTreeMap<u32, KeyState>,
    /// The key and sequence number at each offset, as acknowledged or read. An entry must never change.
    records_by_offset: BTreeMap<i64, (u32, u32)>,
    next_sequence: u32,
    pub(crate) acknowledged: u64,
}

impl KeyedWriter {
    pub(crate) async fn new(
        id: u32,
        idempotent: bool,
        cluster: &Cluster,
        tombstones_expire: bool,
        mut random: fastrand::Rng,
    ) -> KeyedWriter {
        let codec = random_codec(&mut random);
        let producer = match idempotent {
            true => Producer::idempotent(cluster, codec).await.unwrap(),
            false => Producer::new(cluster, client::Acks::All, codec),
        };
        let (keys, records_by_offset) = (BTreeMap::new(), BTreeMap::new());
        KeyedWriter {
            id,
            producer,
            idempotent,
            tombstones_expire,
            random,
            keys,
            records_by_offset,
            next_sequence: 1,
            acknowledged: 0,
        }
    }

    pub(crate) async fn run(mut self, context: ClientContext) -> KeyedWriter {
        while !context.is_stopped() {
            let count = self.random.u32(1..=RECORDS_MAX);
            let first = self.random.u32(..KEYS);
            let batch: Vec<(u32, u32)> =
                (0..count).map(|index| (self.key(first, index), self.next_sequence + index)).collect();
            self.next_sequence += count;
            for (key, number) in &batch {
                self.keys.entry(*key).or_default().sent = *number;
            }
            let records: Vec<OutgoingRecord> = batch.iter().map(|(key, number)| self.record(*key, *number)).collect();
            let written = match self.producer.send(COMPACTED_TOPIC, 0, &records).await {
                Ok(written) => written,
                Err(error) => panic!("writer {}: {batch:?} was rejected: {error}", self.id),
            };
            self.acknowledged += 1;
            for ((key, number), offset) in batch.into_iter().zip(written.base_offset..) {
                self.keys.entry(key).or_default().acknowledged = number;
                if written.base_offset >= 0 {
                    self.assert_stable_at(offset, (key, number));
                }
            }
        }
        self
    }

    /// Picks the key for record `index` of a batch. A non-idempotent producer never repeats a key within a batch,
    /// because a duplicated batch would then put an older value after a newer value.
    fn key(&mut self, first: u32, index: u32) -> u32 {
        if self.idempotent { self.random.u32(..KEYS) } else { (first + index) % KEYS }
    }

    fn record(&self, key: u32, number: u32) -> OutgoingRecord {
        OutgoingRecord {
            key: Some(format!("{}/{key}", self.id).into()),
            value: value(self.id, number).map(Into::into),
            headers: vec![(SEQUENCE_HEADER.into(), Some(number.to_string().into()))],
            timestamp_ms: now_ms(),
        }
    }

    fn assert_stable_at(&mut self, offset: i64, record: (u32, u32)) {
        let before = self.records_by_offset.insert(offset, record);
        assert!(before.is_none_or(|before| before == record), "offset {offset} changed from {before:?} to {record:?}");
    }

    /// Checks the surviving records of this producer's keys against its acknowledgements.
    fn check(&mut self, records: &[FetchedRecord]) {
        let mut found: BTreeMap<u32, u32> = BTreeMap::new();
        for record in records {
            let Some((id, key)) = parse_key(record) else { continue };
            if id != self.id {
                continue;
            }
            let number = number(record);
            assert_eq!(record.value.as_deref(), value(id, number).as_deref(), "{id}/{key} at {}", record.offset);
            let was_sent = self.keys.get(&key).is_some_and(|state| number <= state.sent);
            assert!(was_sent, "{id}/{key} {number} at {} was never sent", record.offset);
            self.assert_stable_at(record.offset, (key, number));
            let before = found.insert(key, number);
            let ascends = before.is_none_or(|before| before < number || before == number && !self.idempotent);
            assert!(ascends, "{id}/{key}: {number} at {} comes after {before:?}", record.offset);
        }
        let (id, expire) = (self.id, self.tombstones_expire);
        for (key, state) in &mut self.keys {
            match found.get(key) {
                Some(number) => {
                    assert!(*number >= state.acknowledged, "{id}/{key} is {number}, older than {state:?}");
                    (state.acknowledged, state.sent) = (*number, *number);
                }
                None => {
                    let mut candidates = state.acknowledged..=state.sent;
                    let deleted = expire && candidates.any(|number| number.is_multiple_of(TOMBSTONE_INTERVAL));
                    assert!(state.acknowledged == 0 || deleted, "{id}/{key} is missing despite {state:?}");
                }
            }
        }
    }
}

/// Reads the whole topic and checks it against each writer's acknowledged records. Returns the number of records read.
pub(crate) async fn check_compacted(cluster: &Cluster, writers: &mut [KeyedWriter]) -> u64 {
    let sentinel = OutgoingRecord { key: Some(SENTINEL_KEY.into()), timestamp_ms: now_ms(), ..Default::default() };
    let mut producer = Producer::new(cluster, client::Acks::All, Codec::None);
    let written = producer.send(COMPACTED_TOPIC, 0, &[sentinel]).await.unwrap();
    let contents = read_until_stable(cluster).await;
    assert_eq!(contents.end, written.base_offset + 1, "{COMPACTED_TOPIC}: the last write is not at the log end");
    let records = &contents.records;
    assert!(records.is_sorted_by(|one, other| one.offset < other.offset), "{COMPACTED_TOPIC}: offsets do not ascend");
    for record in records.iter().filter(|record| parse_key(record).is_none()) {
        assert_eq!(record.key.as_deref(), Some(SENTINEL_KEY.as_bytes()), "{record:?} was never produced");
    }
    writers.iter_mut().for_each(|writer| writer.check(records));
    records.len() as u64
}

/// Reads until two consecutive passes agree. If tombstones expire immediately, a reader can see a record but miss its
/// tombstone, because the cleaner removed both during the read. The next pass sees neither.
async fn read_until_stable(cluster: &Cluster) -> PartitionContents {
    let mut before = read_partition(cluster, COMPACTED_TOPIC, 0).await.unwrap();
    for _ in 0..READ_PASSES_MAX {
        let contents = read_partition(cluster, COMPACTED_TOPIC, 0).await.unwrap();
        if contents.records == before.records {
            return contents;
        }
        before = contents;
    }
    panic!("{COMPACTED_TOPIC} changed in each of {READ_PASSES_MAX} reads without any writer");
}

/// Parses a record's key into the producer ID and key number.
fn parse_key(record: &FetchedRecord) -> Option<(u32, u32)> {
    let (id, key) = std::str::from_utf8(record.key.as_deref()?).ok()?.split_once('/')?;
    Some((id.parse().ok()?, key.parse().ok()?))
}

fn number(record: &FetchedRecord) -> u32 {
    let header =
        record.headers.iter().find(|(name, _)| name == SEQUENCE_HEADER).and_then(|(_, value)| value.as_deref());
    std::str::from_utf8(header.unwrap_or_else(|| panic!("no number in {record:?}"))).unwrap().parse().unwrap()
}

/// The value for a sequence number, or `None` for a tombstone.
fn value(id: u32, number: u32) -> Option<Vec<u8>> {
    (!number.is_multiple_of(TOMBSTONE_INTERVAL))
        .then(|| random_bytes(u64::from(id) << 32 | u64::from(number), PADDING_MAX))
}
