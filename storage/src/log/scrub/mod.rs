//! Scrubbing: reading a log's segments to find corruption before a reader does.
//!
//! A segment is verified without any lock, while retention, compaction and truncation continue. Those operations can
//! make the segment's file look corrupt, so damage counts only if the segment is afterwards still in the log and was
//! not truncated in between. Confirmed damage is recorded in the segment, and reads skip the damaged range.

mod block_reader;
mod verify;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::PartitionLog;
use super::cleaner::Throttler;
use crate::error::StorageError;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::mutex::lock;
use crate::segment::{Damage, Segment};
use block_reader::{BlockReader, ReadMode};
use verify::{SegmentBounds, Verifier};

/// A consistent snapshot of a segment and its expected bounds and epochs.
struct ScrubTarget {
    segment: Arc<Segment>,
    truncations: u64,
    bounds: SegmentBounds,
    epochs: LeaderEpochs,
}

/// A `Throttler` without a rate limit, for checks of a few batches.
struct Unthrottled;

impl Throttler for Unthrottled {
    fn throttle(&self, _bytes: u64, is_cancelled: &dyn Fn() -> bool) -> bool {
        !is_cancelled()
    }
}

impl PartitionLog {
    /// Verifies every segment on disk, bypassing the page cache where the file system allows it, and calls `on_damage`
    /// with newly found damage. Returns early if `throttler` cancels or the log is closed. Blocks on disk I/O.
    ///
    /// # Errors
    /// Only failures that do not indicate damage, such as a lack of file descriptors.
    pub fn scrub(&self, throttler: &dyn Throttler, on_damage: &mut dyn FnMut(Damage)) -> Result<(), StorageError> {
        let bases: Vec<i64> = self.segments().iter().map(|segment| segment.base_offset()).collect();
        for base in bases {
            let Some(scrub_target) =
                self.scrub_target(base).filter(|scrub_target| scrub_target.bounds.offsets.start == base)
            else {
                continue;
            };
            let mut stale = scrub_target.segment.damage();
            let is_cancelled = || self.is_closed();
            let reader = BlockReader::new(
                &*self.shared.disk,
                scrub_target.segment.path(),
                ReadMode::Uncached,
                throttler,
                &is_cancelled,
            );
            let mut verifier = Verifier::new(reader, scrub_target.bounds.clone(), &scrub_target.epochs);
            while let Some(damage) = verifier.next_damage()? {
                stale.retain(|known| known.bytes.start != damage.bytes.start);
                if !self.confirm_damage(&scrub_target, damage, on_damage) {
                    break;
                }
            }
            if verifier.is_cancelled() {
                break;
            }
            // Forget recorded damage that now reads correctly: it was a transient read error, or the data has been
            // restored.
            scrub_target.segment.clear_damage(&stale);
        }
        Ok(())
    }

    /// Verifies the batch that contains `offset` and its neighbors through the page cache, as readers see them. Calls
    /// `on_damage` with newly found damage. Blocks on disk I/O.
    ///
    /// # Errors
    /// As for [`PartitionLog::scrub`].
    pub fn verify_around(&self, offset: i64, on_damage: &mut dyn FnMut(Damage)) -> Result<(), StorageError> {
        let Some(scrub_target) = self.scrub_target(offset) else { return Ok(()) };
        let (disk, is_cancelled) = (&*self.shared.disk, || self.is_closed());
        let reader = BlockReader::new(disk, scrub_target.segment.path(), ReadMode::Cached, &Unthrottled, &is_cancelled);
        let mut verifier = Verifier::new(reader, scrub_target.bounds.clone(), &scrub_target.epochs);
        verifier.restrict(scrub_target.segment.position_before(disk, offset - 1)?, offset)?;
        while let Some(damage) = verifier.next_damage()? {
            if !self.confirm_damage(&scrub_target, damage, on_damage) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the known damage at or above the log start offset, in log order.
    pub fn damage(&self) -> Vec<Damage> {
        let (segments, start) = (self.segments(), self.log_start_offset());
        segments.iter().flat_map(|segment| segment.damage()).filter(|damage| damage.offsets.end > start).collect()
    }

    /// Returns a snapshot of the segment that holds `offset`, for verification.
    fn scrub_target(&self, offset: i64) -> Option<ScrubTarget> {
        // Take the writer lock, because the segment sizes, the log end offset and the leader epochs are consistent only
        // between writes.
        let _writer = lock(&self.writer);
        let segments = self.segments();
        let index = segments.partition_point(|segment| segment.base_offset() <= offset).checked_sub(1)?;
        let segment = Arc::clone(&segments[index]);
        let end = segments.get(index + 1).map_or(self.log_end_offset(), |next| next.base_offset());
        let was_compacted = self.config().compact || self.cleaner.cleaned_offset.load(Ordering::Acquire) > 0;
        // A segment's batches may end before the next segment's base offset in two cases: the log was compacted, or a
        // follower rolled at an offset gap too wide for an index entry.
        let may_end_early = was_compacted || !segment.can_hold(end);
        let bounds = SegmentBounds { bytes: segment.size(), offsets: segment.base_offset()..end, may_end_early };
        Some(ScrubTarget { truncations: segment.truncations(), segment, bounds, epochs: lock(&self.epochs).clone() })
    }

    /// Records the damage. Returns false instead if the segment has changed since `scrub_target` was taken.
    fn confirm_damage(&self, scrub_target: &ScrubTarget, damage: Damage, on_damage: &mut dyn FnMut(Damage)) -> bool {
        // Taking the writer lock waits for any deletion, compaction swap or truncation that is under way.
        let writer = lock(&self.writer);
        let is_in_log = self.segments().iter().any(|segment| Arc::ptr_eq(segment, &scrub_target.segment));
        if self.check_open().is_err() || !is_in_log || scrub_target.segment.truncations() != scrub_target.truncations {
            return false;
        }
        let is_new = scrub_target.segment.record_damage(damage.clone());
        drop(writer);
        if is_new && damage.offsets.end > self.log_start_offset() {
            on_damage(damage);
        }
        true
    }
}
