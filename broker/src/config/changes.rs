//! Validates dynamic config changes beyond each key's range. As in Kafka, thread counts change in bounded steps and
//! local retention cannot exceed total retention. Connection limits must not block all clients.

use super::broker_config::BrokerConfig;
use super::key::{ConfigKey, Value};
use super::layers::Layers;
use super::one_listener::listener_key;

/// Keys that must be at least 1. Otherwise no client could connect to revert the change.
const DOORS: &[&str] = &["max.connection.creation.rate", "max.connections"];

const NETWORK_THREADS: &str = "num.network.threads";
/// Keys that one change may at most halve or double.
const THREADS: &[&str] = &[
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

/// Each entry is a local retention key, the broker's total retention key, and the topic key that defaults to it.
const LOCAL: &[(&str, &str, &str)] = &[
    ("log.local.retention.bytes", "log.retention.bytes", "retention.bytes"),
    ("log.local.retention.ms", "log.retention.ms", "retention.ms"),
];
/// Local retention equals total retention.
const ALL: i64 = -2;
const FOR_EVER: i64 = -1;

/// Parses the value of a dynamic config change.
///
/// # Errors
/// An error message in Kafka's wording.
pub(super) fn parse(key: &ConfigKey, text: &str) -> Result<Value, String> {
    match key.parse_supported(text)? {
        Value::Integer(number) if number < 1 && DOORS.contains(&key.name) => Err(format!(
            "Invalid {} {number}; it would block all connections, including those needed to revert it",
            key.name
        )),
        value => Ok(value),
    }
}

/// Returns one message for each of Kafka's rules that changing from `before` to `after` violates.
pub(super) fn objections(before: &Layers, after: &BrokerConfig) -> Vec<String> {
    let (mut found, layers) = (Vec::new(), &after.layers);
    found.extend(THREADS.iter().filter_map(|name| step(name, number(before, name), number(layers, name))));
    let of_listeners =
        layers.names_of_listeners().into_iter().filter(|name| listener_key(name) == Some(NETWORK_THREADS));
    found.extend(of_listeners.filter_map(|name| {
        let of_listener = |layers: &Layers| {
            let own = layers.of_listener(name).into_iter().next().and_then(|(text, _)| text.trim().parse().ok());
            own.unwrap_or_else(|| number(layers, NETWORK_THREADS))
        };
        step(name, of_listener(before), of_listener(layers))
    }));
    found.extend(cleaners(number(before, "log.cleaner.threads"), number(layers, "log.cleaner.threads")));
    found.extend(LOCAL.iter().filter_map(|(local, whole, topic_key)| {
        let whole_number = match after.topic_values.get(topic_key) {
            Some(Value::Integer(number)) => *number,
            _ => FOR_EVER,
        };
        let why = match number(layers, local) {
            _ if whole_number < 0 => return None,
            ALL => return None,
            FOR_EVER => format!("Value must not be -1 as {whole} value is set as {whole_number}."),
            number if number > whole_number => {
                format!("Value must not be more than {whole} property value: {whole_number}")
            }
            _ => return None,
        };
        Some(format!("Invalid value {} for configuration {local}: {why}", number(layers, local)))
    }));
    found
}

fn number(layers: &Layers, name: &'static str) -> i64 {
    match layers.value(name) {
        Some(Value::Integer(number)) => number,
        _ => 0,
    }
}

fn step(name: &str, before: i64, after: i64) -> Option<String> {
    let none = "value should be at least 1".to_owned();
    let few = format!("value should be at least half the current value {before}");
    let many = format!("value should not be greater than double the current value {before}");
    let why = too_far(before, after, [none, few, many])?;
    Some(format!("Dynamic thread count update validation failed for {name}={after}, {why}"))
}

fn cleaners(before: i64, after: i64) -> Option<String> {
    let none = "Log cleaner threads should be at least 1".to_owned();
    let few = format!("Log cleaner threads cannot be reduced to less than half the current value {before}");
    let many = format!("Log cleaner threads cannot be increased to more than double the current value {before}");
    too_far(before, after, [none, few, many])
}

/// Returns `none` if the new count is below 1, `few` if it is less than half the old count, and `many` if it is more
/// than double.
fn too_far(before: i64, after: i64, [none, few, many]: [String; 3]) -> Option<String> {
    match after {
        _ if after == before => None,
        _ if after < 1 => Some(none),
        _ if after < before / 2 => Some(few),
        _ if after > before * 2 => Some(many),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::ErrorCode;
    use state::cluster::{ApiError, Command, ConfigAlteration, ConfigChange, ConfigResource, Image};

    use super::*;
    use crate::config::validate::BrokerChange;
    use crate::config::{ConfigInput, ConfigSource};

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
        BrokerChange { config: &config, image: &image, resource, configs: &configs }.validate()
    }

    const NOTHING: (&str, &str) = ("log.retention.bytes", "-1");

    /// The expected results are those of Apache Kafka 4.3.1 with default settings.
    #[test]
    fn threads_change_by_steps_and_the_door_stays_open() {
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
                    assert_eq!(set(&resource, NOTHING, (name, value)), Ok(()), "{name}={value}");
                }
                for value in bad {
                    let refusal = set(&resource, NOTHING, (name, value)).unwrap_err();
                    assert_eq!(refusal.error, ErrorCode::INVALID_REQUEST, "{name}={value}");
                }
            }
        }
        let refusal = set(&ConfigResource::Broker(1), NOTHING, ("num.io.threads", "100")).unwrap_err();
        let sentence = "Dynamic thread count update validation failed for num.io.threads=100, value should not be greater \
                        than double the current value 8";
        assert_eq!(refusal.message, sentence);
    }

    #[test]
    fn a_step_goes_from_what_holds() {
        let resource = ConfigResource::DefaultBroker;
        assert_eq!(set(&resource, ("num.io.threads", "16"), ("num.io.threads", "32")), Ok(()));
        assert!(set(&resource, ("num.io.threads", "4"), ("num.io.threads", "9")).is_err());
        // Removing an override also counts as a change.
        assert!(set(&resource, ("num.io.threads", "32"), NOTHING).is_err());
    }

    /// Earlier releases accepted `max.connections=0`, which then could not be reverted.
    #[test]
    fn a_door_that_was_shut_is_open_again() {
        let closed = overrides("max.connections", "0");
        let layers = Layers::fixed(&ConfigSource::default()).with(&ConfigResource::Broker(1), &closed);
        assert!(BrokerConfig::build(layers).unwrap().max_connections > 0);
    }
}
