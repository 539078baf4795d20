//! A histogram with fixed logarithmic buckets.

use std::sync::atomic::{AtomicU64, Ordering};

use super::load;

/// Two buckets per power of two, up to 2^28 (4.5 minutes in microseconds).
const BUCKETS: usize = 56;

/// A histogram of integer values, such as microseconds. A bucket's width is at most a third of its upper bound.
#[derive(Debug)]
pub struct Histogram {
    buckets: [AtomicU64; BUCKETS],
    sum: AtomicU64,
    /// The bucket counts at the last two calls of `rotate_window`, oldest first.
    before: [[AtomicU64; BUCKETS]; 2],
}

impl Default for Histogram {
    fn default() -> Histogram {
        Histogram::new()
    }
}

impl Histogram {
    pub const fn new() -> Histogram {
        Histogram {
            buckets: [const { AtomicU64::new(0) }; BUCKETS],
            sum: AtomicU64::new(0),
            before: [const { [const { AtomicU64::new(0) }; BUCKETS] }; 2],
        }
    }

    pub fn record(&self, value: u64) {
        self.buckets[bucket_index(value)].fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(value, Ordering::Relaxed);
    }

    pub fn record_time(&self, time: std::time::Duration) {
        self.record(u64::try_from(time.as_micros()).unwrap_or(u64::MAX >> 8));
    }

    /// Returns the counts since startup.
    pub fn snapshot(&self) -> HistogramSnapshot {
        HistogramSnapshot { counts: std::array::from_fn(|i| load(&self.buckets[i])), sum: load(&self.sum) }
    }

    /// Returns the counts since the second-to-last call of `rotate_window`. The sum is not tracked and is 0.
    pub fn recent(&self) -> HistogramSnapshot {
        let recent = |i: usize| load(&self.buckets[i]).saturating_sub(load(&self.before[0][i]));
        HistogramSnapshot { counts: std::array::from_fn(recent), sum: 0 }
    }

    /// Advances the sliding time window that `recent` covers, by saving the current bucket counts.
    pub fn rotate_window(&self) {
        for (i, bucket) in self.buckets.iter().enumerate() {
            self.before[0][i].store(load(&self.before[1][i]), Ordering::Relaxed);
            self.before[1][i].store(load(bucket), Ordering::Relaxed);
        }
    }
}

fn bucket_index(value: u64) -> usize {
    let power = value.max(1).ilog2() as usize;
    let upper_half = if power == 0 { 0 } else { (value >> (power - 1)) & 1 };
    (2 * power + upper_half as usize).min(BUCKETS - 1)
}

/// The upper bound of bucket `index`.
fn bucket_upper_bound(index: usize) -> f64 {
    let power = 2f64.powi((index / 2) as i32);
    if index.is_multiple_of(2) { power * 1.5 } else { power * 2.0 }
}

/// A snapshot of a histogram.
pub struct HistogramSnapshot {
    counts: [u64; BUCKETS],
    pub sum: u64,
}

impl HistogramSnapshot {
    /// Merges two snapshots.
    pub fn merge(self, other: HistogramSnapshot) -> HistogramSnapshot {
        HistogramSnapshot {
            counts: std::array::from_fn(|i| self.counts[i] + other.counts[i]),
            sum: self.sum + other.sum,
        }
    }

    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The number of values below 2^`power`.
    pub fn below_power(&self, power: usize) -> u64 {
        self.counts[..(2 * power).min(BUCKETS)].iter().sum()
    }

    /// Returns the `quantile` quantile, interpolated within its bucket, or NaN if the histogram is empty.
    pub fn quantile(&self, quantile: f64) -> f64 {
        let total = self.total();
        if total == 0 {
            return f64::NAN;
        }
        let rank = quantile * total as f64;
        let mut below = 0;
        for (index, count) in self.counts.iter().enumerate().filter(|(_, count)| **count > 0) {
            if (below + count) as f64 >= rank {
                let start = if index == 0 { 0.0 } else { bucket_upper_bound(index - 1) };
                let within = ((rank - below as f64) / *count as f64).clamp(0.0, 1.0);
                return start + (bucket_upper_bound(index) - start) * within;
            }
            below += count;
        }
        bucket_upper_bound(BUCKETS - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_falls_within_its_bucket() {
        for value in (0..10_000).chain([1 << 20, 3 << 19, (1 << 27) + 1]) {
            let bucket = bucket_index(value);
            let start = if bucket == 0 { 0.0 } else { bucket_upper_bound(bucket - 1) };
            assert!(
                value == 0 || (start <= value as f64 && (value as f64) < bucket_upper_bound(bucket)),
                "{value} in {bucket}"
            );
        }
        assert_eq!(bucket_index(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn quantiles_approximate_recorded_values() {
        let histogram = Histogram::new();
        (1..=1000).for_each(|value| histogram.record(value));
        let counts = histogram.snapshot();
        assert_eq!((counts.total(), counts.sum, counts.below_power(9)), (1000, 500_500, 511));
        for (quantile, value) in [(0.5, 500.0), (0.99, 990.0), (0.1, 100.0)] {
            let found: f64 = counts.quantile(quantile);
            assert!((found - value).abs() < value / 3.0, "{quantile}: {found}");
        }
        assert!(Histogram::new().snapshot().quantile(0.5).is_nan());
    }

    #[test]
    fn window_drops_values_after_two_rotations() {
        let histogram = Histogram::new();
        histogram.record(5);
        histogram.rotate_window();
        assert_eq!(histogram.recent().total(), 1);
        histogram.record(7);
        histogram.rotate_window();
        assert_eq!(histogram.recent().total(), 1, "the first value is dropped");
        histogram.rotate_window();
        assert_eq!((histogram.recent().total(), histogram.snapshot().total()), (0, 2));
    }
}
