//! A cluster returns by itself after its nodes have swapped addresses and DNS has followed late.

use test_support::supervisor::{Node, Supervisor};

use super::hosts_file::HostsFile;
use super::{prepare, until_logged, until_node_logged, until_replicas};
use crate::test_cluster::create_topic;

const NAMES: [&str; 3] = ["kafka-1", "kafka-2", "kafka-3"];

fn with_name(address: &str, node: &Node) -> String {
    address.replace(&node.host, NAMES[usize::try_from(node.id).unwrap() - 1])
}

fn ips(nodes: &Supervisor) -> Vec<String> {
    nodes.nodes.values().map(|node| node.host.clone()).collect()
}

fn publish(hosts: &[HostsFile], ips: &[String]) {
    let entries: Vec<_> = ips.iter().map(String::as_str).zip(NAMES).collect();
    hosts.iter().for_each(|hosts| hosts.publish(&entries));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_returns_after_all_nodes_swapped_addresses() {
    let (mut nodes, _) = prepare(3, 3, &[]);
    let voter = |node: &Node| format!("{}@{}", node.id, with_name(&node.controller_address(), node));
    let voters = format!("controller.quorum.voters={}", nodes.nodes.values().map(voter).collect::<Vec<_>>().join(","));
    nodes.nodes.values_mut().for_each(|node| node.settings.push(voters.clone()));
    let Some(hosts) = nodes.nodes.values_mut().map(HostsFile::install).collect::<Option<Vec<_>>>() else { return };
    let mut current = ips(&nodes);
    publish(&hosts, &current);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, "orders", 3, 3).await;

    nodes.kill_all();
    current.rotate_left(1);
    nodes.nodes.values_mut().zip(&current).for_each(|(node, ip)| node.host.clone_from(ip));
    nodes.start_all();
    until_logged(&mut nodes, "waiting for other nodes of the metadata quorum").await;
    publish(&hosts, &current);
    nodes.wait_until_healthy().await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_reached_the_wrong_broker_connects_again() {
    let (mut nodes, _) = prepare(3, 3, &[]);
    let Some(hosts) = nodes.nodes.values_mut().map(HostsFile::install).collect::<Option<Vec<_>>>() else { return };
    let current = ips(&nodes);
    publish(&hosts, &current);
    for node in nodes.nodes.values_mut() {
        node.settings.push(format!("advertised.listeners=PLAINTEXT://{}", with_name(&node.client_address(), node)));
    }
    nodes.start_all();
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, "orders", 3, 3).await;

    nodes.node(3).stop();
    publish(&hosts[2..], &[current[1].clone(), current[0].clone(), current[2].clone()]);
    nodes.node(3).start();
    until_node_logged(&mut nodes, 3, "does not lead to broker").await;
    publish(&hosts, &current);
    until_replicas(&mut nodes, "orders", |_| true).await;
    nodes.wait_until_healthy().await;
}
