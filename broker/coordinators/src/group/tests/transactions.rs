//! Offsets that are committed with a transaction (KIP-98, KIP-447).

use super::*;

fn txn_commit(fixture: &mut Fixture, committer: Committer, offset: i64) -> ErrorCode {
    txn_commit_as(7, fixture, committer, offset)
}

fn txn_commit_as(producer_id: i64, fixture: &mut Fixture, committer: Committer, offset: i64) -> ErrorCode {
    let request = TxnOffsetCommitRequest {
        group_id: "g".into(),
        producer_id,
        producer_epoch: 2,
        committer,
        supports_member_epoch_errors: false,
        topics: vec![commit_topic("t", 0, offset)],
    };
    match fixture.call(GroupRequest::TxnOffsetCommit(request)) {
        GroupResponse::TxnOffsetCommit(topics) => topics[0].partitions[0].1,
        other => panic!("{other:?}"),
    }
}

fn non_member() -> Committer {
    Committer { generation_id: -1, member_id: String::new(), group_instance_id: None }
}

fn end_transaction(fixture: &mut Fixture, committed: bool) {
    let record = GroupRecord::TxnEnd { producer_id: 7, committed };
    fixture.machine.apply(&record);
    fixture.log.push(record);
}

#[test]
fn an_open_transaction_makes_offsets_unstable() {
    let mut fixture = Fixture::new();
    fixture.commit(commit("g", "t", 0, 1));
    assert_eq!(txn_commit(&mut fixture, non_member(), 2), ErrorCode::NONE);
    assert_eq!(fixture.log.last().and_then(GroupRecord::producer), Some((7, 2)));
    assert_eq!(fixture.fetch("g", "t", 0, false), (1, ErrorCode::NONE));
    assert_eq!(fixture.fetch("g", "t", 0, true), (-1, ErrorCode::UNSTABLE_OFFSET_COMMIT));
    fixture.reload();
    assert_eq!(fixture.fetch("g", "t", 0, true), (-1, ErrorCode::UNSTABLE_OFFSET_COMMIT));
    end_transaction(&mut fixture, true);
    assert_eq!(fixture.fetch("g", "t", 0, true), (2, ErrorCode::NONE));
    fixture.reload();
    assert_eq!(fixture.fetch("g", "t", 0, true), (2, ErrorCode::NONE));
}

#[test]
fn an_aborted_transaction_leaves_no_group_behind() {
    let mut fixture = Fixture::new();
    txn_commit(&mut fixture, non_member(), 2);
    assert_eq!(fixture.state(), ClassicGroupState::Empty);
    fixture.advance_ms(30 * 24 * 3_600_000);
    assert_eq!(fixture.machine.counts().pending_transactional_offsets, 1, "an open transaction keeps the group");
    end_transaction(&mut fixture, false);
    fixture.advance_ms(10 * 60_000);
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}

#[test]
fn transactional_commit_validates_the_member() {
    let mut fixture = Fixture::new();
    let member = |id: &str, generation_id| Committer { generation_id, member_id: id.into(), group_instance_id: None };
    assert_eq!(txn_commit(&mut fixture, member("m", 1), 1), ErrorCode::ILLEGAL_GENERATION);
    let ids = fixture.form_stable_group(1);
    assert_eq!(txn_commit(&mut fixture, member(&ids[0], 1), 1), ErrorCode::NONE);
    assert_eq!(txn_commit(&mut fixture, member(&ids[0], 0), 1), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(txn_commit(&mut fixture, member("unknown", 1), 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(txn_commit(&mut fixture, non_member(), 1), ErrorCode::NONE, "old versions send no member id");
}

#[test]
fn deleting_the_group_discards_pending_offsets() {
    let mut fixture = Fixture::new();
    txn_commit(&mut fixture, non_member(), 2);
    assert_eq!(fixture.delete_group("g"), ErrorCode::NONE);
    end_transaction(&mut fixture, true);
    assert_eq!(fixture.fetch("g", "t", 0, true), (-1, ErrorCode::NONE));
    assert_eq!(fixture.machine.counts(), GroupCounts::default());
}

#[test]
fn pending_offset_limit_counts_all_transactions() {
    let mut fixture = Fixture::with_config(GroupConfig { max_offsets_per_group: 2, ..GroupConfig::default() });
    fixture.commit(commit("g", "t", 0, 1));
    let errors = [7, 8, 9].map(|producer_id| txn_commit_as(producer_id, &mut fixture, non_member(), 2));
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::NONE, ErrorCode::POLICY_VIOLATION]);
    assert_eq!(txn_commit_as(8, &mut fixture, non_member(), 3), ErrorCode::NONE, "this offset is already pending");
    end_transaction(&mut fixture, true);
    assert_eq!(txn_commit_as(9, &mut fixture, non_member(), 4), ErrorCode::NONE, "another transaction has ended");
}
