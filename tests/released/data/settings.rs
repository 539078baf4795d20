//! Creates the configs and quotas of a sample data directory.

use client::Cluster;
use protocol::messages::alter_client_quotas::*;
use protocol::messages::incremental_alter_configs::*;

pub(super) const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const CLIENT_METRICS: i8 = 16;
/// The number of config changes that forces a metadata snapshot. The controller takes one after 10,000 entries.
const SNAPSHOT_CHANGES: usize = 10_100;

pub(super) async fn fill(cluster: &Cluster) {
    set(cluster, BROKER_RESOURCE, "", &[("log.retention.ms", "-1"), ("message.max.bytes", "2000000")]).await;
    set(cluster, BROKER_RESOURCE, "1", &[("message.max.bytes", "3000000")]).await;
    set(cluster, CLIENT_METRICS, "basics", &[("metrics", "org.apache.kafka."), ("interval.ms", "60000")]).await;
    quotas(cluster).await;
}

/// Changes a setting of `topic` until the controller has taken a snapshot.
pub(super) async fn force_metadata_snapshot(cluster: &Cluster, topic: &str) {
    for change in 0..SNAPSHOT_CHANGES {
        set(cluster, TOPIC_RESOURCE, topic, &[("retention.bytes", &(1_000_000 + change % 2).to_string())]).await;
    }
}

pub(super) async fn set(cluster: &Cluster, resource_type: i8, name: &str, settings: &[(&str, &str)]) {
    let setting = |(name, value): &(&str, &str)| AlterableConfig {
        name: (*name).to_owned(),
        config_operation: 0,
        value: Some((*value).to_owned()),
    };
    let configs = settings.iter().map(setting).collect();
    let resources = vec![AlterConfigsResource { resource_type, resource_name: name.into(), configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(!response.responses[0].error_code.is_error(), "{response:?}");
}

async fn quotas(cluster: &Cluster) {
    let entries = [
        (vec![("user", Some("alice")), ("client-id", Some("reports"))], "producer_byte_rate", 1e6),
        (vec![("user", None)], "consumer_byte_rate", 2.5e6),
        (vec![("client-id", Some("reports"))], "request_percentage", 50.5),
        (vec![("ip", Some("192.0.2.7"))], "connection_creation_rate", 100.0),
    ];
    let entity = |(entity_type, name): (&str, Option<&str>)| RequestedEntityData {
        entity_type: entity_type.into(),
        entity_name: name.map(str::to_owned),
    };
    let entries = entries.map(|(entity_parts, key, value)| RequestedEntryData {
        entity: entity_parts.into_iter().map(entity).collect(),
        ops: vec![OpData { key: key.into(), value, remove: false }],
    });
    let request = AlterClientQuotasRequest { entries: entries.into(), validate_only: false };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(response.entries.iter().all(|entry| !entry.error_code.is_error()), "{response:?}");
}
