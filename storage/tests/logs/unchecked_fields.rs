//! A wrong base offset or leader epoch, which no checksum covers, is neither read nor copied.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use protocol::records::{BatchBuilder, batches};
use storage::{AppendOrigin, LogConfig, LogDir, PartitionLog, ReadError, StorageError, salvage};
use test_support::compaction_model::NoThrottle;
use test_support::log_fixture::{
    FaultyDisk, config, files, open_dir, open_first_partition, partition, read_all, tempdir, topic_id,
};

use crate::scrub::{flip_bit, scrub};

const BATCHES: u64 = 12;
const BATCHES_PER_SEGMENT: u64 = 4;

/// Two records whose keys recur in every third batch.
fn keyed_batch(number: u64, value_bytes: usize) -> Bytes {
    let mut batch = BatchBuilder::new(0);
    (0..2).for_each(|key| batch.append(1_000, Some(&[number as u8 % 3, key]), Some(&vec![7; value_bytes]), &[]));
    batch.build().freeze()
}

/// A log in leader epochs 4 and 5, whose reads go to its files.
struct Fixture {
    dir: LogDir,
    log: PartitionLog,
    batch_bytes: u64,
    path: tempfile::TempDir,
}

impl Fixture {
    fn new(value_bytes: usize, compact: bool) -> Fixture {
        let (path, batch_bytes) = (tempdir(), keyed_batch(0, value_bytes).len() as u64);
        let config = LogConfig { segment_bytes: BATCHES_PER_SEGMENT * batch_bytes, compact, ..config() };
        let (dir, log) = open_first_partition(&FaultyDisk::default(), path.path(), config);
        for number in 0..BATCHES {
            let epoch = if number < 6 { 4 } else { 5 };
            log.append_as_leader(keyed_batch(number, value_bytes), epoch, AppendOrigin::Client, 1_000).unwrap();
        }
        Fixture { dir, log, batch_bytes, path }.restart(|_| ())
    }

    fn restart(self, while_stopped: impl FnOnce(&Path)) -> Fixture {
        let Fixture { dir, log, batch_bytes, path } = self;
        let config = LogConfig::clone(&log.config());
        log.close().unwrap();
        dir.close_clean([&log].into_iter()).unwrap();
        drop((log, dir));
        while_stopped(path.path());
        let (dir, log) = open_first_partition(&FaultyDisk::default(), path.path(), config);
        log.become_leader(5).unwrap();
        Fixture { dir, log, batch_bytes, path }
    }

    /// The file and the position of a batch.
    fn locate(&self, batch: u64) -> (PathBuf, u64) {
        let segment = files(self.path.path(), ".log").remove((batch / BATCHES_PER_SEGMENT) as usize);
        (segment, batch % BATCHES_PER_SEGMENT * self.batch_bytes)
    }

    fn flip(&self, batch: u64, byte: u64, bit: u8) {
        let (segment, position) = self.locate(batch);
        flip_bit(&segment, position + byte, bit);
    }
}

/// Reads from the start until a read fails, and returns what was read.
fn read_until_damage(read: impl Fn(i64) -> Result<storage::ReadBatches, ReadError>) -> Vec<u8> {
    let (mut all, mut offset) = (Vec::new(), 0);
    loop {
        let bytes = match read(offset) {
            Err(ReadError::Storage(StorageError::Corrupt { .. })) => return all,
            read => read.unwrap().records.into_bytes(),
        };
        offset = batches(&bytes).last().expect("the damage must fail a read").unwrap().next_offset();
        all.extend_from_slice(&bytes);
    }
}

#[test]
fn reads_stop_at_any_flipped_header_bit_and_verification_finds_it() {
    // Large batches are read one at a time for a zero-copy send, and small ones together.
    for value_bytes in [10, 20_000] {
        let fixture = Fixture::new(value_bytes, false);
        let (log, intact) = (&fixture.log, read_all(&fixture.log, 0));
        let max_bytes = (fixture.batch_bytes as usize * 3 / 2).max(40_000);
        let bits = |batch| (0..17).flat_map(move |byte| (0..8).map(move |bit| (batch, byte, bit)));
        // A zero-copy read leaves a wrong length to the receiver, whose CRC check fails.
        let is_tried = |(_, byte, _): &(u64, u64, u8)| value_bytes == 10 || !(8..12).contains(byte);
        for (batch, byte, bit) in [0, 3, 4, 5, 6, 11].into_iter().flat_map(bits).filter(is_tried) {
            let case = format!("{value_bytes} bytes, batch {batch}, byte {byte}, bit {bit}");
            fixture.flip(batch, byte, bit);
            let before = &intact[..(batch * fixture.batch_bytes) as usize];
            let zero_copy = |offset| {
                let ready = log.try_read(offset, max_bytes, i64::MAX, true);
                ready.unwrap_or_else(|| log.read_zero_copy(offset, max_bytes, i64::MAX, true))
            };
            for read in [read_until_damage(|offset| log.read(offset, 1, i64::MAX, true)), read_until_damage(zero_copy)]
            {
                // Before the damage is located, the batch next to it may be withheld too.
                assert!(
                    before.starts_with(&read) && read.len() + fixture.batch_bytes as usize >= before.len(),
                    "{case}"
                );
            }
            let mut found = Vec::new();
            log.verify_around(2 * batch as i64, &mut |damage| found.push(damage.offsets)).unwrap();
            assert_eq!((found.len(), found.first()), (1, Some(&(2 * batch as i64..2 * batch as i64 + 2))), "{case}");
            assert!(read_until_damage(zero_copy) == before, "{case}");
            fixture.flip(batch, byte, bit);
            assert_eq!((scrub(log), log.damage()), (Vec::new(), Vec::new()), "{case}");
        }
    }
}

#[test]
fn zero_copy_read_stops_at_a_flipped_bit_in_the_middle_of_its_range() {
    for (value_bytes, byte) in [(200, 5), (200, 15), (200, 100), (4_000, 7), (4_000, 11), (4_000, 3_000)] {
        let (path, batch_bytes) = (tempdir(), keyed_batch(0, value_bytes).len() as u64);
        let (dir, log) = open_first_partition(&FaultyDisk::default(), path.path(), config());
        for number in 0..100 {
            log.append_as_leader(keyed_batch(number, value_bytes), 5, AppendOrigin::Client, 1_000).unwrap();
        }
        let fixture = Fixture { dir, log, batch_bytes, path }.restart(|_| ());
        let read = |offset| {
            let ready = fixture.log.try_read(offset, 1 << 20, i64::MAX, true);
            ready.unwrap_or_else(|| fixture.log.read_zero_copy(offset, 1 << 20, i64::MAX, true))
        };
        let intact = read(0).unwrap().records.into_bytes();
        assert!(storage::file_location(&intact).is_some() && intact.len() as u64 == 100 * batch_bytes);
        let before = intact[..50 * batch_bytes as usize].to_vec();
        flip_bit(&files(fixture.path.path(), ".log")[0], 50 * batch_bytes + byte, 1);
        let found = read_until_damage(read);
        assert!(before.starts_with(&found) && found.len() as u64 >= 49 * batch_bytes, "{value_bytes}, byte {byte}");
    }
}

#[test]
fn a_batch_that_moved_beyond_the_upper_bound_is_not_taken_for_a_gap() {
    let fixture = Fixture::new(10, true);
    fixture.flip(4, 7, 2);
    assert!(matches!(fixture.log.read(8, 1 << 20, 10, true), Err(ReadError::Storage(StorageError::Corrupt { .. }))));
}

#[test]
fn a_missing_segment_is_not_skipped() {
    let fixture = Fixture::new(10, false).restart(|path| {
        fs::remove_file(&files(path, ".log")[1]).unwrap();
        fs::remove_file(path.join("orders-0/segment-manifest")).unwrap();
    });
    assert_eq!(
        read_until_damage(|offset| fixture.log.read(offset, 1, i64::MAX, true)).len() as u64,
        4 * fixture.batch_bytes
    );
}

#[test]
fn a_segment_from_before_a_compaction_is_not_taken_for_its_result() {
    let fixture = Fixture::new(10, true);
    let first = fixture.locate(0).0;
    let uncompacted = fs::read(&first).unwrap();
    fixture.log.set_config(LogConfig { segment_bytes: 1 << 20, ..LogConfig::clone(&fixture.log.config()) });
    fixture.log.set_high_watermark(fixture.log.log_end_offset());
    fixture.log.compact(1_000, 1 << 16, &NoThrottle).unwrap().unwrap();
    assert_eq!(files(fixture.path.path(), ".log").len(), 2, "two segments were merged");
    let Fixture { dir, log, path, .. } = fixture.restart(|_| ());
    drop((log, dir));

    fs::write(&first, uncompacted).unwrap();
    let opened = open_dir(&FaultyDisk::default(), path.path()).open_log(&partition(0), topic_id(1), config());
    assert!(matches!(&opened, Err(StorageError::Corrupt { path, .. }) if *path == first), "{opened:?}");
}

#[test]
fn a_merged_segment_that_is_put_back_does_not_hide_the_records_of_its_replacement() {
    let fixture = Fixture::new(10, true);
    let (second, first_batch_bytes) = fixture.locate(BATCHES_PER_SEGMENT + 1);
    let early_copy = fs::read(&second).unwrap()[..first_batch_bytes as usize].to_vec();
    fixture.log.set_config(LogConfig { segment_bytes: 1 << 20, ..LogConfig::clone(&fixture.log.config()) });
    fixture.log.set_high_watermark(fixture.log.log_end_offset());
    fixture.log.compact(1_000, 1 << 16, &NoThrottle).unwrap().unwrap();
    let compacted = read_all(&fixture.log, 0);
    let Fixture { dir, log, path, .. } = fixture.restart(|_| ());
    drop((log, dir));

    let open = || open_dir(&FaultyDisk::default(), path.path()).open_log(&partition(0), topic_id(1), config());
    fs::write(&second, early_copy).unwrap();
    let opened = open();
    assert!(matches!(&opened, Err(StorageError::Corrupt { path, .. }) if *path == second), "{opened:?}");
    fs::remove_file(&second).unwrap();
    assert_eq!(read_all(&open().unwrap(), 0), compacted);
}

#[test]
fn a_last_batch_that_moved_while_the_log_was_closed_is_damage() {
    for compact in [false, true] {
        let fixture = Fixture::new(10, compact);
        let (segment, position) = fixture.locate(BATCHES - 1);
        let fixture = fixture.restart(|_| flip_bit(&segment, position + 7, 6));
        let (log, mut found) = (&fixture.log, Vec::new());
        log.append_as_leader(keyed_batch(0, 10), 5, AppendOrigin::Client, 1_000).unwrap();
        assert_eq!(scrub(log), []);
        log.check_suspects(&mut |damage| found.push(damage)).unwrap();
        assert_eq!((found.len(), &found[0].offsets, &found), (1, &(22..88), &log.damage()));
        assert!(log.read(22, 1, i64::MAX, true).is_err());
    }
}

#[test]
fn compaction_does_not_rewrite_a_batch_with_a_wrong_base_offset() {
    for (batch, bit) in (0..8).flat_map(|batch| (0..7).map(move |bit| (batch, bit))) {
        let fixture = Fixture::new(10, true);
        fixture.flip(batch, 7, bit);
        let segment = fixture.locate(batch).0;
        let damaged = fs::read(&segment).unwrap();
        let compacted = fixture.log.compact(1_000, 1 << 16, &NoThrottle);
        assert!(matches!(compacted, Err(StorageError::Corrupt { .. })), "batch {batch}, bit {bit}: {compacted:?}");
        assert!(fs::read(&segment).unwrap() == damaged);
        let mut found = Vec::new();
        fixture.log.check_suspects(&mut |damage| found.push(damage.offsets.start)).unwrap();
        assert_eq!((found, fixture.log.compaction_backlog(1_000)), (vec![2 * batch as i64], None));
    }
}

#[test]
fn gaps_stay_legitimate_after_the_cleanup_policy_changes() {
    let leader = Fixture::new(10, true);
    leader.log.compact(1_000, 1 << 16, &NoThrottle).unwrap().unwrap();
    leader.log.set_config(config());
    let leader = leader.restart(|_| ());
    let (path, compacted) = (tempdir(), read_all(&leader.log, 0));
    let (dir, log) = open_first_partition(&FaultyDisk::default(), path.path(), config());
    log.append_as_follower(compacted.clone().into(), 5, 1_000).unwrap();
    let follower = Fixture { dir, log, batch_bytes: leader.batch_bytes, path }.restart(|_| ());
    for log in [&leader.log, &follower.log] {
        assert_eq!((scrub(log), log.unexplained_gap(), read_all(log, 0) == compacted), (Vec::new(), None, true));
    }

    // An earlier release did not record that a follower has copied gaps.
    let follower = follower.restart(|path| fs::remove_file(path.join("cleaner-offset-checkpoint")).unwrap());
    assert_eq!((scrub(&follower.log), read_all(&follower.log, 0) == compacted), (Vec::new(), true));
    assert_eq!(follower.log.unexplained_gap().unwrap().offsets, 0..10);
    follower.log.accept_gaps().unwrap();
    let follower = follower.restart(|_| ());
    assert_eq!((scrub(&follower.log), follower.log.unexplained_gap()), (Vec::new(), None));
}

#[test]
fn a_moved_last_batch_is_still_damage_after_another_restart() {
    for compact in [false, true] {
        let fixture = Fixture::new(10, compact);
        let (segment, position) = fixture.locate(BATCHES - 1);
        let fixture = fixture.restart(|_| flip_bit(&segment, position + 7, 6)).restart(|_| ());
        assert_eq!(fixture.log.first_implausible_offset(5).unwrap(), Some(22), "compact: {compact}");
        // Neither the restart point of a shutdown nor a new segment may confirm the batch.
        let fixture = fixture.restart(|path| fs::remove_file(path.join(".kafka_cleanshutdown")).unwrap());
        assert_eq!(fixture.log.first_implausible_offset(5).unwrap(), Some(22), "compact: {compact}");
        fixture.log.roll_if_not_empty(1_000).unwrap();
        assert_eq!(fixture.restart(|_| ()).log.first_implausible_offset(5).unwrap(), Some(22), "compact: {compact}");
    }
}

#[test]
fn a_log_with_a_moved_last_batch_keeps_asking_for_the_producers_that_it_cannot_save() {
    let fixture = Fixture::new(10, false);
    fixture.log.advance_log_start_offset(8, 1_000).unwrap();
    let (last, snapshot) = (files(fixture.path.path(), ".log").pop().unwrap(), fixture.log.producer_snapshot_at(8));
    let position = (BATCHES_PER_SEGMENT - 1) * fixture.batch_bytes;
    let fixture = fixture.restart(|_| flip_bit(&last, position + 7, 6));
    let fixture =
        fixture.restart(|path| files(path, ".snapshot").iter().for_each(|file| fs::remove_file(file).unwrap()));
    assert_eq!((fixture.log.implausible_tail(5).is_some(), fixture.log.lacks_tiered_producers()), (true, true));
    fixture.log.restore_tiered_producers(8, &snapshot, 1_000).unwrap();
    assert!(fixture.log.lacks_tiered_producers());
}

#[test]
fn recovery_does_not_adopt_the_wrong_epoch_of_a_flushed_batch() {
    let Fixture { dir, log, batch_bytes, path } = Fixture::new(10, false);
    drop((log, dir));
    let last = files(path.path(), ".log").pop().unwrap();
    flip_bit(&last, (BATCHES_PER_SEGMENT - 1) * batch_bytes + 15, 1);
    // Without a restart point, the whole segment is scanned.
    files(path.path(), ".snapshot").iter().for_each(|snapshot| fs::remove_file(snapshot).unwrap());
    let dir = open_dir(&FaultyDisk::default(), path.path());
    let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
    assert_eq!(log.last_epoch(), 5);
    assert_eq!(scrub(&log).iter().map(|damage| damage.offsets.start).collect::<Vec<_>>(), [22]);
}

#[test]
fn recovery_does_not_adopt_a_wrong_epoch_if_a_power_loss_took_the_checksum_of_a_new_one() {
    for (batch, bit, new_batches) in [0, 5, 6, BATCHES - 1].into_iter().flat_map(|n| [(n, 0, 1), (n, 1, 1), (n, 3, 2)])
    {
        let fixture = Fixture::new(10, false);
        let (segment, position) = fixture.locate(batch);
        let Fixture { dir, log, path, .. } = fixture;
        let inventory_path = path.path().join("ottla-partition-inventory");
        let inventory = fs::read(&inventory_path).unwrap();
        log.become_leader(6).unwrap();
        for number in 0..new_batches {
            log.append_as_leader(keyed_batch(number, 10), 6, AppendOrigin::Client, 1_000).unwrap();
        }
        log.flush().unwrap();
        drop((log, dir));
        fs::write(&inventory_path, inventory).unwrap();
        flip_bit(&segment, position + 15, bit);
        let dir = open_dir(&FaultyDisk::default(), path.path());
        let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
        let ends = [(4, 12), (5, 24), (6, 24 + 2 * new_batches as i64)];
        let case = format!("batch {batch}, bit {bit}");
        assert_eq!([4, 5, 6].map(|epoch| log.end_offset_for_epoch(epoch)), ends.map(Some), "{case}");
    }
}

#[test]
fn high_watermark_steps_back_from_an_epoch_that_only_the_batches_show() {
    // Retention has moved the first epoch's start, and a power loss has taken the file's new checksum.
    let (intact, trimmed) = (Some("0\n2\n4 0\n5 12\n"), Some("0\n2\n4 2\n5 12\n"));
    for (epoch_file, flip, committed, expected) in [
        (intact, Some((11, 1)), 24, 24),
        (trimmed, None, 24, 24),
        (trimmed, Some((3, 1)), 24, 24),
        (trimmed, Some((11, 1)), 24, 20),
        (trimmed, Some((10, 1)), 24, 20),
        (trimmed, Some((6, 0)), 14, 10),
        (None, Some((11, 1)), 24, 20),
        (None, Some((8, 1)), 18, 14),
    ] {
        let fixture = Fixture::new(10, false);
        fixture.log.set_high_watermark(committed);
        fixture.dir.checkpoint([&fixture.log].into_iter()).unwrap();
        flip.into_iter().for_each(|(batch, bit)| fixture.flip(batch, 15, bit));
        let epoch_path = fixture.locate(0).0.with_file_name("leader-epoch-checkpoint");
        let Fixture { dir, log, path, .. } = fixture;
        drop((log, dir));
        epoch_file.map_or_else(|| fs::remove_file(&epoch_path), |text| fs::write(&epoch_path, text)).unwrap();
        // The second recovery finds the rebuilt epochs in the file.
        for recovery in 1..=2 {
            let dir = open_dir(&FaultyDisk::default(), path.path());
            let log = dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
            let offsets = (log.checkpointed_high_watermark(), log.log_end_offset());
            assert_eq!(offsets, (expected, 24), "{epoch_file:?}, flip {flip:?}, recovery {recovery}");
        }
    }
}

#[test]
fn a_wrong_epoch_that_recovery_cannot_look_up_costs_only_its_own_batch() {
    for (batch, byte) in (0..BATCHES - 2).flat_map(|batch| [(batch, 12), (batch, 15)]) {
        let fixture = Fixture::new(10, false);
        let (segment, position) = fixture.locate(batch);
        let Fixture { dir, log, path, .. } = fixture;
        drop((log, dir));
        flip_bit(&segment, position + byte, 3);
        fs::remove_file(segment.with_file_name("leader-epoch-checkpoint")).unwrap();
        let dir = open_dir(&FaultyDisk::default(), path.path());
        let log = &dir.open_replica(&partition(0), topic_id(1), config(), true).unwrap();
        let case = format!("batch {batch}, byte {byte}");
        assert_eq!((log.last_epoch(), log.first_implausible_offset(5).unwrap()), (5, None), "{case}");
        assert_eq!(log.end_offset_for_epoch(4), Some((4, if batch == 5 { 10 } else { 12 })), "{case}");
        let damaged: Vec<_> = scrub(log).iter().map(|damage| (damage.offsets.start, damage.offsets.end)).collect();
        assert_eq!(damaged, [(2 * batch as i64, 2 * batch as i64 + 2)], "{case}");
    }
}

#[test]
fn a_damaged_copy_yields_no_batch_with_a_wrong_base_offset() {
    for (batch, bit) in (0..BATCHES).flat_map(|batch| (0..7).map(move |bit| (batch, bit))) {
        let fixture = Fixture::new(10, false);
        let (intact, batch_bytes) = (read_all(&fixture.log, 0), fixture.batch_bytes as usize);
        fixture.flip(batch, 7, bit);
        fixture.dir.release_log(&fixture.log);
        fixture.dir.set_aside_damaged(&partition(0)).unwrap();
        let log = fixture.dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        for (number, next) in (0..).zip(intact.chunks(batch_bytes)) {
            let salvaged = log.salvage_next_batches().unwrap();
            let case = format!("batch {batch}, bit {bit}, at {number}");
            assert!(intact[number as usize * batch_bytes..].starts_with(&salvaged), "{case}");
            assert!(number <= batch + 1 || !salvaged.is_empty(), "{case}");
            log.append_as_follower(next.to_vec().into(), 5, 1_000).unwrap();
        }
    }
}

#[test]
fn a_wrong_base_offset_does_not_make_a_damaged_log_look_longer() {
    let flips = (8..BATCHES).flat_map(|batch| [(batch, 7, 6, None, 24), (batch, 5, 7, None, 24)]);
    // The last batch really starts at 86 if a gap up to there was copied.
    for (batch, byte, bit, gaps_end, expected) in flips.chain([(BATCHES - 1, 7, 6, Some("86\n"), 88)]) {
        let fixture = Fixture::new(10, false);
        fixture.flip(batch, byte, bit);
        if let Some(text) = gaps_end {
            fs::write(fixture.locate(batch).0.with_file_name("copied-gaps-end"), text).unwrap();
        }
        fixture.dir.release_log(&fixture.log);
        assert_eq!(fixture.dir.readable_end(&partition(0)), expected, "batch {batch}, byte {byte}");
        fixture.dir.set_aside_damaged(&partition(0)).unwrap();
        let log = fixture.dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        assert_eq!(log.damaged_copy_end_offset().unwrap(), expected, "batch {batch}, byte {byte}");
    }
}

#[test]
fn a_damaged_copy_counts_until_the_log_has_passed_its_last_epoch() {
    for wrong_epoch_batches in [0..0, 8..BATCHES] {
        let fixture = Fixture::new(10, false);
        wrong_epoch_batches.for_each(|batch| fixture.flip(batch, 15, 2));
        fixture.dir.release_log(&fixture.log);
        fixture.dir.set_aside_damaged(&partition(0)).unwrap();
        let log = fixture.dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        let ends = [4, 5, 6].map(|epoch| {
            log.append_as_leader(keyed_batch(0, 10), epoch, AppendOrigin::Client, 1_000).unwrap();
            log.damaged_copy_end_offset().unwrap()
        });
        assert_eq!(ends, [24, 24, 0]);
    }
}

#[test]
fn offline_salvage_puts_a_wrong_epoch_back_in_order() {
    for (batch, bit) in (0..BATCHES).flat_map(|batch| [0, 1, 2, 6, 14, 30, 31].map(|bit| (batch, bit))) {
        let fixture = Fixture::new(10, false);
        fixture.flip(batch, 15 - u64::from(bit / 8), bit % 8);
        let (Fixture { dir, log, path, .. }, disk) = (fixture, FaultyDisk::default());
        drop((dir, log));
        salvage::apply(&disk, path.path()).unwrap();
        let log = open_dir(&disk, path.path()).open_log(&partition(0), topic_id(1), config()).unwrap();
        let (case, bytes) = (format!("batch {batch}, bit {bit}"), read_all(&log, 0));
        assert!(scrub(&log).is_empty() && log.last_epoch() < 1000, "{case}");
        assert_eq!(batches(&bytes).count() as u64, BATCHES, "{case}");
        // The leader's test of a follower that has copied this batch.
        for copied in batches(&bytes).map(Result::unwrap) {
            let (epoch, end) = log.end_offset_for_epoch(copied.partition_leader_epoch()).unwrap();
            assert!(epoch == copied.partition_leader_epoch() && end >= copied.next_offset(), "{case}");
        }
    }
}

#[test]
fn offline_salvage_keeps_no_batch_with_a_wrong_base_offset() {
    for (batch, bit) in (0..BATCHES).flat_map(|batch| (0..7).map(move |bit| (batch, bit))) {
        let fixture = Fixture::new(10, false);
        let intact = read_all(&fixture.log, 0);
        fixture.flip(batch, 7, bit);
        let (Fixture { dir, log, batch_bytes, path }, disk) = (fixture, FaultyDisk::default());
        drop((dir, log));
        let plan = salvage::apply(&disk, path.path()).unwrap().remove(0);
        let log = open_dir(&disk, path.path()).open_log(&partition(0), topic_id(1), config()).unwrap();
        let position = |offset: i64| (offset as u64 / 2 * batch_bytes) as usize;
        let expected = intact.get(position(plan.first_offset)..position(plan.end_offset));
        assert!(Some(&read_all(&log, plan.first_offset)[..]) == expected, "batch {batch}, bit {bit}: {plan:?}");
    }
}

#[test]
fn a_compacted_log_tells_a_moved_last_batch_from_a_copied_gap_after_a_crash() {
    let cases = [(2, true), (10, true), (10, false)];
    for ((base_offset, is_flipped), has_checkpoint) in cases.into_iter().flat_map(|case| [(case, true), (case, false)])
    {
        let (disk, path, config) = (FaultyDisk::default(), tempdir(), LogConfig { compact: true, ..config() });
        let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
        let first = keyed_batch(0, 10);
        log.append_as_follower(first.clone(), 5, 1_000).unwrap();
        log.flush().unwrap();
        dir.checkpoint([&log].into_iter().filter(|_| has_checkpoint)).unwrap();
        log.append_as_follower([&i64::to_be_bytes(base_offset), &first[8..]].concat().into(), 5, 1_000).unwrap();
        drop((log, dir));
        if is_flipped {
            flip_bit(&files(path.path(), ".log")[0], first.len() as u64 + 7, 6);
        }
        let (_dir, log) = open_first_partition(&disk, path.path(), config);
        assert_eq!(log.first_implausible_offset(5).unwrap(), is_flipped.then_some(2), "at {base_offset}");
    }
}

#[test]
fn a_moved_batch_is_found_after_a_gap_at_the_start_of_a_compacted_log() {
    for is_flipped in [false, true] {
        let (disk, path, config) = (FaultyDisk::default(), tempdir(), LogConfig { compact: true, ..config() });
        let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
        log.append_as_follower([&i64::to_be_bytes(10), &keyed_batch(0, 10)[8..]].concat().into(), 5, 1_000).unwrap();
        drop((log, dir));
        if is_flipped {
            flip_bit(&files(path.path(), ".log")[0], 7, 6);
        }
        let (_dir, log) = open_first_partition(&disk, path.path(), config);
        assert_eq!(log.first_implausible_offset(5).unwrap(), is_flipped.then_some(0));
    }
}

#[test]
fn epochs_that_start_in_a_copied_gap_survive_a_crash() {
    for has_appended in [false, true] {
        let (disk, path, config) = (FaultyDisk::default(), tempdir(), LogConfig { compact: true, ..config() });
        let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
        log.expect_epochs(&[(1, 0), (2, 4), (4, 7)], 1_000).unwrap();
        if has_appended {
            let mut batch = BatchBuilder::new(9).leader_epoch(4);
            batch.append(1_000, Some(b"key"), Some(b"value"), &[]);
            log.append_as_follower(batch.build().freeze(), 4, 1_000).unwrap();
        }
        drop((log, dir));
        let log = open_dir(&disk, path.path()).open_replica(&partition(0), topic_id(1), config, true).unwrap();
        let ends = [1, 3, 4].map(|epoch| log.end_offset_for_epoch(epoch));
        assert_eq!(ends, if has_appended { [(1, 4), (2, 7), (4, 10)].map(Some) } else { [None; 3] });
        assert_eq!((scrub(&log), log.damage()), (Vec::new(), Vec::new()));
    }
}

#[test]
fn rebuilt_epochs_never_start_late_in_a_gap() {
    let cases = [
        // A power loss has come before the checksum of an added epoch was saved.
        (Some("0\n4\n1 0\n2 4\n4 7\n6 10\n"), [(1, 4), (2, 7), (4, 10)]),
        (Some("0\n3\n1 0\n2 4\n5 7\n"), [(1, 1), (1, 1), (4, 10)]),
        (None, [(1, 1), (1, 1), (4, 10)]),
    ];
    for ((file, ends), segment_bytes) in cases.into_iter().flat_map(|case| [(case, 100), (case, 1 << 20)]) {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let config = LogConfig { compact: true, segment_bytes, ..config() };
        let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
        for (starts, offset, epoch) in [(&[][..], 0, 1), (&[(2, 4), (4, 7)], 9, 4)] {
            let mut batch = BatchBuilder::new(offset).leader_epoch(epoch);
            batch.append(1_000, Some(b"key"), Some(b"value"), &[]);
            log.expect_epochs(starts, 1_000).unwrap();
            log.append_as_follower(batch.build().freeze(), 4, 1_000).unwrap();
        }
        drop((log, dir));
        let epochs = path.path().join(partition(0).to_string()).join("leader-epoch-checkpoint");
        file.map_or_else(|| fs::remove_file(&epochs), |text| fs::write(&epochs, text)).unwrap();
        let log = open_dir(&disk, path.path()).open_replica(&partition(0), topic_id(1), config, true).unwrap();
        assert_eq!([1, 3, 4].map(|epoch| log.end_offset_for_epoch(epoch)), ends.map(Some), "{file:?}");
        assert_eq!((scrub(&log), log.damage()), (Vec::new(), Vec::new()));
    }
}

#[test]
fn truncation_does_not_index_an_impossible_base_offset() {
    for bit in [6, 7] {
        let fixture = Fixture::new(10, false);
        fixture.flip(8, 0, bit);
        fixture.log.become_follower();
        assert!(matches!(fixture.log.truncate_to(22), Err(StorageError::Corrupt { .. })), "bit {bit}");
        assert_eq!(fixture.log.log_end_offset(), 2 * BATCHES as i64);
    }
}

#[test]
fn the_epoch_of_a_batch_that_contains_the_log_start_offset_is_checked() {
    for (value_bytes, batch) in [10, 20_000].into_iter().flat_map(|bytes| [0, 3, 4, 6].map(|batch| (bytes, batch))) {
        let (fixture, start) = (Fixture::new(value_bytes, false), 2 * batch as i64 + 1);
        let (segment, position) = fixture.locate(batch);
        fixture.log.advance_log_start_offset(start, 1_000).unwrap();
        for bit in 0..3 {
            let (log, case) = (&fixture.log, format!("{value_bytes} bytes, batch {batch}, bit {bit}"));
            flip_bit(&segment, position + 15, bit);
            for read in [log.read(start, 1, i64::MAX, true), log.read_zero_copy(start, 1 << 20, i64::MAX, true)] {
                assert!(matches!(read, Err(ReadError::Storage(StorageError::Corrupt { .. }))), "{case}");
            }
            let found: Vec<_> = scrub(log).into_iter().map(|damage| damage.offsets.end).collect();
            assert_eq!(found, [start + 1], "{case}");
            flip_bit(&segment, position + 15, bit);
            assert_eq!((scrub(log), log.damage()), (Vec::new(), Vec::new()), "{case}");
        }
    }
}
