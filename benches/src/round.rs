//! Runs all workloads of one round against one contender (a system under test).

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use crate::contender::{BrokerCluster, Cgroup, Contender};
use crate::flame::{self, FlameGraph};
use crate::metrics::Measurements;
use crate::workload_runner::Instance;
use crate::workloads::{Benchmark, Kind};
use crate::{BenchResult, clusters, restart, slow_disk};

/// Whether a contender (a broker under test) is restarted or warmed up before a round of measurements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartMode {
    /// Restarted for every round.
    Cold,
    /// Kept running between rounds.
    KeptRunning,
    /// Kept running between rounds. Before its first measurement, each workload runs as a warm-up until its results are
    /// steady, for at most this duration.
    Warm(Duration),
}

/// A contender with its workloads and its state between rounds.
pub(crate) struct ContenderRunner<'a> {
    pub(crate) contender: Contender,
    start_mode: StartMode,
    /// Parent of the contender's temporary directories.
    scratch: &'a Path,
    /// Ottla's binary.
    ottla: &'a Path,
    benchmarks: &'a [Benchmark],
    /// Instances kept running between rounds: plaintext, TLS and the three-broker cluster.
    instance: Option<Instance>,
    tls_instance: Option<Instance>,
    cluster: Option<(BrokerCluster, TempDir)>,
    /// The workloads that have been warmed up.
    warmed_up: BTreeSet<&'a str>,
}

/// A result of running a workload.
pub(crate) enum RunOutput {
    Measurements(Measurements),
    Flame(FlameGraph),
    Failed(String),
    /// The machine cannot run the workload, for this reason. This does not fail the run.
    NotMeasured(String),
}

impl<'a> ContenderRunner<'a> {
    /// Creates the runner without starting the contender.
    pub(crate) fn new(
        contender: Contender,
        start_mode: StartMode,
        scratch: &'a Path,
        ottla: &'a Path,
        benchmarks: &'a [Benchmark],
    ) -> ContenderRunner<'a> {
        ContenderRunner {
            contender,
            start_mode,
            scratch,
            ottla,
            benchmarks,
            instance: None,
            tls_instance: None,
            cluster: None,
            warmed_up: BTreeSet::new(),
        }
    }

    /// Runs all applicable workloads and passes each result to `on_output`. `flame` enables stack sampling.
    pub(crate) async fn run_round(&mut self, flame: bool, on_output: &mut impl FnMut(&str, RunOutput)) {
        let (contender, benchmarks) = (self.contender, self.benchmarks);
        for benchmark in benchmarks.iter().filter(|benchmark| benchmark.applies_to(contender)) {
            let measured = match &benchmark.kind {
                Kind::Restart { gigabytes } => restart::measure(contender, *gigabytes, self.scratch, self.ottla).await,
                Kind::Cluster(bench) => self.run_on_cluster(benchmark, bench).await,
                Kind::InCgroup(_) => match Cgroup::create() {
                    Ok(cgroup) => self.run_in_cgroup(benchmark, &cgroup, flame, on_output).await,
                    Err(reason) => {
                        on_output(&benchmark.name, RunOutput::NotMeasured(reason));
                        continue;
                    }
                },
                Kind::SlowDisk(workload) => match slow_disk::check_support() {
                    Ok(()) => slow_disk::measure(contender, workload, self.scratch, self.ottla).await,
                    Err(reason) => {
                        on_output(&benchmark.name, RunOutput::NotMeasured(reason));
                        continue;
                    }
                },
                _ => self.run_on_single_broker(benchmark, flame, on_output).await,
            };
            on_output(
                &benchmark.name,
                measured.map_or_else(|error| RunOutput::Failed(error.to_string()), RunOutput::Measurements),
            );
        }
        if self.start_mode == StartMode::Cold {
            (self.instance, self.tls_instance, self.cluster) = (None, None, None);
        }
    }

    /// Runs on the shared single broker, or on a new one if the workload requires that.
    async fn run_on_single_broker(
        &mut self,
        benchmark: &'a Benchmark,
        flame: bool,
        on_output: &mut impl FnMut(&str, RunOutput),
    ) -> BenchResult<Measurements> {
        let has_tls = matches!(benchmark.kind, Kind::Tls(_));
        let existing = if benchmark.needs_restart { None } else { self.instance_slot(has_tls).take() };
        let has_died = existing.as_ref().is_some_and(|instance| !instance.is_alive());
        if has_died {
            // The replacement process has not been warmed up.
            self.warmed_up.clear();
        }
        let instance = match existing.filter(|_| !has_died) {
            Some(instance) => instance,
            None if has_tls => Instance::start_with_tls(self.contender, self.scratch, self.ottla).await?,
            None => Instance::start(self.contender, self.scratch, self.ottla).await?,
        };
        let measured = run_benchmark(benchmark, &instance, self.warm_up_max(benchmark), flame, on_output).await;
        if !benchmark.needs_restart {
            *self.instance_slot(has_tls) = Some(instance);
        }
        measured
    }

    /// Runs on a new broker in `cgroup`, and stops that broker before returning.
    async fn run_in_cgroup(
        &self,
        benchmark: &Benchmark,
        cgroup: &Cgroup,
        flame: bool,
        on_output: &mut impl FnMut(&str, RunOutput),
    ) -> BenchResult<Measurements> {
        let instance = Instance::start_in_cgroup(cgroup, self.scratch, self.ottla).await?;
        run_benchmark(benchmark, &instance, Duration::ZERO, flame, on_output).await
    }

    fn instance_slot(&mut self, has_tls: bool) -> &mut Option<Instance> {
        if has_tls { &mut self.tls_instance } else { &mut self.instance }
    }

    async fn run_on_cluster(
        &mut self,
        benchmark: &'a Benchmark,
        bench: &clusters::ClusterBench,
    ) -> BenchResult<Measurements> {
        let existing = if benchmark.needs_restart { None } else { self.cluster.take() };
        let mut cluster = match existing {
            Some(cluster) => cluster,
            None => {
                let directory = tempfile::tempdir_in(self.scratch)?;
                (BrokerCluster::start(self.contender, directory.path(), self.ottla)?, directory)
            }
        };
        let measured = clusters::measure(bench, &mut cluster.0, self.warm_up_max(benchmark)).await;
        if !benchmark.needs_restart {
            self.cluster = Some(cluster);
        }
        measured
    }

    fn warm_up_max(&mut self, benchmark: &'a Benchmark) -> Duration {
        match self.start_mode {
            StartMode::Warm(limit) if !benchmark.needs_restart && self.warmed_up.insert(&benchmark.name) => limit,
            _ => Duration::ZERO,
        }
    }
}

/// Runs one workload after a warm-up of at most `warm_up_max`. The flame graph, if any, is passed to `on_output`.
async fn run_benchmark(
    benchmark: &Benchmark,
    instance: &Instance,
    warm_up_max: Duration,
    flame: bool,
    on_output: &mut impl FnMut(&str, RunOutput),
) -> BenchResult<Measurements> {
    let flame = if flame && instance.contender.is_ottla() {
        match flame::Recording::start(instance.pid(), instance.directory()) {
            Ok(recording) => Some(recording),
            Err(error) => {
                on_output(&benchmark.name, RunOutput::Failed(format!("no flame graph: {error}")));
                None
            }
        }
    } else {
        None
    };
    let measured = instance.measure(benchmark, warm_up_max).await;
    match flame.map(flame::Recording::finish) {
        Some(Ok(flame)) => on_output(&benchmark.name, RunOutput::Flame(flame)),
        Some(Err(error)) => on_output(&benchmark.name, RunOutput::Failed(format!("no flame graph: {error}"))),
        None => {}
    }
    measured
}
