//! How a partition's backup restricts its local log: what retention and compaction may remove.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use config::TopicConfig;
use foundation::clock::wall_ms;
use foundation::mutex::lock;
use state::cluster::{Image, Loss, PartitionBackup, PartitionId, TRANSACTIONS_TOPIC};
use storage::{CompactionLimits, CompactionStats, LocalRetention, StorageError, Throttler};
use tracing::{error, warn};

use super::tier_exit::TieredMarker;
use crate::Partition;

const NOT_TIERED: i64 = -1;

pub(crate) struct BackupState {
    /// The log start offset of a tiered partition, or [`NOT_TIERED`]. It lets requests avoid the lock.
    tiered_start_offset: AtomicI64,
    pub(super) fields: Mutex<Fields>,
    /// Held from the check of an eviction until the log start offset has moved.
    pub(crate) eviction: Mutex<()>,
    /// See [`Partition::lock_log_start`].
    log_start: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub(super) struct Fields {
    /// The state in the latest metadata image.
    uploaded: Option<Arc<PartitionBackup>>,
    /// Whether the cluster had ever used a bucket, as of that image.
    has_used_bucket: bool,
    /// Set if the topic has `remote.storage.enable`.
    local_retention: Option<LocalRetention>,
    /// Whether that image has other replicas, or had them when the partition began to leave tiered storage.
    leaves_tier_in_steps: bool,
    /// See [`state::cluster::PartitionState::evicted_below`].
    pub(super) evicted_below: Option<i64>,
    /// See [`state::cluster::PartitionState::left_tier_at`].
    pub(super) left_tier_at: Option<i64>,
    pub(super) marker: TieredMarker,
    /// Whether that image has this replica in the ISR.
    pub(super) is_in_sync: bool,
    /// Whether that image says that this replica has lost records, or is an older copy.
    pub(super) has_reported_loss: bool,
    /// Whether this log started too late when it was first compared with a leader's.
    pub(super) starts_too_late: Option<bool>,
    /// The high watermark when the latest attempt at a restore point started.
    point_start_offset: i64,
    /// The records below this offset are in a restore point. It is 0 until this broker has seen one complete.
    restorable_end_offset: i64,
    compaction_pauses: u32,
    is_compacting: bool,
    /// `ottla.backup.exclude`.
    is_excluded: bool,
    /// `ottla.retention.hold.until`.
    hold_until_ms: i64,
    tier_check: Option<TierCheck>,
}

/// A pending check that tiered storage still has the records of the local log. The rest is not evicted meanwhile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TierCheck {
    /// Whether the records are downloaded. Otherwise only the sizes of their objects are checked.
    pub reads_records: bool,
    /// The records below this offset have been checked.
    pub next_offset: i64,
    /// Whether it has stopped at records that tiered storage has lost.
    has_found_damage: bool,
    /// Tells a check from the one that it has replaced.
    restarts: u32,
}

impl Fields {
    pub(super) fn tier(&self) -> Option<&Arc<PartitionBackup>> {
        self.uploaded.as_ref().filter(|uploaded| uploaded.is_tiered && self.local_retention().is_some())
    }

    pub(super) fn is_leaving_tier(&self) -> bool {
        self.local_retention.is_none()
            && self.leaves_tier_in_steps
            && self.uploaded.as_ref().is_some_and(|uploaded| uploaded.is_tiered)
    }

    fn local_retention(&self) -> Option<LocalRetention> {
        let unlimited = LocalRetention { age_ms: None, size_bytes: None };
        self.local_retention.or(self.is_leaving_tier().then_some(unlimited))
    }

    /// Tiered records are in the backup, so they outrank `ottla.backup.exclude`.
    fn is_excluded(&self) -> bool {
        self.is_excluded && !self.is_leaving_tier()
    }
}

impl BackupState {
    pub(crate) fn new() -> BackupState {
        // A check that was requested before a restart is forgotten, so every log starts with one.
        let fields = Mutex::new(Fields { tier_check: Some(TierCheck::default()), ..Fields::default() });
        let tiered_start_offset = AtomicI64::new(NOT_TIERED);
        BackupState { tiered_start_offset, fields, eviction: Mutex::default(), log_start: Default::default() }
    }

    pub(crate) fn tiered_start_offset(&self) -> Option<i64> {
        Some(self.tiered_start_offset.load(Ordering::Acquire)).filter(|offset| *offset != NOT_TIERED)
    }

    pub(crate) fn configure(&self, config: &TopicConfig) {
        self.update(|fields| {
            fields.local_retention = config.local_retention;
            fields.is_excluded = config.is_excluded_from_backup;
            fields.hold_until_ms = config.retention_hold_until_ms;
        });
    }

    fn update(&self, change: impl FnOnce(&mut Fields)) {
        let mut fields = lock(&self.fields);
        change(&mut fields);
        self.tiered_start_offset.store(fields.tier().map_or(NOT_TIERED, |tier| tier.start_offset), Ordering::Release);
    }
}

/// Keeps new compaction passes from starting until it is dropped.
pub struct CompactionPause {
    partition: Arc<Partition>,
    /// Whether a pass was running. That pass stays below the last stable offset at which it started.
    pub was_compacting: bool,
}

impl Drop for CompactionPause {
    fn drop(&mut self) {
        lock(&self.partition.backup.fields).compaction_pauses -= 1;
    }
}

impl Partition {
    pub fn id(&self) -> PartitionId {
        PartitionId { topic_id: self.topic_id, partition: self.index }
    }

    pub fn last_stable_offset(&self) -> i64 {
        self.log().last_stable_offset(self.high_watermark())
    }

    /// Whether a backup includes the partition's records. A restore aborts all open transactions, and a coordinator that
    /// remembered them would let their producers commit the remainder.
    pub fn is_backed_up(&self) -> bool {
        self.topic() != TRANSACTIONS_TOPIC
    }

    /// Whether the topic has `ottla.backup.exclude`.
    pub fn is_excluded_from_backup(&self) -> bool {
        lock(&self.backup.fields).is_excluded()
    }

    /// Whether nothing may expire by time yet, because it has just been restored.
    pub fn is_retention_held(&self) -> bool {
        let until_ms = lock(&self.backup.fields).hold_until_ms;
        until_ms > 0 && wall_ms() < until_ms && !self.dir().space.is_scarce()
    }

    /// Returns whether the partition has left tiered storage since the previous image.
    pub(crate) fn apply_backup_state(&self, image: &Image) -> bool {
        let mut has_left_tier = false;
        let state = image.topic_by_id(self.topic_id).and_then(|topic| topic.partition(self.index));
        self.backup.update(|fields| {
            fields.leaves_tier_in_steps =
                state.is_some_and(|state| state.replicas.len() > 1 || state.kept_from.is_some());
            let node_id = self.shared.replication_queues.node_id;
            let loss = state.and_then(|state| state.log_election.loss_of(node_id));
            fields.is_in_sync = state.is_some_and(|state| state.isr.contains(&node_id));
            fields.left_tier_at = state.and_then(|state| state.left_tier_at);
            fields.has_reported_loss = loss > Some(Loss::Unflushed);
            let evicted_below = state.and_then(|state| state.evicted_below);
            let uploaded = image.partition_backup(self.id()).cloned();
            // It may be tiered again already.
            has_left_tier = fields.uploaded.as_ref().is_some_and(|before| before.is_tiered)
                && (uploaded.as_ref().is_some_and(|now| !now.is_tiered) || fields.evicted_below != evicted_below);
            (fields.uploaded, fields.evicted_below) = (uploaded, evicted_below);
            fields.has_used_bucket = image.backup().is_some();
        });
        has_left_tier
    }

    /// Whether the topic has `remote.storage.enable`, or the partition [is leaving](Partition::is_leaving_tier) tiered storage.
    /// [`Partition::tier`] follows once the leader has recorded the setting.
    pub fn is_tiering_enabled(&self) -> bool {
        self.local_retention().is_some()
    }

    /// Held while records are deleted, first in the metadata and then in the log, and while the partition enters tiered storage.
    /// That copies the log's start into the metadata, and would undo the first half of a deletion.
    pub async fn lock_log_start(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.backup.log_start.lock().await
    }

    /// The offset below which replicas need no records, because those stay in tiered storage or have been deleted. A leader that
    /// was down during a deletion may still have them.
    pub fn replication_start_offset(&self) -> i64 {
        self.tier().map_or(0, |tier| if self.is_leaving_tier() { tier.start_offset } else { tier.end_offset })
    }

    /// Whether a replica's local log may start later than the partition. Otherwise the metadata has no log start offset.
    pub(crate) fn may_have_evicted(&self) -> bool {
        let fields = lock(&self.backup.fields);
        fields.local_retention().is_some() && fields.has_used_bucket
    }

    /// The records in tiered storage, if the partition is tiered.
    pub fn tier(&self) -> Option<Arc<PartitionBackup>> {
        self.backup.tiered_start_offset().and_then(|_| lock(&self.backup.fields).tier().cloned())
    }

    /// The offset below which a topic with `remote.storage.enable` may remove local segments.
    pub(crate) fn evictable_end_offset(&self) -> i64 {
        let uploaded_offset = self.replication_start_offset();
        self.tier_check().map_or(uploaded_offset, |check| check.next_offset.min(uploaded_offset))
    }

    pub fn tier_check(&self) -> Option<TierCheck> {
        lock(&self.backup.fields).tier_check
    }

    /// Stops eviction until the local records have been found in tiered storage, or uploaded again.
    pub fn request_tier_check(&self, reads_records: bool) {
        let check = &mut lock(&self.backup.fields).tier_check;
        let old = check.unwrap_or_default();
        let reads_records = reads_records || old.reads_records;
        *check = Some(TierCheck { reads_records, next_offset: 0, restarts: old.restarts.wrapping_add(1), ..old });
    }

    pub fn on_tier_damage_found(&self) {
        lock(&self.backup.fields).tier_check.iter_mut().for_each(|check| check.has_found_damage = true);
    }

    /// Copies the records that tiered storage has lost out of a log that is about to be emptied. Blocks on the disk.
    pub(crate) fn save_records_lost_from_tier(&self) {
        let Some(check) = self.tier_check().filter(|check| check.has_found_damage) else { return };
        match self.copy_tail(check.next_offset) {
            Ok(copy) => {
                error!(partition = %self, copy = %copy.display(), "cannot upload records that tiered storage has lost; a copy of them is kept")
            }
            Err(error) => {
                error!(partition = %self, %error, "cannot upload or copy records that tiered storage has lost")
            }
        }
    }

    /// Records the progress of `check`, or with `None` its end. Returns false if it has been restarted since.
    pub fn advance_tier_check(&self, check: TierCheck, next_offset: Option<i64>) -> bool {
        let current = &mut lock(&self.backup.fields).tier_check;
        let is_current = current.is_some_and(|current| current.restarts == check.restarts);
        if is_current {
            *current = next_offset.map(|next_offset| TierCheck { next_offset, has_found_damage: false, ..check });
            self.dir().total_retention.request_check();
        }
        is_current
    }

    /// Called on every replica before the leader notes its end for a restore point, which may not include the partition.
    pub fn on_restore_point_started(&self, is_included: bool) {
        let (high_watermark, mut fields) = (self.high_watermark(), lock(&self.backup.fields));
        fields.point_start_offset = if is_included { high_watermark } else { fields.restorable_end_offset };
    }

    pub(crate) fn on_restore_point_completed(&self) {
        let mut fields = lock(&self.backup.fields);
        fields.restorable_end_offset = fields.point_start_offset;
    }

    /// Whether the cluster has a bucket in which this partition belongs.
    pub(crate) fn has_backup(&self) -> bool {
        // An excluded log counts until its slices are given up, because it could otherwise continue after a gap.
        let is_given_up = |fields: &Fields| {
            fields.is_excluded() && fields.uploaded.as_ref().is_none_or(|uploaded| uploaded.manifest.is_none())
        };
        self.shared.remote.get().is_some_and(|remote| remote.is_writable())
            && self.is_backed_up()
            && !is_given_up(&lock(&self.backup.fields))
    }

    /// The offset from which records may be missing from the bucket, or `None` if the partition has no backup.
    pub(crate) fn uploaded_end_offset(&self) -> Option<i64> {
        let (has_backup, fields) = (self.has_backup(), lock(&self.backup.fields));
        let slices_end_offset = fields.uploaded.as_ref().map_or(0, |uploaded| uploaded.end_offset);
        has_backup.then(|| slices_end_offset.max(fields.restorable_end_offset))
    }

    /// The offset from which retention keeps records because they are not in a restore point yet.
    pub(crate) fn restorable_end_offset(&self) -> i64 {
        if self.has_backup() { lock(&self.backup.fields).restorable_end_offset } else { i64::MAX }
    }

    /// Set if [tiering is enabled](Partition::is_tiering_enabled).
    pub(crate) fn local_retention(&self) -> Option<LocalRetention> {
        lock(&self.backup.fields).local_retention()
    }

    pub fn pause_compaction(self: &Arc<Self>) -> CompactionPause {
        let mut fields = lock(&self.backup.fields);
        fields.compaction_pauses += 1;
        CompactionPause { partition: Arc::clone(self), was_compacting: fields.is_compacting }
    }

    /// Runs a compaction pass, unless compaction is paused. Blocks on the disk.
    pub fn compact(
        &self,
        now_ms: i64,
        map_bytes: usize,
        throttler: &dyn Throttler,
    ) -> Result<Option<CompactionStats>, StorageError> {
        // Tiered storage would still serve the values whose tombstones compaction removes.
        if self.is_leaving_tier() {
            return Ok(None);
        }
        let mut limits = CompactionLimits::NONE;
        if self.has_backup() {
            let end_offset = self.last_stable_offset();
            let mut fields = lock(&self.backup.fields);
            if fields.compaction_pauses > 0 {
                return Ok(None);
            }
            fields.is_compacting = true;
            // If the backup missed a tombstone, a restore would bring back the key's old value.
            let tombstone_end_offset = fields.uploaded.as_ref().map_or(0, |uploaded| uploaded.end_offset);
            limits = CompactionLimits { end_offset, tombstone_end_offset };
        } else if let Some(uploaded) = &lock(&self.backup.fields).uploaded
            && uploaded.manifest.is_some()
            && !uploaded.is_tiered
        {
            // Other brokers still upload, and this one may continue their slices once it has the bucket again.
            limits.tombstone_end_offset = uploaded.end_offset;
        }
        limits.tombstone_end_offset = limits.tombstone_end_offset.min(self.fully_replicated_end_offset());
        let result = self.log().compact_within(limits, now_ms, map_bytes, throttler);
        lock(&self.backup.fields).is_compacting = false;
        result
    }

    /// Before this replica becomes the leader, moves its log to the end of tiered storage if it lacks records that are
    /// there, as it may after an unclean election or the loss of a disk. Those offsets must not be reused.
    pub(crate) fn catch_up_with_tier(&self, leader_epoch: i32) -> Result<(), StorageError> {
        let (Some(tier), log) = (self.tier(), self.log()) else { return Ok(()) };
        let is_short = log.log_end_offset() < tier.end_offset;
        // A log that an unclean election has given up can have the later epoch. The epochs of compacted offsets are unreliable.
        let may_be_given_up = self.unclean_epoch() > Some(log.last_epoch()) && log.gaps_end_offset() < tier.end_offset;
        let epochs = log.epoch_for_offset(tier.end_offset - 1).zip(tier.last_epoch);
        let has_other_epoch = may_be_given_up && epochs.is_some_and(|(local, tiered)| local != tiered);
        let has_diverged =
            log.log_start_offset() < tier.end_offset && (Some(log.last_epoch()) < tier.last_epoch || has_other_epoch);
        if !is_short && !has_diverged {
            return Ok(());
        }
        self.stop_fetching();
        let (local_end, tiered_end) = (log.become_follower(), tier.end_offset);
        warn!(partition = %self, local_end, tiered_end, "the local log lacks tiered records; continuing at the end of tiered storage");
        self.skip_to_tier(&tier)?;
        self.set_high_watermark(tiered_end)?;
        log.become_leader(leader_epoch).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use protocol::ErrorCode;
    use state::cluster::{BrokerIncarnation, NO_LEADER};
    use state::replica::{FetchDecision, FollowerFetch, TruncationGuard};

    use super::*;
    use crate::fixture::Fixture;

    /// An election would otherwise take the replica's evictions for a deletion that the others have missed.
    #[test]
    fn log_report_says_whether_the_replica_may_have_evicted_records() {
        let fixture = Fixture::new(0);
        let partition = &fixture.partition;
        partition.become_follower(NO_LEADER, 1, TruncationGuard::All);
        let reports_tiered = || partition.log_summary(1, None).unwrap().is_tiered;
        let retention = LocalRetention { age_ms: Some(1), size_bytes: None };
        partition.backup.update(|fields| fields.local_retention = Some(retention));
        assert!(!reports_tiered(), "before the first upload");
        let uploaded = PartitionBackup { is_tiered: true, ..PartitionBackup::default() };
        partition.backup.update(|fields| fields.uploaded = Some(Arc::new(uploaded)));
        assert!(reports_tiered());
    }

    /// The follower would delete each batch that it gets, and then be sent back to the start for having an empty log.
    #[test]
    fn leader_that_leaves_tiered_storage_sends_a_follower_no_deleted_records() {
        let fixture = Fixture::new(0);
        let partition = &fixture.partition;
        let uploaded = PartitionBackup { start_offset: 5, end_offset: 9, is_tiered: true, ..Default::default() };
        partition
            .backup
            .update(|fields| (fields.uploaded, fields.leaves_tier_in_steps) = (Some(uploaded.into()), true));
        let replica = BrokerIncarnation { broker_id: 2, broker_epoch: 1 };
        let is_moved = |offset| {
            let fetch = FollowerFetch { replica, leader_epoch: partition.leader_epoch(), offset, last_epoch: -1 };
            let decision = partition.on_follower_fetch(&fetch, offset);
            decision == FetchDecision::Rejected(ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE)
        };
        assert_eq!([0, 4, 5].map(is_moved), [true, true, false]);
    }
}
