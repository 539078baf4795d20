//! Partition reassignment respects `--throttle` (KIP-73).

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use client::{Acks, OutgoingRecord, Producer};
use protocol::records::Codec;
use tempfile::NamedTempFile;
use tokio::time::{Instant, sleep};

use crate::broker_process::{DEADLINE, OTTLA};
use crate::nodes::{Nodes, create_topic};

const TOPIC: &str = "slow";

/// Runs `kafka-reassign-partitions`, asserts success and returns its output.
fn reassign(nodes: &Nodes, plan: &NamedTempFile, words: &[&str]) -> String {
    let mut tool = Command::new(OTTLA);
    tool.args(["kafka-reassign-partitions", "--bootstrap-server", &format!("{}:9092", nodes.host(1))]);
    let said = tool.arg("--reassignment-json-file").arg(plan.path()).args(words).output().unwrap();
    let (out, err) = (String::from_utf8(said.stdout).unwrap(), String::from_utf8(said.stderr).unwrap());
    assert!(said.status.success(), "{words:?}: {out}{err}");
    out
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_moves_as_slowly_as_it_is_told_to() {
    let nodes = Nodes::start(3, &[]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 1, 1).await;
    let from = cluster.topic(TOPIC).await.unwrap().leader(0).unwrap();
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    // Write more data than one replica fetch returns.
    let record = [OutgoingRecord { value: Some(vec![b'x'; 900_000].into()), ..Default::default() }];
    for _ in 0..4 {
        producer.send(TOPIC, 0, &record).await.unwrap();
    }
    let mut plan = NamedTempFile::new().unwrap();
    let to = from % 3 + 1;
    write!(plan, r#"{{"version":1,"partitions":[{{"topic":"{TOPIC}","partition":0,"replicas":[{to}]}}]}}"#).unwrap();

    let said = reassign(&nodes, &plan, &["--execute", "--throttle", "1"]);
    assert!(said.contains("The inter-broker throttle limit was set to 1 B/s"), "{said}");
    // Without the throttle, the reassignment would take milliseconds.
    sleep(Duration::from_secs(2)).await;
    let said = reassign(&nodes, &plan, &["--verify"]);
    assert!(said.contains("is still in progress") && !said.contains("Clearing"), "{said}");

    // Raising the throttle, as Kafka's documentation describes, lets the reassignment finish.
    reassign(&nodes, &plan, &["--execute", "--additional", "--throttle", "100000000"]);
    let begun = Instant::now();
    while !reassign(&nodes, &plan, &["--verify", "--preserve-throttles"]).contains("is completed") {
        assert!(begun.elapsed() < DEADLINE, "[timeout] the partition does not arrive");
        sleep(Duration::from_millis(50)).await;
    }
    let said = reassign(&nodes, &plan, &["--verify"]);
    assert!(said.contains("Clearing broker-level throttles"), "{said}");
}
