//! Mutes a throttled connection: the broker stops reading from it for the throttle time (KIP-219).

use std::sync::atomic::{AtomicU64, Ordering};

use foundation::clock::Clock;
use tokio::time::Instant;

/// The mute deadline of one connection.
#[derive(Default)]
pub struct Mute {
    /// When the mute ends, on the broker's monotonic clock. 0 means not muted, so the common case costs one atomic
    /// load.
    until_ms: AtomicU64,
}

impl Mute {
    /// Prevents new requests from starting before `end_ms`.
    pub(super) fn mute_until(&self, end_ms: u64) {
        self.until_ms.fetch_max(end_ms, Ordering::Relaxed);
    }

    /// Returns when the connection will be unmuted, or `None` if it is not muted.
    pub fn muted_until(&self, clock: &Clock) -> Option<Instant> {
        match self.until_ms.load(Ordering::Relaxed) {
            0 => None,
            until_ms => self.muted_until_at(Instant::now(), clock, until_ms),
        }
    }

    fn muted_until_at(&self, now: Instant, clock: &Clock, until_ms: u64) -> Option<Instant> {
        let end = clock.instant_at(until_ms);
        if now < end {
            return Some(end);
        }
        // Clear the deadline unless it was extended concurrently.
        let _ = self.until_ms.compare_exchange(until_ms, 0, Ordering::Relaxed, Ordering::Relaxed);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mute_lasts_until_the_latest_deadline() {
        let (clock, mute) = (Clock::start(), Mute::default());
        assert_eq!(mute.muted_until(&clock), None);
        mute.mute_until(500_000);
        mute.mute_until(200_000);
        let end = clock.instant_at(500_000);
        assert_eq!(mute.muted_until(&clock), Some(end));
        assert_eq!(mute.muted_until_at(clock.instant_at(499_999), &clock, 500_000), Some(end));
        assert_eq!(mute.muted_until_at(end, &clock, 500_000), None);
        assert_eq!(mute.muted_until(&clock), None, "the mute has expired");
        mute.mute_until(900_000);
        assert_eq!(mute.muted_until_at(end, &clock, 500_000), None);
        assert_eq!(mute.muted_until(&clock), Some(clock.instant_at(900_000)), "the mute was extended meanwhile");
    }
}
