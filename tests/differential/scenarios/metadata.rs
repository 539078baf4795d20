//! Metadata and DescribeTopicPartitions.

use protocol::Uuid;
use protocol::messages::describe_topic_partitions::{RequestedCursor, TopicRequest};
use protocol::messages::metadata::MetadataRequestTopic;
use protocol::messages::*;

use super::create_topic;
use crate::broker_pair::BrokerPair;

/// A DescribeTopicPartitions test case: its label, the topics, the response partition limit and the pagination cursor.
type PageCase<'a> = (&'a str, &'a [&'a str], i32, Option<(&'a str, i32)>);

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, "meta.one", 1, &[]);
    create_topic(pair, "meta.three", 3, &[]);
    by_name(pair);
    by_id(pair);
    describe_topic_partitions(pair);
}

fn topic_by_name(name: &str) -> MetadataRequestTopic {
    MetadataRequestTopic { name: Some(name.into()), ..Default::default() }
}

fn by_name(pair: &mut BrokerPair) {
    let long = "n".repeat(250);
    let cases: Vec<(&str, Option<Vec<MetadataRequestTopic>>)> = vec![
        ("everything", None),
        ("nothing", Some(Vec::new())),
        ("topics that exist", Some(vec![topic_by_name("meta.three"), topic_by_name("meta.one")])),
        ("a topic twice", Some(vec![topic_by_name("meta.one"), topic_by_name("meta.one")])),
        ("an unknown topic", Some(vec![topic_by_name("missing"), topic_by_name("meta.one")])),
        ("an empty name", Some(vec![topic_by_name("")])),
        ("an invalid name", Some(vec![topic_by_name("a/b"), topic_by_name("..")])),
        ("a name too long", Some(vec![topic_by_name(&long)])),
        ("the topic of the offsets", Some(vec![topic_by_name("__consumer_offsets_")])),
    ];
    for (label, topics) in cases {
        for flag in [false, true] {
            pair.compare_all_versions(&format!("{label}, creating and operations {flag}"), |_| MetadataRequest {
                topics: topics.clone(),
                allow_auto_topic_creation: flag,
                include_cluster_authorized_operations: flag,
                include_topic_authorized_operations: flag,
            });
        }
    }
}

fn by_id(pair: &mut BrokerPair) {
    let cases: &[(&str, Option<&str>, &str)] = &[
        ("a known id", None, "meta.one"),
        ("an unknown id", None, "missing"),
        ("a known id and its name", Some("meta.one"), "meta.one"),
        ("a known id and another name", Some("meta.three"), "meta.one"),
    ];
    for (label, name, id_topic) in cases {
        for version in 10..=pair.latest_version::<MetadataRequest>() {
            // The name is not nullable before version 12.
            let name = if version < 12 { Some(name.unwrap_or("")) } else { *name };
            pair.compare(label, version, |side| MetadataRequest {
                topics: Some(vec![MetadataRequestTopic {
                    topic_id: side.topic_id(id_topic),
                    name: name.map(Into::into),
                }]),
                ..Default::default()
            });
        }
    }
    for version in 10..=pair.latest_version::<MetadataRequest>() {
        pair.compare("neither id nor name", version, |_| MetadataRequest {
            topics: Some(vec![MetadataRequestTopic { topic_id: Uuid::ZERO, name: None }]),
            ..Default::default()
        });
        pair.compare("by name and by id at once", version, |side| MetadataRequest {
            topics: Some(vec![
                topic_by_name("meta.one"),
                MetadataRequestTopic { topic_id: side.topic_id("meta.three"), name: None },
            ]),
            ..Default::default()
        });
    }
}

fn describe_topic_partitions(pair: &mut BrokerPair) {
    let topics = |names: &[&str]| names.iter().map(|name| TopicRequest { name: name.to_string() }).collect::<Vec<_>>();
    let cases: &[PageCase<'_>] = &[
        ("two topics", &["meta.three", "meta.one"], 2000, None),
        ("an unknown topic", &["missing", "meta.one"], 2000, None),
        ("invalid names", &["a/b", ""], 2000, None),
        ("a topic twice", &["meta.one", "meta.one"], 2000, None),
        ("a page of one", &["meta.one", "meta.three"], 1, None),
        ("a page of two", &["meta.one", "meta.three"], 2, None),
        ("a page of four", &["meta.one", "meta.three"], 4, None),
        ("a page limit of 0", &["meta.one"], 0, None),
        ("a negative page limit", &["meta.one"], -1, None),
        ("from a cursor", &["meta.one", "meta.three"], 2000, Some(("meta.three", 1))),
        ("from a cursor, a page of one", &["meta.one", "meta.three"], 1, Some(("meta.three", 1))),
        ("from a cursor at a missing partition", &["meta.three"], 10, Some(("meta.three", 9))),
        ("from a cursor below zero", &["meta.three"], 10, Some(("meta.three", -1))),
        ("from a cursor at an unknown topic", &["meta.one", "meta.three"], 10, Some(("meta.p", 0))),
        ("from a cursor past the last topic", &["meta.one"], 10, Some(("z", 0))),
    ];
    for (label, names, limit, cursor) in cases {
        pair.compare_all_versions(&format!("describe {label}"), |_| DescribeTopicPartitionsRequest {
            topics: topics(names),
            response_partition_limit: *limit,
            cursor: cursor
                .map(|(topic, partition_index)| RequestedCursor { topic_name: topic.into(), partition_index }),
        });
    }
}
