//! The table of all config keys, which drives parsing, DescribeConfigs, AlterConfigs and the reference page.
//!
//! To add a key, add a row to `broker.rs`, `cluster.rs`, `log.rs`, `transaction.rs`, `topic.rs`, `ottla.rs`,
//! `share.rs`, `schema_registry.rs` or, for security, `authz.rs`, `sasl.rs` or `ssl.rs`. Then read it into a field of `BrokerConfig` or
//! `TopicConfig`. An unused field causes a compiler warning, which exposes keys that are not enforced. Keys that are
//! accepted and stored but have no effect belong in `no_effect.rs`.

use super::authz::AUTHZ_KEYS;
use super::backup::BACKUP_KEYS;
use super::broker::{GROUP_KEYS, SERVER_KEYS};
use super::cluster::CLUSTER_KEYS;
use super::key::ConfigKey;
use super::log::LOG_KEYS;
use super::no_effect::NO_EFFECT_KEYS;
use super::ottla::OTTLA_KEYS;
use super::sasl::SASL_KEYS;
use super::schema_registry::REGISTRY_KEYS;
use super::share::SHARE_KEYS;
use super::ssl::SSL_KEYS;
use super::streams::STREAMS_KEYS;
use super::topic::TOPIC_KEYS;
use super::transaction::TRANSACTION_KEYS;

/// Returns all broker keys: Kafka's, Ottla's, and those without an effect.
pub(crate) fn broker_keys() -> impl Iterator<Item = &'static ConfigKey> {
    let cluster_keys = SERVER_KEYS.iter().chain(CLUSTER_KEYS);
    let security_keys = AUTHZ_KEYS.iter().chain(SASL_KEYS).chain(SSL_KEYS);
    cluster_keys
        .chain(security_keys)
        .chain(GROUP_KEYS)
        .chain(SHARE_KEYS)
        .chain(STREAMS_KEYS)
        .chain(LOG_KEYS)
        .chain(TRANSACTION_KEYS)
        .chain(OTTLA_KEYS)
        .chain(BACKUP_KEYS)
        .chain(REGISTRY_KEYS)
        .chain(NO_EFFECT_KEYS)
}

pub(crate) fn topic_keys() -> impl Iterator<Item = &'static ConfigKey> {
    TOPIC_KEYS.iter()
}

pub(crate) fn broker_key(name: &str) -> Option<&'static ConfigKey> {
    broker_keys().find(|key| key.name == name)
}

pub(crate) fn topic_key(name: &str) -> Option<&'static ConfigKey> {
    topic_keys().find(|key| key.name == name)
}

/// Returns the broker keys that are synonyms of `name`, including itself, in order of precedence. For example,
/// retention can be given in milliseconds, minutes or hours.
pub(crate) fn synonyms(name: &str) -> impl Iterator<Item = &'static ConfigKey> {
    // A special case: this key provides the default for `log.flush.interval.ms` and so appears in its synonym list, but
    // a lookup of this key must return only the key itself.
    const WITHOUT_SYNONYMS: &str = "log.flush.scheduler.interval.ms";
    let has_synonym = |key: &&ConfigKey| key.synonyms.iter().any(|synonym| synonym.broker_key == name);
    let names: Vec<&str> = match topic_keys().find(has_synonym).filter(|_| name != WITHOUT_SYNONYMS) {
        Some(topic) => topic.synonyms.iter().map(|synonym| synonym.broker_key).collect(),
        None => vec![name],
    };
    names.into_iter().filter_map(broker_key)
}

/// Returns the name most similar to `name`, if any is close enough.
pub(crate) fn nearest(name: &str, names: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let max_distance = (name.len() / 4).max(2);
    names
        .map(|known| (strsim::levenshtein(name, known), known))
        .filter(|(distance, _)| *distance <= max_distance)
        .min()
        .map(|(_, k)| k)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::keys::key::UpdateMode;

    #[test]
    fn names_are_unique_and_defaults_pass_their_own_checks() {
        for keys in [broker_keys().collect::<Vec<_>>(), topic_keys().collect()] {
            let names: BTreeSet<_> = keys.iter().map(|key| key.name).collect();
            assert_eq!(names.len(), keys.len());
            for key in keys {
                if let Some(default) = key.default {
                    key.parse(default).unwrap();
                }
                assert!(key.doc.ends_with('.') && !key.doc.contains("  "), "{}: {}", key.name, key.doc);
            }
        }
    }

    #[test]
    fn only_topic_keys_have_synonyms_and_those_are_broker_keys() {
        assert!(broker_keys().all(|key| key.synonyms.is_empty() && key.update != UpdateMode::Topic));
        for key in topic_keys() {
            assert_eq!(key.update, UpdateMode::Topic);
            for synonym in key.synonyms {
                let broker = broker_key(synonym.broker_key).unwrap();
                assert_eq!(broker.no_effect.is_some(), key.no_effect.is_some(), "{}", key.name);
            }
        }
    }

    #[test]
    fn synonyms_are_listed_in_order_of_precedence() {
        let names = |name| synonyms(name).map(|key| key.name).collect::<Vec<_>>();
        let retention = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
        assert!(retention.iter().all(|name| names(name) == retention));
        assert_eq!(names("log.flush.interval.ms"), ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"]);
        assert_eq!(names("log.flush.scheduler.interval.ms"), ["log.flush.scheduler.interval.ms"]);
        assert_eq!(names("num.partitions"), ["num.partitions"]);
    }

    #[test]
    fn nearest_suggests_a_key_for_a_typo() {
        let names = || broker_keys().map(|key| key.name);
        assert_eq!(nearest("ottla.memory.limits", names()), Some("ottla.memory.limit"));
        assert_eq!(nearest("num.partition", names()), Some("num.partitions"));
        assert_eq!(nearest("something.else", names()), None);
    }
}
