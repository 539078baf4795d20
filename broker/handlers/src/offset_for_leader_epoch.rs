//! OffsetForLeaderEpoch: returns the end offset of a leader epoch, so that clients can detect truncation (KIP-101,
//! KIP-279).
//!
//! v2 adds the client's current leader epoch (KIP-320) and v3 the replica id.

use context::Context;
use protocol::ErrorCode;
use protocol::messages::OffsetForLeaderEpochRequest;
use protocol::messages::offset_for_leader_epoch::*;
use state::acl::{Operation, Resource};

/// For each partition, returns the largest known epoch not above the requested one and its end offset. Both are −1 if
/// there is none.
pub(crate) async fn handle(context: Context, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let is_broker = context.has_cluster_action();
    let topics = request
        .topics
        .into_iter()
        .map(|topic| {
            let permitted = match is_broker {
                true => Ok(()),
                false => context.check(Operation::Describe, Resource::topic(&topic.topic)),
            };
            let result = |requested: &OffsetForLeaderPartition| match permitted {
                Ok(()) => partition_response(&context, &topic.topic, requested),
                Err(error_code) => EpochEndOffset { partition: requested.partition, error_code, ..Default::default() },
            };
            let partitions = topic.partitions.iter().map(result).collect();
            OffsetForLeaderTopicResult { topic: topic.topic, partitions }
        })
        .collect();
    OffsetForLeaderEpochResponse { topics, ..Default::default() }
}

fn partition_response(context: &Context, topic: &str, requested: &OffsetForLeaderPartition) -> EpochEndOffset {
    let mut result = EpochEndOffset { partition: requested.partition, ..Default::default() };
    let found = context.broker.partitions().leader_for_read_by_name(topic, requested.partition).and_then(|partition| {
        partition.check_leader_epoch(requested.current_leader_epoch)?;
        Ok(partition.end_offset_for_epoch(requested.leader_epoch))
    });
    match found {
        Ok(Some((epoch, end_offset))) => {
            result.leader_epoch = epoch;
            result.end_offset = end_offset;
        }
        Ok(None) => {}
        Err(code) => result.error_code = code,
    }
    debug_assert!(result.error_code == ErrorCode::NONE || result.end_offset == -1);
    result
}
