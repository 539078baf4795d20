//! The leader's append path: validates a batch, assigns its offsets and writes it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use protocol::records::{Batch, TimestampType, patch};

use crate::config::LogConfig;
use crate::error::{AppendError, StorageError};
use crate::log::{Appended, PartitionLog, Writer, lock};
use crate::producers::{Sequence, TransactionCheck};
use crate::segment::{Extent, Segment};
use crate::validate::{self, AppendOrigin};

impl PartitionLog {
    /// Validates one batch, assigns its offsets and writes it. The batch is readable on return, and durable after the
    /// next [`PartitionLog::flush`].
    ///
    /// # Errors
    /// Nothing is written on error. A batch that would start a transaction is rejected; use
    /// [`PartitionLog::append_in_transaction`] for that.
    pub fn append_as_leader(
        &self,
        bytes: Bytes,
        leader_epoch: i32,
        origin: AppendOrigin,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.append_in_transaction(bytes, leader_epoch, origin, TransactionCheck::Ongoing, now_ms)
    }

    /// Whether an append of `size_bytes` fits into the open active segment, and so normally does not wait for a flush.
    /// This is only a hint: concurrent operations or a time-based roll can still block the append.
    pub fn appends_at_once(&self, size_bytes: usize) -> bool {
        let config = self.config();
        let is_roomy = |active: &Arc<Segment>| {
            active.size() > 0
                && active.size() + size_bytes as u64 <= segment_bytes(&config)
                && active.index_bytes() < config.segment_index_bytes
                && active.is_open()
        };
        self.segments().last().is_some_and(is_roomy)
    }

    /// Like [`PartitionLog::append_as_leader`], but the batch may start its producer's transaction on this partition
    /// if `check` allows it (KIP-890).
    ///
    /// # Errors
    /// [`AppendError::InvalidTxnState`] if `check` does not allow it. Nothing is written on error.
    pub fn append_in_transaction(
        &self,
        bytes: Bytes,
        leader_epoch: i32,
        origin: AppendOrigin,
        check: TransactionCheck,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let config = self.config();
        let batch = prepared(bytes, &config, origin, now_ms)?;
        let mut writer = self.writer_of(leader_epoch)?;
        let parsed = Batch::parse(&batch)?;
        if parsed.has_producer_id()
            && !parsed.is_control()
            && let Sequence::Duplicate { base_offset, last_offset, timestamp } =
                writer.producers.check(&parsed, origin, check)?
        {
            let is_stamped = config.timestamp_type == TimestampType::LogAppendTime;
            let log_append_time_ms = is_stamped.then_some(timestamp);
            return Ok(Appended { base_offset, last_offset, log_append_time_ms, duplicate: true });
        }
        self.write(&mut writer, batch, leader_epoch, now_ms)
    }

    /// Appends a coordinator's batch only if the log still ends at `offset`, that is, if the coordinator based the
    /// batch on the whole log.
    ///
    /// # Errors
    /// [`AppendError::WrittenSince`] if the log end offset differs. Nothing is written on error.
    pub fn append_at(
        &self,
        offset: i64,
        bytes: Bytes,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let batch = prepared(bytes, &self.config(), AppendOrigin::Coordinator, now_ms)?;
        let mut writer = self.writer_of(leader_epoch)?;
        if self.log_end_offset() != offset {
            return Err(AppendError::WrittenSince);
        }
        self.write(&mut writer, batch, leader_epoch, now_ms)
    }

    /// Takes the writer lock, failing if the log is not open.
    pub(crate) fn writer(&self) -> Result<std::sync::MutexGuard<'_, Writer>, AppendError> {
        let writer = lock(&self.writer);
        self.check_open().map_err(|error| match error {
            StorageError::Closed => AppendError::Closed,
            other => other.into(),
        })?;
        Ok(writer)
    }

    /// Takes the writer lock on behalf of the leader of `leader_epoch`.
    pub(crate) fn writer_of(&self, leader_epoch: i32) -> Result<std::sync::MutexGuard<'_, Writer>, AppendError> {
        let writer = self.writer()?;
        writer.office.check(leader_epoch)?;
        Ok(writer)
    }

    /// Writes a validated batch.
    pub(crate) fn write(
        &self,
        writer: &mut Writer,
        mut batch: BytesMut,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let config = self.config();
        let base_offset = self.log_end_offset();
        patch::set_base_offset(&mut batch, base_offset);
        patch::set_partition_leader_epoch(&mut batch, leader_epoch);
        let parsed = Batch::parse(&batch)?;
        let extent = Extent::of(&parsed);
        let segment = self.segment_for(writer, extent, &config, now_ms)?;
        // The epoch is persisted by the flush that makes the batch durable. Until then, recovery derives it from the
        // batches.
        lock(&self.epochs).assign(leader_epoch, base_offset);
        let disk = &*self.shared.disk;
        let whole = config.preallocate.then_some(segment_bytes(&config));
        segment.append(disk, &batch, extent, config.index_interval_bytes, whole)?;
        segment.touch(now_ms);
        self.note_producer(writer, &segment, &parsed, now_ms);
        let log_append_time_ms =
            (parsed.timestamp_type() == TimestampType::LogAppendTime).then(|| parsed.max_timestamp());
        self.publish(batch, extent);
        Ok(Appended { base_offset, last_offset: extent.last_offset, log_append_time_ms, duplicate: false })
    }

    /// Updates producer and transaction state. Must run before the offsets are published, so that a reader of the
    /// batch also sees its transaction as undecided.
    pub(crate) fn note_producer(&self, writer: &mut Writer, segment: &Segment, batch: &Batch<'_>, now_ms: i64) {
        let completed = writer.producers.note(batch, now_ms);
        if let Some(completed) = completed.filter(|completed| !completed.committed) {
            segment.note_aborted(&*self.shared.disk, &completed.txn);
        }
        lock(&self.unstable).follow(writer.producers.first_undecided(), completed.map(|completed| completed.txn));
    }

    fn publish(&self, batch: BytesMut, extent: Extent) {
        let (base_offset, next_offset) = (self.log_end_offset(), extent.last_offset + 1);
        self.appended_bytes.fetch_add(extent.size as u64, Ordering::AcqRel);
        self.shared.cache.push(&self.tail, base_offset, next_offset, batch.freeze());
        self.log_end_offset.store(next_offset, Ordering::Release);
    }

    pub(crate) fn segment_for(
        &self,
        writer: &mut Writer,
        extent: Extent,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<Arc<Segment>, StorageError> {
        let segments = self.segments();
        if let Some(active) = segments.last()
            && (active.size() == 0 || !self.is_full(active, extent, (0, 0), config, now_ms)?)
        {
            active.keep_open(&*self.shared.disk)?;
            return Ok(Arc::clone(active));
        }
        self.roll_with(writer, now_ms)
    }

    /// Whether the active segment must roll, by size or age, before it takes this batch. `ahead_bytes` and
    /// `ahead_index_bytes` are pending writes that precede the batch.
    pub(crate) fn is_full(
        &self,
        active: &Segment,
        extent: Extent,
        (ahead_bytes, ahead_index_bytes): (u64, u64),
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<bool, StorageError> {
        let disk = &*self.shared.disk;
        Ok(active.size() + ahead_bytes + extent.size as u64 > segment_bytes(config)
            || !active.can_hold(extent.last_offset)
            || active.index_bytes() + ahead_index_bytes >= config.segment_index_bytes
            || active.age_ms(disk, extent.max_timestamp, now_ms)? > self.segment_ms(config, active.base_offset()))
    }

    /// Returns the maximum age of the active segment.
    fn segment_ms(&self, config: &LogConfig, base_offset: i64) -> u64 {
        // Only closed segments are compacted.
        let lag = config.max_compaction_lag_ms.filter(|_| config.compact).unwrap_or(u64::MAX);
        let limit = config.segment_ms.min(lag);
        // Derive the jitter from the partition and segment, so that rolls are staggered but deterministic.
        let topic = crc32c::crc32c(self.partition.topic.as_bytes());
        let name = crc32c::crc32c_append(topic, &self.partition.index.to_be_bytes());
        let spread = crc32c::crc32c_append(name, &base_offset.to_be_bytes());
        // The jitter must not exceed the limit.
        let jitter = (u128::from(config.segment_jitter_ms.min(limit)) * u128::from(spread)) >> 32;
        limit - jitter as u64
    }
}

/// Returns `segment.bytes`, capped because index positions have 31 bits.
pub(crate) fn segment_bytes(config: &LogConfig) -> u64 {
    config.segment_bytes.min(i32::MAX as u64)
}

/// Validates a batch and returns the bytes to write, without offsets assigned.
fn prepared(bytes: Bytes, config: &LogConfig, origin: AppendOrigin, now_ms: i64) -> Result<BytesMut, AppendError> {
    let batch = validate::prepare(bytes, config, origin, now_ms)?;
    if batch.len() as u64 > segment_bytes(config) {
        let limit = usize::try_from(segment_bytes(config)).unwrap_or(usize::MAX);
        return Err(AppendError::LargerThanSegment { size: batch.len(), limit });
    }
    Ok(batch)
}
