//! Produce requests are rejected before the disk is completely full. Other requests keep working, and the broker
//! recovers once space is freed.

use std::process::Command;
use std::sync::Arc;

use client::{Acks, Cluster, Connection, Producer};
use protocol::ErrorCode;
use protocol::messages::DeleteTopicsRequest;
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{BatchBuilder, Codec};
use protocol::wire::Records;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, read_values, record};

const MIB: usize = 1 << 20;

/// A broker on a tmpfs of 8 MB, in a namespace of its own.
pub(crate) fn start(settings: &str) -> BrokerProcess {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    let data = directory.path().join("data");
    std::fs::create_dir(&data).unwrap();
    let probe = Command::new("unshare").args(["--user", "--map-root-user", "--mount", "true"]).status();
    assert!(probe.is_ok_and(|status| status.success()), "this test needs unshare (util-linux) and user namespaces");
    let mut command = Command::new("unshare");
    let script =
        format!("mount -t tmpfs -o size=8m tmpfs '{}' && exec '{}' {settings} \"$@\"", data.display(), ottla_path());
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", &script, "sh"]);
    BrokerProcess::start_in_directory(command, Arc::clone(&directory))
}

/// Sends one batch of about `bytes` bytes without retries and returns the error code.
async fn produce(connection: &Connection, topic: &str, bytes: usize) -> ErrorCode {
    let mut batch = BatchBuilder::new(0);
    batch.append(1, None, Some(&vec![b'x'; bytes]), &[]);
    let data = PartitionProduceData { index: 0, records: Some(Records::from_chunks(vec![batch.build().freeze()])) };
    let topic = TopicProduceData { name: topic.into(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks: 1, timeout_ms: 1000, topic_data: vec![topic], ..Default::default() };
    let response = connection.send_version(&request, 12).await.unwrap();
    response.responses[0].partition_responses[0].error_code
}

/// Produces batches of `bytes` bytes until one is rejected. Returns the number accepted.
pub(crate) async fn fill(connection: &Connection, topic: &str, bytes: usize) -> usize {
    for written in 0..8 * MIB / bytes {
        match produce(connection, topic, bytes).await {
            ErrorCode::NONE => {}
            ErrorCode::KAFKA_STORAGE_ERROR => return written,
            other => panic!("{other}"),
        }
    }
    panic!("the 8 MB disk did not fill up")
}

#[tokio::test]
async fn produce_is_rejected_near_full_disk_and_resumes_after_cleanup() {
    let broker = start("");
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let connection = cluster.any().await.unwrap();
    create_topic(&cluster, "kept", 1, &[]).await;
    create_topic(&cluster, "full", 1, &[]).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    producer.send("kept", 0, &[record("a")]).await.unwrap();
    assert!(fill(&connection, "full", MIB / 2).await > 5);
    // Small batches fill the remaining space, except for the reserve that the broker keeps free.
    fill(&connection, "full", 4096).await;
    broker.await_line(&["ERROR", "nearly full", "delete topics"]);
    assert_eq!(read_values(&cluster, "kept", 0).await, ["a"], "reads still succeed");
    // The reserved disk space must suffice for many metadata changes.
    for number in 0..50 {
        create_topic(&cluster, &format!("more-{number}"), 1, &[]).await;
    }

    let topic = DeleteTopicState { name: Some("full".into()), ..Default::default() };
    let request = DeleteTopicsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() };
    let response = connection.send(&request).await.unwrap();
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE, "deletes still succeed");
    producer.send("kept", 0, &[record("b")]).await.expect("space is available again");
    broker.await_line(&["INFO", "disk space recovered"]);
    assert_eq!(read_values(&cluster, "kept", 0).await, ["a", "b"]);
}

#[tokio::test]
async fn full_disk_without_reserve_returns_storage_error() {
    let broker = start("--set ottla.log.reserve.bytes=0");
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let connection = cluster.any().await.unwrap();
    create_topic(&cluster, "full", 1, &[]).await;
    let written = fill(&connection, "full", MIB / 2).await;
    assert_eq!(read_values(&cluster, "full", 0).await.len(), written, "acknowledged records stay readable");
}
