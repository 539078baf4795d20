//! Tests of InitProducerId: epoch assignment and fencing.

use super::*;

const V0: TransactionVersion = TransactionVersion::V0;
const V2: TransactionVersion = TransactionVersion::V2;

#[test]
fn each_instance_of_a_producer_gets_a_newer_epoch() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.init(), producer(100, 0));
    assert_eq!(fixture.init(), producer(100, 1));
    fixture.reload();
    assert_eq!(fixture.init(), producer(100, 2));
    assert_eq!(fixture.metadata().last_producer_epoch, -1, "a new instance invalidates earlier retries");
}

#[test]
fn invalid_init_requests_are_rejected_before_lookup() {
    let mut fixture = Fixture::new();
    let cases = [
        (InitProducerIdRequest { transactional_id: String::new(), ..init_request() }, ErrorCode::INVALID_REQUEST),
        (InitProducerIdRequest { transactional_id: "i".repeat(32_768), ..init_request() }, ErrorCode::INVALID_REQUEST),
        (InitProducerIdRequest { producer_id: 5, ..init_request() }, ErrorCode::INVALID_REQUEST),
        (InitProducerIdRequest { producer_epoch: 5, ..init_request() }, ErrorCode::INVALID_REQUEST),
        (InitProducerIdRequest { timeout_ms: 0, ..init_request() }, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (InitProducerIdRequest { timeout_ms: 900_001, ..init_request() }, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
    ];
    for (request, error) in cases {
        let response = fixture.call(TransactionRequest::InitProducerId(request));
        assert_eq!(response, TransactionResponse::InitProducerId(error_response(error)));
    }
    let longest = InitProducerIdRequest { timeout_ms: 900_000, ..init_request() };
    assert_eq!(fixture.call(TransactionRequest::InitProducerId(longest)), TransactionResponse::ProducerIdNeeded);
    assert!(fixture.log.is_empty());
}

#[test]
fn init_with_current_id_and_epoch_bumps_the_epoch() {
    let mut fixture = Fixture::new();
    fixture.init();
    assert_eq!(fixture.init_with_producer(100, 0), producer(100, 1));
    assert_eq!(fixture.init_with_producer(100, 0), producer(100, 1), "a retry after a lost response");
    assert_eq!(fixture.init_with_producer(100, 1), producer(100, 2));
    assert_eq!(fixture.init_with_producer(100, 0), error_response(ErrorCode::PRODUCER_FENCED));
    assert_eq!(fixture.init_with_producer(7, 2), error_response(ErrorCode::PRODUCER_FENCED), "another producer");
}

#[test]
fn new_instance_fences_init_retries() {
    let mut fixture = Fixture::new();
    fixture.init();
    assert_eq!(fixture.init_with_producer(100, 0), producer(100, 1));
    assert_eq!(fixture.init(), producer(100, 2));
    assert_eq!(fixture.init_with_producer(100, 0), error_response(ErrorCode::PRODUCER_FENCED));
    assert_eq!(fixture.init_with_producer(100, 1), error_response(ErrorCode::PRODUCER_FENCED));
}

#[test]
fn expired_transactional_id_gets_a_new_producer_id() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.init_with_producer(7, 3), producer(100, 0));
}

#[test]
fn init_rotates_the_producer_id_when_the_epoch_is_exhausted() {
    let mut fixture = Fixture::new();
    fixture.init();
    fixture.skip_to_epoch(i16::MAX - 1);
    assert_eq!(fixture.init_with_producer(100, i16::MAX - 1), producer(101, 0));
    assert_eq!(fixture.init_with_producer(100, i16::MAX - 1), producer(101, 0), "a retry after a lost response");
    assert_eq!(fixture.init_with_producer(100, i16::MAX - 2), error_response(ErrorCode::PRODUCER_FENCED));
    fixture.skip_to_epoch(i16::MAX - 1);
    assert_eq!(fixture.init(), producer(102, 0));
    assert_eq!(
        fixture.init_with_producer(101, i16::MAX - 1),
        error_response(ErrorCode::PRODUCER_FENCED),
        "a newer instance exists"
    );
}

#[test]
fn bump_to_the_last_epoch_can_be_retried() {
    let mut fixture = Fixture::new();
    fixture.init();
    fixture.skip_to_epoch(i16::MAX - 2);
    assert_eq!(fixture.init_with_producer(100, i16::MAX - 2), producer(100, i16::MAX - 1));
    assert_eq!(fixture.init_with_producer(100, i16::MAX - 2), producer(100, i16::MAX - 1));
    assert_eq!(fixture.init_with_producer(100, 3), error_response(ErrorCode::PRODUCER_FENCED));
}

#[test]
fn init_aborts_an_ongoing_transaction_first() {
    for (version, abort_epoch) in [(V2, 1), (V0, 1)] {
        let mut fixture = Fixture::with_version(version);
        let old = fixture.init();
        assert_eq!(fixture.add(old, version, 0), ErrorCode::NONE);
        assert_eq!(fixture.init(), error_response(ErrorCode::CONCURRENT_TRANSACTIONS));
        assert_eq!(fixture.state(), TransactionState::PrepareAbort);
        assert_eq!(
            fixture.init(),
            error_response(ErrorCode::CONCURRENT_TRANSACTIONS),
            "the markers are not written yet"
        );
        let write = fixture.write_markers();
        assert_eq!((write.producer_epoch, write.committed), (abort_epoch, false));
        assert_eq!(fixture.init(), producer(100, abort_epoch + 1));
        assert_eq!(fixture.end(old, V0, true), error_response(ErrorCode::PRODUCER_FENCED));
        assert_eq!(fixture.add(old, version, 0), ErrorCode::PRODUCER_FENCED);
    }
}

#[test]
fn fencing_at_the_last_epoch_rotates_the_producer_id() {
    let mut fixture = Fixture::new();
    fixture.init();
    let last = fixture.skip_to_epoch(i16::MAX - 1);
    fixture.add(last, V2, 0);
    assert_eq!(fixture.init(), error_response(ErrorCode::CONCURRENT_TRANSACTIONS));
    let write = fixture.write_markers();
    assert_eq!((write.producer_id, write.producer_epoch), (100, i16::MAX));
    assert_eq!(fixture.init(), producer(101, 1));

    let mut fixture = Fixture::with_version(V0);
    fixture.init();
    let last = fixture.skip_to_epoch(i16::MAX - 1);
    fixture.add(last, V0, 0);
    assert_eq!(fixture.init(), error_response(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(fixture.write_markers().producer_epoch, i16::MAX);
    assert_eq!(fixture.init(), producer(101, 0));
}

#[test]
fn old_clients_get_invalid_producer_epoch_when_fenced() {
    let mut fixture = Fixture::new();
    fixture.init();
    fixture.init();
    let request = InitProducerIdRequest {
        producer_id: 100,
        producer_epoch: 0,
        supports_producer_fenced: false,
        ..init_request()
    };
    let response = fixture.call(TransactionRequest::InitProducerId(request));
    assert_eq!(response, TransactionResponse::InitProducerId(error_response(ErrorCode::INVALID_PRODUCER_EPOCH)));
    let request = EndTxnRequest { supports_producer_fenced: false, ..end_request(producer(100, 0), V0, true) };
    let response = fixture.call(TransactionRequest::EndTxn(request));
    assert_eq!(response, TransactionResponse::EndTxn(error_response(ErrorCode::INVALID_PRODUCER_EPOCH)));
    let request = AddPartitionsRequest { supports_producer_fenced: false, ..add_request(producer(100, 0), V0, 0) };
    let response = fixture.call(TransactionRequest::AddPartitions(request));
    assert_eq!(response, TransactionResponse::AddPartitions(ErrorCode::INVALID_PRODUCER_EPOCH));
}

#[test]
fn transactional_ids_have_a_limit() {
    let mut fixture =
        Fixture::with_config(TransactionConfig { max_transactional_ids: 1, ..TransactionConfig::default() });
    fixture.init();
    let other = InitProducerIdRequest { transactional_id: "other".into(), ..init_request() };
    let response = fixture.call(TransactionRequest::InitProducerId(other));
    assert_eq!(response, TransactionResponse::InitProducerId(error_response(ErrorCode::POLICY_VIOLATION)));
    assert_eq!(fixture.init(), producer(100, 1), "an existing id is still accepted");
}
