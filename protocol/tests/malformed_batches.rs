//! Malicious batches must not cause a panic, or use more memory than the caller allows.
//!
//! This test's allocator counts the bytes that each thread holds. The Zstandard C library's internal allocations are
//! not counted, but its output buffer is.

#![allow(clippy::unwrap_used, reason = "a failed setup should fail the test")]

use std::io::Write;

use protocol::records::{
    Batch, BatchBuilder, BatchError, Codec, CodecError, HEADER_LEN, Header, batches, compress, decompress, patch,
    walk_records,
};
use test_support::allocator::{CountingAllocator, Scope};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread);

/// The memory that a decoder may use besides its output, mostly gzip's window and tables.
const SCRATCH_BYTES: usize = 96 * 1024;

const LIMIT_BYTES: usize = 256 * 1024;

/// Runs every batch operation of the crate on arbitrary bytes.
fn run_all_operations(bytes: &[u8]) {
    for batch in batches(bytes) {
        let Ok(batch) = batch else { return };
        let text_bytes = format!("{batch:?}").len();
        assert!(text_bytes < 500);
        batch.is_crc_valid();
        let (peak, _) = ALLOCATOR.peak_bytes(|| walk_records(&batch, LIMIT_BYTES, |_| {}));
        assert!(peak <= LIMIT_BYTES + SCRATCH_BYTES, "validation held {peak} bytes");
        let (_, _) = (batch.control_type(), batch.end_txn_marker());
        let Ok(records) = batch.records(LIMIT_BYTES) else { continue };
        assert!(records.uncompressed_bytes() <= LIMIT_BYTES);
        let mut copy = BatchBuilder::like(&batch);
        for record in records.iter().flatten() {
            assert_eq!(record.headers.iter().count(), record.headers.len());
            // Ignore the result: a mutated batch may have out-of-order offsets, which the builder rejects.
            let _ = copy.append_record(&record);
        }
        let copy = copy.build();
        assert!(Batch::parse(&copy).unwrap().is_crc_valid());
        let mut patched = batch.as_bytes().to_vec();
        patch::set_log_append_time(&mut patched, i64::MIN);
        assert!(Batch::parse(&patched).unwrap().is_crc_valid());
    }
}

fn sample(codec: Codec, random: &mut fastrand::Rng) -> Vec<u8> {
    let mut builder = BatchBuilder::new(random.i64(..)).codec(codec, None);
    for _ in 0..random.usize(0..20) {
        let key = vec![random.u8(..); random.usize(0..30)];
        let value: Vec<u8> = (0..random.usize(0..200)).map(|_| random.u8(b'a'..b'e')).collect();
        let headers = vec![Header { key: b"name", value: Some(b"value") }; random.usize(0..3)];
        builder.append(random.i64(..), random.bool().then_some(&key), random.bool().then_some(&value), &headers);
    }
    builder.build().to_vec()
}

/// Mutates some bytes, preferring boundary values, and sometimes inserts or truncates.
fn mutate(bytes: &mut Vec<u8>, random: &mut fastrand::Rng) {
    for _ in 0..random.usize(1..6) {
        // Half of the time, leave the batch header intact, because a damaged header can prevent the records from being
        // read at all.
        let from = if random.bool() { 0 } else { HEADER_LEN.min(bytes.len() - 1) };
        let at = random.usize(from..bytes.len());
        match random.u8(0..8) {
            0..4 => bytes[at] = random.choice([0, 1, 0x3f, 0x40, 0x7f, 0x80, 0xfe, 0xff]).unwrap(),
            4 | 5 => bytes[at] ^= 1 << random.u8(0..8),
            6 => bytes.insert(at, random.u8(..)),
            _ => bytes.truncate(at.max(1)),
        }
    }
    if random.bool() && bytes.len() >= 12 {
        let length = (bytes.len() - 12) as i32;
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
    }
}

#[test]
fn mutated_batches_do_not_panic_or_overallocate() {
    for seed in 0..40_000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let codec = Codec::ALL[(seed % 5) as usize];
        let mut bytes = sample(codec, &mut random);
        mutate(&mut bytes, &mut random);
        let outcome = std::panic::catch_unwind(|| run_all_operations(&bytes));
        assert!(outcome.is_ok(), "seed {seed}: {bytes:02x?}");
    }
}

#[test]
fn mutated_compressed_streams_do_not_panic_or_overallocate() {
    for seed in 0..20_000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let codec = Codec::ALL[1 + (seed % 4) as usize];
        let plain: Vec<u8> = (0..random.usize(0..3_000)).map(|_| random.u8(b'a'..b'd')).collect();
        let mut compressed = match seed % 3 {
            0 if codec == Codec::Snappy => snap::raw::Encoder::new().compress_vec(&plain).unwrap(),
            _ => compress(codec, None, &plain),
        };
        for _ in 0..random.usize(1..4) {
            // Half of the time, mutate near the front, where the codec's headers are.
            let end = if random.bool() { compressed.len().min(40) } else { compressed.len() };
            let at = random.usize(..end);
            compressed[at] = random.u8(..);
        }
        let (peak, result) = ALLOCATOR.peak_bytes(|| decompress(codec, &compressed, LIMIT_BYTES));
        assert!(peak <= LIMIT_BYTES + SCRATCH_BYTES, "seed {seed}: {codec:?} held {peak} bytes");
        if let Ok(out) = result {
            assert!(out.len() <= LIMIT_BYTES, "seed {seed}");
        }
    }
}

#[test]
fn decompression_bombs_stop_at_the_limit() {
    const BOMB_BYTES: usize = 64 << 20;
    let zeros = vec![0; BOMB_BYTES];
    let mut streamed = zstd::stream::write::Encoder::new(Vec::new(), 1).unwrap();
    streamed.write_all(&zeros).unwrap();
    let mut bombs: Vec<(Codec, Vec<u8>)> =
        Codec::ALL.into_iter().map(|codec| (codec, compress(codec, Some(1), &zeros))).collect();
    bombs.push((Codec::Snappy, snap::raw::Encoder::new().compress_vec(&zeros).unwrap()));
    bombs.push((Codec::Zstd, streamed.finish().unwrap()));
    for (codec, bomb) in bombs {
        let (peak, result) = ALLOCATOR.peak_bytes(|| decompress(codec, &bomb, LIMIT_BYTES));
        assert_eq!(result, Err(CodecError::TooLarge { max_bytes: LIMIT_BYTES }), "{codec:?}");
        assert!(peak <= LIMIT_BYTES + SCRATCH_BYTES, "{codec:?} held {peak} bytes");
        // Repeat the check with highly compressible zeros inside a batch.
        let mut batch = BatchBuilder::new(0).codec(codec, None);
        batch.append(0, None, Some(&zeros[..BOMB_BYTES / 8]), &[]);
        let batch = batch.build();
        let (peak, result) = ALLOCATOR.peak_bytes(|| walk_records(&Batch::parse(&batch).unwrap(), LIMIT_BYTES, |_| {}));
        assert_eq!(result, Err(BatchError::Compression(CodecError::TooLarge { max_bytes: LIMIT_BYTES })), "{codec:?}");
        assert!(peak <= LIMIT_BYTES + SCRATCH_BYTES, "{codec:?} held {peak} bytes");
    }
}

/// A large declared size must not cause an allocation, even if the caller's limit would allow it.
#[test]
fn declared_sizes_are_not_preallocated() {
    let zstd_window_of_128_mib = [0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x88, 0x01, 0x00, 0x00];
    let zstd_content_of_1_gib = [0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0, 0x40, 0x01, 0x00, 0x00];
    let lz4_blocks_of_4_mib = {
        let mut compressed = compress(Codec::Lz4, None, b"x");
        compressed[5] = 0x70;
        compressed[6] = 0x73;
        compressed
    };
    let snappy_of_1_gib = [0x80, 0x80, 0x80, 0x80, 0x04, 0x00, b'x'];
    let check = |codec: Codec, bytes: &[u8]| {
        let (peak, result) = ALLOCATOR.peak_bytes(|| decompress(codec, bytes, 1 << 30));
        assert!(peak <= SCRATCH_BYTES, "{codec:?} held {peak} bytes for {bytes:02x?}, then gave {result:?}");
        result
    };
    // Frames that declare a large window or block size are legal and must decode. Frames that declare a false content
    // size must be rejected.
    assert_eq!(check(Codec::Zstd, &zstd_window_of_128_mib), Ok(Vec::new()));
    assert_eq!(check(Codec::Zstd, &zstd_content_of_1_gib), Err(CodecError::Corrupt(Codec::Zstd)));
    assert_eq!(check(Codec::Lz4, &lz4_blocks_of_4_mib), Ok(b"x".to_vec()));
    assert_eq!(check(Codec::Snappy, &snappy_of_1_gib), Err(CodecError::Corrupt(Codec::Snappy)));

    // Declared record and header counts must not cause allocations either.
    let mut builder = BatchBuilder::new(0);
    builder.append(0, None, None, &[]);
    let mut bytes = builder.build();
    bytes[57..61].copy_from_slice(&i32::MAX.to_be_bytes());
    let (peak, result) = ALLOCATOR.peak_bytes(|| walk_records(&Batch::parse(&bytes).unwrap(), 1 << 30, |_| {}));
    assert!(matches!(result, Err(BatchError::InvalidRecord { index: 1, .. })), "{result:?}");
    assert_eq!(peak, 0);
}

#[test]
fn walking_an_uncompressed_batch_allocates_nothing() {
    let mut random = fastrand::Rng::with_seed(1);
    let bytes = sample(Codec::None, &mut random);
    let mut count = 0;
    let (peak, summary) =
        ALLOCATOR.peak_bytes(|| walk_records(&Batch::parse(&bytes).unwrap(), LIMIT_BYTES, |_| count += 1));
    assert_eq!(peak, 0);
    assert!(summary.is_ok() && count > 0);
}

/// `walk_records` holds only one decompressed piece at a time, regardless of the records' total size.
#[test]
fn walk_records_memory_is_independent_of_batch_size() {
    const RECORDS_BYTES: usize = 24 << 20;
    const PIECES_BYTES: usize = 400 * 1024;
    let mut random = fastrand::Rng::with_seed(5);
    let mut builders = Codec::ALL.map(|codec| BatchBuilder::new(0).codec(codec, Some(1)));
    let mut size_bytes = 0;
    while size_bytes < RECORDS_BYTES {
        let value: Vec<u8> = (0..random.usize(1..1_000_000)).map(|_| random.u8(b'a'..b'e')).collect();
        size_bytes += value.len();
        builders.iter_mut().for_each(|builder| builder.append(1, None, Some(&value), &[]));
    }
    for builder in builders {
        let count = builder.record_count();
        let bytes = builder.build();
        let batch = Batch::parse(&bytes).unwrap();
        let mut seen = 0;
        let (peak, summary) = ALLOCATOR.peak_bytes(|| walk_records(&batch, 1 << 30, |_| seen += 1));
        assert_eq!(seen, count);
        assert!(summary.is_ok_and(|summary| summary.is_in_order && summary.uncompressed_bytes > RECORDS_BYTES));
        assert!(peak <= PIECES_BYTES, "{:?} held {peak} bytes", batch.codec());
    }
}
