//! Monotonic and wall-clock time, and the protection of data against a wrong wall clock.

mod expiry;
mod majority;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use coordinators::coordinator_trait::Now;
pub use expiry::ExpiryClock;
pub use majority::Comparison;
use storage::AppendTimes;
use tokio::time::{Duration, Instant, sleep_until};

const UNKNOWN: i64 = i64::MIN;
/// The cluster's time at [`ORIGIN`], as of the last comparison with other nodes. From there it follows the monotonic clock,
/// so it stays right when the system clock is set.
static CLUSTER_ORIGIN_MS: AtomicI64 = AtomicI64::new(UNKNOWN);
/// Whether a majority contradicts the system clock.
static IS_OVERRULED: AtomicBool = AtomicBool::new(false);
/// Like [`CLUSTER_ORIGIN_MS`], for a time that may be right although the clock is far behind it.
static STAMP_ORIGIN_MS: AtomicI64 = AtomicI64::new(UNKNOWN);
/// Whether that time is another node's, as opposed to this clock's from before it went back.
static IS_STAMP_FROM_PEER: AtomicBool = AtomicBool::new(false);
static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);

/// A clock whose monotonic time starts near zero at broker startup. Deadlines use monotonic time; only stored
/// timestamps use wall-clock time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    origin: Instant,
}

impl Clock {
    pub fn start() -> Clock {
        Clock { origin: Instant::now() }
    }

    pub fn now(&self) -> Now {
        Now { monotonic_ms: self.monotonic_ms(), wall_ms: wall_ms() }
    }

    pub fn monotonic_ms(&self) -> u64 {
        self.origin.elapsed().as_millis() as u64
    }

    /// Converts a monotonic time in milliseconds to an `Instant`.
    pub fn instant_at(&self, monotonic_ms: u64) -> Instant {
        self.origin + Duration::from_millis(monotonic_ms)
    }
}

/// Milliseconds since 1970-01-01 UTC. If most nodes contradict the system clock, or it has gone back, this is the cluster's
/// time. To date what can expire, use [`stamp_ms`], and to delete by time, [`ExpiryClock`].
pub fn wall_ms() -> i64 {
    let (system_ms, origin_ms) = (system_ms(), CLUSTER_ORIGIN_MS.load(Ordering::Relaxed));
    if origin_ms == UNKNOWN {
        return system_ms;
    }
    let cluster_ms = origin_ms.saturating_add(ORIGIN.elapsed().as_millis() as i64);
    let has_gone_back = system_ms < cluster_ms.saturating_sub_unsigned(majority::CORRECTION_MIN_MS);
    if has_gone_back || IS_OVERRULED.load(Ordering::Relaxed) { cluster_ms } else { system_ms }
}

/// The time with which offsets, files and producers are dated. While it is unclear which of two times is right, this is the
/// later one, because whatever is dated in the past would expire early.
pub fn stamp_ms() -> i64 {
    append_times().stamp_ms
}

/// [`stamp_ms`], and the time that clients see in their records. That one follows a correction of the clock at once.
pub fn append_times() -> AppendTimes {
    let wall_ms = wall_ms();
    let other_ms = STAMP_ORIGIN_MS.load(Ordering::Relaxed).saturating_add(ORIGIN.elapsed().as_millis() as i64);
    let stamp_ms = if other_ms.saturating_sub(wall_ms) > expiry::TRUSTED_JUMP_MAX_MS { other_ms } else { wall_ms };
    AppendTimes { stamp_ms, record_ms: if IS_STAMP_FROM_PEER.load(Ordering::Relaxed) { stamp_ms } else { wall_ms } }
}

/// The system clock; 0 if it is set before 1970.
fn system_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Records the cluster's time for [`wall_ms`], which then also dates what recovery and truncation rebuild.
fn set_cluster_time(now_ms: i64, overrules_system_clock: bool) {
    CLUSTER_ORIGIN_MS.store(now_ms.saturating_sub(ORIGIN.elapsed().as_millis() as i64), Ordering::Relaxed);
    IS_OVERRULED.store(overrules_system_clock, Ordering::Relaxed);
    storage::replace_clock(stamp_ms);
}

/// Records the time that [`stamp_ms`] uses if the clock is far behind it.
fn set_stamp_floor(now_ms: Option<i64>, is_from_peer: bool) {
    IS_STAMP_FROM_PEER.store(is_from_peer, Ordering::Relaxed);
    let origin_ms = now_ms.map_or(UNKNOWN, |now_ms| now_ms.saturating_sub(ORIGIN.elapsed().as_millis() as i64));
    STAMP_ORIGIN_MS.store(origin_ms, Ordering::Relaxed);
    if stamp_ms() > wall_ms() {
        storage::replace_clock(stamp_ms);
    }
}

/// Sleeps until `deadline`, or forever if there is none.
pub async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
