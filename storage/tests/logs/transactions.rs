//! Model-based tests of transactions in a log that loses power at arbitrary moments.
//!
//! The open transactions, the aborted transactions and the `read_committed` view must be a function of the log's
//! batches, regardless of damage to the other files. Each seed runs one log through several failures.
//! `OTTLA_SEED=<seed>` runs only that seed, and `OTTLA_SEEDS=<count>` runs more seeds.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use crate::txn_model::{BatchContent, Event, ExpectedProducer, Pair, ReplayedState, batch, events, read_committed};
use fastrand::Rng;
use simdisk::{SimDisk, run_seeds};
use storage::{
    AppendError, AppendOrigin, Disk, LogAppendInfo, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError,
    TransactionCheck, TxnMarker, Verification, VerificationRequest,
};
use test_support::compaction_model::NoThrottle;
use test_support::log_fixture::{partition, topic_id};

const SEEDS: u64 = 600;
const PROCESS_RUNS: usize = 5;
const STEPS: usize = 60;
const DATA: &str = "/data";

type Outcome<T> = Result<T, Box<dyn Error>>;

#[test]
fn open_and_aborted_transactions_are_derived_from_the_log_after_crashes() {
    run_seeds("transactions", SEEDS, 3_000, |seed| Scenario::new(seed).run());
}

struct Scenario {
    rng: Rng,
    disk: SimDisk,
    config: LogConfig,
    limits: SharedLimits,
    events: Vec<Event>,
    /// The number of transactions that completed before the log was last opened.
    completed_before: usize,
    high_watermark: i64,
    flushed: i64,
    /// Whether this run deletes records. Otherwise it damages producer snapshots and indexes.
    deletes_records: bool,
    now_ms: i64,
    last_value: u64,
}

/// Returns the error of an append that must be rejected. A storage error is propagated instead, which ends the
/// simulated process.
fn expect_rejection(result: Result<LogAppendInfo, AppendError>) -> Outcome<AppendError> {
    match result {
        Err(AppendError::Storage(error)) => Err(error.into()),
        Err(error) => Ok(error),
        Ok(appended) => panic!("appended: {appended:?}"),
    }
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let mut rng = Rng::with_seed(seed);
        let config = LogConfig {
            segment_bytes: [400, 1_500, 1 << 20][rng.usize(..3)],
            index_interval_bytes: [0, 300][rng.usize(..2)],
            compact: seed.is_multiple_of(2),
            delete: false,
            min_cleanable_dirty_ppm: 0,
            delete_retention_ms: 300,
            ..test_support::log_fixture::config()
        };
        let limits = SharedLimits {
            tail_cache_bytes: [0, 1 << 20][rng.usize(..2)],
            restart_interval_bytes: [0, 1 << 20][rng.usize(..2)],
            ..SharedLimits::default()
        };
        Scenario {
            deletes_records: rng.u32(..3) == 0,
            rng,
            disk: SimDisk::default(),
            config,
            limits,
            events: Vec::new(),
            completed_before: 0,
            high_watermark: 0,
            flushed: 0,
            now_ms: 1_000_000,
            last_value: 0,
        }
    }

    /// Repeatedly runs a simulated process, crashes it and checks the recovered log. Returns the number of crash states
    /// checked.
    fn run(mut self) -> u64 {
        for _ in 0..PROCESS_RUNS {
            self.disk.fail_power_after(self.rng.u64(..400));
            // Any error here is caused by the simulated power failure.
            let ended = self.run_process();
            self.crash();
            while self.rng.u32(..4) == 0 {
                // Simulate another power failure during recovery.
                self.disk.fail_power_after(self.rng.u64(..20));
                let _ = self.open();
                self.crash();
            }
            // Damage files only after a crash. After a clean shutdown, recovery may take a missing snapshot to mean
            // that there were no producers.
            if !self.deletes_records && ended.is_err() {
                self.damage();
            }
            self.recover_and_check();
        }
        PROCESS_RUNS as u64
    }

    /// Simulates either a power failure or a process kill.
    fn crash(&mut self) {
        match self.rng.u32(..4) {
            0 => self.disk.end_process(),
            _ => self.disk.restart(&mut self.rng),
        }
    }

    fn open(&self) -> Result<(LogDir, PartitionLog), StorageError> {
        let dir = LogDir::open(Arc::new(self.disk.clone()), Path::new(DATA), self.limits)?;
        let log = dir.open_log(&partition(0), topic_id(1), self.config.clone())?;
        Ok((dir, log))
    }

    fn end(&self) -> i64 {
        self.events.last().map_or(0, Event::next_offset)
    }

    fn run_process(&mut self) -> Outcome<()> {
        let (dir, log) = self.open()?;
        self.completed_before = ReplayedState::from_events(&self.events).completed.len();
        self.high_watermark = 0;
        for _ in 0..STEPS {
            self.now_ms += self.rng.i64(0..100);
            match self.rng.u32(..30) {
                0..10 => self.append_in_transaction(&log)?,
                10..12 => self.append_non_transactional(&log)?,
                12..17 => self.end_transaction(&log)?,
                17..19 => self.append_rejected_batches(&log)?,
                19 => self.append_rejected_markers(&log)?,
                20 => self.use_stale_guard(&log)?,
                21..24 => self.check_all(&log),
                24 => self.flushed = log.flush()?,
                25 => dir.checkpoint(std::iter::once(&log))?,
                26 if self.deletes_records => self.delete_records(&log)?,
                26..28 => drop(log.compact(self.now_ms, 1 << 20, &NoThrottle)?),
                _ if self.rng.bool() => {
                    log.close()?;
                    self.flushed = self.end();
                    dir.close_clean(std::iter::once(&log))?;
                    return Ok(());
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn pairs(&mut self) -> Vec<Pair> {
        let count = self.rng.usize(1..4);
        let mut pair = || {
            self.last_value += 1;
            (format!("key {}", self.rng.u32(..6)), format!("value {}", self.last_value))
        };
        (0..count).map(|_| pair()).collect()
    }

    /// Returns a random producer and its expected state. Producers with odd IDs bump their epoch for each transaction.
    fn producer(&mut self) -> (i64, ExpectedProducer) {
        let id = self.rng.i64(1..5);
        let unknown = ExpectedProducer { epoch: 0, next_sequence: 0, coordinator_epoch: -1, txn_first_offset: None };
        (id, ReplayedState::from_events(&self.events).producers.get(&id).copied().unwrap_or(unknown))
    }

    fn verification_request(id: i64, epoch: i16, sequence: i32) -> VerificationRequest {
        VerificationRequest { producer_id: id, epoch, sequence, supports_epoch_bump: id % 2 == 1 }
    }

    fn append(
        &mut self,
        log: &PartitionLog,
        (id, epoch, sequence): (i64, i16, i32),
        check: Option<TransactionCheck>,
    ) -> Outcome<()> {
        let (pairs, base) = (self.pairs(), self.end());
        let bytes = batch((id, epoch), sequence, check.is_some(), &pairs, self.now_ms);
        let appended = match check {
            Some(check) => log.append(bytes, 0, AppendOrigin::Client, check, self.now_ms.into())?,
            None => log.append_as_leader(bytes, 0, AppendOrigin::Client, self.now_ms)?,
        };
        assert_eq!((appended.base_offset, appended.duplicate), (base, false));
        let content = BatchContent::Records { sequence, transactional: check.is_some(), pairs };
        self.events.push(Event { base, producer: (id, epoch), content });
        Ok(())
    }

    fn append_in_transaction(&mut self, log: &PartitionLog) -> Outcome<()> {
        let (id, state) = self.producer();
        let is_new_epoch = state.txn_first_offset.is_none() && self.rng.u32(..6) == 0;
        let (epoch, sequence) = if is_new_epoch { (state.epoch + 1, 0) } else { (state.epoch, state.next_sequence) };
        let check = match log.begin_verification(Scenario::verification_request(id, epoch, sequence), self.now_ms)? {
            Verification::Ongoing => {
                assert!(state.txn_first_offset.is_some(), "{id} has no open transaction");
                TransactionCheck::Ongoing
            }
            Verification::Needed(guard) => {
                assert!(state.txn_first_offset.is_none(), "{id} has an open transaction");
                TransactionCheck::Verified(guard)
            }
        };
        self.append(log, (id, epoch, sequence), Some(check))
    }

    fn append_non_transactional(&mut self, log: &PartitionLog) -> Outcome<()> {
        let (id, state) = self.producer();
        if state.txn_first_offset.is_none() && self.rng.bool() {
            return self.append(log, (id, state.epoch, state.next_sequence), None);
        }
        self.append(log, (-1, -1, -1), None)
    }

    /// Appends a marker as the coordinator would, occasionally a repeated marker.
    fn end_transaction(&mut self, log: &PartitionLog) -> Outcome<()> {
        let (id, state) = self.producer();
        let bumps_epoch = id % 2 == 1;
        let is_retry = bumps_epoch && state.txn_first_offset.is_none() && self.rng.bool();
        let producer_epoch = if bumps_epoch && !is_retry { state.epoch + 1 } else { state.epoch };
        let coordinator_epoch = state.coordinator_epoch.max(0) + i32::from(self.rng.u32(..4) == 0);
        let committed = self.rng.bool();
        let transaction_version = if bumps_epoch { 2 } else { self.rng.i8(0..2) };
        let marker = TxnMarker { producer_id: id, producer_epoch, coordinator_epoch, committed, transaction_version };
        let base = self.end();
        assert_eq!(log.append_marker(marker, 0, self.now_ms)?.base_offset, base);
        let content = BatchContent::Marker { committed, coordinator_epoch };
        self.events.push(Event { base, producer: (id, producer_epoch), content });
        Ok(())
    }

    fn append_rejected_batches(&mut self, log: &PartitionLog) -> Outcome<()> {
        let (id, state) = self.producer();
        let (pairs, is_open) = (self.pairs(), state.txn_first_offset.is_some());
        let sent = |epoch, sequence, transactional| batch((id, epoch), sequence, transactional, &pairs, self.now_ms);
        let append = |bytes| expect_rejection(log.append_as_leader(bytes, 0, AppendOrigin::Client, self.now_ms));
        let txn_state_error = append(sent(state.epoch, state.next_sequence, !is_open))?;
        assert!(matches!(txn_state_error, AppendError::InvalidTxnState { .. }), "open: {is_open}; {txn_state_error}");
        if state.epoch > 0 {
            let stale_error = append(sent(state.epoch - 1, state.next_sequence, is_open))?;
            let expected = matches!(stale_error, AppendError::InvalidProducerEpoch { .. });
            assert!(
                expected || (is_open && matches!(stale_error, AppendError::InvalidTxnState { .. })),
                "{stale_error}"
            );
            let verification_result =
                log.begin_verification(Scenario::verification_request(id, state.epoch - 1, 0), self.now_ms);
            match verification_result {
                Err(AppendError::InvalidProducerEpoch { .. }) => {}
                Err(error) => return Err(error.into()),
                Ok(verification) => panic!("{verification:?}"),
            }
        }
        if is_open {
            let gap = append(sent(state.epoch, state.next_sequence + 7, true))?;
            assert!(matches!(gap, AppendError::OutOfOrderSequence { .. }), "{gap}");
        }
        Ok(())
    }

    fn append_rejected_markers(&mut self, log: &PartitionLog) -> Outcome<()> {
        let (id, state) = self.producer();
        if state.epoch == 0 {
            return Ok(());
        }
        let marker = TxnMarker {
            producer_id: id,
            producer_epoch: state.epoch - 1,
            coordinator_epoch: 100,
            committed: true,
            transaction_version: self.rng.i8(0..3),
        };
        let stale_error = expect_rejection(log.append_marker(marker, 0, self.now_ms))?;
        assert!(matches!(stale_error, AppendError::InvalidProducerEpoch { .. }), "{stale_error}");
        let same_epoch = TxnMarker { producer_epoch: state.epoch, transaction_version: 2, ..marker };
        if state.txn_first_offset.is_some() {
            let stale_error = expect_rejection(log.append_marker(same_epoch, 0, self.now_ms))?;
            assert!(matches!(stale_error, AppendError::InvalidProducerEpoch { .. }), "{stale_error}");
        }
        // Test coordinator fencing only if the log still knows the coordinator epoch, which is lost when compaction
        // removes the markers.
        let knows_coordinator =
            log.producers().iter().any(|state| state.producer_id == id && state.coordinator_epoch > 0);
        if knows_coordinator {
            let zombie = TxnMarker { producer_epoch: state.epoch + 1, coordinator_epoch: 0, ..marker };
            let fenced = expect_rejection(log.append_marker(zombie, 0, self.now_ms))?;
            assert!(matches!(fenced, AppendError::TransactionCoordinatorFenced { .. }), "{fenced}");
        }
        Ok(())
    }

    /// Starts verifying that a producer is in a transaction, then aborts that transaction before the producer appends.
    /// The verification guard is now stale, so the append must be rejected.
    fn use_stale_guard(&mut self, log: &PartitionLog) -> Outcome<()> {
        let (id, state) = self.producer();
        let verification_result =
            log.begin_verification(Scenario::verification_request(id, state.epoch, state.next_sequence), self.now_ms)?;
        let Verification::Needed(guard) = verification_result else { return Ok(()) };
        let marker = TxnMarker {
            producer_id: id,
            producer_epoch: state.epoch,
            coordinator_epoch: state.coordinator_epoch.max(0),
            committed: false,
            transaction_version: 1,
        };
        let base = log.append_marker(marker, 0, self.now_ms)?.base_offset;
        let content = BatchContent::Marker { committed: false, coordinator_epoch: marker.coordinator_epoch };
        self.events.push(Event { base, producer: (id, state.epoch), content });
        let (pairs, check) = (self.pairs(), TransactionCheck::Verified(guard));
        let bytes = batch((id, state.epoch), state.next_sequence, true, &pairs, self.now_ms);
        let stale_error = expect_rejection(log.append(bytes, 0, AppendOrigin::Client, check, self.now_ms.into()))?;
        assert!(matches!(stale_error, AppendError::InvalidTxnState { .. }), "{stale_error}");
        Ok(())
    }

    /// Deletes only completed transactions, so that the start of an open transaction is always in the log.
    fn delete_records(&mut self, log: &PartitionLog) -> Outcome<()> {
        let upper = ReplayedState::from_events(&self.events).first_open_txn_offset().unwrap_or(self.end());
        let start = log.log_start_offset();
        if start < upper {
            log.advance_log_start_offset(self.rng.i64(start..=upper), self.now_ms)?;
        }
        Ok(())
    }

    fn check_all(&mut self, log: &PartitionLog) {
        let replayed = ReplayedState::from_events(&self.events);
        self.check_last_stable_offset(log, &replayed);
        self.check_read_committed(log, &replayed);
        self.check_producers(log, &replayed, false);
    }

    fn check_last_stable_offset(&mut self, log: &PartitionLog, replayed: &ReplayedState) {
        assert_eq!(log.first_open_txn_offset(), replayed.first_open_txn_offset());
        let (start, end) = (log.log_start_offset(), self.end());
        self.high_watermark = self.rng.i64(self.high_watermark..=end);
        for high_watermark in [self.high_watermark, end] {
            let recent = &replayed.completed[self.completed_before..];
            let waiting = recent.iter().filter(|txn| txn.2 >= high_watermark).map(|txn| txn.1);
            let first = waiting.chain(replayed.first_open_txn_offset()).min();
            let expected = first.map_or(high_watermark, |first| first.max(start).min(high_watermark));
            assert_eq!(log.last_stable_offset(high_watermark), expected, "high watermark {high_watermark}");
        }
        self.high_watermark = end;
    }

    /// Checks the `read_committed` view and the reported aborted transactions.
    fn check_read_committed(&mut self, log: &PartitionLog, replayed: &ReplayedState) {
        let (start, end) = (log.log_start_offset(), self.end());
        let stable = log.last_stable_offset(end);
        let from = self.rng.i64(start..=stable.max(start));
        let seen = read_committed(log, from);
        let committed: BTreeMap<i64, Pair> = replayed
            .committed
            .iter()
            .filter(|(offset, _)| (from..stable).contains(*offset))
            .map(cloned_entry)
            .collect();
        if self.config.compact {
            assert!(seen.iter().all(|(offset, pair)| committed.get(offset) == Some(pair)), "{seen:?} of {committed:?}");
            let last: BTreeMap<&str, i64> =
                committed.iter().map(|(offset, (key, _))| (key.as_str(), *offset)).collect();
            // Compaction must keep each key's last committed record below the last stable offset. Records beyond that
            // offset may still be aborted, so they cannot replace it.
            assert!(last.values().all(|offset| seen.contains_key(offset)), "{seen:?} of {committed:?}");
            return;
        }
        assert_eq!(seen, committed, "from {from} to {stable}");
        if start == 0 {
            let upper = self.rng.i64(from..=stable);
            let listed = log.aborted_transactions(from, upper).unwrap();
            let listed: Vec<_> = listed.iter().map(|txn| (txn.producer_id, txn.first_offset)).collect();
            assert_eq!(listed, replayed.aborted(from, upper), "from {from} to {upper}");
        }
    }

    /// Compares the producer states of the log with the model. A coordinator epoch of -1 is accepted in a compacted
    /// log, because compaction may have removed the markers that hold it. `is_rebuilt` only labels the failure message.
    fn check_producers(&self, log: &PartitionLog, replayed: &ReplayedState, is_rebuilt: bool) {
        let found: BTreeMap<i64, ExpectedProducer> =
            log.producers().iter().map(|state| (state.producer_id, ExpectedProducer::from_state(state))).collect();
        for (id, expected) in &replayed.producers {
            let found = found[id];
            let coordinator_epoch = match found.coordinator_epoch {
                -1 if self.config.compact => -1,
                _ => expected.coordinator_epoch,
            };
            assert_eq!(
                found,
                ExpectedProducer { coordinator_epoch, ..*expected },
                "producer {id}; rebuilt: {is_rebuilt}"
            );
        }
        assert_eq!(found.len(), replayed.producers.len());
    }

    /// Removes or corrupts producer snapshots and indexes. The markers in the segments remain intact.
    fn damage(&mut self) {
        let dir = Path::new("/data/orders-0");
        let names = self.disk.list(dir).unwrap_or_default();
        let active = names.iter().rev().find_map(|(name, _)| name.strip_suffix(".log")).map(str::to_owned);
        for (name, _) in names {
            let path = dir.join(&name);
            let is_active = active.as_ref().is_some_and(|active| name.starts_with(active.as_str()));
            match (name.rsplit_once('.').unwrap_or_default().1, self.rng.u32(..6)) {
                // Remove the offset index too, so that recovery rebuilds both. Recovery would take a missing
                // transaction index alone to mean that nothing was aborted.
                ("txnindex", 0) if !is_active => {
                    self.disk.remove_file(&path).unwrap();
                    let _ = self.disk.remove_file(&path.with_extension("index"));
                }
                ("txnindex", 1) => {
                    let file = self.disk.open(&path, false).unwrap();
                    let length = file.len().unwrap();
                    match self.rng.u64(..=length / 34) {
                        0 if length > 0 => file.set_len(length - 1).unwrap(),
                        // Zero one 34-byte index entry, because data lost in a power failure reads as zeros.
                        entry => file.write_at(&[0; 34], entry * 34).unwrap(),
                    }
                }
                ("index" | "timeindex" | "snapshot", 0) => self.disk.remove_file(&path).unwrap(),
                _ => continue,
            }
        }
    }

    fn recover_and_check(&mut self) {
        let (dir, log) = self.open().unwrap_or_else(|error| panic!("failed to open the log: {error}"));
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        assert!(end >= self.flushed, "{} was flushed, but the log ends at {end}", self.flushed);
        self.events.retain(|event| event.next_offset() <= end);
        assert_eq!(self.end(), end);
        if !self.config.compact {
            let expected: Vec<Event> =
                self.events.iter().filter(|event| event.next_offset() > start).cloned().collect();
            assert_eq!(events(&log), expected);
        }
        self.flushed = end;
        let replayed = ReplayedState::from_events(&self.events);
        self.completed_before = replayed.completed.len();
        self.high_watermark = 0;
        self.check_last_stable_offset(&log, &replayed);
        (0..3).for_each(|_| self.check_read_committed(&log, &replayed));
        self.check_producers(&log, &replayed, true);
        drop((dir, log));
    }
}

fn cloned_entry((offset, pair): (&i64, &Pair)) -> (i64, Pair) {
    (*offset, pair.clone())
}
