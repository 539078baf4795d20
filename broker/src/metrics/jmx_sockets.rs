//! Per-listener connection metrics, named after Kafka's socket server MBeans.
//!
//! One worker pool serves all listeners, so there is no network processor label.

use std::sync::Arc;

use super::text::Exposition;
use super::text::Kind::{Counter, Gauge};
use super::text::Label::Text;
use super::view::View;
use crate::config::Listener;
use crate::instruments::{Counter as Total, Grown, ListenerTraffic, LoginCounts};

/// For each naming convention: the prefix, the client software metric and its labels.
const CONVENTIONS: [(&str, &str, [&str; 2]); 2] = [
    ("kafka_server_socket_server_metrics", "connections_software", ["clientSoftwareName", "clientSoftwareVersion"]),
    ("kafka_server_socketservermetrics", "connections", ["client_software_name", "client_software_version"]),
];

/// Names and help texts of [`Told::totals`], in order.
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
/// Index of the first meter that is exported only for TLS or SASL listeners.
const FIRST_OF_LOGINS: usize = 5;

/// Kafka's label value for clients that do not report their software.
const UNKNOWN: &str = "unknown";

/// A snapshot of one listener's counters.
struct Told {
    name: String,
    traffic: Arc<ListenerTraffic>,
    totals: [u64; 9],
    grown: Grown<9>,
    /// Whether the listener uses TLS or SASL.
    has_logins: bool,
}

impl Told {
    fn new(listener: &Listener, now_ms: u64) -> Told {
        let name = &listener.name;
        let traffic = ListenerTraffic::of(name);
        // Read `closed` before `opened`, so that it never exceeds `opened`.
        let closed = traffic.closed.get();
        let totals = [
            traffic.opened.get(),
            closed,
            traffic.requests.get(),
            traffic.incoming_bytes.get(),
            traffic.outgoing_bytes.get(),
            traffic.logins.succeeded.get(),
            traffic.logins.failed.get(),
            traffic.logins.renewed.get(),
            traffic.logins.not_renewed.get(),
        ];
        let has_logins = listener.security.tls.is_some() || listener.security.sasl.is_some();
        Told { name: name.clone(), totals, grown: traffic.growth.until(now_ms, totals), has_logins, traffic }
    }

    /// The number of open connections.
    fn count(&self) -> u64 {
        self.totals[0].saturating_sub(self.totals[1])
    }
}

pub(super) fn write(view: &View<'_>, out: &mut Exposition<'_>) {
    let now_ms = view.broker.clock().now().monotonic_ms;
    let config = view.broker.config();
    let told: Vec<Told> = config.listeners.iter().map(|listener| Told::new(listener, now_ms)).collect();
    for (prefix, software, labels) in CONVENTIONS {
        let name = format!("{prefix}_connection_count");
        // The total over all listeners. A per-listener count can be derived as creations minus closes.
        out.family(&name, Gauge, "Open client connections.");
        out.sample(&name, &[], told.iter().map(Told::count).sum::<u64>());
        for (index, (what, help)) in METERS.iter().enumerate() {
            let told = || told.iter().filter(move |listener| index < FIRST_OF_LOGINS || listener.has_logins);
            if told().next().is_none() {
                break;
            }
            let name = format!("{prefix}_{what}_total");
            out.family(&name, Counter, &format!("{help}."));
            for listener in told() {
                out.sample(&name, &[("listener", Text(&listener.name))], listener.totals[index]);
            }
            let name = format!("{prefix}_{what}_rate");
            out.family(&name, Gauge, &format!("{help}, per second."));
            for listener in told() {
                out.sample(&name, &[("listener", Text(&listener.name))], listener.grown.per_second(index));
            }
        }
        write_logins(&told, prefix, out);
        write_software(&told, &format!("{prefix}_{software}"), labels, out);
    }
}

/// Writes the authentication metrics that have no rate in Kafka.
fn write_logins(told: &[Told], prefix: &str, out: &mut Exposition<'_>) {
    if !told.iter().any(|listener| listener.has_logins) {
        return;
    }
    type Counted = fn(&LoginCounts) -> &Total;
    let families: [(&str, &str, Counted); 2] = [
        (
            "successful_authentication_no_reauth_total",
            "Authenticated connections from clients that do not support re-authentication.",
            |logins| &logins.without_renewal,
        ),
        (
            "expired_connections_killed_count",
            "Connections closed because their session expired without re-authentication.",
            |logins| &logins.expired,
        ),
    ];
    for (what, help, count) in families {
        let name = format!("{prefix}_{what}");
        out.family(&name, Counter, help);
        for listener in told.iter().filter(|listener| listener.has_logins) {
            out.sample(&name, &[("listener", Text(&listener.name))], count(&listener.traffic.logins).get());
        }
    }
}

fn write_software(told: &[Told], name: &str, labels: [&'static str; 2], out: &mut Exposition<'_>) {
    out.family(name, Gauge, "Connections by client software name and version.");
    for listener in told {
        let software = listener.traffic.software();
        let silent = listener.count().saturating_sub(software.values().sum());
        let known = software.iter().map(|((name, version), count)| (&**name, &**version, *count));
        for (client, version, count) in known.chain((silent > 0).then_some((UNKNOWN, UNKNOWN, silent))) {
            let labels = [(labels[0], Text(client)), (labels[1], Text(version)), ("listener", Text(&listener.name))];
            out.sample(name, &labels, count);
        }
    }
}
