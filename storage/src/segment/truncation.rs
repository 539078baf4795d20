//! Segment truncation, by which a follower drops records that its leader does not have.
//!
//! A concurrent read sees the segment either before or after the truncation, never a mix. Readers hold `truncation_lock`
//! shared while they search the file, and truncation takes it exclusively.
//!
//! Copied data belongs to the reader, but mapped data and zero-copy sends refer to the file's pages. If any such range
//! ever extended beyond the new end, the file is left intact for those readers, and the segment continues in a copy of
//! the retained part. Bytes that were handed out therefore never change and their pages never disappear, as
//! `disk/mmap.rs` requires.

use std::sync::atomic::Ordering;
use std::sync::{PoisonError, RwLockReadGuard};

use tracing::warn;

use super::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, parse_offset_entry, parse_time_entry};
use super::kept_file::KeptFile;
use super::scan::scan;
use super::txn_index::TxnPrefix;
use super::{BatchSummary, NO_BATCH, NOT_READ, Segment, with_suffix};
use crate::StorageError;
use crate::disk::{Disk, DiskFile};
use crate::file_io::{TEMP_SUFFIX, read_exact};
use crate::mutex::lock;
use crate::removal;

/// The size of the copy buffer.
const COPY_BUFFER_BYTES: usize = 256 << 10;

/// The number of index entries to keep, and the last of them.
type IndexPrefix<const N: usize> = (usize, Option<[u8; N]>);

/// The state of a segment after a planned truncation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TruncationPlan {
    /// The offset after the last retained batch.
    pub(crate) end_offset: i64,
    position: u64,
    last_position: u64,
    max_timestamp: i64,
    offset_of_max_timestamp: i64,
    bytes_since_entry: u64,
    offset_index: IndexPrefix<OFFSET_ENTRY_BYTES>,
    time_index: IndexPrefix<TIME_ENTRY_BYTES>,
    txn_index: TxnPrefix,
}

impl Segment {
    /// Blocks truncation. Hold the guard while searching the file for batches.
    pub(crate) fn block_truncation(&self) -> RwLockReadGuard<'_, ()> {
        self.truncation_lock.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Like `block_truncation`, but returns `None` instead of waiting for a truncation.
    pub(crate) fn try_block_truncation(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.truncation_lock.try_read().ok()
    }

    /// Records that a reader was given a memory mapping of the file up to position `until`. A truncation below that
    /// position must then copy the file instead of shortening it.
    pub(crate) fn record_mapped(&self, until: u64) {
        self.mapped_until.fetch_max(until, Ordering::AcqRel);
    }

    /// Plans a truncation that drops every batch with an offset at or above `offset`. The caller must prevent
    /// concurrent appends.
    pub(crate) fn plan_truncation(&self, disk: &dyn Disk, offset: i64) -> Result<TruncationPlan, StorageError> {
        let (offset_index, time_index, txn_index) = {
            let indexes = lock(&self.indexes);
            let is_before = |relative: u32| self.base_offset + i64::from(relative) < offset;
            (
                self.note_damage(indexes.offset.count_where(disk, |entry| is_before(parse_offset_entry(entry).0)))?,
                // Keep the time index entries of retained batches. Each one describes only the records up to its
                // offset, so dropping later batches does not invalidate it.
                self.note_damage(indexes.time.count_where(disk, |entry| is_before(parse_time_entry(entry).1)))?,
                self.note_damage(indexes.aborted.prefix_below(disk, offset))?,
            )
        };
        let from = offset_index.1.map_or(0, |entry| u64::from(parse_offset_entry(&entry).1));
        let plan = TruncationPlan {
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
        let plan = match self.extend_plan(disk, offset, plan) {
            // The index is wrong. It is only an optimization, so drop its entries and scan from the start.
            Err(StorageError::Corrupt { .. }) if from > 0 => {
                let plan = TruncationPlan { position: 0, offset_index: (0, None), time_index: (0, None), ..plan };
                self.extend_plan(disk, offset, plan)
            }
            other => other,
        };
        self.note_damage(plan)
    }

    /// Scans the batches from `plan.position` on, and adds those that end before `offset` to the part that `plan`
    /// retains.
    fn extend_plan(
        &self,
        disk: &dyn Disk,
        offset: i64,
        mut plan: TruncationPlan,
    ) -> Result<TruncationPlan, StorageError> {
        if let Some((timestamp, relative)) = plan.time_index.1.as_ref().map(parse_time_entry) {
            plan.max_timestamp = timestamp;
            plan.offset_of_max_timestamp = self.base_offset + i64::from(relative);
        }
        let (from, mut is_reached, file) = (plan.position, false, self.file(disk)?);
        let scan_end = scan(&*file, &self.path, from..self.size(), true, |batch, position| {
            // No checksum covers the base offset.
            if batch.base_offset() < plan.end_offset || !self.can_hold(batch.last_offset()) {
                return Err(format!("a batch has the impossible base offset {}", batch.base_offset()));
            }
            if batch.last_offset() >= offset {
                is_reached = true;
                return Err("the index does not point to the start of a batch".to_owned());
            }
            let summary = BatchSummary::from_batch(batch);
            if summary.max_timestamp > plan.max_timestamp {
                (plan.max_timestamp, plan.offset_of_max_timestamp) = (summary.max_timestamp, summary.last_offset);
            }
            (plan.last_position, plan.end_offset) = (position, batch.next_offset());
            plan.bytes_since_entry += summary.size as u64;
            Ok(())
        })?;
        plan.position = scan_end.position;
        // The scan started at a retained index entry, which must point to a retained batch. If the scan accepted no
        // batch, that entry is wrong.
        let is_index_wrong = from > 0 && scan_end.position == from;
        match scan_end.invalid {
            // Report an invalid batch only if the index is wrong or the batch lies in the part to retain. Damage after
            // the retained batches is truncated with the rest.
            Some(reason) if is_index_wrong || (!is_reached && plan.end_offset < offset) => {
                Err(StorageError::Corrupt { path: self.path.clone(), position: scan_end.position, reason })
            }
            _ => Ok(plan),
        }
    }

    /// Truncates the in-memory state. Call [`Segment::truncate_files`] before the next append.
    pub(crate) fn truncate_in_memory(&self, plan: &TruncationPlan) {
        let _exclusive = self.truncation_lock.write().unwrap_or_else(PoisonError::into_inner);
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.truncate_in_memory(plan.offset_index.0, plan.offset_index.1);
        indexes.time.truncate_in_memory(plan.time_index.0, plan.time_index.1);
        indexes.aborted.truncate_in_memory(&plan.txn_index);
        indexes.bytes_since_entry = plan.bytes_since_entry;
        lock(&self.read_ends).clear();
        self.record_truncation(plan.position);
        if plan.position == 0 {
            self.first_timestamp.store(NOT_READ, Ordering::Release);
        }
        self.last_position.store(plan.last_position, Ordering::Release);
        self.max_timestamp.store(plan.max_timestamp, Ordering::Release);
        self.offset_of_max_timestamp.store(plan.offset_of_max_timestamp, Ordering::Release);
        self.size.store(plan.position, Ordering::Release);
        self.set_end_offset(plan.end_offset);
    }

    /// Durably truncates the files to match the in-memory state.
    pub(crate) fn truncate_files(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.keep_open(disk)?;
        if self.mapped_until.load(Ordering::Acquire) > self.size() || disk.is_shared(&self.path) {
            self.replace_with_copy(disk)?;
        }
        self.truncate_to_size(disk)?;
        self.dirty.store(false, Ordering::Release);
        self.mark_synced();
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.truncate_file(disk)?;
        indexes.time.truncate_file(disk)?;
        indexes.aborted.truncate_file(disk)
    }

    /// Whether something else has removed or replaced the data file while it is open. Its records then exist only until it closes.
    pub(crate) fn has_lost_its_name(&self) -> bool {
        let file = lock(&self.file).as_ref().map(KeptFile::share);
        file.is_some_and(|file| !file.is_at(&self.path))
    }

    /// Writes the data file again if it has lost its name. The caller must exclude appends.
    pub(crate) fn restore_name(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.has_lost_its_name() {
            self.replace_with_copy(disk)?;
            warn!(
                segment = %self.path.display(),
                "a segment was deleted or replaced while in use, and has been written again; let no other program change log.dirs"
            );
        }
        Ok(())
    }

    /// Replaces the data file with a copy of its retained batches. Current readers keep the original file.
    fn replace_with_copy(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let temp_path = with_suffix(&self.path, TEMP_SUFFIX);
        let copy = disk.open(&temp_path, true).map_err(StorageError::io("create", &temp_path))?;
        removal::truncate_derived(&*copy, &temp_path, 0).map_err(StorageError::io("truncate", &temp_path))?;
        copy_bytes(&*self.file(disk)?, &*copy, self.size()).map_err(StorageError::io("write", &temp_path))?;
        copy.sync().map_err(StorageError::io("flush", &temp_path))?;
        {
            let _exclusive = self.truncation_lock.write().unwrap_or_else(PoisonError::into_inner);
            disk.rename(&temp_path, &self.path).map_err(StorageError::io("rename", &temp_path))?;
            *lock(&self.file) = Some(self.open_to_keep(disk)?);
            self.send_mapping.release();
            self.mapped_until.store(0, Ordering::Release);
        }
        let dir = self.path.parent().unwrap_or(&self.path);
        disk.sync_dir(dir).map_err(StorageError::io("flush", dir))
    }
}

fn copy_bytes(from: &dyn DiskFile, to: &dyn DiskFile, length: u64) -> std::io::Result<()> {
    let (mut position, mut block) = (0, vec![0; COPY_BUFFER_BYTES]);
    while position < length {
        let count = usize::try_from(length - position).unwrap_or(usize::MAX).min(COPY_BUFFER_BYTES);
        read_exact(from, &mut block[..count], position)?;
        to.write_at(&block[..count], position)?;
        position += count as u64;
    }
    Ok(())
}
