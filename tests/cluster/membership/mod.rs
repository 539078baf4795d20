//! Nodes join and leave a running cluster while clients write to it, with failures in the middle.

mod address_changes;
mod hosts_file;
mod join;
mod new_cluster;
mod own_apis;
mod remedies;
mod remove;
mod stray_standalone;
mod voters;

use std::path::Path;
use std::process::Command;

use protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::describe_quorum::ReplicaState;
use test_support::binary_under_test::{ottla_path, run_to_completion};
use test_support::supervisor::{Node, Supervisor, request};

use crate::cli_commands::CommandOutput;
use crate::workload::metadata_image::metadata;

/// Prepares the nodes `1..=count`, of which the first `listed` have each other in their controller list. A single listed
/// node has no list. Returns the listed nodes, and the others, which join through node 1.
fn prepare(count: i32, listed: i32, settings: &[&str]) -> (Supervisor, Vec<Node>) {
    let mut nodes = Supervisor::new(count, Path::new(ottla_path()), settings);
    let entries: Vec<String> = (1..=listed).map(|id| format!("{id}@{}", nodes.node(id).controller_address())).collect();
    let list = format!("controller.quorum.voters={}", if listed > 1 { entries.join(",") } else { String::new() });
    let join = format!("ottla.join={}", nodes.node(1).client_address());
    for node in nodes.nodes.values_mut() {
        node.settings[0].clone_from(if node.id <= listed { &list } else { &join });
    }
    let others = nodes.nodes.split_off(&(listed + 1));
    (nodes, others.into_values().collect())
}

fn start(nodes: &mut Supervisor, mut node: Node) {
    node.start();
    nodes.nodes.insert(node.id, node);
}

/// Runs an `ottla` command against the nodes.
fn run(nodes: &Supervisor, command_line: &str) -> CommandOutput {
    run_through(["--bootstrap-server", &nodes.client_addresses().join(",")], command_line)
}

/// Runs an `ottla` command with the given bootstrap option and its value.
fn run_through(bootstrap: [&str; 2], command_line: &str) -> CommandOutput {
    let mut command = Command::new(ottla_path());
    let mut words = command_line.split(' ');
    command.args(words.next().filter(|tool| tool.starts_with("kafka-")));
    command.args(bootstrap);
    command.args(command_line.split(' ').skip(usize::from(command_line.starts_with("kafka-"))));
    let output = run_to_completion(command, "");
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

fn run_ok(nodes: &Supervisor, command_line: &str) -> String {
    let output = run(nodes, command_line);
    assert_eq!(output.code, Some(0), "{command_line}: {output:?}");
    output.stdout
}

fn run_failing(nodes: &Supervisor, command_line: &str, reason: &str) {
    let output = run(nodes, command_line);
    assert!(output.code == Some(1) && output.stderr.contains(reason), "{command_line}: {output:?}");
}

/// Waits until the quorum has exactly these voters and observers, according to any node.
async fn until_quorum(nodes: &mut Supervisor, voters: &[i32], observers: &[i32]) {
    let ids = |members: &[ReplicaState]| members.iter().map(|member| member.replica_id).collect::<Vec<_>>();
    let check = async |nodes: &Supervisor| {
        let mut seen = Vec::new();
        for node in nodes.nodes.values() {
            match node.quorum().await {
                Ok(quorum) if ids(&quorum.current_voters) == voters && ids(&quorum.observers) == observers => {
                    return Ok(());
                }
                other => seen.push(other),
            }
        }
        Err(format!("{seen:?}"))
    };
    nodes.wait_until(&format!("the voters are {voters:?} and the observers {observers:?}"), check).await;
}

/// Waits until the replica lists of a topic's partitions satisfy `condition`, and all replicas are in sync.
async fn until_replicas(nodes: &mut Supervisor, topic: &str, condition: impl Fn(&[Vec<i32>]) -> bool) {
    let check = async |nodes: &Supervisor| {
        let topics = metadata(&nodes.client_addresses()[0]).await?.topics;
        let partitions =
            topics.into_iter().find(|found| found.name.as_deref() == Some(topic)).ok_or("no such topic")?.partitions;
        let replicas: Vec<Vec<i32>> = partitions.iter().map(|partition| partition.replica_nodes.clone()).collect();
        let is_in_sync = partitions.iter().all(|partition| partition.isr_nodes.len() == partition.replica_nodes.len());
        if is_in_sync && condition(&replicas) { Ok(()) } else { Err(format!("{partitions:?}")) }
    };
    nodes.wait_until(&format!("{topic} has the expected replicas"), check).await;
}

/// Waits for a removed node to exit by itself, and takes it out of supervision.
fn await_exit(node: &mut Node) {
    let status = node.wait();
    assert!(
        status.success() && node.log().contains("this node was removed from the cluster"),
        "{status}:\n{}",
        node.log()
    );
}

async fn until_ready(nodes: &mut Supervisor, id: i32) {
    nodes.wait_until("the node is ready", async |nodes| nodes.nodes[&id].http_get("/readyz")).await;
}

/// Waits until the log of one node has `text`.
async fn until_node_logged(nodes: &mut Supervisor, id: i32, text: &str) {
    let check = async |nodes: &Supervisor| nodes.nodes[&id].log().contains(text).then_some(()).ok_or(String::new());
    nodes.wait_until(&format!("node {id} logs {text:?}"), check).await;
}

/// Whether the node at `address` acknowledges the creation of a topic.
async fn creates_topic(address: &str, name: &str) -> bool {
    let topic = CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    request(address, &create).await.is_ok_and(|response| response.topics[0].error_code.is_none())
}

async fn until_logged(nodes: &mut Supervisor, text: &str) {
    let check = async |nodes: &Supervisor| {
        nodes.nodes.values().any(|node| node.log().contains(text)).then_some(()).ok_or("no node has".to_owned())
    };
    nodes.wait_until(&format!("a node logs {text:?}"), check).await;
}
