//! Tests of online protocol migration: upgrades, mixed groups and downgrades.

use protocol::internal::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition};

use super::consumer_protocol::{assigned, heartbeat_owning, heartbeat_request, join_request, topics};
use super::*;

const FIRST_CLASSIC: &str = "member-0";
const SECOND_CLASSIC: &str = "member-1";

fn topic_partitions(partitions: &[i32]) -> Vec<TopicPartition> {
    match partitions {
        [] => Vec::new(),
        _ => vec![TopicPartition { topic: "a".into(), partitions: partitions.to_vec() }],
    }
}

fn encoded_subscription(owned: &[i32]) -> Bytes {
    let owned_partitions = topic_partitions(owned);
    internal::encode(
        &ConsumerProtocolSubscription { topics: vec!["a".into()], owned_partitions, ..Default::default() },
        1,
    )
}

fn encoded_assignment(partitions: &[i32]) -> Bytes {
    let value = ConsumerProtocolAssignment { assigned_partitions: topic_partitions(partitions), ..Default::default() };
    internal::encode(&value, 1)
}

/// A JoinGroup request of a member that still owns some partitions.
fn classic_join(member_id: &str, owned: &[i32], topics: &Topics) -> JoinRequest {
    JoinRequest {
        protocols: vec![
            ("cooperative".into(), encoded_subscription(owned)),
            ("range".into(), encoded_subscription(owned)),
        ],
        topics: topics.clone(),
        ..rejoin(member_id)
    }
}

impl Fixture {
    /// Forms a classic generation whose members own the given partitions of topic `a`.
    fn form_classic_group(&mut self, shares: &[&[i32]], topics: &Topics) -> Vec<String> {
        let first = |i| JoinRequest {
            member_id: String::new(),
            fresh_member_id: format!("member-{i}"),
            ..classic_join("", &[], topics)
        };
        let request_ids: Vec<u64> = (0..shares.len()).map(|i| self.join(first(i))).collect();
        self.advance_ms(2 * 3_000);
        let ids: Vec<String> =
            request_ids.into_iter().map(|request_id| self.join_response(request_id).member_id).collect();
        let assignments = ids.iter().cloned().zip(shares.iter().map(|share| encoded_assignment(share))).collect();
        let leader = SyncRequest { assignments, ..sync(&ids[0], 1, &[]) };
        self.send(GroupRequest::Sync(leader));
        for id in &ids[1..] {
            self.sync(id, 1, &[]);
        }
        assert_eq!(self.state(), ClassicGroupState::Stable);
        self.replies.clear();
        ids
    }

    /// Sends a JoinGroup that completes immediately and returns the generation ID.
    fn rejoin_generation(&mut self, request: JoinRequest) -> Result<i32, ErrorCode> {
        let request_id = self.join(request);
        let response = self.join_response(request_id);
        if response.error.is_error() { Err(response.error) } else { Ok(response.generation_id) }
    }

    /// Starts another generation, in which the first member still owns all partitions.
    fn rejoin_all(&mut self, topics: &Topics) {
        let request_ids = [
            self.join(classic_join(FIRST_CLASSIC, &[0, 1, 2], topics)),
            self.join(classic_join(SECOND_CLASSIC, &[], topics)),
        ];
        self.assert_all_joined(request_ids);
    }

    /// Returns the assignment from the member's SyncGroup response.
    fn sync_assignment(&mut self, member_id: &str, generation_id: i32, topics: &Topics) -> Result<Vec<i32>, ErrorCode> {
        let request = SyncRequest { topics: topics.clone(), ..sync(member_id, generation_id, &[]) };
        let request_id = self.send(GroupRequest::Sync(request));
        let (error, bytes) = self.sync_response(request_id);
        if error.is_error() {
            return Err(error);
        }
        let decoded: ConsumerProtocolAssignment = internal::decode(bytes).unwrap();
        Ok(decoded.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    /// A stable group of one consumer protocol member, `new`, and two classic members, sharing partitions 0 to 5 of
    /// topic `a`.
    fn mixed_group(topics: &Topics) -> Fixture {
        let mut fixture = Fixture::with_pattern_compiler();
        fixture.form_classic_group(&[&[0, 1, 2], &[3, 4, 5]], topics);
        assert_eq!(
            assigned(&fixture.consumer_heartbeat(join_request("new", &["a"], topics))),
            [],
            "classic members own all partitions"
        );
        for id in [FIRST_CLASSIC, SECOND_CLASSIC] {
            assert_eq!(fixture.heartbeat(id, 1), ErrorCode::REBALANCE_IN_PROGRESS);
            assert_eq!(fixture.rejoin_generation(classic_join(id, &[], topics)), Ok(2));
            assert_eq!(fixture.sync_assignment(id, 2, topics).unwrap().len(), 2);
            assert_eq!(fixture.heartbeat(id, 2), ErrorCode::NONE);
        }
        let response = fixture.consumer_heartbeat(heartbeat_request("new", 2, topics));
        assert_eq!(assigned(&response)[0].1.len(), 2, "the classic members revoked the new member's share");
        assert_eq!(fixture.consumer_state(), ConsumerGroupState::Stable);
        fixture
    }

    fn assert_group_type(&mut self, group_type: &str) {
        let listed = self.machine.list(&ListRequest::default());
        assert_eq!(listed.iter().map(|group| group.group_type).collect::<Vec<_>>(), [group_type]);
    }

    /// Checks that reloading from the log gives the same state.
    fn assert_reload_preserves_state(&mut self) {
        let before = (self.consumer_group(), self.group(), self.machine.list(&ListRequest::default()));
        self.reload();
        assert_eq!((self.consumer_group(), self.group(), self.machine.list(&ListRequest::default())), before);
    }
}

fn with_policy(policy: MigrationPolicy) -> Fixture {
    let mut fixture = Fixture::with_pattern_compiler();
    fixture.config.consumer_migration_policy = policy;
    fixture.machine.set_config(fixture.config.clone());
    fixture
}

#[test]
fn active_classic_group_is_upgraded_with_its_members() {
    let topics = topics(&[6]);
    let mut fixture = Fixture::mixed_group(&topics);
    fixture.assert_group_type("consumer");
    assert_eq!(fixture.state(), ClassicGroupState::Dead, "DescribeGroups no longer finds the group");
    let group = fixture.consumer_group().unwrap();
    let classic: Vec<bool> = group.members.iter().map(|member| member.metadata.classic.is_some()).collect();
    assert_eq!(classic, [true, true, false]);
    fixture.assert_reload_preserves_state();
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::NONE, "a new coordinator knows the generation");
}

#[test]
fn upgrade_logs_the_same_records_as_kafka() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.form_classic_group(&[&[0, 1]], &topics);
    let logged = fixture.log.len();
    fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    let kind = |record: &GroupRecord| match record {
        GroupRecord::GroupMetadata { value: None, .. } => "end of classic",
        GroupRecord::Consumer { record, .. } => match record {
            ConsumerRecord::Member { .. } => "member",
            ConsumerRecord::Epoch(_) => "epoch",
            ConsumerRecord::Target { .. } => "target",
            ConsumerRecord::TargetEpoch(_) => "target epoch",
            ConsumerRecord::Current { .. } => "current",
            ConsumerRecord::Pattern { .. } => "pattern",
        },
        other => panic!("{other:?}"),
    };
    let kinds: Vec<&str> = fixture.log[logged..].iter().map(kind).collect();
    let upgrade = ["end of classic", "member", "epoch", "target", "target epoch", "current"];
    let join = ["epoch", "member", "target", "target", "target epoch", "current"];
    assert_eq!(kinds, [upgrade, join].concat());
}

#[test]
fn cooperative_member_revokes_before_its_epoch_advances() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.form_classic_group(&[&[0, 1]], &topics);
    fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    assert_eq!(
        fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &[0, 1], &topics)),
        Ok(1),
        "the member still owns all partitions"
    );
    let kept = fixture.sync_assignment(FIRST_CLASSIC, 1, &topics).unwrap();
    assert_eq!(kept.len(), 1);
    assert_eq!(
        fixture.consumer_heartbeat(heartbeat_owning("new", 2, &[], &topics)).assignment,
        None,
        "not revoked yet"
    );
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 1), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &kept, &topics)), Ok(2));
    assert_eq!(fixture.sync_assignment(FIRST_CLASSIC, 2, &topics), Ok(kept.clone()));
    assert_eq!(assigned(&fixture.consumer_heartbeat(heartbeat_request("new", 2, &topics))), [(1, vec![1 - kept[0]])]);
}

#[test]
fn upgrade_does_not_reassign_partitions_a_cooperative_member_may_own() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[3]));
    fixture.form_classic_group(&[&[0, 1, 2], &[]], &topics);
    fixture.rejoin_all(&topics);
    // The leader's assignment revokes partitions 1 and 2 from the first member. When the group is upgraded, the
    // coordinator cannot know whether that member has received the assignment, so the new member gets no partition
    // until the first member rejoins.
    let assignments = vec![
        (FIRST_CLASSIC.to_owned(), encoded_assignment(&[0])),
        (SECOND_CLASSIC.to_owned(), encoded_assignment(&[])),
    ];
    fixture.send(GroupRequest::Sync(SyncRequest { assignments, ..sync(FIRST_CLASSIC, 2, &[]) }));
    assert_eq!(assigned(&fixture.consumer_heartbeat(join_request("new", &["a"], &topics))), []);
    assert_eq!(fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &[0], &topics)), Ok(3));
    assert_eq!(
        assigned(&fixture.consumer_heartbeat(heartbeat_request("new", 3, &topics)))[0].1.len(),
        1,
        "the partitions were revoked"
    );
}

#[test]
fn classic_member_waits_for_revocation_by_a_consumer_member() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    let first = JoinRequest { require_known_member_id: true, ..classic_join("", &[], &topics) };
    let request_id = fixture.join(JoinRequest { fresh_member_id: "old".into(), ..first });
    let response = fixture.join_response(request_id);
    assert_eq!((response.error, response.member_id.as_str()), (ErrorCode::MEMBER_ID_REQUIRED, "old"));
    assert_eq!(fixture.rejoin_generation(classic_join("old", &[], &topics)), Ok(3));
    assert_eq!(fixture.sync_assignment("old", 3, &topics), Ok(vec![]));
    assert_eq!(fixture.heartbeat("old", 3), ErrorCode::NONE, "no partition is available yet");
    let kept = assigned(&fixture.consumer_heartbeat(heartbeat_request("new", 2, &topics)));
    fixture.consumer_heartbeat(heartbeat_owning("new", 2, &[(1, &kept[0].1)], &topics));
    assert_eq!(fixture.heartbeat("old", 3), ErrorCode::REBALANCE_IN_PROGRESS, "a partition is now available");
    assert_eq!(fixture.rejoin_generation(classic_join("old", &[], &topics)), Ok(3));
    assert_eq!(fixture.sync_assignment("old", 3, &topics).unwrap().len(), 1);
}

#[test]
fn upgrade_fails_parked_requests() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.form_classic_group(&[&[0], &[1]], &topics);
    let again = fixture.join(classic_join(FIRST_CLASSIC, &[], &topics));
    let fresh = fixture.join(JoinRequest { fresh_member_id: "m".into(), ..classic_join("", &[], &topics) });
    fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    let (again, fresh) = (fixture.join_response(again), fixture.join_response(fresh));
    assert_eq!((again.error, again.member_id.as_str()), (ErrorCode::REBALANCE_IN_PROGRESS, FIRST_CLASSIC));
    assert_eq!((fresh.error, fresh.member_id.as_str()), (ErrorCode::REBALANCE_IN_PROGRESS, ""));
    assert_eq!(fixture.consumer_group().unwrap().members.len(), 3, "a pending member is not migrated");
    assert_eq!(fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &[], &topics)), Ok(2));

    let mut fixture = Fixture::with_pattern_compiler();
    fixture.form_classic_group(&[&[0], &[1]], &topics);
    let joins = [FIRST_CLASSIC, SECOND_CLASSIC].map(|id| fixture.join(classic_join(id, &[], &topics)));
    fixture.assert_all_joined(joins);
    let follower = fixture.sync(SECOND_CLASSIC, 2, &[]);
    fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    assert_eq!(fixture.sync_response(follower).0, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(fixture.rejoin_generation(classic_join(SECOND_CLASSIC, &[], &topics)), Ok(3));
}

#[test]
fn migration_policy_controls_upgrade_and_downgrade() {
    let topics = topics(&[2]);
    for (policy, allows_upgrade, allows_downgrade) in [
        (MigrationPolicy::Bidirectional, true, true),
        (MigrationPolicy::Upgrade, true, false),
        (MigrationPolicy::Downgrade, false, true),
        (MigrationPolicy::Disabled, false, false),
    ] {
        let mut fixture = with_policy(policy);
        fixture.form_classic_group(&[&[0, 1]], &topics);
        let expected = if allows_upgrade { ErrorCode::NONE } else { ErrorCode::GROUP_ID_NOT_FOUND };
        assert_eq!(fixture.heartbeat_error(join_request("new", &["a"], &topics)), expected, "{policy:?}");
        fixture.assert_group_type(if allows_upgrade { "consumer" } else { "classic" });

        let mut fixture = with_policy(policy);
        fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
        let joined = fixture.rejoin_generation(classic_join("old", &[], &topics));
        if policy == MigrationPolicy::Disabled {
            assert_eq!(joined, Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
            continue;
        }
        assert_eq!(joined, Ok(3));
        fixture.consumer_heartbeat(heartbeat_request("new", -1, &topics));
        fixture.assert_group_type(if allows_downgrade { "classic" } else { "consumer" });
    }
}

#[test]
fn upgrade_requires_a_decodable_consumer_protocol() {
    let topics = topics(&[2]);
    let mut fixture = Fixture::with_pattern_compiler();
    fixture.form_stable_group(1);
    let rejected = fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    assert_eq!(rejected.error, ErrorCode::GROUP_ID_NOT_FOUND, "the assignment cannot be decoded");
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 1), ErrorCode::NONE, "the classic group is unchanged");
    fixture.assert_reload_preserves_state();

    let mut fixture = Fixture::with_pattern_compiler();
    let request_id = fixture.join(JoinRequest { protocol_type: "connect".into(), ..classic_join("", &[], &topics) });
    fixture.advance_ms(3_000);
    assert!(!fixture.is_parked(request_id));
    assert_eq!(fixture.heartbeat_error(join_request("new", &["a"], &topics)), ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn group_with_assignor_user_data_is_not_upgraded() {
    let topics = topics(&[2]);
    let mut fixture = Fixture::with_pattern_compiler();
    fixture.form_classic_group(&[&[0, 1]], &topics);
    let leader = fixture.join(classic_join(FIRST_CLASSIC, &[0, 1], &topics));
    fixture.join_response(leader);
    let user_data = Some(Bytes::from_static(b"tasks"));
    let value = ConsumerProtocolAssignment { assigned_partitions: topic_partitions(&[0, 1]), user_data };
    let assignments = vec![(FIRST_CLASSIC.to_owned(), internal::encode(&value, 1))];
    fixture.send(GroupRequest::Sync(SyncRequest { assignments, ..sync(FIRST_CLASSIC, 2, &[]) }));
    let rejected = fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    assert_eq!(rejected.error, ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(rejected.error_message.unwrap().contains("custom assignor"), "as with Kafka Streams");
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::NONE);
}

#[test]
fn upgrade_is_rejected_above_size_limits() {
    let topics = topics(&[2]);
    for (size, record_bytes) in [(1, 1_000_000), (100, 1_000)] {
        let mut fixture = Fixture::with_pattern_compiler();
        fixture.form_classic_group(&[&[0], &[1]], &topics);
        fixture.config.consumer_max_size = size;
        fixture.config.max_record_bytes = record_bytes;
        fixture.machine.set_config(fixture.config.clone());
        assert_eq!(fixture.heartbeat_error(join_request("new", &["a"], &topics)), ErrorCode::GROUP_ID_NOT_FOUND);
        assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 1), ErrorCode::NONE);
    }
}

#[test]
fn invalid_classic_requests_to_a_consumer_group_return_errors() {
    let topics = topics(&[6]);
    let mut fixture = Fixture::mixed_group(&topics);
    assert_eq!(fixture.heartbeat("unknown", 2), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.heartbeat("new", 2), ErrorCode::UNKNOWN_MEMBER_ID, "the member uses the consumer protocol");
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 1), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(fixture.heartbeat_as(FIRST_CLASSIC, 2, Some("x")), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.sync_assignment(FIRST_CLASSIC, 1, &topics), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(fixture.sync_assignment("new", 2, &topics), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let request_id = fixture
        .send(GroupRequest::Sync(SyncRequest { protocol_name: Some("x".into()), ..sync(FIRST_CLASSIC, 2, &[]) }));
    assert_eq!(fixture.sync_response(request_id).0, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let other_type = JoinRequest { protocol_type: "connect".into(), ..classic_join(FIRST_CLASSIC, &[], &topics) };
    let other_strategy = JoinRequest {
        protocols: vec![("mine".into(), encoded_subscription(&[]))],
        ..classic_join(FIRST_CLASSIC, &[], &topics)
    };
    let garbage = JoinRequest {
        protocols: vec![("range".into(), Bytes::from_static(b"?"))],
        ..classic_join(FIRST_CLASSIC, &[], &topics)
    };
    for request in [other_type, other_strategy, garbage] {
        assert_eq!(fixture.rejoin_generation(request), Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
    }
    // A consumer protocol member joins between the classic member's JoinGroup and SyncGroup, so the classic member must
    // rejoin.
    assert_eq!(fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &[], &topics)), Ok(2));
    fixture.consumer_heartbeat(join_request("newer", &["a"], &topics));
    assert_eq!(fixture.sync_assignment(FIRST_CLASSIC, 2, &topics), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    assert_eq!(fixture.leave(&[("unknown", None), ("", None)]), [ErrorCode::UNKNOWN_MEMBER_ID; 2]);
    assert_eq!(fixture.leave(&[(FIRST_CLASSIC, None), (FIRST_CLASSIC, None)]), [ErrorCode::NONE; 2]);
    assert_eq!(fixture.consumer_group().unwrap().members.len(), 3);
}

#[test]
fn an_administrator_removes_members_of_either_protocol() {
    let topics = topics(&[6]);
    let mut fixture = Fixture::mixed_group(&topics);
    assert_eq!(fixture.leave(&[("new", None), ("unknown", None)]), [ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID]);
    fixture.assert_group_type("classic");
    fixture.reload();
    fixture.assert_group_type("classic");

    let mut fixture = Fixture::with_pattern_compiler();
    fixture.consumer_heartbeat(ConsumerHeartbeatRequest {
        instance_id: Some("i".into()),
        ..join_request("m1", &["a"], &topics)
    });
    fixture.consumer_heartbeat(join_request("m2", &["a"], &topics));
    let rejected = fixture.leave(&[("", Some("other")), ("m2", Some("i"))]);
    assert_eq!(rejected, [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::FENCED_INSTANCE_ID]);
    assert_eq!(fixture.leave(&[("", Some("i"))]), [ErrorCode::NONE]);
    assert_eq!(fixture.heartbeat_error(heartbeat_request("m1", 2, &topics)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(
        assigned(&fixture.consumer_heartbeat(heartbeat_request("m2", 3, &topics))),
        [(1, vec![0, 1, 2, 3, 4, 5])]
    );
    fixture.assert_reload_preserves_state();
}

#[test]
fn classic_members_commit_with_their_generation() {
    let topics = topics(&[6]);
    let mut fixture = Fixture::mixed_group(&topics);
    assert_eq!(fixture.commit_as(FIRST_CLASSIC, 2, 5), ErrorCode::NONE);
    assert_eq!(fixture.commit_as(FIRST_CLASSIC, 1, 6), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(fixture.commit_as("unknown", 2, 6), ErrorCode::UNKNOWN_MEMBER_ID);

    // A member may commit with the previous generation for partitions that it has owned since then (KIP-1251).
    let kept = fixture.sync_assignment(FIRST_CLASSIC, 2, &topics).unwrap();
    let lost = (0..3).find(|partition| !kept.contains(partition)).unwrap();
    let mut commit_at = |generation_id, partition| {
        let mut request = commit("g", "a", partition, 7);
        request.topics[0].topic_id = consumer_protocol::id(1);
        request.committer = Committer { generation_id, member_id: FIRST_CLASSIC.into(), group_instance_id: None };
        fixture.commit(request)
    };
    assert_eq!(commit_at(1, kept[0]), ErrorCode::NONE);
    assert_eq!(commit_at(0, kept[0]), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(commit_at(1, lost), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(commit_at(3, kept[0]), ErrorCode::ILLEGAL_GENERATION);
}

#[test]
fn classic_member_is_removed_on_session_join_or_sync_timeout() {
    let topics = topics(&[6]);
    let mut fixture = Fixture::mixed_group(&topics);
    let mut epoch = 2;
    fixture.advance_ms(9_000);
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::NONE);
    fixture.advance_ms(1_000);
    assert_eq!(
        fixture.heartbeat(SECOND_CLASSIC, 2),
        ErrorCode::UNKNOWN_MEMBER_ID,
        "no heartbeat within the 10 s session timeout"
    );
    // The member heartbeats but does not rejoin, until its one-minute rebalance timeout expires.
    for _ in 0..60 {
        assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::REBALANCE_IN_PROGRESS);
        epoch = fixture.consumer_heartbeat(heartbeat_request("new", epoch, &topics)).member_epoch;
        fixture.advance_ms(1_000);
    }
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::UNKNOWN_MEMBER_ID);

    let mut fixture = Fixture::mixed_group(&topics);
    assert_eq!(fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &[], &topics)), Ok(2));
    for _ in 0..60 {
        assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::NONE, "the member never sends SyncGroup");
        fixture.heartbeat(SECOND_CLASSIC, 2);
        fixture.consumer_heartbeat(heartbeat_request("new", 2, &topics));
        fixture.advance_ms(1_000);
    }
    assert_eq!(fixture.heartbeat(FIRST_CLASSIC, 2), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn losing_the_last_consumer_member_downgrades_and_rebalances() {
    let topics = topics(&[6]);
    for reload in [false, true] {
        for session_expires in [false, true] {
            let mut fixture = Fixture::mixed_group(&topics);
            fixture.commit_as(FIRST_CLASSIC, 2, 5);
            if session_expires {
                for _ in 0..45 {
                    fixture.advance_ms(1_000);
                    for id in [FIRST_CLASSIC, SECOND_CLASSIC] {
                        let error = fixture.heartbeat(id, 2);
                        assert!(matches!(error, ErrorCode::NONE | ErrorCode::REBALANCE_IN_PROGRESS), "{error:?}");
                    }
                }
            } else {
                fixture.consumer_heartbeat(heartbeat_request("new", -1, &topics));
            }
            if reload {
                fixture.reload();
            }
            fixture.advance_ms(0);
            fixture.assert_group_type("classic");
            assert_eq!(fixture.state(), ClassicGroupState::PreparingRebalance);
            assert_eq!(fixture.group().members.len(), 2);
            assert_eq!(fixture.consumer_group(), None);
            assert_eq!(fixture.fetch("g", "t", 0, false), (5, ErrorCode::NONE), "the group keeps its offsets");
            for id in [FIRST_CLASSIC, SECOND_CLASSIC] {
                assert_eq!(fixture.heartbeat(id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
            }
            let joins = [FIRST_CLASSIC, SECOND_CLASSIC].map(|id| fixture.join(classic_join(id, &[], &topics)));
            let responses = joins.map(|request_id| fixture.join_response(request_id));
            assert!(responses.iter().all(|response| (response.error, response.generation_id) == (ErrorCode::NONE, 3)));
            assert_eq!(
                responses.iter().filter(|response| response.members.len() == 2).count(),
                1,
                "exactly one member is the leader"
            );
            let leader = responses[0].leader.clone();
            fixture.sync(&leader, 3, &[]);
            assert_eq!(fixture.state(), ClassicGroupState::Stable);
            fixture.assert_reload_preserves_state();
        }
    }
}

#[test]
fn downgrade_logs_current_assignments() {
    let topics = topics(&[6]);
    let mut fixture = Fixture::mixed_group(&topics);
    fixture.consumer_heartbeat(heartbeat_request("new", -1, &topics));
    let Some(GroupRecord::GroupMetadata { value: Some(group), .. }) = fixture.log.last() else {
        panic!("not a classic group record")
    };
    assert_eq!((group.generation_id, group.protocol.as_deref(), &group.leader), (2, Some("cooperative"), &None));
    for member in &group.members {
        let decoded: ConsumerProtocolAssignment = internal::decode(member.assignment.clone()).unwrap();
        assert_eq!(decoded.assigned_partitions[0].partitions.len(), 2);
        assert_eq!(member.session_timeout_ms, 10_000);
    }
}

#[test]
fn downgrade_does_not_assign_partitions_owned_by_others() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[2]));
    fixture.form_classic_group(&[&[0, 1]], &topics);
    fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
    assert_eq!(fixture.rejoin_generation(classic_join("late", &[], &topics)), Ok(3));
    fixture.consumer_heartbeat(heartbeat_request("new", -1, &topics));
    assert_eq!(
        fixture.sync_assignment("late", 3, &topics),
        Err(ErrorCode::REBALANCE_IN_PROGRESS),
        "the other member still owns both"
    );
    let Some(GroupRecord::GroupMetadata { value: Some(group), .. }) = fixture.log.last() else {
        panic!("not a classic group record")
    };
    let assignments: Vec<&Bytes> = group.members.iter().map(|member| &member.assignment).collect();
    assert_eq!(assignments, [&encoded_assignment(&[]), &encoded_assignment(&[0, 1])]);
}

#[test]
fn a_static_classic_member_that_replaces_the_last_consumer_downgrades_the_group() {
    let topics = topics(&[2]);
    let mut fixture = Fixture::with_pattern_compiler();
    fixture.consumer_heartbeat(ConsumerHeartbeatRequest {
        instance_id: Some("I".into()),
        ..join_request("new", &["a"], &topics)
    });
    let static_join_request = |member_id: &str| JoinRequest {
        group_instance_id: Some("I".into()),
        fresh_member_id: "fresh".into(),
        ..classic_join(member_id, &[], &topics)
    };
    assert_eq!(fixture.rejoin_generation(static_join_request("unknown")), Err(ErrorCode::FENCED_INSTANCE_ID));
    assert_eq!(fixture.rejoin_generation(static_join_request("")), Ok(2));
    fixture.assert_group_type("classic");
    assert_eq!(fixture.state(), ClassicGroupState::Stable, "no rebalance is needed");
    assert_eq!(fixture.group().members[0].member_id, "fresh");
    assert_eq!(fixture.sync_assignment("fresh", 2, &topics), Ok(vec![0, 1]));
    fixture.assert_reload_preserves_state();

    // Now test the reverse: a consumer protocol member replaces the only classic member.
    let back = ConsumerHeartbeatRequest { instance_id: Some("I".into()), ..join_request("newer", &["a"], &topics) };
    assert_eq!(assigned(&fixture.consumer_heartbeat(back)), [(1, vec![0, 1])]);
    fixture.assert_group_type("consumer");
    fixture.assert_reload_preserves_state();
    assert_eq!(fixture.heartbeat_as("fresh", 1, Some("I")), ErrorCode::FENCED_INSTANCE_ID);
}

#[test]
fn repeated_migration_leaks_no_state() {
    let topics = topics(&[2]);
    let mut fixture = Fixture::with_pattern_compiler();
    fixture.form_classic_group(&[&[0, 1]], &topics);
    for _ in 0..3 {
        fixture.consumer_heartbeat(join_request("new", &["a"], &topics));
        fixture.consumer_heartbeat(heartbeat_request("new", -1, &topics));
        fixture.advance_ms(0);
        let generation_id = fixture.rejoin_generation(classic_join(FIRST_CLASSIC, &[], &topics)).unwrap();
        fixture.sync(FIRST_CLASSIC, generation_id, &[]);
        fixture.replies.clear();
    }
    assert_eq!(fixture.leave(&[(FIRST_CLASSIC, None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NONE);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
    fixture.reload();
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}
