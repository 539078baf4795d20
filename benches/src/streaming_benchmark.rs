//! Measures a streaming workload and the brokers' resource usage.

use std::future::pending;

use client::Target;
use loadgen::{ClientSummary, Latency, Phase, Progress, Summary, Workload};

use crate::BenchResult;
use crate::metrics::{Measurements, Metric};
use crate::usage::Usage;

/// Resource usage and traffic between the first and last per-second samples of the measured phase, which excludes JVM
/// warm-up.
#[derive(Default)]
struct UsageWindow {
    first: Option<Usage>,
    last: Usage,
    seconds: f64,
    megabytes: f64,
}

impl UsageWindow {
    fn sample(&mut self, pids: &[u32], progress: &Progress) {
        let Ok(usage) = Usage::of_all(pids) else { return };
        if progress.phase != Phase::Measuring {
            return;
        }
        if self.first.is_some() {
            self.seconds += 1.0;
            self.megabytes += progress.consumed.or(progress.produced).map_or(0.0, |throughput| throughput.megabytes);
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
pub(crate) async fn measure(workload: &Workload, target: impl Into<Target>, pids: &[u32]) -> BenchResult<Measurements> {
    let before = Usage::of_all(pids)?;
    let mut window = UsageWindow::default();
    let mut sample = |progress: &Progress| window.sample(pids, progress);
    let summary = loadgen::run(target, workload, &mut sample, pending()).await?;
    let after = Usage::of_all(pids)?;
    ensure_no_losses(&summary)?;
    // Prefer the consumer's figures, because consumed records have made the full round trip.
    let client_summary = summary
        .consumed
        .as_ref()
        .or(summary.produced.as_ref())
        .ok_or("the workload has no producer or consumer results")?;
    let mut measurements = throughput_metrics(client_summary);
    add_latency_metrics(&mut measurements, summary.end_to_end.unwrap_or(client_summary.latency));
    if summary.unsent > 0 {
        measurements.insert(Metric::Unsent, summary.unsent as f64);
    }
    let written = after.written_bytes - before.written_bytes;
    measurements.insert(Metric::DiskMb, written as f64 / 1e6);
    // A run that is too short for two samples is measured as a whole, including warm-up.
    let (cpu_seconds, seconds, megabytes) = match window.megabytes {
        0.0 => {
            let warmup_factor = client_summary.records_with_warmup as f64 / client_summary.records.max(1) as f64;
            let seconds = client_summary.seconds + workload.warmup.as_secs_f64();
            ((after.cpu - before.cpu).as_secs_f64(), seconds, client_summary.bytes as f64 / 1e6 * warmup_factor)
        }
        megabytes => (window.cpu_seconds(), window.seconds, megabytes),
    };
    let requests = client_summary.requests as f64 * megabytes * 1e6 / client_summary.bytes.max(1) as f64;
    measurements.insert(Metric::CpuSecondsPerGb, cpu_seconds / megabytes * 1e3);
    measurements.insert(Metric::CpuSecondsPerMillionRequests, cpu_seconds / requests * 1e6);
    measurements.insert(Metric::CpuPercent, cpu_seconds / seconds * 100.0);
    measurements.retain(|_, value| value.is_finite());
    Ok(measurements)
}

fn throughput_metrics(client_summary: &ClientSummary) -> Measurements {
    Measurements::from([
        (Metric::MbPerSecond, client_summary.megabytes_per_second),
        (Metric::RecordsPerSecond, client_summary.records_per_second),
        (Metric::RequestsPerSecond, client_summary.requests_per_second),
    ])
}

fn add_latency_metrics(measurements: &mut Measurements, latency: Latency) {
    measurements.extend([
        (Metric::P50Ms, latency.p50),
        (Metric::P99Ms, latency.p99),
        (Metric::P999Ms, latency.p99_9),
        (Metric::MaxMs, latency.max),
    ]);
}

/// Returns an error if any records were rejected or lost.
pub(crate) fn ensure_no_losses(summary: &Summary) -> BenchResult<()> {
    let client_summaries = [&summary.produced, &summary.consumed].into_iter().flatten();
    let errors: Vec<String> = client_summaries
        .flat_map(|client_summary| client_summary.errors.iter().map(|(code, count)| format!("{count} × {code}")))
        .collect();
    if errors.is_empty() && summary.missing == 0 {
        return Ok(());
    }
    Err(format!("{} records are missing; {}", summary.missing, errors.join(", ")).into())
}
