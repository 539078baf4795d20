//! On-disk corruption while a broker is running.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use client::{Acks, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use rustix::process::Signal;
use test_support::binary_under_test::ottla;
use test_support::broker_process::BrokerProcess;
use test_support::topics;

use crate::acked_record_checks::check_replicas;
use crate::direct_requests::{ACKS_ALL, ReplicaClient, eventually, metric};
use crate::one_partition::{self, RECORD_BYTES, produce, until_logged, until_state};
use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "scrubbed";
const BATCHES: i64 = 5;
/// A record value that is large enough to be sent directly from the segment file, without a CRC check.
static VALUE: [u8; 50_000] = [7; 50_000];
const FREQUENT_PASSES: &str = "ottla.log.scrub.interval.ms=200";

fn segment(broker: &BrokerProcess) -> PathBuf {
    broker.data_dir().join(format!("{TOPIC}-0/00000000000000000000.log"))
}

/// Changes a byte of the batch at offset 2, and returns where that batch starts.
fn corrupt(broker: &BrokerProcess) -> u64 {
    let length = fs::metadata(segment(broker)).unwrap().len();
    OpenOptions::new().write(true).open(segment(broker)).unwrap().write_all_at(&[8], length / 2).unwrap();
    2 * length / BATCHES as u64
}

async fn fill(leader: &ReplicaClient) {
    for _ in 0..BATCHES {
        assert_eq!(leader.produce(ACKS_ALL, &VALUE).await, ErrorCode::NONE);
    }
}

#[tokio::test]
async fn the_only_replica_reports_corruption_and_serves_the_rest() {
    // Disable the in-memory cache of recent batches, which would serve its intact copy of the corrupted batch.
    let broker = BrokerProcess::start(&[FREQUENT_PASSES, "ottla.tail.cache.bytes=0"]);
    topics::create_topic(&client::Cluster::connect(&broker.address, "test").await.unwrap(), TOPIC, 1, &[]).await;
    let replica = ReplicaClient::connect(&broker, TOPIC, 0).await;
    fill(&replica).await;
    let passes = metric(&broker, "ottla_scrub_passes_total");
    eventually("a whole pass is done", async || metric(&broker, "ottla_scrub_passes_total") >= passes + 2.0).await;
    assert!(metric(&broker, "ottla_scrub_bytes_total") > 250_000.0);
    assert!(metric(&broker, "ottla_scrub_last_pass_timestamp_seconds") > 0.0);
    assert_eq!(metric(&broker, "ottla_scrub_corruptions_total"), 0.0);

    let damage_message = format!("00000000000000000000.log is damaged at byte {}", corrupt(&broker));
    broker.await_line(&["ERROR", "corrupt records found", "first_offset=2 last_offset=2", &damage_message]);
    assert_eq!(metric(&broker, "ottla_scrub_corruptions_total"), 1.0);
    assert_eq!(metric(&broker, "ottla_partitions_corrupt"), 1.0);
    let doctor = ottla().args(["doctor", "--read-only", "-b", &broker.address]).output().unwrap();
    let report = String::from_utf8_lossy(&doctor.stdout);
    assert!(!doctor.status.success() && report.contains("has corrupt records in 1 partition"), "{report}");
    assert_eq!(replica.offsets_from(0).await, Ok(vec![0, 1]));
    assert_eq!(replica.offsets_from(2).await, Err(ErrorCode::KAFKA_STORAGE_ERROR));
    assert_eq!(replica.produce(ACKS_ALL, b"more").await, ErrorCode::NONE);
    assert_eq!(replica.offsets_from(3).await, Ok(vec![3, 4, 5]));
}

/// Starts three nodes with a replicated topic. Also returns the ID of the topic's leader.
async fn start_replicated(settings: &[&str]) -> (TestCluster, i32) {
    let nodes = TestCluster::start(3, settings);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 1, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let leader = cluster.topic(TOPIC).await.unwrap().leader(0).unwrap();
    (nodes, leader)
}

/// Waits until every node has exactly these bytes and is in the ISR.
async fn until_repaired(nodes: &TestCluster, intact: &[u8]) {
    let is_intact = |node: &BrokerProcess| fs::read(segment(node)).is_ok_and(|bytes| bytes == intact);
    eventually("all replicas are intact", async || nodes.up.values().all(is_intact)).await;
    nodes.until_in_sync(1, TOPIC).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_replica_is_repaired_from_a_peer() {
    let (mut nodes, leader) = start_replicated(&[FREQUENT_PASSES, "min.insync.replicas=2"]).await;
    fill(&ReplicaClient::connect(&nodes.up[&leader], TOPIC, 0).await).await;
    let intact = fs::read(segment(&nodes.up[&leader])).unwrap();
    for id in [leader % 3 + 1, leader] {
        corrupt(&nodes.up[&id]);
        nodes.up[&id].await_line(&["ERROR", "corrupt records found"]);
        until_repaired(&nodes, &intact).await;
        assert_eq!(metric(&nodes.up[&id], "ottla_partitions_corrupt"), 0.0);
    }
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_found_by_a_follower_repairs_the_leader_without_a_scrub_pass() {
    let (mut nodes, leader) =
        start_replicated(&["ottla.log.scrub.bytes.per.second=0", "ottla.tail.cache.bytes=0"]).await;
    let follower = leader % 3 + 1;
    nodes.stop(follower);
    fill(&ReplicaClient::connect(&nodes.up[&leader], TOPIC, 0).await).await;
    let intact = fs::read(segment(&nodes.up[&leader])).unwrap();
    corrupt(&nodes.up[&leader]);
    nodes.restart_all();
    nodes.up[&leader].await_line(&["ERROR", "corrupt records found", "first_offset=2"]);
    until_repaired(&nodes, &intact).await;
    assert_eq!(metric(&nodes.up[&follower], "ottla_scrub_corruptions_total"), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_are_all_corrupt_at_different_offsets_repair_each_other() {
    let (nodes, leader) =
        start_replicated(&[FREQUENT_PASSES, "min.insync.replicas=3", "ottla.tail.cache.bytes=0"]).await;
    fill(&ReplicaClient::connect(&nodes.up[&leader], TOPIC, 0).await).await;
    let intact = fs::read(segment(&nodes.up[&leader])).unwrap();
    nodes.up.values().for_each(BrokerProcess::pause);
    for (id, node) in &nodes.up {
        let position = (intact.len() as u64 / BATCHES as u64) * *id as u64 + 1_000;
        OpenOptions::new().write(true).open(segment(node)).unwrap().write_all_at(&[8], position).unwrap();
    }
    nodes.up.values().for_each(BrokerProcess::resume);
    until_repaired(&nodes, &intact).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_a_truncation_runs_into_is_repaired_without_the_scrubber() {
    // With one batch in each response, the followers cannot get all the records that node 1 is to truncate.
    let mut nodes = one_partition::prepare(&["ottla.log.scrub.bytes.per.second=0", "replica.fetch.max.bytes=1024"]);
    one_partition::start(&mut nodes).await;
    produce(&nodes, one_partition::TOPIC, 10, RECORD_BYTES).await;
    let (cluster, record) = (nodes.client().await, [topics::current_record_of_size(RECORD_BYTES)]);
    let mut producer = Producer::new(&cluster, Acks::Leader, Codec::None);
    producer.send(one_partition::TOPIC, 0, &record).await.unwrap();
    [2, 3].into_iter().for_each(|id| nodes.node(id).signal(Signal::STOP));
    // The first ones still answer the followers' pending fetches.
    for _ in 0..4 {
        producer.send(one_partition::TOPIC, 0, &record).await.unwrap();
    }
    nodes.node(1).signal(Signal::STOP);
    let segment = nodes.node(1).data_dir.join(format!("{}-0/{:020}.log", one_partition::TOPIC, 0));
    OpenOptions::new().write(true).open(segment).unwrap().write_all_at(&[0; 100], 0).unwrap();
    [2, 3].into_iter().for_each(|id| nodes.node(id).signal(Signal::CONT));
    until_state(&mut nodes, 2, |leader, _| leader > 1).await;
    nodes.node(1).signal(Signal::CONT);
    until_logged(&mut nodes, 1, "replica repaired").await;
}
