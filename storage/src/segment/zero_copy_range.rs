//! Finds the file range of the requested batches for a zero-copy send, without reading the records.
//!
//! The offset index gives one position shortly before the start of the range, and another shortly before its end.
//! Reading a few batch headers from each position finds the exact bounds. Unusual cases fall back to [`Segment::read`],
//! which inspects every batch. They include any header whose offsets are impossible.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use protocol::records::HEADER_LEN;

use super::header::{BatchHeader, OffsetOrder};
use super::index::{OFFSET_ENTRY_BYTES, parse_offset_entry};
use super::{ReadParams, Segment};
use crate::StorageError;
use crate::batch_scan::BlockReader;
use crate::disk::Disk;
use crate::disk::zero_copy::SendMapping;
use crate::file_io::read_exact;
use crate::mutex::lock;

/// The number of bytes read at once when looking for batch headers, so that one read covers the headers of several
/// small batches.
const BLOCK_BYTES: usize = 1024;
/// The maximum number of headers to inspect. The index has an entry every few kilobytes, so few are needed.
const HEADERS_MAX: usize = 256;

/// The number of recent read ends that a segment remembers. This many concurrent sequential readers can continue
/// without an index lookup.
const READ_ENDS_MAX: usize = 64;

/// Where recent reads ended: the next offset and its file position. A read that continues from there needs no index
/// lookup.
#[derive(Debug, Default)]
pub(super) struct ReadEnds(VecDeque<(i64, u64)>);

impl ReadEnds {
    /// Clears the entries, because truncation invalidates their positions.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Records that the first batch at or after `offset` starts at `position`.
    fn record(&mut self, offset: i64, position: u64) {
        if self.position_for(offset) == Some(position) {
            return;
        }
        if self.0.len() == READ_ENDS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((offset, position));
    }

    /// Returns the position of the first batch at or after `offset`, if a recent read ended there.
    fn position_for(&self, offset: i64) -> Option<u64> {
        self.0.iter().rev().find(|(end, _)| *end == offset).map(|(_, position)| *position)
    }
}

/// The batches of a zero-copy read.
pub(crate) struct BatchRange {
    /// Empty if the first batch exceeds the size limit.
    pub(crate) bytes: Range<u64>,
    /// The offset at which the next read starts.
    pub(crate) next_offset: i64,
    pub(crate) first: BatchHeader,
}

impl BatchRange {
    fn empty(first: BatchHeader, request: ReadParams) -> BatchRange {
        BatchRange { bytes: first.position..first.position, next_offset: request.offset, first }
    }

    /// Reads the whole range, and returns whether all checksums are valid, and all offsets and leader epochs possible.
    pub(crate) fn is_intact(&self, read: ReadFn<'_>) -> bool {
        let (Range { start, end }, mut verified_bytes) = (self.bytes.clone(), 0);
        let mut order = OffsetOrder::new(self.first.base_offset..self.next_offset);
        let mut reader = BlockReader::new(|block, offset| read(block, start + offset as u64), (end - start) as usize);
        while let Some((header, size_bytes)) = reader.next_intact_batch()
            && let Some(header) = BatchHeader::parse(&header, start + verified_bytes)
            && header.leader_epoch == self.first.leader_epoch
            && order.advance(header.base_offset, header.last_offset).is_ok()
        {
            verified_bytes += size_bytes as u64;
        }
        verified_bytes == end - start
    }
}

impl BatchHeader {
    /// Whether `request` returns nothing when it starts at this batch, because the batch exceeds the request's size
    /// limit.
    fn exceeds_limit(&self, request: ReadParams) -> bool {
        !request.at_least_one && self.size_bytes > request.max_bytes as u64
    }
}

impl Segment {
    /// Returns the file's mapping for zero-copy sends, or `None` if the file does not support them.
    pub(crate) fn mapping(&self, disk: &dyn Disk) -> Result<Option<Arc<SendMapping>>, StorageError> {
        self.send_mapping.get(self.size(), || self.file(disk))
    }

    /// Like `mapping`, but only if the mapping already exists and its lock is free.
    pub(crate) fn try_mapping(&self) -> Option<Arc<SendMapping>> {
        self.send_mapping.try_get(self.size())
    }

    /// Returns the batches that [`Segment::read`] would return, or `None` if a full read is needed.
    pub(crate) fn locate(
        &self,
        disk: &dyn Disk,
        mapping: &SendMapping,
        request: ReadParams,
    ) -> Result<Option<BatchRange>, StorageError> {
        mapping.cache_index_file(|| lock(&self.indexes).offset.os_file(disk));
        let read = |block: &mut [u8], position| read_exact(mapping.disk_file(), block, position);
        let mut headers = HeaderReader::new(&read, &self.path, self.size());
        let Some(first) = self.find_first_batch(disk, &mut headers, request.offset)? else { return Ok(None) };
        if first.exceeds_limit(request) {
            return Ok(Some(BatchRange::empty(first, request)));
        }
        if first.base_offset >= request.upper_bound {
            return Ok(None);
        }
        // A batch may only seem too large because its length is damaged, so the next header must confirm where it ends.
        let end = first.end_position();
        if first.size_bytes > request.max_bytes as u64
            && end != headers.size
            && (end > headers.size
                || headers.header_at(end)?.is_none_or(|next| next.base_offset != first.last_offset + 1))
        {
            return Ok(None);
        }
        let limit = first.position.saturating_add(request.max_bytes as u64).max(end).min(headers.size);
        let entry = self.last_offset_entry(disk, self.index_entry_predicate(limit, request.upper_bound))?;
        let Some((end, next_offset)) = self.find_end(&mut headers, &first, entry, limit, request)? else {
            return Ok(None);
        };
        lock(&self.read_ends).record(next_offset, end);
        Ok(Some(BatchRange { bytes: first.position..end, next_offset, first }))
    }

    /// A non-blocking `locate` for a reader that starts at the segment's beginning or continues a recent read. Returns
    /// `None` if the data is not all in the page cache, a lock is contended, or the case is unusual.
    pub(crate) fn try_locate(&self, mapping: &SendMapping, request: ReadParams) -> Option<BatchRange> {
        let start = match request.offset - self.base_offset {
            0 => 0,
            _ => self.read_ends.try_lock().ok()?.position_for(request.offset)?,
        };
        let limit = start.saturating_add(request.max_bytes as u64).min(self.size());
        // Require one block beyond `limit` to be in the page cache too. The header of the first batch that does not fit
        // is also read, and may extend past `limit`.
        let end = limit.saturating_add(BLOCK_BYTES as u64).min(self.size());
        if !mapping.is_resident(&(usize::try_from(start).ok()?..usize::try_from(end).ok()?)) {
            return None;
        }
        let read = |block: &mut [u8], position| mapping.read_nowait(block, position);
        let mut headers = HeaderReader::new(&read, &self.path, self.size());
        let first = headers.header_at(start).ok()??;
        let is_wanted = (request.offset..request.upper_bound).contains(&first.base_offset);
        if is_wanted && first.exceeds_limit(request) {
            return Some(BatchRange::empty(first, request));
        }
        if !is_wanted || start + first.size_bytes > limit {
            return None;
        }
        let (fraction, is_before) =
            (limit as f64 / headers.size as f64, self.index_entry_predicate(limit, request.upper_bound));
        let read_index = |block: &mut [u8], position| mapping.read_index_nowait(block, position);
        let entry = self.indexes.try_lock().ok()?.offset.last_where_near(fraction, read_index, is_before)?;
        let (end, next_offset) = self.find_end(&mut headers, &first, entry, limit, request).ok()??;
        self.read_ends.try_lock().ok()?.record(next_offset, end);
        Some(BatchRange { bytes: start..end, next_offset, first })
    }

    /// Returns the header of the batch that contains `offset`, or of the first batch after it.
    fn find_first_batch(
        &self,
        disk: &dyn Disk,
        headers: &mut HeaderReader<'_>,
        offset: i64,
    ) -> Result<Option<BatchHeader>, StorageError> {
        let known = lock(&self.read_ends).position_for(offset);
        if let Some(position) = known {
            return Ok(headers.header_at(position)?.filter(|header| header.base_offset >= offset));
        }
        let (mut entry, mut order) = (self.offset_entry_before(disk, offset)?, self.offset_order());
        let mut position = entry.map_or(0, |(_, position)| position);
        while let Some(header) = headers.header_at(position)? {
            let is_entry_wrong = entry.take().is_some_and(|(last_offset, _)| header.last_offset != last_offset);
            if is_entry_wrong || order.advance(header.base_offset, header.last_offset).is_err() {
                return Ok(None);
            }
            if header.last_offset >= offset {
                return Ok(Some(header));
            }
            position = header.end_position();
        }
        Ok(None)
    }

    /// Starting at `first`, finds the last batch that ends within position `limit` and starts below the request's upper
    /// bound. Returns its end position and next offset. `entry` is an index entry shortly before that batch.
    fn find_end(
        &self,
        headers: &mut HeaderReader<'_>,
        first: &BatchHeader,
        entry: Option<[u8; OFFSET_ENTRY_BYTES]>,
        limit: u64,
        request: ReadParams,
    ) -> Result<Option<(u64, i64)>, StorageError> {
        let mut order = self.offset_order();
        if order.advance(first.base_offset, first.last_offset).is_err() {
            return Ok(None);
        }
        let (mut end, mut next_offset) = (first.end_position(), first.last_offset + 1);
        // If the first batch follows a gap, only the second one can confirm its base offset.
        if first.base_offset > request.offset
            && end < headers.size
            && headers.header_at(end)?.is_none_or(|second| second.base_offset < next_offset)
        {
            return Ok(None);
        }
        if let Some((relative, position)) = entry.as_ref().map(parse_offset_entry)
            && u64::from(position) > first.position
        {
            match headers.header_at(position.into())? {
                Some(header) if header.last_offset == self.base_offset + i64::from(relative) => {
                    (end, next_offset) = (header.position, header.base_offset)
                }
                // The index entry does not match the batch at its position, so fall back to a full read.
                _ => return Ok(None),
            }
        }
        headers.advance((end, next_offset), order, limit, request.upper_bound)
    }

    /// Returns a predicate for index entries whose batch starts at or before position `limit` and ends below offset
    /// `below`.
    fn index_entry_predicate(&self, limit: u64, below: i64) -> impl Fn(&[u8; OFFSET_ENTRY_BYTES]) -> bool {
        let below = below.saturating_sub(self.base_offset);
        move |entry| {
            let (relative, position) = parse_offset_entry(entry);
            i64::from(relative) < below && u64::from(position) <= limit
        }
    }
}

/// Fills a buffer from a file position.
pub(crate) type ReadFn<'a> = &'a dyn Fn(&mut [u8], u64) -> io::Result<()>;

/// Reads batch headers, fetching nearby headers with one read.
struct HeaderReader<'a> {
    read: ReadFn<'a>,
    path: &'a Path,
    /// The segment's size as visible to readers.
    size: u64,
    headers_remaining: usize,
    /// The size of the last inspected batch. If it exceeds `BLOCK_BYTES`, the next read fetches a single header:
    /// neighboring batches are rarely much smaller, so a whole block would hold no second header.
    last_bytes: u64,
    block: [u8; BLOCK_BYTES],
    block_range: Range<u64>,
}

impl<'a> HeaderReader<'a> {
    fn new(read: ReadFn<'a>, path: &'a Path, size: u64) -> HeaderReader<'a> {
        HeaderReader {
            read,
            path,
            size,
            headers_remaining: HEADERS_MAX,
            last_bytes: 0,
            block: [0; BLOCK_BYTES],
            block_range: 0..0,
        }
    }

    /// Advances an end position and next offset over the batches that end within position `limit` and start below
    /// offset `upper_bound`. Returns `None` on an invalid batch or after too many headers.
    fn advance(
        &mut self,
        (mut end, mut next_offset): (u64, i64),
        mut order: OffsetOrder,
        limit: u64,
        upper_bound: i64,
    ) -> Result<Option<(u64, i64)>, StorageError> {
        while end < self.size {
            let Some(header) = self.header_at(end)? else { return Ok(None) };
            if order.advance(header.base_offset, header.last_offset).is_err() {
                return Ok(None);
            }
            let next = header.end_position();
            if next > limit || header.base_offset >= upper_bound {
                break;
            }
            (end, next_offset) = (next, header.last_offset + 1);
        }
        Ok(Some((end, next_offset)))
    }

    /// Returns the header of the batch at `position`, or `None` if no whole batch starts there or `HEADERS_MAX` headers
    /// were already inspected.
    fn header_at(&mut self, position: u64) -> Result<Option<BatchHeader>, StorageError> {
        let end = position.saturating_add(HEADER_LEN as u64);
        if end > self.size || self.headers_remaining == 0 {
            return Ok(None);
        }
        self.headers_remaining -= 1;
        if position < self.block_range.start || end > self.block_range.end {
            let is_far = self.last_bytes > BLOCK_BYTES as u64;
            let length = if is_far { HEADER_LEN as u64 } else { (self.size - position).min(BLOCK_BYTES as u64) };
            let block = &mut self.block[..length as usize];
            (self.read)(block, position).map_err(StorageError::io("read", self.path))?;
            self.block_range = position..position + length;
        }
        let offset_in_block = (position - self.block_range.start) as usize;
        let Some(header) = BatchHeader::parse(&self.block[offset_in_block..offset_in_block + HEADER_LEN], position)
        else {
            return Ok(None);
        };
        self.last_bytes = header.size_bytes;
        Ok((header.end_position() <= self.size).then_some(header))
    }
}
