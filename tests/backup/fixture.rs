//! Brokers with a bucket, and records whose content follows from their number.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use client::{Acks, Cluster, Consumer, OutgoingRecord, Producer, TopicPartition};
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::Codec;
use tempfile::TempDir;
pub(crate) use test_support::backup::metric;
use test_support::backup::{broker_command, run};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::fake_s3::FakeS3;

/// A bootstrap address for the commands that need only the bucket.
pub(crate) const NO_CLUSTER: &str = "127.0.0.1:1";
pub(crate) const RESTORE: &str = "ottla.restore=latest";
pub(crate) const FREQUENT_POINTS: &str = "ottla.backup.interval.ms=100";
pub(crate) const SHORT_RETENTION: &str = "ottla.backup.retention.ms=1000";

pub(crate) fn store() -> (FakeS3, String) {
    let store = FakeS3::start(1);
    let url = store.url("backup");
    (store, url)
}

pub(crate) async fn start(url: &str, settings: &[&str]) -> (BrokerProcess, Cluster) {
    start_in(tempfile::tempdir().unwrap(), url, settings).await
}

pub(crate) async fn start_in(directory: TempDir, url: &str, settings: &[&str]) -> (BrokerProcess, Cluster) {
    let bucket = format!("ottla.bucket={url}");
    let settings = [&[bucket.as_str(), "log.retention.ms=-1"], settings].concat();
    connect(BrokerProcess::start_with_directory(broker_command(), directory, &settings)).await
}

pub(crate) async fn connect(broker: BrokerProcess) -> (BrokerProcess, Cluster) {
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    (broker, cluster)
}

/// Starts a broker that must exit with an error, and returns its log.
pub(crate) fn failed_start(url: &str, data_dir: &Path, settings: &[&str]) -> String {
    let (broker, mut command) = (broker_command(), Command::new("timeout"));
    command.arg(DEADLINE.as_secs().to_string()).arg(broker.get_program()).args(broker.get_args());
    let (bucket, dirs) = (format!("ottla.bucket={url}"), format!("log.dirs={}", data_dir.display()));
    let common = [&bucket, &dirs, "listeners=PLAINTEXT://127.0.0.1:0", "ottla.http.listener=none"];
    let output = command.args(common.iter().chain(settings).flat_map(|setting| ["--set", setting])).output().unwrap();
    assert!(matches!(output.status.code(), Some(1 | 2)), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// A record of 10 kB, so that about a hundred fill a block. Its timestamp is 10 times its number.
pub(crate) fn numbered(number: i64) -> OutgoingRecord {
    OutgoingRecord {
        value: Some(format!("{number:010}").repeat(1000).into()),
        timestamp_ms: 10 * number,
        ..Default::default()
    }
}

pub(crate) async fn produce(cluster: &Cluster, topic: &str, partition: i32, numbers: Range<i64>) {
    let mut producer = Producer::new(cluster, Acks::All, Codec::None);
    for batch in numbers.map(numbered).collect::<Vec<_>>().chunks(20) {
        producer.send(topic, partition, batch).await.unwrap();
    }
}

/// Checks that partition 0 ends with exactly these records, each at the offset of its number.
pub(crate) async fn assert_records(cluster: &Cluster, topic: &str, numbers: Range<i64>) {
    let mut consumer = Consumer::new(cluster);
    consumer.assign_at(BTreeMap::from([(TopicPartition::new(topic, 0), numbers.start)]), None);
    for number in numbers.clone() {
        let record = consumer.next(DEADLINE).await.unwrap().unwrap_or_else(|| panic!("{topic} lacks record {number}"));
        assert!(
            record.offset == number && record.value == numbered(number).value,
            "{topic} has another record at {number}"
        );
    }
    assert_eq!(fetch(cluster, 12, &[(topic, numbers.end)]).await[0].high_watermark, numbers.end);
}

/// Sends one `read_committed` fetch for partition 0 of each topic.
pub(crate) async fn fetch(cluster: &Cluster, version: i16, offsets: &[(&str, i64)]) -> Vec<PartitionData> {
    let topic = |&(name, fetch_offset): &(&str, i64)| {
        let partitions = vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
        FetchTopic { topic: name.into(), partitions, ..Default::default() }
    };
    let request = FetchRequest {
        isolation_level: (version >= 4).into(),
        topics: offsets.iter().map(topic).collect(),
        ..Default::default()
    };
    let response = cluster.any().await.unwrap().send_version(&request, version).await.unwrap();
    response.responses.into_iter().flat_map(|topic| topic.partitions).collect()
}

/// The generations in a bucket, oldest first.
pub(crate) fn generations(url: &str) -> Vec<String> {
    let listed = run(NO_CLUSTER, &format!("backup list -o json --bucket {url}"));
    let listed: Vec<serde_json::Value> = serde_json::from_str(&listed).unwrap();
    listed.iter().map(|row| row["generation"].as_str().unwrap().to_owned()).collect()
}

/// The keys below a top-level directory of the backup.
pub(crate) fn keys(store: &FakeS3, directory: &str) -> Vec<String> {
    store.keys().into_iter().filter(|key| key.starts_with(&format!("backup/{directory}/"))).collect()
}

/// The key of the slice that starts at offset 0.
pub(crate) fn first_slice(store: &FakeS3) -> String {
    keys(store, "slices").into_iter().find(|key| key.contains("/0/0-0-")).unwrap()
}
