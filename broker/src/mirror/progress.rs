//! What a partition's leader knows about its source.

use tracing::{info, warn};

use super::source::Obstacle;
use crate::clock::wall_ms;
use crate::partition::Partition;

/// Longer than a healthy source takes to answer a fetch.
const SILENCE_MS: i64 = 2_000;
/// A copy that is never interrupted may take at least this long to catch up.
const CATCH_UP_MS: i64 = 600_000;

/// Times are on the monotonic clock, and may precede its start.
#[derive(Default)]
pub(super) struct Progress {
    /// Whether the source's log is known to continue the copy, on the connection that is being read.
    pub(super) is_verified: bool,
    /// The source's log start offset when that was last known.
    pub(super) source_start: i64,
    pub(super) source_end: Option<i64>,
    /// The evidence that the source has had other records than the copy, until it has the same again.
    pub(super) divergence: Option<String>,
    pub(super) obstacle: Option<Obstacle>,
    /// When the copy last had everything that the source had, or nothing at all.
    caught_up_ms: i64,
    is_caught_up: bool,
    answered_ms: i64,
    /// The longest time between two answers since `caught_up_ms`.
    longest_silence_ms: i64,
}

impl Progress {
    /// Assumes the least: that nothing after the last record was known when that was written.
    pub(super) fn new(partition: &Partition, added_ms: i64, now_ms: i64) -> Progress {
        let known_ms = partition.log().last_write_ms().unwrap_or(0).max(added_ms);
        let caught_up_ms = now_ms.saturating_sub(wall_ms().saturating_sub(known_ms).max(0));
        Progress { caught_up_ms, answered_ms: caught_up_ms, ..Progress::default() }
    }

    /// Whether the source may have had the time to remove a tombstone or a transaction marker that the copy needs. It keeps
    /// each for `retention_ms` after it has removed the records before it.
    pub(super) fn may_miss_tombstones(&self, retention_ms: i64, now_ms: i64) -> bool {
        self.longest_silence_ms.max(now_ms - self.answered_ms) > retention_ms.max(SILENCE_MS)
            || now_ms - self.caught_up_ms > retention_ms.max(CATCH_UP_MS)
    }

    /// Notes an answer that continues the copy, which `was_empty` before it and now ends at `end_offset`.
    pub(super) fn advance(&mut self, partition: &Partition, was_empty: bool, end_offset: i64, now_ms: i64) {
        if self.obstacle.take().is_some_and(|obstacle| obstacle.is_lasting) {
            info!(%partition, "the mirror is copying the partition again");
        }
        (self.is_verified, self.divergence) = (true, None);
        self.longest_silence_ms = self.longest_silence_ms.max(now_ms - self.answered_ms);
        (self.answered_ms, self.is_caught_up) = (now_ms, self.source_end.is_some_and(|end| end_offset >= end));
        if self.is_caught_up || was_empty {
            (self.caught_up_ms, self.longest_silence_ms) = (now_ms, 0);
        }
    }

    pub(super) fn block(&mut self, partition: &Partition, obstacle: Obstacle) {
        if obstacle.is_lasting && self.obstacle.as_ref() != Some(&obstacle) {
            warn!(%partition, reason = obstacle.message, "the mirror has stopped copying a partition");
        }
        self.is_verified = false;
        // What has stopped the partition still holds while the source is unreachable.
        if obstacle.is_lasting || !self.obstacle.as_ref().is_some_and(|old| old.is_lasting) {
            self.obstacle = Some(obstacle);
        }
    }

    /// Whether the source is answering with records that continue the copy.
    pub(super) fn is_copying(&self, now_ms: i64) -> bool {
        self.is_verified && now_ms - self.answered_ms <= 5 * SILENCE_MS
    }

    /// The time since the copy was last known to be complete.
    pub(super) fn lag_ms(&self, now_ms: i64) -> i64 {
        let is_current = self.is_verified && self.is_caught_up && now_ms - self.answered_ms <= SILENCE_MS;
        if is_current { 0 } else { now_ms - self.caught_up_ms }
    }
}
