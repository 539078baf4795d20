//! Tests of the coordinator's limits and the errors returned beyond them.

use super::*;

fn small_limits() -> GroupConfig {
    GroupConfig {
        max_size: 2,
        max_groups: 3,
        max_pending_members: 2,
        max_offsets_per_group: 2,
        max_members: 5,
        max_record_bytes: 1_000,
        ..GroupConfig::default()
    }
}

#[test]
fn group_max_size_is_enforced() {
    let mut fixture = Fixture::with_config(small_limits());
    let ids = fixture.form_stable_group(2);
    let request_id = fixture.join(legacy_join("third"));
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
    let request_id = fixture.join(rejoin(&ids[1]));
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::NONE, "an existing member may rejoin");
}

#[test]
fn lowered_max_size_keeps_the_first_members_to_rejoin() {
    let mut fixture = Fixture::with_config(GroupConfig { max_size: 3, ..small_limits() });
    let ids = fixture.form_stable_group(3);
    fixture.config.max_size = 2;
    fixture.reload();
    assert_eq!(fixture.state(), ClassicGroupState::PreparingRebalance);
    let request_ids: Vec<u64> = ids.iter().map(|id| fixture.join(rejoin(id))).collect();
    let errors: Vec<ErrorCode> =
        request_ids.into_iter().map(|request_id| fixture.join_response(request_id).error).collect();
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::NONE, ErrorCode::GROUP_MAX_SIZE_REACHED]);
}

#[test]
fn pending_members_have_a_limit() {
    let mut fixture = Fixture::with_config(small_limits());
    let errors = ["a", "b", "c"].map(|id| {
        let request_id = fixture.join(JoinRequest { require_known_member_id: true, ..legacy_join(id) });
        fixture.join_response(request_id).error
    });
    let required = ErrorCode::MEMBER_ID_REQUIRED;
    assert_eq!(errors, [required, required, ErrorCode::GROUP_MAX_SIZE_REACHED]);
}

#[test]
fn members_of_all_groups_have_a_limit() {
    let mut fixture = Fixture::with_config(GroupConfig { max_groups: 100, ..small_limits() });
    for group in 0..5 {
        let request_id = fixture.join(JoinRequest { group_id: format!("g{group}"), ..legacy_join("m") });
        assert!(fixture.is_parked(request_id));
    }
    let request_id = fixture.join(JoinRequest { group_id: "g9".into(), ..legacy_join("m") });
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::GROUP_MAX_SIZE_REACHED);
    fixture.advance_ms(3_000 + 10_000);
    let request_id = fixture.join(JoinRequest { group_id: "g9".into(), ..legacy_join("m") });
    assert!(fixture.is_parked(request_id), "the count is below the limit again");
}

#[test]
fn groups_have_a_limit() {
    let mut fixture = Fixture::with_config(small_limits());
    for group in 0..3 {
        assert_eq!(fixture.commit(commit(&format!("s{group}"), "t", 0, 1)), ErrorCode::NONE);
    }
    assert_eq!(fixture.commit(commit("s3", "t", 0, 1)), ErrorCode::POLICY_VIOLATION);
    assert_eq!(fixture.commit(commit("s0", "t", 0, 2)), ErrorCode::NONE);
    let request_id = fixture.join(legacy_join("m"));
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::POLICY_VIOLATION);
    assert_eq!(fixture.machine.counts().groups, 3);
}

#[test]
fn offsets_have_a_limit() {
    let mut fixture = Fixture::with_config(small_limits());
    assert_eq!(fixture.commit(commit("s", "t", 0, 1)), ErrorCode::NONE);
    let mut request = commit("s", "t", 1, 1);
    request.topics.push(commit_topic("t", 2, 1));
    let GroupResponse::OffsetCommit(topics) = fixture.call(GroupRequest::OffsetCommit(request)) else { panic!() };
    assert_eq!(topics[0].partitions, [(1, ErrorCode::NONE)]);
    assert_eq!(topics[1].partitions, [(2, ErrorCode::POLICY_VIOLATION)]);
    assert_eq!(fixture.commit(commit("s", "t", 0, 2)), ErrorCode::NONE, "an existing offset can be updated");
}

#[test]
fn oversized_metadata_and_assignments_are_rejected_before_logging() {
    let mut fixture = Fixture::with_config(small_limits());
    let request_id =
        fixture.join(JoinRequest { protocols: vec![("range".into(), vec![0; 1_000].into())], ..legacy_join("m") });
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::INVALID_REQUEST);

    let (a, b) = (fixture.join(legacy_join("a")), fixture.join(legacy_join("b")));
    fixture.advance_ms(6_000);
    fixture.assert_all_joined([a, b]);
    let follower = fixture.sync("b", 1, &[]);
    let mut request = sync("a", 1, &[]);
    request.assignments.push(("b".into(), vec![0; 1_000].into()));
    let leader = fixture.send(GroupRequest::Sync(request));
    for request_id in [leader, follower] {
        assert_eq!(fixture.sync_response(request_id).0, ErrorCode::UNKNOWN_SERVER_ERROR);
    }
    assert_eq!((fixture.state(), fixture.log.len()), (ClassicGroupState::PreparingRebalance, 0));
}

#[test]
fn colliding_generated_member_id_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.form_stable_group(1);
    let request_id = fixture.join(legacy_join("member-0"));
    let response = fixture.join_response(request_id);
    assert_eq!((response.error, response.member_id.as_str()), (ErrorCode::UNKNOWN_MEMBER_ID, ""));
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
}

/// Expires four large groups at once and checks that each `expire` call handles only one. A group's records must not be
/// split across batches, so no call may produce more records than fit in a batch.
#[test]
fn large_groups_due_together_expire_in_separate_calls() {
    let topics = consumer_protocol::topics(&[2]);
    let mut fixture = Fixture::with_pattern_compiler();
    let long_id = "m".repeat(12_000);
    for group in 0..4 {
        let request = consumer_protocol::join_request(&long_id, &["a"], &topics);
        fixture.consumer_heartbeat(ConsumerHeartbeatRequest { group_id: format!("g{group}"), ..request });
    }
    fixture.now.monotonic_ms += 3_600_000;
    for group in 0..4 {
        assert!(fixture.machine.next_deadline_ms() <= Some(fixture.now.monotonic_ms), "group {group} is due");
        let out = fixture.machine.expire(fixture.now);
        let group_id_of = |record: &GroupRecord| match record {
            GroupRecord::Consumer { group_id, .. } => group_id.clone(),
            other => panic!("{other:?}"),
        };
        let groups: BTreeSet<String> = out.records.iter().map(group_id_of).collect();
        assert_eq!(groups.len(), 1, "{groups:?}");
        fixture.apply_output(out);
    }
    assert_eq!(fixture.machine.expire(fixture.now).records, []);
}
