//! Monotonic and wall-clock time, and protection against wall-clock jumps.

use std::time::{SystemTime, UNIX_EPOCH};

use state::coordinator_trait::Now;
use tokio::time::{Duration, Instant, sleep_until};

/// The largest forward jump of the wall clock between two readings that is trusted immediately.
const TRUSTED_JUMP_MAX_MS: i64 = 10 * 60 * 1000;
/// How long a jump above `TRUSTED_JUMP_MAX_MS` must persist before data expires by the new time. The delay lets an
/// operator correct the clock.
const JUMP_CONFIRMATION_MS: u64 = 60 * 60 * 1000;

/// A clock whose monotonic time starts near zero at broker startup. Deadlines use monotonic time; only stored
/// timestamps use wall-clock time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Instant,
    /// The wall-clock time at `origin`.
    origin_wall_ms: i64,
}

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock { origin: Instant::now(), origin_wall_ms: wall_ms() }
    }

    pub(crate) fn now(&self) -> Now {
        Now { monotonic_ms: self.monotonic_ms(), wall_ms: wall_ms() }
    }

    pub(crate) fn monotonic_ms(&self) -> u64 {
        self.origin.elapsed().as_millis() as u64
    }

    /// Converts a monotonic time in milliseconds to an `Instant`.
    pub(crate) fn instant_at(&self, monotonic_ms: u64) -> Instant {
        self.origin + Duration::from_millis(monotonic_ms)
    }
}

/// The wall-clock time used to expire data. A forward jump could delete all data at once, so a large jump is ignored
/// until it has persisted for `JUMP_CONFIRMATION_MS`.
#[derive(Debug)]
pub(crate) struct ExpiryClock {
    /// Wall-clock time minus monotonic time, as of the last trusted reading. A change in this difference is a clock
    /// jump.
    wall_offset_ms: i64,
    /// The monotonic time at which a large forward jump of the wall clock was first seen; `None` unless such a jump is
    /// waiting to be trusted.
    untrusted_since_ms: Option<u64>,
}

impl ExpiryClock {
    /// Creates the expiry clock, assuming that the wall clock was correct at startup.
    pub(crate) fn new(clock: &Clock) -> ExpiryClock {
        ExpiryClock { wall_offset_ms: clock.origin_wall_ms, untrusted_since_ms: None }
    }

    /// Returns the time to use for expiry when the clock reads `now`.
    pub(crate) fn trusted_time(&mut self, now: Now) -> Now {
        let jump_ms = wall_offset_ms(now).saturating_sub(self.wall_offset_ms);
        if jump_ms > TRUSTED_JUMP_MAX_MS {
            let since_ms = *self.untrusted_since_ms.get_or_insert(now.monotonic_ms);
            if now.monotonic_ms.saturating_sub(since_ms) < JUMP_CONFIRMATION_MS {
                return Now { wall_ms: now.wall_ms - jump_ms, ..now };
            }
        }
        (self.wall_offset_ms, self.untrusted_since_ms) = (wall_offset_ms(now), None);
        now
    }

    /// Whether the clock has jumped forward and is not trusted yet.
    pub(crate) fn has_untrusted_jump(&self) -> bool {
        self.untrusted_since_ms.is_some()
    }
}

fn wall_offset_ms(now: Now) -> i64 {
    now.wall_ms.saturating_sub_unsigned(now.monotonic_ms)
}

/// Milliseconds since 1970-01-01 UTC; 0 on a clock set before that.
pub(crate) fn wall_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Sleeps until `deadline`, or forever if there is none.
pub(crate) async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forward_clock_jump_is_trusted_after_an_hour() {
        const DAY_MS: i64 = 24 * 60 * 60 * 1000;
        let real = |monotonic_ms: u64| 1000 * DAY_MS + monotonic_ms as i64;
        let mut expiry_clock = ExpiryClock::new(&Clock { origin: Instant::now(), origin_wall_ms: real(0) });
        let mut at = |monotonic_ms: u64, skew_ms: i64| {
            expiry_clock.trusted_time(Now { monotonic_ms, wall_ms: real(monotonic_ms) + skew_ms }).wall_ms
                - real(monotonic_ms)
        };
        assert_eq!(at(1000, 500), 500, "a small clock adjustment is trusted");
        assert_eq!((at(2000, DAY_MS), at(3000, 2 * DAY_MS)), (500, 500));
        assert_eq!(at(4000, 700), 700, "the clock was corrected");
        assert_eq!(at(5000, DAY_MS), 700);
        assert_eq!(at(5000 + JUMP_CONFIRMATION_MS, DAY_MS), DAY_MS, "the jump is trusted after an hour");
        assert_eq!(at(6000 + JUMP_CONFIRMATION_MS, 0), 0, "a backward jump cannot expire data early");
    }
}
