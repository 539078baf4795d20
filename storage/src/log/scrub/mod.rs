//! Scrubbing: reading a log's segments to find corruption before a reader does.
//!
//! A segment is verified without any lock, while retention, compaction and truncation continue. Those operations can
//! make the segment's file look corrupt, so damage counts only if the segment is afterwards still in the log and was
//! not truncated in between. Confirmed damage is recorded in the segment, and reads skip the damaged range.

mod block_reader;
mod suspects;
mod verify;

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use super::cleaner::Throttler;
use super::offset_gaps::OffsetGap;
use super::writer_role::WriterRole;
use super::{ALL_COMMITTED, PartitionLog};
use crate::error::StorageError;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::mutex::lock;
use crate::segment::{Damage, Segment};
use block_reader::{BlockReader, ReadMode};
use verify::{SegmentBounds, Verifier};

/// A log's findings that wait for someone to act on them.
#[derive(Debug, Default)]
pub(super) struct ScrubState {
    /// Damage that was found while the log was opened, and has not been reported.
    pub(super) unreported: Mutex<Option<Damage>>,
    /// An offset gap that neither compaction nor damage is known to explain.
    pub(super) unexplained_gap: Mutex<Option<OffsetGap>>,
    /// Held while suspect segments are checked, because two rebuilds would share their temporary files.
    checking: Mutex<()>,
}

/// What to verify of a segment, and how.
#[derive(Clone, Copy)]
enum Scope<'a> {
    /// All of it on the disk, at a limited rate.
    OnDisk(&'a dyn Throttler),
    /// All of it through the page cache, as readers see it.
    Cached,
    /// The batch at an offset and its neighbors, through the page cache.
    Around(i64),
}

/// A consistent snapshot of a segment and its expected bounds and epochs.
struct ScrubTarget {
    segment: Arc<Segment>,
    truncations: u64,
    bounds: SegmentBounds,
    epochs: LeaderEpochs,
    role: WriterRole,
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
    /// with newly found damage. A damaged index makes its segment suspect; see [`PartitionLog::check_suspects`]. Returns
    /// early if `throttler` cancels or the log is closed. Blocks on disk I/O.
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
            let is_finished = self.verify(&scrub_target, Scope::OnDisk(throttler), &mut |damage| {
                stale.retain(|known| known.bytes.start != damage.bytes.start);
                self.confirm_damage(&scrub_target, damage, on_damage)
            })?;
            if !is_finished {
                break;
            }
            scrub_target.segment.check_indexes(&*self.shared.disk)?;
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
        let mut confirm = |damage| self.confirm_damage(&scrub_target, damage, on_damage);
        self.verify(&scrub_target, Scope::Around(offset), &mut confirm).map(drop)
    }

    /// Returns the damage that includes `offset`, without recording it. Blocks on disk I/O.
    pub(super) fn find_damage_at(&self, offset: i64) -> Result<Option<Damage>, StorageError> {
        let (Some(scrub_target), mut found) = (self.scrub_target(offset), None) else { return Ok(None) };
        self.verify(&scrub_target, Scope::Around(offset), &mut |damage| {
            found = Some(damage).filter(|damage| damage.offsets.contains(&offset));
            if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(found)
    }

    /// Calls `on_damage` with each damaged range in `scope` until it breaks. Returns false if the scan was cancelled.
    fn verify(
        &self,
        scrub_target: &ScrubTarget,
        scope: Scope<'_>,
        on_damage: &mut dyn FnMut(Damage) -> ControlFlow<()>,
    ) -> Result<bool, StorageError> {
        let (disk, segment, is_cancelled) = (&*self.shared.disk, &scrub_target.segment, || self.is_closed());
        let reader = match scope {
            Scope::OnDisk(throttler) => {
                BlockReader::new(disk, segment.path(), ReadMode::Uncached, throttler, &is_cancelled)
            }
            _ => BlockReader::new(disk, segment.path(), ReadMode::Cached, &Unthrottled, &is_cancelled),
        };
        let has_low_epoch = |offset| self.has_low_epoch(scrub_target, offset);
        let is_closed = self.active_segment().0 > segment.base_offset();
        let is_replaced =
            |offset| self.has_low_first_batch(scrub_target, offset) || is_closed && segment.lacks_max_timestamp(disk);
        let (bounds, epochs) = (scrub_target.bounds.clone(), &scrub_target.epochs);
        let mut verifier = Verifier::new(reader, bounds, epochs, &has_low_epoch, &is_replaced);
        if let Scope::Around(offset) = scope {
            // A missing file is for the verifier to report.
            verifier.restrict(segment.position_before(disk, offset - 1).unwrap_or(0), offset)?;
        }
        let mut is_intact = true;
        while let Some(damage) = verifier.next_damage()? {
            is_intact = false;
            if on_damage(damage).is_break() {
                break;
            }
        }
        if let Some(gap) = verifier.first_gap.take().filter(|_| is_intact && !segment.is_damaged()) {
            lock(&self.scrub.unexplained_gap).get_or_insert(gap);
        }
        Ok(!verifier.is_cancelled())
    }

    /// Whether the batch at `offset` has a lower leader epoch than the one recorded for it. At the log end, whether the
    /// next batch may have one.
    fn has_low_epoch(&self, scrub_target: &ScrubTarget, offset: i64) -> bool {
        let Some(recorded) = scrub_target.epochs.epoch_for_offset(offset) else { return false };
        let segments = self.segments();
        let Some(segment) = segments.iter().rfind(|segment| segment.base_offset() <= offset) else { return false };
        match segment.header_of(&*self.shared.disk, offset) {
            Ok(Some(header)) => header.leader_epoch < recorded,
            _ if offset < scrub_target.bounds.offsets.end => false,
            _ => !matches!(scrub_target.role, WriterRole::Leader(epoch) if epoch >= recorded),
        }
    }

    /// Whether even the batch that started the recorded epoch of `offset` has a lower one. That of the first epoch may have
    /// been deleted, and that of any may have been compacted.
    fn has_low_first_batch(&self, scrub_target: &ScrubTarget, offset: i64) -> bool {
        let (&[(epoch, start @ 0)] | &[_, .., (epoch, start)]) = scrub_target.epochs.starting_in(0..=offset) else {
            return false;
        };
        let segments = self.segments();
        let segment = segments.iter().rfind(|segment| segment.base_offset() <= start);
        let first = segment.and_then(|segment| segment.header_of(&*self.shared.disk, start).ok()?);
        first.is_some_and(|first| first.base_offset <= start && first.leader_epoch < epoch)
    }

    /// Returns the known damage at or above the log start offset, in log order.
    pub fn damage(&self) -> Vec<Damage> {
        let (segments, start) = (self.segments(), self.log_start_offset());
        segments.iter().flat_map(|segment| segment.damage()).filter(|damage| damage.offsets.end > start).collect()
    }

    /// Returns known damage among the deleted records of the first segment. No reader gets there, but a recovery can.
    pub fn damage_below_start(&self) -> Option<Damage> {
        let start = self.log_start_offset();
        self.segments().first()?.damage().into_iter().find(|damage| damage.offsets.end <= start)
    }

    /// Returns a snapshot of the segment that holds `offset`, for verification.
    fn scrub_target(&self, offset: i64) -> Option<ScrubTarget> {
        // Take the writer lock, because the segment sizes, the log end offset and the leader epochs are consistent only
        // between writes.
        let writer = lock(&self.writer);
        let segments = self.segments();
        let index = segments.partition_point(|segment| segment.base_offset() <= offset).checked_sub(1)?;
        let segment = Arc::clone(&segments[index]);
        let end = segments.get(index + 1).map_or(self.log_end_offset(), |next| next.base_offset());
        let may_end_early = self.may_end_early(&segment, end);
        // An only replica would stop serving the segment, although its index may be what is wrong.
        let is_replicated = self.high_watermark.load(Ordering::Acquire) != ALL_COMMITTED;
        let max_timestamp = Some(segment.max_timestamp()).filter(|timestamp| is_replicated && *timestamp >= 0);
        let offsets = segment.base_offset()..end;
        let bounds = SegmentBounds { bytes: segment.size(), offsets, may_end_early, max_timestamp };
        let (epochs, role) = (lock(&self.epochs).clone(), writer.role);
        Some(ScrubTarget { truncations: segment.truncations(), segment, bounds, epochs, role })
    }

    /// Whether the log is open and has `segment`, with that many truncations. The caller must hold the writer lock.
    pub(super) fn has_unchanged(&self, segment: &Arc<Segment>, truncations: u64) -> bool {
        let is_in_log = self.segments().iter().any(|other| Arc::ptr_eq(other, segment));
        self.check_open().is_ok() && is_in_log && segment.truncations() == truncations
    }

    /// Records the damage. Breaks instead if the segment has changed since `scrub_target` was taken.
    fn confirm_damage(
        &self,
        scrub_target: &ScrubTarget,
        damage: Damage,
        on_damage: &mut dyn FnMut(Damage),
    ) -> ControlFlow<()> {
        // Taking the writer lock waits for any deletion, compaction swap or truncation that is under way.
        let writer = lock(&self.writer);
        if !self.has_unchanged(&scrub_target.segment, scrub_target.truncations) {
            return ControlFlow::Break(());
        }
        let is_new = scrub_target.segment.record_damage(damage.clone());
        drop(writer);
        if is_new && damage.offsets.end > self.log_start_offset() {
            on_damage(damage);
        }
        ControlFlow::Continue(())
    }
}
