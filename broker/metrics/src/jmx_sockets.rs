//! Per-listener connection metrics, named after Kafka's socket server MBeans.
//!
//! Kafka also labels these metrics by network processor thread. Ottla omits that label, because one worker pool serves
//! all listeners.

use std::sync::Arc;

use config::Listener;
use foundation::instruments::{AuthnCounts, Counter as Total, CounterDeltas, ListenerTraffic};

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Counter, Gauge};
use super::scrape_snapshot::ScrapeView;

/// For each of the two exported naming conventions: the metric name prefix, the name of the metric that counts
/// connections by client software, and that metric's labels.
const CONVENTIONS: [(&str, &str, [&str; 2]); 2] = [
    ("kafka_server_socket_server_metrics", "connections_software", ["clientSoftwareName", "clientSoftwareVersion"]),
    ("kafka_server_socketservermetrics", "connections", ["client_software_name", "client_software_version"]),
];

/// Names and help texts of [`ListenerSnapshot::totals`], in order.
const METERS: [(&str, &str); 9] = [
    ("connection_creation", "Connections established"),
    ("connection_close", "Connections closed"),
    ("request", "Requests that receive a response"),
    ("incoming_byte", "Request bytes received"),
    ("outgoing_byte", "Response bytes sent"),
    ("successful_authentication", "Successful authentications"),
    ("failed_authentication", "Failed authentications"),
    ("successful_reauthentication", "Successful re-authentications"),
    ("failed_reauthentication", "Failed re-authentications"),
];
/// The entries of `METERS` from this index on are exported only for TLS or SASL listeners.
const FIRST_AUTHN_METER: usize = 5;

/// Kafka's label value for clients that do not report their software.
const UNKNOWN: &str = "unknown";

/// A snapshot of one listener's counters.
struct ListenerSnapshot {
    name: String,
    traffic: Arc<ListenerTraffic>,
    totals: [u64; 9],
    deltas: CounterDeltas<9>,
    /// Whether the listener uses TLS or SASL.
    has_authn: bool,
}

impl ListenerSnapshot {
    fn new(listener: &Listener, now_ms: u64) -> ListenerSnapshot {
        let name = &listener.name;
        let traffic = ListenerTraffic::for_listener(name);
        // Read `closed` before `opened`, so that the snapshot never has more closed than opened connections.
        let closed = traffic.closed.get();
        let totals = [
            traffic.opened.get(),
            closed,
            traffic.requests.get(),
            traffic.incoming_bytes.get(),
            traffic.outgoing_bytes.get(),
            traffic.authn.succeeded.get(),
            traffic.authn.failed.get(),
            traffic.authn.reauth_succeeded.get(),
            traffic.authn.reauth_failed.get(),
        ];
        let has_authn = listener.security.tls.is_some() || listener.security.sasl.is_some();
        ListenerSnapshot {
            name: name.clone(),
            totals,
            deltas: traffic.rate_window.sample(now_ms, totals),
            has_authn,
            traffic,
        }
    }

    /// The number of open connections.
    fn open_connections(&self) -> u64 {
        self.totals[0].saturating_sub(self.totals[1])
    }
}

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let now_ms = view.broker.clock().now().monotonic_ms;
    let config = view.broker.config();
    let snapshots: Vec<ListenerSnapshot> =
        config.listeners.iter().map(|listener| ListenerSnapshot::new(listener, now_ms)).collect();
    for (prefix, software, labels) in CONVENTIONS {
        let name = format!("{prefix}_connection_count");
        // Export only the total over all listeners. A listener's count is its created minus its closed connections.
        out.family(&name, Gauge, "Open client connections.");
        out.sample(&name, &[], snapshots.iter().map(ListenerSnapshot::open_connections).sum::<u64>());
        for (index, (metric, help)) in METERS.iter().enumerate() {
            let snapshots = || snapshots.iter().filter(move |listener| index < FIRST_AUTHN_METER || listener.has_authn);
            if snapshots().next().is_none() {
                break;
            }
            let name = format!("{prefix}_{metric}_total");
            out.family(&name, Counter, &format!("{help}."));
            for listener in snapshots() {
                out.sample(&name, &[("listener", Text(&listener.name))], listener.totals[index]);
            }
            let name = format!("{prefix}_{metric}_rate");
            out.family(&name, Gauge, &format!("{help}, per second."));
            for listener in snapshots() {
                out.sample(&name, &[("listener", Text(&listener.name))], listener.deltas.per_second(index));
            }
        }
        write_authn(&snapshots, prefix, out);
        write_software(&snapshots, &format!("{prefix}_{software}"), labels, out);
    }
}

/// Writes the authentication counters that, unlike those in `METERS`, have no matching per-second rate metric in Kafka.
fn write_authn(snapshots: &[ListenerSnapshot], prefix: &str, out: &mut Exposition<'_>) {
    if !snapshots.iter().any(|listener| listener.has_authn) {
        return;
    }
    type CounterAccessor = fn(&AuthnCounts) -> &Total;
    let families: [(&str, &str, CounterAccessor); 2] = [
        (
            "successful_authentication_no_reauth_total",
            "Authenticated connections from clients that do not support re-authentication.",
            |authn| &authn.succeeded_without_reauth,
        ),
        (
            "expired_connections_killed_count",
            "Connections closed because their session expired without re-authentication.",
            |authn| &authn.expired,
        ),
    ];
    for (metric, help, count) in families {
        let name = format!("{prefix}_{metric}");
        out.family(&name, Counter, help);
        for listener in snapshots.iter().filter(|listener| listener.has_authn) {
            out.sample(&name, &[("listener", Text(&listener.name))], count(&listener.traffic.authn).get());
        }
    }
}

fn write_software(snapshots: &[ListenerSnapshot], name: &str, labels: [&'static str; 2], out: &mut Exposition<'_>) {
    out.family(name, Gauge, "Connections by client software name and version.");
    for listener in snapshots {
        let software = listener.traffic.software();
        let unreported = listener.open_connections().saturating_sub(software.values().sum());
        let known = software.iter().map(|((name, version), count)| (&**name, &**version, *count));
        for (client, version, count) in known.chain((unreported > 0).then_some((UNKNOWN, UNKNOWN, unreported))) {
            let labels = [(labels[0], Text(client)), (labels[1], Text(version)), ("listener", Text(&listener.name))];
            out.sample(name, &labels, count);
        }
    }
}
