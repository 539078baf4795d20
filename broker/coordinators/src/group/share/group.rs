//! The state of one share group. Apart from the list of started topics, it changes only by applying records.

use std::collections::BTreeMap;

use protocol::Uuid;

use crate::group::heap_size::{ASSIGNED_TOPIC_BYTES, group_bytes, member_bytes, names_bytes, text_bytes};
use crate::group::record::{
    Assignment, ConsumerGroupEpoch, ShareAssignment, ShareMemberMetadata, ShareRecord, SharedTopics,
};
use crate::group::topic_metadata::Topics;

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
    /// The topics in which the group may have delivery state. The partition count is 0 until the group knows the topic.
    pub topics: SharedTopics,
    /// How many partitions of each topic have a saved start offset. It is not logged, so a new coordinator checks again.
    pub(super) started: BTreeMap<Uuid, i32>,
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

/// A subscribed topic of which some partitions may have no start offset yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnstartedTopic {
    /// The topic.
    pub topic_id: Uuid,
    /// The topic's partition count.
    pub partitions: i32,
}

impl ShareGroup {
    /// Whether the group has chosen where it starts in the topic. A partition without delivery state was then created
    /// afterwards, so the group must get all of its records, whatever `share.auto.offset.reset` says.
    pub fn knows(&self, topic_id: Uuid) -> bool {
        self.topics.get(&topic_id).is_some_and(|(_, partitions)| *partitions > 0)
    }

    /// Whether the start offset of a partition is known to be saved.
    pub fn has_started(&self, topic_id: Uuid, partition: i32) -> bool {
        self.started.get(&topic_id).is_some_and(|partitions| partition < *partitions)
    }

    /// Those of the named topics whose start offsets must be saved before they are delivered.
    pub fn unstarted(&self, names: &[String], topics: &Topics) -> impl Iterator<Item = UnstartedTopic> {
        let existing = names.iter().filter_map(|name| topics.get(name));
        let existing = existing.map(|(topic_id, count)| (topic_id, i32::try_from(count).unwrap_or(i32::MAX)));
        existing
            .filter(|(topic_id, partitions)| !self.has_started(*topic_id, partitions - 1))
            .map(|(topic_id, partitions)| UnstartedTopic { topic_id, partitions })
    }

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
        // The offsets of an empty group may be deleted.
        if self.members.is_empty() {
            self.started.clear();
        } else if matches!(record, ShareRecord::Topics(_)) {
            self.started.retain(|topic_id, _| self.topics.contains_key(topic_id));
        }
    }

    /// The memory used by the part of the group that `record` replaces.
    fn bytes_changed_by(&self, record: &ShareRecord) -> usize {
        match record {
            ShareRecord::Epoch(_) | ShareRecord::TargetEpoch(_) => 0,
            ShareRecord::Topics(_) => self.topics.values().map(|(name, _)| 192 + text_bytes(name.len())).sum(),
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
