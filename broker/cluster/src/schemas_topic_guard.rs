//! Protects the schemas topic against accidental data loss. Consumers cannot decode records without their schemas.

use std::collections::BTreeMap;

use config::BrokerConfig;
use protocol::ErrorCode;
use state::cluster::{ApiError, SCHEMAS_TOPIC};

const POLICY: &str = "cleanup.policy";
const COMPACT: &str = "compact";

/// Defaults a new schemas topic to `cleanup.policy=compact`, which a restore or script may have omitted.
///
/// # Errors
/// As [`check_schemas_cleanup_policy`].
pub fn default_schemas_cleanup_policy(topic: &str, configs: &mut BTreeMap<String, String>) -> Result<(), ApiError> {
    if topic == SCHEMAS_TOPIC {
        configs.entry(POLICY.to_owned()).or_insert_with(|| COMPACT.to_owned());
    }
    check_schemas_cleanup_policy(topic, configs)
}

/// Rejects a cleanup policy that would delete old schemas.
///
/// # Errors
/// `INVALID_CONFIG`, with the remedy in the message.
pub(super) fn check_schemas_cleanup_policy(topic: &str, configs: &BTreeMap<String, String>) -> Result<(), ApiError> {
    let policy = configs.get(POLICY).map_or("unset", String::as_str);
    if topic != SCHEMAS_TOPIC || policy == COMPACT {
        return Ok(());
    }
    let message =
        format!("{SCHEMAS_TOPIC} must retain schemas indefinitely: its {POLICY} must be {COMPACT}, not {policy}");
    Err(ApiError::new(ErrorCode::INVALID_CONFIG, message))
}

/// Rejects deletion of the schemas topic while the Schema Registry is enabled.
///
/// # Errors
/// `POLICY_VIOLATION`, with the remedy in the message.
pub fn check_schemas_topic_deletion(topic: &str, config: &BrokerConfig) -> Result<(), ApiError> {
    if topic != SCHEMAS_TOPIC || config.registry.is_none() {
        return Ok(());
    }
    let message = format!(
        "{SCHEMAS_TOPIC} stores the Schema Registry's schemas, which consumers need to decode records; to delete it \
         anyway, start the broker with ottla.registry.listener=none"
    );
    Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemas_are_compacted_and_never_deleted_by_age() {
        let with = |policy: &str| BTreeMap::from([(POLICY.to_owned(), policy.to_owned())]);
        let mut omitted = BTreeMap::new();
        assert!(check_schemas_cleanup_policy(SCHEMAS_TOPIC, &omitted).is_err(), "the cleanup policy was removed");
        assert!(default_schemas_cleanup_policy(SCHEMAS_TOPIC, &mut omitted).is_ok());
        assert_eq!(omitted, with("compact"));
        for policy in ["delete", "compact,delete", ""] {
            let error = default_schemas_cleanup_policy(SCHEMAS_TOPIC, &mut with(policy)).unwrap_err();
            assert_eq!(error.error, ErrorCode::INVALID_CONFIG);
            assert!(default_schemas_cleanup_policy("orders", &mut with(policy)).is_ok());
        }
    }
}
