//! Restart points: positions in the active segment from which recovery can resume.
//!
//! A restart point records the active segment's state at one offset: its size, index lengths, maximum timestamp and
//! last batch. It is stored in the producer snapshot for that offset, after the part that Kafka reads and under the
//! same checksum.
//!
//! A restart point is written only after all data below its offset is flushed, so it also proves that the data was
//! durable. It is not fsynced itself: a process crash loses no files, and after a power failure, falling back to an
//! older point or the segment's start only lengthens recovery. Recovery uses a restart point only if the segment's
//! files match it.

use std::path::Path;

use tracing::warn;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::files::write_unflushed;
use crate::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES};
use crate::log::PartitionLog;
use crate::mutex::lock;
use crate::producers::{ProducerStates, snapshot_path};
use crate::recovery;
use crate::segment::Segment;
use crate::txn_index::TXN_ENTRY_BYTES;

/// The minimum distance between restart points, as a multiple of the snapshot's size.
const INTERVAL_SNAPSHOTS: u64 = 8;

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
}

/// The length and last entry of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexMark<const N: usize> {
    /// The number of entries.
    pub(crate) count: u32,
    /// The last entry, or zeros if there is none.
    pub(crate) last: [u8; N],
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
    }

    pub(crate) fn read(from: &[u8]) -> Option<RestartPoint> {
        let from: &[u8; RestartPoint::BYTES] = from.first_chunk()?;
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
        })
    }
}

/// A log's restart point bookkeeping.
#[derive(Debug, Default)]
pub(crate) struct RestartPoints {
    /// The log's `appended_bytes` when the newest restart point was taken.
    taken_at_bytes: u64,
    /// The minimum bytes to append before the next restart point.
    min_interval_bytes: u64,
    /// A restart point and its encoded snapshot, held until its data is flushed.
    pending: Option<Box<(RestartPoint, Vec<u8>)>>,
}

impl PartitionLog {
    /// Takes a restart point if enough data follows the newest. The point is written by this or a later call, once the
    /// data before it is flushed. Does not flush. After an error, recovery only has more to read.
    pub(crate) fn update_restart_point(&self) -> Result<(), StorageError> {
        if self.is_restart_point_due(&lock(&self.restart_points)) {
            let writer = lock(&self.writer);
            let active = self.segments().last().cloned();
            let taken = active.and_then(|active| active.restart_point(self.log_end_offset()));
            let mut restart_points = lock(&self.restart_points);
            if let Some(point) = taken {
                let snapshot = writer.producers.encode(Some(&point));
                restart_points.taken_at_bytes = self.appended_bytes();
                restart_points.min_interval_bytes = snapshot.len() as u64 * INTERVAL_SNAPSHOTS;
                restart_points.pending = Some(Box::new((point, snapshot)));
            }
        }
        let mut restart_points = lock(&self.restart_points);
        if restart_points.pending.as_ref().is_none_or(|pending| pending.0.offset > self.flushed_offset()) {
            return Ok(());
        }
        // Closing or rolling the log takes this lock too. Either it drops the waiting point first, or it runs after
        // this write.
        match restart_points.pending.take() {
            Some(pending) if !self.is_closed() => self.write_restart_point(&pending.0, &pending.1),
            _ => Ok(()),
        }
    }

    fn is_restart_point_due(&self, restart_points: &RestartPoints) -> bool {
        let due_bytes = self.shared.limits.restart_interval_bytes.max(restart_points.min_interval_bytes);
        restart_points.pending.is_none() && self.appended_bytes() - restart_points.taken_at_bytes >= due_bytes
    }

    fn write_restart_point(&self, point: &RestartPoint, snapshot: &[u8]) -> Result<(), StorageError> {
        let (disk, segments) = (&*self.shared.disk, self.segments());
        let Some(active) = segments.last().filter(|active| active.base_offset() == point.base_offset) else {
            return Ok(());
        };
        active.write_indexes(disk)?;
        let path = snapshot_path(self.path(), point.offset);
        write_unflushed(disk, &path, snapshot).map_err(StorageError::io("write", &path))?;
        recovery::remove_old_snapshots(disk, self.path(), point.base_offset)
    }

    /// Writes the snapshot for a closed log. Producer state is written durably; a restart point alone needs no fsync.
    pub(crate) fn write_final_snapshot(&self, producers: &ProducerStates) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let segments = self.segments();
        let Some(active) = segments.last() else { return Ok(()) };
        let (end, point) = (self.log_end_offset(), active.restart_point(self.log_end_offset()));
        let path = snapshot_path(self.path(), end);
        if producers.len() > 0 {
            producers.save(disk, &path, point.as_ref())?;
        } else if let Some(point) = &point {
            let snapshot = producers.encode(Some(point));
            write_unflushed(disk, &path, &snapshot).map_err(StorageError::io("write", &path))?;
        }
        recovery::remove_old_snapshots(disk, self.path(), active.base_offset())
    }
}

impl RestartPoints {
    /// Discards the restart point that is waiting for a flush, so that it is not written after it becomes obsolete.
    pub(crate) fn discard_pending(&mut self) {
        self.pending = None;
    }
}

/// An active segment restored to a restart point. Only the data after that point needs a scan.
pub(crate) struct ResumedSegment {
    pub(crate) segment: Segment,
    /// The producer state at the restart point.
    pub(crate) producers: ProducerStates,
    pub(crate) point: RestartPoint,
}

/// Finds the newest restart point that matches the files of a segment of `length` bytes. Also returns the highest
/// offset that any restart point, usable or not, proves to have been flushed.
pub(crate) fn resume(
    disk: &dyn Disk,
    dir: &Path,
    fresh: impl Fn() -> (Segment, ProducerStates),
    length: u64,
    snapshots: &[i64],
) -> Result<(Option<ResumedSegment>, i64), StorageError> {
    let mut flushed = 0;
    for offset in snapshots.iter().rev().copied() {
        let (segment, mut producers) = fresh();
        if offset <= segment.base_offset() {
            break;
        }
        let Some(point) = producers.load_with_point(disk, &snapshot_path(dir, offset))? else { continue };
        if (point.base_offset, point.offset) != (segment.base_offset(), offset) {
            continue;
        }
        flushed = flushed.max(offset);
        if segment.resume(disk, &point, length)? {
            return Ok((Some(ResumedSegment { segment, producers, point }), flushed));
        }
        warn!(
            segment = %segment.path().display(), offset,
            "recovery point does not match the segment files; recovering from an earlier offset"
        );
    }
    Ok((None, flushed))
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
        };
        let mut bytes = Vec::new();
        point.write(&mut bytes);
        assert_eq!(RestartPoint::read(&bytes), Some(point));
        assert_eq!(RestartPoint::read(&bytes[1..]), None);
    }
}
