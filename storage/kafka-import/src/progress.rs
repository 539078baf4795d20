//! Reports the progress of a long import.

use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Progress<'a> {
    report: &'a dyn Fn(&str),
    stage: &'static str,
    total: usize,
    last: Instant,
}

impl<'a> Progress<'a> {
    /// Starts a `stage`, such as "checking", of `total` partitions.
    pub(crate) fn start(report: &'a dyn Fn(&str), stage: &'static str, total: usize) -> Progress<'a> {
        report(&format!("{stage} {total} partitions"));
        Progress { report, stage, total, last: Instant::now() }
    }

    pub(crate) fn reach(&mut self, done: usize) {
        if self.last.elapsed() >= INTERVAL {
            (self.report)(&format!("{}: {done} of {} partitions done", self.stage, self.total));
            self.last = Instant::now();
        }
    }
}
