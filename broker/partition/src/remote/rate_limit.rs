//! Paces transfers to and from the bucket.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// The longest single pause, because the limit may be raised meanwhile.
const PAUSE_MAX_SECONDS: f64 = 1.0;

pub struct RateLimit {
    bytes_per_second: AtomicU64,
    /// The start and size of the last transfer. Waiting transfers queue for this lock.
    last: Mutex<(Instant, usize)>,
}

impl RateLimit {
    pub(super) fn new() -> RateLimit {
        RateLimit { bytes_per_second: AtomicU64::new(u64::MAX), last: Mutex::new((Instant::now(), 0)) }
    }

    pub(super) fn set(&self, bytes_per_second: u64) {
        self.bytes_per_second.store(bytes_per_second.max(1), Ordering::Relaxed);
    }

    /// Waits until a transfer of `bytes` may start.
    pub async fn acquire(&self, bytes: usize) {
        let mut last = self.last.lock().await;
        let (started, last_bytes) = *last;
        while let rate = self.bytes_per_second.load(Ordering::Relaxed) as f64
            && let remaining_seconds = last_bytes as f64 / rate - started.elapsed().as_secs_f64()
            && remaining_seconds > 0.0
        {
            sleep(Duration::from_secs_f64(remaining_seconds.min(PAUSE_MAX_SECONDS))).await;
        }
        *last = (Instant::now(), bytes);
    }
}
