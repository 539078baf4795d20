//! OffsetFetch: returns a group's committed offsets.
//!
//! From v2, null selects all topics. v5 adds leader epochs, v7 `require_stable` (KIP-447), v8 multiple groups
//! (KIP-709), v9 member epochs and v10 topic ids (KIP-848).

use context::{Context, HandlerOutcome};
use coordinator_runtime::{CoordinatorResponseFuture, expect_response};
use coordinators::group::{
    FetchedGroup, FetchedTopic, GroupRequest, GroupResponse, OffsetFetchGroup, TopicPartitionIndexes, Topics,
};
use protocol::messages::OffsetFetchRequest;
use protocol::messages::offset_fetch::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};

use super::offset_commit::topic_id;

const FIRST_BATCHED_VERSION: i16 = 8;
const FIRST_ID_VERSION: i16 = 10;
/// The first OffsetFetch version with a top-level error code. Older versions repeat a group's error on each partition.
const FIRST_TOP_LEVEL_ERROR_VERSION: i16 = 2;

/// Topics rejected before reaching the coordinator, with their errors.
type RejectedTopics = Vec<(TopicPartitionIndexes, ErrorCode)>;

/// One group's pending result, with the requested topics that are unknown or unauthorized.
struct PendingGroup {
    group_id: String,
    receiver: Result<CoordinatorResponseFuture<GroupResponse>, ErrorCode>,
    rejected: RejectedTopics,
    /// The explicitly requested topics, kept so that an error can be reported per partition.
    topics: Option<Vec<TopicPartitionIndexes>>,
}

/// Returns the committed offsets of each group, in request order.
pub(crate) async fn handle(context: Context, request: OffsetFetchRequest) -> HandlerOutcome<OffsetFetchResponse> {
    let require_stable = request.require_stable;
    let existing_topics = Topics::new(context.broker.image());
    let mut pending = Vec::new();
    for mut group in groups(context.version, request) {
        let group_id = group.group_id.clone();
        let permitted = context.check(Operation::Describe, Resource::group(&group_id));
        // If the group is unauthorized, reveal nothing about its topics either.
        let rejected = match &mut group.topics {
            Some(topics) if permitted.is_ok() => split_off_rejected(&context, topics),
            _ => RejectedTopics::new(),
        };
        let topics = group.topics.clone();
        let fetch = coordinators::group::OffsetFetchRequest {
            groups: vec![group],
            require_stable,
            topics: existing_topics.clone(),
        };
        let receiver = match permitted {
            Ok(()) => context.broker.groups().submit(&group_id, GroupRequest::OffsetFetch(fetch)).await,
            Err(code) => Err(code),
        };
        pending.push(PendingGroup { group_id, receiver, rejected, topics });
    }
    HandlerOutcome::defer(async move {
        let mut groups = Vec::with_capacity(pending.len());
        for pending in pending {
            groups.push(await_group(&context, pending).await);
        }
        response(context.version, groups)
    })
}

fn groups(version: i16, request: OffsetFetchRequest) -> Vec<OffsetFetchGroup> {
    if version < FIRST_BATCHED_VERSION {
        let topic = |topic: OffsetFetchRequestTopic| TopicPartitionIndexes {
            name: topic.name,
            topic_id: Uuid::ZERO,
            partition_indexes: topic.partition_indexes,
        };
        let topics = request.topics.map(|topics| topics.into_iter().map(topic).collect());
        return vec![OffsetFetchGroup { group_id: request.group_id, member_id: None, member_epoch: -1, topics }];
    }
    let topic = |topic: OffsetFetchRequestTopics| TopicPartitionIndexes {
        name: topic.name,
        topic_id: topic.topic_id,
        partition_indexes: topic.partition_indexes,
    };
    let group = |group: OffsetFetchRequestGroup| OffsetFetchGroup {
        group_id: group.group_id,
        member_id: group.member_id,
        member_epoch: group.member_epoch,
        topics: group.topics.map(|topics| topics.into_iter().map(topic).collect()),
    };
    request.groups.into_iter().map(group).collect()
}

/// Removes unknown and unauthorized topics, and resolves topic ids to names.
fn split_off_rejected(context: &Context, topics: &mut Vec<TopicPartitionIndexes>) -> RejectedTopics {
    let image = context.broker.image();
    let mut rejected = RejectedTopics::new();
    for mut topic in std::mem::take(topics) {
        let permitted = context.check_topic(Operation::Describe, &topic.name, topic.topic_id);
        let name = match image.topic_by_id(topic.topic_id) {
            _ if context.version < FIRST_ID_VERSION => Ok(None),
            Some(found) => Ok(Some(found.name.to_string())),
            None => Err(ErrorCode::UNKNOWN_TOPIC_ID),
        };
        match permitted.and(name) {
            Ok(name) => {
                topic.name = name.unwrap_or(topic.name);
                topics.push(topic);
            }
            Err(code) => rejected.push((topic, code)),
        }
    }
    rejected
}

async fn await_group(context: &Context, pending: PendingGroup) -> FetchedGroup {
    let all_requested = pending.topics.is_none();
    let result = match pending.receiver {
        Ok(receiver) => receiver.await,
        Err(code) => Err(code),
    };
    let mut group = match expect_response!(result, GroupResponse::OffsetFetch) {
        Ok(groups) => groups.into_iter().next(),
        Err(code) => Some(failed_group(pending.group_id.clone(), pending.topics.unwrap_or_default(), code)),
    }
    .unwrap_or_else(|| failed_group(pending.group_id, Vec::new(), ErrorCode::UNKNOWN_SERVER_ERROR));
    if all_requested {
        group.topics.retain(|topic| context.authorize_quietly(Operation::Describe, Resource::topic(&topic.name)));
    }
    if context.version >= FIRST_ID_VERSION {
        let image = context.broker.image();
        for topic in group.topics.iter_mut().filter(|topic| topic.topic_id.is_zero()) {
            topic.topic_id = topic_id(&image, &topic.name);
        }
        // Omit deleted topics, which have no id to report.
        group.topics.retain(|topic| !topic.topic_id.is_zero());
    }
    group.topics.extend(pending.rejected.into_iter().map(|(topic, code)| without_offsets(topic, code)));
    group
}

fn failed_group(group_id: String, topics: Vec<TopicPartitionIndexes>, error: ErrorCode) -> FetchedGroup {
    let topics = topics.into_iter().map(|topic| without_offsets(topic, error)).collect();
    FetchedGroup { group_id, error, topics }
}

fn without_offsets(topic: TopicPartitionIndexes, error: ErrorCode) -> FetchedTopic {
    let partitions =
        topic.partition_indexes.into_iter().map(|index| coordinators::group::FetchedPartition::missing(index, error));
    FetchedTopic { name: topic.name, topic_id: topic.topic_id, partitions: partitions.collect() }
}

fn response(version: i16, groups: Vec<FetchedGroup>) -> OffsetFetchResponse {
    if version >= FIRST_BATCHED_VERSION {
        return OffsetFetchResponse {
            groups: groups.into_iter().map(batched_response).collect(),
            ..Default::default()
        };
    }
    let Some(group) = groups.into_iter().next() else { return OffsetFetchResponse::default() };
    let per_partition_error = if version < FIRST_TOP_LEVEL_ERROR_VERSION { group.error } else { ErrorCode::NONE };
    // Omit the partitions when the error is reported at the top level.
    let topics = if group.error == per_partition_error { group.topics } else { Vec::new() };
    let topics = topics.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic
            .partitions
            .into_iter()
            .map(|partition| OffsetFetchResponsePartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                metadata: Some(partition.metadata),
                error_code: if per_partition_error.is_error() { per_partition_error } else { partition.error },
            })
            .collect(),
    });
    OffsetFetchResponse { topics: topics.collect(), error_code: group.error, ..Default::default() }
}

fn batched_response(group: FetchedGroup) -> OffsetFetchResponseGroup {
    let topics = if group.error.is_error() { Vec::new() } else { group.topics };
    let topics = topics.into_iter().map(|topic| OffsetFetchResponseTopics {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .into_iter()
            .map(|partition| OffsetFetchResponsePartitions {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                metadata: Some(partition.metadata),
                error_code: partition.error,
            })
            .collect(),
    });
    OffsetFetchResponseGroup { group_id: group.group_id, topics: topics.collect(), error_code: group.error }
}
