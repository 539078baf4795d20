//! Tests of JoinGroup: member IDs, the first rebalance, protocol selection and rejoining.

use super::*;

#[test]
fn new_member_first_gets_member_id_required() {
    let mut fixture = Fixture::new();
    let request_id = fixture.join(JoinRequest { require_known_member_id: true, ..legacy_join("m") });
    let response = fixture.join_response(request_id);
    assert_eq!((response.error, response.member_id.as_str()), (ErrorCode::MEMBER_ID_REQUIRED, "m"));
    assert_eq!(fixture.machine.counts().pending_members, 1);

    let request_id = fixture.join(rejoin("m"));
    fixture.advance_ms(3_000);
    let response = fixture.join_response(request_id);
    assert_eq!((response.error, response.generation_id, response.member_id.as_str()), (ErrorCode::NONE, 1, "m"));
    assert_eq!((response.leader.as_str(), response.protocol_name.as_deref()), ("m", Some("range")));
    assert_eq!(response.protocol_type.as_deref(), Some("consumer"));
    assert_eq!(response.members.len(), 1);
}

#[test]
fn unused_pending_member_id_expires_with_its_group() {
    let mut fixture = Fixture::new();
    fixture.join(JoinRequest { require_known_member_id: true, ..legacy_join("m") });
    assert_eq!(fixture.state(), ClassicGroupState::Empty);
    fixture.advance_ms(10_000);
    assert_eq!(fixture.state(), ClassicGroupState::Dead);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
    let request_id = fixture.join(rejoin("m"));
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::UNKNOWN_MEMBER_ID);
    assert!(fixture.log.is_empty());
}

#[test]
fn rebalance_waits_for_pending_members() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    fixture.join(JoinRequest { require_known_member_id: true, ..legacy_join("new") });
    assert_eq!(fixture.state(), ClassicGroupState::Stable, "the member has not joined yet");
    let leader = fixture.join(rejoin(&ids[0]));
    assert!(fixture.is_parked(leader));
    let new = fixture.join(rejoin("new"));
    assert_eq!(fixture.join_response(leader).members.len(), 2);
    assert_eq!(fixture.join_response(new).members.len(), 0, "only the leader gets the member list");
}

#[test]
fn initial_rebalance_delay_is_extended_by_new_members() {
    let mut fixture = Fixture::new();
    let first = fixture.join(JoinRequest { rebalance_timeout_ms: 7_000, ..legacy_join("a") });
    fixture.advance_ms(2_900);
    let second = fixture.join(JoinRequest { rebalance_timeout_ms: 7_000, ..legacy_join("b") });
    fixture.advance_ms(200);
    assert!(fixture.is_parked(first), "b extended the delay");
    fixture.advance_ms(2_000);
    let third = fixture.join(JoinRequest { rebalance_timeout_ms: 7_000, ..legacy_join("c") });
    fixture.advance_ms(900);
    assert!(fixture.is_parked(first), "c extended the delay by the rest of the rebalance timeout");
    fixture.join(JoinRequest { rebalance_timeout_ms: 7_000, ..legacy_join("d") });
    fixture.advance_ms(1_000);
    for request_id in [first, second, third] {
        assert_eq!(fixture.join_response(request_id).generation_id, 1);
    }
    assert_eq!(fixture.group().members.len(), 4);
}

#[test]
fn first_join_completes_immediately_without_initial_delay() {
    let mut fixture = Fixture::with_config(GroupConfig { initial_rebalance_delay_ms: 0, ..GroupConfig::default() });
    let request_id = fixture.join(legacy_join("a"));
    assert_eq!(fixture.machine.next_deadline_ms(), Some(fixture.now.monotonic_ms));
    fixture.advance_ms(0);
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::NONE);
}

#[test]
fn invalid_join_requests_are_rejected() {
    let base = || JoinRequest { require_known_member_id: true, ..legacy_join("m") };
    let cases = [
        (JoinRequest { group_id: String::new(), ..base() }, ErrorCode::INVALID_GROUP_ID),
        (JoinRequest { session_timeout_ms: 5_999, ..base() }, ErrorCode::INVALID_SESSION_TIMEOUT),
        (JoinRequest { session_timeout_ms: 1_800_001, ..base() }, ErrorCode::INVALID_SESSION_TIMEOUT),
        (JoinRequest { member_id: "who".into(), ..base() }, ErrorCode::UNKNOWN_MEMBER_ID),
        (JoinRequest { protocols: vec![], ..base() }, ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        (JoinRequest { protocol_type: String::new(), ..base() }, ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
    ];
    for (request, error) in cases {
        let mut fixture = Fixture::new();
        let request_id = fixture.join(request);
        assert_eq!(fixture.join_response(request_id).error, error);
        assert_eq!(fixture.machine.counts(), GroupCounts::default(), "no state remains");
    }
}

#[test]
fn a_member_must_share_a_protocol_with_all_others() {
    let mut fixture = Fixture::new();
    fixture.form_stable_group(2);
    let sticky = vec![("sticky".into(), Bytes::new())];
    let request_id = fixture.join(JoinRequest { protocols: sticky, ..legacy_join("x") });
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let request_id = fixture.join(JoinRequest { protocol_type: "connect".into(), ..legacy_join("x") });
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
}

#[test]
fn members_vote_for_the_protocol() {
    let mut fixture = Fixture::new();
    let protocols = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), Bytes::new())).collect::<Vec<_>>();
    let request_ids = [
        fixture.join(JoinRequest { protocols: protocols(&["a", "b", "c"]), ..legacy_join("m1") }),
        fixture.join(JoinRequest { protocols: protocols(&["x", "c", "b"]), ..legacy_join("m2") }),
        fixture.join(JoinRequest { protocols: protocols(&["c", "b"]), ..legacy_join("m3") }),
    ];
    fixture.advance_ms(6_000);
    for request_id in request_ids {
        assert_eq!(
            fixture.join_response(request_id).protocol_name.as_deref(),
            Some("c"),
            "not all members support a and x"
        );
    }
}

#[test]
fn leader_breaks_protocol_vote_ties() {
    let mut fixture = Fixture::new();
    let protocols = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), Bytes::new())).collect::<Vec<_>>();
    let request_id = fixture.join(JoinRequest { protocols: protocols(&["z", "a"]), ..legacy_join("m1") });
    fixture.join(JoinRequest { protocols: protocols(&["a", "z"]), ..legacy_join("m2") });
    fixture.advance_ms(6_000);
    assert_eq!(fixture.join_response(request_id).protocol_name.as_deref(), Some("z"));
}

#[test]
fn unchanged_follower_rejoin_returns_the_current_generation() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let request_id = fixture.join(rejoin(&ids[1]));
    let response = fixture.join_response(request_id);
    assert_eq!((response.error, response.generation_id), (ErrorCode::NONE, 1));
    assert_eq!((response.leader.as_str(), response.members.len()), ("member-0", 0));
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
}

#[test]
fn leader_rejoin_starts_a_rebalance() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let leader = fixture.join(rejoin(&ids[0]));
    assert_eq!(fixture.state(), ClassicGroupState::PreparingRebalance);
    assert_eq!(fixture.heartbeat(&ids[1], 1), ErrorCode::REBALANCE_IN_PROGRESS);
    let follower = fixture.join(rejoin(&ids[1]));
    assert_eq!(fixture.join_response(leader).generation_id, 2);
    assert_eq!(fixture.join_response(follower).generation_id, 2);
}

#[test]
fn changed_subscription_starts_a_rebalance() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let changed = vec![("range".into(), subscription(&["t", "u"]))];
    let follower = fixture.join(JoinRequest { protocols: changed.clone(), ..rejoin(&ids[1]) });
    assert_eq!(fixture.state(), ClassicGroupState::PreparingRebalance);
    let leader = fixture.join(rejoin(&ids[0]));
    assert_eq!(fixture.join_response(follower).generation_id, 2);
    let members = fixture.join_response(leader).members;
    assert_eq!(members[1].metadata, changed[0].1, "the leader sees the new list");
}

#[test]
fn lost_join_response_is_resent_before_the_assignment() {
    let mut fixture = Fixture::new();
    let request_id = fixture.join(legacy_join("m"));
    fixture.advance_ms(3_000);
    let lost = fixture.join_response(request_id);
    let request_id = fixture.join(rejoin("m"));
    assert_eq!(fixture.join_response(request_id), lost);
}

#[test]
fn second_join_fails_the_first_parked_join() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let first = fixture.join(rejoin(&ids[0]));
    let second = fixture.join(rejoin(&ids[0]));
    assert_eq!(fixture.join_response(first).error, ErrorCode::REBALANCE_IN_PROGRESS);
    let other = fixture.join(rejoin(&ids[1]));
    assert_eq!(fixture.join_response(second).error, ErrorCode::NONE);
    assert_eq!(fixture.join_response(other).error, ErrorCode::NONE);
}

#[test]
fn member_that_misses_the_rebalance_timeout_is_removed() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(3);
    let request_id = fixture.join(rejoin(&ids[0]));
    // Members 1 and 2 keep heartbeating. Member 1 rejoins late and member 2 never does.
    for _ in 0..5 {
        fixture.advance_ms(9_000);
        assert_eq!(fixture.heartbeat(&ids[1], 1), ErrorCode::REBALANCE_IN_PROGRESS);
        assert_eq!(fixture.heartbeat(&ids[2], 1), ErrorCode::REBALANCE_IN_PROGRESS);
    }
    let second = fixture.join(rejoin(&ids[1]));
    fixture.advance_ms(9_000);
    assert_eq!(fixture.heartbeat(&ids[2], 1), ErrorCode::REBALANCE_IN_PROGRESS);
    fixture.advance_ms(6_000);
    assert_eq!(fixture.join_response(request_id).members.len(), 2);
    assert_eq!(fixture.join_response(second).generation_id, 2);
    assert_eq!(fixture.heartbeat(&ids[2], 1), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn a_leader_that_does_not_rejoin_is_replaced() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let changed = vec![("range".into(), subscription(&["u"]))];
    let request_id = fixture.join(JoinRequest { protocols: changed, ..rejoin(&ids[1]) });
    for _ in 0..7 {
        fixture.advance_ms(8_900);
        fixture.heartbeat(&ids[0], 1);
    }
    let response = fixture.join_response(request_id);
    assert_eq!((response.leader.as_str(), response.members.len()), (ids[1].as_str(), 1));
}

#[test]
fn parked_new_member_times_out() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    // The rebalance waits up to an hour for a leader that heartbeats but does not rejoin.
    let slow = JoinRequest { rebalance_timeout_ms: 3_600_000, ..legacy_join("new") };
    let request_id = fixture.join(slow);
    for _ in 0..34 {
        fixture.advance_ms(9_000);
        fixture.heartbeat(&ids[0], 1);
    }
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.group().members.len(), 1);
}
