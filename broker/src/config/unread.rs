//! Unknown broker keys. Kafka stores them because a plug-in may read them, and describes them without their values,
//! which may be secrets. Here nothing reads them, so setting one produces a warning.

use std::collections::{BTreeMap, BTreeSet};

use super::describe::{ConfigSynonym, DescribedConfig};
use super::layers::Source;
use super::one_listener::listener_key;
use super::table;
use super::unenforced::{self, Verdict};

/// Whether the broker stores `name` as an unknown key. This never applies to `ottla.` keys, which no plug-in could
/// read.
pub(super) fn is_unread(name: &str) -> bool {
    let key = listener_key(name).unwrap_or(name);
    // The verdict depends on whether the value is empty, so pass any non-empty value.
    let is_unknown = unenforced::verdict(name, "x").is_none() || unenforced::is_forgotten(name);
    table::broker_key(key).is_none() && is_unknown && !name.starts_with("ottla.")
}

/// Returns the reason that setting an unknown key has no effect.
pub(super) fn reason(name: &str) -> String {
    if let Some(Verdict::NoEffect(why)) = unenforced::verdict(name, "x") {
        return why.to_owned();
    }
    let key = listener_key(name).unwrap_or(name);
    let nearest = table::nearest(key, table::broker_keys().map(|key| key.name));
    let question = nearest.map(|known| format!("; did you mean {known}?")).unwrap_or_default();
    format!("it is not a known setting{question}")
}

/// Returns the DescribeConfigs entries of unknown keys, with sources but without values. `layers` must be in order of
/// precedence.
pub(super) fn rows(layers: &[(BTreeSet<&str>, Source)]) -> Vec<DescribedConfig> {
    let mut sources: BTreeMap<&str, Vec<Source>> = BTreeMap::new();
    for (names, source) in layers {
        names.iter().filter(|name| is_unread(name)).for_each(|name| sources.entry(name).or_default().push(*source));
    }
    let row = |(name, sources): (&str, Vec<Source>)| {
        let name = || name.to_owned().into();
        DescribedConfig {
            name: name(),
            value: None,
            read_only: true,
            is_default: false,
            source: sources.first().copied().unwrap_or(Source::Default),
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
