//! Finds where the records of a damaged log end, for an election that weighs it against the intact logs.
//!
//! An end that is too high keeps the partition waiting for the operator, and one that is too low can lose records. So a batch's
//! base offset, which no checksum covers, is corrected only if one flipped bit explains it and no recorded gap does.

use std::ops::ControlFlow;
use std::path::Path;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::metadata_files::copied_gaps;
use crate::segment::intact_batches::{segment_bases, visit_intact};

#[derive(Default)]
pub(super) struct IntactEnd {
    /// The offset after the last intact batch.
    pub(super) offset: i64,
    /// The highest leader epoch in the segment.
    pub(super) epoch: Option<i32>,
}

impl IntactEnd {
    /// Reads the last segment in `dir`.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Result<IntactEnd, StorageError> {
        segment_bases(disk, dir)?.pop().map_or(Ok(IntactEnd::default()), |base| IntactEnd::of_segment(disk, dir, base))
    }

    pub(super) fn of_segment(disk: &dyn Disk, dir: &Path, base: i64) -> Result<IntactEnd, StorageError> {
        let gaps_end = copied_gaps::read(disk, dir)?;
        let (mut end, mut next_position) = (IntactEnd { offset: base, epoch: None }, 0);
        visit_intact(disk, dir, base, |batch, position| {
            let (claimed, expected) = (batch.base_offset(), end.offset.max(gaps_end));
            let is_flipped = position == next_position && claimed > expected && (claimed ^ expected).count_ones() == 1;
            end.offset = end.offset.max(batch.next_offset() - if is_flipped { claimed - expected } else { 0 });
            end.epoch = end.epoch.max(Some(batch.partition_leader_epoch()));
            next_position = position + batch.size_bytes() as u64;
            ControlFlow::Continue(())
        })?;
        Ok(end)
    }
}
