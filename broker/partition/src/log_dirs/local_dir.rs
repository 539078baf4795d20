//! What the partitions of one log directory share. Each directory has its own flush threads, free space and limits, so
//! that a slow or full disk does not hold up the others.

use std::io;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use config::BrokerConfig;
use foundation::mutex::lock;
use storage::{LogDir, StorageError};
use tokio::sync::Notify;
use tracing::{error, warn};

use super::progress::Progress;
use crate::flushing::journal::JournalSignals;
use crate::flushing::pacer::Pacer;
use crate::repair::damaged_copies::DamagedCopies;
use crate::{DiskSpace, Flusher, TotalRetention};

/// An open log directory.
pub struct LocalDir {
    /// The directory's position in `log.dirs`.
    pub position: usize,
    pub log_dir: Arc<LogDir>,
    pub space: DiskSpace,
    pub(crate) flusher: Flusher,
    flusher_thread: Mutex<Option<JoinHandle<()>>>,
    pub(crate) pacer: Pacer,
    pub(crate) total_retention: TotalRetention,
    /// Notified when the logs have flushed `CHECKPOINT_BYTES` since the last checkpoint, so that another is due.
    pub(crate) checkpoint_due: Notify,
    pub(crate) journal_signals: JournalSignals,
    /// The position in the list of open logs at which the next `check_files` call begins.
    pub(crate) next_file_check: Mutex<usize>,
    pub(crate) damaged_copies: DamagedCopies,
    pub(super) progress: Progress,
}

impl LocalDir {
    /// Starts the directory's flush threads. `reserve_bytes` is `ottla.log.reserve.bytes`, and `journal_bytes` is
    /// `ottla.log.journal.bytes`.
    pub fn start(
        position: usize,
        log_dir: Arc<LogDir>,
        reserve_bytes: Option<u64>,
        journal_bytes: u64,
    ) -> io::Result<Arc<LocalDir>> {
        let (flusher, thread) = Flusher::start()?;
        Ok(Arc::new(LocalDir {
            position,
            space: DiskSpace::new(log_dir.path().to_owned(), reserve_bytes),
            log_dir,
            flusher,
            flusher_thread: Mutex::new(Some(thread)),
            pacer: Pacer::default(),
            total_retention: TotalRetention::default(),
            checkpoint_due: Notify::new(),
            journal_signals: JournalSignals::new(journal_bytes),
            next_file_check: Mutex::default(),
            damaged_copies: DamagedCopies::default(),
            progress: Progress::default(),
        }))
    }

    /// Flushes what is queued and ends the flush threads.
    pub fn stop_flushing(&self) {
        self.flusher.stop();
        if lock(&self.flusher_thread).take().is_some_and(|thread| thread.join().is_err()) {
            warn!("the flusher thread panicked");
        }
    }

    /// Whether the directory accepts writes.
    pub fn is_online(&self) -> bool {
        self.log_dir.state().offline().is_none()
    }

    /// Returns the volume's usable and total bytes. Without inodes, none are usable.
    pub fn volume_space(&self) -> io::Result<(u64, u64)> {
        let stat = rustix::fs::statvfs(self.log_dir.path())?;
        let usable_bytes = if self.space.lacks_inodes() { 0 } else { stat.f_bavail * stat.f_frsize };
        Ok((usable_bytes, stat.f_blocks * stat.f_frsize))
    }

    /// `ottla.log.retention.total.bytes` for this directory, if it is set.
    pub fn logs_limit_bytes(&self, config: &BrokerConfig) -> Option<u64> {
        // If the volume size is unknown, a relative limit is effectively unlimited.
        config.log_retention_total.map(|limit| limit.to_bytes(self.volume_space().map_or(u64::MAX, |(_, total)| total)))
    }

    /// Removes deleted files that have waited for `file.delete.delay.ms`, or all of them if space is low. Blocks on
    /// the disk.
    pub fn remove_deleted(&self) {
        if let Err(error) = self.try_remove_deleted() {
            error!(
                %error,
                "failed to remove deleted files; retrying within a minute for partitions, and at the next start for \
                 segments"
            );
        }
    }

    pub(crate) fn try_remove_deleted(&self) -> Result<(), StorageError> {
        if self.log_dir.next_removal().is_some() && self.space.lacks_space_or_inodes() {
            return self.log_dir.remove_all_deleted();
        }
        self.log_dir.remove_deleted()
    }
}
