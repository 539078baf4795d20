//! Tests of consumer protocol groups: epochs, reconciliation, fencing and the other APIs on such groups.

use std::sync::Arc;

use super::*;
use state::cluster::{Command, Image, NewTopic, RegisterBroker};

const SESSION_MS: u64 = 45_000;

pub(super) fn id(topic: u8) -> Uuid {
    Uuid([topic; 16])
}

/// Creates topics `a`, `b`, ... with the given partition counts.
pub(super) fn topics(partitions: &[usize]) -> Topics {
    let mut image = Image::default();
    image.apply(&Command::RegisterBroker(RegisterBroker {
        broker_id: 0,
        incarnation_id: id(200),
        directory_id: id(201),
        listeners: Vec::new(),
        rack: None,
        fenced: false,
        replaces_epoch: -1,
        lost_records: false,
    }));
    let topic = |(index, partitions): (u8, &usize)| NewTopic {
        name: char::from(b'a' + index).to_string(),
        id: id(index + 1),
        assignments: vec![vec![0]; *partitions],
        configs: BTreeMap::new(),
        ..Default::default()
    };
    image.apply(&Command::CreateTopics((0..).zip(partitions).map(topic).collect()));
    Topics::new(Arc::new(image))
}

/// A pattern compiler that matches by prefix and rejects `(`.
pub(super) fn compile_prefix(pattern: &str) -> Result<TopicMatcher, String> {
    let pattern = pattern.to_owned();
    if pattern == "(" { Err("unclosed group".into()) } else { Ok(Box::new(move |name| name.starts_with(&pattern))) }
}

pub(super) fn join_request(member_id: &str, names: &[&str], topics: &Topics) -> ConsumerHeartbeatRequest {
    ConsumerHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        fresh_member_id: "fresh".into(),
        member_epoch: 0,
        instance_id: None,
        rack_id: None,
        rebalance_timeout_ms: Some(60_000),
        subscribed_topic_names: Some(names.iter().map(|name| (*name).to_owned()).collect()),
        subscribed_topic_regex: None,
        server_assignor: None,
        owned_partitions: Some(Vec::new()),
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        topics: topics.clone(),
        session_timeout_ms: None,
        heartbeat_interval_ms: None,
    }
}

pub(super) fn heartbeat_request(member_id: &str, member_epoch: i32, topics: &Topics) -> ConsumerHeartbeatRequest {
    ConsumerHeartbeatRequest {
        member_epoch,
        rebalance_timeout_ms: None,
        subscribed_topic_names: None,
        owned_partitions: None,
        ..join_request(member_id, &[], topics)
    }
}

pub(super) fn heartbeat_owning(
    member_id: &str,
    member_epoch: i32,
    owned: &[(u8, &[i32])],
    topics: &Topics,
) -> ConsumerHeartbeatRequest {
    let owned = owned.iter().map(|(topic, partitions)| (id(*topic), partitions.to_vec())).collect();
    ConsumerHeartbeatRequest { owned_partitions: Some(owned), ..heartbeat_request(member_id, member_epoch, topics) }
}

impl Fixture {
    pub(super) fn with_pattern_compiler() -> Fixture {
        let mut fixture = Fixture::new();
        fixture.machine = GroupCoordinator::new(fixture.config.clone()).with_pattern_compiler(compile_prefix);
        fixture
    }

    pub(super) fn consumer_heartbeat(&mut self, request: ConsumerHeartbeatRequest) -> ConsumerHeartbeatResponse {
        match self.call(GroupRequest::ConsumerHeartbeat(Box::new(request))) {
            GroupResponse::ConsumerHeartbeat(response) => response,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn heartbeat_error(&mut self, request: ConsumerHeartbeatRequest) -> ErrorCode {
        self.consumer_heartbeat(request).error
    }

    pub(super) fn consumer_group(&mut self) -> Option<DescribedConsumerGroup> {
        match self.call(GroupRequest::ConsumerDescribe(vec!["g".into()])) {
            GroupResponse::ConsumerDescribe(groups) => groups.into_iter().next().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn consumer_state(&mut self) -> ConsumerGroupState {
        self.consumer_group().unwrap().state
    }
}

pub(super) fn assigned(response: &ConsumerHeartbeatResponse) -> Vec<(u8, Vec<i32>)> {
    assert_eq!((response.error, &response.error_message), (ErrorCode::NONE, &None));
    let assignment = response.assignment.as_ref().expect("the response has an assignment");
    assignment.iter().map(|(topic, partitions)| (topic.0[0], partitions.clone())).collect()
}

#[test]
fn group_overrides_session_timeout_and_heartbeat_interval() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[1]));
    let with_overrides = |request| ConsumerHeartbeatRequest {
        session_timeout_ms: Some(2 * SESSION_MS as i32),
        heartbeat_interval_ms: Some(7_000),
        ..request
    };
    assert_eq!(
        fixture.consumer_heartbeat(with_overrides(join_request("m1", &["a"], &topics))).heartbeat_interval_ms,
        7_000
    );
    fixture.advance_ms(SESSION_MS);
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Stable);
    fixture.advance_ms(SESSION_MS);
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Empty);
}

#[test]
fn first_member_is_assigned_all_partitions_immediately() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2, 1]));
    let joined = fixture.consumer_heartbeat(join_request("m1", &["a", "b", "missing"], &topics));
    assert_eq!((joined.member_epoch, joined.heartbeat_interval_ms), (2, 5_000));
    assert_eq!(joined.member_id.as_deref(), Some("m1"));
    assert_eq!(assigned(&joined), [(1, vec![0, 1]), (2, vec![0])]);
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Stable);
    let again = fixture.consumer_heartbeat(heartbeat_request("m1", 2, &topics));
    assert_eq!((again.member_epoch, again.assignment), (2, None), "the assignment is unchanged");
    let old = fixture
        .consumer_heartbeat(ConsumerHeartbeatRequest { member_id: String::new(), ..join_request("", &["a"], &topics) });
    assert_eq!(old.member_id.as_deref(), Some("fresh"), "in version 0 the broker generates the id");
}

#[test]
fn partition_is_reassigned_only_after_revocation() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    let second = fixture.consumer_heartbeat(join_request("m2", &["a"], &topics));
    assert_eq!((second.member_epoch, assigned(&second)), (3, vec![]));
    assert!(second.heartbeat_interval_ms < 200, "a waiting member heartbeats sooner");
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Reconciling);

    let first = fixture.consumer_heartbeat(heartbeat_request("m1", 2, &topics));
    assert_eq!(
        (first.member_epoch, assigned(&first)),
        (2, vec![(1, vec![0])]),
        "the epoch is unchanged until revocation"
    );
    assert_eq!(
        fixture.consumer_heartbeat(heartbeat_request("m2", 3, &topics)).assignment,
        None,
        "partition 1 is not revoked yet"
    );
    assert_eq!(
        fixture.consumer_heartbeat(heartbeat_owning("m1", 2, &[(1, &[0, 1])], &topics)).member_epoch,
        2,
        "m1 still owns the partition"
    );
    let group = fixture.consumer_group().unwrap();
    let assigned_partitions = |member: usize| group.members[member].assignment.get(&id(1)).cloned().unwrap_or_default();
    assert_eq!(
        (assigned_partitions(0), assigned_partitions(1)),
        (vec![0, 1], vec![]),
        "partitions pending revocation are included"
    );

    let first = fixture.consumer_heartbeat(heartbeat_owning("m1", 2, &[(1, &[0])], &topics));
    assert_eq!((first.member_epoch, first.heartbeat_interval_ms), (3, 5_000));
    let second = fixture.consumer_heartbeat(heartbeat_request("m2", 3, &topics));
    assert_eq!((assigned(&second), second.heartbeat_interval_ms), (vec![(1, vec![1])], 5_000));
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Stable);
    let group = fixture.consumer_group().unwrap();
    let assigned_partitions: Vec<_> = group.members.iter().map(|member| member.assignment[&id(1)].clone()).collect();
    assert_eq!(assigned_partitions, [[0], [1]]);
}

#[test]
fn wrong_member_epoch_is_fenced() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    assert_eq!(fixture.heartbeat_error(heartbeat_request("m1", 2, &topics)), ErrorCode::GROUP_ID_NOT_FOUND);
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    assert_eq!(fixture.heartbeat_error(heartbeat_request("m2", 2, &topics)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(
        fixture.heartbeat_error(heartbeat_request("m1", 3, &topics)),
        ErrorCode::FENCED_MEMBER_EPOCH,
        "a future epoch"
    );
    fixture.consumer_heartbeat(join_request("m1", &["b"], &topics));
    let moved = fixture.consumer_heartbeat(heartbeat_owning("m1", 2, &[], &topics));
    assert_eq!(moved.member_epoch, 3);
    assert_eq!(
        fixture.consumer_heartbeat(heartbeat_owning("m1", 2, &[], &topics)).member_epoch,
        3,
        "a retry after a lost response"
    );
    assert_eq!(
        fixture.heartbeat_error(heartbeat_request("m1", 2, &topics)),
        ErrorCode::FENCED_MEMBER_EPOCH,
        "the heartbeat omits the owned partitions"
    );
    assert_eq!(
        fixture.heartbeat_error(heartbeat_owning("m1", 2, &[(1, &[0])], &topics)),
        ErrorCode::FENCED_MEMBER_EPOCH
    );
    let rejoined = fixture.consumer_heartbeat(join_request("m1", &["b"], &topics));
    assert_eq!((rejoined.error, rejoined.member_epoch), (ErrorCode::NONE, 3), "a rejoining member owns no partitions");
}

#[test]
fn session_and_rebalance_timeouts_remove_members() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    fixture.consumer_heartbeat(ConsumerHeartbeatRequest {
        rebalance_timeout_ms: Some(1_000),
        ..join_request("m2", &["a"], &topics)
    });
    fixture.consumer_heartbeat(ConsumerHeartbeatRequest {
        rebalance_timeout_ms: Some(1_000),
        ..heartbeat_request("m1", 2, &topics)
    });
    fixture.advance_ms(999);
    assert_eq!(fixture.consumer_group().unwrap().members.len(), 2);
    fixture.advance_ms(1);
    let group = fixture.consumer_group().unwrap();
    assert_eq!((group.members.len(), group.members[0].member_id.as_str()), (1, "m2"), "m1 did not revoke in time");
    assert_eq!((group.state, group.epoch), (ConsumerGroupState::Assigning, 4));
    let second = fixture.consumer_heartbeat(heartbeat_request("m2", 3, &topics));
    assert_eq!((second.member_epoch, assigned(&second)), (4, vec![(1, vec![0, 1])]));

    fixture.advance_ms(SESSION_MS - 1);
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Stable);
    fixture.advance_ms(1);
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Empty);
    assert_eq!(fixture.machine.totals().expired_members, 2);
    assert_eq!(fixture.machine.counts().members, 0);
}

#[test]
fn leaving_releases_partitions_and_last_leave_empties_the_group() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    fixture.consumer_heartbeat(join_request("m2", &["a"], &topics));
    let left = fixture.consumer_heartbeat(heartbeat_request("m1", -1, &topics));
    assert_eq!((left.error, left.member_epoch, left.assignment), (ErrorCode::NONE, -1, None));
    assert_eq!(assigned(&fixture.consumer_heartbeat(heartbeat_request("m2", 3, &topics))), [(1, vec![0, 1])]);
    assert_eq!(fixture.heartbeat_error(heartbeat_request("m1", -1, &topics)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NON_EMPTY_GROUP);
    fixture.consumer_heartbeat(heartbeat_request("m2", -1, &topics));
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Empty);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NONE);
    assert_eq!(fixture.consumer_group(), None);
    fixture.reload();
    assert_eq!((fixture.consumer_group(), fixture.machine.counts().groups), (None, 0));
}

#[test]
fn static_member_keeps_its_partitions_after_a_temporary_leave() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    let as_static = |request| ConsumerHeartbeatRequest { instance_id: Some("i".into()), ..request };
    let joined = fixture.consumer_heartbeat(as_static(join_request("m1", &["a"], &topics)));
    assert_eq!(joined.member_epoch, 2);
    assert_eq!(
        fixture.heartbeat_error(as_static(join_request("m2", &["a"], &topics))),
        ErrorCode::UNRELEASED_INSTANCE_ID
    );
    assert_eq!(fixture.heartbeat_error(as_static(heartbeat_request("m2", 2, &topics))), ErrorCode::FENCED_INSTANCE_ID);
    let left = fixture.consumer_heartbeat(as_static(heartbeat_request("m1", -2, &topics)));
    assert_eq!((left.error, left.member_epoch), (ErrorCode::NONE, -2));
    let rejoined = fixture.consumer_heartbeat(as_static(join_request("m2", &["a"], &topics)));
    assert_eq!((rejoined.member_epoch, assigned(&rejoined)), (2, vec![(1, vec![0, 1])]), "no rebalance");
    let group = fixture.consumer_group().unwrap();
    assert_eq!((group.members.len(), group.members[0].member_id.as_str()), (1, "m2"));
    assert_eq!(fixture.heartbeat_error(as_static(heartbeat_request("m1", 2, &topics))), ErrorCode::FENCED_INSTANCE_ID);
    fixture.consumer_heartbeat(as_static(heartbeat_request("m2", -2, &topics)));
    fixture.advance_ms(SESSION_MS);
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Empty, "the member did not rejoin");
}

#[test]
fn topic_changes_are_picked_up_by_the_next_heartbeat() {
    let mut fixture = Fixture::with_pattern_compiler();
    let request = ConsumerHeartbeatRequest {
        subscribed_topic_regex: Some("b".into()),
        ..join_request("m1", &["a"], &topics(&[1]))
    };
    assert_eq!(assigned(&fixture.consumer_heartbeat(request)), [(1, vec![0])]);
    let grown = fixture.consumer_heartbeat(heartbeat_request("m1", 2, &topics(&[2])));
    assert_eq!((grown.member_epoch, assigned(&grown)), (3, vec![(1, vec![0, 1])]));
    let same = fixture.consumer_heartbeat(heartbeat_request("m1", 3, &topics(&[2])));
    assert_eq!((same.member_epoch, same.assignment), (3, None), "a new image with the same topics");
    let matched = fixture.consumer_heartbeat(heartbeat_request("m1", 3, &topics(&[2, 1, 9])));
    assert_eq!((matched.member_epoch, assigned(&matched)), (4, vec![(1, vec![0, 1]), (2, vec![0])]));
    fixture.reload();
    assert_eq!(
        fixture.consumer_heartbeat(heartbeat_request("m1", 4, &topics(&[2, 1, 9]))).member_epoch,
        4,
        "the hash is restored from the log"
    );
    let broken = ConsumerHeartbeatRequest {
        subscribed_topic_regex: Some("(".into()),
        ..heartbeat_request("m1", 4, &topics(&[2]))
    };
    assert_eq!(fixture.heartbeat_error(broken), ErrorCode::INVALID_REGULAR_EXPRESSION);
}

#[test]
fn regex_subscription_matches_only_authorized_topics() {
    let (mut fixture, all) = (Fixture::with_pattern_compiler(), topics(&[1, 1]));
    let without_b = all.with_visibility(Arc::new(|name: &str| name != "b"));
    let request =
        ConsumerHeartbeatRequest { subscribed_topic_regex: Some("b".into()), ..join_request("m1", &["a"], &without_b) };
    assert_eq!(assigned(&fixture.consumer_heartbeat(request)), [(1, vec![0])]);
    // Send the next heartbeat with a new metadata image in which `b` is visible, as after an ACL change.
    let allowed = fixture.consumer_heartbeat(heartbeat_request("m1", 2, &topics(&[1, 1])));
    assert_eq!(assigned(&allowed), [(1, vec![0]), (2, vec![0])]);
}

#[test]
fn full_group_rejects_new_members() {
    let mut fixture = Fixture::with_config(GroupConfig { consumer_max_size: 1, ..GroupConfig::default() });
    let topics = topics(&[1]);
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    assert_eq!(fixture.heartbeat_error(join_request("m2", &["a"], &topics)), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(fixture.heartbeat_error(join_request("m1", &["a"], &topics)), ErrorCode::NONE);
}

#[test]
fn heartbeat_needing_an_oversized_record_is_rejected() {
    let mut fixture = Fixture::with_config(GroupConfig { max_record_bytes: 300, ..GroupConfig::default() });
    assert_eq!(fixture.heartbeat_error(join_request("m1", &["a"], &topics(&[100]))), ErrorCode::INVALID_REQUEST);
    assert!(fixture.log.is_empty());
    assert_eq!(fixture.machine.counts().groups, 0);
}

#[test]
fn commit_epoch_must_not_precede_the_partition_assignment_epoch() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    let commit_at = |fixture: &mut Fixture, member_id: &str, epoch, partition, supports_stale_member_epoch| {
        let mut request = commit("g", "a", partition, 7);
        request.topics[0].topic_id = id(1);
        request.committer.member_id = member_id.into();
        request.committer.generation_id = epoch;
        request.supports_group_id_not_found = supports_stale_member_epoch;
        fixture.commit(request)
    };
    assert_eq!(commit_at(&mut fixture, "m1", 2, 0, true), ErrorCode::NONE);
    assert_eq!(commit_at(&mut fixture, "m1", 2, 0, false), ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(commit_at(&mut fixture, "m1", 3, 0, true), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(commit_at(&mut fixture, "m2", 2, 0, true), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(commit_at(&mut fixture, "", -1, 0, true), ErrorCode::UNKNOWN_MEMBER_ID);
    fixture.consumer_heartbeat(join_request("m2", &["a"], &topics));
    fixture.consumer_heartbeat(heartbeat_request("m1", 2, &topics));
    assert_eq!(commit_at(&mut fixture, "m1", 2, 1, true), ErrorCode::NONE, "a partition pending revocation");
    fixture.consumer_heartbeat(heartbeat_owning("m1", 2, &[(1, &[0])], &topics));
    assert_eq!(commit_at(&mut fixture, "m1", 2, 0, true), ErrorCode::NONE, "assigned since epoch 2");
    assert_eq!(commit_at(&mut fixture, "m1", 2, 1, true), ErrorCode::STALE_MEMBER_EPOCH, "the partition was revoked");

    let in_transaction = |fixture: &mut Fixture, epoch, partition| {
        let committer = Committer { generation_id: epoch, member_id: "m1".into(), group_instance_id: None };
        let topics = vec![CommitTopic { topic_id: id(1), ..commit_topic("a", partition, 7) }];
        let request = TxnOffsetCommitRequest {
            group_id: "g".into(),
            producer_id: 7,
            producer_epoch: 0,
            committer,
            supports_member_epoch_errors: false,
            topics,
        };
        match fixture.call(GroupRequest::TxnOffsetCommit(request)) {
            GroupResponse::TxnOffsetCommit(topics) => topics[0].partitions[0].1,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(in_transaction(&mut fixture, 2, 0), ErrorCode::NONE);
    // Expect `ILLEGAL_GENERATION`, because producers would treat `STALE_MEMBER_EPOCH` as fatal.
    assert_eq!(in_transaction(&mut fixture, 2, 1), ErrorCode::ILLEGAL_GENERATION, "the partition was revoked");
    assert_eq!(in_transaction(&mut fixture, 4, 0), ErrorCode::ILLEGAL_GENERATION);

    let fetch_at = |fixture: &mut Fixture, member_id: Option<&str>, member_epoch| {
        let topics = Some(vec![partitions("a", &[0])]);
        let member_id = member_id.map(str::to_owned);
        let groups = vec![OffsetFetchGroup { group_id: "g".into(), member_id, member_epoch, topics }];
        let request = OffsetFetchRequest { groups, require_stable: false, topics: Topics::default() };
        match fixture.call(GroupRequest::OffsetFetch(request)) {
            GroupResponse::OffsetFetch(groups) => groups[0].error,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(fetch_at(&mut fixture, Some("m1"), 3), ErrorCode::NONE);
    assert_eq!(fetch_at(&mut fixture, Some("m1"), 2), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(fetch_at(&mut fixture, Some("m3"), 3), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fetch_at(&mut fixture, None, -1), ErrorCode::NONE, "an admin client");
}

#[test]
fn stale_epoch_on_one_partition_fails_the_whole_commit() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    fixture.consumer_heartbeat(join_request("m2", &["a"], &topics));
    fixture.consumer_heartbeat(heartbeat_request("m1", 2, &topics));
    fixture.consumer_heartbeat(heartbeat_owning("m1", 2, &[(1, &[0])], &topics));
    let committer = Committer { generation_id: 2, member_id: "m1".into(), group_instance_id: None };
    let mut topic = commit_topic("a", 0, 7);
    topic.topic_id = id(1);
    let partition = topic.partitions[0].clone();
    let mut long = CommitPartition { partition_index: 2, ..partition.clone() };
    long.committed_metadata = Some("x".repeat(4097));
    topic.partitions.extend([CommitPartition { partition_index: 1, ..partition }, long]);
    let logged = fixture.log.len();

    let plain = OffsetCommitRequest {
        committer: committer.clone(),
        supports_group_id_not_found: true,
        ..commit("g", "a", 0, 7)
    };
    let plain = OffsetCommitRequest { topics: vec![topic.clone()], ..plain };
    let GroupResponse::OffsetCommit(results) = fixture.call(GroupRequest::OffsetCommit(plain)) else { panic!() };
    assert_eq!(results[0].partitions, [0, 1, 2].map(|index| (index, ErrorCode::STALE_MEMBER_EPOCH)));
    let transactional = TxnOffsetCommitRequest {
        group_id: "g".into(),
        producer_id: 7,
        producer_epoch: 0,
        committer,
        supports_member_epoch_errors: false,
        topics: vec![topic],
    };
    let GroupResponse::TxnOffsetCommit(results) = fixture.call(GroupRequest::TxnOffsetCommit(transactional)) else {
        panic!()
    };
    assert_eq!(results[0].partitions, [0, 1, 2].map(|index| (index, ErrorCode::ILLEGAL_GENERATION)));
    assert_eq!(fixture.log.len(), logged);
}

#[test]
fn group_that_cannot_migrate_changes_protocol_only_when_empty() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[1]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    let request_id = fixture.join(legacy_join("member-1"));
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(fixture.heartbeat("m1", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.state(), ClassicGroupState::Dead, "there is no classic group of that name");
    let list = |fixture: &mut Fixture, types: &str| match fixture
        .call(GroupRequest::List(ListRequest { types_filter: vec![types.into()], ..Default::default() }))
    {
        GroupResponse::List(groups) => {
            groups.into_iter().map(|group| (group.state, group.group_type)).collect::<Vec<_>>()
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(list(&mut fixture, "Consumer"), [("Stable", "consumer")]);
    assert_eq!(list(&mut fixture, "classic"), []);

    fixture.consumer_heartbeat(heartbeat_request("m1", -1, &topics));
    fixture.form_stable_group(1);
    assert_eq!(fixture.consumer_group(), None);
    fixture.reload();
    assert_eq!((fixture.state(), fixture.consumer_group()), (ClassicGroupState::Stable, None));
    assert_eq!(fixture.heartbeat_error(join_request("m1", &["a"], &topics)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(fixture.leave(&[("member-0", None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.heartbeat_error(join_request("m1", &["a"], &topics)), ErrorCode::NONE);
    fixture.reload();
    assert_eq!(fixture.consumer_state(), ConsumerGroupState::Stable);
}

#[test]
fn unsubscribed_offsets_and_empty_groups_expire() {
    let config =
        GroupConfig { offsets_retention_ms: 1_000, offsets_retention_check_interval_ms: 500, ..GroupConfig::default() };
    let (mut fixture, topics) = (Fixture::with_config(config), topics(&[1, 1]));
    fixture.consumer_heartbeat(join_request("m1", &["a"], &topics));
    for topic in ["a", "b"] {
        let mut request = commit("g", topic, 0, 7);
        (request.committer.member_id, request.committer.generation_id) = ("m1".into(), 2);
        request.supports_group_id_not_found = true;
        assert_eq!(fixture.commit(request), ErrorCode::NONE);
    }
    fixture.advance_ms(2_000);
    assert_eq!(fixture.machine.counts().offsets, 1, "a is subscribed, b is not");
    fixture.consumer_heartbeat(heartbeat_request("m1", -1, &topics));
    fixture.advance_ms(2_000);
    assert_eq!(fixture.machine.counts().groups, 0);
    fixture.reload();
    assert_eq!(fixture.machine.counts().groups, 0);
}
