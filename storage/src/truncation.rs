//! What leaves a log at its end: a follower drops what its leader does not have.
//!
//! The power may fail at any moment of it, and the next start finds the old log, the new one, or one that ends between.
//! So nothing may say of the log that more of it is there: recovery points, restart points and the snapshots they stand
//! in go first, durably. Then segments go, the newest first, and then the rest of the one that stays. Nothing is appended
//! before all of that is durable, or old batches could come back behind new ones.
//!
//! Compaction ends before, and finds another log when it begins again. Retention, flushes and appends wait.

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
    /// Drops every batch that reaches `offset`. If there is any, the log ends behind the last one that is left, and is
    /// flushed; it is empty when none is left behind its start. Blocks on the disk.
    ///
    /// # Errors
    /// [`StorageError::Leads`] when the log is led here; the disk's, after which it may take no writes until a restart.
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

    /// Drops everything, and begins at `offset`. Blocks on the disk.
    ///
    /// # Errors
    /// As [`PartitionLog::truncate_to`].
    pub fn begin_at(&self, offset: i64) -> Result<(), StorageError> {
        let _compacting = self.cleaner.halt();
        let mut writer = lock(&self.writer);
        self.check_open()?;
        writer.office.check_follows()?;
        debug!(partition = %self.partition, offset, "resetting the log to a new start offset");
        self.begin_with(&mut writer, offset)
    }

    /// The log is empty, and its first segment says durably where it begins.
    fn begin_with(&self, writer: &mut Writer, offset: i64) -> Result<(), StorageError> {
        self.drop_all(writer, offset)?;
        self.roll_at(writer, offset, wall_ms())?;
        let _flushing = lock(&self.flushing);
        self.settle_names()
    }

    /// Nothing on the disk says any more that the log goes beyond `end`.
    fn withdraw_claims(&self, end: i64) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        // Whoever writes checkpoints asks this.
        self.flushed_offset.fetch_min(end, Ordering::AcqRel);
        self.cleaner.cleaned_offset.fetch_min(end, Ordering::AcqRel);
        if self.high_watermark.load(Ordering::Acquire) != ALL_COMMITTED {
            self.high_watermark.fetch_min(end, Ordering::AcqRel);
        }
        self.shared.checkpoints.cut(disk, &self.partition, end)?;
        manifest::remove(disk, &self.dir)?;
        lock(&self.restarts).drop_waiting();
        // Durable with the next change of the directory, and no batch goes before.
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
        // It counts the entries of the indexes, which are to be in the files.
        let is_noted = active.write_indexes(disk).and_then(|()| self.write_last_snapshot(&writer.producers));
        if let Err(error) = is_noted {
            warn!(
                partition = %self.partition, %error,
                "failed to write a recovery point; crash recovery will take longer"
            );
        }
        Ok(())
    }

    /// Drops everything; the log has no segment then, and the next append makes one. Where it begins is durable.
    pub(crate) fn drop_all(&self, writer: &mut Writer, start: i64) -> Result<(), StorageError> {
        let _flushing = lock(&self.flushing);
        let (disk, segments) = (&*self.shared.disk, self.segments());
        // Of what is half gone nothing is promised.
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

    /// At any moment those that are left are a log.
    fn remove_newest_first(&self, segments: &[Arc<Segment>]) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        segments.iter().rev().try_for_each(|segment| segment.put_aside(disk))?;
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
        segments.iter().try_for_each(|segment| self.remove_aside(segment))
    }
}
