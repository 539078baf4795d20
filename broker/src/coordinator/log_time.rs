//! Pauses a coordinator's clock while its log waits for a slow flush.
//!
//! Group members get no response until the log is durable, and most send nothing while they wait. Their sessions must
//! not expire because of that. A flush of normal duration does not pause the clock.

use state::machine::Now;

/// How long a flush may take before the clock pauses: far above a normal flush and far below any session timeout.
const PATIENCE_MS: u64 = 1_000;

/// Tracks how far a coordinator's clock lags the broker's clock.
#[derive(Debug, Default)]
pub(super) struct LogTime {
    /// The total paused time of completed flushes.
    stood_ms: u64,
    /// The broker time at which the wait for the oldest pending append began.
    waiting_since_ms: Option<u64>,
}

impl LogTime {
    /// Converts broker time to the state machine's time.
    pub(super) fn at(&self, now: Now) -> Now {
        let behind_ms = self.stood_ms + self.standing_ms(now.monotonic_ms);
        Now { monotonic_ms: now.monotonic_ms.saturating_sub(behind_ms), ..now }
    }

    /// Converts the state machine's time to broker time. Returns `None` while the clock is paused.
    pub(super) fn clock_ms(&self, monotonic_ms: u64, now: Now) -> Option<u64> {
        (self.standing_ms(now.monotonic_ms) == 0).then(|| monotonic_ms.saturating_add(self.stood_ms))
    }

    /// Records an append that started at `now`.
    pub(super) fn appended(&mut self, now: Now) {
        self.waiting_since_ms.get_or_insert(now.monotonic_ms);
    }

    /// Records that the oldest append became durable.
    pub(super) fn flushed(&mut self, now: Now, others_wait: bool) {
        self.stood_ms += self.standing_ms(now.monotonic_ms);
        self.waiting_since_ms = others_wait.then_some(now.monotonic_ms);
    }

    fn standing_ms(&self, clock_ms: u64) -> u64 {
        self.waiting_since_ms.map_or(0, |since_ms| clock_ms.saturating_sub(since_ms.saturating_add(PATIENCE_MS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock(monotonic_ms: u64) -> Now {
        Now { monotonic_ms, wall_ms: 7 }
    }

    #[test]
    fn no_time_passes_while_the_disk_keeps_everybody_waiting() {
        let mut time = LogTime::default();
        let told = |time: &LogTime, clock_ms| time.at(clock(clock_ms)).monotonic_ms;
        time.appended(clock(10_000));
        time.appended(clock(10_500));
        assert_eq!([10_400, 11_000, 11_001, 60_000].map(|ms| told(&time, ms)), [10_400, 11_000, 11_000, 11_000]);
        assert_eq!(time.clock_ms(11_500, clock(60_000)), None, "nobody knows when that will be");
        time.flushed(clock(60_000), true);
        assert_eq!([60_000, 61_000, 62_000].map(|ms| told(&time, ms)), [11_000, 12_000, 12_000], "the next one waits");
        time.flushed(clock(62_000), false);
        assert_eq!([62_000, 70_000].map(|ms| told(&time, ms)), [12_000, 20_000]);
        assert_eq!(time.clock_ms(20_000, clock(62_000)), Some(70_000));
        assert_eq!(time.at(clock(70_000)).wall_ms, 7, "the time of day goes on");
    }

    #[test]
    fn usual_flushes_stop_nothing() {
        let mut time = LogTime::default();
        for ms in (0..100_000).step_by(100) {
            time.appended(clock(ms));
            time.flushed(clock(ms + 90), true);
        }
        assert_eq!(time.at(clock(100_000)).monotonic_ms, 100_000);
    }
}
