//! Measures the memory use of logs by counting allocations. There is only one test, because the count is process-wide.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

use std::sync::Arc;

use bytes::Bytes;
use protocol::records::BatchBuilder;
use storage::{LogDir, PartitionLog, SharedLimits};
use test_support::allocator::{CountingAllocator, Scope};
use test_support::log_fixture::{FaultyDisk, append, config, partition, plain_batch, tempdir, topic_id};

const LOGS: i32 = 1_000;
/// The memory limit for one log that is empty or idle.
const LOG_MAX_BYTES: isize = 4 << 10;
/// The memory limit during recovery, regardless of the log's size.
const RECOVERY_MAX_BYTES: usize = 2 << 20;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Process).with_realloc_as_copy();

fn open_all(dir: &LogDir) -> (Vec<PartitionLog>, isize) {
    let before = ALLOCATOR.live_bytes();
    let logs: Vec<PartitionLog> =
        (0..LOGS).map(|index| dir.open_log(&partition(index), topic_id(1), config()).unwrap()).collect();
    let bytes_per_log = (ALLOCATOR.live_bytes() - before) / LOGS as isize;
    (logs, bytes_per_log)
}

#[test]
fn logs_stay_within_their_memory_limits() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let limits = SharedLimits { tail_cache_bytes: 1 << 20, ..SharedLimits::default() };
    let open = || LogDir::open(Arc::new(disk.clone()), path.path(), limits).unwrap();

    let dir = open();
    let (logs, empty) = open_all(&dir);
    println!("a log without records: {empty} bytes");
    assert!(empty < LOG_MAX_BYTES, "a log without records takes {empty} bytes");
    assert_eq!(dir.partitions().unwrap(), []);
    for log in &logs {
        append(log, plain_batch(1, 0, b"v")).unwrap();
        log.close().unwrap();
    }
    dir.close_clean(logs.iter()).unwrap();
    drop((logs, dir));

    let dir = open();
    let (logs, idle) = open_all(&dir);
    println!("a log with records, opened again: {idle} bytes");
    assert!(idle < LOG_MAX_BYTES, "a log with records takes {idle} bytes");

    check_tail_cache_bound(&logs[0], limits.tail_cache_bytes);
    drop((logs, dir));
    check_recovery_memory();
}

/// Crash recovery scans a log that is larger than the memory limit.
fn check_recovery_memory() {
    const LOG_BYTES: usize = 32 << 20;
    const BATCH_BYTES: usize = 64 << 10;
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
    let open = || {
        let dir = LogDir::open(Arc::new(disk.clone()), path.path(), limits).unwrap();
        let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
        (dir, log)
    };
    let (dir, log) = open();
    for _ in 0..LOG_BYTES / BATCH_BYTES {
        append(&log, plain_batch(1, 0, &[1; BATCH_BYTES])).unwrap();
    }
    let end = log.log_end_offset();
    drop((dir, log));
    let (peak, (_dir, log)) = ALLOCATOR.peak_bytes(open);
    assert_eq!(log.log_end_offset(), end);
    println!("recovery of {LOG_BYTES} bytes: {peak} bytes");
    assert!(peak < RECOVERY_MAX_BYTES, "recovery takes {peak} bytes");
}

/// Checks that the cache of recent batches stays within `limit`. The batches are slices of large request frames, which
/// the cache must not retain.
fn check_tail_cache_bound(log: &PartitionLog, limit: usize) {
    const FRAME_BYTES: usize = 1 << 20;
    for batch_bytes in [100, 70_000] {
        let before = ALLOCATOR.live_bytes();
        let mut batch = BatchBuilder::new(0);
        batch.append(0, None, Some(&vec![1; batch_bytes]), &[]);
        let batch = batch.build();
        for _ in 0..200 {
            let mut frame = batch.to_vec();
            frame.resize(FRAME_BYTES, 0);
            let part = Bytes::from(frame).split_to(batch.len());
            append(log, part).unwrap();
            // Read after each append, because the cache keeps batches only for logs that are being read.
            log.read(log.log_end_offset(), 1, i64::MAX, true).unwrap();
        }
        let grown = ALLOCATOR.live_bytes() - before;
        println!("batches of {batch_bytes} bytes: {grown} bytes more");
        assert!(grown < 2 * limit as isize, "{grown} bytes retained for a cache of {limit}");
    }
}
