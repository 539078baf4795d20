//! Adds the current leader to NOT_LEADER_OR_FOLLOWER errors, which saves producers a metadata request (KIP-951).

use context::Context;
use protocol::ErrorCode;
use protocol::messages::ProduceResponse;
use protocol::messages::produce::*;

/// The first version with the current leader field.
const FIRST_CURRENT_LEADER_VERSION: i16 = 10;

/// Names the leader of each partition that this broker does not lead.
pub(super) fn add_current_leaders(context: &Context, response: &mut ProduceResponse) {
    let is_not_leader = |entry: &PartitionProduceResponse| entry.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let any_not_leader = response.responses.iter().any(|topic| topic.partition_responses.iter().any(is_not_leader));
    if !any_not_leader || context.version < FIRST_CURRENT_LEADER_VERSION {
        return;
    }
    let image = context.broker.image();
    for topic in &mut response.responses {
        for entry in topic.partition_responses.iter_mut().filter(|entry| is_not_leader(entry)) {
            let known =
                if topic.name.is_empty() { image.topic_by_id(topic.topic_id) } else { image.topic(&topic.name) };
            let leader = known.and_then(|known| context.remote_leader(known, entry.index));
            let Some(leader) = leader else { continue };
            entry.current_leader = LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
            if response.node_endpoints.iter().all(|known| known.node_id != leader.id) {
                let (host, port, rack) = (leader.host, i32::from(leader.port), leader.rack);
                response.node_endpoints.push(NodeEndpoint { node_id: leader.id, host, port, rack });
            }
        }
    }
}
