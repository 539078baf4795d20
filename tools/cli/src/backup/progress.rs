//! Reports the progress of a transfer on standard error.

use std::time::{Duration, Instant};

use client::health::size;

const REPORT_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Progress {
    /// Completes "12 MiB …".
    suffix: String,
    bytes: u64,
    changed_at: Instant,
    reported_at: Instant,
}

impl Progress {
    pub(super) fn new(suffix: impl Into<String>) -> Progress {
        Progress { suffix: suffix.into(), bytes: 0, changed_at: Instant::now(), reported_at: Instant::now() }
    }

    pub(super) fn update(&mut self, bytes: u64) {
        if bytes == self.bytes {
            return;
        }
        (self.bytes, self.changed_at) = (bytes, Instant::now());
        if self.reported_at.elapsed() >= REPORT_INTERVAL {
            self.reported_at = Instant::now();
            eprintln!("{} {}", size(bytes), self.suffix);
        }
    }

    pub(super) fn stalled_for(&self) -> Duration {
        self.changed_at.elapsed()
    }
}
