//! Lost and damaged files: every loss of records is detected, and damage to any other file is repaired.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};

use protocol::records::batches;
use storage::{AppendOrigin, LogConfig, LogDir, PartitionLog, StorageError};
use test_support::log_fixture::{
    FaultyDisk, append, config, files, open_dir, open_first_partition, partition, plain_batch, read_all, tempdir,
    topic_id,
};

const END: i64 = 40;

fn small_segments() -> LogConfig {
    LogConfig { segment_bytes: 2_000, index_interval_bytes: 300, ..config() }
}

/// Writes several segments in two leader epochs, stops cleanly, and returns the log's bytes.
fn populate_log(disk: &FaultyDisk, path: &Path) -> Vec<u8> {
    let (dir, log) = open_first_partition(disk, path, small_segments());
    for i in 0..END / 2 {
        let epoch = if i < 10 { 1 } else { 4 };
        log.append_as_leader(plain_batch(2, 5_000 + i, &[b'v'; 200]), epoch, AppendOrigin::Client, 1_000).unwrap();
    }
    log.advance_log_start_offset(2, 1_000).unwrap();
    log.set_high_watermark(30);
    let bytes = read_all(&log, 2);
    shut_down_cleanly(dir, log);
    bytes
}

fn shut_down_cleanly(dir: LogDir, log: PartitionLog) {
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
}

fn open(dir: &LogDir) -> Result<PartitionLog, StorageError> {
    dir.open_log(&partition(0), topic_id(1), small_segments())
}

fn flip_bit(path: &Path, position: usize, bit: u8) {
    let mut bytes = fs::read(path).unwrap();
    bytes[position] ^= 1 << bit;
    fs::write(path, bytes).unwrap();
}

fn truncate(path: &Path, length: u64) {
    OpenOptions::new().write(true).open(path).unwrap().set_len(length).unwrap();
}

fn first_batch_bytes(segment: &Path) -> u64 {
    batches(&fs::read(segment).unwrap()).next().unwrap().unwrap().size_bytes() as u64
}

#[test]
fn any_removed_or_truncated_segment_is_detected_without_checkpoints() {
    for (index, is_removed) in (0..5).flat_map(|index| [(index, true), (index, false)]) {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        populate_log(&disk, path.path());
        fs::remove_file(path.path().join("recovery-point-offset-checkpoint")).unwrap();
        let segments = files(path.path(), ".log");
        assert_eq!(segments.len(), 5);
        let segment = &segments[index];
        if is_removed {
            fs::remove_file(segment).unwrap()
        } else {
            truncate(segment, first_batch_bytes(segment))
        }
        for _restart in 0..2 {
            let opened = open(&open_dir(&disk, path.path()));
            assert!(matches!(&opened, Err(StorageError::Corrupt { path, .. }) if path == segment), "{opened:?}");
        }
        // After `trim_to_intact`, the log opens only if the damage was in its last segment.
        let dir = open_dir(&disk, path.path());
        dir.trim_to_intact(&partition(0)).unwrap();
        let end = open(&dir).ok().map(|log| log.log_end_offset());
        assert_eq!(end, (index == 4).then_some(if is_removed { 32 } else { 34 }), "segment {index}");
    }
}

#[test]
fn removed_directory_is_noticed_in_a_log_without_segments() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    log.check_files().unwrap();
    append(&log, plain_batch(3, 0, b"creates the directory")).unwrap();
    log.reset_to(10).unwrap();
    log.check_files().unwrap();
    fs::remove_dir_all(path.path().join("orders-0")).unwrap();
    assert!(matches!(log.check_files(), Err(StorageError::Corrupt { .. })));
}

#[test]
fn removed_directory_is_reported_missing_until_its_loss_is_accepted() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(3, 0, b"flushed, and killed before any checkpoint")).unwrap();
    log.flush().unwrap();
    log.check_files().unwrap();
    fs::remove_dir_all(path.path().join("orders-0")).unwrap();
    assert!(matches!(log.check_files(), Err(StorageError::Corrupt { .. })));
    drop((dir, log));
    for _restart in 0..2 {
        let dir = open_dir(&disk, path.path());
        assert_eq!(dir.missing_partitions(&BTreeSet::new()).len(), 1);
        assert!(dir.is_missing(&partition(0), topic_id(1)));
        assert!(!dir.is_missing(&partition(0), topic_id(2)), "a new topic of the same name has lost nothing");
        assert!(!dir.is_missing(&partition(1), topic_id(1)), "a partition without records has no directory");
        dir.close_clean(std::iter::empty()).unwrap();
    }
    let dir = open_dir(&disk, path.path());
    dir.trim_to_intact(&partition(0)).unwrap();
    assert!(!dir.is_missing(&partition(0), topic_id(1)));
}

#[test]
fn deleted_log_is_not_reported_missing() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    dir.delete_log(&log).unwrap();
    drop((dir, log));
    assert!(open_dir(&disk, path.path()).missing_partitions(&BTreeSet::new()).is_empty());
}

#[test]
fn offsets_are_not_reused_after_accepted_data_loss() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    fs::remove_dir_all(path.path().join("orders-0")).unwrap();
    let dir = open_dir(&disk, path.path());
    fs::write(dir.accept_loss_file(&partition(0)), "").unwrap();
    assert!(dir.is_loss_accepted(&partition(0)));
    let log = dir.accept_loss(&partition(0), || open(&dir)).unwrap();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (END, END));
    assert!(!dir.is_loss_accepted(&partition(0)), "the acceptance does not cover the next loss");
}

/// Every file that is not a segment.
fn auxiliary_files(path: &Path) -> Vec<PathBuf> {
    let all = [path.to_owned(), path.join("orders-0")].into_iter().flat_map(|dir| fs::read_dir(dir).unwrap());
    let mut files: Vec<_> = all.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()).collect();
    files.retain(|path| path.extension().is_none_or(|extension| extension != "log"));
    files.sort();
    files
}

#[test]
fn damage_to_any_auxiliary_file_loses_no_record() {
    let mut random = fastrand::Rng::with_seed(31);
    for round in 0..300 {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let expected = populate_log(&disk, path.path());
        let all = auxiliary_files(path.path());
        let file = &all[round % all.len()];
        match (round / all.len(), fs::metadata(file).unwrap().len()) {
            (0, _) | (_, 0) => fs::remove_file(file).unwrap(),
            (1 | 2, length) => truncate(file, random.u64(..length)),
            (_, length) => flip_bit(file, random.usize(..length as usize), random.u8(..8)),
        }
        let context = format!("round {round}, {}", file.display());
        let dir = open_dir(&disk, path.path());
        assert_eq!(dir.partitions().unwrap()[0].topic_id, Some(topic_id(1)), "{context}");
        let log = open(&dir).unwrap_or_else(|error| panic!("{context}: {error}"));
        assert!(log.log_start_offset() <= 2 && log.checkpointed_high_watermark() <= 30, "{context}");
        assert!(read_all(&log, 2) == expected, "{context}");
        assert_eq!((log.end_offset_for_epoch(3), log.last_epoch()), (Some((1, 20)), 4), "{context}");
        let newest: Vec<i64> = log.deletable_segments().iter().map(|segment| segment.newest_ms).collect();
        assert_eq!(newest, [5_003, 5_007, 5_011, 5_015], "retention would delete other segments: {context}");
    }
}

#[test]
fn a_flipped_offset_or_epoch_makes_the_end_of_a_recovered_log_implausible() {
    // `field` is a byte position in the batch: 7 is the lowest byte of the base offset, and 15 that of the leader
    // epoch. A log with a wrong base offset before its last batch does not open at all (`torn_tail.rs`).
    for (batch, field) in [(7, 7), (0, 15), (3, 15), (7, 15)] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (dir, log) = open_first_partition(&disk, path.path(), LogConfig { index_interval_bytes: 0, ..config() });
        for _ in 0..8 {
            append(&log, plain_batch(2, 0, b"v")).unwrap();
        }
        log.flush().unwrap();
        assert_eq!(log.first_implausible_offset(5).unwrap(), None);
        drop((dir, log));
        let segment = files(path.path(), ".log").remove(0);
        flip_bit(&segment, batch * first_batch_bytes(&segment) as usize + field, 6);
        let (_dir, log) = open_first_partition(&disk, path.path(), config());
        assert_eq!(log.first_implausible_offset(5).unwrap(), Some(2 * batch as i64), "batch {batch}, byte {field}");
    }
}

#[test]
fn an_unreadable_last_batch_is_implausible_and_does_not_hide_a_wrong_epoch() {
    for (batch_with_wrong_epoch, expected) in [(Some(3), 6), (None, 14)] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (dir, log) = open_first_partition(&disk, path.path(), config());
        for _ in 0..8 {
            append(&log, plain_batch(2, 0, b"v")).unwrap();
        }
        log.flush().unwrap();
        drop((dir, log));
        let segment = files(path.path(), ".log").remove(0);
        let batch_bytes = first_batch_bytes(&segment) as usize;
        batch_with_wrong_epoch.into_iter().for_each(|batch| flip_bit(&segment, batch * batch_bytes + 15, 6));
        let (_dir, log) = open_first_partition(&disk, path.path(), config());
        // The length of the last batch.
        flip_bit(&segment, 7 * batch_bytes + 9, 4);
        assert_eq!(log.first_implausible_offset(5).unwrap(), Some(expected));
    }
}

#[test]
fn intact_batches_are_salvaged_from_a_damaged_copy() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    populate_log(&disk, path.path());
    let first = files(path.path(), ".log").remove(0);
    let intact = fs::read(&first).unwrap();
    let batch_bytes = first_batch_bytes(&first) as usize;
    // Corrupt the length field of the second batch.
    flip_bit(&first, batch_bytes + 10, 3);
    let dir = open_dir(&disk, path.path());
    flip_bit(&first.with_file_name("partition.metadata"), 12, 0);
    let copy = dir.set_aside_damaged(&partition(0)).unwrap().unwrap();
    let newer_unreadable_copy = copy.with_extension(format!("{:032x}-damaged", u128::MAX));
    let log = open(&dir).unwrap();
    fs::create_dir_all(newer_unreadable_copy.join("partition.metadata")).unwrap();
    let append_as_follower = |bytes: &[u8]| log.append_as_follower(bytes.to_vec().into(), 4, 0).unwrap();
    assert_eq!(log.salvage_next_batches().unwrap(), intact[..batch_bytes]);
    fs::remove_dir_all(newer_unreadable_copy).unwrap();
    append_as_follower(&intact[..batch_bytes]);
    assert!(log.salvage_next_batches().unwrap().is_empty(), "the next batch is the damaged one");
    append_as_follower(&intact[batch_bytes..2 * batch_bytes]);
    assert_eq!(log.salvage_next_batches().unwrap(), intact[2 * batch_bytes..]);
    assert_eq!(fs::read(log.copy_tail(2).unwrap()).unwrap(), intact[batch_bytes..2 * batch_bytes]);
}

#[test]
fn damaged_copy_is_trimmed_only_by_flushed_records_of_its_topic() {
    for (id, is_flushed, is_trimmed) in [(1, true, true), (1, false, false), (2, true, false)] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        populate_log(&disk, path.path());
        let dir = open_dir(&disk, path.path());
        let copy = dir.set_aside_damaged(&partition(0)).unwrap().unwrap();
        let paths = || fs::read_dir(&copy).unwrap().map(|entry| entry.unwrap().path());
        let segment_count = || paths().filter(|path| path.to_string_lossy().ends_with(".log")).count();
        let before = segment_count();
        let log = dir.open_log(&partition(0), topic_id(id), config()).unwrap();
        append(&log, plain_batch(END as usize, 0, b"v")).unwrap();
        if is_flushed {
            log.flush().unwrap();
        }
        log.trim_damaged_copies(END).unwrap();
        assert!(before > 1);
        assert_eq!(segment_count(), if is_trimmed { 1 } else { before }, "topic {id}, flushed: {is_flushed}");
    }
}

#[test]
fn split_copy_loses_only_what_has_been_fetched_again() {
    const FETCHED: usize = 30;
    const BATCHES: usize = 200;
    // Each flip is in a batch near the first cut: its base offset goes down or up, or its length or records are damaged.
    let flips =
        (FETCHED - 2..FETCHED + 3).flat_map(|batch| [(7, 4), (7, 6), (10, 3), (70, 0)].map(|flip| (batch, flip)));
    for ((damaged, (byte, bit)), has_crashed) in flips.zip([false, false, true].into_iter().cycle()) {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (dir, log) = open_first_partition(&disk, path.path(), config());
        for _ in 0..BATCHES {
            append(&log, plain_batch(1, 0, &[b'v'; 50])).unwrap();
        }
        let intact = read_all(&log, 0);
        shut_down_cleanly(dir, log);
        let (segment, batch_bytes) = (files(path.path(), ".log").remove(0), intact.len() / BATCHES);
        flip_bit(&segment, damaged * batch_bytes + byte, bit);
        let (whole, dir) = (fs::read(&segment).unwrap(), open_dir(&disk, path.path()));
        let copy = dir.set_aside_damaged(&partition(0)).unwrap().unwrap();
        let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        assert!(!log.split_damaged_copies(0).unwrap(), "nothing has been fetched again");
        log.append_as_follower(intact[..FETCHED * batch_bytes].to_vec().into(), 0, 0).unwrap();
        log.flush().unwrap();
        assert!(log.split_damaged_copies(FETCHED as i64).unwrap());
        if has_crashed {
            fs::write(copy.join(segment.file_name().unwrap()), &whole).unwrap();
        }
        log.trim_damaged_copies(FETCHED as i64).unwrap();
        let mut parts: Vec<_> = fs::read_dir(&copy).unwrap().map(|entry| entry.unwrap().path()).collect();
        parts.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
        parts.sort();
        let rest: Vec<u8> = parts.iter().flat_map(|part| fs::read(part).unwrap()).collect();
        let case = format!("batch {damaged}, byte {byte}, bit {bit}");
        assert!(parts.len() > 30 && whole.ends_with(&rest), "{case}");
        assert!((BATCHES - FETCHED..BATCHES - FETCHED + 4).contains(&(rest.len() / batch_bytes)), "{case}");
        assert_eq!(log.damaged_copy_end_offset().unwrap(), BATCHES as i64, "{case}");
        let repaired_bytes = (FETCHED + 5) * batch_bytes;
        log.append_as_follower(intact[FETCHED * batch_bytes..repaired_bytes].to_vec().into(), 0, 0).unwrap();
        for _ in &parts {
            let salvaged = log.salvage_next_batches().unwrap();
            if !salvaged.is_empty() {
                log.append_as_follower(salvaged, 0, 0).unwrap();
            }
        }
        assert!(read_all(&log, 0) == intact, "{case}");
    }
}

#[test]
fn setting_a_log_aside_removes_only_empty_damaged_copies() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    let mut copies = Vec::new();
    for has_records in [true, true, false, true, true] {
        let log = open(&dir).unwrap();
        assert_eq!(append(&log, plain_batch(1, 0, b"v")).unwrap().base_offset, 0);
        dir.release_log(&log);
        if !has_records {
            fs::remove_file(&files(path.path(), ".log")[0]).unwrap();
        }
        copies.extend(dir.set_aside_damaged(&partition(0)).unwrap().filter(|_| has_records));
    }
    assert_eq!(dir.damaged_copies().unwrap().into_iter().map(|copy| copy.path).collect::<Vec<_>>(), copies);
}

#[test]
fn copy_of_a_directory_does_not_claim_the_incarnations_of_the_original() {
    let (original, copy, incarnations) = (tempdir(), tempdir(), [topic_id(7)]);
    let open =
        |path: &std::path::Path| LogDir::open(std::sync::Arc::new(storage::OsDisk), path, Default::default()).unwrap();
    open(original.path()).record_incarnations(&incarnations).unwrap();
    // On a file system with coarse birth times, the copy must not be born in the same tick.
    let is_new_file = |_: &u32| {
        let _ = fs::remove_file(copy.path().join(".runs"));
        fs::copy(original.path().join(".runs"), copy.path().join(".runs")).unwrap();
        open(copy.path()).incarnations().unwrap().is_empty()
    };
    assert!((0..10_000).find(is_new_file).is_some());
    assert_eq!(open(original.path()).incarnations().unwrap(), incarnations);
}

#[test]
fn directory_whose_inventory_is_lost_or_replaced_does_not_claim_its_incarnations() {
    let (root, incarnations) = (tempdir(), [topic_id(7)]);
    let open = || LogDir::open(std::sync::Arc::new(storage::OsDisk), root.path(), Default::default()).unwrap();
    let path = root.path().join("ottla-partition-inventory");
    for is_replaced in [false, true] {
        open().record_incarnations(&incarnations).unwrap();
        assert_eq!(open().incarnations().unwrap(), incarnations);
        let content = fs::read(&path).unwrap();
        // On a file system with coarse birth times, the copy must not be born in the same tick.
        let is_noticed = |_: &u32| {
            let _ = fs::remove_file(&path);
            is_replaced.then(|| fs::write(&path, &content).unwrap());
            open().incarnations().unwrap() == [protocol::Uuid::ZERO]
        };
        assert!((0..10_000).find(is_noticed).is_some());
    }
}
