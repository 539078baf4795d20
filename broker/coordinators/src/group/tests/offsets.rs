//! Committing, fetching, and deleting offsets.

use super::*;

#[test]
fn commit_requires_a_member_of_the_current_generation() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    assert_eq!(fixture.commit_as(&ids[1], 1, 42), ErrorCode::NONE);
    assert_eq!(fixture.fetch("g", "t", 0, false), (42, ErrorCode::NONE));
    assert_eq!(fixture.commit_as(&ids[1], 0, 43), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(fixture.commit_as(&ids[1], 2, 43), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(fixture.commit_as("unknown", 1, 43), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(fixture.commit_as("", -1, 43), ErrorCode::UNKNOWN_MEMBER_ID, "the group has members");
    assert_eq!(fixture.fetch("g", "t", 0, false), (42, ErrorCode::NONE));
}

#[test]
fn commit_is_allowed_in_preparing_rebalance_but_not_in_completing_rebalance() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(2);
    let leader = fixture.join(rejoin(&ids[0]));
    assert_eq!(fixture.commit_as(&ids[1], 1, 42), ErrorCode::NONE, "a consumer commits before it rejoins");
    let follower = fixture.join(rejoin(&ids[1]));
    fixture.assert_all_joined([leader, follower]);
    assert_eq!(fixture.commit_as(&ids[1], 2, 43), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(fixture.commit_as(&ids[1], 1, 43), ErrorCode::ILLEGAL_GENERATION);
}

#[test]
fn commit_extends_the_session() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    for _ in 0..5 {
        fixture.advance_ms(8_000);
        assert_eq!(fixture.commit_as(&ids[0], 1, 1), ErrorCode::NONE);
    }
}

#[test]
fn commit_without_membership_creates_a_simple_group() {
    let mut fixture = Fixture::new();
    for group_id in ["simple", ""] {
        assert_eq!(fixture.commit(commit(group_id, "t", 0, 7)), ErrorCode::NONE);
        assert_eq!(fixture.fetch(group_id, "t", 0, true), (7, ErrorCode::NONE));
    }
    let group = fixture.machine.describe(&["simple".into()]).remove(0);
    assert_eq!((group.state, group.protocol_type.as_str()), (ClassicGroupState::Empty, ""));
}

#[test]
fn commit_to_unknown_group_returns_a_version_dependent_error() {
    let mut fixture = Fixture::new();
    let mut request = commit("g", "t", 0, 1);
    request.committer = Committer { generation_id: 3, member_id: "m".into(), group_instance_id: None };
    assert_eq!(fixture.commit(request.clone()), ErrorCode::ILLEGAL_GENERATION);
    request.supports_group_id_not_found = true;
    assert_eq!(fixture.commit(request), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}

#[test]
fn commit_errors_are_per_partition() {
    let mut fixture = Fixture::new();
    let mut request = commit("s", "t", 0, 1);
    let mut long = request.topics[0].partitions[0].clone();
    (long.partition_index, long.committed_metadata) = (1, Some("x".repeat(4097)));
    request.topics[0].partitions.push(long);
    let GroupResponse::OffsetCommit(topics) = fixture.call(GroupRequest::OffsetCommit(request)) else { panic!() };
    assert_eq!(topics[0].partitions, [(0, ErrorCode::NONE), (1, ErrorCode::OFFSET_METADATA_TOO_LARGE)]);
    assert_eq!(fixture.log.len(), 1);
}

#[test]
fn offset_metadata_length_is_measured_in_utf16_units() {
    let mut fixture = Fixture::new();
    let mut commit_with_metadata = |metadata: String| {
        let mut request = commit("s", "t", 0, 1);
        request.topics[0].partitions[0].committed_metadata = Some(metadata);
        fixture.commit(request)
    };
    assert_eq!(commit_with_metadata("\u{e9}".repeat(4096)), ErrorCode::NONE, "8192 bytes, but 4096 UTF-16 code units");
    assert_eq!(commit_with_metadata("\u{e9}".repeat(4097)), ErrorCode::OFFSET_METADATA_TOO_LARGE);
    assert_eq!(commit_with_metadata("\u{1f600}".repeat(2048)), ErrorCode::NONE);
    assert_eq!(
        commit_with_metadata("\u{1f600}".repeat(2049)),
        ErrorCode::OFFSET_METADATA_TOO_LARGE,
        "two code units each"
    );
}

#[test]
fn all_or_some_offsets_are_fetched() {
    let mut fixture = Fixture::new();
    fixture.commit(commit("s", "t", 3, 30));
    fixture.commit(commit("s", "u", 0, 7));
    let fetch = |group_id: &str, topics| OffsetFetchGroup {
        group_id: group_id.into(),
        member_id: None,
        member_epoch: -1,
        topics,
    };
    let groups = vec![fetch("s", None), fetch("s", Some(vec![partitions("t", &[3, 4])])), fetch("none", None)];
    let request = OffsetFetchRequest { groups, require_stable: true, topics: Topics::default() };
    let GroupResponse::OffsetFetch(groups) = fixture.call(GroupRequest::OffsetFetch(request)) else { panic!() };
    let all: Vec<_> = groups[0].topics.iter().map(|t| (t.name.as_str(), t.partitions[0].committed_offset)).collect();
    assert_eq!(all, [("t", 30), ("u", 7)]);
    let some = &groups[1].topics[0].partitions;
    assert_eq!((some[0].committed_leader_epoch, some[0].metadata.as_str()), (5, "note"));
    let missing = FetchedPartition {
        partition_index: 4,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: String::new(),
        error: ErrorCode::NONE,
    };
    assert_eq!(some[1], missing, "a missing offset is not an error");
    assert_eq!((groups[2].topics.len(), groups[2].error), (0, ErrorCode::NONE));
}

#[test]
fn offsets_of_topics_in_use_are_not_deleted() {
    let mut fixture = Fixture::new();
    let delete = |fixture: &mut Fixture, group_id: &str, topic: &str| {
        let request = OffsetDeleteRequest { group_id: group_id.into(), topics: vec![partitions(topic, &[0, 9])] };
        match fixture.call(GroupRequest::OffsetDelete(request)) {
            GroupResponse::OffsetDelete(response) => {
                (response.error, response.topics.first().map(|(_, partitions)| partitions[0].1))
            }
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(delete(&mut fixture, "", "t"), (ErrorCode::INVALID_GROUP_ID, None));
    assert_eq!(delete(&mut fixture, "g", "t"), (ErrorCode::GROUP_ID_NOT_FOUND, None));
    fixture.commit(commit("g", "t", 0, 1));
    fixture.commit(commit("g", "old", 0, 1));
    let ids = fixture.form_stable_group(1);
    assert_eq!(delete(&mut fixture, "g", "t"), (ErrorCode::NONE, Some(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC)));
    assert_eq!(delete(&mut fixture, "g", "old"), (ErrorCode::NONE, Some(ErrorCode::NONE)));
    assert_eq!(fixture.fetch("g", "old", 0, false).0, -1);
    fixture.leave(&[(&ids[0], None)]);
    assert_eq!(delete(&mut fixture, "g", "t"), (ErrorCode::NONE, Some(ErrorCode::NONE)));
    assert_eq!(fixture.fetch("g", "t", 0, false).0, -1);
    assert_eq!(fixture.machine.totals().offset_deletions, 2);
}

#[test]
fn offset_delete_is_rejected_for_an_active_non_consumer_group() {
    let mut fixture = Fixture::new();
    let request_id = fixture.join(JoinRequest { protocol_type: "connect".into(), ..legacy_join("w") });
    fixture.advance_ms(3_000);
    fixture.join_response(request_id);
    let request = OffsetDeleteRequest { group_id: "g".into(), topics: vec![partitions("t", &[0])] };
    let GroupResponse::OffsetDelete(response) = fixture.call(GroupRequest::OffsetDelete(request)) else { panic!() };
    assert_eq!(response.error, ErrorCode::NON_EMPTY_GROUP);
}

#[test]
fn unparsable_subscription_blocks_offset_delete_for_every_topic() {
    let mut fixture = Fixture::new();
    fixture.commit(commit("g", "other", 0, 1));
    let request_id =
        fixture.join(JoinRequest { protocols: vec![("range".into(), Bytes::from_static(b"?"))], ..legacy_join("m") });
    fixture.advance_ms(3_000);
    fixture.join_response(request_id);
    let request = OffsetDeleteRequest { group_id: "g".into(), topics: vec![partitions("other", &[0])] };
    let GroupResponse::OffsetDelete(response) = fixture.call(GroupRequest::OffsetDelete(request)) else { panic!() };
    assert_eq!(response.topics[0].1, [(0, ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC)]);
}

#[test]
fn deleting_a_topic_removes_its_offsets_from_all_groups() {
    let mut fixture = Fixture::new();
    fixture.commit(commit("s1", "t", 0, 1));
    fixture.commit(commit("s2", "t", 5, 1));
    fixture.commit(commit("s2", "u", 0, 9));
    let deleted = GroupRequest::TopicsDeleted(vec![("t".into(), Uuid([7; 16]))]);
    assert_eq!(fixture.call(deleted), GroupResponse::TopicsDeleted);
    assert_eq!((fixture.fetch("s2", "t", 5, false).0, fixture.fetch("s2", "u", 0, false).0), (-1, 9));
    fixture.reload();
    assert_eq!((fixture.fetch("s2", "t", 5, false).0, fixture.machine.counts().offsets), (-1, 1));
}

/// Checks that, as in Kafka, a group that has lost its last offset can still be described and deleted, and that the
/// next expiration scan removes it.
#[test]
fn group_without_offsets_stays_empty_until_deleted_or_expired() {
    let remove_offset = |fixture: &mut Fixture, removed_by: &str| match removed_by {
        "offsets" => {
            let request = OffsetDeleteRequest { group_id: "s".into(), topics: vec![partitions("t", &[0])] };
            fixture.call(GroupRequest::OffsetDelete(request));
        }
        _ => drop(fixture.call(GroupRequest::TopicsDeleted(vec![("t".into(), Uuid([7; 16]))]))),
    };
    for (removed_by, reload) in [("offsets", false), ("offsets", true), ("topic", false), ("topic", true)] {
        let mut fixture = Fixture::new();
        let state = |fixture: &Fixture| fixture.machine.describe(&["s".into()])[0].state;
        fixture.commit(commit("s", "t", 0, 1));
        remove_offset(&mut fixture, removed_by);
        if reload {
            fixture.reload();
        }
        assert_eq!((fixture.machine.counts().offsets, state(&fixture)), (0, ClassicGroupState::Empty), "{removed_by}");
        assert_eq!(fixture.delete_group("s"), ErrorCode::NONE, "{removed_by}");
        assert_eq!(fixture.delete_group("s"), ErrorCode::GROUP_ID_NOT_FOUND, "{removed_by}");
        fixture.commit(commit("s", "t", 0, 1));
        remove_offset(&mut fixture, removed_by);
        fixture.advance_ms(10 * 60_000);
        assert_eq!(fixture.machine.counts(), GroupCounts::default(), "{removed_by}");
        fixture.reload();
        assert_eq!(fixture.machine.counts(), GroupCounts::default(), "{removed_by}");
    }
}

/// Checks that offsets of a deleted topic are hidden once the topic is recreated, even if the coordinator was not
/// notified of the deletion. A broker crash can lose that notification.
#[test]
fn recreated_topic_inherits_no_offsets() {
    let topics = consumer_protocol::topics(&[3]);
    let mut fixture = Fixture::new();
    let commit_request = |topic_id, partition| {
        let mut request = commit("s", "a", partition, 10 + i64::from(partition));
        request.topics[0].topic_id = topic_id;
        request
    };
    let (old_topic_id, current_topic_id) = (Uuid([99; 16]), consumer_protocol::id(1));
    for (partition, topic_id) in [(0, old_topic_id), (1, current_topic_id), (2, Uuid::ZERO)] {
        assert_eq!(fixture.commit(commit_request(topic_id, partition)), ErrorCode::NONE);
    }
    for reload in [false, true] {
        if reload {
            fixture.reload();
        }
        for requested in [Some(vec![partitions("a", &[0, 1, 2])]), None] {
            let groups =
                vec![OffsetFetchGroup { group_id: "s".into(), member_id: None, member_epoch: -1, topics: requested }];
            let request = OffsetFetchRequest { groups, require_stable: false, topics: topics.clone() };
            let GroupResponse::OffsetFetch(groups) = fixture.call(GroupRequest::OffsetFetch(request)) else { panic!() };
            let found = groups[0].topics[0].partitions.iter().filter(|partition| partition.committed_offset != -1);
            let found: Vec<i64> = found.map(|partition| partition.committed_offset).collect();
            assert_eq!(found, [11, 12], "only offsets with the current topic id or with none");
        }
    }
    // The notification that the old topic was deleted arrives late.
    fixture.call(GroupRequest::TopicsDeleted(vec![("a".into(), old_topic_id)]));
    assert_eq!(fixture.machine.counts().offsets, 1);
}

#[test]
fn only_empty_groups_are_deleted() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.delete_group("g"), ErrorCode::GROUP_ID_NOT_FOUND);
    let ids = fixture.form_stable_group(1);
    fixture.commit_as(&ids[0], 1, 5);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NON_EMPTY_GROUP);
    fixture.leave(&[(&ids[0], None)]);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NONE);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
    fixture.reload();
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}
