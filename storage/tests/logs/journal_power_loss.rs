//! Randomized tests of logs that share a journal, with a power failure, a kill or a failed fsync at every step.
//!
//! Every record that a commit or flush reported as durable must survive, and no truncated or deleted record may return.
//! The disk does not expose stale data in unwritten space, because a log's own old batches would look valid there.
//!
//! `OTTLA_SEED=<seed>` runs only that seed, and `OTTLA_SEEDS=<count>` runs more seeds.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use protocol::records::{Batch, BatchBuilder};
use simdisk::{SimDisk, run_seeds};
use storage::{CheckpointScope, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError};
use test_support::log_fixture::{config, partition, read_all, topic_id};

const LOGS: usize = 3;
const STEPS: usize = 60;

#[test]
fn durable_records_survive_a_failure_at_every_step() {
    run_seeds("journal, every step", 6, 900, |seed| {
        // The same seed repeats the same steps. Each run fails the power one disk modification later than the previous
        // run, until a run completes.
        let is_interrupted = |changes: &u64| {
            let mut scenario = Scenario::new(seed);
            scenario.disk.fail_power_after(*changes);
            let result = scenario.run_process();
            scenario.crash_and_check(&mut Rng::with_seed(seed << 32 | changes));
            result.is_err()
        };
        (0..10_000).take_while(is_interrupted).count() as u64
    });
}

#[test]
fn durable_records_survive_repeated_failures() {
    const SEEDS: u64 = 300;
    const FAILURES: u64 = 5;
    run_seeds("journal, repeated failures", SEEDS, SEEDS * FAILURES, |seed| {
        let (mut scenario, mut rng) = (Scenario::new(seed), Rng::with_seed(!seed));
        for _ in 0..FAILURES {
            match rng.u32(..3) {
                0 => scenario.disk.fail_sync_after(rng.u64(..80)),
                _ => scenario.disk.fail_power_after(rng.u64(..300)),
            }
            // Any error here is caused by the simulated failure.
            let _ = scenario.run_process();
            scenario.crash_and_check(&mut rng);
        }
        FAILURES
    });
}

/// What one log must contain.
#[derive(Default)]
struct Model {
    batches: Vec<Vec<u8>>,
    durable_offset: i64,
    epoch: i32,
}

impl Model {
    fn end(&self) -> i64 {
        self.batches.last().map_or(0, |last| next_offset(last))
    }
}

fn next_offset(batch: &[u8]) -> i64 {
    Batch::parse(batch).unwrap().next_offset()
}

struct Scenario {
    rng: Rng,
    disk: SimDisk,
    config: LogConfig,
    journal_bytes: u64,
    value_bytes: usize,
    models: [Model; LOGS],
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let mut rng = Rng::with_seed(seed);
        Scenario {
            disk: SimDisk::without_stale_data(),
            config: LogConfig { segment_bytes: [3_000, 1 << 20, 1 << 20][rng.usize(..3)], ..config() },
            // Small journals, so that their ring buffers wrap and fill up.
            journal_bytes: [28 << 10, 64 << 10][rng.usize(..2)],
            value_bytes: [30, 2_500][rng.usize(..2)],
            models: Default::default(),
            rng,
        }
    }

    fn open(&self) -> Result<(LogDir, Vec<PartitionLog>), StorageError> {
        let limits = SharedLimits { tail_cache_bytes: 0, restart_interval_bytes: 0, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(self.disk.clone()), Path::new("/data"), limits)?;
        let logs = (0..LOGS).map(|index| self.open_log(&dir, index)).collect::<Result<_, _>>()?;
        Ok((dir, logs))
    }

    fn open_log(&self, dir: &LogDir, index: usize) -> Result<PartitionLog, StorageError> {
        dir.open_log(&partition(index as i32), topic_id(1), self.config.clone())
    }

    fn run_process(&mut self) -> Result<(), Box<dyn Error>> {
        let (dir, mut logs) = self.open()?;
        dir.journal().create(self.journal_bytes)?;
        for _ in 0..STEPS {
            let index = self.rng.usize(..LOGS);
            match self.rng.u32(..40) {
                0..18 => self.append(&logs[index], index)?,
                18..29 => self.commit(&logs)?,
                29 | 30 => self.models[index].durable_offset = logs[index].flush()?,
                31 | 32 => dir.journal().checkpoint(CheckpointScope::Older)?,
                33 => dir.journal().checkpoint(CheckpointScope::All)?,
                34 => dir.checkpoint(logs.iter())?,
                35 | 36 => self.truncate(&logs[index], index)?,
                37 => {
                    // Delete and recreate the log, as when the partition is reassigned to another broker and back.
                    self.models[index].durable_offset = 0;
                    dir.delete_log(&logs[index])?;
                    self.models[index].batches.clear();
                    logs[index] = self.open_log(&dir, index)?;
                }
                38 if self.rng.bool() => {
                    dir.journal().remove()?;
                    dir.journal().create(self.journal_bytes)?;
                }
                _ => self.models[index].epoch += 1,
            }
        }
        self.commit(&logs)?;
        if self.rng.u32(..3) == 0 {
            logs.iter().try_for_each(PartitionLog::close)?;
            dir.close_clean(logs.iter())?;
        }
        Ok(())
    }

    fn append(&mut self, log: &PartitionLog, index: usize) -> Result<(), Box<dyn Error>> {
        let model = &mut self.models[index];
        let mut builder = BatchBuilder::new(model.end()).leader_epoch(model.epoch);
        builder.append(7, None, Some(&vec![self.rng.u8(..); self.rng.usize(..self.value_bytes)]), &[]);
        let batch = builder.build().freeze();
        model.batches.push(batch.to_vec());
        log.append_as_follower(batch, model.epoch, 7)?;
        Ok(())
    }

    /// Makes all logs durable as the broker does: commits them to the journal together, and flushes each log that the
    /// journal did not take.
    fn commit(&mut self, logs: &[PartitionLog]) -> Result<(), StorageError> {
        let committed = PartitionLog::commit_to_journal(&logs.iter().collect::<Vec<_>>());
        for (model, offset) in self.models.iter_mut().zip(&committed) {
            model.durable_offset = offset.unwrap_or(model.durable_offset);
        }
        for ((model, log), offset) in self.models.iter_mut().zip(logs).zip(committed) {
            model.durable_offset = offset.map_or_else(|| log.flush(), Ok)?;
            assert_eq!((model.durable_offset, log.durable_offset()), (model.end(), model.end()));
        }
        Ok(())
    }

    fn truncate(&mut self, log: &PartitionLog, index: usize) -> Result<(), StorageError> {
        let model = &mut self.models[index];
        // Remove the last one to three batches. Each batch has one record, so an offset is also an index into
        // `batches`.
        let offset = (model.end() - self.rng.i64(1..4)).max(0);
        model.durable_offset = model.durable_offset.min(offset);
        log.truncate_to(offset)?;
        model.batches.truncate(offset as usize);
        assert!(log.durable_offset() <= offset);
        Ok(())
    }

    fn crash_and_check(&mut self, rng: &mut Rng) {
        loop {
            match rng.u32(..4) {
                0 => self.disk.end_process(),
                _ => self.disk.restart(rng),
            }
            if self.disk.is_sync_failure_pending() {
                self.disk.fail_sync_after(u64::MAX);
            }
            if rng.u32(..3) > 0 {
                break;
            }
            // Fail the power again during journal replay or recovery.
            self.disk.fail_power_after(rng.u64(..25));
            let _ = self.open();
        }
        let (_dir, logs) = self.open().unwrap_or_else(|error| panic!("failed to open the logs: {error}"));
        for (log, model) in logs.iter().zip(&mut self.models) {
            let (name, end) = (log.partition(), log.log_end_offset());
            assert!(end >= model.durable_offset, "{name} ends at {end}, but {} was durable", model.durable_offset);
            assert!(end <= model.end(), "{name} has records that were removed");
            model.batches.truncate(end as usize);
            assert!(read_all(log, 0) == model.batches.concat(), "{name} differs from its history");
            model.durable_offset = end;
        }
    }
}
