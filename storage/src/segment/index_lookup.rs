//! Lookups in the offset and time indexes, which have no checksums.
//!
//! An entry is used only if the batch that it names agrees with it. Otherwise, and if the index cannot be read, the
//! lookup starts at the beginning of the segment, and the segment becomes suspect, so that its indexes are rebuilt.

use std::cmp::Ordering;

use super::Segment;
use super::index::{OFFSET_ENTRY_BYTES, parse_offset_entry, parse_time_entry};
use crate::StorageError;
use crate::disk::Disk;
use crate::mutex::lock;

/// An offset index entry: the last offset and the position of a batch.
pub(super) type OffsetEntry = (i64, u64);

impl Segment {
    /// Returns the position of a batch that starts at or before `offset`, or 0.
    pub(crate) fn position_before(&self, disk: &dyn Disk, offset: i64) -> Result<u64, StorageError> {
        let (mut offset, mut is_exact_needed) = (offset, true);
        while let Some((last_offset, position)) = self.offset_entry_before(disk, offset)? {
            let header = self.header_at(&*self.file(disk)?, position)?;
            match header.map(|header| header.last_offset.cmp(&last_offset)) {
                // Apache Kafka's followers write one entry for several batches, with the position of the first. But the
                // batch's base offset may also be too low, which only a scan from an earlier batch reveals.
                Some(Ordering::Less) if is_exact_needed => (offset, is_exact_needed) = (last_offset - 1, false),
                Some(Ordering::Less | Ordering::Equal) => return Ok(position),
                Some(Ordering::Greater) | None => {
                    self.mark_suspect();
                    break;
                }
            }
        }
        Ok(0)
    }

    /// Returns the last entry at or below `offset`, unchecked.
    pub(super) fn offset_entry_before(
        &self,
        disk: &dyn Disk,
        offset: i64,
    ) -> Result<Option<OffsetEntry>, StorageError> {
        let Ok(relative_offset) = u32::try_from(offset.saturating_sub(self.base_offset)) else { return Ok(None) };
        let entry = self.last_offset_entry(disk, |entry| parse_offset_entry(entry).0 <= relative_offset)?;
        let entry = entry.as_ref().map(parse_offset_entry);
        Ok(entry.map(|(relative_offset, position)| (self.base_offset + i64::from(relative_offset), position.into())))
    }

    /// Returns the last entry that satisfies `is_before`, unchecked.
    pub(super) fn last_offset_entry(
        &self,
        disk: &dyn Disk,
        is_before: impl Fn(&[u8; OFFSET_ENTRY_BYTES]) -> bool,
    ) -> Result<Option<[u8; OFFSET_ENTRY_BYTES]>, StorageError> {
        let found = lock(&self.indexes).offset.last_where(disk, is_before);
        self.default_if_damaged(found)
    }

    /// Returns the offset from which to scan for the first record at or after `timestamp`: that of the last time index
    /// entry with an earlier timestamp, or else the base offset.
    pub(crate) fn offset_before_time(&self, disk: &dyn Disk, timestamp: i64) -> Result<i64, StorageError> {
        let found = lock(&self.indexes).time.last_where(disk, |entry| parse_time_entry(entry).0 < timestamp);
        let Some(entry) = self.default_if_damaged(found)? else { return Ok(self.base_offset) };
        let (entry_timestamp, relative_offset) = parse_time_entry(&entry);
        let offset = self.base_offset + i64::from(relative_offset);
        if self.header_of(disk, offset)?.is_some_and(|header| header.max_timestamp == entry_timestamp) {
            return Ok(offset);
        }
        self.mark_suspect();
        Ok(self.base_offset)
    }
}
