//! Three brokers as one cluster: what they cost, what they take, and how long clients wait when one of them is gone.

mod faults;

use std::time::Duration;

use client::Target;
use load::{Length, Workload};

use crate::Outcome;
use crate::contender::Trio;
use crate::measure::{Measure, Numbers};
use crate::stage::memory;
use crate::stream;
use crate::usage::{PeakSampler, Resident, Usage};
use crate::warm::{warm, warmed};

pub(crate) use faults::Fault;

/// What is looked at of brokers that have nothing to do: after their start is over, and for so long.
const REST: Duration = Duration::from_secs(3);
const IDLE: Duration = Duration::from_secs(5);
/// A load warms brokers up in pieces of this length.
const PIECE: Duration = Duration::from_secs(3);

/// What three brokers are measured at.
#[derive(Clone)]
pub(crate) enum Part {
    /// Nobody asks them for anything.
    Idle,
    /// Records, after a warm-up by the same.
    Load(Box<Workload>),
    /// Records are written while something happens to a broker.
    Fault(Fault),
}

impl Part {
    /// About how long it takes.
    pub(crate) fn estimate(&self) -> Duration {
        match self {
            // Their start, too.
            Part::Idle => REST + IDLE + Duration::from_secs(10),
            Part::Load(workload) => match workload.length {
                Length::Time(length) => workload.warmup + length,
                Length::Records(_) | Length::Everything => PIECE * 5,
            },
            Part::Fault(Fault::Restarts) => Duration::from_secs(40),
            Part::Fault(_) => Duration::from_secs(25),
        }
    }
}

/// Puts them to it, after a warm-up of so long at most. Memory and CPU are those of all three together.
///
/// # Errors
/// What the brokers did not do.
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
