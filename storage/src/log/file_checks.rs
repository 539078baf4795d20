//! Checks an open log's files for damage that no checksum reveals: removed or truncated segments, and corrupt offsets
//! or leader epochs in the last batch.

use std::io::ErrorKind;
use std::path::Path;

use super::PartitionLog;
use crate::error::StorageError;
use crate::mutex::lock;
use crate::segment::intact_batches::segment_bases;
use crate::segment::scan::scan;

impl PartitionLog {
    /// Checks that the log's files still exist under their names. Writes to a removed file succeed, but are lost when
    /// the process ends.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if a segment is missing or truncated, or an I/O error.
    pub fn check_files(&self) -> Result<(), StorageError> {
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
        if let Some(damage) = self.damage().pop().filter(|damage| damage.offsets.end >= self.log_end_offset()) {
            return Ok(Some(damage.offsets.start));
        }
        let (disk, segments) = (&*self.shared.disk, self.segments());
        let Some(segment) = segments.iter().rfind(|segment| segment.size() > 0) else { return Ok(None) };
        let file = segment.file(disk)?;
        // This closure returns the end offset of the second-to-last batch, and the base offset and epoch of the last
        // batch.
        let read_last = |from_offset: i64| {
            let (mut previous_end, mut last) = (segment.base_offset(), None);
            let range = segment.position_before(disk, from_offset)?..segment.size();
            let scan_end = scan(&*file, segment.path(), range, false, |batch, _| {
                last = Some((previous_end, batch.base_offset(), batch.partition_leader_epoch()));
                previous_end = batch.next_offset();
                Ok(())
            })?;
            Ok::<_, StorageError>(last.filter(|_| scan_end.invalid.is_none()))
        };
        let Some((_, base_offset, _)) = read_last(self.log_end_offset() - 1)? else { return Ok(None) };
        // Scan again from an earlier offset: the first scan may have started at the last batch and missed its
        // predecessor.
        let Some((previous_end, _, epoch)) = read_last(base_offset - 1)? else { return Ok(None) };
        if base_offset > previous_end && !self.expects_gaps() {
            return Ok(Some(previous_end));
        }
        let last_epoch = self.last_epoch();
        let has_implausible_epoch = last_epoch > epoch.min(leader_epoch) && last_epoch >= 0;
        Ok(self.end_offset_for_epoch(last_epoch - 1).filter(|_| has_implausible_epoch).map(|(_, start)| start))
    }

    fn compare_files(&self) -> Result<(), StorageError> {
        let (disk, segments) = (&*self.shared.disk, self.segments());
        let Some(active) = segments.last() else { return Ok(()) };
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
        let expected_bytes = active.size();
        let length = disk.open(active.path(), false).and_then(|file| file.len());
        match length.map_err(StorageError::io("read", active.path()))? {
            length if length < expected_bytes => damaged(active.path(), length, "the segment was truncated"),
            _ => Ok(()),
        }
    }
}
