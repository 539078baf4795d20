//! Establishes the generation in which the cluster writes, so that no two clusters ever delete in the same one.

use std::sync::Arc;

use archive::{
    Catalog, Generation, History, Origin, continued_generation_name, format_time, generation_name, is_continuation,
};
use cluster::{Cluster, new_id};
use foundation::clock::wall_ms;
use futures_util::future::BoxFuture;
use protocol::Uuid;
use state::cluster::{ApiError, BackupChange, ClusterBackup, ClusterRestore, MetadataVersion};
use tracing::{error, info, warn};

use super::error::BackupError;
use super::service::Backup;
use super::tiered_topics::topic_in_tiered_storage;

impl Backup {
    /// Makes sure that the cluster has a generation in this bucket. Unless `is_confirmed`, also lists the bucket to look
    /// for another writer.
    pub(super) async fn ensure_generation(&self, is_confirmed: bool) -> Result<(), BackupError> {
        let (archive, image) = (&self.remote.archive, self.cluster.image());
        if image.metadata_version() < MetadataVersion::V3 {
            let remedy = "`ottla doctor` shows the command for that";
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
            return Ok(());
        }
        let catalog = archive.catalog().await?;
        if !is_described {
            if catalog.points(name).is_empty() {
                return self.start_in_new_bucket(&catalog, Some(current)).await;
            }
            archive.put_generation(name, &self.description(&catalog, current)).await?;
        }
        self.fork_if_shared(&catalog).await.map(drop)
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
        self.uploader.bucket_check.generation().await?;
        warn!(
            generation = current.generation,
            "the backup has restore points that this cluster did not write: its data directories were rolled back or \
             copied; continuing in a new generation; delete the old one with `ottla backup delete` when it is not needed"
        );
        let successor =
            self.description(catalog, current).successor(&current.generation, current.last_point_number, None);
        self.start_generation(generation_name(wall_ms(), new_id()?), Some(current.generation.clone()), successor, None)
            .await
            .map(Some)
    }

    /// Starts a generation in a bucket that lacks `previous`. It keeps the ancestors, so that a cluster that was started
    /// with a wrong prefix recognizes its backup afterwards.
    async fn start_in_new_bucket(
        &self,
        catalog: &Catalog,
        previous: Option<&ClusterBackup>,
    ) -> Result<(), BackupError> {
        let (archive, bucket) = (&self.remote.archive, self.remote.archive.bucket());
        let lineage = previous.into_iter().flat_map(|previous| previous.ancestors.iter().chain([&previous.generation]));
        let ancestors: Vec<String> = lineage.cloned().collect();
        let is_own = catalog.generations.iter().any(|(name, points)| !points.is_empty() && ancestors.contains(name));
        if let Some(topic) = topic_in_tiered_storage(&self.cluster)
            && !self.can_read_tiered_storage().await?
        {
            return Err(BackupError::Failed(format!(
                "{bucket} lacks this cluster's objects, which the tiered topic {topic} needs; correct ottla.bucket or copy \
                 the objects there; if they are lost, run `ottla config set --topic {topic} \
                 remote.storage.enable=false remote.log.delete.on.disable=true`"
            )));
        } else if let Some(newest) = catalog.newest().filter(|_| !is_own) {
            return Err(BackupError::Failed(format!(
                "{bucket} holds the backup of another cluster (generation {}, last written at {}), so this cluster is not \
                 backed up; set ottla.bucket to an unused prefix, or restore that backup with ottla.restore=latest on \
                 empty data directories",
                newest.generation,
                format_time(newest.time_ms)
            )));
        }
        self.uploader.bucket_check.refuse_outdated_directory().await?;
        let name = match previous {
            Some(previous) => continued_generation_name(wall_ms(), &previous.generation, previous.last_point_number),
            None => generation_name(wall_ms(), new_id()?),
        };
        let mut origin = Origin::default();
        let newest = |pair: &'_ [String]| Some((catalog.points(&pair[0]).last()?.clone(), pair[1].clone()));
        if let Some((newest, successor)) = ancestors.windows(2).rev().find_map(newest) {
            // This also checks the encryption key.
            let earlier = archive.point(&newest.to_string()).await?.generation();
            if is_continuation(&successor, &newest) {
                origin = earlier.successor(&newest.generation, newest.number, None).origin.unwrap_or_default();
            }
        }
        // An unmounted volume or a mistyped prefix looks the same as a move, so only the operator can tell.
        if !is_own && previous.is_some_and(|previous| previous.newest_point.is_some()) {
            archive.mark_history(&name, History::Lost).await?;
        }
        let previous = previous.map(|previous| previous.generation.clone());
        let description = Generation { ancestors, origin: Some(origin), ..Default::default() };
        self.start_generation(name, previous.clone(), description, None).await?;
        if let Some(previous) = previous {
            warn!(
                %bucket, previous,
                "the bucket lacks the earlier restore points; starting a new backup; if ottla.bucket has not changed, \
                 find out what deleted the objects"
            );
        }
        Ok(())
    }

    /// Whether the manifests of all tiered partitions exist, as they do for a restored cluster that has written nothing.
    async fn can_read_tiered_storage(&self) -> Result<bool, BackupError> {
        let image = self.cluster.image();
        let tiered = image.partition_backups().filter(|(_, backup)| backup.is_tiered);
        for block in tiered.filter_map(|(_, backup)| backup.manifest.clone()).collect::<Vec<_>>() {
            match self.remote.archive.download_manifest(&block).await {
                Err(error) if error.is_damage() => return Ok(false),
                manifest => drop(manifest?),
            }
        }
        Ok(true)
    }

    /// Describes a generation in the bucket, and makes it the successor of `previous`.
    pub(super) async fn start_generation(
        &self,
        generation: String,
        previous: Option<String>,
        description: Generation,
        restore: Option<ClusterRestore>,
    ) -> Result<String, BackupError> {
        let archive = &self.remote.archive;
        let description = Generation { cluster_id: self.cluster.quorum().cluster_id().to_owned(), ..description };
        if self.is_writable() {
            archive.put_generation(&generation, &description).await?;
        }
        let backup = ClusterBackup {
            generation: generation.clone(),
            ancestors: description.ancestors,
            restore,
            ..Default::default()
        };
        if let Err(error) = self.cluster.change_backup(BackupChange::StartGeneration { previous, backup }).await {
            // After any other error, the command may still take effect.
            if error.error == protocol::ErrorCode::INVALID_UPDATE_VERSION && self.is_writable() {
                archive.remove_unused_generation(&generation).await?;
            }
            return Err(error.into());
        }
        if self.is_writable() {
            info!(bucket = %archive.bucket(), generation, "backup generation started");
        }
        Ok(generation)
    }

    fn description(&self, catalog: &Catalog, backup: &ClusterBackup) -> Generation {
        let origin = catalog.descriptions.get(&backup.generation).and_then(|description| description.origin.clone());
        Generation {
            cluster_id: self.cluster.quorum().cluster_id().to_owned(),
            ancestors: backup.ancestors.clone(),
            origin,
        }
    }
}

/// Handles the removal of `ottla.bucket`. Compaction then no longer waits for tombstones to be uploaded, so the backup
/// of compacted topics could not be continued later.
pub fn prepare_to_run_without_bucket(cluster: &Arc<Cluster>) -> BoxFuture<'_, Result<(), ApiError>> {
    Box::pin(async move {
        if let Some(topic) = topic_in_tiered_storage(cluster).filter(|_| cluster.partitions().remote().is_none()) {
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
    })
}
