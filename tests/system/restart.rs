//! Acknowledged data survives both a clean stop and a crash.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::{Acks, Cluster, GroupConfig, GroupConsumer, Producer, StartOffset, TopicPartition, fetch_committed};
use protocol::messages::DeleteRecordsRequest;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::records::Codec;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, read_values, record};

async fn fill(cluster: &Cluster) {
    create_topic(
        cluster,
        "kept",
        2,
        &[("retention.ms", "86400000"), ("message.timestamp.before.max.ms", "9223372036854775807")],
    )
    .await;
    let mut producer = Producer::idempotent(cluster, Codec::Lz4).await.unwrap();
    for round in 0..20 {
        let records: Vec<_> = (0..5).map(|i| record(&format!("{}", round * 5 + i))).collect();
        producer.send("kept", 0, &records).await.unwrap();
    }
    let config =
        GroupConfig { start: StartOffset::Earliest, commit_interval: None, ..GroupConfig::new("readers", &["kept"]) };
    let mut member = GroupConsumer::new(cluster, config);
    for _ in 0..40 {
        member.next(Duration::from_secs(10)).await.unwrap().unwrap();
    }
    member.commit().await.unwrap();
    member.leave().await.unwrap();
}

async fn assert_data_intact(cluster: &Cluster) {
    let expected: Vec<String> = (0..100).map(|i| i.to_string()).collect();
    assert_eq!(read_values(cluster, "kept", 0).await, expected);
    let committed = fetch_committed(cluster, "readers", None).await.unwrap();
    let offsets: BTreeMap<_, _> =
        committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect();
    assert_eq!(offsets[&TopicPartition { topic: "kept".into(), partition: 0 }], 40);
    let resource = DescribeConfigsResource {
        resource_type: 2,
        resource_name: "kept".into(),
        configuration_keys: Some(vec!["retention.ms".into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.results[0].configs[0].value.as_deref(), Some("86400000"));
}

#[tokio::test]
async fn clean_shutdown_keeps_data_and_writes_marker_file() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    fill(&cluster).await;
    let topic_id = cluster.topic("kept").await.unwrap().id;
    assert_eq!(broker.stop().code(), Some(0));
    assert!(broker.data_dir().join(".kafka_cleanshutdown").exists());

    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(cluster.topic("kept").await.unwrap().id, topic_id);
    assert_data_intact(&cluster).await;
}

#[tokio::test]
async fn acknowledged_data_survives_a_crash() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    fill(&cluster).await;
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_data_intact(&cluster).await;
    // New records continue at the next offset.
    let written = Producer::new(&cluster, Acks::All, Codec::None).send("kept", 0, &[record("100")]).await.unwrap();
    assert_eq!(written.base_offset, 100);
}

#[tokio::test]
async fn deleted_topics_and_records_stay_deleted_after_crash() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "doomed", 1, &[]).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    producer.send("doomed", 0, &[record("a")]).await.unwrap();
    let ottla = |args: &[&str]| {
        let output = Command::new(ottla_path()).args(args).args(["-b", &broker.address]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    ottla(&["topic", "delete", "doomed"]);
    create_topic(&cluster, "doomed", 1, &[]).await;
    create_topic(&cluster, "cut", 1, &[]).await;
    producer.send("cut", 0, &["a", "b", "c", "d", "e"].map(record)).await.unwrap();
    let delete_records = DeleteRecordsPartition { partition_index: 0, offset: 3 };
    let topics = vec![DeleteRecordsTopic { name: "cut".into(), partitions: vec![delete_records] }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 10_000 };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.topics[0].partitions[0].low_watermark, 3);
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let written = producer.send("doomed", 0, &[record("b")]).await.unwrap();
    assert_eq!(written.base_offset, 0, "the recreated topic starts empty");
    assert_eq!(read_values(&cluster, "doomed", 0).await, ["b"]);
    assert_eq!(read_values(&cluster, "cut", 0).await, ["d", "e"]);
}

#[test]
fn second_broker_cannot_use_locked_data_directory() {
    let broker = BrokerProcess::start(&[]);
    let output = Command::new(ottla_path())
        .args(["--set", "listeners=PLAINTEXT://127.0.0.1:0"])
        .args(["--set", &format!("log.dirs={}", broker.data_dir().display())])
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("in use"), "{log}");
    assert!(!log.contains("panicked"), "{log}");
}

#[test]
fn port_in_use_error_names_address_and_remedy() {
    let broker = BrokerProcess::start(&[]);
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new(ottla_path())
        .args(["--set", &format!("listeners=PLAINTEXT://{}", broker.address)])
        .args(["--set", &format!("log.dirs={}", directory.path().join("data").display())])
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains(&broker.address) && log.contains("is another broker running?"), "{log}");
}

fn copy_dir(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

async fn write_once(broker: &BrokerProcess, value: &str) -> i64 {
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    producer.send("kept", 0, &[record(value)]).await.unwrap().base_offset
}

#[tokio::test]
async fn older_metadata_is_refused_until_it_is_accepted_and_then_reuses_no_producer_id() {
    let mut broker = BrokerProcess::start(&[]);
    create_topic(&Cluster::connect(&broker.address, "test").await.unwrap(), "kept", 1, &[]).await;
    broker.stop();
    let (metadata, backup) = (broker.data_dir().join("ottla-metadata"), tempfile::tempdir().unwrap());
    copy_dir(&metadata, backup.path());
    let mut broker = broker.restart();
    assert_eq!(write_once(&broker, "before").await, 0);
    broker.stop();
    copy_dir(backup.path(), &metadata);

    let settings =
        [format!("log.dirs={}", broker.data_dir().display()), "listeners=PLAINTEXT://127.0.0.1:0".to_owned()];
    let arguments = settings.iter().flat_map(|setting| ["--set", setting]);
    let refused = Command::new("timeout").args(["60", ottla_path()]).args(arguments).output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("ottla-metadata is an older copy"), "{refused:?}");

    std::fs::remove_file(broker.data_dir().join(".broker-epoch")).unwrap();
    let broker = broker.restart();
    assert_eq!(write_once(&broker, "after").await, 1);
}
