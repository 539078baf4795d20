//! Unknown broker keys. Kafka stores them because a plug-in may read them, and describes them without their values,
//! which may be secrets. Here nothing reads them, so setting one produces a warning.

use std::collections::{BTreeMap, BTreeSet};

use super::describe::{ConfigSynonym, DescribedConfig};
use super::key_table;
use super::layers::ValueSource;
use super::per_listener::listener_key;
use super::unsupported_keys::{self, Handling};

/// Whether the broker stores `name` as an unknown key. This never applies to `ottla.` keys, which no plug-in could
/// read.
pub(super) fn is_unknown_key(name: &str) -> bool {
    let key = listener_key(name).unwrap_or(name);
    // The verdict depends on whether the value is empty, so pass any non-empty value.
    let is_unknown = unsupported_keys::handling(name, "x").is_none() || unsupported_keys::is_removed_from_kafka(name);
    key_table::broker_key(key).is_none() && is_unknown && !name.starts_with("ottla.")
}

/// Returns the reason that setting an unknown key has no effect.
pub(super) fn reason(name: &str) -> String {
    if let Some(Handling::NoEffect(reason)) = unsupported_keys::handling(name, "x") {
        return reason.to_owned();
    }
    let key = listener_key(name).unwrap_or(name);
    let nearest = key_table::nearest(key, key_table::broker_keys().map(|key| key.name));
    let suggestion = nearest.map(|known| format!("; did you mean {known}?")).unwrap_or_default();
    format!("it is not a known setting{suggestion}")
}

/// Returns the DescribeConfigs entries of unknown keys, with sources but without values. `layers` must be in order of
/// precedence.
pub(super) fn rows(layers: &[(BTreeSet<&str>, ValueSource)]) -> Vec<DescribedConfig> {
    let mut sources: BTreeMap<&str, Vec<ValueSource>> = BTreeMap::new();
    for (names, source) in layers {
        names
            .iter()
            .filter(|name| is_unknown_key(name))
            .for_each(|name| sources.entry(name).or_default().push(*source));
    }
    let row = |(name, sources): (&str, Vec<ValueSource>)| {
        let name = || name.to_owned().into();
        DescribedConfig {
            name: name(),
            value: None,
            read_only: true,
            is_default: false,
            source: sources.first().copied().unwrap_or(ValueSource::Default),
            is_sensitive: true,
            synonyms: sources
                .iter()
                .map(|source| ConfigSynonym { name: name(), value: None, source: *source })
                .collect(),
            config_type: None,
            documentation: None,
        }
    };
    sources.into_iter().map(row).collect()
}
