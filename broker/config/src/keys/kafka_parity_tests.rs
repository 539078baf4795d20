//! Tests that every config key of Apache Kafka 2.0 to 4.4 is handled, and that enforced keys have Kafka's type and
//! range.

use std::collections::{BTreeMap, BTreeSet};

use config_files::{DeclaredTopic, ExistingTopic, Plan, SourceLocation, plan};

use super::key::{ConfigKey, ConfigType, UpdateMode};
use super::key_table;
use super::unsupported::{self, Handling};

const KEYS: &str = include_str!("kafka_keys.txt");

/// Enforced keys whose range or update mode differs from Kafka's, each with the reason.
const INTENDED_DIFFERENCES: &[(&str, &str)] = &[
    ("advertised.listeners", "a port assigned by an orchestrator is known only after startup"),
    ("broker.id", "Kafka rejects values below -1 later, as a mismatch with node.id"),
    ("connection.failed.authentication.delay.ms", "earlier releases accepted any number; negative means no delay"),
    ("default.replication.factor", "Kafka rejects topic creation instead"),
    ("group.consumer.assignors", "Kafka accepts any Java class"),
    ("group.consumer.migration.policy", "the same range, worded differently"),
    ("listener.security.protocol.map", "listeners are opened only at startup"),
    ("listeners", "listeners are opened only at startup, as in Kafka with KRaft"),
    ("log.cleaner.dedupe.buffer.size", "Kafka checks the 1 MiB minimum later, across all cleaner threads"),
    ("log.flush.interval.ms", "Kafka rejects a negative number later, in the derived flush.ms"),
    ("log.flush.scheduler.interval.ms", "Kafka rejects a negative number later, in the derived flush.ms"),
    ("log.retention.ms", "Kafka rejects 0 in a later check"),
    ("log.roll.jitter.ms", "Kafka rejects a negative number in a later check"),
    ("log.roll.ms", "Kafka rejects 0 in a later check"),
    ("max.connections.per.ip.overrides", "Kafka validates it later"),
    ("node.id", "-1 was the default before Kafka 4.0"),
    ("process.roles", "the same range, worded differently"),
    ("replica.alter.log.dirs.io.max.bytes.per.second", "earlier releases started with a negative number"),
    ("sasl.enabled.mechanisms", "SASL mechanisms are fixed at startup"),
    ("sasl.jaas.config", "secrets are not stored in the cluster metadata"),
    ("sasl.mechanism.inter.broker.protocol", "SASL mechanisms are fixed at startup"),
    ("socket.send.buffer.bytes", "Kafka accepts values below -1, then fails on every connection"),
    ("ssl.key.password", "secrets are not stored in the cluster metadata"),
    ("ssl.keystore.key", "secrets are not stored in the cluster metadata"),
    ("ssl.keystore.password", "secrets are not stored in the cluster metadata"),
    ("ssl.truststore.password", "secrets are not stored in the cluster metadata"),
    ("follower.replication.throttled.replicas", "the same range, worded differently"),
    ("leader.replication.throttled.replicas", "the same range, worded differently"),
];

/// A key's type, update mode and range.
type Spec<'a> = (&'a str, &'a str, &'a str);

struct KafkaKey {
    name: &'static str,
    /// The type, update mode and range. `None` for a key that Kafka has removed.
    spec: Option<Spec<'static>>,
}

fn kafka_keys(section: &str) -> Vec<KafkaKey> {
    let lines = KEYS.lines().skip_while(|line| *line != section).skip(1).take_while(|line| !line.starts_with('['));
    let parse_line = |line: &'static str| {
        let mut fields = line.splitn(5, ' ');
        let mut next = || fields.next().unwrap_or_default();
        let (name, _, kind, update_mode, range) = (next(), next(), next(), next(), next());
        KafkaKey { name, spec: (kind != "gone").then_some((kind, update_mode, range)) }
    };
    lines.map(parse_line).collect()
}

fn spec_of(key: &ConfigKey) -> (String, &'static str, String) {
    let update_mode = match key.update {
        UpdateMode::ReadOnly => "start",
        UpdateMode::ClusterWide => "cluster",
        UpdateMode::PerBroker => "broker",
        UpdateMode::Topic => "topic",
    };
    (key.kind.name().to_lowercase(), update_mode, key.check.to_string())
}

/// Reports a key that differs from Kafka's but is not in `INTENDED_DIFFERENCES`, or that is listed there but does not
/// differ.
fn compare(key: &ConfigKey, kafka: Spec<'_>) -> Option<String> {
    let ottla_spec = spec_of(key);
    let is_same = (&*ottla_spec.0, ottla_spec.1, &*ottla_spec.2) == kafka;
    let is_intended = INTENDED_DIFFERENCES.iter().any(|(name, _)| *name == key.name);
    (is_same == is_intended).then(|| format!("{}: {ottla_spec:?} here, {kafka:?} in Kafka", key.name))
}

#[test]
fn every_kafka_broker_key_is_enforced_ignored_or_rejected() {
    let mut mismatches = Vec::new();
    for KafkaKey { name, spec } in kafka_keys("[broker]") {
        let is_dynamic = spec.is_some_and(|(_, update_mode, _)| update_mode != "start");
        if let Some(key) = key_table::broker_key(name) {
            mismatches.extend(spec.and_then(|spec| compare(key, spec)));
            continue;
        }
        match unsupported::handling(name, "x") {
            Some(Handling::NoEffect(_)) if spec.is_none() != unsupported::is_removed_from_kafka(name) => {
                mismatches.push(format!("{name} is marked as removed in only one of the two key lists"));
            }
            Some(Handling::NoEffect(_)) if is_dynamic && !name.starts_with("ssl.") => {
                mismatches.push(format!("{name} is dynamic in Kafka but not in Ottla"));
            }
            Some(_) => {}
            None => mismatches.push(format!("{name} is not known")),
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn every_kafka_topic_key_is_accepted_or_rejected_with_a_remedy() {
    let keys = kafka_keys("[topic]");
    let mut mismatches = Vec::new();
    for KafkaKey { name, spec } in &keys {
        match (key_table::topic_key(name), unsupported::unsupported_topic_key_remedy(name)) {
            (Some(key), None) => mismatches.extend(spec.and_then(|spec| compare(key, spec))),
            (None, Some(_)) => {}
            _ => mismatches.push(format!("{name} is unknown, or both supported and unsupported")),
        }
    }
    let names: BTreeSet<_> = keys.iter().map(|key| key.name).collect();
    let ours = key_table::topic_keys()
        .map(|key| key.name)
        .filter(|name| !["ottla.", "confluent."].iter().any(|ours| name.starts_with(ours)));
    mismatches.extend(ours.filter(|name| !names.contains(name)).map(|name| format!("{name} is not a Kafka key")));
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

/// The broker returns topic config values in normalized form, such as `true` for `True`. Each must still compare equal
/// to the value as written in a topics file.
#[test]
fn declared_topic_values_match_normalized_broker_values() {
    for key in key_table::topic_keys() {
        let (written, normalized) = match key.kind {
            ConfigType::Boolean => ("True", "true"),
            ConfigType::Int | ConfigType::Long => ("1_0e0", "10"),
            ConfigType::Double => (".50", "0.5"),
            _ => continue,
        };
        let name = || key.name.to_owned();
        let declared = DeclaredTopic {
            is_config_blank: false,
            name: "t".into(),
            location: SourceLocation { file: "f".into(), line: 1 },
            partitions: None,
            replicas: None,
            config: BTreeMap::from([(name(), written.into())]),
        };
        let config = BTreeMap::from([(name(), Some(normalized.into()))]);
        let existing = ExistingTopic { partitions: 1, replicas: 1, config };
        assert_eq!(plan(&declared, Some(&existing)), Plan::Unchanged, "{}", key.name);
    }
}
