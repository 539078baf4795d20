//! Builds DescribeConfigs results: each key's value, source, synonyms and documentation.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ordered::{CollectOrdered, OrderBy};
use state::cluster::{ConfigResource, Image};

use crate::keys::key::{ConfigKey, ConfigType, UpdateMode, Value};
use crate::keys::per_listener::{listener_key, per_listener_key};
use crate::keys::{key_table, unknown};
use crate::resolved::broker_config::BrokerConfig;
use crate::sources::layers::{Layers, ValueSource};
use crate::sources::static_config::ConfigSource;

/// One entry of a DescribeConfigs result.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConfig {
    /// The key's name, possibly with a listener prefix.
    pub name: Cow<'static, str>,
    pub value: Option<String>,
    pub read_only: bool,
    pub is_default: bool,
    pub source: ValueSource,
    pub is_sensitive: bool,
    /// All configured values in order of precedence, the effective one first (KIP-226).
    pub synonyms: Vec<ConfigSynonym>,
    /// `None` for an unknown key.
    pub config_type: Option<ConfigType>,
    pub documentation: Option<&'static str>,
}

/// A value and the name under which it was set.
#[derive(Clone, Debug, PartialEq)]
pub struct ConfigSynonym {
    pub name: Cow<'static, str>,
    pub value: Option<String>,
    pub source: ValueSource,
}

/// Describes all keys of a topic with these overrides.
pub fn describe_topic(broker: &BrokerConfig, overrides: &BTreeMap<String, String>) -> Vec<DescribedConfig> {
    let describe = |key: &'static ConfigKey| {
        let preferred_key = key.synonyms.first().and_then(|synonym| key_table::broker_key(synonym.broker_key));
        let inherited = preferred_key.map(|broker_key| synonyms_of(broker_key, &broker.layers)).unwrap_or_default();
        topic_row(key, broker, overrides, inherited)
    };
    key_table::topic_keys().map(describe).collect()
}

/// Describes a topic's configs for a CreateTopics response, which lists no synonyms. A key without an override reports
/// the source of the broker setting that it inherits, whichever of that setting's synonyms was set.
pub fn describe_new_topic(broker: &BrokerConfig, overrides: &BTreeMap<String, String>) -> Vec<DescribedConfig> {
    let describe = |key: &'static ConfigKey| {
        let names = key.synonyms.iter().filter_map(|synonym| key_table::broker_key(synonym.broker_key));
        let source = names.flat_map(|name| broker.layers.values(name)).map(|(_, source)| source).min();
        let row = topic_row(key, broker, overrides, Vec::new());
        match source {
            Some(source) if row.source == ValueSource::Default => {
                DescribedConfig { source, is_default: source == ValueSource::Default, ..row }
            }
            _ => row,
        }
    };
    key_table::topic_keys().map(describe).collect()
}

fn topic_row(
    key: &'static ConfigKey,
    broker: &BrokerConfig,
    overrides: &BTreeMap<String, String>,
    inherited: Vec<ConfigSynonym>,
) -> DescribedConfig {
    let override_value = overrides.get(key.name).and_then(|text| key.parse(text).ok());
    let mut synonyms = Vec::with_capacity(inherited.len() + 1);
    synonyms.extend(override_value.iter().map(|value| synonym(key.name, value, ValueSource::DynamicTopic)));
    synonyms.extend(inherited);
    row(key, override_value.or_else(|| broker.topic_values.get(key.name).cloned()), synonyms, false)
}

/// Returns a key's synonyms in Kafka's order: by source, then by the precedence of their names. Entries that sort
/// before the first one with the key's own name are dropped. For example, `log.retention.hours` is not listed for
/// `log.retention.ms` although it takes effect.
fn synonyms_of(key: &'static ConfigKey, layers: &Layers) -> Vec<ConfigSynonym> {
    let entries = key_table::synonyms(key.name).flat_map(|synonym_key| {
        layers.values(synonym_key).into_iter().map(|(value, source)| synonym(synonym_key.name, &value, source))
    });
    let mut synonyms: Vec<_> = entries.collect();
    synonyms.order_by_key(|synonym| synonym.source);
    let own_name_index = synonyms.iter().position(|synonym| synonym.name == key.name).unwrap_or(synonyms.len());
    synonyms.split_off(own_name_index)
}

/// Describes all keys of broker `node_id`, including per-listener settings.
pub fn describe_broker(source: &ConfigSource, image: &Image, node_id: i32) -> Vec<DescribedConfig> {
    let layers = Layers::new(source, image, node_id);
    let describe = |key: &'static ConfigKey| {
        let value = layers.values(key).into_iter().next().map(|(value, _)| value);
        row(key, value, synonyms_of(key, &layers), matches!(key.update, UpdateMode::ReadOnly))
    };
    let listener_rows = layers.listener_setting_names().into_iter().filter_map(|name| listener_row(name, &layers));
    // Keys without a default are listed only when set, if they have no effect in Ottla or are replication throttle
    // rates. They have no default in Kafka either.
    let is_optional = |key: &ConfigKey| {
        (key.no_effect.is_some() || key.name.ends_with(".replication.throttled.rate")) && key.default.is_none()
    };
    let is_listed = |key: &&'static ConfigKey| !is_optional(key) || !layers.values(key).is_empty();
    let unknown_rows = unknown_key_rows(&layers.names());
    let derived = source.checks_node_addresses.then(node_authentication_row).into_iter().chain(user_names_row(source));
    key_table::broker_keys()
        .filter(is_listed)
        .map(describe)
        .chain(listener_rows)
        .chain(unknown_rows)
        .chain(derived)
        .collect()
}

/// A synthetic DescribeConfigs entry that lists the names in `ottla.users`. `ottla acl check` and `ottla user` need it
/// because the setting's own value is secret.
fn user_names_row(source: &ConfigSource) -> Option<DescribedConfig> {
    let names: Vec<&str> = source.accounts.users.keys().map(String::as_str).collect();
    source.accounts.enables_secure_defaults.then(|| DescribedConfig {
        name: "ottla.users.names".into(),
        value: Some(names.join(";")),
        documentation: Some("The users defined in `ottla.users` and `ottla.users.file`, separated by semicolons."),
        ..node_authentication_row()
    })
}

/// A synthetic DescribeConfigs entry that tells `ottla doctor` why the broker does not trust its clock.
pub fn describe_clock_problem(problem: String) -> DescribedConfig {
    DescribedConfig {
        name: client::health::CLOCK_PROBLEM_KEY.into(),
        value: Some(problem),
        documentation: Some("Present while this broker does not trust its clock, and so expires nothing."),
        ..node_authentication_row()
    }
}

/// A synthetic DescribeConfigs entry that carries a warning to `ottla doctor` or the console.
pub fn describe_warning(finding: &client::health::Finding) -> DescribedConfig {
    let mut value = client::health::encode_warning(finding);
    // A group ID alone can fill the longest string that the older versions of the response can hold.
    value.truncate(value.floor_char_boundary(i16::MAX as usize));
    DescribedConfig {
        name: client::health::WARNING_KEY.into(),
        value: Some(value),
        documentation: Some("A problem that this broker has found: the check, the message and the remedy."),
        ..node_authentication_row()
    }
}

/// A synthetic DescribeConfigs entry that carries a broker's status to the console.
pub fn describe_status(name: &'static str, json: String) -> DescribedConfig {
    DescribedConfig { name: name.into(), value: Some(json), documentation: None, ..node_authentication_row() }
}

/// A synthetic DescribeConfigs entry that tells `ottla doctor` that nodes are authenticated only by address.
fn node_authentication_row() -> DescribedConfig {
    DescribedConfig {
        name: client::health::NODE_AUTHENTICATION_KEY.into(),
        value: Some("address".to_owned()),
        read_only: true,
        is_default: true,
        source: ValueSource::Default,
        is_sensitive: false,
        synonyms: Vec::new(),
        config_type: Some(ConfigType::String),
        documentation: Some("Present while nodes authenticate each other only by address. Set `ottla.cluster.secret`."),
    }
}

/// Describes a listener-prefixed key. The unprefixed key's values are synonyms of lower precedence.
fn listener_row(name: &str, layers: &Layers) -> Option<DescribedConfig> {
    let key = key_table::broker_key(listener_key(name)?)?;
    let prefixed = layers.listener_values(name).into_iter().map(|(text, source)| ConfigSynonym {
        name: name.to_owned().into(),
        value: Some(text),
        source,
    });
    let mut synonyms: Vec<_> = prefixed.collect();
    let value = synonyms.first()?.value.clone().filter(|_| key.kind != ConfigType::Password);
    synonyms.extend(layers.values(key).into_iter().map(|(value, source)| synonym(key.name, &value, source)));
    synonyms.order_by_key(|synonym| synonym.source);
    let read_only = per_listener_key(name).is_none() || !key.is_dynamic();
    Some(DescribedConfig { name: name.to_owned().into(), value, ..row(key, None, synonyms, read_only) })
}

/// Describes only the dynamic cluster-wide defaults, as Kafka does for an empty broker name.
pub fn describe_default_broker(image: &Image) -> Vec<DescribedConfig> {
    let Some(configs) = image.configs(&ConfigResource::DefaultBroker) else { return Vec::new() };
    let describe = |(name, text): (&String, &String)| {
        let key = key_table::broker_key(listener_key(name).unwrap_or(name))?;
        let value = key.parse(text).ok()?;
        let synonyms = vec![ConfigSynonym {
            name: name.clone().into(),
            ..synonym(key.name, &value, ValueSource::DynamicDefaultBroker)
        }];
        let read_only = name != key.name;
        Some(DescribedConfig { name: name.clone().into(), ..row(key, Some(value), synonyms, read_only) })
    };
    let names = configs.keys().map(String::as_str).collect_set();
    let unknown_rows = unknown_key_rows(&[(names, ValueSource::DynamicDefaultBroker)]);
    configs.iter().filter_map(describe).chain(unknown_rows).collect()
}

/// Describes a key that can only be set dynamically, on the resource itself. Its value is `override_value`, or else the
/// key's default. The default is not listed as a synonym.
pub(super) fn dynamic_only_row(
    key: &'static ConfigKey,
    override_value: Option<Value>,
    dynamic_source: ValueSource,
) -> DescribedConfig {
    match override_value {
        Some(value) => {
            let synonyms = vec![synonym(key.name, &value, dynamic_source)];
            row(key, Some(value), synonyms, false)
        }
        None => {
            let default = key.default.and_then(|text| key.parse(text).ok());
            row(key, default, Vec::new(), false)
        }
    }
}

fn synonym(name: &'static str, value: &Value, source: ValueSource) -> ConfigSynonym {
    ConfigSynonym { name: name.into(), value: Some(value.to_string()), source }
}

/// Builds a DescribeConfigs entry. Its source is that of the first synonym.
fn row(
    key: &'static ConfigKey,
    value: Option<Value>,
    synonyms: Vec<ConfigSynonym>,
    read_only: bool,
) -> DescribedConfig {
    let source = synonyms.first().map_or(ValueSource::Default, |first| first.source);
    let is_sensitive = key.kind == ConfigType::Password;
    DescribedConfig {
        name: key.name.into(),
        value: value.map(|value| value.to_string()).filter(|_| !is_sensitive),
        read_only,
        is_default: source == ValueSource::Default,
        source,
        is_sensitive,
        synonyms: synonyms
            .into_iter()
            .map(|entry| if is_sensitive { ConfigSynonym { value: None, ..entry } } else { entry })
            .collect(),
        config_type: Some(key.kind),
        documentation: Some(key.doc),
    }
}

/// Returns the DescribeConfigs entries of unknown keys, with sources but without values. `layers` must be in order of
/// precedence.
fn unknown_key_rows(layers: &[(BTreeSet<&str>, ValueSource)]) -> Vec<DescribedConfig> {
    let mut sources: BTreeMap<&str, Vec<ValueSource>> = BTreeMap::new();
    for (names, source) in layers {
        names
            .iter()
            .filter(|name| unknown::is_unknown_key(name))
            .for_each(|name| sources.entry(name).or_default().push(*source));
    }
    let row = |(name, sources): (&str, Vec<ValueSource>)| {
        let name = || name.to_owned().into();
        DescribedConfig {
            name: name(),
            value: None,
            read_only: true,
            is_default: false,
            source: sources.first().copied().unwrap_or(ValueSource::Default),
            is_sensitive: true,
            synonyms: sources
                .iter()
                .map(|source| ConfigSynonym { name: name(), value: None, source: *source })
                .collect(),
            config_type: None,
            documentation: None,
        }
    };
    sources.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::ConfigInput;

    fn source(set: &[&str]) -> ConfigSource {
        let input = ConfigInput { set: set.iter().map(|text| text.to_string()).collect(), ..Default::default() };
        ConfigSource::load(&input).unwrap().0
    }

    type SynonymTuple = (String, Option<String>, ValueSource);

    fn summary(rows: &[DescribedConfig], name: &str) -> (Option<String>, ValueSource, Vec<SynonymTuple>) {
        let row = rows.iter().find(|row| row.name == name).unwrap();
        assert_eq!(row.is_default, row.source == ValueSource::Default, "{name}");
        let synonyms = row.synonyms.iter().map(|s| (s.name.to_string(), s.value.clone(), s.source));
        (row.value.clone(), row.source, synonyms.collect())
    }

    fn set(name: &str, value: &str, source: ValueSource) -> SynonymTuple {
        (name.into(), Some(value.into()), source)
    }

    fn described(settings: &[&str]) -> (Vec<DescribedConfig>, Vec<DescribedConfig>, Vec<DescribedConfig>) {
        let source = source(settings);
        let broker = BrokerConfig::build(Layers::static_config(&source)).unwrap();
        let none = BTreeMap::new();
        let broker_rows = describe_broker(&source, &Image::default(), 1);
        (describe_topic(&broker, &none), describe_new_topic(&broker, &none), broker_rows)
    }

    /// The expected values come from Apache Kafka.
    #[test]
    fn setting_with_synonyms_is_described_under_the_name_used() {
        let (topic, new, broker) =
            described(&["log.retention.hours=2", "log.roll.hours=3", "log.flush.scheduler.interval.ms=4"]);
        for (key, value) in [("retention.ms", "7200000"), ("segment.ms", "10800000"), ("flush.ms", "4")] {
            assert_eq!(summary(&topic, key), (Some(value.into()), ValueSource::Default, vec![]), "{key}");
            assert_eq!(summary(&new, key), (Some(value.into()), ValueSource::StaticBroker, vec![]), "{key}");
        }
        assert_eq!(summary(&broker, "log.retention.ms"), (None, ValueSource::Default, vec![]));
        let hours = vec![
            set("log.retention.hours", "2", ValueSource::StaticBroker),
            set("log.retention.hours", "168", ValueSource::Default),
        ];
        assert_eq!(summary(&broker, "log.retention.hours"), (Some("2".into()), ValueSource::StaticBroker, hours));

        let (topic, _, broker) = described(&["log.retention.ms=5", "log.retention.hours=2"]);
        let all = vec![
            set("log.retention.ms", "5", ValueSource::StaticBroker),
            set("log.retention.hours", "2", ValueSource::StaticBroker),
            set("log.retention.hours", "168", ValueSource::Default),
        ];
        assert_eq!(summary(&topic, "retention.ms"), (Some("5".into()), ValueSource::StaticBroker, all.clone()));
        assert_eq!(summary(&broker, "log.retention.ms"), (Some("5".into()), ValueSource::StaticBroker, all.clone()));
        assert_eq!(
            summary(&broker, "log.retention.hours"),
            (Some("2".into()), ValueSource::StaticBroker, all[1..].to_vec())
        );
    }

    #[test]
    fn topic_override_lists_inherited_values_as_synonyms() {
        let broker = BrokerConfig::build(Layers::static_config(&source(&["log.retention.ms=7"]))).unwrap();
        let overrides = BTreeMap::from([("retention.ms".to_string(), "5".to_string())]);
        let synonyms = vec![
            set("retention.ms", "5", ValueSource::DynamicTopic),
            set("log.retention.ms", "7", ValueSource::StaticBroker),
            set("log.retention.hours", "168", ValueSource::Default),
        ];
        let rows = describe_topic(&broker, &overrides);
        assert_eq!(summary(&rows, "retention.ms"), (Some("5".into()), ValueSource::DynamicTopic, synonyms));
        let rows = describe_new_topic(&broker, &overrides);
        assert_eq!(summary(&rows, "retention.ms").1, ValueSource::DynamicTopic);
    }

    #[test]
    fn key_without_effect_is_described_as_set() {
        let (_, _, broker) = described(&["num.io.threads=16", "listener.name.internal.num.network.threads=5"]);
        let threads = vec![
            set("num.io.threads", "16", ValueSource::StaticBroker),
            set("num.io.threads", "8", ValueSource::Default),
        ];
        assert_eq!(summary(&broker, "num.io.threads"), (Some("16".into()), ValueSource::StaticBroker, threads));
        let name = "listener.name.internal.num.network.threads";
        let threads =
            vec![set(name, "5", ValueSource::StaticBroker), set("num.network.threads", "3", ValueSource::Default)];
        assert_eq!(summary(&broker, name), (Some("5".into()), ValueSource::StaticBroker, threads));
    }

    /// The expected values come from Apache Kafka.
    #[test]
    fn unknown_keys_are_described_without_values() {
        let own = BTreeMap::from([("my.key".to_owned(), "secret".to_owned()), ("num.io.threads".into(), "9".into())]);
        let layers =
            Layers::static_config(&source(&["my.key=1", "my.file=2"])).with_dynamic(&ConfigResource::Broker(1), &own);
        let rows = unknown_key_rows(&layers.names());
        let hidden = |name: &str, source| (name.to_owned(), None, source);
        assert_eq!(rows.iter().map(|row| &*row.name).collect::<Vec<_>>(), ["my.file", "my.key"]);
        let synonyms = vec![hidden("my.key", ValueSource::DynamicBroker), hidden("my.key", ValueSource::StaticBroker)];
        assert_eq!(summary(&rows, "my.key"), (None, ValueSource::DynamicBroker, synonyms));
        assert!(rows.iter().all(|row| row.is_sensitive && row.read_only && row.config_type.is_none()));
        let (_, _, broker) = described(&["my.file=2"]);
        assert_eq!(summary(&broker, "my.file").1, ValueSource::StaticBroker);
    }

    #[test]
    fn describe_broker_includes_set_and_default_keys() {
        let rows = describe_broker(&source(&["num.partitions=3"]), &Image::default(), 1);
        let row = rows.iter().find(|row| row.name == "num.partitions").unwrap();
        assert_eq!((row.value.as_deref(), row.source, row.read_only), (Some("3"), ValueSource::StaticBroker, true));
        assert!(rows.iter().any(|row| row.name == "log.dir" && row.is_default));
    }
}
