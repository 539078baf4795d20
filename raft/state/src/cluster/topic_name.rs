//! Topic name validation. The rules are Kafka's, because clients and tools enforce them too.

use protocol::ErrorCode;

use super::api_error::ApiError;

/// Maximum name length in bytes, which leaves space for the partition suffix in a directory name.
pub const MAX_TOPIC_NAME_LENGTH: usize = 249;

/// The topic in which group coordinators store groups and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic in which transaction coordinators store transaction state.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The topic in which share coordinators store the delivery state of share groups.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// The topic in which the Schema Registry stores schemas. Third-party registries use the same name.
pub const SCHEMAS_TOPIC: &str = "_schemas";
/// Topics that coordinators keep their state in.
const INTERNAL_TOPICS: [&str; 3] = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC];

/// Whether `name` is an internal topic that holds coordinator state.
pub fn is_internal(name: &str) -> bool {
    INTERNAL_TOPICS.contains(&name)
}

/// Validates a topic name. Fails with `INVALID_TOPIC_EXCEPTION` and Kafka's error message.
pub fn check_topic_name(name: &str) -> Result<(), ApiError> {
    let invalid = |reason: String| {
        Err(ApiError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, format!("Topic name is invalid: {reason}")))
    };
    if name.is_empty() {
        return invalid("the empty string is not allowed".to_owned());
    }
    if name == "." || name == ".." {
        return invalid(format!("'{name}' is not allowed"));
    }
    if name.len() > MAX_TOPIC_NAME_LENGTH {
        return invalid(format!(
            "the length of '{name}' is longer than the max allowed length {MAX_TOPIC_NAME_LENGTH}"
        ));
    }
    match name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')) {
        true => Ok(()),
        false => invalid(format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_kafkas_rules() {
        for good in ["a", "...", "A-b_c.9", "-", "__consumer_offsets", &"x".repeat(249)] {
            assert_eq!(check_topic_name(good), Ok(()), "{good}");
        }
        for bad in ["", ".", "..", "a b", "a/b", "ä", "a\0", "a:b", &"x".repeat(250)] {
            let error = check_topic_name(bad).unwrap_err();
            assert_eq!(error.error, ErrorCode::INVALID_TOPIC_EXCEPTION, "{bad}");
        }
        assert_eq!(check_topic_name("..").unwrap_err().message, "Topic name is invalid: '..' is not allowed");
    }
}
