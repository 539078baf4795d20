//! Decides when a partition gets a new slice between restore points, and when a compacted log is uploaded again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use foundation::clock::stamp_ms;
use foundation::memory::blocking;
use futures_util::{StreamExt, stream};
use partition::remote::{Activity, BLOCK_BYTES};
use partition::{Partition, PartitionKey};
use state::cluster::PartitionBackup;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::error::BackupError;
use super::log_reader::size_bytes;
use super::slices::{UploadGoal, Uploader, committed};

const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// How many partitions are worked on at once. The uploader limits the slices in memory.
pub(super) const CONCURRENT_PARTITIONS: usize = 16;

/// The last stable offsets at which partitions had too little for a slice. Measuring again would keep idle logs open.
type Measured = HashMap<PartitionKey, i64>;

pub(super) async fn run(uploader: Arc<Uploader>) {
    let mut measured = Measured::new();
    loop {
        let due = blocking(|| due_partitions(&uploader, &mut measured));
        let uploads = stream::iter(0..due.len()).map(|index| uploader.advance(&due[index].0, due[index].1));
        let mut results = uploads.buffer_unordered(CONCURRENT_PARTITIONS);
        let (mut has_progress, mut has_failed) = (false, false);
        while let Some(result) = results.next().await {
            match result {
                Ok(is_changed) => has_progress |= is_changed,
                Err(BackupError::Interrupted(reason)) => debug!(reason, "upload interrupted"),
                Err(error) => {
                    has_failed = true;
                    uploader.remote.problems.report(Activity::Uploads, "", error.to_string());
                }
            }
        }
        if !has_failed {
            uploader.remote.problems.clear(Activity::Uploads, "");
        }
        if !has_progress {
            sleep(SCAN_INTERVAL.min(uploader.cluster.config().backup.interval)).await;
        }
    }
}

fn due_partitions(uploader: &Uploader, measured: &mut Measured) -> Vec<(Arc<Partition>, UploadGoal)> {
    let (image, before, mut due) = (uploader.cluster.image(), std::mem::take(measured), Vec::new());
    for partition in uploader.led_partitions().into_iter().filter(|partition| !partition.is_excluded_from_backup()) {
        let (backup, log, end_offset) =
            (committed(&image, &partition), partition.log(), partition.last_stable_offset());
        // A closed segment cannot be evicted, nor lose its tombstones, until all of it is in slices.
        let closed_end_offset = log.active_segment().0;
        let is_awaited = (backup.is_tiered || log.config().compact)
            && (backup.end_offset + 1..=end_offset).contains(&closed_end_offset);
        let may_fill_slice = backup.end_offset < end_offset && log.size_bytes() >= uploader.slice_bytes as u64;
        let fills_slice = || {
            before.get(&partition.key()) != Some(&end_offset)
                && size_bytes(&partition, &(backup.end_offset..end_offset)) >= uploader.slice_bytes
        };
        if is_awaited {
            due.push((partition, UploadGoal { end_offset, min_bytes: 0 }));
        } else if may_fill_slice && fills_slice() || partition.is_tiering_enabled() != backup.is_tiered {
            due.push((partition, UploadGoal { end_offset, min_bytes: uploader.slice_bytes }));
        } else if may_fill_slice {
            measured.insert(partition.key(), end_offset);
        }
    }
    due
}

pub(super) async fn run_rewrites(uploader: Arc<Uploader>) {
    let config = uploader.cluster.config().backup.clone();
    loop {
        sleep(config.interval).await;
        for partition in uploader.led_partitions() {
            if needs_rewrite(&partition, &committed(&uploader.cluster.image(), &partition), config.retention_ms)
                && uploader.remote.problems.is_uploading()
                && let Err(error) = uploader.rewrite(&partition).await
            {
                warn!(%partition, %error, "failed to upload a compacted log again; its backup remains valid; retrying later");
            }
        }
    }
}

/// Whether compaction has removed half of the backup's records, or any of them long enough ago.
fn needs_rewrite(partition: &Partition, backup: &PartitionBackup, retention_ms: i64) -> bool {
    let log = partition.log();
    if backup.is_tiered
        || backup.manifest.is_none()
        || partition.is_excluded_from_backup()
        || log.cleaned_offset() <= backup.start_offset
    {
        return false;
    }
    // A revision from the future was uploaded while the clock was wrong.
    let is_old = stamp_ms().abs_diff(backup.revision_time_ms) > retention_ms.unsigned_abs();
    backup.size_bytes() > 2 * log.size_bytes() + BLOCK_BYTES as u64
        || is_old && backup.size_bytes() > blocking(|| log.bytes_below(backup.end_offset))
}
