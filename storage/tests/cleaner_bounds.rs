//! Resource bounds of compaction: it uses little more than its configured memory regardless of log size, and reports
//! all its I/O to the throttle.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

use std::cell::Cell;
use std::collections::BTreeMap;

use protocol::records::BatchBuilder;
use storage::{LogConfig, PartitionLog, Throttler};
use test_support::allocator::{CountingAllocator, Scope};
use test_support::compaction_model::{NoThrottle, read};
use test_support::log_fixture::{FaultyDisk, append, open_first_partition, tempdir};

const KEYS: usize = 12_000;
const RECORDS_PER_BATCH: usize = 100;
/// The memory that a compaction pass needs besides its key-to-offset map: a read block and a write buffer.
const BUFFERS_BYTES: usize = 3 << 20;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread).with_realloc_as_copy();

fn config() -> LogConfig {
    LogConfig {
        compact: true,
        delete: false,
        segment_bytes: 1 << 20,
        min_cleanable_dirty_ppm: 0,
        max_message_bytes: 1 << 20,
        ..test_support::log_fixture::config()
    }
}

/// Writes every key once, with a value that identifies the round.
fn write_round(log: &PartitionLog, round: u8) {
    let keys: Vec<String> = (0..KEYS).map(|key| format!("key {key}")).collect();
    for chunk in keys.chunks(RECORDS_PER_BATCH) {
        let mut builder = BatchBuilder::new(0);
        chunk.iter().for_each(|key| builder.append(1_000, Some(key.as_bytes()), Some(&[round; 300]), &[]));
        append(log, builder.build().freeze()).unwrap();
    }
}

/// Closes the active segment.
fn roll(log: &PartitionLog) {
    let config = log.config();
    log.set_config(LogConfig { segment_bytes: 100, ..(*config).clone() });
    let mut builder = BatchBuilder::new(0);
    builder.append(1_000, Some(b"last"), Some(b"x"), &[]);
    append(log, builder.build().freeze()).unwrap();
    log.set_config((*config).clone());
}

#[test]
fn keys_beyond_the_offset_map_take_several_passes_in_bounded_memory() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    (1..=2).for_each(|round| write_round(&log, round));
    roll(&log);
    assert!(log.size_bytes() as usize > 2 * BUFFERS_BYTES, "the log must not fit into the buffers");

    let map_bytes = 128 << 10;
    let (mut passes, mut end) = (0, 0);
    loop {
        let (peak, stats) = ALLOCATOR.peak_bytes(|| log.compact(1_000, map_bytes, &NoThrottle).unwrap());
        assert!(peak <= map_bytes + BUFFERS_BYTES, "a pass took {peak} bytes");
        let Some(stats) = stats else { break };
        assert!(stats.keys * 24 <= map_bytes && stats.end_offset > end, "{stats:?} after {end}");
        (passes, end) = (passes + 1, stats.end_offset);
    }
    assert!(passes >= 2 * KEYS * 24 / map_bytes, "{passes} passes");
    assert_eq!(end, 2 * KEYS as i64, "all but the active segment");

    let found = read(&log);
    assert_eq!(found.len(), KEYS + 1, "each key appears once");
    let values: BTreeMap<_, _> = found.values().map(|record| (record.key.clone(), record.value.clone())).collect();
    assert_eq!(values.len(), KEYS + 1);
    assert!(found.range(..KEYS as i64).next().is_none(), "the first round is removed");
    assert!(found.keys().eq(&(KEYS as i64..=2 * KEYS as i64).collect::<Vec<_>>()), "offsets are unchanged");
}

/// Sums the bytes reported to the throttle.
#[derive(Default)]
struct ByteCounter {
    total: Cell<u64>,
    largest: Cell<u64>,
}

impl Throttler for ByteCounter {
    fn throttle(&self, bytes: u64, _is_cancelled: &dyn Fn() -> bool) -> bool {
        self.total.set(self.total.get() + bytes);
        self.largest.set(self.largest.get().max(bytes));
        true
    }
}

#[test]
fn all_compaction_io_is_reported_to_the_throttle_in_small_steps() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    (1..=2).for_each(|round| write_round(&log, round));
    roll(&log);
    let (before, counter) = (disk.io_bytes(), ByteCounter::default());
    let stats = log.compact(1_000, 1 << 20, &counter).unwrap().unwrap();
    let (io_bytes, reported) = (disk.io_bytes() - before, counter.total.get());
    // Compaction reads the log twice, to build the key-to-offset map and to rewrite it, and writes the result once.
    assert!(reported >= 2 * stats.before_bytes + stats.after_bytes, "{reported} for {stats:?}");
    // The tolerance covers indexes, checkpoints and block ends that are read twice.
    assert!(io_bytes.abs_diff(reported) <= reported / 20, "{io_bytes} bytes of I/O, {reported} reported");
    let batch_bytes = log.size_bytes() / (KEYS / RECORDS_PER_BATCH) as u64;
    assert!(
        counter.largest.get() <= 3 * batch_bytes,
        "{} bytes in one step, with batches of {batch_bytes}",
        counter.largest.get()
    );
}
