//! Warms brokers up until performance is steady, because a JVM keeps compiling for a while.

use std::future::pending;
use std::time::{Duration, Instant};

use client::Target;
use loadgen::{RunLength, Workload};

use crate::BenchResult;
use crate::metrics::{Measurements, Metric};
use crate::streaming_benchmark::ensure_no_losses;

/// Performance is steady after this many consecutive intervals that do not beat the best by `IMPROVEMENT_FACTOR`.
const STEADY_INTERVALS: usize = 2;
const IMPROVEMENT_FACTOR: f64 = 1.05;

/// Runs the workload for `interval` at a time until it is steady or `limit` expires. Returns the time taken. For
/// a workload that reads a whole backlog, each pass is one interval.
pub(crate) async fn warm_up_workload(
    workload: &Workload,
    target: &Target,
    interval: Duration,
    limit: Duration,
) -> BenchResult<Duration> {
    let length = match workload.length {
        RunLength::Everything => RunLength::Everything,
        RunLength::Time(_) | RunLength::Records(_) => RunLength::Time(interval),
    };
    let interval = Workload { warmup: Duration::ZERO, length, ..workload.clone() };
    let is_paced = workload.produce.as_ref().is_some_and(|produce| produce.rate.is_some());
    until_steady(limit, async || {
        let summary = loadgen::run(target, &interval, &mut |_| (), pending()).await?;
        ensure_no_losses(&summary)?;
        let client_summary =
            summary.produced.or(summary.consumed).ok_or("the workload has no producer or consumer results")?;
        // A rate-limited workload has constant throughput, so its speed is the inverse of its median latency.
        Ok(if is_paced { 1.0 / client_summary.latency.p50 } else { client_summary.megabytes_per_second })
    })
    .await
}

/// Repeats `run_interval`, which returns a speed, until the speed is steady or `limit` expires. Returns the time taken.
pub(crate) async fn until_steady(
    limit: Duration,
    mut run_interval: impl AsyncFnMut() -> BenchResult<f64>,
) -> BenchResult<Duration> {
    let (started, mut detector) = (Instant::now(), SteadyStateDetector::default());
    while started.elapsed() < limit {
        if detector.observe(run_interval().await?) {
            break;
        }
    }
    Ok(if limit.is_zero() { Duration::ZERO } else { started.elapsed() })
}

/// Adds the warm-up time, if any, to the metrics.
pub(crate) fn with_warm_up_time(mut measurements: Measurements, warm_up: Duration) -> Measurements {
    if !warm_up.is_zero() {
        measurements.insert(Metric::WarmUpSeconds, warm_up.as_secs_f64());
    }
    measurements
}

/// Detects when speed stops improving.
#[derive(Default)]
struct SteadyStateDetector {
    best: f64,
    /// The number of consecutive intervals that did not beat `best` by `IMPROVEMENT_FACTOR`.
    flat_intervals: usize,
}

impl SteadyStateDetector {
    /// Records the speed of an interval and returns whether performance is steady.
    fn observe(&mut self, speed: f64) -> bool {
        if speed > self.best * IMPROVEMENT_FACTOR {
            (self.best, self.flat_intervals) = (speed, 0);
        } else {
            self.flat_intervals += 1;
        }
        self.flat_intervals >= STEADY_INTERVALS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_after_two_intervals_without_improvement() {
        let mut detector = SteadyStateDetector::default();
        let is_steady = [10.0, 50.0, 51.0, 80.0, 79.0, 82.0].map(|speed| detector.observe(speed));
        assert_eq!(is_steady, [false, false, false, false, false, true]);
    }
}
