//! A purge deletes only the records that the operator asked for, and reports what it deleted, although a leader fails.

use std::fs;
use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::process::{Child, Command, Stdio};

use client::{StartOffset, TopicPartition, list_offsets};
use protocol::messages::delete_records::{DeleteRecordsByIdRequest, DeleteRecordsPartition, DeleteRecordsTopicById};
use protocol::{ErrorCode, Uuid};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use test_support::binary_under_test::ottla_path;
use test_support::http_client::send;

use crate::cli_commands::{run_failing, run_ok, run_with_stdin};
use crate::direct_requests::eventually;
use crate::test_cluster::{TestCluster, create_assigned_topic};

/// A paused broker stays a leader and in the ISR, and leadership moves only on request.
const SETTINGS: &[&str] =
    &["broker.session.timeout.ms=120000", "replica.lag.time.max.ms=120000", "auto.leader.rebalance.enable=false"];

/// Creates `orders` with two records in each partition.
async fn create_orders(nodes: &TestCluster, replicas: &[&[i32]]) {
    create_assigned_topic(&nodes.client().await, "orders", replicas).await;
    for partition in 0..replicas.len() {
        let produced = run_with_stdin(nodes, &format!("produce orders -p {partition}"), "a\nb\n");
        assert_eq!(produced.code, Some(0), "{produced:?}");
    }
}

/// Pauses the leader of partition 0, and returns its ID. That is the lowest ID, which clients would ask first for metadata,
/// unless that broker is the controller. Broker 3 leads partition 1, and is the bootstrap server.
async fn start_with_paused_leader() -> (TestCluster, i32) {
    let mut nodes = TestCluster::start(3, SETTINGS);
    nodes.bootstrap = format!("{}:9092", nodes.host(3));
    let paused = if nodes.controller().await == 1 { 2 } else { 1 };
    create_orders(&nodes, &[&[paused], &[3]]).await;
    nodes.up[&paused].pause();
    (nodes, paused)
}

async fn until_partition_1_is_purged(nodes: &TestCluster) {
    let (cluster, partitions) = (nodes.client().await, [TopicPartition::new("orders", 1)]);
    cluster.topic_from_connected_broker("orders").await.unwrap();
    let is_purged =
        async || list_offsets(&cluster, &partitions, StartOffset::Earliest).await.unwrap()[&partitions[0]] == 2;
    eventually("the healthy leader has deleted its records", is_purged).await;
}

/// Starts a purge that waits for the paused leader.
async fn start_purge(nodes: &TestCluster) -> Child {
    let mut command = Command::new(ottla_path());
    command.args(["topic", "purge", "orders", "-b", &nodes.bootstrap]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut purge = command.spawn().unwrap();
    until_partition_1_is_purged(nodes).await;
    assert_eq!(purge.try_wait().unwrap(), None, "the healthy leader waited for the paused one");
    purge
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purge_reports_what_it_deleted_although_a_leader_dies() {
    let (mut nodes, paused) = start_with_paused_leader().await;
    let purge = start_purge(&nodes).await;
    nodes.kill(paused);
    let output = purge.wait_with_output().unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b"orders-1 now starts at offset 2\n"[..]));
    assert!(String::from_utf8_lossy(&output.stderr).contains("orders-0: NETWORK_EXCEPTION"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purge_that_waited_for_a_leader_spares_a_new_topic_of_the_same_name() {
    let (nodes, paused) = start_with_paused_leader().await;
    let purge = start_purge(&nodes).await;
    // The tool must not hear from the leader before the new topic has its records.
    kill_process(Pid::from_child(&purge), Signal::STOP).unwrap();
    nodes.up[&paused].resume();
    run_ok(&nodes, "topic delete orders");
    create_orders(&nodes, &[&[paused]]).await;
    kill_process(Pid::from_child(&purge), Signal::CONT).unwrap();
    let output = purge.wait_with_output().unwrap();
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("created again"),
        "{output:?}"
    );
    assert_eq!(run_ok(&nodes, "consume orders -e"), "a\nb\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purge_deletes_nothing_while_a_new_leader_does_not_know_its_end_offset() {
    let nodes = TestCluster::start(3, SETTINGS);
    let (paused, next) = if nodes.controller().await == 3 { (2, 3) } else { (3, 2) };
    create_orders(&nodes, &[&[1, next, paused]]).await;
    nodes.until_in_sync(1, "orders").await;
    let elect = "kafka-leader-election --election-type preferred --topic orders --partition 0";
    run_ok(&nodes, elect);
    let plan = nodes.up[&1].data_dir().with_file_name("plan.json");
    let partition = json!({ "topic": "orders", "partition": 0, "replicas": [next, 1, paused] });
    fs::write(&plan, json!({ "version": 1, "partitions": [partition] }).to_string()).unwrap();
    run_ok(&nodes, &format!("kafka-reassign-partitions --execute --reassignment-json-file {}", plan.display()));
    // The next leader inherits a record that the paused follower keeps it from committing.
    nodes.up[&paused].pause();
    assert_eq!(run_with_stdin(&nodes, "produce orders --acks 1", "uncommitted\n").code, Some(0));
    let segment = nodes.up[&next].data_dir().join("orders-0/00000000000000000000.log");
    let is_fetched = async || String::from_utf8_lossy(&fs::read(&segment).unwrap()).contains("uncommitted");
    eventually("the next leader has the record", is_fetched).await;
    run_ok(&nodes, elect);
    for id in [1, next] {
        nodes.until_partitions(id, "orders", |partitions| partitions[0].leader == next).await;
    }

    run_failing(&nodes, "topic purge orders", "does not know the end offset");
    nodes.up[&paused].resume();
    assert_eq!(run_ok(&nodes, "consume orders -n 3 --from-beginning"), "a\nb\nuncommitted\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_reports_a_partial_deletion() {
    let (mut nodes, paused) = start_with_paused_leader().await;
    nodes.kill(paused);
    let response = send(&nodes.up[&3].http_address(), "DELETE", "/api/topics/orders/messages", "");
    assert_eq!(response.status, 503, "{}", response.body);
    assert!(response.body.contains("1 of 2 partitions confirmed the deletion"), "{}", response.body);
    until_partition_1_is_purged(&nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_purge_whose_caller_has_given_up_deletes_nothing() {
    let mut nodes = TestCluster::start(3, SETTINGS);
    nodes.bootstrap = format!("{}:9092", nodes.host(3));
    create_orders(&nodes, &[&[3]]).await;
    give_up_on_purges(&nodes, if nodes.controller().await == 1 { 2 } else { 1 }).await;

    // Here the request has no other node to wait for.
    let node = TestCluster::start(1, &[]);
    create_orders(&node, &[&[1]]).await;
    give_up_on_purges(&node, 1).await;
}

async fn give_up_on_purges(nodes: &TestCluster, paused_id: i32) {
    let paused = &nodes.up[&paused_id];
    let address = paused.http_address();
    eventually("the node knows the topic", async || send(&address, "GET", "/api/topics/orders", "").status == 200)
        .await;
    let headers = format!("Host: {address}\r\nContent-Type: application/json");
    let request = format!("DELETE /api/topics/orders/messages HTTP/1.1\r\n{headers}\r\n\r\n");
    let pipelined = format!("GET /api/me HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n");
    for rest in ["", "\r\n", &pipelined].repeat(5) {
        paused.pause();
        let mut caller = TcpStream::connect(&address).unwrap();
        caller.write_all(format!("{request}{rest}").as_bytes()).unwrap();
        // The node cannot tell this from a full close, and the response shows that it has run the request.
        caller.shutdown(Shutdown::Write).unwrap();
        paused.resume();
        let response = io::read_to_string(caller).unwrap();
        assert!(response.starts_with("HTTP/1.1 400") && response.contains("keep the connection open"), "{response}");
    }
    assert_eq!(run_ok(nodes, "consume orders -e"), "a\nb\n");

    let mut caller = TcpStream::connect(&address).unwrap();
    caller.write_all(format!("{request}{pipelined}").as_bytes()).unwrap();
    let responses = io::read_to_string(caller).unwrap();
    assert_eq!(responses.matches("HTTP/1.1 200").count(), 2, "{responses}");
    assert_eq!(run_ok(nodes, "consume orders -e"), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_refuses_a_deletion_whose_limits_it_would_ignore() {
    let nodes = TestCluster::start(1, &[]);
    create_orders(&nodes, &[&[1]]).await;
    let delete = |path: &str, body| send(&nodes.up[&1].http_address(), "DELETE", &format!("/api/{path}"), body);
    for (path, body) in [
        ("topics/orders?partition=0&before=1", ""),
        ("topics/orders", r#"{"partition": 0}"#),
        ("topics/orders/messages", r#"{"partition": 0, "before": 1}"#),
        ("groups/readers?topic=orders", ""),
        ("groups/readers/offsets?topic=orders", r#"{"partition": 0}"#),
    ] {
        let response = delete(path, body);
        assert!(response.status == 400 && response.body.contains("nothing was deleted"), "{path}: {}", response.body);
    }
    assert_eq!(run_ok(&nodes, "consume orders -e"), "a\nb\n");
    assert_eq!(delete("topics/-?name=orders", "{}").status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_with_a_former_topic_id_deletes_nothing() {
    let nodes = TestCluster::start(1, &[]);
    create_orders(&nodes, &[&[1]]).await;
    let former_id = nodes.client().await.topic("orders").await.unwrap().id;
    run_ok(&nodes, "topic delete orders");
    create_orders(&nodes, &[&[1]]).await;
    assert_eq!(delete_records(&nodes, former_id, &[2]).await, [ErrorCode::UNKNOWN_TOPIC_ID]);
    assert_eq!(run_ok(&nodes, "consume orders -e"), "a\nb\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_offset_keeps_its_error_if_another_deletion_cannot_be_saved() {
    let nodes = TestCluster::start(1, &[]);
    create_orders(&nodes, &[&[1], &[1]]).await;
    let temporary = nodes.up[&1].data_dir().join("log-start-offset-checkpoint.tmp");
    eventually("the checkpoint cannot be written", async || fs::create_dir(&temporary).is_ok()).await;
    let codes = delete_records(&nodes, Uuid::ZERO, &[2, 3]).await;
    assert_eq!(codes, [ErrorCode::KAFKA_STORAGE_ERROR, ErrorCode::OFFSET_OUT_OF_RANGE]);
}

/// Sends one request with an offset for each partition of `orders`.
async fn delete_records(nodes: &TestCluster, topic_id: Uuid, offsets: &[i64]) -> Vec<ErrorCode> {
    let partitions =
        (0..).zip(offsets).map(|(partition_index, &offset)| DeleteRecordsPartition { partition_index, offset });
    let topics = vec![DeleteRecordsTopicById { name: "orders".into(), partitions: partitions.collect(), topic_id }];
    let broker = nodes.client().await.any().await.unwrap();
    let response = broker.send(&DeleteRecordsByIdRequest { topics, timeout_ms: 10_000 }).await.unwrap();
    response.topics[0].partitions.iter().map(|partition| partition.error_code).collect()
}
