//! A fixed-size latency histogram.

/// The number of 1 ms buckets. Longer latencies share one overflow bucket.
const BUCKETS: usize = 60_000;

/// A histogram of record latencies in whole milliseconds, the resolution that Kafka's tool prints.
pub(crate) struct LatencyHistogram {
    counts: Vec<u64>,
    pub records: u64,
    total_ms: u64,
    pub(crate) max_ms: u64,
}

impl LatencyHistogram {
    pub(crate) fn new() -> LatencyHistogram {
        LatencyHistogram { counts: vec![0; BUCKETS + 1], records: 0, total_ms: 0, max_ms: 0 }
    }

    pub(crate) fn add(&mut self, records: u64, latency_ms: u64) {
        self.counts[(latency_ms as usize).min(BUCKETS)] += records;
        self.records += records;
        self.total_ms += records * latency_ms;
        self.max_ms = self.max_ms.max(latency_ms);
    }

    /// Returns the mean latency in milliseconds.
    pub(crate) fn mean(&self) -> f64 {
        self.total_ms as f64 / self.records.max(1) as f64
    }

    /// Returns the latency in milliseconds at `quantile`, which ranges from 0 to 1.
    pub(crate) fn percentile(&self, quantile: f64) -> u64 {
        let rank = (self.records as f64 * quantile) as u64;
        let mut seen = 0;
        let found = self.counts.iter().position(|count| {
            seen += count;
            seen > rank.min(self.records.saturating_sub(1))
        });
        found.map_or(self.max_ms, |bucket| bucket as u64).min(self.max_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_weighted_by_record_count() {
        let mut latencies = LatencyHistogram::new();
        latencies.add(90, 1);
        latencies.add(9, 20);
        latencies.add(1, 100_000);
        assert_eq!([0.5, 0.95, 0.99, 0.999].map(|quantile| latencies.percentile(quantile)), [1, 20, 60_000, 60_000]);
        assert_eq!((latencies.max_ms, latencies.records), (100_000, 100));
        assert!((latencies.mean() - 1002.7).abs() < 0.01);
        assert_eq!(LatencyHistogram::new().percentile(0.5), 0);
    }
}
