//! Benchmarks of a three-broker cluster: resource usage, throughput and failover time.

mod faults;

use std::time::Duration;

use client::Target;
use load::{RunLength, Workload};

use crate::Outcome;
use crate::contender::Trio;
use crate::measure::{Measure, Numbers};
use crate::stage::memory;
use crate::stream;
use crate::usage::{PeakSampler, Resident, Usage};
use crate::warm::{warm, warmed};

pub(crate) use faults::Fault;

/// Settling time after startup, before idle usage is measured for `IDLE`.
const REST: Duration = Duration::from_secs(3);
const IDLE: Duration = Duration::from_secs(5);
/// Length of one warm-up interval.
const PIECE: Duration = Duration::from_secs(3);

/// A three-broker benchmark.
#[derive(Clone)]
pub(crate) enum Part {
    /// No client traffic.
    Idle,
    /// Runs a workload, after warming up with the same workload.
    Load(Box<Workload>),
    /// Produces records while a fault is injected.
    Fault(Fault),
}

impl Part {
    /// Estimated duration.
    pub(crate) fn estimate(&self) -> Duration {
        match self {
            // Includes broker startup.
            Part::Idle => REST + IDLE + Duration::from_secs(10),
            Part::Load(workload) => match workload.length {
                RunLength::Time(length) => workload.warmup + length,
                RunLength::Records(_) | RunLength::Everything => PIECE * 5,
            },
            Part::Fault(Fault::Restarts) => Duration::from_secs(40),
            Part::Fault(_) => Duration::from_secs(25),
        }
    }
}

/// Runs the benchmark after a warm-up of at most `warm_up_max`. Memory and CPU are summed over the three brokers.
pub(crate) async fn measure(part: &Part, trio: &mut Trio, warm_up_max: Duration) -> Outcome<Numbers> {
    match part {
        Part::Idle => idle(&trio.pids()).await,
        Part::Load(workload) => {
            let pids = trio.pids();
            let warm_up = warm(workload, &Target::from(&trio.bootstrap), PIECE, warm_up_max).await?;
            let sampler = PeakSampler::start(&pids);
            let mut numbers = stream::measure(workload, &trio.bootstrap, &pids).await?;
            numbers.extend(memory(sampler.peak()));
            Ok(warmed(numbers, warm_up))
        }
        Part::Fault(fault) => {
            let gap = faults::longest_gap(trio, *fault).await?;
            Ok(Numbers::from([(Measure::GapMs, gap.as_secs_f64() * 1e3)]))
        }
    }
}

async fn idle(pids: &[u32]) -> Outcome<Numbers> {
    tokio::time::sleep(REST).await;
    let before = Usage::of_all(pids)?;
    tokio::time::sleep(IDLE).await;
    let cpu = Usage::of_all(pids)?.cpu.saturating_sub(before.cpu);
    let mut numbers = Numbers::from([(Measure::CpuPercent, cpu.as_secs_f64() / IDLE.as_secs_f64() * 100.0)]);
    numbers.extend(memory(Resident::of_all(pids)?));
    Ok(numbers)
}
