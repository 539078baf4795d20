//! Performance regression check: about 40 seconds of rounds that alternate between the broker and the baseline server.
//!
//! Only ratios within a round count, and the thresholds are at least a third below typical results, so that a slow
//! or busy machine passes. Allocations per request are checked in `broker/tests/allocations.rs`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use loadgen::RunLength;

use crate::contender::Contender;
use crate::load_builders::KIB;
use crate::metrics::ResultTable;
use crate::round::{ContenderRunner, RunOutput, StartMode};
use crate::workloads::{self, Benchmark, Kind};
use crate::{BenchResult, cargo_build, performance_targets, report};

/// Workloads that are measured together, on a newly started broker and baseline server.
struct Stage {
    workloads: &'static [&'static str],
    /// The number of rounds. It is odd, so that the median is the result of one round.
    rounds: usize,
    /// How long each server is measured on each workload.
    seconds: f64,
    /// If set, overrides the size of the backlog that a catch-up workload reads. The backlog is written and flushed
    /// before every measurement.
    backlog_bytes: Option<usize>,
}

const STAGES: [Stage; 2] = [
    Stage {
        workloads: &[workloads::LARGE_BATCHES, workloads::SMALL_REQUESTS, workloads::CATCH_UP],
        rounds: 5,
        seconds: 1.2,
        backlog_bytes: None,
    },
    // These workloads use default client settings. The stage should take at most 10 s, including setup.
    Stage {
        workloads: &[workloads::DURABLE_DEFAULT_BATCHES, workloads::DAPR_CATCH_UP],
        rounds: 3,
        seconds: 0.4,
        backlog_bytes: Some(64 << 20),
    },
];

/// Runs the rounds and prints the results. Builds the broker if `broker` is `None`.
///
/// # Errors
/// A threshold was missed or a measurement failed.
pub(crate) async fn gate(broker: Option<PathBuf>, out: &Path) -> BenchResult<()> {
    let ottla = broker.map_or_else(cargo_build::build_with_same_profile, Ok)?;
    fs::create_dir_all(out)?;
    let scratch = tempfile::tempdir_in(out)?;
    let mut table = ResultTable::default();
    for stage in &STAGES {
        stage.run(scratch.path(), &ottla, &mut table).await;
    }
    let verdicts = performance_targets::evaluate_gate(&table);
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

impl Stage {
    async fn run(&self, scratch: &Path, ottla: &Path, table: &mut ResultTable) {
        let benchmarks = self.benchmarks();
        let mut runners = [Contender::Ottla, Contender::Baseline]
            .map(|contender| ContenderRunner::new(contender, StartMode::KeptRunning, scratch, ottla, &benchmarks));
        for round in 0..self.rounds {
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
    }

    /// Returns this stage's workloads without their warm-up, because neither Ottla nor the baseline server has a JIT.
    fn benchmarks(&self) -> Vec<Benchmark> {
        let mut benchmarks = workloads::benchmarks(self.seconds);
        benchmarks.retain(|benchmark| self.workloads.contains(&benchmark.name.as_str()));
        for benchmark in &mut benchmarks {
            if let Kind::Load(workload) | Kind::CatchUp { read: workload, .. } = &mut benchmark.kind {
                workload.warmup = Duration::ZERO;
            }
            if let (Kind::CatchUp { backlog, .. }, Some(bytes)) = (&mut benchmark.kind, self.backlog_bytes) {
                backlog.length = RunLength::Records((bytes / KIB) as u64);
            }
        }
        benchmarks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The regression check skips a threshold that has no baseline result, so without this test a missing workload
    /// would go unnoticed.
    #[test]
    fn every_gate_workload_exists_and_runs_on_the_baseline() {
        for stage in &STAGES {
            let benchmarks = stage.benchmarks();
            assert_eq!(benchmarks.len(), stage.workloads.len());
            assert!(benchmarks.iter().all(|benchmark| benchmark.applies_to(Contender::Baseline)));
        }
    }
}
