//! Tests of streams groups: topologies, statuses, reconciliation, commits, static members and migration.

use protocol::messages::streams_group_describe::DescribedGroup as DescribedStreamsGroup;
use protocol::messages::streams_group_heartbeat::*;

use super::consumer_protocol::topics;
use super::*;
use crate::coordinator_trait::Headroom;
use state::cluster::ApiError;

/// A subtopology. Topics are named by one letter each.
pub(super) fn subtopology(id: &str, sources: &str, repartitioned: &str, sinks: &str, changelogs: &str) -> Subtopology {
    let names = |letters: &str| letters.chars().map(String::from).collect::<Vec<_>>();
    let infos =
        |letters: &str| names(letters).into_iter().map(|name| TopicInfo { name, ..Default::default() }).collect();
    Subtopology {
        subtopology_id: id.into(),
        source_topics: names(sources),
        repartition_source_topics: infos(repartitioned),
        repartition_sink_topics: names(sinks),
        state_changelog_topics: infos(changelogs),
        ..Default::default()
    }
}

/// Joins group `g` with a topology that reads `a` and has the changelog `b`. The member is alone in its process.
pub(super) fn joining(member_id: &str, topics: &Topics) -> StreamsHeartbeat {
    let request = StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        endpoint_information_epoch: -1,
        rebalance_timeout_ms: 10_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology("0", "a", "", "", "b")] }),
        process_id: Some(member_id.into()),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    let settings = StreamsSettings {
        session_timeout_ms: 45_000,
        heartbeat_interval_ms: 5_000,
        initial_rebalance_delay_ms: 0,
        standby_replicas: 0,
        rack_aware_tags: Vec::new(),
        max_size: 100,
    };
    let (client_id, client_host) = ("client".into(), "/127.0.0.1".into());
    StreamsHeartbeat { request, supports_tag_status: true, client_id, client_host, topics: topics.clone(), settings }
}

/// A later heartbeat of the member that sent `join`. `owned` are its active and standby partitions of subtopology 0.
pub(super) fn staying(join: &StreamsHeartbeat, member_epoch: i32, owned: Option<[&[i32]; 2]>) -> StreamsHeartbeat {
    let list =
        |partitions: &[i32]| vec![RequestedTaskIds { subtopology_id: "0".into(), partitions: partitions.to_vec() }];
    let request = StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: join.request.member_id.clone(),
        instance_id: join.request.instance_id.clone(),
        member_epoch,
        active_tasks: owned.map(|[active, _]| list(active)),
        standby_tasks: owned.map(|[_, standby]| list(standby)),
        warmup_tasks: owned.map(|_| Vec::new()),
        ..Default::default()
    };
    StreamsHeartbeat { request, ..join.clone() }
}

impl Fixture {
    pub(super) fn streams(&mut self, heartbeat: &StreamsHeartbeat) -> Result<StreamsHeartbeatOutcome, ApiError> {
        StreamsHeartbeat::validate(&heartbeat.request)?;
        match self.call(GroupRequest::StreamsHeartbeat(Box::new(heartbeat.clone()))) {
            GroupResponse::StreamsHeartbeat(outcome) => outcome.map(|outcome| *outcome),
            other => panic!("{other:?}"),
        }
    }

    /// Sends a heartbeat, and formats the epoch, the active and standby partitions if sent, and the status codes.
    fn step(&mut self, heartbeat: &StreamsHeartbeat) -> String {
        let response = match self.streams(heartbeat) {
            Ok(outcome) => outcome.response,
            Err(error) => return error.error.to_string(),
        };
        let mut text = response.member_epoch.to_string();
        for list in [response.active_tasks, response.standby_tasks].into_iter().flatten() {
            text.push_str(&format!(" {:?}", list.into_iter().flat_map(|entry| entry.partitions).collect::<Vec<_>>()));
        }
        text.extend(response.status.into_iter().flatten().map(|status| format!(" status {}", status.status_code)));
        text
    }

    pub(super) fn streams_group(&mut self) -> DescribedStreamsGroup {
        match self.call(GroupRequest::StreamsDescribe("g".into(), Topics::default())) {
            GroupResponse::StreamsDescribe(group) => group.map(|group| *group).unwrap_or_default(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn commit_task(&mut self, member_id: &str, epoch: i32, topic: &str, partition: i32) -> ErrorCode {
        let committer = Committer { generation_id: epoch, member_id: member_id.into(), group_instance_id: None };
        self.commit(OffsetCommitRequest {
            committer,
            supports_group_id_not_found: true,
            ..commit("g", topic, partition, 7)
        })
    }
}

/// Joins with a topology, and returns the topics to create, the status text or the error.
fn resolve(partitions: &[usize], subtopologies: Vec<Subtopology>) -> String {
    let mut join = joining("m", &topics(partitions));
    join.request.topology = Some(Topology { epoch: 0, subtopologies });
    match Fixture::new().streams(&join) {
        Ok(StreamsHeartbeatOutcome { missing_topics, .. }) if !missing_topics.is_empty() => {
            missing_topics.iter().map(|topic| format!("{}:{} ", topic.name, topic.num_partitions)).collect()
        }
        Ok(outcome) => outcome.response.status.unwrap().into_iter().map(|status| status.status_detail).collect(),
        Err(error) => error.error.to_string(),
    }
}

#[test]
fn internal_topics_get_the_partition_counts_that_their_inputs_require() {
    let copartitioned = |mut subtopology: Subtopology| {
        let indexes = |count| (0..count as i16).collect();
        subtopology.copartition_groups = vec![CopartitionGroup {
            source_topics: indexes(subtopology.source_topics.len()),
            repartition_source_topics: indexes(subtopology.repartition_source_topics.len()),
            ..Default::default()
        }];
        subtopology
    };
    let fixed = |mut subtopology: Subtopology| {
        subtopology.repartition_source_topics[0].partitions = 7;
        subtopology
    };
    let writer = || subtopology("0", "a", "", "r", "");
    let invalid = ErrorCode::STREAMS_INVALID_TOPOLOGY.to_string();
    for (subtopologies, expected) in [
        (vec![subtopology("0", "ab", "", "", "x")], "x:4 "),
        (
            vec![
                subtopology("0", "", "s", "", "x"),
                subtopology("1", "", "r", "s", ""),
                subtopology("2", "b", "", "r", ""),
            ],
            "r:4 s:4 x:4 ",
        ),
        (vec![writer(), fixed(subtopology("1", "", "r", "", "x"))], "r:7 x:7 "),
        (vec![writer(), copartitioned(subtopology("1", "b", "r", "", ""))], "r:4 "),
        (
            vec![writer(), subtopology("1", "b", "", "s", ""), copartitioned(subtopology("2", "", "rs", "", ""))],
            "r:4 s:4 ",
        ),
        (vec![subtopology("0", "azyxw", "", "", "")], "Source topics w, x, y and 1 additional topics are missing."),
        (
            vec![copartitioned(subtopology("0", "ab", "", "", ""))],
            "Following topics do not have the same number of partitions: [{a=2, b=4}]",
        ),
        (
            vec![subtopology("0", "a", "", "", "b")],
            "Existing topic b has different number of partitions: expected 2, found 4",
        ),
        (
            vec![writer(), fixed(copartitioned(subtopology("1", "b", "r", "", "")))],
            "Number of partitions [7] of repartition topic [r] doesn't match number of partitions [4] of the source topic.",
        ),
        (vec![subtopology("0", "", "r", "s", ""), subtopology("1", "", "s", "r", "")], &invalid),
        (vec![subtopology("0", "a", "r", "", "")], &invalid),
        (vec![subtopology("0", "", "", "", "")], &invalid),
        (vec![writer(), writer()], &invalid),
        (vec![Subtopology { source_topics: Vec::new(), ..copartitioned(writer()) }], &invalid),
        ((0..25_001).map(|id| subtopology(&id.to_string(), "b", "", "", "")).collect(), &invalid),
    ] {
        assert_eq!(resolve(&[2, 4], subtopologies), expected);
    }
}

#[test]
fn tasks_are_assigned_once_the_topics_exist() {
    let (mut fixture, mut join) = (Fixture::new(), joining("m", &topics(&[])));
    assert_eq!(fixture.step(&join), "2 [] [] status 1");
    join.topics = topics(&[2]);
    assert_eq!(fixture.step(&staying(&join, 2, None)), "3 status 3");
    fixture.reload();
    assert_eq!(fixture.streams_group().group_state, "NotReady");
    assert_eq!(fixture.step(&staying(&join, 3, None)), "3 status 3", "a status repeats while it holds");
    join.topics = topics(&[2, 2]);
    assert_eq!(fixture.step(&staying(&join, 3, None)), "4 [0, 1] []");
    fixture.reload();
    assert_eq!(fixture.streams_group().group_state, "Stable");
    assert_eq!(fixture.step(&staying(&join, 4, None)), "4");
}

#[test]
fn empty_group_waits_for_more_members() {
    let mut fixture = Fixture::new();
    let [mut first, mut second] = ["m", "n"].map(|id| joining(id, &topics(&[2, 2])));
    (first.settings.initial_rebalance_delay_ms, second.settings.initial_rebalance_delay_ms) = (3_000, 3_000);
    assert_eq!(fixture.step(&first), "1 [] [] status 5");
    fixture.advance_ms(1_000);
    assert_eq!(fixture.streams(&second).unwrap().response.heartbeat_interval_ms, 2_000);
    assert_eq!(fixture.streams_group().group_state, "Assigning");
    fixture.advance_ms(2_000);
    assert_eq!(fixture.step(&staying(&second, 1, None)), "3 [1] []");
    assert_eq!(fixture.step(&staying(&first, 1, None)), "3 [0] []");
    fixture.advance_ms(45_000);
    assert_eq!(fixture.step(&first), "4 [] [] status 5", "the delay applies whenever the group was empty");
}

#[test]
fn task_moves_only_after_its_owner_revoked_it() {
    let mut fixture = Fixture::new();
    let [first, second] = ["m", "n"].map(|id| joining(id, &topics(&[2, 2])));
    assert_eq!(fixture.step(&first), "2 [0, 1] []");
    assert_eq!(fixture.step(&second), "3 [] []");
    assert_eq!(fixture.step(&staying(&first, 2, None)), "2 [0] []");
    assert_eq!(fixture.step(&staying(&first, 2, Some([&[0, 1], &[]]))), "2 [0] []", "the response was lost");
    assert_eq!(fixture.streams(&staying(&second, 3, None)).unwrap().response.heartbeat_interval_ms, 50);
    assert_eq!(fixture.commit_task("m", 2, "a", 1), ErrorCode::NONE);
    assert_eq!(fixture.step(&staying(&first, 2, Some([&[0], &[]]))), "3");
    assert_eq!(fixture.step(&staying(&second, 3, None)), "3 [1] []");

    assert_eq!(fixture.commit_task("m", 2, "a", 0), ErrorCode::NONE, "the task was assigned in that epoch");
    for (member_id, epoch, partition) in [("m", 2, 1), ("n", 2, 1), ("n", 4, 1)] {
        assert_eq!(fixture.commit_task(member_id, epoch, "a", partition), ErrorCode::STALE_MEMBER_EPOCH);
    }
    assert_eq!(fixture.commit_task("", -1, "a", 0), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.commit_as("m", 3, 7), ErrorCode::UNSUPPORTED_VERSION);
    let fenced = ErrorCode::FENCED_MEMBER_EPOCH.to_string();
    assert_eq!(fixture.step(&staying(&first, 2, Some([&[0, 1], &[]]))), fenced);
    assert_eq!(fixture.step(&staying(&first, 4, None)), fenced);
    assert_eq!(fixture.step(&staying(&first, 3, Some([&[2], &[]]))), ErrorCode::INVALID_REQUEST.to_string());
    assert_eq!(fixture.step(&first), "3 [0] []", "a member that joins again keeps its tasks");
}

#[test]
fn member_that_does_not_revoke_in_time_is_removed() {
    let mut fixture = Fixture::new();
    let [first, second] = ["m", "n"].map(|id| joining(id, &topics(&[2, 2])));
    for heartbeat in [&first, &second, &staying(&first, 2, None)] {
        fixture.streams(heartbeat).unwrap();
    }
    fixture.advance_ms(9_999);
    assert_eq!(fixture.step(&staying(&first, 2, None)), "2");
    fixture.advance_ms(1);
    assert_eq!(fixture.step(&staying(&first, 2, None)), ErrorCode::UNKNOWN_MEMBER_ID.to_string());
    assert_eq!(fixture.step(&staying(&second, 3, None)), "4 [0, 1] []");
}

#[test]
fn standby_takes_over_without_leaving_its_member() {
    let mut fixture = Fixture::new();
    let [mut first, mut second] = ["m", "n"].map(|id| joining(id, &topics(&[2, 2])));
    assert_eq!(fixture.step(&first), "2 [0, 1] []");
    (first.settings.standby_replicas, second.settings.standby_replicas) = (1, 1);
    assert_eq!(fixture.step(&staying(&first, 2, None)), "3", "a changed setting starts an epoch");
    assert_eq!(fixture.step(&second), "4 [] [0]");
    assert_eq!(fixture.step(&staying(&first, 3, None)), "3 [0] [1]");
    assert_eq!(fixture.step(&staying(&first, 3, Some([&[0], &[1]]))), "4");
    assert_eq!(fixture.step(&staying(&second, 4, None)), "4 [1] [0]");
    assert_eq!(fixture.step(&staying(&first, -1, None)), "-1");
    assert_eq!(fixture.step(&staying(&second, 4, None)), "5 [0, 1] []");
}

#[test]
fn standbys_prefer_another_zone_and_restarted_instances_their_own_state() {
    let mut fixture = Fixture::new();
    for (id, zone, on_disk) in [("k", "east", 3), ("l", "east", 2), ("m", "west", 1), ("n", "west", 0)] {
        let mut join = joining(id, &topics(&[4, 4]));
        join.settings = StreamsSettings {
            standby_replicas: 1,
            rack_aware_tags: vec!["zone".into()],
            initial_rebalance_delay_ms: 1,
            ..join.settings
        };
        join.request.client_tags = Some(vec![KeyValue { key: "zone".into(), value: zone.into() }]);
        join.request.task_offsets =
            Some(vec![TaskOffset { subtopology_id: "0".into(), partition: on_disk, offset: 9 }]);
        fixture.advance_ms(u64::from(id == "n"));
        fixture.streams(&join).unwrap();
    }
    let targets = fixture.streams_group().members.into_iter().map(|member| member.target_assignment);
    let targets: Vec<_> = targets
        .map(|tasks| (tasks.active_tasks[0].partitions.clone(), tasks.standby_tasks[0].partitions.clone()))
        .collect();
    assert_eq!(targets, [(vec![3], vec![0]), (vec![2], vec![1]), (vec![1], vec![2]), (vec![0], vec![3])]);
    let mut untagged = joining("o", &topics(&[4, 4]));
    untagged.settings.rack_aware_tags = vec!["zone".into()];
    assert!(fixture.step(&untagged).ends_with("status 6"));
    assert!(!fixture.step(&StreamsHeartbeat { supports_tag_status: false, ..untagged }).contains("status"));
}

#[test]
fn static_member_is_replaced_without_a_rebalance() {
    let mut fixture = Fixture::new();
    let [old, new] = ["old", "new"].map(|id| {
        let mut join = joining(id, &topics(&[2, 2]));
        (join.request.instance_id, join.request.process_id) = (Some("instance".into()), Some("process".into()));
        join
    });
    assert_eq!(fixture.step(&old), "2 [0, 1] []");
    assert_eq!(fixture.step(&new), ErrorCode::UNRELEASED_INSTANCE_ID.to_string());
    assert_eq!(fixture.step(&staying(&old, -2, None)), "-2");
    fixture.reload();
    assert_eq!(fixture.step(&new), "2 [0, 1] []");
    assert_eq!(fixture.step(&staying(&old, 2, None)), ErrorCode::FENCED_INSTANCE_ID.to_string());
    fixture.advance_ms(44_999);
    assert_eq!(fixture.streams_group().members.iter().map(|member| &*member.member_id).collect::<Vec<_>>(), ["new"]);
}

#[test]
fn shutdown_request_holds_until_the_group_is_empty() {
    let mut fixture = Fixture::new();
    let [first, second] = ["m", "n"].map(|id| joining(id, &topics(&[1, 1])));
    fixture.streams(&first).and_then(|_| fixture.streams(&second)).unwrap();
    let mut leave = staying(&second, -1, None);
    leave.request.shutdown_application = true;
    fixture.streams(&leave).unwrap();
    assert_eq!(fixture.step(&staying(&first, 2, None)), "4 status 4");
    fixture.streams(&staying(&first, -1, None)).unwrap();
    assert_eq!(fixture.step(&first), "6 [0] []");
}

#[test]
fn endpoints_list_existing_partitions_and_are_sent_when_they_change() {
    let (mut fixture, mut join) = (Fixture::new(), joining("m", &topics(&[3, 2])));
    join.request.topology = Some(Topology { epoch: 0, subtopologies: vec![subtopology("0", "ab", "", "", "")] });
    join.request.user_endpoint = Some(RequestedEndpoint { host: "host".into(), port: 80 });
    let joined = fixture.streams(&join).unwrap().response;
    let partitions = &joined.partitions_by_user_endpoint.unwrap()[0].active_partitions;
    let partitions: Vec<_> = partitions.iter().map(|topic| (&*topic.topic, &topic.partitions[..])).collect();
    assert_eq!(partitions, [("a", &[0, 1, 2][..]), ("b", &[0, 1])]);
    let mut heartbeat = staying(&join, 2, None);
    heartbeat.request.endpoint_information_epoch = joined.endpoint_information_epoch;
    assert_eq!(fixture.streams(&heartbeat).unwrap().response.partitions_by_user_endpoint, None);
    fixture.reload();
    assert!(fixture.streams(&heartbeat).unwrap().response.partitions_by_user_endpoint.is_some());
}

#[test]
fn only_empty_groups_change_protocol_and_they_keep_their_offsets() {
    let (mut fixture, member) = (Fixture::new(), joining("m", &topics(&[1, 1])));
    let not_found = ErrorCode::GROUP_ID_NOT_FOUND;
    assert_eq!(fixture.commit(commit("g", "a", 0, 5)), ErrorCode::NONE);
    assert_eq!(fixture.step(&member), "2 [0] []");
    let classic = fixture.join(legacy_join("c"));
    assert_eq!(fixture.join_response(classic).error, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NON_EMPTY_GROUP);
    fixture.streams(&staying(&member, -1, None)).unwrap();

    let mut changed = member.clone();
    changed.request.topology = Some(Topology { epoch: 0, subtopologies: vec![subtopology("0", "a", "", "", "")] });
    assert_eq!(fixture.step(&changed), ErrorCode::INVALID_REQUEST.to_string());
    let consumer = consumer_protocol::join_request("c", &["a"], &member.topics);
    let response = fixture.call(GroupRequest::ConsumerHeartbeat(Box::new(consumer)));
    assert!(matches!(response, GroupResponse::ConsumerHeartbeat(response) if response.error == not_found));

    fixture.join(legacy_join("c"));
    assert_eq!(fixture.step(&member), not_found.to_string(), "the classic group has a member");
    fixture.advance_ms(600_000);
    assert_eq!(fixture.step(&changed), "2 [0] []");
    fixture.reload();
    assert_eq!(fixture.streams_group().group_state, "Stable");
    assert_eq!(fixture.fetch("g", "a", 0, false), (5, ErrorCode::NONE));
}

#[test]
fn offsets_expire_only_while_the_group_is_empty_and_then_the_group_does() {
    let config = GroupConfig {
        offsets_retention_ms: 1_000,
        offsets_retention_check_interval_ms: 1_000,
        ..GroupConfig::default()
    };
    let (mut fixture, join) = (Fixture::with_config(config), joining("m", &topics(&[1, 1])));
    fixture.streams(&join).unwrap();
    assert_eq!(fixture.commit_task("m", 2, "a", 0), ErrorCode::NONE);
    fixture.advance_ms(44_000);
    assert_eq!(fixture.fetch("g", "a", 0, false).0, 7);
    fixture.advance_ms(3_000);
    assert_eq!(fixture.machine.footprint().total_bytes, 0);
    fixture.reload();
    assert_eq!(fixture.machine.counts().groups, 0);
}

#[test]
fn limits_reject_new_members_but_not_running_ones() {
    let (mut fixture, full) = (Fixture::new(), ErrorCode::GROUP_MAX_SIZE_REACHED.to_string());
    let [first, mut second] = ["m", "n"].map(|id| joining(id, &topics(&[1_000, 1_000])));
    let headroom = |bytes| Headroom { new_bytes: bytes, existing_bytes: bytes, group_max_bytes: usize::MAX };
    fixture.machine.set_headroom(headroom(100_000));
    assert_eq!(fixture.step(&first), full, "the tasks count too");
    assert!(fixture.log.is_empty() && fixture.machine.take_memory_rejection());
    fixture.machine.set_headroom(Headroom::default());
    fixture.streams(&first).unwrap();
    assert!(fixture.machine.footprint().total_bytes > 200_000);
    second.settings.max_size = 1;
    assert_eq!(fixture.step(&second), full);
    fixture.machine.set_headroom(headroom(0));
    assert_eq!(fixture.step(&staying(&first, 2, None)), "2");
}
