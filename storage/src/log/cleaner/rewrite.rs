//! Rewrites segments without their superseded records.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::BytesMut;
use protocol::records::{Batch, BatchBuilder, BatchError, Record, RecordSet};
use tracing::warn;

use super::offset_map::OffsetMap;
use super::transactions::{CleanerTransactions, MarkerRetention};
use super::{CLEANED_SUFFIX, PassThrottle};
use crate::config::LogConfig;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::producers::LastRecord;
use crate::segment::{BatchSummary, Segment};
use crate::spill::{DecompressError, decompress};

/// The maximum number of segments that compaction merges into one, because their files are all held open while they are
/// replaced.
const GROUP_MAX_SEGMENTS: usize = 64;
/// The size of the write buffer.
const WRITE_BUFFER_BYTES: usize = 256 << 10;
/// A batch whose uncompressed size exceeds this is compressed as a stream, which takes two passes over its records.
const BUFFERED_MAX_BYTES: usize = 1 << 20;

/// The context for rewriting segments in one compaction pass.
pub(super) struct Rewriter<'a> {
    pub(super) log: &'a PartitionLog,
    pub(super) config: Arc<LogConfig>,
    pub(super) map: &'a OffsetMap,
    /// The exclusive end of the offsets that the key-to-offset map covers.
    pub(super) end: i64,
    /// Expired tombstones and markers are dropped only below this offset.
    pub(super) tombstone_end_offset: i64,
    pub(super) now_ms: i64,
    /// The last batch of each active producer, which must be retained.
    pub(super) producers: BTreeMap<i64, LastRecord>,
    pub(super) throttle: &'a PassThrottle<'a>,
}

/// The outcome of a rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RewriteOutcome {
    /// The new segment is byte-identical to the old segments.
    Unchanged,
    /// Records were removed, or a delete horizon was set.
    Changed,
    /// The pass was aborted, and the new segment is incomplete.
    Interrupted,
}

/// What to do with a batch.
enum BatchRetention {
    Keep,
    Drop,
    Replace(BytesMut),
}

impl Rewriter<'_> {
    /// Returns how many leading `segments` fit into one segment. The last of `segments` is not counted; it only
    /// supplies the end offset of the segment before it.
    pub(super) fn group_length(&self, segments: &[Arc<Segment>]) -> usize {
        let limit_bytes = self.config.segment_bytes.min(i32::MAX as u64);
        let (mut bytes, mut index_bytes) = (0, 0);
        let fits = |pair: &&[Arc<Segment>]| {
            bytes += pair[0].size();
            index_bytes += pair[0].index_bytes();
            bytes <= limit_bytes
                && index_bytes <= self.config.segment_index_bytes
                && segments[0].can_hold(pair[1].base_offset() - 1)
        };
        segments.windows(2).take(GROUP_MAX_SEGMENTS).take_while(fits).count().max(1)
    }

    /// Rewrites a group of consecutive segments into a new, durable segment that is not part of the log yet. The last
    /// of `segments` is not rewritten; it only supplies the group's end offset.
    pub(super) fn run(
        &self,
        segments: &[Arc<Segment>],
        transactions: &mut CleanerTransactions,
    ) -> Result<(Segment, RewriteOutcome), StorageError> {
        let disk = &*self.log.shared.disk;
        let base = segments[0].base_offset();
        let segment = Segment::create_with_suffix(disk, self.log.path(), base, self.now_ms, CLEANED_SUFFIX)?;
        match self.fill(&segment, segments, transactions) {
            Ok(outcome) => Ok((segment, outcome)),
            Err(error) => {
                segment.discard_after_failure(disk);
                Err(error)
            }
        }
    }

    fn fill(
        &self,
        target: &Segment,
        segments: &[Arc<Segment>],
        transactions: &mut CleanerTransactions,
    ) -> Result<RewriteOutcome, StorageError> {
        let disk = &*self.log.shared.disk;
        let mut output = SegmentWriter {
            target,
            disk,
            buffer: Vec::new(),
            written: 0,
            index_interval_bytes: self.config.index_interval_bytes,
        };
        let mut outcome = RewriteOutcome::Unchanged;
        for pair in segments.windows(2) {
            let segment = &pair[0];
            let file = segment.note_damage(segment.file(disk))?;
            transactions.load_aborted(self.log, segment.base_offset(), pair[1].base_offset())?;
            let mut failed = None;
            // Dropping either of two overlapping batches would erase the evidence that one has a wrong base offset.
            segment.scan_verified(&*file, 0, |batch| {
                match self.rewrite_batch(batch, transactions, &mut output) {
                    Ok(RewriteOutcome::Unchanged) => {}
                    Ok(other) => outcome = other,
                    Err(error) => failed = Some(error),
                }
                let is_over = failed.is_some() || outcome == RewriteOutcome::Interrupted;
                if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if let Some(error) = failed {
                return Err(error);
            }
            if outcome == RewriteOutcome::Interrupted {
                return Ok(outcome);
            }
            target.touch(segment.last_append_ms());
        }
        output.finish()?;
        Ok(outcome)
    }

    fn rewrite_batch(
        &self,
        batch: &Batch<'_>,
        transactions: &mut CleanerTransactions,
        output: &mut SegmentWriter<'_>,
    ) -> Result<RewriteOutcome, StorageError> {
        let filtered = if batch.is_control() {
            let marker = transactions.on_control_batch(batch);
            if let MarkerRetention::Needed(Some(txn)) = marker {
                output.target.add_aborted(output.disk, &txn);
            }
            self.filter_marker(batch, marker)
        } else {
            let is_aborted = transactions.on_data_batch(batch);
            self.filter_batch(batch, is_aborted)
        };
        let retention = match filtered {
            Ok(retention) => retention,
            Err(DecompressError::Spill(error)) => return Err(StorageError::io("spill to", self.log.path())(error)),
            Err(DecompressError::Batch(error)) => {
                let offset = batch.base_offset();
                warn!(
                    partition = %self.log.partition, offset, %error,
                    "failed to decompress a batch; compaction keeps it unchanged"
                );
                BatchRetention::Keep
            }
        };
        let mut bytes = batch.size_bytes();
        let outcome = match retention {
            BatchRetention::Keep => {
                output.push(batch.as_bytes(), BatchSummary::from_batch(batch))?;
                bytes *= 2;
                RewriteOutcome::Unchanged
            }
            BatchRetention::Drop => RewriteOutcome::Changed,
            BatchRetention::Replace(new) => {
                let summary = Batch::parse(&new).map(|new| BatchSummary::from_batch(&new));
                output.push(&new, summary.expect("a rebuilt batch is valid"))?;
                bytes += new.len();
                RewriteOutcome::Changed
            }
        };
        Ok(if self.throttle.throttle(bytes as u64) { outcome } else { RewriteOutcome::Interrupted })
    }

    fn may_be_last(&self, batch: &Batch<'_>, record: LastRecord) -> bool {
        self.producers.get(&batch.producer_id()).is_some_and(|last| [record, LastRecord::Uncommitted].contains(last))
    }

    fn filter_marker(&self, batch: &Batch<'_>, marker: MarkerRetention) -> Result<BatchRetention, DecompressError> {
        // Keep a producer's last marker: without it, an idle producer's old epoch would no longer be fenced.
        let is_last = self.may_be_last(batch, LastRecord::Marker(batch.producer_epoch()));
        if batch.last_offset() >= self.end || marker != MarkerRetention::Unneeded || is_last {
            return Ok(BatchRetention::Keep);
        }
        match batch.delete_horizon_ms() {
            _ if batch.record_count() == 0 => Ok(BatchRetention::Drop),
            Some(_) if self.has_expired(batch) => Ok(BatchRetention::Drop),
            Some(_) => Ok(BatchRetention::Keep),
            None => {
                let builder = BatchBuilder::like(batch).delete_horizon(self.delete_horizon_ms());
                Ok(BatchRetention::Replace(copy_retained(&self.records(batch)?, builder, |_| true)?))
            }
        }
    }

    fn filter_batch(&self, batch: &Batch<'_>, is_aborted: bool) -> Result<BatchRetention, DecompressError> {
        if batch.base_offset() >= self.end {
            return Ok(BatchRetention::Keep);
        }
        // Keep a producer's last batch: without it, the producer would get an out-of-order sequence error after a
        // broker restart.
        let is_last = batch.has_producer_id() && self.may_be_last(batch, LastRecord::Data(batch.last_offset()));
        if batch.record_count() == 0 {
            return Ok(if is_last { BatchRetention::Keep } else { BatchRetention::Drop });
        }
        if is_aborted {
            let emptied = || BatchRetention::Replace(BatchBuilder::like(batch).build());
            return Ok(if is_last { emptied() } else { BatchRetention::Drop });
        }
        let records = self.records(batch)?;
        let drop_tombstones = self.has_expired(batch);
        let (mut total, mut kept, mut has_tombstones) = (0, 0, false);
        for record in &records {
            let record = record?;
            total += 1;
            if self.should_retain(&record, drop_tombstones) {
                kept += 1;
                has_tombstones |= record.value.is_none();
            }
        }
        // Set the delete horizon (the time after which tombstones may be dropped) only if the key-to-offset map covers
        // the whole batch.
        let sets_horizon = has_tombstones && !batch.has_delete_horizon() && batch.last_offset() < self.end;
        if kept == 0 && !is_last {
            return Ok(BatchRetention::Drop);
        }
        if kept == total && !sets_horizon {
            return Ok(BatchRetention::Keep);
        }
        Ok(BatchRetention::Replace(self.rebuild_batch(batch, &records, drop_tombstones, sets_horizon)?))
    }

    /// Whether the batch's tombstones, or its marker, may be dropped.
    fn has_expired(&self, batch: &Batch<'_>) -> bool {
        batch.last_offset() < self.tombstone_end_offset
            && batch.delete_horizon_ms().is_some_and(|horizon_ms| horizon_ms <= self.now_ms)
    }

    fn records<'b>(&self, batch: &Batch<'b>) -> Result<RecordSet<'b>, DecompressError> {
        decompress(batch, self.log.shared.limits.decompress_bytes, self.log.path())
    }

    /// Whether to retain a record: it is the latest for its key according to the key-to-offset map, and not an expired
    /// tombstone.
    fn should_retain(&self, record: &Record<'_>, drop_tombstones: bool) -> bool {
        if record.offset >= self.end {
            return true;
        }
        // Drop records without a key; they were written before compaction was enabled for the topic.
        let Some(key) = record.key else { return false };
        let is_last = self.map.get(key).is_none_or(|last| last <= record.offset);
        is_last && !(drop_tombstones && record.value.is_none())
    }

    fn rebuild_batch(
        &self,
        batch: &Batch<'_>,
        records: &RecordSet<'_>,
        drop_tombstones: bool,
        sets_horizon: bool,
    ) -> Result<BytesMut, BatchError> {
        let mut builder = BatchBuilder::like(batch);
        if let Some((codec, level)) = self.config.compression.filter(|(codec, _)| *codec == batch.codec()) {
            builder = builder.codec(codec, level);
        }
        if sets_horizon {
            builder = builder.delete_horizon(self.delete_horizon_ms());
        }
        copy_retained(records, builder, |record| self.should_retain(record, drop_tombstones))
    }

    /// Returns the delete horizon for tombstones and transaction markers that compaction sees for the first time: the
    /// time after which they may be dropped.
    fn delete_horizon_ms(&self) -> i64 {
        let retention_ms = i64::try_from(self.config.delete_retention_ms).unwrap_or(i64::MAX);
        self.now_ms.saturating_add(retention_ms)
    }
}

/// Builds a batch from the retained records.
fn copy_retained(
    records: &RecordSet<'_>,
    mut builder: BatchBuilder,
    should_retain: impl Fn(&Record<'_>) -> bool,
) -> Result<BytesMut, BatchError> {
    let out_of_order = |_| BatchError::InvalidRecord { index: 0, reason: "offsets within a batch must increase" };
    if records.uncompressed_bytes() > BUFFERED_MAX_BYTES {
        records.iter().try_for_each(|record| record.map(drop))?;
        return builder.build_from(records.iter().map_while(Result::ok).filter(&should_retain)).map_err(out_of_order);
    }
    for record in records {
        let record = record?;
        if should_retain(&record) {
            builder.append_record(&record).map_err(out_of_order)?;
        }
    }
    Ok(builder.build())
}

/// A buffered writer for a segment that has no readers yet.
struct SegmentWriter<'a> {
    target: &'a Segment,
    disk: &'a dyn Disk,
    buffer: Vec<u8>,
    written: u64,
    index_interval_bytes: u64,
}

impl SegmentWriter<'_> {
    fn push(&mut self, batch: &[u8], summary: BatchSummary) -> Result<(), StorageError> {
        let position = self.written + self.buffer.len() as u64;
        // Recompression can make a batch larger, but only corrupt data can make the segment exceed its maximum size or
        // offset range.
        if position + batch.len() as u64 > i32::MAX as u64 || !self.target.can_hold(summary.last_offset) {
            let reason = "its batches exceed the segment size after recompression".to_owned();
            return Err(StorageError::Corrupt { path: self.target.path().to_owned(), position, reason });
        }
        self.buffer.extend_from_slice(batch);
        self.target.publish(self.disk, summary, self.index_interval_bytes);
        if self.buffer.len() >= WRITE_BUFFER_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), StorageError> {
        let file = self.target.file(self.disk)?;
        file.write_at(&self.buffer, self.written).map_err(StorageError::io("write", self.target.path()))?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Writes the remaining bytes and fsyncs the segment.
    fn finish(mut self) -> Result<(), StorageError> {
        self.write()?;
        self.target.seal(self.disk)?;
        self.target.file(self.disk)?.sync().map_err(StorageError::io("flush", self.target.path()))?;
        self.target.close();
        Ok(())
    }
}
