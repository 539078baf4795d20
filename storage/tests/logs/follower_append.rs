//! A follower's log has the same bytes and state as the leader's, and rejects invalid batches.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use fastrand::Rng;
use protocol::Uuid;
use protocol::records::{BatchBuilder, batches};
use simdisk::SimDisk;
use storage::{
    AppendError, AppendOrigin, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError, TransactionCheck,
    TxnMarker, VerificationRequest, file_io,
};
use test_support::compaction_model::NoThrottle;
use test_support::log_fixture::{append, config, partition, plain_batch, read_all, topic_id};

use crate::txn_model::ExpectedProducer;

const SEEDS: u64 = 60;
const STEPS: usize = 150;
const NOW_MS: i64 = 1_000;

/// Opens a log on `disk` with a tail cache of `tail_cache_bytes`.
fn open(disk: &SimDisk, config: &LogConfig, tail_cache_bytes: usize) -> (LogDir, PartitionLog) {
    let limits = SharedLimits { tail_cache_bytes, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), config.clone()).unwrap();
    (dir, log)
}

fn marker(producer_id: i64, committed: bool) -> TxnMarker {
    TxnMarker { producer_id, producer_epoch: 0, coordinator_epoch: 0, committed, transaction_version: 0 }
}

/// Builds a random batch with recurring keys, optionally idempotent or transactional.
fn random_keyed_batch(rng: &mut Rng, producer: Option<(i64, i32)>, is_transactional: bool, now_ms: i64) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    if let Some((id, sequence)) = producer {
        builder = builder.producer(id, 0, sequence);
    }
    if is_transactional {
        builder = builder.transactional();
    }
    let value = vec![rng.u8(..); rng.usize(..300)];
    for _ in 0..rng.usize(1..5) {
        let key = format!("key {}", rng.u32(..9));
        builder.append(now_ms + rng.i64(-20..20), Some(key.as_bytes()), Some(&value), &[]);
    }
    builder.build().freeze()
}

/// Runs random leader operations and returns the last leader epoch.
fn run_leader(log: &PartitionLog, rng: &mut Rng) -> i32 {
    let (mut epoch, mut sequences) = (0, [0; 4]);
    log.become_leader(epoch).unwrap();
    for step in 0..STEPS {
        let (id, now_ms) = (rng.usize(..4), NOW_MS + step as i64);
        match rng.u32(..12) {
            0 => {
                epoch += rng.i32(1..4);
                log.become_leader(epoch).unwrap();
            }
            1 => drop(log.compact(now_ms, 1 << 20, &NoThrottle).unwrap()),
            2 | 3 => drop(log.append_marker(marker(id as i64, rng.bool()), epoch, now_ms).unwrap()),
            // Two of the producers are transactional.
            4..10 => {
                let batch = random_keyed_batch(rng, Some((id as i64, sequences[id])), id < 2, now_ms);
                let count = batches(&batch).next().unwrap().unwrap().record_count();
                log.append(batch, epoch, AppendOrigin::Client, TransactionCheck::Off, now_ms.into()).unwrap();
                sequences[id] += count;
            }
            _ => drop(log.append_as_leader(
                random_keyed_batch(rng, None, false, now_ms),
                epoch,
                AppendOrigin::Client,
                now_ms,
            )),
        }
    }
    epoch
}

/// Fetches in random sizes until the follower has caught up.
fn catch_up(follower: &PartitionLog, leader: &PartitionLog, epoch: i32, rng: &mut Rng) {
    let last =
        batches(&read_all(leader, leader.log_start_offset())).last().map_or(0, |last| last.unwrap().next_offset());
    while follower.log_end_offset() < last {
        let before = follower.log_end_offset();
        let read = leader.read(before, rng.usize(..20_000), i64::MAX, true).unwrap();
        let fetched = Bytes::from(read.records.chunks().concat());
        let appended = follower.append_as_follower(fetched.clone(), epoch, NOW_MS).unwrap();
        assert_eq!((appended.bytes, appended.log_end_offset), (fetched.len(), follower.log_end_offset()));
        assert!(appended.log_end_offset > before);
    }
}

fn assert_same_state(follower: &PartitionLog, leader: &PartitionLog, max_epoch: i32) {
    assert!(read_all(follower, 0) == read_all(leader, 0));
    let producers = |log: &PartitionLog| -> Vec<(i64, ExpectedProducer)> {
        log.producers().iter().map(|state| (state.producer_id, ExpectedProducer::from_state(state))).collect()
    };
    assert_eq!(producers(follower), producers(leader));
    assert_eq!(follower.first_open_txn_offset(), leader.first_open_txn_offset());
    let end = follower.log_end_offset();
    for offset in (0..end).step_by(7).chain([end]) {
        assert_eq!(follower.last_stable_offset(offset), leader.last_stable_offset(offset), "{offset}");
        assert_eq!(follower.aborted_transactions(0, offset).unwrap(), leader.aborted_transactions(0, offset).unwrap());
        let found = |log: &PartitionLog| log.offset_for_timestamp(NOW_MS + offset / 4).unwrap();
        assert_eq!(found(follower), found(leader), "{offset}");
    }
    for epoch in 0..=max_epoch {
        let epoch_end = |log: &PartitionLog| log.end_offset_for_epoch(epoch);
        assert_eq!(epoch_end(follower), epoch_end(leader), "epoch {epoch}");
    }
}

#[test]
fn follower_has_the_same_bytes_and_derived_state_as_the_leader() {
    for seed in 0..SEEDS {
        eprintln!("seed {seed}");
        let mut rng = Rng::with_seed(seed);
        let compact = seed % 2 == 0;
        let config = LogConfig {
            segment_bytes: [2_000, 5_000, 1 << 20][rng.usize(..3)],
            index_interval_bytes: [0, 500][rng.usize(..2)],
            compact,
            min_cleanable_dirty_ppm: 0,
            delete_retention_ms: 20,
            ..config()
        };
        let (_leader_dir, leader) = open(&SimDisk::default(), &config, 0);
        let epoch = run_leader(&leader, &mut rng);
        // Append in the last epoch, because followers never learn of an epoch without records.
        leader
            .append_as_leader(random_keyed_batch(&mut rng, None, false, NOW_MS), epoch, AppendOrigin::Client, NOW_MS)
            .unwrap();
        let (disk, cache_bytes) = (SimDisk::default(), [0, 1_000, 1 << 20][rng.usize(..3)]);
        let (dir, follower) = open(&disk, &config, cache_bytes);
        follower.become_follower();
        catch_up(&follower, &leader, epoch, &mut rng);
        assert_eq!(follower.last_epoch(), epoch);
        let is_uncompacted = !compact;
        if is_uncompacted {
            assert_same_state(&follower, &leader, epoch);
        } else {
            // Compare only the batches, because the follower has no state for producers whose records were compacted
            // away.
            assert!(read_all(&follower, 0) == read_all(&leader, 0));
        }
        follower.flush().unwrap();
        if rng.bool() {
            follower.close().unwrap();
            dir.close_clean(std::iter::once(&follower)).unwrap();
        }
        drop((dir, follower));
        disk.restart(&mut rng);
        let (_dir, follower) = open(&disk, &config, cache_bytes);
        assert!(read_all(&follower, 0) == read_all(&leader, 0));
        if is_uncompacted {
            assert_same_state(&follower, &leader, epoch);
        }
    }
}

/// Builds single-record leader batches from offset 0 on, one per epoch in `epochs`.
fn leader_batches(epochs: &[i32]) -> Vec<Vec<u8>> {
    let batch = |(offset, epoch): (usize, &i32)| {
        let mut builder = BatchBuilder::new(offset as i64).leader_epoch(*epoch);
        builder.append(NOW_MS, None, Some(b"some value"), &[]);
        builder.build().to_vec()
    };
    epochs.iter().enumerate().map(batch).collect()
}

#[test]
fn corrupt_batch_is_never_appended() {
    for seed in 0..300 {
        let mut rng = Rng::with_seed(seed);
        let (disk, sent) = (SimDisk::default(), leader_batches(&[1; 8]));
        let (dir, log) = open(&disk, &config(), 0);
        let index = rng.usize(..sent.len());
        let mut damaged = sent.clone();
        // Corrupt any field but the base offset and the leader epoch, which no checksum covers.
        let at = if rng.u32(..4) == 0 { rng.usize(8..12) } else { rng.usize(16..sent[index].len()) };
        damaged[index][at] ^= rng.u8(1..);
        let whole = sent[..index].concat();
        if index > 0 {
            let appended = log.append_as_follower(damaged.concat().into(), 1, NOW_MS).unwrap();
            assert_eq!((appended.bytes, appended.records), (whole.len(), index as u64), "seed {seed}");
        }
        let rejected = log.append_as_follower(damaged[index..].concat().into(), 1, NOW_MS);
        assert!(rejected.is_err(), "seed {seed}: {rejected:?}");
        log.flush().unwrap();
        drop((dir, log));
        disk.end_process();
        let (_dir, log) = open(&disk, &config(), 0);
        assert!(read_all(&log, 0) == whole, "seed {seed}");
        // The refetched batch is intact.
        log.append_as_follower(sent[index..].concat().into(), 1, NOW_MS).unwrap();
        assert!(read_all(&log, 0) == sent.concat(), "seed {seed}");
    }
}

#[test]
fn batches_with_later_epochs_or_overlapping_offsets_are_not_appended() {
    let (_dir, log) = open(&SimDisk::default(), &config(), 0);
    let sent = leader_batches(&[1, 1, 2, 2, 3]);
    let append_as_follower =
        |batches: &[Vec<u8>], max_epoch| log.append_as_follower(batches.concat().into(), max_epoch, NOW_MS);
    assert_eq!(append_as_follower(&sent, 1).unwrap().log_end_offset, 2);
    assert_eq!(append_as_follower(&sent[2..], 1).unwrap().bytes, 0);
    assert!(matches!(append_as_follower(&sent[1..], 2), Err(AppendError::Corrupt(_))), "offset 1 already exists");
    // A gap is allowed, because compaction may have removed the batches in it.
    assert_eq!(append_as_follower(&sent[3..], 2).unwrap().log_end_offset, 4);
    assert_eq!(append_as_follower(&[], 2).unwrap().log_end_offset, 4);
    assert!(read_all(&log, 0) == [&sent[..2], &sent[3..4]].concat().concat());
}

#[test]
fn writer_role_fences_leader_and_follower_operations() {
    let (_dir, log) = open(&SimDisk::default(), &config(), 0);
    let append_in_epoch =
        |epoch| log.append_as_leader(plain_batch(1, NOW_MS, b"v"), epoch, AppendOrigin::Client, NOW_MS);
    let request = VerificationRequest { producer_id: 7, epoch: 0, sequence: 0, supports_epoch_bump: false };
    // Before the log becomes leader or follower, it accepts appends in any epoch.
    append_in_epoch(0).unwrap();
    append_in_epoch(3).unwrap();
    assert_eq!(log.become_leader(5).unwrap(), 2);
    assert_eq!(log.end_offset_for_epoch(4), Some((3, 2)), "the epoch is recorded before the first write");
    assert!(matches!(append_in_epoch(4), Err(AppendError::NotLeader)));
    assert!(matches!(log.append_marker(marker(7, true), 4, NOW_MS), Err(AppendError::NotLeader)));
    assert_eq!(append_in_epoch(5).unwrap().base_offset, 2);
    log.begin_verification(request, NOW_MS).unwrap();
    let appended = log.append_as_follower(Bytes::new(), 9, NOW_MS);
    assert!(matches!(appended, Err(AppendError::Storage(StorageError::IsLeader))));
    assert!(matches!(log.truncate_to(0), Err(StorageError::IsLeader)));
    assert!(matches!(log.reset_to(0), Err(StorageError::IsLeader)));

    assert_eq!(log.become_follower(), 3);
    assert!(matches!(append_in_epoch(5), Err(AppendError::NotLeader)));
    assert!(matches!(log.begin_verification(request, NOW_MS), Err(AppendError::NotLeader)));
    assert_eq!(log.log_end_offset(), 3);
}

/// A follower in epoch 5 becomes leader in epoch 7, writes nothing, and then fetches more batches of epoch 5. It must
/// report those batches as part of epoch 5, also after a restart.
#[test]
fn empty_epoch_does_not_end_an_earlier_epoch() {
    for is_restarted in [false, true] {
        let disk = SimDisk::default();
        let (dir, log) = open(&disk, &config(), 0);
        let sent = leader_batches(&[5; 6]);
        log.append_as_follower(sent[..3].concat().into(), 5, NOW_MS).unwrap();
        log.become_leader(7).unwrap();
        log.flush().unwrap();
        log.become_follower();
        log.append_as_follower(sent[3..].concat().into(), 5, NOW_MS).unwrap();
        log.flush().unwrap();
        let mut opened = (dir, log);
        if is_restarted {
            drop(opened);
            disk.end_process();
            opened = open(&disk, &config(), 0);
        }
        assert_eq!(opened.1.end_offset_for_epoch(5), Some((5, 6)));
        assert_eq!((opened.1.last_epoch(), opened.1.end_offset_for_epoch(7)), (5, Some((5, 6))));
    }
}

#[test]
fn records_above_the_high_watermark_are_neither_deleted_nor_compacted() {
    let config = LogConfig {
        segment_bytes: 100,
        retention_bytes: Some(0),
        compact: true,
        min_cleanable_dirty_ppm: 0,
        ..config()
    };
    let (dir, log) = open(&SimDisk::default(), &config, 0);
    let one_record = |value: &[u8]| {
        let mut builder = BatchBuilder::new(0);
        builder.append(NOW_MS, Some(b"key"), Some(value), &[]);
        builder.build().freeze()
    };
    for value in 0..6 {
        append(&log, one_record(&[value])).unwrap();
    }
    log.set_high_watermark(3);
    log.compact(NOW_MS, 1 << 20, &NoThrottle).unwrap();
    let found = read_all(&log, 0);
    let offsets: Vec<i64> = batches(&found).map(|batch| batch.unwrap().base_offset()).collect();
    assert_eq!(offsets, [2, 3, 4, 5], "the record that supersedes 2 may be truncated");
    assert_eq!(log.deletable_segments().len(), 3);
    log.apply_retention(NOW_MS).unwrap();
    assert_eq!(log.log_start_offset(), 3);
    assert_eq!(log.delete_segments_below(6).unwrap(), 0);
    dir.checkpoint(std::iter::once(&log)).unwrap();
    assert_eq!(log.checkpointed_high_watermark(), 3);
    log.set_high_watermark(6);
    log.apply_retention(NOW_MS).unwrap();
    assert_eq!(log.log_start_offset(), 6);
}

#[test]
fn checkpointed_high_watermark_is_capped_at_the_log_end() {
    for seed in 0..40 {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let (dir, log) = open(&disk, &config(), 0);
        assert_eq!(log.checkpointed_high_watermark(), 0);
        for _ in 0..6 {
            append(&log, plain_batch(1, NOW_MS, b"v")).unwrap();
        }
        log.flush().unwrap();
        log.set_high_watermark(5);
        dir.checkpoint(std::iter::once(&log)).unwrap();
        let is_truncated = rng.bool();
        if is_truncated {
            log.truncate_to(2).unwrap();
        }
        drop((dir, log));
        disk.restart(&mut rng);
        let (_dir, log) = open(&disk, &config(), 0);
        assert_eq!(log.checkpointed_high_watermark(), if is_truncated { 2 } else { 5 }, "seed {seed}");
    }
}

/// A batch of five records in leader epoch 2.
fn five_records(base: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(base).leader_epoch(2);
    (0..5).for_each(|_| builder.append(NOW_MS, None, Some(b"v"), &[]));
    builder.build().to_vec()
}

/// The leader's log start offset is 7, in the middle of a batch. The leader sends the whole batch, and the follower
/// must accept it.
#[test]
fn log_start_offset_may_be_inside_a_batch() {
    let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(0));
    let (dir, log) = open(&disk, &config(), 0);
    log.reset_to(7).unwrap();
    assert!(log.append_as_follower(five_records(0).into(), 2, NOW_MS).is_err(), "the whole batch was deleted");
    let sent = [five_records(5), five_records(10)].concat();
    assert_eq!(log.append_as_follower(sent.clone().into(), 2, NOW_MS).unwrap().log_end_offset, 15);
    log.flush().unwrap();
    drop((dir, log));
    disk.restart(&mut rng);
    let (_dir, log) = open(&disk, &config(), 0);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (7, 15));
    assert!(read_all(&log, 7) == sent);
}

#[test]
fn records_stay_deleted_after_a_crash_that_loses_the_checkpoint() {
    for (seed, is_fetched_after_deletion) in (0..SEEDS).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = SimDisk::default();
        let (dir, log) = open(&disk, &config(), 0);
        log.reset_to(if is_fetched_after_deletion { 7 } else { 5 }).unwrap();
        log.append_as_follower([five_records(5), five_records(10)].concat().into(), 2, NOW_MS).unwrap();
        if !is_fetched_after_deletion {
            log.flush().unwrap();
            dir.checkpoint([&log].into_iter()).unwrap();
            log.advance_log_start_offset(7, NOW_MS).unwrap();
        }
        log.flush().unwrap();
        dir.checkpoint_log_starts([&log].into_iter()).unwrap();
        drop((dir, log));
        // Seed 0 is a crash of the process alone.
        if seed > 0 {
            disk.restart(&mut Rng::with_seed(seed));
        }
        file_io::write_file(&disk, Path::new("/data/log-start-offset-checkpoint"), b"damaged").unwrap();
        let dir = LogDir::open(Arc::new(disk), Path::new("/data"), SharedLimits::default()).unwrap();
        let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
        let found = (log.log_start_offset(), log.epoch_for_offset(6), log.epoch_for_offset(7));
        assert_eq!(found, (7, None, Some(2)), "seed {seed}, {is_fetched_after_deletion}");
    }
}

#[test]
fn deleted_records_have_no_leader_epoch_after_a_truncation_and_a_power_loss() {
    for seed in 0..SEEDS {
        let disk = SimDisk::default();
        let (dir, log) = open(&disk, &config(), 0);
        log.append_as_follower([five_records(0), five_records(5)].concat().into(), 2, NOW_MS).unwrap();
        log.become_leader(3).unwrap();
        log.append_as_leader(plain_batch(1, NOW_MS, b"value"), 3, AppendOrigin::Client, NOW_MS).unwrap();
        log.advance_log_start_offset(7, NOW_MS).unwrap();
        log.flush().unwrap();
        dir.checkpoint_log_starts([&log].into_iter()).unwrap();
        log.become_follower();
        log.truncate_to(10).unwrap();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(seed));
        file_io::write_file(&disk, Path::new("/data/log-start-offset-checkpoint"), b"damaged").unwrap();
        let dir = LogDir::open(Arc::new(disk), Path::new("/data"), SharedLimits::default()).unwrap();
        let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
        assert_eq!([6, 7].map(|offset| log.epoch_for_offset(offset)), [None, Some(2)], "seed {seed}");
    }
}

#[test]
fn deleted_records_get_no_leader_epoch_when_the_epochs_are_rebuilt() {
    for seed in 0..SEEDS {
        let disk = SimDisk::default();
        let (dir, log) = open(&disk, &config(), 0);
        log.append_as_follower([five_records(0), five_records(5)].concat().into(), 2, NOW_MS).unwrap();
        log.advance_log_start_offset(7, NOW_MS).unwrap();
        dir.checkpoint_log_starts([&log].into_iter()).unwrap();
        // The power loss can take the checksum of this epoch.
        log.become_leader(3).unwrap();
        log.append_as_leader(plain_batch(1, NOW_MS, b"value"), 3, AppendOrigin::Client, NOW_MS).unwrap();
        log.flush().unwrap();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(seed));
        let epochs = format!("/data/{}/leader-epoch-checkpoint", partition(0));
        let damaged = if seed % 2 == 0 { "/data/log-start-offset-checkpoint" } else { &epochs };
        file_io::write_file(&disk, Path::new(damaged), b"damaged").unwrap();
        let dir = LogDir::open(Arc::new(disk), Path::new("/data"), SharedLimits::default()).unwrap();
        let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
        assert_eq!([6, 7, 10].map(|offset| log.epoch_for_offset(offset)), [None, Some(2), Some(3)], "seed {seed}");
    }
}

#[test]
fn snapshot_beyond_the_end_shows_a_rollback_of_the_segment_and_its_recovery_point() {
    let disk = SimDisk::default();
    let (dir, log) = open(&disk, &config(), 0);
    log.append_as_follower(five_records(0).into(), 2, NOW_MS).unwrap();
    log.roll_if_not_empty(NOW_MS).unwrap();
    log.append_as_follower(five_records(5).into(), 2, NOW_MS).unwrap();
    log.flush().unwrap();
    let snapshot = log.producer_snapshot_at(15);
    drop((dir, log));
    let path = format!("/data/{}/{:020}.snapshot", partition(0), 15);
    file_io::write_file(&disk, Path::new(&path), &snapshot).unwrap();
    let dir = LogDir::open(Arc::new(disk), Path::new("/data"), SharedLimits::default()).unwrap();
    let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
    assert_eq!((log.log_end_offset(), dir.was_truncated(&partition(0))), (10, true));
}

#[test]
fn broker_incarnations_survive_power_loss() {
    let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(0));
    let (dir, log) = open(&disk, &config(), 0);
    assert_eq!(dir.incarnations().unwrap(), []);
    let incarnations = [Uuid([1; 16]), Uuid([2; 16])];
    dir.record_incarnations(&incarnations).unwrap();
    drop((dir, log));
    disk.restart(&mut rng);
    assert_eq!(open(&disk, &config(), 0).0.incarnations().unwrap(), incarnations);
}

#[test]
fn reboot_after_an_unclean_shutdown_reports_a_lost_page_cache() {
    let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(0));
    let open = || open(&disk, &config(), 0);
    let (dir, log) = open();
    assert!(!dir.lost_page_cache(), "there was no unflushed data");
    dir.record_boot_id().unwrap();
    append(&log, plain_batch(1, NOW_MS, b"v")).unwrap();
    drop((dir, log));
    disk.end_process();
    assert!(!open().0.lost_page_cache(), "the page cache survives a process kill");
    disk.restart(&mut rng);
    assert!(open().0.lost_page_cache());
    disk.end_process();
    let (dir, log) = open();
    assert!(dir.lost_page_cache(), "the loss was not reported yet");
    dir.record_boot_id().unwrap();
    assert!(!dir.lost_page_cache());
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    disk.restart(&mut rng);
    assert!(!open().0.lost_page_cache(), "all data was flushed");
}
