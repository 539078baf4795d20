//! Tests that marker writes are retried until they succeed and stop when the coordinator is fenced.

use super::*;

const V0: TransactionVersion = TransactionVersion::V0;
const V2: TransactionVersion = TransactionVersion::V2;

/// Prepares the commit of a transaction with three partitions.
fn prepare_commit(fixture: &mut Fixture, version: TransactionVersion) -> (ProducerResponse, Markers) {
    let producer = fixture.init();
    (0..3).for_each(|partition| assert_eq!(fixture.add(producer, version, partition), ErrorCode::NONE));
    let next = fixture.end(producer, version, true);
    (next, fixture.take_marker_write())
}

fn result(partition: i32, result: MarkerResult) -> (String, i32, MarkerResult) {
    ("t".to_owned(), partition, result)
}

#[test]
fn transaction_completes_when_all_markers_are_written() {
    let mut fixture = Fixture::new();
    let (_, write) = prepare_commit(&mut fixture, V2);
    assert_eq!(write.coordinator_epoch, COORDINATOR_EPOCH);
    assert_eq!(write.partitions, Partitions::from([("t".to_owned(), BTreeSet::from([0, 1, 2]))]));
    let not_leader = MarkerResult::Response(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    fixture.respond_each(&write, vec![result(0, WRITTEN), result(2, not_leader)]);
    assert_eq!(fixture.state(), TransactionState::PrepareCommit);
    assert!(fixture.take_marker_writes().is_empty(), "the retry waits for a backoff");
    fixture.advance_ms(100);
    let again = fixture.take_marker_write();
    assert_eq!(again.partitions, Partitions::from([("t".to_owned(), BTreeSet::from([1, 2]))]));
    assert!(again.attempt > write.attempt);
    fixture.respond(&again, WRITTEN);
    assert_eq!(fixture.state(), TransactionState::CompleteCommit);
    assert_eq!((fixture.machine.totals().marker_attempts, fixture.machine.totals().marker_retries), (2, 1));
}

#[test]
fn marker_write_without_a_result_is_not_retried() {
    let mut fixture = Fixture::new();
    prepare_commit(&mut fixture, V0);
    fixture.advance_ms(3_600_000);
    assert!(fixture.take_marker_writes().is_empty(), "the result may still arrive");
}

#[test]
fn marker_retry_backoff_grows_up_to_a_limit() {
    let mut fixture = Fixture::new();
    let (_, mut write) = prepare_commit(&mut fixture, V2);
    for backoff_ms in [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000] {
        fixture.respond(&write, MarkerResult::Response(ErrorCode::NOT_ENOUGH_REPLICAS));
        fixture.advance_ms(backoff_ms - 1);
        assert!(fixture.take_marker_writes().is_empty(), "{backoff_ms}");
        fixture.advance_ms(1);
        write = fixture.take_marker_write();
    }
    fixture.respond(&write, WRITTEN);
    assert_eq!(fixture.state(), TransactionState::CompleteCommit);
}

#[test]
fn result_of_an_older_attempt_is_ignored() {
    let mut fixture = Fixture::new();
    let (producer, first) = prepare_commit(&mut fixture, V0);
    fixture.respond(&first, WRITTEN);
    fixture.add(producer, V0, 0);
    fixture.end(producer, V0, true);
    let second = fixture.take_marker_write();
    fixture.respond(&first, WRITTEN);
    assert_eq!(fixture.state(), TransactionState::PrepareCommit, "same producer, same epoch, another transaction");
    fixture.respond(&second, WRITTEN);
    assert_eq!(fixture.state(), TransactionState::CompleteCommit);
    let logged = fixture.log.len();
    fixture.respond(&second, WRITTEN);
    assert_eq!(fixture.log.len(), logged, "a duplicate result is ignored");
}

#[test]
fn result_from_before_a_reload_is_ignored() {
    let mut fixture = Fixture::new();
    let (_, before) = prepare_commit(&mut fixture, V0);
    fixture.reload();
    fixture.advance_ms(0);
    let write = fixture.take_marker_write();
    assert_eq!(write.partitions, before.partitions, "marker progress is not persisted");
    fixture.respond(&before, WRITTEN);
    assert_eq!(fixture.state(), TransactionState::PrepareCommit);
    fixture.respond(&write, WRITTEN);
    assert_eq!(fixture.state(), TransactionState::CompleteCommit);
}

#[test]
fn partitions_that_need_no_marker_do_not_block_completion() {
    let mut fixture = Fixture::new();
    let (_, write) = prepare_commit(&mut fixture, V2);
    fixture.respond_each(
        &write,
        vec![
            result(0, MarkerResult::PartitionDeleted),
            result(1, MarkerResult::Response(ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT)),
            result(2, MarkerResult::Response(ErrorCode::INVALID_PRODUCER_EPOCH)),
        ],
    );
    assert_eq!(fixture.state(), TransactionState::CompleteCommit);
}

#[test]
fn fenced_coordinator_stops_writing_markers() {
    let mut fixture = Fixture::new();
    let (_, write) = prepare_commit(&mut fixture, V2);
    fixture.respond(&write, MarkerResult::Response(ErrorCode::TRANSACTION_COORDINATOR_FENCED));
    fixture.advance_ms(3_600_000);
    assert!(fixture.take_marker_writes().is_empty());
    assert_eq!(fixture.state(), TransactionState::PrepareCommit, "the new coordinator completes it");
}

#[test]
fn unknown_partition_error_is_retried() {
    let mut fixture = Fixture::new();
    let (_, write) = prepare_commit(&mut fixture, V2);
    fixture.respond(&write, MarkerResult::Response(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    fixture.advance_ms(100);
    assert_eq!(fixture.take_marker_write().partitions, write.partitions);
}

#[test]
fn prepared_abort_without_partitions_completes_after_a_reload() {
    let mut fixture = Fixture::new();
    let producer = fixture.init();
    let next = fixture.end(producer, V2, false);
    assert_eq!((next.error, fixture.state()), (ErrorCode::NONE, TransactionState::CompleteAbort));
    fixture.log.pop();
    fixture.reload();
    assert_eq!(fixture.state(), TransactionState::PrepareAbort);
    fixture.advance_ms(0);
    assert_eq!(fixture.state(), TransactionState::CompleteAbort);
    assert!(fixture.take_marker_writes().is_empty());
}
