//! Tests that a new coordinator restores its state from the log.

use super::*;

#[test]
fn stable_group_survives_a_reload() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    fixture.commit_as(&ids[0], 1, 42);
    let before = fixture.group();
    fixture.reload();
    assert_eq!(fixture.group(), before);
    assert_eq!((fixture.heartbeat(&ids[0], 1), fixture.heartbeat(&ids[1], 1)), (ErrorCode::NONE, ErrorCode::NONE));
    assert_eq!(fixture.fetch("g", "t", 0, false), (42, ErrorCode::NONE));
    let request_id = fixture.sync(&ids[1], 1, &[]);
    assert_eq!(fixture.sync_response(request_id), (ErrorCode::NONE, Bytes::from_static(b"some")));
}

#[test]
fn members_have_a_full_session_after_loading() {
    let mut fixture = Fixture::new();
    fixture.form_stable_group(2);
    fixture.now.monotonic_ms += 100_000;
    fixture.reload();
    fixture.advance_ms(9_999);
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
    fixture.advance_ms(1);
    assert_eq!(fixture.state(), ClassicGroupState::Empty);
}

#[test]
fn incomplete_rebalance_is_lost_on_reload() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let request_ids = [fixture.join(rejoin(&ids[0])), fixture.join(rejoin(&ids[1]))];
    for request_id in request_ids {
        assert_eq!(fixture.join_response(request_id).generation_id, 2);
    }
    fixture.reload();
    assert_eq!(fixture.state(), ClassicGroupState::Stable);
    assert_eq!(fixture.heartbeat(&ids[1], 2), ErrorCode::ILLEGAL_GENERATION, "the member must rejoin");
    assert_eq!(fixture.heartbeat(&ids[1], 1), ErrorCode::NONE);
}

#[test]
fn unlogged_member_is_unknown_after_reload() {
    let mut fixture = Fixture::new();
    fixture.join(legacy_join("m"));
    fixture.advance_ms(3_000);
    fixture.reload();
    assert_eq!(fixture.heartbeat("m", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}

#[test]
fn group_tombstone_removes_members_but_not_later_offsets() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    fixture.leave(&[(&ids[0], None)]);
    fixture.delete_group("g");
    fixture.commit(commit("g", "t", 0, 5));
    fixture.reload();
    assert_eq!((fixture.state(), fixture.group().protocol_type.as_str()), (ClassicGroupState::Empty, ""));
    assert_eq!(fixture.fetch("g", "t", 0, false).0, 5);
}

#[test]
fn reload_restores_the_latest_generation() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    for (generation_id, protocol, topics) in [(2, "range", ["u"]), (3, "sticky", ["v"])] {
        let known = if protocol == "range" { vec!["range"] } else { vec!["range", "sticky"] };
        let protocols = known.iter().map(|name| ((*name).to_owned(), subscription(&topics))).rev().collect();
        let request_id = fixture.join(JoinRequest { protocols, ..rejoin(&ids[0]) });
        assert_eq!(fixture.join_response(request_id).protocol_name.as_deref(), Some(protocol));
        let request_id = fixture.sync(&ids[0], generation_id, &[(&ids[0], "more")]);
        assert_eq!(fixture.sync_response(request_id).0, ErrorCode::NONE);
        let before = fixture.group();
        assert_eq!(before.members[0].metadata, subscription(&topics));
        fixture.reload();
        assert_eq!(fixture.group(), before);
        // Rejoin with only the selected protocol, which is the only one that the log stores.
        let request_id = fixture.join(JoinRequest { protocols: chosen_protocol(&before), ..rejoin(&ids[0]) });
        assert_eq!(fixture.join_response(request_id).error, ErrorCode::NONE);
        fixture.reload();
    }
}

fn chosen_protocol(group: &DescribedGroup) -> Vec<(String, Bytes)> {
    vec![(group.protocol_data.clone(), group.members[0].metadata.clone())]
}
