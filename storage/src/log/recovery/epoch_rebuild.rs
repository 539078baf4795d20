//! Places the leader epochs that start in an offset gap, when the epochs are rebuilt from the batches.
//!
//! An epoch that starts too late lets a follower keep uncommitted records of the epoch before it. One that starts too early only
//! makes a follower that ends in the gap ask for an election.

use std::cell::Cell;

use protocol::records::Batch;

use crate::metadata_files::leader_epochs::LeaderEpochs;

pub(crate) struct EpochRebuild {
    /// What the file has. Its checksum is saved later, so after a power loss it is usually right nonetheless.
    unconfirmed: LeaderEpochs,
    /// The offset after the previous batch, which may be in an earlier segment.
    end_offset: Cell<i64>,
}

impl EpochRebuild {
    pub(super) fn new(unconfirmed: LeaderEpochs, first_offset: i64) -> EpochRebuild {
        EpochRebuild { unconfirmed, end_offset: Cell::new(first_offset) }
    }

    /// Adds the epochs that start between the previous batch and this one.
    pub(super) fn assign_in_gap(&self, epochs: &mut LeaderEpochs, batch: &Batch<'_>) {
        let (gap_start, last_epoch) = (self.end_offset.replace(batch.next_offset()), batch.partition_leader_epoch());
        if gap_start >= batch.base_offset() {
            return;
        }
        for &(epoch, start) in self.unconfirmed.starting_in(gap_start..=batch.base_offset()) {
            if epoch <= last_epoch {
                epochs.assign_if_newer(epoch, start);
            }
        }
        epochs.assign_if_newer(last_epoch, gap_start);
    }
}
