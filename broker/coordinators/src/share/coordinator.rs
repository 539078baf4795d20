//! The share coordinator: the state machine of one partition of `__share_group_state`.
//!
//! It stores the [`DeliveryState`] of share partitions and fences stale writers with two epochs. A leader's load raises
//! the leader epoch, and an operator's reset raises the state epoch. A change is logged as a snapshot, or as an update
//! if the state is fragmented. Each update since a snapshot has a key of its own, so the topic can be compacted.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use protocol::internal::ShareUpdateValue;
use protocol::{ErrorCode, Uuid};

use super::delivery_state::DeliveryState;
use super::record::{ShareStateRecord, Snapshot};
use super::stored_state::{SharePartitionKey, StoredState};
use crate::coordinator_trait::{Footprint, Headroom, Machine, Now, Output, Reply, ReplyTo, SendWhen};

/// The leader epoch of a state that no leader has loaded since it was reset.
const NO_LEADER_EPOCH: i32 = -1;
/// The estimated heap size of a share partition without its group ID and ranges.
const ENTRY_BYTES: usize = 768;
/// The estimated heap size of a share partition's `UpdateSlots` without its group ID.
const SLOTS_BYTES: usize = 128;
/// A state with at most this many ranges is always logged whole, because an update would hardly be smaller.
const SNAPSHOT_ONLY_RANGES: usize = 8;
/// The most updates between two snapshots, as Kafka's `share.coordinator.snapshot.update.records.per.snapshot`.
const UPDATES_MAX: usize = 500;

/// An operation on one share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareOperation {
    /// The group's coordinator creates the share partition, and sets its start offset unless it has one.
    Start {
        /// The start offset, or a negative number to let the partition's leader choose it.
        start_offset: i64,
    },
    /// A leader takes over the share partition, which is created if necessary.
    Load {
        /// The leader's epoch.
        leader_epoch: i32,
        /// The start offset to use if the group has none yet. If it is negative, the load fails instead.
        start_offset: i64,
        /// The end of the leader's log, without what it has got since it lost records. State beyond it describes records
        /// that were lost, and would hide the records that take their offsets.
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

/// The numbers that make the keys of a share partition's updates unique. They start at 0 after each snapshot.
#[derive(Clone, Copy, Default)]
struct UpdateSlots {
    next: u16,
    /// How many have ever been used, and so need a tombstone when the share partition is deleted.
    used: u16,
}

/// All share partitions of one partition of `__share_group_state`.
#[derive(Default)]
pub struct ShareCoordinator {
    partitions: BTreeMap<SharePartitionKey, Snapshot>,
    /// Only for the share partitions that have had an update.
    slots: BTreeMap<SharePartitionKey, UpdateSlots>,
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
        let is_write = matches!(operation, ShareOperation::Write(_));
        let state = match operation {
            ShareOperation::Describe => return Ok(old.cloned().unwrap_or_default()),
            ShareOperation::Delete => {
                records.extend(existing.into_iter().flat_map(|_| self.tombstones(&key)));
                return Ok(StoredState::default());
            }
            ShareOperation::Start { .. } if old.is_some_and(|old| old.delivery.is_started()) => {
                return Ok(StoredState::default());
            }
            ShareOperation::Start { start_offset } => StoredState {
                state_epoch: old.map_or(0, |old| old.state_epoch),
                leader_epoch: NO_LEADER_EPOCH,
                delivery: DeliveryState::starting_at(start_offset),
            },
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
                // A log loses no records within an epoch, and a repeated load may have been delayed beyond later writes.
                if leader_epoch > state.leader_epoch {
                    state.delivery.truncate(log_end_offset);
                }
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
            let update = existing.filter(|_| is_write).and_then(|old| self.update(&key, old, &state.delivery));
            let snapshot = Snapshot {
                state,
                epoch: existing.map_or(0, |old| old.epoch.wrapping_add(1)),
                created_ms: existing.map_or(now.wall_ms, |old| old.created_ms),
                written_ms: now.wall_ms,
            };
            records.push(update.unwrap_or(ShareStateRecord::Snapshot(key, Some(snapshot))));
        }
        Ok(response)
    }

    /// The update that turns `old` into `new`, unless a snapshot is due. One is due after as many updates as the
    /// state has ranges, so snapshots take a constant share of the log however fragmented the state is.
    fn update(&self, key: &SharePartitionKey, old: &Snapshot, new: &DeliveryState) -> Option<ShareStateRecord> {
        let (slot, ranges) = (self.slots.get(key).map_or(0, |slots| slots.next), new.range_count());
        if ranges <= SNAPSHOT_ONLY_RANGES || usize::from(slot) >= ranges.min(UPDATES_MAX) {
            return None;
        }
        let update = ShareUpdateValue {
            snapshot_epoch: old.epoch,
            leader_epoch: old.state.leader_epoch,
            start_offset: new.start_offset(),
            delivery_complete_count: i32::try_from(new.finished_count()).unwrap_or(-1),
            state_batches: new.batches_not_in(&old.state.delivery),
        };
        (update.state_batches.len() < ranges / 2).then(|| ShareStateRecord::Update(key.clone(), slot, Some(update)))
    }

    fn tombstones(&self, key: &SharePartitionKey) -> impl Iterator<Item = ShareStateRecord> {
        let slots = 0..self.slots.get(key).map_or(0, |slots| slots.used);
        let updates = slots.map(|slot| ShareStateRecord::Update(key.clone(), slot, None));
        [ShareStateRecord::Snapshot(key.clone(), None)].into_iter().chain(updates)
    }

    fn entry_bytes(&self, key: &SharePartitionKey) -> usize {
        let bytes = |snapshot: &Snapshot| ENTRY_BYTES + key.group_id.len() + snapshot.state.delivery.heap_bytes();
        let slots_bytes = self.slots.get(key).map_or(0, |_| SLOTS_BYTES + key.group_id.len());
        self.partitions.get(key).map_or(0, bytes) + slots_bytes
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
            ShareRequest::ListTopics => {
                ShareResponse::Topics(self.partitions.keys().map(|key| key.topic_id).collect_set())
            }
            ShareRequest::ListArchiving => {
                let is_archiving = |snapshot: &Snapshot| snapshot.state.delivery.summary().dead_lettering > 0;
                let found = self.partitions.iter().filter(|(_, snapshot)| is_archiving(snapshot));
                ShareResponse::Archiving(found.map(|(key, _)| key.clone()).collect())
            }
            ShareRequest::DeleteTopics(topic_ids) => {
                let keys = self.partitions.keys().filter(|key| topic_ids.contains(&key.topic_id));
                out.records.extend(keys.flat_map(|key| self.tombstones(key)));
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
        let (ShareStateRecord::Snapshot(key, _) | ShareStateRecord::Update(key, ..)) = record;
        self.total_bytes -= self.entry_bytes(key);
        match record {
            ShareStateRecord::Snapshot(_, Some(snapshot)) => {
                self.partitions.insert(key.clone(), snapshot.clone());
                self.slots.get_mut(key).into_iter().for_each(|slots| slots.next = 0);
            }
            ShareStateRecord::Snapshot(_, None) => {
                self.partitions.remove(key);
                self.slots.remove(key);
            }
            ShareStateRecord::Update(_, _, None) => {}
            ShareStateRecord::Update(_, slot, Some(update)) => {
                let slots = self.slots.entry(key.clone()).or_default();
                slots.next = slot.saturating_add(1);
                slots.used = slots.used.max(slots.next);
                // After compaction, an update may precede the first snapshot, which includes it.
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
