//! Metrics of classic and consumer protocol groups and their offsets, named after Kafka's MBeans.

use super::groups::GroupCounts;
use super::text::Exposition;
use super::text::Kind::{Gauge, Untyped};
use super::text::Label::Text;
use super::transactions::write_loads;
use super::view::View;
use crate::coordinator::GROUP_LOADS;
use crate::instruments::Growth;

const PREFIX: &str = "kafka_server_group_coordinator_metrics";
/// The prefix of Kafka's older metric names.
const MANAGER: &str = "kafka_coordinator_group_groupmetadatamanager";

/// Kafka's state names for classic groups and for consumer protocol groups.
const CLASSIC_STATES: [&str; 5] = ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty"];
const CONSUMER_STATES: [&str; 5] = ["Empty", "Assigning", "Reconciling", "Stable", "Dead"];

/// Names and help texts of [`GroupCounts::totals`], in order.
const METERS: [(&str, &str); 5] = [
    ("offset_commit", "Offsets committed"),
    ("offset_expiration", "Offsets expired by retention"),
    ("offset_deletion", "Offsets deleted by request, with their group or with their topic"),
    ("group_completed_rebalance", "Completed rebalances of classic groups"),
    ("consumer_group_rebalance", "Rebalances of groups that use the consumer protocol"),
];

static GROWTH: Growth<5> = Growth::new();

pub(super) fn write(view: &View<'_>, out: &mut Exposition<'_>) {
    write_loads(PREFIX, &GROUP_LOADS, out);
    // Omit unknown values, so that alerts do not mistake them for a drop.
    let Some(counts) = &view.groups.counts else { return };
    write_counts(counts, out);
    let grown = GROWTH.until(view.broker.clock().now().monotonic_ms, counts.totals);
    for (index, (what, help)) in METERS.iter().enumerate() {
        out.single(&format!("{PREFIX}_{what}_count"), Untyped, &format!("{help}."), counts.totals[index]);
        out.single(&format!("{PREFIX}_{what}_rate"), Gauge, &format!("{help}, per second."), grown.per_second(index));
    }
}

fn write_counts(counts: &GroupCounts, out: &mut Exposition<'_>) {
    let (classic, consumer) = (&counts.states, &counts.consumer_states);
    out.single(
        &format!("{MANAGER}_numgroups"),
        Gauge,
        "Classic and consumer groups that this broker coordinates.",
        counts.count(),
    );
    for state in CLASSIC_STATES {
        let name = format!("{MANAGER}_numgroups{}", state.to_lowercase());
        out.single(
            &name,
            Gauge,
            "Classic and consumer groups in this state.",
            of(classic, state) + of(consumer, state),
        );
    }
    for name in [format!("{MANAGER}_numoffsets"), format!("{PREFIX}_offset_count")] {
        out.single(&name, Gauge, "Committed offsets currently stored.", counts.offsets);
    }
    let name = format!("{PREFIX}_group_count");
    out.family(&name, Gauge, "Groups that use this protocol.");
    for (protocol, states) in [("classic", classic), ("consumer", consumer)] {
        out.sample(&name, &[("protocol", Text(protocol))], states.values().sum::<usize>());
    }
    for (protocol, known, states) in [("classic", &CLASSIC_STATES, classic), ("consumer", &CONSUMER_STATES, consumer)] {
        let name = format!("{PREFIX}_{protocol}_group_count");
        out.family(&name, Gauge, "Groups that use this protocol and are in this state.");
        for state in known {
            out.sample(&name, &[("state", Text(state))], of(states, state));
        }
    }
}

fn of(states: &std::collections::BTreeMap<&'static str, usize>, state: &str) -> usize {
    states.get(state).copied().unwrap_or(0)
}
