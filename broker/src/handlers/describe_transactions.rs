//! DescribeTransactions: the state of transactional ids (KIP-664).

use protocol::ErrorCode;
use protocol::messages::DescribeTransactionsRequest;
use protocol::messages::describe_transactions::*;
use state::acl::{Operation, Resource};
use state::transaction::{DescribedTransaction, TransactionRequest, TransactionResponse};

use crate::context::{Context, Later};
use crate::coordinator::expected;

pub(crate) async fn handle(
    context: Context,
    request: DescribeTransactionsRequest,
) -> Later<DescribeTransactionsResponse> {
    Later::wait(async move {
        let mut transaction_states = Vec::with_capacity(request.transactional_ids.len());
        for transactional_id in request.transactional_ids {
            transaction_states.push(describe(&context, transactional_id).await);
        }
        DescribeTransactionsResponse { transaction_states, ..Default::default() }
    })
}

async fn describe(context: &Context, transactional_id: String) -> TransactionState {
    let describe = TransactionRequest::Describe(vec![transactional_id.clone()]);
    let answer = match context.check(Operation::Describe, Resource::transactional_id(&transactional_id)) {
        Ok(()) => context.broker.transactions().ask(&transactional_id, describe).await,
        Err(code) => Err(code),
    };
    let error_code = match expected!(answer, TransactionResponse::Describe) {
        Ok(described) => match described.into_iter().next() {
            Some(described) => return state(context, described),
            None => ErrorCode::UNKNOWN_SERVER_ERROR,
        },
        Err(code) => code,
    };
    TransactionState { error_code, transactional_id, ..Default::default() }
}

/// Includes only the topics that the client may describe.
fn state(context: &Context, described: DescribedTransaction) -> TransactionState {
    let DescribedTransaction { error: error_code, transactional_id, transaction } = described;
    let Some(known) = transaction else {
        return TransactionState { error_code, transactional_id, ..Default::default() };
    };
    let is_seen = |topic: &str| context.may_see(Operation::Describe, Resource::topic(topic));
    let topics = known.partitions.into_iter().filter(|(topic, _)| is_seen(topic));
    TransactionState {
        error_code,
        transactional_id,
        transaction_state: known.state.name().to_owned(),
        transaction_timeout_ms: known.timeout_ms,
        transaction_start_time_ms: known.start_timestamp_ms,
        producer_id: known.producer_id,
        producer_epoch: known.producer_epoch,
        topics: topics
            .map(|(topic, partitions)| TopicData { topic, partitions: partitions.into_iter().collect() })
            .collect(),
    }
}
