//! EndTxn: commits or aborts a transaction.
//!
//! v2 adds PRODUCER_FENCED (KIP-588) and v4 TRANSACTION_ABORTABLE. From v5, every transaction end bumps the producer
//! epoch (KIP-890).
//!
//! The response is sent once the decision is durable. Markers are written afterwards.

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::transaction::{ProducerResponse, TransactionRequest, TransactionResponse, TransactionVersion};
use protocol::messages::EndTxnRequest;
use protocol::messages::end_txn::*;
use state::acl::{Operation, Resource};

const FIRST_FENCED_VERSION: i16 = 2;
const FIRST_EPOCH_BUMP_VERSION: i16 = 5;

/// Ends the transaction and returns the producer id and epoch to use next.
pub(crate) async fn handle(context: Context, request: EndTxnRequest) -> HandlerOutcome<EndTxnResponse> {
    if let Err(error_code) = context.check(Operation::Write, Resource::transactional_id(&request.transactional_id)) {
        return HandlerOutcome::Respond(response(ProducerResponse::failed(error_code)));
    }
    let bumps_epoch = context.version >= FIRST_EPOCH_BUMP_VERSION;
    HandlerOutcome::defer(async move {
        let end = |fresh_producer_id| {
            TransactionRequest::EndTxn(coordinators::transaction::EndTxnRequest {
                transactional_id: request.transactional_id.clone(),
                producer_id: request.producer_id,
                producer_epoch: request.producer_epoch,
                committed: request.committed,
                client_transaction_version: if bumps_epoch { TransactionVersion::V2 } else { TransactionVersion::V0 },
                fresh_producer_id,
                supports_producer_fenced: context.version >= FIRST_FENCED_VERSION,
            })
        };
        let transactions = context.broker.transactions();
        let _permit = if request.committed { Some(transactions.commit_permit().await) } else { None };
        let result = transactions.send_with_producer_id(&request.transactional_id, end).await;
        response(expect_response!(result, TransactionResponse::EndTxn).unwrap_or_else(ProducerResponse::failed))
    })
}

fn response(ended: ProducerResponse) -> EndTxnResponse {
    let ProducerResponse { error: error_code, producer_id, producer_epoch } = ended;
    EndTxnResponse { error_code, producer_id, producer_epoch, ..Default::default() }
}
