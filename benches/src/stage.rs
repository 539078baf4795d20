//! Runs a single workload against a running contender.

use std::fs;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client::{Cluster, Target};
use load::Workload;
use security::ClientSecurity;
use tempfile::TempDir;

use crate::contender::{Contender, Keys, Running};
use crate::measure::{Measure, Numbers};
use crate::stream::{self, refuse_losses};
use crate::usage::{PeakSampler, Resident, age, runs};
use crate::warm::{until_steady, warm, warmed};
use crate::workloads::{Kind, Row};
use crate::{Outcome, disk, drivers, scenes, tls, transactions};

/// Length of one warm-up interval.
const PIECE: Duration = Duration::from_secs(2);

/// A running contender and a client connected to it. The process is stopped before its directory is deleted.
pub(crate) struct Stage {
    pub(crate) contender: Contender,
    running: Running,
    target: Target,
    cluster: Cluster,
    /// Time from process start to the first acknowledged record. Only set for plaintext brokers.
    first_record: Option<Duration>,
    directory: TempDir,
}

impl Stage {
    /// Starts the contender in a new directory under `scratch`.
    pub(crate) async fn start(contender: Contender, scratch: &Path, ottla: &Path) -> Outcome<Stage> {
        let directory = tempfile::tempdir_in(scratch)?;
        let running = contender.start(directory.path(), ottla, None)?;
        let mut first_record = None;
        if contender.is_broker() {
            scenes::first_record(&running.bootstrap).await?;
            first_record = Some(age(running.pid)?);
        }
        let stage = Stage::enter(contender, running, ClientSecurity::plaintext(), directory).await?;
        Ok(Stage { first_record, ..stage })
    }

    /// Like `start`, with TLS.
    pub(crate) async fn start_with_tls(contender: Contender, scratch: &Path, ottla: &Path) -> Outcome<Stage> {
        let directory = tempfile::tempdir_in(scratch)?;
        let keys = Keys::make(&directory.path().join("keys"), ottla)?;
        let running = contender.start(directory.path(), ottla, Some(&keys.store()))?;
        Stage::enter(contender, running, keys.of_clients()?, directory).await
    }

    async fn enter(
        contender: Contender,
        running: Running,
        security: Arc<ClientSecurity>,
        directory: TempDir,
    ) -> Outcome<Stage> {
        let target = Target { bootstrap: running.bootstrap.clone(), security };
        let cluster = target.connect("benches").await?;
        Ok(Stage { contender, running, target, cluster, first_record: None, directory })
    }

    pub(crate) fn is_alive(&self) -> bool {
        runs(self.running.pid)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.running.pid
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Measures a workload after warming up until steady, for at most `warm_up_max`.
    pub(crate) async fn measure(&self, row: &Row, warm_up_max: Duration) -> Outcome<Numbers> {
        match &row.kind {
            Kind::Load(workload) if disk::is_limit_of(workload) && !self.contender.is_broker() => {
                Ok(disk::measure(self.directory(), workload).await?)
            }
            Kind::Load(workload) => self.load(workload, warm_up_max).await,
            Kind::CatchUp { backlog, read, cold } => {
                refuse_losses(&load::run(&self.target, backlog, &mut |_| (), pending()).await?)?;
                // Flush now so that writeback does not compete with the reads.
                rustix::fs::sync();
                let numbers = self.catch_up(read, *cold, warm_up_max).await;
                load::delete_topics(&self.target, &read.topics.names).await?;
                numbers
            }
            Kind::Tls(what) => {
                let measured = tls::measure(what, self.contender, self.pid(), &self.target, warm_up_max);
                self.sampled(Duration::ZERO, measured).await
            }
            kind => {
                let warm_up = until_steady(warm_up_max, async || Ok(speed(&self.scene(kind).await?))).await?;
                self.sampled(warm_up, self.scene(kind)).await
            }
        }
    }

    async fn load(&self, workload: &Workload, warm_up_max: Duration) -> Outcome<Numbers> {
        let warm_up = warm(workload, &self.target, PIECE, warm_up_max).await?;
        self.sampled(warm_up, stream::measure(workload, &self.target, &[self.pid()])).await
    }

    async fn catch_up(&self, read: &Workload, is_cold: bool, warm_up_max: Duration) -> Outcome<Numbers> {
        if !is_cold {
            return self.load(read, warm_up_max).await;
        }
        let warm_up = warm(read, &self.target, PIECE, warm_up_max).await?;
        drop_pages(self.directory())?;
        self.sampled(warm_up, stream::measure(read, &self.target, &[self.pid()])).await
    }

    /// Adds the contender's peak memory during `work` to the results.
    async fn sampled(&self, warm_up: Duration, work: impl Future<Output = Outcome<Numbers>>) -> Outcome<Numbers> {
        let sampler = PeakSampler::start(&[self.pid()]);
        let mut numbers = work.await?;
        numbers.extend(memory(sampler.peak()));
        Ok(warmed(numbers, warm_up))
    }

    /// Runs a workload that does not use the `load` crate's record stream.
    async fn scene(&self, kind: &Kind) -> Outcome<Numbers> {
        let cluster = &self.cluster;
        match kind {
            Kind::Start => {
                let seconds = self.first_record.ok_or("it is no broker")?.as_secs_f64();
                Ok(Numbers::from([(Measure::Seconds, seconds)]))
            }
            Kind::Drive(drive) => drivers::run(drive, &self.running, cluster).await,
            Kind::ThousandPartitions => scenes::thousand_partitions(cluster).await,
            Kind::TopicStorm => scenes::topic_storm(cluster).await,
            Kind::WideMetadata => scenes::wide_metadata(cluster).await,
            Kind::Rebalance => scenes::rebalance(cluster).await,
            Kind::Transactions { producers, seconds } => transactions::commits(cluster, *producers, *seconds).await,
            Kind::TransactionalIds => transactions::known_ids(cluster, &self.running).await,
            Kind::IdleConnections => scenes::idle_connections(&self.running.bootstrap).await,
            Kind::Load(_) | Kind::CatchUp { .. } | Kind::Restart { .. } | Kind::Tls(_) | Kind::Three(_) => {
                Err("that is no scene of one broker".into())
            }
        }
    }
}

/// Returns a scenario's speed (higher is better), for warm-up detection.
fn speed(numbers: &Numbers) -> f64 {
    let per_second = [Measure::TransactionsPerSecond, Measure::MbPerSecond, Measure::RequestsPerSecond];
    let speed = per_second.iter().find_map(|measure| numbers.get(measure).copied());
    speed.or_else(|| numbers.get(&Measure::Seconds).map(|seconds| 1.0 / seconds)).unwrap_or_default()
}

/// Converts resident memory to metrics in MB.
pub(crate) fn memory(resident: Resident) -> [(Measure, f64); 3] {
    let Resident { anonymous, file, total } = resident;
    [(Measure::AnonymousMb, anonymous), (Measure::FileMb, file), (Measure::ResidentMb, total)]
        .map(|(measure, bytes)| (measure, bytes as f64 / 1e6))
}

/// Evicts the clean pages of all files under `directory` from the page cache.
fn drop_pages(directory: &Path) -> Outcome<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            drop_pages(&path)?;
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
    fn what_takes_less_time_is_faster() {
        let of = |measure, value| speed(&Numbers::from([(measure, value)]));
        assert!(of(Measure::Seconds, 2.0) > of(Measure::Seconds, 3.0));
        assert!(of(Measure::TransactionsPerSecond, 2.0) < of(Measure::TransactionsPerSecond, 3.0));
    }
}
