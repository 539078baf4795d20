//! A replica recognizes the retry of a batch that is only in tiered storage, although it cannot replay that batch.

use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use simdisk::SimDisk;
use storage::{Disk, LogConfig, LogDir, PartitionLog, SharedLimits};
use test_support::log_fixture::{append, config, idempotent_batch, partition, plain_batch, topic_id};

/// The end of tiered storage, which has one batch.
const TIERED_END: i64 = 6;

fn open(disk: &SimDisk) -> (LogDir, PartitionLog) {
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap();
    let log = dir.open_replica(&partition(0), topic_id(1), LogConfig { segment_bytes: 100, ..config() }, true).unwrap();
    (dir, log)
}

fn tiered_batch() -> bytes::Bytes {
    idempotent_batch(7, 0, 0, TIERED_END as usize)
}

fn leader_snapshot() -> Vec<u8> {
    let dir = LogDir::open(Arc::new(SimDisk::default()), Path::new("/data"), SharedLimits::default()).unwrap();
    let leader = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
    append(&leader, tiered_batch()).unwrap();
    leader.producer_snapshot_at(TIERED_END)
}

#[track_caller]
fn assert_recognizes_retry(log: &PartitionLog, case: &str) {
    log.set_config(config());
    log.become_leader(0).unwrap();
    let retry = append(log, tiered_batch()).unwrap();
    assert_eq!((retry.duplicate, retry.base_offset), (true, 0), "{case}");
}

#[test]
fn replica_that_has_reached_the_tiered_end_has_its_producers_after_any_crash() {
    let (snapshot, mut interrupted_at_end) = (leader_snapshot(), 0);
    for (changes, seed) in (0..60).flat_map(|changes| (0..8).map(move |seed| (changes, seed))) {
        let disk = SimDisk::default();
        let (dir, log) = open(&disk);
        log.append_as_follower(plain_batch(1, 0, b"v"), 0, 0).unwrap();
        log.flush().unwrap();
        disk.fail_power_after(changes);
        let is_complete = log.reset_with_producers(TIERED_END, Some(&snapshot)).is_ok();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(seed));
        let (_dir, log) = open(&disk);
        let case = format!("after {changes} changes, seed {seed}");
        if log.log_end_offset() == TIERED_END {
            interrupted_at_end += u32::from(!is_complete);
            assert_recognizes_retry(&log, &case);
        } else {
            assert!(!is_complete && log.producers().is_empty(), "{case}");
        }
    }
    assert!(interrupted_at_end > 0);
}

#[test]
fn producers_outlast_the_loss_of_an_empty_segment() {
    let disk = SimDisk::default();
    open(&disk).1.reset_with_producers(TIERED_END, Some(&leader_snapshot())).unwrap();
    disk.end_process();
    disk.remove_file(Path::new(&format!("/data/{}/{TIERED_END:020}.log", partition(0)))).unwrap();
    assert_recognizes_retry(&open(&disk).1, "without a segment");
}

#[test]
fn producers_outlast_a_truncation_below_all_snapshots() {
    let disk = SimDisk::default();
    let (dir, log) = open(&disk);
    log.reset_with_producers(TIERED_END, Some(&leader_snapshot())).unwrap();
    log.become_leader(0).unwrap();
    (0..6).for_each(|sequence| _ = append(&log, idempotent_batch(8, 0, sequence, 1)).unwrap());
    log.become_follower();
    log.truncate_to(TIERED_END + 1).unwrap();
    let last_sequences: Vec<_> = log.producers().iter().map(|state| (state.producer_id, state.last_sequence)).collect();
    assert_eq!(last_sequences, [(7, 5), (8, 0)]);
    drop((dir, log));
    disk.restart(&mut Rng::with_seed(0));
    assert_recognizes_retry(&open(&disk).1, "after a restart");
}

#[test]
fn producers_of_a_lost_snapshot_are_taken_from_the_leader() {
    let disk = SimDisk::default();
    let (dir, log) = open(&disk);
    log.reset_with_producers(TIERED_END, Some(&leader_snapshot())).unwrap();
    log.become_leader(0).unwrap();
    append(&log, idempotent_batch(7, 0, TIERED_END as i32, 1)).unwrap();
    log.flush().unwrap();
    drop((dir, log));
    disk.end_process();
    assert!(!open(&disk).1.lacks_tiered_producers());
    disk.end_process();
    disk.remove_file(Path::new(&format!("/data/{}/{TIERED_END:020}.snapshot", partition(0)))).unwrap();
    let (_dir, log) = open(&disk);
    assert!(log.lacks_tiered_producers());
    log.restore_tiered_producers(TIERED_END, &leader_snapshot()[1..], 0).unwrap();
    assert!(log.lacks_tiered_producers(), "after a corrupt snapshot");
    log.restore_tiered_producers(TIERED_END, &leader_snapshot(), 0).unwrap();
    assert_eq!((log.lacks_tiered_producers(), log.producers()[0].last_sequence), (false, TIERED_END as i32));
    assert_recognizes_retry(&log, "with a later batch of the same producer");
}

#[test]
fn later_snapshots_do_not_hide_that_one_was_lost() {
    let disk = SimDisk::default();
    let (dir, log) = open(&disk);
    log.reset_with_producers(TIERED_END, Some(&leader_snapshot())).unwrap();
    drop((dir, log));
    disk.remove_file(Path::new(&format!("/data/{}/{TIERED_END:020}.snapshot", partition(0)))).unwrap();
    for seed in 0..3 {
        let (dir, log) = open(&disk);
        assert!(log.lacks_tiered_producers(), "start {seed}");
        log.become_leader(0).unwrap();
        append(&log, plain_batch(1, 0, b"v")).unwrap();
        log.roll_if_not_empty(0).unwrap();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(seed));
    }
    let (dir, log) = open(&disk);
    log.restore_tiered_producers(TIERED_END, &leader_snapshot(), 0).unwrap();
    log.become_follower();
    log.truncate_to(TIERED_END + 2).unwrap();
    drop((dir, log));
    disk.end_process();
    let (_dir, log) = open(&disk);
    assert!(!log.lacks_tiered_producers());
    assert_recognizes_retry(&log, "after a truncation to an incomplete snapshot");
}

#[test]
fn producers_from_the_leader_survive_a_power_loss() {
    for batches in 0..2 {
        let disk = SimDisk::default();
        let (dir, log) = open(&disk);
        log.reset_to(TIERED_END).unwrap();
        log.become_leader(0).unwrap();
        (0..batches).for_each(|_| _ = append(&log, idempotent_batch(8, 0, 0, 1)).unwrap());
        log.restore_tiered_producers(TIERED_END, &leader_snapshot(), 0).unwrap();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(0));
        assert_recognizes_retry(&open(&disk).1, &format!("with {batches} local batches"));
    }
}

#[test]
fn producers_from_the_leader_are_saved_in_a_log_without_a_segment() {
    let disk = SimDisk::default();
    open(&disk).1.reset_to(TIERED_END).unwrap();
    disk.end_process();
    for suffix in ["log", "snapshot"] {
        disk.remove_file(Path::new(&format!("/data/{}/{TIERED_END:020}.{suffix}", partition(0)))).unwrap();
    }
    let (dir, log) = open(&disk);
    assert!(log.lacks_tiered_producers());
    log.restore_tiered_producers(TIERED_END, &leader_snapshot(), 0).unwrap();
    log.become_leader(0).unwrap();
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    log.flush().unwrap();
    drop((dir, log));
    disk.restart(&mut Rng::with_seed(0));
    let (_dir, log) = open(&disk);
    assert!(!log.lacks_tiered_producers());
    assert_recognizes_retry(&log, "after a restart");
}

#[test]
fn log_that_starts_without_producers_lacks_none() {
    let disk = SimDisk::default();
    open(&disk).1.reset_to(TIERED_END).unwrap();
    disk.restart(&mut Rng::with_seed(0));
    assert!(!open(&disk).1.lacks_tiered_producers());
}
