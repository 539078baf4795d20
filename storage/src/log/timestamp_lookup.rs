//! Offset lookup by timestamp, for ListOffsets.

use std::ops::ControlFlow;
use std::sync::Arc;

use protocol::records::{Batch, TimestampType, batches, walk_records};
use tracing::debug;

use super::PartitionLog;
use crate::error::{ReadError, StorageError};
use crate::segment::Segment;
use crate::spill::UNCOMPRESSED_MAX_BYTES;

/// The read size when scanning for a batch.
const BLOCK_BYTES: usize = 1 << 20;

/// An offset and a timestamp.
type OffsetAndTimestamp = (i64, i64);

impl PartitionLog {
    /// Returns the offset and timestamp of the first record whose timestamp is at least `timestamp`.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<(i64, i64)>, ReadError> {
        self.retry_if_segments_change(|start| {
            let segments = self.segments_from(start);
            let Some(segment) = segments.iter().find(|segment| segment.max_timestamp() >= timestamp) else {
                return Ok(None);
            };
            // Start in the first segment that has a late enough timestamp. Its matching records may all be below the
            // log start offset, so the scan can continue into later segments.
            let from = segment.offset_before_time(&*self.shared.disk, timestamp)?.max(start);
            self.first_at_or_after(from, timestamp)
        })
    }

    /// Returns the offset and timestamp of the first record with the largest timestamp. If no record has a timestamp,
    /// returns the first record.
    pub fn offset_of_max_timestamp(&self) -> Result<Option<(i64, i64)>, ReadError> {
        self.retry_if_segments_change(|start| self.max_timestamp_from(start))
    }

    /// Calls `lookup` with the log start offset. If `lookup` fails and a concurrent deletion, truncation or compaction
    /// may have removed files, calls it again.
    fn retry_if_segments_change<T>(&self, lookup: impl Fn(i64) -> Result<T, ReadError>) -> Result<T, ReadError> {
        loop {
            let (start, sequence) = (self.log_start_offset(), self.segment_seqlock.sequence());
            let found = lookup(start);
            if self.is_closed() {
                return Err(ReadError::Closed);
            }
            if found.is_ok() || (self.log_start_offset() == start && self.segment_seqlock.sequence() == sequence) {
                return found;
            }
        }
    }

    /// Returns the segments with records at or after `offset`. Retention does not delete their files until the log
    /// start offset moves.
    fn segments_from(&self, offset: i64) -> Vec<Arc<Segment>> {
        let segments = self.segments();
        let first = segments.partition_point(|segment| segment.base_offset() <= offset).saturating_sub(1);
        segments[first..].to_vec()
    }

    fn max_timestamp_from(&self, start: i64) -> Result<Option<OffsetAndTimestamp>, ReadError> {
        let mut newest: Option<(i64, i64)> = None;
        for segment in self.segments_from(start) {
            let (timestamp, batch_last_offset) = segment.max_timestamp_and_offset();
            if timestamp >= 0 && newest.is_none_or(|(newest, _)| timestamp > newest) {
                newest = Some((timestamp, batch_last_offset));
            }
        }
        let Some((timestamp, batch_last_offset)) = newest else { return self.first_at_or_after(start, i64::MIN) };
        if batch_last_offset >= start {
            let mut in_batch = None;
            self.for_each_batch(batch_last_offset, |batch| {
                in_batch = first_in_batch(batch, start, timestamp);
                ControlFlow::Break(())
            })?;
            if in_batch.is_some() {
                return Ok(in_batch);
            }
        }
        // The record with the largest timestamp has been deleted, so scan the remaining records for their maximum.
        let mut newest: Option<OffsetAndTimestamp> = None;
        self.for_each_batch(start, |batch| {
            let max_so_far = newest.map_or(-1, |(_, timestamp)| timestamp);
            if batch.max_timestamp() > max_so_far {
                newest =
                    max_timestamp_in_batch(batch, start).filter(|(_, timestamp)| *timestamp > max_so_far).or(newest);
            }
            ControlFlow::Continue(())
        })?;
        if newest.is_some() { Ok(newest) } else { self.first_at_or_after(start, i64::MIN) }
    }

    fn first_at_or_after(&self, from: i64, timestamp: i64) -> Result<Option<OffsetAndTimestamp>, ReadError> {
        let mut found = None;
        self.for_each_batch(from, |batch| {
            if batch.max_timestamp() >= timestamp {
                found = first_in_batch(batch, from, timestamp);
            }
            if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(found)
    }

    /// Calls `visit` with each batch, starting with the batch that contains `from`, until `visit` returns `Break`.
    /// Transaction markers are included, because Kafka's timestamp lookup can return them too.
    fn for_each_batch(&self, from: i64, mut visit: impl FnMut(&Batch<'_>) -> ControlFlow<()>) -> Result<(), ReadError> {
        let end = self.log_end_offset();
        let mut offset = from;
        while offset < end {
            let read = self.read(offset, BLOCK_BYTES, end, true)?;
            let before = offset;
            for batch in read.records.chunks().iter().flat_map(|chunk| batches(chunk)) {
                let batch = batch.map_err(|error| self.corrupt_error(offset, error.to_string()))?;
                offset = batch.next_offset();
                if visit(&batch).is_break() {
                    return Ok(());
                }
            }
            if offset == before {
                break;
            }
        }
        Ok(())
    }

    /// Builds the error for records at `offset` that were read but cannot be parsed.
    pub fn corrupt_error(&self, offset: i64, reason: String) -> StorageError {
        let reason = format!("offset {offset}: {reason}");
        StorageError::Corrupt { path: self.path().to_owned(), position: 0, reason }
    }
}

/// Returns the batch's first record at or after offset `from` whose timestamp is at least `timestamp`.
pub fn first_in_batch(batch: &Batch<'_>, from: i64, timestamp: i64) -> Option<OffsetAndTimestamp> {
    let mut found = None;
    for_each_record(batch, from, |record| {
        if record.1 >= timestamp {
            found = Some(record);
        }
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    found
}

/// Returns the first record with the largest timestamp among the batch's records at or after offset `from`.
pub fn max_timestamp_in_batch(batch: &Batch<'_>, from: i64) -> Option<OffsetAndTimestamp> {
    let mut newest: Option<OffsetAndTimestamp> = None;
    for_each_record(batch, from, |record| {
        if newest.is_none_or(|(_, timestamp)| record.1 > timestamp) {
            newest = Some(record);
        }
        ControlFlow::Continue(())
    });
    newest
}

/// Calls `visit` with the offset and timestamp of each record at or after `from`. Logs from earlier releases or other
/// brokers may contain unvalidated batches that fail to decompress. Such a batch is reported as one record with the
/// batch's maximum timestamp.
fn for_each_record(batch: &Batch<'_>, from: i64, mut visit: impl FnMut(OffsetAndTimestamp) -> ControlFlow<()>) {
    let append_time = (batch.timestamp_type() == TimestampType::LogAppendTime).then(|| batch.max_timestamp());
    let mut is_done = false;
    // Records are streamed, so a batch that decompresses to a hundred megabytes needs no more memory than any other.
    let walked = walk_records(batch, UNCOMPRESSED_MAX_BYTES, |record| {
        let offset = batch.base_offset().saturating_add(i64::from(record.offset_delta));
        if !is_done && offset >= from {
            is_done = visit((offset, append_time.unwrap_or(record.timestamp))).is_break();
        }
    });
    let Some(unreadable) = walked.err().filter(|_| !is_done) else { return };
    debug!(offset = batch.base_offset(), error = %unreadable, "failed to decompress a batch");
    if batch.last_offset() >= from {
        let _ = visit((batch.base_offset().max(from), batch.max_timestamp()));
    }
}
