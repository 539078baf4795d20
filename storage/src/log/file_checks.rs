//! Checks an open log's files for damage that no checksum reveals: removed or truncated segments, and corrupt offsets
//! or leader epochs in the last batch.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::Ordering;

use super::PartitionLog;
use crate::error::StorageError;
use crate::mutex::lock;
use crate::segment::intact_batches::segment_bases;
use crate::segment::scan::scan;

/// The last batches of a log, if their offsets or leader epochs are known to be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImplausibleTail {
    /// The end of the batches before them.
    pub start_offset: i64,
    /// An intact log that reaches this offset has all of them.
    pub min_end_offset: i64,
}

enum LastBatch {
    Absent,
    Plausible {
        epoch: i32,
    },
    /// It is unreadable, or follows a gap. `offset` is where the batches before it end.
    Damaged {
        offset: i64,
    },
}

impl PartitionLog {
    /// Checks that the log's files still exist under their names. Writes to a removed file succeed, but are lost when
    /// the process ends.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if a segment is missing or truncated, or an I/O error. That is a full disk if one has
    /// interrupted a truncation or a compaction, after which the log must be opened again.
    pub fn check_files(&self) -> Result<(), StorageError> {
        if self.ran_out_of_space.load(Ordering::Acquire) {
            return Err(StorageError::io("change the segments in", &self.dir)(ErrorKind::StorageFull.into()));
        }
        if self.segments().is_empty() && !lock(&self.writer).has_dir {
            return Ok(());
        }
        // Rolling, retention and compaction rename files under the writer lock, so a check without the lock can fail
        // spuriously. Repeat a failed check under the lock.
        self.compare_files().or_else(|_| {
            let _writer = lock(&self.writer);
            if self.check_open().is_ok() { self.compare_files() } else { Ok(()) }
        })
    }

    /// Checks the last batch for a corrupt base offset or leader epoch, and returns the first offset that cannot be
    /// trusted, if any. No checksum covers those two fields, so one flipped bit there can make a log look more complete
    /// than an intact replica. No valid record has an epoch above `leader_epoch`.
    pub fn first_implausible_offset(&self, leader_epoch: i32) -> Result<Option<i64>, StorageError> {
        let (damaged_from, last_batch_epoch) = match self.inspect_last_batch()? {
            LastBatch::Plausible { epoch } => (None, epoch.min(leader_epoch)),
            LastBatch::Damaged { offset } => (Some(offset), leader_epoch),
            LastBatch::Absent => return Ok(None),
        };
        let last_epoch = self.last_epoch();
        let has_implausible_epoch = last_epoch > last_batch_epoch && last_epoch >= 0;
        let epoch_start = self.end_offset_for_epoch(last_epoch - 1).filter(|_| has_implausible_epoch);
        Ok(epoch_start.map(|(_, start)| start).into_iter().chain(damaged_from).min())
    }

    /// Returns the tail that recovery has adopted, although it has moved or has an epoch above `leader_epoch`. Unlike
    /// [`PartitionLog::first_implausible_offset`], this reads nothing.
    pub fn implausible_tail(&self, leader_epoch: i32) -> Option<ImplausibleTail> {
        let end_offset = self.log_end_offset();
        if let Some(start_offset) = self.segments().last()?.gap_before_moved_batch(end_offset) {
            return Some(ImplausibleTail { start_offset, min_end_offset: start_offset + 1 });
        }
        let (_, start_offset) = self.end_offset_for_epoch(leader_epoch).filter(|_| self.last_epoch() > leader_epoch)?;
        Some(ImplausibleTail { start_offset, min_end_offset: end_offset })
    }

    fn inspect_last_batch(&self) -> Result<LastBatch, StorageError> {
        if let Some(damage) = self.damage().pop().filter(|damage| damage.offsets.end >= self.log_end_offset()) {
            return Ok(LastBatch::Damaged { offset: damage.offsets.start });
        }
        let (disk, segments) = (&*self.shared.disk, self.segments());
        let Some(segment) = segments.iter().rfind(|segment| segment.size() > 0) else { return Ok(LastBatch::Absent) };
        let file = segment.file(disk)?;
        let mut from_offset = self.log_end_offset() - 1;
        let mut last = LastBatch::Absent;
        // The first scan may start at the last batch, and so miss its predecessor.
        for _ in 0..2 {
            let mut end_offset = segment.base_offset();
            let range = segment.position_before(disk, from_offset)?..segment.size();
            let scan_end = scan(&*file, segment.path(), range, false, |batch, _| {
                last = match batch.base_offset() > end_offset && !self.expects_gaps() {
                    true => LastBatch::Damaged { offset: end_offset },
                    false => LastBatch::Plausible { epoch: batch.partition_leader_epoch() },
                };
                from_offset = batch.base_offset().saturating_sub(1);
                end_offset = batch.next_offset();
                Ok(())
            })?;
            if scan_end.invalid.is_some() {
                last = LastBatch::Damaged { offset: end_offset };
                from_offset = segment.base_offset();
            }
        }
        Ok(last)
    }

    fn compare_files(&self) -> Result<(), StorageError> {
        let (disk, segments) = (&*self.shared.disk, self.segments());
        let damaged = |path: &Path, position, reason: &str| {
            Err(StorageError::Corrupt { path: path.to_owned(), position, reason: reason.to_owned() })
        };
        let bases = match segment_bases(disk, &self.dir) {
            Err(StorageError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {
                return damaged(&self.dir, 0, "the directory was removed");
            }
            listed => listed?,
        };
        if let Some(missing) = segments.iter().find(|segment| bases.binary_search(&segment.base_offset()).is_err()) {
            return damaged(missing.path(), 0, "the segment was removed");
        }
        let Some(active) = segments.last() else { return Ok(()) };
        let expected_bytes = active.size();
        let length = disk.open(active.path(), false).and_then(|file| file.len());
        match length.map_err(StorageError::io("read", active.path()))? {
            length if length < expected_bytes => damaged(active.path(), length, "the segment was truncated"),
            _ => Ok(()),
        }
    }
}
