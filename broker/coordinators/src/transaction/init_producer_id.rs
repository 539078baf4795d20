//! Handles InitProducerId (KIP-98): assigns a producer ID and epoch, which fences older instances of the producer.
//!
//! A producer that sends its current ID and epoch keeps the ID with a bumped epoch (KIP-360).

use protocol::ErrorCode;

use super::config::{MAX_TRANSACTIONAL_ID_BYTES, TransactionConfig};
use super::metadata::{NO_PRODUCER_EPOCH, NO_PRODUCER_ID, TransactionMetadata, TransactionState, is_epoch_exhausted};
use super::{InitProducerIdRequest, Rejection};

/// The outcome of InitProducerId.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum InitOutcome {
    /// The producer gets the ID and epoch in this metadata.
    Granted(TransactionMetadata),
    /// An ongoing transaction must be aborted first, and the producer must retry.
    Fence,
}

/// Runs the checks that do not depend on the transactional ID's state.
pub(super) fn validate(request: &InitProducerIdRequest, config: &TransactionConfig) -> Result<(), ErrorCode> {
    let has_id = request.producer_id != NO_PRODUCER_ID;
    let has_epoch = request.producer_epoch != NO_PRODUCER_EPOCH;
    let id_bytes = 1..=MAX_TRANSACTIONAL_ID_BYTES;
    if has_id != has_epoch || !id_bytes.contains(&request.transactional_id.len()) {
        Err(ErrorCode::INVALID_REQUEST)
    } else if request.timeout_ms <= 0 || request.timeout_ms > config.max_timeout_ms {
        Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT)
    } else {
        Ok(())
    }
}

/// Initializes an unknown transactional ID. The request is accepted even if it carries a producer ID and epoch, because
/// they may date from before the transactional ID expired.
pub(super) fn create(request: &InitProducerIdRequest, wall_ms: i64) -> Result<InitOutcome, Rejection> {
    let producer_id = request.fresh_producer_id.ok_or(Rejection::NeedsProducerId)?;
    Ok(InitOutcome::Granted(TransactionMetadata::new(producer_id, request.timeout_ms, wall_ms)))
}

/// Reinitializes an existing transactional ID.
pub(super) fn reinitialize(
    current: &TransactionMetadata,
    request: &InitProducerIdRequest,
    wall_ms: i64,
) -> Result<InitOutcome, Rejection> {
    let expected = (request.producer_id != NO_PRODUCER_ID).then_some((request.producer_id, request.producer_epoch));
    if current.state.is_prepared() {
        return Err(ErrorCode::CONCURRENT_TRANSACTIONS.into());
    }
    if expected.is_some_and(|(producer_id, epoch)| !is_same_producer(current, producer_id, epoch)) {
        return Err(ErrorCode::PRODUCER_FENCED.into());
    }
    if current.state == TransactionState::Ongoing {
        return Ok(InitOutcome::Fence);
    }
    let timeout_ms = request.timeout_ms;
    let Some((_, expected_epoch)) = expected else {
        if current.is_epoch_exhausted() {
            let producer_id = request.fresh_producer_id.ok_or(Rejection::NeedsProducerId)?;
            return Ok(InitOutcome::Granted(current.with_producer_id(
                producer_id,
                NO_PRODUCER_EPOCH,
                timeout_ms,
                wall_ms,
            )));
        }
        return Ok(InitOutcome::Granted(current.with_epoch(
            current.producer_epoch + 1,
            NO_PRODUCER_EPOCH,
            timeout_ms,
            wall_ms,
        )));
    };
    if expected_epoch == current.producer_epoch {
        let last_epoch = current.producer_epoch;
        if current.is_epoch_exhausted() {
            let producer_id = request.fresh_producer_id.ok_or(Rejection::NeedsProducerId)?;
            return Ok(InitOutcome::Granted(current.with_producer_id(producer_id, last_epoch, timeout_ms, wall_ms)));
        }
        Ok(InitOutcome::Granted(current.with_epoch(last_epoch + 1, last_epoch, timeout_ms, wall_ms)))
    } else if expected_epoch == current.last_producer_epoch {
        // The producer is retrying after a lost response. It cannot be a fenced instance, because `last_producer_epoch`
        // is cleared when another instance initializes.
        Ok(InitOutcome::Granted(current.with_epoch(current.producer_epoch, expected_epoch, timeout_ms, wall_ms)))
    } else {
        Err(ErrorCode::PRODUCER_FENCED.into())
    }
}

/// Whether a request can come from the current producer. The request must carry the current producer ID, or the
/// previous ID with an exhausted epoch. The latter happens if the response with the new ID was lost.
fn is_same_producer(current: &TransactionMetadata, producer_id: i64, epoch: i16) -> bool {
    producer_id == current.producer_id || (producer_id == current.previous_producer_id && is_epoch_exhausted(epoch))
}
