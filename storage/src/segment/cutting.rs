//! Moving a segment's end back: a follower drops what its leader does not have.
//!
//! What is read meanwhile is old bytes or none, never some of both. Whoever looks for batches in the file holds
//! `cutting`, and the end moves back while nobody does: a read is of before or of after. What was copied by then is the
//! reader's own. What was mapped, or is on its way to a socket from the page cache, is the file's memory; if any of it
//! ever went beyond the new end, the file is left as it is to those who have it, and the segment goes on in a copy of
//! what stays. So bytes that are given out never change, which `map.rs` counts on, and no page of theirs disappears.

use std::sync::atomic::Ordering;
use std::sync::{PoisonError, RwLockReadGuard};

use super::{Extent, NO_BATCH, NOT_READ, Segment, lock, with_suffix};
use crate::StorageError;
use crate::disk::{Disk, DiskFile};
use crate::files::{UNFINISHED_SUFFIX, read_exact};
use crate::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, parse_offset_entry, parse_time_entry};
use crate::scan::scan;
use crate::txn_index::TXN_ENTRY_BYTES;

/// How much is copied at a time.
const COPIED_BYTES: usize = 256 << 10;

/// How many entries of an index stay, and the last of them.
type Entries<const N: usize> = (usize, Option<[u8; N]>);

/// What stays of a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kept {
    /// The offset behind the last batch.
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
    /// Held while batches are looked for in the file.
    pub(crate) fn uncut(&self) -> RwLockReadGuard<'_, ()> {
        self.cutting.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The same, if nobody is cutting.
    pub(crate) fn uncut_now(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.cutting.try_read().ok()
    }

    /// Notes that the file's own memory is given out up to a position.
    pub(crate) fn lend(&self, until: u64) {
        self.lent_until.fetch_max(until, Ordering::AcqRel);
    }

    /// What stays if every batch goes that reaches `offset`. Nobody appends meanwhile.
    pub(crate) fn kept_below(&self, disk: &dyn Disk, offset: i64) -> Result<Kept, StorageError> {
        let (offset_index, time_index, txn_index) = {
            let indexes = lock(&self.indexes);
            let is_before = |relative: u32| self.base_offset + i64::from(relative) < offset;
            (
                indexes.offset.count_where(disk, |entry| is_before(parse_offset_entry(entry).0))?,
                // An entry whose batch stays says what it said: nothing before it is later.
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
            // The index leads astray. It is only a short cut, and this segment does without it from here on.
            Err(StorageError::Corrupt { .. }) if from > 0 => {
                let kept = Kept { position: 0, offset_index: (0, None), time_index: (0, None), ..kept };
                self.walk_to(disk, offset, kept)
            }
            other => other,
        }
    }

    /// Adds the batches from `kept.position` on that end before `offset`.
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
        // The batch of an index entry stays, or there would be no entry.
        let is_astray = from > 0 && ended.position == from;
        match ended.invalid {
            // What is damaged behind all that stays goes too.
            Some(reason) if is_astray || (!is_reached && kept.end_offset < offset) => {
                Err(StorageError::Corrupt { path: self.path.clone(), position: ended.position, reason })
            }
            _ => Ok(kept),
        }
    }

    /// Drops the rest in memory. The file follows with [`Segment::end_files`], before anything is appended.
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

    /// Ends the files where the segment ends, durably.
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

    /// Puts a copy of what is published in the place of the file, which stays with those who look at it.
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
