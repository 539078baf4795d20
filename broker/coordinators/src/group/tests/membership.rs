//! Tests of SyncGroup, heartbeats, session expiry, LeaveGroup and DescribeGroups.

use super::*;

#[test]
fn followers_wait_for_the_leaders_assignment() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.join(legacy_join("a")), fixture.join(legacy_join("b")));
    fixture.advance_ms(6_000);
    assert_eq!((fixture.join_response(a).leader, fixture.join_response(b).leader), ("a".to_owned(), "a".to_owned()));
    let follower = fixture.sync("b", 1, &[]);
    assert!(fixture.is_parked(follower) && fixture.log.is_empty());
    let leader = fixture.sync("a", 1, &[("b", "yours"), ("unknown", "unused")]);
    assert_eq!(fixture.log.len(), 1, "the generation is logged in one record");
    assert_eq!(fixture.sync_response(follower), (ErrorCode::NONE, Bytes::from_static(b"yours")));
    assert_eq!(fixture.sync_response(leader), (ErrorCode::NONE, Bytes::new()));
    let again = fixture.sync("b", 1, &[]);
    assert_eq!(
        fixture.sync_response(again),
        (ErrorCode::NONE, Bytes::from_static(b"yours")),
        "a retry gets the same response"
    );
}

#[test]
fn sync_group_is_validated() {
    let mut fixture = Fixture::new();
    let request_id = fixture.sync("a", 1, &[]);
    assert_eq!(fixture.sync_response(request_id).0, ErrorCode::UNKNOWN_MEMBER_ID, "no such group");
    let ids = fixture.form_stable_group(2);
    let member = ids[1].as_str();
    let with_protocol = |name: &str, type_: &str| SyncRequest {
        protocol_name: Some(name.into()),
        protocol_type: Some(type_.into()),
        ..sync(member, 1, &[])
    };
    let cases = [
        (SyncRequest { group_id: String::new(), ..sync(member, 1, &[]) }, ErrorCode::INVALID_GROUP_ID),
        (sync("unknown", 1, &[]), ErrorCode::UNKNOWN_MEMBER_ID),
        (sync(member, 2, &[]), ErrorCode::ILLEGAL_GENERATION),
        (with_protocol("sticky", "consumer"), ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        (with_protocol("range", "connect"), ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        (with_protocol("range", "consumer"), ErrorCode::NONE),
    ];
    for (request, error) in cases {
        let request_id = fixture.send(GroupRequest::Sync(request));
        assert_eq!(fixture.sync_response(request_id).0, error);
    }
    fixture.join(rejoin(&ids[0]));
    let request_id = fixture.sync(member, 1, &[]);
    assert_eq!(fixture.sync_response(request_id).0, ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn a_member_that_never_syncs_is_removed() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.join(legacy_join("a")), fixture.join(legacy_join("b")));
    fixture.advance_ms(6_000);
    fixture.assert_all_joined([a, b]);
    let leader = fixture.sync("a", 1, &[]);
    assert_eq!(fixture.sync_response(leader).0, ErrorCode::NONE);
    // Both members heartbeat, but b never sends SyncGroup.
    for _ in 0..6 {
        fixture.advance_ms(9_000);
        assert_eq!((fixture.heartbeat("a", 1), fixture.heartbeat("b", 1)), (ErrorCode::NONE, ErrorCode::NONE));
    }
    fixture.advance_ms(7_000);
    assert_eq!(fixture.heartbeat("a", 1), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(fixture.heartbeat("b", 1), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn leader_session_timeout_fails_parked_syncs() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.join(legacy_join("a")), fixture.join(legacy_join("b")));
    fixture.advance_ms(6_000);
    fixture.assert_all_joined([a, b]);
    let follower = fixture.sync("b", 1, &[]);
    fixture.advance_ms(10_000);
    assert_eq!(fixture.sync_response(follower).0, ErrorCode::REBALANCE_IN_PROGRESS, "the leader's session expired");
    let request_id = fixture.join(rejoin("b"));
    assert_eq!((fixture.join_response(request_id).leader.as_str(), fixture.group().members.len()), ("b", 1));
}

#[test]
fn heartbeats_are_validated() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.heartbeat("a", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    let ids = fixture.form_stable_group(1);
    assert_eq!(fixture.heartbeat(&ids[0], 1), ErrorCode::NONE);
    assert_eq!(fixture.heartbeat(&ids[0], 0), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(fixture.heartbeat("unknown", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.heartbeat_as(&ids[0], 1, Some("i")), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn session_expires_without_heartbeats() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    for _ in 0..4 {
        fixture.advance_ms(5_000);
        fixture.heartbeat(&ids[0], 1);
    }
    assert_eq!(fixture.group().members.len(), 1);
    assert_eq!(fixture.state(), ClassicGroupState::PreparingRebalance);
    assert_eq!(fixture.machine.totals().expired_members, 1);
}

#[test]
fn expiry_of_all_members_logs_an_empty_group() {
    let mut fixture = Fixture::new();
    fixture.form_stable_group(2);
    fixture.advance_ms(10_000);
    assert_eq!(fixture.state(), ClassicGroupState::Empty);
    let Some(GroupRecord::GroupMetadata { value: Some(value), .. }) = fixture.log.last() else { panic!() };
    assert_eq!((value.generation_id, value.members.len(), value.protocol_type.as_str()), (2, 0, "consumer"));
    assert_eq!(value.current_state_timestamp_ms, Some(fixture.now.wall_ms));
}

#[test]
fn leaving_starts_a_rebalance_and_the_last_one_empties_the_group() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    assert_eq!(fixture.leave(&[(&ids[0], None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.state(), ClassicGroupState::PreparingRebalance);
    assert_eq!(fixture.leave(&[(&ids[0], None)]), [ErrorCode::UNKNOWN_MEMBER_ID]);
    assert_eq!(fixture.leave(&[(&ids[1], None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.state(), ClassicGroupState::Empty);
    assert_eq!(fixture.log.len(), 2);
}

#[test]
fn removing_a_member_fails_its_parked_request() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let request_id = fixture.join(rejoin(&ids[0]));
    assert_eq!(fixture.leave(&[(&ids[0], None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::UNKNOWN_MEMBER_ID);

    let request_id = fixture.join(rejoin(&ids[1]));
    assert_eq!(fixture.join_response(request_id).generation_id, 2);
    let newcomer = fixture.join(legacy_join("c"));
    let again = fixture.join(rejoin(&ids[1]));
    fixture.assert_all_joined([newcomer, again]);
    let sync = fixture.sync("c", 3, &[]);
    assert!(fixture.is_parked(sync));
    assert_eq!(fixture.leave(&[("c", None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.sync_response(sync).0, ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn batch_leave_causes_one_rebalance() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(3);
    let errors = fixture.leave(&[(&ids[1], None), ("unknown", None), (&ids[2], None)]);
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::NONE]);
    let request_id = fixture.join(rejoin(&ids[0]));
    assert_eq!(fixture.join_response(request_id).generation_id, 2);
}

#[test]
fn a_pending_member_may_leave() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    fixture.join(JoinRequest { require_known_member_id: true, ..legacy_join("p") });
    let leader = fixture.join(rejoin(&ids[0]));
    assert!(fixture.is_parked(leader));
    assert_eq!(fixture.leave(&[("p", None)]), [ErrorCode::NONE]);
    assert_eq!(fixture.join_response(leader).generation_id, 2, "no other member is pending");
}

#[test]
fn describe_shows_protocol_metadata_only_when_stable() {
    let mut fixture = Fixture::new();
    let dead = fixture.group();
    assert_eq!((dead.state, dead.state.name(), dead.members.len()), (ClassicGroupState::Dead, "Dead", 0));
    let ids = fixture.form_stable_group(1);
    let stable = fixture.group();
    assert_eq!((stable.protocol_type.as_str(), stable.protocol_data.as_str()), ("consumer", "range"));
    assert_eq!(stable.members[0].metadata, subscription(&["t"]));
    assert_eq!((stable.members[0].client_id.as_str(), &stable.members[0].assignment[..]), ("client", &b"some"[..]));
    fixture.join(legacy_join("new"));
    let preparing = fixture.group();
    assert_eq!((preparing.protocol_data.as_str(), preparing.members[0].metadata.len()), ("", 0));
    fixture.leave(&[(&ids[0], None), ("new", None)]);
    assert_eq!((fixture.state(), fixture.group().protocol_type.as_str()), (ClassicGroupState::Empty, "consumer"));
}

#[test]
fn list_filters_are_case_insensitive() {
    let mut fixture = Fixture::new();
    fixture.form_stable_group(1);
    fixture.commit(commit("simple", "t", 0, 1));
    let list = |states: &[&str], types: &[&str]| {
        let to_strings = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let request = ListRequest { states_filter: to_strings(states), types_filter: to_strings(types) };
        fixture.machine.list(&request).into_iter().map(|group| group.group_id).collect::<Vec<_>>()
    };
    assert_eq!(list(&[], &[]), ["g", "simple"]);
    assert_eq!(list(&["stable"], &["CLASSIC"]), ["g"]);
    assert_eq!(list(&["EMPTY", "Dead"], &[]), ["simple"]);
    assert!(list(&[], &["consumer"]).is_empty() && list(&["nonsense"], &[]).is_empty());
}

#[test]
fn session_that_lapsed_while_parked_restarts_with_the_response() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let parked = fixture.join(rejoin(&ids[0]));
    for _ in 0..4 {
        fixture.advance_ms(9_000);
        fixture.heartbeat(&ids[1], 1);
    }
    let other = fixture.join(rejoin(&ids[1]));
    fixture.assert_all_joined([parked, other]);
    let follower = fixture.sync(&ids[1], 2, &[]);
    fixture.advance_ms(9_999);
    assert_eq!((fixture.group().members.len(), fixture.is_parked(follower)), (2, true));
    fixture.advance_ms(1);
    assert_eq!(fixture.group().members.len(), 1, "the leader expired, the parked follower did not");
    assert_eq!(fixture.sync_response(follower).0, ErrorCode::REBALANCE_IN_PROGRESS);
}
