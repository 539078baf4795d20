//! Keeps a recovered high watermark from resting on a leader epoch that only the batches show.
//!
//! An election passes over the logs that lack the epoch at a replica's high watermark, and no checksum covers a batch's epoch.
//! So if the saved epochs differ there, the high watermark steps back by two batches. Whichever one batch is wrong, an epoch
//! that reaches the new high watermark is then right: `epoch_outliers.rs` corrects the earlier batches. It need not step
//! back beyond a recovery point whose epoch is saved.

use std::cell::Cell;

use super::Checkpointed;
use crate::error::StorageError;
use crate::metadata_files::leader_epochs::LeaderEpochs;

pub(crate) struct CommittedEpochCheck<'a> {
    checkpointed: Checkpointed<'a>,
    stored: LeaderEpochs,
    /// The base offsets of the last two scanned batches below the high watermark, oldest first.
    last_bases: Cell<[Option<i64>; 2]>,
}

impl<'a> CommittedEpochCheck<'a> {
    /// Returns `None` for an only replica, whose log is never compared.
    pub(super) fn new(checkpointed: Checkpointed<'a>, stored: Option<&LeaderEpochs>) -> Option<Self> {
        checkpointed.is_replicated.then(|| CommittedEpochCheck {
            checkpointed,
            stored: stored.cloned().unwrap_or_default(),
            last_bases: Cell::default(),
        })
    }

    pub(super) fn add_batch(&self, base_offset: i64) {
        if base_offset < self.checkpointed.high_watermark {
            self.last_bases.set([self.last_bases.get()[1], Some(base_offset)]);
        }
    }

    /// Call this before the epochs that were `recovered` up to `end` are saved. The next recovery trusts them.
    pub(super) fn before_save(&self, recovered: &LeaderEpochs, end: i64) -> Result<(), StorageError> {
        let Checkpointed { high_watermark, recovery_point, lower_high_watermark, .. } = self.checkpointed;
        let is_confirmed = |end: i64| recovered.epoch_for_offset(end - 1) == self.stored.epoch_for_offset(end - 1);
        let committed_end = high_watermark.min(end);
        match self.last_bases.get().into_iter().flatten().next() {
            Some(_) if is_confirmed(committed_end) => Ok(()),
            Some(offset) if recovery_point < committed_end && is_confirmed(recovery_point) => {
                lower_high_watermark(offset.max(recovery_point))
            }
            Some(offset) => lower_high_watermark(offset),
            None => Ok(()),
        }
    }
}
