//! Deletion from the start of a log: by age, by size, or through DeleteRecords.
//!
//! The log start offset moves first, and segments are then removed oldest first, so the remaining segments always form
//! a contiguous log.
//!
//! Deleting is the remedy for a full disk, so it needs no free space. What cannot be written first is written once the
//! segments are gone.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{PartitionLog, WriterState};
use crate::config::LogConfig;
use crate::error::StorageError;
use crate::metadata_files::deletion_marker;
use crate::metadata_files::manifest::{LastSegment, Manifest};
use crate::mutex::lock;
use crate::segment::Segment;
use crate::{Deletion, removal};

/// A deletable closed segment, for callers that enforce a size budget across several logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedSegment {
    /// The base offset of the next segment.
    pub end_offset: i64,
    /// The size of the data file.
    pub size_bytes: u64,
    /// The maximum record timestamp in ms since the Unix epoch, or the last write time if no record has a timestamp.
    pub newest_ms: i64,
}

impl PartitionLog {
    /// Advances the log start offset (DeleteRecords) and removes the segments below it. Returns the new log start
    /// offset.
    pub fn advance_log_start_offset(&self, offset: i64, now_ms: i64) -> Result<i64, StorageError> {
        let mut writer = lock(&self.writer);
        self.check_open()?;
        let start = self.log_start_offset().max(offset.min(self.log_end_offset()));
        self.delete_below(&mut writer, start, Some(now_ms))?;
        Ok(start)
    }

    /// Saves the leader epochs, if a deletion or anything else has left them unsaved.
    pub(crate) fn save_deletion(&self) -> Result<(), StorageError> {
        if !lock(&self.epochs).is_unsaved() {
            return Ok(());
        }
        let (writer, _flush_guard) = (lock(&self.writer), lock(&self.flush_lock));
        if writer.has_dir && self.check_open().is_ok() { self.sync_names_and_epochs() } else { Ok(()) }
    }

    /// Returns the number of closed segments that lie entirely below `start`.
    fn count_segments_below(&self, start: i64) -> usize {
        self.segments().windows(2).take_while(|pair| pair[1].base_offset() <= start).count()
    }

    /// Moves the log start offset to `start`, and removes the segments below it. Given the time, that includes the active one.
    fn delete_below(&self, writer: &mut WriterState, start: i64, now_ms: Option<i64>) -> Result<(), StorageError> {
        let (disk, end) = (&*self.shared.disk, self.log_end_offset());
        self.ensure(start <= end, format_args!("the log would start at {start}, beyond its end at {end}"))?;
        let mut lacks_snapshot = false;
        if let Some(now_ms) = now_ms.filter(|_| start == end && self.active_segment().1 > 0)
            && is_disk_full(self.roll(writer, now_ms).map(drop))?
        {
            if is_disk_full(self.roll_without_space(now_ms))? {
                // Even an empty segment needs an inode, which deleting the closed ones frees.
                self.delete_below(writer, self.active_segment().0.max(self.log_start_offset()), None)?;
                self.roll_without_space(now_ms)?;
            }
            lacks_snapshot = true;
        }
        self.log_start_offset.fetch_max(start, Ordering::AcqRel);
        lock(&self.epochs).truncate_from_start(start);
        let save_epochs = || {
            let _flush_guard = lock(&self.flush_lock);
            if writer.has_dir { self.sync_names_and_epochs() } else { Ok(()) }
        };
        let count = self.count_segments_below(start);
        match save_epochs() {
            Ok(()) if !lacks_snapshot => return self.delete_oldest_segments(count, false),
            Err(error) if count == 0 || !error.is_disk_full() => return Err(error),
            _ => {}
        }
        let first = self.segments()[count].base_offset();
        // Without room even for its name, a crash costs this replica a repair.
        is_disk_full(deletion_marker::create(disk, &self.dir, first))?;
        self.delete_oldest_segments(count, true)?;
        save_epochs()?;
        self.update_manifest();
        deletion_marker::remove(disk, &self.dir, first)?;
        if lacks_snapshot { writer.producers.save(disk, &self.dir, end, None) } else { Ok(()) }
    }

    /// Drops the state of idle producers, removes the segments that exceed the retention limits and returns their
    /// number. The log start offset is advanced before any segment is removed.
    pub fn apply_retention(&self, now_ms: i64) -> Result<usize, StorageError> {
        let config = self.config();
        self.expire_producers(now_ms, config.producer_id_expiration_ms);
        self.apply_retention_below(&config, i64::MAX, now_ms)
    }

    /// Applies the retention limits of `config`, but keeps the segments with records at or after `end_offset`.
    pub fn apply_retention_below(
        &self,
        config: &LogConfig,
        end_offset: i64,
        now_ms: i64,
    ) -> Result<usize, StorageError> {
        let mut writer = lock(&self.writer);
        self.check_open()?;
        let segments = self.segments();
        let (end, kept_from) = (self.log_end_offset(), end_offset.max(self.log_start_offset()));
        let mut delete_count = self.count_deletable(&segments, config, now_ms);
        if delete_count == segments.len() && self.active_segment().1 > 0 {
            if kept_from >= end {
                return self.delete_below(&mut writer, end, Some(now_ms)).map(|()| delete_count);
            }
            // The segment stays for now, so it must be closed completely or not at all.
            is_disk_full(self.roll(&mut writer, now_ms).map(drop))?;
        }
        delete_count = delete_count.min(self.count_segments_below(kept_from));
        if delete_count > 0 {
            self.delete_below(&mut writer, self.segments()[delete_count].base_offset(), None)?;
        }
        Ok(delete_count)
    }

    /// Returns the offset below which the retention limits of `config` would remove segments now.
    pub fn expired_end_offset(&self, config: &LogConfig, now_ms: i64) -> i64 {
        let _writer = lock(&self.writer);
        let segments = self.segments();
        let first_kept = segments.get(self.count_deletable(&segments, config, now_ms));
        first_kept.map_or(self.log_end_offset(), |segment| segment.base_offset())
    }

    fn count_deletable(&self, segments: &[Arc<Segment>], config: &LogConfig, now_ms: i64) -> usize {
        let mut count = self.count_segments_below(self.log_start_offset());
        if config.delete {
            count = count.max(count_expired(segments, config, now_ms)).max(count_over_size(segments, config));
        }
        count.min(self.count_committed_segments(segments))
    }

    /// Returns the closed, fully committed segments, oldest first. Empty if `cleanup.policy` lacks `delete` or the log
    /// rejects writes.
    pub fn deletable_segments(&self) -> Vec<ClosedSegment> {
        if !self.config().delete || self.check_open().is_err() { Vec::new() } else { self.closed_segments() }
    }

    /// Returns the closed, fully committed segments, oldest first.
    pub fn closed_segments(&self) -> Vec<ClosedSegment> {
        let closed = |pair: &[Arc<Segment>]| ClosedSegment {
            end_offset: pair[1].base_offset(),
            size_bytes: pair[0].size(),
            newest_ms: pair[0].newest_ms(),
        };
        let segments = self.segments();
        segments.windows(2).take(self.count_committed_segments(&segments)).map(closed).collect()
    }

    /// Removes the closed segments that end at or before `end_offset`, as retention does. Returns their total size.
    ///
    /// # Errors
    /// [`StorageError::Closed`] if the log was closed or deleted, or an I/O error.
    pub fn delete_segments_below(&self, end_offset: i64) -> Result<u64, StorageError> {
        let mut writer = lock(&self.writer);
        self.check_open()?;
        let delete_count = self.count_segments_below(end_offset).min(self.count_committed_segments(&self.segments()));
        if delete_count == 0 {
            return Ok(0);
        }
        let segments = self.segments();
        self.delete_below(&mut writer, segments[delete_count].base_offset(), None)?;
        Ok(segments[..delete_count].iter().map(|segment| segment.size()).sum())
    }

    /// Returns the number of segments entirely below the high watermark. Other replicas may still need the later
    /// segments.
    fn count_committed_segments(&self, segments: &[Arc<Segment>]) -> usize {
        match self.high_watermark() {
            Some(high_watermark) if high_watermark < self.log_end_offset() => self.count_segments_below(high_watermark),
            _ => segments.len(),
        }
    }

    /// Removes the first `count` segments. This makes the new log start offset durable without a checkpoint, because a
    /// log never starts below its first segment's base offset.
    fn delete_oldest_segments(&self, count: usize, skips_delay: bool) -> Result<(), StorageError> {
        if count == 0 {
            return Ok(());
        }
        let (disk, segments) = (&*self.shared.disk, self.segments());
        let (below, start) = (segments[count].base_offset(), self.log_start_offset());
        removal::permit(&self.partition, Deletion::Repeated { below, deleted_below: start })?;
        Manifest::of(&segments[count..], LastSegment::Active).save_or_remove(disk, &self.dir)?;
        self.publish_segments(segments[count..].to_vec());
        for segment in &segments[..count] {
            segment.rename_for_deletion(disk)?;
        }
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
        segments[..count].iter().try_for_each(|segment| match skips_delay {
            true => segment.remove_deleted_files(disk),
            false => self.delete_renamed_segment(segment),
        })
    }
}

/// Returns whether a write failed for lack of space, and passes on any other error.
pub(super) fn is_disk_full(written: Result<(), StorageError>) -> Result<bool, StorageError> {
    match written {
        Err(error) if error.is_disk_full() => Ok(true),
        other => other.map(|()| false),
    }
}

/// Returns the number of leading segments whose newest record is older than `retention.ms`.
fn count_expired(segments: &[Arc<Segment>], config: &LogConfig, now_ms: i64) -> usize {
    let Some(retention_ms) = config.retention_ms else { return 0 };
    let is_old = |segment: &&Arc<Segment>| {
        u64::try_from(now_ms.saturating_sub(segment.newest_ms())).is_ok_and(|age| age > retention_ms)
    };
    segments.iter().take_while(is_old).count()
}

/// Returns how many leading segments can be deleted while the log keeps at least `retention.bytes`.
fn count_over_size(segments: &[Arc<Segment>], config: &LogConfig) -> usize {
    let Some(limit) = config.retention_bytes else { return 0 };
    let mut excess_bytes = segments.iter().map(|segment| segment.size()).sum::<u64>().saturating_sub(limit);
    let fits = |segment: &&Arc<Segment>| {
        let size = segment.size();
        let is_deletable = size <= excess_bytes && excess_bytes > 0;
        excess_bytes = excess_bytes.saturating_sub(size);
        is_deletable
    };
    segments.iter().take_while(fits).count()
}
