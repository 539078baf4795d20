//! Monotonic and wall-clock time, and the protection of data against a wrong wall clock.

mod expiry;
mod majority;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use state::coordinator_trait::Now;
use tokio::time::{Duration, Instant, sleep_until};

pub(crate) use expiry::ExpiryClock;
pub(crate) use majority::Comparison;

const NOT_CORRECTED: i64 = i64::MIN;
/// While the system clock is known to be wrong, the cluster's time at [`CORRECTION_ORIGIN`]. The corrected time follows
/// the monotonic clock, so it stays right when the operator sets the system clock.
static CORRECTED_ORIGIN_MS: AtomicI64 = AtomicI64::new(NOT_CORRECTED);
static CORRECTION_ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);

/// A clock whose monotonic time starts near zero at broker startup. Deadlines use monotonic time; only stored
/// timestamps use wall-clock time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Instant,
}

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock { origin: Instant::now() }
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

/// Milliseconds since 1970-01-01 UTC, for timestamps. If most nodes of the cluster contradict the system clock, this is
/// their time: they would expire whatever this node stamped with a time in the past. To delete by time, use
/// [`ExpiryClock`].
pub(crate) fn wall_ms() -> i64 {
    match CORRECTED_ORIGIN_MS.load(Ordering::Relaxed) {
        NOT_CORRECTED => system_ms(),
        origin_ms => origin_ms.saturating_add(CORRECTION_ORIGIN.elapsed().as_millis() as i64),
    }
}

/// The system clock; 0 if it is set before 1970.
fn system_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Makes [`wall_ms`] continue from `now_ms`, or with `None` follow the system clock.
fn correct_wall_clock(now_ms: Option<i64>) {
    let origin_ms = now_ms.map(|now_ms| now_ms.saturating_sub(CORRECTION_ORIGIN.elapsed().as_millis() as i64));
    CORRECTED_ORIGIN_MS.store(origin_ms.unwrap_or(NOT_CORRECTED), Ordering::Relaxed);
}

/// Sleeps until `deadline`, or forever if there is none.
pub(crate) async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
