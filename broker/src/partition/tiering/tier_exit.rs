//! What a replica knows about its own log while and after its partition leaves tiered storage.

use state::cluster::PartitionState;
use tracing::debug;

use crate::mutex::lock;
use crate::partition::Partition;

impl Partition {
    /// Whether the partition is tiered only until its replicas start at the same offset. See [`state::replica::TierExitStep`].
    pub(crate) fn is_leaving_tier(&self) -> bool {
        lock(&self.backup.fields).is_leaving_tier()
    }

    /// While the partition leaves tiered storage, the offset from which the local log has all tiered records and keeps them.
    pub(crate) fn settled_local_start(&self) -> Option<i64> {
        let tier = self.tier().filter(|_| self.is_leaving_tier())?;
        let _eviction = self.backup.eviction.try_lock().ok()?;
        let is_settled = self.log_end_offset() >= tier.end_offset && !self.has_unsaved_log_start();
        is_settled.then(|| self.log().log_start_offset())
    }

    /// Records in the partition's directory why the log starts where it does, so that a disk snapshot says so too. Evicting is
    /// the remedy for a full disk, so a failure does not stop it, and the next one tries again. Blocks on the disk.
    pub(crate) fn record_eviction(&self, is_evicted: bool) {
        if let Err(error) = self.log().set_evicted(is_evicted) {
            debug!(partition = %self, %error, "cannot record whether the log has evicted records");
        }
    }

    /// Whether this log has evicted records that every replica had when the partition left tiered storage. The disk was then
    /// rolled back, and nothing else shows that if the broker has not restarted in between. Blocks on the disk.
    pub(crate) fn predates_tier_exit(&self, state: &PartitionState) -> bool {
        let Some((log_start, tiered_end)) = state.left_tier_at.zip(state.evicted_below) else { return false };
        self.tier().is_none()
            && (log_start + 1..=tiered_end).contains(&self.log().log_start_offset())
            && self.log().is_evicted().unwrap_or(true)
    }

    /// Whether this log lacks records because it dates from when the partition was tiered, as a restored copy may. Only the
    /// first comparison counts, because a follower whose disk is nearly full also deletes records by itself.
    pub(crate) fn has_evicted_too_much(&self, leader_log_start: i64) -> bool {
        let mut fields = lock(&self.backup.fields);
        let Some(evicted_below) = fields.evicted_below.filter(|_| fields.tier().is_none()) else { return false };
        let is_too_late = || (leader_log_start + 1..=evicted_below).contains(&self.log().log_start_offset());
        *fields.starts_too_late.get_or_insert_with(is_too_late)
    }

    /// Whether this replica must stay out of the ISR until it has passed [`Partition::has_evicted_too_much`].
    pub(in crate::partition) fn may_have_evicted_too_much(&self) -> bool {
        let fields = lock(&self.backup.fields);
        fields.has_reported_loss
            && fields.tier().is_none()
            && fields.starts_too_late != Some(false)
            && (1..=fields.evicted_below.unwrap_or(0)).contains(&self.log().log_start_offset())
    }
}
