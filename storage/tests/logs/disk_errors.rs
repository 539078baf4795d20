//! Disk failures: written data stays readable, failed writes are never served, and nothing panics.

use std::io::ErrorKind;

use protocol::records::batches;
use storage::{AppendError, LogConfig, PartitionLog, ReadError, StorageError, file_io};
use test_support::log_fixture::{
    Fault, FaultyDisk, Operation, append, config, files, idempotent_batch, open_dir, open_first_partition, partition,
    plain_batch, read_all, tempdir, topic_id,
};

const OPERATIONS: [Operation; 9] = [
    Operation::Open,
    Operation::Write,
    Operation::ShortWrite,
    Operation::Sync,
    Operation::SyncDir,
    Operation::Rename,
    Operation::Remove,
    Operation::Truncate,
    Operation::Reserve,
];

fn small_segments() -> LogConfig {
    LogConfig { segment_bytes: 700, index_interval_bytes: 0, ..config() }
}

fn one_time_fault(operation: Operation, suffix: &'static str, error: ErrorKind) -> Fault {
    Fault { operation, suffix, after: 0, times: 1, error }
}

/// Reads the values of all records in a log.
fn values(log: &PartitionLog) -> Vec<Vec<u8>> {
    let bytes = read_all(log, log.log_start_offset());
    let mut values = Vec::new();
    for batch in batches(&bytes) {
        let set = batch.unwrap();
        let set = set.records(1 << 20).unwrap();
        values.extend(set.iter().map(|record| record.unwrap().value.unwrap().to_vec()));
    }
    values
}

/// Appends and flushes with `fault` injected, then reopens the log. The log must contain each acknowledged record
/// exactly once, in order. Returns the number of disk operations that failed.
fn run_with_fault(fault: Fault) -> u64 {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), small_segments());
    disk.inject(fault);
    let (mut acknowledged, mut rejected) = (Vec::new(), 0);
    for i in 0..14u8 {
        let value = vec![i; 100 + usize::from(i)];
        match append(&log, plain_batch(1, i64::from(i), &value)) {
            Ok(appended) => {
                assert_eq!(appended.base_offset, acknowledged.len() as i64);
                acknowledged.push(value);
            }
            Err(AppendError::Storage(_)) => rejected += 1,
            Err(other) => panic!("{other}"),
        }
        assert_eq!(log.log_end_offset(), acknowledged.len() as i64);
    }
    let flushed = log.flush();
    assert!(flushed.is_err() || flushed.unwrap() == log.log_end_offset());
    let failures = disk.failures();
    disk.clear_faults();
    // An append may be rejected only if a disk operation failed. In any case, the log must hold exactly the
    // acknowledged records.
    assert!(rejected == 0 || failures > 0, "{fault:?}");
    assert!(values(&log) == acknowledged, "{fault:?}");
    drop((dir, log));

    let (_dir, log) = open_first_partition(&disk, path.path(), small_segments());
    assert!(values(&log) == acknowledged, "after a restart: {fault:?}");
    assert_eq!(append(&log, plain_batch(1, 0, b"next")).unwrap().base_offset, acknowledged.len() as i64);
    failures
}

#[test]
fn no_single_disk_error_loses_an_acknowledged_record() {
    for operation in OPERATIONS {
        for error in [ErrorKind::StorageFull, ErrorKind::Other] {
            let mut injected = 0;
            for after in 0..40 {
                for times in [1, 5] {
                    injected += run_with_fault(Fault { operation, suffix: "", after, times, error });
                }
            }
            assert!(injected > 0, "no fault was injected: {operation:?}");
        }
    }
}

#[test]
fn failed_fsync_takes_the_log_offline() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, b"durable")).unwrap();
    assert_eq!(log.flush().unwrap(), 1);
    append(&log, plain_batch(1, 0, b"who knows")).unwrap();
    disk.inject(one_time_fault(Operation::Sync, ".log", ErrorKind::Other));
    assert!(matches!(log.flush(), Err(StorageError::Io { operation: "flush", .. })));
    disk.clear_faults();

    // After a failed fsync the kernel drops the unwritten bytes, and a second fsync would wrongly succeed. The log must
    // therefore stay offline.
    assert!(matches!(log.flush(), Err(StorageError::Offline { .. })));
    assert!(matches!(append(&log, plain_batch(1, 0, b"x")), Err(AppendError::Storage(StorageError::Offline { .. }))));
    assert!(matches!(log.apply_retention(0), Err(StorageError::Offline { .. })));
    assert_eq!(log.flushed_offset(), 1);
    assert!(log.read(0, 100, i64::MAX, true).is_ok());

    assert!(matches!(log.close(), Err(StorageError::Offline { .. })));
    assert!(matches!(dir.close_clean(std::iter::once(&log)), Err(StorageError::Offline { .. })));
    drop((dir, log));
    assert!(!open_dir(&disk, path.path()).was_clean(), "marked as cleanly shut down after a failed fsync");
}

#[test]
fn failed_fsync_during_a_roll_takes_the_log_offline() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), small_segments());
    append(&log, plain_batch(1, 0, &[1; 400])).unwrap();
    disk.inject(one_time_fault(Operation::Sync, ".log", ErrorKind::Other));
    append(&log, plain_batch(1, 0, &[2; 400])).unwrap_err();
    disk.clear_faults();
    assert!(matches!(log.flush(), Err(StorageError::Offline { .. })));
    assert_eq!((log.log_end_offset(), log.flushed_offset()), (1, 0));
}

/// Fails one fsync of a file or a directory, during a flush, a roll, a checkpoint or a log's first append. Each case
/// must take the whole log directory offline, because all of these files are on the same disk.
#[test]
fn first_failed_fsync_takes_the_log_directory_offline() {
    for (operation, suffix) in [
        (Operation::Sync, ".log"),
        (Operation::Sync, ".timeindex"),
        (Operation::Sync, ".snapshot.tmp"),
        (Operation::Sync, "leader-epoch-checkpoint.tmp"),
        (Operation::Sync, "recovery-point-offset-checkpoint.tmp"),
        (Operation::SyncDir, "orders-1"),
        (Operation::SyncDir, ""),
    ] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let dir = open_dir(&disk, path.path());
        let logs: Vec<PartitionLog> =
            (0..3).map(|index| dir.open_log(&partition(index), topic_id(1), small_segments()).unwrap()).collect();
        append(&logs[0], plain_batch(1, 0, b"durable")).unwrap();
        logs[0].flush().unwrap();
        assert!(dir.state().offline().is_none());
        disk.inject(one_time_fault(operation, suffix, ErrorKind::Other));
        for i in 0..3 {
            let _ = append(&logs[1], plain_batch(1, i, &[1; 400]));
        }
        let _ = (logs[1].flush(), dir.checkpoint(logs.iter()));
        let reason =
            dir.state().offline().unwrap_or_else(|| panic!("{operation:?} {suffix} left the directory online"));
        assert!(reason.path.to_string_lossy().ends_with(suffix), "{reason:?}");
        disk.clear_faults();

        let syncs = disk.syncs();
        for log in &logs {
            let rejected = append(log, plain_batch(1, 0, b"x"));
            assert!(matches!(rejected, Err(AppendError::Storage(StorageError::Offline { .. }))), "{rejected:?}");
            assert!(matches!(log.flush(), Err(StorageError::Offline { .. })));
        }
        assert!(matches!(dir.checkpoint(logs.iter()), Err(StorageError::Offline { .. })));
        assert_eq!(disk.syncs(), syncs, "fsync was retried");
        assert_eq!(values(&logs[0]), [b"durable"], "existing records stay readable");
        drop((logs, dir));
        let dir = open_dir(&disk, path.path());
        assert!(!dir.was_clean() && dir.state().offline().is_none());
        let log = dir.open_log(&partition(2), topic_id(1), small_segments()).unwrap();
        append(&log, plain_batch(1, 0, b"after")).unwrap();
        log.flush().unwrap();
    }
}

/// If the directory cannot be opened, no fsync is attempted and no data is lost, so the log must stay online.
#[test]
fn failure_to_open_a_directory_for_fsync_keeps_the_log_online() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    let missing = Fault { times: 2, ..one_time_fault(Operation::SyncDir, "orders-0", ErrorKind::NotFound) };
    disk.inject(missing);
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    for _ in 0..missing.times {
        log.flush().unwrap_err();
        assert!(dir.state().offline().is_none());
        assert_eq!(log.flushed_offset(), 0, "a file without a synced directory entry is not durable");
    }
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    assert_eq!(log.flush().unwrap(), 2);
}

#[test]
fn failed_roll_leaves_no_segment_that_overlaps_later_appends() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), small_segments());
    append(&log, plain_batch(1, 0, &[1; 300])).unwrap();
    log.flush().unwrap();
    // Fail the second fsync of the directory, which is for the new segment. The first is for the producer snapshot.
    disk.inject(Fault { after: 1, ..one_time_fault(Operation::SyncDir, "orders-0", ErrorKind::NotFound) });
    append(&log, plain_batch(1, 0, &[2; 400])).unwrap_err();
    append(&log, plain_batch(1, 0, b"fits")).unwrap();
    assert_eq!(log.flush().unwrap(), 2);
    assert!(!path.path().join("orders-0/00000000000000000001.log").exists());

    drop((dir, log));
    assert_eq!(open_first_partition(&disk, path.path(), small_segments()).1.log_end_offset(), 2);
}

/// `create_dir` fsyncs parent directories even if they exist, because the process that created them may have been
/// killed before its fsync. This test injects errors into that fsync.
#[test]
fn parent_fsync_reports_disk_errors_but_ignores_permission_errors() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = path.path().join("mount/data");
    file_io::create_dir(&disk, &dir).unwrap();
    for error in [ErrorKind::Other, ErrorKind::StorageFull] {
        disk.inject(one_time_fault(Operation::SyncDir, "mount", error));
        assert_eq!(file_io::create_dir(&disk, &dir).unwrap_err().kind(), error);
        file_io::create_dir(&disk, &dir).unwrap();
    }
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    for (index, error) in [InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported].into_iter().enumerate() {
        disk.inject(one_time_fault(Operation::SyncDir, "mount", error));
        file_io::create_dir(&disk, &dir).unwrap();
        disk.inject(one_time_fault(Operation::SyncDir, "data", error));
        let new = dir.join(index.to_string());
        assert_eq!(file_io::create_dir(&disk, &new).unwrap_err().kind(), error, "the directory entry is not durable");
    }
}

#[test]
fn short_write_is_truncated() {
    for truncate_fails in [false, true] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (dir, log) = open_first_partition(&disk, path.path(), config());
        append(&log, plain_batch(1, 0, b"before")).unwrap();
        disk.inject(one_time_fault(Operation::ShortWrite, ".log", ErrorKind::StorageFull));
        if truncate_fails {
            disk.inject(one_time_fault(Operation::Truncate, ".log", ErrorKind::Other));
        }
        let rejected = append(&log, plain_batch(1, 0, &[7; 500]));
        assert!(matches!(rejected, Err(AppendError::Storage(StorageError::Io { .. }))), "{rejected:?}");
        let file = test_support::log_fixture::files(path.path(), ".log").remove(0);
        let is_torn = file.metadata().unwrap().len() > log.size_bytes();
        assert_eq!(is_torn, truncate_fails);
        append(&log, plain_batch(1, 0, b"after")).unwrap();
        assert_eq!(file.metadata().unwrap().len(), log.size_bytes(), "the torn write was not truncated");
        let seen = values(&log);
        drop((dir, log));
        let (_dir, log) = open_first_partition(&disk, path.path(), config());
        assert_eq!(values(&log), seen);
        assert_eq!(seen.last().unwrap(), b"after");
    }
}

#[test]
fn retry_after_a_failed_write_is_not_a_duplicate() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, idempotent_batch(1, 0, 0, 2)).unwrap();
    disk.inject(one_time_fault(Operation::Write, ".log", ErrorKind::StorageFull));
    append(&log, idempotent_batch(1, 0, 2, 2)).unwrap_err();
    let retried = append(&log, idempotent_batch(1, 0, 2, 2)).unwrap();
    assert_eq!((retried.base_offset, retried.duplicate), (2, false));
}

#[test]
fn index_write_failure_does_not_fail_appends_or_lookups() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let config = LogConfig { index_interval_bytes: 0, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    disk.inject(Fault {
        operation: Operation::Write,
        suffix: "index",
        after: 0,
        times: u64::MAX,
        error: ErrorKind::Other,
    });
    for i in 1..1_200 {
        append(&log, plain_batch(1, i, b"v")).unwrap();
    }
    assert!(disk.failures() > 0);
    assert_eq!(log.offset_for_timestamp(700).unwrap(), Some((700, 700)));
    // Appends and lookups ignore the failed index writes, but `close` must report them: the next start would trust the
    // incomplete index after a clean shutdown.
    log.close().unwrap_err();
    disk.clear_faults();
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    assert_eq!(log.offset_for_timestamp(700).unwrap(), Some((700, 700)));
}

#[test]
fn an_epoch_that_could_not_be_written_is_written_later() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    log.flush().unwrap();
    log.append_as_leader(plain_batch(1, 0, b"w"), 3, storage::AppendOrigin::Client, 0).unwrap();
    disk.inject(one_time_fault(Operation::Rename, "leader-epoch-checkpoint.tmp", ErrorKind::StorageFull));
    log.flush().unwrap_err();
    assert_eq!(log.flushed_offset(), 1);
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!((log.epoch_for_offset(0), log.epoch_for_offset(1)), (Some(0), Some(3)));
}

#[test]
fn deleting_frees_space_on_a_full_disk_and_leaves_a_log_that_opens() {
    let expiring = LogConfig { retention_ms: Some(1), delete: true, file_delete_delay_ms: 60_000, ..config() };
    // A log with one segment has no manifest.
    for (start, is_requested, segment_bytes) in [(4, true, 700), (9, true, 700), (4, false, 700), (9, false, 7_000)] {
        let expiring = LogConfig { segment_bytes, ..expiring.clone() };
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (dir, log) = open_first_partition(&disk, path.path(), expiring.clone());
        (0..9).for_each(|_| _ = append(&log, plain_batch(1, 0, &[b'x'; 250])).unwrap());
        log.flush().unwrap();
        for suffix in [".tmp", "index", ".log"] {
            disk.inject(Fault { times: u64::MAX, ..one_time_fault(Operation::Write, suffix, ErrorKind::StorageFull) });
        }
        // Another program takes the space as soon as it is free, so the epochs are never saved.
        match is_requested {
            true => log.advance_log_start_offset(start, 9).map(drop).unwrap_err(),
            false => log.apply_retention_below(&expiring, start, 9).map(drop).unwrap_err(),
        };
        let count = |suffix| files(path.path(), suffix).len();
        assert_eq!((count(".log"), count(".deleted")), (if start == 9 { 1 } else { 3 }, 0), "{start}, {is_requested}");
        drop((dir, log));
        disk.clear_faults();
        let log = open_dir(&disk, path.path()).open_replica(&partition(0), topic_id(1), config(), true).unwrap();
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (start, 9));
    }
}

#[test]
fn closed_segments_are_deleted_although_no_new_one_can_be_created() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 700, ..config() });
    (0..9).for_each(|_| _ = append(&log, plain_batch(1, 0, &[b'x'; 250])).unwrap());
    disk.inject(Fault { times: u64::MAX, ..one_time_fault(Operation::Open, "09.log", ErrorKind::StorageFull) });
    assert!(log.advance_log_start_offset(9, 9).unwrap_err().is_disk_full());
    assert_eq!((log.log_start_offset(), files(path.path(), ".log").len()), (8, 1));
    disk.clear_faults();
    assert_eq!(log.advance_log_start_offset(9, 9).unwrap(), 9);
}

#[test]
fn deletion_that_a_full_disk_interrupted_is_durable_with_its_checkpoint() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(5, 0, b"v")).unwrap();
    log.flush().unwrap();
    disk.inject(one_time_fault(Operation::Write, ".tmp", ErrorKind::StorageFull));
    log.advance_log_start_offset(3, 9).unwrap_err();
    dir.checkpoint_log_starts([&log].into_iter()).unwrap();
    drop((dir, log));
    assert_eq!(open_first_partition(&disk, path.path(), config()).1.log_start_offset(), 3);
}

#[test]
fn journal_does_not_look_for_an_active_segment_that_was_deleted_from_a_full_disk() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, b"flushed")).unwrap();
    log.flush().unwrap();
    log.journal().create(256 << 10).unwrap();
    append(&log, plain_batch(1, 0, b"journaled")).unwrap();
    assert_eq!(PartitionLog::commit_to_journal(&[&log]), [Some(2)]);
    disk.inject(one_time_fault(Operation::Write, "index", ErrorKind::StorageFull));
    assert_eq!((log.advance_log_start_offset(2, 9).unwrap(), disk.failures()), (2, 1));
    log.journal().remove().unwrap();
    append(&log, plain_batch(1, 0, b"later")).unwrap();
}

#[test]
fn reset_that_a_full_disk_interrupts_asks_for_the_log_to_be_opened_again() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    log.append_as_follower(plain_batch(1, 0, b"v"), 0, 0).unwrap();
    log.flush().unwrap();
    disk.inject(Fault { times: u64::MAX, ..one_time_fault(Operation::Write, ".tmp", ErrorKind::StorageFull) });
    log.reset_to(65).unwrap_err();
    assert!(log.check_files().unwrap_err().is_disk_full());

    disk.clear_faults();
    dir.release_log(&log);
    dir.trim_to_intact(&partition(0)).unwrap();
    let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
    log.reset_to(65).unwrap();
    log.check_files().unwrap();
}

#[test]
fn segment_whose_deletion_from_a_full_disk_was_interrupted_is_indexed_again() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), small_segments());
    (0..3).for_each(|_| _ = append(&log, plain_batch(1, 0, &[b'x'; 250])).unwrap());
    log.close().unwrap();
    dir.close_clean([&log].into_iter()).unwrap();
    drop((dir, log));
    let (dir, log) = open_first_partition(&disk, path.path(), small_segments());
    append(&log, plain_batch(1, 5_000, b"v")).unwrap();
    log.flush().unwrap();
    dir.checkpoint([&log].into_iter()).unwrap();
    for (operation, suffix) in [(Operation::Write, ".tmp"), (Operation::Write, "index"), (Operation::Rename, "")] {
        disk.inject(Fault { times: u64::MAX, ..one_time_fault(operation, suffix, ErrorKind::StorageFull) });
    }
    log.advance_log_start_offset(4, 9).unwrap_err();
    drop((dir, log));
    disk.clear_faults();
    let (_dir, log) = open_first_partition(&disk, path.path(), small_segments());
    assert_eq!(log.offset_of_max_timestamp().unwrap(), Some((3, 5_000)));
}

#[test]
fn incarnations_are_recorded_on_a_full_disk() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, ids) = (open_dir(&disk, path.path()), [1, 2, 3].map(topic_id));
    dir.record_incarnations(&[]).unwrap();
    assert_eq!(dir.incarnations().unwrap(), []);
    disk.inject(Fault { times: u64::MAX, ..one_time_fault(Operation::Write, ".tmp", ErrorKind::StorageFull) });
    for recorded in [&ids[..], &ids[2..]] {
        dir.record_incarnations(recorded).unwrap();
        assert_eq!(dir.incarnations().unwrap(), recorded);
    }
}

#[test]
fn logs_are_not_trusted_after_a_crash_while_their_recovery_points_cannot_be_saved() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    for is_freed in [true, false] {
        let (dir, log) = open_first_partition(&disk, path.path(), config());
        append(&log, plain_batch(1, 0, b"v")).unwrap();
        log.flush().unwrap();
        disk.inject(Fault { times: u64::MAX, ..one_time_fault(Operation::Write, ".tmp", ErrorKind::StorageFull) });
        dir.checkpoint([&log].into_iter()).unwrap_err();
        assert!(dir.needs_checkpoint() && !dir.was_truncated(&partition(0)));
        dir.forget_truncations().unwrap();
        disk.clear_faults();
        if is_freed {
            dir.checkpoint([&log].into_iter()).unwrap();
        }
        drop((dir, log));
        let (dir, _log) = open_first_partition(&disk, path.path(), config());
        assert_eq!((dir.was_truncated(&partition(0)), dir.needs_checkpoint()), (!is_freed, !is_freed));
    }
}

#[test]
fn recovered_data_is_flushed_before_the_log_opens() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    drop((dir, log));
    disk.inject(one_time_fault(Operation::Sync, ".log", ErrorKind::Other));
    let opened = open_dir(&disk, path.path()).open_log(&partition(0), topic_id(1), config());
    assert!(matches!(opened, Err(StorageError::Io { operation: "flush", .. })), "{opened:?}");
}

#[test]
fn reads_return_io_errors() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    disk.inject(one_time_fault(Operation::Open, ".log", ErrorKind::Other));
    let read = log.read(0, 100, i64::MAX, true);
    assert!(matches!(read, Err(ReadError::Storage(StorageError::Io { .. }))), "{read:?}");
    assert!(!log.read(0, 100, i64::MAX, true).unwrap().records.is_empty());
}

#[test]
fn partly_failed_deletion_leaves_a_valid_log() {
    for operation in [Operation::Rename, Operation::SyncDir, Operation::Sync, Operation::Open] {
        for after in 0..12 {
            let (disk, path) = (FaultyDisk::default(), tempdir());
            let (dir, log) = open_first_partition(&disk, path.path(), small_segments());
            for i in 0..9u8 {
                append(&log, plain_batch(1, 0, &[i; 250])).unwrap();
            }
            disk.inject(Fault { operation, suffix: "", after, times: 1, error: ErrorKind::Other });
            let _ = log.advance_log_start_offset(5, 0);
            disk.clear_faults();
            let expected = read_all(&log, 5);
            drop((dir, log));
            let (_dir, log) = open_first_partition(&disk, path.path(), small_segments());
            assert!(log.log_start_offset() <= 5 && log.log_end_offset() == 9);
            assert!(read_all(&log, 5) == expected);
        }
    }
}
