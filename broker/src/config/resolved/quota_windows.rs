//! The time windows over which quota usage is measured.

/// The `quota.window.*` and `controller.quota.window.*` settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuotaWindows {
    pub(crate) clients: SampleWindows,
    pub(crate) mutations: SampleWindows,
}

/// The number and length of the samples retained for a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SampleWindows {
    /// The number of samples; at least 1.
    pub(crate) samples: u64,
    /// The length of one sample; at least 1.
    pub(crate) window_ms: u64,
}

impl SampleWindows {
    pub(crate) fn total_ms(self) -> u64 {
        self.samples * self.window_ms
    }

    /// Returns the largest burst that never violates a quota of `limit` per second.
    pub(crate) fn max_burst(self, limit: f64) -> f64 {
        limit * ((self.samples - 1) * self.window_ms) as f64 / 1000.0
    }
}
