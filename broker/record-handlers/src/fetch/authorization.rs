//! Authorization of consumer and follower fetches.

use context::Context;
use partition::TopicKey;
use protocol::ErrorCode;
use protocol::messages::FetchRequest;
use protocol::messages::fetch::*;
use protocol::wire::Records;
use state::acl::{Operation, Resource};

/// Requires `Read` on the topic, except of a broker that compares its replica with this one. It could fetch as a follower too.
///
/// # Errors
/// `TOPIC_AUTHORIZATION_FAILED`, whether or not the topic exists.
pub(super) fn authorize_read(context: &Context, topic: &TopicKey) -> Result<(), ErrorCode> {
    match topic {
        _ if context.is_from_broker() => Ok(()),
        TopicKey::Name(name) => context.check(Operation::Read, Resource::topic(name)),
        TopicKey::Id(id) => context.check_topic(Operation::Read, "", *id),
    }
}

/// The response to a client that claims to be a replica without `ClusterAction`.
pub(super) fn unauthorized_response(request: FetchRequest) -> FetchResponse {
    let partition = |requested: FetchPartition| PartitionData {
        partition_index: requested.partition,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        high_watermark: -1,
        records: Some(Records::EMPTY),
        ..Default::default()
    };
    let topic = |topic: FetchTopic| FetchableTopicResponse {
        topic: topic.topic,
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    };
    FetchResponse { responses: request.topics.into_iter().map(topic).collect(), ..Default::default() }
}
