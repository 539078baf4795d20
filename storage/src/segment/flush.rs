//! Makes a segment durable: flushes its data, tracks how much of it is flushed or copied to the write-ahead journal,
//! and finishes its files when appends end.

use std::sync::atomic::Ordering;

use super::Segment;
use crate::StorageError;
use crate::disk::Disk;
use crate::mutex::lock;

impl Segment {
    /// Writes up to `length` appended bytes at `position` from the page cache to disk. Returns where they end.
    pub(crate) fn write_back(&self, disk: &dyn Disk, position: u64, length: u64) -> Result<u64, StorageError> {
        let _syncing = lock(&self.sync_lock);
        let end = self.size().min(position + length);
        self.file(disk)?.write_back(position..end).map_err(StorageError::io("flush", &self.path))?;
        Ok(end)
    }

    /// Fsyncs the data file if it is dirty, so that every append that completed before this call is durable.
    pub(crate) fn flush(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let _syncing = lock(&self.sync_lock);
        let size = self.size();
        if self.dirty.load(Ordering::Acquire) {
            // Open the file before clearing `dirty`, so that a failed open leaves the segment dirty.
            let file = self.file(disk)?;
            self.last_flush_bytes.store(size.saturating_sub(self.synced_size()), Ordering::Relaxed);
            self.dirty.swap(false, Ordering::AcqRel);
            let synced = file.sync().map_err(StorageError::io("flush", &self.path));
            // Set `dirty` again on failure, so that the next caller does not assume that the segment is flushed.
            synced.inspect_err(|_| self.dirty.store(true, Ordering::Release))?;
        }
        self.synced_size.store(size, Ordering::Release);
        Ok(())
    }

    /// Flushes the segment unless its first `end` bytes are already flushed.
    pub(crate) fn flush_until(&self, disk: &dyn Disk, end: u64) -> Result<(), StorageError> {
        if self.synced_size() >= end { Ok(()) } else { self.flush(disk) }
    }

    /// Marks the whole segment as flushed, with nothing copied to the write-ahead journal. Called after a recovery or a
    /// truncation.
    pub(crate) fn mark_synced(&self) {
        self.synced_size.store(self.size(), Ordering::Release);
        self.set_journaled_size(0);
    }

    pub(crate) fn last_batch_bytes(&self) -> u64 {
        self.size().saturating_sub(self.last_position.load(Ordering::Acquire))
    }

    pub(crate) fn synced_size(&self) -> u64 {
        self.synced_size.load(Ordering::Acquire)
    }

    pub(crate) fn journaled_size(&self) -> u64 {
        self.journaled_size.load(Ordering::Acquire)
    }

    pub(crate) fn set_journaled_size(&self, size: u64) {
        self.journaled_size.store(size, Ordering::Release);
    }

    /// Returns how many bytes of the segment survive a crash, because they are either flushed or copied to the
    /// write-ahead journal.
    pub(crate) fn durable_size(&self) -> u64 {
        self.synced_size().max(self.journaled_size())
    }

    /// Ends appends: completes and fsyncs the indexes, and releases preallocated space. The data file stays open until
    /// it is flushed.
    pub(crate) fn seal(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        {
            let indexes = &mut *lock(&self.indexes);
            self.push_time_entry(indexes, disk);
            indexes.offset.write_and_sync(disk)?;
            indexes.time.write_and_sync(disk)?;
            indexes.aborted.write_and_sync(disk)?;
        }
        let was_torn = self.torn.load(Ordering::Acquire);
        self.release_excess_space(disk)?;
        // A power loss must not bring a partial batch back, because the manifest is about to list the segment's size.
        self.dirty.fetch_or(was_torn, Ordering::AcqRel);
        Ok(())
    }

    /// Like `seal`, but does not fsync the index files. The caller must make them and their directory entries durable.
    pub(crate) fn seal_without_sync(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        {
            let indexes = &mut *lock(&self.indexes);
            self.push_time_entry(indexes, disk);
            indexes.offset.write(disk)?;
            indexes.time.write(disk)?;
            indexes.aborted.write(disk)?;
        }
        self.release_excess_space(disk)
    }

    /// Whether preallocated space or a partial batch may follow the last complete batch in the file.
    pub(crate) fn has_excess_space(&self) -> bool {
        self.preallocated_bytes.load(Ordering::Acquire) > self.size() || self.torn.load(Ordering::Acquire)
    }

    fn release_excess_space(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.has_excess_space() {
            self.truncate_file_at(&*self.file(disk)?, self.size())?;
        }
        Ok(())
    }
}
