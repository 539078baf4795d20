//! Keeps crash recovery short by advancing recovery points and restart points as data is flushed.
//!
//! A checkpoint costs two small fsyncs off the request path. It is written once enough bytes were flushed to amortize
//! them, or periodically if anything changed. The same timer checks that the files of open logs still exist, and
//! closes those of idle logs.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::error;

use crate::{LocalDir, Partitions};

/// The number of flushed bytes that triggers an immediate checkpoint.
pub(crate) const CHECKPOINT_BYTES: u64 = 64 << 20;
/// Flushed data is checkpointed within this interval, even if it amounts to less than `CHECKPOINT_BYTES`.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);
/// A flushed log closes its files after this long without an append. Its next append then runs on a blocking thread.
const IDLE_LOG_MS: u64 = 30_000;

/// Writes checkpoints and checks the files of the open logs in `dir`, until `stop` changes.
pub fn run_checkpointer(
    partitions: Arc<Partitions>,
    dir: Arc<LocalDir>,
    mut stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (mut last_check, mut has_failed) = (Instant::now(), false);
        loop {
            tokio::select! {
                () = dir.checkpoint_due.notified() => {}
                () = sleep(CHECKPOINT_INTERVAL) => {}
                _ = stop.changed() => return,
            }
            if !dir.is_online() {
                continue;
            }
            let (worker, is_check_due) = (Arc::clone(&partitions), last_check.elapsed() >= CHECKPOINT_INTERVAL);
            if is_check_due {
                last_check = Instant::now();
            }
            let own_dir = Arc::clone(&dir);
            let work = move || {
                if is_check_due {
                    worker.check_files(&own_dir);
                    worker.reclaim_damaged_copies(&own_dir);
                }
                let written = if own_dir.log_dir.needs_checkpoint() { worker.checkpoint(&own_dir) } else { Ok(()) };
                if is_check_due {
                    close_idle_files(&worker, &own_dir);
                }
                written
            };
            let written = tokio::task::spawn_blocking(work).await;
            // Ignore a join error: it means that the task panicked, which the panic hook has already logged.
            let Ok(written) = written else { continue };
            let is_repeated = std::mem::replace(&mut has_failed, written.is_err());
            if let Err(error) = written
                && !is_repeated
                && dir.is_online()
            {
                error!(
                    %error,
                    "failed to write checkpoints; crash recovery will take longer; check the disk and its free space"
                );
            }
        }
    })
}

/// Closes the files of idle logs. Blocks on the disk.
fn close_idle_files(partitions: &Partitions, dir: &LocalDir) {
    let now_ms = partitions.clock().monotonic_ms();
    partitions.all_in(dir).iter().for_each(|partition| partition.log().close_idle_files(now_ms, IDLE_LOG_MS));
}
