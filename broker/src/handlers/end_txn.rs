//! EndTxn: commits or aborts a transaction.
//!
//! v2 adds PRODUCER_FENCED (KIP-588) and v4 TRANSACTION_ABORTABLE. From v5, every transaction end bumps the producer
//! epoch (KIP-890).
//!
//! The response is sent once the decision is durable. Markers are written afterwards.

use protocol::messages::EndTxnRequest;
use protocol::messages::end_txn::*;
use state::acl::{Operation, Resource};
use state::transaction::{ProducerResponse, TransactionRequest, TransactionResponse, TransactionVersion};

use crate::context::{Context, Later};
use crate::coordinator::expected;

const FIRST_FENCED_VERSION: i16 = 2;
const FIRST_BUMPING_VERSION: i16 = 5;

/// Ends the transaction and returns the producer id and epoch to use next.
pub(crate) async fn handle(context: Context, request: EndTxnRequest) -> Later<EndTxnResponse> {
    if let Err(error_code) = context.check(Operation::Write, Resource::transactional_id(&request.transactional_id)) {
        return Later::Now(response(ProducerResponse::failed(error_code)));
    }
    let bumps = context.version >= FIRST_BUMPING_VERSION;
    Later::wait(async move {
        let end = |fresh_producer_id| {
            TransactionRequest::EndTxn(state::transaction::EndTxnRequest {
                transactional_id: request.transactional_id.clone(),
                producer_id: request.producer_id,
                producer_epoch: request.producer_epoch,
                committed: request.committed,
                client_transaction_version: if bumps { TransactionVersion::V2 } else { TransactionVersion::V0 },
                fresh_producer_id,
                supports_producer_fenced: context.version >= FIRST_FENCED_VERSION,
            })
        };
        let transactions = context.broker.transactions();
        let answer = transactions.ask_with_id(&request.transactional_id, end).await;
        response(expected!(answer, TransactionResponse::EndTxn).unwrap_or_else(ProducerResponse::failed))
    })
}

fn response(ended: ProducerResponse) -> EndTxnResponse {
    let ProducerResponse { error: error_code, producer_id, producer_epoch } = ended;
    EndTxnResponse { error_code, producer_id, producer_epoch, ..Default::default() }
}
