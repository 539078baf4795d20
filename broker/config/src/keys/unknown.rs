//! Unknown broker keys. Kafka stores them because a plug-in may read them, and describes them without their values,
//! which may be secrets. Here nothing reads them, so setting one produces a warning.

use super::key_table;
use super::per_listener::listener_key;
use super::unsupported::{self, Handling};

/// Whether `name` is an unknown key, which the broker stores as Kafka does for its plug-ins. An `ottla.` key never
/// counts, because it cannot be meant for a plug-in.
pub(crate) fn is_unknown_key(name: &str) -> bool {
    let key = listener_key(name).unwrap_or(name);
    // `unsupported::handling` treats an empty value as unset, so pass an arbitrary non-empty value.
    let is_unknown = unsupported::handling(name, "x").is_none() || unsupported::is_removed_from_kafka(name);
    key_table::broker_key(key).is_none() && is_unknown && !name.starts_with("ottla.")
}

/// Returns the reason that setting an unknown key has no effect.
pub(crate) fn reason(name: &str) -> String {
    if let Some(Handling::NoEffect(reason)) = unsupported::handling(name, "x") {
        return reason.to_owned();
    }
    let key = listener_key(name).unwrap_or(name);
    let nearest = key_table::nearest(key, key_table::broker_keys().map(|key| key.name));
    let suggestion = nearest.map(|known| format!("; did you mean {known}?")).unwrap_or_default();
    format!("it is not a known setting{suggestion}")
}
