//! A high watermark beyond the recovery point stays clear of a flipped leader epoch, however often the broker crashes.

use std::io::ErrorKind;
use std::path::Path;

use storage::{AppendOrigin, LogConfig, LogDir, PartitionLog, StorageError};
use test_support::log_fixture::{
    Fault, FaultyDisk, Operation, config, open_dir, partition, plain_batch, tempdir, topic_id,
};

use crate::scrub::flip_bit;

const BATCHES_PER_SEGMENT: u64 = 8;
/// Each batch has one record.
const FLUSHED_BATCHES: i64 = 2;

fn batch_bytes() -> u64 {
    plain_batch(1, 1_000, b"value").len() as u64
}

fn open(dir: &LogDir, index: i32) -> Result<PartitionLog, StorageError> {
    let config = LogConfig { segment_bytes: BATCHES_PER_SEGMENT * batch_bytes(), ..config() };
    dir.open_replica(&partition(index), topic_id(1), config, true)
}

fn append(log: &PartitionLog, epoch: i32, batch_count: i64) {
    for _ in 0..batch_count {
        log.append_as_leader(plain_batch(1, 1_000, b"value"), epoch, AppendOrigin::Client, 1_000).unwrap();
    }
}

/// Flushes the first batches in epoch 4, and commits the others in `epoch` without a flush.
fn committed_log(dir: &LogDir, index: i32, epoch: i32, end: i64) -> PartitionLog {
    let log = open(dir, index).unwrap();
    append(&log, 4, FLUSHED_BATCHES);
    log.flush().unwrap();
    append(&log, epoch, end - FLUSHED_BATCHES);
    log.set_high_watermark(end);
    log
}

fn flip_epoch(path: &Path, index: i32, batch: i64) {
    let segment = path.join(partition(index).to_string()).join("00000000000000000000.log");
    flip_bit(&segment, batch as u64 * batch_bytes() + 15, 1);
}

fn failing_disk(operation: Operation, suffix: &'static str, after: u64) -> FaultyDisk {
    let disk = FaultyDisk::default();
    disk.inject(Fault { operation, suffix, after, times: u64::MAX, error: ErrorKind::PermissionDenied });
    disk
}

fn high_watermarks(dir: &LogDir, log_count: i32) -> Vec<i64> {
    (0..log_count).map(|index| open(dir, index).unwrap().checkpointed_high_watermark()).collect()
}

#[test]
fn one_write_keeps_all_lowered_high_watermarks_low_after_a_second_crash() {
    let (path, ends) = (tempdir(), [3, 4, 7, 3, 8]);
    let dir = open_dir(&FaultyDisk::default(), path.path());
    let logs: Vec<_> = (0..).zip(ends).map(|(index, end)| committed_log(&dir, index, 5, end)).collect();
    dir.checkpoint(logs.iter()).unwrap();
    drop((logs, dir));
    (0..).zip(ends).for_each(|(index, end)| flip_epoch(path.path(), index, end - 1));

    let disk = failing_disk(Operation::Rename, "replication-offset-checkpoint.tmp", 1);
    let dir = open_dir(&disk, path.path());
    assert_eq!(high_watermarks(&dir, 5), [2, 2, 5, 2, 6]);
    assert!(dir.checkpoint([].into_iter()).is_err(), "the disk refuses a second write");
    drop(dir);
    assert_eq!(high_watermarks(&open_dir(&FaultyDisk::default(), path.path()), 5), [FLUSHED_BATCHES; 5]);
}

#[test]
fn the_next_checkpoint_restores_the_high_watermarks_of_the_other_logs() {
    let path = tempdir();
    let dir = open_dir(&FaultyDisk::default(), path.path());
    let logs = [committed_log(&dir, 0, 5, 7), committed_log(&dir, 1, 4, 7)];
    dir.checkpoint(logs.iter()).unwrap();
    drop((logs, dir));

    let dir = open_dir(&FaultyDisk::default(), path.path());
    assert_eq!(high_watermarks(&dir, 2), [5, 7]);
    dir.checkpoint([].into_iter()).unwrap();
    drop(dir);
    assert_eq!(high_watermarks(&open_dir(&FaultyDisk::default(), path.path()), 2), [5, 7]);
}

#[test]
fn a_recovery_that_stops_after_a_closed_segment_leaves_no_high_watermark_on_its_flipped_epoch() {
    let (path, end) = (tempdir(), BATCHES_PER_SEGMENT as i64);
    let dir = open_dir(&FaultyDisk::default(), path.path());
    let log = committed_log(&dir, 0, 4, end);
    dir.checkpoint([&log].into_iter()).unwrap();
    append(&log, 4, 1);
    drop((log, dir));
    flip_epoch(path.path(), 0, end - 1);

    let disk = failing_disk(Operation::Open, "00000000000000000008.log", 0);
    assert!(open(&open_dir(&disk, path.path()), 0).is_err());
    assert_eq!(high_watermarks(&open_dir(&FaultyDisk::default(), path.path()), 1), [FLUSHED_BATCHES]);
}
