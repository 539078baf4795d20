//! Recent growth of counters, computed on read so that incrementing a counter does no extra work.

use std::sync::{Mutex, PoisonError};

/// The minimum interval over which a rate is measured, and the minimum time between snapshots.
const MIN_WINDOW_MS: u64 = 15_000;

/// A snapshot of the counters.
#[derive(Clone, Copy, Debug)]
struct Snapshot<const N: usize> {
    at_ms: u64,
    totals: [u64; N],
}

/// The last two snapshots of `N` counters. `sample` takes a new snapshot if the newest is at least `MIN_WINDOW_MS` old.
#[derive(Debug)]
pub struct RateWindow<const N: usize>(Mutex<[Snapshot<N>; 2]>);

impl<const N: usize> RateWindow<N> {
    /// Assumes that the counters are 0 at broker startup.
    pub const fn new() -> RateWindow<N> {
        RateWindow(Mutex::new([Snapshot { at_ms: 0, totals: [0; N] }; 2]))
    }

    /// Returns how much each counter in `totals` grew over the last 15 to 30 seconds. Snapshots are taken only by this
    /// method, so the interval is longer if it is called rarely. `now_ms` is the time since broker startup.
    pub fn sample(&self, now_ms: u64, totals: [u64; N]) -> CounterDeltas<N> {
        let mut snapshots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if now_ms.saturating_sub(snapshots[1].at_ms) >= MIN_WINDOW_MS {
            *snapshots = [snapshots[1], Snapshot { at_ms: now_ms, totals }];
        }
        let since = snapshots[0];
        let seconds = now_ms.saturating_sub(since.at_ms).max(MIN_WINDOW_MS) as f64 / 1e3;
        // A counter that decreased was reset; report no growth.
        CounterDeltas { seconds, deltas: std::array::from_fn(|i| totals[i].saturating_sub(since.totals[i])) }
    }
}

impl<const N: usize> Default for RateWindow<N> {
    fn default() -> RateWindow<N> {
        RateWindow::new()
    }
}

/// The growth of each counter and the interval it covers.
#[derive(Clone, Copy, Debug)]
pub struct CounterDeltas<const N: usize> {
    seconds: f64,
    pub deltas: [u64; N],
}

impl<const N: usize> CounterDeltas<N> {
    pub fn per_second(&self, index: usize) -> f64 {
        self.deltas[index] as f64 / self.seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_covers_recent_window_at_any_read_frequency() {
        let window = RateWindow::new();
        let rate = |now_ms, total| window.sample(now_ms, [total]).per_second(0);
        assert_eq!(rate(1_000, 30), 2.0, "the rate does not spike at startup");
        assert_eq!(rate(20_000, 60), 3.0);
        assert_eq!(rate(30_000, 60), 2.0);
        // The rate is now measured from the snapshot taken at 20 s.
        assert_eq!(rate(40_000, 260), 10.0);
        assert_eq!(rate(44_000, 260), 200.0 / 24.0);
        // With one read per hour, the rate covers the whole hour.
        assert_eq!(rate(3_640_000, 3_860), 1.0);
        assert_eq!(rate(7_240_000, 3_860), 0.0);
        assert_eq!(rate(7_300_000, 60), 0.0, "the counter was reset");
    }
}
