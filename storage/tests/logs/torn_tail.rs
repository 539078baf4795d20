//! How recovery tells a torn write beyond the recovery point from damage to records that may have been acknowledged.

use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use protocol::records::{BatchBuilder, Codec};
use simdisk::SimDisk;
use storage::file_io::{read_file, write_file};
use storage::{Disk, LogDir, PartitionLog, SharedLimits, StorageError};
use test_support::log_fixture::{append, config, partition, plain_batch, read_all, topic_id};

const DIR: &str = "/data/orders-0";
const SEGMENT: &str = "/data/orders-0/00000000000000000000.log";
const BATCHES: usize = 4;

fn open_dir(disk: &SimDisk) -> LogDir {
    LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap()
}

fn open_log(dir: &LogDir) -> Result<PartitionLog, StorageError> {
    dir.open_log(&partition(0), topic_id(1), config())
}

fn segment(disk: &SimDisk) -> Vec<u8> {
    read_file(disk, Path::new(SEGMENT)).unwrap().unwrap()
}

/// A disk after a crash with `BATCHES` flushed batches and no recovery point. `damage` also gets a batch's size.
fn crash(value: &[u8], loses_power: bool, damage: impl Fn(&mut Vec<u8>, usize)) -> SimDisk {
    let disk = SimDisk::default();
    let dir = open_dir(&disk);
    dir.record_boot_id().unwrap();
    let log = open_log(&dir).unwrap();
    (0..BATCHES).for_each(|_| _ = append(&log, plain_batch(1, 7, value)).unwrap());
    log.flush().unwrap();
    drop((dir, log));
    if loses_power {
        disk.restart(&mut Rng::with_seed(0))
    } else {
        disk.end_process()
    }
    let mut bytes = segment(&disk);
    let batch_bytes = bytes.len() / BATCHES;
    damage(&mut bytes, batch_bytes);
    write_file(&disk, Path::new(SEGMENT), &bytes).unwrap();
    disk
}

fn assert_corrupt(disk: &SimDisk, case: &str) {
    let before = segment(disk);
    let opened = open_log(&open_dir(disk)).map(|log| log.log_end_offset());
    assert!(matches!(opened, Err(StorageError::Corrupt { .. })), "{case}: {opened:?}");
    assert!(segment(disk) == before, "{case}: the segment was changed");
}

fn copies(disk: &SimDisk) -> Vec<Vec<u8>> {
    let names = disk.list(Path::new(DIR)).unwrap().into_iter().filter(|(name, _)| name.ends_with(".truncated"));
    names.map(|(name, _)| read_file(disk, &Path::new(DIR).join(name)).unwrap().unwrap()).collect()
}

#[test]
fn flipped_bit_before_intact_batches_is_never_a_torn_write() {
    for (value_bytes, loses_power) in [(10, false), (10, true), (1_500, false), (1_500, true)] {
        // Every field but the leader epoch, which no later batch contradicts as an invalid batch.
        for position in (0..12).chain(16..70).chain([value_bytes + 60]) {
            let disk = crash(&vec![b'v'; value_bytes], loses_power, |bytes, batch| bytes[batch + position] ^= 4);
            assert_corrupt(&disk, &format!("byte {position} of {value_bytes}, power loss: {loses_power}"));
        }
    }
}

#[test]
fn without_a_reboot_neither_a_hole_nor_a_damaged_last_batch_is_a_torn_write() {
    assert_corrupt(&crash(&[b'v'; 1_500], false, |bytes, _| bytes[2_048..2_560].fill(0)), "hole");
    for position in [0, 9, 16, 100] {
        let disk = crash(&[b'v'; 1_500], false, |bytes, batch| bytes[(BATCHES - 1) * batch + position] ^= 4);
        assert_corrupt(&disk, &format!("byte {position} of the last batch"));
    }
}

#[test]
fn whole_last_batch_that_overlaps_its_predecessor_is_damage() {
    for (number, mask) in [(BATCHES - 2, 0x40), (BATCHES - 1, 1)] {
        let disk = crash(&[b'v'; 100], true, |bytes, batch| bytes[number * batch + 7] ^= mask);
        assert_corrupt(&disk, &format!("batch {number}"));
    }
}

#[test]
fn leading_zeros_of_a_base_offset_at_the_end_of_a_sector_are_no_hole() {
    let overhead_bytes = plain_batch(1, 7, &[b'v'; 400]).len() - 400;
    for start in 505..512 {
        let disk = crash(&vec![b'v'; start - overhead_bytes], true, |bytes, _| bytes[start + 100] ^= 1);
        assert_corrupt(&disk, &format!("the second batch starts at byte {start}"));
    }
}

#[test]
fn hole_after_a_power_loss_is_truncated_and_reported_and_a_copy_is_kept() {
    let disk = crash(&[b'v'; 1_500], true, |bytes, _| bytes[2_048..2_560].fill(0));
    let damaged = segment(&disk);
    let dir = open_dir(&disk);
    assert_eq!(open_log(&dir).unwrap().log_end_offset(), 1);
    assert!([segment(&disk), copies(&disk).concat()].concat() == damaged);
    assert!(dir.was_truncated(&partition(0)) && !dir.was_truncated(&partition(1)));

    drop(dir);
    disk.restart(&mut Rng::with_seed(1));
    let dir = open_dir(&disk);
    assert!(dir.was_truncated(&partition(0)), "a crash before the report must not restore the trust");
    dir.forget_truncations().unwrap();
    drop(dir);
    assert!(!open_dir(&disk).was_truncated(&partition(0)));
}

#[test]
fn batch_inside_the_value_of_a_torn_batch_is_no_evidence_of_damage() {
    let value = [&plain_batch(1, 7, b"inner")[..], &[b'v'; 100]].concat();
    let disk = crash(&value, false, |bytes, _| bytes.truncate(bytes.len() - 10));
    assert_eq!(open_log(&open_dir(&disk)).unwrap().log_end_offset(), BATCHES as i64 - 1);
}

#[test]
fn accepting_the_loss_removes_only_the_damaged_batch() {
    for (damaged, end_offset) in [(1, BATCHES), (BATCHES - 1, BATCHES - 1)] {
        let disk = crash(&[b'v'; 200], false, |bytes, batch| bytes[damaged * batch + 100] ^= 1);
        let before = segment(&disk);
        let mut intact: Vec<&[u8]> = before.chunks(before.len() / BATCHES).collect();
        let tail = intact[damaged..].concat();
        intact.remove(damaged);
        let dir = open_dir(&disk);
        let log = dir.accept_loss(&partition(0), || open_log(&dir)).unwrap();
        assert_eq!(log.log_end_offset(), end_offset as i64);
        assert!(read_all(&log, 0) == intact.concat() && copies(&disk) == [tail]);
    }
}

#[test]
fn zeros_of_a_compression_trailer_are_no_sign_of_a_torn_write() {
    for codec in [Codec::Lz4, Codec::Gzip] {
        let disk = crash(b"v", false, |bytes, _| {
            let mut batch = BatchBuilder::new(BATCHES as i64).codec(codec, None);
            batch.append(7, None, Some(b"value"), &[]);
            let mut batch = batch.build();
            batch[30] ^= 1;
            bytes.extend(batch);
        });
        assert_corrupt(&disk, &format!("{codec:?}"));
    }
}
