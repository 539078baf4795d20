//! Searches for the highest rate that a broker and its consumers can sustain, while the load is running.
//!
//! The rate doubles until the producers or consumers fall behind. The search then bisects between the highest
//! sustained rate and the lowest failed rate. Any backlog is drained before the next rate is tried, so that it does
//! not count against that rate.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::clock::NANOS_PER_SECOND;

/// How long each rate is tried.
pub(crate) const PERIOD_NS: u64 = NANOS_PER_SECOND;
/// A rate counts as sustained if the producers reach at least this fraction of it.
const SUSTAINED_FRACTION: f64 = 0.95;
/// Consumers keep up if they read at least `SUSTAINED_FRACTION` of the rate and lag by at most this many seconds of
/// traffic. They also keep up if they lag by at most `MAX_LAG_RECORDS`.
const MAX_LAG_SECONDS: f64 = 0.25;
const MAX_LAG_RECORDS: f64 = 100.0;
/// The search has converged when the lowest failed rate exceeds the highest sustained rate by at most this fraction.
const CONVERGENCE_GAP: f64 = 0.05;
/// After this many periods at the converged rate, higher rates are tried again, because the limit may have been a
/// temporary disk stall.
const STEADY_PERIODS: u32 = 5;
/// When a converged search resumes, its new upper bound is the sustained rate times this factor.
const REOPEN_FACTOR: f64 = 1.2;
/// The fraction of the sustained rate to produce while a backlog drains.
const DRAIN_FRACTION: f64 = 0.5;
/// The lowest rate to try.
const RATE_MIN: f64 = 10.0;

/// The target rate shared by all producers, in records per second.
#[derive(Debug)]
pub(crate) struct TargetRate(AtomicU64);

impl TargetRate {
    pub(crate) fn new(rate: f64) -> TargetRate {
        TargetRate(AtomicU64::new(rate.to_bits()))
    }

    pub(crate) fn rate(&self) -> f64 {
        f64::from_bits(self.0.load(Ordering::Relaxed))
    }

    pub(crate) fn set(&self, rate: f64) {
        self.0.store(rate.to_bits(), Ordering::Relaxed);
    }
}

/// The total number of records produced, and the number consumed per consumer group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) produced: f64,
    pub(crate) consumed: f64,
}

/// The state of the search for the highest sustainable rate.
#[derive(Debug)]
pub(crate) struct RateSearch {
    /// The rate that is being tried.
    rate: f64,
    /// The highest sustained rate.
    sustained: Option<f64>,
    /// The lowest rate that was not sustained.
    failed: Option<f64>,
    is_draining: bool,
    steady_periods: u32,
    last: Totals,
}

impl RateSearch {
    pub(crate) fn new(rate: f64) -> RateSearch {
        let last = Totals::default();
        RateSearch { rate, sustained: None, failed: None, is_draining: false, steady_periods: 0, last }
    }

    /// Returns the highest sustained rate, if any.
    pub(crate) fn sustained_rate(&self) -> Option<f64> {
        self.sustained
    }

    /// Evaluates the last period, which took `seconds`, and returns the next rate.
    pub(crate) fn next(&mut self, now: Totals, seconds: f64) -> f64 {
        let written = (now.produced - self.last.produced) / seconds;
        let (lag, previous_lag) = (now.produced - now.consumed, self.last.produced - self.last.consumed);
        let falls_behind = (lag - previous_lag) / seconds > (1.0 - SUSTAINED_FRACTION) * self.rate;
        let keeps_up = lag <= MAX_LAG_RECORDS || (!falls_behind && lag <= self.rate * MAX_LAG_SECONDS);
        self.last = now;
        if !self.is_draining {
            if keeps_up && written >= SUSTAINED_FRACTION * self.rate {
                self.on_sustained();
            } else {
                self.on_failed(written);
            }
        }
        self.is_draining = !keeps_up;
        self.rate = if self.is_draining { self.base_rate() * DRAIN_FRACTION } else { self.next_rate() }.max(RATE_MIN);
        self.rate
    }

    fn on_sustained(&mut self) {
        self.sustained = Some(self.sustained.map_or(self.rate, |sustained| sustained.max(self.rate)));
        if self.has_converged() {
            self.steady_periods += 1;
            if self.steady_periods >= STEADY_PERIODS {
                self.steady_periods = 0;
                self.failed = Some(self.base_rate() * REOPEN_FACTOR);
            }
        }
    }

    fn on_failed(&mut self, written: f64) {
        self.steady_periods = 0;
        self.failed = Some(self.failed.map_or(self.rate, |failed| failed.min(self.rate)));
        // If a rate that was sustained earlier has now failed, lower the sustained rate to just below what was
        // achieved.
        if self.sustained.is_some_and(|sustained| sustained >= self.rate) {
            self.sustained = Some(written.min(self.rate) * (1.0 - CONVERGENCE_GAP));
        }
    }

    fn base_rate(&self) -> f64 {
        self.sustained.or(self.failed.map(|failed| failed / 2.0)).unwrap_or(self.rate)
    }

    fn has_converged(&self) -> bool {
        self.sustained
            .zip(self.failed)
            .is_some_and(|(sustained, failed)| failed - sustained <= CONVERGENCE_GAP * sustained)
    }

    fn next_rate(&self) -> f64 {
        match (self.sustained, self.failed) {
            (Some(sustained), _) if self.has_converged() => sustained,
            (Some(sustained), Some(failed)) => f64::midpoint(sustained, failed),
            (Some(sustained), None) => sustained * 2.0,
            (None, _) => self.base_rate(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulated produce and consume capacity, in records per second.
    struct Capacity {
        write: f64,
        read: f64,
    }

    /// Simulates 120 seconds of the search. Returns the seconds until the sustained rate stays within 10% of the
    /// capacity, and the final sustained rate.
    fn search(search: &mut RateSearch, totals: &mut Totals, capacity: &Capacity) -> (u32, f64) {
        let best = capacity.write.min(capacity.read);
        let mut settled = 0;
        for second in 0..120 {
            totals.produced += search.rate.min(capacity.write);
            totals.consumed = totals.produced.min(totals.consumed + capacity.read);
            search.next(*totals, 1.0);
            let found = search.sustained_rate().unwrap_or(0.0);
            if (found - best).abs() > best / 10.0 {
                settled = second + 1;
            }
        }
        (settled, search.sustained_rate().unwrap())
    }

    #[test]
    fn search_finds_the_highest_sustainable_rate() {
        for (write, read) in [(1e6, 1e9), (1e9, 350_000.0), (12_000.0, 11_000.0), (500.0, 1e6), (90_000.0, 90_000.0)] {
            let (settled, found) =
                search(&mut RateSearch::new(10_000.0), &mut Totals::default(), &Capacity { write, read });
            assert!(settled <= 30, "{write} {read}: {found} after {settled} s");
        }
    }

    #[test]
    fn search_follows_changing_capacity() {
        let (mut rate_search, mut totals) = (RateSearch::new(10_000.0), Totals::default());
        for write in [100_000.0, 40_000.0, 80_000.0] {
            let (settled, found) = search(&mut rate_search, &mut totals, &Capacity { write, read: 1e9 });
            assert!(settled <= 60, "{write}: {found} after {settled} s");
        }
    }
}
