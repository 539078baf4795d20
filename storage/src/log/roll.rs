//! Starts a new segment. The active one is made durable first, so that only the last segment of a log can be torn.

use std::sync::Arc;

use tracing::warn;

use super::{PartitionLog, WriterState, deferred_sync};
use crate::Deletion;
use crate::error::StorageError;
use crate::file_io::remove_records;
use crate::metadata_files::{manifest, partition_metadata};
use crate::mutex::lock;
use crate::producers::remove_old_snapshots;
use crate::segment::{Segment, file_name};

impl PartitionLog {
    /// Starts a segment at the log end offset.
    pub(crate) fn roll(&self, writer: &mut WriterState, now_ms: i64) -> Result<Arc<Segment>, StorageError> {
        self.roll_at(writer, self.log_end_offset(), now_ms)
    }

    /// Like `roll`, but with a base offset that may differ from the log end offset.
    pub(crate) fn roll_at(
        &self,
        writer: &mut WriterState,
        base: i64,
        now_ms: i64,
    ) -> Result<Arc<Segment>, StorageError> {
        let disk = &*self.shared.disk;
        self.ensure_dir(writer)?;
        let end = self.log_end_offset();
        let segments = self.segments();
        if let Some(active) = segments.last() {
            active.restore_name(disk)?;
            active.seal(disk)?;
            {
                // Wait for any concurrent flush of this segment, because the roll may continue only if that flush
                // succeeded.
                let _flush_guard = lock(&self.flush_lock);
                self.check_open()?;
                self.sync_names_and_epochs()?;
                active.flush(disk)?;
            }
            let mut restart_points = lock(&self.restart_points);
            restart_points.discard_pending();
            // Write a producer snapshot even if there are no producers. Otherwise crash recovery would scan all earlier
            // segments for producer state.
            writer.producers.save(disk, &self.dir, end, None)?;
        }
        let next = self.add_segment(base, now_ms)?;
        if !segments.is_empty() {
            self.update_manifest();
            if let Err(error) = remove_old_snapshots(disk, &self.dir, end) {
                warn!(partition = %self.partition, %error, "failed to delete old producer snapshots");
            }
        }
        Ok(next)
    }

    /// Like `roll`, on a full disk, for an active segment that is deleted next. It writes no indexes, epochs, producer
    /// snapshot or manifest, so after a crash that segment is scanned. The caller must hold the writer lock.
    pub(super) fn roll_without_space(&self, now_ms: i64) -> Result<(), StorageError> {
        if let Some(active) = self.segments().last() {
            let _flush_guard = lock(&self.flush_lock);
            self.check_open()?;
            active.truncate_to_size(&*self.shared.disk)?;
            // A checkpoint of the journal would otherwise try to flush the deleted file.
            active.flush(&*self.shared.disk)?;
        }
        lock(&self.restart_points).discard_pending();
        self.add_segment(self.log_end_offset(), now_ms).map(drop)
    }

    fn add_segment(&self, base: i64, now_ms: i64) -> Result<Arc<Segment>, StorageError> {
        let (disk, mut segments) = (&*self.shared.disk, (*self.segments()).clone());
        let is_first = segments.is_empty();
        let created = Segment::create(disk, &self.dir, base, now_ms).and_then(|next| {
            if is_first {
                self.unsynced_names.mark(deferred_sync::FILES);
            } else {
                disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
            }
            Ok(Arc::new(next))
        });
        let next = created.inspect_err(|_| self.undo_roll(base))?;
        segments.push(Arc::clone(&next));
        self.publish_segments(segments);
        Ok(next)
    }

    /// Removes the file of a new segment after a failed roll. A smaller batch may still be appended to the old active
    /// segment, and if the file remained, recovery would find two segments for that batch's offsets.
    fn undo_roll(&self, base: i64) {
        if self.segments().last().is_none_or(|active| active.base_offset() == base) {
            return;
        }
        let unwritten = Deletion::BeyondEnd { from: base.unsigned_abs(), end: self.log_end_offset().unsigned_abs() };
        match remove_records(&*self.shared.disk, &self.dir.join(file_name(base, ".log")), unwritten) {
            // The next flush makes the removal durable.
            Ok(()) => self.unsynced_names.mark(deferred_sync::FILES),
            Err(_) => self.poison(),
        }
    }

    /// Writes the segment manifest, the file that lists the log's current segments. The segments' directory entries
    /// must be durable, and the caller must hold the writer lock.
    pub(crate) fn update_manifest(&self) {
        manifest::update(&*self.shared.disk, &self.dir, &self.segments());
    }

    pub(super) fn ensure_dir(&self, writer: &mut WriterState) -> Result<(), StorageError> {
        if writer.has_dir {
            return Ok(());
        }
        let disk = &*self.shared.disk;
        // Remove the checkpointed offsets of any earlier topic with this name, so that recovery cannot apply them to
        // this log after a crash.
        self.shared.checkpoints.remove_durably(disk, &self.partition)?;
        disk.create_dir(&self.dir).map_err(StorageError::io("create", &self.dir))?;
        self.shared.unsynced_dirs.record_created();
        partition_metadata::write(disk, &self.dir, self.topic_id)?;
        self.unsynced_names.mark(deferred_sync::DIRECTORY);
        writer.has_dir = true;
        Ok(())
    }
}
