//! DescribeTransactions: the state of transactional ids (KIP-664).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::transaction::{DescribedTransaction, TransactionRequest, TransactionResponse};
use protocol::ErrorCode;
use protocol::messages::DescribeTransactionsRequest;
use protocol::messages::describe_transactions::*;
use state::acl::{Operation, Resource};

pub(crate) async fn handle(
    context: Context,
    request: DescribeTransactionsRequest,
) -> HandlerOutcome<DescribeTransactionsResponse> {
    HandlerOutcome::defer(async move {
        let mut transaction_states = Vec::with_capacity(request.transactional_ids.len());
        for transactional_id in request.transactional_ids {
            transaction_states.push(describe(&context, transactional_id).await);
        }
        DescribeTransactionsResponse { transaction_states, ..Default::default() }
    })
}

async fn describe(context: &Context, transactional_id: String) -> TransactionState {
    let describe = TransactionRequest::Describe(vec![transactional_id.clone()]);
    let response = match context.check(Operation::Describe, Resource::transactional_id(&transactional_id)) {
        Ok(()) => context.broker.transactions().send_request(&transactional_id, describe).await,
        Err(code) => Err(code),
    };
    let error_code = match expect_response!(response, TransactionResponse::Describe) {
        Ok(described) => match described.into_iter().next() {
            Some(described) => return to_transaction_state(context, described),
            None => ErrorCode::UNKNOWN_SERVER_ERROR,
        },
        Err(code) => code,
    };
    TransactionState { error_code, transactional_id, ..Default::default() }
}

/// Converts a transaction for the response, including only the topics that the client may describe.
fn to_transaction_state(context: &Context, described: DescribedTransaction) -> TransactionState {
    let DescribedTransaction { error: error_code, transactional_id, transaction } = described;
    let Some(details) = transaction else {
        return TransactionState { error_code, transactional_id, ..Default::default() };
    };
    let is_visible = |topic: &str| context.authorize_quietly(Operation::Describe, Resource::topic(topic));
    let topics = details.partitions.into_iter().filter(|(topic, _)| is_visible(topic));
    TransactionState {
        error_code,
        transactional_id,
        transaction_state: details.state.name().to_owned(),
        transaction_timeout_ms: details.timeout_ms,
        transaction_start_time_ms: details.start_timestamp_ms,
        producer_id: details.producer_id,
        producer_epoch: details.producer_epoch,
        topics: topics
            .map(|(topic, partitions)| TopicData { topic, partitions: partitions.into_iter().collect() })
            .collect(),
    }
}
