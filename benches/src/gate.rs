//! Performance regression check: half a minute of rounds that alternate between the broker and the baseline server.
//!
//! Only ratios within a round count, and the thresholds are a third below typical results, so that a slow or busy
//! machine passes. Allocations per request are checked in `broker/tests/allocations.rs`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::contender::Contender;
use crate::metrics::ResultTable;
use crate::round::{ContenderRunner, RunOutput, StartMode};
use crate::workloads::{self, Benchmark, Kind};
use crate::{BenchResult, report, targets, workspace};

/// Odd, so that the median is the result of one round.
const ROUNDS: usize = 5;
/// Measurement time per workload and contender.
const SECONDS: f64 = 1.2;

/// Runs the rounds and prints the results. Builds the broker if `broker` is `None`.
///
/// # Errors
/// A threshold was missed or a measurement failed.
pub(crate) async fn gate(broker: Option<PathBuf>, out: &Path) -> BenchResult<()> {
    let ottla = broker.map_or_else(workspace::build_with_same_profile, Ok)?;
    fs::create_dir_all(out)?;
    let scratch = tempfile::tempdir_in(out)?;
    let benchmarks = benchmarks();
    let mut table = ResultTable::default();
    let mut runners = [Contender::Ottla, Contender::Baseline]
        .map(|contender| ContenderRunner::new(contender, StartMode::KeptRunning, scratch.path(), &ottla, &benchmarks));
    for round in 0..ROUNDS {
        for runner in &mut runners {
            let contender = runner.contender;
            let mut record = |workload: &str, outcome| match outcome {
                RunOutput::Measurements(measurements) => table.add(round, workload, contender, &measurements),
                RunOutput::Failed(error) | RunOutput::NotMeasured(error) => {
                    table.add_failure(round, contender, &format!("{workload}: {error}"))
                }
                RunOutput::Flame(_) => {}
            };
            runner.run_round(false, &mut record).await;
        }
        runners.reverse();
    }
    let verdicts = targets::evaluate_gate(&table);
    print!("{}", report::format_verdicts(&verdicts));
    if !table.failures().is_empty() {
        return Err(format!("some measurements failed:\n{}", table.failures().join("\n")).into());
    }
    match verdicts.iter().filter(|verdict| !verdict.is_met).count() {
        0 => Ok(()),
        missed => Err(format!(
            "{missed} thresholds missed: performance has regressed, or the machine is too busy to measure it; run \
             `compare` for details"
        )
        .into()),
    }
}

/// Large batches, small requests and catch-up reads. There is no warm-up because neither contender has a JIT.
fn benchmarks() -> Vec<Benchmark> {
    let mut benchmarks = workloads::benchmarks(SECONDS);
    benchmarks.retain(|benchmark| {
        [workloads::LARGE_BATCHES, workloads::SMALL_REQUESTS, workloads::CATCH_UP].contains(&benchmark.name.as_str())
    });
    for benchmark in &mut benchmarks {
        if let Kind::Load(workload) | Kind::CatchUp { read: workload, .. } = &mut benchmark.kind {
            workload.warmup = Duration::ZERO;
        }
    }
    benchmarks
}
