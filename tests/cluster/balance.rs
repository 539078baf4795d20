//! `ottla cluster balance` spreads replicas over new brokers and drains brokers, while clients produce and nodes fail.

use std::io::Write;

use client::{Acks, Cluster, OutgoingRecord, Producer};
use protocol::records::Codec;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use test_support::http_client::send;

use crate::acked_record_checks::check_acknowledged;
use crate::broker_failover::{TOPIC, start_load};
use crate::cli_commands::{run, run_failing, run_ok, run_with_stdin};
use crate::test_cluster::{TestCluster, create_topic};

const BULK_TOPIC: &str = "bulk";

/// Adds brokers that do not vote to a cluster of three.
async fn add_brokers(nodes: TestCluster, ids: &[i32]) -> TestCluster {
    let voters =
        format!("controller.quorum.voters={}", [1, 2, 3].map(|id| format!("{id}@{}:9093", nodes.host(id))).join(","));
    let nodes = nodes.add_nodes(ids.iter().map(|id| (*id, vec![voters.as_str(), "process.roles=broker"])).collect());
    nodes.until_all_brokers_are_listed().await;
    nodes
}

/// Creates a topic whose partitions need several fetches each, so that a throttle of 1 B/s holds their moves up.
async fn create_bulk_topic(cluster: &Cluster, partitions: i32) {
    create_topic(cluster, BULK_TOPIC, partitions, 3).await;
    let mut producer = Producer::new(cluster, Acks::All, Codec::None);
    let record = [OutgoingRecord { value: Some(vec![b'x'; 900_000].into()), ..Default::default() }];
    for index in 0..4 * partitions {
        producer.send(BULK_TOPIC, index % partitions, &record).await.unwrap();
    }
}

fn report(nodes: &TestCluster) -> Value {
    serde_json::from_str(&run_ok(nodes, "cluster balance -o json")).unwrap()
}

/// Returns one number of a report for each broker, such as `("before", "replicas")`.
fn column(report: &Value, when: &str, field: &str) -> Vec<i64> {
    report["brokers"].as_array().unwrap().iter().map(|broker| broker[when][field].as_i64().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_brokers_grow_to_five_and_back_with_a_controller_failover_in_the_middle() {
    let nodes = TestCluster::start(3, &[]);
    let (cluster, mut load) = start_load(&nodes).await;
    create_bulk_topic(&cluster, 2).await;
    let mut nodes = add_brokers(nodes, &[4, 5]).await;

    let plan = report(&nodes);
    assert_eq!(column(&plan, "before", "replicas"), [5, 5, 5, 0, 0]);
    assert_eq!(
        (column(&plan, "after", "replicas"), column(&plan, "after", "preferred_leaders")),
        (vec![3; 5], vec![1; 5])
    );
    assert_eq!(column(&report(&nodes), "before", "replicas"), [5, 5, 5, 0, 0], "showing a plan changes nothing");

    run_ok(&nodes, "cluster balance --execute --throttle 1 --no-wait");
    run_failing(&nodes, "cluster balance --execute --drain 1 --no-wait", "reassignments are in progress");
    let controller = nodes.controller().await;
    nodes.kill(controller);
    nodes.until_leader_replaced(controller, TOPIC).await;
    load.await_progress().await;
    nodes.restart_all();
    assert!(report(&nodes)["in_progress"]["remaining_bytes"].as_u64().unwrap() > 0);
    let console = send(&nodes.up[&4].http_address(), "GET", "/api/reassignments", "");
    let console: Value = serde_json::from_str(&console.body).unwrap();
    assert!(console["partitions"].as_u64() > Some(0) && console["remaining_bytes"].as_u64() > Some(0), "{console}");

    nodes.until_all_brokers_are_listed().await;
    run_ok(&nodes, "cluster balance --execute --throttle 0");
    let balanced = report(&nodes);
    assert_eq!((column(&balanced, "before", "replicas"), &balanced["moves"]), (vec![3; 5], &json!([])));
    load.await_progress().await;

    run_ok(&nodes, "cluster balance --drain 4,5 --execute");
    [4, 5].into_iter().for_each(|id| nodes.kill(id));
    nodes.until_all_brokers_are_listed().await;
    load.await_progress().await;
    assert_eq!(column(&report(&nodes), "before", "replicas"), [5, 5, 5, 0, 0]);
    check_acknowledged(&cluster, TOPIC, &load.stop().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn impossible_and_stalled_moves_are_reported_and_a_dead_broker_can_be_drained() {
    let nodes = TestCluster::start(3, &[]);
    let cluster = nodes.client().await;
    create_bulk_topic(&cluster, 1).await;
    run_failing(&nodes, "cluster balance --drain 9 --execute --throttle 1", "there is no broker 9");
    assert_eq!(report(&nodes)["throttle_bytes_per_second"], 100 << 20, "a refused command changes nothing");
    run_failing(&nodes, "cluster balance --drain 3 --execute", "partition bulk-0 needs 3 brokers, but only 2");

    let mut nodes = add_brokers(nodes, &[4]).await;
    run_failing(
        &nodes,
        "cluster balance --drain 3 --execute --throttle 1 --stall-timeout 1s",
        "broker 4 are not catching up",
    );
    nodes.kill(4);
    run_failing(&nodes, "cluster balance --execute --stall-timeout 1s", "broker 4 is down or unreachable");
    nodes.until_all_brokers_are_listed().await;
    assert!(run(&nodes, "cluster balance --cancel").stderr.contains("cancelled 1 reassignment\n"));
    assert_eq!(column(&report(&nodes), "before", "replicas"), [1, 1, 1, 0]);

    nodes.restart_all();
    nodes.kill(3);
    nodes.until_leader_replaced(3, BULK_TOPIC).await;
    nodes.until_all_brokers_are_listed().await;
    run_failing(&nodes, "cluster balance", "broker 3 has replicas but is down");
    run_ok(&nodes, "cluster balance --drain 3 --execute --no-wait");
    run_ok(&nodes, "cluster balance --throttle 0");
    nodes.until_partitions(1, BULK_TOPIC, |partitions| partitions[0].isr.len() == 3).await;
    assert_eq!(column(&report(&nodes), "before", "replicas"), [1, 1, 0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_tool_moves_replicas_off_a_dead_broker() {
    let nodes = TestCluster::start(3, &[]);
    create_topic(&nodes.client().await, TOPIC, 2, 3).await;
    let mut nodes = add_brokers(nodes, &[4]).await;
    nodes.kill(3);
    nodes.until_leader_replaced(3, TOPIC).await;
    nodes.until_all_brokers_are_listed().await;
    let reassign = |args: &str, json: &str| {
        let mut file = NamedTempFile::new().unwrap();
        file.write_all(json.as_bytes()).unwrap();
        run_ok(&nodes, &format!("kafka-reassign-partitions {args} {}", file.path().display()))
    };
    let topics = json!({ "version": 1, "topics": [{ "topic": TOPIC }] }).to_string();
    let generated = reassign("--generate --broker-list 1,2,4 --topics-to-move-json-file", &topics);
    let plan = generated.lines().last().unwrap();
    reassign("--execute --throttle 1000000 --reassignment-json-file", plan);
    nodes.until_partitions(1, TOPIC, |partitions| partitions.iter().all(|partition| partition.isr.contains(&4))).await;
    assert_eq!(reassign("--verify --reassignment-json-file", plan).matches("is completed").count(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn balancing_is_refused_if_acls_hide_a_topic() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let nodes = TestCluster::start(3, &[authorizer, "allow.everyone.if.no.acl.found=true"]);
    create_topic(&nodes.client().await, "secret", 1, 1).await;
    assert_eq!(run_with_stdin(&nodes, "produce secret", "one\n").code, Some(0));
    run_ok(&nodes, "cluster balance");
    // The topic's first ACL denies all other users access to it.
    run_ok(&nodes, "acl allow alice read topic:secret");
    run_failing(&nodes, "cluster balance --drain 1 --execute", "lacks it for topic secret");
}
