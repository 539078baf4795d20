//! Collects and exports transaction coordinator state, once per scrape.

use std::sync::Arc;
use std::time::Duration;

use context::Broker;
use coordinator_runtime::{LoadTimes, TRANSACTION_LOAD_TIMES};
use coordinators::transaction::{TransactionCounts, TransactionRequest, TransactionResponse, TransactionTotals};
use foundation::instruments;
use tokio::time::timeout;

use super::exposition::Exposition;
use super::exposition::MetricType::{Counter, Gauge};

/// Timeout for collecting from all coordinators together.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Scrapes that omitted transactions because a coordinator did not respond.
pub(super) static INCOMPLETE_SCRAPES: instruments::Counter = instruments::Counter::new();

/// All transactions that this broker coordinates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TransactionView {
    counts: TransactionCounts,
    totals: TransactionTotals,
}

/// Queries every coordinator. Returns `None` unless all respond, because partial counts would look like a sudden drop.
pub(super) async fn collect(broker: &Arc<Broker>) -> Option<TransactionView> {
    with_timeout(COLLECT_TIMEOUT, count(broker)).await
}

async fn with_timeout<T>(limit: Duration, counting: impl Future<Output = Option<T>>) -> Option<T> {
    let counted = timeout(limit, counting).await.ok().flatten();
    if counted.is_none() {
        INCOMPLETE_SCRAPES.add(1);
    }
    counted
}

/// Sums the transaction counts of all coordinators on this broker. Returns `None` if one of them is reloading.
async fn count(broker: &Arc<Broker>) -> Option<TransactionView> {
    let mut view = TransactionView::default();
    for receiver in broker.transactions().submit_to_all(|| TransactionRequest::Count).await {
        let Ok(TransactionResponse::Count(counts, totals)) = receiver.await else { return None };
        view.counts.add(&counts);
        view.totals.add(&totals);
    }
    Some(view)
}

/// Writes the transaction metrics, under Kafka's names where they exist. Values that could not be collected are
/// omitted, so that alerts do not see a false drop.
pub(super) fn write(view: Option<&TransactionView>, out: &mut Exposition<'_>) {
    write_load_times("kafka_server_transaction_coordinator_metrics", &TRANSACTION_LOAD_TIMES, out);
    let help = "Scrapes that omitted transactions because a coordinator did not respond.";
    out.single("ottla_metrics_transactions_unanswered_total", Counter, help, INCOMPLETE_SCRAPES.get());
    if let Some(view) = view {
        write_counts(view, out);
    }
}

/// Writes the two gauges of Kafka's marker channel, which are known even if a coordinator does not respond.
pub(super) fn write_marker_queues(broker: &Broker, out: &mut Exposition<'_>) {
    let (prefix, queues) =
        ("kafka_coordinator_transaction_transactionmarkerchannelmanager", &broker.transactions().marker_queues);
    let help = "Transaction markers queued for partitions whose leader is unknown.";
    out.single(&format!("{prefix}_unknowndestinationqueuesize"), Gauge, help, queues.leaderless_markers());
    let help = "Transactions whose completion is waiting to be appended to the transaction log.";
    out.single(&format!("{prefix}_logappendretryqueuesize"), Gauge, help, queues.completing_transactions());
}

fn write_counts(TransactionView { counts, totals }: &TransactionView, out: &mut Exposition<'_>) {
    for (name, help, value) in [
        ("ottla_transactional_ids", "Known transactional IDs.", counts.transactional_ids),
        ("ottla_transactions_ongoing", "Open transactions.", counts.ongoing),
        ("ottla_transactions_ending", "Transactions whose commit or abort markers are being written.", counts.prepared),
    ] {
        out.single(name, Gauge, help, value);
    }
    for (name, help, value) in [
        ("ottla_transactions_committed_total", "Transactions committed.", totals.commits),
        ("ottla_transactions_aborted_total", "Transactions aborted for any reason.", totals.aborts),
        ("ottla_transactions_timed_out_total", "Transactions aborted because they timed out.", totals.timeouts),
        ("ottla_transaction_marker_orders_total", "Attempts to write a transaction's markers.", totals.marker_attempts),
        (
            "ottla_transaction_marker_retries_total",
            "Marker writes retried because a partition did not accept its marker.",
            totals.marker_retries,
        ),
        (
            "ottla_transactional_ids_expired_total",
            "Transactional IDs that expired because they were unused.",
            totals.expirations,
        ),
    ] {
        out.single(name, Counter, help, value);
    }
}

/// Writes coordinator load times.
pub(super) fn write_load_times(prefix: &str, loads: &LoadTimes, out: &mut Exposition<'_>) {
    let help = "Maximum time that a coordinator took to load its partition, in milliseconds.";
    out.single(&format!("{prefix}_partition_load_time_max"), Gauge, help, loads.max_ms());
    let help = "Mean time that a coordinator took to load its partition since startup, in milliseconds.";
    out.single(&format!("{prefix}_partition_load_time_avg"), Gauge, help, loads.mean_ms());
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    fn render(view: Option<&TransactionView>) -> String {
        let mut text = Vec::new();
        let mut out = Exposition::new(|chunk| {
            text.extend_from_slice(&chunk);
            true
        });
        write(view, &mut out);
        out.finish();
        String::from_utf8(text).unwrap()
    }

    #[tokio::test]
    async fn unresponsive_coordinator_metrics_are_omitted_and_counted() {
        assert_eq!(with_timeout(COLLECT_TIMEOUT, ready(Some(1))).await, Some(1));
        assert_eq!(INCOMPLETE_SCRAPES.get(), 0);
        // Simulate a coordinator that is reloading, then one that never responds.
        assert_eq!(with_timeout(COLLECT_TIMEOUT, ready(None::<i32>)).await, None);
        assert_eq!(with_timeout(Duration::from_millis(1), pending::<Option<i32>>()).await, None);
        assert_eq!(INCOMPLETE_SCRAPES.get(), 2);

        let (known, unknown) = (render(Some(&TransactionView::default())), render(None));
        for name in ["ottla_transactions_ongoing", "ottla_transactions_committed_total"] {
            assert!(known.contains(&format!("\n{name} 0\n")), "{known}");
            assert!(!unknown.contains(name), "{unknown}");
        }
        assert!(unknown.contains("\nottla_metrics_transactions_unanswered_total 2\n"), "{unknown}");
    }
}
