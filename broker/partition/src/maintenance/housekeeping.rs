//! Background log maintenance: retention, segment rolling, checkpoints and removal of deleted files.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use storage::StorageError;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::error;

use crate::{LocalDir, Partitions};

/// How often the checkpoints are written even if nothing was flushed, so that changed log start offsets are saved.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum interval between checks of `ottla.log.retention.total.bytes`, however often appends request one.
const TOTAL_RETENTION_MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Runs periodic log maintenance in `dir` until `stop` changes.
pub fn run_housekeeping(
    partitions: Arc<Partitions>,
    dir: Arc<LocalDir>,
    mut stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let start = Instant::now();
        let (mut next_checkpoint, mut next_retention) =
            (start + CHECKPOINT_INTERVAL, start + partitions.config().log_retention_check_interval);
        let mut earliest = start;
        loop {
            let next = next_checkpoint.min(next_retention);
            let next = next_removal(&dir).map_or(next, |removal| next.min(removal));
            tokio::select! {
                () = sleep_until(next) => {}
                () = total_retention_due(&dir, earliest) => {}
                _ = stop.changed() => return,
            }
            let now = Instant::now();
            let (is_retention_due, is_checkpoint_due) = (now >= next_retention, now >= next_checkpoint);
            let (worker, own_dir) = (Arc::clone(&partitions), Arc::clone(&dir));
            let work = tokio::task::spawn_blocking(move || {
                // An offline directory must not be modified.
                if !own_dir.is_online() {
                    return;
                }
                worker.record_progress(&own_dir);
                if is_retention_due || is_checkpoint_due {
                    restore_active_segments(&worker, &own_dir);
                }
                if is_retention_due {
                    apply_retention(&worker, &own_dir);
                }
                let limit_bytes = own_dir.logs_limit_bytes(&worker.config());
                own_dir.total_retention.apply(&worker.all_in(&own_dir), limit_bytes);
                if own_dir.log_dir.next_removal().is_some() {
                    own_dir.remove_deleted();
                }
                worker.all_in(&own_dir).iter().for_each(|partition| partition.refresh_tiered_marker());
                if (is_retention_due || is_checkpoint_due)
                    && let Err(error) = worker.checkpoint(&own_dir)
                {
                    error!(%error, "failed to write checkpoints; crash recovery will take longer");
                }
            });
            // The panic hook has already reported any panic.
            let _ = work.await;
            if is_retention_due {
                next_retention = now + partitions.config().log_retention_check_interval;
            }
            if is_checkpoint_due {
                next_checkpoint = now + CHECKPOINT_INTERVAL;
            }
            earliest = Instant::now() + TOTAL_RETENTION_MIN_INTERVAL;
        }
    })
}

/// When the files of deleted logs or segments are next due to be removed from disk. `None` if there are none, or the
/// log directory is offline.
fn next_removal(dir: &LocalDir) -> Option<Instant> {
    dir.log_dir.next_removal().filter(|_| dir.is_online()).map(Instant::from_std)
}

/// Waits until a check of `ottla.log.retention.total.bytes` is requested and `earliest` has passed. Cancelling this
/// future can drop the request, which is harmless because every housekeeping run checks that limit.
async fn total_retention_due(dir: &LocalDir, earliest: Instant) {
    dir.total_retention.check_requested().await;
    sleep_until(earliest).await;
}

fn restore_active_segments(partitions: &Partitions, dir: &LocalDir) {
    for partition in partitions.all_in(dir) {
        match partition.log().restore_active_segment() {
            Ok(()) | Err(StorageError::Closed) => {}
            Err(error) => error!(
                %partition, %error,
                "a segment was deleted while in use, and cannot be written again; copy its records before this broker stops"
            ),
        }
    }
}

fn apply_retention(partitions: &Partitions, dir: &LocalDir) {
    for partition in partitions.all_in(dir) {
        match partition.apply_retention() {
            // `Closed` means that the log was deleted or moved in the meantime.
            Ok(_) | Err(StorageError::Closed) => {}
            Err(error) => error!(%partition, %error, "retention failed to delete old segments"),
        }
    }
}
