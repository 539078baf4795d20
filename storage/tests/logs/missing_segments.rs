//! A missing segment passes neither for retention nor for compaction, even if the segment manifest is lost too.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use fastrand::Rng;
use protocol::records::BatchBuilder;
use simdisk::SimDisk;
use storage::{AppendOrigin, Disk, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError};
use test_support::log_fixture::{config, partition, topic_id};

const SEGMENTS: i64 = 4;
const MANIFEST: &str = "/data/orders-0/segment-manifest";
const EPOCHS: &str = "/data/orders-0/leader-epoch-checkpoint";
const INVENTORY: &str = "/data/ottla-partition-inventory";
const LOG_STARTS: &str = "/data/log-start-offset-checkpoint";

fn open_dir(disk: &SimDisk) -> LogDir {
    LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap()
}

fn open(dir: &LogDir, is_replicated: bool) -> Result<PartitionLog, StorageError> {
    let config = LogConfig { segment_bytes: 100, compact: true, ..config() };
    dir.open_replica(&partition(0), topic_id(1), config, is_replicated)
}

fn append(log: &PartitionLog) {
    let mut batch = BatchBuilder::new(0);
    batch.append(7, Some(b"key"), Some(b"value"), &[]);
    log.append_as_leader(batch.build().freeze(), 0, AppendOrigin::Client, 7).unwrap();
}

/// Leaves a cleanly closed log with one record in each segment.
fn populate(start_offset: i64) -> SimDisk {
    let disk = SimDisk::default();
    let dir = open_dir(&disk);
    let log = open(&dir, true).unwrap();
    (0..SEGMENTS).for_each(|_| append(&log));
    log.advance_log_start_offset(start_offset, 7).unwrap();
    log.close().unwrap();
    dir.close_clean([&log].into_iter()).unwrap();
    disk
}

fn segment(base_offset: i64) -> PathBuf {
    format!("/data/orders-0/{base_offset:020}.log").into()
}

#[test]
fn last_batch_that_has_moved_to_the_recovery_point_does_not_hide_a_missing_segment() {
    // With the second start offset, only the damaged segment remains.
    for (start_offset, start) in [(0, 1), (0, 2), (2, 1), (2, 2)] {
        let disk = populate(start_offset);
        [Path::new(MANIFEST), &segment(3)].into_iter().for_each(|path| disk.remove_file(path).unwrap());
        disk.open(&segment(2), false).unwrap().write_at(&3_i64.to_be_bytes(), 0).unwrap();
        (1..start).for_each(|_| drop(open(&open_dir(&disk), true)));
        let opened = open(&open_dir(&disk), true);
        assert!(
            matches!(&opened, Err(StorageError::Corrupt { path, .. }) if *path == segment(2)),
            "from {start_offset}, start {start}: {opened:?}"
        );
    }
}

#[test]
fn copied_gap_before_the_last_batch_of_a_log_that_never_rolled_is_no_damage() {
    for (start_offset, is_recorded) in [(0, true), (0, false), (2, true), (2, false)] {
        let disk = SimDisk::default();
        let dir = open_dir(&disk);
        let log = open(&dir, true).unwrap();
        log.reset_to(start_offset).unwrap();
        let mut batch = BatchBuilder::new(5);
        batch.append(7, Some(b"key"), Some(b"value"), &[]);
        log.append_as_follower(batch.build().freeze(), 0, 7).unwrap();
        log.flush().unwrap();
        dir.checkpoint([&log].into_iter()).unwrap();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(0));
        if !is_recorded {
            disk.remove_file(Path::new("/data/orders-0/copied-gaps-end")).unwrap();
        }
        assert_eq!(open(&open_dir(&disk), true).unwrap().log_end_offset(), 6);
    }
}

#[test]
fn directory_of_a_new_replica_is_missed_after_a_power_loss_before_any_checkpoint() {
    for seed in 0..50 {
        let disk = SimDisk::default();
        let dir = open_dir(&disk);
        let log = open(&dir, true).unwrap();
        append(&log);
        if seed % 2 == 0 {
            log.flush().unwrap();
        } else {
            // Recovery flushes what a killed process has left.
            disk.end_process();
            assert_eq!(open(&open_dir(&disk), true).unwrap().log_end_offset(), 1);
        }
        disk.restart(&mut Rng::with_seed(seed));
        disk.rename(Path::new("/data/orders-0"), Path::new("/data/elsewhere")).unwrap();
        assert!(open_dir(&disk).is_missing(&partition(0), topic_id(1)), "seed {seed}");
    }
}

#[test]
fn manifest_survives_a_power_loss_after_a_clean_shutdown() {
    for seed in 0..50 {
        let start_offset = [0, SEGMENTS][seed as usize % 2];
        let disk = populate(start_offset);
        disk.restart(&mut Rng::with_seed(seed));
        [segment(start_offset), EPOCHS.into()].iter().for_each(|path| disk.remove_file(path).unwrap());
        assert!(matches!(open(&open_dir(&disk), false), Err(StorageError::Corrupt { .. })), "seed {seed}");
    }
}

#[test]
fn replica_without_its_manifest_notices_a_missing_segment_until_the_loss_is_accepted() {
    for (start_offset, missing, lost) in [
        (0, 0, &[MANIFEST][..]),
        (0, 0, &[MANIFEST, EPOCHS]),
        (1, 1, &[MANIFEST]),
        (0, 2, &[MANIFEST]),
        (0, 2, &[MANIFEST, INVENTORY]),
    ] {
        let disk = populate(start_offset);
        lost.iter().map(PathBuf::from).chain([segment(missing)]).for_each(|path| disk.remove_file(&path).unwrap());
        for _restart in 0..2 {
            let dir = open_dir(&disk);
            assert!(matches!(open(&dir, true), Err(StorageError::Corrupt { .. })), "segment {missing} and {lost:?}");
            dir.trim_to_intact(&partition(0)).unwrap();
        }
        let dir = open_dir(&disk);
        let log = dir.accept_loss(&partition(0), || open(&dir, true)).unwrap();
        assert_eq!((log.segment_count() as i64, log.log_end_offset()), (SEGMENTS - start_offset - 1, SEGMENTS));
    }
}

#[test]
fn only_replica_without_its_manifest_notices_that_its_first_segment_is_missing() {
    for start_offset in [0, 1] {
        let disk = populate(start_offset);
        [MANIFEST.into(), segment(start_offset)].iter().for_each(|path| disk.remove_file(path).unwrap());
        let dir = open_dir(&disk);
        assert!(matches!(open(&dir, false), Err(StorageError::Corrupt { .. })), "from {start_offset}");
        assert_eq!(dir.accept_loss(&partition(0), || open(&dir, false)).unwrap().log_start_offset(), start_offset + 1);
    }
}

#[test]
fn gaps_need_no_manifest_after_an_earlier_release_has_run() {
    let disk = populate(0);
    disk.remove_file(&segment(2)).unwrap();
    LogDir::discard_file_records(&disk, Path::new("/data")).unwrap();
    assert_eq!(open(&open_dir(&disk), true).unwrap().log_end_offset(), SEGMENTS);
}

#[test]
fn only_replica_notices_the_loss_of_its_only_segment_before_the_first_checkpoint() {
    for also_lost in [None, Some(INVENTORY)] {
        let disk = SimDisk::default();
        let log = open(&open_dir(&disk), false).unwrap();
        append(&log);
        log.flush().unwrap();
        drop(log);
        disk.end_process();
        also_lost.map(PathBuf::from).into_iter().chain([segment(0)]).for_each(|path| disk.remove_file(&path).unwrap());
        let dir = open_dir(&disk);
        assert!(matches!(open(&dir, false), Err(StorageError::Corrupt { .. })), "{also_lost:?}");
        append(&dir.accept_loss(&partition(0), || open(&dir, false)).unwrap());
    }
}

#[test]
fn any_one_file_accounts_for_deleted_segments() {
    for start_offset in [2, SEGMENTS] {
        for lost in [[MANIFEST, EPOCHS], [MANIFEST, LOG_STARTS], [EPOCHS, LOG_STARTS]] {
            let disk = populate(start_offset);
            lost.iter().for_each(|path| disk.remove_file(Path::new(path)).unwrap());
            for _restart in 0..2 {
                assert_eq!(open(&open_dir(&disk), true).unwrap().log_start_offset(), start_offset, "{lost:?}");
            }
        }
    }
}

#[test]
fn replica_that_may_lack_its_last_segment_counts_as_truncated() {
    for kept in [0, 1, SEGMENTS - 1, SEGMENTS] {
        let disk = populate(0);
        let before_checkpoint = [MANIFEST, "/data/recovery-point-offset-checkpoint", "/data/.kafka_cleanshutdown"];
        let final_snapshot = segment(SEGMENTS).with_extension("snapshot");
        let lost = before_checkpoint.into_iter().map(PathBuf::from).chain([final_snapshot]);
        lost.chain((kept..SEGMENTS).map(segment)).for_each(|path| disk.remove_file(&path).unwrap());
        // Old snapshots are removed in time.
        drop(disk.remove_file(&segment(1).with_extension("snapshot")));
        let dir = open_dir(&disk);
        assert_eq!(open(&dir, true).unwrap().log_end_offset(), kept);
        assert_eq!(dir.was_truncated(&partition(0)), kept < SEGMENTS, "{kept} segments are left");
    }
}

#[test]
fn replica_without_segments_counts_as_truncated_if_the_evidence_is_damaged() {
    for [damaged, lost] in [[MANIFEST, EPOCHS], [EPOCHS, MANIFEST]] {
        let disk = populate(0);
        storage::file_io::write_file(&disk, Path::new(damaged), b"damaged").unwrap();
        let lost = [lost, "/data/recovery-point-offset-checkpoint", "/data/.kafka_cleanshutdown"].map(PathBuf::from);
        lost.into_iter().chain((0..SEGMENTS).map(segment)).for_each(|path| disk.remove_file(&path).unwrap());
        let dir = open_dir(&disk);
        assert_eq!(open(&dir, true).unwrap().log_end_offset(), 0);
        assert!(dir.was_truncated(&partition(0)), "{damaged}");
    }
}

#[test]
fn replica_whose_directory_is_emptied_before_the_first_checkpoint_counts_as_truncated() {
    for seed in 0..20 {
        let disk = SimDisk::default();
        let log = open(&open_dir(&disk), true).unwrap();
        append(&log);
        log.flush().unwrap();
        drop(log);
        disk.restart(&mut Rng::with_seed(seed));
        let path = Path::new("/data/orders-0");
        disk.list(path).unwrap().iter().for_each(|(name, _)| disk.remove_file(&path.join(name)).unwrap());
        let dir = open_dir(&disk);
        assert_eq!(open(&dir, true).unwrap().log_end_offset(), 0);
        assert!(dir.was_truncated(&partition(0)), "seed {seed}");
    }
}

#[test]
fn new_replica_that_starts_late_opens_after_a_crash() {
    let disk = SimDisk::default();
    open(&open_dir(&disk), true).unwrap().reset_to(396).unwrap();
    disk.restart(&mut Rng::with_seed(0));
    assert_eq!(open(&open_dir(&disk), true).unwrap().log_start_offset(), 396);
}

#[test]
fn zeroed_time_indexes_expire_nothing_without_the_manifest() {
    for start_offset in [0, SEGMENTS - 1] {
        let disk = populate(start_offset);
        disk.remove_file(Path::new(MANIFEST)).unwrap();
        disk.open(&segment(start_offset).with_extension("timeindex"), false).unwrap().write_at(&[0; 12], 0).unwrap();
        let config = LogConfig { retention_ms: Some(5), delete: true, ..config() };
        assert_eq!(open(&open_dir(&disk), false).unwrap().expired_end_offset(&config, 10), start_offset);
    }
}
