//! What one contender does over TLS: records in and out, clients that come and go, and clients that stay.
//!
//! Each is done until it goes no better before it counts. The limit does it with Ottla's TLS, so that what Ottla takes beyond
//! the limit is its own.

mod visitors;

use std::future::pending;
use std::time::Duration;

use client::Target;
use load::{Length, Workload};

use crate::Outcome;
use crate::contender::Contender;
use crate::measure::Numbers;
use crate::stream::{self, refuse_losses};
use crate::warm::{warm, warmed};

pub(crate) use visitors::CONNECTIONS;

/// A load warms a contender up in pieces of this length.
const PIECE: Duration = Duration::from_secs(2);

/// What is done over TLS.
#[derive(Clone)]
pub(crate) enum OverTls {
    /// Records are written.
    Load(Box<Workload>),
    /// What `backlog` has written is read.
    CatchUp { backlog: Box<Workload>, read: Box<Workload> },
    /// Clients connect, ask one thing, and leave, for so long. Some go on with the session that they had, which is shorter.
    Visits { length: Duration, resumes: bool },
    /// Clients connect, ask one thing, and stay.
    Idle,
}

impl OverTls {
    /// About how long it takes.
    pub(crate) fn estimate(&self) -> Duration {
        match self {
            OverTls::Load(workload) => match workload.length {
                Length::Time(length) => workload.warmup + length,
                Length::Records(_) | Length::Everything => PIECE * 5,
            },
            OverTls::CatchUp { .. } => Duration::from_secs(5),
            OverTls::Visits { length, .. } => *length,
            OverTls::Idle => Duration::from_secs(9),
        }
    }
}

/// Has the contender do it, which is the process `pid` and listens at `target`, after a warm-up of so long at most.
///
/// # Errors
/// What it did not do.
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
            // What still has to be written would be so while others read.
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
