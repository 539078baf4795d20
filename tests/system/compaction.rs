//! Compaction removes old values and old offset commits while consumers read.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{
    Acks, Cluster, Consumer, FetchedRecord, GroupConfig, GroupConsumer, OutgoingRecord, Producer, StartOffset,
    TopicPartition, fetch_committed,
};
use protocol::ErrorCode;
use protocol::records::Codec;

use tempfile::TempDir;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{create_topic, now_ms};

use crate::total_retention::{alter_config, consume_offsets};

const KEYS: i64 = 10;
const ROUNDS: i64 = 150;
const TOPIC: &str = "latest";

/// Short-lived segments and aggressive compaction.
const SETTINGS: [&str; 4] = [
    "log.cleaner.backoff.ms=20",
    "log.cleaner.min.cleanable.ratio=0.01",
    "log.roll.ms=100",
    "offsets.topic.num.partitions=1",
];

fn topic_partition() -> TopicPartition {
    TopicPartition { topic: TOPIC.into(), partition: 0 }
}

fn text(bytes: Option<&[u8]>) -> String {
    String::from_utf8(bytes.unwrap().to_vec()).unwrap()
}

/// Writes every key once per round, with timestamps one second apart.
async fn write(cluster: &Cluster, start_ms: i64) {
    let mut producer = Producer::idempotent(cluster, Codec::Zstd).await.unwrap();
    for round in 0..ROUNDS {
        let record = |key: i64| OutgoingRecord {
            key: Some(format!("key {key}").into()),
            value: Some(format!("{round}").into()),
            timestamp_ms: start_ms + round * 1000,
            ..Default::default()
        };
        let records: Vec<_> = (0..KEYS).map(record).collect();
        producer.send(TOPIC, 0, &records).await.unwrap();
    }
}

/// Reads until every key has its last value. Returns the number of records read.
async fn read(cluster: &Cluster) -> usize {
    let mut consumer = Consumer::new(cluster);
    consumer.assign(&[topic_partition()], StartOffset::Earliest).await.unwrap();
    let mut latest: BTreeMap<String, i64> = BTreeMap::new();
    let (mut count, mut next_offset) = (0, 0);
    while latest.len() < KEYS as usize || latest.values().any(|round| *round < ROUNDS - 1) {
        let FetchedRecord { offset, key, value, .. } =
            consumer.next(DEADLINE).await.unwrap().expect("the last rounds are retained");
        let round: i64 = text(value.as_deref()).parse().unwrap();
        assert!(offset >= next_offset, "{offset} after {next_offset}");
        assert_eq!(offset, round * KEYS + offset % KEYS, "a record's offset changed");
        let before = latest.insert(text(key.as_deref()), round);
        assert!(before.is_none_or(|before| before < round), "values are out of order");
        (count, next_offset) = (count + 1, offset + 1);
    }
    count
}

#[tokio::test]
async fn compaction_removes_old_values_while_a_consumer_reads() {
    let mut broker = BrokerProcess::start(&SETTINGS);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, TOPIC, 1, &[("cleanup.policy", "compact"), ("segment.ms", "100")]).await;
    let start_ms = now_ms() - ROUNDS * 1000;
    let (read_count, ()) = tokio::join!(read(&cluster), write(&cluster, start_ms));
    assert!(read_count >= KEYS as usize);

    let started = Instant::now();
    // Allow two records per key: the last round of writes may be in the active segment, which is not compacted, and an
    // earlier round in an older segment.
    while read(&cluster).await as i64 > 2 * KEYS {
        assert!(started.elapsed() < DEADLINE, "old values were not removed:\n{}", broker.log());
    }
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert!(read(&cluster).await as i64 <= 2 * KEYS);
}

#[tokio::test]
async fn cleaner_io_throttle_applies_and_is_dynamic() {
    let slow = [&SETTINGS[..], &["log.cleaner.io.max.bytes.per.second=1"]].concat();
    let broker = BrokerProcess::start(&slow);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, TOPIC, 1, &[("cleanup.policy", "compact"), ("segment.ms", "100")]).await;
    write(&cluster, now_ms() - ROUNDS * 1000).await;
    // Nothing is compacted yet, because at one byte per second a cleaner pass takes hours.
    assert_eq!(read(&cluster).await as i64, ROUNDS * KEYS);
    assert!(!broker.log().contains("compacted"), "{}", broker.log());

    let key = "log.cleaner.io.max.bytes.per.second";
    assert_eq!(alter_config(&cluster, 4, "", key, "1.0E9").await, ErrorCode::NONE);
    broker.await_line(&["INFO", "compacted", TOPIC]);
}

/// Starts a broker on an existing directory.
fn start_on(directory: &Arc<TempDir>, settings: &[&str]) -> BrokerProcess {
    let mut command = Command::new(ottla_path());
    for setting in SETTINGS.iter().chain(settings) {
        command.args(["--set", setting]);
    }
    BrokerProcess::start_in_directory(command, Arc::clone(directory))
}

/// The key count of each cleaner pass over the topic.
fn cleaner_pass_key_counts(broker: &BrokerProcess) -> Vec<usize> {
    let line = |line: &str| {
        let (_, keys) = line.split_once("keys=").filter(|_| line.contains(" compacted ") && line.contains(TOPIC))?;
        Some(keys.split_whitespace().next().unwrap().parse().unwrap())
    };
    broker.log().lines().filter_map(line).collect()
}

#[tokio::test]
async fn cleaner_respects_enable_flag_and_dedupe_buffer_size() {
    const KEY_COUNT: usize = 70_000;
    let directory = Arc::new(tempfile::tempdir().unwrap());
    let mut broker = start_on(&directory, &["log.cleaner.enable=false"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, TOPIC, 1, &[("cleanup.policy", "compact"), ("segment.bytes", "1048576")]).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let timestamp_ms = now_ms();
    let keys: Vec<usize> = (0..KEY_COUNT).collect();
    for chunk in keys.chunks(5_000) {
        let record = |key: &usize| OutgoingRecord {
            key: Some(format!("key {key}").into()),
            value: Some("value of thirty and some bytes".into()),
            timestamp_ms,
            ..Default::default()
        };
        producer.send(TOPIC, 0, &chunk.iter().map(record).collect::<Vec<_>>()).await.unwrap();
    }
    broker.stop();
    assert_eq!(cleaner_pass_key_counts(&broker), Vec::<usize>::new(), "the cleaner is disabled");
    drop(broker);

    let memory_bytes = 1 << 20;
    let broker = start_on(&directory, &[&format!("log.cleaner.dedupe.buffer.size={memory_bytes}")]);
    let started = Instant::now();
    while cleaner_pass_key_counts(&broker).len() < 2 {
        assert!(started.elapsed() < DEADLINE, "fewer than two passes:\n{}", broker.log());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // Each key takes 24 bytes in the cleaner's offset map.
    assert!(
        cleaner_pass_key_counts(&broker).iter().all(|keys| keys * 24 <= memory_bytes),
        "{:?}",
        cleaner_pass_key_counts(&broker)
    );
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(consume_offsets(&cluster, TOPIC, 0, KEY_COUNT as i64).await.len(), KEY_COUNT, "all keys are distinct");
}

async fn put(producer: &mut Producer, topic: &str, key: &str, value: Option<&str>, timestamp_ms: i64) {
    let value = value.map(|value| value.to_owned().into());
    let record = OutgoingRecord { key: Some(key.to_owned().into()), value, timestamp_ms, ..Default::default() };
    producer.send(topic, 0, &[record]).await.unwrap();
}

/// Reads the keys and values in order, with `None` for a tombstone.
async fn read_key_values(cluster: &Cluster, topic: &str, end: i64) -> Vec<(String, Option<String>)> {
    let mut consumer = Consumer::new(cluster);
    consumer.assign(&[TopicPartition::new(topic.to_owned(), 0)], StartOffset::Earliest).await.unwrap();
    let mut pairs = Vec::new();
    loop {
        let record = consumer.next(DEADLINE).await.unwrap().expect("the last record is retained");
        let value = record.value.map(|value| text(Some(&value)));
        pairs.push((text(record.key.as_deref()), value));
        if record.offset == end - 1 {
            return pairs;
        }
    }
}

#[tokio::test]
async fn min_and_max_compaction_lag_and_delete_retention_apply() {
    let broker = BrokerProcess::start(&["log.cleaner.backoff.ms=20"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let (compact, short_segments) = (("cleanup.policy", "compact"), ("segment.ms", "100"));
    // By dirty ratio alone, `overdue` would never be compacted and `young` always. The compaction lag settings must
    // reverse that.
    let overdue_configs =
        [("min.cleanable.dirty.ratio", "1.0"), ("max.compaction.lag.ms", "200"), ("delete.retention.ms", "100")];
    let young_configs = [("min.cleanable.dirty.ratio", "0.0"), ("min.compaction.lag.ms", "3600000")];
    create_topic(&cluster, "overdue", 1, &[&[compact, short_segments], &overdue_configs[..]].concat()).await;
    create_topic(&cluster, "young", 1, &[&[compact, short_segments], &young_configs[..]].concat()).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let start_ms = now_ms() - 10_000;
    let written = [("a", Some("1")), ("b", Some("1")), ("a", None), ("b", Some("2"))];
    for topic in ["overdue", "young"] {
        for (i, (key, value)) in written.into_iter().enumerate() {
            put(&mut producer, topic, key, value, start_ms + i as i64 * 1_000).await;
        }
    }
    let (started, mut end) = (Instant::now(), 4);
    loop {
        put(&mut producer, "overdue", "last", Some("x"), now_ms()).await;
        end += 1;
        let remaining = read_key_values(&cluster, "overdue", end).await;
        let a_records: Vec<_> = remaining.iter().filter(|(key, _)| key == "a").collect();
        let b_values: Vec<_> =
            remaining.iter().filter(|(key, _)| key == "b").map(|(_, value)| value.as_deref()).collect();
        assert_eq!(b_values.last(), Some(&Some("2")));
        if a_records.is_empty() && b_values.len() == 1 {
            break;
        }
        assert!(started.elapsed() < DEADLINE, "{remaining:?} was not removed:\n{}", broker.log());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let all = written.map(|(key, value)| (key.to_owned(), value.map(str::to_owned)));
    assert_eq!(read_key_values(&cluster, "young", 4).await, all, "the topic must not be compacted yet");
}

#[tokio::test]
async fn coordinator_loads_offsets_from_compacted_log() {
    let mut broker = BrokerProcess::start(&SETTINGS);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, TOPIC, 1, &[]).await;
    write(&cluster, now_ms() - ROUNDS * 1000).await;
    let config =
        GroupConfig { start: StartOffset::Earliest, commit_interval: None, ..GroupConfig::new("readers", &[TOPIC]) };
    let mut member = GroupConsumer::new(&cluster, config);
    let started = Instant::now();
    let compacted = |log: String| {
        log.lines().filter(|line| line.contains("compacted") && line.contains("__consumer_offsets-0")).count()
    };
    let mut consumed = 0;
    while compacted(broker.log()) < 3 {
        if consumed < ROUNDS * KEYS {
            member.next(DEADLINE).await.unwrap().unwrap();
            consumed += 1;
        }
        member.commit().await.unwrap();
        assert!(started.elapsed() < DEADLINE, "the log was not compacted:\n{}", broker.log());
    }
    let before = fetch_committed(&cluster, "readers", None).await.unwrap();
    assert_eq!(before[&topic_partition()].offset, consumed);
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let after = fetch_committed(&cluster, "readers", None).await.unwrap();
    assert_eq!(after[&topic_partition()].offset, consumed);
}
