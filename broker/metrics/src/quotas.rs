//! Client quota usage, named after Kafka's MBeans.

use access::quota::{QUOTA_TYPES, QuotaType, Usage};
use ordered::OrderBy;

use super::exposition::Exposition;
use super::exposition::Label::{self, Text};
use super::exposition::MetricType::Gauge;
use super::scrape_snapshot::ScrapeView;

/// A metric's name suffix, help text and value accessor.
type Family = (&'static str, &'static str, fn(&Usage) -> Option<f64>);

const THROTTLE_TIME: Family =
    ("throttle_time", "Mean throttle time, in milliseconds.", |usage| Some(usage.mean_delay_ms));

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let now_ms = view.broker.clock().now().monotonic_ms;
    for quota_type in QUOTA_TYPES {
        let mut usage = view.broker.quotas().usage(quota_type, now_ms);
        usage.order_by(|a, b| a.quota_key.cmp(&b.quota_key));
        // Bound the number of series. `ottla.metrics.groups.max` limits quota entries too, since each stands for a
        // named client application, as a group does.
        usage.truncate(view.broker.config().metrics_groups_max);
        let (kind, families) = families(quota_type);
        for (suffix, help, value) in families.iter().chain([&THROTTLE_TIME]) {
            let name = format!("kafka_server_{kind}_{suffix}");
            out.family(&name, Gauge, help);
            for usage in &usage {
                let labels: [(&str, Label<'_>); 2] = [
                    ("user", Text(usage.quota_key.user.as_deref().unwrap_or_default())),
                    ("client_id", Text(usage.quota_key.client_id.as_deref().unwrap_or_default())),
                ];
                if let Some(value) = value(usage) {
                    out.sample(&name, &labels, value);
                }
            }
        }
    }
}

fn families(quota_type: QuotaType) -> (&'static str, &'static [Family]) {
    const BYTE_RATE: &[Family] =
        &[("byte_rate", "Byte rate of clients that have a quota, per second.", |usage| Some(usage.rate))];
    match quota_type {
        QuotaType::Produce => ("produce", BYTE_RATE),
        QuotaType::Fetch => ("fetch", BYTE_RATE),
        QuotaType::Request => (
            "request",
            &[("request_time", "Percentage of one CPU used by clients that have a quota.", |usage| Some(usage.rate))],
        ),
        QuotaType::ControllerMutation => (
            "controllermutation",
            &[
                ("mutation_rate", "Partitions created and deleted per second.", |usage| Some(usage.rate)),
                (
                    "tokens",
                    "Remaining burst of partitions that can be created or deleted without throttling.",
                    |usage| usage.tokens,
                ),
            ],
        ),
    }
}
