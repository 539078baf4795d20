//! Reads batch headers, and checks the base offsets in them, which no checksum covers.
//!
//! A base offset that is too low overlaps the previous batch. One that is too high follows a gap, which compaction could
//! have left too, but also overlaps the next batch or the segment's end. So a batch that follows a gap can be trusted only
//! once the next one has been checked.

use std::ops::Range;
use std::sync::atomic::Ordering;

use protocol::records::{Batch, HEADER_LEN};

use super::Segment;
use crate::StorageError;
use crate::disk::{Disk, DiskFile};

/// A batch's position, and the fields of its header.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchHeader {
    pub(crate) position: u64,
    pub(crate) size_bytes: u64,
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) max_timestamp: i64,
    pub(crate) record_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which were read from `position`.
    pub(super) fn parse(bytes: &[u8], position: u64) -> Option<BatchHeader> {
        let (batch, size_bytes) = Batch::parse_header(bytes).ok()?;
        Some(BatchHeader {
            position,
            size_bytes: size_bytes as u64,
            base_offset: batch.base_offset(),
            last_offset: batch.last_offset(),
            leader_epoch: batch.partition_leader_epoch(),
            max_timestamp: batch.max_timestamp(),
            record_count: batch.record_count(),
        })
    }

    pub(crate) fn end_position(&self) -> u64 {
        self.position + self.size_bytes
    }
}

/// Checks that consecutive batches have ascending offsets within a range.
#[derive(Clone, Debug)]
pub(crate) struct OffsetOrder {
    /// The offsets that the remaining batches may have.
    remaining: Range<i64>,
    follows_gap: bool,
}

impl OffsetOrder {
    pub(crate) fn new(offsets: Range<i64>) -> OffsetOrder {
        OffsetOrder { remaining: offsets, follows_gap: false }
    }

    /// Accepts the next batch, or returns why its offsets are impossible and changes nothing.
    pub(crate) fn advance(&mut self, base_offset: i64, last_offset: i64) -> Result<(), String> {
        let Range { start, end } = self.remaining;
        if base_offset < start || last_offset < base_offset || last_offset >= end {
            return Err(format!("a batch has base offset {base_offset}, but must lie between {start} and {end}"));
        }
        (self.follows_gap, self.remaining.start) = (base_offset > start, last_offset + 1);
        Ok(())
    }

    /// Whether offsets are missing before the batch that was accepted last.
    pub(crate) fn follows_gap(&self) -> bool {
        self.follows_gap
    }
}

impl Segment {
    /// Returns a check for this segment's batches. It covers those below any size that was read before this call.
    pub(crate) fn offset_order(&self) -> OffsetOrder {
        OffsetOrder::new(self.base_offset..self.end_offset.load(Ordering::Acquire))
    }

    /// Sets the offset below which all batches lie, for a segment that was loaded from disk.
    pub(crate) fn set_end_offset(&self, offset: i64) {
        self.end_offset.store(offset, Ordering::Release);
    }

    /// Returns the header of the batch at `position`, or `None` if no whole batch starts there.
    pub(super) fn header_at(&self, file: &dyn DiskFile, position: u64) -> Result<Option<BatchHeader>, StorageError> {
        let mut bytes = [0; HEADER_LEN];
        let count = file.read_at(&mut bytes, position).map_err(StorageError::io("read", &self.path))?;
        Ok(BatchHeader::parse(&bytes[..count], position).filter(|header| header.end_position() <= self.size()))
    }

    /// Returns the header of the first batch that ends after `offset`, unless damage precedes it.
    pub(crate) fn header_of(&self, disk: &dyn Disk, offset: i64) -> Result<Option<BatchHeader>, StorageError> {
        let (file, mut position) = (self.file(disk)?, self.position_before(disk, offset)?);
        while let Some(header) = self.header_at(&*file, position)? {
            if header.last_offset >= offset {
                return Ok(Some(header));
            }
            position = header.end_position();
        }
        Ok(None)
    }

    /// If the last batch follows an offset gap, and nothing has confirmed its offsets, returns the gap's first offset
    /// and the batch's header.
    pub(crate) fn gap_before_last_batch(&self, disk: &dyn Disk) -> Result<Option<(i64, BatchHeader)>, StorageError> {
        if self.size() == 0 || self.is_last_offset_certain.load(Ordering::Acquire) {
            return Ok(None);
        }
        let Some(last) = self.header_of(disk, self.end_offset.load(Ordering::Acquire) - 1)? else { return Ok(None) };
        let (file, mut position) = (self.file(disk)?, self.position_before(disk, last.base_offset - 1)?);
        let mut gap_start = self.base_offset;
        while position < last.position {
            let Some(header) = self.header_at(&*file, position)? else { return Ok(None) };
            (position, gap_start) = (header.end_position(), header.last_offset.saturating_add(1));
        }
        Ok((gap_start < last.base_offset).then_some((gap_start, last)))
    }
}
