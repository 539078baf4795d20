//! The logged state of one share group. It changes only by applying records.

use std::collections::BTreeMap;

use crate::group::heap_size::{ASSIGNED_TOPIC_BYTES, group_bytes, member_bytes, names_bytes, text_bytes};
use crate::group::record::{
    Assignment, ConsumerGroupEpoch, ShareAssignment, ShareMemberMetadata, ShareRecord, SharedTopics,
};

/// The memory used by the maps of a share group.
const GROUP_BYTES: usize = 4 * 1024;
/// As in Kafka, the first epoch that a member receives is 2.
const EPOCH_BEFORE_FIRST: i32 = 1;

/// A share group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareGroup {
    /// The group epoch.
    pub epoch: i32,
    /// The group epoch for which the members' targets were computed.
    pub assignment_epoch: i32,
    /// The members, by ID.
    pub members: BTreeMap<String, ShareMember>,
    /// The topics in which the group may have delivery state.
    pub topics: SharedTopics,
    pub(super) metadata_hash: i64,
    /// The memory used by `members` and `topics`.
    content_bytes: usize,
}

/// A member of a share group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareMember {
    /// The member's identity and subscription.
    pub metadata: ShareMemberMetadata,
    /// The epoch and assignment that the member last received.
    pub current: ShareAssignment,
    pub(super) target: Assignment,
}

impl ShareGroup {
    /// The name of the group's state in the Kafka protocol.
    pub fn state(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    /// The record that starts the next group epoch.
    pub(super) fn next_epoch(&self, metadata_hash: i64) -> ConsumerGroupEpoch {
        ConsumerGroupEpoch { epoch: self.epoch.max(EPOCH_BEFORE_FIRST).saturating_add(1), metadata_hash }
    }

    pub(super) fn heap_bytes(&self, group_id: &str) -> usize {
        group_bytes(group_id) + GROUP_BYTES + self.content_bytes
    }

    pub(super) fn apply(&mut self, record: &ShareRecord) {
        self.content_bytes -= self.bytes_changed_by(record);
        match record.clone() {
            ShareRecord::Epoch(value) => {
                (self.epoch, self.metadata_hash) = value.map_or((0, 0), |value| (value.epoch, value.metadata_hash));
            }
            ShareRecord::TargetEpoch(value) => self.assignment_epoch = value.map_or(0, |(epoch, _)| epoch),
            ShareRecord::Topics(value) => self.topics = value.unwrap_or_default(),
            ShareRecord::Member(id, None) => drop(self.members.remove(&id)),
            // After compaction, a member's records may come in any order.
            ShareRecord::Member(id, Some(metadata)) => self.members.entry(id).or_default().metadata = metadata,
            ShareRecord::Target(id, Some(target)) => self.members.entry(id).or_default().target = target,
            ShareRecord::Current(id, Some(current)) => self.members.entry(id).or_default().current = current,
            // These tombstones are always followed by the member's.
            ShareRecord::Target(_, None) | ShareRecord::Current(_, None) => {}
        }
        self.content_bytes += self.bytes_changed_by(record);
    }

    /// The memory used by the part of the group that `record` replaces.
    fn bytes_changed_by(&self, record: &ShareRecord) -> usize {
        match record {
            ShareRecord::Epoch(_) | ShareRecord::TargetEpoch(_) => 0,
            ShareRecord::Topics(_) => self.topics.values().map(|(name, _)| 128 + text_bytes(name.len())).sum(),
            ShareRecord::Member(id, _) | ShareRecord::Target(id, _) | ShareRecord::Current(id, _) => {
                self.members.get(id).map_or(0, |member| {
                    let topics = member.target.values().chain(member.current.partitions.values());
                    let assigned_bytes: usize =
                        topics.map(|partitions| ASSIGNED_TOPIC_BYTES + 8 * partitions.len()).sum();
                    metadata_bytes(id, &member.metadata) + assigned_bytes
                })
            }
        }
    }
}

/// The memory used by a member without its assignments.
pub(super) fn metadata_bytes(member_id: &str, metadata: &ShareMemberMetadata) -> usize {
    member_bytes(member_id, metadata.rack_id.as_deref(), &metadata.client_id) + names_bytes(&metadata.topic_names)
}
