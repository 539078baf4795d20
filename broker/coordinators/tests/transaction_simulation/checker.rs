//! Checks the invariants of the transaction coordinator under any faults.
//!
//! - A transaction has the same outcome in every partition and in the response to its producer. It commits only if the
//!   producer requested a commit.
//! - No partition receives a marker before the outcome is committed to the coordinator's log.
//! - A logged outcome is never reversed, and is completed only after every partition has its marker.
//! - A producer ID and epoch belong to one producer instance.
//! - Every result sent to a producer is in the log that a new coordinator loads.

use std::collections::{BTreeMap, BTreeSet};

use coordinators::transaction::{Markers, TransactionMetadata, TransactionRecord, TransactionState};
use protocol::ErrorCode;

use crate::partition::{Partition, Record};

#[derive(Default)]
pub(crate) struct Checker {
    /// Whether each transaction committed, as observed by its partitions or its producer.
    outcomes: BTreeMap<u64, bool>,
    /// Transactions whose producers requested a commit.
    commit_requested: BTreeSet<u64>,
    /// The client that owns each producer ID and epoch.
    grants: BTreeMap<(i64, i16), usize>,
    pub(crate) rotations: u64,
}

impl Checker {
    /// Checks a record that is appended to the log.
    pub(crate) fn on_append(
        &mut self,
        log: &[TransactionRecord],
        record: &TransactionRecord,
        partitions: &[Partition],
    ) {
        let before = newest(log, &record.transactional_id);
        let Some(next) = &record.value else {
            assert!(before.is_some_and(|before| !before.state.is_open()), "{before:?} was removed while open");
            return;
        };
        let from = before.map(|before| before.state);
        assert!(is_valid_transition(from, next.state), "{record:?} after {before:?}");
        let Some(before) = before else { return };
        if next.producer_id == before.producer_id {
            assert!(next.producer_epoch >= before.producer_epoch, "{next:?} after {before:?}");
        } else {
            self.rotations += 1;
            assert!(before.producer_epoch >= i16::MAX - 1 && next.producer_epoch == 0, "{next:?} after {before:?}");
        }
        if matches!(next.state, TransactionState::CompleteCommit | TransactionState::CompleteAbort) {
            for index in before.partitions.values().flatten() {
                let open = partitions[*index as usize].open(before.producer_id);
                assert!(open.is_empty(), "partition {index} has no marker for {next:?}: {open:?}");
            }
        }
    }

    /// Checks a marker that a partition accepted, and the records that the marker committed or aborted.
    pub(crate) fn on_marker(&mut self, committed_log: &[TransactionRecord], marker: &Markers, ended: &[Record]) {
        let state = match marker.committed {
            true => TransactionState::PrepareCommit,
            false => TransactionState::PrepareAbort,
        };
        let is_decided = committed_log.iter().filter_map(|record| record.value.as_ref()).any(|value| {
            value.state == state
                && (value.producer_id, value.producer_epoch) == (marker.producer_id, marker.producer_epoch)
        });
        assert!(is_decided, "{marker:?} is not in the log");
        for record in ended {
            self.record_outcome(record.transaction, marker.committed);
        }
    }

    /// Records that a producer has finished writing and will commit.
    pub(crate) fn on_commit_requested(&mut self, transaction: u64) {
        self.commit_requested.insert(transaction);
    }

    /// Records the outcome that was reported to a producer.
    pub(crate) fn on_outcome_reported(&mut self, transaction: u64, committed: bool) {
        self.record_outcome(transaction, committed);
    }

    fn record_outcome(&mut self, transaction: u64, committed: bool) {
        let known = *self.outcomes.entry(transaction).or_insert(committed);
        assert_eq!(known, committed, "transaction {transaction} both committed and aborted");
        let was_requested = !committed || self.commit_requested.contains(&transaction);
        assert!(was_requested, "transaction {transaction} committed before its producer requested it");
    }

    /// Checks a producer ID and epoch that were granted to a client.
    pub(crate) fn on_producer_id_granted(&mut self, producer_id: i64, producer_epoch: i16, client: usize) {
        assert!(producer_id >= 0 && (0..i16::MAX).contains(&producer_epoch), "{producer_id} {producer_epoch}");
        let owner = *self.grants.entry((producer_id, producer_epoch)).or_insert(client);
        assert_eq!(owner, client, "{producer_id} with epoch {producer_epoch} was granted to two clients");
    }
}

/// Returns the latest metadata of a transactional ID in `log`.
pub(crate) fn newest<'a>(log: &'a [TransactionRecord], transactional_id: &str) -> Option<&'a TransactionMetadata> {
    log.iter().rfind(|record| record.transactional_id == transactional_id)?.value.as_ref()
}

/// Whether Kafka's TransactionState allows the transition.
fn is_valid_transition(from: Option<TransactionState>, to: TransactionState) -> bool {
    use TransactionState::*;
    let is_idle = matches!(from, Some(Empty | CompleteCommit | CompleteAbort));
    match to {
        Empty => is_idle || from.is_none(),
        Ongoing | PrepareAbort => is_idle || from == Some(Ongoing),
        PrepareCommit => from == Some(Ongoing),
        CompleteCommit => from == Some(PrepareCommit),
        CompleteAbort => from == Some(PrepareAbort),
        Dead | PrepareEpochFence => false,
    }
}

/// Whether a producer gives up after this error.
pub(crate) fn is_fatal(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::INVALID_TXN_STATE
    )
}
