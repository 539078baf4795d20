//! Validates producer batches and transaction markers by the rules of Kafka's partition leader.

use protocol::records::Batch;

use super::verification::VerificationRequest;
use super::{BatchMetadata, ProducerEntry, ProducerStates, TransactionCheck, Verification};
use crate::AppendError;
use crate::batch_validation::AppendOrigin;

/// The first transaction version in which every marker bumps the producer epoch (KIP-890).
const EPOCH_BUMP_VERSION: i8 = 2;

/// A coordinator's decision to commit or abort a producer's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnMarker {
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch. With transaction version 2, it is one higher than in the transaction's batches.
    pub producer_epoch: i16,
    /// The transaction coordinator's epoch, which is the leader epoch of its `__transaction_state` partition.
    pub coordinator_epoch: i32,
    /// True for commit, false for abort.
    pub committed: bool,
    /// The transaction version: 2 if every marker bumps the producer epoch (KIP-890, KIP-1228), otherwise 0 or 1.
    pub transaction_version: i8,
}

/// The result of a successful sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SequenceCheck {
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

impl ProducerStates {
    /// Checks a batch's producer epoch, transaction state and sequence numbers against its producer's state. The
    /// sequence and duplicate checks apply only to client batches, because coordinators write no sequence numbers.
    pub(crate) fn check(
        &self,
        batch: &Batch<'_>,
        origin: AppendOrigin,
        check: TransactionCheck,
    ) -> Result<SequenceCheck, AppendError> {
        let (producer_id, epoch) = (batch.producer_id(), batch.producer_epoch());
        let producer = self.producers.get(&producer_id);
        let same_epoch = producer.filter(|producer| producer.epoch == epoch);
        if origin.is_client()
            && let Some(original) = same_epoch.and_then(|producer| producer.find_duplicate(batch))
        {
            return Ok(SequenceCheck::Duplicate {
                base_offset: original.last_offset - i64::from(original.offset_delta),
                last_offset: original.last_offset,
                timestamp: original.timestamp,
            });
        }
        let is_open = same_epoch.is_some_and(|producer| producer.txn_first_offset.is_some());
        if batch.is_transactional() && !is_open {
            self.check_txn_start(producer_id, check)?;
        }
        if let Some(producer) = producer.filter(|producer| epoch < producer.epoch) {
            return Err(AppendError::InvalidProducerEpoch { producer_id, epoch, current: producer.epoch });
        }
        if origin.is_client() {
            self.check_sequence(producer, batch)?;
        }
        if !batch.is_transactional() && producer.is_some_and(|producer| producer.txn_first_offset.is_some()) {
            let reason = "a non-transactional batch was sent while a transaction is open in this partition";
            return Err(AppendError::InvalidTxnState { producer_id, reason });
        }
        Ok(SequenceCheck::New)
    }

    /// Checks that a producer may open a transaction in this log.
    fn check_txn_start(&self, producer_id: i64, check: TransactionCheck) -> Result<(), AppendError> {
        if !self.verifications.allows_txn_start(producer_id, check) {
            let reason = "no transaction is open in this partition, and none was verified since the last marker";
            return Err(AppendError::InvalidTxnState { producer_id, reason });
        }
        if self.open_txns.len() >= self.limit {
            return Err(AppendError::TooManyTransactions { limit: self.limit });
        }
        Ok(())
    }

    fn check_sequence(&self, producer: Option<&ProducerEntry>, batch: &Batch<'_>) -> Result<(), AppendError> {
        let (producer_id, sequence) = (batch.producer_id(), batch.base_sequence());
        let out_of_order = |expected| AppendError::OutOfOrderSequence { producer_id, sequence, expected };
        let has_batches = producer.is_some_and(|producer| !producer.batches.is_empty());
        if let Some(highest) = self.verifications.max_allowed_sequence(producer_id, has_batches)
            && sequence > highest
        {
            return Err(out_of_order(highest));
        }
        // Accept any sequence from an unknown producer, because its earlier batches may have expired.
        let Some(producer) = producer else { return Ok(()) };
        // Accept any sequence if the producer's earlier batches had no producer epoch.
        if producer.epoch < 0 {
            return Ok(());
        }
        let last = producer.batches.back().filter(|_| producer.epoch == batch.producer_epoch());
        let expected = last.map_or(0, |metadata| next_sequence(metadata.last_sequence));
        if sequence == expected { Ok(()) } else { Err(out_of_order(expected)) }
    }

    /// Starts the KIP-890 check that the transaction coordinator has added this partition to the producer's
    /// transaction. Returns `Ongoing` if the transaction is already open here, so that the coordinator need not be
    /// asked.
    pub(crate) fn start_verification(
        &mut self,
        request: VerificationRequest,
        now_ms: i64,
    ) -> Result<Verification, AppendError> {
        let VerificationRequest { producer_id, epoch, .. } = request;
        match self.producers.get(&producer_id) {
            Some(producer) if epoch < producer.epoch => {
                Err(AppendError::InvalidProducerEpoch { producer_id, epoch, current: producer.epoch })
            }
            Some(producer) if epoch == producer.epoch && producer.txn_first_offset.is_some() => {
                Ok(Verification::Ongoing)
            }
            _ if self.open_txns.len() >= self.limit => Err(AppendError::TooManyTransactions { limit: self.limit }),
            _ => Ok(Verification::Needed(self.verifications.start(request, now_ms))),
        }
    }
}

impl ProducerEntry {
    /// Finds a batch with the same first and last sequence number among the producer's most recent batches.
    fn find_duplicate(&self, batch: &Batch<'_>) -> Option<&BatchMetadata> {
        let sequences = (batch.base_sequence(), batch.last_sequence());
        self.batches.iter().find(|retained| (retained.first_sequence, retained.last_sequence) == sequences)
    }
}

/// Checks that neither the producer epoch nor the coordinator epoch of a transaction marker is fenced. A repeat of a
/// marker that is already in the log is accepted, and has no effect.
pub(crate) fn check_marker(producers: &ProducerStates, marker: &TxnMarker) -> Result<(), AppendError> {
    let TxnMarker { producer_id, producer_epoch: epoch, coordinator_epoch, .. } = *marker;
    let Some(producer) = producers.producers.get(&producer_id) else { return Ok(()) };
    let is_fenced = if marker.transaction_version >= EPOCH_BUMP_VERSION {
        // Every marker bumps the epoch, so one with the current epoch is normally stale. But if no transaction is open,
        // accept it as a retry: the coordinator resends a marker after a restart or a lost response.
        let is_retry = epoch == producer.epoch && producer.txn_first_offset.is_none();
        epoch <= producer.epoch && !is_retry
    } else {
        epoch < producer.epoch
    };
    if is_fenced {
        return Err(AppendError::InvalidProducerEpoch { producer_id, epoch, current: producer.epoch });
    }
    if coordinator_epoch < producer.coordinator_epoch {
        let current = producer.coordinator_epoch;
        return Err(AppendError::TransactionCoordinatorFenced { producer_id, coordinator_epoch, current });
    }
    Ok(())
}

fn next_sequence(sequence: i32) -> i32 {
    if sequence == i32::MAX { 0 } else { sequence + 1 }
}
