//! Reads a local log into blocks for the bucket. Everything here blocks on the disk.

use std::ops::Range;

use archive::{AbortedTransaction, NewBlock};
use bytes::Bytes;
use partition::Partition;
use partition::remote::BLOCK_BYTES;
use protocol::records::batches;
use storage::{PartitionLog, ReadError};

use super::error::BackupError;

/// The size of the batches at `offsets`. It is too small if a segment is removed meanwhile.
pub(super) fn size_bytes(partition: &Partition, offsets: &Range<i64>) -> usize {
    let earlier_bytes = partition.log().bytes_below(offsets.start);
    partition.log().bytes_below(offsets.end).saturating_sub(earlier_bytes) as usize
}

/// Reads the first block of `offsets`, and verifies its batches. Returns `None` if compaction has left none there.
/// Aborted transactions are listed only if `is_stable`, which requires `offsets` to be below the last stable offset.
pub(super) fn read_block(
    partition: &Partition,
    offsets: &Range<i64>,
    is_stable: bool,
) -> Result<Option<NewBlock>, ReadError> {
    partition.read_log(|log| read_from(log, offsets, is_stable))
}

fn read_from(log: &PartitionLog, offsets: &Range<i64>, is_stable: bool) -> Result<Option<NewBlock>, ReadError> {
    let (mut chunks, mut aborted) = (Vec::<Bytes>::new(), Vec::new());
    let (mut offset, mut size_bytes) = (offsets.start, 0);
    while offset < offsets.end && size_bytes < BLOCK_BYTES / 8 * 7 {
        let read = || log.read(offset, BLOCK_BYTES - size_bytes, offsets.end, size_bytes == 0);
        let (read, overlapping) =
            if is_stable { log.read_committed(offset, offsets.end, read)? } else { (read()?, Vec::new()) };
        let Some(last) = read.records.chunks().last().and_then(|chunk| batches(chunk).flatten().last()) else { break };
        // A transaction that started earlier was listed by the previous read.
        let new = overlapping.iter().filter(|txn| size_bytes == 0 || txn.first_offset >= offset);
        aborted
            .extend(new.map(|txn| AbortedTransaction { producer_id: txn.producer_id, first_offset: txn.first_offset }));
        (offset, size_bytes) = (last.next_offset(), size_bytes + read.records.len());
        chunks.extend_from_slice(read.records.chunks());
    }
    // A chunk may be a slice of a much larger buffer, or mapped from a file that is damaged before the upload ends.
    let block = Bytes::from(chunks.concat());
    if !batches(&block).all(|batch| batch.is_ok_and(|batch| batch.is_crc_valid())) {
        return Err(log.corrupt_error(offsets.start, "the segment changed during the read".to_owned()).into());
    }
    Ok(NewBlock::new(offsets.start, vec![block], &aborted))
}

/// Classifies a failed read, and has a damaged log repaired.
pub(super) fn read_failure(partition: &Partition, offset: i64, error: &ReadError) -> BackupError {
    match error {
        ReadError::OutOfRange { .. } | ReadError::Closed => BackupError::Interrupted(format!("{partition}: {error}")),
        ReadError::Storage(_) => {
            partition.on_read_error(offset, error);
            BackupError::Unreadable(format!("cannot read {partition}: {error}; see docs/troubleshooting.md"))
        }
    }
}
