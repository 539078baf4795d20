//! The read path for fetches and offset lookups.

use std::sync::Arc;
use std::task::Poll;

use foundation::clock::wall_ms;
use foundation::memory::{ByteBudget, BytePermit, Memory};
use protocol::records::Codec;
use protocol::wire::{Records, SHARED_MIN_BYTES};
use protocol::{ErrorCode, Uuid};
use storage::{AbortedTransaction, PartitionLog, ReadError, StorageError};
use tokio::sync::Semaphore;

use super::Partition;
use super::TieredRead;

/// Limits concurrent timestamp lookups. Each may decompress a batch, which takes a few megabytes.
static TIMESTAMP_LOOKUPS: Semaphore = Semaphore::const_new(3);

/// A topic reference: by name before Fetch v13 and by id from v13.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicKey {
    Name(Arc<str>),
    Id(Uuid),
}

/// One partition of a fetch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchTarget {
    pub topic: TopicKey,
    pub partition: i32,
    pub fetch_offset: i64,
    pub current_leader_epoch: i32,
    pub last_fetched_epoch: i32,
    pub max_bytes: i32,
}

/// The limits and options of one fetch.
#[derive(Clone, Copy)]
pub struct ReadLimits {
    pub total_bytes: usize,
    /// Whether the fetch version supports zstd.
    pub allow_zstd: bool,
    /// Whether to read only up to the last stable offset.
    pub read_committed: bool,
    /// Whether a follower is fetching. A follower also reads above the high watermark, and its log was already checked
    /// for divergence when the request arrived.
    pub is_follower: bool,
}

/// Whole batches read from one partition, with the log's offsets.
#[derive(Default)]
pub struct LogSlice {
    pub records: Records,
    /// The bytes of heap memory that the records keep allocated. Memory-mapped and zero-copy data do not count.
    pub held_bytes: usize,
    /// The bytes that count towards the fetch's `min_bytes`. A read that was cut short by its size limit counts as at
    /// least that limit, even if the whole batches that fit are smaller.
    pub readable_bytes: usize,
    pub high_watermark: i64,
    pub last_stable_offset: i64,
    pub log_start_offset: i64,
    /// For `read_committed`, the aborted transactions that overlap the records.
    pub aborted: Vec<AbortedTransaction>,
    /// If the fetcher's log has diverged, the last common epoch and its end offset.
    pub diverging_epoch: Option<(i32, i64)>,
    /// Whether the records are being downloaded from tiered storage.
    pub is_downloading: bool,
}

impl LogSlice {
    /// An empty slice with unknown offsets, which is returned with an error.
    pub const UNKNOWN: LogSlice = LogSlice {
        records: Records::EMPTY,
        held_bytes: 0,
        readable_bytes: 0,
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        aborted: Vec::new(),
        diverging_epoch: None,
        is_downloading: false,
    };

    /// The size of the records in bytes.
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> usize {
        self.records.len()
    }
}

/// The result of reading one partition.
pub struct PartitionRead {
    /// `None` if the partition lookup failed.
    pub partition: Option<Arc<Partition>>,
    pub error_code: ErrorCode,
    pub slice: LogSlice,
}

impl PartitionRead {
    /// Creates an empty result from a partition lookup.
    pub fn from_lookup(resolved: Result<Arc<Partition>, ErrorCode>) -> PartitionRead {
        match resolved {
            Ok(partition) => {
                PartitionRead { partition: Some(partition), error_code: ErrorCode::NONE, slice: LogSlice::default() }
            }
            Err(error_code) => PartitionRead { partition: None, error_code, slice: LogSlice::UNKNOWN },
        }
    }

    /// Whether the topic or partition is unknown or unauthorized.
    pub fn is_absent(&self) -> bool {
        matches!(
            self.error_code,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::TOPIC_AUTHORIZATION_FAILED
        )
    }
}

/// Whether every partition can be read from memory or has failed its lookup.
fn is_all_in_memory(targets: &[FetchTarget], found: &[PartitionRead]) -> bool {
    targets.iter().zip(found).all(|(targets, found)| {
        found.partition.as_ref().is_none_or(|partition| partition.log().is_in_memory(targets.fetch_offset))
    })
}

/// Reads the partitions in order until the limit is reached. The first one with records returns at least one whole
/// batch, regardless of size (KIP-74). Copies from files count against the budget for fetches until this returns, and the read ends
/// early if it is used up.
pub async fn read_all_partitions(
    targets: &[FetchTarget],
    mut reads: Vec<PartitionRead>,
    limits: ReadLimits,
    memory: &Memory,
) -> Vec<PartitionRead> {
    if is_all_in_memory(targets, &reads) && try_read_cached(targets, &mut reads, limits, usize::MAX) {
        return reads;
    }
    // A page fault on cold data or a lookup of aborted transactions may wait for the disk, so neither may happen on an
    // async worker.
    let (owned, count, mut permit) = (targets.to_vec(), targets.len(), BytePermit::empty(Arc::clone(&memory.fetches)));
    let read = memory.read_from_disk(move || {
        read_each(&owned, &mut reads, limits, false, |held_bytes| permit.try_grow_to(held_bytes));
        (reads, permit)
    });
    let failed =
        || PartitionRead { partition: None, error_code: ErrorCode::KAFKA_STORAGE_ERROR, slice: LogSlice::UNKNOWN };
    read.await.map_or_else(|_| (0..count).map(|_| failed()).collect(), |(reads, _permit)| reads)
}

/// Charges the records' memory to `budget` until they have been sent. Returns false if they do not fit.
pub fn charge_until_sent(found: &mut [PartitionRead], budget: &Arc<ByteBudget>) -> bool {
    let held_bytes = found.iter().map(|found| found.slice.held_bytes).sum();
    let mut permit = BytePermit::empty(Arc::clone(budget));
    let is_charged = permit.try_grow_to(held_bytes);
    // Attach the permit to the last large chunk, which lives until it is sent. The response encoder copies small chunks
    // and drops them at once, which would release the permit too early.
    let last_large =
        |found: &PartitionRead| found.slice.records.chunks().iter().rposition(|chunk| chunk.len() >= SHARED_MIN_BYTES);
    let mut charged_reads = found.iter_mut().rev().filter(|found| is_charged && found.slice.held_bytes > 0);
    if let Some((index, last)) = charged_reads.find_map(|found| Some((last_large(found)?, found))) {
        let charged_chunk = permit.attach_to(last.slice.records.chunks()[index].clone());
        last.slice.records = match last.slice.records.chunks() {
            // A single chunk, the usual case, needs no allocation.
            [_] => Records::from(charged_chunk),
            chunks => {
                let mut chunks = chunks.to_vec();
                chunks[index] = charged_chunk;
                Records::from_chunks(chunks)
            }
        };
    }
    is_charged
}

/// Reads without waiting for the disk. Returns false if some data is not cached, aborted transactions must be looked
/// up, or the records would hold more than `held_max_bytes`. The caller can then pass the same `reads` to a blocking
/// read.
pub fn try_read_cached(
    targets: &[FetchTarget],
    reads: &mut [PartitionRead],
    limits: ReadLimits,
    held_max_bytes: usize,
) -> bool {
    read_each(targets, reads, limits, true, |held_bytes| held_bytes <= held_max_bytes)
}

/// Reads on the current thread, skipping partitions whose lookup failed.
#[cfg(test)]
pub(crate) fn read_in_order(targets: &[FetchTarget], reads: &mut [PartitionRead], limits: ReadLimits) {
    read_each(targets, reads, limits, false, |_| true);
}

/// Reads each partition in order, until `may_hold` refuses the memory that the records hold so far. With `cached_only`,
/// it then returns false, as it does when a read could block.
fn read_each(
    targets: &[FetchTarget],
    found: &mut [PartitionRead],
    limits: ReadLimits,
    cached_only: bool,
    mut may_hold: impl FnMut(usize) -> bool,
) -> bool {
    let (mut left, mut held_bytes) = (limits.total_bytes, 0);
    let mut is_first = true;
    for (targets, found) in targets.iter().zip(found) {
        let Some(partition) = &found.partition else { continue };
        match read_partition(targets, partition, left, is_first, limits, cached_only) {
            Ok(Some(slice)) => (found.error_code, found.slice) = (ErrorCode::NONE, slice),
            Ok(None) => return false,
            Err(code) => (found.error_code, found.slice) = (code, LogSlice::UNKNOWN),
        }
        held_bytes += found.slice.held_bytes;
        let is_memory_full = found.slice.held_bytes > 0 && !may_hold(held_bytes);
        if is_memory_full && cached_only {
            return false;
        }
        let bytes = found.slice.len();
        is_first &= bytes == 0;
        // If this partition's read was cut short by the total limit, read no records from later partitions, even if
        // some bytes are left.
        left = if is_memory_full || found.slice.readable_bytes >= left { 0 } else { left.saturating_sub(bytes) };
    }
    true
}

/// Returns `None` if `cached_only` is set and the read could block.
fn read_partition(
    target: &FetchTarget,
    partition: &Arc<Partition>,
    left_bytes: usize,
    at_least_one: bool,
    limits: ReadLimits,
    cached_only: bool,
) -> Result<Option<LogSlice>, ErrorCode> {
    partition.check_leader_epoch(target.current_leader_epoch)?;
    let high_watermark = partition.high_watermark();
    let mut slice = LogSlice {
        high_watermark,
        last_stable_offset: partition.log().last_stable_offset(high_watermark),
        log_start_offset: partition.log_start_offset(),
        ..Default::default()
    };
    slice.diverging_epoch = if limits.is_follower { None } else { find_diverging_epoch(target, partition)? };
    if slice.diverging_epoch.is_some() {
        return Ok(Some(slice));
    }
    let max_bytes = usize::try_from(target.max_bytes).unwrap_or(0).min(left_bytes);
    let upper_bound = match limits {
        ReadLimits { is_follower: true, .. } => partition.log_end_offset(),
        ReadLimits { read_committed: true, .. } => slice.last_stable_offset,
        _ => slice.high_watermark,
    };
    let offset = target.fetch_offset;
    // As in Kafka, only the topic's `compression.type` decides whether the records count as zstd. Inspecting the
    // batches would rule out zero-copy sends.
    if !limits.allow_zstd && matches!(partition.log().config().compression, Some((Codec::Zstd, _))) {
        return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE);
    }
    let is_tiered = || !limits.is_follower && partition.needs_tiered_read(offset);
    if is_tiered() {
        let read = TieredRead { offset, upper_bound, max_bytes, at_least_one, read_committed: limits.read_committed };
        return Ok(Some(match partition.poll_tiered(read)? {
            Poll::Ready(LogSlice { records, held_bytes, readable_bytes, aborted, .. }) => {
                LogSlice { records, held_bytes, readable_bytes, aborted, ..slice }
            }
            Poll::Pending => LogSlice { is_downloading: true, ..slice },
        }));
    }
    let read = if cached_only {
        let read = if limits.read_committed { PartitionLog::try_read_committed } else { PartitionLog::try_read };
        let Some(read) = partition.read_log(|log| read(log, offset, max_bytes, upper_bound, at_least_one)) else {
            return Ok(None);
        };
        read.map(|read| (read, Vec::new()))
    } else {
        partition.read_log(|log| {
            let read = || log.read_zero_copy(offset, max_bytes, upper_bound, at_least_one);
            if limits.read_committed {
                log.read_committed(offset, upper_bound, read)
            } else {
                read().map(|read| (read, Vec::new()))
            }
        })
    };
    if read.is_err() && is_tiered() {
        // The segment was evicted during the read.
        return read_partition(target, partition, left_bytes, at_least_one, limits, cached_only);
    }
    let (read, aborted) = read.map_err(|error| partition.on_read_error(offset, &error))?;
    slice.readable_bytes = if read.hit_size_limit { read.records.len().max(max_bytes) } else { read.records.len() };
    (slice.records, slice.held_bytes, slice.aborted) = (read.records, read.held_bytes, aborted);
    Ok(Some(slice))
}

/// Finds where the fetcher's log diverges, based on its last fetched epoch (KIP-595). An epoch newer than any known is
/// out of range.
fn find_diverging_epoch(target: &FetchTarget, partition: &Partition) -> Result<Option<(i32, i64)>, ErrorCode> {
    if target.last_fetched_epoch < 0 {
        return Ok(None);
    }
    let epoch_end = partition.end_offset_for_epoch(target.last_fetched_epoch);
    let (epoch, end_offset) = epoch_end.ok_or(ErrorCode::OFFSET_OUT_OF_RANGE)?;
    let agrees = epoch == target.last_fetched_epoch && end_offset >= target.fetch_offset;
    Ok((!agrees).then_some((epoch, end_offset)))
}

impl Partition {
    /// Reads from `offset` towards the log end, at most `max_bytes` but at least one batch. Used to load coordinators.
    pub async fn read_uncommitted(self: &Arc<Self>, offset: i64, max_bytes: usize) -> Result<Records, ReadError> {
        let partition = Arc::clone(self);
        let read = tokio::task::spawn_blocking(move || {
            partition.read_log(|log| log.read(offset, max_bytes, log.log_end_offset(), true))
        });
        let read = read.await.unwrap_or(Err(ReadError::Closed));
        if matches!(read, Err(ReadError::Storage(StorageError::Corrupt { .. }))) {
            self.request_verification(offset);
        }
        read.map(|read| read.records)
    }

    /// Implements ListOffsets v0, for consumers before Kafka 0.10.1. Returns up to `max_count` base offsets of segments
    /// last modified at or before `timestamp`, newest first. A `timestamp` of −1 asks for the high watermark, and −2
    /// for the log start offset.
    pub fn segment_offsets_before(&self, timestamp: i64, max_count: i32) -> Vec<i64> {
        let (start, end) = (self.log_start_offset(), self.high_watermark());
        let starts = self.log().segment_base_offsets().into_iter().map(|(offset, ms)| (offset.max(start), ms));
        let starts = starts.skip_while(|(offset, _)| *offset > end);
        let mut offsets: Vec<(i64, i64)> = std::iter::once((end, wall_ms())).chain(starts).collect();
        offsets.dedup_by_key(|(offset, _)| *offset);
        let count = usize::try_from(max_count).unwrap_or(0);
        let is_old_enough = |(_, written_ms): &(i64, i64)| match timestamp {
            -1 => true,
            timestamp => *written_ms <= timestamp,
        };
        match timestamp {
            -2 => [start].into_iter().take(count).collect(),
            _ => offsets
                .into_iter()
                .skip_while(|offset| !is_old_enough(offset))
                .take(count)
                .map(|(offset, _)| offset)
                .collect(),
        }
    }

    /// The part of [`Partition::find_by_timestamp`] that searches the local log.
    pub(super) async fn find_local_by_timestamp(
        self: Arc<Self>,
        timestamp: Option<i64>,
    ) -> Result<Option<(i64, i64)>, ReadError> {
        let permit = TIMESTAMP_LOOKUPS.acquire().await;
        let looked_up = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let found = self.read_log(|log| match timestamp {
                Some(timestamp) => log.offset_for_timestamp(timestamp),
                None => log.offset_of_max_timestamp(),
            });
            found.inspect_err(|_| self.follow_up_findings())
        });
        looked_up.await.unwrap_or(Err(ReadError::Closed))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const CHUNK_BYTES: usize = 8 << 10;

    /// A result with two chunks. `held_bytes` is zero if they are backed by the page cache.
    fn found(held_bytes: usize) -> PartitionRead {
        let records = Records::from_chunks(vec![Bytes::from(vec![1; CHUNK_BYTES]), Bytes::from(vec![2; CHUNK_BYTES])]);
        let slice = LogSlice { records, held_bytes, ..LogSlice::default() };
        PartitionRead { partition: None, error_code: ErrorCode::NONE, slice }
    }

    fn bytes(found: &[PartitionRead]) -> Vec<Bytes> {
        found.iter().flat_map(|found| found.slice.records.chunks().to_vec()).collect()
    }

    #[test]
    fn fetched_records_stay_charged_until_the_last_chunk_is_dropped() {
        let budget = ByteBudget::new(5 * CHUNK_BYTES);
        let mut first = vec![found(2 * CHUNK_BYTES), found(2 * CHUNK_BYTES), found(0)];
        let sent = bytes(&first);
        assert!(charge_until_sent(&mut first, &budget));
        assert_eq!((budget.used_bytes(), bytes(&first)), (4 * CHUNK_BYTES, sent.clone()));

        // The second fetch does not fit, and leaves nothing charged.
        let mut second = vec![found(2 * CHUNK_BYTES)];
        assert!(!charge_until_sent(&mut second, &budget));
        assert_eq!((budget.used_bytes(), bytes(&second)), (4 * CHUNK_BYTES, sent[..2].to_vec()));
        // Records that hold no heap memory always fit.
        assert!(charge_until_sent(&mut [found(0)], &budget));

        let mut waiting = bytes(&first);
        drop(first);
        // Drop the last two chunks, which stand for page cache data and are not charged. Then drop the rest in the
        // order in which a connection sends them.
        waiting.truncate(4);
        while waiting.len() > 1 {
            drop(waiting.remove(0));
            assert_eq!(budget.used_bytes(), 4 * CHUNK_BYTES);
        }
        drop(waiting);
        assert_eq!(budget.used_bytes(), 0);
        assert!(charge_until_sent(&mut second, &budget));
    }
}
