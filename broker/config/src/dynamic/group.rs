//! The config keys of a group (resource type GROUP), which override the broker's defaults for that group.
//!
//! Unlike in Kafka, a consumer group's session timeout and heartbeat interval are not bounded by broker settings: any
//! positive value is accepted.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{ApiError, ConfigResource, Image};

use super::describe::{self, ConfigSynonym, DescribedConfig};
use super::share_group::{self as share, OffsetReset};
use super::streams_group as streams;
use crate::keys::key::ConfigType::{Boolean, Int, List, String as Text};
use crate::keys::key::{Check, ConfigKey as Key, ConfigType, Value};
use crate::keys::key_table;
use crate::keys::no_effect_reasons::IMMEDIATE_ASSIGNMENT;
use crate::resolved::broker_config::BrokerConfig;
use crate::sources::layers::ValueSource;

const SESSION_TIMEOUT_MS: &str = "consumer.session.timeout.ms";
const HEARTBEAT_INTERVAL_MS: &str = "consumer.heartbeat.interval.ms";
const SESSION_DOC: &str = "The session timeout for members that use the consumer protocol, in milliseconds.";
const HEARTBEAT_DOC: &str = "The heartbeat interval for members that use the consumer protocol, in milliseconds.";
const NO_EFFECT_DOC: &str = "No effect; accepted because tools set it.";

const fn no_effect(name: &'static str, kind: ConfigType, default: &'static str, reason: &'static str) -> Key {
    Key::broker(name, kind, default, NO_EFFECT_DOC).no_effect(reason)
}

/// The keys, sorted by name.
static KEYS: &[Key] = &[
    no_effect("consumer.assignment.interval.ms", Int, "1000", IMMEDIATE_ASSIGNMENT).at_least(0),
    no_effect("consumer.assignor.offload.enable", Boolean, "true", IMMEDIATE_ASSIGNMENT),
    Key::broker(HEARTBEAT_INTERVAL_MS, Int, "5000", HEARTBEAT_DOC).at_least(1),
    Key::broker(SESSION_TIMEOUT_MS, Int, "45000", SESSION_DOC).at_least(1),
    Key::broker(
        share::DEAD_LETTER_COPY,
        Boolean,
        "false",
        "Whether dead-letter records have the original key and value.",
    ),
    Key::broker(
        share::DEAD_LETTER_TOPIC,
        Text,
        "",
        "The share group's dead-letter topic. If it is empty, there is none.",
    ),
    no_effect("share.assignment.interval.ms", Int, "1000", IMMEDIATE_ASSIGNMENT).at_least(0),
    Key::broker(
        share::AUTO_OFFSET_RESET,
        Text,
        "latest",
        "Where the share group starts in a partition that it has not read.",
    )
    .check(Check::Text(check_offset_reset, "earliest, latest, by_duration:PnDTnHnMn.nS")),
    Key::broker(share::DELIVERY_COUNT_LIMIT, Int, "5", "How many times a record is delivered before it is archived.")
        .at_least(2),
    Key::broker(
        share::HEARTBEAT_INTERVAL_MS,
        Int,
        "5000",
        "The heartbeat interval of share group members, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        share::ISOLATION_LEVEL,
        Text,
        "read_uncommitted",
        "Whether the share group gets only committed transactions.",
    )
    .check(Check::OneOf(&["read_committed", "read_uncommitted"])),
    Key::broker(share::RECORD_LOCKS, Int, "2000", "How many records of one partition may be in flight.").at_least(100),
    Key::broker(share::LOCK_DURATION_MS, Int, "30000", "How long a member holds a record, in milliseconds.")
        .at_least(1000),
    Key::broker(share::RENEW_ENABLE, Boolean, "true", "Whether members may renew their locks on records."),
    Key::broker(
        share::SESSION_TIMEOUT_MS,
        Int,
        "45000",
        "The session timeout of share group members, in milliseconds.",
    )
    .at_least(1),
    no_effect("streams.assignment.interval.ms", Int, "1000", IMMEDIATE_ASSIGNMENT).at_least(0),
    Key::unset("streams.assignor.name", Text, "The task assignor of the streams group.")
        .check(Check::OneOf(&["sticky"])),
    Key::broker(
        streams::HEARTBEAT_INTERVAL_MS,
        Int,
        "5000",
        "The heartbeat interval of streams group members, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        streams::INITIAL_DELAY_MS,
        Int,
        "3000",
        "How long the empty streams group waits for more members before it assigns tasks, in milliseconds.",
    )
    .at_least(0),
    Key::broker(streams::STANDBY_REPLICAS, Int, "0", "The number of standby copies of each stateful task.").at_least(0),
    Key::broker(
        streams::RACK_AWARE_TAGS,
        List,
        "",
        "The client tags in which the instances that hold the copies of a task should differ.",
    ),
    Key::broker(
        streams::SESSION_TIMEOUT_MS,
        Int,
        "45000",
        "The session timeout of streams group members, in milliseconds.",
    )
    .at_least(1),
];

/// Keys that have no broker-level default.
const GROUP_ONLY_KEYS: [&str; 5] = [
    share::AUTO_OFFSET_RESET,
    share::DEAD_LETTER_COPY,
    share::DEAD_LETTER_TOPIC,
    share::ISOLATION_LEVEL,
    share::RENEW_ENABLE,
];

fn check_offset_reset(text: &str) -> Result<(), String> {
    OffsetReset::parse(text).map(drop).ok_or_else(|| "use earliest, latest or by_duration:PnDTnHnMn.nS".to_owned())
}

fn key(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// If Ottla accepts the group config `name` but ignores it, returns the reason.
pub(super) fn no_effect_reason(name: &str) -> Option<&'static str> {
    key(name)?.no_effect
}

/// A group's overrides for members that use the consumer protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupIntervals {
    pub session_timeout_ms: Option<i32>,
    pub heartbeat_interval_ms: Option<i32>,
}

impl GroupIntervals {
    fn from_configs(configs: &BTreeMap<String, String>) -> GroupIntervals {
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
pub fn group_intervals(image: &Image, group_id: &str) -> GroupIntervals {
    image
        .configs(&ConfigResource::Group(group_id.to_owned()))
        .map(|configs| GroupIntervals::from_configs(configs))
        .unwrap_or_default()
}

/// Validates the settings of a group.
///
/// # Errors
/// `INVALID_CONFIG` with Kafka's message.
pub fn validate_group_configs(broker: &BrokerConfig, configs: &BTreeMap<String, String>) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::INVALID_CONFIG, message);
    for (name, text) in configs {
        let key = key(name).ok_or_else(|| invalid(format!("Unknown group config name: {name}")))?;
        key.parse(text).map_err(invalid)?;
    }
    let overrides = GroupIntervals::from_configs(configs);
    let heartbeat_ms = overrides.heartbeat_interval_ms.unwrap_or(broker.group.consumer_heartbeat_interval_ms);
    let session_ms = overrides.session_timeout_ms.unwrap_or(broker.group.consumer_session_timeout_ms);
    if heartbeat_ms >= session_ms {
        let message =
            format!("{HEARTBEAT_INTERVAL_MS}={heartbeat_ms} must be less than {SESSION_TIMEOUT_MS}={session_ms}");
        return Err(invalid(message));
    }
    streams::check_bounds(&broker.streams, configs).map_err(invalid)?;
    share::check_bounds(&broker.share, configs).map_err(invalid)
}

/// Describes every group config key for a group whose overrides are `configs`.
pub fn describe_group(broker: &BrokerConfig, configs: &BTreeMap<String, String>) -> Vec<DescribedConfig> {
    let describe = |key: &'static Key| {
        let override_value = configs.get(key.name).and_then(|text| key.parse(text).ok());
        let row = describe::dynamic_only_row(key, override_value, ValueSource::DynamicGroup);
        let mut synonyms = inherited(key, broker);
        let effective = synonyms.first().map(|synonym| (synonym.value.clone(), synonym.source));
        let (value, source) = match (row.source, effective) {
            (ValueSource::Default, Some(effective)) => effective,
            _ => (row.value, row.source),
        };
        synonyms.splice(0..0, row.synonyms);
        DescribedConfig { value, source, is_default: source == ValueSource::Default, synonyms, ..row }
    };
    KEYS.iter().map(describe).collect()
}

/// Returns the values, with their sources, that apply to a group without an override.
fn inherited(key: &'static Key, broker: &BrokerConfig) -> Vec<ConfigSynonym> {
    let name = match GROUP_ONLY_KEYS.contains(&key.name) {
        true => key.name.to_owned(),
        false => format!("group.{}", key.name),
    };
    let synonym = |value, source| ConfigSynonym { name: name.clone().into(), value: Some(value), source };
    let broker_values: Vec<_> = match key_table::broker_key(&name) {
        Some(broker_key) => broker.layers.values(broker_key),
        None => Vec::new(),
    };
    match broker_values.is_empty() {
        true => key.default.map(|default| synonym(default.to_owned(), ValueSource::Default)).into_iter().collect(),
        false => broker_values.into_iter().map(|(value, source)| synonym(value.to_string(), source)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn defaults_pass_their_own_check() {
        for key in KEYS {
            assert!(key.default.is_none_or(|text| key.parse(text).is_ok()), "{}", key.name);
        }
        assert!(KEYS.is_sorted_by_key(|key| key.name));
        assert_eq!(validate_group_configs(&BrokerConfig::for_tests(&[]), &configs(&[])), Ok(()));
    }

    /// The expected messages are Apache Kafka's.
    #[test]
    fn invalid_group_configs_are_rejected() {
        let broker = BrokerConfig::for_tests(&[]);
        for (name, value, expected) in [
            ("nope", "1", "Unknown group config name: nope"),
            ("consumer.session.timeout.ms", "abc", "Not a number of type INT"),
            ("consumer.session.timeout.ms", "5000", "must be less than"),
            ("consumer.heartbeat.interval.ms", "45000", "must be less than"),
            ("share.isolation.level", "foo", "String must be one of: read_committed, read_uncommitted"),
            ("share.auto.offset.reset", "foo", "earliest"),
            ("errors.deadletterqueue.topic.name", "__dlq", "DLQ topic name must not start with '__'"),
            ("streams.num.standby.replicas", "3", "less than or equal to group.streams.max.standby.replicas"),
            ("streams.session.timeout.ms", "1000", "greater than or equal to group.streams.min.session.timeout.ms"),
            ("share.renew.acknowledge.enable", "maybe", "Expected value to be either true or false"),
        ] {
            let rejection = validate_group_configs(&broker, &configs(&[(name, value)])).unwrap_err();
            assert_eq!(rejection.error, ErrorCode::INVALID_CONFIG, "{name}={value}");
            assert!(rejection.message.contains(expected), "{name}={value}: {}", rejection.message);
        }
        let good = [("consumer.session.timeout.ms", "50000"), ("share.auto.offset.reset", "by_duration:PT1H")];
        assert_eq!(validate_group_configs(&broker, &configs(&good)), Ok(()));
    }

    #[test]
    fn group_description_includes_broker_defaults() {
        let set = configs(&[("consumer.session.timeout.ms", "50000")]);
        let rows = describe_group(&BrokerConfig::for_tests(&["group.consumer.heartbeat.interval.ms=4000"]), &set);
        let shown = |name: &str| {
            let row = rows.iter().find(|row| row.name == name).unwrap();
            let synonyms: Vec<_> =
                row.synonyms.iter().map(|synonym| (&*synonym.name, synonym.value.as_deref(), synonym.source)).collect();
            (row.value.as_deref(), row.source, synonyms)
        };
        let session = "consumer.session.timeout.ms";
        let broker_key = "group.consumer.session.timeout.ms";
        let synonyms = vec![
            (session, Some("50000"), ValueSource::DynamicGroup),
            (broker_key, Some("45000"), ValueSource::Default),
        ];
        assert_eq!(shown(session), (Some("50000"), ValueSource::DynamicGroup, synonyms));
        let heartbeat = shown("consumer.heartbeat.interval.ms");
        assert_eq!((heartbeat.0, heartbeat.1, heartbeat.2.len()), (Some("4000"), ValueSource::StaticBroker, 2));
        let reset = "share.auto.offset.reset";
        assert_eq!(
            shown(reset),
            (Some("latest"), ValueSource::Default, vec![(reset, Some("latest"), ValueSource::Default)])
        );
        assert_eq!(
            shown("share.delivery.count.limit").2,
            [("group.share.delivery.count.limit", Some("5"), ValueSource::Default)]
        );
    }
}
