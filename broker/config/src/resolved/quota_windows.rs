//! The time windows over which quota usage is measured.

/// The `quota.window.*` and `controller.quota.window.*` settings.
#[derive(Clone, Copy, Debug)]
pub struct QuotaWindows {
    pub clients: SampleWindows,
    pub mutations: SampleWindows,
}

/// The number and length of the samples retained for a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleWindows {
    /// The number of samples; at least 1.
    pub samples: u64,
    /// The length of one sample; at least 1.
    pub window_ms: u64,
}

impl SampleWindows {
    pub fn total_ms(self) -> u64 {
        self.samples * self.window_ms
    }

    /// Returns the largest burst that never violates a quota of `limit` per second.
    pub fn max_burst(self, limit: f64) -> f64 {
        limit * ((self.samples - 1) * self.window_ms) as f64 / 1000.0
    }
}
