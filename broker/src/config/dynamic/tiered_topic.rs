//! Validates the tiered storage settings of a topic, by Kafka's rules.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{ApiError, Image, SCHEMAS_TOPIC, is_internal};

use crate::config::keys::key::Value;
use crate::config::resolved::broker_config::BrokerConfig;
use crate::config::resolved::topic_config::{TopicConfig, TopicValues};

const ENABLE_KEY: &str = "remote.storage.enable";

/// Checks the effective settings of a topic.
pub(super) fn check(broker: &BrokerConfig, config: &TopicConfig, values: &TopicValues) -> Result<(), String> {
    if config.local_retention.is_none() {
        return Ok(());
    } else if broker.backup.bucket.is_none() {
        return Err(format!(
            "Tiered storage is disabled in the broker. Set ottla.bucket on all nodes to use {ENABLE_KEY}."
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

/// Checks that tiered storage may be switched on or off for an existing topic.
///
/// # Errors
/// `INVALID_CONFIG`.
pub(crate) fn validate_tiering_change(
    image: &Image,
    topic: &str,
    new: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let is_set = |configs: &BTreeMap<String, String>, key| {
        configs.get(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    };
    let was_enabled = image.topic_configs(topic).is_some_and(|old| is_set(old, ENABLE_KEY));
    let message = match is_set(new, ENABLE_KEY) {
        true if is_internal(topic) || topic == SCHEMAS_TOPIC => "Internal topics cannot use tiered storage.",
        false if was_enabled && !is_set(new, "remote.log.delete.on.disable") => {
            "Disabling remote.storage.enable deletes the records that are only in tiered storage. Confirm that with \
             remote.log.delete.on.disable=true, or keep them with remote.storage.enable=true and \
             remote.log.copy.disable=true."
        }
        _ => return Ok(()),
    };
    Err(ApiError::new(ErrorCode::INVALID_CONFIG, message))
}
