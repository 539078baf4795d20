//! Measures a streaming workload and the brokers' resource usage.

use std::future::pending;

use client::Target;
use load::{ClientSummary, Latency, Phase, Progress, Summary, Workload};

use crate::Outcome;
use crate::measure::{Measure, Numbers};
use crate::usage::Usage;

/// Resource usage and traffic between the first and last per-second samples of the measured phase. This excludes JVM
/// warm-up.
#[derive(Default)]
struct Window {
    first: Option<Usage>,
    last: Usage,
    seconds: f64,
    megabytes: f64,
}

impl Window {
    fn look(&mut self, pids: &[u32], progress: &Progress) {
        let Ok(usage) = Usage::of_all(pids) else { return };
        if progress.phase != Phase::Measuring {
            return;
        }
        if self.first.is_some() {
            self.seconds += 1.0;
            self.megabytes += progress.consumed.or(progress.produced).map_or(0.0, |pace| pace.megabytes);
        }
        self.first.get_or_insert(usage);
        self.last = usage;
    }

    fn cpu_seconds(&self) -> f64 {
        let first = self.first.unwrap_or(self.last);
        self.last.cpu.saturating_sub(first.cpu).as_secs_f64()
    }
}

/// Runs the workload against `target`, whose broker processes are `pids`.
///
/// # Errors
/// The workload failed, or records were rejected or lost, which invalidates the result.
pub(crate) async fn measure(workload: &Workload, target: impl Into<Target>, pids: &[u32]) -> Outcome<Numbers> {
    let before = Usage::of_all(pids)?;
    let mut window = Window::default();
    let mut look = |progress: &Progress| window.look(pids, progress);
    let summary = load::run(target, workload, &mut look, pending()).await?;
    let after = Usage::of_all(pids)?;
    refuse_losses(&summary)?;
    // Prefer the consumer's figures, because consumed records have made the full round trip.
    let side = summary.consumed.as_ref().or(summary.produced.as_ref()).ok_or("nobody read or wrote")?;
    let mut numbers = side_numbers(side);
    latency(&mut numbers, summary.end_to_end.unwrap_or(side.latency));
    if summary.unsent > 0 {
        numbers.insert(Measure::Unsent, summary.unsent as f64);
    }
    let written = after.written_bytes - before.written_bytes;
    numbers.insert(Measure::DiskMb, written as f64 / 1e6);
    // A run that is too short for two samples is measured as a whole, including warm-up.
    let (cpu_seconds, seconds, megabytes) = match window.megabytes {
        0.0 => {
            let whole = side.records_with_warmup as f64 / side.records.max(1) as f64;
            let seconds = side.seconds + workload.warmup.as_secs_f64();
            ((after.cpu - before.cpu).as_secs_f64(), seconds, side.bytes as f64 / 1e6 * whole)
        }
        megabytes => (window.cpu_seconds(), window.seconds, megabytes),
    };
    let requests = side.requests as f64 * megabytes * 1e6 / side.bytes.max(1) as f64;
    numbers.insert(Measure::CpuSecondsPerGb, cpu_seconds / megabytes * 1e3);
    numbers.insert(Measure::CpuSecondsPerMillionRequests, cpu_seconds / requests * 1e6);
    numbers.insert(Measure::CpuPercent, cpu_seconds / seconds * 100.0);
    numbers.retain(|_, value| value.is_finite());
    Ok(numbers)
}

fn side_numbers(side: &ClientSummary) -> Numbers {
    Numbers::from([
        (Measure::MbPerSecond, side.megabytes_per_second),
        (Measure::RecordsPerSecond, side.records_per_second),
        (Measure::RequestsPerSecond, side.requests_per_second),
    ])
}

fn latency(numbers: &mut Numbers, latency: Latency) {
    numbers.extend([
        (Measure::P50Ms, latency.p50),
        (Measure::P99Ms, latency.p99),
        (Measure::P999Ms, latency.p99_9),
        (Measure::MaxMs, latency.max),
    ]);
}

/// Returns an error if any records were rejected or lost.
pub(crate) fn refuse_losses(summary: &Summary) -> Outcome<()> {
    let sides = [&summary.produced, &summary.consumed].into_iter().flatten();
    let errors: Vec<String> =
        sides.flat_map(|side| side.errors.iter().map(|(code, count)| format!("{count} × {code}"))).collect();
    if errors.is_empty() && summary.missing == 0 {
        return Ok(());
    }
    Err(format!("{} records did not arrive; {}", summary.missing, errors.join(", ")).into())
}
