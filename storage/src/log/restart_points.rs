//! Decides when a log takes a restart point, and writes it. A restart point is a position from which crash recovery can
//! resume (`segment/restart_point.rs`).
//!
//! A restart point is written only after all data below its offset is flushed, so it also proves that the data was
//! durable. The restart point itself is not fsynced: a process crash loses no files, and after a power failure, falling
//! back to an older point or the segment's start only lengthens recovery.

use super::PartitionLog;
use crate::error::StorageError;
use crate::file_io::write_unflushed;
use crate::mutex::lock;
use crate::producers::{ProducerStates, remove_old_snapshots, snapshot_path};
use crate::segment::RestartPoint;

/// The minimum number of appended bytes between restart points, as a multiple of the size of the producer snapshot that
/// stores the point.
const MIN_INTERVAL_SNAPSHOT_MULTIPLE: u64 = 8;

/// A log's restart point bookkeeping.
#[derive(Debug, Default)]
pub(crate) struct RestartPoints {
    /// The log's `appended_bytes` when the newest restart point was taken.
    taken_at_bytes: u64,
    /// The minimum bytes to append before the next restart point.
    min_interval_bytes: u64,
    /// A restart point and the encoded producer snapshot that stores it, held until the log is flushed up to that
    /// point.
    pending: Option<Box<(RestartPoint, Vec<u8>)>>,
}

impl PartitionLog {
    /// Takes a restart point if enough data was appended since the last one. The point is written by this call or a
    /// later call, once the data before it is flushed. Does not flush. An error only means that crash recovery has more
    /// to read.
    pub(crate) fn update_restart_point(&self) -> Result<(), StorageError> {
        if self.is_restart_point_due(&lock(&self.restart_points)) {
            let writer = lock(&self.writer);
            let active = self.segments().last().cloned();
            let taken = active.and_then(|active| active.restart_point(self.log_end_offset()));
            let mut restart_points = lock(&self.restart_points);
            if let Some(point) = taken {
                let snapshot = writer.producers.encode(point.offset, Some(&point));
                restart_points.taken_at_bytes = self.appended_bytes();
                restart_points.min_interval_bytes = snapshot.len() as u64 * MIN_INTERVAL_SNAPSHOT_MULTIPLE;
                restart_points.pending = Some(Box::new((point, snapshot)));
            }
        }
        let mut restart_points = lock(&self.restart_points);
        if restart_points.pending.as_ref().is_none_or(|pending| pending.0.offset > self.flushed_offset()) {
            return Ok(());
        }
        // Closing or rolling the log also takes the `restart_points` lock. A close or roll therefore either discards
        // the pending point before this write, or runs after it.
        match restart_points.pending.take() {
            Some(pending) if !self.is_closed() => self.write_restart_point(&pending.0, &pending.1),
            _ => Ok(()),
        }
    }

    fn is_restart_point_due(&self, restart_points: &RestartPoints) -> bool {
        // Require at least one appended byte. Otherwise a restart point, which is not fsynced, would overwrite the
        // durable snapshot that a clean shutdown wrote at the same offset.
        let due_bytes = self.shared.limits.restart_interval_bytes.max(restart_points.min_interval_bytes).max(1);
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
        remove_old_snapshots(disk, self.path(), point.base_offset)
    }

    /// Writes the producer snapshot for a closed log. The snapshot is fsynced if it has producer state, but not if it
    /// holds only a restart point.
    pub(crate) fn write_final_snapshot(&self, producers: &ProducerStates) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let segments = self.segments();
        let Some(active) = segments.last() else { return Ok(()) };
        let (end, point) = (self.log_end_offset(), active.restart_point(self.log_end_offset()));
        if producers.len() > 0 {
            producers.save(disk, self.path(), end, point.as_ref())?;
        } else if let Some(point) = &point {
            let (path, snapshot) = (snapshot_path(self.path(), end), producers.encode(end, Some(point)));
            write_unflushed(disk, &path, &snapshot).map_err(StorageError::io("write", &path))?;
        }
        remove_old_snapshots(disk, self.path(), active.base_offset())
    }

    /// Like `write_final_snapshot`, but writes the snapshot without an fsync, like an ordinary restart point. The
    /// caller must make it durable.
    pub(super) fn write_final_snapshot_without_sync(&self, producers: &ProducerStates) -> Result<(), StorageError> {
        match self.segments().last().and_then(|active| active.restart_point(self.log_end_offset())) {
            Some(point) => self.write_restart_point(&point, &producers.encode(point.offset, Some(&point))),
            // Without a restart point, write durably: this snapshot replaces the snapshot at the start of an empty
            // segment, which recovery expects to be durable.
            None => self.write_final_snapshot(producers),
        }
    }
}

impl RestartPoints {
    /// Discards the restart point that is waiting for a flush, so that it is not written after it becomes obsolete.
    pub(crate) fn discard_pending(&mut self) {
        self.pending = None;
    }
}
