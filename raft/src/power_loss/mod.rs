//! Crash tests. They inject power losses and process kills at arbitrary points during votes, appends, snapshots,
//! truncation, purging, recovery and formatting.
//!
//! Each seed takes one directory through several failures.

mod model;

use std::future::Future;
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use fastrand::Rng;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{RaftLogReader, RaftSnapshotBuilder};
use simdisk::{SimDisk, run_seeds};

use self::model::{History, LogContent};
use crate::config::QuorumConfig;
use crate::data_dir::{Directory, check_no_gap};
use crate::data_dir_state::NodeState;
use crate::error::RaftError;
use crate::state_machine::StateMachine;
use crate::types::{Entry, LogId, Vote};
use crate::wal::{WalStore, WriterThread};

const SEEDS: u64 = 1_500;
const FORMAT_SEEDS: u64 = 1_000;
const PROCESS_RUNS: usize = 4;
const STEPS: usize = 40;
/// Small enough that the log spans several files.
const FILE_BYTES_MAX: u64 = 3_000;

type BoxError = Box<dyn std::error::Error>;

#[test]
fn acknowledged_writes_survive_crashes_in_order() {
    run_seeds("metadata log, votes and snapshots", SEEDS, 6_000, |seed| {
        let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
        // Disable tokio's cooperative budget, which makes a ready channel return `Pending` now and then.
        runtime.block_on(tokio::task::unconstrained(CrashTest::new(seed).run()))
    });
}

/// Everything that one simulated process has open.
struct OpenLog {
    directory: Directory,
    state_machine: StateMachine,
    wal: WalStore,
    writer: WriterThread,
}

struct CrashTest {
    rng: Rng,
    disk: SimDisk,
    history: History,
    /// The cluster id, once a start has succeeded.
    cluster_id: Option<String>,
}

impl CrashTest {
    fn new(seed: u64) -> CrashTest {
        CrashTest { rng: Rng::with_seed(seed), disk: SimDisk::default(), history: History::default(), cluster_id: None }
    }

    async fn run(mut self) -> u64 {
        let mut states = 0;
        for _ in 0..PROCESS_RUNS {
            self.disk.fail_power_after(self.rng.u64(..150));
            // Any error here comes from the injected power loss.
            let _ = self.run_process().await;
            crash(&self.disk, &mut self.rng);
            while self.rng.u32(..3) == 0 {
                // Cut the power again while the log is being recovered.
                self.disk.fail_power_after(self.rng.u64(..20));
                let _ = self.open();
                crash(&self.disk, &mut self.rng);
            }
            self.recover_and_check().await;
            states += 1;
            if self.rng.bool() {
                // Crash again, to check that the state that was just recovered is durable.
                crash(&self.disk, &mut self.rng);
                self.recover_and_check().await;
                states += 1;
            }
        }
        states
    }

    fn open(&mut self) -> Result<OpenLog, RaftError> {
        let disk = Arc::new(self.disk.clone());
        let directory = Directory::open(&QuorumConfig { disk: disk.clone(), ..QuorumConfig::new("/data", 1) })?;
        let first_seen = self.cluster_id.get_or_insert_with(|| directory.state.meta.cluster_id.clone());
        assert_eq!(*first_seen, directory.state.meta.cluster_id, "the cluster id changed");
        let state_machine = StateMachine::open(disk.clone(), directory.dir.clone())?;
        let (wal, writer) = WalStore::recover(disk, directory.dir.clone(), FILE_BYTES_MAX)?;
        check_no_gap(directory.dir.clone(), &wal, &state_machine)?;
        Ok(OpenLog { directory, state_machine, wal, writer })
    }

    async fn run_process(&mut self) -> Result<(), BoxError> {
        let mut open = self.open()?;
        self.catch_up(&mut open).await;
        for _ in 0..STEPS {
            match self.rng.u32(..20) {
                0..12 => self.write_group(&mut open).await?,
                12..14 => self.truncate(&mut open).await?,
                14 | 15 => self.purge(&mut open).await?,
                16 => open.wal.save_committed(self.history.commit(&mut self.rng)).await?,
                _ => self.snapshot(&mut open).await?,
            }
        }
        drive(&mut open.writer, open.wal.flush()).await?;
        Ok(())
    }

    /// Writes votes and entries in one group commit.
    async fn write_group(&mut self, open: &mut OpenLog) -> Result<(), BoxError> {
        let mut waiting: Vec<Pin<Box<dyn Future<Output = bool>>>> = Vec::new();
        for _ in 0..self.rng.usize(1..4) {
            let mut wal = open.wal.clone();
            if self.rng.u32(..4) == 0 {
                let vote = self.history.vote(&mut self.rng);
                waiting.push(Box::pin(async move { wal.save_vote(&vote).await.is_ok() }));
            } else {
                let entries = self.history.append(&mut self.rng);
                waiting.push(Box::pin(async move { wal.blocking_append(entries).await.is_ok() }));
            }
            // Poll now, so that the writes are queued in order.
            assert!(is_pending(waiting.last_mut().expect("an entry was just pushed")).await);
        }
        assert!(open.writer.write_queued());
        for future in waiting {
            if !future.await {
                return Err("no power".into());
            }
        }
        self.history.acknowledge();
        Ok(())
    }

    async fn truncate(&mut self, open: &mut OpenLog) -> Result<(), BoxError> {
        if let Some(from) = self.history.truncate(&mut self.rng) {
            drive(&mut open.writer, open.wal.truncate(from)).await?;
            self.history.acknowledge();
        }
        Ok(())
    }

    async fn purge(&mut self, open: &mut OpenLog) -> Result<(), BoxError> {
        if let Some(up_to) = self.history.purge(&mut self.rng) {
            drive(&mut open.writer, open.wal.purge(up_to)).await?;
            self.history.acknowledge();
        }
        Ok(())
    }

    async fn snapshot(&mut self, open: &mut OpenLog) -> Result<(), BoxError> {
        self.history.commit_all();
        self.catch_up(open).await;
        open.state_machine.get_snapshot_builder().await.build_snapshot().await?;
        self.history.record_snapshot(open.state_machine.last_applied());
        Ok(())
    }

    /// Applies the committed entries that are not applied yet.
    async fn catch_up(&self, open: &mut OpenLog) {
        let entries = self.history.committed_after(open.state_machine.last_applied());
        open.state_machine.apply(entries).await.unwrap();
    }

    /// Recovers after a failure, checks the state against the model, and drops lost writes from the model.
    async fn recover_and_check(&mut self) {
        let mut open = self.open().unwrap_or_else(|error| panic!("the node failed to start: {error}"));
        let state = open.wal.get_log_state().await.unwrap();
        let found = LogContent {
            vote: open.wal.read_vote().await.unwrap(),
            purged: state.last_purged_log_id,
            entries: open.wal.try_get_log_entries(..).await.unwrap().into_iter().map(Arc::new).collect(),
        };
        assert_eq!(state.last_log_id, found.last(), "the last log id differs");
        let committed = open.wal.read_committed().await.unwrap();
        assert!(committed <= state.last_log_id, "committed {committed:?} is past the log end {:?}", state.last_log_id);
        let snapshot = open.state_machine.last_applied();
        assert!(
            snapshot >= self.history.snapshot(),
            "{:?} is the newest snapshot, not {snapshot:?}",
            self.history.snapshot()
        );
        self.history.check_recovered(found, snapshot);
        self.catch_up(&mut open).await;
        let mut expected = self.history.image();
        expected.set_applied_index(open.state_machine.last_applied().map_or(0, |last| last.index));
        assert_eq!(*open.state_machine.published().image(), expected, "the image differs");
        let lock = open.directory.lock;
        assert!(matches!(self.open().err(), Some(RaftError::InUse { .. })), "the directory was opened twice");
        drop(lock);
    }
}

/// Simulates a power loss or a process kill.
fn crash(disk: &SimDisk, rng: &mut Rng) {
    match rng.u32(..4) {
        0 => disk.end_process(),
        _ => disk.restart(rng),
    }
}

/// Polls the future once and returns whether it is pending.
async fn is_pending<T>(future: &mut Pin<Box<dyn Future<Output = T>>>) -> bool {
    std::future::poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_pending())).await
}

/// Awaits `operation`, and runs the log writer on this thread whenever the operation is pending.
async fn drive<T>(writer: &mut WriterThread, operation: impl Future<Output = T>) -> T {
    let mut operation = pin!(operation);
    std::future::poll_fn(|cx| {
        loop {
            let polled = operation.as_mut().poll(cx);
            if polled.is_ready() || !writer.write_queued() {
                return polled;
            }
        }
    })
    .await
}

/// Crashes repeatedly during formatting and startup, and checks that the ids never change after the first successful
/// start.
#[test]
fn cluster_id_survives_crashes_after_the_first_start() {
    run_seeds("meta.properties", FORMAT_SEEDS, 3_000, |seed| {
        let (mut rng, disk) = (Rng::with_seed(seed), SimDisk::default());
        let configured = rng.bool().then(|| "configured".to_owned());
        let config = QuorumConfig {
            disk: Arc::new(disk.clone()),
            cluster_id: configured.clone(),
            ..QuorumConfig::new(Path::new("/var/lib/ottla"), 3)
        };
        let mut first_seen = None;
        let mut states = 0;
        for _ in 0..4 {
            if rng.u32(..4) > 0 {
                disk.fail_power_after(rng.u64(..16));
            }
            // Sometimes format the directory explicitly, as an operator may do before the first start.
            if rng.u32(..3) == 0 && crate::format(&config).is_ok() {
                crash(&disk, &mut rng);
                let written = storage::file_io::read_file(&disk, &config.dir.join("meta.properties")).unwrap();
                assert!(written.is_some(), "the directory is no longer formatted");
            }
            if let Ok(Directory { state: NodeState { meta, .. }, .. }) = Directory::open(&config) {
                assert_eq!(first_seen.get_or_insert_with(|| meta.clone()), &meta, "the ids changed");
                assert!(configured.as_ref().is_none_or(|configured| *configured == meta.cluster_id));
            } else {
                crash(&disk, &mut rng);
                let Directory { state: NodeState { meta, .. }, .. } = Directory::open(&config).unwrap();
                assert_eq!(first_seen.get_or_insert_with(|| meta.clone()), &meta, "the ids changed");
            }
            states += 1;
            crash(&disk, &mut rng);
            let version = crate::format_version::check(&disk, &config.dir).unwrap();
            assert_eq!(version, Some(1), "the format version was lost after a successful open");
        }
        states
    });
}
