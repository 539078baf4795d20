//! The records of streams groups (KIP-1071) in `__consumer_offsets`, and their encoding in Kafka's format.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use protocol::internal::streams_group::*;
use protocol::internal::version_of;

use super::consumer::MemberState;
use super::tasks::{CurrentTasks, TaskId, Tasks};
use super::versioned::{UnknownRecord, encode, read, read_value};

const EPOCH_KEY: i16 = 17;
const MEMBER_KEY: i16 = 19;
const TARGET_EPOCH_KEY: i16 = 20;
const TARGET_KEY: i16 = 21;
const CURRENT_KEY: i16 = 22;
const TOPOLOGY_KEY: i16 = 23;
/// The key versions of all streams group records.
pub(super) const STREAMS_KEYS: RangeInclusive<i16> = EPOCH_KEY..=TOPOLOGY_KEY;

/// The stored member states, which are numbered differently from those of consumer groups.
const STABLE: i8 = 1;
const UNREVOKED_TASKS: i8 = 2;
const UNRELEASED_TASKS: i8 = 3;

/// One record of a streams group. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsRecord {
    /// The group epoch. Its tombstone deletes the group.
    Epoch(Option<StreamsGroupMetadataValue>),
    /// The application's topology.
    Topology(Option<Arc<StreamsGroupTopologyValue>>),
    /// The group epoch of the target assignment, and the wall-clock time at which it was computed.
    TargetEpoch(Option<(i32, i64)>),
    /// A member's identity, by member ID. Its tombstone removes the member.
    Member(String, Option<Box<StreamsGroupMemberMetadataValue>>),
    /// A member's target assignment.
    Target(String, Option<Tasks>),
    /// A member's epoch and the tasks that it holds.
    Current(String, Option<Box<CurrentTasks>>),
}

impl StreamsRecord {
    pub(crate) fn is_tombstone(&self) -> bool {
        use StreamsRecord::*;
        matches!(
            self,
            Epoch(None) | Topology(None) | TargetEpoch(None) | Member(_, None) | Target(_, None) | Current(_, None)
        )
    }

    /// The encoded size without the group ID. These records are rare, so encoding them twice costs little.
    pub(crate) fn size_bytes(&self) -> usize {
        let (key, value) = self.encode("");
        key.len() + value.map_or(0, |value| value.len())
    }

    pub(super) fn encode(&self, group_id: &str) -> (Bytes, Option<Bytes>) {
        let group_id = group_id.to_owned();
        match self {
            StreamsRecord::Epoch(value) => encode(&StreamsGroupMetadataKey { group_id }, value.clone()),
            StreamsRecord::Topology(value) => encode(&StreamsGroupTopologyKey { group_id }, value.as_deref().cloned()),
            StreamsRecord::TargetEpoch(value) => {
                let value = value.map(|(assignment_epoch, assignment_timestamp)| {
                    StreamsGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }
                });
                encode(&StreamsGroupTargetAssignmentMetadataKey { group_id }, value)
            }
            StreamsRecord::Member(id, value) => {
                encode(&StreamsGroupMemberMetadataKey { group_id, member_id: id.clone() }, value.as_deref().cloned())
            }
            StreamsRecord::Target(id, value) => {
                let key = StreamsGroupTargetAssignmentMemberKey { group_id, member_id: id.clone() };
                encode(&key, value.as_ref().map(target_value))
            }
            StreamsRecord::Current(id, value) => {
                let key = StreamsGroupCurrentMemberAssignmentKey { group_id, member_id: id.clone() };
                encode(&key, value.as_deref().map(current_value))
            }
        }
    }

    /// Decodes a record and returns it with its group ID.
    pub(super) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<(String, StreamsRecord), UnknownRecord> {
        Ok(match version_of(key) {
            Some(EPOCH_KEY) => {
                (read::<StreamsGroupMetadataKey>(key)?.group_id, StreamsRecord::Epoch(value.map(read).transpose()?))
            }
            Some(TOPOLOGY_KEY) => {
                (read::<StreamsGroupTopologyKey>(key)?.group_id, StreamsRecord::Topology(read_value(value, Arc::new)?))
            }
            Some(TARGET_EPOCH_KEY) => {
                let value = read_value(value, |value: StreamsGroupTargetAssignmentMetadataValue| {
                    (value.assignment_epoch, value.assignment_timestamp)
                })?;
                (read::<StreamsGroupTargetAssignmentMetadataKey>(key)?.group_id, StreamsRecord::TargetEpoch(value))
            }
            Some(MEMBER_KEY) => {
                let key: StreamsGroupMemberMetadataKey = read(key)?;
                (key.group_id, StreamsRecord::Member(key.member_id, read_value(value, Box::new)?))
            }
            Some(TARGET_KEY) => {
                let key: StreamsGroupTargetAssignmentMemberKey = read(key)?;
                (key.group_id, StreamsRecord::Target(key.member_id, read_value(value, read_target)?))
            }
            Some(CURRENT_KEY) => {
                let key: StreamsGroupCurrentMemberAssignmentKey = read(key)?;
                (key.group_id, StreamsRecord::Current(key.member_id, read_value(value, read_current)?))
            }
            _ => return Err(UnknownRecord),
        })
    }
}

fn target_value(target: &Tasks) -> StreamsGroupTargetAssignmentMemberValue {
    let list = |tasks| TaskId::group(tasks, |subtopology_id, partitions| TargetTaskIds { subtopology_id, partitions });
    StreamsGroupTargetAssignmentMemberValue {
        active_tasks: list(&target.active),
        standby_tasks: list(&target.standby),
        warmup_tasks: Vec::new(),
    }
}

/// Clients run a warm-up task as a standby task, so it is loaded as one.
fn read_target(value: StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    let tasks = |lists: &[&[TargetTaskIds]]| {
        let entries = lists.iter().copied().flatten();
        entries.flat_map(|entry| TaskId::list(&entry.subtopology_id, &entry.partitions)).collect_set()
    };
    Tasks { active: tasks(&[&value.active_tasks]), standby: tasks(&[&value.standby_tasks, &value.warmup_tasks]) }
}

fn current_value(current: &CurrentTasks) -> StreamsGroupCurrentMemberAssignmentValue {
    let standby = |tasks: &BTreeSet<TaskId>| {
        TaskId::group(tasks, |subtopology_id, partitions| CurrentTaskIds {
            subtopology_id,
            partitions,
            assignment_epochs: None,
        })
    };
    let active = |tasks: &BTreeSet<TaskId>| {
        let mut epochs = tasks.iter().map(|task| current.assignment_epochs.get(task).copied().unwrap_or(current.epoch));
        let mut entries = standby(tasks);
        for entry in &mut entries {
            entry.assignment_epochs = Some(epochs.by_ref().take(entry.partitions.len()).collect());
        }
        entries
    };
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: match current.state {
            MemberState::Stable => STABLE,
            MemberState::UnrevokedPartitions => UNREVOKED_TASKS,
            MemberState::UnreleasedPartitions => UNRELEASED_TASKS,
        },
        active_tasks: active(&current.assigned.active),
        standby_tasks: standby(&current.assigned.standby),
        active_tasks_pending_revocation: active(&current.pending_revocation.active),
        standby_tasks_pending_revocation: standby(&current.pending_revocation.standby),
        ..Default::default()
    }
}

fn read_current(value: StreamsGroupCurrentMemberAssignmentValue) -> Box<CurrentTasks> {
    let mut assignment_epochs = BTreeMap::new();
    for entry in value.active_tasks.iter().chain(&value.active_tasks_pending_revocation) {
        // A record without epochs counts every task as assigned at the member's epoch.
        let epochs = entry.assignment_epochs.iter().flatten().copied().chain(std::iter::repeat(value.member_epoch));
        assignment_epochs.extend(TaskId::list(&entry.subtopology_id, &entry.partitions).zip(epochs));
    }
    let tasks = |lists: &[&[CurrentTaskIds]]| {
        let entries = lists.iter().copied().flatten();
        entries.flat_map(|entry| TaskId::list(&entry.subtopology_id, &entry.partitions)).collect_set()
    };
    Box::new(CurrentTasks {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: match value.state {
            STABLE => MemberState::Stable,
            UNRELEASED_TASKS => MemberState::UnreleasedPartitions,
            // In an unknown state, waiting for the member to report its tasks is the safe choice.
            _ => MemberState::UnrevokedPartitions,
        },
        assigned: Tasks {
            active: tasks(&[&value.active_tasks]),
            standby: tasks(&[&value.standby_tasks, &value.warmup_tasks]),
        },
        pending_revocation: Tasks {
            active: tasks(&[&value.active_tasks_pending_revocation]),
            standby: tasks(&[&value.standby_tasks_pending_revocation, &value.warmup_tasks_pending_revocation]),
        },
        assignment_epochs,
    })
}
