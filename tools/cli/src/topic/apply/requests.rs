//! Reads the current state of topics and applies the planned changes.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, PartitionMetadata, TopicMetadata, TopicPartition};
use config_files::{Change, DeclaredTopic, ExistingTopic, PARTITIONS};
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::{ErrorCode, Uuid};
use toolkit::admin::configs::{self, ResourceType};
use toolkit::admin::reassignments;
use toolkit::admin::topics::{self, BROKER_DEFAULT};
use toolkit::error::Outcome;

use crate::reassignment::replication_factor;

/// Returns the topic's ID and current state, or `None` if it does not exist.
pub(crate) async fn existing(
    cluster: &Cluster,
    declared: &DeclaredTopic,
) -> Result<Option<(Uuid, ExistingTopic)>, ClientError> {
    let name = declared.name.as_str();
    let topic = match cluster.topic(name).await {
        Ok(topic) => topic,
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => return Ok(None),
        Err(error) => return Err(error),
    };
    let replicas = config_files::reported_factor(declared, replica_counts(cluster, &topic, declared).await?);
    let config = configs::topic_overrides(cluster, name).await?;
    Ok(Some((topic.id, ExistingTopic { partitions: topic.partition_count(), replicas, config })))
}

/// Returns how many replicas each partition has once any reassignment has completed.
async fn replica_counts(
    cluster: &Cluster,
    topic: &TopicMetadata,
    declared: &DeclaredTopic,
) -> Result<Vec<usize>, ClientError> {
    // Listing reassignments needs a cluster permission, so do that only if a partition could be moving. One that has
    // exactly the declared replicas, all in sync, is not.
    let is_settled = |count: i16| {
        topic.partitions.iter().all(|one| [one.replicas.len(), one.isr.len()] == [usize::from(count.unsigned_abs()); 2])
    };
    let partitions: Vec<TopicPartition> = topic.all_partitions().collect();
    let ongoing = match declared.replicas.is_none_or(is_settled) {
        true => BTreeMap::new(),
        false => match reassignments::list(&*cluster.any().await?, Some(&partitions)).await {
            Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => BTreeMap::new(),
            ongoing => ongoing?,
        },
    };
    let count = |(key, partition): (&TopicPartition, &PartitionMetadata)| {
        ongoing
            .get(key)
            .map_or(partition.replicas.len(), |moving| moving.replicas.len() - moving.removing_replicas.len())
    };
    Ok(partitions.iter().zip(&topic.partitions).map(count).collect())
}

/// Creates the topic, and returns its ID. With `validate_only`, the broker only validates the request.
pub(crate) async fn create(
    cluster: &Cluster,
    declared: &DeclaredTopic,
    validate_only: bool,
) -> Result<Uuid, ClientError> {
    let config =
        |(name, value): (&String, &String)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) };
    let topic = CreatableTopic {
        name: declared.name.clone(),
        num_partitions: declared.partitions.unwrap_or(BROKER_DEFAULT.into()),
        replication_factor: declared.replicas.unwrap_or(BROKER_DEFAULT),
        configs: declared.config.iter().map(config).collect(),
        ..Default::default()
    };
    topics::create(cluster, topic, validate_only).await.map(|created| created.topic_id)
}

/// Applies the changes. With `validate_only`, the broker only validates them.
pub(crate) async fn change(cluster: &Cluster, name: &str, changes: &[Change], validate_only: bool) -> Outcome {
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
