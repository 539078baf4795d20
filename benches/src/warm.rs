//! Warms brokers up until performance is steady, because a JVM keeps compiling for a while.

use std::future::pending;
use std::time::{Duration, Instant};

use client::Target;
use load::{RunLength, Workload};

use crate::Outcome;
use crate::measure::{Measure, Numbers};
use crate::stream::refuse_losses;

/// Performance is steady after this many consecutive intervals that do not beat the best by the factor `BETTER`.
const STEADY_PIECES: usize = 2;
const BETTER: f64 = 1.05;

/// Runs the workload in intervals of length `piece` until it is steady or `limit` expires. Returns the time taken. For
/// a workload that reads a whole backlog, each pass is one interval.
pub(crate) async fn warm(workload: &Workload, target: &Target, piece: Duration, limit: Duration) -> Outcome<Duration> {
    let length = match workload.length {
        RunLength::Everything => RunLength::Everything,
        RunLength::Time(_) | RunLength::Records(_) => RunLength::Time(piece),
    };
    let piece = Workload { warmup: Duration::ZERO, length, ..workload.clone() };
    let is_paced = workload.produce.as_ref().is_some_and(|produce| produce.rate.is_some());
    until_steady(limit, async || {
        let summary = load::run(target, &piece, &mut |_| (), pending()).await?;
        refuse_losses(&summary)?;
        let side = summary.produced.or(summary.consumed).ok_or("nobody read or wrote")?;
        // A rate-limited workload has constant throughput, so use latency instead.
        Ok(if is_paced { 1.0 / side.latency.p50 } else { side.megabytes_per_second })
    })
    .await
}

/// Repeats `again`, which returns a speed, until the speed is steady or `limit` expires. Returns the time taken.
pub(crate) async fn until_steady(limit: Duration, mut again: impl AsyncFnMut() -> Outcome<f64>) -> Outcome<Duration> {
    let (begun, mut steadiness) = (Instant::now(), Steadiness::default());
    while begun.elapsed() < limit {
        if steadiness.is_reached(again().await?) {
            break;
        }
    }
    Ok(if limit.is_zero() { Duration::ZERO } else { begun.elapsed() })
}

/// Adds the warm-up time, if any, to the metrics.
pub(crate) fn warmed(mut numbers: Numbers, warm_up: Duration) -> Numbers {
    if !warm_up.is_zero() {
        numbers.insert(Measure::WarmUpSeconds, warm_up.as_secs_f64());
    }
    numbers
}

/// Detects when speed stops improving.
#[derive(Default)]
struct Steadiness {
    best: f64,
    /// Consecutive intervals without improvement.
    pieces: usize,
}

impl Steadiness {
    /// Records the speed of an interval and returns whether performance is steady.
    fn is_reached(&mut self, speed: f64) -> bool {
        if speed > self.best * BETTER {
            (self.best, self.pieces) = (speed, 0);
        } else {
            self.pieces += 1;
        }
        self.pieces >= STEADY_PIECES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_is_what_has_not_become_better_twice() {
        let mut steadiness = Steadiness::default();
        let reached = [10.0, 50.0, 51.0, 80.0, 79.0, 82.0].map(|speed| steadiness.is_reached(speed));
        assert_eq!(reached, [false, false, false, false, false, true]);
    }
}
