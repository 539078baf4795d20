//! CreateTopics, CreatePartitions, DeleteTopics.

use protocol::Uuid;
use protocol::messages::create_partitions::{CreatePartitionsAssignment, CreatePartitionsTopic};
use protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::*;

use super::create_topic;
use super::setup::{await_deleted, await_leaders};
use crate::broker_pair::BrokerPair;

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, "here", 2, &[]);
    rejected_creations(pair);
    accepted_creations(pair);
    partitions(pair);
    delete(pair);
}

fn topic(name: &str, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic { name: name.into(), num_partitions, replication_factor, ..Default::default() }
}

fn assigned_topic(name: &str, assignments: &[(i32, &[i32])]) -> CreatableTopic {
    let assignment = |(partition_index, brokers): &(i32, &[i32])| CreatableReplicaAssignment {
        partition_index: *partition_index,
        broker_ids: brokers.to_vec(),
    };
    CreatableTopic { assignments: assignments.iter().map(assignment).collect(), ..topic(name, -1, -1) }
}

fn configured_topic(name: &str, configs: &[(&str, Option<&str>)]) -> CreatableTopic {
    let config = |(name, value): &(&str, Option<&str>)| CreatableTopicConfig {
        name: name.to_string(),
        value: value.map(Into::into),
    };
    CreatableTopic { configs: configs.iter().map(config).collect(), ..topic(name, 1, 1) }
}

fn rejected_creations(pair: &mut BrokerPair) {
    let long = "n".repeat(250);
    let cases: Vec<(&str, Vec<CreatableTopic>)> = vec![
        ("no name", vec![topic("", 1, 1)]),
        ("a dot", vec![topic(".", 1, 1)]),
        ("two dots", vec![topic("..", 1, 1)]),
        ("a slash", vec![topic("a/b", 1, 1)]),
        ("a name too long", vec![topic(&long, 1, 1)]),
        ("an umlaut", vec![topic("ä", 1, 1)]),
        ("no partitions", vec![topic("zero", 0, 1)]),
        ("a negative partition count", vec![topic("minus", -2, 1)]),
        ("no replicas", vec![topic("replicas", 1, 0)]),
        ("a negative replication factor", vec![topic("replicas", 1, -2)]),
        ("more replicas than brokers", vec![topic("replicas", 1, 2)]),
        ("a topic that exists", vec![topic("here", 1, 1)]),
        ("an existing topic, with invalid counts", vec![topic("here", 0, 9)]),
        ("names that differ only in punctuation", vec![topic("a.b", 1, 1), topic("a_b", 1, 1)]),
        ("one name twice", vec![topic("twice", 1, 1), topic("twice", 1, 1)]),
        ("one name twice and another", vec![topic("twice", 1, 1), topic("twice", 2, 1), topic("single", 0, 1)]),
        ("an assignment without replicas", vec![assigned_topic("assigned", &[(0, &[])])]),
        ("an assignment to an unknown broker", vec![assigned_topic("assigned", &[(0, &[77])])]),
        ("an assignment to one broker twice", vec![assigned_topic("assigned", &[(0, &[1, 1])])]),
        ("an assignment of other partitions", vec![assigned_topic("assigned", &[(1, &[1])])]),
        ("an assignment with a gap", vec![assigned_topic("assigned", &[(0, &[1]), (2, &[1])])]),
        ("an assignment of one partition twice", vec![assigned_topic("assigned", &[(0, &[1]), (0, &[1])])]),
        ("an assignment of a negative partition", vec![assigned_topic("assigned", &[(-1, &[1])])]),
        ("an assignment to a negative broker", vec![assigned_topic("assigned", &[(0, &[-1])])]),
        (
            "an assignment and a count",
            vec![CreatableTopic { num_partitions: 1, ..assigned_topic("both", &[(0, &[1])]) }],
        ),
        (
            "an assignment and a factor",
            vec![CreatableTopic { replication_factor: 1, ..assigned_topic("both", &[(0, &[1])]) }],
        ),
        ("an unknown config", vec![configured_topic("config", &[("no.such.config", Some("1"))])]),
        ("a config without a value", vec![configured_topic("config", &[("retention.ms", None)])]),
        ("a non-numeric config", vec![configured_topic("config", &[("retention.ms", Some("soon"))])]),
        ("a config that is empty", vec![configured_topic("config", &[("retention.ms", Some(""))])]),
        ("a config out of range", vec![configured_topic("config", &[("retention.ms", Some("-2"))])]),
        ("a ratio out of range", vec![configured_topic("config", &[("min.cleanable.dirty.ratio", Some("1.5"))])]),
        ("an unknown policy", vec![configured_topic("config", &[("cleanup.policy", Some("burn"))])]),
        ("an unknown codec", vec![configured_topic("config", &[("compression.type", Some("rar"))])]),
        ("an invalid boolean", vec![configured_topic("config", &[("unclean.leader.election.enable", Some("maybe"))])]),
        ("small segments", vec![configured_topic("config", &[("segment.bytes", Some("13"))])]),
        ("no replicas in sync", vec![configured_topic("config", &[("min.insync.replicas", Some("0"))])]),
        (
            "a minimum lag above the maximum",
            vec![configured_topic(
                "config",
                &[("min.compaction.lag.ms", Some("9")), ("max.compaction.lag.ms", Some("5"))],
            )],
        ),
        ("a good one and a bad one", vec![topic("here", 1, 1), topic("bad name", 1, 1)]),
    ];
    for (label, topics) in cases {
        for validate_only in [true, false] {
            // Send validation-only requests in the latest version only, because version 0 has no `validate_only` and
            // would create the topics. The punctuation case is never sent for real, because it is not always rejected
            // and could create topics.
            if validate_only || label == "names that differ only in punctuation" {
                let build =
                    |_: &_| CreateTopicsRequest { topics: topics.clone(), timeout_ms: 5000, validate_only: true };
                pair.compare_latest(&format!("create, validation only: {label}"), build);
                continue;
            }
            pair.compare_all_versions(&format!("create: {label}"), |_| CreateTopicsRequest {
                topics: topics.clone(),
                timeout_ms: 5000,
                validate_only,
            });
        }
    }
    pair.compare_all_versions("create nothing", |_| CreateTopicsRequest::default());
}

fn accepted_creations(pair: &mut BrokerPair) {
    let templates: Vec<(&str, CreatableTopic)> = vec![
        ("plain", topic("", 2, 1)),
        ("defaults", topic("", -1, -1)),
        ("assigned", assigned_topic("", &[(0, &[1]), (1, &[1])])),
        (
            "configured",
            configured_topic("", &[("cleanup.policy", Some("compact,delete")), ("retention.ms", Some("86400000"))]),
        ),
        ("configured with spaces", configured_topic("", &[("cleanup.policy", Some("compact, delete"))])),
        ("configured with a number in spaces", configured_topic("", &[("retention.ms", Some(" 5000 "))])),
        ("configured with capitals", configured_topic("", &[("preallocate", Some("TRUE"))])),
        ("of a long name", topic(&"n".repeat(230), 1, 1)),
    ];
    for version in pair.versions::<CreateTopicsRequest>() {
        for (label, template) in &templates {
            if version < 4 && (*label == "defaults" || *label == "assigned") {
                continue;
            }
            let name = format!("{}.{}.{version}", template.name, label.replace(' ', "-"));
            let created = CreatableTopic { name: name.clone(), ..template.clone() };
            for validate_only in [true, false] {
                if validate_only && version == 0 {
                    continue;
                }
                pair.compare(&format!("create {label}, validation only {validate_only}"), version, |_| {
                    CreateTopicsRequest { topics: vec![created.clone()], timeout_ms: 5000, validate_only }
                });
            }
            let partitions = if *label == "plain" || *label == "assigned" { 2 } else { 1 };
            await_leaders(pair, &name, partitions);
        }
    }
    pair.compare_latest("create several, one wrong", |_| CreateTopicsRequest {
        topics: vec![topic("several.1", 1, 1), topic("several.2", 0, 1), topic("several.3", 1, 1)],
        timeout_ms: 5000,
        validate_only: false,
    });
    await_leaders(pair, "several.1", 1);
    await_leaders(pair, "several.3", 1);
}

fn partitions(pair: &mut BrokerPair) {
    let grow_to = |name: &str, count: i32, assignments: Option<&[&[i32]]>| CreatePartitionsTopic {
        name: name.into(),
        count,
        assignments: assignments
            .map(|all| all.iter().map(|brokers| CreatePartitionsAssignment { broker_ids: brokers.to_vec() }).collect()),
    };
    let cases: Vec<(&str, Vec<CreatePartitionsTopic>)> = vec![
        ("an unknown topic", vec![grow_to("missing", 3, None)]),
        ("an invalid name", vec![grow_to("a/b", 3, None)]),
        ("no name", vec![grow_to("", 3, None)]),
        ("the same count", vec![grow_to("here", 2, None)]),
        ("fewer", vec![grow_to("here", 1, None)]),
        ("none", vec![grow_to("here", 0, None)]),
        ("a negative count", vec![grow_to("here", -1, None)]),
        ("too few assignments", vec![grow_to("here", 4, Some(&[&[1]]))]),
        ("too many assignments", vec![grow_to("here", 3, Some(&[&[1], &[1]]))]),
        ("no assignments", vec![grow_to("here", 3, Some(&[]))]),
        ("an unknown broker", vec![grow_to("here", 3, Some(&[&[9]]))]),
        ("one broker twice", vec![grow_to("here", 3, Some(&[&[1, 1]]))]),
        ("no replicas", vec![grow_to("here", 3, Some(&[&[]]))]),
        ("one topic twice", vec![grow_to("here", 3, None), grow_to("here", 4, None)]),
    ];
    for (label, topics) in cases {
        for validate_only in [true, false] {
            let build = |_: &_| CreatePartitionsRequest { topics: topics.clone(), timeout_ms: 5000, validate_only };
            pair.compare_all_versions(&format!("partitions: {label}, validation only {validate_only}"), build);
        }
    }
    for version in pair.versions::<CreatePartitionsRequest>() {
        let name = format!("grows.{version}");
        create_topic(pair, &name, 1, &[]);
        for (validate_only, count) in [(true, 3), (false, 3)] {
            let topic = grow_to(&name, count, None);
            pair.compare(&format!("more partitions, validation only {validate_only}"), version, |_| {
                CreatePartitionsRequest { topics: vec![topic.clone()], timeout_ms: 5000, validate_only }
            });
        }
        await_leaders(pair, &name, 3);
        let topic = grow_to(&name, 4, Some(&[&[1]]));
        pair.compare("more partitions with assignments", version, |_| CreatePartitionsRequest {
            topics: vec![topic.clone()],
            timeout_ms: 5000,
            validate_only: false,
        });
        await_leaders(pair, &name, 4);
    }
}

fn delete(pair: &mut BrokerPair) {
    let by_name = |name: &str| DeleteTopicState { name: Some(name.into()), topic_id: Uuid::ZERO };
    for names in [vec!["missing"], vec![""], vec!["a/b"], vec!["missing", "missing"], vec![]] {
        pair.compare_all_versions(&format!("delete {names:?}"), |_| DeleteTopicsRequest {
            topics: names.iter().map(|name| by_name(name)).collect(),
            topic_names: names.iter().map(ToString::to_string).collect(),
            timeout_ms: 5000,
        });
    }
    for version in pair.versions::<DeleteTopicsRequest>() {
        let name = format!("goes.{version}");
        create_topic(pair, &name, 1, &[]);
        pair.compare("delete one, and one that is not there", version, |_| DeleteTopicsRequest {
            topics: vec![by_name(&name), by_name("missing")],
            topic_names: vec![name.clone(), "missing".into()],
            timeout_ms: 5000,
        });
        await_deleted(pair, &name);
        pair.compare("delete it again", version, |_| DeleteTopicsRequest {
            topics: vec![by_name(&name)],
            topic_names: vec![name.clone()],
            timeout_ms: 5000,
        });
    }
    delete_by_id(pair);
}

fn delete_by_id(pair: &mut BrokerPair) {
    create_topic(pair, "goes.by.id", 1, &[]);
    let state = |name: Option<&str>, topic_id: Uuid| DeleteTopicState { name: name.map(Into::into), topic_id };
    pair.compare_latest("delete an unknown id", |side| DeleteTopicsRequest {
        topics: vec![state(None, side.topic_id("missing"))],
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.compare_latest("delete neither name nor id", |_| DeleteTopicsRequest {
        topics: vec![state(None, Uuid::ZERO)],
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.compare_latest("delete by name and id", |side| DeleteTopicsRequest {
        topics: vec![state(Some("goes.by.id"), side.topic_id("goes.by.id"))],
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.compare_latest("delete one topic by its name and by its id", |side| DeleteTopicsRequest {
        topics: vec![state(Some("goes.by.id"), Uuid::ZERO), state(None, side.topic_id("goes.by.id"))],
        timeout_ms: 5000,
        ..Default::default()
    });
    ensure_topic_exists(pair);
    pair.compare_latest("delete by id", |side| DeleteTopicsRequest {
        topics: vec![state(None, side.topic_id("goes.by.id"))],
        timeout_ms: 5000,
        ..Default::default()
    });
    await_deleted(pair, "goes.by.id");
}

/// Ensures that the topic exists, whatever the previous request did.
fn ensure_topic_exists(pair: &mut BrokerPair) {
    let request = CreateTopicsRequest { topics: vec![topic("goes.by.id", 1, 1)], ..Default::default() };
    for side in [&mut pair.kafka, &mut pair.ottla] {
        side.send(0, 7, &request);
        let _ = side.receive::<CreateTopicsRequest>(0, 7);
    }
    await_leaders(pair, "goes.by.id", 1);
}
