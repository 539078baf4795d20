//! Crash recovery reads only the data after the newest restart point (a saved position within a segment), and gets the
//! same result as a full scan.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

use protocol::records::BatchBuilder;
use storage::{AppendOrigin, LogConfig, LogDir, PartitionLog, StorageError};
use test_support::log_fixture::{
    FaultyDisk, append, config, files, idempotent_batch, open_dir, open_first_partition, partition, plain_batch,
    read_all, tempdir, topic_id,
};

const KIB: usize = 1 << 10;
const BATCHES: i64 = 400;
const BATCH_BYTES: usize = 40 * KIB;
const BLOCK_BYTES: u64 = 256 << 10;

/// The value of the last batch, which no restart point or checkpoint covers.
const LAST_VALUE: &[u8] = b"behind";

/// Appends 16 MiB with non-monotonic timestamps, several leader epochs and an idempotent producer.
fn fill(dir: &LogDir, log: &PartitionLog) {
    for i in 0..BATCHES {
        let timestamp = if i == 17 { 1_000_000 } else { 1_000 + i * 3 - (i % 7) * 10 };
        let batch = plain_batch(2, timestamp, &vec![b'v'; BATCH_BYTES / 2]);
        log.append_as_leader(batch, (i / 100) as i32, AppendOrigin::Client, 1_000).unwrap();
        if i % 50 == 0 {
            append_idempotent(log, (i / 50) as i32);
            log.flush().unwrap();
            dir.checkpoint(std::iter::once(log)).unwrap();
        }
    }
    log.flush().unwrap();
    dir.checkpoint(std::iter::once(log)).unwrap();
    log.append_as_leader(plain_batch(1, 2_000, LAST_VALUE), 3, AppendOrigin::Client, 1_000).unwrap();
}

fn append_idempotent(log: &PartitionLog, sequence: i32) {
    log.append_as_leader(idempotent_batch(7, 0, sequence, 1), 3, AppendOrigin::Client, 1_000).unwrap();
}

/// Returns the results of a range of queries, for comparing two logs.
fn query_results(log: &PartitionLog) -> impl PartialEq + std::fmt::Debug + use<> {
    let by_time: Vec<_> =
        [0, 1_000, 1_500, 2_000, 2_195, 1_000_000, 1_000_001].map(|at| log.offset_for_timestamp(at).unwrap()).into();
    let by_offset: Vec<_> = (0..log.log_end_offset())
        .step_by(37)
        .map(|offset| {
            (log.epoch_for_offset(offset), log.read(offset, 1, i64::MAX, true).unwrap().records.chunks().concat().len())
        })
        .collect();
    let newest = log.offset_of_max_timestamp().unwrap();
    (log.log_end_offset(), log.producer_count(), by_time, by_offset, newest)
}

fn crashed_log_dir() -> (FaultyDisk, tempfile::TempDir) {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    fill(&dir, &log);
    drop((dir, log));
    disk.take_read_bytes();
    (disk, path)
}

fn try_open_log(disk: &FaultyDisk, path: &Path) -> Result<PartitionLog, StorageError> {
    open_dir(disk, path).open_log(&partition(0), topic_id(1), config())
}

/// Recovers the log normally, then again without its indexes, snapshots and checkpoints, and asserts that the results
/// are equal. Returns the bytes that the normal recovery read.
fn assert_same_as_full_scan(disk: &FaultyDisk, path: &Path) -> u64 {
    disk.take_read_bytes();
    let log = try_open_log(disk, path).unwrap();
    let (read_bytes, largest_bytes) = disk.take_read_bytes();
    assert!(largest_bytes <= BLOCK_BYTES, "{largest_bytes} bytes were read at a time");
    let (found, content) = (query_results(&log), read_all(&log, 0));
    drop(log);
    for suffix in [".snapshot", "index"] {
        files(path, suffix).iter().for_each(|file| fs::remove_file(file).unwrap());
    }
    fs::remove_file(path.join("recovery-point-offset-checkpoint")).unwrap();
    fs::remove_file(path.join("orders-0/leader-epoch-checkpoint")).unwrap();
    let log = try_open_log(disk, path).unwrap();
    assert!(disk.take_read_bytes().0 > BATCHES as u64 * BATCH_BYTES as u64);
    assert_eq!(found, query_results(&log));
    assert!(content == read_all(&log, 0));
    for sequence in 3..8 {
        let retry = log.append_as_leader(idempotent_batch(7, 0, sequence, 1), 3, AppendOrigin::Client, 1_000).unwrap();
        assert!(retry.duplicate, "sequence {sequence} was not deduplicated");
    }
    read_bytes
}

#[test]
fn recovery_reads_only_data_after_the_restart_point() {
    let (disk, path) = crashed_log_dir();
    let read_bytes = assert_same_as_full_scan(&disk, path.path());
    // Recovery reads the batch before the restart point to verify it, and the batch after it.
    assert!(read_bytes < 2 * BATCH_BYTES as u64, "{read_bytes} bytes were read");
}

#[test]
fn producer_state_is_restored_from_a_restart_point() {
    let (disk, path) = crashed_log_dir();
    let log = try_open_log(&disk, path.path()).unwrap();
    for sequence in 3..8 {
        let retry = log.append_as_leader(idempotent_batch(7, 0, sequence, 1), 3, AppendOrigin::Client, 1_000).unwrap();
        assert!(retry.duplicate, "sequence {sequence} was not deduplicated");
    }
    assert!(!log.append_as_leader(idempotent_batch(7, 0, 8, 1), 3, AppendOrigin::Client, 1_000).unwrap().duplicate);
}

#[test]
fn indexes_damaged_by_a_crash_are_rebuilt() {
    type Damage = fn(&Path, u64);
    let damages: [Damage; 5] = [
        |path, _| fs::remove_file(path).unwrap(),
        |path, length| OpenOptions::new().write(true).open(path).unwrap().set_len(length / 2).unwrap(),
        // Simulate a lost page, first in the middle of the index and then at its end.
        |path, length| overwrite_with_zeros(path, length / 3),
        |path, length| overwrite_with_zeros(path, length - 40),
        // Append entries for batches that no longer exist.
        |path, _| {
            let mut content = fs::read(path).unwrap();
            content.extend([0x7f; 96]);
            fs::write(path, content).unwrap();
        },
    ];
    for suffix in [".index", ".timeindex"] {
        for damage in damages {
            let (disk, path) = crashed_log_dir();
            let index = files(path.path(), suffix).remove(0);
            damage(&index, fs::metadata(&index).unwrap().len());
            assert_same_as_full_scan(&disk, path.path());
        }
    }
}

fn overwrite_with_zeros(path: &Path, position: u64) {
    OpenOptions::new().write(true).open(path).unwrap().write_all_at(&[0; 40], position).unwrap();
}

#[test]
fn corrupt_restart_point_falls_back_to_an_older_one() {
    let (disk, path) = crashed_log_dir();
    let newest = files(path.path(), ".snapshot").pop().unwrap();
    let length = fs::metadata(&newest).unwrap().len();
    overwrite_with_zeros(&newest, length - 40);
    let read_bytes = assert_same_as_full_scan(&disk, path.path());
    assert!(read_bytes > BATCH_BYTES as u64 && read_bytes < BATCHES as u64 * BATCH_BYTES as u64 / 4, "{read_bytes}");
}

#[test]
fn data_before_a_restart_point_is_never_truncated() {
    for is_truncated in [false, true] {
        let (disk, path) = crashed_log_dir();
        fs::remove_file(path.path().join("recovery-point-offset-checkpoint")).unwrap();
        let data = files(path.path(), ".log").remove(0);
        let length = fs::metadata(&data).unwrap().len();
        if is_truncated {
            // Truncate the file into the last batch before the restart point, so that the point lies beyond the end of
            // the file.
            OpenOptions::new().write(true).open(&data).unwrap().set_len(length - BATCH_BYTES as u64).unwrap();
        } else {
            // Corrupt the batch before the restart point, which recovery reads to verify the point.
            overwrite_with_zeros(&data, length - 8 * KIB as u64);
        }
        let before = fs::read(&data).unwrap();
        for _ in 0..2 {
            let opened = try_open_log(&disk, path.path());
            assert!(matches!(opened, Err(StorageError::Corrupt { .. })), "{opened:?}");
        }
        assert!(fs::read(&data).unwrap() == before, "a damaged log was changed");
    }
}

#[test]
fn torn_tail_after_a_restart_point_is_truncated() {
    let (disk, path) = crashed_log_dir();
    let data = files(path.path(), ".log").remove(0);
    let file = OpenOptions::new().write(true).open(&data).unwrap();
    file.set_len(file.metadata().unwrap().len() - 3).unwrap();
    let log = try_open_log(&disk, path.path()).unwrap();
    let end = BATCHES * 2 + 8;
    assert_eq!((log.log_end_offset(), log.flushed_offset()), (end, end));
    assert_eq!(append(&log, plain_batch(1, 0, b"again")).unwrap().base_offset, end);
    assert_same_as_full_scan(&disk, path.path());
}

/// Simulates a broker that is killed right after each start. The amount that recovery reads must not grow.
#[test]
fn repeated_crashes_do_not_increase_recovery_reads() {
    let (disk, path) = crashed_log_dir();
    for _ in 0..5 {
        let dir = open_dir(&disk, path.path());
        let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        append(&log, plain_batch(1, 0, &[1; 600 * KIB])).unwrap();
        log.flush().unwrap();
        dir.checkpoint(std::iter::once(&log)).unwrap();
    }
    let read_bytes = assert_same_as_full_scan(&disk, path.path());
    assert!(read_bytes < 3 << 20, "{read_bytes} bytes were read");
}

#[test]
fn a_clean_start_reads_no_data() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 4 << 20, ..config() });
    fill(&dir, &log);
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    for clean in [true, false] {
        disk.take_read_bytes();
        let dir = open_dir(&disk, path.path());
        assert_eq!(dir.was_clean(), clean);
        let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        let (read_bytes, _) = disk.take_read_bytes();
        // Opening always reads at least the data after the last index entry, or the last batch.
        assert!(read_bytes <= 2 * BATCH_BYTES as u64, "{read_bytes} bytes were read; clean: {clean}");
        drop((dir, log));
    }
}

/// Recovers a batch that is larger than the scan's read buffer. Recovery memory-maps such a batch instead of allocating
/// a buffer, because its declared length may be corrupt.
#[test]
fn batch_of_several_megabytes_is_recovered() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), LogConfig { max_message_bytes: 8 << 20, ..config() });
    let mut builder = BatchBuilder::new(0);
    builder.append(1, None, Some(&vec![b'x'; 5 << 20]), &[]);
    append(&log, builder.build().freeze()).unwrap();
    drop((dir, log));
    assert_eq!(try_open_log(&disk, path.path()).unwrap().log_end_offset(), 1);
}
