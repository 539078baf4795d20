//! The clock of a benchmark run, and a high-resolution timer.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::unix::AsyncFd;

use crate::error::LoadError;

pub(crate) const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The time base of a run and the end of its warm-up. Times are in nanoseconds since the clock was created.
pub(crate) struct Clock {
    epoch: Instant,
    /// The time at which the warm-up ends and the measurement starts. Until it is set, no records count toward the
    /// results.
    measure_from: AtomicU64,
}

impl Clock {
    pub(crate) fn new() -> Clock {
        Clock { epoch: Instant::now(), measure_from: AtomicU64::new(u64::MAX) }
    }

    pub(crate) fn now(&self) -> u64 {
        nanos(self.epoch.elapsed())
    }

    pub(crate) fn set_measure_from(&self, at: u64) {
        self.measure_from.store(at, Ordering::Release);
    }

    /// Returns whether a record scheduled at `at` is past the warm-up.
    pub(crate) fn is_measured(&self, at: u64) -> bool {
        at >= self.measure_from.load(Ordering::Acquire)
    }
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// A timer with microsecond precision. Tokio's timer has a resolution of 1 ms, which can be longer than a whole produce
/// request takes.
pub(crate) struct Timer {
    /// `None` if the system has no such timer, so that Tokio's must do.
    descriptor: Option<AsyncFd<OwnedFd>>,
    armed_for: u64,
}

impl Timer {
    #[allow(deprecated, reason = "what replaces it is unsafe, for types that may close what they own; OwnedFd cannot")]
    pub(crate) fn new() -> Result<Timer, LoadError> {
        let os_error = |source| LoadError::System { operation: "failed to create a timer", source };
        let descriptor = platform::create_timer().and_then(|timer| timer.map(AsyncFd::new).transpose());
        Ok(Timer { descriptor: descriptor.map_err(os_error)?, armed_for: u64::MAX })
    }

    /// Waits until the clock reaches `at`, or forever for `u64::MAX`. Cancel safe.
    pub(crate) async fn sleep_until(&mut self, clock: &Clock, at: u64) {
        if at == u64::MAX {
            return std::future::pending().await;
        }
        loop {
            let now = clock.now();
            if now >= at {
                self.armed_for = u64::MAX;
                return;
            }
            let delay = Duration::from_nanos(at - now);
            let Some(descriptor) = &self.descriptor else {
                tokio::time::sleep(delay).await;
                continue;
            };
            if self.armed_for != at && platform::arm_timer(descriptor.as_fd(), delay).is_ok() {
                self.armed_for = at;
            }
            match descriptor.readable().await {
                Ok(mut ready) => {
                    let mut count = [0; 8];
                    let read = ready.try_io(|fd| Ok(rustix::io::read(fd.get_ref(), &mut count)?));
                    if read.is_ok() {
                        self.armed_for = u64::MAX;
                    }
                }
                // Fall back to Tokio's coarser timer if the descriptor cannot be polled.
                Err(_) => tokio::time::sleep(delay).await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timer_never_fires_early_and_can_be_rearmed() {
        let clock = Clock::new();
        let mut timer = Timer::new().unwrap();
        for step_ns in [300_000, 2_000_000, 50_000] {
            let at = clock.now() + step_ns;
            timer.sleep_until(&clock, at).await;
            assert!(clock.now() >= at);
        }
        let past = clock.now().saturating_sub(1000);
        timer.sleep_until(&clock, past).await;
    }
}
