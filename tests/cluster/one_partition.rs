//! Three supervised nodes and topics with one partition, for tests that decide which replica leads or is down.

use std::ops::Range;
use std::path::Path;

use client::{Acks, Producer};
use protocol::messages::MetadataRequest;
use protocol::records::Codec;
use test_support::binary_under_test::{ottla, ottla_path};
use test_support::partition_reader::read_partition;
use test_support::supervisor::{Supervisor, request};
use test_support::topics::current_record_of_size;

pub(crate) const TOPIC: &str = "orders";
pub(crate) const RECORD_BYTES: usize = 1_000;

/// Prepares the nodes without starting them.
pub(crate) fn prepare(settings: &[&str]) -> Supervisor {
    Supervisor::new(3, Path::new(ottla_path()), &[&["min.insync.replicas=2"], settings].concat())
}

/// Starts the nodes, and creates [`TOPIC`] with node 1 as its preferred leader.
pub(crate) async fn start(nodes: &mut Supervisor) {
    nodes.start_all();
    nodes.wait_until_healthy().await;
    run(nodes, &format!("kafka-topics --create --topic {TOPIC} --replica-assignment 1:2:3")).await;
    nodes.wait_until_healthy().await;
}

/// Runs a tool until it succeeds, and returns its output.
pub(crate) async fn run(nodes: &mut Supervisor, command_line: &str) -> String {
    let attempt = async |nodes: &Supervisor| {
        let bootstrap = nodes.client_addresses().join(",");
        let output = ottla().args(command_line.split(' ')).args(["--bootstrap-server", &bootstrap]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() { Ok(text) } else { Err(format!("{output:?}")) }
    };
    nodes.wait_until(&format!("`{command_line}` succeeds"), attempt).await
}

/// Writes `count` batches of one record, and returns the end offset.
pub(crate) async fn produce(nodes: &Supervisor, topic: &str, count: usize, record_bytes: usize) -> i64 {
    let cluster = nodes.client().await;
    let (mut producer, mut end) = (Producer::new(&cluster, Acks::All, Codec::None), 0);
    for _ in 0..count {
        end = producer.send(topic, 0, &[current_record_of_size(record_bytes)]).await.unwrap().base_offset + 1;
    }
    end
}

/// The offsets that a consumer gets.
pub(crate) async fn offsets(nodes: &mut Supervisor, topic: &str) -> Range<i64> {
    let read = async |nodes: &Supervisor| {
        read_partition(&nodes.client().await, topic, 0).await.map_err(|error| error.to_string())
    };
    let contents = nodes.wait_until("the partition is readable", read).await;
    assert!(contents.records.iter().map(|record| record.offset).eq(contents.start..contents.end));
    contents.start..contents.end
}

/// Waits until node `observer` sees a leader and an ISR of [`TOPIC`] that satisfy `condition`.
pub(crate) async fn until_state(nodes: &mut Supervisor, observer: i32, condition: impl Fn(i32, &[i32]) -> bool) {
    let check = async |nodes: &Supervisor| {
        let all_topics = MetadataRequest { topics: None, ..Default::default() };
        let metadata = request(&nodes.nodes[&observer].client_address(), &all_topics).await?;
        let topic = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some(TOPIC));
        let partition = topic.and_then(|topic| topic.partitions.first());
        let expected = partition.filter(|partition| condition(partition.leader_id, &partition.isr_nodes));
        expected.map(drop).ok_or_else(|| format!("the partition is {partition:?}"))
    };
    nodes.wait_until("the partition has the expected leader and ISR", check).await;
}

pub(crate) async fn until_logged(nodes: &mut Supervisor, id: i32, text: &str) {
    let check = async |nodes: &Supervisor| nodes.nodes[&id].log().contains(text).then_some(()).ok_or_else(String::new);
    nodes.wait_until(&format!("node {id} logs {text:?}"), check).await;
}
