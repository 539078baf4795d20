//! The effective settings of a streams group: its own overrides, or else the broker's defaults.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use coordinators::group::StreamsSettings;
use state::cluster::{ConfigResource, Image};

use crate::resolved::streams_config::StreamsConfig;

pub(super) const HEARTBEAT_INTERVAL_MS: &str = "streams.heartbeat.interval.ms";
pub(super) const INITIAL_DELAY_MS: &str = "streams.initial.rebalance.delay.ms";
pub(super) const RACK_AWARE_TAGS: &str = "streams.rack.aware.assignment.tags";
pub(super) const SESSION_TIMEOUT_MS: &str = "streams.session.timeout.ms";
pub(super) const STANDBY_REPLICAS: &str = "streams.num.standby.replicas";

/// Returns the settings of the streams group `group_id`.
pub fn streams_settings(broker: &StreamsConfig, image: &Image, group_id: &str) -> StreamsSettings {
    let configs = image.configs(&ConfigResource::Group(group_id.to_owned()));
    configs.map_or_else(|| broker.defaults.clone(), |configs| with_overrides(broker, configs))
}

fn with_overrides(broker: &StreamsConfig, configs: &BTreeMap<String, String>) -> StreamsSettings {
    // The broker's bounds may have changed since an override was stored.
    let [heartbeat_interval_ms, session_timeout_ms, standby_replicas] = bounded_keys(broker)
        .map(|(name, _, bounds)| number(configs, name).map(|value| value.min(*bounds.end()).max(*bounds.start())));
    let tags = configs
        .get(RACK_AWARE_TAGS)
        .map(|tags| tags.split(',').map(str::trim).filter(|tag| !tag.is_empty()).map(str::to_owned).collect());
    let defaults = &broker.defaults;
    StreamsSettings {
        session_timeout_ms: session_timeout_ms.unwrap_or(defaults.session_timeout_ms),
        heartbeat_interval_ms: heartbeat_interval_ms.unwrap_or(defaults.heartbeat_interval_ms),
        initial_rebalance_delay_ms: number(configs, INITIAL_DELAY_MS).unwrap_or(defaults.initial_rebalance_delay_ms),
        standby_replicas: standby_replicas.map_or(defaults.standby_replicas, |count| count.unsigned_abs() as usize),
        rack_aware_tags: tags.unwrap_or_else(|| defaults.rack_aware_tags.clone()),
        max_size: defaults.max_size,
    }
}

/// Checks a group's overrides against the broker's bounds. The error names the bound.
pub(super) fn check_bounds(broker: &StreamsConfig, configs: &BTreeMap<String, String>) -> Result<(), String> {
    for (name, suffix, bounds) in bounded_keys(broker) {
        let (min, max) = (*bounds.start(), *bounds.end());
        match number(configs, name) {
            Some(value) if value < min => {
                return Err(format!("{name} must be greater than or equal to group.streams.min.{suffix} ({min})"));
            }
            Some(value) if value > max => {
                return Err(format!("{name} must be less than or equal to group.streams.max.{suffix} ({max})"));
            }
            _ => {}
        }
    }
    let StreamsSettings { heartbeat_interval_ms, session_timeout_ms, .. } = with_overrides(broker, configs);
    let is_overridden = configs.contains_key(HEARTBEAT_INTERVAL_MS) || configs.contains_key(SESSION_TIMEOUT_MS);
    if is_overridden && heartbeat_interval_ms >= session_timeout_ms {
        return Err(format!(
            "{HEARTBEAT_INTERVAL_MS}={heartbeat_interval_ms} must be less than {SESSION_TIMEOUT_MS}={session_timeout_ms}"
        ));
    }
    Ok(())
}

/// Each bounded key, with the ending of its bounds' names.
fn bounded_keys(broker: &StreamsConfig) -> [(&'static str, &'static str, &RangeInclusive<i32>); 3] {
    [
        (HEARTBEAT_INTERVAL_MS, "heartbeat.interval.ms", &broker.heartbeat_interval_ms),
        (SESSION_TIMEOUT_MS, "session.timeout.ms", &broker.session_timeout_ms),
        (STANDBY_REPLICAS, "standby.replicas", &broker.standby_replicas),
    ]
}

fn number(configs: &BTreeMap<String, String>, name: &str) -> Option<i32> {
    configs.get(name)?.trim().parse().ok()
}
