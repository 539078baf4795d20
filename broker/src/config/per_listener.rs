//! Per-listener settings (`listener.name.NAME.KEY`) and per-mechanism settings (`listener.name.NAME.MECHANISM.KEY`).
//! The more specific name wins, regardless of its source.

use std::collections::{BTreeMap, BTreeSet};

use security::Mechanism;

use super::http_listener::{HEALTH_SERVICE, REGISTRY_SERVICE};
use super::key::ConfigKey;
use super::layers::{Layers, ValueSource};
use super::source::{Origin, Setting};
use super::{key_table, listeners};

const PREFIX: &str = "listener.name.";
/// Not implemented, but it appears in existing config files.
const KERBEROS: &str = "GSSAPI";

/// Returns the key part of a per-listener name such as `listener.name.internal.max.connections`.
pub(super) fn listener_key(name: &str) -> Option<&str> {
    let (listener, key) = name.strip_prefix(PREFIX)?.split_once('.')?;
    let strip_mechanism = |name: &str| key.get(..name.len())?.eq_ignore_ascii_case(name).then(|| &key[name.len()..]);
    let key = mechanisms().find_map(|name| strip_mechanism(name)?.strip_prefix('.')).unwrap_or(key);
    (!listener.is_empty() && !key.is_empty()).then_some(key)
}

/// Returns the listener part of a per-listener name, in its original case.
pub(super) fn listener_name(name: &str) -> Option<&str> {
    Some(name.strip_prefix(PREFIX)?.split_once('.')?.0)
}

/// Returns the key of a per-listener name if that key can be set per listener. Other keys always apply to all
/// listeners.
pub(super) fn per_listener_key(name: &str) -> Option<&'static ConfigKey> {
    listener_key(name).filter(|key| is_per_listener(key)).and_then(key_table::broker_key)
}

fn is_per_listener(key: &str) -> bool {
    key.starts_with("ssl.")
        || key.starts_with("sasl.")
        || ["connections.max.reauth.ms", "ottla.oauthbearer.unsecured"].contains(&key)
}

fn mechanisms() -> impl Iterator<Item = &'static str> {
    Mechanism::ALL.into_iter().map(Mechanism::name).chain([KERBEROS])
}

/// Returns the lowercase names of all listeners that settings may refer to, whether or not they are opened.
pub(super) fn known_listener_names(settings: &BTreeMap<String, Setting>) -> BTreeSet<String> {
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
        HEALTH_SERVICE.listener,
        REGISTRY_SERVICE.listener,
    ];
    let all = configured.chain(listed.map(str::to_owned)).chain(builtin.map(str::to_owned));
    all.map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect()
}

/// Normalizes a per-listener name. In environment variables, users often write one underscore where a dash or
/// underscore needs more, as in `KAFKA_LISTENER_NAME_SASL_SSL_SCRAM_SHA_256_SASL_JAAS_CONFIG`.
pub(super) fn canonical(name: &str, listeners: &BTreeSet<String>) -> Option<String> {
    let rest =
        name.get(..PREFIX.len()).filter(|start| start.eq_ignore_ascii_case(PREFIX)).map(|_| &name[PREFIX.len()..])?;
    let mut splits = rest.match_indices('.').map(|(at, _)| (&rest[..at], &rest[at + 1..]));
    let (head, key) = splits.find(|(_, key)| is_per_listener(key) && key_table::broker_key(key).is_some())?;
    let head = folded(head);
    listeners.iter().find_map(|listener| match head.strip_prefix(&folded(listener))? {
        "" => Some(format!("{PREFIX}{listener}.{key}")),
        rest => {
            let rest = rest.strip_prefix('.')?;
            let mechanism = mechanisms().find(|name| folded(name) == rest)?;
            Some(format!("{PREFIX}{listener}.{}.{key}", mechanism.to_lowercase()))
        }
    })
}

fn folded(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], ".")
}

/// A view of the settings of one listener.
pub(super) struct ListenerSettings<'a> {
    layers: &'a Layers,
    /// In lower case.
    name: String,
}

impl<'a> ListenerSettings<'a> {
    pub(super) fn new(layers: &'a Layers, name: &str) -> ListenerSettings<'a> {
        ListenerSettings { layers, name: name.to_lowercase() }
    }

    /// Returns the listener's name in lower case.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns `key` with the prefix of this listener and, optionally, a mechanism.
    pub(super) fn full_name(&self, mechanism: Option<Mechanism>, key: &str) -> String {
        match mechanism {
            Some(mechanism) => format!("{PREFIX}{}.{}.{key}", self.name, mechanism.name().to_lowercase()),
            None => format!("{PREFIX}{}.{key}", self.name),
        }
    }

    /// Like `full_name`, but spelled as an environment variable if the listeners are configured in the environment.
    pub(super) fn display_name(&self, mechanism: Option<Mechanism>, key: &str) -> String {
        let (name, source) = (self.full_name(mechanism, key), self.layers.source());
        let mut listener_settings = ["listeners", "advertised.listeners"].into_iter().filter_map(|key| source.get(key));
        if !listener_settings.any(|setting| matches!(setting.origin, Origin::Environment(_))) {
            return name;
        }
        let name = name.replace('_', "__").replace('-', "___").replace('.', "_");
        format!("KAFKA_{}", name.to_uppercase())
    }

    /// Returns the per-listener value of `key`, or else the broker-wide value.
    pub(super) fn get(&self, key: &str) -> Option<String> {
        self.get_prefixed(None, key).or_else(|| self.broker_wide(key))
    }

    /// Returns the value set with exactly this listener and mechanism prefix, without fallback.
    pub(super) fn get_prefixed(&self, mechanism: Option<Mechanism>, key: &str) -> Option<String> {
        let known = key_table::broker_key(key).filter(|key| key.no_effect.is_none())?;
        let mut values = self.layers.listener_values(&self.full_name(mechanism, key)).into_iter();
        let (text, _) = values.find(|(_, source)| *source == ValueSource::StaticBroker || known.is_dynamic())?;
        is_set(key, &text).then_some(text)
    }

    /// Returns the per-mechanism value of `key`, or else the per-listener value, or else the broker-wide value.
    pub(super) fn for_mechanism(&self, mechanism: Mechanism, key: &str) -> Option<String> {
        self.get_prefixed(Some(mechanism), key).or_else(|| self.get(key))
    }

    /// Returns the broker-wide value of `key`, if it was set explicitly.
    pub(super) fn broker_wide(&self, key: &str) -> Option<String> {
        let known = key_table::broker_key(key).filter(|key| key.no_effect.is_none())?;
        let (value, source) = self.layers.values(known).into_iter().next()?;
        let text = value.to_string();
        (source != ValueSource::Default && is_set(key, &text)).then_some(text)
    }
}

/// Whether a value counts as set. Kubernetes operators and Compose files use empty values to mean unset. The exception
/// is the key whose empty value disables hostname verification.
fn is_set(key: &str, text: &str) -> bool {
    key == "ssl.endpoint.identification.algorithm" || !text.trim().is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_extracted_after_listener_and_mechanism_prefixes() {
        for (name, key) in [
            ("listener.name.internal.max.connections", Some("max.connections")),
            ("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config", Some("sasl.jaas.config")),
            ("listener.name.x.gssapi.sasl.jaas.config", Some("sasl.jaas.config")),
            ("listener.name.plain.ssl.keystore.location", Some("ssl.keystore.location")),
            ("listener.name.x", None),
            ("ssl.keystore.location", None),
        ] {
            assert_eq!(listener_key(name), key, "{name}");
        }
        assert!(per_listener_key("listener.name.x.ssl.client.auth").is_some());
        assert!(per_listener_key("listener.name.x.max.connections").is_none());
    }

    #[test]
    fn variables_with_too_few_underscores_are_understood() {
        let listeners = ["sasl_ssl", "secure", "tc-0"].map(str::to_owned).into();
        let canonical = |name: &str| canonical(name, &listeners);
        for (name, expected) in [
            ("listener.name.sasl.ssl.scram.sha.256.sasl.jaas.config", "sasl_ssl.scram-sha-256.sasl.jaas.config"),
            ("listener.name.sasl.ssl.plain.sasl.jaas.config", "sasl_ssl.plain.sasl.jaas.config"),
            ("listener.name.SASL_SSL.ssl.client.auth", "sasl_ssl.ssl.client.auth"),
            ("listener.name.tc.0.sasl.enabled.mechanisms", "tc-0.sasl.enabled.mechanisms"),
            ("listener.name.secure.scram-sha-256.sasl.jaas.config", "secure.scram-sha-256.sasl.jaas.config"),
        ] {
            assert_eq!(canonical(name), Some(format!("listener.name.{expected}")), "{name}");
        }
        for name in ["listener.name.other.ssl.client.auth", "listener.name.secure.max.connections", "ssl.client.auth"] {
            assert_eq!(canonical(name), None, "{name}");
        }
    }
}
