//! What a mirror does to the log of a partition that this broker leads.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use foundation::clock::stamp_ms;
use foundation::error::AppendRejection;
use protocol::records::{EndTxnMarker, MarkerPosition, control_batch, is_mirrored_epoch};
use storage::{ProducerState, StorageError};
use tokio::sync::oneshot;

use super::append::{AckCondition, append};
use super::{DurabilityResult, Partition, Trim};

impl Partition {
    /// Whether the partition is a read-only copy of another cluster's.
    pub fn is_mirrored(&self) -> bool {
        is_mirrored_epoch(self.leader_epoch())
    }

    /// Whether records are deleted when the source deletes them, in place of the topic's retention. A copy whose source is
    /// gone thus keeps everything.
    pub fn follows_source_start(&self) -> bool {
        self.is_mirrored() && !self.is_protected.load(Ordering::Acquire)
    }

    /// Appends batches at their own offsets, if the log ends at `end_offset`. Returns a receiver for their commit, unless that
    /// needs no wait. Blocks on the disk.
    pub fn append_mirrored(
        self: &Arc<Self>,
        batches: &[u8],
        end_offset: i64,
        leader_epoch: i32,
    ) -> Result<Option<oneshot::Receiver<DurabilityResult>>, AppendRejection> {
        if !self.dir().space.admit(batches.len()) {
            self.dir().total_retention.request_check();
            return Err(AppendRejection::DiskNearlyFull);
        }
        let appended = append(self, batches.len(), leader_epoch, AckCondition::COMMITTED, |log| {
            log.append_mirrored(batches, end_offset, leader_epoch, stamp_ms())
        });
        appended.map(|(_, committed)| committed)
    }

    /// The end of the records that are committed, and flushed on this broker.
    pub fn safe_end_offset(&self) -> i64 {
        self.high_watermark().min(self.log().durable_offset())
    }

    /// The open transactions that mirrored batches have begun. Only those have no sequence numbers. Blocks on a writer.
    pub fn mirrored_transactions(&self) -> Vec<ProducerState> {
        let mut producers = self.log().first_open_txn_offset().map(|_| self.log().producers()).unwrap_or_default();
        producers.retain(|producer| producer.current_txn_start_offset.is_some() && producer.last_sequence < 0);
        producers
    }

    /// How far the log start offset may follow the source's now. As with retention, records wait for a restore point.
    pub fn deletable_end_offset(&self, source_start: i64) -> i64 {
        let limit = if self.follows_source_start() { self.restorable_end_offset() } else { 0 };
        source_start.min(self.high_watermark()).min(limit)
    }

    /// Durably deletes the records below `offset`, which the source has deleted. Blocks on the disk.
    pub fn follow_source_start(self: &Arc<Self>, offset: i64, source_start: i64) -> Result<(), StorageError> {
        self.delete_records_durably(offset, Trim::SourceStart(source_start))
    }
}

/// Returns a marker that aborts each of these transactions, at consecutive offsets from `first_offset`.
pub fn abort_markers(transactions: &[ProducerState], first_offset: i64) -> Bytes {
    let marker = |(offset, producer): (i64, &ProducerState)| {
        let position = MarkerPosition { offset, leader_epoch: -1, timestamp: stamp_ms() };
        let abort = EndTxnMarker { committed: false, coordinator_epoch: 0 };
        control_batch(abort, producer.producer_id, producer.producer_epoch, position)
    };
    (first_offset..).zip(transactions).flat_map(marker).collect()
}
