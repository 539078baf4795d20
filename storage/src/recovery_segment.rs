//! Opens and recovers a single segment.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use protocol::records::Batch;
use tracing::{info, warn};

use crate::config::{LogConfig, SharedLimits};
use crate::disk::{Disk, DiskFile};
use crate::epochs::LeaderEpochs;
use crate::error::StorageError;
use crate::files::FileWriter;
use crate::manifest::Manifest;
use crate::producers::Producers;
use crate::recovery::load_producers;
use crate::restart::Resumed;
use crate::scan::{ScanEnd, scan};
use crate::segment::{Extent, Segment};

/// The context for opening a segment.
pub(crate) struct Opening<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) dir: &'a Path,
    pub(crate) config: &'a LogConfig,
    pub(crate) limits: &'a SharedLimits,
    pub(crate) manifest: &'a Manifest,
    pub(crate) now_ms: i64,
    /// The base offset of the next segment; `None` for the active segment.
    pub(crate) next: Option<i64>,
    pub(crate) recovery_point: i64,
    /// Whether the leader epochs come from an intact file. Otherwise they are rebuilt from all segments.
    pub(crate) epochs_known: bool,
}

/// The last segment after a full or partial check.
pub(crate) struct CheckedActive {
    pub(crate) segment: Segment,
    /// The offset after the last record.
    pub(crate) end: i64,
    pub(crate) producers: Producers,
    pub(crate) read_bytes: u64,
}

/// The result of scanning a segment.
struct Walked {
    /// The offset after the last batch.
    end: i64,
    ended: ScanEnd,
    /// Whether the scan found abort markers that it did not add to the transaction index.
    has_aborts: bool,
}

/// Writes verified batches over themselves, so that the next flush includes them even if a failed fsync left their pages
/// marked clean: see [`crate::files::rewrite_and_sync`].
#[derive(Default)]
struct Rewriter {
    out: Option<BufWriter<FileWriter>>,
    error: Option<io::Error>,
}

impl Rewriter {
    /// Each batch must directly follow the previous one.
    fn push(&mut self, file: &Arc<dyn DiskFile>, batch: &Batch<'_>, position: u64) {
        let out = self.out.get_or_insert_with(|| FileWriter::buffered(Arc::clone(file), position));
        if self.error.is_none() {
            // Small pieces go through the buffer: a large batch is a mapping of the very pages that are written.
            self.error = batch.as_bytes().chunks(4096).try_for_each(|piece| out.write_all(piece)).err();
        }
    }

    fn finish(self) -> io::Result<()> {
        match self.error {
            Some(error) => Err(error),
            None => self.out.map_or(Ok(()), |mut out| out.flush()),
        }
    }
}

impl Opening<'_> {
    /// Opens a segment whose data is known to be intact. Returns `None` if its indexes are not. Also returns the end
    /// offset for the active segment, or just the base offset for a closed segment.
    pub(crate) fn open_trusted(&self, base: i64) -> Result<Option<(Arc<Segment>, i64)>, StorageError> {
        let (length, modified_ms) = self.examine(base)?;
        let segment = Segment::at(self.dir, base, length, self.now_ms);
        segment.touch(modified_ms);
        if segment.load_indexes(self.disk, self.next)? && self.manifest.matches_indexes(self.disk, &segment)? {
            if self.next.is_some() {
                return Ok(Some((Arc::new(segment), base)));
            }
            if let Some(end) = self.check_tail(&segment, length)? {
                return Ok(Some((Arc::new(segment), end)));
            }
        }
        warn!(segment = %segment.path().display(), "rebuilding a missing or invalid index");
        Ok(None)
    }

    /// Returns a segment's length in bytes and its modification time.
    pub(crate) fn examine(&self, base: i64) -> Result<(u64, i64), StorageError> {
        let segment = Segment::at(self.dir, base, 0, self.now_ms);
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
        let ended = scan(&*file, segment.path(), from..length, true, |batch, position| {
            end = batch.next_offset();
            segment.note_last_position(position);
            Ok(())
        })?;
        // A log that ends below its recovery point has lost data and needs a full check.
        let whole = ended.invalid.is_none() && end >= self.recovery_point;
        Ok(whole.then_some(end))
    }

    /// Scans a closed segment and rebuilds its indexes. `older` are the preceding segments.
    pub(crate) fn rebuild(
        &self,
        base: i64,
        epochs: &mut LeaderEpochs,
        older: &[Arc<Segment>],
    ) -> Result<Arc<Segment>, StorageError> {
        let (length, modified_ms) = self.examine(base)?;
        let segment = Segment::at(self.dir, base, 0, self.now_ms);
        segment.touch(modified_ms);
        segment.begin_indexes_aside(self.disk)?;
        let walked = self.walk(&segment, base, length, epochs, None)?;
        let (end, ended) = (walked.end, walked.ended);
        let corrupt =
            |reason| StorageError::Corrupt { path: segment.path().to_owned(), position: ended.position, reason };
        if let Some(reason) = &ended.invalid {
            return Err(corrupt(reason.clone()));
        }
        if let Some(next) = self.next.filter(|next| *next < end) {
            return Err(corrupt(format!("it ends at offset {end}, but the next segment starts at {next}")));
        }
        if walked.has_aborts {
            self.rebuild_aborted(&segment, older)?;
        }
        // After a crash, a partly rebuilt file would pass for a complete one.
        if self.epochs_known {
            epochs.save(self.disk, self.dir)?;
        }
        segment.move_indexes_in_place(self.disk)?;
        self.disk.sync_dir(self.dir).map_err(StorageError::io("flush", self.dir))?;
        Ok(Arc::new(segment))
    }

    /// Rebuilds a segment's transaction index. The aborted transactions may have started in earlier segments.
    fn rebuild_aborted(&self, segment: &Segment, older: &[Arc<Segment>]) -> Result<(), StorageError> {
        let mut producers = Producers::new(self.limits.producers_per_log);
        load_producers(self.disk, self.dir, older, segment.base_offset(), self.now_ms, &mut producers)?;
        let file = segment.file(self.disk)?;
        let ended = scan(&*file, segment.path(), 0..segment.size(), false, |batch, _| {
            self.note(segment, &mut producers, batch);
            Ok(())
        })?;
        match ended.invalid {
            None => Ok(()),
            Some(reason) => {
                let path = segment.path().to_owned();
                Err(StorageError::Corrupt { path, position: ended.position, reason })
            }
        }
    }

    fn note(&self, segment: &Segment, producers: &mut Producers, batch: &Batch<'_>) {
        // Treat the producer as seen now, regardless of record timestamps, because a retry may be in flight.
        if let Some(completed) = producers.note(batch, self.now_ms)
            && !completed.committed
        {
            segment.note_aborted(self.disk, &completed.txn);
        }
    }

    /// Scans the active segment from a restart point, or from its start, and truncates a torn write. `producers` is
    /// the state at the segment's start, and is used only without a restart point.
    pub(crate) fn check_active(
        &self,
        base: i64,
        epochs: &mut LeaderEpochs,
        resumed: Option<Resumed>,
        producers: Producers,
    ) -> Result<CheckedActive, StorageError> {
        let (length, modified_ms) = self.examine(base)?;
        let (segment, mut producers, begin) = match resumed {
            Some(Resumed { segment, producers, point }) => (segment, producers, point.offset),
            None => {
                let segment = Segment::at(self.dir, base, 0, self.now_ms);
                segment.begin_indexes_again();
                (segment, producers, base)
            }
        };
        segment.touch(modified_ms);
        let read_bytes = length - segment.size();
        let Walked { end, ended, .. } = self.walk(&segment, begin, length, epochs, Some(&mut producers))?;
        if let Some(reason) = ended.invalid {
            // Bytes that a clean shutdown listed in the manifest were flushed, regardless of the checkpoint.
            self.manifest.check_size(self.dir, base, ended.position).map_err(|_| StorageError::Corrupt {
                path: segment.path().to_owned(),
                position: ended.position,
                reason: reason.clone(),
            })?;
            self.may_cut(&segment, ended.position, end, reason, length)?;
        } else if end < self.recovery_point {
            self.may_cut(&segment, length, end, "flushed records are missing".to_owned(), length)?;
        }
        epochs.save(self.disk, self.dir)?;
        segment.settle_indexes(self.disk)?;
        segment.rewrite_indexes(self.disk)?;
        if segment.size() < length {
            segment.cut(self.disk)?;
        } else if end > self.recovery_point {
            // Data that survived a process crash may still be only in the page cache.
            segment.sync(self.disk)?;
        }
        // Preallocated space may remain beyond the end.
        segment.distrust_end();
        Ok(CheckedActive { segment, end, producers, read_bytes })
    }

    /// Scans and indexes the batches between a segment's published end and `length`, stopping at the first invalid
    /// batch.
    fn walk(
        &self,
        segment: &Segment,
        begin: i64,
        length: u64,
        epochs: &mut LeaderEpochs,
        mut producers: Option<&mut Producers>,
    ) -> Result<Walked, StorageError> {
        let file = segment.file(self.disk)?;
        let (mut end, mut has_aborts) = (begin, false);
        let mut rewriter = Rewriter::default();
        let ended = scan(&*file, segment.path(), segment.size()..length, true, |batch, position| {
            if batch.base_offset() < end || batch.last_offset() < batch.base_offset() {
                return Err(format!("offset {} is out of order after {end}", batch.base_offset()));
            }
            // The checksum does not cover the offset.
            if !segment.can_hold(batch.last_offset()) {
                return Err(format!("offset {} is out of range for the segment", batch.last_offset()));
            }
            end = batch.next_offset();
            // A closed segment was flushed successfully before the next one was created.
            if self.next.is_none() && end > self.recovery_point {
                rewriter.push(&file, batch, position);
            }
            match self.next {
                Some(_) => epochs.learn(batch.partition_leader_epoch(), batch.base_offset()),
                None => epochs.assign(batch.partition_leader_epoch(), batch.base_offset()),
            };
            segment.note(self.disk, Extent::of(batch), self.config.index_interval_bytes);
            match &mut producers {
                Some(producers) => self.note(segment, producers, batch),
                None => has_aborts |= batch.end_txn_marker().is_some_and(|marker| !marker.committed),
            }
            Ok(())
        })?;
        rewriter.finish().map_err(StorageError::io("write", segment.path()))?;
        Ok(Walked { end, ended, has_aborts })
    }

    /// Allows a truncation only beyond the recovery point; anything earlier is corruption.
    fn may_cut(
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
        let bytes = length - position;
        info!(
            segment = %segment.path().display(), position, bytes, reason,
            "log truncated: removed an incomplete write after a crash; no records acknowledged with acks=all were \
             affected"
        );
        Ok(())
    }
}
