//! Parses the names of per-listener settings (`listener.name.NAME.KEY`) and per-mechanism settings
//! (`listener.name.NAME.MECHANISM.KEY`).

use std::collections::BTreeSet;

use security::Mechanism;

use super::key::ConfigKey;
use super::key_table;

pub(crate) const PREFIX: &str = "listener.name.";
/// The Kerberos SASL mechanism. It is not implemented, but appears in existing config files.
const KERBEROS: &str = "GSSAPI";

/// Returns the key part of a per-listener name such as `listener.name.internal.max.connections`.
pub(crate) fn listener_key(name: &str) -> Option<&str> {
    let (listener, key) = name.strip_prefix(PREFIX)?.split_once('.')?;
    let strip_mechanism = |name: &str| key.get(..name.len())?.eq_ignore_ascii_case(name).then(|| &key[name.len()..]);
    let key = mechanisms().find_map(|name| strip_mechanism(name)?.strip_prefix('.')).unwrap_or(key);
    (!listener.is_empty() && !key.is_empty()).then_some(key)
}

/// Returns the listener part of a per-listener name, in its original case.
pub(crate) fn listener_name(name: &str) -> Option<&str> {
    Some(name.strip_prefix(PREFIX)?.split_once('.')?.0)
}

/// For a name of the form `listener.name.NAME.KEY`, returns the definition of `KEY`. Returns `None` if `KEY` cannot
/// differ between listeners.
pub(crate) fn per_listener_key(name: &str) -> Option<&'static ConfigKey> {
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

/// Restores the dashes and underscores in the listener and mechanism parts of a per-listener setting's name.
///
/// In environment variables, a dash must be written as `___` and an underscore as `__`. Users often write a single `_`,
/// which is read as a dot, as in `KAFKA_LISTENER_NAME_SASL_SSL_SCRAM_SHA_256_SASL_JAAS_CONFIG`.
pub(crate) fn canonical_name(name: &str, listeners: &BTreeSet<String>) -> Option<String> {
    let rest =
        name.get(..PREFIX.len()).filter(|start| start.eq_ignore_ascii_case(PREFIX)).map(|_| &name[PREFIX.len()..])?;
    let mut splits = rest.match_indices('.').map(|(at, _)| (&rest[..at], &rest[at + 1..]));
    let (head, key) = splits.find(|(_, key)| is_per_listener(key) && key_table::broker_key(key).is_some())?;
    let head = normalize_separators(head);
    listeners.iter().find_map(|listener| match head.strip_prefix(&normalize_separators(listener))? {
        "" => Some(format!("{PREFIX}{listener}.{key}")),
        rest => {
            let rest = rest.strip_prefix('.')?;
            let mechanism = mechanisms().find(|name| normalize_separators(name) == rest)?;
            Some(format!("{PREFIX}{listener}.{}.{key}", mechanism.to_lowercase()))
        }
    })
}

fn normalize_separators(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], ".")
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
    fn env_names_with_too_few_underscores_are_normalized() {
        let listeners = ["sasl_ssl", "secure", "tc-0"].map(str::to_owned).into();
        let canonical_name = |name: &str| canonical_name(name, &listeners);
        for (name, expected) in [
            ("listener.name.sasl.ssl.scram.sha.256.sasl.jaas.config", "sasl_ssl.scram-sha-256.sasl.jaas.config"),
            ("listener.name.sasl.ssl.plain.sasl.jaas.config", "sasl_ssl.plain.sasl.jaas.config"),
            ("listener.name.SASL_SSL.ssl.client.auth", "sasl_ssl.ssl.client.auth"),
            ("listener.name.tc.0.sasl.enabled.mechanisms", "tc-0.sasl.enabled.mechanisms"),
            ("listener.name.secure.scram-sha-256.sasl.jaas.config", "secure.scram-sha-256.sasl.jaas.config"),
        ] {
            assert_eq!(canonical_name(name), Some(format!("listener.name.{expected}")), "{name}");
        }
        for name in ["listener.name.other.ssl.client.auth", "listener.name.secure.max.connections", "ssl.client.auth"] {
            assert_eq!(canonical_name(name), None, "{name}");
        }
    }
}
