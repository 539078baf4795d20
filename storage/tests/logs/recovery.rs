//! Directed tests of log recovery after a process or machine crash.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;

use protocol::Uuid;
use protocol::records::{Batch, BatchBuilder, TimestampType, batches};
use storage::{
    AppendError, AppendOrigin, LogConfig, LogDir, OsDisk, PartitionLog, ReadError, SharedLimits, StorageError,
    TopicPartition,
};
use test_support::log_fixture::{
    FaultyDisk, append, config, files, idempotent_batch, open_dir, open_first_partition, partition, plain_batch,
    read_all, tempdir, topic_id,
};

fn small_segments() -> LogConfig {
    LogConfig { segment_bytes: 2_000, index_interval_bytes: 300, ..config() }
}

/// Writes a log with several segments and returns its bytes.
fn populate_log(disk: &FaultyDisk, path: &Path) -> Vec<u8> {
    let (dir, log) = open_first_partition(disk, path, small_segments());
    for i in 0..20 {
        append(&log, plain_batch(2, i, &[b'v'; 200])).unwrap();
    }
    log.flush().unwrap();
    dir.checkpoint(std::iter::once(&log)).unwrap();
    read_all(&log, 0)
}

fn stop_cleanly(dir: LogDir, log: PartitionLog) {
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
}

fn flip_bit(path: &Path, position: u64) {
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[byte[0] ^ 4], position).unwrap();
}

fn try_open_log(disk: &FaultyDisk, path: &Path) -> Result<PartitionLog, StorageError> {
    open_dir(disk, path).open_log(&partition(0), topic_id(1), small_segments())
}

#[test]
fn corruption_in_a_closed_segment_is_reported_and_never_truncated() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    // Without a recovery point every segment is checked.
    fs::remove_file(path.path().join("recovery-point-offset-checkpoint")).unwrap();
    let logs = files(path.path(), ".log");
    assert!(logs.len() > 3);
    flip_bit(&logs[1], 300);
    let before: Vec<Vec<u8>> = logs.iter().map(|path| fs::read(path).unwrap()).collect();
    for _ in 0..2 {
        let opened = try_open_log(&disk, path.path());
        assert!(matches!(&opened, Err(StorageError::Corrupt { path, .. }) if *path == logs[1]), "{opened:?}");
        let after: Vec<Vec<u8>> = logs.iter().map(|path| fs::read(path).unwrap()).collect();
        assert!(before == after, "a damaged log was changed");
    }
}

#[test]
fn flushed_records_of_the_active_segment_are_never_truncated() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    let last = files(path.path(), ".log").pop().unwrap();
    let before = fs::read(&last).unwrap();
    flip_bit(&last, before.len() as u64 - 20);
    assert!(matches!(try_open_log(&disk, path.path()), Err(StorageError::Corrupt { .. })));
    flip_bit(&last, before.len() as u64 - 20);
    assert_eq!(fs::read(&last).unwrap(), before);

    // The log is also reported as corrupt when the file system lost the flushed records entirely.
    let file = OpenOptions::new().write(true).open(&last).unwrap();
    file.set_len(0).unwrap();
    assert!(matches!(try_open_log(&disk, path.path()), Err(StorageError::Corrupt { .. })));
}

#[test]
fn corrupt_log_fails_to_open_until_it_is_repaired() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let expected = populate_log(&disk, path.path());
    let last = files(path.path(), ".log").pop().unwrap();
    let length = fs::metadata(&last).unwrap().len();
    flip_bit(&last, length - 20);
    for _ in 0..2 {
        // The damaged log fails to open, but the broker keeps using its other log, writes checkpoints and shuts down
        // cleanly. The next start must still detect the damage.
        let dir = open_dir(&disk, path.path());
        assert!(!dir.was_clean(), "a damaged log was marked as cleanly shut down");
        dir.open_log(&partition(0), topic_id(1), small_segments()).unwrap_err();
        let other = dir.open_log(&partition(1), topic_id(1), small_segments()).unwrap();
        append(&other, plain_batch(1, 0, b"other")).unwrap();
        dir.checkpoint(std::iter::once(&other)).unwrap();
        other.close().unwrap();
        dir.close_clean(std::iter::once(&other)).unwrap();
    }
    flip_bit(&last, length - 20);
    let log = try_open_log(&disk, path.path()).unwrap();
    assert!(read_all(&log, 0) == expected);
}

#[test]
fn only_data_after_the_recovery_point_is_truncated() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let mut expected = populate_log(&disk, path.path());
    let (_dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    append(&log, plain_batch(1, 0, b"kept")).unwrap();
    expected.extend(read_all(&log, 40));
    append(&log, plain_batch(1, 0, b"torn")).unwrap();
    drop((_dir, log));
    let last = files(path.path(), ".log").pop().unwrap();
    let file = OpenOptions::new().write(true).open(&last).unwrap();
    file.set_len(file.metadata().unwrap().len() - 3).unwrap();
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!((log.log_end_offset(), log.flushed_offset()), (41, 41));
    assert!(read_all(&log, 0) == expected);
    append(&log, plain_batch(1, 0, b"again")).unwrap();
    assert_eq!(log.log_end_offset(), 42);
}

#[test]
fn impossible_base_offset_is_truncated_without_a_panic() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, b"first")).unwrap();
    let size = log.size_bytes();
    append(&log, plain_batch(1, 0, b"second")).unwrap();
    drop((dir, log));
    // Corrupt the second batch's base offset, which the checksum does not cover.
    flip_bit(&files(path.path(), ".log")[0], size);
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!(log.log_end_offset(), 1);
}

#[test]
fn tail_cache_and_segment_reads_return_the_same_bytes() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let without_cache = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
    let (dir, log) = open_first_partition(&disk, path.path(), small_segments());
    for i in 0..30 {
        append(&log, plain_batch(3, i * 7, &vec![b'x'; 50 * i as usize % 400])).unwrap();
        assert!(log.is_in_memory(0));
    }
    let around = log.read(47, 1, i64::MAX, true).unwrap().records.chunks().concat();
    assert_eq!(Batch::parse(&around).unwrap().base_offset(), 45);
    let cached = read_all(&log, 0);
    drop((dir, log));
    for limits in [without_cache, SharedLimits { mapped_bytes: 0, ..without_cache }] {
        let dir = LogDir::open(Arc::new(disk.clone()), path.path(), limits).unwrap();
        let log = dir.open_log(&partition(0), topic_id(1), small_segments()).unwrap();
        assert!(!log.is_in_memory(0));
        assert!(read_all(&log, 0) == cached);
        for offset in 45..48 {
            let around = log.read(offset, 1, i64::MAX, true).unwrap().records.chunks().concat();
            assert_eq!(Batch::parse(&around).unwrap().base_offset(), 45);
        }
    }
}

#[test]
fn mapped_reads_outlive_the_segment_and_the_log() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk), path.path(), limits).unwrap();
    let big = LogConfig { segment_bytes: 300_000, ..config() };
    let log = dir.open_log(&partition(0), topic_id(1), big).unwrap();
    for _ in 0..4 {
        append(&log, plain_batch(1, 0, &[b'w'; 100_000])).unwrap();
    }
    let held = log.read(0, 1 << 20, i64::MAX, true).unwrap();
    let copy = held.records.chunks().concat();
    log.advance_log_start_offset(4, 0).unwrap();
    dir.delete_log(&log).unwrap();
    dir.remove_deleted().unwrap();
    drop((log, dir));
    assert!(copy.len() > 200_000 && held.records.chunks().concat() == copy);
}

#[test]
fn duplicates_are_detected_after_clean_and_unclean_shutdown() {
    // Small segments roll often, and each roll writes a producer state snapshot. With one large segment, no snapshot
    // exists before the stop.
    for (clean, segment_bytes) in [(true, 300), (false, 300), (true, 1 << 20), (false, 1 << 20)] {
        let config = LogConfig { segment_bytes, ..config() };
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (mut dir, mut log) = open_first_partition(&disk, path.path(), config.clone());
        for i in 0..8 {
            append(&log, idempotent_batch(7, 0, i * 2, 2)).unwrap();
        }
        for _ in 0..3 {
            if clean {
                stop_cleanly(dir, log)
            } else {
                drop((dir, log))
            }
            (dir, log) = open_first_partition(&disk, path.path(), config.clone());
            assert!(segment_bytes > 300 || log.segment_base_offsets().len() > 2);
            for i in 3..8 {
                let retry = append(&log, idempotent_batch(7, 0, i * 2, 2)).unwrap();
                assert!(retry.duplicate, "batch {i} was not deduplicated; clean: {clean}");
                assert_eq!(retry.base_offset, i64::from(i) * 2);
            }
            let too_old = append(&log, idempotent_batch(7, 0, 4, 2));
            assert!(matches!(too_old, Err(AppendError::OutOfOrderSequence { .. })));
        }
    }
}

#[test]
fn producer_state_is_rebuilt_from_the_log_when_snapshots_are_corrupt() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 300, ..config() });
    // Producer 9 writes only the first batch, so its state is lost unless the rebuild starts at the beginning of the
    // log.
    append(&log, idempotent_batch(9, 0, 0, 1)).unwrap();
    for i in 0..8 {
        append(&log, idempotent_batch(7, 0, i * 2, 2)).unwrap();
    }
    stop_cleanly(dir, log);
    let snapshots = files(path.path(), ".snapshot");
    assert_eq!(snapshots.len(), 2);
    for (damaged, snapshot) in snapshots.iter().rev().enumerate() {
        flip_bit(snapshot, 20);
        let (dir, log) = open_first_partition(&disk, path.path(), config());
        assert!(append(&log, idempotent_batch(7, 0, 6, 2)).unwrap().duplicate, "with {damaged} more damaged");
        assert!(append(&log, idempotent_batch(9, 0, 0, 1)).unwrap().duplicate, "with {damaged} more damaged");
        drop((dir, log));
    }
}

#[test]
fn producer_snapshot_beyond_the_log_end_is_removed() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, idempotent_batch(7, 0, 0, 2)).unwrap();
    stop_cleanly(dir, log);
    let snapshot = files(path.path(), ".snapshot").pop().unwrap();
    let beyond = snapshot.with_file_name("00000000000000000009.snapshot");
    fs::copy(&snapshot, &beyond).unwrap();
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    assert!(!beyond.exists());
    append(&log, idempotent_batch(7, 0, 2, 2)).unwrap();
    drop((dir, log));
    fs::copy(&snapshot, &beyond).unwrap();
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert!(append(&log, idempotent_batch(7, 0, 2, 2)).unwrap().duplicate);
}

#[test]
fn recreated_topic_inherits_no_state() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    for _ in 0..20 {
        append(&log, plain_batch(5, 0, b"old")).unwrap();
    }
    log.advance_log_start_offset(90, 0).unwrap();
    log.flush().unwrap();
    dir.checkpoint(std::iter::once(&log)).unwrap();
    dir.delete_log(&log).unwrap();
    let recreated = dir.open_log(&partition(0), topic_id(2), config()).unwrap();
    assert_eq!((recreated.log_start_offset(), recreated.log_end_offset()), (0, 0));
    append(&recreated, plain_batch(3, 0, b"new")).unwrap();

    // A stale handle to the old log must not touch the new log's files.
    assert!(matches!(log.read(95, 100, i64::MAX, true), Err(ReadError::Closed)));
    assert!(matches!(log.advance_log_start_offset(100, 0), Err(StorageError::Closed)));
    assert!(matches!(log.apply_retention(i64::MAX), Err(StorageError::Closed)));
    assert!(matches!(log.flush(), Err(StorageError::Closed)));
    assert!(matches!(append(&log, plain_batch(1, 0, b"x")), Err(AppendError::Closed)));

    // After a crash before the next checkpoint, the old log's offsets must not be applied to the new log.
    drop((log, recreated, dir));
    let dir = open_dir(&disk, path.path());
    let found = dir.partitions().unwrap();
    assert_eq!((found.len(), found[0].topic_id), (1, Some(topic_id(2))));
    let log = dir.open_log(&partition(0), topic_id(2), config()).unwrap();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, 3));
    let bytes = read_all(&log, 0);
    assert_eq!(batches(&bytes).count(), 1);
}

#[test]
fn directory_with_another_topic_id_is_moved_aside() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    let dir = open_dir(&disk, path.path());
    let log = dir.open_log(&partition(0), topic_id(9), config()).unwrap();
    assert_eq!(log.log_end_offset(), 0);
    append(&log, plain_batch(1, 0, b"new")).unwrap();
    assert_eq!(files(path.path(), ".log").len(), 1);
}

#[test]
fn stray_that_an_operator_renames_back_survives_a_new_topic_of_that_name() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    let (dir, segments) = (open_dir(&disk, path.path()), files(path.path(), ".log"));
    fs::rename(dir.set_aside(&partition(0)).unwrap().unwrap(), path.path().join("orders-0")).unwrap();
    dir.open_log(&partition(0), topic_id(2), config()).unwrap();
    dir.remove_all_deleted().unwrap();
    let mut paths = fs::read_dir(path.path()).unwrap().map(|entry| entry.unwrap().path());
    let stray = paths.find(|path| path.to_string_lossy().ends_with("-stray")).unwrap();
    assert!(!segments.is_empty() && segments.iter().all(|segment| stray.join(segment.file_name().unwrap()).exists()));
}

#[test]
fn replica_is_in_doubt_if_a_stray_of_its_name_cannot_be_identified() {
    for has_inventory in [true, false] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        populate_log(&disk, path.path());
        fs::write(path.path().join("orders-0/partition.metadata"), b"").unwrap();
        if !has_inventory {
            fs::write(path.path().join("ottla-partition-inventory"), b"").unwrap();
        }
        let dir = open_dir(&disk, path.path());
        assert!(dir.set_aside(&partition(0)).unwrap().is_some());
        assert_eq!(dir.was_truncated(&partition(0)), !has_inventory);
    }
}

#[test]
fn records_with_an_unknown_topic_id_are_kept_as_a_stray() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    fs::write(path.path().join("orders-0/partition.metadata"), b"").unwrap();
    fs::remove_file(path.path().join("ottla-partition-inventory")).unwrap();
    let dir = open_dir(&disk, path.path());
    dir.open_log(&partition(0), topic_id(1), config()).unwrap();
    dir.remove_deleted().unwrap();
    let names: Vec<String> =
        fs::read_dir(path.path()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    assert!(names.iter().any(|name| name.ends_with("-stray")), "{names:?}");
    drop(dir);
    open_dir(&disk, path.path());
    let stray = names.iter().find(|name| name.ends_with("-stray")).unwrap();
    assert!(fs::read_dir(path.path().join(stray)).unwrap().count() > 1, "startup removed records");
}

/// A power failure before a log's first flush can leave a directory with empty files. Such a directory must be deleted
/// rather than kept as a stray directory.
#[test]
fn a_directory_without_records_is_not_kept() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let create_empty_dir = |name: &str| {
        let dir = path.path().join(name);
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("partition.metadata"), b"").unwrap();
        fs::write(dir.join("00000000000000000000.log"), b"").unwrap();
    };
    let names = || -> Vec<String> {
        let entries = fs::read_dir(path.path()).unwrap().map(|entry| entry.unwrap());
        let dirs = entries.filter(|entry| entry.file_type().unwrap().is_dir());
        dirs.map(|dir| dir.file_name().into_string().unwrap()).collect()
    };
    // Create a partition directory, a stray directory from an earlier release, and a directory that does not belong to
    // the broker.
    create_empty_dir("orders-0");
    create_empty_dir("orders-1.0123456789abcdef0123456789abcdef-stray");
    create_empty_dir("holiday.photos-stray");
    let dir = open_dir(&disk, path.path());
    assert_eq!(dir.set_aside(&partition(0)).unwrap(), None);
    dir.remove_deleted().unwrap();
    assert_eq!(names(), ["holiday.photos-stray"]);

    // A directory with only a `.swap` file must be kept: that file is compaction's output, and holds the records of the
    // segments that it was about to replace.
    create_empty_dir("orders-0");
    fs::write(path.path().join("orders-0/00000000000000000000.log.swap"), b"records").unwrap();
    assert!(dir.set_aside(&partition(0)).unwrap().is_some());

    populate_log(&disk, &path.path().join("other"));
    fs::rename(path.path().join("other/orders-0"), path.path().join("orders-0")).unwrap();
    let kept = dir.set_aside(&partition(0)).unwrap().expect("the directory has records");
    dir.remove_deleted().unwrap();
    assert!(fs::read_dir(&kept).unwrap().count() > 1, "{}", kept.display());
}

#[test]
fn wrong_index_entry_hides_no_records() {
    for variant in [8, 12] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let config = LogConfig { index_interval_bytes: 0, segment_bytes: 10_000, ..config() };
        let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
        for i in 0..60 {
            append(&log, idempotent_batch(1, 0, i * 2, 2)).unwrap();
        }
        let expected = read_all(&log, 0);
        stop_cleanly(dir, log);
        // Corrupt an entry, so that an early offset points late into the file or into the middle of a batch.
        let index = &files(path.path(), ".index")[0];
        let mut content = fs::read(index).unwrap();
        let last = content.len() - 8;
        if variant == 8 {
            content.copy_within(last + 4.., 12)
        } else {
            content[15] ^= 3
        }
        fs::write(index, content).unwrap();
        let (_dir, log) = open_first_partition(&disk, path.path(), config);
        for offset in 0..120 {
            let read = log.read(offset, 1, i64::MAX, true).unwrap().records.chunks().concat();
            assert_eq!(Batch::parse(&read).unwrap().base_offset(), offset / 2 * 2);
        }
        assert!(read_all(&log, 0) == expected);
    }
}

#[test]
fn corrupt_swap_file_replaces_no_segment() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    let swap = path.path().join("orders-0/00000000000000000000.log.swap");
    fs::write(&swap, b"compacted").unwrap();
    assert!(matches!(try_open_log(&disk, path.path()), Err(StorageError::Corrupt { .. })));
    assert!(swap.exists());
}

#[test]
fn log_directory_is_locked_by_one_process() {
    let path = tempdir();
    let open = || LogDir::open(Arc::new(OsDisk), path.path(), SharedLimits::default());
    let first = open().unwrap();
    // The lock must also exclude Kafka, whose Java code uses POSIX locks. These conflict only across processes, so look
    // for the lock in `/proc/locks` instead of trying to take it.
    let inode = format!(":{} ", fs::metadata(path.path().join(".lock")).unwrap().ino());
    // The check is retried below, because a read of `/proc/locks` can skip a line while other processes take locks.
    let is_listed = |kind: &str| {
        let locks = fs::read_to_string("/proc/locks").unwrap();
        locks.lines().any(|line| line.contains(&inode) && line.contains(kind) && line.contains("WRITE"))
    };
    for kind in ["FLOCK", "POSIX"] {
        assert!((0..1000).any(|_| is_listed(kind)), "no {kind} lock");
    }
    assert!(matches!(open(), Err(StorageError::Locked { .. })));
    drop(first);
    open().unwrap();
}

#[test]
fn deleted_records_stay_deleted_when_the_tail_is_lost() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(3, 0, b"a")).unwrap();
    let size = log.size_bytes();
    append(&log, plain_batch(5, 0, b"b")).unwrap();
    log.advance_log_start_offset(6, 0).unwrap();
    dir.checkpoint(std::iter::once(&log)).unwrap();
    drop((dir, log));
    let file = OpenOptions::new().write(true).open(&files(path.path(), ".log")[0]).unwrap();
    file.set_len(size).unwrap();
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (6, 6));
    assert_eq!(append(&log, plain_batch(1, 0, b"c")).unwrap().base_offset, 6);
}

#[test]
fn deleting_all_records_keeps_the_empty_active_segment() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    // Simulate a crash between a roll and the new segment's first batch.
    fs::write(path.path().join("orders-0/00000000000000000040.log"), b"").unwrap();
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!(log.advance_log_start_offset(40, 0).unwrap(), 40);
    assert_eq!(files(path.path(), ".log").len(), 1);
    append(&log, plain_batch(1, 0, b"kept")).unwrap();
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (40, 41));
}

#[test]
fn segment_age_uses_record_timestamps() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let week = 7 * 24 * 3_600_000;
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let now_ms = 1_700_000_000_000;
    let append_at = |timestamp| {
        log.append_as_leader(plain_batch(1, timestamp, b"v"), 0, AppendOrigin::Client, now_ms).unwrap();
        log.segment_base_offsets().len()
    };
    // These records are twenty years old but within one week of each other. They share a segment, because a roll
    // depends on the span of the segment's timestamps and not on the clock.
    for day in 0..7 {
        assert_eq!(append_at(1_000_000_000_000 + day * 24 * 3_600_000), 1);
    }
    assert_eq!(append_at(1_000_000_000_000 + week + 1), 2);
    // An earlier timestamp does not cause a roll.
    assert_eq!(append_at(5), 2);
}

#[test]
fn segments_without_timestamps_age_by_the_clock() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let config = LogConfig { segment_ms: 1_000, retention_ms: Some(5_000), ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    let append_at = |now_ms| log.append_as_leader(plain_batch(1, -1, b"v"), 0, AppendOrigin::Client, now_ms).unwrap();
    append_at(10_000);
    append_at(10_900);
    append_at(11_500);
    assert_eq!(log.segment_base_offsets(), [(2, 11_500), (0, 10_900)]);
    assert_eq!(log.apply_retention(15_900).unwrap(), 0);
    assert_eq!(log.apply_retention(15_901).unwrap(), 1);
    assert_eq!(log.apply_retention(16_501).unwrap(), 1);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (3, 3));
    // An empty segment is never deleted, regardless of its age.
    assert_eq!(log.apply_retention(i64::MAX).unwrap(), 0);
}

#[test]
fn log_append_time_is_set_by_the_broker_and_survives_a_restart() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let config = LogConfig { timestamp_type: TimestampType::LogAppendTime, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
    let appended = append(&log, plain_batch(3, 77, b"v")).unwrap();
    assert_eq!(appended.log_append_time_ms, Some(1_000));
    stop_cleanly(dir, log);
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    assert_eq!(log.offset_for_timestamp(1_000).unwrap(), Some((0, 1_000)));
    assert_eq!(log.offset_for_timestamp(1_001).unwrap(), None);
}

#[test]
fn the_longest_topic_name_can_be_deleted() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    let name = TopicPartition { topic: "n".repeat(249).into(), index: 0 };
    let log = dir.open_log(&name, topic_id(1), config()).unwrap();
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    dir.delete_log(&log).unwrap();
    dir.remove_deleted().unwrap();
    assert!(dir.partitions().unwrap().is_empty());
    assert_ne!(topic_id(1), Uuid::default());
}

#[test]
fn relative_offset_overflow_rolls_the_segment() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), LogConfig { index_interval_bytes: 0, ..config() });
    // Relative offsets in an index have 31 bits, and a single batch may span that whole range.
    let max_relative_offset = i64::from(i32::MAX);
    let append_max_span_batch = || {
        let mut builder = BatchBuilder::new(0).last_offset(max_relative_offset);
        builder.append(5, Some(b"key"), Some(b"value"), &[]);
        log.append_as_leader(builder.build().freeze(), 0, AppendOrigin::Coordinator, 5).unwrap().last_offset
    };
    assert_eq!(append_max_span_batch(), max_relative_offset);
    assert_eq!(append_max_span_batch(), 2 * max_relative_offset + 1);
    append(&log, plain_batch(1, 6, b"near")).unwrap();
    let bases = [(2 * max_relative_offset + 2, 1_000), (max_relative_offset + 1, 5), (0, 5)];
    assert_eq!(log.segment_base_offsets(), bases);
    log.flush().unwrap();
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!(log.log_end_offset(), 2 * max_relative_offset + 3);
    for offset in
        [0, max_relative_offset, max_relative_offset + 1, 2 * max_relative_offset + 1, 2 * max_relative_offset + 2]
    {
        let read = log.read(offset, 1, i64::MAX, true).unwrap().records.chunks().concat();
        let batch = Batch::parse(&read).unwrap();
        assert!((batch.base_offset()..=batch.last_offset()).contains(&offset), "{offset}");
    }
    assert_eq!(log.offset_for_timestamp(6).unwrap(), Some((2 * max_relative_offset + 2, 6)));
}

#[test]
fn retention_deletes_nothing_when_the_clock_goes_back() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let config = LogConfig { segment_ms: 1_000_000, retention_ms: Some(1_000_000), segment_bytes: 300, ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    let hour = 3_600_000;
    let append_at =
        |now_ms| log.append_as_leader(plain_batch(1, now_ms, &[0; 150]), 0, AppendOrigin::Client, now_ms).unwrap();
    for now_ms in [10 * hour, 9 * hour, 10 * hour + 1] {
        append_at(now_ms);
    }
    let segments = log.segment_base_offsets().len();
    // The clock goes back by an hour, so nothing has expired.
    assert_eq!(log.apply_retention(9 * hour).unwrap(), 0);
    assert_eq!((log.log_start_offset(), log.segment_base_offsets().len()), (0, segments));
    // An unexpired oldest segment protects all later segments, regardless of their timestamps.
    assert_eq!(log.apply_retention(10 * hour + 1).unwrap(), 0);
    assert_eq!(log.apply_retention(i64::MIN).unwrap(), 0);
    assert_eq!(log.log_start_offset(), 0);
}
