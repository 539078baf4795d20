//! Internal topics that were created before all brokers had joined gain replicas as the cluster grows.

use std::time::Duration;

use client::{Cluster, OutgoingRecord, TopicPartition, TransactionalProducer, fetch_committed};
use protocol::ErrorCode;
use protocol::messages::find_coordinator::FindCoordinatorRequest;
use protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use test_support::broker_process::DEADLINE;
use test_support::http_client::get;
use tokio::time::{Instant, sleep};

use crate::coordinator_failover::{committed, producer};
use crate::process_roles::until_doctor_reports;
use crate::schema_registry::register;
use crate::test_cluster::{TestCluster, create_topic};

const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "_schemas"];
const FEW_PARTITIONS: [&str; 2] = ["offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"];
const GROUP: &str = "readers";
/// A topic that exists from the start, with one replica.
const EARLY_TOPIC: &str = "early";
/// A topic that is created later. Its name must be the one that `coordinator_failover::committed` reads.
const LATE_TOPIC: &str = "input";

/// Commits an offset, retrying only while the coordinator is not known or still loading.
async fn commit(cluster: &Cluster, offset: i64) {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: EARLY_TOPIC.into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: GROUP.into(), topics, ..Default::default() };
    let find = FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() };
    let started = Instant::now();
    loop {
        let found = cluster.any().await.unwrap().send(&find).await.unwrap().coordinators.remove(0);
        if !found.error_code.is_error() {
            let coordinator = client::Connection::connect(&format!("{}:{}", found.host, found.port), "test").await;
            match coordinator.unwrap().send_version(&request, 9).await.unwrap().topics[0].partitions[0].error_code {
                ErrorCode::NONE => return,
                code => assert_eq!(code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            }
        }
        assert!(started.elapsed() < DEADLINE, "{found:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn send(producer: &mut TransactionalProducer, topic: &str, number: u64) {
    let record = OutgoingRecord { value: Some(number.to_string().into()), ..Default::default() };
    producer.send(topic, 0, &[record]).await.unwrap();
}

/// Creates all internal topics on node 1. Returns the id of a schema.
async fn use_internal_topics(nodes: &TestCluster) -> u64 {
    let cluster = nodes.client().await;
    create_topic(&cluster, EARLY_TOPIC, 1, 1).await;
    commit(&cluster, 1).await;
    producer(&cluster).await;
    register(nodes, 1, "first", 1)
}

/// Commits offsets while the internal topics gain replicas, then kills node 1 and checks that their contents survive.
async fn assert_survives_loss_of_node_1(mut nodes: TestCluster, schema_id: u64) {
    let cluster = nodes.client().await;
    let mut offset = 1;
    let mut replicated = Box::pin(async {
        for topic in INTERNAL_TOPICS {
            nodes.until_in_sync(1, topic).await;
        }
    });
    loop {
        offset += 1;
        commit(&cluster, offset).await;
        tokio::select! {
            biased;
            () = &mut replicated => break,
            () = sleep(Duration::from_millis(5)) => {}
        }
    }
    drop(replicated);
    until_doctor_reports(&nodes, 1, "warn", "if node 1 fails: it has the only replica of 1 partition (early-0)").await;
    until_doctor_reports(&nodes, 1, "ok", "if node 2 fails, no data is lost").await;
    create_topic(&cluster, LATE_TOPIC, 1, 3).await;
    let mut writer = producer(&cluster).await;
    send(&mut writer, LATE_TOPIC, 1).await;
    writer.end(true).await.unwrap();
    send(&mut writer, LATE_TOPIC, 2).await;

    nodes.kill(1);
    for topic in INTERNAL_TOPICS {
        nodes.until_leader_replaced(1, topic).await;
    }
    let cluster = nodes.client().await;
    let offsets = fetch_committed(&cluster, GROUP, None).await.unwrap();
    assert_eq!(offsets[&TopicPartition::new(EARLY_TOPIC, 0)].offset, offset);
    // The new coordinator must know of the open transaction to abort it. Otherwise `read_committed` consumers would
    // never get past that transaction.
    let mut successor = producer(&cluster).await;
    send(&mut successor, LATE_TOPIC, 3).await;
    successor.end(true).await.unwrap();
    assert_eq!(committed(&cluster, 0, 3).await, [1, 3]);
    assert_ne!(register(&nodes, 2, "second", 2), schema_id);
    let schema = get(&format!("{}:8081", nodes.host(3)), &format!("/schemas/ids/{schema_id}")).body;
    assert!(schema.contains("F1"), "{schema}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_grown_to_three_survives_loss_of_first_node() {
    let mut nodes = TestCluster::prepared(3).add_nodes(vec![(1, FEW_PARTITIONS.to_vec())]);
    let schema_id = use_internal_topics(&nodes).await;
    let voters =
        format!("controller.quorum.voters={}", [1, 2, 3].map(|id| format!("{id}@{}:9093", nodes.host(id))).join(","));
    let mut first = nodes.up.remove(&1).unwrap();
    assert!(first.stop().success());
    let restarted = first.restart_with(&[&voters]);
    nodes.up.insert(1, restarted);
    until_doctor_reports(&nodes, 1, "warn", "node 2 is listed as a controller but is not a voter yet").await;
    until_doctor_reports(&nodes, 1, "warn", "schemas in _schemas").await;
    let settings = [&[voters.as_str()][..], &FEW_PARTITIONS].concat();
    let nodes = nodes.add_nodes(vec![(2, settings.clone()), (3, settings)]);
    until_doctor_reports(&nodes, 1, "ok", "voters 1, 2, 3 are caught up").await;
    nodes.up[&1].await_line(&["raising min.insync.replicas", "__transaction_state", "min_isr=2"]);
    assert_survives_loss_of_node_1(nodes, schema_id).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_that_register_later_get_replicas() {
    let nodes = TestCluster::prepared(3);
    let voters = format!("controller.quorum.voters=9@{}:9093", nodes.host(9));
    let role = |role| [&[voters.as_str(), role][..], &FEW_PARTITIONS].concat();
    let broker = role("process.roles=broker");
    let nodes = nodes.add_nodes(vec![(9, role("process.roles=controller")), (1, broker.clone())]);
    let schema_id = use_internal_topics(&nodes).await;
    let nodes = nodes.add_nodes(vec![(2, broker.clone()), (3, broker)]);
    assert_survives_loss_of_node_1(nodes, schema_id).await;
}
