//! Hand-written scenarios, one area per file.

mod authorization;
mod brokers;
mod classic_groups;
mod client_metrics;
mod cluster;
mod configs;
mod consumer_protocol;
mod fetch;
mod log_offsets;
mod metadata;
mod offset_commits;
mod produce;
mod quotas;
mod records;
mod security;
mod setup;
mod share_groups;
mod streams_groups;
mod topics;
mod transactions;

use crate::broker_pair::BrokerPair;
pub(crate) use offset_commits::wait_for_coordinator;
pub(crate) use setup::{create_topic, produce_to};

/// The name and entry point of an area, which is a group of related scenarios.
type Area = (&'static str, fn(&mut BrokerPair));

/// Runs the areas in order. Each creates its own topics and groups.
pub(crate) fn run(pair: &mut BrokerPair) {
    let areas: &[Area] = &[
        ("api_versions", brokers::run),
        ("topics", topics::run),
        ("metadata", metadata::run),
        ("produce", produce::run),
        ("records", records::run),
        ("fetch", fetch::run),
        ("offsets", log_offsets::run),
        ("configs", configs::run),
        ("client_metrics", client_metrics::run),
        ("quotas", quotas::run),
        ("security", security::run),
        ("groups", classic_groups::run),
        ("commits", offset_commits::run),
        ("consumers", consumer_protocol::run),
        ("cluster", cluster::run),
        ("transactions", transactions::run),
        ("share", share_groups::run),
        ("streams", streams_groups::run),
        ("access", authorization::run),
    ];
    let only = std::env::var("DIFFERENTIAL_ONLY").ok();
    let is_wanted = |name: &str| only.as_ref().is_none_or(|only| only.split(',').any(|wanted| wanted == name));
    for (name, run) in areas.iter().filter(|(name, _)| is_wanted(name)) {
        pair.scenario(name);
        run(pair);
    }
}
