//! Streams groups (KIP-1071): validation, statuses, reconciliation, commits and administration.

use protocol::messages::streams_group_heartbeat::*;
use protocol::messages::*;

use super::{create_topic, wait_for_coordinator};
use crate::broker_pair::BrokerPair;

const GROUP: &str = "streams.app";
const INPUT: &str = "streams.input";
const CHANGELOG: &str = "streams.app-store-changelog";

type Change = fn(&mut StreamsGroupHeartbeatRequest);

pub(super) fn run(pair: &mut BrokerPair) {
    create_topic(pair, INPUT, 1, &[]);
    create_topic(pair, CHANGELOG, 1, &[]);
    create_topic(pair, "streams.wide", 3, &[]);
    wait_for_coordinator(pair);
    pair.compare_all_versions("join", |_| join("one"));
    invalid_heartbeats(pair);
    statuses(pair);
    pair.compare_latest("a second member joins", |_| join("two"));
    pair.compare_latest("the first member moves to the new epoch", |_| heartbeat("one", 2));
    pair.compare_all_versions("describe", |_| describe(GROUP));
    pair.compare_latest("list", |_| ListGroupsRequest {
        types_filter: vec!["streams".into()],
        states_filter: vec!["stable".into()],
    });
    for (member_id, epoch) in [("one", 3), ("one", 2), ("one", 4), ("two", 2), ("three", 3), ("", -1)] {
        pair.compare(&format!("commit of {member_id:?} in epoch {epoch}"), 9, |_| commit(member_id, epoch));
    }
    pair.compare("commit in an old version", 8, |_| commit("one", 3));
    other_protocols(pair);
    pair.compare_latest("delete a group with members", |_| DeleteGroupsRequest { groups_names: vec![GROUP.into()] });
    pair.compare_latest("leave with a shutdown request", |_| StreamsGroupHeartbeatRequest {
        shutdown_application: true,
        ..heartbeat("one", -1)
    });
    pair.compare_latest("the other member gets the task and the request", |_| heartbeat("two", 3));
    pair.compare_latest("the last member leaves", |_| heartbeat("two", -1));
    pair.compare_latest("describe the empty group", |_| describe(GROUP));
    pair.compare_latest("delete", |_| DeleteGroupsRequest { groups_names: vec![GROUP.into()] });
    pair.compare_all_versions("describe a missing group", |_| describe(GROUP));
    static_members(pair);
}

fn heartbeat(member_id: &str, member_epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member_id.into(),
        member_epoch,
        ..Default::default()
    }
}

fn join(member_id: &str) -> StreamsGroupHeartbeatRequest {
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![INPUT.into()],
        state_changelog_topics: vec![TopicInfo { name: CHANGELOG.into(), ..Default::default() }],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        endpoint_information_epoch: -1,
        rebalance_timeout_ms: 30_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        process_id: Some(member_id.into()),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..heartbeat(member_id, 0)
    }
}

fn subtopology(request: &mut StreamsGroupHeartbeatRequest) -> &mut Subtopology {
    &mut request.topology.as_mut().expect("a join has a topology").subtopologies[0]
}

fn describe(group_id: &str) -> StreamsGroupDescribeRequest {
    StreamsGroupDescribeRequest {
        group_ids: vec![group_id.into()],
        include_authorized_operations: true,
        include_topology_description: true,
    }
}

fn commit(member_id: &str, epoch: i32) -> OffsetCommitRequest {
    let partitions = vec![offset_commit::OffsetCommitRequestPartition::default()];
    OffsetCommitRequest {
        group_id: GROUP.into(),
        member_id: member_id.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![offset_commit::OffsetCommitRequestTopic { name: INPUT.into(), partitions, ..Default::default() }],
        ..Default::default()
    }
}

fn invalid_heartbeats(pair: &mut BrokerPair) {
    let cases: &[(&str, Change)] = &[
        ("an empty group id", |join| join.group_id.clear()),
        ("an empty member id", |join| join.member_id.clear()),
        ("an empty rack", |join| join.rack_id = Some(String::new())),
        ("no rebalance timeout", |join| join.rebalance_timeout_ms = -1),
        ("no topology", |join| join.topology = None),
        ("no task list", |join| join.standby_tasks = None),
        ("a pattern", |join| subtopology(join).source_topic_regex = vec![".*".into()]),
        ("an internal topic", |join| subtopology(join).source_topics = vec!["__consumer_offsets".into()]),
        ("an invalid name", |join| subtopology(join).source_topics = vec!["a b".into()]),
        ("a changelog with a partition count", |join| subtopology(join).state_changelog_topics[0].partitions = 1),
        ("another topology", |join| subtopology(join).state_changelog_topics.clear()),
        ("a topology after joining", |join| join.member_epoch = 2),
        ("an impossible epoch", |join| *join = heartbeat("one", -3)),
        ("a temporary leave without an instance id", |join| *join = heartbeat("one", -2)),
        ("a future epoch", |join| *join = heartbeat("one", 9)),
        ("an old epoch", |join| *join = heartbeat("one", 1)),
        ("an unknown member", |join| *join = heartbeat("nobody", 2)),
        ("an unknown member leaves", |join| *join = heartbeat("nobody", -1)),
        ("a missing group", |join| {
            (join.group_id, join.member_epoch, join.topology) = ("streams.none".into(), 2, None)
        }),
        ("a task that does not exist", |join| {
            (join.member_epoch, join.topology) = (2, None);
            join.active_tasks = Some(vec![RequestedTaskIds { subtopology_id: "0".into(), partitions: vec![1] }]);
        }),
        ("a repartition topic without a writer", |join| {
            join.group_id = "streams.invalid".into();
            subtopology(join).repartition_source_topics =
                vec![TopicInfo { name: "streams.r".into(), ..Default::default() }];
        }),
    ];
    for (label, change) in cases {
        pair.compare_latest(&format!("heartbeat: {label}"), |_| {
            let mut request = join("one");
            change(&mut request);
            request
        });
    }
}

fn statuses(pair: &mut BrokerPair) {
    let cases: &[(&str, Change)] = &[
        ("missing-source", |join| subtopology(join).source_topics = vec!["streams.none".into()]),
        ("changelog-too-small", |join| subtopology(join).source_topics = vec!["streams.wide".into()]),
        ("not-copartitioned", |join| {
            subtopology(join).source_topics.push("streams.wide".into());
            subtopology(join).copartition_groups =
                vec![CopartitionGroup { source_topics: vec![0, 1], ..Default::default() }];
        }),
    ];
    for (label, change) in cases {
        let group_id = format!("streams.{label}");
        pair.compare_latest(&format!("status: {label}"), |_| {
            let mut request = StreamsGroupHeartbeatRequest { group_id: group_id.clone(), ..join("one") };
            change(&mut request);
            request
        });
        pair.compare_latest(&format!("describe: {label}"), |_| describe(&group_id));
        pair.compare_latest("leave", |_| StreamsGroupHeartbeatRequest {
            group_id: group_id.clone(),
            ..heartbeat("one", -1)
        });
        pair.compare_latest("delete", |_| DeleteGroupsRequest { groups_names: vec![group_id.clone()] });
    }
}

fn other_protocols(pair: &mut BrokerPair) {
    pair.compare_latest("classic describe", |_| DescribeGroupsRequest {
        groups: vec![GROUP.into()],
        ..Default::default()
    });
    pair.compare_latest("consumer describe", |_| ConsumerGroupDescribeRequest {
        group_ids: vec![GROUP.into()],
        ..Default::default()
    });
    pair.compare_latest("share join", |_| ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "share".into(),
        subscribed_topic_names: Some(vec![INPUT.into()]),
        ..Default::default()
    });
    pair.compare_latest("delete the offsets of an input topic", |_| {
        let partitions = vec![offset_delete::OffsetDeleteRequestPartition::default()];
        OffsetDeleteRequest {
            group_id: GROUP.into(),
            topics: vec![offset_delete::OffsetDeleteRequestTopic { name: INPUT.into(), partitions }],
        }
    });
}

fn static_members(pair: &mut BrokerPair) {
    let mut send = |label: &str, request: StreamsGroupHeartbeatRequest| {
        let process_id = request.process_id.as_ref().map(|_| "process".to_owned());
        let request = StreamsGroupHeartbeatRequest { instance_id: Some("instance".into()), process_id, ..request };
        pair.compare_latest(&format!("static member: {label}"), |_| request.clone());
    };
    send("joins", join("old"));
    send("the instance id is taken", join("new"));
    send("leaves temporarily", heartbeat("old", -2));
    send("is replaced", join("new"));
    send("is fenced", heartbeat("old", 2));
    send("leaves", heartbeat("new", -1));
    pair.compare_latest("delete", |_| DeleteGroupsRequest { groups_names: vec![GROUP.into()] });
}
