//! Config sources, tested from outside the broker.

use std::process::{Command, Output};

use std::time::{Duration, Instant};

use client::{Acks, Cluster, GroupConfig, GroupConsumer, Producer, StartOffset, TransactionalProducer};
use protocol::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::records::Codec;
use protocol::{ErrorCode, messages::MetadataRequest};

use crate::broker_process::{BrokerProcess, DEADLINE, OTTLA};
use crate::restart::{create, record, values};
use crate::transactions::delete;

const BROKER: i8 = 4;

fn refused(words: &[&str]) -> String {
    let Output { status, stderr, .. } = Command::new(OTTLA).args(words).output().unwrap();
    let log = String::from_utf8_lossy(&stderr).into_owned();
    assert_eq!(status.code(), Some(1), "{words:?}: {log}");
    log
}

async fn described(cluster: &Cluster, broker: &str, key: &str) -> DescribeConfigsResourceResult {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: broker.into(),
        configuration_keys: Some(vec![key.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let answer = cluster.any().await.unwrap().send(&request).await.unwrap();
    answer.results[0].configs[0].clone()
}

async fn value(cluster: &Cluster, key: &str) -> Option<String> {
    described(cluster, "1", key).await.value
}

/// Sets a key of one broker, or of all of them when `broker` is empty.
async fn alter(cluster: &Cluster, broker: &str, name: &str, value: &str) -> ErrorCode {
    let config = AlterableConfig { name: name.into(), config_operation: 0, value: Some(value.into()) };
    let resource = AlterConfigsResource { resource_type: BROKER, resource_name: broker.into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    cluster.any().await.unwrap().send(&request).await.unwrap().responses[0].error_code
}

#[test]
fn what_would_only_look_as_if_it_obeyed_stops_the_start() {
    let log = refused(&["--set", "ssl.client.auths=required", "--set", "num.partitions=none"]);
    assert!(log.contains("ssl.client.auth?") && log.contains("num.partitions"), "all problems at once: {log}");
    let log = refused(&["--set", "ottla.memory.limits=64MiB"]);
    assert!(log.contains("did you mean ottla.memory.limit?"), "{log}");
    let log = refused(&["--set", "listeners=SSL://127.0.0.1:0"]);
    assert!(log.contains("ssl.keystore.location is not set"), "{log}");
    let log = refused(&["--set", "ssl.keystore.location=/x"]);
    assert!(log.contains("provides no protection"), "{log}");
}

#[tokio::test]
async fn a_setting_without_consequence_is_warned_about_by_name() {
    let broker = BrokerProcess::start(&["num.io.threads=8", "no.such.key=1"]);
    broker.await_line(&["WARN", "num.io.threads", "no effect"]);
    broker.await_line(&["WARN", "no.such.key", "is unknown"]);
}

#[tokio::test]
async fn a_dynamic_setting_is_in_force_when_it_is_acknowledged() {
    let mut broker = BrokerProcess::start(&["log.retention.ms=1000"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(value(&cluster, "log.retention.ms").await.as_deref(), Some("1000"));
    assert_eq!(alter(&cluster, "1", "log.retention.ms", "2000").await, ErrorCode::NONE);
    assert_eq!(value(&cluster, "log.retention.ms").await.as_deref(), Some("2000"));
    for (name, wrong) in [("log.dirs", "/elsewhere"), ("log.retention.ms", "soon"), ("log.retention.ms", "0")] {
        assert_eq!(alter(&cluster, "1", name, wrong).await, ErrorCode::INVALID_REQUEST, "{name}={wrong}");
    }

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(value(&cluster, "log.retention.ms").await.as_deref(), Some("2000"), "it is kept");
}

#[tokio::test]
async fn clients_are_told_the_address_on_which_they_came() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let answer =
        cluster.any().await.unwrap().send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
    let told = format!("{}:{}", answer.brokers[0].host, answer.brokers[0].port);
    assert_eq!(told, broker.address);

    let broker = BrokerProcess::start(&["advertised.listeners=PLAINTEXT://kafka.example:19092"]);
    let connection = client::Connection::connect(&broker.address, "test").await.unwrap();
    let answer = connection.send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
    assert_eq!((answer.brokers[0].host.as_str(), answer.brokers[0].port), ("kafka.example", 19092));
}

#[tokio::test]
async fn what_changes_nothing_may_be_set_while_the_broker_runs_and_is_said_to() {
    let mut broker = BrokerProcess::start(&["num.io.threads=8"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let (dynamic, dynamic_default, fixed) = (2, 3, 4);
    assert_eq!(described(&cluster, "1", "num.io.threads").await.config_source, fixed);
    for (place, name, value, source) in [
        ("", "num.io.threads", "12", dynamic_default),
        ("1", "num.io.threads", "16", dynamic),
        ("", "log.cleaner.threads", "2", dynamic_default),
    ] {
        assert_eq!(alter(&cluster, place, name, value).await, ErrorCode::NONE, "{name}");
        let shown = described(&cluster, "1", name).await;
        assert_eq!((shown.value.as_deref(), shown.config_source, shown.read_only), (Some(value), source, false));
        broker.await_line(&["WARN", name, "no effect"]);
    }
    assert_eq!(described(&cluster, "", "num.io.threads").await.value.as_deref(), Some("12"));
    assert_eq!(alter(&cluster, "1", "num.io.threads", "0").await, ErrorCode::INVALID_REQUEST);

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(value(&cluster, "num.io.threads").await.as_deref(), Some("16"), "it is kept");
}

#[tokio::test]
async fn settings_for_three_brokers_keep_nobody_from_working_with_one() {
    let broker = BrokerProcess::start(&[
        "default.replication.factor=3",
        "min.insync.replicas=2",
        "offsets.topic.replication.factor=3",
        "transaction.state.log.replication.factor=3",
        "transaction.state.log.min.isr=2",
    ]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let topic = cluster.topic_or_create("made.on.first.use").await.unwrap();
    assert_eq!(topic.partition_count(), 1);
    broker.await_line(&["WARN", "default.replication.factor=3"]);

    let mut producer = TransactionalProducer::new(&cluster, Codec::None, "id", DEADLINE).await.unwrap();
    producer.send("made.on.first.use", 0, &[record("a")]).await.unwrap();
    producer.end(true).await.unwrap();
    broker.await_line(&["WARN", "transaction.state.log.replication.factor=3"]);

    let group = GroupConfig { start: StartOffset::Earliest, ..GroupConfig::new("group", &["made.on.first.use"]) };
    let mut consumer = GroupConsumer::new(&cluster, group);
    let found = consumer.next(DEADLINE).await.unwrap().expect("the group has the record");
    assert_eq!(found.value.as_deref(), Some(&b"a"[..]));
    consumer.commit().await.unwrap();
    consumer.leave().await.unwrap();
    broker.await_line(&["WARN", "offsets.topic.replication.factor=3"]);
}

#[tokio::test]
async fn deleted_files_stay_for_as_long_as_the_topic_wants() {
    let broker = BrokerProcess::start(&["log.segment.delete.delay.ms=0"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let aside = || {
        let names = std::fs::read_dir(broker.data_dir()).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().ends_with("-delete")).count()
    };
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for (topic, delay_ms) in [("long", "600000"), ("short", "300")] {
        create(&cluster, topic, 1, &[("file.delete.delay.ms", delay_ms)]).await;
        producer.send(topic, 0, &[record("a")]).await.unwrap();
        assert_eq!(values(&cluster, topic, 0).await, ["a"]);
        delete(&cluster, &[topic]).await;
    }
    let begun = Instant::now();
    while aside() != 1 {
        assert!(begun.elapsed() < DEADLINE, "{} directories", aside());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
