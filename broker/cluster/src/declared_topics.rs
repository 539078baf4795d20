//! Creates and updates the topics declared in `ottla.topics.file` before the broker serves clients.
//!
//! An error in the file is logged but does not fail readiness, because that would take all other topics out of service
//! too.

use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;

use config_files::{Change, DeclaredTopic, ExistingTopic, ParsedTopic, Plan};
use foundation::error::not_committed;
use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use replica_planner::change_replication_factor;
use state::cluster::{
    ApiError, Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, MetadataVersion, PartitionId,
    PartitionState, Reassignment,
};
use tracing::{error, info, warn};

use super::topic_admin::layout;
use super::{Cluster, replica_layout};

/// The maximum total size of the topics files, equal to the size limit of a Kubernetes ConfigMap.
const FILES_MAX_BYTES: u64 = 1 << 20;
/// The partition count or replication factor that selects the broker's default (KIP-464).
const USE_BROKER_DEFAULT: i16 = -1;

impl Cluster {
    /// Applies `ottla.topics.file`, if set. Logs each topic that fails and continues with the rest.
    pub fn apply_declared_topics(self: &Arc<Self>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(path) = self.config_source().get("ottla.topics.file").map(|path| path.value.clone()) else {
                return;
            };
            let parsed = match read_declarations(path.clone()).await {
                Ok(parsed) => parsed,
                Err(problem) => {
                    error!("failed to read ottla.topics.file; no topics were created: {problem}");
                    return;
                }
            };
            let (mut unchanged, mut failed) = (0, 0);
            for parsed in parsed {
                match parsed {
                    ParsedTopic::Topic(topic) => match apply_topic_idempotently(self, &topic).await {
                        Ok(changed) => unchanged += usize::from(!changed),
                        Err(problem) => {
                            failed += 1;
                            error!(topic = topic.name, "{}: {problem}", topic.location);
                        }
                    },
                    ParsedTopic::Invalid { description, location, reason } => {
                        failed += 1;
                        error!("{location}: {description}: {reason}");
                    }
                    ParsedTopic::Skipped { description, location } => info!("{location}: skipped: {description}"),
                }
            }
            match failed {
                0 => info!(path, unchanged, failed, "applied ottla.topics.file"),
                _ => info!(path, unchanged, failed, "applied ottla.topics.file with errors"),
            }
        })
    }
}

async fn read_declarations(path: String) -> Result<Vec<ParsedTopic>, String> {
    let read_files =
        move || config_files::read_path(Path::new(&path), FILES_MAX_BYTES).map(|sources| config_files::read(&sources));
    match tokio::task::spawn_blocking(read_files).await {
        Ok(parsed) => parsed.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    }
}

/// Like [`apply_topic`], but succeeds if another node applied the same declaration concurrently.
async fn apply_topic_idempotently(cluster: &Arc<Cluster>, topic: &DeclaredTopic) -> Result<bool, String> {
    let result = apply_topic(cluster, topic).await;
    let is_applied = || matches!(config_files::plan(topic, existing_topic(cluster, topic).as_ref()), Plan::Unchanged);
    if result.is_err() && is_applied() { Ok(false) } else { result }
}

/// Creates or updates one topic to match its declaration. Returns whether anything changed.
async fn apply_topic(cluster: &Arc<Cluster>, topic: &DeclaredTopic) -> Result<bool, String> {
    let existing = existing_topic(cluster, topic);
    for kept in existing.iter().flat_map(|existing| config_files::kept_settings(topic, existing)) {
        warn!(topic = topic.name, "{}: {kept}", topic.location);
    }
    match config_files::plan(topic, existing.as_ref()) {
        Plan::Unchanged => Ok(false),
        Plan::Reject(reason) => Err(reason),
        Plan::Create => {
            let (partitions, replicas) =
                (topic.partitions.unwrap_or(USE_BROKER_DEFAULT.into()), topic.replicas.unwrap_or(USE_BROKER_DEFAULT));
            let created = cluster.create_topic(&topic.name, &layout(partitions, replicas), topic.config.clone()).await;
            created.map(|()| true).map_err(format_error)
        }
        Plan::Change(changes) => {
            let descriptions: Vec<String> = changes.iter().map(ToString::to_string).collect();
            apply_changes(cluster, &topic.name, &changes).await.map_err(format_error)?;
            info!(topic = topic.name, "{}: changed: {}", topic.location, descriptions.join(", "));
            Ok(true)
        }
    }
}

fn existing_topic(cluster: &Arc<Cluster>, declared: &DeclaredTopic) -> Option<ExistingTopic> {
    let (image, name) = (cluster.image(), declared.name.as_str());
    let topic = image.topic(name)?;
    let replicas =
        config_files::reported_factor(declared, topic.partitions.iter().map(PartitionState::replication_factor));
    let config = image.topic_configs(name).map(|configs| (**configs).clone()).unwrap_or_default();
    Some(ExistingTopic {
        partitions: topic.partition_count(),
        replicas,
        config: config.into_iter().map(|(name, value)| (name, Some(value))).collect_map(),
    })
}

async fn apply_changes(cluster: &Arc<Cluster>, name: &str, changes: &[Change]) -> Result<(), ApiError> {
    let operation =
        |new_value: &Option<String>| new_value.clone().map_or(ConfigOperation::Delete, ConfigOperation::Set);
    let settings = changes.iter().filter(|change| change.is_setting());
    let operations: std::collections::BTreeMap<_, _> =
        settings.map(|change| (change.name.clone(), operation(&change.to))).collect_map();
    let alteration = (!operations.is_empty()).then(|| ConfigAlteration {
        resource: ConfigResource::Topic(name.to_owned()),
        change: ConfigChange::Update(operations),
    });
    // Validate the configs first, so that a rejected config leaves the topic entirely unchanged.
    if let Some(alteration) = &alteration {
        cluster.alter_configs(alteration.clone(), true).await?;
    }
    let factor = changes.iter().find_map(Change::replication_factor);
    if let Some(factor) = factor {
        added_replicas(cluster, name, factor)?;
        cluster.require_metadata_version(MetadataVersion::V2, "the topics file adds replicas").await?;
    }
    let count =
        changes.iter().find(|change| change.name == config_files::PARTITIONS).and_then(|change| change.to.as_ref());
    if let Some(count) = count {
        let not_a_number = || ApiError::new(ErrorCode::INVALID_PARTITIONS, format!("{count} is not a valid number"));
        cluster.create_partitions(name, count.parse().map_err(|_| not_a_number())?, None, false).await?;
    }
    if let Some(factor) = factor {
        // Plan again, to include the new partitions.
        let result = cluster.propose(Command::AddReplicas(added_replicas(cluster, name, factor)?)).await;
        result.map_err(not_committed)?.into_items().into_iter().collect::<Result<(), _>>()?;
    }
    match alteration {
        Some(alteration) => cluster.alter_configs(alteration, false).await,
        None => Ok(()),
    }
}

/// Plans the reassignments that raise a topic's replication factor. A lower factor is rejected, because a file that
/// was written for a smaller cluster must not remove replicas at the next restart.
fn added_replicas(cluster: &Cluster, name: &str, factor: NonZeroUsize) -> Result<Vec<Reassignment>, ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message);
    let image = cluster.image();
    let topic = image.topic(name).ok_or_else(|| invalid("the topic was deleted".to_owned()))?;
    if topic.partitions.iter().any(|partition| partition.replication_factor() > factor.get()) {
        return Err(invalid(format!(
            "the topic has more than the declared {factor} replicas, and a broker never removes replicas at startup; \
             change the file, or run `ottla topic alter {name} --replication-factor {factor}`"
        )));
    }
    let layout = replica_layout(&image);
    let moves = change_replication_factor(&layout, name, factor).map_err(|error| invalid(error.to_string()))?;
    let reassignments = moves.into_iter().map(|planned| Reassignment {
        partition: PartitionId { topic_id: topic.id, partition: planned.partition.index },
        replicas: Some(planned.replicas),
    });
    Ok(reassignments.collect())
}

fn format_error(error: ApiError) -> String {
    format!("{} ({})", error.message, error.error)
}
