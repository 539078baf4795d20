//! Subscription changes, regex subscriptions, topics that are created, expanded or deleted, and assignor selection.

use protocol::messages::create_partitions::CreatePartitionsTopic;
use protocol::messages::*;

use super::{SimulatedMember, TOPIC, delete, describe};
use crate::broker_client::BrokerClient;
use crate::broker_pair::BrokerPair;
use crate::scenarios::create_topic;
use crate::scenarios::setup::{await_deleted, await_leaders};

const OTHER_TOPIC: &str = "consumed.too";
const LATER_TOPIC: &str = "consumed.later";

pub(super) fn run(pair: &mut BrokerPair) {
    create_topic(pair, OTHER_TOPIC, 3, &[]);
    topic_lists(pair);
    assignors(pair);
    regex_subscriptions(pair);
    topic_changes(pair);
}

fn test_member<'a>(group: &'a str, member: &'a str) -> SimulatedMember<'a> {
    SimulatedMember { group, member, topics: &[TOPIC, OTHER_TOPIC, LATER_TOPIC] }
}

fn with_topics(heartbeat: ConsumerGroupHeartbeatRequest, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    let names = topics.iter().map(ToString::to_string).collect();
    ConsumerGroupHeartbeatRequest { subscribed_topic_names: Some(names), ..heartbeat }
}

fn with_regex(heartbeat: ConsumerGroupHeartbeatRequest, pattern: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest { subscribed_topic_regex: Some(pattern.into()), ..heartbeat }
}

fn topic_lists(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.lists";
    let (one, two) = (test_member(GROUP, "one"), test_member(GROUP, "two"));
    one.send(pair, "lists: joins", |_| with_topics(one.join_request(), &[TOPIC]));
    let changes: &[(&str, &[&str])] = &[
        ("both", &[TOPIC, OTHER_TOPIC]),
        ("both the other way round", &[OTHER_TOPIC, TOPIC]),
        ("one of them twice", &[OTHER_TOPIC, TOPIC, OTHER_TOPIC]),
        ("the other", &[OTHER_TOPIC]),
        ("a topic that is missing", &["missing", OTHER_TOPIC]),
        ("an invalid name", &["a/b", OTHER_TOPIC]),
        ("nothing", &[]),
        ("the first again", &[TOPIC]),
    ];
    for (label, topics) in changes {
        one.send(pair, &format!("lists: {label}"), |side| with_topics(one.heartbeat_request(side), topics));
        describe(pair, &format!("lists: {label}"), GROUP);
        one.acknowledge(pair, &format!("lists: {label}: acknowledges"));
        one.heartbeat(pair, &format!("lists: {label}: heartbeat"));
        describe(pair, &format!("lists: {label}: settled"), GROUP);
    }
    two.send(pair, "lists: another joins for another topic", |_| with_topics(two.join_request(), &[OTHER_TOPIC]));
    one.heartbeat(pair, "lists: heartbeat");
    describe(pair, "lists: each has its own", GROUP);
    two.send(pair, "lists: the other wants both", |side| {
        with_topics(two.heartbeat_request(side), &[TOPIC, OTHER_TOPIC])
    });
    describe(pair, "lists: the other waits", GROUP);
    two.send(pair, "lists: another timeout", |side| ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: 30_000,
        rack_id: Some("rack".into()),
        ..two.heartbeat_request(side)
    });
    for test_member in [one, two] {
        test_member.leave(pair, "lists: leave", -1);
    }
}

fn assignors(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.assignors";
    let (one, two) = (test_member(GROUP, "one"), test_member(GROUP, "two"));
    let with_assignor = |heartbeat: ConsumerGroupHeartbeatRequest, assignor: &str| ConsumerGroupHeartbeatRequest {
        server_assignor: Some(assignor.into()),
        ..heartbeat
    };
    one.send(pair, "assignors: range", |_| with_assignor(with_topics(one.join_request(), &[OTHER_TOPIC]), "range"));
    two.send(pair, "assignors: range too", |_| with_assignor(with_topics(two.join_request(), &[OTHER_TOPIC]), "range"));
    one.heartbeat(pair, "assignors: revocation received");
    one.acknowledge(pair, "assignors: revocation acknowledged");
    two.heartbeat(pair, "assignors: assigned");
    describe(pair, "assignors: range", GROUP);
    one.send(pair, "assignors: one wants uniform", |side| with_assignor(one.heartbeat_request(side), "uniform"));
    two.send(pair, "assignors: so does the other", |side| with_assignor(two.heartbeat_request(side), "uniform"));
    describe(pair, "assignors: uniform", GROUP);
    one.send(pair, "assignors: no such assignor", |side| with_assignor(one.heartbeat_request(side), "sticky"));
    two.leave(pair, "assignors: one leaves", -1);
    one.heartbeat(pair, "assignors: has all");
    describe(pair, "assignors: alone", GROUP);
    one.leave(pair, "assignors: leave", -1);
    describe(pair, "assignors: empty", GROUP);
}

fn regex_subscriptions(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.patterns";
    let one = test_member(GROUP, "one");
    let regex_heartbeat = |side: &BrokerClient, pattern| with_regex(full_heartbeat(&one, side), pattern);
    pair.compare_latest("patterns: nothing matches", |_| {
        with_regex(with_topics(one.join_request(), &[]), "no such topic.*")
    });
    describe(pair, "patterns: nothing matches", GROUP);
    one.leave(pair, "patterns: leaves without topics", -1);
    delete(pair, "patterns: deleted", GROUP);
    one.await_assignment(pair, "patterns: joins", 5, |_| {
        with_regex(with_topics(one.join_request(), &[]), "consumed|consumed[.]to+")
    });
    one.acknowledge(pair, "patterns: acknowledges");
    describe(pair, "patterns: resolved", GROUP);
    pair.compare_latest("patterns: an invalid pattern", |side| with_regex(one.heartbeat_request(side), "["));
    pair.compare_latest("patterns: what RE2 lacks", |side| with_regex(one.heartbeat_request(side), r"(a)\1"));
    one.await_assignment(pair, "patterns: fewer topics", 2, |side| regex_heartbeat(side, r"\Qconsumed\E"));
    one.acknowledge(pair, "patterns: acknowledges fewer topics");
    describe(pair, "patterns: fewer topics", GROUP);
    one.send(pair, "patterns: a list too", |side| with_topics(one.heartbeat_request(side), &[OTHER_TOPIC]));
    one.acknowledge(pair, "patterns: has the list too");
    describe(pair, "patterns: a list too", GROUP);
    one.send(pair, "patterns: none any more", |side| with_regex(one.heartbeat_request(side), ""));
    one.acknowledge(pair, "patterns: has what is in the list");
    one.heartbeat(pair, "patterns: heartbeat");
    describe(pair, "patterns: none any more", GROUP);
    one.leave(pair, "patterns: leave", -1);
}

/// Builds a heartbeat that also sets the rebalance timeout and the subscription, which makes the coordinator resend the
/// assignment.
fn full_heartbeat(test_member: &SimulatedMember<'_>, side: &BrokerClient) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(Vec::new()),
        ..test_member.ack_request(side)
    }
}

fn topic_changes(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.topics";
    let (one, two) = (test_member(GROUP, "one"), test_member(GROUP, "two"));
    let resubscribe = |side: &BrokerClient| ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        ..with_topics(one.ack_request(side), &[LATER_TOPIC])
    };
    one.send(pair, "topics: before there is one", |_| with_topics(one.join_request(), &[LATER_TOPIC]));
    describe(pair, "topics: before there is one", GROUP);
    create_topic(pair, LATER_TOPIC, 2, &[]);
    one.await_assignment(pair, "topics: there is one", 2, resubscribe);
    describe(pair, "topics: there is one", GROUP);
    two.send(pair, "topics: another joins", |_| with_topics(two.join_request(), &[LATER_TOPIC]));
    one.heartbeat(pair, "topics: revocation received");
    one.acknowledge(pair, "topics: revocation acknowledged");
    two.heartbeat(pair, "topics: assigned");
    pair.compare_latest("topics: grow", |_| CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: LATER_TOPIC.into(), count: 4, assignments: None }],
        timeout_ms: 5000,
        ..Default::default()
    });
    await_leaders(pair, LATER_TOPIC, 4);
    one.await_assignment(pair, "topics: has grown", 2, resubscribe);
    two.heartbeat(pair, "topics: has grown for the other");
    describe(pair, "topics: has grown", GROUP);
    pair.compare_latest("topics: deleted", |_| DeleteTopicsRequest {
        topic_names: vec![LATER_TOPIC.into()],
        topics: vec![delete_topics::DeleteTopicState { name: Some(LATER_TOPIC.into()), ..Default::default() }],
        timeout_ms: 5000,
    });
    await_deleted(pair, LATER_TOPIC);
    one.await_assignment(pair, "topics: is gone", 0, resubscribe);
    one.acknowledge(pair, "topics: has nothing");
    two.heartbeat(pair, "topics: the other receives the change");
    two.acknowledge(pair, "topics: the other has nothing");
    describe(pair, "topics: is gone", GROUP);
    for test_member in [one, two] {
        test_member.leave(pair, "topics: leave", -1);
    }
}
