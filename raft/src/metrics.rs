//! Commit and election latency metrics.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Cumulative measurements since startup.
#[derive(Debug, Default)]
pub(crate) struct LatencyMetrics {
    commits: AtomicU64,
    commit_us: AtomicU64,
    commit_max_us: AtomicU64,
    election: OnceLock<Duration>,
}

/// A quorum member's metrics since startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumMetrics {
    /// The number of entries appended to this node's log.
    pub appended_entries: u64,
    /// The number of entries proposed by this node that were committed and applied.
    pub commits: u64,
    /// The total latency of the entries counted in `commits`, in microseconds.
    pub commit_us: u64,
    /// The highest commit latency.
    pub commit_max: Duration,
    /// The time that this node took to be elected. `None` if it was the leader from the start.
    pub election: Option<Duration>,
    /// The time when entries were last applied, in milliseconds since 1970.
    pub applied_at_ms: i64,
}

impl LatencyMetrics {
    /// Records the latency of an entry that was committed and applied.
    pub(crate) fn record_commit(&self, elapsed: Duration) {
        let us = elapsed.as_micros() as u64;
        self.commits.fetch_add(1, Ordering::Relaxed);
        self.commit_us.fetch_add(us, Ordering::Relaxed);
        self.commit_max_us.fetch_max(us, Ordering::Relaxed);
    }

    /// Records how long this node's election took.
    pub(crate) fn record_election(&self, elapsed: Duration) {
        // Only the first election is recorded; later calls have no effect.
        let _ = self.election.set(elapsed);
    }

    pub(crate) fn totals(&self, appended_entries: u64, applied_at_ms: i64) -> QuorumMetrics {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        QuorumMetrics {
            appended_entries,
            commits: load(&self.commits),
            commit_us: load(&self.commit_us),
            commit_max: Duration::from_micros(load(&self.commit_max_us)),
            election: self.election.get().copied(),
            applied_at_ms,
        }
    }
}
