//! The read path: serves batches from the tail cache (recent batches in memory), by reading files, or as zero-copy file
//! ranges.
//!
//! A read from a file checks every batch's checksum, and its base offset and leader epoch, which no checksum covers.

use std::cell::Cell;
use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use protocol::records::{Batch, batches};

use super::{PartitionLog, ReadBatches};
use crate::error::{ReadError, StorageError};
use crate::file_io::read_exact;
use crate::mutex::lock;
use crate::segment::header::OffsetOrder;
use crate::segment::mmap_budget::SEND_MIN_BYTES;
use crate::segment::{BatchRange, ReadParams};

/// Verifying a longer range takes too long for a read that must not block.
const INLINE_CHECK_MAX_BYTES: u64 = 2 << 20;

impl PartitionLog {
    /// Reads whole batches below `upper_bound`, starting with the batch that contains `offset`. Returns at most
    /// `max_bytes`, except that `at_least_one` always allows the first batch. Returns no batches at the log end.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if `offset` is outside the log, or an I/O error.
    pub fn read(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Result<ReadBatches, ReadError> {
        self.read_with(ReadParams { offset, max_bytes, upper_bound, at_least_one }, Self::read_files)
    }

    /// Like [`PartitionLog::read`], for a caller that sends the batches without inspecting them. Data in the page cache
    /// is returned memory-mapped, without being read. [`crate::file_location`] gives the file position of such bytes,
    /// so the caller can send them straight from the file.
    pub fn read_zero_copy(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Result<ReadBatches, ReadError> {
        let request = ReadParams { offset, max_bytes, upper_bound, at_least_one };
        self.read_with(request, |log, request| match log.read_segment_zero_copy(request)? {
            Some(read) => Ok(read),
            None => log.read_files(request),
        })
    }

    /// A non-blocking read for a sequential reader: it waits neither for the disk nor for a lock that is held during
    /// I/O. Returns `None` if the caller must use [`PartitionLog::read_zero_copy`] instead.
    pub fn try_read(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Option<Result<ReadBatches, ReadError>> {
        let is_ready = Cell::new(true);
        let read = self.read_with(ReadParams { offset, max_bytes, upper_bound, at_least_one }, |log, request| {
            let read = log.try_read_segment(request);
            is_ready.set(read.is_some());
            Ok(read.unwrap_or_default())
        });
        is_ready.get().then_some(read)
    }

    /// Reads from a segment without blocking. Also serves reads that are too small for a zero-copy send. Those are
    /// common, because the last partition of every full fetch response gets only the remaining space.
    fn try_read_segment(&self, request: ReadParams) -> Option<ReadBatches> {
        let segments = self.segments();
        let index = segments.partition_point(|segment| segment.base_offset() <= request.offset);
        let segment = &segments[index.checked_sub(1)?];
        let _truncation_guard = segment.try_block_truncation().filter(|_| !segment.is_damaged())?;
        let mapping = segment.try_mapping()?;
        let range = segment.try_locate(&mapping, request).filter(|range| self.is_in_one_epoch(range))?;
        if range.bytes.end - range.bytes.start < SEND_MIN_BYTES {
            return copy_range(range, request, |buffer, position| mapping.read_nowait(buffer, position)).ok()?;
        }
        let read = |buffer: &mut [u8], position| mapping.read_nowait(buffer, position);
        if range.bytes.end - range.bytes.start > INLINE_CHECK_MAX_BYTES || !range.is_intact(&read) {
            return None;
        }
        segment.record_mapped(range.bytes.end);
        Some(zero_copy_result(mapping.resident_window(range.bytes)?, range.next_offset, request))
    }

    /// Whether all batches of `range` were written in the leader epoch that the first one states. The receiver can then
    /// tell that any other epoch among them is damage.
    fn is_in_one_epoch(&self, range: &BatchRange) -> bool {
        let (epochs, first) = (lock(&self.epochs), &range.first);
        range.bytes.is_empty()
            || [first.base_offset, range.next_offset - 1]
                .iter()
                .all(|offset| epochs.agrees(&(*offset..range.next_offset), first.leader_epoch))
    }

    fn read_with(
        &self,
        request: ReadParams,
        read_files: impl Fn(&PartitionLog, ReadParams) -> Result<ReadBatches, StorageError>,
    ) -> Result<ReadBatches, ReadError> {
        let ReadParams { offset, max_bytes, upper_bound, at_least_one } = request;
        self.tail.record_read();
        let sequence = self.segment_seqlock.sequence();
        // Load the log end offset before the start offset. If the start moves concurrently, the only effect is an
        // `OutOfRange` error.
        let (end, start) = (self.log_end_offset(), self.log_start_offset());
        if self.closed.load(Ordering::Acquire) {
            return Err(ReadError::Closed);
        }
        if offset < start || offset > end {
            return Err(ReadError::OutOfRange { offset, start, end });
        }
        let upper_bound = upper_bound.min(end);
        if offset >= upper_bound || (max_bytes == 0 && !at_least_one) {
            return Ok(ReadBatches { hit_size_limit: offset < upper_bound, ..Default::default() });
        }
        if let Some((records, next_offset)) = self.tail.read(offset, max_bytes, upper_bound, at_least_one) {
            let (hit_size_limit, next_offset) =
                (next_offset < upper_bound, (next_offset > offset).then_some(next_offset));
            return Ok(ReadBatches { held_bytes: records.len(), records, hit_size_limit, next_offset });
        }
        let read = read_files(self, ReadParams { upper_bound, ..request });
        // During the read, the files may have been deleted or replaced by those of a new topic with the same name.
        if self.closed.load(Ordering::Acquire) {
            return Err(ReadError::Closed);
        }
        let start = self.log_start_offset();
        if offset < start {
            return Err(ReadError::OutOfRange { offset, start, end });
        }
        if read.is_err() && self.segment_seqlock.sequence() != sequence {
            // The log was truncated or compacted during the read, so retry.
            return self.read_with(request, read_files);
        }
        Ok(read?)
    }

    /// Reads from the segment that contains the offset, for a zero-copy send. Returns `None` if the request is too
    /// small for that or the segment cannot serve it this way; the caller then does an ordinary read.
    fn read_segment_zero_copy(&self, request: ReadParams) -> Result<Option<ReadBatches>, StorageError> {
        // With `at_least_one`, even the smallest request may return a large batch.
        if (request.max_bytes as u64) < SEND_MIN_BYTES && !request.at_least_one {
            return Ok(None);
        }
        let segments = self.segments();
        let index = segments.partition_point(|segment| segment.base_offset() <= request.offset);
        let Some(segment) = index.checked_sub(1).map(|index| &segments[index]) else { return Ok(None) };
        if segment.is_damaged() {
            return Ok(None);
        }
        let disk = &*self.shared.disk;
        let _truncation_guard = segment.block_truncation();
        let Some(mapping) = segment.note_damage(segment.mapping(disk))? else { return Ok(None) };
        let range = segment.note_damage(segment.locate(disk, &mapping, request))?;
        let Some(range) = range.filter(|range| self.is_in_one_epoch(range)) else { return Ok(None) };
        let read_file = |buffer: &mut [u8], position| read_exact(mapping.disk_file(), buffer, position);
        let read = if range.bytes.end - range.bytes.start < SEND_MIN_BYTES {
            copy_range(range, request, read_file)
        } else {
            segment.record_mapped(range.bytes.end);
            // The window comes first, because it loads the whole range with one read from the disk.
            mapping.window(range.bytes.clone(), segment.size()).map(|window| {
                let window = window.filter(|_| range.is_intact(&read_file))?;
                Some(zero_copy_result(window, range.next_offset, request))
            })
        };
        segment.note_damage(read.map_err(StorageError::io("read", segment.path())))
    }

    fn read_files(&self, request: ReadParams) -> Result<ReadBatches, StorageError> {
        let segments = self.segments();
        let first = segments.partition_point(|segment| segment.base_offset() <= request.offset).saturating_sub(1);
        for (index, segment) in segments.iter().enumerate().skip(first) {
            let base_offset = segment.base_offset();
            if index > first
                && base_offset <= request.upper_bound
                && !self.may_end_early(&segments[index - 1], base_offset)
            {
                let (path, position) = (segments[index - 1].path().to_owned(), segments[index - 1].size());
                let reason = format!("the records from offset {} to the next segment are missing", request.offset);
                return Err(StorageError::Corrupt { path, position, reason });
            }
            if base_offset >= request.upper_bound {
                break;
            }
            let read = segment.read(&*self.shared.disk, &self.shared.map_budget, request)?;
            let (bytes, held_bytes) = (self.cut_at_wrong_epoch(read.bytes)?, read.held_bytes);
            // An empty result normally means that compaction removed the offsets here, and the next segment has the
            // following records. Without `at_least_one`, it can also mean that the first batch exceeds the size limit.
            let hit_limit = segment.size() > 0 && bytes.is_empty() && !request.at_least_one;
            if !bytes.is_empty() || hit_limit {
                let held_bytes = if bytes.is_empty() { 0 } else { held_bytes };
                let next_offset = batches(&bytes).filter_map(Result::ok).last().map(|batch| batch.next_offset());
                let hit_size_limit = next_offset.unwrap_or(request.offset) < request.upper_bound;
                return Ok(ReadBatches { records: bytes.into(), held_bytes, hit_size_limit, next_offset });
            }
        }
        Ok(ReadBatches::default())
    }

    /// Returns the batches before the first whose leader epoch is damaged, or an error if there are none.
    fn cut_at_wrong_epoch(&self, bytes: Bytes) -> Result<Bytes, StorageError> {
        let (epochs, mut position) = (lock(&self.epochs), 0);
        for batch in batches(&bytes).map_while(Result::ok) {
            if !epochs.agrees(&(batch.base_offset()..batch.next_offset()), batch.partition_leader_epoch()) {
                drop(epochs);
                // Not every disagreement is damage, and the scrubber knows the exception.
                return match self.find_damage_at(batch.base_offset())? {
                    None => Ok(bytes.clone()),
                    Some(damage) if position == 0 => Err(damage.to_error()),
                    Some(_) => Ok(bytes.slice(..position)),
                };
            }
            position += batch.size_bytes();
        }
        Ok(bytes)
    }
}

fn zero_copy_result(window: Bytes, next_offset: i64, request: ReadParams) -> ReadBatches {
    let hit_size_limit = next_offset < request.upper_bound;
    ReadBatches { records: window.into(), held_bytes: 0, hit_size_limit, next_offset: Some(next_offset) }
}

/// Copies a file range that is too short for a zero-copy send. Returns `None` if any batch in the range is damaged; the
/// slower read path then locates the damage.
fn copy_range(
    BatchRange { bytes: range, next_offset, first }: BatchRange,
    request: ReadParams,
    read: impl FnOnce(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<Option<ReadBatches>> {
    let hit_size_limit = next_offset < request.upper_bound;
    if range.is_empty() {
        return Ok(Some(ReadBatches { hit_size_limit, ..ReadBatches::default() }));
    }
    let held_bytes = (range.end - range.start) as usize;
    let mut bytes = vec![0; held_bytes];
    read(&mut bytes, range.start)?;
    let mut order = OffsetOrder::new(first.base_offset..next_offset);
    let mut is_intact = |batch: Batch<'_>| {
        batch.is_crc_valid()
            && batch.partition_leader_epoch() == first.leader_epoch
            && order.advance(batch.base_offset(), batch.last_offset()).is_ok()
    };
    if !batches(&bytes).all(|batch| batch.is_ok_and(&mut is_intact)) {
        return Ok(None);
    }
    Ok(Some(ReadBatches {
        records: Bytes::from(bytes).into(),
        held_bytes,
        hit_size_limit,
        next_offset: Some(next_offset),
    }))
}
