//! Handles OffsetFetch.

use protocol::{ErrorCode, Uuid};

use super::record::OffsetValue;
use super::registry::{GroupEntry, GroupRegistry};
use super::topic_metadata::Topics;
use super::{FetchedGroup, FetchedPartition, FetchedTopic, OffsetFetchGroup, TopicPartitionIndexes};

/// The request parameters that determine which offsets are returned.
#[derive(Clone, Copy)]
pub(super) struct FetchOptions<'a> {
    pub(super) require_stable: bool,
    /// The current topic metadata.
    pub(super) topics: &'a Topics,
}

impl FetchOptions<'_> {
    /// Whether the offset was committed for the current topic called `name`, rather than for a deleted topic of that
    /// name. True for an offset without a topic ID.
    fn is_current(self, name: &str, value: &OffsetValue) -> bool {
        value.topic_id.is_zero() || self.topics.get(name).is_some_and(|(id, _)| id == value.topic_id)
    }
}

/// Fetches one group's offsets. An unknown group has no offsets, which is not an error.
pub(super) fn fetch(groups: &GroupRegistry, request: OffsetFetchGroup, options: FetchOptions<'_>) -> FetchedGroup {
    let entry = groups.get(&request.group_id);
    let (member_id, epoch) = (request.member_id.as_deref(), request.member_epoch);
    let validated = match entry {
        Some(GroupEntry { consumer: Some(group), .. }) => group.validate_fetch(member_id, epoch),
        Some(GroupEntry { streams: Some(group), .. }) => group.validate_fetch(member_id, epoch),
        _ => Ok(()),
    };
    if let Err(error) = validated {
        return FetchedGroup { group_id: request.group_id, error, topics: Vec::new() };
    }
    let topics = match request.topics {
        Some(topics) => topics.into_iter().map(|topic| fetch_topic(entry, topic, options)).collect(),
        None => entry.map_or_else(Vec::new, |entry| fetch_all(entry, options)),
    };
    FetchedGroup { group_id: request.group_id, error: ErrorCode::NONE, topics }
}

fn fetch_topic(entry: Option<&GroupEntry>, topic: TopicPartitionIndexes, options: FetchOptions<'_>) -> FetchedTopic {
    let partitions = topic.partition_indexes.iter().map(|&partition| {
        let value = entry.and_then(|entry| entry.offsets.get(&topic.name, partition));
        let value = value.filter(|value| options.is_current(&topic.name, value));
        let is_unstable =
            options.require_stable && entry.is_some_and(|entry| entry.offsets.is_unstable(&topic.name, partition));
        fetched_partition(partition, value, is_unstable)
    });
    FetchedTopic { partitions: partitions.collect(), name: topic.name, topic_id: topic.topic_id }
}

fn fetch_all(entry: &GroupEntry, options: FetchOptions<'_>) -> Vec<FetchedTopic> {
    let topics = entry.offsets.topics().map(|(name, partitions)| {
        let partitions = partitions.filter(|(_, value)| options.is_current(name, value)).map(|(partition, value)| {
            fetched_partition(
                partition,
                Some(value),
                options.require_stable && entry.offsets.is_unstable(name, partition),
            )
        });
        FetchedTopic { partitions: partitions.collect(), name: name.clone(), topic_id: Uuid::ZERO }
    });
    topics.filter(|topic| !topic.partitions.is_empty()).collect()
}

fn fetched_partition(partition_index: i32, value: Option<&OffsetValue>, is_unstable: bool) -> FetchedPartition {
    match value.filter(|_| !is_unstable) {
        Some(value) => FetchedPartition {
            partition_index,
            committed_offset: value.offset,
            committed_leader_epoch: value.leader_epoch,
            metadata: value.metadata.clone(),
            error: ErrorCode::NONE,
        },
        None => FetchedPartition {
            partition_index,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: String::new(),
            error: if is_unstable { ErrorCode::UNSTABLE_OFFSET_COMMIT } else { ErrorCode::NONE },
        },
    }
}
