//! Verifies that a partition is part of a producer's transaction before the first write to it (KIP-890).
//!
//! The partition issues a verification guard, the coordinator is queried, and the records are appended with the guard.
//! A marker written in between invalidates the guard. Older clients add the partition beforehand and it is only
//! verified; newer clients add it implicitly by writing.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use state::transaction::{
    AddPartitionsRequest, Partitions, TransactionRequest, TransactionResponse, TransactionVersion,
};
use storage::{TransactionCheck, Verification, VerificationRequest};

use super::elsewhere;
use super::transaction::Transactions;
use crate::disk_work::Writers;
use crate::error::{AppendRefusal, append_failure};
use crate::partition::{Partition, begin_verifications};

/// The level of transaction support in the producing client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Understanding {
    /// Adds partitions explicitly and treats INVALID_TXN_STATE as a signal to abort.
    Oldest,
    /// Also understands TRANSACTION_ABORTABLE.
    Abortable,
    /// Adds partitions implicitly by writing, and uses a new epoch for each transaction.
    AddsByWriting,
}

/// A transactional producer that wants to write.
pub(crate) struct Writer {
    pub(crate) transactional_id: String,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    pub(crate) understanding: Understanding,
    /// The class of writer on whose behalf disk work runs.
    pub(crate) writers: Writers,
}

/// The check to pass to the append, or the reason for rejecting the records.
pub(crate) type Admission = Result<TransactionCheck, ErrorCode>;

/// Error codes by topic and partition index.
pub(crate) type PartitionCodes = BTreeMap<(String, i32), ErrorCode>;

impl Transactions {
    /// Verifies or adds each partition, given the first sequence number to be written to it. Waits up to
    /// `add.partitions.to.txn.retry.backoff.max.ms` for a completing transaction.
    pub(crate) async fn admit(&self, writer: &Writer, places: &[(Arc<Partition>, i32)]) -> Vec<Admission> {
        let adds = writer.understanding == Understanding::AddsByWriting;
        if !adds && !self.cluster.config().transaction_partition_verification {
            return places.iter().map(|_| Ok(TransactionCheck::Off)).collect();
        }
        let attempt = || self.try_once(writer, places);
        let is_ending = |admissions: &Vec<Admission>| admissions.contains(&Err(ErrorCode::CONCURRENT_TRANSACTIONS));
        self.until_out_of_the_way(self.cluster.config().add_partitions_backoff, attempt, is_ending).await
    }

    async fn try_once(&self, writer: &Writer, places: &[(Arc<Partition>, i32)]) -> Vec<Admission> {
        let applicant = |(partition, sequence): &(Arc<Partition>, i32)| {
            let applicant = VerificationRequest {
                producer_id: writer.producer_id,
                epoch: writer.producer_epoch,
                sequence: *sequence,
                supports_epoch_bump: writer.understanding == Understanding::AddsByWriting,
            };
            (Arc::clone(partition), applicant)
        };
        let begun = begin_verifications(writer.writers, places.iter().map(applicant).collect()).await;
        let mut asked = Partitions::new();
        for ((partition, _), verification) in places.iter().zip(&begun) {
            if let Ok(Verification::Needed(_)) = verification {
                asked.entry(partition.topic().to_owned()).or_default().insert(partition.key().1);
            }
        }
        let codes = if asked.is_empty() { PartitionCodes::new() } else { self.ask_about(writer, asked).await };
        let admission = |((partition, _), verification): (&(Arc<Partition>, i32), _)| match verification {
            Ok(Verification::Ongoing) => Ok(TransactionCheck::Ongoing),
            Ok(Verification::Needed(guard)) => {
                let place = (partition.topic().to_owned(), partition.key().1);
                match codes.get(&place).copied().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR) {
                    ErrorCode::NONE => Ok(TransactionCheck::Verified(guard)),
                    code => Err(known(code, writer.understanding)),
                }
            }
            Err(error) => Err(append_failure(partition, &AppendRefusal::Log(error)).code),
        };
        places.iter().zip(begun).map(admission).collect()
    }

    async fn ask_about(&self, writer: &Writer, partitions: Partitions) -> PartitionCodes {
        let adds = writer.understanding == Understanding::AddsByWriting;
        let request = AddPartitionsRequest {
            transactional_id: writer.transactional_id.clone(),
            producer_id: writer.producer_id,
            producer_epoch: writer.producer_epoch,
            partitions,
            client_transaction_version: if adds { TransactionVersion::V2 } else { TransactionVersion::V0 },
            supports_producer_fenced: true,
        };
        match self.coordinator_elsewhere(&request.transactional_id) {
            Some(broker_id) => elsewhere::add_or_verify(&self.cluster, broker_id, request, !adds).await,
            None => self.add_or_verify(request, !adds).await,
        }
    }

    /// Asks the local transaction coordinator to add the partitions or, with `only_verify`, to confirm that they were
    /// already added.
    pub(crate) async fn add_or_verify(&self, request: AddPartitionsRequest, only_verify: bool) -> PartitionCodes {
        let (id, partitions) = (request.transactional_id.clone(), request.partitions.clone());
        let everywhere = |code| for_each(&partitions, code);
        let request = match only_verify {
            true => TransactionRequest::VerifyPartitions(request),
            false => TransactionRequest::AddPartitions(request),
        };
        match self.ask(&id, request).await {
            Ok(TransactionResponse::AddPartitions(code)) => everywhere(code),
            Ok(TransactionResponse::VerifyPartitions(topics)) => {
                let of_topic = |(topic, codes): (String, Vec<(i32, ErrorCode)>)| {
                    codes.into_iter().map(move |(index, code)| ((topic.clone(), index), code))
                };
                topics.into_iter().flat_map(of_topic).collect()
            }
            Ok(_) => everywhere(ErrorCode::UNKNOWN_SERVER_ERROR),
            Err(code) => everywhere(code),
        }
    }
}

/// Iterates over (topic, index) pairs.
pub(crate) fn each_partition(partitions: &Partitions) -> impl Iterator<Item = (&str, i32)> {
    partitions.iter().flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic.as_str(), *index)))
}

/// The same code for each partition.
pub(super) fn for_each(partitions: &Partitions, code: ErrorCode) -> PartitionCodes {
    each_partition(partitions).map(|(topic, index)| ((topic.to_owned(), index), code)).collect()
}

/// Maps a coordinator's error code to the one that producers expect from a partition leader.
fn known(code: ErrorCode, understanding: Understanding) -> ErrorCode {
    match code {
        ErrorCode::PRODUCER_FENCED => ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::TRANSACTION_ABORTABLE if understanding == Understanding::Oldest => ErrorCode::INVALID_TXN_STATE,
        code => code,
    }
}
