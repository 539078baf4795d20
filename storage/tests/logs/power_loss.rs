//! Power failures between any two disk operations of an append, roll, deletion, shutdown or recovery.
//!
//! Each seed runs one log through several failures. `OTTLA_SEED=<seed>` runs only that seed, and `OTTLA_SEEDS=<count>`
//! runs more seeds.

use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use protocol::records::{Batch, batches};
use simdisk::{SimDisk, run_seeds};
use storage::{AppendOrigin, Disk, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError, file_io};
use test_support::log_fixture::{idempotent_batch, partition, plain_batch, topic_id};

const SEEDS: u64 = 1_800;
const PROCESS_RUNS: usize = 5;
const PRODUCER: i64 = 5;

#[test]
fn flushed_records_survive_power_loss() {
    run_seeds("partition log", SEEDS, 9_000, |seed| Scenario::new(seed).run());
}

/// The number of seeds, each of which yields a different crash state.
const CRASHES: u64 = 40;

#[test]
fn clean_shutdown_marker_is_removed_durably_on_open() {
    for seed in 0..CRASHES {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let open = || LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
        open().close_clean(std::iter::empty()).unwrap();
        disk.restart(&mut rng);
        assert!(open().was_clean(), "seed {seed}: the clean shutdown marker was lost");
        disk.restart(&mut rng);
        assert!(!open().was_clean(), "seed {seed}: a crash was taken for a clean shutdown");
    }
}

#[test]
fn missing_first_segment_is_noticed_after_a_power_loss() {
    for seed in 0..CRASHES {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let open = || {
            let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
            let config = LogConfig { segment_bytes: 100, ..test_support::log_fixture::config() };
            dir.open_log(&partition(0), topic_id(1), config).map(|log| (dir, log))
        };
        let (dir, log) = open().unwrap();
        for _ in 0..2 {
            log.append_as_leader(plain_batch(1, 7, b"v"), 0, AppendOrigin::Client, 7).unwrap();
        }
        log.flush().unwrap();
        drop((dir, log));
        disk.restart(&mut rng);
        disk.remove_file(Path::new(&format!("/data/{}/00000000000000000000.log", partition(0)))).unwrap();
        assert!(matches!(open(), Err(StorageError::Corrupt { .. })), "seed {seed}: it was taken for retention");
    }
}

#[test]
fn written_checkpoint_survives_power_loss() {
    for seed in 0..CRASHES {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let open = || {
            let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
            let log = dir.open_log(&partition(0), topic_id(1), test_support::log_fixture::config()).unwrap();
            (dir, log)
        };
        for start in [2, 4] {
            let (dir, log) = open();
            log.append_as_leader(plain_batch(3, 7, b"v"), 0, AppendOrigin::Client, 7).unwrap();
            log.flush().unwrap();
            log.advance_log_start_offset(start, 7).unwrap();
            dir.checkpoint(std::iter::once(&log)).unwrap();
            drop((dir, log));
            disk.restart(&mut rng);
            assert_eq!(open().1.log_start_offset(), start, "seed {seed}");
        }
    }
}

/// Kills the process at each step of a segment roll, restarts it, appends to the recovered segment, and then cuts the
/// power. The segment must survive, although at the kill its directory entry may have existed only in the page cache.
#[test]
fn segment_recovered_after_a_kill_survives_power_loss() {
    for (changes_before_kill, seed) in
        (0..20).flat_map(|changes_before_kill| (0..CRASHES).map(move |seed| (changes_before_kill, seed)))
    {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let open = || {
            let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
            let log = dir
                .open_log(
                    &partition(0),
                    topic_id(1),
                    LogConfig { segment_bytes: 150, ..test_support::log_fixture::config() },
                )
                .unwrap();
            (dir, log)
        };
        let append = |log: &PartitionLog| log.append_as_leader(plain_batch(1, 7, b"v"), 0, AppendOrigin::Client, 7);
        let (dir, log) = open();
        append(&log).unwrap();
        append(&log).unwrap();
        log.flush().unwrap();
        // Checkpoint, so that recovery need not read anything before the new segment.
        dir.checkpoint(std::iter::once(&log)).unwrap();
        disk.fail_power_after(changes_before_kill);
        let _ = append(&log);
        drop((dir, log));
        disk.end_process();

        let (dir, log) = open();
        append(&log).unwrap();
        let flushed = log.flush().unwrap();
        drop((dir, log));
        disk.restart(&mut rng);
        let end = open().1.log_end_offset();
        assert!(
            end >= flushed,
            "killed after {changes_before_kill} changes, seed {seed}: {flushed} flushed, but {end} recovered"
        );
    }
}

/// A write that fails on a full disk is truncated at once, but nothing is appended afterwards that would flush the file.
#[test]
fn partial_batch_does_not_return_to_a_closed_segment() {
    for (seed, restarts_cleanly) in (0..CRASHES).flat_map(|seed| [(seed, false), (seed, true)]) {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let open = || {
            let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
            let config = LogConfig { segment_bytes: 100, ..test_support::log_fixture::config() };
            let log = dir.open_log(&partition(0), topic_id(1), config);
            (dir, log.unwrap_or_else(|error| panic!("seed {seed}, clean restart: {restarts_cleanly}: {error}")))
        };
        let append = |(dir, log): (LogDir, PartitionLog)| {
            log.append_as_leader(plain_batch(1, 7, b"v"), 0, AppendOrigin::Client, 7).unwrap();
            log.flush().unwrap();
            dir.checkpoint(std::iter::once(&log)).unwrap();
        };
        append(open());
        let file = disk.open(Path::new(&format!("/data/{}/00000000000000000000.log", partition(0))), false).unwrap();
        let size_bytes = file.len().unwrap();
        file.write_at(&plain_batch(1, 7, &[b'v'; 5_000])[..4_000], size_bytes).unwrap();
        file.set_len(size_bytes).unwrap();
        drop(file);
        disk.end_process();
        if restarts_cleanly {
            let (dir, log) = open();
            log.close().unwrap();
            dir.close_clean(std::iter::once(&log)).unwrap();
        }
        append(open());
        disk.restart(&mut rng);
        assert_eq!(open().1.log_end_offset(), 2, "seed {seed}");
    }
}

/// A log's first append creates a directory and files, whose names must become durable with the record. The power
/// fails at each step, either directly or after a kill and restart at that step. There are two logs, because one fsync
/// of the log directory may cover both.
#[test]
fn first_flush_makes_the_directory_files_and_epochs_durable() {
    const EPOCH: i32 = 3;
    for (changes, seed) in (0..40).flat_map(|changes| (0..CRASHES).map(move |seed| (changes, seed))) {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let open = || {
            let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
            let logs = [0, 1].map(|index| {
                dir.open_log(&partition(index), topic_id(1), test_support::log_fixture::config()).unwrap()
            });
            (dir, logs)
        };
        let append = |log: &PartitionLog| log.append_as_leader(plain_batch(1, 7, b"v"), EPOCH, AppendOrigin::Client, 7);
        let (dir, logs) = open();
        disk.fail_power_after(changes);
        let is_one_by_one = rng.bool();
        let mut durable = [0, 0];
        let _ = logs.iter().zip(&mut durable).try_for_each(|(log, durable)| {
            append(log)?;
            *durable = if is_one_by_one { log.flush()? } else { 0 };
            Ok::<(), storage::AppendError>(())
        });
        for (log, durable) in logs.iter().zip(&mut durable) {
            *durable = log.flush().unwrap_or(*durable);
        }
        drop((dir, logs));
        if rng.bool() {
            disk.end_process();
            let (dir, logs) = open();
            let found = logs.each_ref().map(PartitionLog::log_end_offset);
            assert!(found[0] >= durable[0] && found[1] >= durable[1], "a kill after {changes} changes, seed {seed}");
            durable = found;
            drop((dir, logs));
        }
        disk.restart(&mut rng);
        let (dir, logs) = open();
        for (log, durable) in logs.iter().zip(durable) {
            let end = log.log_end_offset();
            assert!(end >= durable, "after {changes} changes, seed {seed}: {durable} flushed, but {end} recovered");
            assert!(end == 0 || log.epoch_for_offset(0) == Some(EPOCH), "seed {seed}");
            append(log).unwrap();
            assert_eq!(log.flush().unwrap(), end + 1);
        }
        drop((dir, logs));
    }
}

fn open_three_logs(disk: &SimDisk) -> (LogDir, [PartitionLog; 3]) {
    let limits = SharedLimits { restart_interval_bytes: 0, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), limits).unwrap();
    let config = LogConfig { index_interval_bytes: 0, ..test_support::log_fixture::config() };
    let logs = [0, 1, 2].map(|index| dir.open_log(&partition(index), topic_id(1), config.clone()).unwrap());
    (dir, logs)
}

/// Appends and flushes one record of an idempotent producer, and a later record whose timestamp is the largest.
fn write_two_records(log: &PartitionLog) {
    let offset = log.log_end_offset();
    for batch in [idempotent_batch(PRODUCER, 0, offset as i32 / 2, 1), plain_batch(1, 2_000 + offset, b"v")] {
        log.append_as_leader(batch, 0, AppendOrigin::Client, 7).unwrap();
    }
    log.flush().unwrap();
}

/// Checks the records, time index and producer state that [`write_two_records`] leaves.
fn check_records(log: &PartitionLog, end: i64) {
    assert_eq!(log.log_end_offset(), end);
    assert_eq!(log.offset_of_max_timestamp().unwrap(), Some((end - 1, 2_000 + end - 2)));
    let retry = idempotent_batch(PRODUCER, 0, end as i32 / 2 - 1, 1);
    assert!(log.append_as_leader(retry, 0, AppendOrigin::Client, 7).unwrap().duplicate);
}

fn shut_down(dir: LogDir, logs: [PartitionLog; 3], fsynced_logs_max: usize) -> Result<(), StorageError> {
    let closer = dir.log_closer(fsynced_logs_max);
    logs.iter().try_for_each(|log| closer.close(log))?;
    closer.finish()?;
    dir.close_clean(logs.iter())
}

/// Returns the contents of the three logs' index and snapshot files. These are the files that startup trusts after a
/// clean shutdown.
fn trusted_files(disk: &SimDisk) -> Vec<Option<Vec<u8>>> {
    let mut contents = Vec::new();
    for index in 0..3 {
        let dir = Path::new("/data").join(partition(index).to_string());
        for (name, _) in disk.list(&dir).unwrap() {
            if name.ends_with("index") || name.ends_with(".snapshot") {
                contents.push(file_io::read_file(disk, &dir.join(name)).unwrap());
            }
        }
    }
    contents
}

/// Fails the power, or one fsync, at each step of shutting down three logs. One log fsyncs its own files, and the other
/// two share one flush of the whole file system. In some runs the logs are reopened and shut down again before the
/// unflushed data is lost.
#[test]
fn clean_shutdown_marker_is_never_durable_before_the_files_of_any_log() {
    const STEPS: u64 = 100;
    const SYNCS: u64 = 10;
    run_seeds("shutdown", 16 * (STEPS + SYNCS), 1, |seed| {
        let (disk, mut rng, step) = (SimDisk::default(), Rng::with_seed(seed), seed % (STEPS + SYNCS));
        if rng.bool() {
            let (dir, logs) = open_three_logs(&disk);
            logs.iter().for_each(write_two_records);
            shut_down(dir, logs, 1).unwrap();
        }
        let (dir, logs) = open_three_logs(&disk);
        logs.iter().for_each(write_two_records);
        let end = logs[0].log_end_offset();
        match step.checked_sub(STEPS) {
            None => disk.fail_power_after(step),
            Some(syncs) => disk.fail_sync_after(syncs),
        }
        let mut is_clean = shut_down(dir, logs, 1).is_ok();
        assert!(is_clean || ![STEPS - 1, STEPS + SYNCS - 1].contains(&step), "some steps are not covered");
        assert!(step < STEPS || is_clean == disk.is_sync_failure_pending(), "a failed flush was ignored");
        disk.fail_sync_after(u64::MAX);
        if rng.bool() {
            disk.end_process();
            let (dir, logs) = open_three_logs(&disk);
            shut_down(dir, logs, rng.usize(..4)).unwrap();
            is_clean = true;
        }
        let written = trusted_files(&disk);
        disk.restart(&mut rng);
        let durable = trusted_files(&disk);
        let (dir, logs) = open_three_logs(&disk);
        assert!(dir.was_clean() || !is_clean, "the clean shutdown marker was lost");
        assert!(!dir.was_clean() || durable == written, "the marker covers files that were not durable");
        logs.iter().for_each(|log| check_records(log, end));
        1
    });
}

#[test]
fn logs_that_share_a_flush_are_closed_cleanly_only_after_it() {
    let disk = SimDisk::default();
    let (dir, logs) = open_three_logs(&disk);
    logs.iter().for_each(write_two_records);
    disk.fail_sync_after(0);
    let closer = dir.log_closer(0);
    logs.iter().for_each(|log| closer.close(log).unwrap());
    assert!(disk.is_sync_failure_pending(), "a log fsynced its own files");
    disk.fail_sync_after(u64::MAX);
    drop(closer);
    dir.close_clean(logs.iter()).unwrap();
    drop((dir, logs));
    assert!(!open_three_logs(&disk).0.was_clean());
}

#[test]
fn log_that_is_unchanged_since_a_clean_shutdown_closes_without_writing() {
    for seed in 0..CRASHES {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let (dir, logs) = open_three_logs(&disk);
        logs.iter().for_each(write_two_records);
        shut_down(dir, logs, 1).unwrap();

        let (dir, logs) = open_three_logs(&disk);
        logs[0].become_leader(1).unwrap();
        dir.checkpoint(logs.iter()).unwrap();
        disk.fail_power_after(0);
        logs.iter().for_each(|log| log.close().unwrap());
        disk.fail_power_after(u64::MAX);
        dir.close_clean(logs.iter()).unwrap();
        drop((dir, logs));
        disk.restart(&mut rng);

        let (dir, logs) = open_three_logs(&disk);
        assert!(dir.was_clean(), "seed {seed}");
        logs.iter().for_each(|log| check_records(log, 2));
    }
}

#[test]
fn log_that_has_changed_without_an_append_completes_its_files_again() {
    let disk = SimDisk::default();
    let (dir, logs) = open_three_logs(&disk);
    logs.iter().for_each(write_two_records);
    shut_down(dir, logs, 1).unwrap();
    disk.remove_file(Path::new("/data/orders-0/00000000000000000002.snapshot")).unwrap();

    let (_dir, logs) = open_three_logs(&disk);
    logs[1].truncate_to(1).unwrap();
    logs[2].advance_log_start_offset(2, 7).unwrap();
    disk.fail_power_after(0);
    assert!(logs.iter().all(|log| log.close().is_err()), "a log wrote nothing");
}

struct Scenario {
    rng: Rng,
    disk: SimDisk,
    config: LogConfig,
    /// The appended batches as the log stores them, from offset 0 on.
    written: Vec<Vec<u8>>,
    /// All offsets below this one were flushed.
    flushed: i64,
    /// The highest requested log start offset.
    deleted_up_to: i64,
    sequence: i32,
    epoch: i32,
    /// Distinguishes successive topics with the same name.
    topic: u8,
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let mut rng = Rng::with_seed(seed);
        let config = LogConfig {
            segment_bytes: [300, 1_000, 1 << 20][rng.usize(..3)],
            index_interval_bytes: [0, 200][rng.usize(..2)],
            retention_bytes: [None, Some(2_000)][rng.usize(..2)],
            ..test_support::log_fixture::config()
        };
        let (disk, written) = (SimDisk::default(), Vec::new());
        Scenario { rng, disk, config, written, flushed: 0, deleted_up_to: 0, sequence: 0, epoch: 0, topic: 1 }
    }

    /// Returns the number of crash states checked.
    fn run(mut self) -> u64 {
        for _ in 0..PROCESS_RUNS {
            self.disk.fail_power_after(self.rng.u64(..200));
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
        let limits = SharedLimits { tail_cache_bytes: 0, restart_interval_bytes: 0, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(self.disk.clone()), Path::new("/data"), limits)?;
        let log = dir.open_replica(&partition(0), topic_id(self.topic), self.config.clone(), true)?;
        Ok((dir, log))
    }

    fn run_process(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        let (dir, mut log) = self.open()?;
        for _ in 0..60 {
            match self.rng.u32(..20) {
                0 if self.rng.u32(..8) == 0 => {
                    // The topic is deleted and then recreated.
                    (self.topic, self.epoch, self.sequence) = (self.topic + 1, 0, 0);
                    (self.flushed, self.deleted_up_to) = (0, 0);
                    self.written.clear();
                    dir.delete_log(&log)?;
                    log = dir.open_replica(&partition(0), topic_id(self.topic), self.config.clone(), true)?;
                }
                0..13 => self.append(&log)?,
                13..16 => self.flushed = self.flushed.max(log.flush()?),
                16 => {
                    dir.checkpoint(std::iter::once(&log))?;
                    if self.rng.bool() {
                        // Flush and checkpoint again. A restart point (where recovery resumes) is written only once the
                        // data before it is flushed.
                        self.flushed = self.flushed.max(log.flush()?);
                        dir.checkpoint(std::iter::once(&log))?;
                    }
                }
                17 if self.rng.bool() => {
                    let offset = self.rng.i64(log.log_start_offset()..=log.log_end_offset());
                    self.deleted_up_to = self.deleted_up_to.max(offset);
                    log.advance_log_start_offset(offset, 0)?;
                }
                17 => {
                    self.deleted_up_to = self.deleted_up_to.max(log.log_end_offset());
                    log.apply_retention(0)?;
                }
                18 => self.epoch += 1,
                _ => {
                    // The log either fsyncs its own files or relies on a flush of the file system.
                    let closer = dir.log_closer(self.rng.usize(..2));
                    closer.close(&log)?;
                    self.flushed = log.log_end_offset();
                    closer.finish()?;
                    dir.close_clean(std::iter::once(&log))?;
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn append(&mut self, log: &PartitionLog) -> Result<(), Box<dyn std::error::Error>> {
        let count = self.rng.usize(1..4);
        let is_idempotent = self.rng.bool();
        let sent = if is_idempotent {
            idempotent_batch(PRODUCER, 0, self.sequence, count)
        } else {
            plain_batch(count, self.rng.i64(990..1_010), &vec![self.rng.u8(..); self.rng.usize(..200)])
        };
        let mut stored = bytes::BytesMut::from(&sent[..]);
        protocol::records::patch::set_base_offset(&mut stored, log.log_end_offset());
        protocol::records::patch::set_partition_leader_epoch(&mut stored, self.epoch);
        log.append_as_leader(sent, self.epoch, AppendOrigin::Client, 7)?;
        self.written.push(stored.to_vec());
        if is_idempotent {
            self.sequence += count as i32;
        }
        Ok(())
    }

    /// Opens and checks the log after a failure, and removes the lost batches from the model.
    fn recover_and_check(&mut self) {
        let (dir, log) = self.open().unwrap_or_else(|error| panic!("failed to open the log: {error}"));
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        assert!(end >= self.flushed, "{} was flushed, but the log ends at {end}", self.flushed);
        assert!(start <= self.deleted_up_to, "the log starts at {start}, deleted up to {}", self.deleted_up_to);
        self.written.retain(|bytes| Batch::parse(bytes).unwrap().next_offset() <= end);
        let expected: Vec<u8> =
            self.batches().filter(|batch| batch.next_offset() > start).fold(Vec::new(), |mut all, b| {
                all.extend_from_slice(b.as_bytes());
                all
            });
        let found = test_support::log_fixture::read_all(&log, start);
        assert!(found == expected, "from {start} to {end} the log differs from the written records");
        for batch in batches(&found).map(Result::unwrap).filter(|batch| batch.base_offset() >= self.deleted_up_to) {
            assert_eq!(log.epoch_for_offset(batch.base_offset()), Some(batch.partition_leader_epoch()));
        }
        let newest = batches(&found).map(|batch| batch.unwrap().max_timestamp()).max();
        let first = batches(&found).map(Result::unwrap).find(|batch| Some(batch.max_timestamp()) == newest);
        let expected = first.map(|batch| (batch.base_offset().max(start), batch.max_timestamp()));
        assert_eq!(log.offset_of_max_timestamp().unwrap(), expected);
        assert_eq!(newest.and_then(|newest| log.offset_for_timestamp(newest).unwrap()), expected);
        // Recovered data must be durable.
        assert_eq!(log.flushed_offset(), end);
        self.flushed = end;
        self.check_retries(&log, start);
        drop((dir, log));
    }

    fn batches(&self) -> impl Iterator<Item = Batch<'_>> {
        self.written.iter().map(|bytes| Batch::parse(bytes).unwrap())
    }

    /// Retries the producer's last five batches, as after a failure. Those in the log must be detected as duplicates.
    fn check_retries(&mut self, log: &PartitionLog, start: i64) {
        let producer_batches: Vec<Batch<'_>> = self.batches().filter(|batch| batch.producer_id() == PRODUCER).collect();
        for batch in producer_batches.iter().rev().take(5).rev().filter(|batch| batch.base_offset() >= start) {
            let count = batch.record_count() as usize;
            let retry = idempotent_batch(PRODUCER, 0, batch.base_sequence(), count);
            let retry = log.append_as_leader(retry, self.epoch, AppendOrigin::Client, 7).unwrap();
            assert!(retry.duplicate, "sequence {} was not detected as a duplicate", batch.base_sequence());
            assert_eq!(retry.base_offset, batch.base_offset());
        }
        self.sequence = producer_batches.last().map_or(0, |batch| batch.last_sequence() + 1);
    }
}
