//! Tests of static membership (KIP-345).

use super::*;

/// Forms a stable group of two static members, `a` (the leader, instance `A`) and `b` (instance `B`), in generation 1.
fn form_static_group(fixture: &mut Fixture) {
    let (a, b) = (fixture.join(static_join("a", "A")), fixture.join(static_join("b", "B")));
    fixture.advance_ms(6_000);
    assert_eq!((fixture.join_response(a).error, fixture.join_response(b).error), (ErrorCode::NONE, ErrorCode::NONE));
    let request_ids = [fixture.sync("b", 1, &[]), fixture.sync("a", 1, &[("a", "for A"), ("b", "for B")])];
    for request_id in request_ids {
        assert_eq!(fixture.sync_response(request_id).0, ErrorCode::NONE);
    }
}

#[test]
fn returning_follower_keeps_its_assignment_without_a_rebalance() {
    let mut fixture = Fixture::new();
    form_static_group(&mut fixture);
    let request_id = fixture.join(static_join("b2", "B"));
    let response = fixture.join_response(request_id);
    assert_eq!((response.error, response.generation_id, response.leader.as_str()), (ErrorCode::NONE, 1, "a"));
    assert_eq!(response.member_id, "b2");
    let request_id = fixture.sync("b2", 1, &[]);
    assert_eq!(fixture.sync_response(request_id), (ErrorCode::NONE, Bytes::from_static(b"for B")));
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
    assert_eq!(fixture.heartbeat_as("b", 1, Some("B")), ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(fixture.log.len(), 2, "the replacement is logged for the next coordinator");
    fixture.reload();
    assert_eq!(fixture.heartbeat_as("b", 1, Some("B")), ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(fixture.heartbeat_as("b2", 1, Some("B")), ErrorCode::NONE);
}

#[test]
fn rejoining_static_leader_skips_the_assignment() {
    let mut fixture = Fixture::new();
    form_static_group(&mut fixture);
    let request_id = fixture.join(static_join("a2", "A"));
    let old_client = fixture.join_response(request_id);
    assert_eq!(
        (old_client.leader.as_str(), old_client.members.len()),
        ("a", 0),
        "an old client is treated as a follower"
    );
    assert!(!old_client.skip_assignment);

    let request_id = fixture.join(JoinRequest { supports_skipping_assignment: true, ..static_join("a3", "A") });
    let new_client = fixture.join_response(request_id);
    assert_eq!((new_client.leader.as_str(), new_client.members.len()), ("a3", 2));
    assert!(new_client.skip_assignment);
    let request_id = fixture.sync("a3", 1, &[]);
    assert_eq!(fixture.sync_response(request_id).1, Bytes::from_static(b"for A"));
}

#[test]
fn static_rejoin_that_changes_the_selected_protocol_starts_a_rebalance() {
    let mut fixture = Fixture::new();
    let protocols = |names: [&str; 2]| names.map(|name| (name.to_owned(), subscription(&["t"]))).to_vec();
    let request_id = fixture.join(JoinRequest { protocols: protocols(["range", "sticky"]), ..static_join("a", "A") });
    fixture.advance_ms(3_000);
    assert_eq!(fixture.join_response(request_id).protocol_name.as_deref(), Some("range"));
    let request_id = fixture.sync("a", 1, &[]);
    assert_eq!(fixture.sync_response(request_id).0, ErrorCode::NONE);
    let request_id = fixture.join(JoinRequest { protocols: protocols(["sticky", "range"]), ..static_join("a2", "A") });
    let response = fixture.join_response(request_id);
    assert_eq!((response.generation_id, response.protocol_name.as_deref()), (2, Some("sticky")));
}

#[test]
fn static_rejoin_with_a_changed_subscription_does_not_rebalance() {
    let mut fixture = Fixture::new();
    form_static_group(&mut fixture);
    let protocols_for = |topics| {
        let mut metadata = subscription(topics).to_vec();
        metadata.extend(b"and what it owned");
        vec![("range".to_owned(), Bytes::from(metadata))]
    };
    for (id, topics) in [("b2", &["t"][..]), ("b3", &["t", "u"])] {
        let request_id = fixture.join(JoinRequest { protocols: protocols_for(topics), ..static_join(id, "B") });
        assert_eq!(fixture.join_response(request_id).generation_id, 1);
    }
    assert_eq!(fixture.heartbeat_as("a", 1, Some("A")), ErrorCode::NONE);
    // The changed subscription caused no rebalance. The leader first sees it when its own rejoin starts the next
    // generation.
    let leader = fixture.join(JoinRequest { group_instance_id: Some("A".into()), ..rejoin("a") });
    let other =
        JoinRequest { group_instance_id: Some("B".into()), protocols: protocols_for(&["t", "u"]), ..rejoin("b3") };
    let other = fixture.join(other);
    assert_eq!(fixture.join_response(leader).members[1].metadata, protocols_for(&["t", "u"])[0].1);
    assert_eq!(fixture.join_response(other).generation_id, 2);
}

#[test]
fn static_rejoin_before_the_assignment_starts_a_rebalance() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.join(static_join("a", "A")), fixture.join(static_join("b", "B")));
    fixture.advance_ms(6_000);
    fixture.assert_all_joined([a, b]);
    let fenced = fixture.sync("b", 1, &[]);
    let b2 = fixture.join(static_join("b2", "B"));
    assert_eq!(fixture.sync_response(fenced).0, ErrorCode::FENCED_INSTANCE_ID);
    assert!(fixture.is_parked(b2), "the leader has the old id b and must rejoin");
    let a = fixture.join(JoinRequest { group_instance_id: Some("A".into()), ..rejoin("a") });
    assert_eq!((fixture.join_response(a).generation_id, fixture.join_response(b2).generation_id), (2, 2));
}

#[test]
fn parked_join_of_a_replaced_member_is_fenced() {
    let mut fixture = Fixture::new();
    let old = fixture.join(static_join("a", "A"));
    let new = fixture.join(static_join("a2", "A"));
    let fenced = fixture.join_response(old);
    assert_eq!((fenced.error, fenced.member_id.as_str()), (ErrorCode::FENCED_INSTANCE_ID, "a"));
    fixture.advance_ms(6_000);
    assert_eq!(fixture.join_response(new).generation_id, 1);
    assert_eq!(fixture.group().members.len(), 1);
}

#[test]
fn requests_with_another_members_instance_id_are_fenced() {
    let mut fixture = Fixture::new();
    form_static_group(&mut fixture);
    let request_id = fixture.join(JoinRequest { group_instance_id: Some("A".into()), ..rejoin("b") });
    assert_eq!(fixture.join_response(request_id).error, ErrorCode::FENCED_INSTANCE_ID);
    let request_id =
        fixture.send(GroupRequest::Sync(SyncRequest { group_instance_id: Some("A".into()), ..sync("b", 1, &[]) }));
    assert_eq!(fixture.sync_response(request_id).0, ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(fixture.leave(&[("b", Some("A"))]), [ErrorCode::FENCED_INSTANCE_ID]);
    let mut request = commit("g", "t", 0, 1);
    request.committer = Committer { generation_id: 1, member_id: "b".into(), group_instance_id: Some("A".into()) };
    assert_eq!(fixture.commit(request), ErrorCode::FENCED_INSTANCE_ID);
}

#[test]
fn administrator_removes_a_member_by_instance_id() {
    let mut fixture = Fixture::new();
    form_static_group(&mut fixture);
    let errors = fixture.leave(&[("", Some("B")), ("", Some("C")), ("", None)]);
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::UNKNOWN_MEMBER_ID]);
    assert_eq!(fixture.group().members.len(), 1);
}

#[test]
fn late_static_member_remains_until_its_session_expires() {
    let mut fixture = Fixture::new();
    let a = JoinRequest { session_timeout_ms: 300_000, ..static_join("a", "A") };
    let (a, b) = (fixture.join(a), fixture.join(static_join("b", "B")));
    fixture.advance_ms(6_000);
    fixture.assert_all_joined([a, b]);
    let request_ids = [fixture.sync("b", 1, &[]), fixture.sync("a", 1, &[])];
    for request_id in request_ids {
        assert_eq!(fixture.sync_response(request_id).0, ErrorCode::NONE);
    }
    // Member `b` changes its subscription while member `a` is disconnected but within its session timeout.
    let changed = vec![("range".into(), subscription(&["u"]))];
    let b = JoinRequest { protocols: changed, group_instance_id: Some("B".into()), ..rejoin("b") };
    let request_id = fixture.join(b);
    fixture.advance_ms(60_000);
    let response = fixture.join_response(request_id);
    assert_eq!((response.generation_id, response.leader.as_str(), response.members.len()), (2, "b", 2));
}

#[test]
fn rebalance_waits_if_only_static_members_that_have_not_rejoined_remain() {
    let mut fixture = Fixture::new();
    let a = JoinRequest { session_timeout_ms: 1_800_000, rebalance_timeout_ms: 500, ..static_join("a", "A") };
    let b = JoinRequest { session_timeout_ms: 1_800_000, rebalance_timeout_ms: 500, ..static_join("b", "B") };
    let (a, b) = (fixture.join(a), fixture.join(b));
    fixture.advance_ms(3_000);
    assert_eq!((fixture.join_response(a).generation_id, fixture.join_response(b).generation_id), (1, 1));
    let request_ids = [fixture.sync("a", 1, &[]), fixture.sync("b", 1, &[])];
    for request_id in request_ids {
        assert_eq!(fixture.sync_response(request_id).0, ErrorCode::NONE);
    }
    assert_eq!(fixture.leave(&[("", Some("A"))]), [ErrorCode::NONE]);
    fixture.advance_ms(60_000);
    assert_eq!((fixture.state(), fixture.group().members.len()), (ClassicGroupState::PreparingRebalance, 1));
    let rejoined = fixture.join(static_join("b2", "B"));
    assert_eq!(fixture.join_response(rejoined).generation_id, 2);
}
