//! A node creates a cluster only if its configuration can mean nothing else.

use std::fs;

use test_support::binary_under_test::ottla;
use test_support::supervisor::{Node, Supervisor};

use super::hosts_file::HostsFile;
use super::{creates_topic, prepare, run, run_ok, until_node_logged, until_quorum, until_ready};
use crate::test_cluster::create_topic;

const CLUSTER_ID: &str = "q1Sh-9_ISia_zwGINzRvyQ";
const SHARED_NAME: &str = "controllers.test";

/// Prepares `count` nodes, each with the `controller.quorum.bootstrap.servers` that `servers` returns for it.
fn with_servers(count: i32, servers: impl Fn(&Supervisor, &Node) -> String) -> Supervisor {
    let (mut nodes, _) = prepare(count, count, &[&format!("ottla.cluster.id={CLUSTER_ID}")]);
    for id in 1..=count {
        let list = servers(&nodes, &nodes.nodes[&id]);
        nodes.node(id).settings[0] = format!("controller.quorum.bootstrap.servers={list}");
    }
    nodes
}

fn shared_name(_: &Supervisor, node: &Node) -> String {
    node.controller_address().replace(&node.host, SHARED_NAME)
}

fn all_addresses(nodes: &Supervisor, _: &Node) -> String {
    nodes.nodes.values().map(Node::controller_address).collect::<Vec<_>>().join(",")
}

fn format(node: &Node, options: &[&str]) {
    let (file, dir) = (node.data_dir.with_extension("properties"), node.data_dir.display());
    let settings =
        format!("node.id={}\nprocess.roles=broker,controller\nlog.dirs={dir}\n{}\n", node.id, node.settings[0]);
    fs::write(&file, settings).unwrap();
    let output = ottla().args(["kafka-storage", "format", "-t", CLUSTER_ID, "-c"]).arg(&file).args(options).output();
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_name_for_all_controllers_forms_one_cluster() {
    let mut nodes = with_servers(3, shared_name);
    let Some(hosts) = nodes.nodes.values_mut().map(HostsFile::install).collect::<Option<Vec<_>>>() else { return };
    let ips: Vec<String> = nodes.nodes.values().map(|node| node.host.clone()).collect();
    let entries: Vec<_> = ips.iter().map(|ip| (ip.as_str(), SHARED_NAME)).collect();
    // At first, node 1 sees only itself, and the other two only each other.
    hosts[0].publish(&entries[..1]);
    hosts[1..].iter().for_each(|hosts| hosts.publish(&entries[1..]));
    nodes.start_all();
    for id in 1..=3 {
        until_node_logged(&mut nodes, id, "no cluster was found at").await;
    }
    hosts.iter().for_each(|hosts| hosts.publish(&entries));
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, "orders", 1, 3).await;

    // A node that has lost its disk waits too, and a restart needs no more than a majority.
    nodes.kill_all();
    fs::remove_dir_all(&nodes.node(1).data_dir).unwrap();
    hosts[0].publish(&entries[..1]);
    nodes.start_all();
    until_ready(&mut nodes, 2).await;
    hosts[0].publish(&entries);
    nodes.wait_until_healthy().await;
    assert!(!creates_topic(&nodes.node(1).client_address(), "orders").await, "node 1 knows the topic");
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_that_is_listed_by_name_keeps_serving() {
    let mut nodes = with_servers(1, shared_name);
    let node = nodes.node(1);
    let Some(hosts) = HostsFile::install(node) else { return };
    hosts.publish(&[(&node.host, SHARED_NAME)]);
    let own_name = node.client_address().replace(&node.host, SHARED_NAME);
    node.settings.push(format!("advertised.listeners=PLAINTEXT://{own_name}"));
    node.start();
    until_ready(&mut nodes, 1).await;

    // A directory that already serves needs no such evidence.
    nodes.node(1).stop();
    nodes.node(1).settings.pop();
    nodes.node(1).start();
    until_ready(&mut nodes, 1).await;
    assert!(!nodes.node(1).log().contains("is not part of"), "{}", nodes.node(1).log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_standalone_formatted_node_bootstraps() {
    let mut nodes = with_servers(3, all_addresses);
    nodes.nodes.values().for_each(|node| format(node, &["--no-initial-controllers"]));
    nodes.start_all();
    for id in 1..=3 {
        until_node_logged(&mut nodes, id, "so it only joins a cluster").await;
    }
    nodes.kill_all();

    fs::remove_dir_all(&nodes.node(2).data_dir).unwrap();
    format(nodes.node(2), &["--standalone"]);
    nodes.node(2).start();
    until_ready(&mut nodes, 2).await;
    assert!(creates_topic(&nodes.node(2).client_address(), "alone").await);
    [1, 3].into_iter().for_each(|id| nodes.node(id).start());
    nodes.wait_until_healthy().await;

    // A start script formats the node again after it has lost its disk.
    create_topic(&nodes.client().await, "orders", 1, 3).await;
    nodes.node(2).kill();
    fs::remove_dir_all(&nodes.node(2).data_dir).unwrap();
    format(nodes.node(2), &["--standalone"]);
    nodes.node(2).start();
    until_ready(&mut nodes, 2).await;
    assert!(!creates_topic(&nodes.node(2).client_address(), "orders").await, "node 2 knows the topic");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listed_nodes_that_are_all_formatted_standalone_form_one_cluster() {
    let mut nodes = with_servers(3, all_addresses);
    nodes.nodes.values().for_each(|node| format(node, &["--standalone"]));
    nodes.start_all();
    nodes.wait_until_healthy().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standalone_node_asks_again_if_a_listed_node_closes_the_connection() {
    let mut nodes = with_servers(2, all_addresses);
    let rival = tokio::net::TcpListener::bind(nodes.node(2).controller_address()).await.unwrap();
    format(nodes.node(1), &["--standalone"]);
    nodes.node(1).start();
    for _ in 0..4 {
        drop(tokio::time::timeout(std::time::Duration::from_secs(30), rival.accept()).await.unwrap());
    }
    assert!(!nodes.node(1).log().contains("bootstrapping a new cluster"));
    // A proxy without a node behind it must not keep the cluster from starting.
    tokio::spawn(async move { while rival.accept().await.is_ok() {} });
    nodes.wait_until("node 1 is ready", async |nodes| nodes.nodes[&1].http_get("/readyz").map(drop)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn initial_controllers_form_one_cluster_whatever_the_bootstrap_servers() {
    let mut nodes = with_servers(3, |_, node| node.controller_address());
    let ids = ["JEXY6aqzQY-32P5TStzaFg", "MvDxzVmcRsaTz33bUuRU6A", "07R5amHmR32VDA6jHkGbTA"];
    let entry = |(node, id): (&Node, &str)| format!("{}@{}:{id}", node.id, node.controller_address());
    let list = nodes.nodes.values().zip(ids).map(entry).collect::<Vec<_>>().join(",");
    nodes.nodes.values().for_each(|node| format(node, &["--initial-controllers", &list]));
    for _ in 0..2 {
        nodes.start_all();
        nodes.wait_until_healthy().await;
        nodes.kill_all();
    }

    let node = nodes.node(1);
    fs::remove_dir_all(&node.data_dir).unwrap();
    format(node, &["--no-initial-controllers"]);
    node.start();
    assert!(!node.wait().success() && node.log().contains("no other controller is configured"), "{}", node.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_broker_of_a_zookeeper_cluster_is_refused_until_it_has_a_list() {
    let (mut nodes, _) = prepare(3, 3, &["zookeeper.connect=zookeeper:2181", "controller.quorum.voters="]);
    let assert_is_refused = |node: &mut Node| {
        node.start();
        assert!(!node.wait().success() && node.log().contains("List all brokers in controller.quorum.voters"));
    };
    assert_is_refused(nodes.node(2));
    assert_is_refused(nodes.node(3));
    let first = nodes.node(1);
    first.settings.push("offsets.topic.replication.factor=2".to_owned());
    assert_is_refused(first);

    // A single broker starts, and its directory then serves with any settings.
    let factor = first.settings.pop().unwrap();
    for _ in 0..2 {
        nodes.node(1).start();
        until_ready(&mut nodes, 1).await;
        nodes.node(1).stop();
        nodes.node(1).settings.push(factor.clone());
    }
    fs::remove_dir_all(&nodes.node(1).data_dir).unwrap();
    nodes.nodes.values_mut().for_each(|node| node.settings.push(node.settings[0].clone()));
    nodes.start_all();
    until_quorum(&mut nodes, &[1, 2, 3], &[]).await;
    nodes.wait_until_healthy().await;
    assert!(run_ok(&nodes, "doctor --read-only").contains("3 bootstrap addresses lead to the same cluster"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_reports_separate_clusters_with_the_same_ids() {
    let mut nodes = with_servers(2, |_, _| String::new());
    nodes.node(2).settings.push("node.id=1".to_owned());
    nodes.start_all();
    for id in 1..=2 {
        until_ready(&mut nodes, id).await;
    }
    let output = run(&nodes, "doctor --read-only");
    assert!(output.code == Some(1) && output.stdout.contains("are not one cluster"), "{output:?}");
}
