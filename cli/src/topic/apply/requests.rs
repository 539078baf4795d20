//! Reads the current state of topics and applies the planned changes.

use client::{ClientError, Cluster, TopicPartition};
use declared::{Change, DeclaredTopic, ExistingTopic, PARTITIONS};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};

use crate::admin::configs::{self, ResourceType};
use crate::admin::reassignments;
use crate::admin::topics::{self, BROKER_DEFAULT};
use crate::error::Outcome;
use crate::reassignment::replication_factor;

/// Returns the topic's current state, or `None` if it does not exist.
pub(super) async fn existing(
    cluster: &Cluster,
    declared: &DeclaredTopic,
) -> Result<Option<ExistingTopic>, ClientError> {
    let name = declared.name.as_str();
    let topic = match cluster.topic(name).await {
        Ok(topic) => topic,
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
    // During a reassignment, the list also has the replicas that are being removed. Listing reassignments needs a
    // cluster permission, so do that only if the answer can matter.
    if declared.replicas.and_then(|count| usize::try_from(count).ok()).is_some_and(|count| count != replicas) {
        let ongoing = reassignments::list(&*cluster.any().await?, Some(&[TopicPartition::new(name, 0)])).await?;
        replicas =
            ongoing.values().next().map_or(replicas, |moving| moving.replicas.len() - moving.removing_replicas.len());
    }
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
pub(super) async fn change(cluster: &Cluster, name: &str, changes: &[Change], validate_only: bool) -> Outcome {
    let factor = changes.iter().find_map(Change::replication_factor);
    if let Some(factor) = factor {
        replication_factor::validate(cluster, name, factor).await?;
    }
    let settings = changes.iter().filter(|change| change.is_setting());
    let settings: Vec<configs::Change> = settings.map(|change| (change.name.clone(), change.to.clone())).collect();
    // Partitions cannot be removed again, so they are added only after the configs were accepted.
    if !settings.is_empty() {
        configs::alter(cluster, ResourceType::Topic, name, settings, validate_only).await?;
    }
    for change in changes.iter().filter(|change| change.name == PARTITIONS) {
        if let Some(count) = change.to.as_deref().and_then(|count| count.parse().ok()) {
            topics::add_partitions(cluster, name, count, None, validate_only).await?;
        }
    }
    if let Some(factor) = factor.filter(|_| !validate_only) {
        replication_factor::start(cluster, name, factor).await?;
    }
    Ok(())
}
