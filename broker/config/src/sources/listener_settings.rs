//! Reads one listener's settings from the configuration layers. A name with a listener or mechanism prefix wins over a
//! less specific name, regardless of its source.

use std::collections::{BTreeMap, BTreeSet};

use ordered::CollectOrdered;
use security::Mechanism;

use super::layers::{Layers, ValueSource};
use super::setting::{Origin, Setting};
use crate::keys::key_table;
use crate::keys::per_listener::PREFIX;
use crate::values::http::{HEALTH_SERVICE, REGISTRY_SERVICE};
use crate::values::listeners;

/// A view of the settings of one listener.
pub(crate) struct ListenerSettings<'a> {
    layers: &'a Layers,
    /// The listener's name, in lower case.
    name: String,
}

impl<'a> ListenerSettings<'a> {
    pub(crate) fn new(layers: &'a Layers, name: &str) -> ListenerSettings<'a> {
        ListenerSettings { layers, name: name.to_lowercase() }
    }

    /// Returns the listener's name in lower case.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns `key` with the prefix of this listener and, optionally, a mechanism.
    pub(crate) fn full_name(&self, mechanism: Option<Mechanism>, key: &str) -> String {
        match mechanism {
            Some(mechanism) => format!("{PREFIX}{}.{}.{key}", self.name, mechanism.name().to_lowercase()),
            None => format!("{PREFIX}{}.{key}", self.name),
        }
    }

    /// Like `full_name`, but spelled as an environment variable if the listeners are configured in the environment.
    pub(crate) fn display_name(&self, mechanism: Option<Mechanism>, key: &str) -> String {
        let (name, source) = (self.full_name(mechanism, key), self.layers.source());
        let mut listener_settings = ["listeners", "advertised.listeners"].into_iter().filter_map(|key| source.get(key));
        if !listener_settings.any(|setting| matches!(setting.origin, Origin::Environment(_))) {
            return name;
        }
        let name = name.replace('_', "__").replace('-', "___").replace('.', "_");
        format!("KAFKA_{}", name.to_uppercase())
    }

    /// Returns the per-listener value of `key`, or else the broker-wide value.
    pub(crate) fn get(&self, key: &str) -> Option<String> {
        self.get_prefixed(None, key).or_else(|| self.broker_wide(key))
    }

    /// Returns the value set with exactly this listener and mechanism prefix, without fallback.
    pub(crate) fn get_prefixed(&self, mechanism: Option<Mechanism>, key: &str) -> Option<String> {
        let config_key = key_table::broker_key(key).filter(|key| key.no_effect.is_none())?;
        let mut values = self.layers.listener_values(&self.full_name(mechanism, key)).into_iter();
        let (text, _) = values.find(|(_, source)| *source == ValueSource::StaticBroker || config_key.is_dynamic())?;
        is_set(key, &text).then_some(text)
    }

    /// Returns the per-mechanism value of `key`, or else the per-listener value, or else the broker-wide value.
    pub(crate) fn for_mechanism(&self, mechanism: Mechanism, key: &str) -> Option<String> {
        self.get_prefixed(Some(mechanism), key).or_else(|| self.get(key))
    }

    /// Returns the broker-wide value of `key`, if it was set explicitly.
    pub(crate) fn broker_wide(&self, key: &str) -> Option<String> {
        let config_key = key_table::broker_key(key).filter(|key| key.no_effect.is_none())?;
        let (value, source) = self.layers.values(config_key).into_iter().next()?;
        let text = value.to_string();
        (source != ValueSource::Default && is_set(key, &text)).then_some(text)
    }
}

/// Whether a value counts as set. Kubernetes operators and Compose files use empty values to mean unset. The exception
/// is the key whose empty value disables hostname verification.
fn is_set(key: &str, text: &str) -> bool {
    key == "ssl.endpoint.identification.algorithm" || !text.trim().is_empty()
}

/// Returns the lowercase names of all listeners that settings may refer to, whether or not they are opened.
pub(crate) fn known_listener_names(settings: &BTreeMap<String, Setting>) -> BTreeSet<String> {
    let values =
        |keys: &'static [&str]| keys.iter().filter_map(|key| settings.get(*key)).map(|setting| &*setting.value);
    let configured = values(&["listeners", "advertised.listeners"]).flat_map(listeners::names);
    let listed = values(&["listener.security.protocol.map", "controller.listener.names"]);
    let listed = listed.flat_map(|text| text.split(',')).map(|entry| entry.split(':').next().unwrap_or_default());
    let builtin = [
        "PLAINTEXT",
        "SSL",
        "SASL_PLAINTEXT",
        "SASL_SSL",
        "CONTROLLER",
        HEALTH_SERVICE.listener_name,
        REGISTRY_SERVICE.listener_name,
    ];
    let all = configured.chain(listed.map(str::to_owned)).chain(builtin.map(str::to_owned));
    all.map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect_set()
}
