//! Classic-protocol requests to a consumer-protocol group, and vice versa.

use bytes::Bytes;
use protocol::messages::join_group::JoinGroupRequestProtocol;
use protocol::messages::leave_group::MemberIdentity;
use protocol::messages::*;

use super::migration::SUBSCRIPTION;
use super::{SimulatedMember, TOPIC, delete, describe};
use crate::broker_client::BrokerClient;
use crate::broker_pair::BrokerPair;
use crate::scenarios::classic_groups;

const GROUP: &str = "consumer.mixed";

pub(super) fn run(pair: &mut BrokerPair) {
    classic_requests(pair);
    classic_member_joins_empty_consumer_group(pair);
    consumer_joins_non_consumer_groups(pair);
}

fn member_one(group: &str) -> SimulatedMember<'_> {
    SimulatedMember { group, member: "one", topics: &[TOPIC] }
}

fn join(side: &BrokerClient, group: &str, member: &str, strategies: &[&str]) -> JoinGroupRequest {
    let protocol =
        |name: &&str| JoinGroupRequestProtocol { name: name.to_string(), metadata: Bytes::from_static(SUBSCRIPTION) };
    JoinGroupRequest {
        protocols: strategies.iter().map(protocol).collect(),
        ..classic_groups::join(side, group, member)
    }
}

fn describe_with_both_apis(pair: &mut BrokerPair, label: &str, group: &str) {
    describe(pair, label, group);
    pair.compare_all_versions(&format!("{label}: described as a classic group"), |_| DescribeGroupsRequest {
        groups: vec![group.into()],
        include_authorized_operations: true,
    });
}

/// Sends classic group requests to a consumer-protocol group.
fn classic_requests(pair: &mut BrokerPair) {
    let member_one = member_one(GROUP);
    member_one.join(pair, "mixed: join");
    describe_with_both_apis(pair, "mixed", GROUP);
    for (label, generation_id, member) in
        [("the member", 1, "one"), ("an unknown member", 1, "unknown"), ("no member ID", -1, "")]
    {
        pair.compare_all_versions(&format!("mixed: classic heartbeat of {label}"), |_| HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id,
            member_id: member.into(),
            group_instance_id: None,
        });
        pair.compare_all_versions(&format!("mixed: sync of {label}"), |_| SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id,
            member_id: member.into(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            ..Default::default()
        });
    }
    admin_removes_members(pair, &member_one);
    type Change = fn(&mut JoinGroupRequest);
    let cases: &[(&str, Change)] = &[
        ("another type", |join| join.protocol_type = "connect".into()),
        ("no type", |join| join.protocol_type.clear()),
        ("no strategies", |join| join.protocols.clear()),
        ("under the member's id with another type", |join| {
            join.member_id = "one".into();
            join.protocol_type = "connect".into();
        }),
        ("an unknown instance with an id", |join| {
            join.member_id = "unknown".into();
            join.group_instance_id = Some("instance".into());
        }),
        ("a session too short", |join| join.session_timeout_ms = 1),
    ];
    for (label, change) in cases {
        pair.compare_all_versions(&format!("mixed: classic join: {label}"), |side| {
            let mut request = join(side, GROUP, "", &["range"]);
            change(&mut request);
            request
        });
    }
    classic_member(pair, &member_one);
    member_one.leave(pair, "mixed: leave", -1);
    describe_with_both_apis(pair, "mixed: left", GROUP);
}

/// An admin client removes members with LeaveGroup.
fn admin_removes_members(pair: &mut BrokerPair, member_one: &SimulatedMember<'_>) {
    let identity = |member: &str, instance: Option<&str>| MemberIdentity {
        member_id: member.into(),
        group_instance_id: instance.map(Into::into),
        reason: None,
    };
    let leave = |members: Vec<MemberIdentity>| LeaveGroupRequest {
        group_id: GROUP.into(),
        member_id: members[0].member_id.clone(),
        members,
    };
    for version in pair.versions::<LeaveGroupRequest>() {
        for member in ["unknown", "", "one", "one"] {
            pair.compare(&format!("mixed: leave of {member:?}"), version, |_| leave(vec![identity(member, None)]));
        }
        member_one.join(pair, "mixed: joins after it was removed");
    }
    member_one.send(pair, "mixed: sets an instance ID", |side| ConsumerGroupHeartbeatRequest {
        instance_id: Some("instance".into()),
        ..member_one.heartbeat_request(side)
    });
    for (label, members) in [
        ("another instance ID", vec![identity("", Some("another"))]),
        ("another member's instance ID", vec![identity("unknown", Some("instance"))]),
        (
            "its instance ID, and duplicates",
            vec![
                identity("", Some("instance")),
                identity("one", None),
                identity("one", None),
                identity("unknown", None),
            ],
        ),
    ] {
        pair.compare_latest(&format!("mixed: leave of {label}"), |_| leave(members.clone()));
    }
    describe(pair, "mixed: removed", GROUP);
    member_one.join(pair, "mixed: joins at last");
}

/// A classic member joins and shares partitions with the consumer-protocol member.
fn classic_member(pair: &mut BrokerPair, member_one: &SimulatedMember<'_>) {
    const CLASSIC_MEMBER: &str = "mixed.old";
    let both = pair.compare_latest("mixed: a classic member asks for an id", |side| join(side, GROUP, "", &["range"]));
    classic_groups::store_member_id(pair, CLASSIC_MEMBER, &both);
    pair.compare_latest("mixed: a classic member joins", |side| {
        join(side, GROUP, CLASSIC_MEMBER, &["range", "roundrobin"])
    });
    describe_with_both_apis(pair, "mixed: both protocols", GROUP);
    let sync = |side: &BrokerClient, generation_id: i32| SyncGroupRequest {
        group_id: GROUP.into(),
        generation_id,
        member_id: side.name(CLASSIC_MEMBER),
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        ..Default::default()
    };
    let heartbeat = |side: &BrokerClient, generation_id: i32| HeartbeatRequest {
        group_id: GROUP.into(),
        generation_id,
        member_id: side.name(CLASSIC_MEMBER),
        group_instance_id: None,
    };
    pair.compare_latest("mixed: the classic member syncs", |side| sync(side, member_one.epoch(side) + 1));
    pair.compare_latest("mixed: the classic member heartbeats", |side| heartbeat(side, member_one.epoch(side) + 1));
    member_one.heartbeat(pair, "mixed: the other receives the change");
    member_one.acknowledge(pair, "mixed: the other has revoked");
    pair.compare_latest("mixed: the classic member must rejoin", |side| heartbeat(side, member_one.epoch(side)));
    pair.compare_latest("mixed: the classic member joins again", |side| join(side, GROUP, CLASSIC_MEMBER, &["range"]));
    pair.compare_latest("mixed: the classic member syncs again", |side| sync(side, member_one.epoch(side)));
    pair.compare_latest("mixed: the classic member heartbeats again", |side| heartbeat(side, member_one.epoch(side)));
    describe_with_both_apis(pair, "mixed: both protocols, stable", GROUP);
    pair.compare_latest("mixed: no strategy in common", |side| join(side, GROUP, "", &["sticky"]));
    pair.compare_latest("mixed: the classic member leaves", |side| LeaveGroupRequest {
        group_id: GROUP.into(),
        member_id: side.name(CLASSIC_MEMBER),
        members: vec![MemberIdentity { member_id: side.name(CLASSIC_MEMBER), ..Default::default() }],
    });
    member_one.heartbeat(pair, "mixed: the other inherits");
    describe_with_both_apis(pair, "mixed: the other is alone", GROUP);
}

/// After the last consumer-protocol member leaves, a classic client can take over the group.
fn classic_member_joins_empty_consumer_group(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.mixed.emptied";
    const CLASSIC_MEMBER: &str = "mixed.emptied.old";
    let member_one = member_one(GROUP);
    member_one.join(pair, "emptied: join");
    member_one.leave(pair, "emptied: leave", -1);
    describe_with_both_apis(pair, "emptied", GROUP);
    let both = pair.compare("emptied: a classic member joins", 3, |side| join(side, GROUP, "", &["range"]));
    classic_groups::store_member_id(pair, CLASSIC_MEMBER, &both);
    describe_with_both_apis(pair, "emptied: classic", GROUP);
    pair.compare_latest("emptied: a heartbeat of the consumer protocol", |side| member_one.heartbeat_request(side));
    pair.compare_latest("emptied: leaves once more", |_| super::heartbeat_request(GROUP, "one", -1));
    pair.compare_latest("emptied: classic leave", |side| LeaveGroupRequest {
        group_id: GROUP.into(),
        member_id: side.name(CLASSIC_MEMBER),
        members: vec![MemberIdentity { member_id: side.name(CLASSIC_MEMBER), ..Default::default() }],
    });
    describe_with_both_apis(pair, "emptied: empty and classic", GROUP);
    member_one.join(pair, "emptied: a consumer joins again");
    describe_with_both_apis(pair, "emptied: consumers again", GROUP);
    member_one.leave(pair, "emptied: leaves at last", -1);
    delete(pair, "emptied: deleted", GROUP);
    describe_with_both_apis(pair, "emptied: deleted", GROUP);
}

/// A consumer joins a group that has only committed offsets, and a group whose classic members are not consumers (Kafka
/// Connect).
fn consumer_joins_non_consumer_groups(pair: &mut BrokerPair) {
    const SIMPLE: &str = "consumer.mixed.simple";
    const CONNECT: &str = "consumer.mixed.connect";
    pair.compare_latest("simple: commit", |side| crate::scenarios::offset_commits::commit(side, SIMPLE, TOPIC, 0, 3));
    describe_with_both_apis(pair, "simple", SIMPLE);
    let simple = member_one(SIMPLE);
    simple.join(pair, "simple: a consumer joins");
    describe_with_both_apis(pair, "simple: consumers", SIMPLE);
    pair.compare_latest("simple: offsets stay", |side| crate::scenarios::offset_commits::fetch(side, SIMPLE, None));
    simple.leave(pair, "simple: leave", -1);
    let both = pair.compare("connect: join", 3, |side| JoinGroupRequest {
        protocol_type: "connect".into(),
        ..join(side, CONNECT, "", &["default"])
    });
    classic_groups::store_member_id(pair, "mixed.connect", &both);
    pair.compare_latest("connect: a consumer joins", |_| member_one(CONNECT).join_request());
    pair.compare_latest("connect: a consumer heartbeats", |_| super::heartbeat_request(CONNECT, "one", 1));
    describe_with_both_apis(pair, "connect", CONNECT);
}
