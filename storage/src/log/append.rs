//! The leader's append path: validates a batch, assigns its offsets and writes it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use protocol::records::{Batch, TimestampType, is_mirrored_epoch, patch};

use super::{LogAppendInfo, PartitionLog, WriterState};
use crate::batch_validation::{self, AppendOrigin};
use crate::config::LogConfig;
use crate::error::{AppendError, StorageError};
use crate::mutex::lock;
use crate::producers::{SequenceCheck, TransactionCheck};
use crate::segment::{BatchSummary, Segment};

/// The bytes that earlier batches of the same append will add to the segment and its index, but have not written yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PendingWrites {
    pub(crate) data_bytes: u64,
    pub(crate) index_bytes: u64,
}

/// The time of an append. The two differ for a while after the clock has gone back.
#[derive(Clone, Copy, Debug)]
pub struct AppendTimes {
    /// Timestamps are validated against this, and `LogAppendTime` is set to it.
    pub record_ms: i64,
    /// Dates the segment and the producer, which must not expire early.
    pub stamp_ms: i64,
}

impl From<i64> for AppendTimes {
    fn from(now_ms: i64) -> AppendTimes {
        AppendTimes { record_ms: now_ms, stamp_ms: now_ms }
    }
}

impl PartitionLog {
    /// Validates one batch, assigns its offsets and writes it. The batch is readable on return, and durable after the
    /// next [`PartitionLog::flush`].
    ///
    /// # Errors
    /// Nothing is written on error. A batch that would start a transaction is rejected; use
    /// [`PartitionLog::append`] for that.
    pub fn append_as_leader(
        &self,
        bytes: Bytes,
        leader_epoch: i32,
        origin: AppendOrigin,
        now_ms: i64,
    ) -> Result<LogAppendInfo, AppendError> {
        self.append(bytes, leader_epoch, origin, TransactionCheck::Ongoing, now_ms.into())
    }

    /// Whether an append of `size_bytes` fits into the open active segment, and so normally does not wait for a flush.
    /// This is only a hint: concurrent operations or a time-based roll can still block the append.
    pub fn can_append_without_blocking(&self, size_bytes: usize) -> bool {
        let config = self.config();
        let has_capacity = |active: &Arc<Segment>| {
            active.size() > 0
                && active.size() + size_bytes as u64 <= segment_bytes(&config)
                && active.index_bytes() < config.segment_index_bytes
                && active.is_open()
        };
        self.segments().last().is_some_and(has_capacity)
    }

    /// Like [`PartitionLog::append_as_leader`], but the batch may start its producer's transaction on this partition if
    /// `check` allows it (KIP-890).
    ///
    /// # Errors
    /// [`AppendError::InvalidTxnState`] if the batch would start a transaction that `check` does not allow. Nothing is
    /// written on error.
    pub fn append(
        &self,
        bytes: Bytes,
        leader_epoch: i32,
        origin: AppendOrigin,
        check: TransactionCheck,
        times: AppendTimes,
    ) -> Result<LogAppendInfo, AppendError> {
        let config = self.config();
        let batch = prepare_batch(bytes, &config, origin, times.record_ms)?;
        let mut writer = self.leader_writer(leader_epoch)?;
        let parsed = Batch::parse(&batch)?;
        if parsed.has_producer_id()
            && !parsed.is_control()
            && let SequenceCheck::Duplicate { base_offset, last_offset, timestamp } =
                writer.producers.check(&parsed, origin, check)?
        {
            let uses_log_append_time = config.timestamp_type == TimestampType::LogAppendTime;
            let log_append_time_ms = uses_log_append_time.then_some(timestamp);
            return Ok(LogAppendInfo { base_offset, last_offset, log_append_time_ms, duplicate: true });
        }
        self.write(&mut writer, batch, leader_epoch, times.stamp_ms)
    }

    /// Appends a coordinator's batch only if the log still ends at `offset`, that is, if the coordinator had seen every
    /// record in the log when it built the batch.
    ///
    /// # Errors
    /// [`AppendError::ConcurrentWrite`] if the log end offset differs. Nothing is written on error.
    pub fn append_at(
        &self,
        offset: i64,
        bytes: Bytes,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<LogAppendInfo, AppendError> {
        let batch = prepare_batch(bytes, &self.config(), AppendOrigin::Coordinator, now_ms)?;
        let mut writer = self.leader_writer(leader_epoch)?;
        if self.log_end_offset() != offset {
            return Err(AppendError::ConcurrentWrite);
        }
        self.write(&mut writer, batch, leader_epoch, now_ms)
    }

    /// Takes the writer lock, failing if the log is not open.
    pub(crate) fn writer(&self) -> Result<std::sync::MutexGuard<'_, WriterState>, AppendError> {
        let writer = lock(&self.writer);
        self.check_open().map_err(|error| match error {
            StorageError::Closed => AppendError::Closed,
            other => other.into(),
        })?;
        Ok(writer)
    }

    /// Takes the writer lock on behalf of the leader of `leader_epoch`.
    pub(crate) fn leader_writer(
        &self,
        leader_epoch: i32,
    ) -> Result<std::sync::MutexGuard<'_, WriterState>, AppendError> {
        let writer = self.writer()?;
        writer.role.check_leader_epoch(leader_epoch)?;
        Ok(writer)
    }

    /// Writes a validated batch.
    pub(crate) fn write(
        &self,
        writer: &mut WriterState,
        mut batch: BytesMut,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<LogAppendInfo, AppendError> {
        if is_mirrored_epoch(leader_epoch) {
            return Err(AppendError::Mirrored);
        }
        let config = self.config();
        let base_offset = self.log_end_offset();
        patch::set_base_offset(&mut batch, base_offset);
        patch::set_partition_leader_epoch(&mut batch, leader_epoch);
        let parsed = Batch::parse(&batch)?;
        let summary = BatchSummary::from_batch(&parsed);
        let segment = self.segment_for(writer, summary, &config, now_ms)?;
        let (first, last) = (segment.base_offset(), summary.last_offset);
        self.ensure(
            first <= base_offset && base_offset <= last,
            format_args!("the batch at {base_offset} to {last} does not continue the segment at {first}"),
        )?;
        // Record the leader epoch in memory only; the flush that makes the batch durable also writes the epoch file.
        // After a crash before that flush, recovery derives the epoch from the batches.
        lock(&self.epochs).assign(leader_epoch, base_offset);
        let disk = &*self.shared.disk;
        let preallocate_bytes = config.preallocate.then_some(segment_bytes(&config));
        segment.append(disk, &batch, summary, config.index_interval_bytes, preallocate_bytes)?;
        segment.touch(now_ms);
        self.update_producer_state(writer, &segment, &parsed, now_ms);
        let log_append_time_ms =
            (parsed.timestamp_type() == TimestampType::LogAppendTime).then(|| parsed.max_timestamp());
        self.publish(batch, summary);
        Ok(LogAppendInfo { base_offset, last_offset: summary.last_offset, log_append_time_ms, duplicate: false })
    }

    /// Updates producer and transaction state. Must run before the new log end offset becomes visible to readers, so
    /// that a reader of the batch also sees its transaction as undecided.
    pub(crate) fn update_producer_state(
        &self,
        writer: &mut WriterState,
        segment: &Segment,
        batch: &Batch<'_>,
        now_ms: i64,
    ) {
        let completed = writer.producers.apply(batch, now_ms);
        if let Some(completed) = completed.filter(|completed| !completed.committed) {
            segment.add_aborted(&*self.shared.disk, &completed.txn);
        }
        lock(&self.unstable_txns)
            .on_append(writer.producers.first_open_txn_offset(), completed.map(|completed| completed.txn));
    }

    fn publish(&self, batch: BytesMut, summary: BatchSummary) {
        let (base_offset, next_offset) = (self.log_end_offset(), summary.last_offset + 1);
        self.appended_bytes.fetch_add(summary.size as u64, Ordering::AcqRel);
        self.shared.cache.push(&self.tail, base_offset, next_offset, batch.freeze());
        self.log_end_offset.store(next_offset, Ordering::Release);
    }

    pub(crate) fn segment_for(
        &self,
        writer: &mut WriterState,
        summary: BatchSummary,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<Arc<Segment>, StorageError> {
        let segments = self.segments();
        if let Some(active) = segments.last()
            && (active.size() == 0 || !self.should_roll(active, summary, PendingWrites::default(), config, now_ms)?)
        {
            active.keep_open(&*self.shared.disk)?;
            return Ok(Arc::clone(active));
        }
        self.roll(writer, now_ms)
    }

    /// Whether the active segment must roll before it takes this batch.
    pub(crate) fn should_roll(
        &self,
        active: &Segment,
        summary: BatchSummary,
        pending: PendingWrites,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<bool, StorageError> {
        let disk = &*self.shared.disk;
        Ok(active.size() + pending.data_bytes + summary.size as u64 > segment_bytes(config)
            || !active.can_hold(summary.last_offset)
            || active.size() > 0 && active.is_shared(disk)
            || active.index_bytes() + pending.index_bytes >= config.segment_index_bytes
            || active.age_ms(disk, summary.max_timestamp, now_ms)? > self.segment_ms(config, active.base_offset()))
    }

    /// Returns the maximum age of the active segment.
    fn segment_ms(&self, config: &LogConfig, base_offset: i64) -> u64 {
        // `max.compaction.lag.ms` also limits the age, because only closed segments are compacted.
        let lag = config.max_compaction_lag_ms.filter(|_| config.compact).unwrap_or(u64::MAX);
        let limit = config.segment_ms.min(lag);
        // Derive the jitter from the partition and segment, so that rolls are staggered but deterministic.
        let topic_hash = crc32c::crc32c(self.partition.topic.as_bytes());
        let partition_hash = crc32c::crc32c_append(topic_hash, &self.partition.index.to_be_bytes());
        let segment_hash = crc32c::crc32c_append(partition_hash, &base_offset.to_be_bytes());
        // Cap the jitter at the age limit from which it is subtracted.
        let jitter = (u128::from(config.segment_jitter_ms.min(limit)) * u128::from(segment_hash)) >> 32;
        limit - jitter as u64
    }
}

/// Returns `segment.bytes`, capped because index positions have 31 bits.
pub(crate) fn segment_bytes(config: &LogConfig) -> u64 {
    config.segment_bytes.min(i32::MAX as u64)
}

/// Validates a batch and returns the bytes to write, without offsets assigned.
fn prepare_batch(bytes: Bytes, config: &LogConfig, origin: AppendOrigin, now_ms: i64) -> Result<BytesMut, AppendError> {
    let batch = batch_validation::prepare(bytes, config, origin, now_ms)?;
    if batch.len() as u64 > segment_bytes(config) {
        let limit = usize::try_from(segment_bytes(config)).unwrap_or(usize::MAX);
        return Err(AppendError::LargerThanSegment { size: batch.len(), limit });
    }
    Ok(batch)
}
