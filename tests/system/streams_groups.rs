//! Streams groups on one broker: internal topics, durability, the command-line tools, the console and metrics.

use client::{Acks, Cluster, Producer};
use protocol::records::Codec;
use serde_json::{Value, json};
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::{get, send};
use test_support::streams_member::{CHANGELOG, StreamsMember};
use test_support::topics::{create_topic, record};

const SETTINGS: &[&str] = &["offsets.topic.num.partitions=2", "group.streams.initial.rebalance.delay.ms=0"];

/// Runs `ottla` with the words of `line` and the broker's address, and returns its output with single spaces.
fn run(broker: &BrokerProcess, line: &str) -> String {
    let mut command = ottla();
    command.args(line.split(' ')).args(["--bootstrap-server", &broker.address]);
    let output = run_to_completion(command, "");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Starts a broker whose topic `input` has two partitions, the first with three records.
async fn start() -> (BrokerProcess, Cluster) {
    let broker = BrokerProcess::start(SETTINGS);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "input", 2, &[("retention.ms", "-1")]).await;
    Producer::new(&cluster, Acks::All, Codec::None).send("input", 0, &["a", "b", "c"].map(record)).await.unwrap();
    (broker, cluster)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_gets_its_changelog_and_keeps_its_tasks_after_a_kill() {
    let (mut broker, cluster) = start().await;
    let mut member = StreamsMember::new("one");
    assert!(member.heartbeat(&cluster).await.status.unwrap()[0].status_detail.ends_with(CHANGELOG));
    let topic = run(&broker, &format!("kafka-topics --describe --topic {CHANGELOG}"));
    assert!(topic.contains("PartitionCount: 2") && topic.contains("cleanup.policy=compact"), "{topic}");
    assert_eq!(member.heartbeat(&cluster).await.active_tasks.unwrap()[0].partitions, [0, 1]);
    member.commit(&cluster, 0, 1).await;

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let response = member.heartbeat(&cluster).await;
    assert_eq!((response.member_epoch, response.active_tasks), (3, None));
    let members = run(&broker, "kafka-streams-groups --describe --group app --members");
    assert!(members.ends_with("app one one test ACTIVE: 0:[0,1];"), "{members}");
    assert!(run(&broker, "kafka-streams-groups --describe --group app").ends_with("app input 0 2 app input 1 0"));

    let described: Value = serde_json::from_str(&run(&broker, "group describe app -o json")).unwrap();
    let shown: Value = serde_json::from_str(&send(&broker.http_address(), "GET", "/api/groups/app", "").body).unwrap();
    assert_eq!((&described["type"], &described["positions"][0]["lag"]), (&json!("streams"), &json!(2)));
    assert_eq!((&shown["protocol"], &shown["partitions"][0]["lag"]), (&json!("streams"), &json!(2)));
    let task = json!({"subtopology": "0", "partition": 1, "role": "active", "state_lag": null});
    assert_eq!(shown["members"][0]["tasks"][1], task);
    for group in [described, shown] {
        assert_eq!(group["members"][0]["assigned"], json!({"input": [0, 1]}));
    }
    let metrics = get(&broker.http_address(), "/metrics").body;
    for sample in [r#"streams_group_count{state="Stable"} 1"#, r#"kafka_consumergroup_members{consumergroup="app"} 1"#]
    {
        assert!(metrics.contains(sample), "no {sample}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failure_to_create_an_internal_topic_is_reported_with_every_heartbeat() {
    let (_broker, cluster) = start().await;
    let mut member = StreamsMember { replication_factor: 3, ..StreamsMember::new("one") };
    for _ in 0..2 {
        let response = member.heartbeat(&cluster).await;
        let detail = &response.status.unwrap()[0].status_detail;
        assert!(detail.contains(&format!("Creation failed: {CHANGELOG} (")), "{detail}");
        assert_eq!(response.heartbeat_interval_ms, 5000);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_empty_group_is_reset_and_only_its_internal_topics_are_deleted() {
    let (broker, cluster) = start().await;
    let mut member = StreamsMember::new("one");
    member.join_until_assigned(&cluster).await;
    member.commit(&cluster, 0, 3).await;
    let reset = |options: &str| {
        run(
            &broker,
            &format!("kafka-streams-groups --reset-offsets --group app --all-input-topics --execute {options}"),
        )
    };
    let has_changelog = || run(&broker, "kafka-topics --list").contains(CHANGELOG);
    assert!(
        reset("--to-earliest --delete-all-internal-topics").contains("the current state is Stable") && has_changelog()
    );
    assert!(run(&broker, "group reset app --to earliest").contains("stop the group's consumers first"));
    member.leave(&cluster).await;
    assert!(reset("--to-earliest --delete-internal-topic input").contains("input is not an internal topic"));
    assert!(reset("--shift-by -1").ends_with("app input 0 2") && has_changelog());
    assert!(reset("--to-earliest --delete-all-internal-topics").ends_with("app input 0 0") && !has_changelog());

    member.join_until_assigned(&cluster).await;
    member.leave(&cluster).await;
    let deleted = run(&broker, "kafka-streams-groups --delete --group app --delete-all-internal-topics");
    assert_eq!(deleted.matches("was successful").count(), 2, "{deleted}");
    assert_eq!((run(&broker, "kafka-groups --list"), has_changelog()), ("GROUP TYPE PROTOCOL".into(), false));
}
