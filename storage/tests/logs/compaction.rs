//! Model-based compaction tests: the latest record of each key survives, offsets do not change, and a crash loses
//! nothing.
//!
//! A failure prints its seed. `OTTLA_SEED=<seed>` runs only that seed, and `OTTLA_SEEDS=<count>` runs more seeds.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use protocol::records::{BatchBuilder, Codec, batches};
use simdisk::{SimDisk, run_seeds};
use storage::{
    AppendOrigin, CompactionBacklog, Disk, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError, Throttler,
};
use test_support::compaction_model::{CompactionModel, NoThrottle, chunks, read};
use test_support::log_fixture::{
    Fault, FaultyDisk, Operation, files, open_first_partition, partition, tempdir, topic_id,
};
use test_support::seeds::env_number;

const SEEDS: u64 = 60;
const STEPS: usize = 120;
const RETENTION_MS: i64 = 1_000;
const MAP_BYTES: usize = 1 << 20;

fn config() -> LogConfig {
    LogConfig {
        compact: true,
        delete: false,
        segment_bytes: 3_000,
        index_interval_bytes: 200,
        min_cleanable_dirty_ppm: 0,
        delete_retention_ms: RETENTION_MS as u64,
        ..test_support::log_fixture::config()
    }
}

/// Each producer's id, epoch and next sequence.
type Producers = BTreeMap<i64, (i16, i32)>;

struct Scenario {
    rng: Rng,
    path: tempfile::TempDir,
    disk: FaultyDisk,
    config: LogConfig,
    open: Option<(LogDir, PartitionLog)>,
    model: CompactionModel,
    producers: Producers,
    keys: u32,
    map_bytes: usize,
    now_ms: i64,
}

#[test]
fn latest_record_of_each_key_survives_compaction() {
    if let Some(seed) = env_number("OTTLA_SEED") {
        return Scenario::new(seed).run();
    }
    for seed in 0..env_number("OTTLA_SEEDS").unwrap_or(SEEDS) {
        let attempt = std::panic::AssertUnwindSafe(|| Scenario::new(seed).run());
        if let Err(panic) = std::panic::catch_unwind(attempt) {
            eprintln!("seed {seed} failed; OTTLA_SEED={seed} runs it alone");
            std::panic::resume_unwind(panic);
        }
    }
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let mut rng = Rng::with_seed(seed);
        let keys = [3, 40, 3_000][rng.usize(..3)];
        let config = LogConfig {
            // With many keys, use segments that can hold large batches. Such a batch fills the cleaner's key-to-offset
            // map when the map has its minimum size.
            segment_bytes: if keys > 1_000 { 20_000 } else { [1_500, 4_000][rng.usize(..2)] },
            index_interval_bytes: [0, 300, 4096][rng.usize(..3)],
            segment_index_bytes: [64, 10 << 20][rng.usize(..2)],
            ..config()
        };
        let (path, disk) = (tempdir(), FaultyDisk::default());
        Scenario {
            keys,
            map_bytes: [0, MAP_BYTES][rng.usize(..2)],
            rng,
            path,
            disk,
            config,
            open: None,
            model: CompactionModel::default(),
            producers: Producers::new(),
            now_ms: 1_000_000,
        }
    }

    fn run(mut self) {
        self.reopen();
        for _ in 0..STEPS {
            self.now_ms += self.rng.i64(0..200);
            match self.rng.u32(..100) {
                0..75 => self.append(),
                75..87 => self.compact(),
                87..90 => self.toggle_compaction(),
                90..92 => self.delete_records(),
                92..96 => self.restart_cleanly(),
                _ => self.crash(),
            }
        }
        self.compact();
        self.restart_cleanly();
    }

    fn log(&self) -> &PartitionLog {
        &self.open.as_ref().unwrap().1
    }

    fn reopen(&mut self) {
        let limits = SharedLimits { tail_cache_bytes: [0, 1 << 20][self.rng.usize(..2)], ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(self.disk.clone()), self.path.path(), limits).unwrap();
        let log = dir.open_replica(&partition(0), topic_id(1), self.config.clone(), true).unwrap();
        self.open = Some((dir, log));
        self.model.check(self.log(), true);
        let start = self.log().log_start_offset();
        let live: BTreeSet<i64> = self.model.written.range(start..).map(|(_, record)| record.producer.0).collect();
        let live = live.into_iter().filter(|id| *id >= 0).count();
        assert!(self.log().producer_count() >= live, "producer state was lost");
        if self.path.path().join("orders-0").exists() {
            for suffix in [".cleaned", ".swap", ".deleted"] {
                assert!(files(self.path.path(), suffix).is_empty(), "{suffix}");
            }
        }
    }

    fn append(&mut self) {
        let log = &self.open.as_ref().unwrap().1;
        let before = log.log_end_offset();
        let id = self.rng.i64(-1..4);
        let (epoch, sequence) = self.producers.get(&id).copied().unwrap_or((0, 0));
        self.model.append(&mut self.rng, log, self.keys, (id, epoch, sequence), self.now_ms);
        self.producers.insert(id, (epoch, sequence + (log.log_end_offset() - before) as i32));
    }

    fn compact(&mut self) {
        let log = &self.open.as_ref().unwrap().1;
        let before = log.cleaned_offset();
        let held = chunks(log);
        let copy: Vec<Vec<u8>> = held.iter().map(|chunk| chunk.to_vec()).collect();
        let stats = log.compact(self.now_ms, self.map_bytes, &NoThrottle).unwrap();
        if let Some(stats) = stats {
            assert!(stats.end_offset > before && stats.end_offset == log.cleaned_offset());
            // Setting a delete horizon can make a batch slightly larger.
            assert!(stats.after_bytes <= stats.before_bytes / 10 * 11 + 200);
            self.model.record_pass_start(stats.end_offset, self.now_ms, RETENTION_MS);
            self.model.compacted_end = stats.end_offset;
        }
        self.model.check(log, true);
        assert!(held.iter().zip(&copy).all(|(held, copy)| held == copy), "data held by readers changed");
        if stats.is_some() {
            let on_disk: u64 =
                files(self.path.path(), ".log").iter().map(|file| fs::metadata(file).unwrap().len()).sum();
            assert_eq!(log.size_bytes(), on_disk);
        }
    }

    /// Toggles compaction. Records without a key can be appended only while it is off.
    fn toggle_compaction(&mut self) {
        self.config.compact = !self.config.compact;
        self.log().set_config(self.config.clone());
    }

    fn delete_records(&mut self) {
        let offset = self.rng.i64(self.log().log_start_offset()..=self.log().log_end_offset());
        self.log().advance_log_start_offset(offset, self.now_ms).unwrap();
        self.model.check(self.log(), true);
    }

    fn restart_cleanly(&mut self) {
        let (dir, log) = self.open.take().unwrap();
        log.close().unwrap();
        dir.close_clean(std::iter::once(&log)).unwrap();
        drop((dir, log));
        self.reopen();
    }

    /// Simulates a crash that also loses indexes and snapshots, so that recovery must use the batches.
    fn crash(&mut self) {
        let (dir, log) = self.open.take().unwrap();
        // Checkpoint first, because a log start offset set by DeleteRecords would otherwise be lost in the crash.
        dir.checkpoint(std::iter::once(&log)).unwrap();
        drop((dir, log));
        if self.path.path().join("orders-0").exists() {
            for suffix in [".snapshot", ".index", ".timeindex"] {
                for file in files(self.path.path(), suffix).iter().filter(|_| self.rng.bool()).collect::<Vec<_>>() {
                    fs::remove_file(file).unwrap();
                }
            }
        }
        self.reopen();
    }
}

/// Appends one record with a key.
fn put(log: &PartitionLog, key: &str, value: Option<&str>, now_ms: i64) {
    let mut builder = BatchBuilder::new(0);
    builder.append(now_ms, Some(key.as_bytes()), value.map(str::as_bytes), &[]);
    log.append_as_leader(builder.build().freeze(), 0, AppendOrigin::Client, now_ms).unwrap();
}

/// Closes the active segment.
fn roll(log: &PartitionLog, now_ms: i64) {
    let config = log.config();
    log.set_config(LogConfig { segment_bytes: 100, ..(*config).clone() });
    put(log, "roll", Some("x"), now_ms);
    log.set_config((*config).clone());
}

fn keys(log: &PartitionLog) -> Vec<String> {
    read(log).into_values().map(|record| String::from_utf8(record.key.unwrap()).unwrap()).collect()
}

#[test]
fn tombstone_is_kept_for_delete_retention_ms_after_the_first_pass() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    put(&log, "a", Some("1"), 0);
    put(&log, "a", None, 0);
    let pass = |now_ms| {
        roll(&log, now_ms);
        log.compact(now_ms, MAP_BYTES, &NoThrottle).unwrap().unwrap();
        let bytes = chunks(&log).concat();
        let horizon = batches(&bytes).next().and_then(|batch| batch.unwrap().delete_horizon_ms());
        (read(&log).contains_key(&1), horizon)
    };
    assert_eq!(pass(10_000), (true, Some(11_000)));
    assert_eq!(pass(10_999), (true, Some(11_000)));
    assert!(!pass(11_000).0);
    assert_eq!(log.log_start_offset(), 0);
}

/// The copy has every record, so nothing shows that it is older than the cleaner's checkpoint.
#[test]
fn deleted_keys_stay_deleted_in_a_copy_from_before_their_compaction() {
    const KEY_COUNT: usize = 2_000;
    // The smaller map cannot hold all tombstones at once.
    for map_bytes in [MAP_BYTES, 0] {
        let (disk, path) = (FaultyDisk::default(), tempdir());
        let open = || open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
        let close = |(dir, log): (LogDir, PartitionLog)| {
            log.close().unwrap();
            dir.close_clean(std::iter::once(&log)).unwrap();
        };
        let (dir, log) = open();
        for value in [Some("old"), None] {
            (0..KEY_COUNT).for_each(|key| put(&log, &format!("key {key}"), value, 0));
        }
        put(&log, "key 7", Some("new"), 0);
        roll(&log, 0);
        close((dir, log));
        let copy: Vec<_> = files(path.path(), "").into_iter().map(|file| (fs::read(&file).unwrap(), file)).collect();

        let (dir, log) = open();
        let cleaned_offset = log.compact(0, MAP_BYTES, &NoThrottle).unwrap().unwrap().end_offset;
        close((dir, log));
        files(path.path(), "").iter().for_each(|file| fs::remove_file(file).unwrap());
        copy.iter().for_each(|(bytes, file)| fs::write(file, bytes).unwrap());

        let (_dir, log) = open();
        assert_eq!((log.cleaned_offset(), keys(&log).len()), (cleaned_offset, 2 * KEY_COUNT + 2));
        for pass in 1..=5 {
            roll(&log, pass * RETENTION_MS);
            log.compact(pass * RETENTION_MS, map_bytes, &NoThrottle).unwrap().unwrap();
            assert!(log.cleaned_offset() >= cleaned_offset);
        }
        let remaining = keys(&log);
        assert_eq!(remaining.len(), 3, "with a map of {map_bytes} bytes");
        assert_eq!(remaining, ["key 7", "roll", "roll"]);
    }
}

#[test]
fn last_committed_batch_of_a_producer_outlasts_an_uncommitted_one() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    let produce = |sequence| {
        let mut builder = BatchBuilder::new(0).producer(7, 0, sequence);
        builder.append(0, Some(b"a"), Some(b"old"), &[]);
        log.append_as_leader(builder.build().freeze(), 0, AppendOrigin::Client, 0).unwrap();
    };
    let sequences_after_pass = |high_watermark| {
        log.set_high_watermark(high_watermark);
        log.compact(0, MAP_BYTES, &NoThrottle).unwrap().unwrap();
        let bytes = chunks(&log).concat();
        let own = batches(&bytes).map(Result::unwrap).filter(|batch| batch.producer_id() == 7);
        own.map(|batch| batch.base_sequence()).collect::<Vec<_>>()
    };
    produce(0);
    put(&log, "a", Some("new"), 0);
    roll(&log, 0);
    produce(1);
    assert_eq!(sequences_after_pass(log.log_end_offset() - 1), [0, 1]);
    roll(&log, 0);
    assert_eq!(sequences_after_pass(log.log_end_offset()), [1]);
}

#[test]
fn the_active_segment_and_young_records_are_not_compacted() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let lagging = LogConfig { segment_bytes: 1 << 20, min_compaction_lag_ms: 500, ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), lagging);
    put(&log, "a", Some("1"), 1_000);
    put(&log, "a", Some("2"), 1_000);
    assert_eq!(log.compaction_backlog(9_000), None, "there is only the active segment");
    roll(&log, 1_000);
    assert_eq!(log.compaction_backlog(1_499), None, "the newest record is 499 ms old");
    assert_eq!(log.compact(1_499, MAP_BYTES, &NoThrottle).unwrap(), None);
    assert_eq!(log.compaction_backlog(1_500), Some(CompactionBacklog { dirty_ppm: 1_000_000 }));
    assert_eq!(log.compact(1_500, MAP_BYTES, &NoThrottle).unwrap().unwrap().end_offset, 2);
    assert_eq!(keys(&log), ["a", "roll"]);
    assert_eq!(log.compaction_backlog(9_000), None);
}

#[test]
fn compaction_is_due_by_dirty_ratio_or_max_compaction_lag() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let half = LogConfig { segment_bytes: 1 << 20, min_cleanable_dirty_ppm: 500_000, ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), half.clone());
    (0..20).for_each(|key| put(&log, &format!("key {key}"), Some("1"), 0));
    roll(&log, 0);
    log.compact(0, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    put(&log, "key 0", Some("2"), 100);
    roll(&log, 100);
    assert_eq!(log.compaction_backlog(1_000_000), None, "the dirty ratio 1/20 is below 0.5");
    log.set_config(LogConfig { max_compaction_lag_ms: Some(400), ..half });
    assert_eq!(log.compaction_backlog(399), None);
    assert!(log.compaction_backlog(501).is_some());
    log.set_config(LogConfig { compact: false, ..(*log.config()).clone() });
    assert_eq!(log.compaction_backlog(1_000_000), None);
}

#[test]
fn compact_and_delete_policy_also_applies_retention() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let both = LogConfig { delete: true, retention_ms: Some(1_000), segment_bytes: 1 << 20, ..config() };
    let (_dir, log) = open_first_partition(&disk, path.path(), both);
    put(&log, "old", Some("1"), 0);
    roll(&log, 5_000);
    log.compact(5_000, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    assert_eq!(keys(&log), ["old", "roll"]);
    assert_eq!(log.apply_retention(5_500).unwrap(), 1);
    assert_eq!((log.log_start_offset(), keys(&log)), (1, vec!["roll".to_owned()]));
}

#[test]
fn cleaner_offset_is_checkpointed_and_removed_with_the_topic() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let config = LogConfig { segment_bytes: 1 << 20, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
    put(&log, "a", Some("1"), 0);
    roll(&log, 0);
    log.compact(0, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    let file = path.path().join("cleaner-offset-checkpoint");
    let expected = format!("0\n2\norders 0 1\n__checksum -1 {}\n", crc32c::crc32c(b"orders 0 1"));
    assert_eq!(fs::read_to_string(&file).unwrap(), expected);
    log.close().unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), config.clone()).unwrap();
    assert_eq!((log.cleaned_offset(), log.compaction_backlog(0)), (1, None));
    dir.delete_log(&log).unwrap();
    assert_eq!(log.compact(0, MAP_BYTES, &NoThrottle).unwrap(), None);

    let log = dir.open_log(&partition(0), topic_id(2), config.clone()).unwrap();
    assert_eq!(log.cleaned_offset(), 0);
    put(&log, "a", Some("1"), 0);
    assert_eq!(fs::read_to_string(&file).unwrap(), "0\n0\n");

    // A checkpointed cleaner offset beyond the log end cannot belong to this log, so opening the log must reset it.
    log.close().unwrap();
    drop((dir, log));
    fs::write(&file, "0\n1\norders 0 700\n").unwrap();
    let (_dir, log) = open_with_topic_id(&disk, path.path(), 2, config);
    assert_eq!(log.cleaned_offset(), 0);
    assert_eq!(fs::read_to_string(&file).unwrap(), "0\n0\n");
}

fn open_with_topic_id(disk: &FaultyDisk, path: &Path, topic: u8, config: LogConfig) -> (LogDir, PartitionLog) {
    let dir = test_support::log_fixture::open_dir(disk, path);
    let log = dir.open_log(&partition(0), topic_id(topic), config).unwrap();
    (dir, log)
}

struct StopAfter(Cell<u32>);

impl Throttler for StopAfter {
    fn throttle(&self, _bytes: u64, _is_cancelled: &dyn Fn() -> bool) -> bool {
        self.0.set(self.0.get().saturating_sub(1));
        self.0.get() > 0
    }
}

#[test]
fn cancelled_pass_leaves_a_valid_log_and_no_temporary_files() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let (mut model, mut rng) = (CompactionModel::default(), Rng::with_seed(1));
    (0..60).for_each(|_| model.append(&mut rng, &log, 5, (-1, 0, 0), 1_000));
    for throttle_calls in 1..200 {
        if log.compact(0, MAP_BYTES, &StopAfter(Cell::new(throttle_calls))).unwrap().is_some() {
            assert!(throttle_calls > 60);
            return;
        }
        model.check(&log, false);
        assert!(files(path.path(), ".cleaned").is_empty());
    }
    panic!("no pass completed");
}

#[test]
fn original_error_is_returned_when_cleanup_also_fails() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let (mut model, mut rng) = (CompactionModel::default(), Rng::with_seed(1));
    (0..60).for_each(|_| model.append(&mut rng, &log, 5, (-1, 0, 0), 1_000));
    let fault = |operation, suffix, error| Fault { operation, suffix, after: 0, times: u64::MAX, error };
    disk.inject(fault(Operation::Rename, ".index.cleaned", ErrorKind::StorageFull));
    disk.inject(fault(Operation::Remove, ".index.cleaned", ErrorKind::PermissionDenied));
    match log.compact(0, MAP_BYTES, &NoThrottle) {
        Err(StorageError::Io { source, .. }) => assert_eq!(source.kind(), ErrorKind::StorageFull),
        other => panic!("{other:?}"),
    }
    model.check(&log, false);
    // Files that could not be removed do not block the next pass.
    disk.clear_faults();
    assert!(log.compact(0, MAP_BYTES, &NoThrottle).unwrap().is_some());
}

#[test]
fn corruption_aborts_a_pass_and_changes_nothing() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let (mut model, mut rng) = (CompactionModel::default(), Rng::with_seed(1));
    (0..60).for_each(|_| model.append(&mut rng, &log, 5, (-1, 0, 0), 1_000));
    let first = &files(path.path(), ".log")[1];
    let intact = fs::read(first).unwrap();
    let mut damaged = intact.clone();
    *damaged.last_mut().unwrap() ^= 1;
    fs::write(first, damaged).unwrap();
    let result = log.compact(0, MAP_BYTES, &NoThrottle);
    assert!(matches!(result, Err(StorageError::Corrupt { .. })), "{result:?}");
    fs::write(first, intact).unwrap();
    model.check(&log, true);
    assert!(log.compact(0, MAP_BYTES, &NoThrottle).unwrap().is_some());
}

fn open_on_sim_disk(disk: &SimDisk) -> Result<(LogDir, PartitionLog), StorageError> {
    let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), limits)?;
    let log = dir.open_replica(&partition(0), topic_id(1), LogConfig { segment_bytes: 900, ..config() }, true)?;
    Ok((dir, log))
}

/// Repeats two compaction passes, each time failing the power before a different disk operation. The power fails again
/// while the log recovers.
#[test]
fn compaction_survives_power_loss_at_every_operation() {
    run_seeds("compaction", 2, 200, |seed| {
        let mut operations = 0;
        while !crash(seed, operations) {
            operations += 1;
        }
        operations + 1
    });
}

/// Runs two compaction passes with a power failure at the point that `operations` selects, then recovers the log.
/// Returns whether both passes finished before the power failed.
fn crash(seed: u64, operations: u64) -> bool {
    let (disk, mut rng, mut model) = (SimDisk::default(), Rng::with_seed(seed), CompactionModel::default());
    let (dir, log) = open_on_sim_disk(&disk).unwrap();
    // With few keys, compaction removes almost every record. With many, enough records remain that segments are merged.
    let keys = [6, 40][(seed % 2) as usize];
    let mut done = true;
    for (pass, now_ms) in [1_000, 6_000].into_iter().enumerate() {
        (0..25).for_each(|_| model.append(&mut rng, &log, keys, (-1, 0, 0), now_ms));
        log.flush().unwrap();
        dir.checkpoint(std::iter::once(&log)).unwrap();
        model.record_pass_start(i64::MAX, now_ms, RETENTION_MS);
        if pass == 1 || operations.is_multiple_of(2) {
            // Fail the power after `operations / 2` disk operations of this pass. Odd values of `operations` spare the
            // first pass, so that every point of the second pass is reached too.
            disk.fail_power_after(operations / 2);
        }
        done = log.compact(now_ms, MAP_BYTES, &NoThrottle).is_ok();
        if !done {
            break;
        }
        disk.fail_power_after(u64::MAX);
    }
    drop((dir, log));
    let mut crash_rng = Rng::with_seed(seed * 1_000_003 + operations);
    disk.restart(&mut crash_rng);
    for operations_before_failure in [crash_rng.u64(..12), crash_rng.u64(..30)] {
        disk.fail_power_after(operations_before_failure);
        let _ = open_on_sim_disk(&disk);
        disk.restart(&mut crash_rng);
    }
    let (dir, log) = open_on_sim_disk(&disk).unwrap_or_else(|error| panic!("failed to open the log: {error}"));
    assert_eq!(log.flushed_offset(), log.log_end_offset());
    assert_no_overlapping_segments(&disk);
    model.check(&log, false);
    model.record_pass_start(i64::MAX, 9_000, RETENTION_MS);
    put(&log, "key 0", Some("x"), 9_000);
    let all = read(&log);
    log.compact(9_000, MAP_BYTES, &NoThrottle).unwrap();
    let after = read(&log);
    assert!(after.iter().all(|(offset, record)| all.get(offset) == Some(record)));
    for (name, _) in disk.list(Path::new("/data/orders-0")).unwrap() {
        assert!(![".cleaned", ".swap", ".deleted"].iter().any(|suffix| name.ends_with(suffix)), "{name} is left over");
    }
    drop((dir, log));
    done
}

#[test]
fn reads_continue_while_segments_are_replaced() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk), path.path(), limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), LogConfig { segment_bytes: 1_000, ..config() }).unwrap();
    let done = std::sync::atomic::AtomicBool::new(false);
    let (mut rng, mut model) = (Rng::with_seed(3), CompactionModel::default());
    (0..50).for_each(|_| model.append(&mut rng, &log, 20, (-1, 0, 0), 1_000));
    std::thread::scope(|scope| {
        for seed in 0..2 {
            let (log, done) = (&log, &done);
            scope.spawn(move || {
                let mut rng = Rng::with_seed(seed);
                while !done.load(std::sync::atomic::Ordering::Acquire) {
                    let offset = rng.i64(0..log.log_end_offset());
                    let read = log.read(offset, 3_000, i64::MAX, true).unwrap();
                    let mut next = offset;
                    for batch in read.records.chunks().iter().flat_map(|chunk| batches(chunk)) {
                        let batch = batch.unwrap();
                        assert!(batch.is_crc_valid() && batch.last_offset() >= next, "{offset}");
                        next = batch.next_offset();
                    }
                }
            });
        }
        for _ in 0..150 {
            (0..8).for_each(|_| model.append(&mut rng, &log, 20, (-1, 0, 0), 1_000));
            log.compact(1_000, MAP_BYTES, &NoThrottle).unwrap();
        }
        done.store(true, std::sync::atomic::Ordering::Release);
    });
}

/// Asserts that no segment overlaps the next.
fn assert_no_overlapping_segments(disk: &SimDisk) {
    let dir = Path::new("/data/orders-0");
    let mut end = 0;
    for (name, _) in disk.list(dir).unwrap().iter().filter(|(name, _)| name.ends_with(".log")) {
        let file = disk.open(&dir.join(name), false).unwrap();
        let bytes = file.map(0, file.len().unwrap() as usize).unwrap();
        let base: i64 = name.trim_end_matches(".log").parse().unwrap();
        assert!(base >= end, "{name} begins before {end}");
        end = batches(&bytes).last().map_or(base, |last| last.unwrap().next_offset());
    }
}

#[test]
fn compacted_batch_keeps_its_header_fields() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    for codec in Codec::ALL {
        let mut builder = BatchBuilder::new(0).codec(codec, None).producer(7, 3, log.log_end_offset() as i32);
        (0..4).for_each(|i| builder.append(500 + i, Some(&[i as u8]), Some(&[codec.id(); 50]), &[]));
        builder.append(900, Some(&[100 + codec.id()]), Some(b"only here"), &[]);
        log.append_as_leader(builder.build().freeze(), 4, AppendOrigin::Client, 0).unwrap();
    }
    roll(&log, 0);
    log.compact(0, MAP_BYTES, &NoThrottle).unwrap().unwrap();
    let bytes = chunks(&log).concat();
    let shrunk: Vec<_> = batches(&bytes).map(Result::unwrap).take(Codec::ALL.len() - 1).collect();
    for (i, batch) in shrunk.iter().enumerate() {
        let base = i as i64 * 5;
        assert_eq!((batch.base_offset(), batch.last_offset(), batch.record_count()), (base, base + 4, 1));
        assert_eq!((batch.base_sequence(), batch.last_sequence()), (base as i32, base as i32 + 4));
        assert_eq!((batch.producer_id(), batch.producer_epoch(), batch.partition_leader_epoch()), (7, 3, 4));
        assert_eq!((batch.codec(), batch.max_timestamp()), (Codec::ALL[i], 900));
        let records = batch.records(1_000).unwrap();
        assert_eq!(records.iter().next().unwrap().unwrap().offset, base + 4);
    }
}
