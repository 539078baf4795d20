//! Takes back a leader epoch that recovery has adopted from one batch, when the next two batches contradict it.
//!
//! No checksum covers a batch's epoch. One that is too high would hide all later epochs, so an election could trust none of the
//! later records. A single lower epoch proves nothing, because it may be the wrong one itself.

use std::cell::Cell;

use crate::metadata_files::leader_epochs::LeaderEpochs;

#[derive(Default)]
pub(crate) struct EpochOutliers {
    /// The epochs and base offsets of the last batches, oldest first. They may be in different segments.
    recent: Cell<[Option<(i32, i64)>; 3]>,
}

impl EpochOutliers {
    /// Call this for each batch before its epoch is assigned. The outlier's batch is left for the scrubber to report.
    pub(super) fn discard_before(&self, epoch: i32, base_offset: i64, epochs: &mut LeaderEpochs) {
        let [before, suspect, after] = self.recent.get();
        self.recent.set([suspect, after, Some((epoch, base_offset))]);
        let (Some((suspect_epoch, suspect_offset)), Some((after_epoch, _))) = (suspect, after) else { return };
        let is_outlier = [after_epoch, epoch].iter().all(|later| (0..suspect_epoch).contains(later))
            && before.is_none_or(|(before_epoch, _)| before_epoch != suspect_epoch);
        if is_outlier
            && let Some(&(last_epoch, start)) = epochs.starting_in(0..=suspect_offset).last()
            && last_epoch == suspect_epoch
        {
            epochs.truncate_from_end(start);
            // The batch may belong to either neighbor's epoch, and an early start is the safe error (`epoch_rebuild.rs`).
            epochs.assign_if_newer(after_epoch, start);
        }
    }
}
