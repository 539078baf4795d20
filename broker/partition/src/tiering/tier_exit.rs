//! What a replica knows about its own log while and after its partition leaves tiered storage.

use foundation::mutex::lock;
use state::cluster::Image;
use storage::StorageError;
use tracing::warn;

use super::backup_state::Fields;
use crate::Partition;

/// The outcome of the latest [`Partition::mark_tiered`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum TieredMarker {
    #[default]
    Unknown,
    Written(bool),
    Failed,
}

impl Partition {
    /// Whether the partition is tiered only until its replicas start at the same offset. See [`state::replica::TierExitStep`].
    pub fn is_leaving_tier(&self) -> bool {
        lock(&self.backup.fields).is_leaving_tier()
    }

    /// While the partition leaves tiered storage, the offset from which the local log has all tiered records and keeps them.
    pub fn settled_local_start(&self) -> Option<i64> {
        let tier = self.tier().filter(|_| self.is_leaving_tier())?;
        let _eviction = self.backup.eviction.try_lock().ok()?;
        let is_settled = self.log_end_offset() >= tier.end_offset && !self.has_unsaved_log_start();
        is_settled.then(|| self.log().log_start_offset())
    }

    /// Whether the partition is tiered and is not leaving tiered storage.
    pub(crate) fn may_evict(&self) -> bool {
        lock(&self.backup.fields).may_evict()
    }

    /// Records in the partition's directory whether its start may be an eviction, so that a disk snapshot says so too. Deleting
    /// is the remedy for a full disk, so a failure does not stop it. Blocks on the disk.
    pub(crate) fn mark_tiered(&self, is_tiered: bool) {
        let written = self.log().mark_tiered(is_tiered);
        let marker = if written.is_ok() { TieredMarker::Written(is_tiered) } else { TieredMarker::Failed };
        let previous = std::mem::replace(&mut lock(&self.backup.fields).marker, marker);
        match written {
            Err(error) if previous != marker && !matches!(error, StorageError::Closed) => {
                warn!(partition = %self, %error, "failed to record whether the log is tiered; retrying; check the disk");
            }
            _ => {}
        }
    }

    /// Notes that the log was emptied to start at its leader's choice, which fetching it again would not change.
    pub(crate) fn on_reset_by_leader(&self, log_start: i64) {
        lock(&self.backup.fields).starts_too_late = Some(false);
        self.mark_tiered(self.may_evict() || self.tier().is_some_and(|tier| tier.start_offset < log_start));
    }

    /// Blocks on the disk if the marker is outdated.
    pub(crate) fn refresh_tiered_marker(&self) {
        let due = lock(&self.backup.fields).due_marker();
        due.into_iter().for_each(|is_tiered| self.mark_tiered(is_tiered));
    }

    /// Call this when the partition has left tiered storage. Returns whether this replica had no part in that, and then keeps it
    /// out of the ISR. A broker that applies metadata late can keep its log through a removal, the exit and a reassignment.
    pub(crate) fn check_missed_tier_exit(&self, image: &Image) -> bool {
        // The role is still that of the previous image.
        let state = image.topic_by_id(self.topic_id).and_then(|topic| topic.partition(self.index));
        let follows = state.is_some_and(|state| state.leader != self.shared.replication_queues.node_id);
        let has_missed = follows && self.predates_tier_exit();
        lock(&self.backup.fields).starts_too_late = has_missed.then_some(true);
        has_missed
    }

    /// Whether this log has evicted records that every replica had when the partition left tiered storage. The disk was then
    /// rolled back, and nothing else shows that if the broker has not restarted in between. Blocks on the disk.
    pub fn predates_tier_exit(&self) -> bool {
        let log_start = self.log().log_start_offset();
        let starts_late =
            |fields: &Fields| fields.left_tier_at.is_some_and(|start| fields.lacks_from(start, log_start));
        let starts_late = starts_late(&lock(&self.backup.fields));
        starts_late && self.log().is_marked_tiered().unwrap_or(true)
    }

    /// Whether this log lacks records because it dates from before the partition left tiered storage, as a restored copy may. Only
    /// the first comparison counts, because a follower whose disk is nearly full also deletes records by itself.
    pub fn has_evicted_too_much(&self, leader_log_start: i64) -> bool {
        let mut fields = lock(&self.backup.fields);
        let is_too_late = fields.lacks_from(leader_log_start, self.log().log_start_offset());
        *fields.starts_too_late.get_or_insert(is_too_late)
    }

    /// Whether this replica must stay out of the ISR until it has passed [`Partition::has_evicted_too_much`].
    pub(crate) fn may_have_evicted_too_much(&self) -> bool {
        let fields = lock(&self.backup.fields);
        let may_be_late = || fields.has_reported_loss && fields.lacks_from(0, self.log().log_start_offset());
        fields.starts_too_late.unwrap_or_else(may_be_late)
    }
}

impl Fields {
    fn may_evict(&self) -> bool {
        self.tier().is_some() && !self.is_leaving_tier()
    }

    /// What the marker must be changed to. A tiered log gets it before it needs to evict, which may be when the disk has no room
    /// for it. A log that is in sync without tiered storage starts where the partition does.
    fn due_marker(&self) -> Option<bool> {
        let has_left = self.left_tier_at.is_some() && self.tier().is_none() && self.is_in_sync;
        let is_tiered = self.may_evict();
        ((is_tiered || has_left) && self.marker != TieredMarker::Written(is_tiered)).then_some(is_tiered)
    }

    /// Whether a log that starts at `log_start` may have left records from `offset` on to tiered storage that has been given up.
    /// If the partition is tiered again, it does not need those that have been uploaded since.
    fn lacks_from(&self, offset: i64, log_start: i64) -> bool {
        let needed_from = offset.max(self.tier().map_or(0, |tier| tier.end_offset));
        log_start > needed_from && Some(log_start) <= self.evicted_below
    }
}
