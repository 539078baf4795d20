//! The follower's append path: writes the leader's batches unchanged, many per call.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use protocol::records::{Batch, batches};

use super::append::{PendingWrites, segment_bytes};
use super::{PartitionLog, WriterState};
use crate::config::LogConfig;
use crate::error::{AppendError, StorageError};
use crate::metadata_files::copied_gaps;
use crate::mutex::lock;
use crate::segment::index::TIME_ENTRY_BYTES;
use crate::segment::{BatchSummary, Segment};

/// A follower that receives more bytes than this in one append is lagging and has no readers at its log end, so the
/// batches are not added to the cache of recent batches.
const CACHED_MAX_BYTES: usize = 256 << 10;

/// The result of a follower append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerAppendInfo {
    /// The total size of the appended batches.
    pub bytes: usize,
    /// The number of appended records.
    pub records: u64,
    /// The log end offset after the append.
    pub log_end_offset: i64,
}

impl PartitionLog {
    /// Appends the leader's batches unchanged, stopping at the first batch that is corrupt, incomplete or of an epoch
    /// above `max_epoch`. Offsets may have gaps left by compaction. The batches are readable on return, and durable
    /// after the next [`PartitionLog::flush`].
    ///
    /// # Errors
    /// - [`AppendError::Corrupt`] if the first batch is corrupt or starts below the log end offset, which is allowed
    ///   only for an empty log. Nothing is written.
    /// - [`StorageError::IsLeader`] if this broker is the leader.
    /// - An I/O error. Batches written before it remain in the log.
    pub fn append_as_follower(
        &self,
        batches: Bytes,
        max_epoch: i32,
        now_ms: i64,
    ) -> Result<FollowerAppendInfo, AppendError> {
        let mut writer = self.writer()?;
        writer.role.check_not_leader()?;
        self.append_unchanged(&mut writer, &batches, max_epoch, now_ms)
    }

    /// Durably records where the leader epochs of the next batches start, which their offset gaps would hide. `starts` must
    /// ascend from the log end offset. An epoch that the batches then contradict is dropped, as is one without records after a
    /// restart. Blocks on disk I/O, unless there are none.
    ///
    /// # Errors
    /// [`StorageError::IsLeader`] if this broker is the leader, or an I/O error.
    pub fn expect_epochs(&self, starts: &[(i32, i64)], now_ms: i64) -> Result<(), AppendError> {
        if starts.is_empty() {
            return Ok(());
        }
        let mut writer = self.writer()?;
        writer.role.check_not_leader()?;
        let end = self.log_end_offset();
        // Epochs without any segment would look like a loss.
        if self.segments().is_empty() {
            self.roll_at(&mut writer, end, now_ms)?;
        }
        let mut epochs = lock(&self.epochs);
        epochs.truncate_from_end(end);
        for (epoch, start) in starts {
            epochs.assign_if_newer(*epoch, end.max(*start));
        }
        drop(epochs);
        let _flushing = lock(&self.flush_lock);
        Ok(self.sync_names_and_epochs()?)
    }

    /// Appends batches at their own offsets, as [`PartitionLog::append_as_follower`] describes.
    pub(super) fn append_unchanged(
        &self,
        writer: &mut WriterState,
        batches: &Bytes,
        max_epoch: i32,
        now_ms: i64,
    ) -> Result<FollowerAppendInfo, AppendError> {
        let config = self.config();
        let valid = self.valid_prefix(batches, max_epoch)?;
        let (mut rest, mut position) = (&valid[..], 0);
        while let Some(first) = rest.first() {
            let segment = self.follower_segment_for(writer, first, &config, now_ms)?;
            let (run, later) = rest.split_at(self.count_fitting(&segment, rest, &config, now_ms)?);
            let end = position + run.iter().map(Batch::size_bytes).sum::<usize>();
            let run = BatchRun { batches: run, bytes: batches.slice(position..end) };
            self.write_run(writer, &segment, &run, &config, now_ms)?;
            (rest, position) = (later, end);
        }
        let records = valid.iter().map(|batch| u64::try_from(batch.record_count()).unwrap_or(0)).sum();
        Ok(FollowerAppendInfo { bytes: position, records, log_end_offset: self.log_end_offset() })
    }

    /// Returns the leading batches that are valid and continue the log.
    fn valid_prefix<'a>(&self, bytes: &'a [u8], max_epoch: i32) -> Result<Vec<Batch<'a>>, AppendError> {
        let mut valid: Vec<Batch<'a>> = Vec::new();
        for batch in batches(bytes) {
            // Detect a corrupt base offset, which the CRC does not cover. If the previous batch both follows an offset
            // gap and overlaps this batch, its base offset is too high, so drop it.
            if let (Ok(next), [earlier @ .., last]) = (&batch, &valid[..])
                && next.base_offset() < last.next_offset()
                && last.base_offset() > earlier.last().map_or(self.log_end_offset(), Batch::next_offset)
            {
                let reason = format!("its base offset {} overlaps the next batch", last.base_offset());
                valid.pop();
                return if valid.is_empty() { Err(AppendError::Corrupt(reason)) } else { Ok(valid) };
            }
            let checked = batch.map_err(AppendError::from).and_then(|batch| {
                self.check_continues_log(&batch, valid.last())?;
                Ok(batch)
            });
            match checked {
                Ok(batch) if batch.partition_leader_epoch() > max_epoch => break,
                Ok(batch) => valid.push(batch),
                Err(error) if valid.is_empty() => return Err(error),
                // Append the valid batches only. The next fetch returns the invalid batch first, and the error is
                // reported then.
                Err(_) => break,
            }
        }
        Ok(valid)
    }

    fn check_continues_log(&self, batch: &Batch<'_>, previous: Option<&Batch<'_>>) -> Result<(), AppendError> {
        if !batch.is_crc_valid() {
            return Err(AppendError::Corrupt("its checksum does not match".into()));
        }
        let (base, last) = (batch.base_offset(), batch.last_offset());
        let end = previous.map_or(self.log_end_offset(), Batch::next_offset);
        // The first batch of an empty log may start below the log end offset: the leader's log start offset may be
        // inside a batch, and the leader sends that batch whole.
        let spans_log_start = previous.is_none() && end == self.log_start_offset() && last >= end;
        if base < 0 || last < base || last == i64::MAX || (base < end && !spans_log_start) {
            return Err(AppendError::Corrupt(format!(
                "it has offsets {base} to {last}, but the log end offset is {end}"
            )));
        }
        Ok(())
    }

    /// Returns the segment for the next batch, rolling by the same rules as the leader.
    fn follower_segment_for(
        &self,
        writer: &mut WriterState,
        next: &Batch<'_>,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<Arc<Segment>, StorageError> {
        let (base, summary) = (next.base_offset(), BatchSummary::from_batch(next));
        if base < self.log_end_offset() {
            // The log is empty and the batch starts below its start offset. A segment cannot contain offsets below its
            // base offset, so start a new segment at the batch's base offset.
            self.remove_all_segments(writer, self.log_start_offset(), false)?;
            return self.roll_at(writer, base, now_ms);
        }
        let active = self.segments().last().cloned();
        match active {
            Some(active) if !active.can_hold(summary.last_offset) => {
                // The batch follows an offset gap that is too large for the index's relative offsets. No replica has
                // records in the gap, so start a new segment at the batch.
                if base > self.log_end_offset() {
                    self.expect_gaps()?;
                }
                self.log_end_offset.store(base, Ordering::Release);
                self.roll_at(writer, base, now_ms)
            }
            _ => self.segment_for(writer, summary, config, now_ms),
        }
    }

    /// Returns how many of `remaining` fit into `segment`. The first batch is known to fit.
    fn count_fitting(
        &self,
        segment: &Segment,
        remaining: &[Batch<'_>],
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<usize, StorageError> {
        // Write a segment's first batch alone, because it determines the segment's age, which decides whether the later
        // batches need a new segment.
        if segment.size() == 0 {
            return Ok(1);
        }
        let (mut count, mut bytes) = (1, remaining[0].size_bytes() as u64);
        for batch in &remaining[1..] {
            let pending = PendingWrites { data_bytes: bytes, index_bytes: count as u64 * TIME_ENTRY_BYTES as u64 };
            if self.should_roll(segment, BatchSummary::from_batch(batch), pending, config, now_ms)? {
                break;
            }
            (count, bytes) = (count + 1, bytes + batch.size_bytes() as u64);
        }
        Ok(count)
    }

    /// Writes batches to one segment and updates epochs, indexes and producer state.
    fn write_run(
        &self,
        writer: &mut WriterState,
        segment: &Segment,
        run: &BatchRun<'_>,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        let (disk, mut next_offset) = (&*self.shared.disk, self.log_end_offset());
        let first_end = run.batches.first().map_or(i64::MAX, Batch::next_offset);
        self.ensure(
            first_end > next_offset,
            format_args!("a batch ends at {first_end}, and the log at {next_offset}"),
        )?;
        let mut gaps_end = None;
        for batch in run.batches {
            if batch.base_offset() > std::mem::replace(&mut next_offset, batch.next_offset()) {
                gaps_end = Some(batch.base_offset());
            }
        }
        if let Some(gaps_end) = gaps_end {
            self.expect_gaps()?;
            copied_gaps::write(disk, &self.dir, gaps_end)?;
            self.copied_gaps_end.store(gaps_end, Ordering::Release);
        }
        segment.write(disk, &run.bytes, config.preallocate.then_some(segment_bytes(config)))?;
        segment.touch(now_ms);
        let mut end = self.log_end_offset();
        for batch in run.batches {
            // The first batch may begin with deleted records, which have no epoch.
            lock(&self.epochs).assign_after_gap(end, batch.partition_leader_epoch(), batch.base_offset().max(end));
            end = batch.next_offset();
            segment.publish(disk, BatchSummary::from_batch(batch), config.index_interval_bytes);
            self.update_producer_state(writer, segment, batch, now_ms);
        }
        self.appended_bytes.fetch_add(run.bytes.len() as u64, Ordering::AcqRel);
        self.add_to_tail_cache(run);
        if let Some(last) = run.batches.last() {
            self.log_end_offset.store(last.next_offset(), Ordering::Release);
        }
        Ok(())
    }

    /// Adds batches to the cache of recent batches. The batches are copied, because their buffer is shared with other
    /// partitions of the fetch response.
    fn add_to_tail_cache(&self, run: &BatchRun<'_>) {
        if run.bytes.len() > CACHED_MAX_BYTES.min(self.shared.limits.tail_cache_bytes) || !self.tail.has_recent_reader()
        {
            return self.tail.clear();
        }
        let (copy, mut position) = (Bytes::copy_from_slice(&run.bytes), 0);
        for batch in run.batches {
            let end = position + batch.size_bytes();
            self.shared.cache.push(&self.tail, batch.base_offset(), batch.next_offset(), copy.slice(position..end));
            position = end;
        }
    }
}

/// Consecutive batches and the buffer that contains them.
struct BatchRun<'a> {
    batches: &'a [Batch<'a>],
    bytes: Bytes,
}
