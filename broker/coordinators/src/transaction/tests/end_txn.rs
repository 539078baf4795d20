//! Tests of EndTxn against Kafka's table of states, outcomes and retries, for clients before and after KIP-890.

use super::*;

const V0: TransactionVersion = TransactionVersion::V0;
const V2: TransactionVersion = TransactionVersion::V2;

#[test]
fn end_txn_keeps_the_epoch_in_transaction_version_0() {
    let mut fixture = Fixture::new();
    let first = fixture.init();
    for committed in [true, false] {
        fixture.add(first, V0, 0);
        assert_eq!(fixture.end(first, V0, committed), first);
        assert_eq!(fixture.end(first, V0, committed), error_response(ErrorCode::CONCURRENT_TRANSACTIONS));
        let write = fixture.write_markers();
        assert_eq!((write.producer_epoch, write.committed, write.transaction_version), (0, committed, V0));
        assert_eq!(fixture.end(first, V0, committed), first, "a retry");
        assert_eq!(fixture.end(first, V0, !committed), error_response(ErrorCode::INVALID_TXN_STATE));
    }
}

#[test]
fn old_client_can_end_only_its_ongoing_transaction() {
    let mut fixture = Fixture::new();
    assert_eq!(
        fixture.end(producer(1, 0), V0, true),
        error_response(ErrorCode::INVALID_PRODUCER_ID_MAPPING),
        "unknown producer"
    );
    let first = fixture.init();
    for committed in [true, false] {
        assert_eq!(
            fixture.end(first, V0, committed),
            error_response(ErrorCode::INVALID_TXN_STATE),
            "no transaction was started"
        );
    }
    fixture.add(first, V0, 0);
    assert_eq!(fixture.end(producer(100, 1), V0, true), error_response(ErrorCode::PRODUCER_FENCED));
    assert_eq!(fixture.end(producer(99, 0), V0, true), error_response(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
    let empty_id_request = EndTxnRequest { transactional_id: String::new(), ..end_request(first, V0, true) };
    let response = fixture.call(TransactionRequest::EndTxn(empty_id_request));
    assert_eq!(response, TransactionResponse::EndTxn(error_response(ErrorCode::INVALID_REQUEST)));
    assert_eq!(fixture.state(), TransactionState::Ongoing);
}

#[test]
fn each_end_txn_bumps_the_epoch() {
    let mut fixture = Fixture::new();
    let mut current = fixture.init();
    for (epoch, committed) in [(1, true), (2, false), (3, true)] {
        fixture.add(current, V2, 0);
        let next = fixture.end(current, V2, committed);
        assert_eq!(next, producer(100, epoch));
        let write = fixture.write_markers();
        assert_eq!((write.producer_epoch, write.committed, write.transaction_version), (epoch, committed, V2));
        assert_eq!(fixture.end(current, V2, committed), next, "a retry");
        assert_eq!(fixture.end(current, V2, !committed), error_response(ErrorCode::INVALID_TXN_STATE));
        assert_eq!(fixture.add(current, V2, 0), ErrorCode::PRODUCER_FENCED, "a request from the old epoch is fenced");
        current = next;
    }
}

/// The expected responses follow the table in Kafka's TransactionCoordinator for transactions that are complete or
/// never started.
#[test]
fn end_txn_without_an_ongoing_transaction_matches_kafka() {
    let invalid_state = error_response(ErrorCode::INVALID_TXN_STATE);
    let fenced = error_response(ErrorCode::PRODUCER_FENCED);
    // Columns: previous outcome, commit flag, epoch relative to the current one, expected response.
    let cases = [
        (None, false, -1, fenced),
        (None, true, -1, fenced),
        (None, false, 0, producer(100, 2)),
        (None, true, 0, invalid_state),
        (Some(false), false, -1, producer(100, 2)),
        (Some(false), true, -1, invalid_state),
        (Some(false), false, 0, producer(100, 3)),
        (Some(false), true, 0, invalid_state),
        (Some(true), true, -1, producer(100, 2)),
        (Some(true), false, -1, invalid_state),
        (Some(true), false, 0, producer(100, 3)),
        (Some(true), true, 0, invalid_state),
        (Some(true), true, -2, fenced),
        (Some(true), false, 1, fenced),
    ];
    for (ended, committed, epoch_offset, expected) in cases {
        let mut fixture = Fixture::new();
        fixture.init();
        let mut current = fixture.init();
        if let Some(committed) = ended {
            current = fixture.run_transaction(current, V2, committed);
        }
        let requester = producer(100, current.producer_epoch + epoch_offset);
        assert_eq!(fixture.end(requester, V2, committed), expected, "{ended:?} {committed} {epoch_offset}");
        assert!(fixture.take_marker_writes().is_empty(), "no markers are needed");
        assert!(!fixture.state().is_open(), "an empty transaction completes immediately");
    }
}

#[test]
fn end_txn_returns_concurrent_transactions_while_markers_are_written() {
    let mut fixture = Fixture::new();
    let first = fixture.init();
    fixture.add(first, V2, 0);
    let next = fixture.end(first, V2, true);
    for (requester, committed) in [(first, true), (first, false), (next, true), (next, false)] {
        assert_eq!(fixture.end(requester, V2, committed), error_response(ErrorCode::CONCURRENT_TRANSACTIONS));
    }
}

#[test]
fn end_txn_rotates_the_producer_id_when_the_epoch_is_exhausted() {
    let mut fixture = Fixture::new();
    fixture.init();
    let last = fixture.skip_to_epoch(i16::MAX - 1);
    fixture.add(last, V2, 0);
    let next = fixture.end(last, V2, true);
    assert_eq!(next, producer(101, 0));
    fixture.reload();
    assert_eq!(fixture.add(next, V2, 0), ErrorCode::CONCURRENT_TRANSACTIONS);
    fixture.advance_ms(0);
    let write = fixture.write_markers();
    assert_eq!((write.producer_id, write.producer_epoch, write.committed), (100, i16::MAX, true));
    assert_eq!(fixture.end(last, V2, true), next, "a retry");
    assert_eq!(fixture.end(last, V2, false), error_response(ErrorCode::INVALID_TXN_STATE));
    assert_eq!(fixture.end(producer(100, i16::MAX), V2, true), error_response(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
    assert_eq!(fixture.add(next, V2, 0), ErrorCode::NONE);
}

#[test]
fn late_end_txn_does_not_undo_a_timeout_abort() {
    let mut fixture = Fixture::new();
    let first = fixture.init();
    fixture.add(first, V2, 0);
    fixture.advance_ms(u64::from(TIMEOUT_MS.unsigned_abs()) + 10_000);
    fixture.write_markers();
    assert_eq!(fixture.end(first, V2, true), error_response(ErrorCode::INVALID_TXN_STATE));
    assert_eq!(fixture.end(first, V2, false), producer(100, 1), "an abort matches the outcome");
}
