//! Finds and verifies the batches of a zero-copy read, for a caller that needs their headers but sends them from the file.
//!
//! The file is read in blocks that fit the CPU cache. That costs less than accessing its mapping, which would fault in
//! every page and keep it in the process's resident set.

use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use protocol::records::{Batch, CRC_START, HEADER_LEN, batches};

use crate::disk::zero_copy::file_location;
use crate::segment::header::OffsetOrder;

const BLOCK_BYTES: usize = 64 << 10;

/// An intact batch in the chunks of a read.
#[derive(Clone, Debug)]
pub struct ScannedBatch {
    header: [u8; HEADER_LEN],
    /// The index of the chunk that contains the batch.
    pub chunk: usize,
    /// The batch's position in that chunk.
    pub bytes: Range<usize>,
}

impl ScannedBatch {
    /// The batch's header. Only header accessors may be called on it.
    pub fn header(&self) -> Batch<'_> {
        Batch::parse_header(&self.header).expect("the scan has parsed this header").0
    }
}

/// Lists the batches of a read in order, up to the first that is damaged or cannot be read. Unless `may_block` is set,
/// data that has left the page cache counts as unreadable.
pub fn scan_batches(chunks: &[Bytes], may_block: bool) -> Vec<ScannedBatch> {
    let mut scanned = Vec::new();
    for (chunk, bytes) in chunks.iter().enumerate() {
        let mut end = 0;
        let mut push = |header: [u8; HEADER_LEN], size_bytes: usize| {
            scanned.push(ScannedBatch { header, chunk, bytes: end..end + size_bytes });
            end += size_bytes;
        };
        match file_location(bytes) {
            Some(location) => {
                let read = |block: &mut [u8], offset: usize| match may_block {
                    true => location.file.read_exact_at(block, location.position + offset as u64),
                    false => platform::read_cached(&location.file, block, location.position + offset as u64),
                };
                let mut reader = BlockReader::new(read, bytes.len());
                while let Some((header, size_bytes)) = reader.next_intact_batch() {
                    push(header, size_bytes);
                }
            }
            // The log has verified every batch that it returns from memory.
            None => batches(bytes).map_while(Result::ok).for_each(|batch| {
                push(*batch.as_bytes().first_chunk().expect("a batch has a header"), batch.size_bytes());
            }),
        }
        if end < bytes.len() {
            break;
        }
    }
    if chunks.iter().any(|chunk| file_location(chunk).is_some()) {
        scanned.truncate(count_in_order(&scanned));
    }
    scanned
}

/// Returns how many of the batches have trustworthy base offsets. The log has checked that of the first.
fn count_in_order(scanned: &[ScannedBatch]) -> usize {
    let mut order = OffsetOrder::new(0..i64::MAX);
    let headers = scanned.iter().map(ScannedBatch::header);
    let count = headers.take_while(|batch| order.advance(batch.base_offset(), batch.last_offset()).is_ok()).count();
    count - usize::from(count > 1 && order.follows_gap())
}

/// Reads a range of batches from its start to its end.
pub(crate) struct BlockReader<R> {
    read: R,
    length: usize,
    /// The start of the next batch.
    position: usize,
    /// Not on the heap, where zeroing it would cost a system call and a fault for each page.
    block: [u8; BLOCK_BYTES],
    /// The part of the range that `block` holds.
    loaded: Range<usize>,
}

impl<R: Fn(&mut [u8], usize) -> io::Result<()>> BlockReader<R> {
    pub(crate) fn new(read: R, length: usize) -> BlockReader<R> {
        BlockReader { read, length, position: 0, block: [0; BLOCK_BYTES], loaded: 0..0 }
    }

    /// Returns the next batch's header and size, if the batch is complete and has a valid CRC.
    pub(crate) fn next_intact_batch(&mut self) -> Option<([u8; HEADER_LEN], usize)> {
        let header: [u8; HEADER_LEN] = *self.bytes_from(self.position, HEADER_LEN)?.first_chunk()?;
        let (batch, size_bytes) = Batch::parse_header(&header).ok()?;
        let (mut next, end, mut crc) = (self.position + CRC_START, self.position + size_bytes, 0);
        while next < end {
            let bytes = self.bytes_from(next, 1)?;
            let bytes = &bytes[..bytes.len().min(end - next)];
            crc = crc32c::crc32c_append(crc, bytes);
            next += bytes.len();
        }
        self.position = end;
        (crc == batch.crc()).then_some((header, size_bytes))
    }

    /// Returns at least `needed` bytes from `position` on, if the range has them.
    fn bytes_from(&mut self, position: usize, needed: usize) -> Option<&[u8]> {
        if position + needed > self.length {
            return None;
        }
        if position + needed > self.loaded.end {
            let length = self.block.len().min(self.length - position);
            (self.read)(&mut self.block[..length], position).ok()?;
            self.loaded = position..position + length;
        }
        Some(&self.block[position - self.loaded.start..self.loaded.len()])
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::BatchBuilder;

    use super::*;

    fn intact_sizes(log: &[u8]) -> Vec<usize> {
        let read = |block: &mut [u8], position: usize| {
            block.copy_from_slice(&log[position..position + block.len()]);
            Ok(())
        };
        let mut reader = BlockReader::new(read, log.len());
        std::iter::from_fn(|| reader.next_intact_batch()).map(|(_, size_bytes)| size_bytes).collect()
    }

    #[test]
    fn scan_stops_at_the_first_damaged_or_incomplete_batch() {
        for seed in 0..100 {
            let mut random = fastrand::Rng::with_seed(seed);
            let (mut log, mut sizes) = (Vec::new(), Vec::new());
            for _ in 0..40 {
                let value_bytes =
                    if random.u8(..8) == 0 { random.usize(..3 * BLOCK_BYTES) } else { random.usize(..9000) };
                let mut builder = BatchBuilder::new(0);
                builder.append(0, None, Some(&vec![random.u8(..); value_bytes]), &[]);
                let batch = builder.build();
                sizes.push(batch.len());
                log.extend_from_slice(&batch);
            }
            assert_eq!(intact_sizes(&log), sizes, "seed {seed}");
            let damaged = random.usize(..sizes.len());
            let position = sizes[..damaged].iter().sum::<usize>() + random.usize(CRC_START..sizes[damaged]);
            assert_eq!(intact_sizes(&log[..position]), sizes[..damaged], "seed {seed}");
            log[position] ^= 1;
            assert_eq!(intact_sizes(&log), sizes[..damaged], "seed {seed}");
        }
    }
}
