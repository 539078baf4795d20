//! Downloads this broker's replicas of the topics that are being restored.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use archive::{Archive, BlockStream, Coverage, PartitionPoint};
use cluster::Cluster;
use foundation::disk_pool::{self, WriterClass};
use futures_util::{StreamExt, stream};
use ordered::OrderBy;
use partition::Partition;
use partition::remote::Activity;
use protocol::Uuid;
use protocol::records::is_mirrored_epoch;
use replication::send_reports;
use state::cluster::{BackupChange, Loss, PartitionId, ReplicaFinding, ReplicaReport};
use tokio::time::sleep;
use tracing::{debug, error, warn};

use super::plan::topic_rows;
use crate::error::BackupError;
use crate::service::Backup;

const CONCURRENT_PARTITIONS: usize = 4;
const RETRY_BACKOFF: Duration = Duration::from_secs(3);

/// Downloads the topics that are restored while the broker is serving.
pub(crate) async fn run_downloads(backup: Arc<Backup>) {
    let (mut images, node_id) = (backup.cluster.applied_images(), backup.cluster.node_id());
    loop {
        match download_pending(&backup).await {
            Ok(()) => {
                backup.remote.problems.clear(Activity::Restore, "");
                // Cannot fail, because the cluster owns the sender.
                let _ = images
                    .wait_for(|image| image.topic_restores().any(|(id, _)| image.is_restoring(*id, node_id)))
                    .await
                    .map(drop);
                continue;
            }
            Err(BackupError::Interrupted(reason)) => debug!(reason, "restore interrupted; retrying"),
            Err(error) => backup.remote.problems.report(Activity::Restore, "", error.to_string()),
        }
        sleep(RETRY_BACKOFF).await;
    }
}

/// Downloads every pending topic. A topic with damaged objects never holds up the others. Any other failure ends the attempt
/// during a cluster restore, and skips only that topic otherwise.
pub(super) async fn download_pending(backup: &Backup) -> Result<(), BackupError> {
    let (image, broker_id) = (Arc::clone(&backup.cluster.applied_images().borrow()), backup.cluster.node_id());
    let is_cluster_restore = image.backup().is_some_and(|state| state.restore.is_some());
    let archive = backup.remote.archive.source().filter(|_| is_cluster_restore);
    let window_bytes = backup.cluster.config().limits.bucket_transfer_bytes() / 2;
    let archive = &archive.as_ref().unwrap_or(&backup.remote.archive).reading_ahead(window_bytes);
    let (mut by_point, mut outcome) = (BTreeMap::<&str, Vec<(Uuid, Uuid)>>::new(), Ok(()));
    for (topic_id, restore) in image.topic_restores().filter(|(id, _)| image.is_restoring(**id, broker_id)) {
        by_point.entry(&restore.point_key).or_default().push((*topic_id, restore.source_id));
    }
    for (point_key, mut topics) in by_point {
        topics.order_by_key(|(_, source_id)| *source_id);
        let source = async {
            let point = archive.point(point_key).await?;
            Ok::<_, BackupError>((archive.partitions(&point).await?, point.times.completed_ms))
        };
        let source = source.await;
        for (topic_id, source_id) in topics {
            let downloaded = match &source {
                Ok((table, time_ms)) => {
                    download_topic(backup, archive, topic_id, topic_rows(table, source_id), *time_ms).await
                }
                Err(error) => Err(error.clone()),
            };
            match downloaded {
                Err(error @ BackupError::Permanent(_)) if !prepare_to_replicate(&backup.cluster, topic_id).await => {
                    outcome = Err(error)
                }
                Ok(()) | Err(BackupError::Permanent(_)) => {
                    backup.cluster.change_backup(BackupChange::ReplicasRestored { topic_id, broker_id }).await?;
                }
                // If the bucket is down, each of a cluster's many topics would have to time out before that is reported.
                Err(error) if is_cluster_restore => return Err(error),
                Err(error) => outcome = Err(error),
            }
        }
    }
    outcome
}

/// Returns whether the broker can fetch the topic from its leaders instead, for example after it was down until the restore
/// point expired. Its incomplete replicas must not be electable then, so it reports those that are.
async fn prepare_to_replicate(cluster: &Arc<Cluster>, topic_id: Uuid) -> bool {
    let (image, broker_id, mut reports) = (cluster.image(), cluster.node_id(), Vec::new());
    let partitions = image.topic_by_id(topic_id).map_or(&[][..], |topic| &topic.partitions);
    for (partition, state) in (0..).zip(partitions).filter(|(_, state)| state.replicas.contains(&broker_id)) {
        if !image.is_active(state.leader) || image.is_restoring(topic_id, state.leader) {
            return false;
        } else if state.complete_replicas().contains(&broker_id) {
            let finding = ReplicaFinding::Loss(Loss::Partial);
            reports.push(ReplicaReport { partition: PartitionId { topic_id, partition }, finding });
        }
    }
    send_reports(cluster, &reports).await.len() == reports.len()
}

async fn download_topic(
    backup: &Backup,
    archive: &Archive,
    topic_id: Uuid,
    rows: &[PartitionPoint],
    time_ms: i64,
) -> Result<(), BackupError> {
    let (cluster, mut replicas) = (&backup.cluster, Vec::new());
    let Some(topic) = cluster.image().topic_by_id(topic_id).cloned() else { return Ok(()) };
    if rows.iter().any(|row| row.coverage == Coverage::Excluded) {
        warn!(topic = %topic.name, "the topic is restored without its records: it has ottla.backup.exclude");
    }
    for row in rows {
        let index = row.partition.partition;
        if topic.partition(index).is_some_and(|state| state.replicas.contains(&cluster.node_id())) {
            let failed = |code| BackupError::Failed(format!("cannot open {}-{index}: {code}", topic.name));
            replicas.push((cluster.partitions().replica_by_id(topic_id, index).map_err(failed)?, row));
        }
    }
    let read_ahead_bytes =
        cluster.config().limits.bucket_transfer_bytes() / replicas.len().clamp(1, CONCURRENT_PARTITIONS);
    // This must not depend on the present, in which a replica that has finished may have been promoted.
    let was_mirrored = rows.iter().all(|row| is_mirrored_epoch(row.leader_epoch));
    let download = |index: usize| {
        let (partition, row) = &replicas[index];
        async move {
            download_partition(backup, archive, partition, row, read_ahead_bytes).await?;
            let (point, stays_mirrored) = ((*row).clone(), was_mirrored && partition.id() == row.partition);
            write(partition, move |partition| partition.finish_restore(&point, time_ms, stays_mirrored)).await
        }
    };
    // A download is never cancelled because another has failed: its last append would race with the retry.
    let results: Vec<_> =
        stream::iter(0..replicas.len()).map(download).buffer_unordered(CONCURRENT_PARTITIONS).collect().await;
    results.into_iter().collect()
}

async fn download_partition(
    backup: &Backup,
    archive: &Archive,
    partition: &Arc<Partition>,
    point: &PartitionPoint,
    read_ahead_bytes: usize,
) -> Result<(), BackupError> {
    // A copy has its own topic ID, so it cannot share the original's objects.
    let is_copy = partition.id() != point.partition;
    let is_tiered = !is_copy && backup.cluster.image().partition_backup(partition.id()).is_some_and(|it| it.is_tiered);
    let start_offset = point.tiered_part().filter(|_| is_tiered).map_or(point.start_offset, |tiered| tiered.end_offset);
    let next_offset = write(partition, move |partition| partition.begin_restore(start_offset)).await?;
    let mut blocks = BlockStream::new(archive, point, next_offset, read_ahead_bytes);
    while let Some((offsets, block)) = blocks.next().await {
        let (first, last) = (offsets.start, offsets.end - 1);
        let batches = match block {
            Ok(block) => block.batches,
            Err(error) if !error.is_damage() => return Err(error.into()),
            Err(error) if backup.cluster.config().backup.restore_skips_damage => {
                error!(%partition, first, last, %error, "records are missing from the restored partition: ottla.restore.skip.damaged is set");
                continue;
            }
            Err(error) => {
                return Err(BackupError::Permanent(format!(
                    "offsets {first} to {last} of {partition}: {error}; put the object back, or set \
                     ottla.restore.skip.damaged=true to continue without these records"
                )));
            }
        };
        // A copy must leave space for the producers of the running cluster.
        let space = &partition.dir().space;
        if is_copy && space.is_scarce() || !space.admit(batches.len()) {
            return Err(BackupError::Failed(format!(
                "the disk is too full for {partition}; enlarge the volume or delete topics"
            )));
        }
        write(partition, move |partition| partition.append_restored(batches)).await?;
    }
    if point.coverage == Coverage::Incomplete {
        error!(%partition, first = point.end_offset, "records may be missing from the restored partition: it was unavailable at the restore point");
    }
    Ok(())
}

async fn write<T: Send + 'static, E: Display + Send + 'static>(
    partition: &Arc<Partition>,
    work: impl FnOnce(&Partition) -> Result<T, E> + Send + 'static,
) -> Result<T, BackupError> {
    let target = Arc::clone(partition);
    let result = disk_pool::run(WriterClass::Followers, move || work(&target)).await?;
    result.map_err(|error| BackupError::Failed(format!("cannot write {partition}: {error}")))
}
