//! Where the batches that a reader wants stand in a segment's file: for sending them on without looking at them.
//!
//! The index says where to begin and how far to go at least; from there a few headers are read. Whatever is unusual is
//! left to [`Segment::read`], which looks at every batch.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use protocol::records::{Batch, HEADER_LEN};

use super::{ReadRange, Segment, lock};
use crate::StorageError;
use crate::disk::Disk;
use crate::files::read_exact;
use crate::index::{OFFSET_ENTRY_BYTES, parse_offset_entry};
use crate::sendable::Shown;

/// Headers closer together than this are read at once.
const BLOCK_BYTES: usize = 1024;
/// So many headers are looked at, at most: an index has an entry for every few kilobytes.
const HEADERS_MAX: usize = 256;

/// So many readers at a time find where they left off without the index.
const ENDS_MAX: usize = 64;

/// Where batches end, by the offset behind them: of the reads that were located last.
#[derive(Debug, Default)]
pub(super) struct Ends(VecDeque<(i64, u64)>);

impl Ends {
    /// Forgets all: others may stand there soon.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Notes that the batch behind `position` is the first at or behind `offset`.
    fn note(&mut self, offset: i64, position: u64) {
        if self.of(offset) == Some(position) {
            return;
        }
        if self.0.len() == ENDS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((offset, position));
    }

    /// Where the first batch at or behind `offset` begins, if a read ended there.
    fn of(&self, offset: i64) -> Option<u64> {
        self.0.iter().rev().find(|(end, _)| *end == offset).map(|(_, position)| *position)
    }
}

/// What the header of a batch says.
struct Header {
    position: u64,
    size_bytes: u64,
    base_offset: i64,
    last_offset: i64,
}

impl Header {
    /// Whether a reader who would begin with this batch gets nothing.
    fn has_no_room(&self, wanted: ReadRange) -> bool {
        !wanted.at_least_one && self.size_bytes > wanted.max_bytes as u64
    }
}

impl Segment {
    /// The file as it is shown to those who send parts of it; `None` when it cannot be sent.
    pub(crate) fn shown(&self, disk: &dyn Disk) -> Result<Option<Arc<Shown>>, StorageError> {
        self.showing.get(self.size(), || self.file(disk))
    }

    /// The same if it is shown already, and nobody is about to show it.
    pub(crate) fn shown_already(&self) -> Option<Arc<Shown>> {
        self.showing.already(self.size())
    }

    /// Where in the file the same whole batches stand that [`Segment::read`] finds, and the offset behind them; an empty
    /// part when there is no room for the first. `None` when that takes a closer look.
    pub(crate) fn locate(
        &self,
        disk: &dyn Disk,
        shown: &Shown,
        wanted: ReadRange,
    ) -> Result<Option<(Range<u64>, i64)>, StorageError> {
        shown.keep_index(|| lock(&self.indexes).offset.file_to_read(disk));
        let read = |block: &mut [u8], position| read_exact(shown.disk_file(), block, position);
        let mut headers = Headers::new(&read, &self.path, self.size());
        let Some(first) = self.first_wanted(disk, &mut headers, wanted.offset)? else { return Ok(None) };
        if first.has_no_room(wanted) {
            return Ok(Some((first.position..first.position, wanted.offset)));
        }
        if first.base_offset >= wanted.upper_bound || first.size_bytes > wanted.max_bytes as u64 {
            return Ok(None);
        }
        let limit = first.position.saturating_add(wanted.max_bytes as u64).min(headers.size);
        let entry = lock(&self.indexes).offset.last_where(disk, self.is_before(limit, wanted.upper_bound))?;
        let Some((end, next_offset)) = self.end_wanted(&mut headers, &first, entry, (limit, wanted.upper_bound))?
        else {
            return Ok(None);
        };
        lock(&self.ends).note(next_offset, end);
        Ok(Some((first.position..end, next_offset)))
    }

    /// The same for a reader that begins the segment or goes on where it left off, when the page cache has all that it may get:
    /// that takes neither the disk nor a lock that somebody holds who waits for it. `None` when it would, and for what is
    /// unusual.
    pub(crate) fn locate_at_hand(&self, shown: &Shown, wanted: ReadRange) -> Option<(Range<u64>, i64)> {
        let start = match wanted.offset - self.base_offset {
            0 => 0,
            _ => self.ends.try_lock().ok()?.of(wanted.offset)?,
        };
        let limit = start.saturating_add(wanted.max_bytes as u64).min(self.size());
        // The header of the batch behind them says that it is too much.
        let end = limit.saturating_add(BLOCK_BYTES as u64).min(self.size());
        if !shown.is_resident(&(usize::try_from(start).ok()?..usize::try_from(end).ok()?)) {
            return None;
        }
        let read = |block: &mut [u8], position| shown.read_at_hand(block, position);
        let mut headers = Headers::new(&read, &self.path, self.size());
        let first = headers.at(start).ok()??;
        let is_wanted = first.last_offset >= wanted.offset && first.base_offset < wanted.upper_bound;
        if is_wanted && first.has_no_room(wanted) {
            return Some((start..start, wanted.offset));
        }
        if !is_wanted || start + first.size_bytes > limit {
            return None;
        }
        let (part, is_before) = (limit as f64 / headers.size as f64, self.is_before(limit, wanted.upper_bound));
        let read_index = |block: &mut [u8], position| shown.read_index_at_hand(block, position);
        let entry = self.indexes.try_lock().ok()?.offset.last_where_near(part, read_index, is_before)?;
        let (end, next_offset) = self.end_wanted(&mut headers, &first, entry, (limit, wanted.upper_bound)).ok()??;
        self.ends.try_lock().ok()?.note(next_offset, end);
        Some((start..end, next_offset))
    }

    /// The batch that holds `offset`, or the first behind it.
    fn first_wanted(
        &self,
        disk: &dyn Disk,
        headers: &mut Headers<'_>,
        offset: i64,
    ) -> Result<Option<Header>, StorageError> {
        let known = lock(&self.ends).of(offset);
        let begin = match known {
            Some(position) => position,
            None => self.position_before(disk, offset)?,
        };
        let mut position = begin;
        while let Some(header) = headers.at(position)? {
            if position == begin && begin > 0 && known.is_none() && header.base_offset > offset {
                return Ok(None);
            }
            if header.last_offset >= offset {
                return Ok(Some(header));
            }
            position += header.size_bytes;
        }
        Ok(None)
    }

    /// The end of the last batch from `first` on that ends within a position and begins below an offset, and the offset behind it.
    /// The index has `entry` for a batch that is not far before.
    fn end_wanted(
        &self,
        headers: &mut Headers<'_>,
        first: &Header,
        entry: Option<[u8; OFFSET_ENTRY_BYTES]>,
        (limit, below): (u64, i64),
    ) -> Result<Option<(u64, i64)>, StorageError> {
        let (mut end, mut next_offset) = (first.position + first.size_bytes, first.last_offset + 1);
        if let Some((relative, position)) = entry.as_ref().map(parse_offset_entry)
            && u64::from(position) > first.position
        {
            match headers.at(position.into())? {
                Some(header) if header.last_offset == self.base_offset + i64::from(relative) => {
                    (end, next_offset) = (header.position, header.base_offset)
                }
                // The index is wrong here.
                _ => return Ok(None),
            }
        }
        headers.walk((end, next_offset), limit, below)
    }

    /// Whether the batch of an entry begins at or before a position and ends below an offset.
    fn is_before(&self, limit: u64, below: i64) -> impl Fn(&[u8; OFFSET_ENTRY_BYTES]) -> bool {
        let below = below.saturating_sub(self.base_offset);
        move |entry| {
            let (relative, position) = parse_offset_entry(entry);
            i64::from(relative) < below && u64::from(position) <= limit
        }
    }
}

/// Fills a buffer from a position of the file on.
type Read<'a> = &'a dyn Fn(&mut [u8], u64) -> io::Result<()>;

/// Reads headers, those that are close together at once.
struct Headers<'a> {
    read: Read<'a>,
    path: &'a Path,
    /// Published bytes of the file.
    size: u64,
    left: usize,
    /// Of the batch that was looked at last: those beside it are rarely much smaller.
    last_bytes: u64,
    block: [u8; BLOCK_BYTES],
    block_at: Range<u64>,
}

impl<'a> Headers<'a> {
    fn new(read: Read<'a>, path: &'a Path, size: u64) -> Headers<'a> {
        Headers { read, path, size, left: HEADERS_MAX, last_bytes: 0, block: [0; BLOCK_BYTES], block_at: 0..0 }
    }

    /// From the end of a batch, and the offset behind it, over those that follow within `limit` and below an offset. `None`
    /// when no whole batch stands there, or too many do.
    fn walk(
        &mut self,
        (mut end, mut next_offset): (u64, i64),
        limit: u64,
        below: i64,
    ) -> Result<Option<(u64, i64)>, StorageError> {
        while end < self.size {
            let Some(header) = self.at(end)? else { return Ok(None) };
            let next = end + header.size_bytes;
            if next > limit || header.base_offset >= below {
                break;
            }
            (end, next_offset) = (next, header.last_offset + 1);
        }
        Ok(Some((end, next_offset)))
    }

    /// The header of the batch that begins at `position`; `None` when no whole batch does, or too many were looked at.
    fn at(&mut self, position: u64) -> Result<Option<Header>, StorageError> {
        let end = position.saturating_add(HEADER_LEN as u64);
        if end > self.size || self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        if position < self.block_at.start || end > self.block_at.end {
            let is_far = self.last_bytes > BLOCK_BYTES as u64;
            let length = if is_far { HEADER_LEN as u64 } else { (self.size - position).min(BLOCK_BYTES as u64) };
            let block = &mut self.block[..length as usize];
            (self.read)(block, position).map_err(StorageError::io("read", self.path))?;
            self.block_at = position..position + length;
        }
        let at = (position - self.block_at.start) as usize;
        let Ok((batch, size_bytes)) = Batch::parse_header(&self.block[at..at + HEADER_LEN]) else { return Ok(None) };
        let size_bytes = size_bytes as u64;
        self.last_bytes = size_bytes;
        let header =
            Header { position, size_bytes, base_offset: batch.base_offset(), last_offset: batch.last_offset() };
        Ok((position + size_bytes <= self.size).then_some(header))
    }
}
