//! The share partitions that this broker has loaded.
//!
//! A share partition stays loaded while a session has a lease on it, a member holds records, a change is unsaved, or
//! dead-letter records are being written. A group without members is therefore unloaded, and its next member sees any
//! reset of its offsets.
//!
//! Lock order: the registry's map, then a share partition's state.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use cluster::Cluster;
use config::ShareGroupSettings;
use coordinator_runtime::{GroupCoordinators, ShareCoordinators};
use coordinators::share::{AcknowledgeType, Acknowledgement, DeliverySummary, SharePartition, SharePartitionKey};
use foundation::memory::StateKind;
use foundation::mutex::lock;
use partition::PartitionKey;
use protocol::ErrorCode;
use state::cluster::ApiError;

use super::dead_letters::{DeadLetterCounts, DeadLetterQueues};
use super::leader::{PendingSave, SHARE_PARTITION_BYTES, ShareLeader, base_bytes};
use super::queue_status::QueueMonitor;

/// All loaded share partitions.
pub struct SharePartitions {
    pub(super) cluster: Arc<Cluster>,
    pub(super) coordinators: Arc<ShareCoordinators>,
    pub(super) groups: Arc<GroupCoordinators>,
    pub(super) dead_letters: DeadLetterQueues,
    /// Groups share these by hash, so that few save start offsets at a time.
    start_turns: [tokio::sync::Mutex<()>; 16],
    pub monitor: QueueMonitor,
    loaded: Mutex<HashMap<SharePartitionKey, Arc<ShareLeader>>>,
    acknowledged: [AtomicU64; AcknowledgeType::ALL.len()],
    expired_locks: AtomicU64,
}

/// The figures that the metrics report.
pub struct ShareTotals {
    /// The records that members hold now, by group.
    pub acquired: Vec<(String, i64)>,
    pub partitions: usize,
    /// The records acknowledged since startup, in the order of [`AcknowledgeType::ALL`].
    pub acknowledged: [u64; AcknowledgeType::ALL.len()],
    pub expired_locks: u64,
    /// The writes to dead-letter queues, by group.
    pub dead_letters: Vec<(String, DeadLetterCounts)>,
}

/// Keeps a share partition loaded.
pub struct SharePartitionLease(Arc<ShareLeader>);

impl SharePartitionLease {
    fn new(leader: &Arc<ShareLeader>) -> SharePartitionLease {
        lock(&leader.state).leases += 1;
        SharePartitionLease(Arc::clone(leader))
    }
}

impl Deref for SharePartitionLease {
    type Target = ShareLeader;

    fn deref(&self) -> &ShareLeader {
        &self.0
    }
}

impl Drop for SharePartitionLease {
    fn drop(&mut self) {
        lock(&self.0.state).leases -= 1;
        self.0.changed.notify_one();
    }
}

impl SharePartitions {
    pub fn new(
        cluster: Arc<Cluster>,
        coordinators: Arc<ShareCoordinators>,
        groups: Arc<GroupCoordinators>,
    ) -> Arc<SharePartitions> {
        let (dead_letters, start_turns, monitor, loaded, acknowledged, expired_locks) = Default::default();
        Arc::new(SharePartitions {
            cluster,
            coordinators,
            groups,
            dead_letters,
            start_turns,
            monitor,
            loaded,
            acknowledged,
            expired_locks,
        })
    }

    pub fn coordinators(&self) -> &Arc<ShareCoordinators> {
        &self.coordinators
    }

    /// Lets one member at a time start a group's topics. The others then find nothing left to do.
    pub(super) fn start_turn(&self, group_id: &str) -> &tokio::sync::Mutex<()> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(group_id);
        &self.start_turns[hash as usize % self.start_turns.len()]
    }

    /// The current settings of a group.
    pub fn settings(&self, group_id: &str) -> ShareGroupSettings {
        ShareGroupSettings::of(&self.cluster.config().share, &self.cluster.image(), group_id)
    }

    /// Returns a lease on a share partition. One that is not loaded is added, and passed to `start_loading`. `None` if there
    /// is no memory for it.
    ///
    /// # Errors
    /// The error code for a partition that this broker does not lead.
    pub(super) fn lease_or_add(
        &self,
        key: SharePartitionKey,
        start_loading: impl FnOnce(Arc<ShareLeader>),
    ) -> Result<Option<SharePartitionLease>, ErrorCode> {
        let partitions = self.cluster.partitions();
        let partition = partitions.leader_by_id(key.topic_id, key.partition)?;
        let mut loaded = lock(&self.loaded);
        if let Some(leader) = loaded.get(&key).filter(|leader| leader.is_current(&partition)) {
            return Ok(Some(SharePartitionLease::new(leader)));
        }
        let account = self.cluster.memory().state.account(StateKind::Groups);
        if account.headroom().existing_bytes < base_bytes(&key) {
            account.log_rejection();
            return Ok(None);
        }
        let leader = Arc::new(ShareLeader::new(key.clone(), partition, *partitions.clock(), account));
        let lease = SharePartitionLease::new(&leader);
        if let Some(outdated) = loaded.insert(key, Arc::clone(&leader)) {
            outdated.close();
        }
        start_loading(leader);
        Ok(Some(lease))
    }

    /// How many share partitions that have records, or are loading, one fetch uses at a time.
    pub(super) fn busy_max(&self) -> usize {
        (self.cluster.memory().state.limit_bytes() / 32 / SHARE_PARTITION_BYTES).clamp(1, 128)
    }

    /// Whether sessions must give up the share partitions that they do not need right now.
    pub(super) fn is_crowded(&self) -> bool {
        let budget = &self.cluster.memory().state;
        lock(&self.loaded).len() * SHARE_PARTITION_BYTES > budget.limit_bytes() / 8
            || budget.headroom(StateKind::Groups).new_bytes < SHARE_PARTITION_BYTES
    }

    /// Applies a member's acknowledgements for one partition, all or none.
    ///
    /// # Errors
    /// If this broker does not lead the partition, or the member does not hold all of the records.
    pub fn acknowledge(
        &self,
        key: &SharePartitionKey,
        member_id: &str,
        acknowledgements: &[Acknowledgement],
        settings: &ShareGroupSettings,
    ) -> Result<PendingSave, ApiError> {
        let error = |code: ErrorCode| ApiError::new(code, code.default_message());
        let partition = self.cluster.partitions().leader_by_id(key.topic_id, key.partition).map_err(error)?;
        let leader = self.get(key).ok_or_else(|| error(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?;
        if !leader.is_current(&partition) {
            return Err(error(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        let pending = leader.acknowledge(member_id, acknowledgements, settings)?;
        for Acknowledgement { offsets, kind } in acknowledgements {
            // An acknowledgement before the start offset may name any number of offsets.
            let records = (offsets.end - offsets.start).min(i32::MAX.into());
            self.acknowledged[*kind as usize].fetch_add(records.unsigned_abs(), Ordering::Relaxed);
        }
        Ok(pending)
    }

    pub fn totals(&self) -> ShareTotals {
        let leaders: Vec<_> = lock(&self.loaded).values().cloned().collect();
        let mut acquired = std::collections::BTreeMap::<String, i64>::new();
        for leader in &leaders {
            let records = lock(&leader.state).machine.as_ref().map_or(0, |machine| machine.acquired_count());
            *acquired.entry(leader.key.group_id.clone()).or_default() += records;
        }
        ShareTotals {
            acquired: acquired.into_iter().collect(),
            partitions: leaders.len(),
            acknowledged: self.acknowledged.each_ref().map(|count| count.load(Ordering::Relaxed)),
            expired_locks: self.expired_locks.load(Ordering::Relaxed),
            dead_letters: self.dead_letters.counts(),
        }
    }

    /// Counts the unfinished deliveries in each loaded share partition of a group.
    pub fn summaries(&self, group_id: &str) -> Vec<(PartitionKey, DeliverySummary)> {
        let summary =
            |leader: &Arc<ShareLeader>| Some((leader.partition.key(), lock(&leader.state).machine.as_ref()?.summary()));
        lock(&self.loaded).values().filter(|leader| leader.key.group_id == group_id).filter_map(summary).collect()
    }

    /// Whether this broker has tried to write to a dead-letter queue.
    pub fn has_dead_letter_counts(&self) -> bool {
        !self.dead_letters.is_empty()
    }

    pub(super) fn get(&self, key: &SharePartitionKey) -> Option<Arc<ShareLeader>> {
        lock(&self.loaded).get(key).cloned()
    }

    /// Whether this broker still leads the partition in the share partition's epoch. An expired lease on leadership is
    /// ignored, because it may be renewed, and the share coordinator fences a deposed leader.
    pub(super) fn is_current(&self, leader: &ShareLeader) -> bool {
        let partition = self.cluster.partitions().leader_for_read_by_id(leader.key.topic_id, leader.key.partition);
        partition.is_ok_and(|partition| leader.is_current(&partition))
    }

    pub(super) fn count_expired_locks(&self, records: i64) {
        self.expired_locks.fetch_add(records.unsigned_abs(), Ordering::Relaxed);
    }

    /// Unloads a share partition that has no leases, locks, unsaved changes or dead-letter records that it can write.
    /// Returns whether it did.
    pub(super) fn remove_if_unused(&self, leader: &ShareLeader) -> bool {
        let (mut loaded, saved_version) = (lock(&self.loaded), leader.saved.borrow().version);
        let state = lock(&leader.state);
        let is_idle = |machine: &SharePartition| {
            // After a failed write, the share coordinator has the share partition loaded again for each retry.
            let is_writing = !state.is_dead_lettering_failing && machine.dead_letters().next().is_some();
            machine.next_deadline_ms().is_none() && machine.version() == saved_version && !is_writing
        };
        let is_unused = state.leases == 0 && state.machine.as_ref().is_none_or(is_idle);
        if is_unused && loaded.get(&leader.key).is_some_and(|found| std::ptr::eq(&raw const **found, leader)) {
            loaded.remove(&leader.key);
        }
        is_unused
    }

    /// Unloads a share partition whose task has ended.
    pub(super) fn remove(&self, leader: &Arc<ShareLeader>) {
        let mut loaded = lock(&self.loaded);
        if loaded.get(&leader.key).is_some_and(|found| Arc::ptr_eq(found, leader)) {
            loaded.remove(&leader.key);
        }
        drop(loaded);
        leader.close();
    }
}
