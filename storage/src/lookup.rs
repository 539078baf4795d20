//! Offset lookup by timestamp, for ListOffsets.

use std::ops::ControlFlow;
use std::sync::Arc;

use protocol::records::{Batch, TimestampType, batches, walk_records};
use tracing::debug;

use crate::error::{ReadError, StorageError};
use crate::log::PartitionLog;
use crate::segment::Segment;
use crate::spill::UNCOMPRESSED_MAX_BYTES;

/// The read size when scanning for a batch.
const BLOCK_BYTES: usize = 1 << 20;

/// An offset and a timestamp.
type Found = (i64, i64);

impl PartitionLog {
    /// Returns the offset and timestamp of the first record whose timestamp is at least `timestamp`.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<(i64, i64)>, ReadError> {
        self.while_records_are_deleted(|start| {
            let segments = self.segments_from(start);
            let Some(segment) = segments.iter().find(|segment| segment.max_timestamp() >= timestamp) else {
                return Ok(None);
            };
            // No earlier segment has a late enough timestamp. The match in this segment may be below the log start
            // offset, so the search continues into later segments.
            let from = segment.offset_before_time(&*self.shared.disk, timestamp)?.max(start);
            self.first_at_or_after(from, timestamp)
        })
    }

    /// Returns the offset and timestamp of the first record with the largest timestamp. If no record has a timestamp,
    /// returns the first record.
    pub fn offset_of_max_timestamp(&self) -> Result<Option<(i64, i64)>, ReadError> {
        self.while_records_are_deleted(|start| self.newest_from(start))
    }

    /// Calls `look` with the log start offset. Retries a failure if a concurrent deletion, truncation or compaction
    /// may have removed files.
    fn while_records_are_deleted<T>(&self, look: impl Fn(i64) -> Result<T, ReadError>) -> Result<T, ReadError> {
        loop {
            let (start, replaced) = (self.log_start_offset(), self.replacements.count());
            let found = look(start);
            if self.is_closed() {
                return Err(ReadError::Closed);
            }
            if found.is_ok() || (self.log_start_offset() == start && self.replacements.count() == replaced) {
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

    fn newest_from(&self, start: i64) -> Result<Option<Found>, ReadError> {
        let mut newest: Option<(i64, i64)> = None;
        for segment in self.segments_from(start) {
            let (timestamp, last_of_batch) = segment.max_timestamp_and_offset();
            if timestamp >= 0 && newest.is_none_or(|(newest, _)| timestamp > newest) {
                newest = Some((timestamp, last_of_batch));
            }
        }
        let Some((timestamp, last_of_batch)) = newest else { return self.first_at_or_after(start, i64::MIN) };
        if last_of_batch >= start {
            let mut batch_has = None;
            self.visit(last_of_batch, |batch| {
                batch_has = first_in(batch, start, timestamp);
                ControlFlow::Break(())
            })?;
            if batch_has.is_some() {
                return Ok(batch_has);
            }
        }
        // The record with the largest timestamp is deleted, so scan the remaining records.
        let mut newest: Option<Found> = None;
        self.visit(start, |batch| {
            let known = newest.map_or(-1, |(_, timestamp)| timestamp);
            if batch.max_timestamp() > known {
                newest = newest_in(batch, start).filter(|(_, timestamp)| *timestamp > known).or(newest);
            }
            ControlFlow::Continue(())
        })?;
        if newest.is_some() { Ok(newest) } else { self.first_at_or_after(start, i64::MIN) }
    }

    fn first_at_or_after(&self, from: i64, timestamp: i64) -> Result<Option<Found>, ReadError> {
        let mut found = None;
        self.visit(from, |batch| {
            if batch.max_timestamp() >= timestamp {
                found = first_in(batch, from, timestamp);
            }
            if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(found)
    }

    /// Calls `visit` with each batch, starting with the batch that contains `from`, until `visit` breaks. Transaction
    /// markers are included, because Kafka's timestamp lookup can return them too.
    fn visit(&self, from: i64, mut visit: impl FnMut(&Batch<'_>) -> ControlFlow<()>) -> Result<(), ReadError> {
        let end = self.log_end_offset();
        let mut offset = from;
        while offset < end {
            let read = self.read(offset, BLOCK_BYTES, end, true)?;
            let before = offset;
            for batch in read.records.chunks().iter().flat_map(|chunk| batches(chunk)) {
                let batch = batch.map_err(|error| self.damaged(offset, error.to_string()))?;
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
    pub fn damaged(&self, offset: i64, reason: String) -> StorageError {
        let reason = format!("offset {offset}: {reason}");
        StorageError::Corrupt { path: self.path().to_owned(), position: 0, reason }
    }
}

/// Returns the batch's first record at or after offset `from` whose timestamp is at least `timestamp`.
fn first_in(batch: &Batch<'_>, from: i64, timestamp: i64) -> Option<Found> {
    let mut found = None;
    each_record(batch, from, |record| {
        if record.1 >= timestamp {
            found = Some(record);
        }
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    found
}

/// Returns the first record with the largest timestamp among the batch's records at or after offset `from`.
fn newest_in(batch: &Batch<'_>, from: i64) -> Option<Found> {
    let mut newest: Option<Found> = None;
    each_record(batch, from, |record| {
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
fn each_record(batch: &Batch<'_>, from: i64, mut visit: impl FnMut(Found) -> ControlFlow<()>) {
    let append_time = (batch.timestamp_type() == TimestampType::LogAppendTime).then(|| batch.max_timestamp());
    let mut is_done = false;
    // The walk streams, so a batch that decompresses to a hundred megabytes needs no more memory than any other.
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
