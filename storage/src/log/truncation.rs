//! Log truncation, by which a follower drops records that its leader does not have.
//!
//! After a power failure at any point, recovery finds the old log, the new log, or a log that ends in between. No
//! metadata may refer to records that are gone, so journal entries, recovery points, restart points and their producer
//! snapshots are durably invalidated first. Segments are then removed newest first, and finally the last retained
//! segment is truncated. Nothing is appended until all of that is durable; otherwise old batches could reappear after
//! new batches.
//!
//! A running compaction is aborted first. Retention, flushes and appends wait for the truncation.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tracing::{debug, warn};

use super::retention::is_disk_full;
use super::transactions::UnstableTxns;
use super::{ALL_COMMITTED, PartitionLog, WriterState};
use crate::clock::wall_ms;
use crate::error::StorageError;
use crate::file_io::write_file;
use crate::metadata_files::manifest::{self, LastSegment, Manifest};
use crate::mutex::lock;
use crate::producers::{
    ProducerStates, load_producers, remove_snapshots_beyond, remove_snapshots_except, snapshot_path,
};
use crate::segment::{Segment, TruncationPlan};

impl PartitionLog {
    /// Removes every batch with an offset at or above `offset`. If any batch is removed, the log then ends after the
    /// last remaining batch and is flushed. If no batch remains above the log start offset, the log is reset to empty.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// [`StorageError::IsLeader`] on the leader. After an I/O error, the log may reject writes until a restart.
    pub fn truncate_to(&self, offset: i64) -> Result<(), StorageError> {
        let _compacting = self.cleaner.abort();
        let mut writer = lock(&self.writer);
        self.check_open()?;
        writer.role.check_not_leader()?;
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        let offset = offset.max(start);
        if offset >= end {
            lock(&self.epochs).truncate_from_end(end);
            return Ok(());
        }
        let segments = self.segments();
        let (retained, removed) =
            segments.split_at(segments.partition_point(|segment| segment.base_offset() <= offset));
        let Some(active) = retained.last() else { return self.reset_locked(&mut writer, start, None) };
        let plan = active.plan_truncation(&*self.shared.disk, offset)?;
        // Log only at debug level: the caller knows why the log is truncated, and logs that at a higher level.
        debug!(partition = %self.partition, from = end, to = plan.end_offset.max(start), "truncating segments");
        if plan.end_offset < start {
            return self.reset_locked(&mut writer, start, None);
        }
        let _flushing = lock(&self.flush_lock);
        let _suspended = self.suspend_journaling()?;
        self.cap_metadata_at(plan.end_offset, retained)?;
        self.apply_truncation(&mut writer, retained, removed, &plan).inspect_err(|error| self.poison_after(error))
    }

    /// Removes all records and restarts the log at `offset`. Blocks on disk I/O.
    ///
    /// # Errors
    /// As for [`PartitionLog::truncate_to`].
    pub fn reset_to(&self, offset: i64) -> Result<(), StorageError> {
        self.reset_with_producers(offset, None)
    }

    /// Like [`PartitionLog::reset_to`], with the producers of a [`PartitionLog::producer_snapshot_at`] that offset.
    pub fn reset_with_producers(&self, offset: i64, snapshot: Option<&[u8]>) -> Result<(), StorageError> {
        let _compacting = self.cleaner.abort();
        let mut writer = lock(&self.writer);
        self.check_open()?;
        writer.role.check_not_leader()?;
        debug!(partition = %self.partition, offset, "resetting the log to a new start offset");
        self.reset_locked(&mut writer, offset, snapshot)
    }

    /// Empties the log and creates a segment whose name durably records the start offset.
    fn reset_locked(&self, writer: &mut WriterState, offset: i64, snapshot: Option<&[u8]>) -> Result<(), StorageError> {
        // Creating the directory erases the checkpoints, so it must come before the start offset is saved.
        self.ensure_dir(writer)?;
        let (disk, path) = (&*self.shared.disk, snapshot_path(&self.dir, offset));
        // The snapshot comes first, because a replica that has reached `offset` never asks for it again.
        snapshot
            .map_or(Ok(()), |snapshot| write_file(disk, &path, snapshot))
            .map_err(StorageError::io("write", &path))?;
        self.remove_all_segments(writer, offset, snapshot.is_some())?;
        if snapshot.is_some() {
            writer.producers.load(disk, &path).inspect_err(|error| self.poison_after(error))?;
        }
        self.roll_at(writer, offset, wall_ms())?;
        if snapshot.is_none() && offset > 0 {
            // It only shows that no snapshot was lost, so a full disk need not fail the reset.
            is_disk_full(writer.producers.save(disk, &self.dir, offset, None))?;
        }
        let _flushing = lock(&self.flush_lock);
        self.sync_names_and_epochs()
    }

    /// Lowers or removes all on-disk metadata that says the log extends beyond `end`.
    fn cap_metadata_at(&self, end: i64, retained: &[Arc<Segment>]) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        // Lower the in-memory offsets first, because concurrent checkpoints read them.
        self.flushed_offset.fetch_min(end, Ordering::AcqRel);
        self.cleaner.cleaned_offset.fetch_min(end, Ordering::AcqRel);
        if self.high_watermark.load(Ordering::Acquire) != ALL_COMMITTED {
            self.high_watermark.fetch_min(end, Ordering::AcqRel);
        }
        self.shared.checkpoints.truncate(disk, &self.partition, end)?;
        Manifest::of(retained, LastSegment::Active).save_or_remove(disk, &self.dir)?;
        lock(&self.restart_points).discard_pending();
        // Removing the snapshots needs no fsync here: the next directory fsync makes it durable, and that fsync
        // precedes the removal of any batch.
        remove_snapshots_beyond(disk, &self.dir, end)
    }

    /// Removes the `removed` segments and truncates the last of `retained` according to `plan`. The caller must hold
    /// `flush_lock`.
    fn apply_truncation(
        &self,
        writer: &mut WriterState,
        retained: &[Arc<Segment>],
        removed: &[Arc<Segment>],
        plan: &TruncationPlan,
    ) -> Result<(), StorageError> {
        let (disk, end) = (&*self.shared.disk, plan.end_offset);
        let Some(active) = retained.last() else { return Ok(()) };
        self.segment_seqlock.write(|| {
            self.log_end_offset.store(end, Ordering::Release);
            active.truncate_in_memory(plan);
            self.publish_segments(retained.to_vec());
            self.tail.clear();
            lock(&self.epochs).truncate_from_end(end);
        });
        self.remove_newest_first(removed)?;
        active.truncate_files(disk)?;
        self.sync_names_and_epochs()?;
        if self.log_start_offset() > retained[0].base_offset() {
            // The epochs are the second record of that deletion, and their earlier checksum no longer confirms them.
            is_disk_full(self.shared.inventory.flush(disk, &self.shared.checkpoints))?;
        }
        let mut producers = ProducerStates::new(self.shared.limits.producers_per_log);
        load_producers(disk, &self.dir, retained, end, wall_ms(), &mut producers)?;
        if !producers.is_from_snapshot {
            producers.add_batches_below(retained[0].base_offset(), &writer.producers);
        }
        lock(&self.unstable_txns).truncate(producers.first_open_txn_offset(), end);
        writer.producers = producers;
        self.flushed_offset.store(end, Ordering::Release);
        self.flushed_bytes.store(self.appended_bytes(), Ordering::Release);
        // Write the indexes first, because the restart point in the snapshot records their lengths.
        let written = active.write_indexes(disk).and_then(|()| self.write_final_snapshot(&writer.producers));
        if let Err(error) = written {
            warn!(
                partition = %self.partition, %error,
                "failed to write an index or producer snapshot; crash recovery will take longer"
            );
        }
        Ok(())
    }

    /// Removes all segments and durably sets the log start offset. The next append creates a segment.
    pub(crate) fn remove_all_segments(
        &self,
        writer: &mut WriterState,
        start: i64,
        keeps_start_snapshot: bool,
    ) -> Result<(), StorageError> {
        let _flushing = lock(&self.flush_lock);
        let _suspended = self.suspend_journaling()?;
        let (disk, segments) = (&*self.shared.disk, self.segments());
        // Report no offset as flushed or compacted while the log is partly removed.
        self.flushed_offset.store(0, Ordering::Release);
        self.cleaner.cleaned_offset.store(0, Ordering::Release);
        if self.high_watermark.load(Ordering::Acquire) != ALL_COMMITTED {
            self.high_watermark.store(start, Ordering::Release);
        }
        self.segment_seqlock.write(|| {
            self.log_start_offset.store(start, Ordering::Release);
            self.log_end_offset.store(start, Ordering::Release);
            self.publish_segments(Vec::new());
            self.tail.clear();
            lock(&self.epochs).truncate_from_end(i64::MIN);
        });
        writer.producers = ProducerStates::new(self.shared.limits.producers_per_log);
        *lock(&self.unstable_txns) = UnstableTxns::new(None);
        let dropped = self.shared.checkpoints.reset(disk, &self.partition, start).and_then(|()| {
            lock(&self.restart_points).discard_pending();
            if writer.has_dir {
                manifest::remove(disk, &self.dir)?;
                remove_snapshots_except(disk, &self.dir, keeps_start_snapshot.then_some(start))?;
                // Epochs without any segment would look like a loss. Without restart points and a recovery point, they are rebuilt.
                self.sync_names_and_epochs()?;
                self.remove_newest_first(&segments)?;
            }
            self.shared.checkpoints.set_cleaned_offset(disk, &self.partition, 0)
        });
        dropped.inspect_err(|error| self.poison_after(error))?;
        self.flushed_offset.store(start, Ordering::Release);
        self.flushed_bytes.store(self.appended_bytes(), Ordering::Release);
        Ok(())
    }

    /// Removes segments newest first, so that the remaining segments form a contiguous log at all times.
    fn remove_newest_first(&self, segments: &[Arc<Segment>]) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        segments.iter().rev().try_for_each(|segment| segment.rename_for_deletion(disk))?;
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
        segments.iter().try_for_each(|segment| self.delete_renamed_segment(segment))
    }
}
