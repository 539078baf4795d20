//! Metrics of groups and their offsets, named after Kafka's MBeans.

use coordinator_runtime::GROUP_LOAD_TIMES;
use foundation::instruments::RateWindow;

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Gauge, Untyped};
use super::group_snapshot::GroupCounts;
use super::scrape_snapshot::ScrapeView;
use super::transactions::write_load_times;

const PREFIX: &str = "kafka_server_group_coordinator_metrics";
/// The prefix of Kafka's older metric names.
const LEGACY_PREFIX: &str = "kafka_coordinator_group_groupmetadatamanager";

/// Kafka's state names for classic groups and for consumer protocol groups.
const CLASSIC_STATES: [&str; 5] = ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty"];
const CONSUMER_STATES: [&str; 5] = ["Empty", "Assigning", "Reconciling", "Stable", "Dead"];

const SHARE_STATES: [&str; 3] = ["Empty", "Stable", "Dead"];
const STREAMS_STATES: [&str; 6] = ["Empty", "NotReady", "Assigning", "Reconciling", "Stable", "Dead"];

/// Names and help texts of [`GroupCounts::totals`], in order.
const METERS: [(&str, &str); 6] = [
    ("offset_commit", "Offsets committed"),
    ("offset_expiration", "Offsets expired by retention"),
    ("offset_deletion", "Offsets deleted by request, with their group or with their topic"),
    ("group_completed_rebalance", "Completed rebalances of classic groups"),
    ("consumer_group_rebalance", "Rebalances of groups that use the consumer protocol"),
    ("streams_group_rebalance", "Rebalances of streams groups"),
];

static RATE_WINDOW: RateWindow<6> = RateWindow::new();

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    write_load_times(PREFIX, &GROUP_LOAD_TIMES, out);
    // Omit these metrics if a coordinator did not respond, so that alerts do not see a false drop.
    let Some(counts) = &view.groups.counts else { return };
    write_counts(counts, out);
    let deltas = RATE_WINDOW.sample(view.broker.clock().now().monotonic_ms, counts.totals);
    for (index, (suffix, help)) in METERS.iter().enumerate() {
        out.single(&format!("{PREFIX}_{suffix}_count"), Untyped, &format!("{help}."), counts.totals[index]);
        out.single(
            &format!("{PREFIX}_{suffix}_rate"),
            Gauge,
            &format!("{help}, per second."),
            deltas.per_second(index),
        );
    }
}

fn write_counts(counts: &GroupCounts, out: &mut Exposition<'_>) {
    let (classic, consumer) = (&counts.classic_states, &counts.consumer_states);
    out.single(
        &format!("{LEGACY_PREFIX}_numgroups"),
        Gauge,
        "Classic and consumer groups that this broker coordinates.",
        counts.count(),
    );
    for state in CLASSIC_STATES {
        let name = format!("{LEGACY_PREFIX}_numgroups{}", state.to_lowercase());
        out.single(
            &name,
            Gauge,
            "Classic and consumer groups in this state.",
            count_in_state(classic, state) + count_in_state(consumer, state),
        );
    }
    for name in [format!("{LEGACY_PREFIX}_numoffsets"), format!("{PREFIX}_offset_count")] {
        out.single(&name, Gauge, "Committed offsets currently stored.", counts.offsets);
    }
    let name = format!("{PREFIX}_group_count");
    out.family(&name, Gauge, "Groups that use this protocol.");
    let mut protocols = vec![("classic", &CLASSIC_STATES[..], classic), ("consumer", &CONSUMER_STATES[..], consumer)];
    let rare =
        [("share", &SHARE_STATES[..], &counts.share_states), ("streams", &STREAMS_STATES[..], &counts.streams_states)];
    protocols.extend(rare.into_iter().filter(|(_, _, states)| !states.is_empty()));
    for (protocol, _, states) in &protocols {
        out.sample(&name, &[("protocol", Text(protocol))], states.values().sum::<usize>());
    }
    for (protocol, state_names, states) in protocols {
        let name = format!("{PREFIX}_{protocol}_group_count");
        out.family(&name, Gauge, "Groups that use this protocol and are in this state.");
        for state in state_names {
            out.sample(&name, &[("state", Text(state))], count_in_state(states, state));
        }
    }
}

fn count_in_state(states: &std::collections::BTreeMap<&'static str, usize>, state: &str) -> usize {
    states.get(state).copied().unwrap_or(0)
}
