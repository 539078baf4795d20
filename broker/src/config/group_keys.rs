//! The config keys of a group (resource type GROUP), which override the broker's defaults for that group.
//!
//! Unlike in Kafka, the intervals are not bounded by broker settings: any positive value is accepted.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{ApiError, ConfigResource, Image};

use super::broker_config::BrokerConfig;
use super::describe::{self, ConfigSynonym, DescribedConfig};
use super::idle_keys::AT_ONCE;
use super::key::Kind::{Boolean, Int, String as Text};
use super::key::{Check, ConfigKey as Key, Kind, Value};
use super::layers::Source;
use super::unenforced::{SHARE, STREAMS};

const SESSION_TIMEOUT_MS: &str = "consumer.session.timeout.ms";
const HEARTBEAT_INTERVAL_MS: &str = "consumer.heartbeat.interval.ms";
const SESSION_DOC: &str = "The session timeout for members that use the consumer protocol, in milliseconds.";
const HEARTBEAT_DOC: &str = "The heartbeat interval for members that use the consumer protocol, in milliseconds.";
const IDLE_DOC: &str = "No effect; accepted because tools set it.";

const fn idle(name: &'static str, kind: Kind, default: &'static str, reason: &'static str) -> Key {
    Key::broker(name, kind, default, IDLE_DOC).idle(reason)
}

/// The keys, sorted by name.
static KEYS: &[Key] = &[
    idle("consumer.assignment.interval.ms", Int, "1000", AT_ONCE).at_least(0),
    Key::broker(HEARTBEAT_INTERVAL_MS, Int, "5000", HEARTBEAT_DOC).at_least(1),
    Key::broker(SESSION_TIMEOUT_MS, Int, "45000", SESSION_DOC).at_least(1),
    idle("share.assignment.interval.ms", Int, "1000", SHARE).at_least(0),
    idle("share.auto.offset.reset", Text, "latest", SHARE)
        .check(Check::Text(offset_reset, "earliest, latest, by_duration:PnDTnHnMn.nS")),
    idle("share.delivery.count.limit", Int, "5", SHARE).at_least(2),
    idle("share.heartbeat.interval.ms", Int, "5000", SHARE).at_least(1),
    idle("share.isolation.level", Text, "read_uncommitted", SHARE)
        .check(Check::OneOf(&["read_committed", "read_uncommitted"])),
    idle("share.partition.max.record.locks", Int, "2000", SHARE).at_least(100),
    idle("share.record.lock.duration.ms", Int, "30000", SHARE).at_least(1000),
    idle("share.renew.acknowledge.enable", Boolean, "true", SHARE),
    idle("share.session.timeout.ms", Int, "45000", SHARE).at_least(1),
    idle("streams.assignment.interval.ms", Int, "1000", STREAMS).at_least(0),
    idle("streams.heartbeat.interval.ms", Int, "5000", STREAMS).at_least(1),
    idle("streams.initial.rebalance.delay.ms", Int, "3000", STREAMS).at_least(0),
    idle("streams.num.standby.replicas", Int, "0", STREAMS).at_least(0),
    idle("streams.session.timeout.ms", Int, "45000", STREAMS).at_least(1),
];

/// Keys that have no broker-level default.
const OF_GROUPS_ALONE: [&str; 3] =
    ["share.auto.offset.reset", "share.isolation.level", "share.renew.acknowledge.enable"];

fn offset_reset(text: &str) -> Result<(), String> {
    let is_known = matches!(text, "earliest" | "latest") || text.starts_with("by_duration:P");
    is_known.then_some(()).ok_or_else(|| "use earliest, latest or by_duration:PnDTnHnMn.nS".to_owned())
}

fn key(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// Returns why this key has no effect, if it has none.
pub(super) fn idle_reason(name: &str) -> Option<&'static str> {
    key(name)?.idle
}

/// A group's overrides for members that use the consumer protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupIntervals {
    pub(crate) session_timeout_ms: Option<i32>,
    pub(crate) heartbeat_interval_ms: Option<i32>,
}

impl GroupIntervals {
    fn of(configs: &BTreeMap<String, String>) -> GroupIntervals {
        let number = |name: &str| match key(name)?.parse(configs.get(name)?) {
            Ok(Value::Integer(number)) => i32::try_from(number).ok(),
            _ => None,
        };
        GroupIntervals {
            session_timeout_ms: number(SESSION_TIMEOUT_MS),
            heartbeat_interval_ms: number(HEARTBEAT_INTERVAL_MS),
        }
    }
}

/// Returns the intervals that are overridden for a group.
pub(crate) fn group_intervals(image: &Image, group_id: &str) -> GroupIntervals {
    image.configs(&ConfigResource::Group(group_id.to_owned())).map(|set| GroupIntervals::of(set)).unwrap_or_default()
}

/// Validates the settings of a group.
///
/// # Errors
/// `INVALID_CONFIG` with Kafka's message.
pub(crate) fn validate_group_configs(
    broker: &BrokerConfig,
    configs: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::INVALID_CONFIG, message);
    for (name, text) in configs {
        let key = key(name).ok_or_else(|| invalid(format!("Unknown group config name: {name}")))?;
        key.parse(text).map_err(invalid)?;
    }
    let own = GroupIntervals::of(configs);
    let heartbeat_ms = own.heartbeat_interval_ms.unwrap_or(broker.group.consumer_heartbeat_interval_ms);
    let session_ms = own.session_timeout_ms.unwrap_or(broker.group.consumer_session_timeout_ms);
    if heartbeat_ms >= session_ms {
        let message =
            format!("{HEARTBEAT_INTERVAL_MS}={heartbeat_ms} must be less than {SESSION_TIMEOUT_MS}={session_ms}");
        return Err(invalid(message));
    }
    Ok(())
}

/// Describes all keys of a group with these settings.
pub(crate) fn describe_group(broker: &BrokerConfig, configs: &BTreeMap<String, String>) -> Vec<DescribedConfig> {
    let describe = |key: &'static Key| {
        let own = configs.get(key.name).and_then(|text| key.parse(text).ok());
        let row = describe::own_row(key, own, Source::DynamicGroup);
        let mut synonyms = inherited(key, broker);
        let strongest = synonyms.first().map(|synonym| (synonym.value.clone(), synonym.source));
        let (value, source) = match (row.source, strongest) {
            (Source::Default, Some(strongest)) => strongest,
            _ => (row.value, row.source),
        };
        synonyms.splice(0..0, row.synonyms);
        DescribedConfig { value, source, is_default: source == Source::Default, synonyms, ..row }
    };
    KEYS.iter().map(describe).collect()
}

/// Returns the values, with their sources, that apply to a group without an override.
fn inherited(key: &'static Key, broker: &BrokerConfig) -> Vec<ConfigSynonym> {
    let name = match OF_GROUPS_ALONE.contains(&key.name) {
        true => key.name.to_owned(),
        false => format!("group.{}", key.name),
    };
    let synonym = |value, source| ConfigSynonym { name: name.clone().into(), value: Some(value), source };
    let set: Vec<_> = match super::table::broker_key(&name) {
        Some(of_brokers) => broker.layers.values(of_brokers),
        None => Vec::new(),
    };
    match set.is_empty() {
        true => key.default.map(|default| synonym(default.to_owned(), Source::Default)).into_iter().collect(),
        false => set.into_iter().map(|(value, source)| synonym(value.to_string(), source)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::layers::Layers;
    use crate::config::{ConfigInput, ConfigSource};

    fn broker(set: &[&str]) -> BrokerConfig {
        let set = set.iter().map(|text| text.to_string()).collect();
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        BrokerConfig::build(Layers::fixed(&source)).unwrap()
    }

    fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn defaults_pass_their_own_check() {
        for key in KEYS {
            assert!(key.default.is_some_and(|text| key.parse(text).is_ok()), "{}", key.name);
        }
        assert!(KEYS.is_sorted_by_key(|key| key.name));
        assert_eq!(validate_group_configs(&broker(&[]), &configs(&[])), Ok(()));
    }

    /// The expected messages are Apache Kafka's.
    #[test]
    fn what_makes_no_sense_is_refused() {
        let broker = broker(&[]);
        for (name, value, sentence) in [
            ("nope", "1", "Unknown group config name: nope"),
            ("consumer.session.timeout.ms", "abc", "Not a number of type INT"),
            ("consumer.session.timeout.ms", "5000", "must be less than"),
            ("consumer.heartbeat.interval.ms", "45000", "must be less than"),
            ("share.isolation.level", "foo", "String must be one of: read_committed, read_uncommitted"),
            ("share.auto.offset.reset", "foo", "earliest"),
            ("share.renew.acknowledge.enable", "maybe", "Expected value to be either true or false"),
        ] {
            let refusal = validate_group_configs(&broker, &configs(&[(name, value)])).unwrap_err();
            assert_eq!(refusal.error, ErrorCode::INVALID_CONFIG, "{name}={value}");
            assert!(refusal.message.contains(sentence), "{name}={value}: {}", refusal.message);
        }
        let good = [("consumer.session.timeout.ms", "50000"), ("share.auto.offset.reset", "by_duration:PT1H")];
        assert_eq!(validate_group_configs(&broker, &configs(&good)), Ok(()));
    }

    #[test]
    fn a_group_is_shown_with_what_holds_for_all() {
        let set = configs(&[("consumer.session.timeout.ms", "50000")]);
        let rows = describe_group(&broker(&["group.consumer.heartbeat.interval.ms=4000"]), &set);
        let shown = |name: &str| {
            let row = rows.iter().find(|row| row.name == name).unwrap();
            let synonyms: Vec<_> =
                row.synonyms.iter().map(|one| (&*one.name, one.value.as_deref(), one.source)).collect();
            (row.value.as_deref(), row.source, synonyms)
        };
        let session = "consumer.session.timeout.ms";
        let of_all = "group.consumer.session.timeout.ms";
        let synonyms = vec![(session, Some("50000"), Source::DynamicGroup), (of_all, Some("45000"), Source::Default)];
        assert_eq!(shown(session), (Some("50000"), Source::DynamicGroup, synonyms));
        let heartbeat = shown("consumer.heartbeat.interval.ms");
        assert_eq!((heartbeat.0, heartbeat.1, heartbeat.2.len()), (Some("4000"), Source::StaticBroker, 2));
        let reset = "share.auto.offset.reset";
        assert_eq!(shown(reset), (Some("latest"), Source::Default, vec![(reset, Some("latest"), Source::Default)]));
        assert_eq!(
            shown("share.delivery.count.limit").2,
            [("group.share.delivery.count.limit", Some("5"), Source::Default)]
        );
    }
}
