//! Replication quotas (KIP-73), which keep a reassignment from saturating the network.
//!
//! A quota is a token bucket that holds one second of traffic. Kafka averages over ten seconds instead, which lets a
//! reassignment alternate between full speed and a ten-second pause.

use std::sync::Mutex;
use std::time::Duration;

use config::SampleWindows;
use foundation::mutex::lock;

use super::window::TokenBucket;

const BURST: SampleWindows = SampleWindows { samples: 1, window_ms: 1000 };
/// Traffic above the limit is repaid for at most this long. In-sync replicas count against the quota but are never
/// delayed, so their debt could otherwise grow without bound.
const DEBT_MAX_SECONDS: f64 = 30.0;
/// The longest single throttling pause, because the rate limit may change during a pause.
const MAX_DELAY_MS: u64 = 1000;

/// The throttled replication traffic in one direction. Limits are in bytes per second.
#[derive(Default)]
pub struct ReplicationQuota(Mutex<Option<TokenBucket>>);

impl ReplicationQuota {
    pub fn record(&self, bytes: usize, limit: u64, now_ms: u64) {
        // Treat a limit of 0 as 1, so that the debt is not capped at nothing.
        let (mut bucket, limit) = (lock(&self.0), limit.max(1) as f64);
        let bucket = bucket.get_or_insert_with(|| TokenBucket::full(BURST, limit, now_ms));
        let credit = bucket.tokens(BURST, limit, now_ms) + DEBT_MAX_SECONDS * limit;
        bucket.take(credit.min(bytes as f64));
    }

    /// Returns how long replication must pause to stay within `limit`, or `None` if it may continue.
    pub fn delay(&self, limit: u64, now_ms: u64) -> Option<Duration> {
        let wait_ms = lock(&self.0).as_mut()?.throttle_ms(BURST, limit.max(1) as f64, now_ms);
        let wait_ms = u64::try_from(wait_ms).ok().filter(|wait_ms| *wait_ms > 0)?;
        Some(Duration::from_millis(wait_ms.min(MAX_DELAY_MS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replication_stays_within_the_limit_in_every_second_after_the_first() {
        let (quota, mut now_ms, mut bytes_by_second) = (ReplicationQuota::default(), 0, [0; 60]);
        while now_ms < 60_000 {
            match quota.delay(100_000, now_ms) {
                Some(wait) => now_ms += wait.as_millis() as u64,
                None => {
                    quota.record(10_000, 100_000, now_ms);
                    bytes_by_second[now_ms as usize / 1000] += 10_000;
                    now_ms += 1;
                }
            }
        }
        assert!(bytes_by_second[0] <= 210_000, "{bytes_by_second:?}");
        assert!(bytes_by_second[1..].iter().all(|bytes| (90_000..=110_000).contains(bytes)), "{bytes_by_second:?}");
    }

    #[test]
    fn debt_is_bounded_and_a_higher_limit_repays_it_sooner() {
        for limit in [0, 1000] {
            let quota = ReplicationQuota::default();
            quota.record(1 << 30, limit, 0);
            assert_eq!(quota.delay(limit, 20_000), Some(Duration::from_secs(1)));
            assert_eq!(quota.delay(limit, 30_000), None);
            quota.record(1 << 30, limit, 30_000);
            assert_eq!(quota.delay(1 << 20, 30_100), None);
        }
    }
}
