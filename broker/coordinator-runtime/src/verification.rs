//! Verifies that a partition is part of a producer's transaction before the first write to it (KIP-890).
//!
//! The partition issues a verification guard, the transaction coordinator is queried, and the records are appended with
//! the guard. A transaction marker written in between invalidates the guard. Older clients send AddPartitionsToTxn
//! beforehand, so the coordinator only verifies the partition; newer clients add it implicitly by writing.

use std::sync::Arc;

use coordinators::transaction::{
    AddPartitionsRequest, Partitions, TransactionRequest, TransactionResponse, TransactionVersion,
};
use foundation::disk_pool::WriterClass;
use foundation::error::{AppendRejection, append_failure};
use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use partition::{Partition, begin_verifications};
use protocol::ErrorCode;
use storage::{TransactionCheck, Verification, VerificationRequest};

use super::partition_errors::{PartitionCodes, same_code_for_all};
use super::transaction::TransactionCoordinators;
use super::txn_rpcs;

/// The level of transaction support in the producing client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TxnSupport {
    /// Adds partitions explicitly and treats INVALID_TXN_STATE as a signal to abort.
    Legacy,
    /// Like `Legacy`, but the client also understands the TRANSACTION_ABORTABLE error.
    Abortable,
    /// Adds partitions implicitly by writing, and uses a new epoch for each transaction.
    ImplicitAdd,
}

/// A transactional producer that wants to write.
pub struct TxnProducer {
    pub transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub txn_support: TxnSupport,
    /// The class whose blocking-thread limit applies to this producer's disk I/O.
    pub writer_class: WriterClass,
}

/// The proof of verification to pass to the append, or the error with which to reject the records.
pub type VerificationResult = Result<TransactionCheck, ErrorCode>;

impl TransactionCoordinators {
    /// Verifies that each partition is in the producer's transaction, or adds it. Each partition comes with the first
    /// sequence number to be written to it. Waits up to `add.partitions.to.txn.retry.backoff.max.ms` for the previous
    /// transaction to complete.
    pub fn verify_partitions<'a>(
        &'a self,
        producer: &'a TxnProducer,
        targets: &'a [(Arc<Partition>, i32)],
    ) -> BoxFuture<'a, Vec<VerificationResult>> {
        Box::pin(async move {
            let is_implicit_add = producer.txn_support == TxnSupport::ImplicitAdd;
            if !is_implicit_add && !self.cluster.config().transaction_partition_verification {
                return targets.iter().map(|_| Ok(TransactionCheck::Off)).collect();
            }
            let attempt = || self.try_verify(producer, targets);
            let is_completing =
                |results: &Vec<VerificationResult>| results.contains(&Err(ErrorCode::CONCURRENT_TRANSACTIONS));
            let (backoff, max_wait) = self.cluster.config().add_partitions_backoff;
            self.retry_while_concurrent(backoff, max_wait, attempt, is_completing).await
        })
    }

    async fn try_verify(&self, producer: &TxnProducer, targets: &[(Arc<Partition>, i32)]) -> Vec<VerificationResult> {
        let verification_request = |(partition, sequence): &(Arc<Partition>, i32)| {
            let verification_request = VerificationRequest {
                producer_id: producer.producer_id,
                epoch: producer.producer_epoch,
                sequence: *sequence,
                supports_epoch_bump: producer.txn_support == TxnSupport::ImplicitAdd,
            };
            (Arc::clone(partition), verification_request)
        };
        let verifications =
            begin_verifications(producer.writer_class, targets.iter().map(verification_request).collect()).await;
        let mut unverified = Partitions::new();
        for ((partition, _), verification) in targets.iter().zip(&verifications) {
            if let Ok(Verification::Needed(_)) = verification {
                unverified.entry(partition.topic().to_owned()).or_default().insert(partition.key().1);
            }
        }
        let codes = if unverified.is_empty() {
            PartitionCodes::new()
        } else {
            self.query_coordinator(producer, unverified).await
        };
        let to_result = |((partition, _), verification): (&(Arc<Partition>, i32), _)| match verification {
            Ok(Verification::Ongoing) => Ok(TransactionCheck::Ongoing),
            Ok(Verification::Needed(guard)) => {
                let key = (partition.topic().to_owned(), partition.key().1);
                match codes.get(&key).copied().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR) {
                    ErrorCode::NONE => Ok(TransactionCheck::Verified(guard)),
                    code => Err(producer_error_code(code, producer.txn_support)),
                }
            }
            Err(error) => Err(append_failure(partition, &AppendRejection::Log(error)).code),
        };
        targets.iter().zip(verifications).map(to_result).collect()
    }

    async fn query_coordinator(&self, producer: &TxnProducer, partitions: Partitions) -> PartitionCodes {
        let is_implicit_add = producer.txn_support == TxnSupport::ImplicitAdd;
        let request = AddPartitionsRequest {
            transactional_id: producer.transactional_id.clone(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            partitions,
            client_transaction_version: if is_implicit_add { TransactionVersion::V2 } else { TransactionVersion::V0 },
            supports_producer_fenced: true,
        };
        match self.remote_coordinator(&request.transactional_id) {
            Some(broker_id) => txn_rpcs::add_or_verify(&self.cluster, broker_id, request, !is_implicit_add).await,
            None => self.add_or_verify(request, !is_implicit_add).await,
        }
    }

    /// Asks the local transaction coordinator to add the partitions or, with `verify_only`, to confirm that they were
    /// already added.
    pub fn add_or_verify(&self, request: AddPartitionsRequest, verify_only: bool) -> BoxFuture<'_, PartitionCodes> {
        Box::pin(async move {
            let (id, partitions) = (request.transactional_id.clone(), request.partitions.clone());
            let for_all_partitions = |code| same_code_for_all(&partitions, code);
            let request = match verify_only {
                true => TransactionRequest::VerifyPartitions(request),
                false => TransactionRequest::AddPartitions(request),
            };
            match self.send_request(&id, request).await {
                Ok(TransactionResponse::AddPartitions(code)) => for_all_partitions(code),
                Ok(TransactionResponse::VerifyPartitions(topics)) => {
                    let topic_codes = |(topic, codes): (String, Vec<(i32, ErrorCode)>)| {
                        codes.into_iter().map(move |(index, code)| ((topic.clone(), index), code))
                    };
                    topics.into_iter().flat_map(topic_codes).collect_map()
                }
                Ok(_) => for_all_partitions(ErrorCode::UNKNOWN_SERVER_ERROR),
                Err(code) => for_all_partitions(code),
            }
        })
    }
}

/// Maps a coordinator's error code to the one that producers expect from a partition leader.
fn producer_error_code(code: ErrorCode, txn_support: TxnSupport) -> ErrorCode {
    match code {
        ErrorCode::PRODUCER_FENCED => ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::TRANSACTION_ABORTABLE if txn_support == TxnSupport::Legacy => ErrorCode::INVALID_TXN_STATE,
        code => code,
    }
}
