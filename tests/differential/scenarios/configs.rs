//! DescribeConfigs, AlterConfigs, IncrementalAlterConfigs.

use protocol::messages::alter_configs;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::*;

use super::create_topic;
use crate::broker_pair::BrokerPair;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, "set", 1, &[("retention.ms", "1000000"), ("cleanup.policy", "delete")]);
    describe(pair);
    incremental(pair);
    replace(pair);
}

fn resource(resource_type: i8, name: &str, keys: Option<&[&str]>) -> DescribeConfigsResource {
    DescribeConfigsResource {
        resource_type,
        resource_name: name.into(),
        configuration_keys: keys.map(|keys| keys.iter().map(ToString::to_string).collect()),
    }
}

fn describe(pair: &mut BrokerPair) {
    let cases: Vec<(&str, Vec<DescribeConfigsResource>)> = vec![
        ("a topic", vec![resource(TOPIC, "set", None)]),
        ("some of a topic", vec![resource(TOPIC, "set", Some(&["retention.ms", "cleanup.policy", "no.such"]))]),
        ("none of a topic", vec![resource(TOPIC, "set", Some(&[]))]),
        ("an unknown topic", vec![resource(TOPIC, "missing", None)]),
        ("an invalid topic", vec![resource(TOPIC, "a/b", None)]),
        ("no topic", vec![resource(TOPIC, "", None)]),
        ("an unknown broker", vec![resource(BROKER, "77", None)]),
        ("a non-numeric broker", vec![resource(BROKER, "one", None)]),
        ("an unknown type", vec![resource(99, "x", None)]),
        ("a type of 0", vec![resource(0, "x", None)]),
        ("loggers of an unknown broker", vec![resource(BROKER_LOGGER, "77", None)]),
        ("loggers of no broker", vec![resource(BROKER_LOGGER, "", None)]),
        ("loggers of a non-numeric broker", vec![resource(BROKER_LOGGER, "one", None)]),
        ("a missing logger", vec![resource(BROKER_LOGGER, "1", Some(&["no.such"]))]),
        (
            "some of a broker",
            vec![resource(BROKER, "1", Some(&["message.max.bytes", "log.retention.ms", "num.partitions"]))],
        ),
        ("the default of all brokers", vec![resource(BROKER, "", None)]),
        ("one topic twice", vec![resource(TOPIC, "set", Some(&["retention.ms"])); 2]),
        ("good and bad ones", vec![resource(TOPIC, "set", Some(&["retention.ms"])), resource(TOPIC, "missing", None)]),
        ("nothing", Vec::new()),
    ];
    for (label, resources) in cases {
        for verbose in [false, true] {
            pair.compare_all_versions(&format!("describe {label}, verbose {verbose}"), |_| DescribeConfigsRequest {
                resources: resources.clone(),
                include_synonyms: verbose,
                include_documentation: verbose,
            });
        }
    }
}

type Change<'a> = (&'a str, i8, Option<&'a str>);

fn changes(resource_type: i8, name: &str, changes: &[Change<'_>]) -> AlterConfigsResource {
    let change = |(name, config_operation, value): &Change<'_>| AlterableConfig {
        name: name.to_string(),
        config_operation: *config_operation,
        value: value.map(Into::into),
    };
    AlterConfigsResource { resource_type, resource_name: name.into(), configs: changes.iter().map(change).collect() }
}

/// Broker settings whose values are valid at startup but rejected as dynamic updates. Because the updates fail, later
/// scenarios still see the defaults.
const REJECTED_AT_RUNTIME: &[(&str, &str)] = &[
    ("background.threads", "21"),
    ("listener.name.plaintext.max.connections", "0"),
    ("log.cleaner.threads", "0"),
    ("log.cleaner.threads", "3"),
    ("log.local.retention.ms", "999999999999"),
    ("max.connection.creation.rate", "0"),
    ("max.connections", "0"),
    ("num.io.threads", "3"),
    ("num.io.threads", "100"),
    ("num.network.threads", "100"),
    ("num.replica.fetchers", "100"),
    ("remote.log.reader.threads", "100"),
];

fn incremental(pair: &mut BrokerPair) {
    let topic_changes = |changed: &[Change<'_>]| vec![changes(TOPIC, "set", changed)];
    let cases: Vec<(&str, Vec<AlterConfigsResource>)> = vec![
        ("set", topic_changes(&[("retention.ms", SET, Some("5000000"))])),
        (
            "set two",
            topic_changes(&[("retention.bytes", SET, Some("5000000")), ("segment.bytes", SET, Some("2000000"))]),
        ),
        ("set one twice", topic_changes(&[("retention.ms", SET, Some("1")), ("retention.ms", SET, Some("2"))])),
        ("set an unknown key", topic_changes(&[("no.such.key", SET, Some("1"))])),
        ("set null", topic_changes(&[("retention.ms", SET, None)])),
        ("set an empty value", topic_changes(&[("retention.ms", SET, Some(""))])),
        ("set a word to a number", topic_changes(&[("retention.ms", SET, Some("soon"))])),
        ("set out of range", topic_changes(&[("min.insync.replicas", SET, Some("0"))])),
        ("delete", topic_changes(&[("retention.ms", DELETE, None)])),
        ("delete with a value", topic_changes(&[("retention.bytes", DELETE, Some("5"))])),
        ("delete what is not set", topic_changes(&[("retention.ms", DELETE, None)])),
        ("delete an unknown key", topic_changes(&[("no.such.key", DELETE, None)])),
        ("append", topic_changes(&[("cleanup.policy", APPEND, Some("compact"))])),
        ("append it again", topic_changes(&[("cleanup.policy", APPEND, Some("compact"))])),
        ("append a bad value", topic_changes(&[("cleanup.policy", APPEND, Some("burn"))])),
        ("append null", topic_changes(&[("cleanup.policy", APPEND, None)])),
        ("append to a non-list config", topic_changes(&[("retention.ms", APPEND, Some("1"))])),
        ("subtract", topic_changes(&[("cleanup.policy", SUBTRACT, Some("compact"))])),
        ("subtract what is not there", topic_changes(&[("cleanup.policy", SUBTRACT, Some("compact"))])),
        ("subtract all", topic_changes(&[("cleanup.policy", SUBTRACT, Some("delete"))])),
        ("subtract from a non-list config", topic_changes(&[("retention.ms", SUBTRACT, Some("1"))])),
        ("an unknown operation", topic_changes(&[("retention.ms", 9, Some("1"))])),
        ("a negative operation", topic_changes(&[("retention.ms", -1, Some("1"))])),
        ("nothing of a topic", topic_changes(&[])),
        ("an unknown topic", vec![changes(TOPIC, "missing", &[("retention.ms", SET, Some("1"))])]),
        ("an invalid topic", vec![changes(TOPIC, "a/b", &[("retention.ms", SET, Some("1"))])]),
        ("no topic", vec![changes(TOPIC, "", &[("retention.ms", SET, Some("1"))])]),
        ("one topic twice", vec![changes(TOPIC, "set", &[("retention.ms", SET, Some("1"))]); 2]),
        ("an unknown broker", vec![changes(BROKER, "77", &[("message.max.bytes", SET, Some("1"))])]),
        ("a non-numeric broker", vec![changes(BROKER, "one", &[("message.max.bytes", SET, Some("1"))])]),
        ("a logger of an unknown broker", vec![changes(BROKER_LOGGER, "77", &[("root", SET, Some("INFO"))])]),
        ("a logger of a non-numeric broker", vec![changes(BROKER_LOGGER, "one", &[("root", SET, Some("INFO"))])]),
        ("a missing logger", vec![changes(BROKER_LOGGER, "1", &[("no.such", SET, Some("INFO"))])]),
        ("an invalid level", vec![changes(BROKER_LOGGER, "1", &[("root", SET, Some("LOUD"))])]),
        ("no level for the root logger", vec![changes(BROKER_LOGGER, "1", &[("root", DELETE, None)])]),
        ("append to a logger", vec![changes(BROKER_LOGGER, "1", &[("root", APPEND, Some("INFO"))])]),
        ("an unknown type", vec![changes(99, "x", &[("a", SET, Some("1"))])]),
        ("nothing", Vec::new()),
        (
            "good and bad ones",
            vec![
                changes(TOPIC, "set", &[("retention.ms", SET, Some("7000000"))]),
                changes(TOPIC, "missing", &[("retention.ms", SET, Some("1"))]),
            ],
        ),
    ];
    let broker_case = |(name, value): &(&str, &str)| {
        (format!("{name}={value} of a broker"), vec![changes(BROKER, "1", &[(*name, SET, Some(*value))])])
    };
    let cases = cases.into_iter().map(|(label, resources)| (label.to_owned(), resources));
    for (label, resources) in cases.chain(REJECTED_AT_RUNTIME.iter().map(broker_case)) {
        for validate_only in [true, false] {
            pair.compare_all_versions(&format!("change: {label}, validation only {validate_only}"), |_| {
                IncrementalAlterConfigsRequest { resources: resources.clone(), validate_only }
            });
            pair.compare_latest(&format!("after change: {label}, validation only {validate_only}"), |_| {
                DescribeConfigsRequest { resources: vec![resource(TOPIC, "set", None)], ..Default::default() }
            });
        }
    }
}

fn replace(pair: &mut BrokerPair) {
    create_topic(pair, "replaced", 1, &[("retention.ms", "1000000"), ("segment.bytes", "1048577")]);
    let alter_resource =
        |resource_type: i8, name: &str, configs: &[(&str, Option<&str>)]| alter_configs::AlterConfigsResource {
            resource_type,
            resource_name: name.into(),
            configs: configs
                .iter()
                .map(|(name, value)| alter_configs::AlterableConfig {
                    name: name.to_string(),
                    value: value.map(Into::into),
                })
                .collect(),
        };
    let cases: Vec<(&str, Vec<alter_configs::AlterConfigsResource>)> = vec![
        ("one key", vec![alter_resource(TOPIC, "replaced", &[("retention.ms", Some("2000000"))])]),
        ("another key", vec![alter_resource(TOPIC, "replaced", &[("retention.bytes", Some("2000000"))])]),
        ("an unknown key", vec![alter_resource(TOPIC, "replaced", &[("no.such.key", Some("1"))])]),
        ("a null value", vec![alter_resource(TOPIC, "replaced", &[("retention.ms", None)])]),
        ("a bad value", vec![alter_resource(TOPIC, "replaced", &[("retention.ms", Some("soon"))])]),
        (
            "one key twice",
            vec![alter_resource(TOPIC, "replaced", &[("retention.ms", Some("1")), ("retention.ms", Some("2"))])],
        ),
        ("no keys", vec![alter_resource(TOPIC, "replaced", &[])]),
        ("an unknown topic", vec![alter_resource(TOPIC, "missing", &[("retention.ms", Some("1"))])]),
        ("an unknown broker", vec![alter_resource(BROKER, "77", &[("message.max.bytes", Some("1"))])]),
        ("an unknown type", vec![alter_resource(99, "x", &[("a", Some("1"))])]),
        // There is no case that lists the same topic twice, because Apache Kafka sends no response to such a request.
        ("nothing", Vec::new()),
    ];
    for (label, resources) in cases {
        for validate_only in [true, false] {
            pair.compare_all_versions(&format!("replace: {label}, validation only {validate_only}"), |_| {
                AlterConfigsRequest { resources: resources.clone(), validate_only }
            });
            pair.compare_latest(&format!("after replace: {label}, validation only {validate_only}"), |_| {
                DescribeConfigsRequest { resources: vec![resource(TOPIC, "replaced", None)], ..Default::default() }
            });
        }
    }
}
