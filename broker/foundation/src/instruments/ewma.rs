//! Exponentially weighted moving average (EWMA) of a rate, like Kafka's `FifteenMinuteRate`.

/// The time constant: a sample's weight decays to 1/e over this period.
const TIME_CONSTANT_SECONDS: f64 = 15.0 * 60.0;
/// An update within this interval of the previous one returns the previous rate, because the interval is too short to
/// measure.
const MIN_INTERVAL_MS: u64 = 1000;

/// The EWMA rate of a counter. It is computed on read, so it costs nothing between reads.
#[derive(Clone, Copy, Debug, Default)]
pub struct EwmaRate {
    at_ms: u64,
    total: u64,
    per_second: Option<f64>,
}

impl EwmaRate {
    pub const fn new() -> EwmaRate {
        EwmaRate { at_ms: 0, total: 0, per_second: None }
    }

    /// Returns the rate per second at `now_ms`. The first call assumes that the counter was 0 at time 0.
    pub fn update(&mut self, now_ms: u64, total: u64) -> f64 {
        let elapsed_ms = now_ms.saturating_sub(self.at_ms);
        if let Some(cached) = self.per_second.filter(|_| elapsed_ms < MIN_INTERVAL_MS) {
            return cached;
        }
        let seconds = elapsed_ms.max(MIN_INTERVAL_MS) as f64 / 1e3;
        // If the total has decreased, the counter was reset, so the whole total is new.
        let sample = total.checked_sub(self.total).unwrap_or(total) as f64 / seconds;
        let decay = (-seconds / TIME_CONSTANT_SECONDS).exp();
        let rate = self.per_second.map_or(sample, |before| before * decay + sample * (1.0 - decay));
        *self = EwmaRate { at_ms: now_ms, total, per_second: Some(rate) };
        rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decay_is_independent_of_read_frequency() {
        let (mut seldom, mut often) = (EwmaRate::default(), EwmaRate::default());
        assert_eq!((seldom.update(10_000, 1000), often.update(10_000, 1000)), (100.0, 100.0));
        // The counter then stays constant for 15 minutes.
        for second in 11..=910 {
            often.update(second * 1000, 1000);
        }
        let (rate, other) = (seldom.update(910_000, 1000), often.update(910_000, 1000));
        assert!((rate - 100.0 / std::f64::consts::E).abs() < 1e-9 && (rate - other).abs() < 1e-9, "{rate} {other}");
        assert_eq!(seldom.update(910_999, 9000), rate, "too soon for an update");
        assert!(seldom.update(920_000, 500) > rate * 0.9, "a counter reset does not make the rate negative");
    }
}
