//! Metrics of share partitions and share sessions. They appear once the broker has to do with a share group.

use share::{DeadLetterCounts, ShareTotals};

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Counter, Gauge, Untyped};
use super::scrape_snapshot::ScrapeView;

/// The names of the acknowledgement types, in the order of their wire values.
const ACKNOWLEDGE_TYPES: [&str; 5] = ["Gap", "Accept", "Release", "Reject", "Renew"];

/// A metric's name, help text and value.
type DeadLetterMetric = (&'static str, &'static str, fn(&DeadLetterCounts) -> u64);

const DEAD_LETTER_METRICS: [DeadLetterMetric; 3] = [
    (
        "kafka_server_sharegroupmetrics_deadletterqueuerecordcount",
        "Records that this broker has written to the group's dead-letter queue.",
        |counts| counts.records,
    ),
    (
        "kafka_server_sharegroupmetrics_deadletterqueuetotalproducerequestspersec",
        "Attempts to write to the group's dead-letter queue.",
        |counts| counts.writes,
    ),
    (
        "kafka_server_sharegroupmetrics_deadletterqueuefailedproducerequestspersec",
        "Failed attempts to write to the group's dead-letter queue.",
        |counts| counts.failed_writes,
    ),
];

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    write_progress(view, out);
    let sessions = view.broker.share_sessions();
    if !sessions.has_been_used() && !view.broker.share_partitions().has_dead_letter_counts() {
        return;
    }
    let ShareTotals { acquired, partitions, acknowledged, expired_locks, dead_letters } =
        view.broker.share_partitions().totals();
    out.single("kafka_server_sharesessioncache_sharesessionscount", Gauge, "Open share sessions.", sessions.count());
    out.single("ottla_share_partitions", Gauge, "Share partitions that this broker has loaded.", partitions);
    let help = "Records whose lock expired before their member acknowledged them.";
    out.single("ottla_share_lock_timeouts_total", Counter, help, expired_locks);
    let name = "kafka_server_sharegroupmetrics_recordacknowledgementspersec";
    out.family(name, Untyped, "Records that share consumers have acknowledged with this type.");
    for (kind, records) in ACKNOWLEDGE_TYPES.into_iter().zip(acknowledged) {
        out.sample(name, &[("ackType", Text(kind))], records);
    }
    let name = "ottla_share_records_in_flight";
    out.family(name, Gauge, "Records that the group's members hold in this broker's partitions.");
    for (group_id, records) in acquired.iter().take(view.broker.config().metrics_groups_max) {
        out.sample(name, &[("group", Text(group_id))], records);
    }
    for (name, help, count) in DEAD_LETTER_METRICS {
        out.family(name, Untyped, help);
        for (group_id, counts) in dead_letters.iter().take(view.broker.config().metrics_groups_max) {
            out.sample(name, &[("group", Text(group_id))], count(counts));
        }
    }
}

/// Writes the lag and the stalls of the groups that this broker coordinates.
fn write_progress(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let groups = view.broker.share_partitions().monitor.figures(view.broker.config().metrics_groups_max);
    if groups.is_empty() {
        return;
    }
    let name = "ottla_share_group_lag";
    out.family(name, Gauge, "Records of the topic that the share group has not finished.");
    for group in &groups {
        for (topic, lag) in &group.lag {
            out.sample(name, &[("group", Text(&group.group_id)), ("topic", Text(topic))], *lag);
        }
    }
    let name = "ottla_share_group_stalled_seconds";
    out.family(
        name,
        Gauge,
        "The longest time for which the share group has finished no record of a partition with lag.",
    );
    for group in &groups {
        out.sample(name, &[("group", Text(&group.group_id))], group.stalled.as_secs());
    }
}
