//! Ottla reads logs written by Apache Kafka.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use protocol::Uuid;
use protocol::records::{Batch, BatchBuilder, ControlType, Header, Record, batches};
use storage::{AppendOrigin, LogConfig, LogDir, OsDisk, PartitionLog, SharedLimits};
use test_support::binary_under_test::ottla_path;

use crate::KAFKA_TOPICS;
use crate::files::all_paths;
use crate::kafka::ClientOutput;

/// The broker refuses to start on a Kafka data directory and leaves it unchanged.
pub(crate) fn assert_startup_rejects_kafka_directory(data: &Path) {
    let before = all_paths(data);
    let output = Command::new(ottla_path())
        .args(["--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", "node.id=1"])
        .args(["--set", &format!("log.dirs={}", data.display())])
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("docs/migration.md") && log.contains("log.dirs"), "{log}");
    assert_eq!(all_paths(data), before);
}

/// Checks that every log in a Kafka data directory yields the records that Kafka's consumer read.
pub(crate) fn assert_logs_readable(data: &Path, was_clean: bool, expected: &ClientOutput) {
    let dir = LogDir::open(Arc::new(OsDisk), data, SharedLimits::default()).unwrap();
    assert_eq!(dir.was_clean(), was_clean);
    let found = dir.partitions().unwrap();
    // After an unclean shutdown, delete Kafka's transaction indexes to check that recovery rebuilds them from the log
    // alone.
    let kafka_indexes = if was_clean { Vec::new() } else { take_transaction_indexes(data) };
    for topic in KAFKA_TOPICS {
        let stored = found.iter().find(|found| *found.partition.topic == *topic).unwrap();
        let config = LogConfig {
            retention_ms: None,
            timestamp_after_max_ms: None,
            producer_id_expiration_ms: i64::MAX as u64,
            ..LogConfig::default()
        };
        let log = dir.open_log(&stored.partition, stored.topic_id.unwrap(), config).unwrap();
        assert_log_matches(topic, &log, expected);
        log.close().unwrap();
    }
    for (index, content) in &kafka_indexes {
        assert!(fs::read(index).unwrap() == *content, "{} differs from Kafka's file", index.display());
    }
    // Also read Kafka's internal topics.
    for stored in found.iter().filter(|found| !KAFKA_TOPICS.contains(&&*found.partition.topic)) {
        let id = stored.topic_id.unwrap_or(Uuid::ZERO);
        if stored.topic_id.is_some() {
            let log = dir.open_log(&stored.partition, id, LogConfig::default()).unwrap();
            read(&log);
        }
    }
}

/// Deletes the transaction indexes. Returns the contents of those from uncompacted logs, which can be rebuilt exactly.
fn take_transaction_indexes(data: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut taken = Vec::new();
    for topic in KAFKA_TOPICS {
        for entry in fs::read_dir(data.join(format!("{topic}-0"))).unwrap() {
            let index = entry.unwrap().path();
            if index.extension().is_some_and(|suffix| suffix == "txnindex") {
                taken.push((index.clone(), fs::read(&index).unwrap()));
                fs::remove_file(&index).unwrap();
                fs::remove_file(index.with_extension("index")).unwrap();
            }
        }
    }
    taken.retain(|(index, content)| !content.is_empty() && !index.to_string_lossy().contains("k-compacted"));
    assert!(!taken.is_empty(), "Kafka wrote no index of aborted transactions");
    taken
}

fn assert_log_matches(topic: &str, log: &PartitionLog, expected: &ClientOutput) {
    let lines_for_isolation = |isolation, kind| -> Vec<&str> {
        let lines = expected.lines_for(kind, topic).into_iter();
        lines.filter_map(|line| line.strip_prefix(isolation)).collect()
    };
    let uncommitted = |kind| lines_for_isolation("read_uncommitted ", kind);
    assert_eq!(committed(log), lines_for_isolation("read_committed ", "record"), "{topic}");
    assert_eq!(log.last_stable_offset(log.log_end_offset()), log.log_end_offset());
    assert_eq!(uncommitted("range"), [format!("{} {}", log.log_start_offset(), log.log_end_offset())]);
    let bytes = read(log);
    let all: Vec<Batch<'_>> = batches(&bytes).map(Result::unwrap).collect();
    let lines: Vec<String> = all.iter().filter(|batch| !batch.is_control()).flat_map(format_records).collect();
    assert_eq!(lines, uncommitted("record"), "{topic}");
    for line in uncommitted("time") {
        let (timestamp_text, expected_result) = line.split_once(' ').unwrap();
        let found = log.offset_for_timestamp(timestamp_text.parse().unwrap()).unwrap();
        let found = found.map_or("none".to_owned(), |(offset, timestamp)| format!("{offset}@{timestamp}"));
        assert_eq!(found, expected_result, "{topic} at {timestamp_text}");
    }
    let markers: Vec<ControlType> = all.iter().filter_map(Batch::control_type).collect();
    if topic == "k-transactions" {
        assert_eq!(markers, [ControlType::Commit, ControlType::Abort].repeat(4));
        let committed = expected.lines_for("record", topic).len() - lines.len();
        assert_eq!(committed * 2, lines.len(), "half of the records were committed");
    }
    if topic == "k-compacted" {
        assert!(all.windows(2).any(|pair| pair[0].next_offset() < pair[1].base_offset()), "Kafka compacted the log");
        assert!(all.iter().any(Batch::has_delete_horizon) && !markers.is_empty());
    }
    assert_producer_state_restored(log, &all);
}

/// Checks that resending each producer's last batch is detected as a duplicate.
fn assert_producer_state_restored(log: &PartitionLog, all: &[Batch<'_>]) {
    let is_last = |(index, batch): &(usize, &Batch<'_>)| {
        let later = &all[index + 1..];
        batch.has_producer_id()
            && !batch.is_transactional()
            && batch.record_count() > 0
            && later.iter().all(|later| later.producer_id() != batch.producer_id())
    };
    let last: Vec<&Batch<'_>> = all.iter().enumerate().filter(is_last).map(|(_, batch)| batch).collect();
    for batch in &last {
        let count = batch.last_offset() - batch.base_offset() + 1;
        let sent = producer_batch(batch.producer_id(), batch.producer_epoch(), batch.base_sequence(), count);
        let appended = log.append_as_leader(sent, 1, AppendOrigin::Client, 0).unwrap();
        assert_eq!((appended.duplicate, appended.base_offset), (true, batch.base_offset()));
    }
    if let Some(batch) = last.last() {
        let next = producer_batch(batch.producer_id(), batch.producer_epoch(), batch.last_sequence() + 1, 1);
        let end = log.log_end_offset();
        let appended = log.append_as_leader(next, 1, AppendOrigin::Client, 0).unwrap();
        assert_eq!((appended.duplicate, appended.base_offset), (false, end));
    }
}

/// Returns the records that a `read_committed` consumer would deliver, using small reads.
fn committed(log: &PartitionLog) -> Vec<String> {
    let (mut offset, mut lines) = (log.log_start_offset(), Vec::new());
    let stable = log.last_stable_offset(log.log_end_offset());
    while offset < stable {
        let read = log.read(offset, 2_000, stable, true).unwrap().records;
        let all: Vec<Batch<'_>> = read.chunks().iter().flat_map(|chunk| batches(chunk)).map(Result::unwrap).collect();
        let Some(last) = all.last() else { break };
        let mut pending_aborts = log.aborted_transactions(offset, last.next_offset()).unwrap();
        pending_aborts.sort_by_key(|txn| Reverse(txn.first_offset));
        let mut aborted_producers = BTreeSet::new();
        for batch in &all {
            while let Some(txn) = pending_aborts.pop_if(|txn| txn.first_offset <= batch.last_offset()) {
                aborted_producers.insert(txn.producer_id);
            }
            if batch.control_type() == Some(ControlType::Abort) {
                aborted_producers.remove(&batch.producer_id());
            }
            let is_aborted = batch.is_transactional() && aborted_producers.contains(&batch.producer_id());
            if !batch.is_control() && !is_aborted {
                lines.extend(format_records(batch));
            }
        }
        offset = last.next_offset();
    }
    lines
}

fn producer_batch(producer_id: i64, epoch: i16, sequence: i32, count: i64) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(0).producer(producer_id, epoch, sequence);
    (0..count).for_each(|_| builder.append(0, None, None, &[]));
    builder.build().freeze()
}

/// Reads all batches, skipping any offsets that compaction removed at the end.
fn read(log: &PartitionLog) -> Vec<u8> {
    let (mut offset, mut all) = (log.log_start_offset(), Vec::new());
    while offset < log.log_end_offset() {
        let read = log.read(offset, 1 << 20, i64::MAX, true).unwrap();
        let before = offset;
        for chunk in read.records.chunks() {
            for batch in batches(chunk).map(Result::unwrap) {
                assert!(batch.is_crc_valid() && batch.last_offset() >= offset);
                offset = batch.next_offset();
            }
            all.extend_from_slice(chunk);
        }
        if offset == before {
            break;
        }
    }
    all
}

/// Formats a batch's records as `Clients.java` does.
fn format_records(batch: &Batch<'_>) -> Vec<String> {
    let show = |record: Record<'_>| {
        let show = |header: Header<'_>| format!("{}={}", String::from_utf8_lossy(header.key), hex(header.value));
        let headers: Vec<String> = record.headers.iter().map(show).collect();
        let (key, value) = (hex(record.key), hex(record.value));
        let (offset, timestamp) = (record.offset, record.timestamp);
        format!("{offset} {timestamp} {} {key} {value} [{}]", batch.partition_leader_epoch(), headers.join(","))
    };
    batch.records(1 << 20).unwrap().iter().map(|record| show(record.unwrap())).collect()
}

fn hex(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return "-".to_owned() };
    bytes.iter().fold("x".to_owned(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}
