//! A total size limit across all logs: the oldest data is deleted first, whichever log it is in, and its consumers get
//! an out-of-range error.

use std::collections::BTreeMap;
use std::time::Instant;

use client::{
    Acks, Cluster, Consumer, FetchedRecord, OutgoingRecord, Producer, StartOffset, TopicPartition, list_offsets,
};
use protocol::ErrorCode;
use protocol::messages::DescribeLogDirsRequest;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::records::Codec;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{create_topic, now_ms};

use crate::full_disk;

const MIB: u64 = 1 << 20;
const LIMIT_KEY: &str = "ottla.log.retention.total.bytes";
/// Two values fill a segment of the minimum size.
const VALUE_BYTES: usize = 500_000;
/// A segment size that holds two records of `VALUE_BYTES`.
const SMALL_SEGMENTS: (&str, &str) = ("segment.bytes", "1048576");

fn topic_partition(topic: &str) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: 0 }
}

/// Appends `count` records with distinct keys and timestamps one second apart.
pub(crate) async fn write_large_records(cluster: &Cluster, topic: &str, count: i64, first_ms: i64) {
    let mut producer = Producer::new(cluster, Acks::All, Codec::None);
    for i in 0..count {
        let record = OutgoingRecord {
            key: Some(format!("key {i}").into()),
            value: Some(vec![b'x'; VALUE_BYTES].into()),
            timestamp_ms: first_ms + i * 1000,
            ..Default::default()
        };
        producer.send(topic, 0, &[record]).await.unwrap();
    }
}

async fn log_start_offset(cluster: &Cluster, topic: &str) -> i64 {
    list_offsets(cluster, &[topic_partition(topic)], StartOffset::Earliest).await.unwrap()[&topic_partition(topic)]
}

/// The size of each topic, according to DescribeLogDirs.
async fn sizes(cluster: &Cluster) -> BTreeMap<String, u64> {
    let request = DescribeLogDirsRequest { topics: None };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    let sizes = response.results[0].topics.iter().map(|topic| {
        let bytes = topic.partitions.iter().map(|partition| partition.partition_size as u64).sum();
        (topic.name.clone(), bytes)
    });
    sizes.collect()
}

/// Waits until the total size of all logs is at most `limit` bytes.
async fn await_total(broker: &BrokerProcess, cluster: &Cluster, limit: u64) {
    let started = Instant::now();
    loop {
        let sizes = sizes(cluster).await;
        if sizes.values().sum::<u64>() <= limit {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "{sizes:?} is more than {limit}:\n{}", broker.log());
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

fn limit_warnings(broker: &BrokerProcess) -> usize {
    broker.log().lines().filter(|line| line.contains("WARN") && line.contains(LIMIT_KEY)).count()
}

/// Sets one key of a topic (resource type 2) or broker (4).
pub(crate) async fn alter_config(
    cluster: &Cluster,
    resource_type: i8,
    name: &str,
    key: &str,
    value: &str,
) -> ErrorCode {
    let config = AlterableConfig { name: key.into(), config_operation: 0, value: Some(value.into()) };
    let resource = AlterConfigsResource { resource_type, resource_name: name.into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    cluster.any().await.unwrap().send(&request).await.unwrap().responses[0].error_code
}

/// Returns the error code of a fetch at `fetch_offset`.
pub(crate) async fn fetch_error(cluster: &Cluster, topic: &str, fetch_offset: i64) -> ErrorCode {
    let partition = FetchPartition { fetch_offset, partition_max_bytes: 1000, ..Default::default() };
    let topic = FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest { max_wait_ms: 100, min_bytes: 1, topics: vec![topic], ..Default::default() };
    let response = cluster.any().await.unwrap().send_version(&request, 11).await.unwrap();
    response.responses[0].partitions[0].error_code
}

/// Consumes from `from` to `end`, resetting to the earliest offset if necessary. Returns the offsets received.
pub(crate) async fn consume_offsets(cluster: &Cluster, topic: &str, from: i64, end: i64) -> Vec<i64> {
    let mut consumer = Consumer::new(cluster);
    consumer.assign_at(BTreeMap::from([(topic_partition(topic), from)]), Some(StartOffset::Earliest));
    let mut offsets = Vec::new();
    while offsets.last() != Some(&(end - 1)) {
        let FetchedRecord { offset, .. } = consumer.next(DEADLINE).await.unwrap().expect("another record");
        offsets.push(offset);
    }
    offsets
}

#[tokio::test]
async fn total_size_limit_deletes_oldest_segments_across_topics() {
    let limit = 7 * MIB;
    let mut broker = BrokerProcess::start(&[&format!("{LIMIT_KEY}={limit}"), "offsets.topic.num.partitions=1"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    for topic in ["new", "old", "middle"] {
        create_topic(&cluster, topic, 1, &[SMALL_SEGMENTS]).await;
    }
    create_topic(&cluster, "compact", 1, &[SMALL_SEGMENTS, ("cleanup.policy", "compact")]).await;
    // Age is determined by record timestamps, not by write order.
    let hour_ms = 3_600_000;
    write_large_records(&cluster, "compact", 4, now_ms() - 100 * hour_ms).await;
    write_large_records(&cluster, "new", 6, now_ms() - hour_ms).await;
    write_large_records(&cluster, "old", 6, now_ms() - 9 * hour_ms).await;
    write_large_records(&cluster, "middle", 6, now_ms() - 5 * hour_ms).await;

    await_total(&broker, &cluster, limit).await;
    broker.await_line(&["INFO", "total log size exceeded", "deleted the oldest segments"]);
    assert_eq!(log_start_offset(&cluster, "compact").await, 0, "a compacted topic is exempt, although oldest");
    assert_eq!(log_start_offset(&cluster, "new").await, 0);
    assert_eq!(log_start_offset(&cluster, "old").await, 4, "all but the active segment");
    assert_eq!(log_start_offset(&cluster, "middle").await, 4, "only the excess is deleted");

    assert_eq!(fetch_error(&cluster, "old", 0).await, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(fetch_error(&cluster, "old", 4).await, ErrorCode::NONE);
    assert_eq!(consume_offsets(&cluster, "old", 1, 6).await, [4, 5], "a lagging consumer resets its offset");
    assert_eq!(consume_offsets(&cluster, "new", 0, 6).await, [0, 1, 2, 3, 4, 5]);

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(log_start_offset(&cluster, "old").await, 4, "deleted segments stay deleted");
    assert_eq!(consume_offsets(&cluster, "middle", 0, 6).await, [4, 5]);
}

#[tokio::test]
async fn dynamic_total_size_limit_applies_immediately_but_keeps_active_segment() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "log", 1, &[SMALL_SEGMENTS]).await;
    write_large_records(&cluster, "log", 9, now_ms() - 60_000).await;
    assert_eq!(log_start_offset(&cluster, "log").await, 0);
    assert_eq!(alter_config(&cluster, 4, "1", LIMIT_KEY, "0%").await, ErrorCode::INVALID_REQUEST);
    assert_eq!(alter_config(&cluster, 4, "1", LIMIT_KEY, "3MiB").await, ErrorCode::NONE);
    await_total(&broker, &cluster, 3 * MIB).await;
    assert_eq!(log_start_offset(&cluster, "log").await, 4);
    assert_eq!(limit_warnings(&broker), 0, "{}", broker.log());

    assert_eq!(alter_config(&cluster, 4, "1", LIMIT_KEY, "1000").await, ErrorCode::NONE);
    broker.await_line(&["WARN", LIMIT_KEY, "segment.bytes", "raise the limit"]);
    assert_eq!(log_start_offset(&cluster, "log").await, 8, "the active segment is kept");
    assert_eq!(consume_offsets(&cluster, "log", 0, 9).await, [8]);
    write_large_records(&cluster, "log", 8, now_ms()).await;
    await_total(&broker, &cluster, MIB).await;
    assert_eq!(limit_warnings(&broker), 1, "logged once:\n{}", broker.log());
}

#[tokio::test]
async fn percentage_limit_keeps_small_volume_writable() {
    let broker = full_disk::start(&format!("--set {LIMIT_KEY}=50%"));
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "log", 1, &[SMALL_SEGMENTS]).await;
    write_large_records(&cluster, "log", 40, now_ms() - 60_000).await;
    // The limit is 50% of the 8 MB volume.
    await_total(&broker, &cluster, 4 * MIB).await;
    assert!(log_start_offset(&cluster, "log").await >= 32);
    let newest = consume_offsets(&cluster, "log", 0, 40).await;
    assert!(newest.len() >= 6, "no more than needed is deleted: {newest:?}");
}
