//! Group migration from the classic protocol to the consumer protocol and back.

use bytes::Bytes;
use protocol::messages::join_group::JoinGroupRequestProtocol;
use protocol::messages::sync_group::SyncGroupRequestAssignment;
use protocol::messages::*;

use super::{describe, heartbeat_request, join_request, list};
use crate::broker_client::BrokerClient;
use crate::broker_pair::BrokerPair;
use crate::scenarios::{classic_groups, offset_commits};

/// A version 1 subscription to the topic, with no owned partitions.
pub(super) const SUBSCRIPTION: &[u8] = b"\0\x01\0\0\0\x01\0\x08consumed\xff\xff\xff\xff\0\0\0\0";
/// A version 1 assignment of both partitions of the topic.
const ASSIGNMENT: &[u8] = b"\0\x01\0\0\0\x01\0\x08consumed\0\0\0\x02\0\0\0\0\0\0\0\x01\xff\xff\xff\xff";

/// Compares how both brokers handle a classic member's offset commits: for a partition that it still owns and one that
/// was revoked, and with its own generation ID as well as older and newer ones.
fn commit_in_generations(pair: &mut BrokerPair, group: &str, member: &str) {
    for (partition, generation_id) in [(0, 1), (1, 1), (0, 0), (0, 2), (0, 3)] {
        let label = format!("migration: classic commit of {partition} in generation {generation_id}");
        pair.compare_latest(&label, |side| OffsetCommitRequest {
            generation_id_or_member_epoch: generation_id,
            member_id: side.name(member),
            ..offset_commits::commit(side, group, "consumed", partition, 3)
        });
    }
}

fn classic_heartbeat(group: &str, member_id: String, generation_id: i32) -> HeartbeatRequest {
    HeartbeatRequest { group_id: group.into(), generation_id, member_id, group_instance_id: None }
}

/// A classic group gains a consumer-protocol member and then becomes classic again.
pub(super) fn run(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.moves";
    const CLASSIC_MEMBER: &str = "consumer.moves.old";
    let join = |side: &BrokerClient, member: &str| JoinGroupRequest {
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: Bytes::from_static(SUBSCRIPTION) }],
        ..classic_groups::join(side, GROUP, member)
    };
    let sync = |side: &BrokerClient, generation_id: i32, is_leader: bool| {
        let assignment = SyncGroupRequestAssignment {
            member_id: side.name(CLASSIC_MEMBER),
            assignment: Bytes::from_static(ASSIGNMENT),
        };
        SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id,
            member_id: side.name(CLASSIC_MEMBER),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: is_leader.then_some(assignment).into_iter().collect(),
            ..Default::default()
        }
    };
    let heartbeat =
        |side: &BrokerClient, generation_id| classic_heartbeat(GROUP, side.name(CLASSIC_MEMBER), generation_id);
    let both = pair.compare_latest("migration: join", |side| join(side, ""));
    classic_groups::store_member_id(pair, CLASSIC_MEMBER, &both);
    pair.compare_latest("migration: join with the id", |side| join(side, CLASSIC_MEMBER));
    pair.compare_latest("migration: sync", |side| sync(side, 1, true));
    pair.compare_latest("migration: a member of the consumer protocol joins", |_| join_request(GROUP, "new"));
    describe(pair, "migration: upgraded", GROUP);
    list(pair, "migration: listed when upgraded");
    pair.compare_latest("migration: classic heartbeat", |side| heartbeat(side, 1));
    pair.compare_latest("migration: classic heartbeat of another generation", |side| heartbeat(side, 7));
    pair.compare_latest("migration: classic heartbeat for the other", |_| classic_heartbeat(GROUP, "new".into(), 2));
    pair.compare_latest("migration: classic sync too early", |side| sync(side, 1, false));
    pair.compare_latest("migration: classic join again", |side| join(side, CLASSIC_MEMBER));
    pair.compare_latest("migration: classic sync of another protocol", |side| SyncGroupRequest {
        protocol_name: Some("sticky".into()),
        ..sync(side, 2, false)
    });
    pair.compare_latest("migration: classic sync again", |side| sync(side, 2, false));
    pair.compare_latest("migration: classic heartbeat again", |side| heartbeat(side, 2));
    commit_in_generations(pair, GROUP, CLASSIC_MEMBER);
    pair.compare_latest("migration: the other gets the rest", |_| heartbeat_request(GROUP, "new", 2));
    describe(pair, "migration: settled", GROUP);
    pair.compare_latest("migration: classic join of another type", |side| JoinGroupRequest {
        protocol_type: "connect".into(),
        ..join(side, CLASSIC_MEMBER)
    });
    pair.compare_latest("migration: classic join with another strategy", |side| JoinGroupRequest {
        protocols: vec![JoinGroupRequestProtocol { name: "own".into(), metadata: Bytes::from_static(SUBSCRIPTION) }],
        ..join(side, CLASSIC_MEMBER)
    });
    pair.compare_latest("migration: the other leaves", |_| heartbeat_request(GROUP, "new", -1));
    describe(pair, "migration: downgraded", GROUP);
    list(pair, "migration: listed when downgraded");
    pair.compare_latest("migration: heartbeat after it", |side| heartbeat(side, 2));
    pair.compare_latest("migration: join after it", |side| join(side, CLASSIC_MEMBER));
    pair.compare_latest("migration: sync after it", |side| sync(side, 3, true));
    pair.compare_latest("migration: described after it", |_| DescribeGroupsRequest {
        groups: vec![GROUP.into()],
        ..Default::default()
    });
}
