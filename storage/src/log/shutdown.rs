//! Closes many logs with few writes and fsyncs.
//!
//! A log that is unchanged since a clean shutdown writes nothing. Any other log flushes its records as usual, and then
//! writes its indexes, segment manifest and producer snapshot. The next start trusts those files only if it finds the
//! clean shutdown marker; crash recovery validates or rebuilds them. One flush of the whole file system before the
//! marker is written can therefore replace their individual fsyncs.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::{PartitionLog, WriterState};
use crate::disk::Disk;
use crate::disk::syncfs::FileSystem;
use crate::error::StorageError;
use crate::metadata_files::manifest;
use crate::mutex::lock;

/// Closes the logs of one log directory, from any number of threads.
#[derive(Debug)]
pub struct LogCloser<'a> {
    path: &'a Path,
    /// The handle that flushes the whole file system. It is opened before the first write, because it reports only the
    /// errors of later writes.
    file_system: Option<Box<dyn FileSystem>>,
    fsynced_logs_max: usize,
    /// The number of logs so far whose indexes, manifest and snapshot had to be written.
    changed_logs: AtomicUsize,
    /// The logs whose indexes, manifest and snapshot are written but not durable yet.
    unsynced: Mutex<Vec<&'a PartitionLog>>,
}

impl<'a> LogCloser<'a> {
    pub(crate) fn new(disk: &dyn Disk, path: &'a Path, fsynced_logs_max: usize) -> LogCloser<'a> {
        let (changed_logs, unsynced) = (AtomicUsize::new(0), Mutex::default());
        LogCloser { path, file_system: disk.open_file_system(path), fsynced_logs_max, changed_logs, unsynced }
    }

    /// Like [`PartitionLog::close`], but may leave the indexes, manifest and producer snapshot for
    /// [`LogCloser::finish`] to flush. The log counts as cleanly closed only after that call. Its records are durable
    /// on return.
    ///
    /// # Errors
    /// After an I/O error, the next start must recover the log.
    pub fn close(&self, log: &'a PartitionLog) -> Result<(), StorageError> {
        let mut is_deferred = false;
        log.close_with(|| {
            is_deferred = self.changed_logs.fetch_add(1, Ordering::Relaxed) >= self.fsynced_logs_max
                && self.file_system.as_ref().is_some_and(|file_system| file_system.contains(log.path()));
            is_deferred
        })?;
        if is_deferred {
            lock(&self.unsynced).push(log);
        }
        Ok(())
    }

    /// Makes the files of all closed logs durable. Call this before [`crate::LogDir::close_clean`].
    ///
    /// # Errors
    /// A failed flush, which takes the log directory offline. The next start recovers the logs.
    pub fn finish(self) -> Result<(), StorageError> {
        let unsynced = std::mem::take(&mut *lock(&self.unsynced));
        if let Some(file_system) = &self.file_system
            && !unsynced.is_empty()
        {
            file_system.sync().map_err(StorageError::io("flush", self.path))?;
            unsynced.iter().for_each(|log| log.closed_cleanly.store(true, Ordering::Release));
        }
        Ok(())
    }
}

impl PartitionLog {
    /// Whether the log's files are still as the last clean shutdown left them.
    ///
    /// It is enough to check that nothing was appended and that the segments match the manifest (the file that lists
    /// them). Any other change to the segments or producer snapshots either removes or rewrites the manifest, or causes
    /// a mismatch.
    pub(super) fn has_complete_files(&self, writer: &WriterState) -> bool {
        let segments = self.segments();
        writer.was_opened_sealed
            && self.appended_bytes() == 0
            && segments.last().is_some_and(|active| !active.has_excess_space())
            && manifest::lists_as_sealed(&*self.shared.disk, &self.dir, &segments)
    }

    /// Writes the indexes, segment manifest and producer snapshot of a flushed log, as [`PartitionLog::close`] does,
    /// but without fsync. The caller must make them durable.
    pub(super) fn complete_files_without_sync(&self, writer: &WriterState) -> Result<(), StorageError> {
        let (disk, segments) = (&*self.shared.disk, self.segments());
        if let Some(active) = segments.last() {
            active.seal_without_sync(disk)?;
            active.close();
            // Recovery can check any other log without its manifest.
            manifest::seal(disk, &self.dir, &segments, self.expects_gaps());
        }
        let mut restart_points = lock(&self.restart_points);
        restart_points.discard_pending();
        self.write_final_snapshot_without_sync(&writer.producers)
    }
}
