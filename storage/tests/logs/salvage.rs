//! Salvaging copies of a data directory that were taken file by file during appends, deletions and compaction.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use protocol::records::{BatchBuilder, batches};
use simdisk::run_seeds;
use storage::salvage::{self, PartitionPlan};
use storage::{LogConfig, LogDir, PartitionLog, SharedLimits, StorageError};
use test_support::compaction_model::NoThrottle;
use test_support::log_fixture::{
    FaultyDisk, append, config, files, open_dir, open_first_partition, partition, plain_batch, read_all, tempdir,
    topic_id,
};

fn small_segments(compact: bool) -> LogConfig {
    LogConfig { segment_bytes: 600, index_interval_bytes: 100, compact, ..config() }
}

/// A log directory that is in use. The value of each record is its offset.
struct LiveDir {
    dir: LogDir,
    log: PartitionLog,
    rng: Rng,
}

impl LiveDir {
    fn run_workload(&mut self, steps: usize) {
        for _ in 0..steps {
            let (start, end) = (self.log.log_start_offset(), self.log.log_end_offset());
            match self.rng.u8(..12) {
                0 => drop(self.log.advance_log_start_offset((start + self.rng.i64(0..9)).min(end), 1_000).unwrap()),
                1 if self.log.config().compact => drop(self.log.compact(1_000, 1 << 16, &NoThrottle).unwrap()),
                1..4 => {
                    self.log.flush().unwrap();
                    self.log.set_high_watermark(end);
                    self.dir.checkpoint([&self.log].into_iter()).unwrap();
                }
                _ => {
                    let mut batch = BatchBuilder::new(0).producer(7, 0, end as i32);
                    for offset in end..end + self.rng.i64(1..4) {
                        batch.append(1_000, Some(&[self.rng.u8(..20)]), Some(&offset.to_be_bytes()), &[]);
                    }
                    append(&self.log, batch.build().freeze()).unwrap();
                }
            }
        }
    }
}

/// Every file below `root`, by its relative path.
fn contents(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let (mut found, mut dirs) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(dir) = dirs.pop() {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                dirs.push(path);
            } else {
                found.insert(path.strip_prefix(root).unwrap().to_owned(), fs::read(&path).unwrap());
            }
        }
    }
    found
}

/// Copies files in a random order while the log changes. Some copies are truncated, as if read in the middle of a
/// write. Sometimes a second directory listing adds files that were created meanwhile.
fn copy_while_in_use(original: &mut LiveDir, to: &Path) {
    for _ in 0..original.rng.usize(1..=2) {
        let mut names: Vec<PathBuf> = contents(original.dir.path()).into_keys().collect();
        original.rng.shuffle(&mut names);
        for name in names.into_iter().filter(|name| !to.join(name).exists()) {
            let steps = original.rng.usize(..3);
            original.run_workload(steps);
            let Ok(mut bytes) = fs::read(original.dir.path().join(&name)) else { continue };
            if !name.ends_with("partition.metadata") && original.rng.u8(..16) == 0 {
                bytes.truncate(original.rng.usize(..=bytes.len()));
            }
            fs::create_dir_all(to.join(&name).parent().unwrap()).unwrap();
            fs::write(to.join(&name), bytes).unwrap();
        }
    }
}

fn record_bytes(root: &Path) -> usize {
    let all = contents(root);
    let is_segment = |path: &Path| path.file_name().unwrap().to_string_lossy().contains(".log");
    all.iter().filter(|(path, _)| is_segment(path)).map(|(_, bytes)| bytes.len()).sum()
}

/// The offsets of all records, each checked against its value.
fn offsets(log: &PartitionLog) -> Vec<i64> {
    let (bytes, mut found) = (read_all(log, log.log_start_offset()), Vec::new());
    for batch in batches(&bytes).map(Result::unwrap) {
        for record in batch.records(1 << 20).unwrap().iter().map(Result::unwrap) {
            assert_eq!(record.value.unwrap(), record.offset.to_be_bytes());
            found.push(record.offset);
        }
    }
    found.retain(|offset| *offset >= log.log_start_offset());
    found
}

#[test]
fn copy_of_a_live_directory_opens_after_salvage() {
    // Each seed returns 1 if its copy's checkpoints were ahead of its segments, so that these cases are counted.
    run_seeds("torn copies", 150, 50, |seed| {
        let (disk, source, copy) = (FaultyDisk::default(), tempdir(), tempdir());
        let config = small_segments(seed % 2 == 0);
        let limits = SharedLimits { restart_interval_bytes: 200, ..SharedLimits::default() };
        let dir = LogDir::open(std::sync::Arc::new(disk.clone()), source.path(), limits).unwrap();
        let log = dir.open_log(&partition(0), topic_id(1), config.clone()).unwrap();
        let mut original = LiveDir { dir, log, rng: Rng::with_seed(seed) };
        original.run_workload(40);
        copy_while_in_use(&mut original, copy.path());

        let (before, bytes_before) = (contents(copy.path()), record_bytes(copy.path()));
        let planned = salvage::plan(&disk, copy.path()).unwrap().remove(0);
        assert!(contents(copy.path()) == before, "planning changed the directory");
        let applied = salvage::apply(&disk, copy.path()).unwrap().remove(0);
        assert_eq!(PartitionPlan { set_aside_dir: None, ..applied }, planned);
        assert_eq!(record_bytes(copy.path()), bytes_before);
        let replanned = salvage::plan(&disk, copy.path()).unwrap().remove(0);
        assert!(replanned.claimed_offset <= replanned.end_offset && replanned.set_aside.is_empty(), "{replanned:?}");

        let (_dir, log) = open_first_partition(&disk, copy.path(), config.clone());
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (planned.first_offset, planned.end_offset));
        assert!(log.checkpointed_high_watermark() <= planned.end_offset);
        let found = offsets(&log);
        assert!(found.is_sorted_by(|one, next| one < next));
        assert!(config.compact || found.iter().copied().eq(planned.first_offset..planned.end_offset));
        let mut next = BatchBuilder::new(0);
        next.append(1_000, Some(b"key"), Some(b"next"), &[]);
        assert_eq!(append(&log, next.build().freeze()).unwrap().base_offset, planned.end_offset);
        u64::from(planned.claimed_offset > planned.end_offset)
    });
}

/// Ten segments of one batch each, all checkpointed.
fn ten_segments(disk: &FaultyDisk, path: &Path) -> Vec<PathBuf> {
    let (dir, log) = open_first_partition(disk, path, small_segments(false));
    for _ in 0..10 {
        append(&log, plain_batch(1, 0, &[1; 400])).unwrap();
    }
    log.flush().unwrap();
    dir.checkpoint([&log].into_iter()).unwrap();
    files(path, ".log")
}

#[test]
fn salvage_keeps_the_longest_contiguous_segments_and_sets_the_rest_aside() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let segments = ten_segments(&disk, path.path());
    fs::remove_file(&segments[2]).unwrap();
    let last = fs::read(&segments[9]).unwrap();
    fs::write(&segments[9], &last[..100]).unwrap();
    let opened = open_dir(&disk, path.path()).open_log(&partition(0), topic_id(1), small_segments(false));
    assert!(matches!(opened, Err(StorageError::Corrupt { .. })));

    let plan = salvage::apply(&disk, path.path()).unwrap().remove(0);
    assert_eq!((plan.topic_id, plan.first_offset, plan.end_offset, plan.claimed_offset), (Some(topic_id(1)), 3, 9, 10));
    let aside = contents(&plan.set_aside_dir.unwrap());
    let names = [0, 1, 9].map(|index| Path::new(segments[index].file_name().unwrap()));
    assert!(aside.keys().eq(names) && aside[names[2]] == last[..100]);
    let (_dir, log) = open_first_partition(&disk, path.path(), small_segments(false));
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (3, 9));
}

#[test]
fn a_partition_that_was_not_copied_is_reported() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    fs::remove_dir_all(ten_segments(&disk, path.path())[0].parent().unwrap()).unwrap();
    let plan = salvage::apply(&disk, path.path()).unwrap().remove(0);
    assert_eq!((plan.partition, plan.topic_id, plan.end_offset, plan.claimed_offset), (partition(0), None, 0, 10));
    assert_eq!(salvage::plan(&disk, path.path()).unwrap(), []);
}

#[test]
fn damage_among_deleted_records_costs_no_others() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    let batch_bytes = plain_batch(2, 1_000, b"v").len();
    for _ in 0..6 {
        append(&log, plain_batch(2, 1_000, b"v")).unwrap();
    }
    log.advance_log_start_offset(5, 1_000).unwrap();
    dir.checkpoint([&log].into_iter()).unwrap();
    let kept = read_all(&log, 5);
    drop((dir, log));
    crate::scrub::flip_bit(&files(path.path(), ".log")[0], 2 * batch_bytes as u64 - 1, 0);
    let plan = salvage::apply(&disk, path.path()).unwrap().remove(0);
    assert_eq!((plan.first_offset, plan.end_offset, plan.set_aside), (5, 12, Vec::new()));
    assert_eq!(read_all(&open_first_partition(&disk, path.path(), config()).1, 5), kept);
}
