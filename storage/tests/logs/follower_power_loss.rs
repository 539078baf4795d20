//! Randomized tests of a follower's log, which appends, truncates and resets while the power fails at arbitrary
//! moments. The recovered log must be a prefix of what the log held at one time. It must never mix batches from before
//! and after a truncation or reset.
//!
//! The simulated disk is set not to expose stale data in unwritten space, because the log's own old batches would look
//! valid there.
//!
//! `OTTLA_SEED=<seed>` runs only that seed, and `OTTLA_SEEDS=<count>` runs more seeds.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use crate::txn_model::ExpectedProducer;
use fastrand::Rng;
use protocol::records::{Batch, BatchBuilder, EndTxnMarker, MarkerPosition, batches, control_batch};
use simdisk::{SimDisk, run_seeds};
use storage::{LogConfig, LogDir, PartitionLog, SharedLimits, StorageError};
use test_support::log_fixture::{config, partition, read_all, topic_id};

const SEEDS: u64 = 700;
const FAILURES: u64 = 5;
const STEPS: usize = 50;
const PRODUCERS: i64 = 3;

#[test]
fn follower_recovers_a_prefix_of_one_history_after_power_loss() {
    run_seeds("follower's log", SEEDS, SEEDS * FAILURES, |seed| Scenario::new(seed).run());
}

/// The epoch file still has an epoch in which this replica led and wrote nothing. It would make the log look newer than it is.
#[test]
fn epoch_without_records_does_not_claim_a_batch_after_a_gap() {
    let mut scenario = Scenario::new(0);
    scenario.config = config();
    let (dir, log) = scenario.open().unwrap();
    log.become_follower();
    log.append_as_follower(scenario.batch(0, 1).into(), 1, 0).unwrap();
    log.become_leader(3).unwrap();
    log.flush().unwrap();
    log.become_follower();
    log.append_as_follower(scenario.batch(10, 1).into(), 4, 0).unwrap();
    drop((dir, log));
    scenario.disk.end_process();

    assert_eq!(scenario.open().unwrap().1.epoch_for_offset(10), Some(1));
}

struct Scenario {
    rng: Rng,
    disk: SimDisk,
    config: LogConfig,
    value_bytes: usize,
    /// The model of the log: the batches that it is expected to hold, as they were appended.
    history: Vec<Vec<u8>>,
    /// The log's start offset when `history` is empty.
    empty_start_offset: i64,
    /// The log is known to be durable up to this offset.
    durable_offset: i64,
    /// The highest offset below which the test has asked the log to delete records.
    deleted_up_to: i64,
    /// The new start offset of a log reset that was in progress when the power failed, and so may or may not have taken
    /// effect.
    pending_reset: Option<i64>,
    epoch: i32,
    now_ms: i64,
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let mut rng = Rng::with_seed(seed);
        let config = LogConfig {
            segment_bytes: [400, 2_000, 1 << 20][rng.usize(..3)],
            index_interval_bytes: [0, 300][rng.usize(..2)],
            ..config()
        };
        let value_bytes = [30, 300, 9_000][rng.usize(..3)];
        Scenario {
            rng,
            disk: SimDisk::without_stale_data(),
            config,
            value_bytes,
            history: Vec::new(),
            empty_start_offset: 0,
            durable_offset: 0,
            deleted_up_to: 0,
            pending_reset: None,
            epoch: 0,
            now_ms: 1_000,
        }
    }

    /// Returns the number of crash states checked.
    fn run(mut self) -> u64 {
        for _ in 0..FAILURES {
            self.disk.fail_power_after(self.rng.u64(..400));
            // Any error here is caused by the simulated power failure.
            let _ = self.run_process();
            self.crash();
            while self.rng.u32(..4) == 0 {
                // Fail the power again during recovery.
                self.disk.fail_power_after(self.rng.u64(..20));
                let _ = self.open();
                self.crash();
            }
            self.recover_and_check();
        }
        FAILURES
    }

    /// Simulates either a power failure or a process kill.
    fn crash(&mut self) {
        match self.rng.u32(..4) {
            0 => self.disk.end_process(),
            _ => self.disk.restart(&mut self.rng),
        }
    }

    fn open(&self) -> Result<(LogDir, PartitionLog), StorageError> {
        open(&self.disk, &self.config)
    }

    fn end(&self) -> i64 {
        self.history.last().map_or(self.empty_start_offset, |bytes| Batch::parse(bytes).unwrap().next_offset())
    }

    fn run_process(&mut self) -> Result<(), Box<dyn Error>> {
        let (dir, log) = self.open()?;
        log.become_follower();
        for _ in 0..STEPS {
            match self.rng.u32(..24) {
                0..12 => self.append(&log)?,
                12 | 13 => self.durable_offset = self.durable_offset.max(log.flush()?),
                14 => dir.checkpoint(std::iter::once(&log))?,
                15..18 => self.truncate(&log)?,
                18 if self.rng.bool() => self.reset(&log)?,
                19 if self.rng.bool() => {
                    let offset = self.rng.i64(log.log_start_offset()..=log.log_end_offset());
                    self.deleted_up_to = self.deleted_up_to.max(offset);
                    log.advance_log_start_offset(offset, self.now_ms)?;
                }
                20 => {
                    // Become leader without writing anything, which leaves a leader epoch without records.
                    log.become_leader(self.epoch + self.rng.i32(1..4))?;
                    log.become_follower();
                }
                21 => self.epoch += 1,
                22 => {
                    // Make a large read, so that parts of the segment files are memory-mapped.
                    let offset = self.rng.i64(log.log_start_offset()..=log.log_end_offset());
                    log.read(offset, 1 << 20, i64::MAX, true)?;
                }
                23 if self.rng.u32(..4) == 0 => {
                    log.close()?;
                    self.durable_offset = log.log_end_offset();
                    return Ok(dir.close_clean(std::iter::once(&log))?);
                }
                _ => {}
            }
            assert_eq!(log.log_end_offset(), self.end());
            self.check_last_epoch(&log);
        }
        Ok(())
    }

    /// Checks the log's last leader epoch. Skips the check if the last batch had been deleted: a power failure can
    /// bring such a batch back without its entry in the leader epoch history.
    fn check_last_epoch(&self, log: &PartitionLog) {
        let base = self.history.last().map_or(self.deleted_up_to, |bytes| Batch::parse(bytes).unwrap().base_offset());
        if base >= self.deleted_up_to {
            assert_eq!(log.last_epoch(), self.last_epoch(log.log_start_offset()));
        }
    }

    fn last_epoch(&self, start: i64) -> i32 {
        let last = self.history.last().map(|bytes| Batch::parse(bytes).unwrap());
        last.filter(|last| last.next_offset() > start).map_or(-1, |last| last.partition_leader_epoch())
    }

    /// Appends several batches at once, occasionally with a gap.
    fn append(&mut self, log: &PartitionLog) -> Result<(), Box<dyn Error>> {
        let (mut end, mut sent) = (self.end(), Vec::new());
        // A leader also replicates batches of earlier leaders, so pick any epoch from the log's last to the current
        // one.
        let epoch = self.rng.i32(self.last_epoch(0).max(0)..=self.epoch);
        for _ in 0..self.rng.usize(1..5) {
            let base = end + if self.rng.u32(..12) == 0 { self.rng.i64(1..9) } else { 0 };
            sent.push(self.batch(base, epoch));
            end = Batch::parse(&sent[sent.len() - 1]).unwrap().next_offset();
        }
        let bytes = sent.concat();
        // If the power fails, a prefix of these batches may survive.
        self.history.extend(sent);
        let appended = log.append_as_follower(bytes.clone().into(), self.epoch, self.now_ms)?;
        assert_eq!((appended.log_end_offset, appended.bytes), (end, bytes.len()));
        Ok(())
    }

    fn batch(&mut self, base: i64, leader_epoch: i32) -> Vec<u8> {
        self.now_ms += self.rng.i64(0..3);
        let producer = self.rng.i64(0..=PRODUCERS);
        if producer > 0 && self.rng.u32(..4) == 0 {
            let position = MarkerPosition { offset: base, leader_epoch, timestamp: self.now_ms };
            let end = EndTxnMarker { committed: self.rng.bool(), coordinator_epoch: 0 };
            return control_batch(end, producer, 0, position).to_vec();
        }
        let mut builder = BatchBuilder::new(base).leader_epoch(leader_epoch);
        if producer > 0 {
            builder = builder.producer(producer, 0, base as i32).transactional();
        }
        let value = vec![self.rng.u8(..); self.rng.usize(..self.value_bytes)];
        for _ in 0..self.rng.usize(1..4) {
            builder.append(self.now_ms + self.rng.i64(-9..9), None, Some(&value), &[]);
        }
        builder.build().to_vec()
    }

    fn truncate(&mut self, log: &PartitionLog) -> Result<(), Box<dyn Error>> {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let lowest = if self.rng.u32(..4) == 0 { start } else { start.max(end - 12) };
        let offset = self.rng.i64(lowest..=end + 1);
        let is_kept = |bytes: &&Vec<u8>| Batch::parse(bytes).unwrap().last_offset() < offset;
        let kept = self.history.iter().take_while(is_kept).count();
        let kept_end = match kept.checked_sub(1) {
            Some(last) => Batch::parse(&self.history[last]).unwrap().next_offset(),
            None => self.empty_start_offset,
        };
        self.durable_offset = self.durable_offset.min(kept_end);
        if kept_end < start {
            self.pending_reset = Some(start);
        }
        log.truncate_to(offset)?;
        if offset >= end {
            return Ok(());
        }
        self.history.truncate(kept);
        if kept_end < start {
            self.history.clear();
            (self.empty_start_offset, self.pending_reset) = (start, None);
        }
        self.durable_offset = self.end();
        Ok(())
    }

    fn reset(&mut self, log: &PartitionLog) -> Result<(), Box<dyn Error>> {
        let offset = log.log_end_offset() + self.rng.i64(-3..20).max(-log.log_end_offset());
        let offset = offset.max(log.log_start_offset());
        (self.pending_reset, self.durable_offset) = (Some(offset), 0);
        log.reset_to(offset)?;
        self.history.clear();
        (self.empty_start_offset, self.durable_offset, self.pending_reset) = (offset, offset, None);
        self.deleted_up_to = self.deleted_up_to.max(offset);
        Ok(())
    }

    /// Opens and checks the log after a failure, and removes the lost batches from the model.
    fn recover_and_check(&mut self) {
        let (dir, log) = self.open().unwrap_or_else(|error| panic!("failed to open the log: {error}"));
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        assert!(end >= self.durable_offset, "{} was durable, but the log ends at {end}", self.durable_offset);
        let pending_reset = self.pending_reset.take();
        assert!(
            start <= self.deleted_up_to.max(pending_reset.unwrap_or(0)),
            "the log starts at {start}, deleted up to {}",
            self.deleted_up_to
        );
        self.deleted_up_to = self.deleted_up_to.max(start);
        self.history.retain(|bytes| Batch::parse(bytes).unwrap().next_offset() <= end);
        let expected: Vec<u8> = self
            .history
            .iter()
            .filter(|bytes| Batch::parse(bytes).unwrap().next_offset() > start)
            .flatten()
            .copied()
            .collect();
        let found = read_all(&log, start);
        assert!(found == expected, "from {start} to {end} the log differs from its history");
        if self.end() != end {
            // The recovered log does not end where the expected history does. That is valid only for an empty log:
            // either no batch survived, or the log starts after a gap in the offsets.
            assert!(found.is_empty(), "the log ends at {end}, but its last batch at {}", self.end());
            self.history.clear();
            self.empty_start_offset = end;
        }
        for batch in batches(&found).map(Result::unwrap).filter(|batch| batch.base_offset() >= self.deleted_up_to) {
            assert_eq!(log.epoch_for_offset(batch.last_offset()), Some(batch.partition_leader_epoch()));
        }
        self.check_last_epoch(&log);
        assert_eq!(log.flushed_offset(), end);
        assert!(log.cleaned_offset() <= end && log.checkpointed_high_watermark() <= end);
        self.durable_offset = end;
        if self.deleted_up_to == 0 {
            self.compare_with_a_new_log(&log, found);
        }
        drop((dir, log));
    }

    /// The log's producer state must equal the state derived from its batches.
    fn compare_with_a_new_log(&self, log: &PartitionLog, found: Vec<u8>) {
        let (_dir, new) = open(&SimDisk::default(), &self.config).unwrap();
        if !found.is_empty() {
            new.append_as_follower(found.into(), i32::MAX, self.now_ms).unwrap();
        }
        assert_eq!(producer_states(log), producer_states(&new));
        assert_eq!(log.first_open_txn_offset(), new.first_open_txn_offset());
        let aborted = |log: &PartitionLog| log.aborted_transactions(0, i64::MAX).unwrap();
        assert_eq!(aborted(log), aborted(&new));
        let newest = new.offset_of_max_timestamp().unwrap();
        assert_eq!(log.offset_of_max_timestamp().unwrap(), newest);
    }
}

/// Returns each producer's state, reduced to the fields that are the same whether loaded from batches or from a
/// snapshot.
fn producer_states(log: &PartitionLog) -> Vec<(i64, ExpectedProducer)> {
    log.producers().iter().map(|state| (state.producer_id, ExpectedProducer::from_state(state))).collect()
}

fn open(disk: &SimDisk, config: &LogConfig) -> Result<(LogDir, PartitionLog), StorageError> {
    let limits = SharedLimits { tail_cache_bytes: 0, restart_interval_bytes: 0, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), limits)?;
    let log = dir.open_log(&partition(0), topic_id(1), config.clone())?;
    Ok((dir, log))
}
