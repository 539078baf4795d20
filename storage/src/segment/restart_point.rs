//! Restart points: positions in the active segment from which recovery can resume.
//!
//! A restart point records the active segment's state at one offset: its size, index lengths, maximum timestamp and
//! last batch. It is stored in the producer snapshot for that offset, after the part that Kafka reads and under the
//! same checksum. Recovery uses a restart point only if the segment's files match it.

use std::sync::atomic::Ordering;

use super::index::{IndexFile, IndexMark, OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, parse_offset_entry, parse_time_entry};
use super::scan::scan;
use super::txn_index::{TXN_ENTRY_BYTES, TxnIndex};
use super::{NO_BATCH, Segment};
use crate::StorageError;
use crate::disk::Disk;
use crate::mutex::lock;

/// A position from which recovery can resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RestartPoint {
    /// The segment's base offset.
    pub(crate) base_offset: i64,
    /// All records below this offset are flushed.
    pub(crate) offset: i64,
    /// The file position of the batch at `offset`, which may not be written yet.
    pub(crate) position: u64,
    /// The file position of the preceding batch.
    pub(crate) last_position: u64,
    pub(crate) max_timestamp: i64,
    pub(crate) offset_of_max_timestamp: i64,
    pub(crate) bytes_since_entry: u64,
    pub(crate) offset_index: IndexMark<OFFSET_ENTRY_BYTES>,
    pub(crate) time_index: IndexMark<TIME_ENTRY_BYTES>,
    pub(crate) txn_index: IndexMark<TXN_ENTRY_BYTES>,
    /// The checksum of the transaction index, if that has entries. Earlier releases neither write nor read it.
    pub(crate) txn_checksum: Option<u32>,
}

impl RestartPoint {
    const BYTES: usize = 7 * 8 + (4 + OFFSET_ENTRY_BYTES) + (4 + TIME_ENTRY_BYTES) + (4 + TXN_ENTRY_BYTES);

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        to.extend_from_slice(&self.base_offset.to_be_bytes());
        to.extend_from_slice(&self.offset.to_be_bytes());
        to.extend_from_slice(&self.position.to_be_bytes());
        to.extend_from_slice(&self.last_position.to_be_bytes());
        to.extend_from_slice(&self.max_timestamp.to_be_bytes());
        to.extend_from_slice(&self.offset_of_max_timestamp.to_be_bytes());
        to.extend_from_slice(&self.bytes_since_entry.to_be_bytes());
        to.extend_from_slice(&self.offset_index.count.to_be_bytes());
        to.extend_from_slice(&self.offset_index.last);
        to.extend_from_slice(&self.time_index.count.to_be_bytes());
        to.extend_from_slice(&self.time_index.last);
        to.extend_from_slice(&self.txn_index.count.to_be_bytes());
        to.extend_from_slice(&self.txn_index.last);
        to.extend(self.txn_checksum.into_iter().flat_map(u32::to_be_bytes));
    }

    pub(crate) fn read(from: &[u8]) -> Option<RestartPoint> {
        let (from, rest) = from.split_first_chunk::<{ RestartPoint::BYTES }>()?;
        let long = |at: usize| from[at..at + 8].try_into().map(i64::from_be_bytes).ok();
        let size = |at: usize| u64::try_from(long(at)?).ok();
        let count = |at: usize| from[at..at + 4].try_into().map(u32::from_be_bytes).ok();
        Some(RestartPoint {
            base_offset: long(0)?,
            offset: long(8)?,
            position: size(16)?,
            last_position: size(24)?,
            max_timestamp: long(32)?,
            offset_of_max_timestamp: long(40)?,
            bytes_since_entry: size(48)?,
            offset_index: IndexMark { count: count(56)?, last: from[60..68].try_into().ok()? },
            time_index: IndexMark { count: count(68)?, last: from[72..84].try_into().ok()? },
            txn_index: IndexMark { count: count(84)?, last: from[88..122].try_into().ok()? },
            txn_checksum: rest.first_chunk().map(|checksum| u32::from_be_bytes(*checksum)),
        })
    }
}

impl Segment {
    /// Returns a restart point for the active segment's current state, where `offset` is the log end offset. It is
    /// valid once all data so far is flushed. Returns `None` if the last batch is unknown or has moved.
    pub(crate) fn restart_point(&self, offset: i64) -> Option<RestartPoint> {
        let last_position = self.last_position.load(Ordering::Acquire);
        if self.size() == 0 || last_position == NO_BATCH || self.gap_before_moved_batch(offset).is_some() {
            return None;
        }
        let indexes = lock(&self.indexes);
        Some(RestartPoint {
            base_offset: self.base_offset,
            offset,
            position: self.size(),
            last_position,
            max_timestamp: self.max_timestamp(),
            offset_of_max_timestamp: self.offset_of_max_timestamp.load(Ordering::Acquire),
            bytes_since_entry: indexes.bytes_since_entry,
            offset_index: indexes.offset.mark(),
            time_index: indexes.time.mark(),
            txn_index: indexes.aborted.mark(),
            txn_checksum: indexes.aborted.last_offset().map(|_| indexes.aborted.checksum()),
        })
    }

    /// Restores the segment's state from `point`. `length` is the size of the segment file. Returns false, and changes
    /// nothing, if the segment and index files do not match `point`.
    pub(crate) fn resume(&self, disk: &dyn Disk, point: &RestartPoint, length: u64) -> Result<bool, StorageError> {
        if point.last_position >= point.position || point.position > length {
            return Ok(false);
        }
        let indexes = &mut *lock(&self.indexes);
        let path = indexes.offset.path().to_owned();
        let offset = IndexFile::open_to_mark(disk, path, &point.offset_index, |before, next| {
            let ((before, before_value), (next, next_value)) = (parse_offset_entry(before), parse_offset_entry(next));
            next > before && next_value > before_value
        })?;
        let path = indexes.time.path().to_owned();
        let time = IndexFile::open_to_mark(disk, path, &point.time_index, |before, next| {
            let ((before, before_value), (next, next_value)) = (parse_time_entry(before), parse_time_entry(next));
            next > before && next_value > before_value
        })?;
        let aborted = TxnIndex::open_to_mark(disk, indexes.aborted.path().to_owned(), &point.txn_index)?;
        let aborted = aborted.filter(|index| point.txn_checksum.is_none_or(|checksum| checksum == index.checksum()));
        let (Some(offset), Some(time), Some(aborted)) = (offset, time, aborted) else { return Ok(false) };
        let mut end = None;
        let file = self.file(disk)?;
        let scan_end = scan(&*file, &self.path, point.last_position..point.position, true, |batch, _| {
            end = Some(batch.next_offset());
            Ok(())
        })?;
        if scan_end.invalid.is_some() || end != Some(point.offset) {
            return Ok(false);
        }
        (indexes.offset, indexes.time, indexes.aborted) = (offset, time, aborted);
        indexes.bytes_since_entry = point.bytes_since_entry;
        self.set_end_offset(point.offset);
        self.is_last_offset_certain.store(true, Ordering::Release);
        self.size.store(point.position, Ordering::Release);
        self.preallocated_bytes.store(point.position, Ordering::Release);
        self.last_position.store(point.last_position, Ordering::Release);
        self.max_timestamp.store(point.max_timestamp, Ordering::Release);
        self.offset_of_max_timestamp.store(point.offset_of_max_timestamp, Ordering::Release);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_point_round_trips() {
        let point = RestartPoint {
            base_offset: 1 << 40,
            offset: (1 << 40) + 7,
            position: 3_000_000_000,
            last_position: 9,
            max_timestamp: -1,
            offset_of_max_timestamp: 1 << 40,
            bytes_since_entry: 5,
            offset_index: IndexMark { count: 2, last: [7; 8] },
            time_index: IndexMark { count: 0, last: [0; 12] },
            txn_index: IndexMark { count: 3, last: [9; 34] },
            txn_checksum: Some(11),
        };
        let mut bytes = Vec::new();
        point.write(&mut bytes);
        assert_eq!(RestartPoint::read(&bytes), Some(point));
        let released = &bytes[..RestartPoint::BYTES];
        assert_eq!(RestartPoint::read(released), Some(RestartPoint { txn_checksum: None, ..point }));
        assert_eq!(RestartPoint::read(&released[1..]), None);
    }
}
