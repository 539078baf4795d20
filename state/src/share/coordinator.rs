//! The share coordinator: the state machine of one partition of `__share_group_state`.
//!
//! It stores the [`DeliveryState`] of share partitions and fences stale writers with two epochs. A leader's load raises
//! the leader epoch, and an operator's reset raises the state epoch. Every change is logged as a whole snapshot, so the
//! topic can be compacted.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use protocol::{ErrorCode, Uuid};

use super::delivery_state::DeliveryState;
use super::record::{ShareStateRecord, Snapshot};
use crate::coordinator_trait::{Footprint, Headroom, Machine, Now, Output, Reply, ReplyTo, SendWhen};

/// The leader epoch of a state that no leader has loaded since it was reset.
const NO_LEADER_EPOCH: i32 = -1;
/// The estimated heap size of a share partition without its group ID and ranges.
const ENTRY_BYTES: usize = 768;

/// Identifies one group's view of one partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SharePartitionKey {
    /// The share group.
    pub group_id: String,
    /// The topic.
    pub topic_id: Uuid,
    /// The partition index.
    pub partition: i32,
}

impl SharePartitionKey {
    /// The text whose hash selects the partition of `__share_group_state`, as in Kafka.
    pub fn coordinator_key(&self) -> String {
        format!("{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }
}

/// A share partition's state with the epochs that fence its writers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Raised by each reset.
    pub state_epoch: i32,
    /// The epoch of the last leader that loaded the state.
    pub leader_epoch: i32,
    /// The group's progress.
    pub delivery: DeliveryState,
}

/// An operation on one share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareOperation {
    /// A leader takes over the share partition, which is created if necessary.
    Load {
        /// The leader's epoch.
        leader_epoch: i32,
        /// The start offset to use if the group has none yet. If it is negative, the load fails instead.
        start_offset: i64,
        /// The end of the leader's log. State beyond it describes records that were lost, and would hide the records
        /// that take their offsets.
        log_end_offset: i64,
    },
    /// A leader saves its progress.
    Write(StoredState),
    /// An operator sets the start offset, which discards all other progress.
    Reset {
        /// The lowest state epoch to use.
        state_epoch: i32,
        /// The new start offset.
        start_offset: i64,
    },
    /// Reads the state without changing it.
    Describe,
    /// Deletes the state, if there is any.
    Delete,
}

/// A request to a share coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareRequest {
    /// An operation on one share partition.
    Partition(SharePartitionKey, ShareOperation),
    /// Lists the topics that have state.
    ListTopics,
    /// Lists the share partitions with records that are waiting to be written to a dead-letter queue.
    ListArchiving,
    /// Deletes all state of these topics.
    DeleteTopics(BTreeSet<Uuid>),
}

/// A share coordinator's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareResponse {
    /// The state after `Load` or `Describe`; a default state after other operations.
    Partition(Result<StoredState, ErrorCode>),
    /// The topics that have state, or whose state was deleted.
    Topics(BTreeSet<Uuid>),
    /// The response to `ListArchiving`.
    Archiving(Vec<SharePartitionKey>),
}

/// All share partitions of one partition of `__share_group_state`.
#[derive(Default)]
pub struct ShareCoordinator {
    partitions: BTreeMap<SharePartitionKey, Snapshot>,
    total_bytes: usize,
    headroom: Headroom,
    has_memory_rejection: bool,
}

impl ShareCoordinator {
    fn operate(
        &mut self,
        now: Now,
        key: SharePartitionKey,
        operation: ShareOperation,
        records: &mut Vec<ShareStateRecord>,
    ) -> Result<StoredState, ErrorCode> {
        let existing = self.partitions.get(&key);
        let old = existing.map(|snapshot| &snapshot.state);
        let is_load = matches!(operation, ShareOperation::Load { .. });
        let state = match operation {
            ShareOperation::Describe => return Ok(old.cloned().unwrap_or_default()),
            ShareOperation::Delete => {
                records.extend(existing.map(|_| ShareStateRecord::Snapshot(key, None)));
                return Ok(StoredState::default());
            }
            ShareOperation::Load { leader_epoch, start_offset, log_end_offset } => {
                let mut state = old.cloned().unwrap_or_default();
                if leader_epoch < state.leader_epoch {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }
                if !state.delivery.is_started() {
                    state.delivery = DeliveryState::starting_at(start_offset);
                }
                if !state.delivery.is_started() {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }
                state.delivery.truncate(log_end_offset);
                StoredState { leader_epoch, ..state }
            }
            ShareOperation::Write(written) => {
                let same_reset = old.filter(|old| old.state_epoch == written.state_epoch);
                let mut state = same_reset.ok_or(ErrorCode::FENCED_STATE_EPOCH)?.clone();
                if state.leader_epoch != written.leader_epoch {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }
                state.delivery.merge(&written.delivery);
                state
            }
            ShareOperation::Reset { state_epoch, start_offset } => StoredState {
                state_epoch: state_epoch.max(old.map_or(0, |old| old.state_epoch).saturating_add(1)),
                leader_epoch: NO_LEADER_EPOCH,
                delivery: DeliveryState::starting_at(start_offset),
            },
        };
        if existing.is_none() && self.headroom.new_bytes < ENTRY_BYTES + key.group_id.len() {
            self.has_memory_rejection = true;
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        let response = if is_load { state.clone() } else { StoredState::default() };
        if old != Some(&state) {
            let snapshot = Snapshot {
                state,
                epoch: existing.map_or(0, |old| old.epoch.wrapping_add(1)),
                created_ms: existing.map_or(now.wall_ms, |old| old.created_ms),
                written_ms: now.wall_ms,
            };
            records.push(ShareStateRecord::Snapshot(key, Some(snapshot)));
        }
        Ok(response)
    }

    fn entry_bytes(&self, key: &SharePartitionKey) -> usize {
        let bytes = |snapshot: &Snapshot| ENTRY_BYTES + key.group_id.len() + snapshot.state.delivery.heap_bytes();
        self.partitions.get(key).map_or(0, bytes)
    }
}

impl Machine for ShareCoordinator {
    type Request = ShareRequest;
    type Response = ShareResponse;
    type Record = ShareStateRecord;
    type Effect = Infallible;

    fn handle(&mut self, now: Now, reply_to: ReplyTo, request: ShareRequest) -> Output<Self> {
        let mut out = Output::default();
        let response = match request {
            ShareRequest::Partition(key, operation) => {
                ShareResponse::Partition(self.operate(now, key, operation, &mut out.records))
            }
            ShareRequest::ListTopics => ShareResponse::Topics(self.partitions.keys().map(|key| key.topic_id).collect()),
            ShareRequest::ListArchiving => {
                let is_archiving = |snapshot: &Snapshot| snapshot.state.delivery.summary().dead_lettering > 0;
                let found = self.partitions.iter().filter(|(_, snapshot)| is_archiving(snapshot));
                ShareResponse::Archiving(found.map(|(key, _)| key.clone()).collect())
            }
            ShareRequest::DeleteTopics(topic_ids) => {
                let keys = self.partitions.keys().filter(|key| topic_ids.contains(&key.topic_id));
                out.records.extend(keys.map(|key| ShareStateRecord::Snapshot(key.clone(), None)));
                ShareResponse::Topics(topic_ids)
            }
        };
        out.replies.push(Reply { to: reply_to, response, when: SendWhen::Committed });
        out
    }

    fn expire(&mut self, _now: Now) -> Output<Self> {
        Output::default()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        None
    }

    fn apply(&mut self, record: &ShareStateRecord) {
        let (ShareStateRecord::Snapshot(key, _) | ShareStateRecord::Update(key, _)) = record;
        self.total_bytes -= self.entry_bytes(key);
        match record {
            ShareStateRecord::Snapshot(_, Some(snapshot)) => {
                drop(self.partitions.insert(key.clone(), snapshot.clone()))
            }
            ShareStateRecord::Snapshot(_, None) => drop(self.partitions.remove(key)),
            // Kafka deletes old records of this topic, so an update may precede the first snapshot, which includes it.
            ShareStateRecord::Update(_, update) => {
                if let Some(Snapshot { state, .. }) = self.partitions.get_mut(key) {
                    state.leader_epoch = state.leader_epoch.max(update.leader_epoch);
                    state.delivery.merge_batches(update.start_offset, &update.state_batches);
                }
            }
        }
        self.total_bytes += self.entry_bytes(key);
    }

    fn footprint(&self) -> Footprint {
        Footprint { total_bytes: self.total_bytes, largest_bytes: 0 }
    }

    fn set_headroom(&mut self, headroom: Headroom) {
        self.headroom = headroom;
    }

    fn take_memory_rejection(&mut self) -> bool {
        std::mem::take(&mut self.has_memory_rejection)
    }
}
