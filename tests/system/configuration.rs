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
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{create_topic, read_values, record};

use crate::transactions::delete_topics;

const BROKER_RESOURCE: i8 = 4;

fn failed_start_log(args: &[&str]) -> String {
    let Output { status, stderr, .. } = Command::new(ottla_path()).args(args).output().unwrap();
    let log = String::from_utf8_lossy(&stderr).into_owned();
    assert_eq!(status.code(), Some(1), "{args:?}: {log}");
    log
}

async fn describe_config(cluster: &Cluster, broker: &str, key: &str) -> DescribeConfigsResourceResult {
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: broker.into(),
        configuration_keys: Some(vec![key.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    response.results[0].configs[0].clone()
}

async fn config_value(cluster: &Cluster, key: &str) -> Option<String> {
    describe_config(cluster, "1", key).await.value
}

/// Sets a key of one broker, or of all of them when `broker` is empty.
async fn alter(cluster: &Cluster, broker: &str, name: &str, value: &str) -> ErrorCode {
    let config = AlterableConfig { name: name.into(), config_operation: 0, value: Some(value.into()) };
    let resource =
        AlterConfigsResource { resource_type: BROKER_RESOURCE, resource_name: broker.into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    cluster.any().await.unwrap().send(&request).await.unwrap().responses[0].error_code
}

#[test]
fn misspelled_or_ineffective_security_settings_fail_startup() {
    let log = failed_start_log(&["--set", "ssl.client.auths=required", "--set", "num.partitions=none"]);
    assert!(
        log.contains("ssl.client.auth?") && log.contains("num.partitions"),
        "all problems are reported together: {log}"
    );
    let log = failed_start_log(&["--set", "ottla.memory.limits=64MiB"]);
    assert!(log.contains("did you mean ottla.memory.limit?"), "{log}");
    let log = failed_start_log(&["--set", "listeners=SSL://127.0.0.1:0"]);
    assert!(log.contains("ssl.keystore.location is not set"), "{log}");
    let log = failed_start_log(&["--set", "ssl.keystore.location=/x"]);
    assert!(log.contains("provides no protection"), "{log}");
}

#[tokio::test]
async fn ignored_and_unknown_settings_log_a_warning() {
    let broker = BrokerProcess::start(&["num.io.threads=8", "no.such.key=1"]);
    broker.await_line(&["WARN", "num.io.threads", "no effect"]);
    broker.await_line(&["WARN", "no.such.key", "is unknown"]);
}

#[tokio::test]
async fn dynamic_setting_applies_once_acknowledged() {
    let mut broker = BrokerProcess::start(&["log.retention.ms=1000"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(config_value(&cluster, "log.retention.ms").await.as_deref(), Some("1000"));
    assert_eq!(alter(&cluster, "1", "log.retention.ms", "2000").await, ErrorCode::NONE);
    assert_eq!(config_value(&cluster, "log.retention.ms").await.as_deref(), Some("2000"));
    for (name, invalid_value) in [("log.dirs", "/elsewhere"), ("log.retention.ms", "soon"), ("log.retention.ms", "0")] {
        assert_eq!(
            alter(&cluster, "1", name, invalid_value).await,
            ErrorCode::INVALID_REQUEST,
            "{name}={invalid_value}"
        );
    }

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(config_value(&cluster, "log.retention.ms").await.as_deref(), Some("2000"), "the setting is persisted");
}

#[tokio::test]
async fn advertised_address_defaults_to_connection_address() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let response =
        cluster.any().await.unwrap().send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
    let advertised = format!("{}:{}", response.brokers[0].host, response.brokers[0].port);
    assert_eq!(advertised, broker.address);

    let broker = BrokerProcess::start(&["advertised.listeners=PLAINTEXT://kafka.example:19092"]);
    let connection = client::Connection::connect(&broker.address, "test").await.unwrap();
    let response = connection.send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
    assert_eq!((response.brokers[0].host.as_str(), response.brokers[0].port), ("kafka.example", 19092));
}

#[tokio::test]
async fn ignored_setting_can_be_altered_dynamically_with_a_warning() {
    let mut broker = BrokerProcess::start(&["num.io.threads=8"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let (dynamic, dynamic_default, static_source) = (2, 3, 4);
    assert_eq!(describe_config(&cluster, "1", "num.io.threads").await.config_source, static_source);
    for (broker_id, name, value, source) in [
        ("", "num.io.threads", "12", dynamic_default),
        ("1", "num.io.threads", "16", dynamic),
        ("", "log.cleaner.threads", "2", dynamic_default),
    ] {
        assert_eq!(alter(&cluster, broker_id, name, value).await, ErrorCode::NONE, "{name}");
        let config = describe_config(&cluster, "1", name).await;
        assert_eq!((config.value.as_deref(), config.config_source, config.read_only), (Some(value), source, false));
        broker.await_line(&["WARN", name, "no effect"]);
    }
    assert_eq!(describe_config(&cluster, "", "num.io.threads").await.value.as_deref(), Some("12"));
    assert_eq!(alter(&cluster, "1", "num.io.threads", "0").await, ErrorCode::INVALID_REQUEST);

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(config_value(&cluster, "num.io.threads").await.as_deref(), Some("16"), "the setting is persisted");
}

#[tokio::test]
async fn replication_factor_three_settings_work_on_single_broker() {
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
    let found = consumer.next(DEADLINE).await.unwrap().expect("the group consumes the record");
    assert_eq!(found.value.as_deref(), Some(&b"a"[..]));
    consumer.commit().await.unwrap();
    consumer.leave().await.unwrap();
    broker.await_line(&["WARN", "offsets.topic.replication.factor=3"]);
}

#[tokio::test]
async fn deleted_topic_files_stay_for_file_delete_delay_ms() {
    let broker = BrokerProcess::start(&["log.segment.delete.delay.ms=0"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let pending_delete_dirs = || {
        let names = std::fs::read_dir(broker.data_dir()).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().ends_with("-delete")).count()
    };
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for (topic, delay_ms) in [("long", "600000"), ("short", "300")] {
        create_topic(&cluster, topic, 1, &[("file.delete.delay.ms", delay_ms)]).await;
        producer.send(topic, 0, &[record("a")]).await.unwrap();
        assert_eq!(read_values(&cluster, topic, 0).await, ["a"]);
        delete_topics(&cluster, &[topic]).await;
    }
    let started = Instant::now();
    while pending_delete_dirs() != 1 {
        assert!(started.elapsed() < DEADLINE, "{} directories", pending_delete_dirs());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
