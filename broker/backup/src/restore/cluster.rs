//! `ottla.restore`: fills a new, empty cluster from a restore point before its brokers serve clients.
//!
//! Every broker runs these steps. The metadata commands are conditional, so each takes effect once.

use std::time::Duration;

use archive::{
    Archive, ArchiveError, Catalog, LATEST, PointKey, RestorePoint, format_time, generation_name, restore_settings,
};
use bucket::ErrorKind;
use client::health::size;
use cluster::new_id;
use config::{BackupConfig, BrokerConfig};
use foundation::clock::wall_ms;
use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use partition::remote::{Activity, RemoteStorage};
use state::cluster::{BackupChange, ClusterRestore, ConfigResource, Image, MetadataVersion, Record, TopicRestore};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::download::download_pending;
use super::plan::{saved_topics, topic_rows};
use super::retention::RetentionGuard;
use crate::error::BackupError;
use crate::peers::active_brokers;
use crate::service::Backup;

/// How many partitions and other records one command imports.
const IMPORT_BATCH_SIZE: usize = 1000;
/// If the settings do not say how many brokers there are, placement waits until none has registered for this long.
const BROKERS_SETTLE_TIME: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// How long a node that has not joined its cluster yet waits for an unavailable bucket.
const STARTUP_PATIENCE: Duration = Duration::from_secs(10);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the ID of the cluster that `ottla.restore` selects, for a node with an empty data directory.
///
/// # Errors
/// A message with the remedy.
pub fn restored_cluster_id<'a>(
    remote: &'a RemoteStorage,
    config: &'a BackupConfig,
) -> BoxFuture<'a, Result<String, String>> {
    Box::pin(async move {
        let find = async || {
            let archive = source(remote);
            let catalog = archive.catalog().await?;
            let selected =
                catalog.select(config.restore_time_ms.unwrap_or(LATEST), config.restore_generation.as_deref());
            // This node may be replacing one of a cluster that was restored long ago, from a point that has expired.
            let key = selected.or_else(|error| catalog.newest().ok_or(error))?;
            archive.point(&key.to_string()).await
        };
        let started = Instant::now();
        loop {
            match find().await {
                Err(ArchiveError::Bucket(error))
                    if error.kind == ErrorKind::Unavailable && started.elapsed() < STARTUP_PATIENCE =>
                {
                    warn!(%error, "cannot read the backup; retrying");
                    sleep(RETRY_BACKOFF).await;
                }
                found => {
                    return found
                        .map(|point| point.cluster_id)
                        .map_err(|error| failure(remote, &unreadable_point(error)));
                }
            }
        }
    })
}

/// The backup to restore from.
fn source(remote: &RemoteStorage) -> Archive {
    remote.archive.source().unwrap_or_else(|| remote.archive.clone())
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
    format!("cannot restore from {}: {error}", source(remote).bucket())
}

/// What the cluster waits for before it serves. A broker that has gone down must not keep all other partitions unavailable.
fn downloads(image: &Image) -> impl Iterator<Item = &TopicRestore> {
    image.topic_restores().map(|(_, restore)| &**restore).filter(|restore| image.is_downloading(restore))
}

fn running_restore(image: &Image) -> Option<&ClusterRestore> {
    image.backup()?.restore.as_ref()
}

fn is_new(image: &Image) -> bool {
    image.backup().is_none() && image.topic_count() == 0
}

fn is_restored(image: &Image) -> bool {
    image.backup().is_some_and(|state| !state.ancestors.is_empty())
}

fn never_started() -> BackupError {
    BackupError::Permanent(
        "the cluster was put to use before the restore could start, probably through a node without ottla.restore; set it \
         on all nodes and start them with empty data directories, or remove it to keep the cluster as it is"
            .to_owned(),
    )
}

/// Refuses a partial point, and names the newest complete one before it.
fn check_complete(catalog: &Catalog, key: &PointKey, point: &RestorePoint) -> Result<(), BackupError> {
    let Some(lacks) = &point.lacks else { return Ok(()) };
    let complete = catalog.points(&key.generation).iter().rfind(|other| *other < key && !other.is_partial);
    let alternative = complete
        .map(|complete| format!("ottla.restore={} for the last complete one, or ", format_time(complete.time_ms)));
    Err(BackupError::Permanent(format!(
        "the restore point of {} lacks the newest records of {lacks}, which were unavailable; set {}\
         ottla.restore.skip.damaged=true to accept that, and that transactions may be incomplete",
        format_time(key.time_ms),
        alternative.unwrap_or_default()
    )))
}

impl Backup {
    /// Restores the cluster if it is new and has `ottla.restore`, or continues a restore. Waits for an unavailable
    /// bucket. `is_pending` says that this node was first started for a restore. `report` is called with what the broker
    /// is waiting for.
    ///
    /// # Errors
    /// If there is no suitable restore point, it is damaged, or another node has prevented the restore.
    pub async fn restore_cluster(&self, is_pending: bool, report: &(dyn Fn(String) + Sync)) -> Result<(), String> {
        let (image, is_requested) = (self.cluster.image(), self.cluster.config().backup.restore_time_ms.is_some());
        if running_restore(&image).is_none() && !(is_requested && is_new(&image)) {
            // A cluster that has its backup in the bucket to restore from is merely getting a new node.
            let has_own_backup = image.backup().is_some() && self.cluster.config().backup.restore_bucket.is_none();
            if is_requested && is_pending && !has_own_backup && !is_restored(&image) {
                return Err(failure(&self.remote, &never_started()));
            }
            if is_requested && !is_restored(&image) {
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
                Err(BackupError::Failed(reason) | BackupError::Unreadable(reason)) => {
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
        if is_new(&self.cluster.image())
            && let Err(error) = self.begin_restore(report).await
        {
            // Another broker may have begun, and even have restore points by now.
            self.cluster.refresh_metadata().await?;
            if is_new(&self.cluster.image()) {
                return Err(error);
            }
        }
        let image = self.cluster.image();
        let Some(restore) = running_restore(&image).cloned() else {
            return if is_restored(&image) { Ok(()) } else { Err(never_started()) };
        };
        report("all brokers to start, so that the restore can place replicas on them".to_owned());
        self.await_brokers().await;
        report("the restore".to_owned());
        self.import_metadata(&restore.point_key).await?;
        let show_progress = async {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                let (topics_left, downloaded) =
                    (downloads(&self.cluster.image()).count(), size(self.downloaded_bytes()));
                info!(topics_left, downloaded, "restoring");
                report(format!("the restore: {downloaded} downloaded, {topics_left} topics left"));
            }
        };
        let download = async {
            download_pending(self).await?;
            // Cannot fail, because the cluster owns the sender.
            let _ = self.cluster.applied_images().wait_for(|image| downloads(image).next().is_none()).await.map(drop);
            Ok(self.cluster.change_backup(BackupChange::CompleteRestore).await?)
        };
        tokio::select! {
            result = download => result,
            never = show_progress => never,
        }
    }

    /// Records the choice of the restore point. From then on, no client can create a topic.
    async fn begin_restore(&self, report: &(dyn Fn(String) + Sync)) -> Result<(), BackupError> {
        let (archive, config) = (source(&self.remote), self.cluster.config().backup.clone());
        let (catalog, time_ms) = (archive.catalog().await?, config.restore_time_ms.unwrap_or(LATEST));
        let key = catalog.select_to_restore(time_ms, config.restore_generation.as_deref())?;
        let point = archive.point(&key.to_string()).await.map_err(unreadable_point)?;
        // Fail while the cluster is still new, so that the operator can choose another point.
        archive.metadata(&point).await.map_err(unreadable_point)?;
        archive.partitions(&point).await.map_err(unreadable_point)?;
        if !config.restore_skips_damage {
            check_complete(&catalog, key, &point)?;
        }
        if self.remote.archive.source().is_some() && self.remote.archive.catalog().await?.newest().is_some() {
            return Err(BackupError::Permanent(format!(
                "{} holds a backup already; remove ottla.restore.bucket to restore that one, or set ottla.bucket to an \
                 unused prefix",
                self.remote.archive.bucket()
            )));
        }
        report("all nodes to start".to_owned());
        self.cluster.require_metadata_version(MetadataVersion::V3, "the cluster is being restored").await?;
        let settings = restore_settings(time_ms, config.restore_generation.as_deref());
        let description = point.generation().successor(&key.generation, key.number, Some(settings));
        let restore = ClusterRestore { point_key: key.to_string(), imported_records: 0 };
        self.start_generation(generation_name(wall_ms(), new_id()?), None, description, Some(restore)).await.map_err(
            |error| match error {
                BackupError::Failed(reason) => BackupError::Failed(format!(
                    "{reason}; name a bucket that is read-only with ottla.restore.bucket instead"
                )),
                error => error,
            },
        )?;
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
        let is_waiting = |image: &Image| running_restore(image).is_some_and(|restore| restore.imported_records == 0);
        loop {
            let brokers = active_brokers(&self.cluster.image());
            if !is_waiting(&self.cluster.image()) || expected.is_some_and(|expected| brokers.len() >= expected) {
                return;
            }
            let changed = images.wait_for(|image| !is_waiting(image) || active_brokers(image) != brokers);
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
        let archive = &source(&self.remote);
        let point = archive.point(point_key).await?;
        let (saved, table) = (archive.metadata(&point).await?, archive.partitions(&point).await?);
        if saved.iter().any(|record| matches!(record, Record::Mirror { .. })) {
            self.cluster.require_metadata_version(MetadataVersion::V4, "the restored cluster has mirrors").await?;
        }
        let (saved_topics, config) = (saved_topics(&saved), self.restored_config(&saved));
        let retention = RetentionGuard { archive, point: &point, config: &config };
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
                let rows = topic_rows(&table, topic.id);
                retention.protect(&mut placed.topic, rows).await?;
                let rows = rows.iter().filter(|row| (row.partition.partition as usize) < topic.partitions.len());
                // A partition that was leaving tiered storage is downloaded whole.
                if config.topic_config(Some(&placed.topic.configs.clone().into())).local_retention.is_some() {
                    placed.source.tiered =
                        rows.filter_map(|row| Some((row.partition.partition, row.tiered_part()?))).collect_map();
                }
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

    /// This broker's configuration once the cluster-wide settings among `saved` are imported.
    fn restored_config(&self, saved: &[Record]) -> BrokerConfig {
        let mut image = Image::default();
        let is_cluster_wide =
            |record: &&Record| matches!(record, Record::Configs { resource: ConfigResource::DefaultBroker, .. });
        // Only a topic record can be invalid.
        saved.iter().filter(is_cluster_wide).for_each(|record| drop(image.add_record(record.clone())));
        let resolved = self.cluster.config_source().resolve(&image, self.cluster.node_id());
        resolved.unwrap_or_else(|_| BrokerConfig::clone(&self.cluster.config()))
    }

    fn downloaded_bytes(&self) -> u64 {
        self.own_status().downloaded_bytes
    }
}
