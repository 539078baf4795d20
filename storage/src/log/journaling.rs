//! A log's use of the write-ahead journal: copying records that are not durable yet into the journal, and preventing
//! journal replay from restoring truncated records.

use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};

use super::PartitionLog;
use crate::error::StorageError;
use crate::journal::{Destination, Journal};
use crate::mutex::lock;

impl PartitionLog {
    /// Returns the journal of the log's directory.
    pub fn journal(&self) -> &Journal {
        &self.shared.journal
    }

    /// Returns the offset below which all records survive a power failure, in the segments or in the journal.
    pub fn durable_offset(&self) -> i64 {
        self.flushed_offset().max(self.journaled_offset.load(Ordering::Acquire))
    }

    /// Returns how many bytes a journal commit would have to write.
    pub fn undurable_bytes(&self) -> u64 {
        self.segments().last().map_or(0, |active| active.size().saturating_sub(active.durable_size()))
    }

    /// Returns the size of the newest batch in the active segment, or 0. A concurrent append can make it inexact.
    pub fn last_batch_bytes(&self) -> u64 {
        self.segments().last().map_or(0, |active| active.last_batch_bytes())
    }

    /// Makes the appended data of `logs` durable with one flush of the first log's journal.
    /// Blocks on disk I/O.
    ///
    /// Returns each log's durable offset, or `None` if the caller must use [`PartitionLog::flush`] for that log
    /// instead. Errors also give `None`, and the flush then reports them.
    pub fn commit_to_journal(logs: &[&PartitionLog]) -> Vec<Option<i64>> {
        let Some(mut commit) = logs.first().and_then(|log| log.journal().begin_commit()) else {
            return vec![None; logs.len()];
        };
        let mut added = Vec::with_capacity(logs.len());
        for log in logs {
            // Hold this lock until the log's new durable offset is stored, so that the log cannot be truncated in
            // between.
            let locked = log.journal_entries_end.try_lock().ok();
            // A log that was queued for this commit may have moved to another directory since.
            let locked = locked.filter(|_| Arc::ptr_eq(&log.shared, &logs[0].shared));
            added.push(locked.and_then(|mut entries_end| {
                // Read the end offset before the segment list. Every record below this offset is then in the active
                // segment of that list, or in an earlier segment that is already flushed.
                let end_offset = log.log_end_offset();
                let segments = log.segments();
                let active = segments.last()?;
                let (start, end) = (active.durable_size(), active.size());
                if end - start > Journal::ENTRY_MAX_BYTES || log.check_open().is_err() || log.has_unsynced_names() {
                    return None;
                }
                let destination = Destination {
                    topic: &log.partition.topic,
                    topic_id: log.topic_id,
                    partition: log.partition.index,
                    segment_base: active.base_offset(),
                    segment_position: start,
                };
                let is_added = start == end || commit.add(active, &destination, end, &mut entries_end);
                is_added.then_some((end_offset, entries_end))
            }));
        }
        let is_durable = commit.finish().is_ok();
        let publish = |(log, added): (&&PartitionLog, Option<(i64, MutexGuard<'_, u64>)>)| {
            let (end_offset, _entries_end) = added.filter(|_| is_durable)?;
            log.journaled_offset.store(end_offset, Ordering::Release);
            Some(end_offset)
        };
        logs.iter().zip(added).map(publish).collect()
    }

    /// Removes the log's entries from the journal, and prevents new entries until the guard is dropped. Call this
    /// before removing records from the end of the log; otherwise journal replay would restore them.
    pub(super) fn suspend_journaling(&self) -> Result<MutexGuard<'_, u64>, StorageError> {
        let entries_end = lock(&self.journal_entries_end);
        self.journal().discard_until(*entries_end)?;
        self.journaled_offset.store(0, Ordering::Release);
        Ok(entries_end)
    }
}
