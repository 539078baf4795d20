//! The broker's log output reports leader changes, ISR changes and rebalances, in summary and without Rust debug
//! output.

use std::time::Duration;

use client::{GroupConfig, GroupConsumer, GroupEvent};
use protocol::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestedEntityData, RequestedEntryData,
};
use protocol::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use test_support::broker_process::{BrokerProcess, DEADLINE};

use crate::direct_requests::eventually;
use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "logged";
const PARTITIONS: i32 = 60;

fn assert_no_debug_output(log: &str) {
    for line in log.lines() {
        let found = ["Some(", "=None", "Ok(", "Err(", " { ", "=[\"", "={"].into_iter().find(|mark| line.contains(mark));
        assert_eq!(found, None, "Rust debug output in: {line}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_logs_leader_and_isr_changes_in_summary() {
    let mut nodes = TestCluster::start(3, &[]);
    create_topic(&nodes.client().await, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let log = nodes.up[&1].log();
    assert!(!log.contains("partition leader changed"), "creating a topic is not a leader change: {log}");

    nodes.kill(3);
    nodes.until_leader_replaced(3, TOPIC).await;
    nodes.up[&1].await_line(&["INFO partition leader changed", "previous_leader=3", "partitions=logged-"]);
    nodes.up[&1].await_line(&["INFO ISR shrank", "removed=[3]", "isr=[1, 2]", "partitions=logged-"]);
    let log = nodes.up[&1].log();
    let lines = log.lines().filter(|line| line.contains("logged-")).count();
    assert!(lines < PARTITIONS as usize / 4, "{lines} lines for {PARTITIONS} partitions: {log}");

    nodes.restart_all();
    nodes.up[&1].await_line(&["INFO ISR expanded", "added=[3]", "isr=[1, 2, 3]"]);
    let is_fencing = |line: &str| line.contains("INFO fencing broker") && line.contains("broker_id=3");
    assert!(nodes.up.values().any(|node| node.log().lines().any(is_fencing)));
    nodes.up.values().for_each(|node| assert_no_debug_output(&node.log()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebalances_are_logged_with_their_reason() {
    let nodes = TestCluster::start(2, &["offsets.topic.num.partitions=1", "offsets.topic.replication.factor=2"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 2, 2).await;
    let await_log_line = async |fragments: &[&str]| {
        let has_line = |log: String| log.lines().any(|line| fragments.iter().all(|fragment| line.contains(fragment)));
        eventually(&format!("a line has {fragments:?}"), async || nodes.up.values().any(|node| has_line(node.log())))
            .await;
    };

    let mut consumer = GroupConsumer::new(&cluster, GroupConfig::new("classic", &[TOPIC]));
    let assigned = async {
        while !matches!(consumer.next_event(Duration::from_secs(1)).await, Ok(Some(GroupEvent::Assigned(_)))) {}
    };
    tokio::time::timeout(DEADLINE, assigned).await.expect("[timeout] the member gets an assignment");
    await_log_line(&["INFO group rebalance started group=\"classic\" generation=0 members=1 reason=\"member joined\""])
        .await;
    await_log_line(&["INFO group rebalance completed group=\"classic\" generation=1 members=1"]).await;

    let join = ConsumerGroupHeartbeatRequest {
        group_id: "modern".into(),
        member_id: "first".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let coordinator = cluster.coordinator("modern").await.unwrap();
    eventually("the member joins", async || !coordinator.send(&join).await.unwrap().error_code.is_error()).await;
    await_log_line(&["INFO consumer group rebalance started group=\"modern\" epoch=2 members=1", "member joined"])
        .await;
    coordinator.send(&ConsumerGroupHeartbeatRequest { member_epoch: -1, ..join }).await.unwrap();
    await_log_line(&["INFO consumer group rebalance started group=\"modern\" epoch=3 members=0", "member left"]).await;
    nodes.up.values().for_each(|node| assert_no_debug_output(&node.log()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_and_quota_changes_are_logged_in_plain_text() {
    let broker = BrokerProcess::start(&["ottla.registry.listener=127.0.0.1:0"]);
    let (bootstrap, console) =
        (format!("bootstrap={}", broker.address), format!("console=http://{}/", broker.http_address()));
    broker.await_line(&["INFO ready", &bootstrap, &console, "schema_registry=http://127.0.0.1:"]);

    let entity = vec![RequestedEntityData { entity_type: "client-id".into(), entity_name: None }];
    let ops = vec![OpData { key: "producer_byte_rate".into(), value: 1_000_000.0, remove: false }];
    let request = AlterClientQuotasRequest { entries: vec![RequestedEntryData { entity, ops }], ..Default::default() };
    client::Connection::connect(&broker.address, "test").await.unwrap().send(&request).await.unwrap();
    broker.await_line(&["INFO quotas changed entity=\"client-id=<default>\" changes=\"producer_byte_rate=1000000\""]);
    assert_no_debug_output(&broker.log());
}
