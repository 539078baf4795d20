//! ConsumerGroupHeartbeat and ConsumerGroupDescribe over the lifecycle of a consumer-protocol group (KIP-848).

mod errors;
mod lifecycle;
mod member;
mod migration;
mod mixed_protocols;
mod offsets;
mod static_members;
mod subscriptions;

use protocol::messages::*;

use super::create_topic;
use crate::broker_pair::BrokerPair;
pub(crate) use member::SimulatedMember;
pub(crate) use offsets::transactional_commits;

/// A topic of two partitions.
const TOPIC: &str = "consumed";

pub(crate) fn run(pair: &mut BrokerPair) {
    super::wait_for_coordinator(pair);
    create_topic(pair, TOPIC, 2, &[]);
    errors::run(pair);
    lifecycle::run(pair);
    static_members::run(pair);
    subscriptions::run(pair);
    offsets::run(pair);
    mixed_protocols::run(pair);
    migration::run(pair);
}

fn join_request(group: &str, member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

fn heartbeat_request(group: &str, member: &str, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch,
        ..Default::default()
    }
}

fn describe(pair: &mut BrokerPair, label: &str, group: &str) {
    pair.compare_all_versions(&format!("{label}: described"), |_| ConsumerGroupDescribeRequest {
        group_ids: vec![group.into()],
        include_authorized_operations: true,
    });
}

fn list(pair: &mut BrokerPair, label: &str) {
    pair.compare_latest(label, |_| ListGroupsRequest { types_filter: vec!["consumer".into()], ..Default::default() });
}

/// Lists the consumer-protocol groups in `state`.
fn list_in_state(pair: &mut BrokerPair, label: &str, state: &str) {
    pair.compare_latest(&format!("{label}: listed as {state}"), |_| ListGroupsRequest {
        states_filter: vec![state.into()],
        types_filter: vec!["Consumer".into()],
    });
}

fn delete(pair: &mut BrokerPair, label: &str, group: &str) {
    pair.compare_latest(label, |_| DeleteGroupsRequest { groups_names: vec![group.into()] });
}
