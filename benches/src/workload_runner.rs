//! Runs a single workload against a running contender (a system under test).

use std::fs;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client::{Cluster, Target};
use loadgen::Workload;
use security::ClientSecurity;
use tempfile::TempDir;

use crate::contender::{Certificates, Cgroup, Contender, RunningServer, start_ottla_with};
use crate::metrics::{Measurements, Metric, memory_metrics};
use crate::streaming_benchmark::{self, ensure_no_losses};
use crate::usage::{PeakSampler, is_running, process_age};
use crate::warm_up::{until_steady, warm_up_workload, with_warm_up_time};
use crate::workloads::{Benchmark, Kind};
use crate::{BenchResult, disk_baseline, drivers, scale_benchmarks, share_groups, tls, transactions};

/// Length of one warm-up interval.
const WARM_UP_INTERVAL: Duration = Duration::from_secs(2);

/// A running contender and a client connected to it. The process is stopped before its directory is deleted.
pub(crate) struct Instance {
    pub(crate) contender: Contender,
    server: RunningServer,
    target: Target,
    cluster: Cluster,
    /// Time from process start to the first acknowledged record. Only set for plaintext brokers.
    first_record_after: Option<Duration>,
    directory: TempDir,
}

impl Instance {
    /// Starts the contender in a new directory under `scratch`.
    pub(crate) async fn start(contender: Contender, scratch: &Path, ottla: &Path) -> BenchResult<Instance> {
        let directory = tempfile::tempdir_in(scratch)?;
        let server = contender.start(directory.path(), ottla, None)?;
        let mut first_record_after = None;
        if contender.is_broker() {
            scale_benchmarks::produce_first_record(&server.bootstrap).await?;
            first_record_after = Some(process_age(server.pid)?);
        }
        let instance = Instance::connect(contender, server, ClientSecurity::plaintext(), directory).await?;
        Ok(Instance { first_record_after, ..instance })
    }

    /// Like `start`, with TLS.
    pub(crate) async fn start_with_tls(contender: Contender, scratch: &Path, ottla: &Path) -> BenchResult<Instance> {
        let directory = tempfile::tempdir_in(scratch)?;
        let certificates = Certificates::generate(&directory.path().join("keys"), ottla)?;
        let server = contender.start(directory.path(), ottla, Some(&certificates.key_store()))?;
        Instance::connect(contender, server, certificates.client_security()?, directory).await
    }

    /// Starts Ottla inside `cgroup`, which must outlive the instance.
    pub(crate) async fn start_in_cgroup(cgroup: &Cgroup, scratch: &Path, ottla: &Path) -> BenchResult<Instance> {
        let directory = tempfile::tempdir_in(scratch)?;
        let server = start_ottla_with(directory.path(), cgroup.command(ottla))?;
        Instance::connect(Contender::Ottla, server, ClientSecurity::plaintext(), directory).await
    }

    async fn connect(
        contender: Contender,
        server: RunningServer,
        security: Arc<ClientSecurity>,
        directory: TempDir,
    ) -> BenchResult<Instance> {
        let target = Target { bootstrap: server.bootstrap.clone(), security };
        let cluster = target.connect("benches").await?;
        Ok(Instance { contender, server, target, cluster, first_record_after: None, directory })
    }

    pub(crate) fn is_alive(&self) -> bool {
        is_running(self.server.pid)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.server.pid
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Measures a workload after warming up until steady, for at most `warm_up_max`.
    pub(crate) async fn measure(&self, benchmark: &Benchmark, warm_up_max: Duration) -> BenchResult<Measurements> {
        match &benchmark.kind {
            Kind::Load(workload) if disk_baseline::is_disk_bound(workload) && self.contender == Contender::Baseline => {
                Ok(disk_baseline::measure(self.directory(), workload).await?)
            }
            Kind::Load(workload) | Kind::InCgroup(workload) => self.load(workload, warm_up_max).await,
            Kind::CatchUp { backlog, read, cold } => {
                ensure_no_losses(&loadgen::run(&self.target, backlog, &mut |_| (), pending()).await?)?;
                // Flush now so that writeback does not compete with the reads.
                rustix::fs::sync();
                let measurements = self.catch_up(read, *cold, warm_up_max).await;
                loadgen::delete_topics(&self.target, &read.topics.names).await?;
                measurements
            }
            Kind::ShareGroup(bench) => {
                ensure_no_losses(&loadgen::run(&self.target, &bench.backlog, &mut |_| (), pending()).await?)?;
                rustix::fs::sync();
                let measure = || share_groups::measure(bench, &self.target, &self.cluster, self.pid());
                let measurements = match until_steady(warm_up_max, async || Ok(speed(&measure().await?))).await {
                    Ok(warm_up) => self.with_peak_memory(warm_up, measure()).await,
                    Err(error) => Err(error),
                };
                loadgen::delete_topics(&self.target, &bench.backlog.topics.names).await?;
                measurements
            }
            Kind::Tls(bench) => {
                let measured = tls::measure(bench, self.contender, self.pid(), &self.target, warm_up_max);
                self.with_peak_memory(Duration::ZERO, measured).await
            }
            kind => {
                let warm_up = until_steady(warm_up_max, async || Ok(speed(&self.run_scenario(kind).await?))).await?;
                self.with_peak_memory(warm_up, self.run_scenario(kind)).await
            }
        }
    }

    async fn load(&self, workload: &Workload, warm_up_max: Duration) -> BenchResult<Measurements> {
        let warm_up = warm_up_workload(workload, &self.target, WARM_UP_INTERVAL, warm_up_max).await?;
        self.with_peak_memory(warm_up, streaming_benchmark::measure(workload, &self.target, &[self.pid()])).await
    }

    async fn catch_up(&self, read: &Workload, is_cold: bool, warm_up_max: Duration) -> BenchResult<Measurements> {
        if !is_cold {
            return self.load(read, warm_up_max).await;
        }
        let warm_up = warm_up_workload(read, &self.target, WARM_UP_INTERVAL, warm_up_max).await?;
        evict_page_cache(self.directory())?;
        self.with_peak_memory(warm_up, streaming_benchmark::measure(read, &self.target, &[self.pid()])).await
    }

    /// Adds the contender's peak memory during `work` to the results.
    async fn with_peak_memory(
        &self,
        warm_up: Duration,
        work: impl Future<Output = BenchResult<Measurements>>,
    ) -> BenchResult<Measurements> {
        let sampler = PeakSampler::start(&[self.pid()]);
        let mut measurements = work.await?;
        measurements.extend(memory_metrics(sampler.peak()));
        Ok(with_warm_up_time(measurements, warm_up))
    }

    /// Runs a workload other than continuous producing or consuming, such as startup time or topic creation.
    async fn run_scenario(&self, kind: &Kind) -> BenchResult<Measurements> {
        let cluster = &self.cluster;
        match kind {
            Kind::Start => {
                let seconds = self.first_record_after.ok_or("startup time is measured only for brokers")?.as_secs_f64();
                Ok(Measurements::from([(Metric::Seconds, seconds)]))
            }
            Kind::Driver(job) => drivers::run(job, &self.server, cluster).await,
            Kind::ThousandPartitions => scale_benchmarks::thousand_partitions(cluster).await,
            Kind::TopicChurn => scale_benchmarks::topic_churn(cluster).await,
            Kind::WideMetadata => scale_benchmarks::wide_metadata(cluster).await,
            Kind::Rebalance => scale_benchmarks::rebalance(cluster).await,
            Kind::Transactions { producers, seconds } => {
                transactions::measure_commits(cluster, *producers, *seconds).await
            }
            Kind::TransactionalIds => transactions::measure_idle_ids(cluster, &self.server).await,
            Kind::IdleConnections => scale_benchmarks::idle_connections(&self.server.bootstrap).await,
            Kind::Load(_)
            | Kind::InCgroup(_)
            | Kind::CatchUp { .. }
            | Kind::ShareGroup(_)
            | Kind::Restart { .. }
            | Kind::Tls(_)
            | Kind::SlowDisk(_)
            | Kind::Cluster(_) => Err("the workload is not a single-broker scenario".into()),
        }
    }
}

/// Returns a speed (higher is better) for a result of `run_scenario`, used to detect the end of the warm-up.
fn speed(measurements: &Measurements) -> f64 {
    let per_second = [Metric::TransactionsPerSecond, Metric::MbPerSecond, Metric::RequestsPerSecond];
    let speed = per_second.iter().find_map(|metric| measurements.get(metric).copied());
    speed.or_else(|| measurements.get(&Metric::Seconds).map(|seconds| 1.0 / seconds)).unwrap_or_default()
}

/// Evicts the clean pages of all files under `directory` from the page cache.
fn evict_page_cache(directory: &Path) -> BenchResult<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            evict_page_cache(&path)?;
        } else if let Ok(file) = fs::File::open(&path) {
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shorter_duration_counts_as_higher_speed() {
        let speed_of = |metric, value| speed(&Measurements::from([(metric, value)]));
        assert!(speed_of(Metric::Seconds, 2.0) > speed_of(Metric::Seconds, 3.0));
        assert!(speed_of(Metric::TransactionsPerSecond, 2.0) < speed_of(Metric::TransactionsPerSecond, 3.0));
    }
}
