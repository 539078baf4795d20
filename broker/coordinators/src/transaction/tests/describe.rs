//! DescribeTransactions and ListTransactions.

use super::*;

const V2: TransactionVersion = TransactionVersion::V2;

fn described(fixture: &mut Fixture, transactional_id: &str) -> DescribedTransaction {
    match fixture.call(TransactionRequest::Describe(vec![transactional_id.to_owned()])) {
        TransactionResponse::Describe(mut described) => described.remove(0),
        other => panic!("{other:?}"),
    }
}

fn listed(fixture: &mut Fixture, request: ListRequest) -> usize {
    match fixture.call(TransactionRequest::List(request)) {
        TransactionResponse::List(listed) => listed.len(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn describe_lists_partitions_still_awaiting_markers() {
    let mut fixture = Fixture::new();
    let producer = fixture.init();
    let before = described(&mut fixture, "id").transaction.unwrap();
    assert_eq!((before.state, before.start_timestamp_ms), (TransactionState::Empty, -1));
    fixture.add(producer, V2, 0);
    fixture.add(producer, V2, 1);
    let start_ms = fixture.now.wall_ms;
    fixture.end(producer, V2, true);
    let write = fixture.take_marker_write();
    fixture.respond_each(&write, vec![("t".to_owned(), 0, WRITTEN)]);
    let ending = described(&mut fixture, "id");
    let expected = DescribedState {
        state: TransactionState::PrepareCommit,
        timeout_ms: TIMEOUT_MS,
        start_timestamp_ms: start_ms,
        producer_id: 100,
        producer_epoch: 1,
        partitions: one_partition(1),
    };
    assert_eq!((ending.error, ending.transaction), (ErrorCode::NONE, Some(expected)));
    assert_eq!(described(&mut fixture, "other").error, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    assert_eq!(described(&mut fixture, "").error, ErrorCode::INVALID_REQUEST);
}

#[test]
fn list_filters_by_state_producer_id_and_duration() {
    let mut fixture = Fixture::new();
    let all = ListRequest { min_duration_ms: -1, ..ListRequest::default() };
    assert_eq!(listed(&mut fixture, all.clone()), 0);
    let producer = fixture.init();
    fixture.add(producer, V2, 0);
    fixture.advance_ms(5_000);
    assert_eq!(listed(&mut fixture, all.clone()), 1);
    let in_state = |state| ListRequest { states: vec![state], ..all.clone() };
    assert_eq!(listed(&mut fixture, in_state(TransactionState::Ongoing)), 1);
    assert_eq!(listed(&mut fixture, in_state(TransactionState::Empty)), 0);
    let of_producer = |producer_id| ListRequest { producer_ids: vec![producer_id], ..all.clone() };
    assert_eq!(listed(&mut fixture, of_producer(100)), 1);
    assert_eq!(listed(&mut fixture, of_producer(101)), 0);
    let longer_than = |min_duration_ms| ListRequest { min_duration_ms, ..all.clone() };
    assert_eq!(listed(&mut fixture, longer_than(4_999)), 1);
    assert_eq!(listed(&mut fixture, longer_than(5_000)), 0);
}

#[test]
fn counts_track_transaction_states() {
    let mut fixture = Fixture::new();
    let counts = |ongoing, prepared| TransactionCounts { transactional_ids: 1, ongoing, prepared };
    let producer = fixture.init();
    assert_eq!(fixture.machine.counts(), counts(0, 0));
    fixture.add(producer, V2, 0);
    assert_eq!(fixture.machine.counts(), counts(1, 0));
    fixture.end(producer, V2, true);
    assert_eq!(fixture.machine.counts(), counts(0, 1));
    fixture.reload();
    assert_eq!(fixture.machine.counts(), counts(0, 1));
    fixture.advance_ms(0);
    fixture.write_markers();
    assert_eq!(fixture.machine.counts(), counts(0, 0));
}
