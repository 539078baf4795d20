//! Brokers that are killed, paused or stopped while clients produce.

use std::time::Duration;

use client::Cluster;
use tokio::time::sleep;

use crate::history::{check, check_replicas};
use crate::load::Load;
use crate::nodes::{Nodes, Seen, create_topic};

pub(crate) const TOPIC: &str = "load";
pub(crate) const PARTITIONS: i32 = 3;
/// Maximum acknowledgement gap after a broker dies, on a machine that is busy with other tests. `docs/performance.md`
/// has the figures for an idle machine.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Creates a replicated topic and starts producers on it.
pub(crate) async fn loaded(nodes: &Nodes) -> (Cluster, Load) {
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let load = Load::start(&cluster, TOPIC, PARTITIONS).await;
    (cluster, load)
}

/// Kills each broker in turn. Each is a partition leader and a coordinator, and one is the controller.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_loss_of_any_broker_is_survived() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = loaded(&nodes).await;
    for id in 1..=3 {
        nodes.kill(id);
        nodes.until_replaced(id, TOPIC).await;
        sleep(Duration::from_millis(300)).await; // what is written now, the dead one lacks
        nodes.restart_all();
        nodes.until_in_sync(1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check(&cluster, TOPIC, &written).await;
    for written in &written {
        assert!(written.longest_gap < GAP_MAX, "[timeout] nothing was acknowledged for {:?}", written.longest_gap);
    }
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_killed_at_once_lose_nothing() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = loaded(&nodes).await;
    sleep(Duration::from_millis(500)).await; // a while of ordinary work
    (1..=3).for_each(|id| nodes.kill(id));
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    let written = load.stop().await;
    check(&cluster, TOPIC, &written).await;
}

/// A paused broker still considers itself the leader when it resumes, and must learn that it was replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_stood_still_is_corrected() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = loaded(&nodes).await;
    for id in 1..=3 {
        nodes.up[&id].pause();
        nodes.until_replaced(id, TOPIC).await;
        nodes.up[&id].resume();
        nodes.until_in_sync(1, TOPIC).await;
    }
    let written = load.stop().await;
    check(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}

/// A new controller has not yet heard from the broker and may find it slow. That alone must not cost the broker its
/// leaderships.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_slow_when_the_controller_dies_keeps_what_it_leads() {
    let mut nodes = Nodes::start(5, &["broker.session.timeout.ms=60000"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 5, 5).await;
    let dead = nodes.controller().await;
    let slow = dead % 5 + 1;
    let other = slow % 5 + 1;
    nodes.up[&slow].pause();
    nodes.kill(dead);
    let leads = |seen: &[Seen], id: i32| seen.iter().any(|partition| partition.leader == id);
    nodes.until(other, TOPIC, |seen| !leads(seen, dead)).await;
    sleep(Duration::from_secs(1)).await; // three times what a broker is given whose connections have ended
    nodes
        .until(other, TOPIC, |seen| {
            assert!(leads(seen, slow), "{seen:?}");
            true
        })
        .await;
    nodes.up[&slow].resume();
}

/// A rolling restart, as in an upgrade. Failover must not wait for a session timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_are_restarted_one_by_one() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = loaded(&nodes).await;
    for id in 1..=3 {
        nodes.stop(id);
        nodes.restart_all();
        nodes.until_in_sync(1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check(&cluster, TOPIC, &written).await;
    for written in &written {
        assert!(written.longest_gap < GAP_MAX, "[timeout] nothing was acknowledged for {:?}", written.longest_gap);
    }
}

/// Leadership returns to the restarted preferred leader automatically.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_come_home() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2", "leader.imbalance.check.interval.seconds=1"]);
    let (cluster, load) = loaded(&nodes).await;
    let at_home: Vec<i32> =
        cluster.topic(TOPIC).await.unwrap().partitions.iter().map(|partition| partition.replicas[0]).collect();
    assert!(at_home.contains(&1), "{at_home:?}");
    nodes.stop(1);
    nodes.until_replaced(1, TOPIC).await;
    nodes.restart_all();
    let is_home = |seen: &[Seen]| seen.iter().zip(&at_home).all(|(partition, home)| partition.leader == *home);
    nodes.until(2, TOPIC, is_home).await;
    let written = load.stop().await;
    check(&cluster, TOPIC, &written).await;
}
