//! Randomized tests of a log that moves between two log directories while it is written, truncated, compacted and
//! trimmed, with a power failure or a kill at every step.
//!
//! `OTTLA_SEED=<seed>` runs only that seed, and `OTTLA_SEEDS=<count>` runs more seeds.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fastrand::Rng;
use protocol::Uuid;
use protocol::records::{BatchBuilder, batches};
use simdisk::{SimDisk, run_seeds};
use storage::dir_set::{DirSet, DirSetConfig, Replica, ReplicaKey};
use storage::{Disk, FutureLog, LogConfig, PartitionLog, SharedLimits, StorageError, Throttler};
use test_support::log_fixture::{append, config, partition, read_all, topic_id};

const STEPS: usize = 50;
const METADATA_DIR: &str = "/metadata";
const DIRS: [&str; 2] = ["/a", "/b"];

#[test]
fn a_failure_at_any_step_of_a_move_leaves_one_complete_copy() {
    let moves = Cell::new(0);
    run_seeds("moves between directories", 2, 500, |seed| {
        let is_interrupted = |changes: &u64| {
            let mut scenario = Scenario::new(seed);
            scenario.disk.fail_power_after(*changes);
            let result = scenario.run_process();
            scenario.crash_and_check(&mut Rng::with_seed(seed << 32 | changes));
            moves.set(moves.get() + if result.is_ok() { scenario.moves } else { 0 });
            result.is_err()
        };
        (0..10_000).take_while(is_interrupted).count() as u64
    });
    assert!(moves.get() > 0);
}

#[test]
fn moves_survive_repeated_failures() {
    const SEEDS: u64 = 100;
    const FAILURES: u64 = 4;
    run_seeds("moves, repeated failures", SEEDS, SEEDS * FAILURES, |seed| {
        let (mut scenario, mut rng) = (Scenario::new(seed), Rng::with_seed(!seed));
        for _ in 0..FAILURES {
            scenario.disk.fail_power_after(rng.u64(..600));
            // Any error here is caused by the simulated failure.
            let _ = scenario.run_process();
            scenario.crash_and_check(&mut rng);
        }
        FAILURES
    });
}

pub(crate) struct Unthrottled;

impl Throttler for Unthrottled {
    fn throttle(&self, _: u64, _: &dyn Fn() -> bool) -> bool {
        true
    }
}

fn replica() -> Replica {
    Replica { partition: partition(0), topic_id: topic_id(1) }
}

fn key() -> ReplicaKey {
    (topic_id(1), 0)
}

struct Scenario {
    disk: SimDisk,
    rng: Rng,
    /// The size of the batch at each offset. Keys are unique, so compaction rewrites the segments and keeps them all.
    sizes: BTreeMap<i64, usize>,
    durable_offset: i64,
    /// The log start offset may have advanced this far.
    start_offset: i64,
    appended: u64,
    moves: u64,
    /// Whether a failure came before the log's first flush, which can leave records without a topic ID.
    may_have_strays: bool,
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let (disk, rng) = (SimDisk::without_stale_data(), Rng::with_seed(seed));
        Scenario {
            disk,
            rng,
            sizes: BTreeMap::new(),
            durable_offset: 0,
            start_offset: 0,
            appended: 0,
            moves: 0,
            may_have_strays: false,
        }
    }

    fn open(&self) -> Result<(DirSet, PartitionLog), StorageError> {
        let new_id = || Ok(Uuid(fastrand::u128(..).to_be_bytes()));
        let dirs = DirSetConfig {
            paths: &DIRS.map(PathBuf::from),
            metadata_dir: Path::new(METADATA_DIR),
            cluster_id: "cluster",
            node_id: 1,
            limits: SharedLimits::default(),
            may_roll_back: false,
            new_id: &new_id,
        };
        let set = DirSet::open(Arc::new(self.disk.clone()), &dirs)?;
        for (_, dir) in set.opened() {
            dir.check_journal()?;
        }
        set.reconcile(&[replica()], &|_| false)?;
        let dir = set.dirs()[set.dir_of(key()).unwrap()].log_dir().ok_or(StorageError::Closed)?;
        assert!(!dir.is_missing(&partition(0), topic_id(1)));
        let log =
            dir.open_log(&partition(0), topic_id(1), LogConfig { segment_bytes: 600, compact: true, ..config() })?;
        Ok((set, log))
    }

    fn run_process(&mut self) -> Result<(), Box<dyn Error>> {
        let (set, mut log) = self.open()?;
        if set.dirs().iter().any(|dir| !dir.is_online()) {
            return Err("a directory is offline".into());
        }
        for (_, dir) in set.opened() {
            dir.journal().create(64 << 10)?;
        }
        let mut future = None;
        for _ in 0..STEPS {
            match self.rng.u32(..16) {
                0..6 => self.append(&log)?,
                6 => self.durable_offset = log.flush()?,
                7 => self.durable_offset = PartitionLog::commit_to_journal(&[&log])[0].unwrap_or(self.durable_offset),
                8 => {
                    let end = (log.log_end_offset() - self.rng.i64(0..4)).max(self.start_offset);
                    self.durable_offset = self.durable_offset.min(end);
                    log.truncate_to(end)?;
                }
                9 => {
                    self.durable_offset = log.flush()?;
                    self.start_offset = (self.start_offset + 3).min(log.log_end_offset());
                    log.advance_log_start_offset(self.start_offset, 1_000)?;
                }
                10 => drop(log.compact(1_000, 1 << 16, &Unthrottled)?),
                _ => self.advance_move(&set, &mut log, &mut future)?,
            }
        }
        Ok(())
    }

    fn append(&mut self, log: &PartitionLog) -> Result<(), Box<dyn Error>> {
        self.appended += 1;
        let mut builder = BatchBuilder::new(0);
        builder.append(1_000, Some(&self.appended.to_be_bytes()), Some(&vec![7; self.rng.usize(1..150)]), &[]);
        let batch = builder.build().freeze();
        self.sizes.insert(log.log_end_offset(), batch.len());
        Ok(append(log, batch).map(drop)?)
    }

    /// Starts a move, copies a part, or finishes the move.
    fn advance_move(
        &mut self,
        set: &DirSet,
        log: &mut PartitionLog,
        future: &mut Option<FutureLog>,
    ) -> Result<(), StorageError> {
        let target = 1 - set.dir_of(key()).unwrap();
        match future.take() {
            None => {
                set.request_moves(&[(key(), target)])?;
                *future = Some(set.dirs()[target].log_dir().unwrap().create_future_log(&partition(0))?);
            }
            Some(mut copy) if self.rng.u32(..3) > 0 => {
                copy.catch_up(log, self.rng.u64(1..2_000))?;
                *future = Some(copy);
            }
            Some(copy) => {
                let (before, mut moved) = (read_all(log, log.log_start_offset()), None);
                set.finish_move(log, copy, u64::MAX, |new| moved = Some(new))?;
                *log = moved.unwrap();
                assert_eq!(read_all(log, log.log_start_offset()), before);
                assert_eq!((set.dir_of(key()), set.move_target(key())), (Some(target), None));
                (self.durable_offset, self.moves) = (log.log_end_offset(), self.moves + 1);
            }
        }
        Ok(())
    }

    fn crash_and_check(&mut self, rng: &mut Rng) {
        if rng.u32(..4) == 0 {
            self.disk.end_process()
        } else {
            self.disk.restart(rng)
        }
        self.may_have_strays |= self.durable_offset == 0;
        let (set, log) = self.open().unwrap();
        assert!(log.log_start_offset() <= self.start_offset && log.log_end_offset() >= self.durable_offset);
        let bytes = read_all(&log, log.log_start_offset());
        let found: Vec<_> =
            batches(&bytes).map(Result::unwrap).map(|one| (one.base_offset(), one.size_bytes())).collect();
        let expected = (log.log_start_offset()..log.log_end_offset()).map(|offset| (offset, self.sizes[&offset]));
        assert_eq!(found, expected.collect::<Vec<_>>());
        for (position, dir) in set.opened() {
            dir.remove_deleted().unwrap();
            let subdirs = self.disk.list(dir.path()).unwrap().into_iter().filter(|(_, is_dir)| *is_dir);
            let is_home = set.dir_of(key()) == Some(position);
            for (name, _) in subdirs.filter(|(name, _)| !(self.may_have_strays && name.ends_with("-stray"))) {
                assert!(is_home && name == partition(0).to_string(), "{name} is left in {}", dir.path().display());
            }
        }
        (self.durable_offset, self.start_offset) = (log.log_end_offset(), log.log_start_offset());
    }
}
