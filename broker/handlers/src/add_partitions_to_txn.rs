//! AddPartitionsToTxn: adds partitions to a transaction, or verifies for a broker that they were added.
//!
//! v2 adds PRODUCER_FENCED (KIP-588). v4 adds batching and verification (KIP-890) and is sent only by brokers. v5 adds
//! TRANSACTION_ABORTABLE.

use std::collections::BTreeSet;

use context::{Context, HandlerOutcome};
use coordinator_runtime::{PartitionCodes, each_partition, same_code_for_all};
use coordinators::transaction::{AddPartitionsRequest, Partitions, TransactionVersion};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::AddPartitionsToTxnRequest;
use protocol::messages::add_partitions_to_txn::*;
use state::acl::{Operation, Resource};
use state::cluster::is_internal;

const FIRST_FENCED_VERSION: i16 = 2;
const FIRST_BATCHED_VERSION: i16 = 4;

/// Adds all partitions of a transaction, or none.
pub(crate) async fn handle(
    context: Context,
    request: AddPartitionsToTxnRequest,
) -> HandlerOutcome<AddPartitionsToTxnResponse> {
    // Only brokers send the batched versions, so require `ClusterAction`. The sending broker has already authorized the
    // producers that it acts for.
    if context.version >= FIRST_BATCHED_VERSION
        && let Err(error_code) = context.check(Operation::ClusterAction, Resource::CLUSTER)
    {
        return HandlerOutcome::Respond(AddPartitionsToTxnResponse { error_code, ..Default::default() });
    }
    if context.version >= FIRST_BATCHED_VERSION {
        // Start now, without waiting for earlier responses on this connection, because a broker sends the requests of
        // all its producers over one connection.
        return HandlerOutcome::spawn(async move {
            let mut results_by_transaction = Vec::with_capacity(request.transactions.len());
            for transaction in request.transactions {
                results_by_transaction.push(handle_transaction(&context, transaction).await);
            }
            AddPartitionsToTxnResponse { results_by_transaction, ..Default::default() }
        });
    }
    HandlerOutcome::defer(async move {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        };
        let results_by_topic_v3_and_below = handle_transaction(&context, transaction).await.topic_results;
        AddPartitionsToTxnResponse { results_by_topic_v3_and_below, ..Default::default() }
    })
}

async fn handle_transaction(context: &Context, transaction: AddPartitionsToTxnTransaction) -> AddPartitionsToTxnResult {
    let transactional_id = transaction.transactional_id.clone();
    let mut partitions = Partitions::new();
    for topic in &transaction.topics {
        partitions.entry(topic.name.clone()).or_default().extend(&topic.partitions);
    }
    let codes = match validate_partitions(context, &transactional_id, &partitions) {
        Some(codes) => codes,
        None => send_to_coordinator(context, &transaction, partitions).await,
    };
    let mut topic_results: Vec<AddPartitionsToTxnTopicResult> = Vec::new();
    for ((name, partition_index), partition_error_code) in codes {
        let result = AddPartitionsToTxnPartitionResult { partition_index, partition_error_code };
        match topic_results.last_mut().filter(|last| last.name == name) {
            Some(last) => last.results_by_partition.push(result),
            None => topic_results.push(AddPartitionsToTxnTopicResult { name, results_by_partition: vec![result] }),
        }
    }
    AddPartitionsToTxnResult { transactional_id, topic_results }
}

/// Returns an error for every partition if any of them cannot be added, and `None` otherwise.
fn validate_partitions(context: &Context, transactional_id: &str, partitions: &Partitions) -> Option<PartitionCodes> {
    let image = context.broker.image();
    let from_client = context.version < FIRST_BATCHED_VERSION;
    if from_client && let Err(code) = context.check(Operation::Write, Resource::transactional_id(transactional_id)) {
        return Some(same_code_for_all(partitions, code));
    }
    // Forbid internal topics. A transaction writes to one only through TxnOffsetCommit, and the client adds that
    // partition with AddOffsetsToTxn instead.
    let may_write = |topic: &str| !is_internal(topic) && context.authorize(Operation::Write, Resource::topic(topic));
    let forbidden: BTreeSet<&str> = match from_client {
        true => partitions.keys().map(String::as_str).filter(|topic| !may_write(topic)).collect_set(),
        false => BTreeSet::new(),
    };
    let code = |topic: &str, index: i32| match () {
        () if forbidden.contains(topic) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        () if image.topic(topic).and_then(|topic| topic.partition(index)).is_none() => {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        }
        () => ErrorCode::OPERATION_NOT_ATTEMPTED,
    };
    let codes: PartitionCodes =
        each_partition(partitions).map(|(topic, index)| ((topic.to_owned(), index), code(topic, index))).collect_map();
    let is_rejection = |code: &ErrorCode| *code != ErrorCode::OPERATION_NOT_ATTEMPTED;
    codes.values().any(is_rejection).then_some(codes)
}

async fn send_to_coordinator(
    context: &Context,
    transaction: &AddPartitionsToTxnTransaction,
    partitions: Partitions,
) -> PartitionCodes {
    let from_client = context.version < FIRST_BATCHED_VERSION;
    let request = AddPartitionsRequest {
        transactional_id: transaction.transactional_id.clone(),
        producer_id: transaction.producer_id,
        producer_epoch: transaction.producer_epoch,
        partitions,
        client_transaction_version: if from_client { TransactionVersion::V0 } else { TransactionVersion::V2 },
        supports_producer_fenced: context.version >= FIRST_FENCED_VERSION,
    };
    context.broker.transactions().add_or_verify(request, transaction.verify_only).await
}
