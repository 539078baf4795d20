//! AddOffsetsToTxn: adds a group's `__consumer_offsets` partition to a transaction.
//!
//! v2 adds PRODUCER_FENCED (KIP-588) and v4 adds TRANSACTION_ABORTABLE (KIP-890).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::transaction::{
    AddPartitionsRequest, Partitions, TransactionRequest, TransactionResponse, TransactionVersion,
};
use protocol::ErrorCode;
use protocol::messages::AddOffsetsToTxnRequest;
use protocol::messages::add_offsets_to_txn::*;
use state::acl::{Operation, Resource};
use state::cluster::OFFSETS_TOPIC;

const FIRST_FENCED_VERSION: i16 = 2;

pub(crate) async fn handle(
    context: Context,
    request: AddOffsetsToTxnRequest,
) -> HandlerOutcome<AddOffsetsToTxnResponse> {
    HandlerOutcome::defer(async move {
        let error_code = add(&context, request).await.unwrap_or_else(|code| code);
        AddOffsetsToTxnResponse { error_code, ..Default::default() }
    })
}

async fn add(context: &Context, request: AddOffsetsToTxnRequest) -> Result<ErrorCode, ErrorCode> {
    context.check(Operation::Write, Resource::transactional_id(&request.transactional_id))?;
    context.check(Operation::Read, Resource::group(&request.group_id))?;
    let broker = &context.broker;
    let index = broker.groups().partition_index_for(&request.group_id).await?;
    let add = TransactionRequest::AddPartitions(AddPartitionsRequest {
        transactional_id: request.transactional_id.clone(),
        producer_id: request.producer_id,
        producer_epoch: request.producer_epoch,
        partitions: Partitions::from([(OFFSETS_TOPIC.to_owned(), ordered::set([index]))]),
        client_transaction_version: TransactionVersion::V0,
        supports_producer_fenced: context.version >= FIRST_FENCED_VERSION,
    });
    let response = broker.transactions().send_request(&request.transactional_id, add).await;
    expect_response!(response, TransactionResponse::AddPartitions)
}
