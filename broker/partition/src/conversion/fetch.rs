//! Down-converts record batches to message sets for old consumers.
//!
//! Before Fetch v3, a request limits each partition but not the whole response. Kafka truncated an oversized first
//! message, so the consumer had to retry with a larger size or fail. Ottla sends that message whole, which every
//! client can read.

use std::ops::Range;
use std::sync::Arc;
use std::task::Poll;

use protocol::ErrorCode;
use protocol::records::legacy::{DownConversion, DownError, MessageFormat, down_convert};
use protocol::records::{BatchError, CodecError};
use protocol::wire::Records;
use tracing::warn;

use super::Conversions;
use crate::{FetchTarget, LogSlice, Partition, PartitionRead, TieredRead, TrafficMetric};

/// The first version with a response size limit, which a single first message may exceed (KIP-74).
const FIRST_LIMITED_VERSION: i16 = 3;

/// The parameters of an old consumer's fetch.
#[derive(Clone, Copy)]
pub struct LegacyFetch {
    pub version: i16,
    pub format: MessageFormat,
    /// The size limit across all partitions.
    pub total_bytes: usize,
}

impl Conversions {
    /// Reads the requested partitions in order, as message sets, until the limit is reached.
    pub async fn read_message_sets(
        &self,
        targets: &[FetchTarget],
        resolved: Vec<PartitionRead>,
        fetch: LegacyFetch,
    ) -> Vec<PartitionRead> {
        let converter = DownConverter { fetch, max_uncompressed_bytes: self.max_uncompressed_bytes };
        let all_at_log_end = targets.iter().zip(&resolved).all(|(target, found)| {
            found.partition.as_ref().is_none_or(|partition| target.fetch_offset == partition.high_watermark())
        });
        if all_at_log_end {
            return targets.iter().zip(resolved).map(|(target, found)| empty_read(target, found)).collect();
        }
        let requested_bytes =
            targets.iter().map(|target| usize::try_from(target.max_bytes).unwrap_or(0)).sum::<usize>();
        let mut reservation = self.reserve(requested_bytes.min(fetch.total_bytes)).await;
        let (owned_targets, count) = (targets.to_vec(), targets.len());
        let read = self.run(move || {
            let mut remaining_budget = reservation.bytes.min(fetch.total_bytes);
            let mut is_first = true;
            let mut found = Vec::with_capacity(owned_targets.len());
            for (target, resolved) in owned_targets.iter().zip(resolved) {
                let result = match resolved.partition {
                    Some(partition) => {
                        let at_least_one = remaining_budget > 0 && (is_first || fetch.version < FIRST_LIMITED_VERSION);
                        let set = converter.read_partition(target, &partition, remaining_budget, at_least_one);
                        if let Ok(set) = &set {
                            remaining_budget = remaining_budget.saturating_sub(set.len());
                            is_first &= set.is_empty();
                        }
                        partition_read(partition, set.map(|set| reservation.attach(set)))
                    }
                    None => resolved,
                };
                found.push(result);
            }
            found
        });
        let read = read.await;
        read.unwrap_or_else(|_| (0..count).map(|_| error_read(ErrorCode::KAFKA_STORAGE_ERROR)).collect())
    }
}

/// Returns the empty result for a consumer at the end of the partition.
fn empty_read(target: &FetchTarget, resolved: PartitionRead) -> PartitionRead {
    match resolved.partition {
        // Read zero bytes only to check the offset again: it may have gone out of range since the first check.
        Some(partition) => {
            let read = partition.read_log(|log| log.read(target.fetch_offset, 0, target.fetch_offset, false));
            let read = read.map_err(|error| partition.on_read_error(target.fetch_offset, &error));
            partition_read(partition, read.map(|_| bytes::Bytes::new()))
        }
        None => resolved,
    }
}

fn error_read(error_code: ErrorCode) -> PartitionRead {
    let slice = LogSlice { high_watermark: -1, log_start_offset: -1, ..Default::default() };
    PartitionRead { partition: None, error_code, slice }
}

fn partition_read(partition: Arc<Partition>, set: Result<bytes::Bytes, ErrorCode>) -> PartitionRead {
    match set {
        Ok(set) => {
            let slice = LogSlice {
                records: set.into(),
                high_watermark: partition.high_watermark(),
                log_start_offset: partition.log_start_offset(),
                ..Default::default()
            };
            PartitionRead { partition: Some(partition), error_code: ErrorCode::NONE, slice }
        }
        Err(error_code) => PartitionRead { partition: Some(partition), ..error_read(error_code) },
    }
}

#[derive(Clone, Copy)]
struct DownConverter {
    fetch: LegacyFetch,
    max_uncompressed_bytes: usize,
}

impl DownConverter {
    /// Reads messages from the fetch offset. Transaction markers convert to no messages, so this keeps reading past
    /// them, however many there are in a row. Otherwise the consumer would receive nothing and fetch the same offset
    /// forever.
    fn read_partition(
        &self,
        target: &FetchTarget,
        partition: &Arc<Partition>,
        remaining_budget: usize,
        at_least_one: bool,
    ) -> Result<Vec<u8>, ErrorCode> {
        let conversion = DownConversion {
            format: self.fetch.format,
            first_offset: target.fetch_offset,
            max_bytes: usize::try_from(target.max_bytes).unwrap_or(0).min(remaining_budget),
            at_least_one,
            max_uncompressed_bytes: self.max_uncompressed_bytes,
        };
        let high_watermark = partition.high_watermark();
        let (mut set, mut offset, mut records) = (Vec::new(), target.fetch_offset, 0);
        'read: loop {
            let remaining_bytes = conversion.max_bytes.saturating_sub(set.len());
            // Read a batch even if it exceeds the remaining space, because its first messages may still fit.
            let at_least_one_batch = remaining_bytes > 0 || (at_least_one && set.is_empty());
            let chunks = match read_batches(partition, offset..high_watermark, remaining_bytes, at_least_one_batch) {
                Err(_) if !set.is_empty() => break,
                chunks => chunks?,
            };
            let previous_offset = offset;
            for chunk in chunks.chunks() {
                let converted = match down_convert(chunk, &conversion, &mut set) {
                    Ok(converted) => converted,
                    Err(error) => return Err(down_conversion_error_code(partition, &error)),
                };
                records += converted.record_count;
                offset = converted.next_offset.unwrap_or(offset);
                if converted.is_full {
                    break 'read;
                }
            }
            if offset <= previous_offset {
                break;
            }
        }
        partition.traffic().count(TrafficMetric::FetchConversions, records as u64);
        Ok(set)
    }
}

/// Returns no batches while they are being downloaded from tiered storage.
fn read_batches(
    partition: &Arc<Partition>,
    offsets: Range<i64>,
    max_bytes: usize,
    at_least_one: bool,
) -> Result<Records, ErrorCode> {
    let Range { start: offset, end: upper_bound } = offsets;
    if partition.needs_tiered_read(offset) {
        let read = partition.poll_tiered(TieredRead {
            offset,
            upper_bound,
            max_bytes,
            at_least_one,
            read_committed: false,
        })?;
        return Ok(if let Poll::Ready(slice) = read { slice.records } else { Records::EMPTY });
    }
    let read = partition.read_log(|log| log.read(offset, max_bytes, upper_bound, at_least_one));
    read.map(|read| read.records).map_err(|error| partition.on_read_error(offset, &error))
}

fn down_conversion_error_code(partition: &Partition, error: &DownError) -> ErrorCode {
    warn!(
        %partition, %error,
        "failed to down-convert records for an old consumer; upgrade the consumer to 0.11 or newer, or set the \
         topic's compression.type to another codec"
    );
    match error {
        DownError::Zstd => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        DownError::Batch(BatchError::Compression(CodecError::TooLarge { .. })) => ErrorCode::MESSAGE_TOO_LARGE,
        DownError::Batch(_) => ErrorCode::CORRUPT_MESSAGE,
    }
}
