//! Files that are damaged while their log is open change no result, and are rebuilt or reported.

use std::fs::{self, OpenOptions};
use std::path::Path;
use std::sync::Arc;

use protocol::records::{BatchBuilder, batches};
use storage::{
    AbortedTransaction, AppendOrigin, LogConfig, LogDir, OsDisk, PartitionLog, ReadError, SharedLimits,
    TransactionCheck, TxnMarker,
};
use test_support::log_fixture::{config, files, partition, tempdir, topic_id};

use crate::scrub::{flip_bit, scrub};

const ROUNDS: i64 = 40;

fn open(path: &Path, segment_bytes: u64) -> (LogDir, PartitionLog) {
    let limits = SharedLimits { tail_cache_bytes: 0, restart_interval_bytes: 1, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(OsDisk), path, limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), LogConfig { segment_bytes, ..config() }).unwrap();
    (dir, log)
}

/// Writes overlapping transactions, two thirds of which abort.
fn write_transactions(log: &PartitionLog, rounds: std::ops::Range<i64>) {
    for round in rounds {
        let mut batch = BatchBuilder::new(0).producer(round + 2, 0, 0).transactional();
        batch.append(1_000 + round, None, Some(&[7; 5_000]), &[]);
        log.append(batch.build().freeze(), 0, AppendOrigin::Client, TransactionCheck::Off, 1_000.into()).unwrap();
        let (producer_id, committed) = (round + 1, round % 3 == 0);
        let marker =
            TxnMarker { producer_id, producer_epoch: 0, coordinator_epoch: 0, committed, transaction_version: 0 };
        log.append_marker(marker, 0, 1_000).unwrap();
    }
}

/// The first batch from each offset on, and the first offset from each time on.
fn lookups(log: &PartitionLog) -> (Vec<i64>, Vec<Option<(i64, i64)>>) {
    let first_batch = |offset| {
        let bytes = log.read_zero_copy(offset, 40_000, i64::MAX, true).unwrap().records.into_bytes();
        batches(&bytes).next().unwrap().unwrap().base_offset()
    };
    let by_time = (1_000..1_000 + ROUNDS).map(|timestamp| log.offset_for_timestamp(timestamp).unwrap());
    ((0..log.log_end_offset()).rev().map(first_batch).collect(), by_time.collect())
}

fn aborted(log: &PartitionLog) -> Result<Vec<AbortedTransaction>, ReadError> {
    log.aborted_transactions(log.log_start_offset(), log.log_end_offset())
}

fn set_len(path: &Path, length: u64) {
    OpenOptions::new().write(true).open(path).unwrap().set_len(length).unwrap();
}

/// Gives each entry the last four bytes of the next one.
fn shift(path: &Path, entry_bytes: usize) {
    let mut bytes = fs::read(path).unwrap();
    for end in (entry_bytes..bytes.len()).step_by(entry_bytes) {
        bytes.copy_within(end + entry_bytes - 4..end + entry_bytes, end - 4);
    }
    fs::write(path, bytes).unwrap();
}

#[test]
fn a_damaged_index_changes_no_result_and_is_rebuilt() {
    type Fault = fn(&Path, usize);
    let faults: [(&str, Fault); 5] = [
        ("deleted", |path, _| fs::remove_file(path).unwrap()),
        ("emptied", |path, _| set_len(path, 0)),
        ("halved", |path, _| set_len(path, fs::metadata(path).unwrap().len() / 2)),
        ("shifted", shift),
        ("flipped", |path, entry_bytes| flip_bit(path, entry_bytes as u64 - 1, 4)),
    ];
    for (suffix, entry_bytes) in [(".index", 8), (".timeindex", 12), (".txnindex", 34)] {
        for (segment, (name, fault)) in [0, 1, 2].into_iter().flat_map(|segment| faults.map(|fault| (segment, fault))) {
            let (path, case) = (tempdir(), format!("{suffix} of segment {segment} {name}"));
            let (dir, log) = open(path.path(), 75_000);
            write_transactions(&log, 0..ROUNDS);
            log.close().unwrap();
            dir.close_clean([&log].into_iter()).unwrap();
            drop((dir, log));
            let (_dir, log) = open(path.path(), 75_000);
            let (file, expected, expected_aborted) =
                (files(path.path(), suffix).remove(segment), lookups(&log), aborted(&log).unwrap());
            assert_eq!((log.segment_count(), log.has_suspects()), (3, false));
            let intact = fs::read(&file).unwrap();
            fault(&file, entry_bytes);

            assert_eq!(lookups(&log), expected, "{case}");
            assert_eq!(aborted(&log).ok(), (suffix != ".txnindex").then(|| expected_aborted.clone()), "{case}");
            assert!(log.has_suspects(), "{case}");
            log.check_suspects(&mut |damage| panic!("{case}: {damage:?}")).unwrap();
            assert_eq!((lookups(&log), aborted(&log).unwrap()), (expected, expected_aborted), "{case}");
            assert!(!log.has_suspects() && fs::read(&file).unwrap() == intact, "{case}");
            write_transactions(&log, ROUNDS..2 * ROUNDS);
            assert_eq!(
                (aborted(&log).unwrap().len(), scrub(&log), log.has_suspects()),
                (53, Vec::new(), false),
                "{case}"
            );
        }
    }
}

#[test]
fn the_scrubber_finds_an_index_that_nobody_reads() {
    for suffix in [".index", ".timeindex", ".txnindex"] {
        let path = tempdir();
        let (_dir, log) = open(path.path(), 75_000);
        write_transactions(&log, 0..ROUNDS);
        fs::remove_file(&files(path.path(), suffix)[0]).unwrap();
        assert_eq!((scrub(&log), log.has_suspects()), (Vec::new(), true), "{suffix}");
    }
}

#[test]
fn a_flipped_transaction_index_is_not_trusted_after_a_kill() {
    // In a closed segment the manifest, which each roll rewrites, must not adopt the damage. In the active segment, it
    // precedes the restart point.
    for segment_bytes in [75_000, 1 << 20] {
        let path = tempdir();
        let (dir, log) = open(path.path(), segment_bytes);
        let checkpoint = || {
            log.flush().unwrap();
            dir.checkpoint([&log].into_iter()).unwrap();
        };
        write_transactions(&log, 0..ROUNDS);
        (0..2).for_each(|_| checkpoint());
        let before = aborted(&log).unwrap();
        flip_bit(&files(path.path(), ".txnindex")[0], 9, 0);
        write_transactions(&log, ROUNDS..2 * ROUNDS);
        (0..2).for_each(|_| checkpoint());
        drop((dir, log));
        assert!(aborted(&open(path.path(), segment_bytes).1).unwrap().starts_with(&before), "{segment_bytes}");
    }
}

#[test]
fn a_segment_that_is_truncated_under_its_readers_is_reported_and_kills_nobody() {
    let path = tempdir();
    let (_dir, log) = open(path.path(), 150_000);
    write_transactions(&log, 0..ROUNDS);
    let held = [log.read(0, 1 << 20, i64::MAX, true), log.read_zero_copy(0, 1 << 20, i64::MAX, true)];
    set_len(&files(path.path(), ".log")[0], 60_000);
    for read in held.map(Result::unwrap) {
        let bytes = read.records.into_bytes();
        assert!(bytes.len() > 140_000 && bytes[60_000..].iter().all(|byte| *byte == 0));
    }
    assert!(log.read_zero_copy(0, 1 << 20, i64::MAX, true).is_err());
    let mut found = Vec::new();
    log.check_suspects(&mut |damage| found.push(damage.offsets.start)).unwrap();
    assert_eq!(found, [22]);
    assert_eq!(batches(&log.read(0, 1 << 20, i64::MAX, true).unwrap().records.into_bytes()).count(), 22);
}

#[test]
fn an_active_segment_that_is_deleted_or_replaced_is_written_again() {
    let faults: [fn(&Path); 2] = [
        |path| fs::remove_file(path).unwrap(),
        |path| {
            fs::copy(path, path.with_extension("copy")).unwrap();
            fs::rename(path.with_extension("copy"), path).unwrap();
        },
    ];
    // The small segment is closed by a roll, and the large one by the shutdown, unless the process is killed after a check.
    for (segment_bytes, is_killed) in [(150_000, false), (1 << 20, false), (1 << 20, true)] {
        for fault in faults {
            let path = tempdir();
            let (dir, log) = open(path.path(), segment_bytes);
            write_transactions(&log, 0..2);
            fault(&files(path.path(), ".log")[0]);
            write_transactions(&log, 2..ROUNDS);
            log.flush().unwrap();
            let expected = lookups(&log);
            if is_killed { log.restore_active_segment() } else { log.close() }.unwrap();
            drop((dir, log));
            let (_dir, log) = open(path.path(), segment_bytes);
            assert_eq!((log.log_end_offset(), lookups(&log)), (2 * ROUNDS, expected));
        }
    }
}
