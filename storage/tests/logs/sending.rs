//! Zero-copy reads return the same batches as ordinary reads, and report their correct file position.

use std::fs;
use std::io::IoSliceMut;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use crate::rig::{append, config, number, partition, plain, tempdir, topic_id};
use protocol::records::batches;
use rustix::io::{ReadWriteFlags, preadv2};
use storage::{
    AppendOrigin, LogConfig, LogDir, OsDisk, PartitionLog, SharedLimits, TransactionCheck, TxnMarker, file_behind,
};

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
        append(log, plain(rng.usize(1..4), 0, &value)).unwrap();
    }
}

/// Compares reads at random offsets and sizes. Returns how many were zero-copy.
fn compare(log: &PartitionLog, rng: &mut fastrand::Rng, is_index_right: bool) -> usize {
    let (end, mut windows) = (log.log_end_offset(), 0);
    for _ in 0..2_000 {
        let (offset, max_bytes) = (rng.i64(0..=end), rng.usize(..400_000));
        let (upper, at_least_one) = (if rng.bool() { i64::MAX } else { rng.i64(0..=end) }, rng.bool());
        let read = log.read(offset, max_bytes, upper, at_least_one).unwrap();
        let to_send = log.read_to_send(offset, max_bytes, upper, at_least_one).unwrap();
        let at = format!("offset {offset}, {max_bytes} bytes below {upper}");
        let (read_is_cut, is_cut) = (read.is_cut, to_send.is_cut);
        let (read, to_send) = (read.records.chunks().concat(), to_send.records);
        for chunk in to_send.chunks() {
            if let Some(part) = file_behind(chunk) {
                let mut sent = vec![0; chunk.len()];
                part.file.read_exact_at(&mut sent, part.position).unwrap();
                assert!(sent == chunk[..], "{at}");
                windows += 1;
            }
        }
        let to_send = to_send.chunks().concat();
        let (shorter, longer) = if read.len() < to_send.len() { (&read, &to_send) } else { (&to_send, &read) };
        assert!(longer.starts_with(shorter) && shorter.is_empty() == longer.is_empty(), "{at}");
        // With a wrong index, reads are still correct but may be shorter.
        assert!(!is_index_right || shorter == longer, "{at}");
        assert!(shorter != longer || read_is_cut == is_cut, "{at}");
    }
    windows
}

#[test]
fn what_is_sent_is_what_is_read() {
    let seed = number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let (mut rng, path) = (fastrand::Rng::with_seed(seed), tempdir());
    let (_dir, log) = open(path.path());
    fill(&log, &mut rng);
    assert!(log.segment_count() > 1);
    let windows = compare(&log, &mut rng, true);
    assert!(windows > 500);
}

/// Whether the file system supports non-blocking reads. In-memory file systems do not.
fn tells_what_is_at_hand(file: &fs::File) -> bool {
    preadv2(file, &mut [IoSliceMut::new(&mut [0])], 0, ReadWriteFlags::NOWAIT).is_ok()
}

#[test]
fn who_goes_on_where_they_left_off_gets_the_same_at_hand() {
    let seed = number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let (mut rng, path) = (fastrand::Rng::with_seed(seed), tempfile::tempdir().unwrap());
    let (_dir, log) = open(path.path());
    fill(&log, &mut rng);
    assert!(log.read_at_hand(0, 100_000, i64::MAX, true).is_none(), "nobody has read it yet");
    let (end, mut offset, mut at_hand, mut can_tell) = (log.log_end_offset(), 0, 0, false);
    while offset < end {
        let (max_bytes, upper) = (rng.usize(40_000..100_000), rng.i64(offset + 1..=end));
        let known = log.read_at_hand(offset, max_bytes, upper, true);
        let read = log.read_to_send(offset, max_bytes, upper, true).unwrap();
        if let Some(known) = known {
            let known = known.unwrap();
            assert!(known.records == read.records && known.is_cut == read.is_cut, "{max_bytes} bytes from {offset} on");
            at_hand += 1;
        }
        can_tell |= read
            .records
            .chunks()
            .iter()
            .filter_map(|chunk| file_behind(chunk))
            .any(|part| tells_what_is_at_hand(&part.file));
        let bytes = read.records.chunks().concat();
        offset = batches(&bytes).last().unwrap().unwrap().next_offset();
    }
    assert!(at_hand > 0 || !can_tell);
}

/// The last partition of a full fetch response gets only the remaining space. If that small read had to block, all
/// partitions would be read again.
#[test]
fn little_and_nothing_are_at_hand_like_much() {
    let (mut rng, path) = (fastrand::Rng::with_seed(7), tempfile::tempdir().unwrap());
    let (_dir, log) = open(path.path());
    log.set_config(config());
    fill(&log, &mut rng);
    let first = log.read_to_send(0, 100_000, i64::MAX, true).unwrap();
    if !tells_what_is_at_hand(&file_behind(&first.records.chunks()[0]).unwrap().file) {
        return eprintln!("this file system does not say");
    }
    let (end, mut offset, mut empty) = (log.log_end_offset(), 0, 0);
    for _ in 0..10 * BATCHES {
        let max_bytes = rng.usize(1..20_000);
        let known = log.read_at_hand(offset, max_bytes, end, false).expect("it is at hand").unwrap();
        let read = log.read(offset, max_bytes, end, false).unwrap();
        let bytes = known.records.chunks().concat();
        assert!(bytes == read.records.chunks().concat(), "{max_bytes} bytes from {offset} on");
        assert_eq!((known.is_cut, known.held_bytes), (read.is_cut, bytes.len()));
        match batches(&bytes).last() {
            Some(last) => offset = last.unwrap().next_offset(),
            None => empty += usize::from(offset < end),
        }
    }
    assert!(offset == end && empty > 10, "{empty} were empty up to {offset}");
}

/// The index lookup skips over the damaged header.
#[test]
fn what_is_copied_ends_before_a_damaged_header() {
    let path = tempfile::tempdir().unwrap();
    let (_dir, log) = open(path.path());
    log.set_config(LogConfig { index_interval_bytes: 500, ..config() });
    for _ in 0..50 {
        append(&log, plain(1, 0, &[b'x'; 200])).unwrap();
    }
    let whole_bytes = log.size_bytes() / 50 * 10;
    let file = fs::File::options().write(true).open(&crate::rig::files(path.path(), ".log")[0]).unwrap();
    file.write_all_at(&[0xff; 20], whole_bytes).unwrap();
    assert_eq!(log.read_to_send(0, 100_000, i64::MAX, true).unwrap().records.len() as u64, whole_bytes);
    assert!(log.read_at_hand(0, 100_000, i64::MAX, true).is_none());
    assert!(log.read_to_send(10, 100_000, i64::MAX, true).is_err());
}

/// The index entries are in the file by then, and each read returns hundreds of batches.
#[test]
fn small_batches_are_at_hand_too_and_for_readers_of_committed_records_until_something_is_aborted() {
    let path = tempfile::tempdir().unwrap();
    let (_dir, log) = open(path.path());
    log.set_config(LogConfig { index_interval_bytes: 500, ..config() });
    for _ in 0..6_000 {
        append(&log, plain(1, 0, &[b'x'; 200])).unwrap();
    }
    let end = log.log_end_offset();
    let first = log.read_to_send(0, 100_000, end, true).unwrap();
    if !tells_what_is_at_hand(&file_behind(&first.records.chunks()[0]).unwrap().file) {
        return eprintln!("this file system does not say");
    }
    let mut offset = 0;
    while offset < end - 1_000 {
        let known = log.read_committed_at_hand(offset, 100_000, end, true).expect("it is at hand").unwrap();
        let bytes = known.records.chunks().concat();
        assert!(bytes == log.read(offset, 100_000, end, true).unwrap().records.chunks().concat(), "from {offset} on");
        offset = batches(&bytes).last().unwrap().unwrap().next_offset();
    }
    let open = crate::txn_model::batch((7, 0), 0, true, &[("key".into(), "value".into())], 0);
    log.append_in_transaction(open, 0, AppendOrigin::Client, TransactionCheck::Off, 0).unwrap();
    let abort =
        TxnMarker { producer_id: 7, producer_epoch: 0, coordinator_epoch: 0, committed: false, transaction_version: 0 };
    log.append_marker(abort, 0, 0).unwrap();
    let end = log.log_end_offset();
    assert!(log.read_at_hand(offset, 1 << 20, end, true).is_some());
    assert!(log.read_committed_at_hand(offset, 1 << 20, end, true).is_none());
    let (read, aborted) = log.read_committed(offset, end, || log.read_to_send(offset, 1 << 20, end, true)).unwrap();
    assert!(file_behind(&read.records.chunks()[0]).is_some(), "the kernel sends it all the same");
    assert_eq!(aborted.iter().map(|txn| (txn.producer_id, txn.first_offset)).collect::<Vec<_>>(), [(7, end - 2)]);
    let (_, aborted) = log.read_committed(offset, end, || log.read_to_send(offset, 50_000, end, true)).unwrap();
    assert_eq!(aborted, [], "it has no records there");
}

#[test]
fn an_index_that_is_wrong_changes_nothing_of_what_is_sent() {
    let seed = number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let mut rng = fastrand::Rng::with_seed(seed);
    for _ in 0..3 {
        let path = tempdir();
        let (dir, log) = open(path.path());
        fill(&log, &mut rng);
        log.close().unwrap();
        dir.close_clean(std::iter::once(&log)).unwrap();
        drop((dir, log));
        let index = &crate::rig::files(path.path(), ".index")[0];
        let mut content = fs::read(index).unwrap();
        // Spare the last entry, because opening the log would detect its corruption.
        for _ in 0..3 {
            let place = rng.usize(..content.len() / 8 - 1) * 8 + rng.usize(6..8);
            content[place] ^= rng.u8(1..);
        }
        fs::write(index, content).unwrap();
        let (_dir, log) = open(path.path());
        compare(&log, &mut rng, false);
    }
}

/// The sender must account for this memory, or stalled consumers could exhaust it.
#[test]
fn memory_that_is_kept_for_a_reader_is_told() {
    for (tail_cache_bytes, max_bytes, is_kept) in [(16 << 20, 400_000, true), (0, 100_000, true), (0, 400_000, false)] {
        let path = tempdir();
        let (_dir, log) = open_with(path.path(), tail_cache_bytes);
        for _ in 0..90 {
            append(&log, plain(1, 0, &[b'x'; 5_000])).unwrap();
        }
        let read = log.read(0, max_bytes, i64::MAX, true).unwrap();
        assert!(read.records.len() > max_bytes - 6_000, "{} bytes", read.records.len());
        assert_eq!(read.held_bytes, if is_kept { read.records.len() } else { 0 }, "{tail_cache_bytes}, {max_bytes}");
    }
}
