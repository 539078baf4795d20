//! The Prometheus `/metrics` endpoint.
//!
//! Counters are plain atomics kept next to the code they measure (`broker/partition/src/traffic.rs`, `broker/partition/src/flushing/flusher.rs`,
//! `instruments/api.rs`, ...): one relaxed addition on the hot path, with no lock or allocation. A scrape reads them
//! into a [`ScrapeView`] and streams the text in chunks; each submodule writes one group of names. A scrape therefore needs
//! memory for the view and a few chunks, regardless of the output size.
//!
//! Nothing is reported twice in a cluster: a partition is reported by its leader, a group by its coordinator, and
//! cluster-wide values by the active controller. A broker isolated by a network partition reports no leadership,
//! even if its stale metadata says otherwise.

mod backup;
mod client_telemetry;
mod elections;
mod exposition;
mod group_snapshot;
mod jmx_cluster;
mod jmx_groups;
mod jmx_quorum;
mod jmx_replicas;
mod jmx_requests;
mod jmx_sockets;
mod jmx_topics;
mod kafka_exporter;
mod mirror;
mod ottla;
mod process;
mod quotas;
mod redpanda;
mod scrape_snapshot;
mod share_groups;
mod transactions;
mod window_rotation;

use std::sync::Arc;

use bytes::Bytes;
use context::health::Health;
pub use elections::count_elections;
use exposition::Exposition;
use futures_util::future::BoxFuture;
use group_snapshot::GroupViews;
pub use process::resident_bytes;
use scrape_snapshot::ScrapeView;
use tokio::sync::{Semaphore, mpsc};
use transactions::TransactionView;
pub use window_rotation::rotate_windows;

/// Selects the Prometheus text format explicitly, because OpenMetrics forbids some of the metric names that Kafka
/// dashboards expect.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Chunks buffered between a scrape's writer and its reader.
const BUFFERED_CHUNKS: usize = 4;
/// Limits concurrent scrapes; further scrapes wait.
static SCRAPE_PERMITS: Semaphore = Semaphore::const_new(2);

/// The set of metric names to export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricSet {
    /// The metric names of Kafka and kafka_exporter, plus Ottla's own.
    Kafka,
    /// Redpanda's metric names, for those of its metrics that have the same meaning in Ottla.
    Redpanda,
}

/// Starts a scrape and returns its text in chunks. Dropping the receiver ends the scrape.
pub fn scrape(health: &Arc<Health>, set: MetricSet) -> BoxFuture<'_, mpsc::Receiver<Bytes>> {
    Box::pin(async move {
        let (sender, receiver) = mpsc::channel(BUFFERED_CHUNKS);
        let permit = SCRAPE_PERMITS.acquire().await.expect("the semaphore is never closed");
        let (groups, transactions) = match health.broker() {
            Some(broker) => {
                let queues = broker.share_partitions().refresh_monitor();
                let (groups, transactions, ()) =
                    tokio::join!(group_snapshot::collect(&broker), transactions::collect(&broker), queues);
                (groups, transactions)
            }
            None => (GroupViews::default(), None),
        };
        let health = Arc::clone(health);
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let mut out = Exposition::new(|chunk| sender.blocking_send(chunk).is_ok());
            write(&health, set, &groups, transactions.as_ref(), &mut out);
            out.finish();
        });
        receiver
    })
}

fn write(
    health: &Health,
    set: MetricSet,
    groups: &GroupViews,
    transactions: Option<&TransactionView>,
    out: &mut Exposition<'_>,
) {
    let broker = health.broker();
    let view = broker.as_deref().map(|broker| ScrapeView::new(broker, groups));
    match set {
        MetricSet::Kafka => {
            process::write(out);
            jmx_cluster::write_state(health.phase(), out);
            let Some(view) = view else { return };
            jmx_cluster::write(&view, out);
            jmx_replicas::write(&view, out);
            jmx_quorum::write(&view, out);
            jmx_groups::write(&view, out);
            jmx_sockets::write(&view, out);
            jmx_topics::write(&view, out);
            jmx_requests::write(&view, out);
            quotas::write(&view, out);
            kafka_exporter::write(&view, out);
            kafka_exporter::write_groups(&view, out);
            transactions::write(transactions, out);
            transactions::write_marker_queues(view.broker, out);
            share_groups::write(&view, out);
            backup::write(&view, out);
            mirror::write(&view, out);
            ottla::write(&view, out);
            client_telemetry::write(&view, out);
        }
        MetricSet::Redpanda => {
            let Some(view) = view else { return };
            redpanda::write(&view, out);
        }
    }
}
