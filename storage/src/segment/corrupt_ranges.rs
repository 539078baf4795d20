//! The parts of a segment that are known to be corrupt, which no read returns.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use super::Segment;
use crate::error::StorageError;
use crate::mutex::lock;

/// A corrupt part of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The segment's file.
    pub path: PathBuf,
    /// The corrupt byte range in the file. It is never served to readers.
    pub bytes: Range<u64>,
    /// The offsets that cannot be read.
    pub offsets: Range<i64>,
    /// The problem found at the start of the range.
    pub reason: String,
    /// Whether only evidence outside the segment shows the damage, so that a scrub finds nothing wrong there.
    pub(crate) has_outside_evidence: bool,
}

impl Damage {
    /// Returns the error for a read of a damaged offset.
    pub fn to_error(&self) -> StorageError {
        StorageError::Corrupt { path: self.path.clone(), position: self.bytes.start, reason: self.reason.clone() }
    }
}

impl Segment {
    /// Returns the known damage in file order.
    pub(crate) fn damage(&self) -> Vec<Damage> {
        lock(&self.damage).clone()
    }

    pub(crate) fn is_damaged(&self) -> bool {
        !lock(&self.damage).is_empty()
    }

    /// If the batch that ends at `end_offset` has a wrong base offset, returns the start of the gap before it. No file may
    /// then record `end_offset`, because that would confirm the batch at the next start.
    pub(crate) fn gap_before_moved_batch(&self, end_offset: i64) -> Option<i64> {
        let is_moved = |damage: &&Damage| damage.has_outside_evidence && damage.offsets.end >= end_offset;
        lock(&self.damage).last().filter(is_moved).map(|damage| damage.offsets.start)
    }

    /// Records damage, replacing any entries that overlap it. Returns true if no entry overlapped.
    pub(crate) fn record_damage(&self, new: Damage) -> bool {
        let mut all = lock(&self.damage);
        let before = all.len();
        let Range { start, end } = new.bytes;
        all.retain(|known| known.bytes.start != start && (known.bytes.end <= start || end <= known.bytes.start));
        let (is_new, index) = (all.len() == before, all.partition_point(|known| known.bytes.start < start));
        all.insert(index, new);
        is_new
    }

    pub(crate) fn clear_damage(&self, resolved: &[Damage]) {
        lock(&self.damage).retain(|known| known.has_outside_evidence || !resolved.contains(known));
    }

    /// Returns how many times the segment was truncated. A change shows that file positions obtained earlier are
    /// invalid.
    pub(crate) fn truncations(&self) -> u64 {
        self.truncations.load(Ordering::Acquire)
    }

    /// Records a truncation at `position`.
    pub(super) fn record_truncation(&self, position: u64) {
        self.truncations.fetch_add(1, Ordering::AcqRel);
        lock(&self.damage).retain(|known| known.bytes.start < position);
    }

    /// Returns the undamaged byte range that contains `offset`.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if `offset` is in a damaged range.
    pub(super) fn intact_around(&self, offset: i64) -> Result<Range<u64>, StorageError> {
        let mut start = 0;
        for damage in lock(&self.damage).iter() {
            if offset < damage.offsets.start {
                return Ok(start..damage.bytes.start);
            }
            if offset < damage.offsets.end {
                return Err(damage.to_error());
            }
            start = damage.bytes.end;
        }
        Ok(start..self.size())
    }
}
