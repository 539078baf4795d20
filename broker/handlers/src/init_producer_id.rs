//! InitProducerId: allocates an id for an idempotent producer, or bumps a transactional producer's epoch.
//!
//! Any broker can serve a non-transactional request, because each reserves blocks of ids in the metadata log. v3 lets a
//! transactional producer keep its id and bump its epoch (KIP-360); a non-transactional producer gets a new id instead.
//! v4 adds PRODUCER_FENCED (KIP-588). v5 adds TRANSACTION_ABORTABLE (KIP-890), which this handler never returns.

use std::time::Duration;

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::transaction::{ProducerResponse, TransactionRequest, TransactionResponse};
use protocol::ErrorCode;
use protocol::messages::InitProducerIdRequest;
use protocol::messages::init_producer_id::*;
use state::acl::{Operation, Resource, ResourceType};

const FIRST_FENCED_VERSION: i16 = 4;
/// The backoff and timeout with which the broker waits for the producer's previous transaction to complete. Waiting is
/// faster than returning an error: most transactions complete within milliseconds, whereas a client retry takes 100 ms.
const CONCURRENT_TXN_BACKOFF: Duration = Duration::from_millis(20);
const CONCURRENT_TXN_TIMEOUT: Duration = Duration::from_secs(1);

/// Gives a non-transactional producer a new id with epoch 0. Passes a transactional producer's request to the
/// transaction coordinator, and waits briefly if the producer's previous transaction is still completing.
pub(crate) async fn handle(context: Context, request: InitProducerIdRequest) -> HandlerOutcome<InitProducerIdResponse> {
    if let Err(code) = authorize(&context, request.transactional_id.as_deref()) {
        return HandlerOutcome::Respond(response(ProducerResponse::failed(code)));
    }
    let Some(transactional_id) = request.transactional_id.clone() else {
        return HandlerOutcome::Respond(response(init_idempotent(&context, &request).await));
    };
    if transactional_id.is_empty() {
        return HandlerOutcome::Respond(response(ProducerResponse::failed(ErrorCode::INVALID_REQUEST)));
    }
    HandlerOutcome::defer(async move {
        let init = |fresh_producer_id| {
            TransactionRequest::InitProducerId(coordinators::transaction::InitProducerIdRequest {
                transactional_id: transactional_id.clone(),
                timeout_ms: request.transaction_timeout_ms,
                producer_id: request.producer_id,
                producer_epoch: request.producer_epoch,
                fresh_producer_id,
                supports_producer_fenced: context.version >= FIRST_FENCED_VERSION,
            })
        };
        let transactions = context.broker.transactions();
        let attempt = || transactions.send_with_producer_id(&transactional_id, &init);
        let is_completing = |result: &Result<TransactionResponse, ErrorCode>| match result {
            Ok(TransactionResponse::InitProducerId(producer)) => producer.error == ErrorCode::CONCURRENT_TRANSACTIONS,
            _ => false,
        };
        let result = transactions
            .retry_while_concurrent(CONCURRENT_TXN_BACKOFF, CONCURRENT_TXN_TIMEOUT, attempt, is_completing)
            .await;
        response(expect_response!(result, TransactionResponse::InitProducerId).unwrap_or_else(ProducerResponse::failed))
    })
}

/// Requires `Write` on the transactional id. Without an id, requires `Write` on any topic or `IdempotentWrite`.
fn authorize(context: &Context, transactional_id: Option<&str>) -> Result<(), ErrorCode> {
    match transactional_id {
        Some(id) => context.check(Operation::Write, Resource::transactional_id(id)),
        None if context.authorize_by_resource_type(Operation::Write, ResourceType::Topic) => Ok(()),
        None => context.check(Operation::IdempotentWrite, Resource::CLUSTER),
    }
}

async fn init_idempotent(context: &Context, request: &InitProducerIdRequest) -> ProducerResponse {
    // The producer id and epoch must be both set or both unset.
    if (request.producer_id == -1) != (request.producer_epoch == -1) {
        return ProducerResponse::failed(ErrorCode::INVALID_REQUEST);
    }
    match context.broker.cluster().next_producer_id().await {
        Ok(producer_id) => ProducerResponse { error: ErrorCode::NONE, producer_id, producer_epoch: 0 },
        // COORDINATOR_NOT_AVAILABLE tells a client to find its coordinator again, but an idempotent producer has none.
        // Return COORDINATOR_LOAD_IN_PROGRESS instead, on which it retries.
        Err(ErrorCode::COORDINATOR_NOT_AVAILABLE) => ProducerResponse::failed(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        Err(error_code) => ProducerResponse::failed(error_code),
    }
}

fn response(producer: ProducerResponse) -> InitProducerIdResponse {
    let ProducerResponse { error: error_code, producer_id, producer_epoch } = producer;
    InitProducerIdResponse { error_code, producer_id, producer_epoch, ..Default::default() }
}
