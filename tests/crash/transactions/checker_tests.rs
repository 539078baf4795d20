//! Tests the checker with a hand-written valid history and invalid variants of it.

use std::collections::BTreeMap;

use super::checker::{Anomaly, FinalLog, check};
use super::history::{History, PartitionKey, RecordId};

const A: PartitionKey = ("t", 0);
const B: PartitionKey = ("t", 1);

/// A history and its final logs, which a test may corrupt before checking.
struct Case {
    history: History,
    contents: BTreeMap<PartitionKey, FinalLog>,
}

fn value(transaction: usize, write: usize) -> Option<RecordId> {
    Some(RecordId { transaction, write })
}

impl Case {
    /// Builds a valid history. Transaction 0 commits to both partitions, transaction 1 aborts, and transaction 2
    /// requests a commit with unknown outcome. Transaction 3 is left open when a new producer instance takes over and
    /// commits transaction 4. A consumer and a client that polls the last stable offset observe the first partition.
    fn valid() -> Case {
        let mut history = History::default();
        let first = history.record_init_request("p");
        history.record_init_response(first);
        let ends = [Some((true, true)), Some((false, true)), Some((true, false)), None];
        let offsets = [(0, 0), (2, 2), (4, 4), (6, 6)];
        for ((end, offsets), transaction) in ends.into_iter().zip(offsets).zip(0..) {
            history.begin_transaction(first, false);
            for (partition, offset) in [(A, offsets.0), (B, offsets.1)] {
                let value = history.record_write_request(transaction, partition);
                history.record_write_response(value, offset);
            }
            let requested_at = history.tick();
            history.record_lso(A, requested_at, offsets.0);
            let Some((committed, has_response)) = end else { continue };
            history.record_end_request(transaction, committed);
            if has_response {
                history.record_end_response(transaction);
            }
            if committed {
                history.record_read(1, A, offsets.0, value(transaction, 0));
            }
        }
        let second = history.record_init_request("p");
        history.record_init_response(second);
        history.begin_transaction(second, false);
        let last = history.record_write_request(4, A);
        history.record_write_response(last, 8);
        history.record_end_request(4, true);
        history.record_end_response(4);
        let all = |write: usize| (0..4).map(move |n| (n as i64 * 2, value(n, write))).collect::<Vec<_>>();
        let committed = |write: usize| vec![(0, value(0, write)), (4, value(2, write))];
        let (mut a, mut b) = (
            FinalLog { all: all(0), committed: committed(0), last_stable_offset: 10, end_offset: 10 },
            FinalLog { all: all(1), committed: committed(1), last_stable_offset: 8, end_offset: 8 },
        );
        a.all.push((8, value(4, 0)));
        a.committed.push((8, value(4, 0)));
        b.all.shrink_to_fit();
        Case { history, contents: BTreeMap::from([(A, a), (B, b)]) }
    }

    fn log_mut(&mut self, partition: PartitionKey) -> &mut FinalLog {
        self.contents.get_mut(&partition).unwrap()
    }

    /// The violated rules, deduplicated.
    fn anomalies(&self) -> Vec<Anomaly> {
        let mut anomalies: Vec<Anomaly> =
            check(&self.history, &self.contents).into_iter().map(|(anomaly, _)| anomaly).collect();
        anomalies.sort();
        anomalies.dedup();
        anomalies
    }
}

/// Returns the rules violated after applying `mutate` to the valid history.
fn anomalies_after(mutate: impl FnOnce(&mut Case)) -> Vec<Anomaly> {
    let mut case = Case::valid();
    mutate(&mut case);
    case.anomalies()
}

#[test]
fn valid_history_is_accepted() {
    assert_eq!(anomalies_after(|_| {}), []);
    // The outcome of transaction 2 is unknown, so it may also be absent from all partitions.
    let absent = anomalies_after(|case| {
        case.history.reads.retain(|read| read.value != value(2, 0));
        case.contents.values_mut().for_each(|contents| {
            let _ = contents.committed.remove(1);
        });
    });
    assert_eq!(absent, []);
}

#[test]
fn phantom_and_duplicate_records_are_detected() {
    assert_eq!(anomalies_after(|case| case.log_mut(A).all.push((11, None))), [Anomaly::Phantom]);
    assert_eq!(anomalies_after(|case| case.log_mut(A).all.push((11, value(99, 0)))), [Anomaly::Phantom]);
    assert_eq!(
        anomalies_after(|case| case.log_mut(A).all.push((11, value(0, 1)))),
        [Anomaly::Phantom],
        "sent to another partition"
    );
    assert!(anomalies_after(|case| case.log_mut(A).all.push((11, value(4, 0)))).contains(&Anomaly::Duplicate));
    assert_eq!(anomalies_after(|case| case.history.record_read(2, A, 0, None)), [Anomaly::Phantom]);
}

#[test]
fn inconsistent_offsets_are_detected() {
    assert_eq!(
        anomalies_after(|case| case.log_mut(A).committed[0].0 = 1),
        [Anomaly::LostWrite, Anomaly::InconsistentOffset].sorted()
    );
    assert_eq!(
        anomalies_after(|case| case.history.transactions[1].writes[0].offset = Some(7)),
        [Anomaly::InconsistentOffset]
    );
    let moved = anomalies_after(|case| case.history.record_read(2, A, 1, value(0, 0)));
    assert_eq!(moved, [Anomaly::InconsistentOffset]);
}

#[test]
fn atomicity_violations_are_detected() {
    let lost = anomalies_after(|case| {
        let _ = case.log_mut(B).committed.remove(0);
    });
    assert_eq!(lost, [Anomaly::LostWrite]);
    assert_eq!(
        anomalies_after(|case| {
            let _ = case.log_mut(B).committed.remove(1);
        }),
        [Anomaly::TornTransaction]
    );
    assert_eq!(anomalies_after(|case| case.log_mut(B).committed.insert(1, (2, value(1, 1)))), [Anomaly::AbortedRead]);
    assert_eq!(
        anomalies_after(|case| case.log_mut(B).committed.push((6, value(3, 1)))),
        [Anomaly::AbortedRead],
        "the transaction was left open"
    );
    // An acknowledged write must be in the log even if it was aborted.
    assert_eq!(
        anomalies_after(|case| {
            let _ = case.log_mut(B).all.remove(1);
        }),
        [Anomaly::LostWrite]
    );
}

#[test]
fn early_aborted_and_skipped_reads_are_detected() {
    let early = anomalies_after(|case| case.history.reads[0].at = 2);
    assert_eq!(early, [Anomaly::EarlyRead]);
    assert!(anomalies_after(|case| case.history.record_read(2, B, 2, value(1, 1))).contains(&Anomaly::AbortedRead));
    assert_eq!(anomalies_after(|case| case.history.reads.retain(|read| read.offset > 0)), [Anomaly::SkippedRecord]);
    assert_eq!(
        anomalies_after(|case| case.history.reads.swap(0, 1)),
        [Anomaly::SkippedRecord],
        "the reads are out of order"
    );
    let twice = anomalies_after(|case| case.history.record_read(1, A, 4, value(2, 0)));
    assert_eq!(twice, [Anomaly::SkippedRecord]);
}

#[test]
fn reordered_writes_are_detected() {
    let swapped = anomalies_after(|case| {
        // The transactions ran in sequence, but their records are swapped in the log.
        case.history.transactions.iter_mut().flat_map(|txn| &mut txn.writes).for_each(|write| write.offset = None);
        case.history.reads.clear();
        let a = case.log_mut(A);
        (a.all[0].1, a.all[1].1) = (value(1, 0), value(0, 0));
        a.committed[0].0 = 2;
    });
    assert_eq!(swapped, [Anomaly::OutOfOrder]);
}

#[test]
fn requests_of_fenced_producer_are_detected() {
    let late_write = anomalies_after(|case| {
        let value = case.history.record_write_request(3, B);
        case.history.record_write_response(value, 8);
        case.log_mut(B).all.push((8, Some(value)));
    });
    assert_eq!(late_write, [Anomaly::FencedProducerSucceeded]);
    let late_commit = anomalies_after(|case| {
        case.history.record_end_request(3, true);
        case.history.record_end_response(3);
        case.log_mut(A).committed.insert(2, (6, value(3, 0)));
        case.log_mut(B).committed.push((6, value(3, 1)));
    });
    assert_eq!(late_commit, [Anomaly::AbortedRead, Anomaly::FencedProducerSucceeded]);
    // The fenced producer's write is unacknowledged, but appears in the log after the next producer instance's writes.
    let unacknowledged = anomalies_after(|case| {
        let value = case.history.record_write_request(3, A);
        case.log_mut(A).all.push((9, Some(value)));
    });
    assert_eq!(unacknowledged, [Anomaly::FencedProducerSucceeded]);
}

#[test]
fn last_stable_offset_violations_are_detected() {
    let probe = |offset| {
        anomalies_after(move |case| {
            let (requested_at, transaction) = (case.history.tick(), case.history.begin_transaction(1, false));
            let value = case.history.record_write_request(transaction, A);
            case.history.record_write_response(value, 10);
            case.log_mut(A).all.push((10, Some(value)));
            let later = case.history.tick();
            case.history.record_lso(A, requested_at, 11);
            case.history.record_lso(A, later, offset);
        })
    };
    assert_eq!(probe(11), [Anomaly::LsoPassedOpenTransaction], "the first probe preceded any open transaction");
    assert_eq!(probe(10), [Anomaly::LsoDecreased]);
    assert_eq!(anomalies_after(|case| case.history.lso_probes[2].offset = 5), [Anomaly::LsoPassedOpenTransaction]);
    assert_eq!(anomalies_after(|case| case.history.lso_probes[2].offset = 1), [Anomaly::LsoDecreased]);
    assert_eq!(anomalies_after(|case| case.log_mut(A).last_stable_offset = 6), [Anomaly::HangingTransaction]);
    let allowed = anomalies_after(|case| {
        case.history.lso_probes[3].offset = 7;
        case.history.transactions[3].may_time_out = true;
    });
    assert_eq!(allowed, [], "the coordinator may have ended the transaction");
}

trait Sorted {
    fn sorted(self) -> Self;
}

impl<const N: usize> Sorted for [Anomaly; N] {
    fn sorted(mut self) -> Self {
        self.sort();
        self
    }
}
