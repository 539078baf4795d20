//! A rolling upgrade from the previous release, and its rollback, under acks=all load and metadata changes.
//!
//! `cargo xtask upgrade` builds that release from the git history and runs these tests.

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::ShareConsumer;
use fastrand::Rng;
use protocol::ErrorCode;
use test_support::binary_under_test::{ottla, ottla_path};
use test_support::broker_process::DEADLINE;
use test_support::supervisor::Supervisor;
use test_support::topics::send_once;

use crate::node_authentication::{SECRET, add_secret_under_load};
use crate::test_cluster::create_topic;
use crate::workload::metadata_changes::{delete_topic, set_retention_bytes};
use crate::workload::segments::segment_paths;
use crate::workload::{SETTINGS, Workload};

/// How long the cluster works in each mix of releases.
const MIXED_VERSION_DURATION: Duration = Duration::from_secs(2);

/// Makes the journal so small that this load creates one.
const SMALL_JOURNAL: &str = "ottla.log.journal.bytes=1048576";
/// Segments are small, and are deleted promptly once a topic has a size limit.
const RETENTION_SETTINGS: [&str; 3] =
    ["log.segment.bytes=1048576", "log.retention.ms=-1", "log.retention.check.interval.ms=200"];
/// Topics whose files the previous release deletes after the rollback.
const TRIMMED_TOPIC: &str = "trimmed";
const RECREATED_TOPIC: &str = "recreated";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    ControllerFirst,
    ControllerLast,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_with_the_controller_first_loses_nothing() {
    upgrade(Order::ControllerFirst).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_with_the_controller_last_loses_nothing() {
    upgrade(Order::ControllerLast).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_can_add_the_cluster_secret() {
    add_secret_under_load(Supervisor::new(3, &previous_binary(), &SETTINGS)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_keeps_the_cluster_secret() {
    add_secret_under_load(Supervisor::new(3, &previous_binary(), &[&SETTINGS[..], &[SECRET]].concat())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn an_upgrade_can_be_rolled_back_and_repeated() {
    let (previous, current) = (previous_binary(), PathBuf::from(ottla_path()));
    let settings = [&SETTINGS[..], &RETENTION_SETTINGS, &[SMALL_JOURNAL]].concat();
    let mut nodes = Supervisor::new(3, &previous, &settings);
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, Rng::with_seed(1)).await;
    for id in [1, 2, 3] {
        nodes.node(id).stop();
        start_as(&mut nodes, &mut workload, id, &current).await;
    }
    fill_topics(&mut nodes).await;
    workload.verify(&mut nodes).await;
    workload.await_progress(&mut nodes).await;

    for id in [1, 2, 3] {
        if id == 2 {
            nodes.node(id).kill()
        } else {
            nodes.node(id).stop()
        }
        start_as(&mut nodes, &mut workload, id, &previous).await;
    }
    delete_files(&mut nodes).await;
    workload.verify(&mut nodes).await;
    workload.await_progress(&mut nodes).await;

    for id in [1, 2, 3] {
        if id == 3 {
            nodes.node(id).kill()
        } else {
            nodes.node(id).stop()
        }
        start_as(&mut nodes, &mut workload, id, &current).await;
    }
    workload.finish(&mut nodes).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn killed_nodes_can_be_upgraded_and_rolled_back_one_at_a_time() {
    let mut nodes = Supervisor::new(3, &previous_binary(), &[&SETTINGS[..], &[SMALL_JOURNAL]].concat());
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, Rng::with_seed(1)).await;
    for program in [PathBuf::from(ottla_path()), previous_binary()] {
        for id in [1, 2, 3] {
            nodes.node(id).kill();
            start_as(&mut nodes, &mut workload, id, &program).await;
        }
    }
    workload.finish(&mut nodes).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn an_upgraded_leader_serves_share_groups_whose_coordinator_is_not_upgraded() {
    let mut nodes = Supervisor::new(3, &previous_binary(), &SETTINGS);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    nodes.node(1).stop();
    nodes.node(1).program = PathBuf::from(ottla_path());
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    let address = nodes.node(1).client_address();
    let run = |tool: &str, line: &str| {
        let output = ottla().args([tool, "--bootstrap-server", &address]).args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    run("kafka-topics", "--create --topic jobs --replica-assignment 1:2:3");
    let cluster = nodes.client().await;
    let send = async |_: &Supervisor| send_once(&cluster, "jobs", b"job").await.map_err(|error| error.to_string());
    nodes.wait_until("a record is acknowledged", send).await;
    // These IDs hash to consecutive partitions of the offsets topic, so each node coordinates one of them.
    for group_id in ["a", "b", "c"] {
        run("kafka-configs", &format!("--alter --group {group_id} --add-config share.auto.offset.reset=earliest"));
        let mut member = ShareConsumer::join(&cluster, group_id, &["jobs".to_owned()]).await.unwrap();
        assert_eq!(member.poll(1, DEADLINE).await.unwrap().len(), 1, "group {group_id}");
    }
}

/// Starts a stopped node with `program`, and waits until it is back in sync.
async fn start_as(nodes: &mut Supervisor, workload: &mut Workload, id: i32, program: &Path) {
    workload.await_progress(nodes).await;
    let node = nodes.node(id);
    node.program = program.to_owned();
    node.start();
    nodes.wait_until_healthy().await;
    workload.await_progress(nodes).await;
}

/// Finalizes the upgrade through node 1, as an operator of Apache Kafka would.
fn finalize(nodes: &Supervisor) -> Result<(), String> {
    let mut command = ottla();
    command.args(["kafka-features", "--bootstrap-server", &nodes.nodes[&1].client_address()]);
    let output = command.args(["upgrade", "--release-version", "4.3"]).output().unwrap();
    output.status.success().then_some(()).ok_or_else(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Creates two topics with several segments each.
async fn fill_topics(nodes: &mut Supervisor) {
    let cluster = nodes.client().await;
    for topic in [TRIMMED_TOPIC, RECREATED_TOPIC] {
        create_topic(&cluster, topic, 1, 3).await;
        for _ in 0..3 {
            let send = async |_: &Supervisor| {
                send_once(&cluster, topic, &vec![0; 600_000]).await.map_err(|error| error.to_string())
            };
            nodes.wait_until("a record is acknowledged", send).await;
        }
    }
}

/// Has the nodes delete the first segment of one topic, and replace the other topic with an empty one.
async fn delete_files(nodes: &mut Supervisor) {
    let address = nodes.node(1).client_address();
    assert_eq!(set_retention_bytes(&address, TRIMMED_TOPIC, 1).await, Ok(ErrorCode::NONE));
    assert_eq!(delete_topic(&address, RECREATED_TOPIC).await, Ok(ErrorCode::NONE));
    create_topic(&nodes.client().await, RECREATED_TOPIC, 1, 3).await;
    let is_trimmed = async |nodes: &Supervisor| {
        let directories = nodes.nodes.values().map(|node| node.data_dir.join(format!("{TRIMMED_TOPIC}-0")));
        let mut segments = directories.flat_map(|directory| segment_paths(&directory));
        segments
            .find(|path| path.ends_with("00000000000000000000.log"))
            .map_or(Ok(()), |path| Err(format!("{path:?} exists")))
    };
    nodes.wait_until("retention deletes a segment", is_trimmed).await;
}

fn previous_binary() -> PathBuf {
    std::env::var_os("OTTLA_PREVIOUS_BIN").expect("OTTLA_PREVIOUS_BIN is set to the binary").into()
}

async fn upgrade(order: Order) {
    let mut nodes = Supervisor::new(3, &previous_binary(), &SETTINGS);
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, Rng::with_seed(1)).await;
    let mut remaining = vec![1, 2, 3];
    while !remaining.is_empty() {
        let controller = nodes.controller().await;
        let next = remaining.iter().position(|id| (*id == controller) == (order == Order::ControllerFirst));
        let id = remaining.remove(next.unwrap_or(0));
        eprintln!("upgrading node {id}; the controller is node {controller}");
        nodes.node(id).stop();
        workload.await_progress(&mut nodes).await;
        nodes.node(id).program = PathBuf::from(ottla_path());
        nodes.node(id).start();
        nodes.run_for(MIXED_VERSION_DURATION).await;
        workload.verify(&mut nodes).await;
        // Test a controller failover in this mix of releases. This also covers restarting a node that is not upgraded
        // yet.
        let controller = nodes.controller().await;
        if order == Order::ControllerFirst || remaining.is_empty() {
            nodes.node(controller).kill();
            workload.await_progress(&mut nodes).await;
            nodes.node(controller).start();
            nodes.wait_until_healthy().await;
        }
        workload.await_progress(&mut nodes).await;
    }
    // A controller change may still be under way.
    nodes.wait_until("the upgrade is finalized", async |nodes| finalize(nodes)).await;
    workload.await_progress(&mut nodes).await;
    nodes.kill_all();
    nodes.start_all();
    workload.finish(&mut nodes).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}
