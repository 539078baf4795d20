//! Checks batches written by Kafka's own classes: this crate must parse the same header and records, and rebuild the
//! same bytes.
//!
//! `golden_batches/batches.txt` is the output of the Java program next to it, which documents how to regenerate it.

use std::collections::BTreeMap;

use protocol::records::{
    Batch, BatchBuilder, Codec, EndTxnMarker, Header, MarkerPosition, Record, TimestampType, batches, control_batch,
    patch, walk_records,
};

use super::from_hex;

const GOLDEN: &str = include_str!("golden_batches/batches.txt");
const MAX_BYTES: usize = 1 << 20;

/// One golden batch: its fields as Java reads them, and its bytes.
#[derive(Default)]
struct Golden<'t> {
    name: &'t str,
    header: BTreeMap<&'t str, &'t str>,
    records: Vec<&'t str>,
    bytes: Vec<u8>,
}

impl<'t> Golden<'t> {
    fn all() -> Vec<Golden<'t>> {
        let mut all: Vec<Golden<'_>> = Vec::new();
        for line in GOLDEN.lines().filter(|line| !line.is_empty()) {
            let (kind, rest) = line.split_once(' ').unwrap();
            if kind == "batch" {
                all.push(Golden { name: rest, ..Golden::default() });
                continue;
            }
            let golden = all.last_mut().unwrap();
            match kind {
                "header" => golden.header = rest.split(' ').map(|field| field.split_once('=').unwrap()).collect(),
                "record" => golden.records.push(rest),
                "bytes" => golden.bytes.extend(from_hex(rest)),
                _ => panic!("unknown line: {line}"),
            }
        }
        all
    }

    fn named(name: &str) -> Golden<'t> {
        Golden::all().into_iter().find(|golden| golden.name == name).unwrap()
    }

    fn batch(&self) -> Batch<'_> {
        Batch::parse(&self.bytes).unwrap()
    }

    fn number<T: TryFrom<i64, Error: std::fmt::Debug>>(&self, field: &str) -> T {
        T::try_from(self.header[field].parse::<i64>().unwrap()).unwrap()
    }

    fn flag(&self, field: &str) -> bool {
        self.header[field].parse().unwrap()
    }

    /// Returns a builder configured from the golden header.
    fn builder(&self) -> BatchBuilder {
        let mut builder = BatchBuilder::new(self.number("base_offset"))
            .leader_epoch(self.number("leader_epoch"))
            .codec(Codec::from_name(self.header["codec"]).unwrap(), None)
            .producer(self.number("producer_id"), self.number("producer_epoch"), self.number("base_sequence"));
        if self.flag("transactional") {
            builder = builder.transactional();
        }
        if self.flag("control") {
            builder = builder.control();
        }
        if self.header["timestamp_type"] == "LogAppendTime" {
            builder = builder.log_append_time(self.number("max_timestamp"));
        }
        builder
    }
}

/// Formats a record as in the golden file.
fn describe(record: &Record<'_>) -> String {
    let mut text =
        format!("{} {} {} {}", record.offset, record.timestamp, format_bytes(record.key), format_bytes(record.value));
    for header in record.headers.iter() {
        text += &format!(" {}={}", format_bytes(Some(header.key)), format_bytes(header.value));
    }
    text
}

fn format_bytes(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "null".to_owned(),
        Some(bytes) if bytes.len() > 64 => format!("{}:{}", bytes.len(), crc32c::crc32c(bytes)),
        Some(bytes) => format!("\"{}\"", bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>()),
    }
}

fn described_records(batch: &Batch<'_>) -> Vec<String> {
    batch.records(MAX_BYTES).unwrap().iter().map(|record| describe(&record.unwrap())).collect()
}

#[test]
fn batch_headers_match_java() {
    for golden in Golden::all() {
        let batch = golden.batch();
        let horizon = batch.delete_horizon_ms().unwrap_or(-1);
        let actual = format!(
            "base_offset={} last_offset={} leader_epoch={} codec={} timestamp_type={:?} transactional={} control={} \
             delete_horizon={} base_timestamp={} max_timestamp={} producer_id={} producer_epoch={} base_sequence={} \
             last_sequence={} records={} size={} crc={}",
            batch.base_offset(),
            batch.last_offset(),
            batch.partition_leader_epoch(),
            batch.codec().name(),
            batch.timestamp_type(),
            batch.is_transactional(),
            batch.is_control(),
            horizon,
            batch.base_timestamp(),
            batch.max_timestamp(),
            batch.producer_id(),
            batch.producer_epoch(),
            batch.base_sequence(),
            batch.last_sequence(),
            batch.record_count(),
            batch.size_bytes(),
            batch.crc()
        );
        let actual: BTreeMap<&str, &str> = actual.split(' ').map(|field| field.split_once('=').unwrap()).collect();
        assert_eq!(actual, golden.header, "{}", golden.name);
        assert!(batch.is_crc_valid(), "{}", golden.name);
        assert_eq!(batch.has_producer_id(), batch.producer_id() >= 0);
        assert_eq!(batch.next_offset(), batch.last_offset() + 1);
    }
}

#[test]
fn records_match_java() {
    let all = Golden::all();
    assert_eq!(all.len(), 31);
    for golden in &all {
        assert_eq!(described_records(&golden.batch()), golden.records, "{}", golden.name);
    }
}

#[test]
fn uncompressed_batches_match_java_bytes() {
    for golden in Golden::all() {
        // Skip LogAppendTime batches, whose original timestamps cannot be recovered from their records, and compacted
        // batches, which have their own test.
        let batch = golden.batch();
        if batch.codec() != Codec::None
            || batch.timestamp_type() == TimestampType::LogAppendTime
            || golden.name.starts_with("compacted")
        {
            continue;
        }
        let mut appended = golden.builder();
        let mut copied = golden.builder();
        for record in &batch.records(MAX_BYTES).unwrap() {
            let record = record.unwrap();
            let headers: Vec<Header<'_>> = record.headers.iter().collect();
            appended.append(record.timestamp, record.key, record.value, &headers);
            copied.append_record(&record).unwrap();
        }
        assert_eq!(appended.size_estimate(), golden.bytes.len());
        assert_eq!(appended.build(), golden.bytes, "{}", golden.name);
        assert_eq!(copied.build(), golden.bytes, "{}", golden.name);
    }
}

#[test]
fn log_append_time_batch_matches_java_bytes() {
    let (mixed, golden) = (Golden::named("mixed_none"), Golden::named("log_append_time_none"));
    let mut builder = golden.builder();
    for record in &mixed.batch().records(MAX_BYTES).unwrap() {
        builder.append_record(&record.unwrap()).unwrap();
    }
    assert_eq!(builder.build(), golden.bytes);

    // A broker produces the same bytes by patching only the header of the producer's batch.
    let mut patched = mixed.bytes.clone();
    patch::set_log_append_time(&mut patched, golden.number("max_timestamp"));
    assert_eq!(patched, golden.bytes);
}

#[test]
fn compressed_batches_keep_their_records() {
    for golden in Golden::all().iter().filter(|golden| golden.batch().codec() != Codec::None) {
        let mut builder = golden.builder();
        for record in &golden.batch().records(MAX_BYTES).unwrap() {
            builder.append_record(&record.unwrap()).unwrap();
        }
        let bytes = builder.build();
        let batch = Batch::parse(&bytes).unwrap();
        assert!(batch.is_crc_valid());
        assert_eq!(batch.attributes(), golden.batch().attributes());
        assert_eq!(described_records(&batch), golden.records, "{}", golden.name);
        if golden.name.starts_with("large") {
            assert!(bytes.len() < 20_000, "{} takes {} bytes", golden.name, bytes.len());
        }
    }
}

#[test]
fn compacted_batches_match_java_bytes() {
    let original = Golden::named("before_compaction");
    for (name, kept) in [("compacted_to_b_and_d", &[1, 3][..]), ("compacted_to_d", &[3]), ("compacted_to_nothing", &[])]
    {
        let golden = Golden::named(name);
        let mut builder = BatchBuilder::like(&original.batch());
        if let Some(horizon) = golden.batch().delete_horizon_ms() {
            builder = builder.delete_horizon(horizon);
        }
        for (index, record) in original.batch().records(MAX_BYTES).unwrap().iter().enumerate() {
            if kept.contains(&index) {
                builder.append_record(&record.unwrap()).unwrap();
            }
        }
        assert_eq!(builder.build(), golden.bytes, "{name}");

        // Compacting again without dropping anything changes nothing.
        let mut again = BatchBuilder::like(&golden.batch());
        for record in &golden.batch().records(MAX_BYTES).unwrap() {
            again.append_record(&record.unwrap()).unwrap();
        }
        assert_eq!(again.build(), golden.bytes, "{name}");
    }
}

#[test]
fn transaction_markers_match_java_bytes() {
    for (name, committed, coordinator_epoch) in [("commit", true, 9), ("abort", false, 10)] {
        let golden = Golden::named(name);
        let marker = EndTxnMarker { committed, coordinator_epoch };
        assert_eq!(golden.batch().end_txn_marker(), Some(marker));
        let position = MarkerPosition {
            offset: golden.number("base_offset"),
            leader_epoch: golden.number("leader_epoch"),
            timestamp: golden.number("max_timestamp"),
        };
        let actual = control_batch(marker, golden.number("producer_id"), golden.number("producer_epoch"), position);
        assert_eq!(actual, golden.bytes);
    }
    assert_eq!(Golden::named("leader_change").batch().end_txn_marker(), None);
}

#[test]
fn walk_records_matches_java() {
    for golden in Golden::all() {
        let mut null_keys = Vec::new();
        let mut count = 0;
        let summary = walk_records(&golden.batch(), MAX_BYTES, |record| {
            count += 1;
            if !record.has_key {
                null_keys.push(record.index);
            }
        });
        let summary = summary.unwrap();
        // In these two golden batches, compaction left an offset gap before or between the records.
        let has_gap = ["compacted_to_b_and_d", "compacted_to_d"].contains(&golden.name);
        assert_eq!((count, summary.is_in_order), (golden.number::<u32>("records"), !has_gap), "{}", golden.name);
        assert!(summary.is_common, "{}", golden.name);
        let is_log_append_time = golden.batch().timestamp_type() == TimestampType::LogAppendTime;
        if count > 0 && !is_log_append_time {
            assert_eq!(summary.max_timestamp, golden.number::<i64>("max_timestamp"), "{}", golden.name);
        }
        let expected: Vec<u32> = (0u32..)
            .zip(&golden.records)
            .filter(|(_, record)| record.split(' ').nth(2) == Some("null"))
            .map(|(index, _)| index)
            .collect();
        assert_eq!(null_keys, expected, "{}", golden.name);
    }
}

#[test]
fn concatenated_batches_are_iterated_in_order() {
    let all = Golden::all();
    let concatenated: Vec<u8> = all.iter().flat_map(|golden| golden.bytes.clone()).collect();
    let walked: Vec<&[u8]> = batches(&concatenated).map(|batch| batch.unwrap().as_bytes()).collect();
    assert_eq!(walked, all.iter().map(|golden| golden.bytes.as_slice()).collect::<Vec<_>>());
}
