//! Zero-copy reads return the same batches as ordinary reads, and report their correct file position.

use std::fs;
use std::io::IoSliceMut;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use protocol::records::batches;
use rustix::io::{ReadWriteFlags, preadv2};
use storage::{
    AppendOrigin, LogConfig, LogDir, OsDisk, PartitionLog, SharedLimits, TransactionCheck, TxnMarker, file_location,
};
use test_support::log_fixture::{append, config, partition, plain_batch, tempdir, topic_id};
use test_support::seeds::env_number;
use test_support::skips::{Missing, skip};

const BATCHES: usize = 400;

fn open(path: &Path) -> (LogDir, PartitionLog) {
    open_with(path, 0)
}

fn open_with(path: &Path, tail_cache_bytes: usize) -> (LogDir, PartitionLog) {
    let limits = SharedLimits { tail_cache_bytes, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(OsDisk), path, limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), LogConfig { segment_bytes: 500_000, ..config() }).unwrap();
    (dir, log)
}

fn fill(log: &PartitionLog, rng: &mut fastrand::Rng) {
    for _ in 0..BATCHES {
        // Mix large and small batches, so that some are indexed and others must be found by scanning.
        let value = vec![b'x'; if rng.bool() { rng.usize(..200) } else { rng.usize(..6_000) }];
        append(log, plain_batch(rng.usize(1..4), 0, &value)).unwrap();
    }
}

/// Asserts that ordinary and zero-copy reads agree, at random offsets and sizes. Returns the number of chunks that came
/// with a file location, and so were really zero-copy.
fn compare_reads(log: &PartitionLog, rng: &mut fastrand::Rng, is_index_valid: bool) -> usize {
    let (end, mut windows) = (log.log_end_offset(), 0);
    for _ in 0..2_000 {
        let (offset, max_bytes) = (rng.i64(0..=end), rng.usize(..400_000));
        let (upper, at_least_one) = (if rng.bool() { i64::MAX } else { rng.i64(0..=end) }, rng.bool());
        let read = log.read(offset, max_bytes, upper, at_least_one).unwrap();
        let zero_copy = log.read_zero_copy(offset, max_bytes, upper, at_least_one).unwrap();
        let context = format!("offset {offset}, {max_bytes} bytes below {upper}");
        let (read_hit_limit, hit_limit) = (read.hit_size_limit, zero_copy.hit_size_limit);
        let (read, zero_copy) = (read.records.chunks().concat(), zero_copy.records);
        for chunk in zero_copy.chunks() {
            if let Some(location) = file_location(chunk) {
                let mut sent = vec![0; chunk.len()];
                location.file.read_exact_at(&mut sent, location.position).unwrap();
                assert!(sent == chunk[..], "{context}");
                windows += 1;
            }
        }
        let zero_copy = zero_copy.chunks().concat();
        let (shorter, longer) = if read.len() < zero_copy.len() { (&read, &zero_copy) } else { (&zero_copy, &read) };
        assert!(longer.starts_with(shorter) && shorter.is_empty() == longer.is_empty(), "{context}");
        // Both reads return the same batches, except that with a corrupt index one of them may stop earlier.
        assert!(!is_index_valid || shorter == longer, "{context}");
        assert!(shorter != longer || read_hit_limit == hit_limit, "{context}");
    }
    windows
}

#[test]
fn zero_copy_reads_match_ordinary_reads() {
    let seed = env_number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let (mut rng, path) = (fastrand::Rng::with_seed(seed), tempdir());
    let (_dir, log) = open(path.path());
    fill(&log, &mut rng);
    assert!(log.segment_count() > 1);
    let windows = compare_reads(&log, &mut rng, true);
    assert!(windows > 500);
}

/// Whether the file system supports non-blocking reads. In-memory file systems do not.
fn supports_nowait_reads(file: &fs::File) -> bool {
    preadv2(file, &mut [IoSliceMut::new(&mut [0])], 0, ReadWriteFlags::NOWAIT).is_ok()
}

#[test]
fn sequential_non_blocking_reads_match_zero_copy_reads() {
    let seed = env_number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let (mut rng, path) = (fastrand::Rng::with_seed(seed), tempfile::tempdir().unwrap());
    let (_dir, log) = open(path.path());
    fill(&log, &mut rng);
    assert!(log.try_read(0, 100_000, i64::MAX, true).is_none(), "the data is not cached yet");
    let (end, mut offset, mut non_blocking_reads, mut supports_nowait) = (log.log_end_offset(), 0, 0, false);
    while offset < end {
        let (max_bytes, upper) = (rng.usize(40_000..100_000), rng.i64(offset + 1..=end));
        let non_blocking = log.try_read(offset, max_bytes, upper, true);
        let read = log.read_zero_copy(offset, max_bytes, upper, true).unwrap();
        if let Some(non_blocking) = non_blocking {
            let non_blocking = non_blocking.unwrap();
            assert!(
                non_blocking.records == read.records && non_blocking.hit_size_limit == read.hit_size_limit,
                "{max_bytes} bytes from {offset} on"
            );
            non_blocking_reads += 1;
        }
        supports_nowait |= read
            .records
            .chunks()
            .iter()
            .filter_map(|chunk| file_location(chunk))
            .any(|location| supports_nowait_reads(&location.file));
        let bytes = read.records.chunks().concat();
        offset = batches(&bytes).last().unwrap().unwrap().next_offset();
    }
    assert!(non_blocking_reads > 0 || !supports_nowait);
}

/// Small reads must succeed without blocking. They occur for the last partition of a full fetch response, which gets
/// only the remaining space. If such a read had to block, the fetch would read all its partitions again.
#[test]
fn small_and_empty_reads_do_not_block() {
    let (mut rng, path) = (fastrand::Rng::with_seed(7), tempfile::tempdir().unwrap());
    let (_dir, log) = open(path.path());
    log.set_config(config());
    fill(&log, &mut rng);
    let first = log.read_zero_copy(0, 100_000, i64::MAX, true).unwrap();
    if !supports_nowait_reads(&file_location(&first.records.chunks()[0]).unwrap().file) {
        return skip(Missing::FileSystem, "the file system cannot tell whether a read would block");
    }
    let (end, mut offset, mut empty) = (log.log_end_offset(), 0, 0);
    for _ in 0..10 * BATCHES {
        let max_bytes = rng.usize(1..20_000);
        let non_blocking = log.try_read(offset, max_bytes, end, false).expect("the data is cached").unwrap();
        let read = log.read(offset, max_bytes, end, false).unwrap();
        let bytes = non_blocking.records.chunks().concat();
        assert!(bytes == read.records.chunks().concat(), "{max_bytes} bytes from {offset} on");
        assert_eq!((non_blocking.hit_size_limit, non_blocking.held_bytes), (read.hit_size_limit, bytes.len()));
        match batches(&bytes).last() {
            Some(last) => offset = last.unwrap().next_offset(),
            None => empty += usize::from(offset < end),
        }
    }
    assert!(offset == end && empty > 10, "{empty} were empty up to {offset}");
}

/// The index points past the corrupt header, so looking up where the read ends does not notice it. The read itself must
/// detect it and stop there.
#[test]
fn copied_read_ends_before_a_corrupt_header() {
    let path = tempfile::tempdir().unwrap();
    let (_dir, log) = open(path.path());
    log.set_config(LogConfig { index_interval_bytes: 500, ..config() });
    for _ in 0..50 {
        append(&log, plain_batch(1, 0, &[b'x'; 200])).unwrap();
    }
    let whole_bytes = log.size_bytes() / 50 * 10;
    let file = fs::File::options().write(true).open(&test_support::log_fixture::files(path.path(), ".log")[0]).unwrap();
    file.write_all_at(&[0xff; 20], whole_bytes).unwrap();
    assert_eq!(log.read_zero_copy(0, 100_000, i64::MAX, true).unwrap().records.len() as u64, whole_bytes);
    assert!(log.try_read(0, 100_000, i64::MAX, true).is_none());
    assert!(log.read_zero_copy(10, 100_000, i64::MAX, true).is_err());
}

/// The log is long enough that its index entries have been written to the index file. Each read returns hundreds of
/// batches.
#[test]
fn read_committed_of_small_batches_does_not_block_until_a_transaction_aborts() {
    let path = tempfile::tempdir().unwrap();
    let (_dir, log) = open(path.path());
    log.set_config(LogConfig { index_interval_bytes: 500, ..config() });
    for _ in 0..6_000 {
        append(&log, plain_batch(1, 0, &[b'x'; 200])).unwrap();
    }
    let end = log.log_end_offset();
    let first = log.read_zero_copy(0, 100_000, end, true).unwrap();
    if !supports_nowait_reads(&file_location(&first.records.chunks()[0]).unwrap().file) {
        return skip(Missing::FileSystem, "the file system cannot tell whether a read would block");
    }
    let mut offset = 0;
    while offset < end - 1_000 {
        let non_blocking = log.try_read_committed(offset, 100_000, end, true).expect("the data is cached").unwrap();
        let bytes = non_blocking.records.chunks().concat();
        assert!(bytes == log.read(offset, 100_000, end, true).unwrap().records.chunks().concat(), "from {offset} on");
        offset = batches(&bytes).last().unwrap().unwrap().next_offset();
    }
    let open = crate::txn_model::batch((7, 0), 0, true, &[("key".into(), "value".into())], 0);
    log.append(open, 0, AppendOrigin::Client, TransactionCheck::Off, 0.into()).unwrap();
    let abort =
        TxnMarker { producer_id: 7, producer_epoch: 0, coordinator_epoch: 0, committed: false, transaction_version: 0 };
    log.append_marker(abort, 0, 0).unwrap();
    let end = log.log_end_offset();
    assert!(log.try_read(offset, 1 << 20, end, true).is_some());
    assert!(log.try_read_committed(offset, 1 << 20, end, true).is_none());
    let (read, aborted) = log.read_committed(offset, end, || log.read_zero_copy(offset, 1 << 20, end, true)).unwrap();
    assert!(file_location(&read.records.chunks()[0]).is_some(), "the read is still zero-copy");
    assert_eq!(aborted.iter().map(|txn| (txn.producer_id, txn.first_offset)).collect::<Vec<_>>(), [(7, end - 2)]);
    let (_, aborted) = log.read_committed(offset, end, || log.read_zero_copy(offset, 50_000, end, true)).unwrap();
    assert_eq!(aborted, [], "no aborted records in this range");
}

#[test]
fn wrong_index_does_not_corrupt_zero_copy_reads() {
    let seed = env_number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let mut rng = fastrand::Rng::with_seed(seed);
    for _ in 0..3 {
        let path = tempdir();
        let (dir, log) = open(path.path());
        fill(&log, &mut rng);
        log.close().unwrap();
        dir.close_clean(std::iter::once(&log)).unwrap();
        drop((dir, log));
        let index = &test_support::log_fixture::files(path.path(), ".index")[0];
        let mut content = fs::read(index).unwrap();
        // Corrupt any index entry but the last. Opening the log checks the last entry and would detect the damage.
        for _ in 0..3 {
            let position = rng.usize(..content.len() / 8 - 1) * 8 + rng.usize(6..8);
            content[position] ^= rng.u8(1..);
        }
        fs::write(index, content).unwrap();
        let (_dir, log) = open(path.path());
        compare_reads(&log, &mut rng, false);
    }
}

/// A read must report how much memory it holds, so that the code that sends a fetch response can account for it.
/// Otherwise stalled consumers could exhaust the broker's memory.
#[test]
fn read_reports_the_memory_that_it_holds() {
    for (tail_cache_bytes, max_bytes, is_held) in [(16 << 20, 400_000, true), (0, 100_000, false), (0, 400_000, false)]
    {
        let path = tempdir();
        let (_dir, log) = open_with(path.path(), tail_cache_bytes);
        for _ in 0..90 {
            append(&log, plain_batch(1, 0, &[b'x'; 5_000])).unwrap();
        }
        let read = log.read(0, max_bytes, i64::MAX, true).unwrap();
        assert!(read.records.len() > max_bytes - 6_000, "{} bytes", read.records.len());
        assert_eq!(read.held_bytes, if is_held { read.records.len() } else { 0 }, "{tail_cache_bytes}, {max_bytes}");
    }
}

#[test]
fn large_batch_is_reported_if_it_is_copied_and_is_not_copied_for_a_small_request() {
    let path = tempdir();
    let limits = SharedLimits { tail_cache_bytes: 0, mapped_bytes: 0, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(OsDisk), path.path(), limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
    append(&log, plain_batch(1, 0, &[b'x'; 900_000])).unwrap();
    assert!(log.read(0, 0, i64::MAX, true).unwrap().held_bytes > 900_000);
    let sent = log.read_zero_copy(0, 0, i64::MAX, true).unwrap();
    assert!(sent.records.len() > 900_000 && sent.held_bytes == 0);
}
