//! Opens and recovers a single segment.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use protocol::records::Batch;
use tracing::warn;

use super::committed_epoch::CommittedEpochCheck;
use super::epoch_outliers::EpochOutliers;
use super::epoch_rebuild::EpochRebuild;
use super::torn_tail::InvalidTail;
use crate::config::{LogConfig, SharedLimits};
use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::FileWriter;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::metadata_files::manifest::Manifest;
use crate::producers::{ProducerStates, load_producers, snapshot_path};
use crate::segment::scan::{ScanEnd, scan};
use crate::segment::{BatchSummary, RestartPoint, Segment};

/// The context for opening a segment.
pub(crate) struct SegmentLoader<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) dir: &'a Path,
    pub(crate) config: &'a LogConfig,
    pub(crate) limits: &'a SharedLimits,
    pub(crate) manifest: &'a Manifest,
    pub(crate) now_ms: i64,
    /// The base offset of the next segment; `None` for the active segment.
    pub(crate) next_base: Option<i64>,
    /// Whether the segment's batches must reach `next_base`.
    pub(crate) forbids_gap: bool,
    pub(crate) recovery_point: i64,
    /// Set unless the leader epochs come from an intact file. They are then rebuilt from all segments.
    pub(crate) epoch_rebuild: Option<&'a EpochRebuild>,
    /// The offset below which that file outranks a batch's own epoch, which no checksum covers.
    pub(crate) confirmed_epochs_end: i64,
    /// Not set for an only replica, which would gain nothing and stop serving the outlier's records.
    pub(crate) epoch_outliers: Option<&'a EpochOutliers>,
    pub(crate) committed_epoch_check: Option<&'a CommittedEpochCheck<'a>>,
    pub(crate) is_replicated: bool,
    pub(crate) has_rebooted: bool,
    pub(crate) before_truncation: &'a dyn Fn(),
}

/// An active segment restored to a restart point, a saved position from which recovery can resume. Only the data after
/// that point needs a scan.
pub(crate) struct ResumedSegment {
    pub(crate) segment: Segment,
    /// The producer state at the restart point.
    pub(crate) producers: ProducerStates,
    pub(crate) point: RestartPoint,
}

/// The active segment after recovery has scanned it, from its start or from a restart point.
pub(crate) struct RecoveredActiveSegment {
    pub(crate) segment: Segment,
    /// The offset after the last record.
    pub(crate) end: i64,
    pub(crate) producers: ProducerStates,
    pub(crate) read_bytes: u64,
}

/// The result of scanning a segment.
struct SegmentScan {
    /// The offset after the last batch.
    end: i64,
    scan_end: ScanEnd,
    /// Whether the scan found abort markers without indexing them. If so, the transaction index must be rebuilt.
    has_aborts: bool,
    has_empty_batches: bool,
}

/// Writes verified batches over themselves, so that the next flush includes them even if a failed fsync left their pages
/// marked clean: see [`crate::file_io::rewrite_and_sync`].
#[derive(Default)]
struct PageRewriter {
    out: Option<BufWriter<FileWriter>>,
    error: Option<io::Error>,
}

impl PageRewriter {
    /// Writes `batch` back to `position` in the file. Each batch must directly follow the previous one.
    fn push(&mut self, file: &Arc<dyn DiskFile>, batch: &Batch<'_>, position: u64) {
        let out = self.out.get_or_insert_with(|| FileWriter::buffered(Arc::clone(file), position));
        if self.error.is_none() {
            // Copy in small chunks through the write buffer, because a large batch is memory-mapped from the very pages
            // being written.
            self.error = batch.as_bytes().chunks(4096).try_for_each(|chunk| out.write_all(chunk)).err();
        }
    }

    fn finish(self) -> io::Result<()> {
        match self.error {
            Some(error) => Err(error),
            None => self.out.map_or(Ok(()), |mut out| out.flush()),
        }
    }
}

impl SegmentLoader<'_> {
    /// Opens a segment whose data is known to be intact. Returns `None` if its indexes are missing or damaged. The
    /// returned offset is the end offset of the active segment, or the base offset of a closed segment.
    pub(crate) fn open_trusted(&self, base: i64) -> Result<Option<(Arc<Segment>, i64)>, StorageError> {
        let (length, modified_ms) = self.stat(base)?;
        let segment = Segment::new(self.dir, base, length, self.now_ms);
        segment.touch(modified_ms);
        if segment.load_indexes(self.disk, self.next_base)? && self.manifest.matches_indexes(&segment) {
            let end = match self.next_base {
                Some(_) => (!self.may_be_replaced(&segment)).then_some(base),
                None => self.check_tail(&segment, length)?,
            };
            if let Some(end) = end {
                return Ok(Some((Arc::new(segment), end)));
            }
        }
        warn!(segment = %segment.path().display(), "rebuilding a missing or invalid index");
        Ok(None)
    }

    /// Returns a segment's length in bytes and its modification time.
    pub(crate) fn stat(&self, base: i64) -> Result<(u64, i64), StorageError> {
        let segment = Segment::new(self.dir, base, 0, self.now_ms);
        let file = segment.file(self.disk)?;
        let length = file.len().map_err(StorageError::io("read", segment.path()))?;
        self.manifest.check_size(self.dir, base, length)?;
        Ok((length, file.modified_ms().map_err(StorageError::io("read", segment.path()))?))
    }

    /// Scans the batches after the last index entry of a cleanly closed log. Returns the end offset, or `None` if the
    /// segment does not end with a valid batch.
    fn check_tail(&self, segment: &Segment, length: u64) -> Result<Option<i64>, StorageError> {
        let file = segment.file(self.disk)?;
        let from = segment.position_before(self.disk, i64::from(i32::MAX) + segment.base_offset())?;
        let mut end = segment.base_offset();
        let scan_end = scan(&*file, segment.path(), from..length, true, |batch, position| {
            if !segment.can_hold(batch.last_offset()) {
                return Err(format!("offset {} is out of range for the segment", batch.last_offset()));
            }
            end = batch.next_offset();
            segment.set_last_position(position);
            Ok(())
        })?;
        // A log that ends below its recovery point has lost data and needs a full check.
        let is_intact = scan_end.invalid.is_none() && end >= self.recovery_point;
        Ok(is_intact.then_some(end))
    }

    /// Scans a closed segment and rebuilds its indexes. `older` are the preceding segments.
    pub(crate) fn rebuild(
        &self,
        base: i64,
        epochs: &mut LeaderEpochs,
        older: &[Arc<Segment>],
    ) -> Result<Arc<Segment>, StorageError> {
        let (length, modified_ms) = self.stat(base)?;
        let segment = Segment::new(self.dir, base, 0, self.now_ms);
        segment.touch(modified_ms);
        segment.start_index_rebuild_in_temp_files(self.disk)?;
        let scanned = self.scan_and_index(&segment, base, length, epochs, None)?;
        let (end, scan_end) = (scanned.end, scanned.scan_end);
        let corrupt =
            |reason| StorageError::Corrupt { path: segment.path().to_owned(), position: scan_end.position, reason };
        if let Some(reason) = &scan_end.invalid {
            return Err(corrupt(reason.clone()));
        }
        if let Some(next_base) = self.next_base.filter(|next| *next < end) {
            return Err(corrupt(format!("it ends at offset {end}, but the next segment starts at {next_base}")));
        }
        if self.forbids_gap && self.next_base > Some(end) {
            return Err(corrupt(format!("offset {end} is missing, and no intact segment-manifest accounts for that")));
        }
        if scanned.has_aborts {
            self.rebuild_txn_index(&segment, older)?;
        }
        if self.epoch_rebuild.is_none() {
            self.save_epochs(epochs, end)?;
        }
        segment.finish_index_rebuild(self.disk)?;
        self.disk.sync_dir(self.dir).map_err(StorageError::io("flush", self.dir))?;
        if self.is_replicated {
            // Aborted transactions depend on earlier segments, and Kafka indexes the timestamp of an empty batch.
            let is_exact = !scanned.has_aborts && !scanned.has_empty_batches;
            self.check_rebuilt(&segment, epochs, end, is_exact)?;
        }
        Ok(Arc::new(segment))
    }

    /// Saves the epochs after a scan up to offset `end`.
    fn save_epochs(&self, epochs: &mut LeaderEpochs, end: i64) -> Result<(), StorageError> {
        if let Some(check) = self.committed_epoch_check {
            check.before_save(epochs, end)?;
        }
        // Rebuilt epochs are saved last. After a crash, a partial file would look complete, and the old one may show damage.
        if self.epoch_rebuild.is_none() { epochs.save(self.disk, self.dir) } else { Ok(()) }
    }

    /// Rebuilds a segment's transaction index. The aborted transactions may have started in earlier segments.
    fn rebuild_txn_index(&self, segment: &Segment, older: &[Arc<Segment>]) -> Result<(), StorageError> {
        let mut producers = ProducerStates::new(self.limits.producers_per_log);
        load_producers(self.disk, self.dir, older, segment.base_offset(), self.now_ms, &mut producers)?;
        let file = segment.file(self.disk)?;
        let scan_end = scan(&*file, segment.path(), 0..segment.size(), false, |batch, _| {
            self.apply_to_producers(segment, &mut producers, batch);
            Ok(())
        })?;
        match scan_end.invalid {
            None => Ok(()),
            Some(reason) => {
                let path = segment.path().to_owned();
                Err(StorageError::Corrupt { path, position: scan_end.position, reason })
            }
        }
    }

    fn apply_to_producers(&self, segment: &Segment, producers: &mut ProducerStates, batch: &Batch<'_>) {
        // Use the current time, not the record timestamps, as the producer's last activity, so that its state does not
        // expire while a retry may be in flight.
        if let Some(completed) = producers.apply(batch, self.now_ms)
            && !completed.committed
        {
            segment.add_aborted(self.disk, &completed.txn);
        }
    }

    /// Scans the active segment from a restart point, or from its start, and truncates a torn write. `producers` is
    /// the state at the segment's start, and is used only without a restart point.
    pub(crate) fn recover_active(
        &self,
        base: i64,
        epochs: &mut LeaderEpochs,
        resumed: Option<ResumedSegment>,
        producers: ProducerStates,
    ) -> Result<RecoveredActiveSegment, StorageError> {
        let (length, modified_ms) = self.stat(base)?;
        let (segment, mut producers, start) = match resumed {
            Some(ResumedSegment { segment, producers, point }) => (segment, producers, point.offset),
            None => {
                let segment = Segment::new(self.dir, base, 0, self.now_ms);
                segment.start_index_rebuild_in_place();
                (segment, producers, base)
            }
        };
        segment.touch(modified_ms);
        let read_bytes = length - segment.size();
        let SegmentScan { end, scan_end, .. } =
            self.scan_and_index(&segment, start, length, epochs, Some(&mut producers))?;
        if let Some(reason) = scan_end.invalid {
            // An invalid batch within the size listed in the segment manifest is corruption, not a torn write: those
            // bytes were flushed, whatever the recovery point says.
            self.manifest.check_size(self.dir, base, scan_end.position).map_err(|_| StorageError::Corrupt {
                path: segment.path().to_owned(),
                position: scan_end.position,
                reason: reason.clone(),
            })?;
            self.prepare_truncation(&segment, scan_end.position, end, reason, length)?;
        } else if end < self.recovery_point {
            self.prepare_truncation(&segment, length, end, "flushed records are missing".to_owned(), length)?;
        }
        self.save_epochs(epochs, end)?;
        segment.truncate_stale_index_entries(self.disk)?;
        segment.rewrite_indexes(self.disk)?;
        if segment.size() < length {
            segment.truncate_to_size(self.disk)?;
        } else if end > self.recovery_point {
            // Data that survived a process crash may still be only in the page cache.
            segment.sync(self.disk)?;
        }
        // Space that was preallocated before the crash may remain beyond the segment's end. Marking the segment as torn
        // makes the next append truncate the file first, which releases that space.
        segment.mark_torn();
        Ok(RecoveredActiveSegment { segment, end, producers, read_bytes })
    }

    /// Scans and indexes the batches between the end of the segment's already loaded data and file position `length`,
    /// stopping at the first invalid batch.
    fn scan_and_index(
        &self,
        segment: &Segment,
        start: i64,
        length: u64,
        epochs: &mut LeaderEpochs,
        mut producers: Option<&mut ProducerStates>,
    ) -> Result<SegmentScan, StorageError> {
        let file = segment.file(self.disk)?;
        let (mut end, mut has_aborts, mut has_empty_batches) = (start, false, false);
        let mut rewriter = PageRewriter::default();
        let scan_end = scan(&*file, segment.path(), segment.size()..length, true, |batch, position| {
            if batch.base_offset() < end || batch.last_offset() < batch.base_offset() {
                return Err(format!("offset {} is out of order after {end}", batch.base_offset()));
            }
            // The CRC does not cover the batch's base offset, so check that its offsets fit the segment.
            if !segment.can_hold(batch.last_offset()) {
                return Err(format!("offset {} is out of range for the segment", batch.last_offset()));
            }
            let previous_end = std::mem::replace(&mut end, batch.next_offset());
            // Rewrite the batch in case a failed fsync left its pages marked clean. Only the active segment needs this:
            // a closed segment was flushed successfully before the next segment was created.
            if self.next_base.is_none() && end > self.recovery_point {
                rewriter.push(&file, batch, position);
            }
            let confirmed_epoch = self.epoch_rebuild.and_then(|rebuild| rebuild.confirmed_epoch(batch));
            let epoch = confirmed_epoch.unwrap_or(batch.partition_leader_epoch());
            if let Some(outliers) = self.epoch_outliers {
                outliers.discard_before(epoch, batch.base_offset(), epochs);
            }
            if let Some(rebuild) = self.epoch_rebuild {
                rebuild.assign_in_gap(epochs, batch, epoch);
            }
            if let Some(check) = self.committed_epoch_check {
                check.add_batch(batch.base_offset());
            }
            match self.next_base {
                _ if end <= self.confirmed_epochs_end => false,
                Some(_) => epochs.assign_if_newer(epoch, batch.base_offset()),
                None => epochs.assign_after_gap(previous_end, epoch, batch.base_offset()),
            };
            has_empty_batches |= batch.record_count() == 0;
            segment.publish(self.disk, BatchSummary::from_batch(batch), self.config.index_interval_bytes);
            match &mut producers {
                Some(producers) => self.apply_to_producers(segment, producers, batch),
                None => has_aborts |= batch.end_txn_marker().is_some_and(|marker| !marker.committed),
            }
            Ok(())
        })?;
        rewriter.finish().map_err(StorageError::io("write", segment.path()))?;
        Ok(SegmentScan { end, scan_end, has_aborts, has_empty_batches })
    }

    /// Checks that the bytes from `position` on can be a torn write, and keeps a copy of them.
    fn prepare_truncation(
        &self,
        segment: &Segment,
        position: u64,
        end: i64,
        reason: String,
        length: u64,
    ) -> Result<(), StorageError> {
        if end < self.recovery_point {
            return Err(StorageError::Corrupt { path: segment.path().to_owned(), position, reason });
        }
        let tail = InvalidTail::open(self.disk, self.dir, segment.base_offset(), position, end)?;
        if tail.is_damage(self.has_rebooted)? {
            let reason = format!("{reason}, in a batch that was written completely");
            return Err(StorageError::Corrupt { path: segment.path().to_owned(), position, reason });
        }
        (self.before_truncation)();
        let (bytes, copy) = (length - position, tail.keep_copy(self.now_ms));
        warn!(
            segment = %segment.path().display(), offset = end, position, bytes, reason, copy,
            "log truncated: removed an incomplete write after a crash"
        );
        Ok(())
    }
}

/// Restores a segment of `length` bytes to the newest restart point (a saved position from which recovery can resume)
/// that matches its files. Restart points are stored in the producer snapshots, whose offsets are `snapshots`. Also
/// returns the highest offset that any restart point, usable or not, proves to have been flushed.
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
        let Some(point) = producers.load_with_restart_point(disk, &snapshot_path(dir, offset))? else { continue };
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
