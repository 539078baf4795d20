//! Validates a topic's settings for tiered storage, by Kafka's rules, and for the backup.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{ApiError, Image, SCHEMAS_TOPIC, is_internal};

use crate::keys::key::Value;
use crate::resolved::broker_config::BrokerConfig;
use crate::resolved::topic_config::{TopicConfig, TopicValues};

const ENABLE_KEY: &str = "remote.storage.enable";
const EXCLUDE_KEY: &str = "ottla.backup.exclude";

/// Checks the effective settings of a topic.
pub(super) fn check(broker: &BrokerConfig, config: &TopicConfig, values: &TopicValues) -> Result<(), String> {
    if config.local_retention.is_none() {
        return Ok(());
    } else if !broker.backup.has_bucket() {
        return Err(format!(
            "Tiered storage is disabled in the broker. Set ottla.bucket on all nodes to use {ENABLE_KEY}."
        ));
    } else if config.is_excluded_from_backup {
        return Err(format!(
            "{ENABLE_KEY} cannot be used with {EXCLUDE_KEY}, because tiered records are in the backup."
        ));
    } else if config.compact {
        return Err(format!(
            "{ENABLE_KEY} cannot be used with cleanup.policy=compact. Compacted topics are only backed up."
        ));
    }
    let is_copy_disabled = values.get("remote.log.copy.disable") == Some(&Value::Boolean(true));
    for (local_key, key) in [("local.retention.bytes", "retention.bytes"), ("local.retention.ms", "retention.ms")] {
        let (Some(&Value::Integer(local)), Some(&Value::Integer(total))) = (values.get(local_key), values.get(key))
        else {
            continue;
        };
        let invalid =
            |rule| Err(format!("Invalid value {local} for configuration {local_key}: {rule} {key} ({total})"));
        if total >= 0 && (local == -1 || local > total) {
            return invalid("Value must not be more than");
        } else if is_copy_disabled && local != -2 && local != total {
            return invalid("With remote.log.copy.disable=true, the value must be -2 or equal to");
        }
    }
    Ok(())
}

/// Checks that tiered storage and the backup may be switched on or off for a topic.
///
/// # Errors
/// `INVALID_CONFIG`.
pub fn validate_tiering_change(image: &Image, topic: &str, new: &BTreeMap<String, String>) -> Result<(), ApiError> {
    let is_set = |configs: &BTreeMap<String, String>, key| {
        configs.get(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    };
    let was_enabled = image.topic_configs(topic).is_some_and(|old| is_set(old, ENABLE_KEY));
    let is_internal = is_internal(topic) || topic == SCHEMAS_TOPIC;
    let message = match is_set(new, ENABLE_KEY) {
        true if is_internal => "Internal topics cannot use tiered storage.",
        _ if is_internal && is_set(new, EXCLUDE_KEY) => "Internal topics cannot be excluded from the backup.",
        false if was_enabled && !is_set(new, "remote.log.delete.on.disable") => {
            "Disabling remote.storage.enable deletes the records that are only in tiered storage. Confirm that with \
             remote.log.delete.on.disable=true, or keep them with remote.storage.enable=true and \
             remote.log.copy.disable=true."
        }
        _ => return Ok(()),
    };
    Err(ApiError::new(ErrorCode::INVALID_CONFIG, message))
}
