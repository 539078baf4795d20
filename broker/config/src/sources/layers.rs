//! Finds the values that a config key has in each source (dynamic, static, default), in order of precedence (KIP-226).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ordered::CollectOrdered;
use state::cluster::{ConfigResource, Image};

use super::static_config::ConfigSource;
use crate::keys::key::{ConfigKey, UpdateMode, Value};
use crate::keys::key_table;
use crate::keys::per_listener::listener_key;
use crate::memory_limits;
use crate::security::authz::AUTHORIZER_SETTING;
use crate::values::byte_size::parse_size;
use crate::values::list::split_list;

/// The source of a value, numbered as in DescribeConfigs and ordered from highest precedence to lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum ValueSource {
    DynamicTopic = 1,
    DynamicBroker = 2,
    DynamicDefaultBroker = 3,
    StaticBroker = 4,
    Default = 5,
    DynamicClientMetrics = 7,
    DynamicGroup = 8,
}

/// All settings that apply to one broker.
#[derive(Clone)]
pub struct Layers {
    /// Dynamic settings of this broker.
    dynamic_broker: BTreeMap<String, String>,
    /// Dynamic cluster-wide defaults.
    dynamic_default: BTreeMap<String, String>,
    static_config: ConfigSource,
    /// Defaults that depend on the machine, the number of nodes, and whether there are users.
    derived_defaults: BTreeMap<&'static str, String>,
}

impl fmt::Debug for Layers {
    /// Omits the values, because some are secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Layers").finish_non_exhaustive()
    }
}

impl Layers {
    /// Returns layers with only the static configuration.
    pub(crate) fn static_config(source: &ConfigSource) -> Layers {
        let configured = source.get("ottla.memory.limit").and_then(|setting| parse_size(&setting.value));
        let mut derived_defaults =
            memory_limits::defaults(memory_limits::memory_bytes(configured, source.cgroup_bytes));
        derived_defaults.extend(source.cluster_defaults());
        let authorizer = AUTHORIZER_SETTING.split_once('=').filter(|_| source.accounts.enables_secure_defaults);
        derived_defaults.extend(authorizer.map(|(key, class)| (key, class.to_owned())));
        Layers {
            dynamic_broker: BTreeMap::new(),
            dynamic_default: BTreeMap::new(),
            static_config: source.clone(),
            derived_defaults,
        }
    }

    /// Returns the static configuration plus the dynamic settings in `image` for broker `node_id`.
    pub fn new(source: &ConfigSource, image: &Image, node_id: i32) -> Layers {
        let dynamic = |resource| image.configs(&resource).map(|configs| (**configs).clone()).unwrap_or_default();
        Layers {
            dynamic_broker: dynamic(ConfigResource::Broker(node_id)),
            dynamic_default: dynamic(ConfigResource::DefaultBroker),
            ..Layers::static_config(source)
        }
    }

    /// Whether these are the dynamic settings that `image` has for broker `node_id`.
    pub fn is_current(&self, image: &Image, node_id: i32) -> bool {
        let is_same = |own: &BTreeMap<String, String>, resource| {
            image.configs(&resource).map_or(own.is_empty(), |configs| **configs == *own)
        };
        is_same(&self.dynamic_broker, ConfigResource::Broker(node_id))
            && is_same(&self.dynamic_default, ConfigResource::DefaultBroker)
    }

    /// Replaces the dynamic settings of `resource` with `configs`.
    pub(crate) fn with_dynamic(mut self, resource: &ConfigResource, configs: &BTreeMap<String, String>) -> Layers {
        match resource {
            ConfigResource::DefaultBroker => self.dynamic_default.clone_from(configs),
            _ => self.dynamic_broker.clone_from(configs),
        }
        self
    }

    pub fn source(&self) -> &ConfigSource {
        &self.static_config
    }

    /// Returns the names of all dynamic settings and of unknown static settings, by source, in order of precedence.
    pub fn names(&self) -> [(BTreeSet<&str>, ValueSource); 3] {
        [
            (self.dynamic_broker.keys().map(String::as_str).collect_set(), ValueSource::DynamicBroker),
            (self.dynamic_default.keys().map(String::as_str).collect_set(), ValueSource::DynamicDefaultBroker),
            (self.static_config.unknown_keys.iter().map(String::as_str).collect_set(), ValueSource::StaticBroker),
        ]
    }

    /// Returns the names of all per-listener settings.
    pub(crate) fn listener_setting_names(&self) -> BTreeSet<&str> {
        let dynamic =
            self.dynamic_broker.keys().chain(self.dynamic_default.keys()).filter(|name| listener_key(name).is_some());
        dynamic.chain(self.static_config.listener_settings.keys()).map(String::as_str).collect_set()
    }

    /// Returns all values of a per-listener setting, in order of precedence.
    pub(crate) fn listener_values(&self, name: &str) -> Vec<(String, ValueSource)> {
        let layers = [
            (self.dynamic_broker.get(name), ValueSource::DynamicBroker),
            (self.dynamic_default.get(name), ValueSource::DynamicDefaultBroker),
            (self.static_config.listener_settings.get(name).map(|setting| &setting.value), ValueSource::StaticBroker),
        ];
        layers.into_iter().filter_map(|(text, source)| Some((text?.clone(), source))).collect()
    }

    /// Returns the values that the sources have for `key`, in order of precedence. Values set under a synonym of the
    /// key are not included.
    pub fn values(&self, key: &'static ConfigKey) -> Vec<(Value, ValueSource)> {
        // The metadata may hold values that an older release accepted. Values that are now invalid are ignored.
        let dynamic = |map: &BTreeMap<String, String>| match key.update {
            UpdateMode::ClusterWide => map.get(key.name).and_then(|text| key.parse_dynamic(text).ok()),
            UpdateMode::PerBroker | UpdateMode::ReadOnly | UpdateMode::Topic => None,
        };
        let static_value = || self.static_config.get(key.name).and_then(|setting| key.parse(&setting.value).ok());
        let default = || {
            let derived_defaults = self.derived_defaults.get(key.name).map(String::as_str);
            derived_defaults.or(key.default).and_then(|text| key.parse(text).ok())
        };
        let broker_value = match key.update {
            UpdateMode::PerBroker => self.dynamic_broker.get(key.name).and_then(|text| key.parse(text).ok()),
            _ => dynamic(&self.dynamic_broker),
        };
        let layers = [
            (broker_value, ValueSource::DynamicBroker),
            (dynamic(&self.dynamic_default), ValueSource::DynamicDefaultBroker),
            (static_value(), ValueSource::StaticBroker),
            (default(), ValueSource::Default),
        ];
        layers.into_iter().filter_map(|(value, source)| Some((value?, source))).collect()
    }

    /// Like `values`, but looks the key up by name.
    pub(crate) fn values_by_name(&self, name: &'static str) -> Vec<(Value, ValueSource)> {
        key_table::broker_key(name).map(|key| self.values(key)).unwrap_or_default()
    }

    /// Returns the effective value of a broker key, or `None` if the key is not set and has no default (null in Kafka).
    pub fn value(&self, name: &'static str) -> Option<Value> {
        let key = key_table::broker_key(name).expect("the key is in the table of broker keys");
        self.values(key).into_iter().next().map(|(value, _)| value)
    }

    /// Returns the items of the effective value, or none if the key is unset.
    pub fn list(&self, name: &'static str) -> Vec<String> {
        self.value(name).map(|value| split_list(&value.to_string())).unwrap_or_default()
    }

    /// Returns this broker's default for a topic key.
    pub(crate) fn topic_default(&self, key: &'static ConfigKey) -> Value {
        let mut synonyms = key.synonyms.iter().filter_map(|synonym| {
            let value = self.value(synonym.broker_key)?;
            Some(match value {
                Value::Integer(number) if number > 0 => Value::Integer(number.saturating_mul(synonym.factor)),
                // Any negative broker retention means unlimited, which is -1 for a topic.
                Value::Integer(number) if number < -1 && key.name == "retention.ms" => Value::Integer(-1),
                other => other,
            })
        });
        let default = || key.default.and_then(|text| key.parse(text).ok());
        synonyms.next().or_else(default).expect("every topic key has a valid default")
    }
}
