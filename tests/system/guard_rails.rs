//! Protected topics, and the rules for new topics.

use client::{Cluster, StartOffset, TopicPartition, list_offsets};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, now_ms};

use crate::share_groups::{run, until_equal};
use crate::total_retention::write_large_records;

const PROTECTED: [(&str, &str); 5] = [
    ("ottla.deletion.protection", "true"),
    ("cleanup.policy", "delete"),
    ("retention.bytes", "-1"),
    ("retention.ms", "86400000"),
    ("segment.bytes", "1048576"),
];

fn assert_refused(broker: &BrokerProcess, line: &str, reason: &str) {
    let error = run(broker, line).expect_err(line);
    assert!(error.contains(reason), "{line}: {error}");
}

async fn start_offset(cluster: &Cluster, topic: &str) -> i64 {
    let partition = [TopicPartition::new(topic, 0)];
    list_offsets(cluster, &partition, StartOffset::Earliest).await.unwrap()[&partition[0]]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protected_topic_keeps_its_records_until_the_protection_is_lifted() {
    let broker = BrokerProcess::start(&[]);
    assert_refused(
        &broker,
        "topic create audit -c ottla.deletion.protection=true -c retention.ms=1d",
        "retention.bytes",
    );
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let compacted =
        "-c ottla.deletion.protection=true -c cleanup.policy=compact -c retention.ms=-1 -c retention.bytes=-1";
    assert_refused(&broker, &format!("topic create audit {compacted}"), "min.compaction.lag.ms");
    create_topic(&cluster, "audit", 1, &PROTECTED).await;
    create_topic(&cluster, "clicks", 1, &PROTECTED[1..]).await;
    write_large_records(&cluster, "audit", 5, now_ms() - 60_000).await;
    write_large_records(&cluster, "clicks", 5, now_ms() - 30_000).await;

    // The protected records are the oldest, so the size limit would take them first.
    let broker = broker.restart_with(&["ottla.log.retention.total.bytes=2MiB"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    until_equal(4, async || start_offset(&cluster, "clicks").await).await;
    for line in [
        "topic delete audit",
        "topic purge audit",
        "config set --topic audit retention.ms=1h",
        "config set --topic audit retention.bytes=1GiB",
        "config set --topic audit cleanup.policy=compact,delete",
        "config unset --topic audit retention.ms",
        "config unset --topic audit ottla.deletion.protection",
        "config set --topic audit ottla.deletion.protection=false retention.ms=1h",
    ] {
        assert_refused(&broker, line, "ottla.deletion.protection");
    }
    run(&broker, "config set --topic audit retention.ms=30d segment.ms=1h").unwrap();
    assert_eq!(start_offset(&cluster, "audit").await, 0);

    run(&broker, "config set --topic audit ottla.deletion.protection=false").unwrap();
    run(&broker, "topic purge audit").unwrap();
    run(&broker, "topic delete audit").unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_topics_obey_the_rules_and_the_brokers_own_are_exempt() {
    let broker = BrokerProcess::start(&["ottla.topic.name.pattern=team\\..+", "ottla.topic.partitions.max=4"]);
    assert_refused(&broker, "topic create my.team.a", "ottla.topic.name.pattern=team\\..+");
    assert_refused(&broker, "topic create team.a -p 5", "ottla.topic.partitions.max=4");
    run(&broker, "topic create team.a -p 3").unwrap();
    assert_refused(&broker, "topic grow team.a -p 5", "ottla.topic.partitions.max=4");
    run(&broker, "topic grow team.a -p 4").unwrap();

    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(cluster.topic_or_create("other").await.unwrap_err().code(), Some(ErrorCode::POLICY_VIOLATION));
    broker.await_line(&["failed to auto-create topic", "ottla.topic.name.pattern"]);
    cluster.topic_or_create("team.b").await.unwrap();

    assert_refused(&broker, "config set --brokers ottla.topic.name.pattern=(", "ottla.topic.name.pattern");
    run(&broker, "config set --brokers ottla.topic.replication.factor.min=2").unwrap();
    assert_refused(&broker, "topic create team.c", "ottla.topic.replication.factor.min=2");
    run(&broker, "group reset billing --topic team.a --to earliest").unwrap();
    run(&broker, "doctor").unwrap();
}

#[tokio::test]
async fn topics_that_differ_only_in_case_collide_where_the_file_system_ignores_case() {
    let mut broker = BrokerProcess::start(&[]);
    for line in ["topic create Payments", "topic create payments", "topic delete payments"] {
        run(&broker, line).unwrap();
    }
    assert!(broker.stop().success());
    // The broker takes this for such a file system.
    std::os::unix::fs::symlink(".lock", broker.data_dir().join(".LOCK")).unwrap();
    let broker = broker.restart();
    assert_refused(&broker, "topic create payments", "collides with existing topic: Payments");
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(cluster.topic_or_create("PAYMENTS").await.unwrap_err().code(), Some(ErrorCode::INVALID_TOPIC_EXCEPTION));
    let topic = |name: &str| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic("Orders"), topic("orders")], ..Default::default() };
    let results = cluster.any().await.unwrap().send(&request).await.unwrap().topics;
    let refused: Vec<_> =
        results.iter().filter(|result| result.error_code.is_error()).map(|result| &result.name).collect();
    assert_eq!(refused, ["orders"]);
    assert_refused(&broker, "topic create __Consumer_offsets", "ignores case");
    let create = async |name| {
        let request = CreateTopicsRequest { topics: vec![topic(name)], ..Default::default() };
        let connection = client::Connection::connect(&broker.address, "test").await.unwrap();
        connection.send(&request).await.unwrap().topics[0].error_code
    };
    let codes: [_; 3] = tokio::join!(create("race"), create("Race"), create("RACE")).into();
    assert_eq!(codes.iter().filter(|code| code.is_none()).count(), 1, "{codes:?}");
}
