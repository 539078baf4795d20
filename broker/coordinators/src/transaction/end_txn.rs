//! Handles EndTxn, including the detection of retries.
//!
//! Up to version 4 (KIP-98) the producer keeps its epoch, so a retry is recognized by the state alone. From version 5
//! (KIP-890) every EndTxn bumps the epoch, so a retry is recognized by the previous epoch.

use protocol::ErrorCode;

use super::metadata::{NO_PRODUCER_ID, TransactionMetadata, TransactionState};
use super::{EndTxnRequest, Rejection, TransactionVersion};

/// The outcome of EndTxn.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum EndTxnOutcome {
    /// The transaction moves to PrepareCommit or PrepareAbort, with this metadata.
    Prepared(TransactionMetadata),
    /// The request is a retry for a transaction that has already completed.
    Retry,
}

/// Validates an EndTxn request and computes its outcome.
pub(super) fn end_txn(
    current: Option<&TransactionMetadata>,
    request: &EndTxnRequest,
    wall_ms: i64,
) -> Result<EndTxnOutcome, Rejection> {
    if request.transactional_id.is_empty() {
        return Err(ErrorCode::INVALID_REQUEST.into());
    }
    let current = current.ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?;
    match request.client_transaction_version.bumps_epoch() {
        true => end_with_new_epoch(current, request, wall_ms),
        false => end_with_same_epoch(current, request, wall_ms),
    }
}

fn end_with_same_epoch(
    current: &TransactionMetadata,
    request: &EndTxnRequest,
    wall_ms: i64,
) -> Result<EndTxnOutcome, Rejection> {
    if current.producer_id != request.producer_id {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING.into());
    }
    if current.producer_epoch != request.producer_epoch {
        return Err(ErrorCode::PRODUCER_FENCED.into());
    }
    match (current.state, request.committed) {
        (TransactionState::PrepareCommit | TransactionState::PrepareAbort, _) => {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS.into())
        }
        (TransactionState::Ongoing, committed) => {
            Ok(EndTxnOutcome::Prepared(current.prepared(committed, TransactionVersion::V0, NO_PRODUCER_ID, wall_ms)))
        }
        (TransactionState::CompleteCommit, true) | (TransactionState::CompleteAbort, false) => Ok(EndTxnOutcome::Retry),
        _ => Err(ErrorCode::INVALID_TXN_STATE.into()),
    }
}

fn end_with_new_epoch(
    current: &TransactionMetadata,
    request: &EndTxnRequest,
    wall_ms: i64,
) -> Result<EndTxnOutcome, Rejection> {
    // Check for a prepared transaction before checking the producer ID, because completing that transaction may replace
    // the ID.
    if current.state.is_prepared() {
        return Err(ErrorCode::CONCURRENT_TRANSACTIONS.into());
    }
    let is_before_rotation = current.previous_producer_id == request.producer_id
        && request.producer_epoch == i16::MAX - 1
        && current.producer_epoch == 0;
    let is_retry = is_before_rotation || i32::from(current.producer_epoch) == i32::from(request.producer_epoch) + 1;
    let is_current_epoch = current.producer_epoch == request.producer_epoch;
    let may_be_retry = matches!(current.state, TransactionState::CompleteCommit | TransactionState::CompleteAbort);

    if current.producer_id != request.producer_id && !is_before_rotation {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING.into());
    }
    let is_valid_epoch = is_current_epoch || (may_be_retry && is_retry);
    if !is_valid_epoch {
        return Err(ErrorCode::PRODUCER_FENCED.into());
    }
    match (current.state, request.committed) {
        (TransactionState::Ongoing, _) => {}
        (TransactionState::CompleteCommit, true) | (TransactionState::CompleteAbort, false) if is_retry => {
            return Ok(EndTxnOutcome::Retry);
        }
        // Allow an abort when no transaction is ongoing, because the producer cannot know whether its first batch
        // started a transaction.
        (TransactionState::Empty | TransactionState::CompleteAbort, false) => {}
        (TransactionState::CompleteCommit, false) if !is_retry => {}
        _ => return Err(ErrorCode::INVALID_TXN_STATE.into()),
    }
    let next_producer_id = next_producer_id(current, request.client_transaction_version, request.fresh_producer_id)?;
    Ok(EndTxnOutcome::Prepared(current.prepared(
        request.committed,
        request.client_transaction_version,
        next_producer_id,
        wall_ms,
    )))
}

/// Computes a coordinator-initiated abort, after a timeout or when the producer reinitializes.
pub(super) fn fence(
    current: &TransactionMetadata,
    version: TransactionVersion,
    fresh_producer_id: Option<i64>,
    wall_ms: i64,
) -> Result<TransactionMetadata, Rejection> {
    let next_producer_id = next_producer_id(current, version, fresh_producer_id)?;
    Ok(current.fenced(version, next_producer_id, wall_ms))
}

/// Returns the producer ID that replaces the current one when the transaction completes, or `NO_PRODUCER_ID` if the ID
/// stays. An ID is replaced when its epochs are exhausted.
fn next_producer_id(
    current: &TransactionMetadata,
    version: TransactionVersion,
    fresh_producer_id: Option<i64>,
) -> Result<i64, Rejection> {
    match version.bumps_epoch() && current.is_epoch_exhausted() {
        true => fresh_producer_id.ok_or(Rejection::NeedsProducerId),
        false => Ok(NO_PRODUCER_ID),
    }
}
