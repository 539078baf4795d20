//! OffsetCommit: stores a group's consumed offsets.
//!
//! All versions, including v0 and v1, use the offsets topic. Older Dapr releases commit with v1 regardless of their
//! configuration.
//!
//! v1 has the generation and a timestamp, and v2 to v4 a retention time. v6 adds leader epochs (KIP-320), v7 static
//! members (KIP-345), v9 member epochs and v10 topic ids (KIP-848).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{CommitPartition, CommitTopic, CommitTopicResult, Committer, GroupRequest, GroupResponse};
use protocol::messages::OffsetCommitRequest;
use protocol::messages::offset_commit::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::Image;

const FIRST_GROUP_ID_NOT_FOUND_VERSION: i16 = 9;
const FIRST_ID_VERSION: i16 = 10;
/// The only version in which the client sends a commit timestamp.
const TIMESTAMP_VERSION: i16 = 1;

/// Commits the offsets of existing partitions and responds once they are durable.
pub(crate) async fn handle(context: Context, request: OffsetCommitRequest) -> HandlerOutcome<OffsetCommitResponse> {
    if let Err(code) = context.check(Operation::Read, Resource::group(&request.group_id)) {
        let error_result = |topic: OffsetCommitRequestTopic| {
            topic_result(&commit_topic(context.version, topic.name, topic.topic_id, topic.partitions), code)
        };
        return HandlerOutcome::Respond(response(request.topics.into_iter().map(error_result).collect(), Vec::new()));
    }
    let (topics, rejected) = resolve(&context, request.topics);
    if topics.is_empty() {
        return HandlerOutcome::Respond(response(Vec::new(), rejected));
    }
    let group_id = request.group_id.clone();
    let result_templates: Vec<CommitTopicResult> =
        topics.iter().map(|topic| topic_result(topic, ErrorCode::NONE)).collect();
    let commit = coordinators::group::OffsetCommitRequest {
        group_id: request.group_id,
        committer: Committer {
            generation_id: request.generation_id_or_member_epoch,
            member_id: request.member_id,
            group_instance_id: request.group_instance_id,
        },
        retention_time_ms: Some(request.retention_time_ms),
        supports_group_id_not_found: context.version >= FIRST_GROUP_ID_NOT_FOUND_VERSION,
        topics,
    };
    match context.broker.groups().submit(&group_id, GroupRequest::OffsetCommit(commit)).await {
        Err(code) => HandlerOutcome::Respond(response(with_code(result_templates, code), rejected)),
        Ok(receiver) => HandlerOutcome::defer(async move {
            let committed = expect_response!(receiver.await, GroupResponse::OffsetCommit);
            response(committed.unwrap_or_else(|code| with_code(result_templates, code)), rejected)
        }),
    }
}

/// Separates committable partitions from unknown and unauthorized ones.
fn resolve(context: &Context, topics: Vec<OffsetCommitRequestTopic>) -> (Vec<CommitTopic>, Vec<CommitTopicResult>) {
    let image = context.broker.image();
    let (mut committable, mut rejected) = (Vec::new(), Vec::new());
    for topic in topics {
        let by_id = context.version >= FIRST_ID_VERSION;
        let found = match by_id {
            true => image.topic_by_id(topic.topic_id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
            false => image.topic(&topic.name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        };
        let found = match context.check_topic(Operation::Read, &topic.name, topic.topic_id).and(found) {
            Ok(found) => found,
            Err(code) => {
                let commit = commit_topic(context.version, topic.name.clone(), topic.topic_id, topic.partitions);
                rejected.push(topic_result(&commit, code));
                continue;
            }
        };
        let count = found.partition_count();
        let (existing, missing): (Vec<_>, Vec<_>) =
            topic.partitions.into_iter().partition(|partition| (0..count).contains(&partition.partition_index));
        let name = found.name.to_string();
        if !missing.is_empty() {
            let commit = commit_topic(context.version, name.clone(), found.id, missing);
            rejected.push(topic_result(&commit, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        }
        if !existing.is_empty() {
            committable.push(commit_topic(context.version, name, found.id, existing));
        }
    }
    (committable, rejected)
}

fn commit_topic(version: i16, name: String, id: Uuid, partitions: Vec<OffsetCommitRequestPartition>) -> CommitTopic {
    let partitions = partitions.into_iter().map(|partition| CommitPartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        commit_timestamp_ms: (version == TIMESTAMP_VERSION).then_some(partition.commit_timestamp),
        committed_metadata: partition.committed_metadata,
    });
    CommitTopic { name, topic_id: id, partitions: partitions.collect() }
}

/// Returns `code` for every partition of a topic.
pub(super) fn topic_result(topic: &CommitTopic, code: ErrorCode) -> CommitTopicResult {
    let partitions = topic.partitions.iter().map(|partition| (partition.partition_index, code)).collect();
    CommitTopicResult { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
}

/// Sets every partition's result to `code`.
pub(super) fn with_code(mut topics: Vec<CommitTopicResult>, code: ErrorCode) -> Vec<CommitTopicResult> {
    for (_, result) in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        *result = code;
    }
    topics
}

/// Merges committed and rejected partitions into one entry per topic.
fn response(committed: Vec<CommitTopicResult>, rejected: Vec<CommitTopicResult>) -> OffsetCommitResponse {
    let mut topics: Vec<OffsetCommitResponseTopic> = Vec::new();
    for topic in committed.into_iter().chain(rejected) {
        let partitions = topic
            .partitions
            .into_iter()
            .map(|(partition_index, error_code)| OffsetCommitResponsePartition { partition_index, error_code });
        match topics.iter_mut().find(|existing| existing.name == topic.name && existing.topic_id == topic.topic_id) {
            Some(existing) => existing.partitions.extend(partitions),
            None => topics.push(OffsetCommitResponseTopic {
                name: topic.name,
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
            }),
        }
    }
    OffsetCommitResponse { topics, ..Default::default() }
}

/// Returns a topic's id, or zero if the topic does not exist.
pub(crate) fn topic_id(image: &Image, name: &str) -> Uuid {
    image.topic(name).map_or(Uuid::ZERO, |topic| topic.id)
}
