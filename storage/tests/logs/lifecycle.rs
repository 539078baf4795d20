//! The life cycle of a log: segment rolling, preallocation, producer expiration and deletion.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bytes::{Bytes, BytesMut};
use protocol::records::{BatchBuilder, batches, patch};
use storage::{
    AppendError, AppendOrigin, ClosedSegment, LogConfig, LogDir, OsDisk, PartitionLog, SharedLimits, Throttler,
};
use test_support::compaction_model::{NoThrottle, chunks, read};
use test_support::log_fixture::{
    FaultyDisk, append, config, files, idempotent_batch, open_dir, open_first_partition, partition, plain_batch,
    tempdir, topic_id,
};

const MAP_BYTES: usize = 1 << 20;

fn append_at(log: &PartitionLog, batch: Bytes, now_ms: i64) {
    log.append_as_leader(batch, 0, AppendOrigin::Client, now_ms).unwrap();
}

/// Returns the segments' base offsets, oldest first.
fn bases(log: &PartitionLog) -> Vec<i64> {
    log.segment_base_offsets().iter().rev().map(|(base, _)| *base).collect()
}

/// Rolls the active segment by appending one record.
fn roll(log: &PartitionLog) {
    let config = log.config();
    log.set_config(LogConfig { segment_bytes: 100, ..(*config).clone() });
    append(log, keyed_batch("roll", "x")).unwrap();
    log.set_config((*config).clone());
}

fn keyed_batch(key: &str, value: &str) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(1_000, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
    builder.build().freeze()
}

#[test]
fn jitter_rolls_segments_earlier_and_staggered() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    let jittery = LogConfig { segment_ms: 10_000, segment_jitter_ms: 4_000, ..config() };
    let age_of_roll = |index| {
        let log = dir.open_log(&partition(index), topic_id(1), jittery.clone()).unwrap();
        append_at(&log, plain_batch(1, 0, b"v"), 0);
        (1..).map(|step| step * 100).find(|ms| {
            append_at(&log, plain_batch(1, *ms, b"v"), 0);
            bases(&log).len() == 2
        })
    };
    let ages: BTreeSet<i64> = (0..20).map(|index| age_of_roll(index).unwrap()).collect();
    assert!(ages.iter().all(|age| (6_000..=10_100).contains(age)), "{ages:?}");
    assert!(ages.len() > 10, "segments roll at the same time: {ages:?}");
    assert!(ages.last().unwrap() - ages.first().unwrap() > 2_000, "{ages:?}");
}

#[test]
fn jitter_above_segment_ms_does_not_roll_on_every_append() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let dir = open_dir(&disk, path.path());
    for (index, jitter_ms) in [10_000, 240_000, u64::MAX].into_iter().enumerate() {
        let jittery = LogConfig { segment_ms: 10_000, segment_jitter_ms: jitter_ms, ..config() };
        let log = dir.open_log(&partition(index as i32), topic_id(1), jittery).unwrap();
        (0..1_000).for_each(|step| append_at(&log, plain_batch(1, step * 100, b"v"), 0));
        // Jitter shortens each segment from ten seconds to five on average, so these 100 seconds give about 20
        // segments.
        assert!((12..40).contains(&bases(&log).len()), "{jitter_ms}: {:?}", bases(&log));
    }
}

#[test]
fn max_compaction_lag_rolls_segments_of_compacted_logs_only() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) =
        open_first_partition(&disk, path.path(), LogConfig { max_compaction_lag_ms: Some(500), ..config() });
    let append_with_timestamp = |timestamp| {
        let mut builder = BatchBuilder::new(0);
        builder.append(timestamp, Some(b"k"), Some(b"v"), &[]);
        append(&log, builder.build().freeze()).unwrap();
    };
    append_with_timestamp(0);
    append_with_timestamp(501);
    assert_eq!(bases(&log), [0]);
    log.set_config(LogConfig { compact: true, ..(*log.config()).clone() });
    append_with_timestamp(500);
    assert_eq!(bases(&log), [0]);
    append_with_timestamp(501);
    assert_eq!(bases(&log), [0, 3]);
}

#[test]
fn batch_beyond_the_max_relative_offset_rolls_the_segment() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 1, b"v")).unwrap();
    log.close().unwrap();
    drop((dir, log));
    // Simulate a compaction gap: one record at the start, and the next about two billion offsets later.
    let far = i64::from(i32::MAX) - 1;
    let mut batch = BytesMut::from(&plain_batch(1, 2, b"far")[..]);
    patch::set_base_offset(&mut batch, far);
    let file = &files(path.path(), ".log")[0];
    fs::write(file, [fs::read(file).unwrap(), batch.to_vec()].concat()).unwrap();
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(2, 3, b"both")).unwrap();
    assert_eq!(bases(&log), [0, far + 1]);
}

#[test]
fn full_offset_or_time_index_rolls_the_segment() {
    // An entry takes 8 bytes in the offset index and 12 in the time index.
    let indexed = LogConfig { index_interval_bytes: 0, segment_index_bytes: 48, ..config() };
    let segments = |timestamp: fn(i64) -> i64| {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (_dir, log) = open_first_partition(&disk, path.path(), indexed.clone());
        (0..20).for_each(|i| append_at(&log, plain_batch(1, timestamp(i), b"v"), 0));
        for suffix in [".index", ".timeindex"] {
            for file in files(path.path(), suffix).iter().rev().skip(1) {
                // An index may exceed its 48-byte limit by one entry: closing a segment adds a final 12-byte time index
                // entry.
                assert!(fs::metadata(file).unwrap().len() <= 48 + 12, "{}", file.display());
            }
        }
        bases(&log).len()
    };
    assert_eq!(segments(|i| i), 4, "five batches per segment: four entries per index, none for the first batch");
    assert_eq!(segments(|_| 7), 3, "one timestamp, so the offset index fills: six entries");
}

#[test]
fn preallocated_space_is_released_when_the_segment_rolls() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let preallocating = LogConfig { preallocate: true, segment_bytes: 3 << 20, ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), preallocating.clone());
    let occupied = |file: &Path| fs::metadata(file).unwrap().blocks() * 512;
    append(&log, plain_batch(1, 0, b"v")).unwrap();
    let first = files(path.path(), ".log").remove(0);
    assert!(occupied(&first) >= 3 << 20, "{} bytes", occupied(&first));
    assert_eq!(fs::metadata(&first).unwrap().len(), log.size_bytes(), "readers of the file see batches only");
    log.set_config(LogConfig { preallocate: false, ..preallocating });
    roll(&log);
    assert!(occupied(&first) < 64 << 10, "{} bytes", occupied(&first));
    let second = files(path.path(), ".log").remove(1);
    assert!(occupied(&second) < 1 << 20, "{} bytes", occupied(&second));
}

#[test]
fn space_is_preallocated_for_small_flushes_only() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let flush_after = |batches: usize| {
        for _ in 0..batches {
            append(&log, plain_batch(1, 0, &[7; 100_000])).unwrap();
        }
        log.flush().unwrap();
        let file = fs::metadata(files(path.path(), ".log").remove(0)).unwrap();
        (file.blocks() * 512).saturating_sub(file.len())
    };
    assert!(flush_after(1) > 50_000);
    assert!(flush_after(40) < 50_000);
    assert!(flush_after(1) < 50_000, "the next flush is likely as large as the last");
    assert!(flush_after(1) > 500_000);
}

#[test]
fn producers_expire_and_are_evicted_over_the_limit() {
    let path = tempdir();
    let limits = SharedLimits { producers_per_log: 3, ..SharedLimits::default() };
    let dir = LogDir::open(std::sync::Arc::new(OsDisk), path.path(), limits).unwrap();
    let config = LogConfig { producer_id_expiration_ms: 5_000, ..config() };
    let log = dir.open_log(&partition(0), topic_id(1), config.clone()).unwrap();
    for id in 0..5 {
        append_at(&log, idempotent_batch(id, 0, 0, 1), 1_000 + id);
    }
    assert_eq!(log.producer_count(), 3, "the three most recently active producers");
    let retry =
        |id| log.append_as_leader(idempotent_batch(id, 0, 0, 1), 0, AppendOrigin::Client, 1_100).map(|a| a.duplicate);
    assert_eq!([retry(4).unwrap(), retry(3).unwrap(), retry(2).unwrap()], [true; 3]);
    assert!(!retry(0).unwrap(), "the producer was evicted");

    // Producer 0's append at time 1100 evicted producer 2, because the duplicate retries did not count as activity.
    // That leaves producers 3, 4 and 0, last active at 1003, 1004 and 1100. Only producer 3 has expired at 6003.
    log.apply_retention(6_003).unwrap();
    assert_eq!(log.producer_count(), 2);
    log.set_config(LogConfig { producer_id_expiration_ms: 4_000, ..config });
    log.apply_retention(6_003).unwrap();
    assert_eq!(log.producer_count(), 0, "a shorter expiration applies immediately");
    append_at(&log, idempotent_batch(4, 0, 9, 1), 6_004);
    assert_eq!(log.producer_count(), 1, "an expired producer may use any sequence, as in Kafka");
}

#[test]
fn compaction_keeps_the_emptied_last_batch_of_an_active_producer() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let compacted = LogConfig { compact: true, delete: false, min_cleanable_dirty_ppm: 0, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), compacted.clone());
    let producer_batch = |sequence| {
        let mut builder = BatchBuilder::new(0).producer(7, 2, sequence);
        builder.append(1_000, Some(b"k"), Some(b"v"), &[]);
        builder.build().freeze()
    };
    append(&log, producer_batch(0)).unwrap();
    append(&log, producer_batch(1)).unwrap();
    append(&log, keyed_batch("k", "of nobody")).unwrap();
    roll(&log);
    log.compact(1_000, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    let bytes = chunks(&log).concat();
    let left: Vec<_> = batches(&bytes).map(Result::unwrap).map(|b| (b.base_offset(), b.record_count())).collect();
    assert_eq!(left, [(1, 0), (2, 1), (3, 1)], "an empty batch keeps the producer's sequence");

    // Simulate a crash that loses the producer snapshots, so that producer state must be recovered from the batches.
    dir.checkpoint(std::iter::once(&log)).unwrap();
    drop((dir, log));
    files(path.path(), ".snapshot").iter().for_each(|file| fs::remove_file(file).unwrap());
    let (_dir, log) = open_first_partition(&disk, path.path(), compacted);
    let retried = append(&log, producer_batch(1)).unwrap();
    assert_eq!((retried.duplicate, retried.base_offset), (true, 1));
    let gap = append(&log, producer_batch(3));
    assert!(matches!(gap, Err(AppendError::OutOfOrderSequence { expected: 2, .. })), "{gap:?}");
    assert_eq!(append(&log, producer_batch(2)).unwrap().base_offset, 4);
    // The producer's newer batch now holds its sequence, so compaction can drop the empty batch at offset 1.
    roll(&log);
    log.compact(1_000, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    assert_eq!(read(&log).keys().copied().collect::<Vec<_>>(), [3, 4, 5]);
    assert_eq!(batches(&chunks(&log).concat()).next().unwrap().unwrap().base_offset(), 3);
}

#[test]
fn control_batches_are_not_compacted_by_key() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let compacted = LogConfig { compact: true, delete: false, min_cleanable_dirty_ppm: 0, ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), compacted);
    // All transaction markers of one type have the same key, which compaction must not treat as a record key.
    let marker = || {
        let mut builder = BatchBuilder::new(0).producer(7, 0, -1).transactional().control();
        builder.append(1_000, Some(&[0, 0, 0, 1]), Some(&[0, 0, 0, 0, 0, 0]), &[]);
        builder.build().freeze()
    };
    append(&log, keyed_batch("a", "1")).unwrap();
    let appended = log.append_as_leader(marker(), 0, AppendOrigin::Coordinator, 1_000).unwrap();
    append(&log, keyed_batch("a", "2")).unwrap();
    log.append_as_leader(marker(), 0, AppendOrigin::Coordinator, 1_000).unwrap();
    assert_eq!(appended.base_offset, 1);
    roll(&log);
    let stats = log.compact(1_000, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    assert_eq!((stats.end_offset, stats.keys), (4, 1));
    let bytes = chunks(&log).concat();
    let left: Vec<_> = batches(&bytes).map(Result::unwrap).map(|b| (b.base_offset(), b.is_control())).collect();
    assert_eq!(left, [(1, true), (2, false), (3, true), (4, false)]);
}

#[test]
fn deleting_closed_segments_moves_the_log_start_durably() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    // One batch per segment.
    let small = LogConfig { segment_bytes: 100, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), small.clone());
    assert_eq!(log.deletable_segments(), []);
    for timestamp in [500, -1, 300] {
        append_at(&log, plain_batch(2, timestamp, b"v"), 700);
    }
    let size_bytes = log.size_bytes() / 3;
    let first = ClosedSegment { end_offset: 2, size_bytes, newest_ms: 500 };
    let second = ClosedSegment { end_offset: 4, size_bytes, newest_ms: 700 };
    assert_eq!(log.deletable_segments(), [first, second], "without timestamps, the write time is used");
    log.set_config(LogConfig { delete: false, compact: true, ..small });
    assert_eq!(log.deletable_segments(), []);
    log.set_config(small.clone());

    assert_eq!(log.delete_segments_below(1).unwrap(), 0, "the first segment ends after offset 1");
    assert_eq!(log.delete_segments_below(3).unwrap(), size_bytes);
    assert_eq!((log.log_start_offset(), log.deletable_segments()), (2, vec![second]));
    drop((dir, log));
    let (dir, log) = open_first_partition(&disk, path.path(), small);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (2, 6), "after a crash without a checkpoint");
    assert_eq!(log.delete_segments_below(i64::MAX).unwrap(), size_bytes);
    assert_eq!((log.log_start_offset(), read(&log).len()), (4, 2), "the active segment is kept");
    assert_eq!(files(path.path(), ".log").len(), 1);
    dir.delete_log(&log).unwrap();
    assert!(log.delete_segments_below(i64::MAX).is_err());
    assert_eq!(log.deletable_segments(), []);
}

/// Deletes the segments below an offset once a compaction pass has read a given number of batches.
struct DeleteAfter<'a> {
    log: &'a PartitionLog,
    batches_remaining: Cell<usize>,
    end_offset: i64,
}

impl Throttler for DeleteAfter<'_> {
    fn throttle(&self, _bytes: u64, _is_cancelled: &dyn Fn() -> bool) -> bool {
        if self.batches_remaining.replace(self.batches_remaining.get().wrapping_sub(1)) == 0 {
            self.log.delete_segments_below(self.end_offset).unwrap();
        }
        true
    }
}

#[test]
fn segments_may_be_deleted_while_they_are_compacted() {
    let both = LogConfig { compact: true, min_cleanable_dirty_ppm: 0, segment_bytes: 300, ..config() };
    let mut start_offsets = BTreeSet::new();
    for batches_before_delete in 0..60 {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let (dir, log) = open_first_partition(&disk, path.path(), both.clone());
        for i in 0..20 {
            append(&log, keyed_batch(&format!("key {}", i % 7), &i.to_string())).unwrap();
        }
        let (bases, end) = (bases(&log), log.log_end_offset());
        let middle = bases[bases.len() / 2];
        let throttler =
            DeleteAfter { log: &log, batches_remaining: Cell::new(batches_before_delete), end_offset: middle };
        let stats = log.compact(1_000, MAP_BYTES, &throttler).unwrap();
        assert_eq!(stats.expect("the rest is compacted").end_offset, *bases.last().unwrap(), "{batches_before_delete}");
        let found = read(&log);
        let start = log.log_start_offset();
        assert!(found.keys().all(|offset| *offset >= start), "{batches_before_delete}");
        let closed = found.range(..bases.last().unwrap()).filter_map(|(_, record)| record.key.clone());
        let closed: Vec<_> = closed.collect();
        assert_eq!(
            closed.len(),
            closed.iter().collect::<BTreeSet<_>>().len(),
            "{batches_before_delete}: duplicate key"
        );
        assert!(
            (end - 7..end).all(|offset| found.contains_key(&offset)),
            "{batches_before_delete}: {:?}",
            found.keys()
        );
        start_offsets.insert(start);
        drop((dir, log));
        let (_dir, log) = open_first_partition(&disk, path.path(), both.clone());
        assert_eq!(read(&log), found, "{batches_before_delete}: after a crash");
        for suffix in [".cleaned", ".swap", ".deleted"] {
            assert!(files(path.path(), suffix).is_empty(), "{suffix}");
        }
    }
    assert!(start_offsets.len() > 1, "expected different deletion outcomes: {start_offsets:?}");
}

#[test]
fn deleted_files_stay_for_file_delete_delay_ms() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let delayed = LogConfig { segment_bytes: 200, file_delete_delay_ms: 3_600_000, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), delayed.clone());
    for _ in 0..3 {
        append(&log, plain_batch(1, 0, &[b'v'; 100])).unwrap();
    }
    let pending_deletes = |path: &Path| {
        let names = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.ends_with(".log.deleted") || name.ends_with("-delete")).count()
    };
    assert_eq!(dir.next_removal(), None);
    log.advance_log_start_offset(1, 0).unwrap();
    assert!(dir.next_removal().is_some());
    dir.remove_deleted().unwrap();
    assert_eq!(pending_deletes(log_path(path.path()).as_path()), 1, "the deletion is delayed");
    dir.remove_all_deleted().unwrap();
    assert_eq!((pending_deletes(log_path(path.path()).as_path()), dir.next_removal()), (0, None));

    log.set_config(LogConfig { file_delete_delay_ms: 0, ..delayed });
    log.advance_log_start_offset(2, 0).unwrap();
    assert_eq!(pending_deletes(log_path(path.path()).as_path()), 0, "no deletion is pending");

    log.set_config(LogConfig { file_delete_delay_ms: u64::MAX, ..delayed });
    dir.delete_log(&log).unwrap();
    dir.remove_deleted().unwrap();
    assert_eq!(pending_deletes(path.path()), 1, "the log's deletion is delayed");
    drop((log, dir));
    open_dir(&disk, path.path());
    assert_eq!(pending_deletes(path.path()), 0, "a restart completes pending deletions");
}

fn log_path(dir: &Path) -> std::path::PathBuf {
    dir.join(partition(0).to_string())
}
