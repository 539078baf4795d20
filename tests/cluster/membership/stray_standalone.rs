//! A standalone node at the address of a cluster's broker: when it is stopped, and when it must keep running.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use client::Connection;
use protocol::ErrorCode;
use protocol::messages::fence_standalone::FenceStandaloneRequest;
use rustix::process::Signal;
use test_support::binary_under_test::ottla;
use test_support::supervisor::{Node, RECOVERY_TIMEOUT, Supervisor};

use super::{
    creates_topic, prepare, start, until_logged, until_node_logged, until_quorum, until_ready, until_replicas,
};
use crate::node_authentication::SECRET;
use crate::test_cluster::create_topic;

/// Starts a node, and asserts that it exits because it has the address of the broker `node.id`.
fn assert_is_stopped(node: &mut Node) {
    let count = |node: &Node| node.log().matches(&format!("this node has the address of broker {} ", node.id)).count();
    let before = count(node);
    node.start();
    assert!(!node.wait().success() && count(node) == before + 1, "{}", node.log());
}

fn copy_dir(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Kills a node and empties its data directory, except that the directory has had one standalone run as node 1 at an
/// address that no broker checks. Returns the node, set up to run standalone at its usual address.
async fn replace_with_standalone(nodes: &mut Supervisor, id: i32) -> Node {
    let node = nodes.node(id);
    node.kill();
    fs::remove_dir_all(&node.data_dir).unwrap();
    let elsewhere = format!("listeners=PLAINTEXT://{}:0,CONTROLLER://{}", node.host, node.controller_address());
    node.settings.extend(["ottla.join=".to_owned(), "node.id=1".to_owned(), elsewhere]);
    node.start();
    until_ready(nodes, id).await;
    let mut node = nodes.nodes.remove(&id).unwrap();
    node.stop();
    node.settings.pop();
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_node_that_lost_its_disk_is_stopped_instead_of_serving_standalone() {
    let (mut nodes, joiners) = prepare(3, 1, &[]);
    nodes.start_all();
    until_ready(&mut nodes, 1).await;
    let backup = nodes.root().join("backup");
    nodes.node(1).stop();
    copy_dir(&nodes.node(1).data_dir, &backup);
    nodes.start_all();
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, "orders", 1, 3).await;

    let mut first = nodes.nodes.remove(&1).unwrap();
    first.kill();
    fs::remove_dir_all(&first.data_dir).unwrap();
    assert_is_stopped(&mut first);
    assert_is_stopped(&mut first);
    fs::remove_dir_all(&first.data_dir).unwrap();
    make_old(&backup);
    copy_dir(&backup, &first.data_dir);
    assert_is_stopped(&mut first);

    fs::remove_dir_all(&first.data_dir).unwrap();
    first.settings.push(format!("ottla.join={}", nodes.node(3).client_address()));
    start(&mut nodes, first);
    nodes.wait_until_healthy().await;
    until_replicas(&mut nodes, "orders", |replicas| replicas[0].len() == 3).await;
}

/// Makes a data directory look as if it had been formatted a day ago.
fn make_old(data_dir: &Path) {
    let formatted = SystemTime::now() - Duration::from_secs(24 * 60 * 60);
    File::open(data_dir.join("meta.properties")).unwrap().set_modified(formatted).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_node_with_another_id_is_stopped_but_an_old_one_is_only_reported() {
    let (mut nodes, joiners) = prepare(3, 1, &[SECRET]);
    nodes.start_all();
    until_ready(&mut nodes, 1).await;
    let connection = Connection::connect(&nodes.node(1).client_address(), "test").await.unwrap();
    for proof in ["", "wrong"] {
        let request = FenceStandaloneRequest { node_id: 1, proof: proof.into(), ..Default::default() };
        let response = connection.send_version(&request, 0).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED, "a client lacks the secret");
    }
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    nodes.wait_until_healthy().await;

    let mut stray = replace_with_standalone(&mut nodes, 3).await;
    assert_is_stopped(&mut stray);
    fs::remove_file(stray.data_dir.join("ottla-fenced")).unwrap();
    make_old(&stray.data_dir);
    start(&mut nodes, stray);
    until_logged(&mut nodes, "it has been standalone for more than an hour").await;
    until_ready(&mut nodes, 3).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_voter_that_lost_its_disk_is_stopped_until_the_operator_overrules_that() {
    let (mut nodes, mut joiners) = prepare(2, 1, &[]);
    nodes.start_all();
    start(&mut nodes, joiners.remove(0));
    until_quorum(&mut nodes, &[1], &[2]).await;
    until_ready(&mut nodes, 2).await;

    let mut first = nodes.nodes.remove(&1).unwrap();
    first.kill();
    fs::remove_dir_all(&first.data_dir).unwrap();
    assert_is_stopped(&mut first);
    assert!(first.log().contains("ottla-fenced to ottla-unfenced"), "{}", first.log());
    fs::rename(first.data_dir.join("ottla-fenced"), first.data_dir.join("ottla-unfenced")).unwrap();
    start(&mut nodes, first);
    until_logged(&mut nodes, "an operator has overruled the fence").await;
    until_ready(&mut nodes, 1).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_node_is_not_stopped_by_its_former_cluster() {
    let (mut nodes, joiners) = prepare(3, 1, &[]);
    nodes.start_all();
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    nodes.wait_until_healthy().await;
    let first = nodes.node(1);
    first.kill();
    let output = ottla().args(["cluster", "recover", "--execute"]).arg(&first.data_dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    first.start();
    until_logged(&mut nodes, "it has replaced this cluster through").await;
    until_ready(&mut nodes, 1).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

/// Restarts a node on an empty directory, and tries to write to it until it has been stopped.
async fn assert_acknowledges_nothing(node: &mut Node) {
    let count = |node: &Node| node.log().matches("this node has the address of broker").count();
    let (before, started) = (count(node), Instant::now());
    fs::remove_dir_all(&node.data_dir).unwrap();
    node.start();
    while count(node) == before {
        assert!(!creates_topic(&node.client_address(), "lost").await, "{}", node.log());
        assert!(started.elapsed() < RECOVERY_TIMEOUT, "{}", node.log());
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    assert!(!node.wait().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_first_node_of_two_acknowledges_nothing() {
    for is_listed in [false, true] {
        let (mut nodes, mut joiners) = prepare(2, 1, &["ottla.cluster.id=q1Sh-9_ISia_zwGINzRvyQ"]);
        if is_listed {
            nodes.node(1).settings[0] = format!("controller.quorum.voters=1@{}", nodes.node(1).controller_address());
        }
        nodes.start_all();
        start(&mut nodes, joiners.remove(0));
        until_ready(&mut nodes, 2).await;
        let mut first = nodes.nodes.remove(&1).unwrap();
        first.kill();
        assert_acknowledges_nothing(&mut first).await;
        until_node_logged(&mut nodes, 2, "has no active controller, so writes fail").await;

        // The other node also defends the address while it waits for its quorum after a restart.
        nodes.node(2).kill();
        nodes.node(2).start();
        until_node_logged(&mut nodes, 2, "waiting for other nodes of the metadata quorum").await;
        assert_acknowledges_nothing(&mut first).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_claim_only_suspends_the_writes_of_a_node_that_has_served() {
    let (mut nodes, mut joiners) = prepare(2, 1, &[]);
    nodes.start_all();
    start(&mut nodes, joiners.remove(0));
    until_ready(&mut nodes, 2).await;
    nodes.node(2).signal(Signal::STOP);
    let first = nodes.node(1);
    first.kill();
    fs::remove_dir_all(&first.data_dir).unwrap();
    first.start();
    let (address, unfenced) = (first.client_address(), first.data_dir.join("ottla-unfenced"));
    until_ready(&mut nodes, 1).await;
    assert!(creates_topic(&address, "before").await, "nothing tells the node that it is not new");

    nodes.node(2).signal(Signal::CONT);
    until_node_logged(&mut nodes, 1, "writes are suspended").await;
    assert!(!creates_topic(&address, "during").await);
    fs::write(unfenced, "").unwrap();
    until_logged(&mut nodes, "an operator has overruled the fence").await;
    assert!(creates_topic(&address, "after").await);
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}
