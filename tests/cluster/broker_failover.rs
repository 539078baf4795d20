//! Brokers that are killed, paused or stopped while clients produce.

use std::time::Duration;

use client::{Cluster, Consumer, StartOffset, TopicPartition};
use test_support::backup::run_with_input;
use test_support::broker_process::DEADLINE;
use tokio::time::sleep;

use crate::acked_record_checks::{check_acknowledged, check_replicas};
use crate::load::Load;
use crate::test_cluster::{PartitionView, TestCluster, create_topic};

pub(crate) const TOPIC: &str = "load";
pub(crate) const PARTITIONS: i32 = 3;
/// Maximum acknowledgement gap after a broker dies, on a machine that is busy with other tests. `docs/performance.md`
/// has the figures for an idle machine.
const ACK_GAP_MAX: Duration = Duration::from_secs(5);

/// Creates a replicated topic and starts producers on it.
pub(crate) async fn start_load(nodes: &TestCluster) -> (Cluster, Load) {
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let load = Load::start(&cluster, TOPIC, PARTITIONS).await;
    (cluster, load)
}

/// Kills each broker in turn. Each is a partition leader and a coordinator, and one is the controller.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_survives_loss_of_any_broker() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = start_load(&nodes).await;
    for id in 1..=3 {
        nodes.kill(id);
        nodes.until_leader_replaced(id, TOPIC).await;
        sleep(Duration::from_millis(300)).await; // the dead broker misses these writes
        nodes.restart_all();
        nodes.until_in_sync(1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check_acknowledged(&cluster, TOPIC, &written).await;
    for written in &written {
        assert!(written.longest_gap < ACK_GAP_MAX, "[timeout] nothing was acknowledged for {:?}", written.longest_gap);
    }
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killing_all_brokers_loses_no_acknowledged_record() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = start_load(&nodes).await;
    sleep(Duration::from_millis(500)).await; // let the producers run
    (1..=3).for_each(|id| nodes.kill(id));
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
}

/// A paused broker still considers itself the leader when it resumes, and must learn that it was replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_leader_is_replaced_and_rejoins() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = start_load(&nodes).await;
    for id in 1..=3 {
        nodes.up[&id].pause();
        nodes.until_leader_replaced(id, TOPIC).await;
        nodes.up[&id].resume();
        nodes.until_in_sync(1, TOPIC).await;
    }
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

/// Pauses a broker while the controller fails over, so the new controller has never heard from that broker. That alone
/// must not move the broker's partition leaderships.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_broker_keeps_leadership_during_controller_failover() {
    let mut nodes = TestCluster::start(5, &["broker.session.timeout.ms=60000"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 5, 5).await;
    let dead = nodes.controller().await;
    let slow = dead % 5 + 1;
    let other = slow % 5 + 1;
    nodes.up[&slow].pause();
    nodes.kill(dead);
    let leads = |partitions: &[PartitionView], id: i32| partitions.iter().any(|partition| partition.leader == id);
    nodes.until_partitions(other, TOPIC, |partitions| !leads(partitions, dead)).await;
    sleep(Duration::from_secs(1)).await; // three times the grace period of a disconnected broker
    nodes
        .until_partitions(other, TOPIC, |partitions| {
            assert!(leads(partitions, slow), "{partitions:?}");
            true
        })
        .await;
    nodes.up[&slow].resume();
}

/// A rolling restart, as in an upgrade. Failover must not wait for a session timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_loses_nothing_and_fails_over_quickly() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = start_load(&nodes).await;
    for id in 1..=3 {
        nodes.stop(id);
        nodes.restart_all();
        nodes.until_in_sync(1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check_acknowledged(&cluster, TOPIC, &written).await;
    for written in &written {
        assert!(written.longest_gap < ACK_GAP_MAX, "[timeout] nothing was acknowledged for {:?}", written.longest_gap);
    }
}

/// Leadership returns to the restarted preferred leader automatically.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_returns_to_preferred_leader() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2", "leader.imbalance.check.interval.seconds=1"]);
    let (cluster, load) = start_load(&nodes).await;
    let preferred_leaders: Vec<i32> =
        cluster.topic(TOPIC).await.unwrap().partitions.iter().map(|partition| partition.replicas[0]).collect();
    assert!(preferred_leaders.contains(&1), "{preferred_leaders:?}");
    nodes.stop(1);
    nodes.until_leader_replaced(1, TOPIC).await;
    nodes.restart_all();
    let has_preferred_leaders = |partitions: &[PartitionView]| {
        partitions.iter().zip(&preferred_leaders).all(|(partition, preferred)| partition.leader == *preferred)
    };
    nodes.until_partitions(2, TOPIC, has_preferred_leaders).await;
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_continues_after_more_partitions_have_moved_than_it_has_retries() {
    let mut nodes = TestCluster::start(3, &[]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 60, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let partitions: Vec<_> = (0..60).map(|index| TopicPartition::new(TOPIC, index)).collect();
    let topic = cluster.topic(TOPIC).await.unwrap();
    let moved = topic.partitions.iter().rfind(|partition| partition.leader == Some(1)).unwrap().index;
    let mut consumer = Consumer::new(&cluster);
    consumer.assign(&partitions, StartOffset::Earliest).await.unwrap();
    // Broker 1 is back, but leads none of the partitions that the consumer asks it for.
    nodes.stop(1);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    run_with_input(&nodes.up[&2].address, &format!("produce {TOPIC} --partition {moved}"), "record\n");
    let record = consumer.next(DEADLINE).await.unwrap();
    assert_eq!(record.map(|record| record.partition), Some(moved));
}
