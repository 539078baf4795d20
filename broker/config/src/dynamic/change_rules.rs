//! Validates dynamic config changes beyond each key's range. As in Kafka, thread counts change in bounded steps and
//! local retention cannot exceed total retention.

use crate::keys::key::Value;
use crate::keys::per_listener::listener_key;
use crate::resolved::broker_config::BrokerConfig;
use crate::sources::layers::Layers;

const NETWORK_THREADS: &str = "num.network.threads";
/// The thread count keys. One dynamic change may at most halve or double their values.
const THREAD_COUNT_KEYS: &[&str] = &[
    "background.threads",
    "num.io.threads",
    NETWORK_THREADS,
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
];

/// Each entry is a local retention key, the broker's total retention key, and the topic's total retention key.
const LOCAL_RETENTION_KEYS: &[(&str, &str, &str)] = &[
    ("log.local.retention.bytes", "log.retention.bytes", "retention.bytes"),
    ("log.local.retention.ms", "log.retention.ms", "retention.ms"),
];
/// The local retention value that means "the same as total retention".
const SAME_AS_TOTAL: i64 = -2;
const UNLIMITED: i64 = -1;

/// Returns one message for each of Kafka's rules that changing from `before` to `after` violates.
pub(super) fn violations(before: &Layers, after: &BrokerConfig) -> Vec<String> {
    let (mut violations, layers) = (Vec::new(), &after.layers);
    violations.extend(
        THREAD_COUNT_KEYS
            .iter()
            .filter_map(|name| check_thread_count(name, number(before, name), number(layers, name))),
    );
    let listener_keys =
        layers.listener_setting_names().into_iter().filter(|name| listener_key(name) == Some(NETWORK_THREADS));
    violations.extend(listener_keys.filter_map(|name| {
        let listener_threads = |layers: &Layers| {
            let own = layers.listener_values(name).into_iter().next().and_then(|(text, _)| text.trim().parse().ok());
            own.unwrap_or_else(|| number(layers, NETWORK_THREADS))
        };
        check_thread_count(name, listener_threads(before), listener_threads(layers))
    }));
    violations
        .extend(check_cleaner_threads(number(before, "log.cleaner.threads"), number(layers, "log.cleaner.threads")));
    violations.extend(LOCAL_RETENTION_KEYS.iter().filter_map(|(local, total, topic_key)| {
        let total_value = match after.topic_values.get(topic_key) {
            Some(Value::Integer(number)) => *number,
            _ => UNLIMITED,
        };
        let reason = match number(layers, local) {
            _ if total_value < 0 => return None,
            SAME_AS_TOTAL => return None,
            UNLIMITED => format!("Value must not be -1 as {total} value is set as {total_value}."),
            number if number > total_value => {
                format!("Value must not be more than {total} property value: {total_value}")
            }
            _ => return None,
        };
        Some(format!("Invalid value {} for configuration {local}: {reason}", number(layers, local)))
    }));
    violations
}

fn number(layers: &Layers, name: &'static str) -> i64 {
    match layers.value(name) {
        Some(Value::Integer(number)) => number,
        _ => 0,
    }
}

fn check_thread_count(name: &str, before: i64, after: i64) -> Option<String> {
    let below_one_message = "value should be at least 1".to_owned();
    let below_half_message = format!("value should be at least half the current value {before}");
    let above_double_message = format!("value should not be greater than double the current value {before}");
    let reason = check_step_size(before, after, [below_one_message, below_half_message, above_double_message])?;
    Some(format!("Dynamic thread count update validation failed for {name}={after}, {reason}"))
}

fn check_cleaner_threads(before: i64, after: i64) -> Option<String> {
    let below_one_message = "Log cleaner threads should be at least 1".to_owned();
    let below_half_message =
        format!("Log cleaner threads cannot be reduced to less than half the current value {before}");
    let above_double_message =
        format!("Log cleaner threads cannot be increased to more than double the current value {before}");
    check_step_size(before, after, [below_one_message, below_half_message, above_double_message])
}

/// Checks a change of a thread count. Returns the corresponding one of the three messages if the new count is below 1,
/// less than half the old count, or more than double the old count.
fn check_step_size(
    before: i64,
    after: i64,
    [below_one_message, below_half_message, above_double_message]: [String; 3],
) -> Option<String> {
    match after {
        _ if after == before => None,
        _ if after < 1 => Some(below_one_message),
        _ if after < before / 2 => Some(below_half_message),
        _ if after > before * 2 => Some(above_double_message),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::ErrorCode;
    use state::cluster::{ApiError, Command, ConfigAlteration, ConfigChange, ConfigResource, Image};

    use super::*;
    use crate::dynamic::validate::BrokerConfigChange;
    use crate::{ConfigInput, ConfigSource};

    fn overrides(name: &str, value: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(name.to_owned(), value.to_owned())])
    }

    /// Sets `after` on a broker whose dynamic config is `before`.
    fn set(resource: &ConfigResource, before: (&str, &str), after: (&str, &str)) -> Result<(), ApiError> {
        let set = vec!["log.retention.ms=1000".to_owned()];
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        let mut image = Image::default();
        let change = ConfigChange::Replace(overrides(before.0, before.1));
        let _ = image.apply(&Command::AlterConfigs(vec![ConfigAlteration { resource: resource.clone(), change }]));
        let config = BrokerConfig::build(Layers::new(&source, &image, 1)).unwrap();
        let configs = overrides(after.0, after.1);
        BrokerConfigChange { config: &config, image: &image, resource, configs: &configs }.validate()
    }

    const NO_OVERRIDE: (&str, &str) = ("log.retention.bytes", "-1");

    /// The expected results are those of Apache Kafka 4.3.1 with default settings.
    #[test]
    fn dynamic_thread_connection_and_retention_limits_are_validated() {
        for resource in [ConfigResource::Broker(1), ConfigResource::DefaultBroker] {
            for (name, good, bad) in [
                ("background.threads", ["5", "20"], ["4", "21"]),
                ("num.io.threads", ["4", "16"], ["3", "17"]),
                ("num.network.threads", ["1", "6"], ["0", "7"]),
                ("listener.name.plaintext.num.network.threads", ["1", "6"], ["0", "7"]),
                ("num.recovery.threads.per.data.dir", ["1", "4"], ["0", "5"]),
                ("num.replica.fetchers", ["1", "2"], ["0", "3"]),
                ("log.cleaner.threads", ["1", "2"], ["0", "3"]),
                ("remote.log.reader.threads", ["5", "20"], ["4", "21"]),
                ("max.connections", ["1", "2"], ["0", "-1"]),
                ("max.connection.creation.rate", ["1", "2"], ["0", "-1"]),
                ("log.local.retention.ms", ["-2", "1000"], ["-1", "1001"]),
                ("log.local.retention.bytes", ["-1", "5000000000"], ["-3", "x"]),
            ] {
                for value in good {
                    assert_eq!(set(&resource, NO_OVERRIDE, (name, value)), Ok(()), "{name}={value}");
                }
                for value in bad {
                    let rejection = set(&resource, NO_OVERRIDE, (name, value)).unwrap_err();
                    assert_eq!(rejection.error, ErrorCode::INVALID_REQUEST, "{name}={value}");
                }
            }
        }
        let rejection = set(&ConfigResource::Broker(1), NO_OVERRIDE, ("num.io.threads", "100")).unwrap_err();
        let expected = "Dynamic thread count update validation failed for num.io.threads=100, value should not be greater \
                        than double the current value 8";
        assert_eq!(rejection.message, expected);
    }

    #[test]
    fn thread_count_step_is_relative_to_the_effective_value() {
        let resource = ConfigResource::DefaultBroker;
        assert_eq!(set(&resource, ("num.io.threads", "16"), ("num.io.threads", "32")), Ok(()));
        assert!(set(&resource, ("num.io.threads", "4"), ("num.io.threads", "9")).is_err());
        // Removing an override also counts as a change.
        assert!(set(&resource, ("num.io.threads", "32"), NO_OVERRIDE).is_err());
    }

    /// Earlier releases accepted `max.connections=0`, after which no client could connect to revert it. The broker must
    /// ignore such a stored value.
    #[test]
    fn stored_max_connections_of_zero_is_ignored() {
        let zero_connections = overrides("max.connections", "0");
        let layers =
            Layers::static_config(&ConfigSource::default()).with_dynamic(&ConfigResource::Broker(1), &zero_connections);
        assert!(BrokerConfig::build(layers).unwrap().max_connections > 0);
    }
}
