//! Benchmarks of a three-broker cluster: resource usage, throughput and failover time.

mod faults;

use std::time::Duration;

use client::Target;
use loadgen::{RunLength, Workload};

use crate::BenchResult;
use crate::contender::BrokerCluster;
use crate::metrics::{Measurements, Metric, memory_metrics};
use crate::streaming_benchmark;
use crate::usage::{PeakSampler, ResidentMemory, Usage};
use crate::warm_up::{warm_up_workload, with_warm_up_time};

pub(crate) use faults::Fault;

/// How long the cluster settles after startup before its idle resource usage is measured.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const IDLE: Duration = Duration::from_secs(5);
/// Length of one warm-up interval.
const WARM_UP_INTERVAL: Duration = Duration::from_secs(3);

/// A three-broker benchmark.
#[derive(Clone)]
pub(crate) enum ClusterBench {
    /// No client traffic.
    Idle,
    /// Runs a workload, after warming up with the same workload.
    Load(Box<Workload>),
    /// Produces records while a fault is injected.
    Fault(Fault),
}

impl ClusterBench {
    /// Estimated duration.
    pub(crate) fn estimate(&self) -> Duration {
        match self {
            // The 10 s allow for broker startup.
            ClusterBench::Idle => SETTLE_TIME + IDLE + Duration::from_secs(10),
            ClusterBench::Load(workload) => match workload.length {
                RunLength::Time(length) => workload.warmup + length,
                RunLength::Records(_) | RunLength::Everything => WARM_UP_INTERVAL * 5,
            },
            ClusterBench::Fault(Fault::RollingRestart) => Duration::from_secs(40),
            ClusterBench::Fault(_) => Duration::from_secs(25),
        }
    }
}

/// Runs the benchmark after a warm-up of at most `warm_up_max`. Memory and CPU are summed over the three brokers.
pub(crate) async fn measure(
    bench: &ClusterBench,
    brokers: &mut BrokerCluster,
    warm_up_max: Duration,
) -> BenchResult<Measurements> {
    match bench {
        ClusterBench::Idle => idle(&brokers.pids()).await,
        ClusterBench::Load(workload) => {
            let pids = brokers.pids();
            let warm_up =
                warm_up_workload(workload, &Target::from(&brokers.bootstrap), WARM_UP_INTERVAL, warm_up_max).await?;
            let sampler = PeakSampler::start(&pids);
            let mut measurements = streaming_benchmark::measure(workload, &brokers.bootstrap, &pids).await?;
            measurements.extend(memory_metrics(sampler.peak()));
            Ok(with_warm_up_time(measurements, warm_up))
        }
        ClusterBench::Fault(fault) => {
            let gap = faults::longest_gap(brokers, *fault).await?;
            Ok(Measurements::from([(Metric::GapMs, gap.as_secs_f64() * 1e3)]))
        }
    }
}

async fn idle(pids: &[u32]) -> BenchResult<Measurements> {
    tokio::time::sleep(SETTLE_TIME).await;
    let before = Usage::of_all(pids)?;
    tokio::time::sleep(IDLE).await;
    let cpu = Usage::of_all(pids)?.cpu.saturating_sub(before.cpu);
    let mut measurements = Measurements::from([(Metric::CpuPercent, cpu.as_secs_f64() / IDLE.as_secs_f64() * 100.0)]);
    measurements.extend(memory_metrics(ResidentMemory::of_all(pids)?));
    Ok(measurements)
}
