//! OffsetForLeaderEpoch: returns the end offset of a leader epoch, so that clients can detect truncation (KIP-101,
//! KIP-279).
//!
//! v2 adds the client's current leader epoch (KIP-320) and v3 the replica id.

use protocol::ErrorCode;
use protocol::messages::OffsetForLeaderEpochRequest;
use protocol::messages::offset_for_leader_epoch::*;
use state::acl::{Operation, Resource};

use crate::context::Context;

/// For each partition, returns the largest known epoch not above the requested one and its end offset. Both are −1 if
/// there is none.
pub(crate) async fn handle(context: Context, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let is_broker = context.may_act_as_broker();
    let topics = request
        .topics
        .into_iter()
        .map(|topic| {
            let permitted = match is_broker {
                true => Ok(()),
                false => context.check(Operation::Describe, Resource::topic(&topic.topic)),
            };
            let answer = |wanted: &OffsetForLeaderPartition| match permitted {
                Ok(()) => partition_response(&context, &topic.topic, wanted),
                Err(error_code) => EpochEndOffset { partition: wanted.partition, error_code, ..Default::default() },
            };
            let partitions = topic.partitions.iter().map(answer).collect();
            OffsetForLeaderTopicResult { topic: topic.topic, partitions }
        })
        .collect();
    OffsetForLeaderEpochResponse { topics, ..Default::default() }
}

fn partition_response(context: &Context, topic: &str, wanted: &OffsetForLeaderPartition) -> EpochEndOffset {
    let mut answer = EpochEndOffset { partition: wanted.partition, ..Default::default() };
    let found = context.broker.partitions().last_leader_by_name(topic, wanted.partition).and_then(|partition| {
        partition.check_leader_epoch(wanted.current_leader_epoch)?;
        Ok(partition.end_offset_for_epoch(wanted.leader_epoch))
    });
    match found {
        Ok(Some((epoch, end_offset))) => {
            answer.leader_epoch = epoch;
            answer.end_offset = end_offset;
        }
        Ok(None) => {}
        Err(code) => answer.error_code = code,
    }
    debug_assert!(answer.error_code == ErrorCode::NONE || answer.end_offset == -1);
    answer
}
