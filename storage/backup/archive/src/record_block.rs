//! Blocks of records.
//!
//! The payload is the number of aborted transactions (u32), the producer ID and first offset (i64 each) of every aborted
//! transaction that overlaps the block, and whole batches as the log stores them. A `read_committed` fetch therefore
//! needs no other block. A tail lists no aborted transactions, because it is only ever appended to a log.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use protocol::records::batches;

use crate::block::ObjectWriter;
use crate::error::ArchiveError;
use crate::extent::Extent;

/// An aborted transaction that overlaps a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer_id: i64,
    pub first_offset: i64,
}

/// A block that has not been added to an object yet.
pub struct NewBlock {
    /// The offsets that the block covers, including any gap before its first batch.
    pub offsets: Range<i64>,
    /// The size of the batches.
    pub size_bytes: usize,
    max_timestamp: i64,
    payload: Vec<Bytes>,
    checksum: u32,
}

impl NewBlock {
    /// Encodes the batches that were read at `start_offset`. Returns `None` if there are none.
    pub fn new(start_offset: i64, chunks: Vec<Bytes>, aborted: &[AbortedTransaction]) -> Option<NewBlock> {
        let parsed = || chunks.iter().flat_map(|chunk| batches(chunk).map_while(Result::ok));
        let offsets = start_offset..parsed().last()?.next_offset();
        let max_timestamp = parsed().map(|batch| batch.max_timestamp()).max()?;
        let size_bytes = chunks.iter().map(Bytes::len).sum();
        let mut prefix = Vec::new();
        prefix.put_u32(aborted.len() as u32);
        for transaction in aborted {
            prefix.put_i64(transaction.producer_id);
            prefix.put_i64(transaction.first_offset);
        }
        let payload: Vec<Bytes> = [prefix.into()].into_iter().chain(chunks).collect();
        let checksum = payload.iter().fold(0, |checksum, part| crc32c::crc32c_append(checksum, part));
        Some(NewBlock { offsets, size_bytes, max_timestamp, payload, checksum })
    }

    /// Adds the block to an object. `position` is the size of the partition's earlier batches.
    pub fn write(self, object: &mut ObjectWriter, position: u64, now_ms: i64) -> Extent {
        Extent {
            offsets: self.offsets,
            positions: position..position + self.size_bytes as u64,
            max_timestamp: self.max_timestamp,
            newest_ms: if self.max_timestamp < 0 { now_ms } else { self.max_timestamp },
            level: 0,
            block: object.push(self.payload, self.checksum),
            object_bytes: None,
            encryption_key: object.encryption_key(),
        }
    }
}

/// Whole batches, and the aborted transactions that overlap them.
#[derive(Clone, Debug, Default)]
pub struct RecordBlock {
    pub batches: Bytes,
    pub aborted: Vec<AbortedTransaction>,
}

impl RecordBlock {
    pub(crate) fn decode(key: &str, mut payload: Bytes) -> Result<RecordBlock, ArchiveError> {
        let count = payload.try_get_u32().ok().filter(|count| *count as usize <= payload.len() / 16);
        let count = count.ok_or_else(|| ArchiveError::corrupt(key, "the list of aborted transactions is truncated"))?;
        let read = |_| AbortedTransaction { producer_id: payload.get_i64(), first_offset: payload.get_i64() };
        let aborted = (0..count).map(read).collect();
        batches(&payload).try_for_each(|batch| batch.map(drop)).map_err(|error| ArchiveError::corrupt(key, error))?;
        Ok(RecordBlock { batches: payload, aborted })
    }

    /// Returns the batches that overlap `offsets`, up to `max_bytes`. `at_least_one` allows the first batch regardless.
    #[must_use]
    pub fn select(&self, offsets: &Range<i64>, max_bytes: usize, at_least_one: bool) -> RecordBlock {
        let (mut aborted, mut selected, mut end_offset) = (self.aborted.clone(), 0..0, i64::MIN);
        for batch in batches(&self.batches).map_while(Result::ok) {
            if batch.last_offset() < offsets.start {
                selected = selected.end + batch.size_bytes()..selected.end + batch.size_bytes();
                // The consumer will not see this marker. If the transaction stayed in the list, the consumer would
                // drop the producer's next one too.
                if batch.is_control() {
                    aborted
                        .retain(|txn| txn.producer_id != batch.producer_id() || txn.first_offset > batch.base_offset());
                }
                continue;
            }
            let fits = selected.len() + batch.size_bytes() <= max_bytes || at_least_one && selected.is_empty();
            if batch.base_offset() >= offsets.end || !fits {
                break;
            }
            (selected.end, end_offset) = (selected.end + batch.size_bytes(), batch.next_offset());
        }
        aborted.retain(|txn| txn.first_offset < end_offset);
        RecordBlock { batches: self.batches.slice(selected), aborted }
    }
}
