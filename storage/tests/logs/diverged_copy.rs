//! Files from before a truncation or a reset, or from another topic, do not pass for those that replaced them.

use std::fs;
use std::path::{Path, PathBuf};

use storage::{AppendOrigin, LogDir, PartitionLog, StorageError};
use test_support::log_fixture::{FaultyDisk, config, open_dir, partition, plain_batch, tempdir, topic_id};

use crate::scrub::scrub;

/// The offset from which the copy has other records.
const DIVERGED: i64 = 2;
/// The ends of the names of the files that can be put back.
const KINDS: [&str; 6] = [".log", "index", ".snapshot", "epoch-checkpoint", "manifest", "point-offset-checkpoint"];

fn open(path: &Path) -> (LogDir, Result<PartitionLog, StorageError>) {
    let dir = open_dir(&FaultyDisk::default(), path);
    let log = dir.open_replica(&partition(0), topic_id(1), config(), true);
    (dir, log)
}

/// Truncates the log at `start`, appends `count` records as the leader of `epoch`, and shuts down.
fn write(path: &Path, start: i64, epoch: i32, count: i64) {
    let (dir, log) = open(path);
    let log = log.unwrap();
    log.become_follower();
    log.truncate_to(start).unwrap();
    log.become_leader(epoch).unwrap();
    (0..count).for_each(|_| {
        _ = log.append_as_leader(plain_batch(1, epoch.into(), b"v"), epoch, AppendOrigin::Client, 7).unwrap()
    });
    log.set_high_watermark(start + count);
    log.close().unwrap();
    dir.close_clean([&log].into_iter()).unwrap();
}

fn files_of(path: &Path, kinds: &[&str]) -> Vec<PathBuf> {
    let entries = [path.to_owned(), path.join(partition(0).to_string())].into_iter().flat_map(fs::read_dir).flatten();
    let is_wanted = |file: &PathBuf| kinds.iter().any(|kind| file.to_string_lossy().ends_with(kind));
    entries.map(|entry| entry.unwrap().path()).filter(is_wanted).collect()
}

/// Replaces the records of `old_epoch` by `count` records of `new_epoch`, and puts back the earlier files of some `kinds`.
fn put_back(kinds: &[&str], (old_epoch, new_epoch): (i32, i32), count: i64) -> tempfile::TempDir {
    let path = tempdir();
    write(path.path(), 0, 1, DIVERGED);
    write(path.path(), DIVERGED, old_epoch, 6);
    let copy: Vec<_> = files_of(path.path(), kinds).into_iter().map(|file| (fs::read(&file), file)).collect();
    write(path.path(), DIVERGED, new_epoch, count);
    files_of(path.path(), kinds).iter().for_each(|file| fs::remove_file(file).unwrap());
    copy.into_iter().for_each(|(bytes, file)| fs::write(file, bytes.unwrap()).unwrap());
    path
}

#[test]
fn copy_from_before_a_truncation_is_not_trusted() {
    let cases = [((1, 2), 4), ((1, 2), 6), ((2, 1), 4), ((2, 1), 6)];
    for (choice, (epochs, count)) in (0..1 << KINDS.len()).flat_map(|choice| cases.map(|case| (choice, case))) {
        let kinds: Vec<_> = (0..KINDS.len()).filter(|bit| choice >> bit & 1 == 1).map(|bit| KINDS[bit]).collect();
        let (path, case) = (put_back(&kinds, epochs, count), format!("{kinds:?}, epochs {epochs:?}, {count} records"));
        let (dir, log) = open(path.path());
        let Ok(log) = log else {
            // A repair replaces the log. The files that recorded the longer log contradict even the right segment.
            let is_contradicted = count < 6 && kinds.iter().any(|kind| !["index", "epoch-checkpoint"].contains(kind));
            let may_fail = kinds.contains(&".log") || is_contradicted;
            assert!(matches!(log, Err(StorageError::Corrupt { .. })) && may_fail, "{case}: {log:?}");
            continue;
        };
        let is_doubted = dir.was_truncated(&partition(0));
        if !kinds.contains(&".log") {
            assert_eq!((log.last_epoch(), log.log_end_offset()), (epochs.1, DIVERGED + count), "{case}");
            assert!(!is_doubted || kinds.contains(&".snapshot"), "{case}");
        } else if log.epoch_for_offset(DIVERGED) == Some(epochs.1) {
            // The epochs outrank the batches, which therefore count as damaged.
            assert_eq!(scrub(&log).first().map(|damage| damage.offsets.start), Some(DIVERGED), "{case}");
        } else {
            assert!(is_doubted && log.checkpointed_high_watermark() <= DIVERGED, "{case}");
        }
    }
}

fn change(path: &Path, action: impl FnOnce(&PartitionLog)) {
    let (dir, log) = open(path);
    let log = log.unwrap();
    action(&log);
    log.close().unwrap();
    dir.close_clean([&log].into_iter()).unwrap();
}

#[test]
fn closed_segment_from_before_a_truncation_is_never_read() {
    let all = [".log", "index", ".snapshot", "epoch-checkpoint", "manifest"];
    // After a deletion, the batch that started the epoch is not known to be among them.
    for (kinds, is_deleted) in
        [(&all[..1], false), (&all[..2], false), (&all, false), (&all[..1], true), (&all[..2], true)]
    {
        let path = tempdir();
        write(path.path(), 0, 1, DIVERGED + 3);
        let copy: Vec<_> = files_of(path.path(), kinds).into_iter().map(|file| (fs::read(&file), file)).collect();
        write(path.path(), DIVERGED, 2, 3);
        change(path.path(), |log| log.roll_if_not_empty(7).unwrap());
        write(path.path(), DIVERGED + 3, 2, 2);
        change(path.path(), |log| _ = log.advance_log_start_offset(if is_deleted { DIVERGED } else { 0 }, 7).unwrap());
        copy.into_iter().for_each(|(bytes, file)| fs::write(file, bytes.unwrap()).unwrap());
        // The first start must not destroy the evidence.
        for start in 0..2 {
            let ((dir, log), case) = (open(path.path()), format!("{kinds:?}, deleted: {is_deleted}, start {start}"));
            dir.record_boot_id().unwrap();
            let Ok(log) = log else {
                assert!(matches!(log, Err(StorageError::Corrupt { .. })), "{case}: {log:?}");
                continue;
            };
            assert!((DIVERGED..DIVERGED + 3).all(|offset| log.read(offset, 1, i64::MAX, true).is_err()), "{case}");
            scrub(&log);
            let damaged: Vec<_> = log.damage().into_iter().flat_map(|damage| damage.offsets).collect();
            assert_eq!(damaged, [DIVERGED, DIVERGED + 1, DIVERGED + 2], "{case}");
        }
    }
}

/// A log with a closed segment of two records that have `timestamp`, and an active one.
fn rolled_log(timestamp: i64) -> tempfile::TempDir {
    let path = tempdir();
    change(path.path(), |log| {
        log.become_leader(0).unwrap();
        let append = || log.append_as_leader(plain_batch(2, timestamp, b"v"), 0, AppendOrigin::Client, 7).unwrap();
        append();
        log.roll_if_not_empty(7).unwrap();
        append();
    });
    path
}

fn copy_files(from: &Path, to: &Path, kinds: &[&str]) {
    for file in files_of(from, kinds) {
        fs::write(to.join(file.strip_prefix(from).unwrap()), fs::read(&file).unwrap()).unwrap();
    }
}

#[test]
fn closed_segment_of_another_topic_is_not_opened() {
    for kinds in [&["000.log"][..], &["000.log", "000.index", "000.timeindex"]] {
        let (other, path) = (rolled_log(1), rolled_log(5));
        copy_files(other.path(), path.path(), kinds);
        for start in 0..2 {
            let log = open(path.path()).1;
            assert!(matches!(log, Err(StorageError::Corrupt { .. })), "{kinds:?}, start {start}: {log:?}");
        }
    }
}

#[test]
fn scrubber_finds_the_segments_of_another_topic() {
    let (other, path) = (rolled_log(1), rolled_log(5));
    let (_dir, log) = open(path.path());
    let log = log.unwrap();
    log.set_high_watermark(4);
    assert_eq!(scrub(&log).len(), 0);
    copy_files(other.path(), path.path(), &[".log"]);
    assert_eq!(scrub(&log).into_iter().map(|damage| damage.offsets).collect::<Vec<_>>(), [0..2, 2..4]);
}

#[test]
fn wrong_offset_in_a_time_index_is_not_taken_for_another_segment() {
    let path = tempdir();
    write(path.path(), 0, 1, 1);
    write(path.path(), 1, 2, 1);
    change(path.path(), |log| log.roll_if_not_empty(7).unwrap());
    let file = files_of(path.path(), &["000.timeindex"]).remove(0);
    let mut entries = fs::read(&file).unwrap();
    *entries.last_mut().unwrap() ^= 1;
    fs::write(&file, entries).unwrap();
    let (_dir, log) = open(path.path());
    assert_eq!(log.unwrap().offset_of_max_timestamp().unwrap(), Some((1, 2)));
}

#[test]
fn removing_the_epochs_of_an_emptied_log_casts_no_doubt() {
    let path = tempdir();
    write(path.path(), 0, 1, 3);
    change(path.path(), |log| _ = log.advance_log_start_offset(3, 7).unwrap());
    files_of(path.path(), &["epoch-checkpoint"]).iter().for_each(|file| fs::remove_file(file).unwrap());
    let (dir, log) = open(path.path());
    assert_eq!((log.unwrap().log_start_offset(), dir.was_truncated(&partition(0))), (3, false));
}

#[test]
fn log_start_offset_from_before_a_reset_deletes_nothing() {
    // The new log ends before and after that offset.
    for count in [3, 12] {
        let path = tempdir();
        write(path.path(), 0, 1, 10);
        let (dir, log) = open(path.path());
        let log = log.unwrap();
        log.advance_log_start_offset(8, 7).unwrap();
        dir.checkpoint_log_starts([&log].into_iter()).unwrap();
        let checkpoint = path.path().join("log-start-offset-checkpoint");
        let outdated = fs::read(&checkpoint).unwrap();
        log.become_follower();
        log.reset_to(0).unwrap();
        drop((dir, log));
        write(path.path(), 0, 2, count);
        fs::write(&checkpoint, &outdated).unwrap();
        let log = open(path.path()).1.unwrap();
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, count));
        assert_ne!(fs::read(&checkpoint).unwrap(), outdated);
    }
}

#[test]
fn copy_that_starts_later_than_the_log_that_it_replaces_is_not_opened() {
    let (path, scratch) = (tempdir(), tempdir());
    let (current, copy) = (path.path().join(partition(0).to_string()), scratch.path().join("copy"));
    let fill_from = |start: i64| {
        change(path.path(), |log| log.reset_to(start).unwrap());
        write(path.path(), start, 1, 8 - start);
    };
    fill_from(6);
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(&current).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    fill_from(2);
    fs::remove_dir_all(&current).unwrap();
    fs::rename(&copy, &current).unwrap();
    let (_dir, log) = open(path.path());
    assert!(matches!(&log, Err(StorageError::Corrupt { reason, .. }) if reason.contains("before offset 6")), "{log:?}");
}
