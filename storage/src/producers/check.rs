//! Validates producer batches and transaction markers by the rules of Kafka's partition leader.

use protocol::records::Batch;

use super::verification::Applicant;
use super::{Producer, Producers, TransactionCheck, Verification, Written};
use crate::AppendError;
use crate::transactions::TxnMarker;
use crate::validate::AppendOrigin;

/// The first transaction version in which every marker bumps the producer epoch (KIP-890).
const EPOCH_BUMP_VERSION: i8 = 2;

/// The result of a successful sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sequence {
    /// The batch is the next in sequence.
    New,
    /// The batch is already in the log.
    Duplicate {
        /// The offset of the original batch's first record.
        base_offset: i64,
        /// The offset of the original batch's last record.
        last_offset: i64,
        /// The original batch's timestamp, for topics with LogAppendTime.
        timestamp: i64,
    },
}

impl Producers {
    /// Checks a batch against its producer's state. Batches from coordinators have no sequence numbers.
    pub(crate) fn check(
        &self,
        batch: &Batch<'_>,
        origin: AppendOrigin,
        check: TransactionCheck,
    ) -> Result<Sequence, AppendError> {
        let (producer_id, epoch) = (batch.producer_id(), batch.producer_epoch());
        let known = self.producers.get(&producer_id);
        let same_epoch = known.filter(|known| known.epoch == epoch);
        if origin.is_client()
            && let Some(written) = same_epoch.and_then(|known| known.find(batch))
        {
            return Ok(Sequence::Duplicate {
                base_offset: written.last_offset - i64::from(written.offset_delta),
                last_offset: written.last_offset,
                timestamp: written.timestamp,
            });
        }
        let is_open = same_epoch.is_some_and(|known| known.txn_first_offset.is_some());
        if batch.is_transactional() && !is_open {
            self.check_begin(producer_id, check)?;
        }
        if let Some(known) = known.filter(|known| epoch < known.epoch) {
            return Err(AppendError::InvalidProducerEpoch { producer_id, epoch, current: known.epoch });
        }
        if origin.is_client() {
            self.check_sequence(known, batch)?;
        }
        if !batch.is_transactional() && known.is_some_and(|known| known.txn_first_offset.is_some()) {
            let reason = "a non-transactional batch was sent while a transaction is open in this partition";
            return Err(AppendError::InvalidTxnState { producer_id, reason });
        }
        Ok(Sequence::New)
    }

    /// Whether a transaction may begin in this log.
    fn check_begin(&self, producer_id: i64, check: TransactionCheck) -> Result<(), AppendError> {
        if !self.verifications.allow(producer_id, check) {
            let reason = "no transaction is open in this partition, and none was verified since the last marker";
            return Err(AppendError::InvalidTxnState { producer_id, reason });
        }
        if self.open.len() >= self.limit {
            return Err(AppendError::TooManyTransactions { limit: self.limit });
        }
        Ok(())
    }

    fn check_sequence(&self, known: Option<&Producer>, batch: &Batch<'_>) -> Result<(), AppendError> {
        let (producer_id, sequence) = (batch.producer_id(), batch.base_sequence());
        let out_of_order = |expected| AppendError::OutOfOrderSequence { producer_id, sequence, expected };
        let has_batches = known.is_some_and(|known| !known.batches.is_empty());
        if let Some(highest) = self.verifications.highest_sequence(producer_id, has_batches)
            && sequence > highest
        {
            return Err(out_of_order(highest));
        }
        // Accept any sequence from an unknown producer, because its earlier batches may have expired.
        let Some(known) = known else { return Ok(()) };
        // Earlier batches without an epoch do not determine the next sequence.
        if known.epoch < 0 {
            return Ok(());
        }
        let last = known.batches.back().filter(|_| known.epoch == batch.producer_epoch());
        let expected = last.map_or(0, |written| after(written.last_sequence));
        if sequence == expected { Ok(()) } else { Err(out_of_order(expected)) }
    }

    /// Starts verifying that a producer may open a transaction on this partition.
    pub(crate) fn verify(&mut self, applicant: Applicant, now_ms: i64) -> Result<Verification, AppendError> {
        let Applicant { producer_id, epoch, .. } = applicant;
        match self.producers.get(&producer_id) {
            Some(known) if epoch < known.epoch => {
                Err(AppendError::InvalidProducerEpoch { producer_id, epoch, current: known.epoch })
            }
            Some(known) if epoch == known.epoch && known.txn_first_offset.is_some() => Ok(Verification::Ongoing),
            _ if self.open.len() >= self.limit => Err(AppendError::TooManyTransactions { limit: self.limit }),
            _ => Ok(Verification::Needed(self.verifications.begin(applicant, now_ms))),
        }
    }
}

impl Producer {
    /// Finds a retained batch with the same sequence range.
    fn find(&self, batch: &Batch<'_>) -> Option<&Written> {
        let sequences = (batch.base_sequence(), batch.last_sequence());
        self.batches.iter().find(|written| (written.first_sequence, written.last_sequence) == sequences)
    }
}

/// Checks whether a marker may be appended. A repeated marker is accepted and ends no transaction.
pub(crate) fn check_marker(producers: &Producers, marker: &TxnMarker) -> Result<(), AppendError> {
    let TxnMarker { producer_id, producer_epoch: epoch, coordinator_epoch, .. } = *marker;
    let Some(known) = producers.producers.get(&producer_id) else { return Ok(()) };
    let is_late = if marker.transaction_version >= EPOCH_BUMP_VERSION {
        // The coordinator resends a marker after a restart or a lost response.
        let is_again = epoch == known.epoch && known.txn_first_offset.is_none();
        epoch <= known.epoch && !is_again
    } else {
        epoch < known.epoch
    };
    if is_late {
        return Err(AppendError::InvalidProducerEpoch { producer_id, epoch, current: known.epoch });
    }
    if coordinator_epoch < known.coordinator_epoch {
        let current = known.coordinator_epoch;
        return Err(AppendError::TransactionCoordinatorFenced { producer_id, coordinator_epoch, current });
    }
    Ok(())
}

fn after(sequence: i32) -> i32 {
    if sequence == i32::MAX { 0 } else { sequence + 1 }
}
