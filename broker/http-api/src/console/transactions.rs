//! `GET /api/transactions`: the transactions that have begun and are not complete.

use foundation::clock::wall_ms;
use ordered::OrderBy;
use protocol::messages::describe_transactions::{TopicData, TransactionState};
use protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use serde_json::json;
use state::cluster::TRANSACTIONS_TOPIC;

use super::ApiError;
use super::json_list::Listing;
use super::kafka_client::ConsoleSession;

const OPEN_STATES: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
/// The most transactions in one DescribeTransactions request.
const DESCRIBED_MAX: usize = 200;

pub(super) async fn list(session: &ConsoleSession) -> Result<Listing, ApiError> {
    let coordinators = || -> Vec<i32> {
        let image = session.image();
        image.topic(TRANSACTIONS_TOPIC).iter().flat_map(|topic| &topic.partitions).map(|state| state.leader).collect()
    };
    let (before, mut open, mut asked) = (coordinators(), Vec::new(), Vec::new());
    for broker_id in session.brokers() {
        if let Some(found) = open_on(session, broker_id).await {
            open.extend(found.into_iter().map(|transaction| (broker_id, transaction)));
            asked.push(broker_id);
        }
    }
    let is_complete = !session.is_stale() && before.iter().all(|id| asked.contains(id)) && before == coordinators();
    open.order_by_key(|(_, transaction)| transaction.transaction_start_time_ms);
    let now_ms = wall_ms();
    let row = |(coordinator, transaction): (i32, TransactionState)| {
        let partitions = |topic: TopicData| (topic.topic, json!(topic.partitions));
        json!({
            "id": transaction.transactional_id,
            "state": transaction.transaction_state,
            "producer_id": transaction.producer_id,
            "coordinator": coordinator,
            "age_ms": (now_ms - transaction.transaction_start_time_ms).max(0),
            "timeout_ms": transaction.transaction_timeout_ms,
            "partitions": transaction.topics.into_iter().map(partitions).collect::<serde_json::Map<_, _>>(),
        })
    };
    let fields = json!({ "complete": is_complete, "stale": session.is_stale() });
    Ok(Listing::new(&fields, "transactions", open.into_iter().map(row)))
}

/// Returns `None` if the broker cannot list all of its transactions.
async fn open_on(session: &ConsoleSession, broker_id: i32) -> Option<Vec<TransactionState>> {
    let request =
        ListTransactionsRequest { state_filters: OPEN_STATES.map(str::to_owned).into(), ..Default::default() };
    let listed = session.ask(broker_id, &request).await.filter(|response| response.error_code.is_none())?;
    let mut open = Vec::new();
    for chunk in listed.transaction_states.chunks(DESCRIBED_MAX) {
        let transactional_ids = chunk.iter().map(|listed| listed.transactional_id.clone()).collect();
        let found =
            session.ask(broker_id, &DescribeTransactionsRequest { transactional_ids }).await?.transaction_states;
        if found.iter().any(|transaction| transaction.error_code.is_retriable()) {
            return None;
        }
        // Some have ended since they were listed.
        open.extend(found.into_iter().filter(|transaction| OPEN_STATES.contains(&&*transaction.transaction_state)));
    }
    Some(open)
}
