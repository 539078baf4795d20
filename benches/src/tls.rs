//! TLS benchmarks: produce, consume, connection churn and idle connections.
//!
//! Workloads are warmed up until steady. The baseline server uses Ottla's TLS configuration, so any difference is
//! Ottla's overhead.

mod visitors;

use std::future::pending;
use std::time::Duration;

use client::Target;
use load::{RunLength, Workload};

use crate::Outcome;
use crate::contender::Contender;
use crate::measure::Numbers;
use crate::stream::{self, refuse_losses};
use crate::warm::{warm, warmed};

pub(crate) use visitors::CONNECTIONS;

/// Length of one warm-up interval.
const PIECE: Duration = Duration::from_secs(2);

/// A TLS workload.
#[derive(Clone)]
pub(crate) enum OverTls {
    /// Produces records.
    Load(Box<Workload>),
    /// Consumes the records that `backlog` produced.
    CatchUp { backlog: Box<Workload>, read: Box<Workload> },
    /// Clients repeatedly connect, send one request and disconnect, optionally with TLS session resumption.
    Visits { length: Duration, resumes: bool },
    /// Clients connect, send one request and stay idle.
    Idle,
}

impl OverTls {
    /// Estimated duration.
    pub(crate) fn estimate(&self) -> Duration {
        match self {
            OverTls::Load(workload) => match workload.length {
                RunLength::Time(length) => workload.warmup + length,
                RunLength::Records(_) | RunLength::Everything => PIECE * 5,
            },
            OverTls::CatchUp { .. } => Duration::from_secs(5),
            OverTls::Visits { length, .. } => *length,
            OverTls::Idle => Duration::from_secs(9),
        }
    }
}

/// Runs the workload against process `pid` at `target`, after a warm-up of at most `warm_up_max`.
pub(crate) async fn measure(
    what: &OverTls,
    contender: Contender,
    pid: u32,
    target: &Target,
    warm_up_max: Duration,
) -> Outcome<Numbers> {
    match what {
        OverTls::Load(workload) => steady(workload, pid, target, warm_up_max).await,
        OverTls::CatchUp { backlog, read } => {
            refuse_losses(&load::run(target, backlog, &mut |_| (), pending()).await?)?;
            // Flush now so that writeback does not compete with the reads.
            rustix::fs::sync();
            let numbers = steady(read, pid, target, warm_up_max).await;
            load::delete_topics(target, &read.topics.names).await?;
            numbers
        }
        OverTls::Visits { length, resumes } => {
            visitors::come_and_go(pid, target, (warm_up_max, *length), *resumes).await
        }
        OverTls::Idle => visitors::stay(contender, pid, target).await,
    }
}

async fn steady(workload: &Workload, pid: u32, target: &Target, warm_up_max: Duration) -> Outcome<Numbers> {
    let warm_up = warm(workload, target, PIECE, warm_up_max).await?;
    Ok(warmed(stream::measure(workload, target, &[pid]).await?, warm_up))
}
