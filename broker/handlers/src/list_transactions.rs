//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).
//!
//! v1 adds a duration filter (KIP-994) and v2 an id pattern (KIP-1152).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::transaction::{ListRequest, TransactionRequest, TransactionResponse};
use protocol::ErrorCode;
use protocol::messages::ListTransactionsRequest;
use protocol::messages::list_transactions::*;
use re2::{Pattern, PatternError};
use state::acl::{Operation, Resource};

/// Lists the transactions that match all filters and that the client may describe.
pub(crate) async fn handle(
    context: Context,
    request: ListTransactionsRequest,
) -> HandlerOutcome<ListTransactionsResponse> {
    let Ok(pattern) = pattern(request.transactional_id_pattern.as_deref()) else {
        let error_code = ErrorCode::INVALID_REGULAR_EXPRESSION;
        return HandlerOutcome::Respond(ListTransactionsResponse { error_code, ..Default::default() });
    };
    let is_known = |name: &String| coordinators::transaction::TransactionState::from_name(name).is_some();
    let (known, unknown_state_filters): (Vec<_>, Vec<_>) = request.state_filters.into_iter().partition(is_known);
    if known.is_empty() && !unknown_state_filters.is_empty() {
        return HandlerOutcome::Respond(ListTransactionsResponse { unknown_state_filters, ..Default::default() });
    }
    let list = ListRequest {
        states: known.iter().filter_map(|name| coordinators::transaction::TransactionState::from_name(name)).collect(),
        producer_ids: request.producer_id_filters,
        min_duration_ms: request.duration_filter,
    };
    let transactions = context.broker.transactions();
    let receivers = transactions.submit_to_all(|| TransactionRequest::List(list.clone())).await;
    HandlerOutcome::defer(async move {
        let mut response = ListTransactionsResponse { unknown_state_filters, ..Default::default() };
        for receiver in receivers {
            match expect_response!(receiver.await, TransactionResponse::List) {
                Ok(listed) => {
                    let is_included = |id: &str| {
                        pattern.as_ref().is_none_or(|pattern| pattern.matches(id))
                            && context.authorize_quietly(Operation::Describe, Resource::transactional_id(id))
                    };
                    let included = listed.into_iter().filter(|transaction| is_included(&transaction.transactional_id));
                    response.transaction_states.extend(included.map(|transaction| TransactionState {
                        transactional_id: transaction.transactional_id,
                        producer_id: transaction.producer_id,
                        transaction_state: transaction.state.name().to_owned(),
                    }));
                }
                // This coordinator's partition has moved to another broker, which now lists its transactions.
                Err(ErrorCode::NOT_COORDINATOR) => {}
                // Fail the request, because a partial list would look complete.
                Err(code) => return ListTransactionsResponse { error_code: code, ..Default::default() },
            }
        }
        // Encoding copies the list, and the pages of the previous response may have been freed only by now.
        context
            .broker
            .memory()
            .will_allocate(response.transaction_states.iter().map(|listed| listed.transactional_id.len()).sum());
        response
    })
}

/// Compiles a pattern that must match the whole id. A null or empty pattern matches everything.
fn pattern(text: Option<&str>) -> Result<Option<Pattern>, PatternError> {
    text.filter(|text| !text.is_empty()).map(Pattern::new).transpose()
}
