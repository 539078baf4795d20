//! The settings that a mirrored topic takes from its source.

use std::collections::BTreeMap;

use state::cluster::{ApiError, Image};

/// These decide which records are kept or accepted, so the source's defaults are copied too.
pub const ESSENTIAL_MIRRORED_KEYS: [&str; 7] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// These are copied where the source sets them. All others describe how this cluster stores a topic, and stay local.
const OPTIONAL_MIRRORED_KEYS: [&str; 10] = [
    "compression.type",
    "confluent.key.schema.validation",
    "confluent.value.schema.validation",
    "errors.deadletterqueue.group.enable",
    "max.compaction.lag.ms",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "min.cleanable.dirty.ratio",
    "segment.bytes",
    "segment.ms",
];

pub fn mirrored_keys() -> impl Iterator<Item = &'static str> {
    ESSENTIAL_MIRRORED_KEYS.into_iter().chain(OPTIONAL_MIRRORED_KEYS)
}

/// Checks that a client changes no setting that a mirror would change back.
///
/// # Errors
/// `POLICY_VIOLATION`, with the remedy in the message.
pub fn check_mirrored_settings(
    image: &Image,
    name: &str,
    overrides: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let Some(Err(refusal)) = image.topic(name).map(|topic| image.check_not_mirrored(topic)) else { return Ok(()) };
    let old = image.topic_configs(name);
    match mirrored_keys().find(|key| overrides.get(*key) != old.and_then(|old| old.get(*key))) {
        Some(key) => Err(ApiError::new(refusal.error, format!("{key} follows the source. {}", refusal.message))),
        None => Ok(()),
    }
}
