//! Copies a log to another log directory while it is being written.
//!
//! Each pass copies the bytes that the segments have gained. A segment that was truncated or replaced by compaction is
//! copied again, and one that was deleted is removed from the copy. The log is then frozen, which holds off all
//! changes, and the rest is copied. The result is identical to a log that was closed cleanly.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, Weak};

use super::recovery::LEFTOVER_SUFFIXES;
use super::{PartitionLog, WriterState};
use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::{read_exact, remove_records};
use crate::mutex::lock;
use crate::segment::{INDEX_SUFFIXES, Segment, file_name, parse_file_offset};
use crate::{Deletion, removal};

const BUFFER_BYTES: u64 = 256 << 10;

/// The incomplete copy of a log. Dropping it removes the files.
#[derive(Debug)]
pub struct FutureLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// The progress of each segment, by base offset.
    copies: BTreeMap<i64, SegmentCopy>,
}

#[derive(Debug)]
struct SegmentCopy {
    /// Identifies the segment, because compaction replaces it with another one that has the same base offset.
    source: Weak<Segment>,
    truncations: u64,
    /// The bytes of the data file that are copied and flushed.
    copied_bytes: u64,
    /// Whether the indexes were copied after the segment had stopped growing.
    has_indexes: bool,
}

impl SegmentCopy {
    fn is_prefix_of(&self, view: &SegmentView) -> bool {
        std::ptr::eq(self.source.as_ptr(), Arc::as_ptr(&view.segment)) && self.truncations == view.truncations
    }
}

/// A segment as it was at one moment.
struct SegmentView {
    segment: Arc<Segment>,
    truncations: u64,
    size_bytes: u64,
    is_active: bool,
}

impl FutureLog {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> FutureLog {
        FutureLog { disk, dir, copies: BTreeMap::new() }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.dir
    }

    /// The bytes of records that have been copied.
    pub fn size_bytes(&self) -> u64 {
        self.copies.values().map(|copy| copy.copied_bytes).sum()
    }

    /// Estimates how many offsets of `log` have not been copied.
    pub fn offset_lag(&self, log: &PartitionLog) -> i64 {
        let (offsets, size_bytes) = (log.log_end_offset() - log.log_start_offset(), log.size_bytes());
        let missing_share = size_bytes.saturating_sub(self.size_bytes()) as f64 / size_bytes.max(1) as f64;
        (offsets as f64 * missing_share).ceil() as i64
    }

    /// Copies and flushes up to `max_bytes` of the records that the copy lacks. Returns the number of bytes, which is
    /// below `max_bytes` if the copy has caught up. Blocks on the disk.
    ///
    /// # Errors
    /// An I/O error, a segment that is known to be corrupt, or a log that is closed.
    pub fn catch_up(&mut self, log: &PartitionLog, max_bytes: u64) -> Result<u64, StorageError> {
        // The writer lock excludes truncation, so that the sizes and truncation counts agree.
        let views = {
            let _writer = lock(&log.writer);
            log.check_open()?;
            segment_views(log)
        };
        self.copy_segments(log, &views, max_bytes)
    }

    fn copy_segments(
        &mut self,
        log: &PartitionLog,
        views: &[SegmentView],
        max_bytes: u64,
    ) -> Result<u64, StorageError> {
        self.remove_outdated(views)?;
        let mut copied_bytes = 0;
        for view in views {
            match self.copy_segment(log, view, max_bytes - copied_bytes) {
                Ok(bytes) => copied_bytes += bytes,
                // The segment changed during the copy. Report a full pass, so that the caller makes another one.
                Err(_) if !is_current(log, view) => return Ok(max_bytes),
                Err(error) => return Err(error),
            }
            if copied_bytes == max_bytes {
                break;
            }
        }
        Ok(copied_bytes)
    }

    fn remove_outdated(&mut self, views: &[SegmentView]) -> Result<(), StorageError> {
        let is_valid = |base: i64, copy: &SegmentCopy| {
            let position = views.binary_search_by_key(&base, |view| view.segment.base_offset());
            position.is_ok_and(|position| copy.is_prefix_of(&views[position]))
        };
        let outdated = self.copies.iter().filter(|(base, copy)| !is_valid(**base, copy));
        for base in outdated.map(|(base, _)| *base).collect::<Vec<_>>() {
            for suffix in INDEX_SUFFIXES.iter().chain(&[".log"]) {
                let path = &self.dir.join(file_name(base, suffix));
                remove_records(&*self.disk, path, Deletion::UnfinishedCopy { path })?;
            }
            self.copies.remove(&base);
        }
        Ok(())
    }

    fn copy_segment(&mut self, log: &PartitionLog, view: &SegmentView, max_bytes: u64) -> Result<u64, StorageError> {
        let (SegmentView { segment, truncations, .. }, source_disk) = (view, &*log.shared.disk);
        // The copy would not remember which ranges must not be served.
        if let Some(damage) = segment.damage().first() {
            return Err(damage.to_error());
        }
        let base = segment.base_offset();
        let is_new = !self.copies.contains_key(&base);
        let copy = self.copies.entry(base).or_insert_with(|| SegmentCopy {
            source: Arc::downgrade(segment),
            truncations: *truncations,
            copied_bytes: 0,
            has_indexes: false,
        });
        let range = copy.copied_bytes..view.size_bytes.min(copy.copied_bytes.saturating_add(max_bytes));
        if is_new || !range.is_empty() {
            let (source, to) = (segment.file(source_disk)?, self.dir.join(file_name(base, ".log")));
            match copy_range((&*source, segment.path()), &*self.disk, &to, range.clone()) {
                Err(error @ StorageError::Io { operation: "read", .. }) => segment.note_damage(Err(error))?,
                copied => copied?,
            }
            (copy.copied_bytes, copy.has_indexes) = (range.end, false);
        }
        if !view.is_active && !copy.has_indexes && copy.copied_bytes == view.size_bytes {
            for name in INDEX_SUFFIXES.map(|suffix| file_name(base, suffix)) {
                copy_file(source_disk, &log.dir.join(&name), &*self.disk, &self.dir.join(&name))?;
            }
            copy.has_indexes = true;
        }
        Ok(range.end - range.start)
    }

    /// Whether the file `name` is a data file, or an index that was copied after its segment had stopped growing.
    fn is_copied(&self, name: &str) -> bool {
        let index_base = INDEX_SUFFIXES.iter().find_map(|suffix| parse_file_offset(name, suffix));
        parse_file_offset(name, ".log").is_some()
            || index_base.is_some_and(|base| self.copies.get(&base).is_none_or(|copy| copy.has_indexes))
    }
}

impl Drop for FutureLog {
    fn drop(&mut self) {
        // The directory is gone if the move has finished. After any other failure, the next start removes it.
        let _ = removal::remove_dir(&*self.disk, &self.dir, Deletion::UnfinishedCopy { path: &self.dir });
    }
}

fn segment_views(log: &PartitionLog) -> Vec<SegmentView> {
    let segments = log.segments();
    let view = |(position, segment): (usize, &Arc<Segment>)| SegmentView {
        segment: Arc::clone(segment),
        truncations: segment.truncations(),
        size_bytes: segment.size(),
        is_active: position + 1 == segments.len(),
    };
    segments.iter().enumerate().map(view).collect()
}

/// Whether the segment is still in the log and has not been truncated.
fn is_current(log: &PartitionLog, view: &SegmentView) -> bool {
    // Wait for a deletion or truncation that is under way.
    let _writer = lock(&log.writer);
    view.segment.truncations() == view.truncations
        && log.segments().iter().any(|segment| Arc::ptr_eq(segment, &view.segment))
}

/// Copies a whole file durably, if it exists.
fn copy_file(from_disk: &dyn Disk, from: &Path, to_disk: &dyn Disk, to: &Path) -> Result<(), StorageError> {
    remove_records(to_disk, to, Deletion::UnfinishedCopy { path: to })?;
    let source = match from_disk.open(from, false) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        opened => opened.map_err(StorageError::io("open", from))?,
    };
    let length = source.len().map_err(StorageError::io("read", from))?;
    copy_range((&*source, from), to_disk, to, 0..length)
}

/// Copies `range` durably to the same position in the file `to`.
fn copy_range(
    (source, from): (&dyn DiskFile, &Path),
    to_disk: &dyn Disk,
    to: &Path,
    range: Range<u64>,
) -> Result<(), StorageError> {
    let target = to_disk.open(to, true).map_err(StorageError::io("create", to))?;
    let mut buffer = Vec::new();
    for position in range.clone().step_by(BUFFER_BYTES as usize) {
        buffer.resize((range.end - position).min(BUFFER_BYTES) as usize, 0);
        read_exact(source, &mut buffer, position).map_err(StorageError::io("read", from))?;
        target.write_at(&buffer, position).map_err(StorageError::io("write", to))?;
    }
    if range.is_empty() { Ok(()) } else { target.sync().map_err(StorageError::io("flush", to)) }
}

/// A log that cannot change while this value exists. It stays readable.
pub(crate) struct FrozenLog<'a> {
    log: &'a PartitionLog,
    writer: MutexGuard<'a, WriterState>,
    _compacting: MutexGuard<'a, ()>,
}

impl PartitionLog {
    /// Holds off all changes.
    pub(crate) fn freeze(&self) -> Result<FrozenLog<'_>, StorageError> {
        let compacting = self.cleaner.abort();
        let writer = lock(&self.writer);
        self.check_open()?;
        Ok(FrozenLog { log: self, writer, _compacting: compacting })
    }
}

impl FrozenLog<'_> {
    /// The bytes of records that `future` lacks, including the segments that have to be copied again.
    pub(crate) fn missing_bytes(&self, future: &FutureLog) -> u64 {
        let missing = |view: &SegmentView| {
            let copy = future.copies.get(&view.segment.base_offset()).filter(|copy| copy.is_prefix_of(view));
            view.size_bytes.saturating_sub(copy.map_or(0, |copy| copy.copied_bytes))
        };
        segment_views(self.log).iter().map(missing).sum()
    }

    /// Completes the log's files as closing it would, and makes `future` a complete and durable copy. Returns false if
    /// the log has no files.
    pub(crate) fn copy_remainder(&mut self, future: &mut FutureLog) -> Result<bool, StorageError> {
        let (log, disk) = (self.log, &*self.log.shared.disk);
        log.flush()?;
        {
            let _flushing = lock(&log.flush_lock);
            drop(log.suspend_journaling()?);
        }
        if !self.writer.has_dir {
            return Ok(false);
        }
        // The files are rewritten without fsync, so a clean shutdown must not take them for durable.
        self.writer.was_opened_sealed = false;
        log.complete_files_without_sync(&self.writer)?;
        let views = segment_views(log);
        future.remove_outdated(&views)?;
        for view in &views {
            future.copy_segment(log, view, u64::MAX)?;
        }
        // A truncation can make a closed segment active again.
        future.copies.values_mut().next_back().into_iter().for_each(|active| active.has_indexes = false);
        for (name, is_dir) in disk.list(&log.dir).map_err(StorageError::io("list", &log.dir))? {
            if !is_dir && !LEFTOVER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) && !future.is_copied(&name) {
                copy_file(disk, &log.dir.join(&name), &*future.disk, &future.dir.join(&name))?;
            }
        }
        future.disk.sync_dir(&future.dir).map_err(StorageError::io("flush", &future.dir))?;
        Ok(true)
    }

    /// Gives `successor` the state that is not stored in the files, passes it to `publish`, and closes this log.
    pub(crate) fn hand_over(mut self, successor: PartitionLog, publish: impl FnOnce(PartitionLog)) {
        let log = self.log;
        {
            let mut writer = lock(&successor.writer);
            writer.role = self.writer.role;
            std::mem::swap(&mut writer.producers, &mut self.writer.producers);
        }
        *lock(&successor.epochs) = lock(&log.epochs).clone();
        if !log.segments().is_empty() {
            // Opening the copy may have removed an epoch without records from its file.
            lock(&successor.epochs).mark_unsaved();
        }
        *lock(&successor.unstable_txns) = lock(&log.unstable_txns).clone();
        successor.set_high_watermark(log.high_watermark.load(Ordering::Acquire));
        publish(successor);
        log.closed.store(true, Ordering::Release);
        let _flushing = lock(&log.flush_lock);
        log.deleted.store(true, Ordering::Release);
        log.tail.clear();
        log.segments().iter().for_each(|segment| segment.close());
    }
}
