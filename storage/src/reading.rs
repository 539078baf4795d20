//! The read path: serves batches from the tail cache, by reading files, or as zero-copy file ranges.

use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use protocol::records::batches;

use crate::error::{ReadError, StorageError};
use crate::files::read_exact;
use crate::log::{PartitionLog, ReadBatches};
use crate::segment::ReadRange;
use crate::window::{COPY_MAX_BYTES, SEND_MIN_BYTES};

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
        self.read_with(ReadRange { offset, max_bytes, upper_bound, at_least_one }, Self::read_files)
    }

    /// Like [`PartitionLog::read`], for a caller that sends the batches without inspecting them. Data in the page
    /// cache is returned as untouched mapped bytes, and [`crate::file_behind`] gives their file position for a
    /// zero-copy send.
    pub fn read_to_send(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Result<ReadBatches, ReadError> {
        let wanted = ReadRange { offset, max_bytes, upper_bound, at_least_one };
        self.read_with(wanted, |log, wanted| match log.part_to_send(wanted)? {
            Some(read) => Ok(read),
            None => log.read_files(wanted),
        })
    }

    /// A non-blocking read for a sequential reader: it waits neither for the disk nor for a lock that is held during
    /// I/O. Returns `None` if the caller must use [`PartitionLog::read_to_send`] instead.
    pub fn read_at_hand(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Option<Result<ReadBatches, ReadError>> {
        let is_at_hand = Cell::new(true);
        let read = self.read_with(ReadRange { offset, max_bytes, upper_bound, at_least_one }, |log, wanted| {
            let read = log.part_at_hand(wanted);
            is_at_hand.set(read.is_some());
            Ok(read.unwrap_or_default())
        });
        is_at_hand.get().then_some(read)
    }

    /// Small and empty reads are served here too, because the last partition of every full fetch response gets only
    /// the remaining space.
    fn part_at_hand(&self, wanted: ReadRange) -> Option<ReadBatches> {
        let segments = self.segments();
        let place = segments.partition_point(|segment| segment.base_offset() <= wanted.offset);
        let segment = &segments[place.checked_sub(1)?];
        let _uncut = segment.uncut_now().filter(|_| !segment.is_damaged())?;
        let shown = segment.shown_already()?;
        let (range, next_offset) = segment.locate_at_hand(&shown, wanted)?;
        if range.end - range.start < SEND_MIN_BYTES {
            return copied(range, next_offset, wanted, |buffer, position| shown.read_at_hand(buffer, position)).ok()?;
        }
        segment.lend(range.end);
        Some(sent_from_file(shown.window_at_hand(range)?, next_offset, wanted))
    }

    fn read_with(
        &self,
        wanted: ReadRange,
        read_files: impl Fn(&PartitionLog, ReadRange) -> Result<ReadBatches, StorageError>,
    ) -> Result<ReadBatches, ReadError> {
        let ReadRange { offset, max_bytes, upper_bound, at_least_one } = wanted;
        self.tail.note_reader();
        let replaced = self.replacements.count();
        // Load the end first. If the start moves concurrently, the only effect is an `OutOfRange` error.
        let (end, start) = (self.log_end_offset(), self.log_start_offset());
        if self.closed.load(Ordering::Acquire) {
            return Err(ReadError::Closed);
        }
        if offset < start || offset > end {
            return Err(ReadError::OutOfRange { offset, start, end });
        }
        let upper_bound = upper_bound.min(end);
        if offset >= upper_bound || (max_bytes == 0 && !at_least_one) {
            return Ok(ReadBatches { is_cut: offset < upper_bound, ..Default::default() });
        }
        if let Some((records, next_offset)) = self.tail.read(offset, max_bytes, upper_bound, at_least_one) {
            let (is_cut, next_offset) = (next_offset < upper_bound, (next_offset > offset).then_some(next_offset));
            return Ok(ReadBatches { held_bytes: records.len(), records, is_cut, next_offset });
        }
        let read = read_files(self, ReadRange { upper_bound, ..wanted });
        // During the read, the files may have been deleted or replaced by those of a new topic with the same name.
        if self.closed.load(Ordering::Acquire) {
            return Err(ReadError::Closed);
        }
        let start = self.log_start_offset();
        if offset < start {
            return Err(ReadError::OutOfRange { offset, start, end });
        }
        if read.is_err() && self.replacements.count() != replaced {
            // The log was truncated or compacted during the read, so retry.
            return self.read_with(wanted, read_files);
        }
        Ok(read?)
    }

    /// Reads from the segment that contains the offset, if the request is large enough for a zero-copy send.
    fn part_to_send(&self, wanted: ReadRange) -> Result<Option<ReadBatches>, StorageError> {
        if (wanted.max_bytes as u64) < SEND_MIN_BYTES {
            return Ok(None);
        }
        let segments = self.segments();
        let place = segments.partition_point(|segment| segment.base_offset() <= wanted.offset);
        let Some(segment) = place.checked_sub(1).map(|place| &segments[place]) else { return Ok(None) };
        if segment.is_damaged() {
            return Ok(None);
        }
        let disk = &*self.shared.disk;
        let _uncut = segment.uncut();
        let Some(shown) = segment.shown(disk)? else { return Ok(None) };
        let Some((range, next_offset)) = segment.locate(disk, &shown, wanted)? else { return Ok(None) };
        let read = if range.end - range.start < SEND_MIN_BYTES {
            let read = |buffer: &mut [u8], position| read_exact(shown.disk_file(), buffer, position);
            copied(range, next_offset, wanted, read)
        } else {
            segment.lend(range.end);
            let window = shown.window(range, segment.size());
            window.map(|window| window.map(|window| sent_from_file(window, next_offset, wanted)))
        };
        read.map_err(StorageError::io("read", segment.path()))
    }

    fn read_files(&self, wanted: ReadRange) -> Result<ReadBatches, StorageError> {
        let segments = self.segments();
        let first = segments.partition_point(|segment| segment.base_offset() <= wanted.offset).saturating_sub(1);
        for segment in &segments[first..] {
            if segment.base_offset() >= wanted.upper_bound {
                break;
            }
            let bytes = segment.read(&*self.shared.disk, &self.shared.windows, wanted)?;
            // An empty result normally means a compaction gap, and the next segment has the following records.
            let bounded = segment.size() > 0 && bytes.is_empty() && !wanted.at_least_one;
            if !bytes.is_empty() || bounded {
                let held_bytes = if bytes.len() <= COPY_MAX_BYTES { bytes.len() } else { 0 };
                let next_offset = batches(&bytes).filter_map(Result::ok).last().map(|batch| batch.next_offset());
                let is_cut = next_offset.unwrap_or(wanted.offset) < wanted.upper_bound;
                return Ok(ReadBatches { records: bytes.into(), held_bytes, is_cut, next_offset });
            }
        }
        Ok(ReadBatches::default())
    }
}

fn sent_from_file(window: Bytes, next_offset: i64, wanted: ReadRange) -> ReadBatches {
    let is_cut = next_offset < wanted.upper_bound;
    ReadBatches { records: window.into(), held_bytes: 0, is_cut, next_offset: Some(next_offset) }
}

/// Copies a file range that is too short for a zero-copy send. Returns `None` unless all its batches are intact; the
/// slower read path then locates the damage.
fn copied(
    part: Range<u64>,
    next_offset: i64,
    wanted: ReadRange,
    read: impl FnOnce(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<Option<ReadBatches>> {
    let is_cut = next_offset < wanted.upper_bound;
    if part.is_empty() {
        return Ok(Some(ReadBatches { is_cut, ..ReadBatches::default() }));
    }
    let held_bytes = (part.end - part.start) as usize;
    let mut bytes = vec![0; held_bytes];
    read(&mut bytes, part.start)?;
    if batches(&bytes).any(|batch| !batch.is_ok_and(|batch| batch.is_crc_valid())) {
        return Ok(None);
    }
    Ok(Some(ReadBatches { records: Bytes::from(bytes).into(), held_bytes, is_cut, next_offset: Some(next_offset) }))
}
