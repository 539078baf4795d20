//! Tests of offset and group expiration (KIP-211).

use super::*;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

#[test]
fn a_simple_group_expires_after_its_last_commit() {
    let mut fixture = Fixture::new();
    fixture.commit(commit("s", "t", 0, 1));
    fixture.advance_ms(5 * DAY_MS);
    fixture.commit(commit("s", "t", 1, 1));
    fixture.advance_ms(2 * DAY_MS + 10 * MINUTE_MS);
    assert_eq!((fixture.fetch("s", "t", 0, false).0, fixture.fetch("s", "t", 1, false).0), (-1, 1));
    fixture.advance_ms(5 * DAY_MS);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
    assert_eq!(fixture.machine.totals().offset_expirations, 2);
}

#[test]
fn offsets_expire_after_the_group_is_empty_for_the_retention_period() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    fixture.commit_as(&ids[0], 1, 1);
    for _ in 0..10 * 24 * 60 * 6 {
        fixture.advance_ms(10_000 - 1);
        assert_eq!(fixture.heartbeat(&ids[0], 1), ErrorCode::NONE);
    }
    assert_eq!(fixture.fetch("g", "t", 0, false).0, 1, "the group is active");
    fixture.leave(&[(&ids[0], None)]);
    fixture.advance_ms(7 * DAY_MS - 10 * MINUTE_MS);
    assert_eq!(fixture.fetch("g", "t", 0, false).0, 1, "the group has not been empty for seven days");
    fixture.advance_ms(20 * MINUTE_MS);
    assert_eq!(fixture.state(), ClassicGroupState::Dead);
    assert!(matches!(fixture.log.last(), Some(GroupRecord::GroupMetadata { value: None, .. })));
    fixture.reload();
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}

/// Checks that, as in Kafka, retention counts from when the group became empty, not from the commit.
#[test]
fn offsets_set_after_a_group_became_empty_expire_with_the_rest() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    fixture.commit_as(&ids[0], 1, 1);
    fixture.leave(&[(&ids[0], None)]);
    fixture.advance_ms(5 * DAY_MS);
    assert_eq!(fixture.commit(commit("g", "t", 0, 7)), ErrorCode::NONE);
    assert_eq!(fixture.commit(commit("g", "t", 1, 7)), ErrorCode::NONE);
    fixture.advance_ms(2 * DAY_MS - 10 * MINUTE_MS);
    assert_eq!(fixture.fetch("g", "t", 0, false).0, 7);
    fixture.advance_ms(20 * MINUTE_MS);
    assert_eq!((fixture.state(), fixture.machine.counts().offsets), (ClassicGroupState::Dead, 0));
}

#[test]
fn empty_group_without_offsets_is_removed_at_the_next_check() {
    let mut fixture = Fixture::new();
    let ids = fixture.form_stable_group(1);
    fixture.leave(&[(&ids[0], None)]);
    assert_eq!(fixture.state(), ClassicGroupState::Empty);
    fixture.advance_ms(10 * MINUTE_MS);
    assert_eq!(fixture.state(), ClassicGroupState::Dead);
}

#[test]
fn offsets_of_unsubscribed_topics_expire_in_an_active_group() {
    let mut fixture = Fixture::with_config(GroupConfig { offsets_retention_ms: 60_000, ..GroupConfig::default() });
    fixture.commit(commit("g", "left", 0, 1));
    fixture.commit(commit("g", "t", 0, 1));
    let ids = fixture.form_stable_group(1);
    for _ in 0..130 {
        fixture.advance_ms(5_000);
        fixture.heartbeat(&ids[0], 1);
    }
    assert_eq!((fixture.fetch("g", "left", 0, false).0, fixture.fetch("g", "t", 0, false).0), (-1, 1));
}

#[test]
fn offsets_of_active_non_consumer_groups_never_expire() {
    let mut fixture = Fixture::with_config(GroupConfig { offsets_retention_ms: 60_000, ..GroupConfig::default() });
    fixture.commit(commit("g", "t", 0, 1));
    let request_id = fixture.join(JoinRequest { protocol_type: "connect".into(), ..legacy_join("w") });
    fixture.advance_ms(3_000);
    fixture.join_response(request_id);
    let request_id = fixture.sync("w", 1, &[]);
    fixture.sync_response(request_id);
    for _ in 0..130 {
        fixture.advance_ms(5_000);
        fixture.heartbeat("w", 1);
    }
    assert_eq!(fixture.fetch("g", "t", 0, false).0, 1);
}

#[test]
fn old_clients_choose_their_own_retention() {
    let mut fixture = Fixture::new();
    let commit_with_retention = |partition, retention_time_ms| OffsetCommitRequest {
        retention_time_ms: Some(retention_time_ms),
        ..commit("s", "t", partition, 1)
    };
    fixture.commit(commit_with_retention(0, 60_000));
    fixture.commit(commit_with_retention(1, -1));
    fixture.commit(commit_with_retention(2, 0));
    fixture.advance_ms(20 * MINUTE_MS);
    let fetched: Vec<i64> = (0..3).map(|partition| fixture.fetch("s", "t", partition, false).0).collect();
    assert_eq!(fetched, [-1, 1, 1]);
}

#[test]
fn backward_clock_step_expires_no_offsets() {
    let mut fixture = Fixture::new();
    fixture.commit(commit("s", "t", 0, 1));
    let month_ms = 30 * 24 * 3_600_000;
    fixture.now.wall_ms -= month_ms;
    fixture.advance_ms(DAY_MS);
    assert_eq!(fixture.fetch("s", "t", 0, false).0, 1);
    fixture.now.wall_ms += month_ms;
    fixture.advance_ms(DAY_MS);
    assert_eq!(fixture.fetch("s", "t", 0, false).0, 1);
}

#[test]
fn expiration_scan_runs_in_bounded_steps() {
    let mut fixture = Fixture::new();
    for group in 0..1_500 {
        fixture.commit(commit(&format!("s{group}"), "t", 0, 1));
    }
    let mut large = commit("large", "t", 0, 1);
    let partition = large.topics[0].partitions[0].clone();
    large.topics[0].partitions =
        (0..2_500).map(|partition_index| CommitPartition { partition_index, ..partition.clone() }).collect();
    fixture.commit(large);
    fixture.now.wall_ms += i64::try_from(8 * DAY_MS).unwrap();
    fixture.now.monotonic_ms += 8 * DAY_MS;
    let mut steps = 0;
    while fixture.machine.counts().offsets > 0 {
        assert!(fixture.machine.next_deadline_ms() <= Some(fixture.now.monotonic_ms), "the scan continues immediately");
        let out = fixture.machine.expire(fixture.now);
        assert!(!out.records.is_empty() && out.records.len() <= 1_000);
        fixture.apply_output(out);
        steps += 1;
    }
    assert!((5..20).contains(&steps), "{steps}");
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}
