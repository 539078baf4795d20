//! Pauses a coordinator's clock while its log waits for a slow flush.
//!
//! Group members get no response until the log is durable, and most send nothing while they wait. Their sessions must
//! not expire because of that wait. A flush of normal duration does not pause the clock.

use coordinators::coordinator_trait::Now;

/// How long a flush may take before the coordinator's clock pauses. The value is much longer than a normal flush and
/// much shorter than any session timeout.
const PAUSE_AFTER_MS: u64 = 1_000;

/// Tracks how far a coordinator's clock lags the broker's clock.
#[derive(Debug, Default)]
pub(super) struct PausableClock {
    /// The total time for which the clock was paused during flushes that have since completed.
    paused_ms: u64,
    /// When the oldest pending append began to wait for its flush, on the broker's clock (which never pauses). `None`
    /// if no append is pending.
    waiting_since_ms: Option<u64>,
}

impl PausableClock {
    /// Converts a time on the broker's clock to the pausable clock that the coordinator's state machine sees.
    pub(super) fn machine_time(&self, now: Now) -> Now {
        let behind_ms = self.paused_ms + self.current_pause_ms(now.monotonic_ms);
        Now { monotonic_ms: now.monotonic_ms.saturating_sub(behind_ms), ..now }
    }

    /// Converts a time on the coordinator's pausable clock to the broker's clock. Returns `None` while the
    /// coordinator's clock is paused.
    pub(super) fn broker_time_ms(&self, monotonic_ms: u64, now: Now) -> Option<u64> {
        (self.current_pause_ms(now.monotonic_ms) == 0).then(|| monotonic_ms.saturating_add(self.paused_ms))
    }

    /// Records an append that started at `now`.
    pub(super) fn on_append(&mut self, now: Now) {
        self.waiting_since_ms.get_or_insert(now.monotonic_ms);
    }

    /// Records that the oldest append became durable.
    pub(super) fn on_flush(&mut self, now: Now, has_pending_appends: bool) {
        self.paused_ms += self.current_pause_ms(now.monotonic_ms);
        self.waiting_since_ms = has_pending_appends.then_some(now.monotonic_ms);
    }

    fn current_pause_ms(&self, now_ms: u64) -> u64 {
        self.waiting_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms.saturating_add(PAUSE_AFTER_MS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now_at(monotonic_ms: u64) -> Now {
        Now { monotonic_ms, wall_ms: 7 }
    }

    #[test]
    fn clock_pauses_during_a_slow_flush() {
        let mut clock = PausableClock::default();
        let machine_ms = |clock: &PausableClock, now_ms| clock.machine_time(now_at(now_ms)).monotonic_ms;
        clock.on_append(now_at(10_000));
        clock.on_append(now_at(10_500));
        assert_eq!([10_400, 11_000, 11_001, 60_000].map(|ms| machine_ms(&clock, ms)), [10_400, 11_000, 11_000, 11_000]);
        assert_eq!(clock.broker_time_ms(11_500, now_at(60_000)), None, "the time is unknown while the clock is paused");
        clock.on_flush(now_at(60_000), true);
        assert_eq!(
            [60_000, 61_000, 62_000].map(|ms| machine_ms(&clock, ms)),
            [11_000, 12_000, 12_000],
            "the next flush pauses the clock"
        );
        clock.on_flush(now_at(62_000), false);
        assert_eq!([62_000, 70_000].map(|ms| machine_ms(&clock, ms)), [12_000, 20_000]);
        assert_eq!(clock.broker_time_ms(20_000, now_at(62_000)), Some(70_000));
        assert_eq!(clock.machine_time(now_at(70_000)).wall_ms, 7, "the wall clock keeps running");
    }

    #[test]
    fn normal_flushes_do_not_pause_the_clock() {
        let mut clock = PausableClock::default();
        for ms in (0..100_000).step_by(100) {
            clock.on_append(now_at(ms));
            clock.on_flush(now_at(ms + 90), true);
        }
        assert_eq!(clock.machine_time(now_at(100_000)).monotonic_ms, 100_000);
    }
}
