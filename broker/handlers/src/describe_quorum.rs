//! DescribeQuorum: the replication progress of the metadata quorum's members (KIP-595).
//!
//! v1 adds timestamps (KIP-836). v2 adds directory ids, error messages and controller listeners (KIP-853).
//!
//! Clients request the metadata log by its Kafka name, partition 0 of `__cluster_metadata`.

use context::Context;
use foundation::clock;
use protocol::messages::DescribeQuorumRequest;
use protocol::messages::describe_quorum::*;
use protocol::{ErrorCode, Uuid};
use raft::{MemberDescription, QuorumDescription};
use state::acl::Operation;
use state::cluster::ApiError;

const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_PARTITION: i32 = 0;
const LISTENER_NAME: &str = "CONTROLLER";
/// The value of an unknown offset or timestamp.
const UNKNOWN: i64 = -1;

/// Describes the quorum. Only its leader knows the members' progress, so other nodes forward the request.
pub(crate) async fn handle(context: Context, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    // A broker of the previous release forwards the request to the leader, once it has authorized the client.
    if !context.is_from_broker()
        && let Err(ApiError { error: error_code, message }) = context.check_cluster(Operation::Describe)
    {
        return DescribeQuorumResponse { error_code, error_message: Some(message), ..Default::default() };
    }
    if !is_metadata_partition(&request.topics) {
        return error_response(request.topics, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    match context.broker.cluster().quorum().describe().await {
        Some(description) => to_response(&description),
        None => error_response(request.topics, ErrorCode::NOT_LEADER_OR_FOLLOWER),
    }
}

fn to_response(description: &QuorumDescription) -> DescribeQuorumResponse {
    let node = |voter: &MemberDescription| {
        let listener = |(host, port): (String, u16)| Listener { name: LISTENER_NAME.into(), host, port };
        Node { node_id: voter.node_id, listeners: voter.address.clone().map(listener).into_iter().collect() }
    };
    let partitions = vec![describe(description, clock::wall_ms())];
    DescribeQuorumResponse {
        nodes: description.voters.iter().map(node).collect(),
        topics: vec![TopicData { topic_name: METADATA_TOPIC.into(), partitions }],
        ..Default::default()
    }
}

fn is_metadata_partition(topics: &[RequestedTopicData]) -> bool {
    let [topic] = topics else { return false };
    let [partition] = &topic.partitions[..] else { return false };
    topic.topic_name == METADATA_TOPIC && partition.partition_index == METADATA_PARTITION
}

fn error_response(topics: Vec<RequestedTopicData>, error_code: ErrorCode) -> DescribeQuorumResponse {
    let message = match error_code {
        ErrorCode::NOT_LEADER_OR_FOLLOWER => "This node is not the leader of the metadata quorum.",
        _ => "The request must name only partition 0 of __cluster_metadata.",
    };
    let partition = |requested: RequestedPartitionData| PartitionData {
        partition_index: requested.partition_index,
        error_code,
        error_message: Some(message.into()),
        ..Default::default()
    };
    let topic = |requested: RequestedTopicData| TopicData {
        topic_name: requested.topic_name,
        partitions: requested.partitions.into_iter().map(partition).collect(),
    };
    DescribeQuorumResponse { topics: topics.into_iter().map(topic).collect(), ..Default::default() }
}

fn describe(description: &QuorumDescription, now_ms: i64) -> PartitionData {
    let replica = |member: &MemberDescription| {
        // Quorum followers do not fetch; the leader pushes entries to them. The last-fetch and last-caught-up
        // timestamps are therefore both the time of last contact, since a reachable member catches up almost
        // immediately.
        let idle_ms = member.idle_time.and_then(|idle| i64::try_from(idle.as_millis()).ok());
        let timestamp = idle_ms.map_or(UNKNOWN, |idle_ms| now_ms - idle_ms);
        ReplicaState {
            replica_id: member.node_id,
            replica_directory_id: Uuid(member.directory_id),
            log_end_offset: offset_after(member.last_log_index),
            last_fetch_timestamp: timestamp,
            last_caught_up_timestamp: timestamp,
        }
    };
    PartitionData {
        partition_index: METADATA_PARTITION,
        leader_id: description.leader_id,
        leader_epoch: i32::try_from(description.term).unwrap_or(i32::MAX),
        high_watermark: offset_after(description.last_applied_index),
        current_voters: description.voters.iter().map(replica).collect(),
        observers: description.observers.iter().map(replica).collect(),
        ..Default::default()
    }
}

/// Converts the index of the last entry to a Kafka end offset, which is exclusive.
fn offset_after(index: Option<u64>) -> i64 {
    index.map_or(UNKNOWN, |index| i64::try_from(index + 1).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn describes_each_members_end_offset_and_last_contact() {
        let member = |node_id, last_log_index, idle_ms: Option<u64>| MemberDescription {
            node_id,
            last_log_index,
            idle_time: idle_ms.map(Duration::from_millis),
            ..Default::default()
        };
        let description = QuorumDescription {
            clocks_ms: Vec::new(),
            leader_id: 1,
            term: 3,
            last_applied_index: Some(8),
            voters: vec![member(1, Some(9), Some(0)), member(2, Some(4), Some(600)), member(4, Some(9), None)],
            observers: vec![member(3, None, None)],
        };
        let described = describe(&description, 1000);
        assert_eq!((described.leader_id, described.leader_epoch, described.high_watermark), (1, 3, 9));
        let summary =
            |replica: &ReplicaState| (replica.replica_id, replica.log_end_offset, replica.last_fetch_timestamp);
        let voters: Vec<_> = described.current_voters.iter().map(summary).collect();
        assert_eq!(voters, [(1, 10, 1000), (2, 5, 400), (4, 10, -1)]);
        assert_eq!(described.observers.iter().map(summary).collect::<Vec<_>>(), [(3, -1, -1)]);
    }
}
