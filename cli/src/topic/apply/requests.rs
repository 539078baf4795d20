//! Reads the current state of topics and applies the planned changes.

use client::{ClientError, Cluster};
use declared::{Change, DeclaredTopic, ExistingTopic, PARTITIONS};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};

use crate::admin::configs::{self, ResourceType};
use crate::admin::topics::{self, BROKER_DEFAULT};

/// Returns the topic's current state, or `None` if it does not exist.
pub(super) async fn existing(cluster: &Cluster, name: &str) -> Result<Option<ExistingTopic>, ClientError> {
    let topic = match cluster.topic(name).await {
        Ok(topic) => topic,
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => return Ok(None),
        Err(error) => return Err(error),
    };
    let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
    let config = configs::topic_overrides(cluster, name).await?;
    Ok(Some(ExistingTopic {
        partitions: topic.partition_count(),
        replicas: i16::try_from(replicas).unwrap_or(0),
        config,
    }))
}

/// Creates the topic. With `validate_only`, the broker only validates the request.
pub(super) async fn create(
    cluster: &Cluster,
    declared: &DeclaredTopic,
    validate_only: bool,
) -> Result<(), ClientError> {
    let config =
        |(name, value): (&String, &String)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) };
    let topic = CreatableTopic {
        name: declared.name.clone(),
        num_partitions: declared.partitions.unwrap_or(BROKER_DEFAULT.into()),
        replication_factor: declared.replicas.unwrap_or(BROKER_DEFAULT),
        configs: declared.config.iter().map(config).collect(),
        ..Default::default()
    };
    topics::create(cluster, topic, validate_only).await.map(|_| ())
}

/// Applies the changes. With `validate_only`, the broker only validates them.
pub(super) async fn change(
    cluster: &Cluster,
    name: &str,
    changes: &[Change],
    validate_only: bool,
) -> Result<(), ClientError> {
    let (partitions, settings): (Vec<&Change>, Vec<&Change>) =
        changes.iter().partition(|change| change.name == PARTITIONS);
    let settings: Vec<configs::Change> =
        settings.into_iter().map(|change| (change.name.clone(), change.to.clone())).collect();
    // Partitions cannot be removed again, so they are added only after the configs were accepted.
    if !settings.is_empty() {
        configs::alter(cluster, ResourceType::Topic, name, settings, validate_only).await?;
    }
    for change in partitions {
        if let Some(count) = change.to.as_deref().and_then(|count| count.parse().ok()) {
            topics::add_partitions(cluster, name, count, None, validate_only).await?;
        }
    }
    Ok(())
}
