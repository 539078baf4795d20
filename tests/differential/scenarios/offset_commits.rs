//! OffsetCommit, OffsetFetch, OffsetDelete.

use std::thread::sleep;
use std::time::{Duration, Instant};

use protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics};
use protocol::messages::*;

use super::{classic_groups, create_topic};
use crate::broker_client::{BrokerClient, Outcome};
use crate::broker_pair::BrokerPair;

/// Topic names with their partitions.
pub(crate) type Topics<'a> = &'a [(&'a str, &'a [i32])];

const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, "read", 3, &[]);
    simple_commits(pair);
    offset_fetches(pair);
    with_members(pair);
    offset_deletes(pair);
}

/// Waits until the group coordinators of both brokers are ready.
pub(crate) fn wait_for_coordinator(pair: &mut BrokerPair) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            side.send(0, 3, &FindCoordinatorRequest { key: "group".into(), ..Default::default() });
            let found = side.receive::<FindCoordinatorRequest>(0, 3);
            let heartbeat =
                HeartbeatRequest { group_id: "group".into(), member_id: "nobody".into(), ..Default::default() };
            side.send(0, 4, &heartbeat);
            let Outcome::Response(response) = side.receive::<HeartbeatRequest>(0, 4) else { panic!("no response") };
            if !response.error_code.is_retriable() {
                break;
            }
            assert!(Instant::now() < deadline, "no coordinator: {found:?}");
            sleep(Duration::from_millis(20));
        }
    }
}

pub(crate) fn commit(
    side: &BrokerClient,
    group: &str,
    topic: &str,
    partition_index: i32,
    committed_offset: i64,
) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition {
        partition_index,
        committed_offset,
        committed_metadata: Some("why".into()),
        ..Default::default()
    };
    OffsetCommitRequest {
        group_id: group.into(),
        topics: vec![OffsetCommitRequestTopic {
            name: topic.into(),
            topic_id: side.topic_id(topic),
            partitions: vec![partition],
        }],
        ..Default::default()
    }
}

/// Compares offset commits without a group generation, as an admin client or a consumer with manual assignment sends
/// them.
fn simple_commits(pair: &mut BrokerPair) {
    let cases: &[(&str, &str, &str, i32, i64)] = &[
        ("an offset", "simple", "read", 0, 5),
        ("an offset again", "simple", "read", 0, 4),
        ("offset 0", "simple", "read", 1, 0),
        ("a negative offset", "simple", "read", 0, -1),
        ("a very negative offset", "simple", "read", 0, -9),
        ("an unknown partition", "simple", "read", 9, 1),
        ("a negative partition", "simple", "read", -1, 1),
        ("an unknown topic", "simple", "missing", 0, 1),
        ("an invalid topic", "simple", "a/b", 0, 1),
        ("an empty group id", "", "read", 0, 1),
    ];
    for (label, group, topic, partition, offset) in cases {
        pair.compare_all_versions(&format!("commit: {label}"), |side| commit(side, group, topic, *partition, *offset));
    }
    type Change = fn(&mut OffsetCommitRequest);
    let changes: &[(&str, Change)] = &[
        ("no metadata", |commit| commit.topics[0].partitions[0].committed_metadata = None),
        ("empty metadata", |commit| commit.topics[0].partitions[0].committed_metadata = Some(String::new())),
        ("metadata of the maximum size", |commit| {
            commit.topics[0].partitions[0].committed_metadata = Some("m".repeat(4096));
        }),
        ("too much metadata", |commit| commit.topics[0].partitions[0].committed_metadata = Some("m".repeat(4097))),
        ("a leader epoch", |commit| commit.topics[0].partitions[0].committed_leader_epoch = 3),
        ("a retention", |commit| commit.retention_time_ms = 1_000_000),
        ("a time", |commit| commit.topics[0].partitions[0].commit_timestamp = 5),
        ("a generation", |commit| commit.generation_id_or_member_epoch = 1),
        ("generation 0", |commit| commit.generation_id_or_member_epoch = 0),
        ("generation -2", |commit| commit.generation_id_or_member_epoch = -2),
        ("a member without a generation", |commit| commit.member_id = "unknown".into()),
        ("a member of a generation", |commit| {
            commit.member_id = "unknown".into();
            commit.generation_id_or_member_epoch = 1;
        }),
        ("an instance", |commit| commit.group_instance_id = Some("instance".into())),
        ("no topics", |commit| commit.topics.clear()),
        ("no partitions", |commit| commit.topics[0].partitions.clear()),
        ("one partition twice", |commit| {
            let mut duplicate = commit.topics[0].partitions[0].clone();
            duplicate.committed_offset += 1;
            commit.topics[0].partitions.push(duplicate);
        }),
    ];
    for (label, change) in changes {
        for group in ["simple", "never.seen"] {
            let read_back = group.to_string();
            pair.compare_all_versions(&format!("commit to {group}: {label}"), |side| {
                let mut request = commit(side, group, "read", 2, 7);
                change(&mut request);
                request
            });
            pair.compare_latest(&format!("after commit to {group}: {label}"), |side| fetch(side, &read_back, None));
        }
    }
}

pub(crate) fn fetch(side: &BrokerClient, group: &str, topics: Option<Topics<'_>>) -> OffsetFetchRequest {
    let by_name = |(name, partitions): &(&str, &[i32])| OffsetFetchRequestTopic {
        name: name.to_string(),
        partition_indexes: partitions.to_vec(),
    };
    let by_group = |(name, partitions): &(&str, &[i32])| OffsetFetchRequestTopics {
        name: name.to_string(),
        topic_id: side.topic_id(name),
        partition_indexes: partitions.to_vec(),
    };
    OffsetFetchRequest {
        group_id: group.into(),
        topics: topics.map(|topics| topics.iter().map(by_name).collect()),
        groups: vec![OffsetFetchRequestGroup {
            group_id: group.into(),
            topics: topics.map(|topics| topics.iter().map(by_group).collect()),
            ..Default::default()
        }],
        require_stable: false,
    }
}

fn offset_fetches(pair: &mut BrokerPair) {
    let cases: &[(&str, Option<Topics<'_>>)] = &[
        ("everything", None),
        ("nothing", Some(&[])),
        ("some partitions", Some(&[("read", &[0, 1, 2])])),
        ("unknown partitions", Some(&[("read", &[0, 9, -1])])),
        ("an unknown topic", Some(&[("missing", &[0]), ("read", &[0])])),
        ("no partitions", Some(&[("read", &[])])),
        ("one partition twice", Some(&[("read", &[0, 0])])),
        ("one topic twice", Some(&[("read", &[0]), ("read", &[1])])),
    ];
    for (label, topics) in cases {
        for group in ["simple", "nobody", ""] {
            for version in pair.versions::<OffsetFetchRequest>() {
                // The topic list is not nullable before version 2.
                if version < 2 && topics.is_none() {
                    continue;
                }
                for require_stable in [false, true] {
                    pair.compare(&format!("fetch {label} of {group:?}"), version, |side| OffsetFetchRequest {
                        require_stable,
                        ..fetch(side, group, *topics)
                    });
                }
            }
        }
    }
    for version in 8..=pair.latest_version::<OffsetFetchRequest>() {
        pair.compare("fetch of several groups", version, |side| {
            let mut request = fetch(side, "simple", None);
            request.groups.extend(fetch(side, "nobody", Some(&[("read", &[0])])).groups);
            request.groups.extend(fetch(side, "simple", Some(&[("read", &[1])])).groups);
            request
        });
        pair.compare("fetch of no group", version, |_| OffsetFetchRequest::default());
        for (member_id, member_epoch) in [(Some("unknown"), 0), (Some("unknown"), -1), (None, 4), (Some(""), -1)] {
            for group in ["simple", "nobody"] {
                pair.compare(&format!("fetch of {group} as {member_id:?}, epoch {member_epoch}"), version, |side| {
                    let mut request = fetch(side, group, None);
                    request.groups[0].member_id = member_id.map(Into::into);
                    request.groups[0].member_epoch = member_epoch;
                    request
                });
            }
        }
    }
}

/// Which commits a non-empty group accepts, by member and generation.
fn with_members(pair: &mut BrokerPair) {
    let group = "busy";
    let both = pair.compare("busy: join", 3, |side| classic_groups::join(side, group, ""));
    classic_groups::store_member_id(pair, "busy.member", &both);
    let attempts: &[(&str, &str, i32)] = &[
        ("the member", "busy.member", 1),
        ("the member, a generation ahead", "busy.member", 2),
        ("the member, a generation behind", "busy.member", 0),
        ("the member without a generation", "busy.member", -1),
        ("an unknown member", "unknown", 1),
        ("no member ID", "", -1),
        ("no member ID, with the generation", "", 1),
    ];
    for stage in ["before the sync", "when stable"] {
        for (label, member, generation) in attempts {
            pair.compare_all_versions(&format!("busy: commit by {label} {stage}"), |side| OffsetCommitRequest {
                generation_id_or_member_epoch: *generation,
                member_id: side.name(member),
                ..commit(side, group, "read", 0, 3)
            });
        }
        pair.compare_latest("busy: sync", |side| SyncGroupRequest {
            group_id: group.into(),
            generation_id: 1,
            member_id: side.name("busy.member"),
            ..Default::default()
        });
    }
    pair.compare_all_versions("busy: offsets", |side| fetch(side, group, Some(&[("read", &[0])])));
    pair.compare_latest("busy: delete an offset", |_| delete(group, &[("read", &[0])]));
    pair.compare_latest("busy: delete the group", |_| DeleteGroupsRequest { groups_names: vec![group.into()] });
}

pub(crate) fn delete(group: &str, topics: Topics<'_>) -> OffsetDeleteRequest {
    let partition = |index: &i32| OffsetDeleteRequestPartition { partition_index: *index };
    let topic = |(name, partitions): &(&str, &[i32])| OffsetDeleteRequestTopic {
        name: name.to_string(),
        partitions: partitions.iter().map(partition).collect(),
    };
    OffsetDeleteRequest { group_id: group.into(), topics: topics.iter().map(topic).collect() }
}

fn offset_deletes(pair: &mut BrokerPair) {
    let cases: &[(&str, &str, Topics<'_>)] = &[
        ("an unknown group", "nobody", &[("read", &[0])]),
        ("an empty group id", "", &[("read", &[0])]),
        ("an unknown topic", "simple", &[("missing", &[0])]),
        ("unknown partitions", "simple", &[("read", &[9, -1])]),
        ("one", "simple", &[("read", &[0])]),
        ("it again", "simple", &[("read", &[0])]),
        ("good and bad ones", "simple", &[("read", &[1, 7]), ("missing", &[0])]),
        ("nothing", "simple", &[]),
        ("no partitions", "simple", &[("read", &[])]),
    ];
    for (label, group, topics) in cases {
        pair.compare_all_versions(&format!("delete offsets: {label}"), |_| delete(group, topics));
        pair.compare_latest(&format!("after delete offsets: {label}"), |side| fetch(side, "simple", None));
    }
    pair.compare_latest("delete the group", |_| DeleteGroupsRequest { groups_names: vec!["simple".into()] });
    pair.compare_latest("after delete the group", |side| fetch(side, "simple", None));
}
