//! Creates a segment's restart points, and restores a segment from one.

use std::sync::atomic::Ordering;

use super::{NO_BATCH, Segment};
use crate::StorageError;
use crate::disk::Disk;
use crate::index::{IndexFile, parse_offset_entry, parse_time_entry};
use crate::mutex::lock;
use crate::restart_point::RestartPoint;
use crate::scan::scan;
use crate::txn_index::TxnIndex;

impl Segment {
    /// Returns a restart point for the active segment's current state, where `offset` is the log end offset. It is
    /// valid once all data so far is flushed. Returns `None` if there is no known last batch.
    pub(crate) fn restart_point(&self, offset: i64) -> Option<RestartPoint> {
        let last_position = self.last_position.load(Ordering::Acquire);
        if self.size() == 0 || last_position == NO_BATCH {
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
        })
    }

    /// Restores the state of a restart point. Returns false, and changes nothing, if the files do not match it.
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
        self.size.store(point.position, Ordering::Release);
        self.reserved.store(point.position, Ordering::Release);
        self.last_position.store(point.last_position, Ordering::Release);
        self.max_timestamp.store(point.max_timestamp, Ordering::Release);
        self.offset_of_max_timestamp.store(point.offset_of_max_timestamp, Ordering::Release);
        Ok(true)
    }
}
