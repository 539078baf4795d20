//! Rates over fixed-length sample windows, computed as in Kafka's metrics library, and a token bucket.

use std::collections::VecDeque;

use config::SampleWindows;

struct Sample {
    start_ms: u64,
    last_ms: u64,
    sum: f64,
    count: u64,
}

/// Recorded amounts, grouped into sample windows.
#[derive(Default)]
pub(super) struct Rate {
    /// The samples. There can be one more than the configured number of sample windows, because the oldest sample may
    /// start before the first window.
    samples: VecDeque<Sample>,
}

impl Rate {
    pub(super) fn record(&mut self, windows: SampleWindows, amount: f64, now_ms: u64) {
        let is_complete = |sample: &Sample| now_ms.saturating_sub(sample.start_ms) >= windows.window_ms;
        if self.samples.back().is_none_or(is_complete) {
            self.samples.push_back(Sample { start_ms: now_ms, last_ms: now_ms, sum: 0.0, count: 0 });
            if self.samples.len() as u64 > windows.samples + 1 {
                self.samples.pop_front();
            }
        }
        if let Some(sample) = self.samples.back_mut() {
            sample.sum += amount;
            sample.count += 1;
            sample.last_ms = now_ms;
        }
    }

    pub(super) fn sum(&mut self, windows: SampleWindows, now_ms: u64) -> f64 {
        self.purge_expired(windows, now_ms);
        self.samples.iter().map(|sample| sample.sum).sum()
    }

    /// The mean of the recorded amounts, or 0 if there are none.
    pub(super) fn mean(&mut self, windows: SampleWindows, now_ms: u64) -> f64 {
        let sum = self.sum(windows, now_ms);
        let count: u64 = self.samples.iter().map(|sample| sample.count).sum();
        if count == 0 { 0.0 } else { sum / count as f64 }
    }

    pub(super) fn per_second(&mut self, windows: SampleWindows, now_ms: u64) -> f64 {
        let sum = self.sum(windows, now_ms);
        sum * 1000.0 / self.span_ms(windows, now_ms) as f64
    }

    /// Returns the idle time after which the rate falls to `limit` per second, or 0 if it is already within the limit.
    pub(super) fn throttle_ms(&mut self, windows: SampleWindows, limit: f64, now_ms: u64) -> i32 {
        let rate = self.per_second(windows, now_ms);
        if rate <= limit {
            return 0;
        }
        // A result that is too large becomes `i32::MAX`, because the float-to-integer cast saturates.
        ((rate - limit) / limit * self.span_ms(windows, now_ms) as f64).round() as i32
    }

    /// The time span over which the rate is averaged. A new client is treated as having been idle in the earlier sample
    /// windows.
    fn span_ms(&self, windows: SampleWindows, now_ms: u64) -> u64 {
        let elapsed_ms = self.samples.front().map_or(0, |oldest| now_ms.saturating_sub(oldest.start_ms));
        let missing = (windows.samples - 1).saturating_sub(elapsed_ms / windows.window_ms);
        (elapsed_ms + missing * windows.window_ms).max(1)
    }

    fn purge_expired(&mut self, windows: SampleWindows, now_ms: u64) {
        while self.samples.front().is_some_and(|oldest| now_ms.saturating_sub(oldest.last_ms) >= windows.total_ms()) {
            self.samples.pop_front();
        }
    }
}

/// A token bucket that refills at the quota rate. Its capacity is that rate times the total length of the sample
/// windows (KIP-599).
pub(super) struct TokenBucket {
    tokens: f64,
    filled_ms: u64,
}

impl TokenBucket {
    pub(super) fn full(windows: SampleWindows, limit: f64, now_ms: u64) -> TokenBucket {
        TokenBucket { tokens: burst(windows, limit), filled_ms: now_ms }
    }

    pub(super) fn tokens(&mut self, windows: SampleWindows, limit: f64, now_ms: u64) -> f64 {
        let refill = limit * now_ms.saturating_sub(self.filled_ms) as f64 / 1000.0;
        self.tokens = burst(windows, limit).min(self.tokens + refill);
        self.filled_ms = now_ms;
        self.tokens
    }

    /// Takes `count` tokens. The balance may become negative.
    pub(super) fn take(&mut self, count: f64) {
        self.tokens -= count;
    }

    /// Returns the time until the balance is no longer negative.
    pub(super) fn throttle_ms(&mut self, windows: SampleWindows, limit: f64, now_ms: u64) -> i32 {
        let tokens = self.tokens(windows, limit, now_ms);
        if tokens >= 0.0 { 0 } else { (-tokens / limit * 1000.0).round() as i32 }
    }
}

fn burst(windows: SampleWindows, limit: f64) -> f64 {
    limit * windows.total_ms() as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    const KAFKA_WINDOWS: SampleWindows = SampleWindows { samples: 11, window_ms: 1000 };

    #[test]
    fn throttle_time_brings_the_rate_back_to_the_limit() {
        let mut rate = Rate::default();
        rate.record(KAFKA_WINDOWS, 1000.0, 5_000);
        // The rate is 1,000 over 10 s, because ten idle one-second windows are assumed before the first amount.
        assert_eq!(rate.per_second(KAFKA_WINDOWS, 5_000), 100.0);
        assert_eq!(rate.throttle_ms(KAFKA_WINDOWS, 100.0, 5_000), 0);
        rate.record(KAFKA_WINDOWS, 500.0, 5_000);
        assert_eq!(rate.throttle_ms(KAFKA_WINDOWS, 100.0, 5_000), 5_000);
        // The 5 s delay above spreads the recorded 1,500 over 15 s instead of 10 s, which meets the limit of 100 per
        // second. With a limit of 150, the 10 s are enough, so there is no delay.
        assert_eq!(rate.throttle_ms(KAFKA_WINDOWS, 150.0, 5_000), 0);
    }

    #[test]
    fn old_samples_expire_and_memory_is_bounded() {
        let mut rate = Rate::default();
        for second in 0..100 {
            rate.record(KAFKA_WINDOWS, 10.0, second * 1000);
            assert!(rate.samples.len() <= 12);
        }
        assert_eq!(rate.sum(KAFKA_WINDOWS, 99_000), 110.0);
        assert_eq!(rate.per_second(KAFKA_WINDOWS, 99_000), 11.0);
        assert_eq!(rate.sum(KAFKA_WINDOWS, 99_000 + 11_000), 0.0);
        assert_eq!(rate.throttle_ms(KAFKA_WINDOWS, 0.001, 200_000), 0);
    }

    #[test]
    fn negative_amount_cancels_a_recorded_one() {
        let mut rate = Rate::default();
        rate.record(KAFKA_WINDOWS, 300.0, 0);
        rate.record(KAFKA_WINDOWS, 9000.0, 10);
        rate.record(KAFKA_WINDOWS, -9000.0, 10);
        assert_eq!(rate.sum(KAFKA_WINDOWS, 20), 300.0);
    }

    #[test]
    fn rate_works_with_a_single_window() {
        let windows = SampleWindows { samples: 1, window_ms: 1000 };
        let mut rate = Rate::default();
        rate.record(windows, 100.0, 0);
        assert_eq!(rate.per_second(windows, 0), 100_000.0, "in the first millisecond");
        assert_eq!(rate.per_second(windows, 500), 200.0);
        assert_eq!(windows.max_burst(10.0), 0.0);
    }

    #[test]
    fn token_bucket_refills_up_to_the_burst_size() {
        let mut bucket = TokenBucket::full(KAFKA_WINDOWS, 2.0, 0);
        assert_eq!(bucket.tokens(KAFKA_WINDOWS, 2.0, 0), 22.0);
        bucket.take(32.0);
        assert_eq!(bucket.throttle_ms(KAFKA_WINDOWS, 2.0, 0), 5_000);
        assert_eq!(bucket.throttle_ms(KAFKA_WINDOWS, 2.0, 4_000), 1_000);
        assert_eq!(bucket.throttle_ms(KAFKA_WINDOWS, 2.0, 5_000), 0);
        assert_eq!(bucket.tokens(KAFKA_WINDOWS, 2.0, 1_000_000), 22.0);
    }

    /// Checks that a client that honors throttle times gets its quota rate. As in Kafka, a client gets more only if one
    /// burst uses the quota of all sample windows, because those samples expire while it is throttled.
    #[test]
    fn client_that_honors_throttle_times_gets_its_quota() {
        for (limit, amount) in [(1000.0, 10.0), (1000.0, 4_000.0), (7.5, 5.0)] {
            let (mut rate, mut now_ms, mut sent) = (Rate::default(), 0, 0.0);
            while now_ms < 3_600_000 {
                rate.record(KAFKA_WINDOWS, amount, now_ms);
                sent += amount;
                now_ms += 1 + rate.throttle_ms(KAFKA_WINDOWS, limit, now_ms) as u64;
            }
            let allowed = limit * (now_ms as f64 / 1000.0 + 11.0) + amount;
            assert!(sent <= allowed, "{sent} of {allowed} at {limit} per second");
            assert!(sent >= 0.9 * limit * 3600.0, "{sent} is too low for limit {limit}");
        }
    }
}
