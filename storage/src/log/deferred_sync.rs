//! Defers the fsync of newly created files and directories to the next flush.
//!
//! A partition's first append creates a directory and files. Nothing depends on them until the record is reported as
//! durable. The flush that persists the record therefore also persists their directory entries ("names"), and the
//! append does not wait for an fsync. A power failure before that flush leaves no log, or a partial directory without a
//! trustworthy topic ID, which the log directory sets aside.
//!
//! File creation is expensive: 0.4 ms on ext4 without a journal, against 0.05 ms for other calls, because the search
//! for a free inode skips every recently deleted inode. The first append therefore creates only the directory, the
//! segment and `partition.metadata`. Without that last file, a killed process would leave records of an unknown topic.
//! Index files are created when they have entries to write or when the log is closed.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use super::PartitionLog;
use crate::error::StorageError;
use crate::metadata_files::partition_inventory::InventoryEntry;
use crate::metadata_files::partition_metadata;
use crate::mutex::lock;

/// The lower level of `UnsyncedNames`: files were created, so the partition directory needs an fsync.
pub(crate) const FILES: u8 = 1;
/// The higher level of `UnsyncedNames`: the partition directory itself is new, so `partition.metadata` and the parent
/// directory need an fsync too.
pub(crate) const DIRECTORY: u8 = 2;

/// The fsyncs that a log's next flush must perform to make newly created files and directories durable.
#[derive(Debug, Default)]
pub(crate) struct UnsyncedNames {
    level: AtomicU8,
    /// Incremented before and after each sync, so it is odd while one is running. A sync resets `level` before its
    /// fsyncs complete, so `level` alone cannot show that everything is durable.
    sync_sequence: AtomicU64,
    /// Whether the first flush that succeeds must also flush the log's entry in the partition inventory.
    needs_inventory_flush: AtomicBool,
}

impl UnsyncedNames {
    pub(crate) fn require_inventory_flush(&self) {
        self.needs_inventory_flush.store(true, Ordering::SeqCst);
    }

    /// Records that the next flush must perform the fsyncs of `level` (`FILES` or `DIRECTORY`). Call this after
    /// creating the files, and before publishing anything that depends on them.
    pub(crate) fn mark(&self, level: u8) {
        self.level.fetch_max(level, Ordering::AcqRel);
    }
}

/// Counts the partition directories created in a log directory. One fsync of the log directory makes all of them
/// durable.
#[derive(Debug, Default)]
pub(crate) struct UnsyncedDirs {
    created: AtomicU64,
    /// How many of the created directories are durable.
    durable: Mutex<u64>,
}

impl UnsyncedDirs {
    pub(crate) fn record_created(&self) {
        self.created.fetch_add(1, Ordering::AcqRel);
    }

    /// Runs `flush` on the log directory, unless another thread's flush has already covered every partition directory
    /// created so far.
    fn sync(&self, flush: impl FnOnce() -> Result<(), StorageError>) -> Result<(), StorageError> {
        let wanted = self.created.load(Ordering::Acquire);
        let mut durable = lock(&self.durable);
        if *durable < wanted {
            let created = self.created.load(Ordering::Acquire);
            flush()?;
            *durable = created;
        }
        Ok(())
    }
}

impl PartitionLog {
    /// Whether any of the log's directory entries or leader epochs is not durable yet. Does not wait for a flush.
    pub(super) fn has_unsynced_names(&self) -> bool {
        let names = &self.unsynced_names;
        let sequence = names.sync_sequence.load(Ordering::SeqCst);
        sequence % 2 == 1
            || lock(&self.epochs).is_unsaved()
            || names.level.load(Ordering::SeqCst) > 0
            || names.sync_sequence.load(Ordering::SeqCst) != sequence
    }

    /// Makes the log's directory entries and leader epochs durable. The caller must hold `flush_lock` and must already
    /// have read the end offset that it will flush.
    pub(crate) fn sync_names_and_epochs(&self) -> Result<(), StorageError> {
        if !self.has_unsynced_names() {
            return Ok(());
        }
        self.unsynced_names.sync_sequence.fetch_add(1, Ordering::SeqCst);
        let synced = self.save_epochs_and_sync_names();
        self.unsynced_names.sync_sequence.fetch_add(1, Ordering::SeqCst);
        synced
    }

    fn save_epochs_and_sync_names(&self) -> Result<(), StorageError> {
        let saved_checksum = self.save_epochs()?;
        let level = self.unsynced_names.level.swap(0, Ordering::SeqCst);
        let synced = self.sync_names(level);
        if synced.is_err() {
            self.unsynced_names.mark(level);
        } else if let Some(epochs_checksum) = saved_checksum.or((level >= DIRECTORY).then_some(0)) {
            let entry = InventoryEntry {
                topic_id: self.topic_id,
                epochs_checksum,
                log_start_offset: Some(self.log_start_offset()),
            };
            self.shared.inventory.record(&*self.shared.disk, &self.partition, entry);
        }
        synced.and_then(|()| self.flush_inventory_entry())
    }

    fn flush_inventory_entry(&self) -> Result<(), StorageError> {
        let (is_needed, shared) = (&self.unsynced_names.needs_inventory_flush, &self.shared);
        if is_needed.load(Ordering::SeqCst)
            && shared.inventory.get(&self.partition).is_some_and(|entry| entry.topic_id == self.topic_id)
        {
            shared
                .inventory
                .flush(&*shared.disk, &shared.checkpoints)
                .inspect_err(|_| self.unsynced_names.mark(FILES))?;
            is_needed.store(false, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Fsyncs `partition.metadata`, the partition directory and the log directory, as far as `level` requires. This
    /// order ensures that a directory that survives a power failure has its contents.
    fn sync_names(&self, level: u8) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let flush = |dir: &Path| disk.sync_dir(dir).map_err(StorageError::io("flush", dir));
        if level >= DIRECTORY {
            partition_metadata::sync(disk, &self.dir)?;
        }
        if level >= FILES {
            flush(&self.dir)?;
        }
        match self.dir.parent() {
            Some(parent) if level >= DIRECTORY => self.shared.unsynced_dirs.sync(|| flush(parent)),
            _ => Ok(()),
        }
    }

    /// Writes the leader epochs if they have changed, and returns the file's new checksum. Does not block readers of
    /// the epochs during the write.
    fn save_epochs(&self) -> Result<Option<u32>, StorageError> {
        let Some(unsaved) = lock(&self.epochs).take_unsaved() else { return Ok(None) };
        match unsaved.write_without_dir_sync(&*self.shared.disk, &self.dir) {
            Ok(()) => self.unsynced_names.mark(FILES),
            Err(error) => {
                lock(&self.epochs).mark_unsaved();
                return Err(error);
            }
        }
        Ok(Some(unsaved.checksum()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_fsync_covers_all_directories_created_before_it() {
        let (dirs, flushes) = (UnsyncedDirs::default(), AtomicU64::new(0));
        let sync = || {
            dirs.sync(|| {
                flushes.fetch_add(1, Ordering::Relaxed);
                Ok(())
            })
        };
        dirs.record_created();
        dirs.record_created();
        sync().unwrap();
        sync().unwrap();
        assert_eq!(flushes.load(Ordering::Relaxed), 1);
        dirs.record_created();
        assert!(dirs.sync(|| Err(StorageError::Closed)).is_err());
        sync().unwrap();
        assert_eq!(flushes.load(Ordering::Relaxed), 2);
    }
}
