//! The time windows over which quota usage is measured.

/// The `quota.window.*` and `controller.quota.window.*` settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuotaWindows {
    pub(crate) clients: Windows,
    pub(crate) mutations: Windows,
}

/// The number and length of the samples retained for a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Windows {
    /// At least 1.
    pub(crate) samples: u64,
    /// The length of one sample; at least 1.
    pub(crate) window_ms: u64,
}

impl Windows {
    pub(crate) fn all_ms(self) -> u64 {
        self.samples * self.window_ms
    }

    /// Returns the largest burst that never violates a quota of `limit` per second.
    pub(crate) fn most(self, limit: f64) -> f64 {
        limit * ((self.samples - 1) * self.window_ms) as f64 / 1000.0
    }
}
