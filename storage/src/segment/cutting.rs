//! Segment truncation, by which a follower drops records that its leader does not have.
//!
//! A concurrent read sees the segment either before or after the truncation, never a mix. Readers hold `cutting`
//! shared while they search the file, and truncation takes it exclusively.
//!
//! Copied data belongs to the reader, but mapped data and zero-copy sends refer to the file's pages. If any such range
//! ever extended beyond the new end, the file is left intact for those readers, and the segment continues in a copy of
//! the retained part. Bytes that were handed out therefore never change and their pages never disappear, as `map.rs`
//! requires.

use std::sync::atomic::Ordering;
use std::sync::{PoisonError, RwLockReadGuard};

use super::{Extent, NO_BATCH, NOT_READ, Segment, lock, with_suffix};
use crate::StorageError;
use crate::disk::{Disk, DiskFile};
use crate::files::{UNFINISHED_SUFFIX, read_exact};
use crate::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, parse_offset_entry, parse_time_entry};
use crate::scan::scan;
use crate::txn_index::TXN_ENTRY_BYTES;

/// The size of the copy buffer.
const COPIED_BYTES: usize = 256 << 10;

/// The number of index entries to keep, and the last of them.
type Entries<const N: usize> = (usize, Option<[u8; N]>);

/// The state of a segment after a planned truncation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kept {
    /// The offset after the last retained batch.
    pub(crate) end_offset: i64,
    position: u64,
    last_position: u64,
    max_timestamp: i64,
    offset_of_max_timestamp: i64,
    bytes_since_entry: u64,
    offset_index: Entries<OFFSET_ENTRY_BYTES>,
    time_index: Entries<TIME_ENTRY_BYTES>,
    txn_index: Entries<TXN_ENTRY_BYTES>,
}

impl Segment {
    /// Blocks truncation. Hold the guard while searching the file for batches.
    pub(crate) fn uncut(&self) -> RwLockReadGuard<'_, ()> {
        self.cutting.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Like `uncut`, but returns `None` instead of waiting for a truncation.
    pub(crate) fn uncut_now(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.cutting.try_read().ok()
    }

    /// Records that mapped file memory up to position `until` has been handed out.
    pub(crate) fn lend(&self, until: u64) {
        self.lent_until.fetch_max(until, Ordering::AcqRel);
    }

    /// Plans a truncation that drops every batch with an offset at or above `offset`. The caller must prevent
    /// concurrent appends.
    pub(crate) fn kept_below(&self, disk: &dyn Disk, offset: i64) -> Result<Kept, StorageError> {
        let (offset_index, time_index, txn_index) = {
            let indexes = lock(&self.indexes);
            let is_before = |relative: u32| self.base_offset + i64::from(relative) < offset;
            (
                indexes.offset.count_where(disk, |entry| is_before(parse_offset_entry(entry).0))?,
                // The entry of a retained batch remains valid, because no earlier record has a later timestamp.
                indexes.time.count_where(disk, |entry| is_before(parse_time_entry(entry).1))?,
                indexes.aborted.count_below(disk, offset)?,
            )
        };
        let from = offset_index.1.map_or(0, |entry| u64::from(parse_offset_entry(&entry).1));
        let kept = Kept {
            end_offset: self.base_offset,
            position: from,
            last_position: NO_BATCH,
            max_timestamp: -1,
            offset_of_max_timestamp: self.base_offset,
            bytes_since_entry: 0,
            offset_index,
            time_index,
            txn_index,
        };
        match self.walk_to(disk, offset, kept) {
            // The index is wrong. It is only an optimization, so drop its entries and scan from the start.
            Err(StorageError::Corrupt { .. }) if from > 0 => {
                let kept = Kept { position: 0, offset_index: (0, None), time_index: (0, None), ..kept };
                self.walk_to(disk, offset, kept)
            }
            other => other,
        }
    }

    /// Extends `kept` with the batches from `kept.position` on that end before `offset`.
    fn walk_to(&self, disk: &dyn Disk, offset: i64, mut kept: Kept) -> Result<Kept, StorageError> {
        if let Some((timestamp, relative)) = kept.time_index.1.as_ref().map(parse_time_entry) {
            kept.max_timestamp = timestamp;
            kept.offset_of_max_timestamp = self.base_offset + i64::from(relative);
        }
        let (from, mut is_reached, file) = (kept.position, false, self.file(disk)?);
        let ended = scan(&*file, &self.path, from..self.size(), true, |batch, position| {
            if batch.last_offset() >= offset {
                is_reached = true;
                return Err("the index does not point to the start of a batch".to_owned());
            }
            let extent = Extent::of(batch);
            if extent.max_timestamp > kept.max_timestamp {
                (kept.max_timestamp, kept.offset_of_max_timestamp) = (extent.max_timestamp, extent.last_offset);
            }
            (kept.last_position, kept.end_offset) = (position, batch.next_offset());
            kept.bytes_since_entry += extent.size as u64;
            Ok(())
        })?;
        kept.position = ended.position;
        // The batch of a retained index entry must be retained, so accepting nothing means that the entry is wrong.
        let is_astray = from > 0 && ended.position == from;
        match ended.invalid {
            // Damage after the retained batches is not an error, because it is truncated too.
            Some(reason) if is_astray || (!is_reached && kept.end_offset < offset) => {
                Err(StorageError::Corrupt { path: self.path.clone(), position: ended.position, reason })
            }
            _ => Ok(kept),
        }
    }

    /// Truncates the in-memory state. Call [`Segment::end_files`] before the next append.
    pub(crate) fn keep(&self, kept: &Kept) {
        let _nobody_reads = self.cutting.write().unwrap_or_else(PoisonError::into_inner);
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.keep_first(kept.offset_index.0, kept.offset_index.1);
        indexes.time.keep_first(kept.time_index.0, kept.time_index.1);
        indexes.aborted.keep_first(kept.txn_index.0, kept.txn_index.1);
        indexes.bytes_since_entry = kept.bytes_since_entry;
        lock(&self.ends).clear();
        self.note_truncation(kept.position);
        if kept.position == 0 {
            self.first_timestamp.store(NOT_READ, Ordering::Release);
        }
        self.last_position.store(kept.last_position, Ordering::Release);
        self.max_timestamp.store(kept.max_timestamp, Ordering::Release);
        self.offset_of_max_timestamp.store(kept.offset_of_max_timestamp, Ordering::Release);
        self.size.store(kept.position, Ordering::Release);
    }

    /// Durably truncates the files to match the in-memory state.
    pub(crate) fn end_files(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.keep_open(disk)?;
        if self.lent_until.load(Ordering::Acquire) > self.size() {
            self.go_on_in_a_copy(disk)?;
        }
        self.cut(disk)?;
        self.dirty.store(false, Ordering::Release);
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.end_file(disk)?;
        indexes.time.end_file(disk)?;
        indexes.aborted.end_file(disk)
    }

    /// Replaces the data file with a copy of its published part. Current readers keep the original.
    fn go_on_in_a_copy(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let aside = with_suffix(&self.path, UNFINISHED_SUFFIX);
        let copy = disk.open(&aside, true).map_err(StorageError::io("create", &aside))?;
        copy.truncate(0).map_err(StorageError::io("truncate", &aside))?;
        copy_bytes(&*self.file(disk)?, &*copy, self.size()).map_err(StorageError::io("write", &aside))?;
        copy.sync().map_err(StorageError::io("flush", &aside))?;
        {
            let _nobody_reads = self.cutting.write().unwrap_or_else(PoisonError::into_inner);
            disk.rename(&aside, &self.path).map_err(StorageError::io("rename", &aside))?;
            *lock(&self.file) = Some(disk.open(&self.path, false).map_err(StorageError::io("open", &self.path))?);
            self.showing.end();
            self.lent_until.store(0, Ordering::Release);
        }
        let dir = self.path.parent().unwrap_or(&self.path);
        disk.sync_dir(dir).map_err(StorageError::io("flush", dir))
    }
}

fn copy_bytes(from: &dyn DiskFile, to: &dyn DiskFile, length: u64) -> std::io::Result<()> {
    let (mut position, mut block) = (0, vec![0; COPIED_BYTES]);
    while position < length {
        let count = usize::try_from(length - position).unwrap_or(usize::MAX).min(COPIED_BYTES);
        read_exact(from, &mut block[..count], position)?;
        to.write_at(&block[..count], position)?;
        position += count as u64;
    }
    Ok(())
}
