//! Partition reassignment respects `--throttle` (KIP-73).

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use client::{Acks, OutgoingRecord, Producer};
use protocol::records::Codec;
use tempfile::NamedTempFile;
use test_support::backup::{run, try_run};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::DEADLINE;
use test_support::http_client::send;
use tokio::time::{Instant, sleep};

use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "slow";

/// Runs `kafka-reassign-partitions`, asserts success and returns its output.
fn reassign(nodes: &TestCluster, plan: &NamedTempFile, args: &[&str]) -> String {
    let mut tool = Command::new(ottla_path());
    tool.args(["kafka-reassign-partitions", "--bootstrap-server", &format!("{}:9092", nodes.host(1))]);
    let output = tool.arg("--reassignment-json-file").arg(plan.path()).args(args).output().unwrap();
    let (out, err) = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    assert!(output.status.success(), "{args:?}: {out}{err}");
    out
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reassignment_respects_replication_throttle() {
    let nodes = TestCluster::start(3, &[]);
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

    let output = reassign(&nodes, &plan, &["--execute", "--throttle", "1"]);
    assert!(output.contains("The inter-broker throttle limit was set to 1 B/s"), "{output}");
    // Without the throttle, the reassignment would take milliseconds.
    sleep(Duration::from_secs(2)).await;
    let output = reassign(&nodes, &plan, &["--verify"]);
    assert!(output.contains("is still in progress") && !output.contains("Clearing"), "{output}");
    // The added replica does not count towards the minimum ISR, so writes are still accepted.
    run(&nodes.bootstrap, &format!("config set --topic {TOPIC} min.insync.replicas=2"));
    let report = String::from_utf8(try_run(&nodes.bootstrap, "doctor --read-only", "").stdout).unwrap();
    assert!(report.contains("under-replicated: slow-0") && !report.contains("are rejected"), "{report}");
    let report = send(&nodes.up[&1].http_address(), "GET", "/api/cluster", "").body;
    assert!(report.contains("slow-0") && !report.contains("are rejected"), "{report}");

    // Raising the throttle, as Kafka's documentation describes, lets the reassignment finish.
    reassign(&nodes, &plan, &["--execute", "--additional", "--throttle", "100000000"]);
    let started = Instant::now();
    while !reassign(&nodes, &plan, &["--verify", "--preserve-throttles"]).contains("is completed") {
        assert!(started.elapsed() < DEADLINE, "[timeout] the reassignment did not complete");
        sleep(Duration::from_millis(50)).await;
    }
    let output = reassign(&nodes, &plan, &["--verify"]);
    assert!(output.contains("Clearing broker-level throttles"), "{output}");
}
