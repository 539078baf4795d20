//! Replication quotas (KIP-73), which keep a reassignment from saturating the network.

use std::sync::Mutex;
use std::time::Duration;

use super::window::Rate;
use crate::config::SampleWindows;
use crate::mutex::lock;

/// Kafka's defaults for `replication.quota.window.*`.
const WINDOWS: SampleWindows = SampleWindows { samples: 11, window_ms: 1000 };
/// The longest single throttling pause, because the rate limit may change during a pause.
const MAX_DELAY_MS: u64 = 1000;

/// Measures the recent rate of the replication traffic that is subject to the quota, either sent or received.
#[derive(Default)]
pub(crate) struct ReplicationQuota(Mutex<Rate>);

impl ReplicationQuota {
    pub(crate) fn record(&self, bytes: usize, now_ms: u64) {
        lock(&self.0).record(WINDOWS, bytes as f64, now_ms);
    }

    /// Returns how long replication must pause to stay within `limit` bytes per second, or `None` if it may continue.
    pub(crate) fn delay(&self, limit: u64, now_ms: u64) -> Option<Duration> {
        let wait_ms = lock(&self.0).throttle_ms(WINDOWS, limit as f64, now_ms);
        let wait_ms = u64::try_from(wait_ms).ok().filter(|wait_ms| *wait_ms > 0)?;
        Some(Duration::from_millis(wait_ms.min(MAX_DELAY_MS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replication_stays_within_the_limit() {
        let (quota, mut now_ms, mut replicated_bytes) = (ReplicationQuota::default(), 0, 0);
        while now_ms < 60_000 {
            match quota.delay(100_000, now_ms) {
                Some(wait) => now_ms += wait.as_millis() as u64,
                None => {
                    quota.record(30_000, now_ms);
                    replicated_bytes += 30_000;
                    now_ms += 1;
                }
            }
        }
        // 60 s at 100 kB/s is 6 MB. The upper bound allows for an initial burst, because the sample windows before the
        // first bytes count as idle.
        assert!((5_900_000..=7_100_000).contains(&replicated_bytes), "{replicated_bytes}");
        assert_eq!(quota.delay(0, now_ms), Some(Duration::from_secs(1)), "the limit is zero and bytes were replicated");
    }
}
