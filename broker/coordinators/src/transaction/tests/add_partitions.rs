//! Tests of adding and verifying a transaction's partitions.

use super::*;

const V0: TransactionVersion = TransactionVersion::V0;
const V2: TransactionVersion = TransactionVersion::V2;

fn verify(fixture: &mut Fixture, producer: ProducerResponse, partition: i32) -> ErrorCode {
    let request = add_request(producer, V0, partition);
    match fixture.call(TransactionRequest::VerifyPartitions(request)) {
        TransactionResponse::VerifyPartitions(topics) => {
            assert_eq!((topics[0].0.as_str(), topics[0].1[0].0), ("t", partition));
            topics[0].1[0].1
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn partitions_accumulate_and_duplicates_are_not_logged() {
    let mut fixture = Fixture::new();
    let producer = fixture.init();
    assert_eq!(fixture.add(producer, V0, 1), ErrorCode::NONE);
    assert_eq!(fixture.add(producer, V0, 2), ErrorCode::NONE);
    let logged = fixture.log.len();
    assert_eq!(fixture.add(producer, V0, 1), ErrorCode::NONE);
    assert_eq!(fixture.log.len(), logged);
    fixture.reload();
    assert_eq!(fixture.metadata().partitions, Partitions::from([("t".to_owned(), BTreeSet::from([1, 2]))]));
}

#[test]
fn only_the_current_producer_can_add_partitions() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.add(producer(100, 0), V0, 0), ErrorCode::INVALID_PRODUCER_ID_MAPPING, "unknown producer");
    let old = fixture.init();
    let new = fixture.init();
    assert_eq!(fixture.add(old, V0, 0), ErrorCode::PRODUCER_FENCED);
    assert_eq!(fixture.add(producer(7, 1), V0, 0), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    assert_eq!(fixture.add(producer(100, 2), V0, 0), ErrorCode::PRODUCER_FENCED, "an epoch that was never issued");
    let empty_id_request = AddPartitionsRequest { transactional_id: String::new(), ..add_request(new, V0, 0) };
    let response = fixture.call(TransactionRequest::AddPartitions(empty_id_request));
    assert_eq!(response, TransactionResponse::AddPartitions(ErrorCode::INVALID_REQUEST));
    assert_eq!(fixture.state(), TransactionState::Empty);
}

#[test]
fn partitions_cannot_be_added_to_a_prepared_transaction() {
    for version in [V0, V2] {
        let mut fixture = Fixture::new();
        let producer = fixture.init();
        fixture.add(producer, version, 0);
        let next = fixture.end(producer, version, true);
        let next = if version == V0 { producer } else { next };
        assert_eq!(fixture.add(next, version, 1), ErrorCode::CONCURRENT_TRANSACTIONS);
        fixture.write_markers();
        assert_eq!(fixture.add(next, version, 1), ErrorCode::NONE);
        assert_eq!(fixture.metadata().partitions, one_partition(1), "the next transaction");
    }
}

#[test]
fn verification_reports_whether_a_partition_is_in_the_transaction() {
    let mut fixture = Fixture::new();
    assert_eq!(verify(&mut fixture, producer(100, 0), 0), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    let producer = fixture.init();
    assert_eq!(verify(&mut fixture, producer, 0), ErrorCode::TRANSACTION_ABORTABLE, "no transaction");
    fixture.add(producer, V0, 0);
    assert_eq!(verify(&mut fixture, producer, 0), ErrorCode::NONE);
    assert_eq!(verify(&mut fixture, producer, 1), ErrorCode::TRANSACTION_ABORTABLE);
    assert_eq!(verify(&mut fixture, super::producer(100, 1), 0), ErrorCode::PRODUCER_FENCED);
    assert_eq!(verify(&mut fixture, super::producer(99, 0), 0), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    let logged = fixture.log.len();
    fixture.end(producer, V0, true);
    assert_eq!(fixture.log.len(), logged + 1, "verification logs nothing");
    assert_eq!(verify(&mut fixture, producer, 0), ErrorCode::CONCURRENT_TRANSACTIONS);
    fixture.write_markers();
    assert_eq!(verify(&mut fixture, producer, 0), ErrorCode::TRANSACTION_ABORTABLE, "the transaction has ended");
}

#[test]
fn adding_partitions_beyond_the_record_size_limit_is_rejected() {
    let mut fixture = Fixture::with_config(TransactionConfig { max_record_bytes: 400, ..TransactionConfig::default() });
    let producer = fixture.init();
    let mut results = (0..100).map(|partition| fixture.add(producer, V0, partition));
    let rejected = results.find(|error| error.is_error());
    assert_eq!(rejected, Some(ErrorCode::UNKNOWN_SERVER_ERROR));
    assert!(fixture.log.iter().all(|record| record.encode(V2).1.unwrap().len() <= 400));
    assert_eq!(fixture.end(producer, V0, true).error, ErrorCode::NONE, "the partitions already added can commit");
}
