//! Exponentially weighted moving average (EWMA) of a rate, like Kafka's `FifteenMinuteRate`.

/// The time constant: a sample's weight decays to 1/e over this period.
const FADING_SECONDS: f64 = 15.0 * 60.0;
/// Reads within this interval return the cached rate, because the sample would be too short.
const SHORTEST_MS: u64 = 1000;

/// The EWMA rate of a counter. It is computed on read, so it costs nothing between reads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FadingRate {
    at_ms: u64,
    total: u64,
    per_second: Option<f64>,
}

impl FadingRate {
    pub(crate) const fn new() -> FadingRate {
        FadingRate { at_ms: 0, total: 0, per_second: None }
    }

    /// Returns the rate per second at `now_ms`. The first call assumes that the counter was 0 at time 0.
    pub(crate) fn until(&mut self, now_ms: u64, total: u64) -> f64 {
        let elapsed_ms = now_ms.saturating_sub(self.at_ms);
        if let Some(known) = self.per_second.filter(|_| elapsed_ms < SHORTEST_MS) {
            return known;
        }
        let seconds = elapsed_ms.max(SHORTEST_MS) as f64 / 1e3;
        // A total below the previous one means that the counter was reset.
        let newest = total.checked_sub(self.total).unwrap_or(total) as f64 / seconds;
        let kept = (-seconds / FADING_SECONDS).exp();
        let rate = self.per_second.map_or(newest, |before| before * kept + newest * (1.0 - kept));
        *self = FadingRate { at_ms: now_ms, total, per_second: Some(rate) };
        rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_long_ago_counts_less_however_often_somebody_asks() {
        let (mut seldom, mut often) = (FadingRate::default(), FadingRate::default());
        assert_eq!((seldom.until(10_000, 1000), often.until(10_000, 1000)), (100.0, 100.0));
        // No growth for 15 minutes.
        for second in 11..=910 {
            often.until(second * 1000, 1000);
        }
        let (one, other) = (seldom.until(910_000, 1000), often.until(910_000, 1000));
        assert!((one - 100.0 / std::f64::consts::E).abs() < 1e-9 && (one - other).abs() < 1e-9, "{one} {other}");
        assert_eq!(seldom.until(910_999, 9000), one, "too soon");
        assert!(seldom.until(920_000, 500) > one * 0.9, "it was counted anew, and is not below 0");
    }
}
