//! Tests that every config key of Apache Kafka 2.0 to 4.3 is handled, and that enforced keys have Kafka's type and
//! range.

use std::collections::{BTreeMap, BTreeSet};

use declared::{DeclaredTopic, ExistingTopic, Plan, SourceLocation, plan};

use super::key::{ConfigKey, Kind, Update};
use super::table;
use super::unenforced::{self, Verdict};

const KEYS: &str = include_str!("kafka_keys.txt");

/// Enforced keys whose range or update mode differs from Kafka's, each with the reason.
const DIFFERENT: &[(&str, &str)] = &[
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

struct Known {
    name: &'static str,
    /// The type, update mode and range. `None` for a key that Kafka has removed.
    facts: Option<(&'static str, &'static str, &'static str)>,
}

fn known(section: &str) -> Vec<Known> {
    let lines = KEYS.lines().skip_while(|line| *line != section).skip(1).take_while(|line| !line.starts_with('['));
    let known = |line: &'static str| {
        let mut words = line.splitn(5, ' ');
        let mut next = || words.next().unwrap_or_default();
        let (name, _, kind, time, range) = (next(), next(), next(), next(), next());
        Known { name, facts: (kind != "gone").then_some((kind, time, range)) }
    };
    lines.map(known).collect()
}

fn facts_of(key: &ConfigKey) -> (String, &'static str, String) {
    let time = match key.update {
        Update::ReadOnly => "start",
        Update::ClusterWide => "cluster",
        Update::PerBroker => "broker",
        Update::Topic => "topic",
    };
    (key.kind.name().to_lowercase(), time, key.check.to_string())
}

/// Reports a key that differs from Kafka without being in `DIFFERENT`, or the reverse.
fn compare(key: &ConfigKey, (kind, time, range): (&str, &str, &str)) -> Option<String> {
    let ours = facts_of(key);
    let is_same = ours == (kind.to_owned(), time, range.to_owned());
    let is_meant = DIFFERENT.iter().any(|(name, _)| *name == key.name);
    (is_same == is_meant).then(|| format!("{}: {ours:?} here, {:?} in Kafka", key.name, (kind, time, range)))
}

#[test]
fn every_key_of_a_broker_is_enforced_or_told_to_do_nothing_or_refused() {
    let mut wrong = Vec::new();
    for Known { name, facts } in known("[broker]") {
        let is_dynamic = facts.is_some_and(|(_, time, _)| time != "start");
        if let Some(key) = table::broker_key(name) {
            wrong.extend(facts.and_then(|facts| compare(key, facts)));
            continue;
        }
        match unenforced::verdict(name, "x") {
            Some(Verdict::NoEffect(_)) if facts.is_none() != unenforced::is_forgotten(name) => {
                wrong.push(format!("{name} is forgotten by Kafka or by us, and not by both"));
            }
            Some(Verdict::NoEffect(_)) if is_dynamic && !name.starts_with("ssl.") => {
                wrong.push(format!("{name} can be changed while Kafka runs, and not here"));
            }
            Some(_) => {}
            None => wrong.push(format!("{name} is not known")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_key_of_a_topic_is_taken_or_refused_with_a_cure() {
    let keys = known("[topic]");
    let mut wrong = Vec::new();
    for Known { name, facts } in &keys {
        match (table::topic_key(name), unenforced::refused_topic_key(name)) {
            (Some(key), None) => wrong.extend(facts.and_then(|facts| compare(key, facts))),
            (None, Some(_)) => {}
            _ => wrong.push(format!("{name} is not known, or has two fates")),
        }
    }
    let names: BTreeSet<_> = keys.iter().map(|known| known.name).collect();
    let ours = table::topic_keys()
        .map(|key| key.name)
        .filter(|name| !["ottla.", "confluent."].iter().any(|ours| name.starts_with(ours)));
    wrong.extend(ours.filter(|name| !names.contains(name)).map(|name| format!("{name} is no key of Kafka")));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The broker returns values in normalized form, which must compare equal to the declared value.
#[test]
fn declared_topics_mean_by_a_value_what_brokers_do() {
    for key in table::topic_keys() {
        let (written, told) = match key.kind {
            Kind::Boolean => ("True", "true"),
            Kind::Int | Kind::Long => ("1_0e0", "10"),
            Kind::Double => (".50", "0.5"),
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
        let config = BTreeMap::from([(name(), Some(told.into()))]);
        let existing = ExistingTopic { partitions: 1, replicas: 1, config };
        assert_eq!(plan(&declared, Some(&existing)), Plan::Unchanged, "{}", key.name);
    }
}
