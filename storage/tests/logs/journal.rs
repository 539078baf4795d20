//! Tests of the journal, the write-ahead log that all partitions share: what a commit costs, when a log bypasses the
//! journal, and how replay treats damaged or mismatched files.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use fastrand::Rng;
use protocol::records::BatchBuilder;
use simdisk::SimDisk;
use storage::file_io::{read_file, write_file};
use storage::{CheckpointScope, Disk, Journal, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError, salvage};
use test_support::compaction_model::NoThrottle;
use test_support::log_fixture::{
    Fault, FaultyDisk, Operation, append, config, open_dir, partition, plain_batch, read_all, tempdir, topic_id,
};

const FORMAT: &str = "/data/ottla-format";
const JOURNAL: &str = "/data/ottla-journal";
const SEGMENT: &str = "/data/orders-0/00000000000000000000.log";
const JOURNAL_BYTES: u64 = 256 << 10;
const BLOCK_BYTES: u64 = 4096;
/// The number of records that [`crashed_disk`] commits to the journal, one per journal frame, after the flushed record
/// at offset 0.
const COMMITS: i64 = 5;

fn open_sim(disk: &SimDisk) -> LogDir {
    LogDir::open(Arc::new(disk.clone()), Path::new("/data"), SharedLimits::default()).unwrap()
}

fn open_first(dir: &LogDir) -> Result<PartitionLog, StorageError> {
    dir.open_log(&partition(0), topic_id(1), config())
}

/// Opens a log whose files are durable, so that it can use the journal.
fn flushed_log(dir: &LogDir, index: i32, config: LogConfig) -> PartitionLog {
    let log = dir.open_log(&partition(index), topic_id(1), config).unwrap();
    append(&log, plain_batch(1, 7, b"flushed")).unwrap();
    log.flush().unwrap();
    log
}

fn append_and_commit(log: &PartitionLog, value: &[u8]) -> Option<i64> {
    append(log, plain_batch(1, 7, value)).unwrap();
    PartitionLog::commit_to_journal(&[log])[0]
}

fn content(disk: &SimDisk, path: &str) -> Option<Vec<u8>> {
    read_file(disk, Path::new(path)).unwrap()
}

fn replace(disk: &SimDisk, path: &str, bytes: &[u8]) {
    write_file(disk, Path::new(path), bytes).unwrap();
}

fn flip_bit(disk: &SimDisk, position: u64) {
    let mut journal = content(disk, JOURNAL).unwrap();
    journal[position as usize] ^= 1;
    replace(disk, JOURNAL, &journal);
}

/// Returns the disk of a broker that was killed after committing records to the journal. With `loses_power`, the
/// segment file has lost those records, so the journal has the only copy.
fn crashed_disk(loses_power: bool) -> SimDisk {
    let disk = SimDisk::default();
    let dir = open_sim(&disk);
    let log = flushed_log(&dir, 0, config());
    let flushed = content(&disk, SEGMENT).unwrap();
    dir.journal().create(JOURNAL_BYTES).unwrap();
    for offset in 1..=COMMITS {
        assert_eq!(append_and_commit(&log, b"committed"), Some(offset + 1));
    }
    drop((dir, log));
    disk.end_process();
    if loses_power {
        disk.restart(&mut Rng::with_seed(0));
        replace(&disk, SEGMENT, &flushed);
    }
    disk
}

#[test]
fn one_flush_makes_many_logs_durable() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    let logs: Vec<_> = (0..40).map(|index| flushed_log(&dir, index, config())).collect();
    dir.journal().create(4 << 20).unwrap();
    // Together, these batches need several journal frames.
    logs.iter().for_each(|log| _ = append(log, plain_batch(1, 7, &[1; 30_000])).unwrap());
    let before = disk.syncs();
    assert_eq!(PartitionLog::commit_to_journal(&logs.iter().collect::<Vec<_>>()), [Some(2); 40]);
    assert_eq!(disk.syncs() - before, 1);
    assert!(logs.iter().all(|log| (log.flushed_offset(), log.durable_offset()) == (1, 2)));

    let expected = read_all(&logs[0], 0);
    drop((dir, logs));
    for index in 0..40 {
        let segment = path.path().join(format!("orders-{index}/00000000000000000000.log"));
        std::fs::File::options().write(true).open(segment).unwrap().set_len(1_000).unwrap();
    }
    let dir = open_dir(&disk, path.path());
    for index in 0..40 {
        assert!(read_all(&dir.open_log(&partition(index), topic_id(1), config()).unwrap(), 0) == expected);
    }
}

#[test]
fn replay_with_a_clock_that_went_back_does_not_age_the_records() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    let log = flushed_log(&dir, 0, config());
    dir.journal().create(JOURNAL_BYTES).unwrap();
    assert_eq!(append_and_commit(&log, b"committed"), Some(2));
    drop((dir, log));
    let segment = std::fs::File::open(path.path().join("orders-0/00000000000000000000.log")).unwrap();
    let now = SystemTime::now();
    segment.set_modified(now + Duration::from_hours(48)).unwrap();
    assert_eq!(open_first(&open_dir(&disk, path.path())).unwrap().log_end_offset(), 2);
    assert!(segment.metadata().unwrap().modified().unwrap() > now + Duration::from_hours(47));
}

#[test]
fn new_logs_large_appends_and_a_full_ring_bypass_the_journal() {
    let dir = open_sim(&SimDisk::default());
    let log = dir.open_log(&partition(0), topic_id(1), LogConfig { segment_bytes: 1 << 30, ..config() }).unwrap();
    dir.journal().create(2 * Journal::ENTRY_MAX_BYTES).unwrap();
    assert_eq!(append_and_commit(&log, b"the directory is not durable yet"), None);
    log.flush().unwrap();
    assert_eq!(append_and_commit(&log, &vec![0; Journal::ENTRY_MAX_BYTES as usize]), None);
    log.flush().unwrap();
    let commits = (0..1_000).take_while(|_| append_and_commit(&log, b"small").is_some()).count() as u64;
    assert_eq!(commits, dir.journal().capacity_bytes() / BLOCK_BYTES);
    dir.journal().checkpoint(CheckpointScope::All).unwrap();
    assert_eq!(append_and_commit(&log, b"small"), Some(log.log_end_offset()));
}

#[test]
fn format_file_records_whether_the_directory_has_a_journal() {
    let disk = crashed_disk(true);
    let format = || content(&disk, FORMAT).unwrap();
    assert_eq!(format(), b"version=4\njournal=true\n");
    let dir = open_sim(&disk);
    assert_eq!((format(), content(&disk, JOURNAL)), (b"version=4\n".to_vec(), None));
    dir.journal().create(JOURNAL_BYTES).unwrap();
    assert_eq!(format(), b"version=4\njournal=true\n");
    dir.close_clean(std::iter::empty()).unwrap();
    assert_eq!((format(), content(&disk, JOURNAL)), (b"version=4\n".to_vec(), None));
    assert!(matches!(dir.journal().create(JOURNAL_BYTES), Err(StorageError::Closed)));
}

#[test]
fn directory_in_format_3_needs_its_journal_and_returns_to_format_2() {
    let disk = crashed_disk(true);
    replace(&disk, FORMAT, b"version=3\n");
    assert_eq!(open_first(&open_sim(&disk)).unwrap().log_end_offset(), COMMITS + 1);
    assert_eq!(content(&disk, FORMAT).unwrap(), b"version=2\n");
    replace(&disk, FORMAT, b"version=3\n");
    assert!(open_sim(&disk).check_journal().is_err());
}

#[test]
fn either_copy_of_the_header_is_enough() {
    for position in [20, BLOCK_BYTES + 20] {
        let disk = crashed_disk(true);
        flip_bit(&disk, position);
        assert_eq!(open_first(&open_sim(&disk)).unwrap().log_end_offset(), COMMITS + 1);
    }
}

#[test]
fn no_log_opens_after_journal_damage_until_the_loss_is_accepted() {
    type Damage = fn(&SimDisk);
    let damages: [(&str, Damage); 4] = [
        ("a flushed frame is corrupt", |disk| flip_bit(disk, 3 * BLOCK_BYTES + 100)),
        ("its header is corrupt", |disk| [20, BLOCK_BYTES + 20].into_iter().for_each(|at| flip_bit(disk, at))),
        ("the file was truncated", |disk| replace(disk, JOURNAL, &content(disk, JOURNAL).unwrap()[..13_000])),
        ("the file is missing", |disk| disk.remove_file(Path::new(JOURNAL)).unwrap()),
    ];
    for (reason, damage) in damages {
        let disk = crashed_disk(true);
        damage(&disk);
        for _ in 0..2 {
            let dir = open_sim(&disk);
            let error = open_first(&dir).unwrap_err().to_string();
            assert!(error.contains(reason) && error.contains("/data/ottla-journal.accept-loss"), "{error}");
            assert!(dir.lost_page_cache() && !dir.is_journal_loss_accepted());
        }
        replace(&disk, "/data/ottla-journal.accept-loss", b"");
        let dir = open_sim(&disk);
        assert!(dir.is_journal_loss_accepted());
        dir.discard_damaged_journal().unwrap();
        assert!(dir.check_journal().is_ok() && !dir.is_journal_loss_accepted());
        // Accepting the journal's loss is not enough if the frames after the corrupt one prove that this log lacks
        // records. The log then stays corrupt until it has its own `.accept-loss` file.
        let is_known_to_be_incomplete = matches!(open_first(&dir), Err(StorageError::Corrupt { .. }));
        assert_eq!(is_known_to_be_incomplete, reason == "a flushed frame is corrupt", "{reason}");
    }
}

#[test]
fn overwritten_frames_are_not_taken_for_the_end_of_the_journal() {
    let (ring, last_frame) = (2 * BLOCK_BYTES as usize, (1 + COMMITS as usize) * BLOCK_BYTES as usize);
    for (start, byte) in [(ring, 0), (ring, 0x5a), (last_frame, 0)] {
        let disk = crashed_disk(true);
        let mut journal = content(&disk, JOURNAL).unwrap();
        journal[start..].fill(byte);
        replace(&disk, JOURNAL, &journal);
        let dir = open_sim(&disk);
        let error = dir.check_journal().unwrap_err().to_string();
        assert!(error.contains("flushed frames were overwritten") && dir.was_truncated(&partition(0)), "{error}");
    }
}

#[test]
fn zeros_that_reach_beyond_the_last_frame_are_not_taken_for_a_torn_write() {
    for is_next_block_zeroed in [false, true] {
        let disk = crashed_disk(true);
        let mut journal = content(&disk, JOURNAL).unwrap();
        let (frame_end, length) = ((2 + COMMITS as usize) * BLOCK_BYTES as usize, BLOCK_BYTES as usize);
        journal[frame_end - length + 100..][..length - 100 + length * usize::from(is_next_block_zeroed)].fill(0);
        replace(&disk, JOURNAL, &journal);
        assert_eq!(open_sim(&disk).check_journal().is_err(), is_next_block_zeroed);
    }
}

#[test]
fn records_of_zeros_from_an_earlier_lap_are_no_damage() {
    for commits in 20..50 {
        let disk = SimDisk::default();
        let dir = open_sim(&disk);
        let log = flushed_log(&dir, 0, config());
        dir.journal().create(JOURNAL_BYTES).unwrap();
        for commit in 0..commits {
            append_and_commit(&log, &vec![0; 9_000 + 4_000 * (commit % 3)]).unwrap();
            if commit % 4 == 0 {
                dir.journal().checkpoint(CheckpointScope::All).unwrap();
            }
        }
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(0));
        assert_eq!(open_first(&open_sim(&disk)).unwrap().log_end_offset(), commits as i64 + 1);
    }
}

#[test]
fn invalid_last_frame_makes_every_log_suspect() {
    assert!(!open_sim(&crashed_disk(true)).was_truncated(&partition(0)));
    // The frame's header, and the start of its entry.
    for byte in 0..=100 {
        let disk = crashed_disk(true);
        flip_bit(&disk, (1 + COMMITS as u64) * BLOCK_BYTES + byte);
        let dir = open_sim(&disk);
        assert_eq!(open_first(&dir).unwrap().log_end_offset(), COMMITS, "byte {byte}");
        assert!(dir.was_truncated(&partition(0)) && dir.was_truncated(&partition(1)), "byte {byte}");
    }
}

#[test]
fn corrupt_frame_loses_nothing_if_the_machine_kept_running() {
    let disk = crashed_disk(false);
    flip_bit(&disk, 3 * BLOCK_BYTES + 100);
    assert_eq!(open_first(&open_sim(&disk)).unwrap().log_end_offset(), COMMITS + 1);
    disk.restart(&mut Rng::with_seed(1));
    assert_eq!(open_first(&open_sim(&disk)).unwrap().log_end_offset(), COMMITS + 1);
}

#[test]
fn segment_that_lost_flushed_records_is_reported_and_gets_no_hole() {
    let disk = crashed_disk(true);
    replace(&disk, SEGMENT, b"");
    assert!(matches!(open_first(&open_sim(&disk)), Err(StorageError::Corrupt { .. })));
    assert_eq!(content(&disk, SEGMENT).unwrap(), b"");
}

#[test]
fn journal_from_before_a_truncation_does_not_overwrite_the_new_records() {
    let disk = crashed_disk(true);
    let stale_journal = content(&disk, JOURNAL).unwrap();
    let dir = open_sim(&disk);
    let log = open_first(&dir).unwrap();
    log.truncate_to(3).unwrap();
    for offset in 3..10 {
        let mut builder = BatchBuilder::new(offset).leader_epoch(9);
        builder.append(7, None, Some(b"new epoch"), &[]);
        log.append_as_follower(builder.build().freeze(), 9, 7).unwrap();
    }
    drop((dir, log));
    let segment = content(&disk, SEGMENT);
    replace(&disk, JOURNAL, &stale_journal);
    let error = open_sim(&disk).check_journal().unwrap_err().to_string();
    assert!(error.contains("has other records at the same offsets"), "{error}");
    assert!(content(&disk, SEGMENT) == segment);
}

#[test]
fn replay_leaves_compacted_segments_alone() {
    let disk = SimDisk::default();
    let compacted = LogConfig { segment_bytes: 400, compact: true, min_cleanable_dirty_ppm: 0, ..config() };
    let open = || {
        let dir = open_sim(&disk);
        let log = dir.open_log(&partition(0), topic_id(1), compacted.clone()).unwrap();
        (dir, log)
    };
    let (dir, log) = open();
    dir.journal().create(JOURNAL_BYTES).unwrap();
    for number in 0..30 {
        let mut builder = BatchBuilder::new(0);
        builder.append(7, Some(b"key"), Some(&[number]), &[]);
        append(&log, builder.build().freeze()).unwrap();
        PartitionLog::commit_to_journal(&[&log])[0].unwrap_or_else(|| log.flush().unwrap());
    }
    let size_bytes = log.size_bytes();
    log.compact(1_000, 1 << 20, &NoThrottle).unwrap();
    assert!(log.size_bytes() < size_bytes / 2 && dir.journal().used_bytes() > 20 * BLOCK_BYTES);
    let expected = read_all(&log, 0);
    drop((dir, log));
    disk.restart(&mut Rng::with_seed(0));
    assert!(read_all(&open().1, 0) == expected);
}

#[test]
fn salvage_keeps_the_records_of_the_journal() {
    let (disk, data) = (crashed_disk(true), Path::new("/data"));
    let planned = salvage::plan(&disk, data).unwrap();
    assert_eq!((planned[0].end_offset, planned[0].claimed_offset), (COMMITS + 1, COMMITS + 1));
    assert_eq!(salvage::apply(&disk, data).unwrap(), planned);
    assert_eq!(open_first(&open_sim(&disk)).unwrap().log_end_offset(), COMMITS + 1);
}

#[test]
fn disk_that_fills_up_while_the_journal_is_removed_stays_online() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    let log = flushed_log(&dir, 0, config());
    for offset in 1..3 {
        disk.clear_faults();
        dir.journal().create(JOURNAL_BYTES).unwrap();
        assert_eq!(append_and_commit(&log, b"committed"), Some(offset + 1));
        let error = std::io::ErrorKind::StorageFull;
        disk.inject(Fault { operation: Operation::Write, suffix: ".tmp", after: 0, times: 1, error });
        dir.journal().remove().unwrap();
        assert_eq!(disk.failures(), offset.unsigned_abs());
    }
    drop((dir, log));
    let dir = open_dir(&disk, path.path());
    assert_eq!(open_first(&dir).unwrap().log_end_offset(), 3);
    assert!(!dir.journal().path().exists());
}

/// Commits, flushes and checkpoints run on their own threads, as in the broker.
#[test]
fn concurrent_flushes_and_checkpoints_lose_no_committed_record() {
    for seed in 0..20 {
        let disk = SimDisk::without_stale_data();
        let dir = open_sim(&disk);
        let log = flushed_log(&dir, 0, LogConfig { segment_bytes: 20_000, ..config() });
        dir.journal().create(JOURNAL_BYTES).unwrap();
        disk.fail_power_after(500 + 100 * seed);
        std::thread::scope(|scope| {
            scope.spawn(|| (0..100_000).all(|_| append(&log, plain_batch(1, 7, b"v")).is_ok()));
            scope.spawn(|| (0..100_000).all(|_| log.flush().is_ok()));
            scope.spawn(|| (0..100_000).all(|_| dir.journal().checkpoint(CheckpointScope::Older).is_ok()));
            (0..100_000).all(|_| PartitionLog::commit_to_journal(&[&log])[0].is_some() || log.flush().is_ok());
        });
        let durable_offset = log.durable_offset();
        drop((dir, log));
        disk.restart(&mut Rng::with_seed(seed));
        assert!(open_first(&open_sim(&disk)).unwrap().log_end_offset() >= durable_offset, "seed {seed}");
    }
}
