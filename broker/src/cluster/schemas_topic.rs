//! What keeps schemas from being lost by accident: without them nobody can read what was written with them.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{Refusal, SCHEMAS_TOPIC};

use crate::config::BrokerConfig;

const POLICY: &str = "cleanup.policy";
const COMPACT: &str = "compact";

/// Gives a new topic the policy that a restore or a script left out.
///
/// # Errors
/// As [`check_schemas_kept`].
pub(crate) fn keep_schemas(topic: &str, configs: &mut BTreeMap<String, String>) -> Result<(), Refusal> {
    if topic == SCHEMAS_TOPIC {
        configs.entry(POLICY.to_owned()).or_insert_with(|| COMPACT.to_owned());
    }
    check_schemas_kept(topic, configs)
}

/// Refuses settings with which old schemas would vanish.
///
/// # Errors
/// `INVALID_CONFIG` with the cure.
pub(super) fn check_schemas_kept(topic: &str, configs: &BTreeMap<String, String>) -> Result<(), Refusal> {
    let policy = configs.get(POLICY).map_or("unset", String::as_str);
    if topic != SCHEMAS_TOPIC || policy == COMPACT {
        return Ok(());
    }
    let message =
        format!("{SCHEMAS_TOPIC} must retain schemas indefinitely: its {POLICY} must be {COMPACT}, not {policy}");
    Err(Refusal::new(ErrorCode::INVALID_CONFIG, message))
}

/// Refuses to delete the topic while a registry is served out of it.
///
/// # Errors
/// `POLICY_VIOLATION` with the cure.
pub(crate) fn check_deletion(topic: &str, config: &BrokerConfig) -> Result<(), Refusal> {
    if topic != SCHEMAS_TOPIC || config.registry.is_none() {
        return Ok(());
    }
    let message = format!(
        "{SCHEMAS_TOPIC} stores the Schema Registry's schemas, which consumers need to decode records; to delete it \
         anyway, start the broker with ottla.registry.listener=none"
    );
    Err(Refusal::new(ErrorCode::POLICY_VIOLATION, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemas_are_compacted_and_never_deleted_by_age() {
        let with = |policy: &str| BTreeMap::from([(POLICY.to_owned(), policy.to_owned())]);
        let mut left_out = BTreeMap::new();
        assert!(check_schemas_kept(SCHEMAS_TOPIC, &left_out).is_err(), "somebody took it away");
        assert!(keep_schemas(SCHEMAS_TOPIC, &mut left_out).is_ok());
        assert_eq!(left_out, with("compact"));
        for policy in ["delete", "compact,delete", ""] {
            let refused = keep_schemas(SCHEMAS_TOPIC, &mut with(policy)).unwrap_err();
            assert_eq!(refused.error, ErrorCode::INVALID_CONFIG);
            assert!(keep_schemas("orders", &mut with(policy)).is_ok());
        }
    }
}
