//! Notices that a replica's files were replaced by a copy from before a truncation, or from another topic.
//!
//! Such a copy can be as long as the log that it replaces, so no offset or size shows the loss. Its leader epochs or its
//! timestamps do.

use std::ops::Range;
use std::sync::Arc;

use tracing::warn;

use super::Checkpointed;
use super::epoch_rebuild::EpochRebuild;
use super::segment_loader::SegmentLoader;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::metadata_files::deletion_marker;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::segment::Segment;

impl Checkpointed<'_> {
    /// Checks that the active segment has the batches of the last epoch, and not those that they replaced. A read or the scrubber
    /// would find most of these too, but only after the replica has joined the ISR.
    pub(super) fn check_last_epoch(
        &self,
        disk: &dyn Disk,
        segments: &[Arc<Segment>],
        epochs: &LeaderEpochs,
        end: i64,
    ) -> Result<(), StorageError> {
        let Some(active) = segments.last().filter(|active| self.is_replicated && active.size() > 0) else {
            return Ok(());
        };
        let Some(&(_, epoch_start)) = epochs.starting_in(0..=end - 1).last() else { return Ok(()) };
        let low_batch_at = |offset: i64| -> Result<_, StorageError> {
            let header = active.header_of(disk, offset.max(active.base_offset()))?;
            Ok(header.filter(|header| Some(header.leader_epoch) < epochs.epoch_for_offset(header.last_offset)))
        };
        let Some(last) = low_batch_at(end - 1)? else { return Ok(()) };
        match (low_batch_at(epoch_start)?, low_batch_at(last.base_offset - 1)?) {
            (Some(first), Some(previous)) if previous.position < last.position => Err(StorageError::Corrupt {
                path: active.path().to_owned(),
                position: first.position.min(previous.position),
                reason: "the segment was replaced: its last batches have an earlier leader epoch than they had"
                    .to_owned(),
            }),
            _ => Ok(()),
        }
    }

    /// Restricts the scanned `epochs` to the log and saves them. Reports a possible loss if the inventory has recorded others.
    /// The segments have the offsets from `first` to `end`.
    pub(super) fn finish_epochs(
        &self,
        loader: &SegmentLoader<'_>,
        epochs: &mut LeaderEpochs,
        deleted_end: Option<i64>,
        Range { start: first, end }: Range<i64>,
    ) -> Result<(), StorageError> {
        // A power loss can leave an outdated checksum, which the file then does not match.
        let is_checksum_current = self.clean || !self.has_rebooted || loader.epoch_rebuild.is_none();
        // Without their file, the epochs of compacted and deleted batches cannot be rebuilt, so a difference proves nothing.
        let is_comparable = is_checksum_current && loader.epoch_rebuild.is_none_or(EpochRebuild::has_stored_epochs);
        // The recorded epochs may include one without records, and never include those of deleted records.
        let differs = |epochs: &LeaderEpochs| self.has_recorded_epochs(epochs, self.recovery_point) == Some(false);
        let has_differed = differs(epochs);
        // The scan also assigns epochs to deleted records. Remove those, as evidence of the deletion if its checkpoint is lost.
        epochs.restrict_to(deleted_end.filter(|offset| *offset < end).unwrap_or(i64::MIN)..end);
        if self.is_replicated && is_comparable && has_differed && differs(epochs) {
            // A follower compares only its last epoch with the leader, which suffices only if all its files are of one time.
            let last_flushed = self.recovery_point.min(end) - 1;
            let stored_epoch = loader.epoch_rebuild.and_then(|rebuild| rebuild.stored_epoch(last_flushed));
            if stored_epoch.is_some() && stored_epoch < epochs.epoch_for_offset(last_flushed) {
                let reason = "some of its files were replaced by earlier ones, with other records".to_owned();
                return Err(StorageError::Corrupt { path: loader.dir.to_owned(), position: 0, reason });
            }
            // A deletion records its epochs before it removes a segment. The other replicas would take this start for one.
            let start = self.log_start_offset.max(self.recorded_start_offset.unwrap_or(i64::MAX));
            if start < first && first < end && !deletion_marker::exists(loader.disk, loader.dir, first)? {
                let reason = format!("it was replaced by a copy that lacks the records before offset {first}");
                return Err(StorageError::Corrupt { path: loader.dir.to_owned(), position: 0, reason });
            }
            warn!(
                log = %loader.dir.display(),
                "the log has other leader epochs than it had, so it is compared with the other replicas; check the disk"
            );
            (self.before_truncation)();
            // It would vouch for the other records in an election.
            (self.lower_high_watermark)(self.log_start_offset.max(0))?;
        }
        epochs.save(loader.disk, loader.dir)
    }
}

impl SegmentLoader<'_> {
    /// Whether a replica's closed `segment` lacks the maximum timestamp that its indexes name. Only a rebuild tells that from
    /// damage to an index.
    pub(super) fn may_be_replaced(&self, segment: &Segment) -> bool {
        self.is_replicated && segment.lacks_max_timestamp(self.disk)
    }

    /// Checks a replica's closed `segment`, whose indexes were rebuilt because they are damaged or belong to another copy. If
    /// the rebuild `is_exact`, only other records explain a difference from the manifest.
    pub(super) fn check_rebuilt(
        &self,
        segment: &Segment,
        epochs: &LeaderEpochs,
        end: i64,
        is_exact: bool,
    ) -> Result<(), StorageError> {
        if self.manifest.matches_indexes(segment) {
            return Ok(());
        }
        let last = segment.header_of(self.disk, end - 1)?;
        let has_low_epoch =
            last.is_some_and(|last| Some(last.leader_epoch) < epochs.epoch_for_offset(last.last_offset));
        if !is_exact && !has_low_epoch {
            return Ok(());
        }
        let reason = "the segment was replaced: it has other timestamps than it had".to_owned();
        Err(StorageError::Corrupt { path: segment.path().to_owned(), position: 0, reason })
    }
}
