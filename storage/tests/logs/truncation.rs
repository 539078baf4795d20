//! Truncating a log under concurrent reads, and the state that remains afterwards.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use bytes::Bytes;
use fastrand::Rng;
use protocol::records::{BatchBuilder, batches};
use storage::{LogConfig, LogDir, OsDisk, PartitionLog, ReadBatches, ReadError, SharedLimits, file_location};
use test_support::compaction_model::{NoThrottle, chunks};
use test_support::log_fixture::{config, partition, tempdir, topic_id};
use test_support::seeds::env_number;

const NOW_MS: i64 = 1_000;
const ROUNDS: usize = 300;
/// The number of read results that are held while the log changes.
const HELD_READS: usize = 20;

fn open(path: &Path, tail_cache_bytes: usize, config: LogConfig) -> (LogDir, PartitionLog) {
    let limits = SharedLimits { tail_cache_bytes, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(OsDisk), path, limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), config).unwrap();
    (dir, log)
}

/// Builds a single-record batch whose key holds the preceding batch's ID and its own ID. This reveals a read that mixes
/// batches from before and after a truncation.
fn linked_batch(offset: i64, previous_id: u64, id: u64, bytes: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(offset);
    builder.append(
        NOW_MS + offset,
        Some(&[previous_id.to_be_bytes(), id.to_be_bytes()].concat()),
        Some(&vec![7; bytes]),
        &[],
    );
    builder.build().to_vec()
}

/// Asserts that each batch names the preceding batch as its predecessor.
fn check_links(read: &[Bytes]) {
    let mut last = None;
    for batch in read.iter().flat_map(|chunk| batches(chunk)) {
        let batch = batch.unwrap();
        assert!(batch.is_crc_valid());
        let records = batch.records(1 << 20).unwrap();
        let record = records.iter().next().unwrap().unwrap();
        let (previous_id, id) = record.key.unwrap().split_at(8);
        assert!(last.as_deref().is_none_or(|last: &[u8]| last == previous_id), "one read mixes two log histories");
        last = Some(id.to_vec());
    }
}

/// A read result, and a copy of its bytes from the time of the read.
struct HeldRead {
    chunks: Vec<Bytes>,
    content: Vec<u8>,
}

impl HeldRead {
    fn new(read: &ReadBatches) -> HeldRead {
        let chunks = read.records.chunks().to_vec();
        HeldRead { content: chunks.concat(), chunks }
    }

    /// Asserts that the bytes are unchanged, both in memory and in the file used for zero-copy sends.
    fn check(&self) {
        assert!(self.chunks.concat() == self.content, "bytes returned to a reader changed");
        for chunk in &self.chunks {
            if let Some(location) = file_location(chunk) {
                let mut sent = vec![0; chunk.len()];
                location.file.read_exact_at(&mut sent, location.position).unwrap();
                assert!(sent == chunk[..], "bytes being sent changed");
            }
        }
    }
}

fn read_until_done(log: &PartitionLog, seed: u64, done: &AtomicBool) -> usize {
    let (mut rng, mut held, mut seen) = (Rng::with_seed(seed), Vec::new(), 0);
    while !done.load(Ordering::Relaxed) {
        let offset = rng.i64(log.log_start_offset()..=log.log_end_offset().max(log.log_start_offset()));
        let max_bytes = rng.usize(..400_000);
        let zero_copy = || log.read_zero_copy(offset, max_bytes, i64::MAX, true);
        let read = match rng.u32(..3) {
            0 => log.read(offset, max_bytes, i64::MAX, true),
            1 => zero_copy(),
            _ => log.try_read(offset, max_bytes, i64::MAX, true).unwrap_or_else(zero_copy),
        };
        match read {
            Ok(read) => {
                let read = HeldRead::new(&read);
                check_links(&read.chunks);
                seen += usize::from(!read.content.is_empty());
                held.push(read);
            }
            Err(ReadError::OutOfRange { .. }) => {}
            Err(other) => panic!("reading {offset}: {other}"),
        }
        match log.offset_for_timestamp(NOW_MS + offset) {
            Ok(_) | Err(ReadError::OutOfRange { .. }) => {}
            Err(other) => panic!("looking up {offset}: {other}"),
        }
        if held.len() > HELD_READS {
            held.swap_remove(rng.usize(..held.len())).check();
        }
    }
    held.iter().for_each(HeldRead::check);
    seen
}

#[test]
fn reads_during_truncation_never_mix_old_and_new_batches() {
    let seed = env_number("SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("SEED={seed}");
    let mut rng = Rng::with_seed(seed);
    for tail_cache_bytes in [0, 100_000] {
        let path = tempdir();
        let (_dir, log) = open(path.path(), tail_cache_bytes, LogConfig { segment_bytes: 300_000, ..config() });
        log.become_follower();
        let done = AtomicBool::new(false);
        thread::scope(|scope| {
            let readers = [1, 2].map(|reader| {
                let (log, done) = (&log, &done);
                scope.spawn(move || read_until_done(log, seed ^ reader, done))
            });
            // The ID of the batch at each offset.
            let (mut batch_ids, mut next) = (Vec::new(), 1);
            for _ in 0..ROUNDS {
                let mut sent = Vec::new();
                for _ in 0..rng.usize(..30) {
                    let previous_id = batch_ids.last().copied().unwrap_or(0);
                    sent.extend(linked_batch(batch_ids.len() as i64, previous_id, next, rng.usize(..6_000)));
                    batch_ids.push(next);
                    next += 1;
                }
                log.append_as_follower(sent.into(), 0, NOW_MS).unwrap();
                if rng.u32(..3) == 0 {
                    let offset = rng.usize(batch_ids.len().saturating_sub(60)..=batch_ids.len());
                    log.truncate_to(offset as i64).unwrap();
                    batch_ids.truncate(offset);
                }
                assert_eq!(log.log_end_offset(), batch_ids.len() as i64);
            }
            done.store(true, Ordering::Relaxed);
            let seen = readers.map(|reader| reader.join().unwrap());
            assert!(seen.iter().all(|seen| *seen > 0), "{seen:?}");
        });
    }
}

/// Bytes that a read returned, including memory-mapped ones, must not change when the log is truncated and rewritten.
#[test]
fn returned_bytes_are_unchanged_by_truncation() {
    let path = tempdir();
    let (_dir, log) = open(path.path(), 0, config());
    let append = |from: i64, batch_id: u64| {
        let sent: Vec<u8> = (from..40).flat_map(|offset| linked_batch(offset, batch_id, batch_id, 5_000)).collect();
        log.append_as_follower(sent.into(), 0, NOW_MS).unwrap();
    };
    append(0, 1);
    let held = [
        HeldRead::new(&log.read(0, 150_000, i64::MAX, true).unwrap()),
        HeldRead::new(&log.read_zero_copy(0, 150_000, i64::MAX, true).unwrap()),
    ];
    assert!(held[1].chunks.iter().all(|chunk| file_location(chunk).is_some()));
    for (offset, batch_id) in [(39, 2), (11, 3), (0, 4)] {
        log.truncate_to(offset).unwrap();
        held.iter().for_each(HeldRead::check);
        append(offset, batch_id);
        held.iter().for_each(HeldRead::check);
    }
    check_links(log.read(0, 1 << 20, i64::MAX, true).unwrap().records.chunks());
}

#[test]
fn concurrent_compaction_and_truncation_leave_a_valid_log() {
    let path = tempdir();
    let config = LogConfig { segment_bytes: 2_000, compact: true, min_cleanable_dirty_ppm: 0, ..config() };
    let (dir, log) = open(path.path(), 0, config.clone());
    let done = AtomicBool::new(false);
    let mut rng = Rng::with_seed(3);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                log.compact(NOW_MS, 1 << 20, &NoThrottle).unwrap();
                thread::yield_now();
            }
        });
        for _ in 0..200 {
            let end = log.log_end_offset();
            let sent: Vec<u8> =
                (end..end + 20).flat_map(|offset| linked_batch(offset, offset as u64 % 5, 0, 40)).collect();
            log.append_as_follower(sent.into(), 0, NOW_MS).unwrap();
            let offset = rng.i64(log.log_start_offset()..=log.log_end_offset());
            log.truncate_to(offset).unwrap();
            assert!(log.log_end_offset() <= offset && log.cleaned_offset() <= log.log_end_offset());
        }
        done.store(true, Ordering::Relaxed);
    });
    let (end, found) = (log.log_end_offset(), chunks(&log).concat());
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    let (_dir, log) = open(path.path(), 0, config);
    assert_eq!(log.log_end_offset(), end);
    assert!(chunks(&log).concat() == found);
}
