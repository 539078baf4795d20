//! The records of share groups (KIP-932) in `__consumer_offsets`, and their encoding in the format of Kafka 4.3.

use ordered::{CollectOrdered, OrderBy};
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::Uuid;
use protocol::internal::{
    self, ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue, ShareGroupMetadataKey, ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue, SharedTopicPartition,
    SharedTopicPartitions, TopicPartitionsInfo,
};

use super::consumer::{Assignment, ConsumerGroupEpoch};
use super::versioned::{UnknownRecord, encode, read, read_value};

const MEMBER_KEY: i16 = 10;
const EPOCH_KEY: i16 = 11;
const TARGET_EPOCH_KEY: i16 = 12;
const TARGET_KEY: i16 = 13;
const CURRENT_KEY: i16 = 14;
const TOPICS_KEY: i16 = 15;
/// The key versions of all share group records.
pub(super) const SHARE_KEYS: std::ops::RangeInclusive<i16> = MEMBER_KEY..=TOPICS_KEY;

/// One record of a share group. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareRecord {
    /// The group epoch. Its tombstone deletes the group.
    Epoch(Option<ConsumerGroupEpoch>),
    /// The group epoch of the target assignment, and the wall-clock time at which it was computed.
    TargetEpoch(Option<(i32, i64)>),
    /// The topics in which the group may have delivery state.
    Topics(Option<SharedTopics>),
    /// A member's identity and subscription, by member ID. Its tombstone removes the member.
    Member(String, Option<ShareMemberMetadata>),
    /// A member's target assignment.
    Target(String, Option<Assignment>),
    /// The epoch and assignment that were last sent to a member.
    Current(String, Option<ShareAssignment>),
}

/// The name and partition count of topics, by ID.
pub type SharedTopics = BTreeMap<Uuid, (String, i32)>;

/// The identity and subscription of a share group member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareMemberMetadata {
    /// The member's rack.
    pub rack_id: Option<String>,
    /// The member's client ID.
    pub client_id: String,
    /// The member's client host.
    pub client_host: String,
    /// The subscribed topics, sorted.
    pub topic_names: Vec<String>,
}

/// A share group member's current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareAssignment {
    /// The member epoch.
    pub epoch: i32,
    /// The previous epoch, kept because the response with the new one may have been lost.
    pub previous_epoch: i32,
    /// The partitions from which the member fetches.
    pub partitions: Assignment,
}

impl ShareRecord {
    /// An upper bound on the size of the variable-length fields, without the group ID.
    pub(crate) fn size_bytes(&self) -> usize {
        let assignment_bytes =
            |assignment: &Assignment| assignment.values().map(|partitions| 24 + 4 * partitions.len()).sum::<usize>();
        let metadata_bytes = |member: &ShareMemberMetadata| {
            let texts =
                member.topic_names.iter().chain(&member.rack_id).chain([&member.client_id, &member.client_host]);
            texts.map(|text| 4 + text.len()).sum()
        };
        match self {
            ShareRecord::Epoch(_) | ShareRecord::TargetEpoch(_) => 0,
            ShareRecord::Topics(topics) => {
                let topics = topics.iter().flat_map(BTreeMap::values);
                topics.map(|(name, partitions)| 28 + name.len() + 4 * partitions.unsigned_abs() as usize).sum()
            }
            ShareRecord::Member(id, value) => id.len() + value.as_ref().map_or(0, metadata_bytes),
            ShareRecord::Target(id, value) => id.len() + value.as_ref().map_or(0, assignment_bytes),
            ShareRecord::Current(id, value) => {
                id.len() + value.as_ref().map_or(0, |current| assignment_bytes(&current.partitions))
            }
        }
    }

    pub(super) fn encode(&self, group_id: &str) -> (Bytes, Option<Bytes>) {
        let group_id = group_id.to_owned();
        match self.clone() {
            ShareRecord::Epoch(value) => {
                let value = value.map(|ConsumerGroupEpoch { epoch, metadata_hash }| ShareGroupMetadataValue {
                    epoch,
                    metadata_hash,
                });
                encode(&ShareGroupMetadataKey { group_id }, value)
            }
            ShareRecord::TargetEpoch(value) => {
                let value = value.map(|(assignment_epoch, assignment_timestamp)| {
                    ShareGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }
                });
                encode(&ShareGroupTargetAssignmentMetadataKey { group_id }, value)
            }
            ShareRecord::Topics(value) => {
                encode(&ShareGroupStatePartitionMetadataKey { group_id }, value.map(topics_value))
            }
            ShareRecord::Member(member_id, value) => {
                let value = value.map(|member| ShareGroupMemberMetadataValue {
                    rack_id: member.rack_id,
                    client_id: member.client_id,
                    client_host: member.client_host,
                    subscribed_topic_names: member.topic_names,
                });
                encode(&ShareGroupMemberMetadataKey { group_id, member_id }, value)
            }
            ShareRecord::Target(member_id, value) => {
                let topic = |(topic_id, partitions)| SharedTopicPartition { topic_id, partitions };
                let value = value.map(|target| ShareGroupTargetAssignmentMemberValue {
                    topic_partitions: target.into_iter().map(topic).collect(),
                });
                encode(&ShareGroupTargetAssignmentMemberKey { group_id, member_id }, value)
            }
            ShareRecord::Current(member_id, value) => {
                let value = value.map(|current| ShareGroupCurrentMemberAssignmentValue {
                    member_epoch: current.epoch,
                    previous_member_epoch: current.previous_epoch,
                    state: 0,
                    assigned_partitions: to_list(current.partitions),
                });
                encode(&ShareGroupCurrentMemberAssignmentKey { group_id, member_id }, value)
            }
        }
    }

    /// Decodes a record and returns it with its group ID.
    pub(super) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<(String, ShareRecord), UnknownRecord> {
        Ok(match internal::version_of(key) {
            Some(EPOCH_KEY) => {
                let value = read_value(value, |ShareGroupMetadataValue { epoch, metadata_hash }| ConsumerGroupEpoch {
                    epoch,
                    metadata_hash,
                })?;
                (read::<ShareGroupMetadataKey>(key)?.group_id, ShareRecord::Epoch(value))
            }
            Some(TARGET_EPOCH_KEY) => {
                let value = read_value(value, |value: ShareGroupTargetAssignmentMetadataValue| {
                    (value.assignment_epoch, value.assignment_timestamp)
                })?;
                (read::<ShareGroupTargetAssignmentMetadataKey>(key)?.group_id, ShareRecord::TargetEpoch(value))
            }
            Some(TOPICS_KEY) => {
                let key: ShareGroupStatePartitionMetadataKey = read(key)?;
                (key.group_id, ShareRecord::Topics(read_value(value, read_topics)?))
            }
            Some(MEMBER_KEY) => {
                let key: ShareGroupMemberMetadataKey = read(key)?;
                (key.group_id, ShareRecord::Member(key.member_id, read_value(value, read_member)?))
            }
            Some(TARGET_KEY) => {
                let key: ShareGroupTargetAssignmentMemberKey = read(key)?;
                let value = read_value(value, |value: ShareGroupTargetAssignmentMemberValue| {
                    from_list(value.topic_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions)))
                })?;
                (key.group_id, ShareRecord::Target(key.member_id, value))
            }
            Some(CURRENT_KEY) => {
                let key: ShareGroupCurrentMemberAssignmentKey = read(key)?;
                let value = read_value(value, |value: ShareGroupCurrentMemberAssignmentValue| ShareAssignment {
                    epoch: value.member_epoch,
                    previous_epoch: value.previous_member_epoch,
                    partitions: from_list(
                        value.assigned_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions)),
                    ),
                })?;
                (key.group_id, ShareRecord::Current(key.member_id, value))
            }
            _ => return Err(UnknownRecord),
        })
    }
}

fn to_list(assignment: Assignment) -> Vec<SharedTopicPartitions> {
    assignment.into_iter().map(|(topic_id, partitions)| SharedTopicPartitions { topic_id, partitions }).collect()
}

fn from_list(topics: impl Iterator<Item = (Uuid, Vec<i32>)>) -> Assignment {
    let topics = topics.filter(|(_, partitions)| !partitions.is_empty());
    let sorted = topics.map(|(topic_id, mut partitions)| {
        partitions.sort_unstable();
        (topic_id, partitions)
    });
    sorted.collect_map()
}

fn read_member(value: ShareGroupMemberMetadataValue) -> ShareMemberMetadata {
    let mut topic_names = value.subscribed_topic_names;
    topic_names.order();
    ShareMemberMetadata {
        rack_id: value.rack_id,
        client_id: value.client_id,
        client_host: value.client_host,
        topic_names,
    }
}

fn topics_value(topics: SharedTopics) -> ShareGroupStatePartitionMetadataValue {
    let topics = topics.into_iter().map(|(topic_id, (topic_name, count))| TopicPartitionsInfo {
        topic_id,
        topic_name,
        partitions: (0..count).collect(),
    });
    ShareGroupStatePartitionMetadataValue { initialized_topics: topics.collect(), ..Default::default() }
}

/// Includes the topics that Kafka was still initializing or deleting, because they may have delivery state too.
fn read_topics(value: ShareGroupStatePartitionMetadataValue) -> SharedTopics {
    let mut topics: SharedTopics =
        value.deleting_topics.into_iter().map(|topic| (topic.topic_id, (topic.topic_name, 0))).collect_map();
    for topic in value.initializing_topics.into_iter().chain(value.initialized_topics) {
        let (_, count) = topics.entry(topic.topic_id).or_insert((topic.topic_name, 0));
        *count = count.saturating_add(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
    }
    topics
}
