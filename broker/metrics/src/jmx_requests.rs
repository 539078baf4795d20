//! Per-API request metrics, named after Kafka's `RequestMetrics`.

use context::api::CONSUMER_FETCH_STATS;
use foundation::instruments::{ApiStats, Histogram};
use server::dispatch::ROUTES;

use super::exposition::Exposition;
use super::exposition::Label::{Number, Text};
use super::exposition::MetricType::{Counter, Gauge, Summary, Untyped};
use super::scrape_snapshot::ScrapeView;

type HistogramAccessor = fn(&ApiStats) -> &Histogram;

const LATENCY_FAMILIES: &[(&str, &str, HistogramAccessor)] = &[
    ("totaltimems", "Total time from receiving a request to completing its response, in milliseconds.", |stats| {
        &stats.total
    }),
    ("localtimems", "Local processing time of a request, in milliseconds.", |stats| &stats.local),
    ("remotetimems", "Time that a request waited for a flush, records or group members, in milliseconds.", |stats| {
        &stats.remote
    }),
];

/// Returns every API, and `FetchConsumer`, Kafka's name for the fetches that are not from followers.
fn apis() -> impl Iterator<Item = (&'static str, &'static ApiStats)> {
    ROUTES.iter().map(|route| (route.name, &*route.stats)).chain([("FetchConsumer", &**CONSUMER_FETCH_STATS)])
}

pub(super) fn write(_: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    for (suffix, kind) in [("_total", Counter), ("persec", Untyped)] {
        let name = format!("kafka_network_requestmetrics_requests{suffix}");
        out.family(&name, kind, "Requests by API and version.");
        for (api, stats) in apis() {
            for (version, count) in stats.requests().filter(|(_, count)| *count > 0) {
                out.sample(&name, &[("request", Text(api)), ("version", Number(version.into()))], count);
            }
        }
    }
    for (suffix, kind) in [("_total", Counter), ("persec", Untyped)] {
        let name = format!("kafka_network_requestmetrics_errors{suffix}");
        out.family(
            &name,
            kind,
            "Error codes in responses by API, including NONE; a response counts once for each requested item.",
        );
        for (api, stats) in apis() {
            for (code, count) in stats.errors().filter(|(_, count)| *count > 0) {
                let error = code.name().unwrap_or_default();
                out.sample(&name, &[("request", Text(api)), ("error", Text(error))], count);
            }
        }
    }
    for (metric, help, histogram) in LATENCY_FAMILIES {
        let name = format!("kafka_network_requestmetrics_{metric}");
        out.family(&name, Summary, help);
        // Skip APIs that have received no request, because they have no latencies to report.
        for (api, stats) in apis().filter(|(_, stats)| stats.requests().any(|(_, count)| count > 0)) {
            out.summary_ms(&name, &[("request", Text(api))], histogram(stats));
        }
    }
    let name = "kafka_server_delayedoperationpurgatory_purgatorysize";
    out.family(name, Gauge, "Delayed requests waiting in the purgatory.");
    for (api, stats) in apis().filter(|(api, _)| ["Produce", "Fetch"].contains(api)) {
        out.sample(name, &[("delayedOperation", Text(api))], stats.delayed());
    }
    let waiting: i64 = ROUTES.iter().map(|route| route.stats.delayed()).sum();
    out.single("kafka_network_requestchannel_responsequeuesize", Gauge, "Pending responses.", waiting);
    let help = "Requests read but not yet started; always 0, because requests wait in their sockets.";
    out.single("kafka_network_requestchannel_requestqueuesize", Gauge, help, 0);
}
