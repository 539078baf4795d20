//! The scrubber finds corruption in any byte of a segment, reads avoid the damage, and concurrent changes to the log
//! cause no false positives.

use std::cell::RefCell;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use fastrand::Rng;
use protocol::records::{BatchBuilder, batches};
use simdisk::run_seeds;
use storage::{AppendError, AppendOrigin, Damage, LogConfig, LogDir, PartitionLog, ReadError, StorageError, Throttler};
use test_support::log_fixture::{
    FaultyDisk, append, config, files, open_first_partition, plain_batch, read_all, tempdir,
};

/// A throttler that runs a closure between the scrubber's reads.
struct BetweenReads<F>(RefCell<F>);

impl<F: FnMut()> Throttler for BetweenReads<F> {
    fn throttle(&self, _bytes: u64, _is_cancelled: &dyn Fn() -> bool) -> bool {
        (self.0.borrow_mut())();
        true
    }
}

fn scrub_while(log: &PartitionLog, between_reads: impl FnMut()) -> Vec<Damage> {
    let mut found = Vec::new();
    log.scrub(&BetweenReads(RefCell::new(between_reads)), &mut |damage| found.push(damage)).unwrap();
    found
}

pub(crate) fn scrub(log: &PartitionLog) -> Vec<Damage> {
    scrub_while(log, || ())
}

pub(crate) fn flip_bit(path: &Path, position: u64, bit: u8) {
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[byte[0] ^ 1 << bit], position).unwrap();
}

/// Writes twelve batches of two records in epoch 5, four to a segment, and reopens the log so that reads go to the
/// files. Also returns the size of a batch.
fn populate_log(path: &Path, value_bytes: usize) -> (LogDir, PartitionLog, u64) {
    let batch = plain_batch(2, 0, &vec![7; value_bytes]);
    let size = batch.len() as u64;
    let config = LogConfig { segment_bytes: 4 * size, index_interval_bytes: 2 * size, ..config() };
    let (dir, log) = open_first_partition(&FaultyDisk::default(), path, config.clone());
    for _ in 0..12 {
        log.append_as_leader(Bytes::copy_from_slice(&batch), 5, AppendOrigin::Client, 1_000).unwrap();
    }
    log.close().unwrap();
    dir.close_clean([&log].into_iter()).unwrap();
    drop((log, dir));
    let (dir, log) = open_first_partition(&FaultyDisk::default(), path, config);
    (dir, log, size)
}

/// The offsets at which a read fails. Every other read returns intact batches, starting with the wanted one.
fn unreadable_offsets(log: &PartitionLog) -> Vec<i64> {
    let fails = |offset: &i64| match log.read_zero_copy(*offset, 1 << 20, i64::MAX, true) {
        Ok(read) => {
            let bytes = read.records.into_bytes();
            assert!(!bytes.is_empty());
            for (batch, base) in batches(&bytes).map(Result::unwrap).zip((offset / 2 * 2..).step_by(2)) {
                assert!(batch.is_crc_valid());
                assert_eq!((batch.base_offset(), batch.partition_leader_epoch()), (base, 5));
            }
            false
        }
        Err(ReadError::Storage(StorageError::Corrupt { .. })) => true,
        Err(other) => panic!("{other}"),
    };
    (0..log.log_end_offset()).filter(fails).collect()
}

#[test]
fn any_flipped_bit_is_detected_and_only_its_batch_is_unreadable() {
    let path = tempdir();
    let (_dir, log, size) = populate_log(path.path(), 3);
    let segment = &files(path.path(), ".log")[1];
    for (position, bit) in (size..2 * size).flat_map(|position| (0..8).map(move |bit| (position, bit))) {
        flip_bit(segment, position, bit);
        let found = scrub(&log);
        let locations: Vec<_> = found.iter().map(|damage| (&damage.path, damage.bytes.clone())).collect();
        assert_eq!(locations, [(segment, size..2 * size)], "byte {position}, bit {bit}");
        assert_eq!(unreadable_offsets(&log), [10, 11], "byte {position}, bit {bit}");
        assert_eq!((scrub(&log), log.damage()), (Vec::new(), found), "the damage is reported once");
        flip_bit(segment, position, bit);
        assert_eq!((scrub(&log), log.damage()), (Vec::new(), Vec::new()));
    }
}

#[test]
fn known_damage_is_not_sent_from_the_page_cache() {
    let path = tempdir();
    let (_dir, log, size) = populate_log(path.path(), 100_000);
    assert!(unreadable_offsets(&log).is_empty());
    flip_bit(&files(path.path(), ".log")[2], 3 * size - 1_000, 0);
    let mut found = Vec::new();
    log.verify_around(20, &mut |damage| found.push(damage.offsets)).unwrap();
    assert_eq!((found.len(), &found[0]), (1, &(20..22)));
    assert_eq!(unreadable_offsets(&log), [20, 21]);
    assert!(log.try_read(16, 1 << 20, i64::MAX, true).is_none());
}

#[test]
fn a_small_read_checks_the_crc_itself() {
    let path = tempdir();
    let (_dir, log, size) = populate_log(path.path(), 10);
    flip_bit(&files(path.path(), ".log")[0], 2 * size - 5, 0);
    assert_eq!(unreadable_offsets(&log), [2, 3]);
}

#[test]
fn truncated_and_missing_segments_are_reported_as_damage() {
    let path = tempdir();
    let (dir, log, size) = populate_log(path.path(), 10);
    let segments = files(path.path(), ".log");
    OpenOptions::new().write(true).open(&segments[0]).unwrap().set_len(3 * size).unwrap();
    fs::remove_file(&segments[1]).unwrap();
    let offsets = |log: &PartitionLog| -> Vec<_> {
        scrub(log).iter().map(|damage| (damage.offsets.start, damage.offsets.end)).collect()
    };
    assert_eq!(offsets(&log), [(6, 8), (8, 16)]);
    // Without a segment manifest, as in a directory of an older release, the reopened log does not know of the missing
    // segment. The scrubber then reports a single offset gap.
    fs::remove_file(path.path().join("orders-0/segment-manifest")).unwrap();
    let config = LogConfig::clone(&log.config());
    drop((log, dir));
    let (_dir, log) = open_first_partition(&FaultyDisk::default(), path.path(), config);
    assert_eq!(offsets(&log), [(6, 16)]);
    assert!(unreadable_offsets(&log).into_iter().eq(6..16));
}

#[test]
fn follower_rejects_a_batch_whose_base_offset_overlaps_the_next() {
    let (source, target) = (tempdir(), tempdir());
    let (_dir, leader, size) = populate_log(source.path(), 10);
    let mut bytes = read_all(&leader, 0);
    bytes[size as usize + 7] ^= 1;
    let (_dir, follower) = open_first_partition(&FaultyDisk::default(), target.path(), config());
    follower.become_follower();
    let bytes = Bytes::from(bytes);
    assert_eq!(follower.append_as_follower(bytes.clone(), 5, 0).unwrap().log_end_offset, 2);
    assert!(matches!(follower.append_as_follower(bytes.slice(size as usize..), 5, 0), Err(AppendError::Corrupt(_))));
}

/// Applies one random change to a log whose segments span several of the scrubber's reads.
fn apply_random_change(log: &PartitionLog, epoch: &mut i32, rng: &mut Rng) {
    let (start, end) = (log.log_start_offset(), log.log_end_offset());
    match rng.u8(..10) {
        0 => drop(log.advance_log_start_offset((start + rng.i64(0..6)).min(end), 1_000).unwrap()),
        1 if log.config().compact => drop(log.compact(1_000, 1 << 16, &BetweenReads(RefCell::new(|| ()))).unwrap()),
        2 => {
            log.become_follower();
            log.truncate_to((end - rng.i64(0..6)).max(start)).unwrap();
            *epoch += 1;
            log.become_leader(*epoch).unwrap();
        }
        _ => {
            let mut batch = BatchBuilder::new(0);
            batch.append(1_000, Some(&[rng.u8(..6)]), Some(&vec![2; rng.usize(..90_000)]), &[]);
            log.append_as_leader(batch.build().freeze(), *epoch, AppendOrigin::Client, 1_000).unwrap();
        }
    }
}

#[test]
fn concurrent_retention_compaction_and_truncation_cause_no_false_positive() {
    run_seeds("changes during a scrub", 20, 500, |seed| {
        let (path, mut rng, mut epoch, mut changes) = (tempdir(), Rng::with_seed(seed), 0, 0);
        let config = LogConfig { segment_bytes: 400_000, compact: seed % 2 == 0, file_delete_delay_ms: 0, ..config() };
        let (_dir, log) = open_first_partition(&FaultyDisk::default(), path.path(), config);
        for _ in 0..10 {
            (0..10).for_each(|_| apply_random_change(&log, &mut epoch, &mut rng));
            let found = scrub_while(&log, || {
                changes += 1;
                apply_random_change(&log, &mut epoch, &mut rng);
            });
            assert_eq!((found, log.damage()), (Vec::new(), Vec::new()));
        }
        changes
    });
}

#[test]
fn lower_epochs_after_a_restore_are_not_damage() {
    let path = tempdir();
    let (_dir, log, _) = populate_log(path.path(), 10);
    for _ in 0..3 {
        append(&log, plain_batch(1, 0, b"in epoch 0")).unwrap();
    }
    log.append_as_leader(plain_batch(1, 0, b"later"), 5, AppendOrigin::Client, 1_000).unwrap();
    assert_eq!(scrub(&log), []);
}
