//! Lists a running broker's HTTP interface and the configs of client metrics subscriptions.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{Acks, Cluster, GroupConfig, GroupConsumer, OutgoingRecord, Producer, StartOffset, TransactionalProducer};
use protocol::messages::alter_client_quotas::*;
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::records::Codec;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::get;
use test_support::http_routes;
use test_support::topics::create_topic;

const TOPIC: &str = "used";
const CLIENT_METRICS: i8 = 16;
/// Config type names by ID (KIP-569).
const TYPES: [&str; 8] = ["unknown", "boolean", "string", "int", "short", "long", "double", "list"];

pub(super) async fn lines() -> Vec<String> {
    let broker = BrokerProcess::start(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    generate_activity(&cluster).await;
    let mut lines = client_metrics(&cluster).await;
    let address = broker.http_address();
    for path in get(&address, "/").body.lines() {
        let response = get(&address, path);
        assert_eq!(response.status, 200, "{path}");
        let content_type = response.head.lines().find_map(|line| line.strip_prefix("Content-Type: ")).unwrap();
        let (kind, _) = content_type.split_once(';').unwrap_or((content_type, ""));
        match kind {
            "application/json" => lines.push(format!("http {path}: {kind}{}", keys(&response.body))),
            _ => lines.push(format!("http {path}: {kind}")),
        }
        lines.extend(metrics(&response.body));
    }
    lines.extend(http_routes::lines(&broker));
    lines
}

fn keys(json: &str) -> String {
    let value: serde_json::Value = serde_json::from_str(json).unwrap();
    value.as_object().unwrap().keys().map(|key| format!(" key={key}")).collect()
}

/// Lists each metric family with its type and label names.
fn metrics(page: &str) -> Vec<String> {
    let mut families: Vec<(&str, BTreeSet<String>)> = Vec::new();
    for line in page.lines() {
        if let Some(family) = line.strip_prefix("# TYPE ") {
            families.push((family, BTreeSet::new()));
        } else if let Some((_, labels)) = families.last_mut().filter(|_| !line.starts_with('#')) {
            labels.insert(label_names(line));
        }
    }
    let line = |(family, labels): (&str, BTreeSet<String>)| {
        let (name, kind) = family.split_once(' ').unwrap();
        labels.iter().fold(format!("metric {name}: {kind}"), |line, labels| format!("{line} {labels}"))
    };
    families.into_iter().map(line).collect()
}

/// Converts `name{a="1",b="2"} 3` to `labels=a,b`.
fn label_names(sample: &str) -> String {
    // Drop the quoted label values, none of which contains a quote.
    let unquoted: String = sample.split('"').step_by(2).collect();
    let label_list = unquoted.split_once('{').and_then(|(_, rest)| rest.split_once('}'));
    label_list.map_or_else(|| "no-labels".to_owned(), |(labels, _)| format!("labels={}", labels.replace('=', "")))
}

/// Exercises the broker, because some series appear only after the event that they measure.
async fn generate_activity(cluster: &Cluster) {
    let connection = cluster.any().await.unwrap();
    create_topic(cluster, TOPIC, 1, &[]).await;
    let limit = |key: &str| OpData { key: key.into(), value: 1e12, remove: false };
    let keys = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
    let entity = vec![RequestedEntityData { entity_type: "client-id".into(), entity_name: None }];
    let entries = vec![RequestedEntryData { entity, ops: keys.map(limit).into() }];
    let response = connection.send(&AlterClientQuotasRequest { entries, validate_only: false }).await.unwrap();
    assert!(!response.entries[0].error_code.is_error(), "{response:?}");

    let record = OutgoingRecord { value: Some("value".into()), timestamp_ms: 1, ..Default::default() };
    Producer::new(cluster, Acks::All, Codec::None).send(TOPIC, 0, std::slice::from_ref(&record)).await.unwrap();
    let mut producer =
        TransactionalProducer::new(cluster, Codec::None, "released", Duration::from_secs(60)).await.unwrap();
    producer.send(TOPIC, 0, &[record]).await.unwrap();
    producer.end(true).await.unwrap();

    let group = GroupConfig { start: StartOffset::Earliest, ..GroupConfig::new("released", &[TOPIC]) };
    let mut member = GroupConsumer::new(cluster, group);
    member.next(DEADLINE).await.unwrap().expect("a record");
    member.commit().await.unwrap();
    // Create a topic now that the controller mutation quota is set, so that the quota's metrics appear.
    create_topic(cluster, "more", 1, &[]).await;
}

async fn client_metrics(cluster: &Cluster) -> Vec<String> {
    let resource = DescribeConfigsResource {
        resource_type: CLIENT_METRICS,
        resource_name: "released".into(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    let config_line = |config: &protocol::messages::describe_configs::DescribeConfigsResourceResult| {
        let default = config.value.as_deref().unwrap_or_default();
        let kind = TYPES[usize::try_from(config.config_type).unwrap()];
        format!("setting client-metrics {}: {kind} default={default}", config.name)
    };
    response.results[0].configs.iter().map(config_line).collect()
}
