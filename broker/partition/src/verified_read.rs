//! Reads committed batches for the broker's own use, with their checksums verified.
//!
//! A share consumer would reject a corrupt batch, and its group would then skip those records even though another replica
//! has them.

use std::ops::Range;
use std::sync::Arc;

use foundation::memory::Memory;
use protocol::ErrorCode;
use storage::{AbortedTransaction, PartitionLog, ReadBatches, ReadError, ScannedBatch, scan_batches};

use super::TieredRead;
use super::{LogSlice, Partition};

/// The largest read that is verified on an async worker thread.
const INLINE_MAX_BYTES: usize = 1 << 20;

/// What to read. The result has at most `max_bytes`, but at least one batch.
#[derive(Clone)]
pub struct VerifiedRead {
    /// The read returns the batches that overlap these offsets.
    pub offsets: Range<i64>,
    pub max_bytes: usize,
    pub read_committed: bool,
}

/// `PartitionLog::read` or `PartitionLog::read_zero_copy`.
type ReadFn = fn(&PartitionLog, i64, usize, i64, bool) -> Result<ReadBatches, ReadError>;

impl Partition {
    /// Reads batches that the caller may parse.
    ///
    /// # Errors
    /// The error code for a consumer.
    pub async fn read_batches(self: &Arc<Self>, request: VerifiedRead) -> Result<LogSlice, ErrorCode> {
        if self.needs_tiered_read(request.offsets.start) {
            let (upper_bound, VerifiedRead { offsets, max_bytes, read_committed }) =
                (self.upper_bound(&request), request);
            return self
                .read_tiered(TieredRead {
                    offset: offsets.start,
                    upper_bound,
                    max_bytes,
                    at_least_one: true,
                    read_committed,
                })
                .await;
        }
        if !request.read_committed && self.log().is_in_memory(request.offsets.start) {
            return self.read_blocking(&request, PartitionLog::read);
        }
        let partition = Arc::clone(self);
        let read = tokio::task::spawn_blocking(move || partition.read_blocking(&request, PartitionLog::read));
        read.await.unwrap_or(Err(ErrorCode::KAFKA_STORAGE_ERROR))
    }

    /// Reads batches for a zero-copy send, and lists the intact ones. The caller must not use any others.
    ///
    /// # Errors
    /// The error code for a consumer.
    pub async fn read_to_send(
        self: &Arc<Self>,
        request: VerifiedRead,
        memory: &Memory,
    ) -> Result<(LogSlice, Vec<ScannedBatch>), ErrorCode> {
        if self.needs_tiered_read(request.offsets.start) {
            return scan(self.read_batches(request).await?, true).ok_or(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        if let Some(found) = self.try_read_to_send(&request) {
            return Ok(found);
        }
        let partition = Arc::clone(self);
        let read = memory.read_from_disk(move || {
            let slice = partition.read_blocking(&request, PartitionLog::read_zero_copy)?;
            scan(slice, true).map(Ok).unwrap_or_else(|| {
                // An ordinary read reports the damage, which starts the repair.
                scan(partition.read_blocking(&request, PartitionLog::read)?, true).ok_or(ErrorCode::KAFKA_STORAGE_ERROR)
            })
        });
        read.await.unwrap_or(Err(ErrorCode::KAFKA_STORAGE_ERROR))
    }

    /// Returns `None` if the read could block, would take long, or fails.
    fn try_read_to_send(&self, request: &VerifiedRead) -> Option<(LogSlice, Vec<ScannedBatch>)> {
        let read = if request.read_committed { PartitionLog::try_read_committed } else { PartitionLog::try_read };
        let upper_bound = self.upper_bound(request);
        let read = self.read_log(|log| read(log, request.offsets.start, request.max_bytes, upper_bound, true))?.ok()?;
        let is_quick = read.records.len() - read.held_bytes.min(read.records.len()) <= INLINE_MAX_BYTES;
        is_quick.then(|| scan(to_slice(read, Vec::new(), request), false))?
    }

    fn read_blocking(&self, request: &VerifiedRead, read: ReadFn) -> Result<LogSlice, ErrorCode> {
        let (offset, upper_bound) = (request.offsets.start, self.upper_bound(request));
        let read = self.read_log(|log| {
            let read = || read(log, offset, request.max_bytes, upper_bound, true);
            if request.read_committed {
                log.read_committed(offset, upper_bound, read)
            } else {
                Ok((read()?, Vec::new()))
            }
        });
        let (read, aborted) = read.map_err(|error| self.on_read_error(offset, &error))?;
        Ok(to_slice(read, aborted, request))
    }

    fn upper_bound(&self, request: &VerifiedRead) -> i64 {
        let high_watermark = self.high_watermark();
        let end_offset =
            if request.read_committed { self.log().last_stable_offset(high_watermark) } else { high_watermark };
        end_offset.min(request.offsets.end)
    }
}

/// Returns `None` if the first batch is not intact.
fn scan(slice: LogSlice, may_block: bool) -> Option<(LogSlice, Vec<ScannedBatch>)> {
    let batches = scan_batches(slice.records.chunks(), may_block);
    (!batches.is_empty() || slice.len() == 0).then_some((slice, batches))
}

fn to_slice(read: ReadBatches, aborted: Vec<AbortedTransaction>, request: &VerifiedRead) -> LogSlice {
    let ReadBatches { records, held_bytes, hit_size_limit, .. } = read;
    let readable_bytes = if hit_size_limit { records.len().max(request.max_bytes) } else { records.len() };
    LogSlice { records, held_bytes, readable_bytes, aborted, ..LogSlice::UNKNOWN }
}
