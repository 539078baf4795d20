//! Writes transaction markers, with one attempt in flight per transaction, until every partition has acknowledged its
//! marker.
//!
//! An attempt is retried only after its result has arrived, never on a timeout. Otherwise a delayed marker could
//! arrive after the next transaction of the same epoch has started, and end that transaction.

use protocol::ErrorCode;

use super::config::{MARKER_RETRY_MAX_MS, MARKER_RETRY_MIN_MS};
use super::metadata::{Partitions, TransactionMetadata, TransactionState};
use super::registry::OpenTransaction;
use super::{MarkerAttempt, MarkerResult, Markers, MarkersWritten};

/// What the coordinator does after an attempt to write a transaction marker to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MarkerOutcome {
    /// The marker is written or is not needed.
    Done,
    /// The write must be retried.
    Retry,
    /// A newer coordinator has taken over and will write the marker.
    Superseded,
}

fn classify(result: MarkerResult) -> MarkerOutcome {
    let MarkerResult::Response(error) = result else { return MarkerOutcome::Done };
    match error {
        ErrorCode::NONE => MarkerOutcome::Done,
        // No marker is needed, because the partition has no open records of this transaction: either the producer
        // cannot have written any, or a later epoch has already ended the transaction there.
        ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT
        | ErrorCode::UNSUPPORTED_VERSION
        | ErrorCode::INVALID_PRODUCER_EPOCH => MarkerOutcome::Done,
        ErrorCode::TRANSACTION_COORDINATOR_FENCED => MarkerOutcome::Superseded,
        _ => MarkerOutcome::Retry,
    }
}

/// The state of a transaction's marker writes after the result of an attempt has arrived.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MarkerProgress {
    /// The result belongs to an older attempt.
    Stale,
    /// All markers are written.
    Complete,
    /// Retry after this backoff.
    RetryAfterMs(u64),
    /// A newer coordinator has taken over and will finish the writes.
    Superseded,
}

/// Updates a transaction's unwritten markers from the result of a write attempt.
pub(super) fn apply_results(open: &mut OpenTransaction, written: &MarkersWritten) -> MarkerProgress {
    if open.attempt != Some(written.attempt) {
        return MarkerProgress::Stale;
    }
    open.attempt = None;
    let mut superseded = false;
    for (topic, partition, result) in &written.results {
        match classify(*result) {
            MarkerOutcome::Done => remove(&mut open.unwritten, topic, *partition),
            MarkerOutcome::Superseded => superseded = true,
            MarkerOutcome::Retry => {}
        }
    }
    if open.unwritten.is_empty() {
        return MarkerProgress::Complete;
    }
    if superseded {
        return MarkerProgress::Superseded;
    }
    let backoff_ms = MARKER_RETRY_MIN_MS.saturating_mul(1 << open.failures.min(16)).min(MARKER_RETRY_MAX_MS);
    open.failures = open.failures.saturating_add(1);
    MarkerProgress::RetryAfterMs(backoff_ms)
}

fn remove(partitions: &mut Partitions, topic: &str, partition: i32) {
    if let Some(indexes) = partitions.get_mut(topic) {
        indexes.remove(&partition);
        if indexes.is_empty() {
            partitions.remove(topic);
        }
    }
}

/// Builds the marker write for the partitions that have no marker yet.
pub(super) fn build_markers(
    transactional_id: &str,
    prepared: &TransactionMetadata,
    unwritten: &Partitions,
    attempt: MarkerAttempt,
    coordinator_epoch: i32,
) -> Markers {
    Markers {
        attempt,
        transactional_id: transactional_id.to_owned(),
        producer_id: prepared.producer_id,
        producer_epoch: prepared.producer_epoch,
        coordinator_epoch,
        committed: prepared.state == TransactionState::PrepareCommit,
        transaction_version: prepared.client_transaction_version,
        partitions: unwritten.clone(),
    }
}
