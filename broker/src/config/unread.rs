//! Broker keys that nobody knows. Kafka keeps them, as a plug-in may read them, and shows that they are set, without their
//! values, which may be secrets. Here nobody reads them, and whoever sets one is told.

use std::collections::{BTreeMap, BTreeSet};

use super::describe::{ConfigSynonym, DescribedConfig};
use super::layers::Source;
use super::one_listener::listener_key;
use super::table;
use super::unenforced::{self, Verdict};

/// Whether a broker keeps a key of this name without knowing it. Keys of our own have no other reader.
pub(super) fn is_unread(name: &str) -> bool {
    let key = listener_key(name).unwrap_or(name);
    // What is known, and does something else in Kafka, has a value that matters to the verdict: any but none.
    let is_unknown = unenforced::verdict(name, "x").is_none() || unenforced::is_forgotten(name);
    table::broker_key(key).is_none() && is_unknown && !name.starts_with("ottla.")
}

/// What to tell whoever sets such a key.
pub(super) fn reason(name: &str) -> String {
    if let Some(Verdict::NoEffect(why)) = unenforced::verdict(name, "x") {
        return why.to_owned();
    }
    let key = listener_key(name).unwrap_or(name);
    let nearest = table::nearest(key, table::broker_keys().map(|key| key.name));
    let question = nearest.map(|known| format!("; did you mean {known}?")).unwrap_or_default();
    format!("it is not a known setting{question}")
}

/// How they are shown: that they are set, and where. Each layer comes with its source, the strongest first.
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
