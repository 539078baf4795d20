//! Log truncation, by which a follower drops records that its leader does not have.
//!
//! After a power failure at any point, recovery finds the old log, the new log, or a log that ends in between. No
//! metadata may claim more than what remains, so recovery points, restart points and their snapshots are durably
//! withdrawn first. Segments are then removed newest first, and finally the last retained segment is truncated.
//! Nothing is appended until all of that is durable; otherwise old batches could reappear after new batches.
//!
//! A running compaction is aborted first. Retention, flushes and appends wait for the truncation.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tracing::{debug, warn};

use crate::error::StorageError;
use crate::log::{ALL_COMMITTED, PartitionLog, Writer, lock};
use crate::log_dir::wall_ms;
use crate::manifest;
use crate::producers::Producers;
use crate::recovery;
use crate::segment::{Kept, Segment};
use crate::transactions::Unstable;

impl PartitionLog {
    /// Removes every batch with an offset at or above `offset`. If any is removed, the log then ends after the last
    /// remaining batch and is flushed; it is reset to empty if no batch remains above the log start offset. Blocks on
    /// disk I/O.
    ///
    /// # Errors
    /// [`StorageError::Leads`] on the leader. After an I/O error, the log may reject writes until a restart.
    pub fn truncate_to(&self, offset: i64) -> Result<(), StorageError> {
        let _compacting = self.cleaner.halt();
        let mut writer = lock(&self.writer);
        self.check_open()?;
        writer.office.check_follows()?;
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        let offset = offset.max(start);
        if offset >= end {
            lock(&self.epochs).forget_from(end);
            return Ok(());
        }
        let segments = self.segments();
        let (stay, go) = segments.split_at(segments.partition_point(|segment| segment.base_offset() <= offset));
        let Some(active) = stay.last() else { return self.begin_with(&mut writer, start) };
        let kept = active.kept_below(&*self.shared.disk, offset)?;
        // The caller knows the cause, and logs it at a higher level.
        debug!(partition = %self.partition, from = end, to = kept.end_offset.max(start), "truncating segments");
        if kept.end_offset < start {
            return self.begin_with(&mut writer, start);
        }
        let _flushing = lock(&self.flushing);
        self.withdraw_claims(kept.end_offset)?;
        self.cut(&mut writer, stay, go, &kept).inspect_err(|_| self.poison())
    }

    /// Removes all records and restarts the log at `offset`. Blocks on disk I/O.
    ///
    /// # Errors
    /// As for [`PartitionLog::truncate_to`].
    pub fn begin_at(&self, offset: i64) -> Result<(), StorageError> {
        let _compacting = self.cleaner.halt();
        let mut writer = lock(&self.writer);
        self.check_open()?;
        writer.office.check_follows()?;
        debug!(partition = %self.partition, offset, "resetting the log to a new start offset");
        self.begin_with(&mut writer, offset)
    }

    /// Empties the log and creates a segment whose name durably records the start offset.
    fn begin_with(&self, writer: &mut Writer, offset: i64) -> Result<(), StorageError> {
        self.drop_all(writer, offset)?;
        self.roll_at(writer, offset, wall_ms())?;
        let _flushing = lock(&self.flushing);
        self.settle_names()
    }

    /// Withdraws all on-disk metadata that says the log extends beyond `end`.
    fn withdraw_claims(&self, end: i64) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        // Lower the in-memory offsets first, because concurrent checkpoints read them.
        self.flushed_offset.fetch_min(end, Ordering::AcqRel);
        self.cleaner.cleaned_offset.fetch_min(end, Ordering::AcqRel);
        if self.high_watermark.load(Ordering::Acquire) != ALL_COMMITTED {
            self.high_watermark.fetch_min(end, Ordering::AcqRel);
        }
        self.shared.checkpoints.cut(disk, &self.partition, end)?;
        manifest::remove(disk, &self.dir)?;
        lock(&self.restarts).drop_waiting();
        // The removal becomes durable with the next directory fsync, which precedes the removal of any batch.
        recovery::remove_snapshots_beyond(disk, &self.dir, end)
    }

    /// The caller holds `flushing`.
    fn cut(
        &self,
        writer: &mut Writer,
        stay: &[Arc<Segment>],
        go: &[Arc<Segment>],
        kept: &Kept,
    ) -> Result<(), StorageError> {
        let (disk, end) = (&*self.shared.disk, kept.end_offset);
        let Some(active) = stay.last() else { return Ok(()) };
        self.replacements.replacing(|| {
            self.log_end_offset.store(end, Ordering::Release);
            active.keep(kept);
            self.publish_segments(stay.to_vec());
            self.tail.clear();
            lock(&self.epochs).forget_from(end);
        });
        self.remove_newest_first(go)?;
        active.end_files(disk)?;
        self.settle_names()?;
        let mut producers = Producers::new(self.shared.limits.producers_per_log);
        recovery::load_producers(disk, &self.dir, stay, end, wall_ms(), &mut producers)?;
        lock(&self.unstable).cut(producers.first_undecided(), end);
        writer.producers = producers;
        self.flushed_offset.store(end, Ordering::Release);
        self.flushed_bytes.store(self.appended_bytes(), Ordering::Release);
        self.update_manifest();
        // The restart point counts index entries, so they must be written first.
        let is_noted = active.write_indexes(disk).and_then(|()| self.write_last_snapshot(&writer.producers));
        if let Err(error) = is_noted {
            warn!(
                partition = %self.partition, %error,
                "failed to write a recovery point; crash recovery will take longer"
            );
        }
        Ok(())
    }

    /// Removes all segments and durably sets the log start offset. The next append creates a segment.
    pub(crate) fn drop_all(&self, writer: &mut Writer, start: i64) -> Result<(), StorageError> {
        let _flushing = lock(&self.flushing);
        let (disk, segments) = (&*self.shared.disk, self.segments());
        // Claim nothing as flushed or compacted while the log is partly removed.
        self.flushed_offset.store(0, Ordering::Release);
        self.cleaner.cleaned_offset.store(0, Ordering::Release);
        if self.high_watermark.load(Ordering::Acquire) != ALL_COMMITTED {
            self.high_watermark.store(start, Ordering::Release);
        }
        self.replacements.replacing(|| {
            self.log_start_offset.store(start, Ordering::Release);
            self.log_end_offset.store(start, Ordering::Release);
            self.publish_segments(Vec::new());
            self.tail.clear();
            lock(&self.epochs).forget_from(i64::MIN);
        });
        writer.producers = Producers::new(self.shared.limits.producers_per_log);
        *lock(&self.unstable) = Unstable::new(None);
        let dropped = self.shared.checkpoints.begin(disk, &self.partition, start).and_then(|()| {
            lock(&self.restarts).drop_waiting();
            if writer.has_dir {
                manifest::remove(disk, &self.dir)?;
                recovery::remove_snapshots_beyond(disk, &self.dir, -1)?;
                self.remove_newest_first(&segments)?;
                self.settle_names()?;
            }
            Ok(())
        });
        dropped.inspect_err(|_| self.poison())?;
        self.flushed_offset.store(start, Ordering::Release);
        self.flushed_bytes.store(self.appended_bytes(), Ordering::Release);
        Ok(())
    }

    /// Removes segments newest first, so that the remaining segments form a contiguous log at all times.
    fn remove_newest_first(&self, segments: &[Arc<Segment>]) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        segments.iter().rev().try_for_each(|segment| segment.put_aside(disk))?;
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
        segments.iter().try_for_each(|segment| self.remove_aside(segment))
    }
}
