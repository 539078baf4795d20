//! Decides whether a gap in a log's offsets is damage.
//!
//! Compaction leaves gaps, and they stay when `cleanup.policy` changes. So before a log gets its first gap, by compaction,
//! replication or a restore, it records that in the cleaner checkpoint. A gap in any other log is one of these:
//!
//! - Next to an overlap, or at the end of a segment: damage, which reads and the scrubber find.
//! - Before the last batch when the log is opened: damage, because the log end offset was derived from that batch.
//! - Elsewhere: unexplained. An earlier release copied gaps from the leader without recording that, both legitimate
//!   ones and damage. Only another replica can tell them apart.

use std::ops::Range;
use std::sync::atomic::Ordering;

use super::PartitionLog;
use crate::error::StorageError;
use crate::mutex::lock;
use crate::segment::header::BatchHeader;
use crate::segment::{Damage, Segment};

/// Offsets without records between two batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetGap {
    /// The missing offsets. They end at the base offset of the next batch.
    pub offsets: Range<i64>,
    /// The CRC of the next batch, which identifies it at any base offset.
    pub next_crc: u32,
}

impl PartitionLog {
    /// Whether the log is compacted, or is known to have legitimate gaps.
    pub fn expects_gaps(&self) -> bool {
        self.cleaned_offset() > 0 || self.config().compact
    }

    /// The offset from which no batch is missing. Below it, leader epochs that were copied or rebuilt from the batches may be
    /// missing or start late.
    pub fn gaps_end_offset(&self) -> i64 {
        // A pass finds nothing that replaces its last record.
        self.copied_gaps_end.load(Ordering::Acquire).max(self.cleaned_offset() - 1)
    }

    /// Durably records that the log has legitimate gaps, with the lowest cleaner offset that a checkpoint stores. The
    /// caller must hold the writer lock.
    pub(super) fn expect_gaps(&self) -> Result<(), StorageError> {
        if self.cleaned_offset() == 0 {
            self.shared.checkpoints.set_cleaned_offset(&*self.shared.disk, &self.partition, 1)?;
            self.cleaner.cleaned_offset.fetch_max(1, Ordering::AcqRel);
        }
        Ok(())
    }

    /// Whether a segment's batches may end before `end_offset`, where the next segment starts. Besides compaction, a
    /// follower causes that when it rolls at a gap too wide for an index entry.
    pub(super) fn may_end_early(&self, segment: &Segment, end_offset: i64) -> bool {
        self.expects_gaps() || !segment.can_hold(end_offset)
    }

    /// Returns a gap that the scrubber found and cannot judge, until it is accepted or rejected.
    pub fn unexplained_gap(&self) -> Option<OffsetGap> {
        lock(&self.scrub.unexplained_gap).clone().filter(|_| !self.expects_gaps())
    }

    /// Records that the unexplained gap is legitimate, and so the log's other gaps too. Blocks on disk I/O.
    ///
    /// # Errors
    /// If the log is closed, or the checkpoint cannot be written.
    pub fn accept_gaps(&self) -> Result<(), StorageError> {
        let _writer = lock(&self.writer);
        self.check_open()?;
        lock(&self.scrub.unexplained_gap).take();
        self.expect_gaps()
    }

    /// Records that the batch after `gap` has a wrong base offset. Returns the damage, unless the batch is gone. Blocks
    /// on disk I/O.
    ///
    /// # Errors
    /// An I/O error.
    pub fn reject_gap(&self, gap: &OffsetGap) -> Result<Option<Damage>, StorageError> {
        let (_writer, segments) = (lock(&self.writer), self.segments());
        lock(&self.scrub.unexplained_gap).take();
        let Some(segment) = segments.iter().rfind(|segment| segment.base_offset() <= gap.offsets.start) else {
            return Ok(None);
        };
        let next = segment.header_of(&*self.shared.disk, gap.offsets.start)?;
        let next = next.filter(|next| next.base_offset == gap.offsets.end);
        Ok(next.map(|next| record_moved_batch(segment, gap.offsets.start, &next)))
    }

    /// The flushed offset, or the end of the batches before a last one that has moved. A recovery point after that batch would
    /// confirm its offset at the next start.
    pub(crate) fn trusted_flushed_offset(&self) -> i64 {
        let flushed_offset = self.flushed_offset();
        let gap_start = self.segments().last().and_then(|active| active.gap_before_moved_batch(flushed_offset));
        gap_start.map_or(flushed_offset, |offset| offset.min(flushed_offset))
    }

    /// Checks the base offset of the last batch of a log that was just opened. If it is too high, nothing overlaps it, and
    /// the next append would hide the damage for good.
    pub(super) fn check_last_batch(&self) {
        let recovery_point = self.shared.checkpoints.recovery_point_and_log_start(&self.partition).0;
        let (segments, end_offset) = (self.segments(), self.log_end_offset());
        let Some(segment) = segments.last().filter(|_| recovery_point != end_offset) else { return };
        // The scrubber reports a segment that cannot be read.
        let Ok(Some((gap_start, last))) = segment.gap_before_last_batch(&*self.shared.disk) else { return };
        // The log cannot have ended in a gap, unless it was compacted there since.
        let has_ended_in_gap =
            (gap_start + 1..end_offset).contains(&recovery_point) && self.cleaned_offset() <= gap_start;
        // An earlier release has copied gaps without recording that, but the recovery point has confirmed those.
        let is_new_gap = self.cleaned_offset().max(self.copied_gaps_end.load(Ordering::Acquire)) < last.base_offset;
        // A restore ends a log with an empty batch after a gap.
        if last.record_count > 0 && (has_ended_in_gap || is_new_gap || !self.expects_gaps()) {
            *lock(&self.scrub.unreported) = Some(record_moved_batch(segment, gap_start, &last));
        }
    }
}

fn record_moved_batch(segment: &Segment, gap_start: i64, batch: &BatchHeader) -> Damage {
    let damage = Damage {
        path: segment.path().to_owned(),
        bytes: batch.position..batch.end_position(),
        offsets: gap_start..batch.last_offset.saturating_add(1),
        reason: format!("a batch has base offset {}, but compaction left no gap at {gap_start}", batch.base_offset),
        has_outside_evidence: true,
    };
    segment.record_damage(damage.clone());
    damage
}
