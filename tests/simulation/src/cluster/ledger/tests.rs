//! Each kind of loss must fail a check, or the simulation would pass without meaning anything.

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const START: Duration = Duration::ZERO;

/// A ledger in which each record, given as its key and whether it is a tombstone, is committed at its index.
fn ledger(topic: &str, records: &[(u64, bool)], is_transactional: bool) -> (Ledger, TopicPartition) {
    let mut ledger = Ledger::new(|topic| match topic {
        "expiring" => Policy::Expire(MINUTE),
        "compacted" => Policy::Compact(MINUTE),
        _ => Policy::Keep,
    });
    let (partition, transaction) =
        (TopicPartition::new(topic, 0), is_transactional.then(|| ledger.begin_transaction()));
    for (offset, (key, is_tombstone)) in (0..).zip(records) {
        let value_bytes = (!is_tombstone).then_some(1);
        let id = ledger.send(Sent { partition: partition.clone(), key: *key, value_bytes, transaction, at: START });
        ledger.commit(id, offset, START).unwrap();
    }
    (ledger, partition)
}

fn read(offsets: Range<i64>, present: &[i64]) -> Read {
    Read { offsets, records: present.iter().map(|offset| (*offset, *offset as RecordId)).collect() }
}

#[test]
fn replica_must_have_each_record_at_its_offset() {
    let check = |read: Read| {
        let (mut ledger, partition) = ledger("plain", &[(0, false); 3], false);
        ledger.check_replica(&partition, &read, MINUTE).is_ok()
    };
    assert!(check(read(0..3, &[0, 1, 2])));
    assert!(!check(read(0..3, &[0, 2])), "a gap");
    assert!(!check(read(0..2, &[0, 1])), "a lost end");
    assert!(!check(read(1..3, &[1, 2])), "a lost start");
    assert!(!check(Read { offsets: 0..3, records: [(0, 0), (1, 2), (2, 1)].into() }), "reordered");
    assert!(!check(Read { offsets: 0..4, records: [(0, 0), (1, 1), (2, 2), (3, 2)].into() }), "a duplicate");
}

#[test]
fn log_start_moves_only_by_retention_or_deletion_and_never_back() {
    let (mut ledger, partition) = ledger("expiring", &[(0, false); 3], false);
    assert!(
        ledger.check_start(&partition, 2, MINUTE / 2).is_err() && ledger.check_start(&partition, 2, MINUTE).is_ok()
    );
    ledger.request_deletion(&partition, 2);
    assert!(ledger.check_start(&partition, 2, START).is_ok() && ledger.check_start(&partition, 3, START).is_err());
    assert!(ledger.check_replica(&partition, &read(0..3, &[0, 1, 2]), START).is_ok());
    ledger.confirm_deletion(&partition, 2);
    assert!(ledger.check_replica(&partition, &read(0..3, &[0, 1, 2]), START).is_err());
}

#[test]
fn compaction_keeps_the_last_value_and_no_deleted_one() {
    let check = |present: &[i64], now| {
        let (mut ledger, partition) = ledger("compacted", &[(1, false), (1, false), (2, false), (2, true)], false);
        ledger.check_replica(&partition, &read(0..4, present), now).is_ok()
    };
    assert!(check(&[1, 3], START) && check(&[1], MINUTE));
    assert!(!check(&[0, 3], MINUTE), "the last value is lost");
    assert!(!check(&[1], START), "the tombstone went early");
    assert!(!check(&[1, 2], MINUTE), "the deleted key is back");
}

#[test]
fn transaction_is_read_whole_and_only_after_its_commit_was_requested() {
    let check = |state, present: &[i64]| {
        let (mut ledger, partition) = ledger("plain", &[(0, false); 2], true);
        ledger.transactions[0] = state;
        ledger.check_read(&partition, &read(0..3, present), START).is_ok()
    };
    assert!(
        check(Transaction::InDoubt, &[0, 1]) && check(Transaction::InDoubt, &[]) && !check(Transaction::InDoubt, &[0])
    );
    assert!(!check(Transaction::Open, &[0, 1]) && !check(Transaction::Aborted, &[0, 1]));
    assert!(!check(Transaction::Committed(START), &[]));
}

#[test]
fn restore_is_a_prefix_with_all_that_preceded_the_request() {
    let check = |is_transactional, read: Read, requested_at| {
        let (mut ledger, partition) = ledger("plain", &[(0, false); 3], is_transactional);
        ledger.transactions.fill(Transaction::Committed(START));
        ledger.check_restore(&[(partition, read)].into(), requested_at, MINUTE).is_ok()
    };
    assert!(check(false, read(0..2, &[0, 1]), START) && !check(false, read(0..2, &[0, 1]), MINUTE));
    assert!(!check(false, read(0..3, &[0, 2]), START), "a gap");
    assert!(check(true, read(0..2, &[]), START) && !check(true, read(0..2, &[0, 1]), START));
}

#[test]
fn committed_offset_does_not_go_back() {
    let commits = Commits { acknowledged: vec![(3, START), (5, START)], in_doubt: [7].into() };
    assert_eq!([-1, 3, 5, 7].map(|offset| commits.check(offset).is_ok()), [false, false, true, true]);
}
