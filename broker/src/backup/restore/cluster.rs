//! `ottla.restore`: fills a new, empty cluster from a restore point before its brokers serve clients.
//!
//! Every broker runs these steps. The metadata commands are conditional, so each takes effect once.

use std::time::Duration;

use archive::{ArchiveError, LATEST, format_time};
use client::health::size;
use state::cluster::{BackupChange, ClusterBackup, ClusterRestore, Image, MetadataVersion, Record};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::download::download_pending;
use super::plan::{saved_topics, topic_rows};
use crate::backup::error::BackupError;
use crate::backup::service::{Backup, active_brokers};
use crate::config::BackupConfig;
use crate::remote::{Activity, RemoteStorage};

/// How many partitions and other records one command imports.
const IMPORT_BATCH_SIZE: usize = 1000;
/// If the settings do not say how many brokers there are, placement waits until none has registered for this long.
const BROKERS_SETTLE_TIME: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the ID of the cluster that `ottla.restore` selects, for a node with an empty data directory.
///
/// # Errors
/// A message with the remedy.
pub(crate) async fn restored_cluster_id(remote: &RemoteStorage, config: &BackupConfig) -> Result<String, String> {
    let find = async {
        let catalog = remote.archive.catalog().await?;
        let selected = catalog.select(config.restore_time_ms.unwrap_or(LATEST), config.restore_generation.as_deref());
        // This node may be replacing one of a cluster that was restored long ago, from a point that has expired.
        let key = selected.or_else(|error| catalog.newest().ok_or(error))?;
        remote.archive.point(&key.to_string()).await
    };
    find.await.map(|point| point.cluster_id).map_err(|error| failure(remote, &unreadable_point(error)))
}

/// Adds the remedy if a restore point is damaged. Falling back to an earlier one would lose records unasked.
fn unreadable_point(error: ArchiveError) -> BackupError {
    if !error.is_damage() {
        return error.into();
    }
    BackupError::Permanent(format!(
        "{error}; put the object back, or set ottla.restore to an earlier time from `ottla backup list --points`"
    ))
}

fn failure(remote: &RemoteStorage, error: &BackupError) -> String {
    format!("cannot restore from {}: {error}", remote.archive.bucket())
}

fn running_restore(image: &Image) -> Option<&ClusterRestore> {
    image.backup()?.restore.as_ref()
}

fn is_new(image: &Image) -> bool {
    image.backup().is_none() && image.topic_count() == 0
}

impl Backup {
    /// Restores the cluster if it is new and has `ottla.restore`, or continues a restore. Waits for an unavailable
    /// bucket. `report` is called with what the broker is waiting for.
    ///
    /// # Errors
    /// If there is no suitable restore point, or it is damaged.
    pub(crate) async fn restore_cluster(&self, report: &(dyn Fn(String) + Sync)) -> Result<(), String> {
        let (image, is_requested) = (self.cluster.image(), self.cluster.config().backup.restore_time_ms.is_some());
        if running_restore(&image).is_none() && !(is_requested && is_new(&image)) {
            if is_requested && image.backup().is_none_or(|state| state.ancestors.is_empty()) {
                warn!(
                    "ottla.restore is ignored: the cluster is not new; to restore it, start all nodes with empty data directories"
                );
            } else if is_requested {
                info!("ottla.restore is ignored: the cluster has already been restored");
            }
            return Ok(());
        }
        let started = Instant::now();
        loop {
            match self.try_restore(report).await {
                Ok(()) => break,
                Err(error @ BackupError::Permanent(_)) => return Err(failure(&self.remote, &error)),
                Err(BackupError::Interrupted(reason)) => debug!(reason, "restore interrupted; retrying"),
                Err(BackupError::Failed(reason)) => {
                    report(format!("the restore, which is being retried: {reason}"));
                    self.remote.problems.report(Activity::Restore, "", reason);
                }
            }
            let _ = timeout(RETRY_BACKOFF, self.cluster.applied_images().changed()).await;
        }
        self.remote.problems.clear(Activity::Restore, "");
        let (topics, downloaded_bytes) = (self.cluster.image().topic_count(), self.downloaded_bytes());
        info!(topics, downloaded_bytes, ms = started.elapsed().as_millis() as u64, "restore completed");
        Ok(())
    }

    async fn try_restore(&self, report: &(dyn Fn(String) + Sync)) -> Result<(), BackupError> {
        if is_new(&self.cluster.image()) {
            self.begin_restore(report).await?;
        }
        let Some(restore) = running_restore(&self.cluster.image()).cloned() else { return Ok(()) };
        report("the restore".to_owned());
        self.import_metadata(&restore.point_key).await?;
        let show_progress = async {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                let (topics_left, downloaded) =
                    (self.cluster.image().restoring_topics().count(), size(self.downloaded_bytes()));
                info!(topics_left, downloaded, "restoring");
                report(format!("the restore: {downloaded} downloaded, {topics_left} topics left"));
            }
        };
        let download = async {
            download_pending(self).await?;
            // Cannot fail, because the cluster owns the sender.
            let _ = self
                .cluster
                .applied_images()
                .wait_for(|image| image.restoring_topics().next().is_none())
                .await
                .map(drop);
            Ok(self.cluster.change_backup(BackupChange::CompleteRestore).await?)
        };
        tokio::select! {
            result = download => result,
            never = show_progress => never,
        }
    }

    async fn begin_restore(&self, report: &(dyn Fn(String) + Sync)) -> Result<(), BackupError> {
        let (archive, config) = (&self.remote.archive, self.cluster.config().backup.clone());
        let catalog = archive.catalog().await?;
        let key = catalog.select(config.restore_time_ms.unwrap_or(LATEST), config.restore_generation.as_deref())?;
        let point = archive.point(&key.to_string()).await.map_err(unreadable_point)?;
        // Fail while the cluster is still new, so that the operator can choose another point.
        archive.metadata(&point).await.map_err(unreadable_point)?;
        archive.partitions(&point).await.map_err(unreadable_point)?;
        report("all brokers to start, so that the restore can place replicas on them".to_owned());
        self.await_brokers().await;
        if !is_new(&self.cluster.image()) {
            return Ok(());
        }
        self.cluster.require_metadata_version(MetadataVersion::V3, "the cluster is being restored").await?;
        let ancestors = point.ancestors.iter().chain([&key.generation]).cloned().collect();
        let restore = Some(ClusterRestore { point_key: key.to_string(), imported_records: 0 });
        self.start_generation(None, ClusterBackup { ancestors, restore, ..Default::default() }).await?;
        info!(
            time = format_time(key.time_ms),
            generation = key.generation,
            size = size(point.size_bytes),
            "restore started"
        );
        Ok(())
    }

    async fn await_brokers(&self) {
        let (expected, mut images) = (self.cluster.config_source().expected_brokers(), self.cluster.applied_images());
        loop {
            let brokers = active_brokers(&self.cluster.image());
            if !is_new(&self.cluster.image()) || expected.is_some_and(|expected| brokers.len() >= expected) {
                return;
            }
            let changed = images.wait_for(|image| !is_new(image) || active_brokers(image) != brokers);
            if timeout(BROKERS_SETTLE_TIME, changed).await.is_err() {
                let Some(expected) = expected else { return };
                warn!(
                    running = brokers.len(),
                    expected, "the restore is waiting for all listed nodes; start the others"
                );
            }
        }
    }

    async fn import_metadata(&self, point_key: &str) -> Result<(), BackupError> {
        let archive = &self.remote.archive;
        let point = archive.point(point_key).await?;
        let (saved, table) = (archive.metadata(&point).await?, archive.partitions(&point).await?);
        let saved_topics = saved_topics(&saved);
        loop {
            let image = self.cluster.image();
            let first_record = running_restore(&image).map_or(saved.len(), |restore| restore.imported_records);
            let (mut records, mut topics, mut end_record, mut partitions) = (Vec::new(), Vec::new(), first_record, 0);
            while let Some(record) = saved.get(end_record).filter(|_| records.len() + partitions < IMPORT_BATCH_SIZE) {
                end_record += 1;
                let Record::Topic { name, .. } = record else {
                    records.push(record.clone());
                    continue;
                };
                let Some(topic) = saved_topics.get(name.as_str()) else {
                    warn!(
                        topic = name,
                        "topic not restored: `ottla backup restore-topic` had not finished creating it"
                    );
                    continue;
                };
                let mut placed = topic.place(&image, point_key, (image.partition_count() + partitions) as u64)?;
                let rows = topic_rows(&table, topic.id)
                    .iter()
                    .filter(|row| (row.partition.partition as usize) < topic.partitions.len());
                placed.source.tiered =
                    rows.filter_map(|row| Some((row.partition.partition, row.tiered_part()?))).collect();
                partitions += topic.partitions.len();
                topics.push(placed);
            }
            if end_record == first_record {
                return Ok(());
            }
            match self.cluster.change_backup(BackupChange::Import { first_record, end_record, records, topics }).await {
                // Another broker has imported these records.
                Err(error) if error.error == protocol::ErrorCode::INVALID_UPDATE_VERSION => {}
                imported => imported.map_err(|error| BackupError::Failed(error.message))?,
            }
        }
    }

    fn downloaded_bytes(&self) -> u64 {
        self.remote.archive.bucket().request_counts().downloaded_bytes
    }
}
