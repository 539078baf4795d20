//! JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups, ListGroups, DeleteGroups.

use bytes::Bytes;
use protocol::messages::join_group::JoinGroupRequestProtocol;
use protocol::messages::leave_group::MemberIdentity;
use protocol::messages::sync_group::SyncGroupRequestAssignment;
use protocol::messages::*;

use crate::broker_client::BrokerClient;
use crate::broker_pair::{BrokerPair, ResponsePair};

pub(crate) fn run(pair: &mut BrokerPair) {
    // The first coordinator request makes Apache Kafka create and load the offsets topic.
    super::offset_commits::wait_for_coordinator(pair);
    join_errors(pair);
    for version in pair.versions::<JoinGroupRequest>() {
        single_member_lifecycle(pair, version);
    }
    static_member(pair);
    two_members(pair);
    member_errors(pair);
    admin(pair);
}

pub(crate) fn join(side: &BrokerClient, group: &str, member: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 30_000,
        member_id: side.name(member),
        group_instance_id: None,
        protocol_type: "consumer".into(),
        protocols: vec![protocol("range"), protocol("roundrobin")],
        reason: None,
    }
}

/// A version 0 subscription to the topic "read". Apache Kafka never responds to a join whose subscription it cannot
/// parse.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x04read\xff\xff\xff\xff";

fn protocol(name: &str) -> JoinGroupRequestProtocol {
    JoinGroupRequestProtocol { name: name.into(), metadata: Bytes::from_static(SUBSCRIPTION) }
}

/// Stores each broker's generated member ID under `alias`.
pub(crate) fn store_member_id(pair: &mut BrokerPair, alias: &str, both: &ResponsePair<JoinGroupResponse>) {
    for (side, response) in [(&mut pair.kafka, &both.kafka), (&mut pair.ottla, &both.ottla)] {
        if let Some(response) = response {
            side.set_name(alias, &response.member_id);
        }
    }
}

fn join_errors(pair: &mut BrokerPair) {
    type Change = fn(&mut JoinGroupRequest);
    let cases: &[(&str, Change)] = &[
        ("an empty group id", |join| join.group_id.clear()),
        ("a session too short", |join| join.session_timeout_ms = 5999),
        ("a session too long", |join| join.session_timeout_ms = 1_800_001),
        ("a negative session", |join| join.session_timeout_ms = -1),
        ("no protocols", |join| join.protocols.clear()),
        ("no protocol type", |join| join.protocol_type.clear()),
        ("no protocols and no type", |join| {
            join.protocols.clear();
            join.protocol_type.clear();
        }),
        ("an unknown member of an unknown group", |join| join.member_id = "unknown".into()),
        ("an unknown static member", |join| {
            join.member_id = "unknown".into();
            join.group_instance_id = Some("instance".into());
        }),
    ];
    for (label, change) in cases {
        pair.compare_all_versions(&format!("join: {label}"), |side| {
            let mut request = join(side, "join.errors", "");
            change(&mut request);
            request
        });
    }
}

fn sync(side: &BrokerClient, group: &str, generation_id: i32, member: &str, assigned: &[&str]) -> SyncGroupRequest {
    let assignment = |member: &&str| SyncGroupRequestAssignment {
        member_id: side.name(member),
        assignment: Bytes::copy_from_slice(format!("for {member}").as_bytes()),
    };
    SyncGroupRequest {
        group_id: group.into(),
        generation_id,
        member_id: side.name(member),
        group_instance_id: None,
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        assignments: assigned.iter().map(assignment).collect(),
    }
}

fn heartbeat(side: &BrokerClient, group: &str, generation_id: i32, member: &str) -> HeartbeatRequest {
    HeartbeatRequest { group_id: group.into(), generation_id, member_id: side.name(member), group_instance_id: None }
}

fn leave(side: &BrokerClient, group: &str, member: &str) -> LeaveGroupRequest {
    let identity = MemberIdentity { member_id: side.name(member), ..Default::default() };
    LeaveGroupRequest { group_id: group.into(), member_id: side.name(member), members: vec![identity] }
}

/// The lifecycle of a group's only member.
fn single_member_lifecycle(pair: &mut BrokerPair, version: i16) {
    let (group, member_alias) = (format!("one.{version}"), format!("one.{version}.member"));
    let both = pair.compare("single member: join", version, |side| join(side, &group, ""));
    store_member_id(pair, &member_alias, &both);
    if version >= 4 {
        pair.compare("single member: describe while joining", version.min(6), |_| DescribeGroupsRequest {
            groups: vec![group.clone()],
            include_authorized_operations: true,
        });
        pair.compare("single member: join with the id", version, |side| join(side, &group, &member_alias));
    }
    let describe = |pair: &mut BrokerPair, state: &str| {
        let label = format!("single member: described when {state}");
        let version = version.min(pair.latest_version::<DescribeGroupsRequest>());
        pair.compare(&label, version, |_| DescribeGroupsRequest {
            groups: vec![group.clone()],
            include_authorized_operations: version % 2 == 1,
        });
    };
    let clamp =
        |pair: &BrokerPair, latest: i16| version.min(latest).min(pair.latest_version::<SyncGroupRequest>().max(latest));
    let (sync_version, heartbeat_version, leave_version) = (clamp(pair, 5), clamp(pair, 4), clamp(pair, 5));
    describe(pair, "it waits for a sync");
    pair.compare("single member: heartbeat before the sync", heartbeat_version, |side| {
        heartbeat(side, &group, 1, &member_alias)
    });
    pair.compare("single member: sync of another generation", sync_version, |side| {
        sync(side, &group, 2, &member_alias, &[&member_alias])
    });
    pair.compare("single member: sync of an unknown member", sync_version, |side| {
        sync(side, &group, 1, "unknown", &[])
    });
    for (label, kind, name) in [("type", "connect", "range"), ("name", "consumer", "sticky")] {
        pair.compare(&format!("single member: sync of another protocol {label}"), sync_version, |side| {
            SyncGroupRequest {
                protocol_type: Some(kind.into()),
                protocol_name: Some(name.into()),
                ..sync(side, &group, 1, &member_alias, &[&member_alias])
            }
        });
    }
    pair.compare("single member: sync", sync_version, |side| sync(side, &group, 1, &member_alias, &[&member_alias]));
    describe(pair, "stable");
    pair.compare("single member: sync again", sync_version, |side| sync(side, &group, 1, &member_alias, &[]));
    for generation in [1, 2, 0, -1] {
        pair.compare(&format!("single member: heartbeat of generation {generation}"), heartbeat_version, |side| {
            heartbeat(side, &group, generation, &member_alias)
        });
    }
    pair.compare("single member: heartbeat of an unknown member", heartbeat_version, |side| {
        heartbeat(side, &group, 1, "unknown")
    });
    invalid_joins(pair, version, &group);
    pair.compare("single member: the leader joins again", version, |side| join(side, &group, &member_alias));
    pair.compare("single member: heartbeat of the generation before", heartbeat_version, |side| {
        heartbeat(side, &group, 1, &member_alias)
    });
    pair.compare("single member: sync of the new generation", sync_version, |side| {
        sync(side, &group, 2, &member_alias, &[&member_alias])
    });
    let delete = DeleteGroupsRequest { groups_names: vec![group.clone()] };
    pair.compare("single member: delete while in use", version.min(2), |_| delete.clone());
    pair.compare("single member: an unknown member leaves", leave_version, |side| leave(side, &group, "unknown"));
    pair.compare("single member: leave", leave_version, |side| leave(side, &group, &member_alias));
    describe(pair, "empty");
    pair.compare("single member: leave again", leave_version, |side| leave(side, &group, &member_alias));
    pair.compare("single member: heartbeat after leaving", heartbeat_version, |side| {
        heartbeat(side, &group, 2, &member_alias)
    });
    pair.compare("single member: sync after leaving", sync_version, |side| sync(side, &group, 2, &member_alias, &[]));
    pair.compare("single member: join after leaving", version, |side| join(side, &group, &member_alias));
}

/// Sends JoinGroup requests that a stable group rejects without a rebalance.
fn invalid_joins(pair: &mut BrokerPair, version: i16, group: &str) {
    pair.compare("single member: join of another type", version, |side| JoinGroupRequest {
        protocol_type: "connect".into(),
        ..join(side, group, "")
    });
    pair.compare("single member: join with another protocol", version, |side| JoinGroupRequest {
        protocols: vec![protocol("sticky")],
        ..join(side, group, "")
    });
    pair.compare("single member: join of an unknown member", version, |side| join(side, group, "unknown"));
}

fn static_member(pair: &mut BrokerPair) {
    let group = "static";
    let instance = Some("instance".to_string());
    let static_join = |side: &BrokerClient, member: &str| JoinGroupRequest {
        group_instance_id: Some("instance".into()),
        ..join(side, group, member)
    };
    let latest = pair.latest_version::<JoinGroupRequest>();
    let both = pair.compare("static: join", latest, |side| static_join(side, ""));
    store_member_id(pair, "static.1", &both);
    pair.compare_latest("static: sync", |side| SyncGroupRequest {
        group_instance_id: instance.clone(),
        ..sync(side, group, 1, "static.1", &["static.1"])
    });
    let both = pair.compare("static: the instance rejoins", latest, |side| static_join(side, ""));
    store_member_id(pair, "static.2", &both);
    pair.compare_latest("static: heartbeat of the previous member", |side| HeartbeatRequest {
        group_instance_id: instance.clone(),
        ..heartbeat(side, group, 1, "static.1")
    });
    pair.compare_latest("static: join of the previous member", |side| static_join(side, "static.1"));
    pair.compare_latest("static: sync of the previous member", |side| SyncGroupRequest {
        group_instance_id: instance.clone(),
        ..sync(side, group, 1, "static.1", &[])
    });
    pair.compare_latest("static: heartbeat", |side| HeartbeatRequest {
        group_instance_id: instance.clone(),
        ..heartbeat(side, group, 1, "static.2")
    });
    pair.compare_latest("static: heartbeat of another instance", |side| HeartbeatRequest {
        group_instance_id: Some("another".into()),
        ..heartbeat(side, group, 1, "static.2")
    });
    pair.compare_latest("static: sync once more", |side| SyncGroupRequest {
        group_instance_id: instance.clone(),
        ..sync(side, group, 1, "static.2", &[])
    });
    pair.compare_all_versions("static: described", |_| DescribeGroupsRequest {
        groups: vec![group.into()],
        ..Default::default()
    });
    let identities: &[(&str, &str, Option<&str>)] = &[
        ("an unknown instance", "", Some("another")),
        ("an instance with another's id", "static.1", Some("instance")),
        ("neither", "", None),
        ("the instance", "", Some("instance")),
        ("the instance again", "", Some("instance")),
    ];
    for (label, member, group_instance_id) in identities {
        pair.compare_latest(&format!("static: leave, {label}"), |side| LeaveGroupRequest {
            group_id: group.into(),
            member_id: String::new(),
            members: vec![MemberIdentity {
                member_id: side.name(member),
                group_instance_id: group_instance_id.map(Into::into),
                reason: None,
            }],
        });
    }
}

/// A second member triggers a rebalance.
fn two_members(pair: &mut BrokerPair) {
    let group = "two";
    let version = 3;
    let both = pair.compare("two: the first joins", version, |side| join(side, group, ""));
    store_member_id(pair, "two.a", &both);
    pair.compare_latest("two: the first syncs", |side| sync(side, group, 1, "two.a", &["two.a"]));
    pair.send(1, version, |side| join(side, group, ""));
    let mut attempts = 0;
    // The join uses another connection, so wait until both brokers have processed it.
    while attempts < 200 && !is_rebalancing(pair, group) {
        attempts += 1;
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    pair.compare_latest("two: heartbeat in a rebalance", |side| heartbeat(side, group, 1, "two.a"));
    pair.compare_latest("two: sync in a rebalance", |side| sync(side, group, 1, "two.a", &[]));
    pair.compare_latest("two: described in a rebalance", |_| DescribeGroupsRequest {
        groups: vec![group.into()],
        ..Default::default()
    });
    pair.send(2, version, |side| join(side, group, "two.a"));
    let second = pair.receive::<JoinGroupRequest>("two: the second has joined", 1, version);
    store_member_id(pair, "two.b", &second);
    pair.receive::<JoinGroupRequest>("two: the first has joined again", 2, version);
    pair.send(1, 3, |side| sync(side, group, 2, "two.b", &[]));
    pair.send(2, 3, |side| sync(side, group, 2, "two.a", &["two.a", "two.b"]));
    pair.receive::<SyncGroupRequest>("two: the second receives its assignment", 1, 3);
    pair.receive::<SyncGroupRequest>("two: the first receives its assignment", 2, 3);
    pair.compare_latest("two: described when stable", |_| DescribeGroupsRequest {
        groups: vec![group.into()],
        ..Default::default()
    });
    pair.compare_latest("two: both leave at once", |side| LeaveGroupRequest {
        group_id: group.into(),
        member_id: String::new(),
        members: ["two.a", "unknown", "two.b"]
            .iter()
            .map(|member| MemberIdentity { member_id: side.name(member), ..Default::default() })
            .collect(),
    });
    pair.compare_latest("two: described when empty", |_| DescribeGroupsRequest {
        groups: vec![group.into()],
        ..Default::default()
    });
}

fn is_rebalancing(pair: &mut BrokerPair, group: &str) -> bool {
    let rebalancing = [&mut pair.kafka, &mut pair.ottla].map(|side| {
        let request = DescribeGroupsRequest { groups: vec![group.into()], ..Default::default() };
        side.send(0, 5, &request);
        match side.receive::<DescribeGroupsRequest>(0, 5) {
            crate::broker_client::Outcome::Response(response) => response.groups[0].group_state == "PreparingRebalance",
            other => panic!("{other:?}"),
        }
    });
    rebalancing == [true, true]
}

fn member_errors(pair: &mut BrokerPair) {
    for group in ["no.such.group", ""] {
        pair.compare_all_versions(&format!("sync in {group:?}"), |side| sync(side, group, 1, "unknown", &[]));
        pair.compare_all_versions(&format!("sync in {group:?} without a member"), |side| {
            sync(side, group, -1, "", &[])
        });
        pair.compare_all_versions(&format!("sync in {group:?} without protocols"), |side| SyncGroupRequest {
            protocol_type: None,
            protocol_name: None,
            ..sync(side, group, 1, "unknown", &[])
        });
        pair.compare_all_versions(&format!("heartbeat in {group:?}"), |side| heartbeat(side, group, 1, "unknown"));
        pair.compare_all_versions(&format!("heartbeat in {group:?} without a member"), |side| {
            heartbeat(side, group, -1, "")
        });
        pair.compare_all_versions(&format!("leave {group:?}"), |side| leave(side, group, "unknown"));
        pair.compare_all_versions(&format!("leave {group:?} without a member"), |side| leave(side, group, ""));
        pair.compare_all_versions(&format!("leave {group:?} with an empty member list"), |side| LeaveGroupRequest {
            members: Vec::new(),
            ..leave(side, group, "")
        });
    }
}

fn admin(pair: &mut BrokerPair) {
    for groups in [vec!["no.such.group"], vec![""], vec!["one.9", "no.such.group", "one.9"], vec![]] {
        for include_operations in [false, true] {
            pair.compare_all_versions(&format!("describe {groups:?}, operations {include_operations}"), |_| {
                DescribeGroupsRequest {
                    groups: groups.iter().map(ToString::to_string).collect(),
                    include_authorized_operations: include_operations,
                }
            });
        }
    }
    let filters: &[(&[&str], &[&str])] = &[
        (&[], &[]),
        (&["Empty"], &[]),
        (&["empty"], &[]),
        (&["Stable", "Empty"], &[]),
        (&["Dead"], &[]),
        (&["NoSuchState"], &[]),
        (&[""], &[]),
        (&[], &["classic"]),
        (&[], &["Classic"]),
        (&[], &["consumer"]),
        (&[], &["share"]),
        (&[], &["streams"]),
        (&[], &["nosuchtype"]),
        (&["Empty"], &["classic", "consumer"]),
    ];
    for (states, types) in filters {
        pair.compare_all_versions(&format!("list {states:?} {types:?}"), |_| ListGroupsRequest {
            states_filter: states.iter().map(ToString::to_string).collect(),
            types_filter: types.iter().map(ToString::to_string).collect(),
        });
    }
    for version in pair.versions::<DeleteGroupsRequest>() {
        let cases = [vec![""], vec!["no.such.group"], vec![], vec!["no.such.group", "no.such.group"]];
        for groups in cases {
            pair.compare(&format!("delete {groups:?}"), version, |_| DeleteGroupsRequest {
                groups_names: groups.iter().map(ToString::to_string).collect(),
            });
        }
        let empty = format!("one.{version}");
        pair.compare("delete an empty group, and one that is not there", version, |_| DeleteGroupsRequest {
            groups_names: vec![empty.clone(), "no.such.group".into()],
        });
        pair.compare("delete it again", version, |_| DeleteGroupsRequest { groups_names: vec![empty.clone()] });
    }
}
