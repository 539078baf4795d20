//! Log compaction: keeps the latest record of each key and never changes offsets.
//!
//! A pass reads the dirty (not yet compacted) part of a log into a map from key to latest offset (`offset_map.rs`). It
//! then rewrites all closed segments up to the end of the map without superseded records (`rewrite.rs`), and swaps the
//! new segments in (`swap.rs`). The active segment and the log end offset never change.
//!
//! Tombstones are removed in two steps (KIP-534): the first pass writes a delete horizon into the batch, and a pass
//! after that time drops the tombstone. A consumer that lags by less than `delete.retention.ms` therefore sees every
//! deletion. Transaction markers are removed the same way (`transactions.rs`). Nothing at or after the first open
//! transaction is modified.
//!
//! The checkpoint that says where the dirty part starts is stored apart from the segments, which may be an older copy. So the
//! first pass after a log is opened also maps the tombstones in the clean part. Otherwise a value could outlast its tombstone.

mod offset_map;
mod rewrite;
mod selection;
mod siphash;
mod swap;
mod transactions;

use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use tracing::debug;

pub use selection::CompactionBacklog;
pub(crate) use swap::finish_interrupted_swaps;

use super::PartitionLog;
use crate::error::StorageError;
use crate::mutex::lock;
use crate::segment::Segment;
use offset_map::{MapRange, OffsetMap};
use rewrite::{RewriteOutcome, Rewriter};
use transactions::CleanerTransactions;

/// The suffix of a new segment until it is complete and durable.
const CLEANED_SUFFIX: &str = ".cleaned";
/// The suffix of a complete new segment until it has replaced the old segments.
const SWAP_SUFFIX: &str = ".swap";

/// Throttles compaction I/O and can cancel a pass.
pub trait Throttler {
    /// Called after `bytes` were read or written. Blocks as the rate limit requires, or until `is_cancelled` returns
    /// true. Returns whether the pass should continue.
    fn throttle(&self, bytes: u64, is_cancelled: &dyn Fn() -> bool) -> bool;
}

/// Restricts a compaction pass for the sake of a backup that has yet to read the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionLimits {
    /// Records at or after this offset supersede no others.
    pub end_offset: i64,
    /// Tombstones and transaction markers at or after this offset are kept, even if they have expired.
    pub tombstone_end_offset: i64,
}

impl CompactionLimits {
    /// No restriction.
    pub const NONE: CompactionLimits = CompactionLimits { end_offset: i64::MAX, tombstone_end_offset: i64::MAX };
}

/// The result of a compaction pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionStats {
    /// All offsets below this one are now compacted.
    pub end_offset: i64,
    /// The number of distinct keys that the pass read into its key-to-offset map.
    pub keys: usize,
    /// Bytes of the segments that were rewritten.
    pub before_bytes: u64,
    /// Bytes of the replacement segments.
    pub after_bytes: u64,
}

/// A log's compaction state.
#[derive(Debug)]
pub(crate) struct CleanerState {
    /// Held for the duration of a compaction pass. Closing the log waits for this lock.
    running: Mutex<()>,
    /// All offsets below this one are compacted.
    pub(crate) cleaned_offset: AtomicI64,
    /// Passes since the log was opened have mapped the tombstones below this offset.
    confirmed_offset: AtomicI64,
    /// The number of threads that are waiting to abort the pass.
    abort_waiters: AtomicU32,
}

impl CleanerState {
    pub(crate) fn new(cleaned_offset: i64) -> CleanerState {
        CleanerState {
            running: Mutex::new(()),
            cleaned_offset: AtomicI64::new(cleaned_offset),
            confirmed_offset: AtomicI64::new(0),
            abort_waiters: AtomicU32::new(0),
        }
    }

    /// Waits for a running compaction pass to finish. No new pass starts while the returned guard is held.
    pub(crate) fn wait(&self) -> MutexGuard<'_, ()> {
        lock(&self.running)
    }

    /// Aborts a running compaction pass. No new pass starts while the guard is held.
    pub(crate) fn abort(&self) -> MutexGuard<'_, ()> {
        self.abort_waiters.fetch_add(1, Ordering::AcqRel);
        let guard = self.wait();
        self.abort_waiters.fetch_sub(1, Ordering::AcqRel);
        guard
    }

    fn is_aborting(&self) -> bool {
        self.abort_waiters.load(Ordering::Acquire) > 0
    }
}

/// Throttles a pass and detects when it must abort.
struct PassThrottle<'a> {
    log: &'a PartitionLog,
    throttler: &'a dyn Throttler,
}

impl PassThrottle<'_> {
    /// Accounts for `bytes` of I/O. Returns false if the pass must abort.
    fn throttle(&self, bytes: u64) -> bool {
        let is_cancelled = || self.log.is_closed() || self.log.cleaner.is_aborting();
        !is_cancelled() && self.throttler.throttle(bytes, &is_cancelled) && !is_cancelled()
    }
}

impl PartitionLog {
    /// Returns the offset below which the log is compacted.
    pub fn cleaned_offset(&self) -> i64 {
        self.cleaner.cleaned_offset.load(Ordering::Acquire)
    }

    /// Runs one compaction pass with a key-to-offset map of at most `map_bytes`. Blocks on disk I/O.
    ///
    /// Returns `None` if there is nothing to compact, the log is closed meanwhile, or `throttler` cancels the pass.
    /// Segments that were already replaced stay replaced.
    ///
    /// # Errors
    /// An I/O error, or [`StorageError::Corrupt`] if a segment is damaged. The log remains intact, unless replacing
    /// segments failed partway; the log then rejects writes until a restart.
    pub fn compact(
        &self,
        now_ms: i64,
        map_bytes: usize,
        throttler: &dyn Throttler,
    ) -> Result<Option<CompactionStats>, StorageError> {
        self.compact_within(CompactionLimits::NONE, now_ms, map_bytes, throttler)
    }

    /// Like [`PartitionLog::compact`], within `limits`.
    pub fn compact_within(
        &self,
        limits: CompactionLimits,
        now_ms: i64,
        map_bytes: usize,
        throttler: &dyn Throttler,
    ) -> Result<Option<CompactionStats>, StorageError> {
        let _running = self.cleaner.wait();
        if self.check_open().is_err() {
            return Ok(None);
        }
        match self.compact_pass(limits, now_ms, map_bytes, &PassThrottle { log: self, throttler }) {
            // The log was closed and its files were removed during the pass, so ignore the error.
            Err(_) if self.is_closed() => Ok(None),
            other => other,
        }
    }

    fn compact_pass(
        &self,
        limits: CompactionLimits,
        now_ms: i64,
        map_bytes: usize,
        throttle: &PassThrottle<'_>,
    ) -> Result<Option<CompactionStats>, StorageError> {
        let range = self.dirty_range(now_ms).map(|range| range.start..range.end.min(limits.end_offset));
        let Some(range) = range.filter(|range| !range.is_empty()) else { return Ok(None) };
        self.flush_markers()?;
        // Read these first, so that those of a busy producer are committed by the time the map is built.
        let mut producers = lock(&self.writer).producers.last_records();
        let (mut map, written_end) = (OffsetMap::new(map_bytes), self.log_end_offset());
        let segments = self.segments();
        let count_below = |end| segments.partition_point(|segment| segment.base_offset() < end);
        let start = self.cleaner.confirmed_offset.load(Ordering::Acquire).max(self.log_start_offset()).min(range.start);
        let range = MapRange { offsets: start..range.end, dirty_start: range.start };
        let mapped = &segments[count_below(start + 1).saturating_sub(1)..=count_below(range.offsets.end)];
        let Some(end) = self.build_map(&mut map, mapped, &range, throttle)? else { return Ok(None) };
        if end <= start {
            return Ok(None);
        }
        let mut stats = CompactionStats { end_offset: end, keys: map.len(), ..CompactionStats::default() };
        let high_watermark = self.high_watermark().unwrap_or(i64::MAX);
        if high_watermark < written_end {
            producers.values_mut().for_each(|last| last.mark_uncommitted_from(high_watermark));
        }
        let rewriter = Rewriter {
            log: self,
            config: self.config(),
            map: &map,
            end,
            tombstone_end_offset: limits.tombstone_end_offset,
            now_ms,
            producers,
            throttle,
        };
        let count = count_below(end).min(segments.len() - 1);
        let (mut from, mut transactions) = (0, CleanerTransactions::default());
        while from < count {
            if self.is_segment_deleted(&segments[from]) {
                from += 1;
                // Retention has deleted this segment and all earlier ones, so forget the transactions that this pass
                // has tracked in them.
                transactions = CleanerTransactions::default();
                continue;
            }
            let length = rewriter.group_length(&segments[from..=count]);
            match self.compact_group(&rewriter, &segments[from..=from + length], &mut transactions, &mut stats) {
                Ok(true) => from += length,
                // Retention deleted the segment during the rewrite; continue with the remaining segments.
                _ if self.check_open().is_ok() && self.is_segment_deleted(&segments[from]) => {}
                Ok(false) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        self.cleaner.confirmed_offset.store(end, Ordering::Release);
        // The tombstones in the clean part may have filled the map.
        if end > range.dirty_start {
            self.cleaner.cleaned_offset.store(end, Ordering::Release);
            self.shared.checkpoints.set_cleaned_offset(&*self.shared.disk, &self.partition, end)?;
            debug!(partition = %self.partition, end_offset = end, "cleaner checkpoint advanced");
        }
        Ok(Some(stats))
    }

    /// Whether retention has deleted a segment since the compaction pass began. The pass's own replacements cannot be
    /// mistaken for deletions, because it never revisits segments that it has replaced.
    fn is_segment_deleted(&self, segment: &Segment) -> bool {
        self.segments().first().is_none_or(|first| first.base_offset() > segment.base_offset())
    }

    /// Replaces all of `segments` except the last, which only supplies the end offset, with one new segment. Returns
    /// false if the compaction pass must abort.
    fn compact_group(
        &self,
        rewriter: &Rewriter<'_>,
        segments: &[Arc<Segment>],
        transactions: &mut CleanerTransactions,
        stats: &mut CompactionStats,
    ) -> Result<bool, StorageError> {
        let group = &segments[..segments.len() - 1];
        let before: u64 = group.iter().map(|segment| segment.size()).sum();
        if before == 0 && group.len() == 1 {
            return Ok(true);
        }
        let disk = &*self.shared.disk;
        let (new_segment, outcome) = rewriter.run(segments, transactions)?;
        let after = new_segment.size();
        let is_done = match outcome {
            RewriteOutcome::Interrupted => {
                new_segment.discard(disk)?;
                false
            }
            RewriteOutcome::Unchanged if group.len() == 1 => {
                new_segment.discard(disk)?;
                true
            }
            RewriteOutcome::Unchanged | RewriteOutcome::Changed => {
                self.replace_segments(group, new_segment, rewriter.end)?
            }
        };
        if is_done {
            stats.before_bytes += before;
            stats.after_bytes += after;
        }
        Ok(is_done)
    }
}
