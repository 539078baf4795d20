//! Finds the file range of the requested batches for a zero-copy send, without reading the records.
//!
//! The offset index gives one position shortly before the start of the range, and another shortly before its end.
//! Reading a few batch headers from each position finds the exact bounds. Unusual cases fall back to [`Segment::read`],
//! which inspects every batch.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use protocol::records::{Batch, HEADER_LEN};

use super::index::{OFFSET_ENTRY_BYTES, parse_offset_entry};
use super::{ReadParams, Segment};
use crate::StorageError;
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

/// A batch's position, size and offsets.
struct BatchLocation {
    position: u64,
    size_bytes: u64,
    base_offset: i64,
    last_offset: i64,
}

impl BatchLocation {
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

    /// Returns the file range of the batches that [`Segment::read`] would return, and the offset after them. The range
    /// is empty if the first batch exceeds the size limit. Returns `None` if a full read is needed.
    pub(crate) fn locate(
        &self,
        disk: &dyn Disk,
        mapping: &SendMapping,
        request: ReadParams,
    ) -> Result<Option<(Range<u64>, i64)>, StorageError> {
        mapping.cache_index_file(|| lock(&self.indexes).offset.os_file(disk));
        let read = |block: &mut [u8], position| read_exact(mapping.disk_file(), block, position);
        let mut headers = HeaderReader::new(&read, &self.path, self.size());
        let Some(first) = self.find_first_batch(disk, &mut headers, request.offset)? else { return Ok(None) };
        if first.exceeds_limit(request) {
            return Ok(Some((first.position..first.position, request.offset)));
        }
        if first.base_offset >= request.upper_bound || first.size_bytes > request.max_bytes as u64 {
            return Ok(None);
        }
        let limit = first.position.saturating_add(request.max_bytes as u64).min(headers.size);
        let entry =
            lock(&self.indexes).offset.last_where(disk, self.index_entry_predicate(limit, request.upper_bound))?;
        let Some((end, next_offset)) = self.find_end(&mut headers, &first, entry, limit, request.upper_bound)? else {
            return Ok(None);
        };
        lock(&self.read_ends).record(next_offset, end);
        Ok(Some((first.position..end, next_offset)))
    }

    /// A non-blocking `locate` for a reader that starts at the segment's beginning or continues a recent read. Returns
    /// `None` if the data is not all in the page cache, a lock is contended, or the case is unusual.
    pub(crate) fn try_locate(&self, mapping: &SendMapping, request: ReadParams) -> Option<(Range<u64>, i64)> {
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
        let is_wanted = first.last_offset >= request.offset && first.base_offset < request.upper_bound;
        if is_wanted && first.exceeds_limit(request) {
            return Some((start..start, request.offset));
        }
        if !is_wanted || start + first.size_bytes > limit {
            return None;
        }
        let (fraction, is_before) =
            (limit as f64 / headers.size as f64, self.index_entry_predicate(limit, request.upper_bound));
        let read_index = |block: &mut [u8], position| mapping.read_index_nowait(block, position);
        let entry = self.indexes.try_lock().ok()?.offset.last_where_near(fraction, read_index, is_before)?;
        let (end, next_offset) = self.find_end(&mut headers, &first, entry, limit, request.upper_bound).ok()??;
        self.read_ends.try_lock().ok()?.record(next_offset, end);
        Some((start..end, next_offset))
    }

    /// Returns the header of the batch that contains `offset`, or of the first batch after it.
    fn find_first_batch(
        &self,
        disk: &dyn Disk,
        headers: &mut HeaderReader<'_>,
        offset: i64,
    ) -> Result<Option<BatchLocation>, StorageError> {
        let known = lock(&self.read_ends).position_for(offset);
        let start = match known {
            Some(position) => position,
            None => self.position_before(disk, offset)?,
        };
        let mut position = start;
        while let Some(header) = headers.header_at(position)? {
            if position == start && start > 0 && known.is_none() && header.base_offset > offset {
                return Ok(None);
            }
            if header.last_offset >= offset {
                return Ok(Some(header));
            }
            position += header.size_bytes;
        }
        Ok(None)
    }

    /// Starting at `first`, finds the last batch that ends within position `limit` and starts below offset `upper_bound`.
    /// Returns its end position and next offset. `entry` is an index entry shortly before that batch.
    fn find_end(
        &self,
        headers: &mut HeaderReader<'_>,
        first: &BatchLocation,
        entry: Option<[u8; OFFSET_ENTRY_BYTES]>,
        limit: u64,
        upper_bound: i64,
    ) -> Result<Option<(u64, i64)>, StorageError> {
        let (mut end, mut next_offset) = (first.position + first.size_bytes, first.last_offset + 1);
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
        headers.advance(end, next_offset, limit, upper_bound)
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
type ReadFn<'a> = &'a dyn Fn(&mut [u8], u64) -> io::Result<()>;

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
        mut end: u64,
        mut next_offset: i64,
        limit: u64,
        upper_bound: i64,
    ) -> Result<Option<(u64, i64)>, StorageError> {
        while end < self.size {
            let Some(header) = self.header_at(end)? else { return Ok(None) };
            let next = end + header.size_bytes;
            if next > limit || header.base_offset >= upper_bound {
                break;
            }
            (end, next_offset) = (next, header.last_offset + 1);
        }
        Ok(Some((end, next_offset)))
    }

    /// Returns the header of the batch at `position`, or `None` if no whole batch starts there or `HEADERS_MAX` headers
    /// were already inspected.
    fn header_at(&mut self, position: u64) -> Result<Option<BatchLocation>, StorageError> {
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
        let Ok((batch, size_bytes)) = Batch::parse_header(&self.block[offset_in_block..offset_in_block + HEADER_LEN])
        else {
            return Ok(None);
        };
        let size_bytes = size_bytes as u64;
        self.last_bytes = size_bytes;
        let header =
            BatchLocation { position, size_bytes, base_offset: batch.base_offset(), last_offset: batch.last_offset() };
        Ok((position + size_bytes <= self.size).then_some(header))
    }
}
