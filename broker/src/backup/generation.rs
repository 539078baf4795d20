//! Establishes the generation in which the cluster writes, so that no two clusters ever delete in the same one.

use std::sync::Arc;

use archive::{Catalog, Generation, format_time, generation_name};
use protocol::Uuid;
use state::cluster::{ApiError, BackupChange, ClusterBackup, MetadataVersion};
use tracing::{error, info, warn};

use super::error::BackupError;
use super::service::Backup;
use crate::clock::wall_ms;
use crate::cluster::{Cluster, new_id};

impl Backup {
    /// Makes sure that the cluster has a generation in this bucket, and returns its name. Unless `is_confirmed`, also
    /// lists the bucket to look for another writer.
    pub(super) async fn ensure_generation(&self, is_confirmed: bool) -> Result<String, BackupError> {
        let (archive, image) = (&self.remote.archive, self.cluster.image());
        if image.metadata_version() < MetadataVersion::V3 {
            let remedy = "run `kafka-features upgrade --feature ottla.metadata.version=3`";
            return Err(BackupError::Failed(format!("backups start once the last upgrade is finalized; {remedy}")));
        }
        let Some(current) = image.backup() else {
            return self.start_in_new_bucket(&archive.catalog().await?, None).await;
        };
        let name = &current.generation;
        let is_described = match archive.generation(name).await {
            Err(error) if !error.is_damage() => return Err(error.into()),
            description => description.is_ok(),
        };
        if is_described && is_confirmed {
            return Ok(name.clone());
        }
        let catalog = archive.catalog().await?;
        if !is_described {
            if catalog.points(name).is_empty() {
                return self.start_in_new_bucket(&catalog, Some(name.clone())).await;
            }
            archive.put_generation(name, &self.description(current)).await?;
        }
        Ok(self.fork_if_shared(&catalog).await?.unwrap_or_else(|| name.clone()))
    }

    /// Leaves the current generation if it has restore points that this cluster did not write. Returns the new one.
    pub(super) async fn fork_if_shared(&self, catalog: &Catalog) -> Result<Option<String>, BackupError> {
        let is_shared =
            |backup: &&ClusterBackup| catalog.has_other_writer(&backup.generation, backup.last_point_number);
        if self.cluster.image().backup().filter(is_shared).is_none() {
            return Ok(None);
        }
        // This broker's metadata may merely be behind.
        self.cluster.refresh_metadata().await?;
        let image = self.cluster.image();
        let Some(current) = image.backup().filter(is_shared) else { return Ok(None) };
        warn!(
            generation = current.generation,
            "the backup has restore points that this cluster did not write: its data directories were rolled back or \
             copied; continuing in a new generation; delete the old one with `ottla backup delete` when it is not needed"
        );
        let ancestors = current.ancestors.iter().chain([&current.generation]).cloned().collect();
        let backup = ClusterBackup { ancestors, ..Default::default() };
        self.start_generation(Some(current.generation.clone()), backup).await.map(Some)
    }

    async fn start_in_new_bucket(&self, catalog: &Catalog, previous: Option<String>) -> Result<String, BackupError> {
        let bucket = self.remote.archive.bucket();
        if let Some(topic) = topic_in_tiered_storage(&self.cluster) {
            return Err(BackupError::Failed(format!(
                "{bucket} lacks this cluster's objects, which the tiered topic {topic} needs; correct ottla.bucket or copy \
                 the objects there; if they are lost, disable remote.storage.enable on the topic"
            )));
        } else if let Some(newest) = catalog.newest() {
            return Err(BackupError::Failed(format!(
                "{bucket} holds the backup of another cluster (generation {}, last written at {}), so this cluster is not \
                 backed up; set ottla.bucket to an unused prefix, or restore that backup with ottla.restore=latest on \
                 empty data directories",
                newest.generation,
                format_time(newest.time_ms)
            )));
        }
        let generation = self.start_generation(previous.clone(), ClusterBackup::default()).await?;
        if let Some(previous) = previous {
            warn!(
                %bucket, previous,
                "the bucket lacks the earlier restore points; starting a new backup; if ottla.bucket has not changed, \
                 find out what deleted the objects"
            );
        }
        Ok(generation)
    }

    /// Names `backup`, describes it in the bucket, and makes it the successor of `previous`.
    pub(super) async fn start_generation(
        &self,
        previous: Option<String>,
        backup: ClusterBackup,
    ) -> Result<String, BackupError> {
        let (archive, generation) = (&self.remote.archive, generation_name(wall_ms(), new_id()?));
        archive.put_generation(&generation, &self.description(&backup)).await?;
        let backup = ClusterBackup { generation: generation.clone(), ..backup };
        if let Err(error) = self.cluster.change_backup(BackupChange::StartGeneration { previous, backup }).await {
            // After any other error, the command may still take effect.
            if error.error == protocol::ErrorCode::INVALID_UPDATE_VERSION {
                archive.remove_unused_generation(&generation).await?;
            }
            return Err(error.into());
        }
        info!(bucket = %archive.bucket(), generation, "backup generation started");
        Ok(generation)
    }

    fn description(&self, backup: &ClusterBackup) -> Generation {
        Generation { cluster_id: self.cluster.quorum().cluster_id().to_owned(), ancestors: backup.ancestors.clone() }
    }

    /// Has the logs of all topics that are not tiered uploaded again.
    ///
    /// # Errors
    /// If the metadata quorum is unavailable.
    pub(crate) async fn upload_again(&self) -> Result<(), ApiError> {
        let image = self.cluster.image();
        if image.backup().is_none() {
            return Ok(());
        }
        self.cluster.change_backup(BackupChange::Invalidate(image.topics().map(|topic| topic.id).collect())).await
    }
}

/// Returns a topic that has records in tiered storage.
pub(super) fn topic_in_tiered_storage(cluster: &Cluster) -> Option<Arc<str>> {
    let image = cluster.image();
    let tiered = image.partition_backups().filter(|(_, backup)| backup.is_tiered && backup.manifest.is_some());
    let mut names = tiered.filter_map(|(id, _)| image.topic_by_id(id.topic_id)).map(|topic| &topic.name);
    names.find(|name| cluster.partitions().topic_config(name).local_retention.is_some()).cloned()
}

/// Handles the removal of `ottla.bucket`. Compaction then no longer waits for tombstones to be uploaded, so the backup
/// of compacted topics could not be continued later.
pub(crate) async fn prepare_to_run_without_bucket(cluster: &Arc<Cluster>) -> Result<(), ApiError> {
    if let Some(topic) = topic_in_tiered_storage(cluster) {
        error!(%topic, "a topic has records in tiered storage, but ottla.bucket is not set; set it and restart the broker");
    }
    let image = cluster.image();
    let uploaded = image.partition_backups().filter(|(_, backup)| backup.manifest.is_some());
    let mut topic_ids: Vec<Uuid> = uploaded.map(|(id, _)| id.topic_id).collect();
    topic_ids.dedup();
    topic_ids.retain(|id| {
        image.topic_by_id(*id).is_some_and(|topic| cluster.partitions().topic_config(&topic.name).compact)
    });
    if topic_ids.is_empty() { Ok(()) } else { cluster.change_backup(BackupChange::Invalidate(topic_ids)).await }
}
