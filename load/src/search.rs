//! Searches for the highest rate that a broker and its consumers can sustain, while the load is running.
//!
//! The rate doubles until the producers or consumers fall behind. The search then bisects between the highest
//! sustained rate and the lowest failed rate. Any backlog is drained before the next rate is tried, so that it does
//! not count against that rate.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::clock::NANOS;

/// How long each rate is tried.
pub(crate) const PERIOD_NS: u64 = NANOS;
/// A rate is sustained if at least this fraction of it was produced.
const HELD: f64 = 0.95;
/// Consumers keep up if they also read that fraction and lag by at most this many seconds of traffic, or if they lag
/// by at most this many records.
const BEHIND_SECONDS: f64 = 0.25;
const BEHIND_RECORDS: f64 = 100.0;
/// The search has converged when the gap is at most this fraction of the rate.
const GAP: f64 = 0.05;
/// After this many periods at the converged rate, higher rates are tried again, because the limit may have been a
/// temporary disk stall.
const STEADY_PERIODS: u32 = 5;
/// The factor that gives the new upper bound when the search resumes.
const REOPEN: f64 = 1.2;
/// The fraction of the sustained rate to produce while a backlog drains.
const WORKING_OFF: f64 = 0.5;
/// The lowest rate to try.
const RATE_MIN: f64 = 10.0;

/// The target rate shared by all producers, in records per second.
#[derive(Debug)]
pub(crate) struct Tempo(AtomicU64);

impl Tempo {
    pub(crate) fn new(rate: f64) -> Tempo {
        Tempo(AtomicU64::new(rate.to_bits()))
    }

    pub(crate) fn rate(&self) -> f64 {
        f64::from_bits(self.0.load(Ordering::Relaxed))
    }

    pub(crate) fn set(&self, rate: f64) {
        self.0.store(rate.to_bits(), Ordering::Relaxed);
    }
}

/// The total records produced, and consumed per group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) written: f64,
    pub(crate) read: f64,
}

/// The state of the search.
#[derive(Debug)]
pub(crate) struct Search {
    /// The rate that is being tried.
    rate: f64,
    /// The highest sustained rate.
    held: Option<f64>,
    /// The lowest rate that was not sustained.
    lost: Option<f64>,
    is_working_off: bool,
    steady_periods: u32,
    last: Totals,
}

impl Search {
    pub(crate) fn new(rate: f64) -> Search {
        let last = Totals::default();
        Search { rate, held: None, lost: None, is_working_off: false, steady_periods: 0, last }
    }

    /// Returns the highest sustained rate, if any.
    pub(crate) fn found(&self) -> Option<f64> {
        self.held
    }

    /// Evaluates the last period, which took `seconds`, and returns the next rate.
    pub(crate) fn next(&mut self, now: Totals, seconds: f64) -> f64 {
        let written = (now.written - self.last.written) / seconds;
        let (behind, behind_before) = (now.written - now.read, self.last.written - self.last.read);
        let falls_behind = (behind - behind_before) / seconds > (1.0 - HELD) * self.rate;
        let keeps_up = behind <= BEHIND_RECORDS || (!falls_behind && behind <= self.rate * BEHIND_SECONDS);
        self.last = now;
        if !self.is_working_off {
            if keeps_up && written >= HELD * self.rate {
                self.hold();
            } else {
                self.lose(written);
            }
        }
        self.is_working_off = !keeps_up;
        self.rate = if self.is_working_off { self.base() * WORKING_OFF } else { self.wanted() }.max(RATE_MIN);
        self.rate
    }

    fn hold(&mut self) {
        self.held = Some(self.held.map_or(self.rate, |held| held.max(self.rate)));
        if self.is_closed() {
            self.steady_periods += 1;
            if self.steady_periods >= STEADY_PERIODS {
                self.steady_periods = 0;
                self.lost = Some(self.base() * REOPEN);
            }
        }
    }

    fn lose(&mut self, written: f64) {
        self.steady_periods = 0;
        self.lost = Some(self.lost.map_or(self.rate, |lost| lost.min(self.rate)));
        // A rate that was sustained earlier has now failed.
        if self.held.is_some_and(|held| held >= self.rate) {
            self.held = Some(written.min(self.rate) * (1.0 - GAP));
        }
    }

    fn base(&self) -> f64 {
        self.held.or(self.lost.map(|lost| lost / 2.0)).unwrap_or(self.rate)
    }

    fn is_closed(&self) -> bool {
        self.held.zip(self.lost).is_some_and(|(held, lost)| lost - held <= GAP * held)
    }

    fn wanted(&self) -> f64 {
        match (self.held, self.lost) {
            (Some(held), _) if self.is_closed() => held,
            (Some(held), Some(lost)) => f64::midpoint(held, lost),
            (Some(held), None) => held * 2.0,
            (None, _) => self.base(),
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

    /// Returns the seconds until the rate stays within 10% of the capacity, and the rate.
    fn search(search: &mut Search, totals: &mut Totals, capacity: &Capacity) -> (u32, f64) {
        let best = capacity.write.min(capacity.read);
        let mut settled = 0;
        for second in 0..120 {
            totals.written += search.rate.min(capacity.write);
            totals.read = totals.written.min(totals.read + capacity.read);
            search.next(*totals, 1.0);
            let found = search.found().unwrap_or(0.0);
            if (found - best).abs() > best / 10.0 {
                settled = second + 1;
            }
        }
        (settled, search.found().unwrap())
    }

    #[test]
    fn the_highest_rate_that_all_keep_up_with_is_found() {
        for (write, read) in [(1e6, 1e9), (1e9, 350_000.0), (12_000.0, 11_000.0), (500.0, 1e6), (90_000.0, 90_000.0)] {
            let (settled, found) =
                search(&mut Search::new(10_000.0), &mut Totals::default(), &Capacity { write, read });
            assert!(settled <= 30, "{write} {read}: {found} after {settled} s");
        }
    }

    #[test]
    fn a_rate_that_changes_is_followed() {
        let (mut one, mut totals) = (Search::new(10_000.0), Totals::default());
        for write in [100_000.0, 40_000.0, 80_000.0] {
            let (settled, found) = search(&mut one, &mut totals, &Capacity { write, read: 1e9 });
            assert!(settled <= 60, "{write}: {found} after {settled} s");
        }
    }
}
