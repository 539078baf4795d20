//! Uses the saved leader epochs while they are rebuilt from the batches: for those that start in an offset gap, and in place
//! of a batch's own epoch if they are known to be right.
//!
//! An epoch that starts too late lets a follower keep uncommitted records of the epoch before it. One that starts too early only
//! makes a follower that ends in the gap ask for an election.

use std::cell::Cell;

use protocol::records::Batch;

use crate::metadata_files::leader_epochs::LeaderEpochs;

pub(crate) struct EpochRebuild {
    /// What the file has. Its checksum is saved later, so after a power loss it is usually right nonetheless.
    stored: LeaderEpochs,
    /// Below this offset, the last checksum that was saved confirms the file.
    confirmed_end_offset: i64,
    /// The offset after the previous batch, which may be in an earlier segment.
    end_offset: Cell<i64>,
}

impl EpochRebuild {
    pub(super) fn new(stored: LeaderEpochs, confirmed_end_offset: i64, first_offset: i64) -> EpochRebuild {
        EpochRebuild { stored, confirmed_end_offset, end_offset: Cell::new(first_offset) }
    }

    pub(super) fn has_stored_epochs(&self) -> bool {
        self.stored.start_offset().is_some()
    }

    pub(super) fn stored_epoch(&self, offset: i64) -> Option<i32> {
        self.stored.epoch_for_offset(offset)
    }

    /// The batch's epoch according to the confirmed part of the file. A batch that contradicts it is left to the scrubber.
    pub(super) fn confirmed_epoch(&self, batch: &Batch<'_>) -> Option<i32> {
        let offsets = batch.base_offset()..batch.next_offset();
        self.stored.epoch_for_batch(&offsets).filter(|_| offsets.end <= self.confirmed_end_offset)
    }

    /// Adds the epochs that start between the previous batch and this one, which belongs to `last_epoch`.
    pub(super) fn assign_in_gap(&self, epochs: &mut LeaderEpochs, batch: &Batch<'_>, last_epoch: i32) {
        let gap_start = self.end_offset.replace(batch.next_offset());
        if gap_start >= batch.base_offset() {
            return;
        }
        for &(epoch, start) in self.stored.starting_in(gap_start..=batch.base_offset()) {
            if epoch <= last_epoch {
                epochs.assign_if_newer(epoch, start);
            }
        }
        epochs.assign_if_newer(last_epoch, gap_start);
    }
}
