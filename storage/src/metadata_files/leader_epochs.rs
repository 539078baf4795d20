//! `leader-epoch-checkpoint`: the first offset of each leader epoch (KIP-101).

use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};

use super::checkpoint::{read_rows, write_rows, write_rows_without_dir_sync};
use crate::StorageError;
use crate::disk::Disk;

pub(crate) const FILE: &str = "leader-epoch-checkpoint";

/// Leader epochs and their start offsets, both ascending.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderEpochs {
    entries: Vec<(i32, i64)>,
    /// Whether the entries differ from the file, for example after a failed write.
    unsaved: bool,
    /// Whether the last epoch has no records yet. Recovery discards such an epoch, so it need not be persisted.
    is_last_empty: bool,
}

impl LeaderEpochs {
    /// Reads the file in a partition directory. Returns `None` if it is missing or corrupt; the epochs must then be
    /// rebuilt from the batches.
    pub(crate) fn open(disk: &dyn Disk, dir: &Path) -> Result<Option<LeaderEpochs>, StorageError> {
        let Some(rows) = read_rows(disk, &path(dir))? else { return Ok(None) };
        let mut epochs = LeaderEpochs::default();
        for row in rows {
            let mut fields = row.split(' ');
            let entry = (fields.next().and_then(|w| w.parse().ok()), fields.next().and_then(|w| w.parse().ok()));
            let (Some(epoch), Some(start)) = entry else { return Ok(None) };
            epochs.assign(epoch, start);
        }
        epochs.unsaved = false;
        Ok(Some(epochs))
    }

    /// Writes the file if the entries have changed.
    pub(crate) fn save(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        if self.unsaved {
            write_rows(disk, &path(dir), self.rows())?;
            (self.unsaved, self.is_last_empty) = (false, false);
        }
        Ok(())
    }

    /// Returns a copy for [`LeaderEpochs::write_without_dir_sync`] if there are unsaved changes, and marks them as saved.
    pub(crate) fn take_unsaved(&mut self) -> Option<LeaderEpochs> {
        if !std::mem::take(&mut self.unsaved) {
            return None;
        }
        self.is_last_empty = false;
        Some(self.clone())
    }

    /// Whether there are changes that are not in the file.
    pub(crate) fn is_unsaved(&self) -> bool {
        self.unsaved
    }

    /// Marks the entries as unsaved again after a failed write.
    pub(crate) fn mark_unsaved(&mut self) {
        self.unsaved = true;
    }

    /// Writes the file. The caller must fsync the directory.
    pub(crate) fn write_without_dir_sync(&self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        write_rows_without_dir_sync(disk, &path(dir), self.rows())
    }

    /// Returns a checksum of the entries. Kafka's file format has no field for a checksum, so it is stored in the
    /// partition inventory.
    pub(crate) fn checksum(&self) -> u32 {
        self.entries.iter().fold(0, add_to_checksum)
    }

    /// If the entries had `checksum` until further ones were added, returns where the first of those starts.
    pub(crate) fn start_offset_after(&self, checksum: u32) -> Option<i64> {
        let mut prefix_checksum = 0;
        for entry @ (_, start) in &self.entries {
            if prefix_checksum == checksum {
                return Some(*start);
            }
            prefix_checksum = add_to_checksum(prefix_checksum, entry);
        }
        None
    }

    fn rows(&self) -> impl ExactSizeIterator<Item = String> {
        self.entries.iter().map(|(epoch, start)| format!("{epoch} {start}"))
    }

    /// Records that the leader of `epoch` wrote a batch at `offset`, the log end offset. Returns true if an entry was
    /// added.
    ///
    /// If a later epoch starts at `offset`, it has no records, and its entry is removed. Keeping that entry would imply
    /// that `epoch` ended before this batch, and followers would truncate their records.
    pub(crate) fn assign(&mut self, epoch: i32, offset: i64) -> bool {
        self.assign_after_gap(offset, epoch, offset)
    }

    /// Like `assign`, but allows a compaction gap between `log_end` and `offset`.
    pub(crate) fn assign_after_gap(&mut self, log_end: i64, epoch: i32, offset: i64) -> bool {
        if self.epoch_for_offset(offset) == Some(epoch) {
            // If this is the epoch's first batch, mark the entries as unsaved: the epoch must be in the file before
            // that batch is flushed.
            self.unsaved |= std::mem::take(&mut self.is_last_empty);
            return false;
        }
        self.truncate_from_end(log_end.min(offset));
        self.assign_if_newer(epoch, offset)
    }

    /// Records that `epoch` starts at the log end offset, before it has written anything.
    pub(crate) fn begin_epoch(&mut self, epoch: i32, log_end: i64) {
        if self.entries.last().is_none_or(|(last, _)| *last < epoch) {
            self.truncate_from_end(log_end);
            self.entries.push((epoch, log_end));
            self.is_last_empty = true;
        }
    }

    /// Records that the leader of `epoch` wrote a batch at `offset`, unless the same or a later epoch is already known.
    /// Returns true if an entry was added.
    pub(crate) fn assign_if_newer(&mut self, epoch: i32, offset: i64) -> bool {
        if epoch < 0 || self.entries.last().is_some_and(|(last, _)| *last >= epoch) {
            return false;
        }
        self.truncate_from_end(offset);
        self.entries.push((epoch, offset));
        self.unsaved = true;
        true
    }

    /// Where the first epoch starts.
    pub(crate) fn start_offset(&self) -> Option<i64> {
        self.entries.first().map(|(_, start)| *start)
    }

    /// Whether an epoch has records below `offset`.
    pub(crate) fn starts_before(&self, offset: i64) -> bool {
        self.start_offset().is_some_and(|start| start < offset)
    }

    /// The epochs that start at one of `offsets`, with their start offsets.
    pub(crate) fn starting_in(&self, offsets: RangeInclusive<i64>) -> &[(i32, i64)] {
        let later = &self.entries[self.entries.partition_point(|(_, start)| start < offsets.start())..];
        &later[..later.partition_point(|(_, start)| start <= offsets.end())]
    }

    /// Returns the leader epoch in which `offset` was written.
    pub(crate) fn epoch_for_offset(&self, offset: i64) -> Option<i32> {
        let index = self.entries.partition_point(|(_, start)| *start <= offset).checked_sub(1)?;
        Some(self.entries[index].0)
    }

    /// Returns the leader epoch in which the batch with `offsets` was written. The first epoch starts at the log start
    /// offset, which may lie inside a batch that readers still get whole.
    pub(crate) fn epoch_for_batch(&self, offsets: &Range<i64>) -> Option<i32> {
        let first = || self.entries.first().filter(|(_, start)| offsets.contains(start)).map(|(epoch, _)| *epoch);
        self.epoch_for_offset(offsets.start).or_else(first)
    }

    /// Whether the batch with `offsets` was written in `epoch`, as far as that is known.
    pub(crate) fn agrees(&self, offsets: &Range<i64>, epoch: i32) -> bool {
        self.epoch_for_batch(offsets).is_none_or(|recorded| recorded == epoch)
    }

    /// Returns the largest epoch not above `epoch` and its end offset. An epoch older than all known epochs ends at
    /// the start of the first known epoch (KIP-279).
    pub(crate) fn end_offset_for(&self, epoch: i32, log_end: i64) -> Option<(i32, i64)> {
        let Some(index) = self.entries.partition_point(|(other, _)| *other <= epoch).checked_sub(1) else {
            return self.entries.first().map(|(_, start)| (epoch, *start));
        };
        let end = self.entries.get(index + 1).map_or(log_end, |(_, start)| *start);
        Some((self.entries[index].0, end))
    }

    /// Removes the epochs that start at or after `offset`. Returns true if any was removed.
    pub(crate) fn truncate_from_end(&mut self, offset: i64) -> bool {
        let before = self.entries.len();
        self.entries.retain(|(_, start)| *start < offset);
        let removed = before - self.entries.len();
        if removed > 0 {
            // An epoch without records is always the last entry and need not be in the file, so removing only that
            // entry requires no save.
            self.unsaved |= removed > usize::from(std::mem::take(&mut self.is_last_empty));
        }
        removed > 0
    }

    /// Truncates the epochs from both sides.
    pub(crate) fn restrict_to(&mut self, offsets: Range<i64>) -> &mut LeaderEpochs {
        self.truncate_from_start(offsets.start);
        self.truncate_from_end(offsets.end);
        self
    }

    /// Removes the epochs that ended before `offset`, and raises the first epoch's start to `offset`. Returns true if
    /// anything changed.
    pub(crate) fn truncate_from_start(&mut self, offset: i64) -> bool {
        let first = self.entries.partition_point(|(_, start)| *start <= offset).saturating_sub(1);
        self.entries.drain(..first);
        let moved = self.entries.first_mut().is_some_and(|(_, start)| {
            let old = *start;
            *start = old.max(offset);
            old < offset
        });
        self.unsaved |= first > 0 || moved;
        first > 0 || moved
    }
}

fn add_to_checksum(checksum: u32, (epoch, start): &(i32, i64)) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(checksum, &epoch.to_be_bytes()), &start.to_be_bytes())
}

fn path(dir: &Path) -> PathBuf {
    dir.join(FILE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epoch_ends_at_the_start_of_the_next_epoch() {
        let mut epochs = LeaderEpochs::default();
        assert!(epochs.assign(1, 0) && epochs.assign(3, 10) && !epochs.assign(2, 20));
        assert_eq!(epochs.end_offset_for(0, 30), Some((0, 0)));
        assert_eq!(LeaderEpochs::default().end_offset_for(0, 30), None);
        assert_eq!(epochs.end_offset_for(1, 30), Some((1, 10)));
        assert_eq!(epochs.end_offset_for(2, 30), Some((1, 10)));
        assert_eq!(epochs.end_offset_for(9, 30), Some((3, 30)));
        assert_eq!((epochs.epoch_for_offset(9), epochs.epoch_for_offset(10)), (Some(1), Some(3)));
    }

    #[test]
    fn empty_epoch_is_removed_when_an_older_epoch_continues() {
        let mut epochs = LeaderEpochs::default();
        epochs.assign(3, 0);
        epochs.begin_epoch(7, 10);
        assert_eq!((epochs.end_offset_for(3, 10), epochs.end_offset_for(7, 10)), (Some((3, 10)), Some((7, 10))));
        epochs.assign(3, 10);
        assert_eq!((epochs.end_offset_for(3, 15), epochs.end_offset_for(7, 15)), (Some((3, 15)), Some((3, 15))));
        // The empty epoch 7 is also removed when the next batch is from an older epoch (5) that this log has not seen
        // before.
        epochs.begin_epoch(7, 15);
        epochs.assign(5, 15);
        assert_eq!((epochs.end_offset_for(3, 20), epochs.end_offset_for(7, 20)), (Some((3, 15)), Some((5, 20))));
    }

    #[test]
    fn empty_epoch_is_removed_after_a_compaction_gap_too() {
        let mut epochs = LeaderEpochs::default();
        epochs.assign(3, 0);
        epochs.begin_epoch(7, 10);
        epochs.assign_after_gap(10, 3, 12);
        assert_eq!((epochs.epoch_for_offset(12), epochs.end_offset_for(7, 15)), (Some(3), Some((3, 15))));
        epochs.begin_epoch(7, 15);
        epochs.assign_after_gap(15, 5, 18);
        assert_eq!((epochs.end_offset_for(3, 20), epochs.end_offset_for(7, 20)), (Some((3, 18)), Some((5, 20))));
    }

    #[test]
    fn epoch_is_persisted_only_once_it_has_records() {
        let mut epochs = LeaderEpochs::default();
        epochs.begin_epoch(1, 0);
        epochs.begin_epoch(2, 0);
        assert!(epochs.take_unsaved().is_none(), "a log without records has no files");
        assert!(
            !epochs.assign(2, 0) && epochs.take_unsaved().is_some_and(|saved| saved.epoch_for_offset(0) == Some(2))
        );
        epochs.begin_epoch(3, 5);
        epochs.mark_unsaved();
        assert!(epochs.take_unsaved().is_some());
        assert!(epochs.truncate_from_end(5) && epochs.take_unsaved().is_some(), "the epoch was persisted");
    }

    #[test]
    fn truncation_removes_epochs_from_either_end() {
        let mut epochs = LeaderEpochs::default();
        epochs.assign(1, 0);
        epochs.assign(2, 10);
        epochs.assign(3, 20);
        assert!(epochs.truncate_from_start(15));
        assert_eq!((epochs.epoch_for_offset(12), epochs.epoch_for_offset(15)), (None, Some(2)));
        assert!(epochs.truncate_from_end(20) && epochs.epoch_for_offset(1 << 40) == Some(2));
    }
}
