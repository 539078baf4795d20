//! Recent growth of counters, computed on read so that incrementing a counter does no extra work.

use std::sync::{Mutex, PoisonError};

/// The shortest interval over which growth is meaningful.
const SPAN_MS: u64 = 15_000;

/// A snapshot of the counters.
#[derive(Clone, Copy, Debug)]
struct Mark<const N: usize> {
    at_ms: u64,
    totals: [u64; N],
}

/// The last two snapshots of `N` counters. A read takes a snapshot if the newest is at least `SPAN_MS` old.
#[derive(Debug)]
pub(crate) struct Growth<const N: usize>(Mutex<[Mark<N>; 2]>);

impl<const N: usize> Growth<N> {
    /// Assumes that the counters are 0 at broker startup.
    pub(crate) const fn new() -> Growth<N> {
        Growth(Mutex::new([Mark { at_ms: 0, totals: [0; N] }; 2]))
    }

    /// Returns the growth over the last 15 to 30 seconds, or since the previous read if that is older. `now_ms` is the
    /// time since broker startup.
    pub(crate) fn until(&self, now_ms: u64, totals: [u64; N]) -> Grown<N> {
        let mut marks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if now_ms.saturating_sub(marks[1].at_ms) >= SPAN_MS {
            *marks = [marks[1], Mark { at_ms: now_ms, totals }];
        }
        let since = marks[0];
        let seconds = now_ms.saturating_sub(since.at_ms).max(SPAN_MS) as f64 / 1e3;
        // A counter that decreased was reset; report no growth.
        Grown { seconds, by: std::array::from_fn(|i| totals[i].saturating_sub(since.totals[i])) }
    }
}

impl<const N: usize> Default for Growth<N> {
    fn default() -> Growth<N> {
        Growth::new()
    }
}

/// The growth of each counter and the interval it covers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grown<const N: usize> {
    seconds: f64,
    pub(crate) by: [u64; N],
}

impl<const N: usize> Grown<N> {
    pub(crate) fn per_second(&self, which: usize) -> f64 {
        self.by[which] as f64 / self.seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_of_the_last_while_however_often_somebody_asks() {
        let growth = Growth::new();
        let rate = |now_ms, total| growth.until(now_ms, [total]).per_second(0);
        assert_eq!(rate(1_000, 30), 2.0, "the first moments are no stampede");
        assert_eq!(rate(20_000, 60), 3.0);
        assert_eq!(rate(30_000, 60), 2.0);
        // Measured from second 20.
        assert_eq!(rate(40_000, 260), 10.0);
        assert_eq!(rate(44_000, 260), 200.0 / 24.0);
        // One read per hour.
        assert_eq!(rate(3_640_000, 3_860), 1.0);
        assert_eq!(rate(7_240_000, 3_860), 0.0);
        assert_eq!(rate(7_300_000, 60), 0.0, "it was counted anew");
    }
}
