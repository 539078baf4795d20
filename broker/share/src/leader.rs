//! One share partition on the broker that leads its partition. It lives for one leader epoch at most.
//!
//! Requests change the state machine under a short lock and then notify the partition's task, which saves the changes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use config::ShareGroupSettings;
use coordinators::share::{Acknowledgement, AcquiredRange, SharePartition, SharePartitionKey};
use foundation::clock::Clock;
use foundation::memory::StateAccount;
use foundation::mutex::lock;
use partition::{FetchWaiters, Partition};
use protocol::ErrorCode;
use state::cluster::ApiError;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::receipt::Receipt;

/// The estimated memory of a share partition and its task, without its ranges.
pub(super) const SHARE_PARTITION_BYTES: usize = 6 * 1024;
/// The assumed size of a record until the first read.
const INITIAL_RECORD_BYTES: usize = 1024;

/// The estimated memory of a share partition without its ranges. It and the registry each have a copy of the key.
pub(super) fn base_bytes(key: &SharePartitionKey) -> usize {
    SHARE_PARTITION_BYTES + 2 * key.group_id.len()
}

/// The state of one group in one partition.
pub struct ShareLeader {
    pub(super) key: SharePartitionKey,
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: i32,
    pub(super) clock: Clock,
    pub(super) state: Mutex<LeaderState>,
    /// Wakes the partition's task.
    pub(super) changed: Notify,
    pub(super) saved: watch::Sender<SaveProgress>,
    /// The fetches that wait for records to be released, or for the window to move.
    pub(super) waiters: FetchWaiters,
    /// Held during a read, so that concurrent fetches do not all read the same records.
    pub(super) read_turn: tokio::sync::Mutex<()>,
    account: StateAccount,
}

pub(super) struct LeaderState {
    /// `None` while the saved state is loading, and after the share partition is closed.
    pub(super) machine: Option<SharePartition>,
    /// Why the last attempt to load the saved state failed.
    pub(super) load_error: Option<ErrorCode>,
    /// The deliveries whose responses had not been sent when they were last looked at.
    unsent: Vec<UnsentDelivery>,
    /// The number of leases that sessions hold.
    pub(super) leases: usize,
    /// While saving fails, no records are delivered, because their acknowledgements would fail too.
    pub(super) is_save_failing: bool,
    /// Whether the last write to the dead-letter queue failed.
    pub(super) is_dead_lettering_failing: bool,
    /// The average size of recently delivered records, which sizes the next read.
    pub(super) record_bytes: usize,
}

/// Records that a member has acquired, but may not have received.
pub(super) struct UnsentDelivery {
    pub(super) receipt: Arc<Receipt>,
    pub(super) member_id: Arc<str>,
    pub(super) acquired: Vec<AcquiredRange>,
    /// When the locks expire.
    pub(super) deadline_ms: u64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct SaveProgress {
    /// The last durable version of the state machine.
    pub(super) version: u64,
    /// Whether the share partition is closed, so that no later version will be saved.
    is_closed: bool,
}

/// A change that may not be durable yet.
pub struct PendingSave {
    version: u64,
    saved: watch::Receiver<SaveProgress>,
    has_other_members: bool,
}

impl PendingSave {
    /// Whether several sessions were fetching from the share partition when it changed.
    pub fn has_other_members(&self) -> bool {
        self.has_other_members
    }

    /// Waits until the change is durable.
    ///
    /// # Errors
    /// If the outcome is unknown. The records are then either finished or delivered again.
    pub async fn wait(mut self, limit: Duration) -> Result<(), ApiError> {
        let settled = self.saved.wait_for(|saved| saved.is_closed || saved.version >= self.version);
        match timeout(limit, settled).await {
            Ok(Ok(saved)) if saved.version >= self.version => Ok(()),
            Ok(_) => {
                let message = "The partition has a new leader, or the group's offsets were reset.";
                Err(ApiError::new(ErrorCode::NOT_LEADER_OR_FOLLOWER, message))
            }
            Err(_) => {
                let message = "The acknowledgement was not saved in time. Check the ISR of __share_group_state.";
                Err(ApiError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, message))
            }
        }
    }
}

impl ShareLeader {
    pub(super) fn new(
        key: SharePartitionKey,
        partition: Arc<Partition>,
        clock: Clock,
        account: StateAccount,
    ) -> ShareLeader {
        account.set_bytes(base_bytes(&key));
        let state = LeaderState {
            machine: None,
            load_error: None,
            unsent: Vec::new(),
            leases: 0,
            is_save_failing: false,
            is_dead_lettering_failing: false,
            record_bytes: INITIAL_RECORD_BYTES,
        };
        ShareLeader {
            key,
            leader_epoch: partition.leader_epoch(),
            partition,
            clock,
            state: Mutex::new(state),
            changed: Notify::new(),
            saved: watch::Sender::default(),
            waiters: FetchWaiters::default(),
            read_turn: tokio::sync::Mutex::new(()),
            account,
        }
    }

    /// Whether this share partition belongs to the current leader epoch of `partition`, and is not closed.
    pub(super) fn is_current(&self, partition: &Arc<Partition>) -> bool {
        Arc::ptr_eq(&self.partition, partition)
            && self.leader_epoch == partition.leader_epoch()
            && !self.saved.borrow().is_closed
    }

    /// Applies a member's acknowledgements.
    ///
    /// # Errors
    /// As [`SharePartition::acknowledge`].
    pub(super) fn acknowledge(
        &self,
        member_id: &str,
        acknowledgements: &[Acknowledgement],
        settings: &ShareGroupSettings,
    ) -> Result<PendingSave, ApiError> {
        let applied = self.update(|machine| {
            machine.set_limits(settings.limits);
            machine.acknowledge(self.clock.monotonic_ms(), member_id, acknowledgements).map(|()| machine.version())
        });
        let not_loaded =
            || ApiError::new(ErrorCode::INVALID_RECORD_STATE, "The member's locks were lost in a failover.");
        Ok(self.pending_save(applied.ok_or_else(not_loaded)??))
    }

    /// Releases all records that a member holds.
    pub(super) fn release_member(&self, member_id: &str, settings: &ShareGroupSettings) -> Option<PendingSave> {
        self.withdraw_unsent(|delivery| *delivery.member_id == *member_id);
        let version = self.update(|machine| {
            machine.set_limits(settings.limits);
            machine.release_member(member_id);
            machine.version()
        });
        version.map(|version| self.pending_save(version))
    }

    /// Takes back the selected deliveries whose responses have not been sent. Call this before their locks are released,
    /// which would count an attempt.
    pub(super) fn withdraw_unsent(&self, is_selected: impl Fn(&UnsentDelivery) -> bool) {
        self.update_with_unsent(|machine, unsent| {
            let selected = unsent.extract_if(.., |delivery| is_selected(delivery));
            selected.for_each(|delivery| machine.withdraw(&delivery.member_id, &delivery.acquired));
        });
    }

    /// Changes the state machine, if it is loaded, and wakes the task and the fetches that the change concerns.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut SharePartition) -> T) -> Option<T> {
        self.update_with_unsent(|machine, _| change(machine))
    }

    /// As [`ShareLeader::update`], with access to the deliveries that have not been sent.
    pub(super) fn update_with_unsent<T>(
        &self,
        change: impl FnOnce(&mut SharePartition, &mut Vec<UnsentDelivery>) -> T,
    ) -> Option<T> {
        let mut state = lock(&self.state);
        let LeaderState { machine: Some(machine), unsent, .. } = &mut *state else { return None };
        unsent.retain(|delivery| !delivery.receipt.is_sent());
        let (version, deadline_ms, next_offset) =
            (machine.version(), machine.next_deadline_ms(), machine.next_offset());
        let result = change(machine, unsent);
        let needs_task = machine.version() != version || machine.next_deadline_ms() != deadline_ms;
        let has_more_records = machine.next_offset().is_some_and(|next| next_offset.is_none_or(|before| next < before));
        self.account.set_bytes(base_bytes(&self.key) + machine.heap_bytes());
        drop(state);
        if needs_task {
            self.changed.notify_one();
        }
        if has_more_records {
            self.waiters.wake_all();
        }
        Some(result)
    }

    /// Drops all locks and fails the acknowledgements that are not durable.
    pub(super) fn close(&self) {
        lock(&self.state).machine = None;
        self.saved.send_modify(|saved| saved.is_closed = true);
        self.changed.notify_one();
        self.waiters.wake_all();
    }

    fn pending_save(&self, version: u64) -> PendingSave {
        PendingSave { version, saved: self.saved.subscribe(), has_other_members: lock(&self.state).leases > 1 }
    }
}
