//! Keeps a start after a crash short: recovery points and restart points follow what is flushed.
//!
//! They cost two small fsyncs, on no one's way, so they come after so many flushed bytes that those do not count, or
//! after a while if there was anything. The same timer checks that the files of open logs still exist.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::error;

use super::Partitions;

/// So many flushed bytes call for a checkpoint at once.
pub(super) const CHECKPOINT_BYTES: u64 = 64 << 20;
/// Less is written down within this time.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until `stop` changes.
pub(crate) async fn keep_checkpoints(partitions: Arc<Partitions>, mut stop: watch::Receiver<bool>) {
    let mut checked = Instant::now();
    loop {
        tokio::select! {
            () = partitions.checkpoint_due() => {}
            () = sleep(CHECKPOINT_INTERVAL) => {}
            _ = stop.changed() => return,
        }
        if partitions.log_dir().state().offline().is_some() {
            continue;
        }
        let (worker, is_check_due) = (Arc::clone(&partitions), checked.elapsed() >= CHECKPOINT_INTERVAL);
        if is_check_due {
            checked = Instant::now();
        }
        let work = move || {
            if is_check_due {
                worker.check_files();
                worker.reclaim_damaged_copies();
            }
            if worker.log_dir().is_checkpoint_old() { worker.checkpoint() } else { Ok(()) }
        };
        let written = tokio::task::spawn_blocking(work).await;
        // A panic in it was reported by the panic hook already.
        if let Ok(Err(error)) = written
            && partitions.log_dir().state().offline().is_none()
        {
            error!(
                %error,
                "failed to write checkpoints; crash recovery will take longer; check the disk and its free space"
            );
        }
    }
}
