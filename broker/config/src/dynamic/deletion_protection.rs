//! `ottla.deletion.protection`: a topic keeps its records as long as it promised until someone sets this to false.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use state::cluster::{ApiError, Image, is_internal};

use crate::resolved::broker_config::BrokerConfig;
use crate::resolved::topic_config::TopicConfig;

const KEY: &str = "ottla.deletion.protection";
/// A broker's defaults for these could shorten the retention without a change to the topic.
const OWN_KEYS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];
const OWN_COMPACTION_KEYS: [&str; 2] = ["delete.retention.ms", "min.compaction.lag.ms"];

/// Checks that a protected topic inherits no retention from the brokers.
pub(super) fn check_own_retention(config: &TopicConfig, overrides: &BTreeMap<String, String>) -> Result<(), String> {
    let keys = OWN_KEYS.into_iter().chain(OWN_COMPACTION_KEYS.into_iter().filter(|_| config.compact));
    let missing: Vec<&str> = keys.filter(|key| !overrides.contains_key(*key)).collect();
    if !config.is_protected || missing.is_empty() {
        return Ok(());
    }
    Err(format!(
        "A topic with {KEY} must set {} itself, because a broker's default could delete its records. To keep them all, \
         set cleanup.policy=delete, retention.bytes=-1 and retention.ms=-1.",
        missing.join(" and ")
    ))
}

/// Checks that a topic or its records may be deleted.
///
/// # Errors
/// `POLICY_VIOLATION`, with the remedy in the message.
pub fn check_unprotected(broker: &BrokerConfig, image: &Image, topic: &str) -> Result<(), ApiError> {
    match broker.topic_config(image.topic_configs(topic)).is_protected {
        true => Err(refusal(topic, "neither it nor its records can be deleted")),
        false => Ok(()),
    }
}

/// Checks that `topic` is not a coordinator's, unless its protection is lifted explicitly.
///
/// # Errors
/// `POLICY_VIOLATION`, with the remedy in the message.
pub fn check_internal_topic_deletion(image: &Image, topic: &str) -> Result<(), ApiError> {
    check_internal_topic(image, topic, "deleting it")
}

fn check_internal_topic(image: &Image, topic: &str, action: &str) -> Result<(), ApiError> {
    if !is_internal(topic) || image.topic_configs(topic).is_some_and(|configs| configs.contains_key(KEY)) {
        return Ok(());
    }
    let message = format!(
        "Topic '{topic}' is internal, and {action} would lose the offsets or transactions of all clients. To do that \
         anyway, first set its {KEY} to false."
    );
    Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message))
}

/// Checks that new settings delete no more of a protected or internal topic than the old ones. That holds for the request that lifts
/// the protection too, so that one slip is never enough.
///
/// # Errors
/// `POLICY_VIOLATION`, with the remedy in the message.
pub fn check_protected_retention(
    broker: &BrokerConfig,
    image: &Image,
    topic: &str,
    overrides: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let old = broker.topic_config(image.topic_configs(topic));
    let new = broker.topic_config(Some(&Arc::new(overrides.clone())));
    let is_lower = |new: Option<u64>, old: Option<u64>| new.unwrap_or(u64::MAX) < old.unwrap_or(u64::MAX);
    let is_shorter = is_lower(new.retention_ms, old.retention_ms) || is_lower(new.retention_bytes, old.retention_bytes);
    if new.delete && (!old.delete || is_shorter) {
        check_internal_topic(image, topic, "deleting its old records")?;
    }
    if !old.is_protected {
        return Ok(());
    }
    // Topic files, operators and AlterConfigs revert every setting that they do not know of.
    if !overrides.contains_key(KEY) {
        return Err(refusal(topic, "that setting cannot be omitted or unset"));
    }
    let deletes_more = [
        ("cleanup.policy", new.compact && !old.compact || new.delete && !old.delete),
        ("retention.ms", is_lower(new.retention_ms, old.retention_ms)),
        ("retention.bytes", is_lower(new.retention_bytes, old.retention_bytes)),
        ("delete.retention.ms", new.delete_retention_ms < old.delete_retention_ms),
        ("min.compaction.lag.ms", new.min_compaction_lag_ms < old.min_compaction_lag_ms),
        ("ottla.retention.hold.until", new.retention_hold_until_ms < old.retention_hold_until_ms),
        ("remote.storage.enable", new.local_retention.is_none() && old.local_retention.is_some()),
    ];
    match deletes_more.into_iter().find(|(_, deletes_more)| *deletes_more) {
        Some((key, _)) => Err(refusal(topic, &format!("{key} cannot be changed to delete more"))),
        None => Ok(()),
    }
}

fn refusal(topic: &str, consequence: &str) -> ApiError {
    let message =
        format!("Topic '{topic}' has {KEY}, so {consequence}. To lift the protection, first set it to false.");
    ApiError::new(ErrorCode::POLICY_VIOLATION, message)
}
