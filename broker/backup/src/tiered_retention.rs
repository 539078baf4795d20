//! Advances the log start offset of tiered partitions, by retention or by DeleteRecords.
//!
//! The offset is in the metadata, because a replica's local start says nothing about it. The objects stay in the bucket
//! until no restore point needs them.

use std::sync::Arc;

use archive::{Extent, ExtentCursor};
use cluster::Cluster;
use foundation::disk_pool::{self, WriterClass};
use foundation::memory::blocking;
use partition::remote::{Activity, RemoteCounter};
use partition::{Partition, Trim};
use protocol::ErrorCode;
use state::cluster::{BackupChange, PartitionBackup};
use tokio::sync::MutexGuard;
use tokio::time::sleep;

use super::error::BackupError;
use super::log_reader::size_bytes;
use super::slices::Uploader;

pub(super) async fn run(uploader: Arc<Uploader>) {
    let (cluster, remote) = (&uploader.cluster, &uploader.remote);
    loop {
        let interval = cluster.config().log_retention_check_interval;
        sleep(interval).await;
        let mut outcome = Ok(());
        for partition in uploader.led_partitions() {
            let Some(tier) = partition.tier().filter(|tier| tier.manifest.is_some()) else { continue };
            match apply(&uploader, &partition, &tier).await {
                Ok(()) | Err(BackupError::Interrupted(_)) => {}
                Err(error) => {
                    remote.stats.add(Some(partition.key().0), RemoteCounter::DeleteErrors, 1);
                    outcome = Err(format!("{partition}: {error}"));
                }
            }
        }
        remote.problems.record(Activity::TieredRetention, &outcome);
        let image = cluster.image();
        remote.stats.retain_topics(|id| image.topic_by_id(id).is_some());
    }
}

async fn apply(uploader: &Uploader, partition: &Arc<Partition>, tier: &PartitionBackup) -> Result<(), BackupError> {
    let (config, leader_epoch) = (partition.log().config(), partition.leader_epoch());
    let (retention_ms, retention_bytes) = partition.agreed_retention(&config);
    let oldest_ms = partition
        .expiry_clock()
        .now_ms()
        .zip(retention_ms)
        .map_or(i64::MIN, |(now_ms, age_ms)| now_ms.saturating_sub_unsigned(age_ms));
    let excess_bytes = retention_bytes.map_or(0, |limit| {
        let local_bytes = blocking(|| size_bytes(partition, &(tier.end_offset..i64::MAX)));
        (tier.end_position + local_bytes as u64).saturating_sub(limit)
    });
    let is_retained =
        |extent: &Extent| !config.delete || extent.newest_ms >= oldest_ms && extent.positions.end > excess_bytes;
    let first = ExtentCursor::new(&uploader.remote.archive, tier, &(0..i64::MAX)).find(is_retained).await?;
    let (offset, position) =
        first.map_or((tier.end_offset, tier.end_position), |first| (first.offsets.start, first.positions.start));
    if offset > tier.start_offset || position > tier.start_position {
        uploader
            .cluster
            .change_backup(BackupChange::AdvanceStart { partition: partition.id(), leader_epoch, offset, position })
            .await?;
        uploader.remote.stats.add(Some(partition.key().0), RemoteCounter::DeleteRequests, 1);
        let partition = Arc::clone(partition);
        // If this fails, log maintenance repeats it and reports the error.
        let _ =
            disk_pool::run(WriterClass::Administrators, move || partition.delete_records(offset, Trim::TieredStart))
                .await;
    }
    Ok(())
}

/// Deletes the records below `offset` from tiered storage, if the topic uses it. Must precede their local deletion, which
/// would otherwise look like an eviction. The caller holds the returned lock until then.
///
/// # Errors
/// If leadership has moved or the metadata quorum is unavailable.
pub async fn delete_tiered_records<'a>(
    cluster: &Arc<Cluster>,
    partition: &'a Partition,
    offset: i64,
) -> Result<MutexGuard<'a, ()>, ErrorCode> {
    let leader_epoch = partition.leader_epoch();
    let log_start = partition.lock_log_start().await;
    // `offset` may mean other records in a later epoch.
    if partition.leader_epoch() != leader_epoch {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    if partition.is_tiering_enabled() && cluster.image().backup().is_some() && offset > partition.log_start_offset() {
        let change = BackupChange::AdvanceStart { partition: partition.id(), leader_epoch, offset, position: 0 };
        cluster.change_backup(change).await.map_err(|error| error.error)?;
    }
    Ok(log_start)
}
