//! Tests that every config key of Apache Kafka 2.0 to 4.3 is handled, and that enforced keys have Kafka's type and
//! range.

use std::collections::{BTreeMap, BTreeSet};

use declared::{DeclaredTopic, ExistingTopic, Plan, SourceLocation, plan};

use super::key::{ConfigKey, ConfigType, UpdateMode};
use super::key_table;
use super::unsupported_keys::{self, Handling};

const KEYS: &str = include_str!("kafka_keys.txt");

/// Enforced keys whose range or update mode differs from Kafka's, each with the reason.
const INTENDED_DIFFERENCES: &[(&str, &str)] = &[
    ("advertised.listeners", "a broker behind a port that others choose learns of it while it runs"),
    ("broker.id", "Kafka refuses what is below -1 as a number that is not node.id"),
    ("connection.failed.authentication.delay.ms", "releases took any number, and what is below 0 is no delay"),
    ("default.replication.factor", "Kafka refuses the topics instead"),
    ("group.consumer.assignors", "Kafka takes any Java class"),
    ("group.consumer.migration.policy", "written in another way, and the same"),
    ("listener.security.protocol.map", "listeners are opened at the start"),
    ("listeners", "listeners are opened at the start, as by a Kafka with KRaft"),
    ("log.cleaner.dedupe.buffer.size", "Kafka wants more than a MiB, and says so of all cleaner threads together"),
    ("log.flush.interval.ms", "Kafka refuses a negative number as the flush.ms that comes of it"),
    ("log.flush.scheduler.interval.ms", "Kafka refuses a negative number as the flush.ms that comes of it"),
    ("log.retention.ms", "Kafka refuses 0 as a cross-check"),
    ("log.roll.jitter.ms", "Kafka refuses a negative number as a cross-check"),
    ("log.roll.ms", "Kafka refuses 0 as a cross-check"),
    ("max.connections.per.ip.overrides", "Kafka looks at it later"),
    ("node.id", "it was -1 in files of Kafka before 4.0 that said nothing"),
    ("process.roles", "written in another way, and the same"),
    ("sasl.enabled.mechanisms", "who may log in how is said at the start"),
    ("sasl.jaas.config", "secrets are not written into the metadata"),
    ("sasl.mechanism.inter.broker.protocol", "who may log in how is said at the start"),
    ("socket.send.buffer.bytes", "Kafka fails at each connection when it is below -1"),
    ("ssl.key.password", "secrets are not written into the metadata"),
    ("ssl.keystore.key", "secrets are not written into the metadata"),
    ("ssl.keystore.password", "secrets are not written into the metadata"),
    ("ssl.truststore.password", "secrets are not written into the metadata"),
    ("follower.replication.throttled.replicas", "written in another way, and the same"),
    ("leader.replication.throttled.replicas", "written in another way, and the same"),
];

struct KafkaKey {
    name: &'static str,
    /// The type, update mode and range. `None` for a key that Kafka has removed.
    spec: Option<(&'static str, &'static str, &'static str)>,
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

/// Reports a key that differs from Kafka without being in `INTENDED_DIFFERENCES`, or the reverse.
fn compare(key: &ConfigKey, (kind, update_mode, range): (&str, &str, &str)) -> Option<String> {
    let ours = spec_of(key);
    let is_same = ours == (kind.to_owned(), update_mode, range.to_owned());
    let is_intended = INTENDED_DIFFERENCES.iter().any(|(name, _)| *name == key.name);
    (is_same == is_intended).then(|| format!("{}: {ours:?} here, {:?} in Kafka", key.name, (kind, update_mode, range)))
}

#[test]
fn every_kafka_broker_key_is_enforced_ignored_or_rejected() {
    let mut wrong = Vec::new();
    for KafkaKey { name, spec } in kafka_keys("[broker]") {
        let is_dynamic = spec.is_some_and(|(_, update_mode, _)| update_mode != "start");
        if let Some(key) = key_table::broker_key(name) {
            wrong.extend(spec.and_then(|spec| compare(key, spec)));
            continue;
        }
        match unsupported_keys::handling(name, "x") {
            Some(Handling::NoEffect(_)) if spec.is_none() != unsupported_keys::is_removed_from_kafka(name) => {
                wrong.push(format!("{name} is forgotten by Kafka or by us, and not by both"));
            }
            Some(Handling::NoEffect(_)) if is_dynamic && !name.starts_with("ssl.") => {
                wrong.push(format!("{name} can be changed while Kafka runs, and not here"));
            }
            Some(_) => {}
            None => wrong.push(format!("{name} is not known")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_kafka_topic_key_is_accepted_or_rejected_with_a_remedy() {
    let keys = kafka_keys("[topic]");
    let mut wrong = Vec::new();
    for KafkaKey { name, spec } in &keys {
        match (key_table::topic_key(name), unsupported_keys::unsupported_topic_key(name)) {
            (Some(key), None) => wrong.extend(spec.and_then(|spec| compare(key, spec))),
            (None, Some(_)) => {}
            _ => wrong.push(format!("{name} is not known, or has two fates")),
        }
    }
    let names: BTreeSet<_> = keys.iter().map(|key| key.name).collect();
    let ours = key_table::topic_keys()
        .map(|key| key.name)
        .filter(|name| !["ottla.", "confluent."].iter().any(|ours| name.starts_with(ours)));
    wrong.extend(ours.filter(|name| !names.contains(name)).map(|name| format!("{name} is no key of Kafka")));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The broker returns values in normalized form, which must compare equal to the declared value.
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
