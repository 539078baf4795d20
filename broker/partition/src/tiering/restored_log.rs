//! Fills the log of a replica from a restore point. The replica has no role meanwhile.
//!
//! Every replica does this by itself, so each step must produce the same bytes on all of them, and be safe to repeat
//! after a crash.

use archive::PartitionPoint;
use bytes::Bytes;
use foundation::clock::stamp_ms;
use protocol::records::{BatchBuilder, EndTxnMarker, MarkerPosition, control_batch};
use storage::{AppendError, StorageError};

use crate::Partition;

/// Added to the restore point's leader epoch for the batches that the restore writes. The result is above any epoch of
/// the original cluster and below the restored cluster's, so a surviving consumer detects exactly where the log was cut.
const RESTORE_EPOCH_GAP: i32 = 5_000;

impl Partition {
    /// Makes the log start at `start_offset`, unless an earlier attempt got further. Returns the offset to continue at.
    pub fn begin_restore(&self, start_offset: i64) -> Result<i64, StorageError> {
        if self.log_end_offset() < start_offset {
            self.write_log(|_| self.skip_to(start_offset, &Bytes::new()))?;
        }
        Ok(self.log_end_offset())
    }

    /// Appends all of `batches`. Blocks on the disk.
    pub fn append_restored(&self, mut batches: Bytes) -> Result<(), AppendError> {
        while !batches.is_empty() {
            // An append stops before a corrupt batch, and the next one reports it.
            let appended = self.write_log(|log| log.append_as_follower(batches.clone(), i32::MAX, stamp_ms()))?;
            self.dir().total_retention.record_append(appended.bytes);
            batches = batches.slice(appended.bytes..);
        }
        Ok(())
    }

    /// Aborts the transactions that were open at the restore point, unless a mirror will copy their ends, and flushes the log.
    /// Blocks on the disk.
    pub fn finish_restore(
        &self,
        point: &PartitionPoint,
        timestamp: i64,
        stays_mirrored: bool,
    ) -> Result<(), AppendError> {
        let leader_epoch = point.leader_epoch.saturating_add(RESTORE_EPOCH_GAP);
        if self.log_end_offset() < point.end_offset {
            // The last records were compacted away or skipped. An empty batch keeps their offsets from being reused.
            let last_offset = point.end_offset - 1;
            let empty = BatchBuilder::new(last_offset).last_offset(last_offset).leader_epoch(point.leader_epoch);
            self.append_restored(empty.build().into())?;
        }
        let producers = if stays_mirrored { Vec::new() } else { self.log().producers() };
        for producer in producers.iter().filter(|producer| producer.current_txn_start_offset.is_some()) {
            let marker = EndTxnMarker { committed: false, coordinator_epoch: producer.coordinator_epoch.max(0) };
            let position = MarkerPosition { offset: self.log_end_offset(), leader_epoch, timestamp };
            let fencing_epoch = producer.producer_epoch.saturating_add(1);
            self.append_restored(control_batch(marker, producer.producer_id, fencing_epoch, position).into())?;
        }
        Ok(self.set_high_watermark(self.write_log(|log| log.flush())?)?)
    }
}
