//! Tests of transaction timeouts and transactional ID expiration.

use super::*;

const V0: TransactionVersion = TransactionVersion::V0;
const V2: TransactionVersion = TransactionVersion::V2;
const DAY_MS: u64 = 24 * 3_600_000;

#[test]
fn a_transaction_that_runs_too_long_is_aborted() {
    for version in [V0, V2] {
        let mut fixture = Fixture::with_version(version);
        let producer = fixture.init();
        fixture.add(producer, version, 0);
        fixture.advance_ms(59_999);
        fixture.add(producer, version, 1);
        assert_eq!(fixture.state(), TransactionState::Ongoing, "adding partitions does not extend the timeout");
        fixture.advance_ms(10_001);
        assert_eq!(fixture.state(), TransactionState::PrepareAbort);
        let write = fixture.write_markers();
        assert_eq!((write.committed, write.producer_epoch), (false, 1), "the producer is fenced");
        assert_eq!(fixture.machine.totals().timeouts, 1);
        assert_eq!(fixture.add(producer, version, 0), ErrorCode::PRODUCER_FENCED);
        assert!(fixture.end(producer, version, true).error.is_error());
    }
}

#[test]
fn transaction_timeout_continues_across_a_reload() {
    let mut fixture = Fixture::new();
    let producer = fixture.init();
    fixture.add(producer, V2, 0);
    fixture.advance_ms(30_000);
    fixture.reload();
    fixture.advance_ms(29_000);
    assert_eq!(fixture.state(), TransactionState::Ongoing);
    fixture.advance_ms(11_001);
    assert_eq!(fixture.state(), TransactionState::PrepareAbort);
}

#[test]
fn backward_clock_step_extends_a_transaction_by_at_most_its_timeout() {
    let mut fixture = Fixture::new();
    let producer = fixture.init();
    fixture.add(producer, V2, 0);
    fixture.now.wall_ms -= 3_600_000;
    fixture.reload();
    fixture.advance_ms(u64::from(TIMEOUT_MS.unsigned_abs()) + 10_000);
    assert_eq!(fixture.state(), TransactionState::PrepareAbort);
}

#[test]
fn timeout_abort_at_the_last_epoch_waits_for_a_new_producer_id() {
    let mut fixture = Fixture::new();
    fixture.init();
    let last = fixture.skip_to_epoch(i16::MAX - 1);
    fixture.add(last, V2, 0);
    fixture.advance_ms(70_000);
    assert_eq!((fixture.state(), fixture.effects.len()), (TransactionState::Ongoing, 1));
    assert_eq!(fixture.effects.pop(), Some(TransactionEffect::ProducerIdNeeded));
    fixture.advance_ms(10_000);
    assert_eq!(fixture.effects.pop(), Some(TransactionEffect::ProducerIdNeeded), "the id is requested again");
    assert_eq!(fixture.call(TransactionRequest::ProducerId(555)), TransactionResponse::Acknowledged);
    fixture.advance_ms(10_000);
    assert_eq!(fixture.write_markers().producer_epoch, i16::MAX);
    assert_eq!((fixture.metadata().producer_id, fixture.metadata().producer_epoch), (555, 0));
}

#[test]
fn many_timeouts_are_handled_in_bounded_steps() {
    let mut fixture = Fixture::new();
    for number in 0..200 {
        let transactional_id = format!("id-{number}");
        let request = InitProducerIdRequest {
            transactional_id: transactional_id.clone(),
            fresh_producer_id: Some(number),
            ..init_request()
        };
        fixture.call(TransactionRequest::InitProducerId(request));
        let request = AddPartitionsRequest { transactional_id, ..add_request(producer(number, 0), V2, 0) };
        assert_eq!(
            fixture.call(TransactionRequest::AddPartitions(request)),
            TransactionResponse::AddPartitions(ErrorCode::NONE)
        );
    }
    fixture.now.monotonic_ms += 70_000;
    fixture.expire();
    assert_eq!(fixture.machine.counts().prepared, config::DUE_PER_STEP);
    fixture.advance_ms(0);
    assert_eq!((fixture.machine.counts().prepared, fixture.take_marker_writes().len()), (200, 200));
}

#[test]
fn idle_transactional_id_expires() {
    let mut fixture = Fixture::new();
    fixture.init();
    fixture.advance_ms(7 * DAY_MS - 2 * 3_600_000);
    assert_eq!(fixture.machine.counts().transactional_ids, 1);
    let producer = fixture.init();
    fixture.run_transaction(producer, V2, true);
    fixture.advance_ms(7 * DAY_MS - 2 * 3_600_000);
    assert_eq!(fixture.machine.counts().transactional_ids, 1, "the id was used recently");
    fixture.advance_ms(3 * 3_600_000);
    assert_eq!(fixture.machine.counts().transactional_ids, 0);
    assert_eq!(fixture.log.last().map(|record| record.value.is_none()), Some(true), "a tombstone");
    assert_eq!(fixture.machine.totals().expirations, 1);
    fixture.reload();
    assert_eq!(fixture.init_with_producer(100, 2), super::producer(101, 0));
}

#[test]
fn id_with_an_open_transaction_does_not_expire() {
    let mut fixture = Fixture::new();
    let producer = fixture.init();
    fixture.add(producer, V2, 0);
    fixture.end(producer, V2, true);
    fixture.advance_ms(30 * DAY_MS);
    assert_eq!(fixture.state(), TransactionState::PrepareCommit);
}

#[test]
fn backward_clock_step_expires_no_ids() {
    let mut fixture = Fixture::new();
    fixture.init();
    fixture.now.wall_ms -= i64::try_from(30 * DAY_MS).unwrap();
    fixture.advance_ms(3 * 3_600_000);
    assert_eq!(fixture.machine.counts().transactional_ids, 1);
}
