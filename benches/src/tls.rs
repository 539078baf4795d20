//! TLS benchmarks: produce, consume, connection churn and idle connections.
//!
//! Each workload is warmed up until its results are steady. The baseline server, a minimal Kafka server that shows what
//! the machine can do, uses the same TLS configuration as Ottla, so any difference between the two is Ottla's overhead.

mod connections;

use std::future::pending;
use std::time::Duration;

use client::Target;
use loadgen::{RunLength, Workload};

use crate::BenchResult;
use crate::contender::Contender;
use crate::metrics::Measurements;
use crate::streaming_benchmark::{self, ensure_no_losses};
use crate::warm_up::{warm_up_workload, with_warm_up_time};

pub(crate) use connections::CONNECTIONS;

/// Length of one warm-up interval.
const WARM_UP_INTERVAL: Duration = Duration::from_secs(2);

/// A TLS workload.
#[derive(Clone)]
pub(crate) enum TlsBench {
    /// Produces records.
    Load(Box<Workload>),
    /// Consumes the records that `backlog` produced.
    CatchUp { backlog: Box<Workload>, read: Box<Workload> },
    /// Clients repeatedly connect, send one request and disconnect, optionally with TLS session resumption.
    Reconnects { duration: Duration, resumes: bool },
    /// Clients connect, send one request and stay idle.
    Idle,
}

impl TlsBench {
    /// Estimated duration.
    pub(crate) fn estimate(&self) -> Duration {
        match self {
            TlsBench::Load(workload) => match workload.length {
                RunLength::Time(duration) => workload.warmup + duration,
                RunLength::Records(_) | RunLength::Everything => WARM_UP_INTERVAL * 5,
            },
            TlsBench::CatchUp { .. } => Duration::from_secs(5),
            TlsBench::Reconnects { duration, .. } => *duration,
            TlsBench::Idle => Duration::from_secs(9),
        }
    }
}

/// Runs the workload against process `pid` at `target`, after a warm-up of at most `warm_up_max`.
pub(crate) async fn measure(
    bench: &TlsBench,
    contender: Contender,
    pid: u32,
    target: &Target,
    warm_up_max: Duration,
) -> BenchResult<Measurements> {
    match bench {
        TlsBench::Load(workload) => warm_up_and_measure(workload, pid, target, warm_up_max).await,
        TlsBench::CatchUp { backlog, read } => {
            ensure_no_losses(&loadgen::run(target, backlog, &mut |_| (), pending()).await?)?;
            // Flush now so that writeback does not compete with the reads.
            rustix::fs::sync();
            let measurements = warm_up_and_measure(read, pid, target, warm_up_max).await;
            loadgen::delete_topics(target, &read.topics.names).await?;
            measurements
        }
        TlsBench::Reconnects { duration, resumes } => {
            connections::measure_reconnects(pid, target, warm_up_max, *duration, *resumes).await
        }
        TlsBench::Idle => connections::measure_idle(contender, pid, target).await,
    }
}

async fn warm_up_and_measure(
    workload: &Workload,
    pid: u32,
    target: &Target,
    warm_up_max: Duration,
) -> BenchResult<Measurements> {
    let warm_up = warm_up_workload(workload, target, WARM_UP_INTERVAL, warm_up_max).await?;
    Ok(with_warm_up_time(streaming_benchmark::measure(workload, target, &[pid]).await?, warm_up))
}
