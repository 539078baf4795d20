//! Exports metrics pushed by clients (KIP-714) and the usage of the telemetry store.

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Counter, Gauge};
use super::scrape_snapshot::ScrapeView;

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let telemetry = view.broker.telemetry();
    telemetry.expire(view.broker.clock().now().monotonic_ms);
    write_usage(view, out);
    // Copy one family at a time, so that a slow scraper never blocks a client's push.
    let mut last = None;
    while let Some(family) = telemetry.family_after(last.as_deref()) {
        let kind = if family.is_counter { Counter } else { Gauge };
        out.family(&family.name, kind, "Client metric pushed through the telemetry API (KIP-714).");
        for (client, labels, value) in &family.samples {
            out.pushed_sample(&family.name, [client, labels], *value);
        }
        last = Some(family.name);
    }
}

fn write_usage(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let telemetry = view.broker.telemetry();
    let usage = telemetry.usage();
    let name = "kafka_server_client_metrics_instance_count";
    out.single(name, Gauge, "Client instances that request telemetry subscriptions or push metrics.", usage.instances);
    let name = "kafka_server_client_metrics_unknown_subscription_request_count";
    let unknown = telemetry.unknown_subscriptions.get();
    out.single(name, Counter, "Telemetry pushes with an unknown or outdated subscription ID.", unknown);
    let name = "kafka_server_client_metrics_throttle_count";
    out.single(
        name,
        Counter,
        "Telemetry requests throttled because they arrived before the push interval elapsed.",
        telemetry.throttled.get(),
    );
    out.single("ottla_telemetry_clients", Gauge, "Clients whose pushed series are exported.", usage.clients);
    out.single("ottla_telemetry_series", Gauge, "Pushed series that are exported.", usage.series);
    let name = "ottla_telemetry_dropped_total";
    out.family(name, Counter, "Pushed series that were evicted and data points that were dropped.");
    for (reason, count) in [
        ("evicted", usage.dropped.evicted),
        ("limit", usage.dropped.over_limit),
        ("name", usage.dropped.invalid_name),
        ("type", usage.dropped.unsupported_kind),
    ] {
        out.sample(name, &[("reason", Text(reason))], count);
    }
}
