//! Members joining, rebalancing and leaving.

use protocol::messages::*;

use super::{SimulatedMember, TOPIC, delete, describe, heartbeat_request, list_in_state};
use crate::broker_pair::BrokerPair;
use crate::scenarios::create_topic;

/// A topic of six partitions, which two or three members can share evenly.
const SHARED_TOPIC: &str = "shared";

pub(super) fn run(pair: &mut BrokerPair) {
    for version in pair.versions::<ConsumerGroupHeartbeatRequest>() {
        single_member(pair, version);
    }
    create_topic(pair, SHARED_TOPIC, 6, &[]);
    two_members(pair);
    three_members(pair);
    lost_responses(pair);
    leave_during_revocation(pair);
}

fn test_member<'a>(group: &'a str, member: &'a str) -> SimulatedMember<'a> {
    SimulatedMember { group, member, topics: &[SHARED_TOPIC] }
}

/// The lifecycle of a group's only member.
fn single_member(pair: &mut BrokerPair, version: i16) {
    let group = format!("consumer.one.{version}");
    let one = SimulatedMember { group: &group, member: "one", topics: &[TOPIC] };
    one.send_version(pair, "single member: join", version, |_| one.join_request());
    describe(pair, "alone", &group);
    one.send_version(pair, "single member: heartbeat", version, |side| one.heartbeat_request(side));
    one.send_version(pair, "single member: heartbeat with its owned partitions", version, |side| one.ack_request(side));
    one.send_version(pair, "single member: everything once more", version, |side| ConsumerGroupHeartbeatRequest {
        member_epoch: one.epoch(side),
        topic_partitions: one.ack_request(side).topic_partitions,
        ..one.join_request()
    });
    one.send_version(pair, "single member: joins again", version, |_| one.join_request());
    describe(pair, "single member: joined again", &group);
    pair.compare("single member: a later epoch", version, |side| one.heartbeat_at_epoch(side, 7));
    pair.compare("single member: an unknown member", version, |_| heartbeat_request(&group, "unknown", 1));
    pair.compare("single member: an unknown member leaves", version, |_| heartbeat_request(&group, "unknown", -1));
    pair.compare("single member: an unknown instance", version, |side| ConsumerGroupHeartbeatRequest {
        instance_id: Some("unknown".into()),
        ..one.heartbeat_request(side)
    });
    pair.compare("single member: leaves temporarily without an instance", version, |_| {
        heartbeat_request(&group, "one", -2)
    });
    for (label, assignor) in [("an unknown assignor", "mine"), ("an empty assignor", "")] {
        one.send_version(pair, &format!("single member: {label}"), version, |side| ConsumerGroupHeartbeatRequest {
            server_assignor: Some(assignor.into()),
            ..one.heartbeat_request(side)
        });
    }
    list_in_state(pair, "alone", "Stable");
    delete(pair, "single member: deleted with a member", &group);
    one.send_version(pair, "single member: after all that", version, |side| one.heartbeat_request(side));
    pair.compare("single member: leave", version, |_| heartbeat_request(&group, "one", -1));
    pair.compare("single member: leave again", version, |_| heartbeat_request(&group, "one", -1));
    pair.compare("single member: heartbeat after it", version, |side| one.heartbeat_request(side));
    describe(pair, "single member: left", &group);
    list_in_state(pair, "single member: left", "Empty");
    one.send_version(pair, "single member: rejoins", version, |_| one.join_request());
    describe(pair, "single member: is back", &group);
    pair.compare("single member: leaves at last", version, |_| heartbeat_request(&group, "one", -1));
    delete(pair, "single member: deleted", &group);
    describe(pair, "single member: deleted", &group);
    pair.compare("single member: heartbeat when deleted", version, |side| one.heartbeat_request(side));
}

/// The first member owns all partitions and releases half to the second.
fn two_members(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.two";
    let (first, second) = (test_member(GROUP, "first"), test_member(GROUP, "second"));
    first.join(pair, "two: the first joins");
    second.join(pair, "two: the second joins");
    describe(pair, "two: before the first heartbeats", GROUP);
    list_in_state(pair, "two", "Reconciling");
    second.heartbeat(pair, "two: the second waits");
    first.heartbeat(pair, "two: the first receives the revocation");
    describe(pair, "two: the first is revoking", GROUP);
    first.heartbeat(pair, "two: the first is not done");
    pair.compare_latest("two: the first still reports all partitions", |side| {
        let all = super::join_request(GROUP, "first").topic_partitions.map(|_| {
            vec![consumer_group_heartbeat::RequestedTopicPartitions {
                topic_id: side.topic_id(SHARED_TOPIC),
                partitions: (0..6).collect(),
            }]
        });
        ConsumerGroupHeartbeatRequest { topic_partitions: all, ..first.heartbeat_request(side) }
    });
    second.acknowledge(pair, "two: the second has nothing yet");
    first.acknowledge(pair, "two: the first has revoked");
    describe(pair, "two: the partitions are released", GROUP);
    second.heartbeat(pair, "two: the second receives its assignment");
    describe(pair, "two: settled", GROUP);
    list_in_state(pair, "two", "Stable");
    for test_member in [first, second] {
        test_member.acknowledge(pair, "two: heartbeat with its owned partitions");
        test_member.heartbeat(pair, "two: heartbeat");
    }
    first.leave(pair, "two: the first leaves", -1);
    describe(pair, "two: the first has left", GROUP);
    list_in_state(pair, "two", "Assigning");
    second.heartbeat(pair, "two: the second inherits");
    describe(pair, "two: the second has all", GROUP);
    second.leave(pair, "two: the second leaves", -1);
    delete(pair, "two: deleted", GROUP);
}

/// A third member joins during reconciliation, and one leaves before revocation completes.
fn three_members(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.three";
    let [first, second, third] = ["first", "second", "third"].map(|member| test_member(GROUP, member));
    first.join(pair, "three: the first joins");
    second.join(pair, "three: the second joins");
    first.heartbeat(pair, "three: the first receives the change");
    third.join(pair, "three: the third joins while the first is revoking");
    describe(pair, "three: all are there", GROUP);
    second.heartbeat(pair, "three: the second waits");
    first.acknowledge(pair, "three: the first acknowledges the revocation");
    describe(pair, "three: the first has revoked", GROUP);
    for round in 1..=3 {
        for test_member in [first, second, third] {
            test_member.heartbeat(pair, &format!("three: {} heartbeats, round {round}", test_member.member));
            test_member.acknowledge(pair, &format!("three: {} acknowledges, round {round}", test_member.member));
        }
        describe(pair, &format!("three: round {round}"), GROUP);
    }
    second.leave(pair, "three: the second leaves", -1);
    first.leave(pair, "three: the first leaves too", -1);
    third.heartbeat(pair, "three: the third inherits");
    third.acknowledge(pair, "three: the third acknowledges");
    describe(pair, "three: the third is alone", GROUP);
    third.leave(pair, "three: the third leaves", -1);
}

/// Lost heartbeat responses.
fn lost_responses(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.missed";
    let (first, second) = (test_member(GROUP, "first"), test_member(GROUP, "second"));
    first.join(pair, "missed: the first joins");
    second.join(pair, "missed: the second joins");
    first.heartbeat(pair, "missed: the first receives the change");
    first.acknowledge(pair, "missed: the first has revoked");
    let owned_at_epoch = |side: &crate::broker_client::BrokerClient, epoch_delta: i32| ConsumerGroupHeartbeatRequest {
        topic_partitions: first.ack_request(side).topic_partitions,
        ..first.heartbeat_at_epoch(side, epoch_delta)
    };
    pair.compare_latest("missed: the epoch before, with its owned partitions", |side| owned_at_epoch(side, -1));
    pair.compare_latest("missed: the epoch before, with nothing", |side| ConsumerGroupHeartbeatRequest {
        topic_partitions: Some(Vec::new()),
        ..first.heartbeat_at_epoch(side, -1)
    });
    pair.compare_latest("missed: the epoch before, with null owned partitions", |side| {
        first.heartbeat_at_epoch(side, -1)
    });
    pair.compare_latest("missed: the epoch before, with unowned partitions", |side| ConsumerGroupHeartbeatRequest {
        topic_partitions: Some(vec![consumer_group_heartbeat::RequestedTopicPartitions {
            topic_id: side.topic_id(SHARED_TOPIC),
            partitions: (0..6).collect(),
        }]),
        ..first.heartbeat_at_epoch(side, -1)
    });
    pair.compare_latest("missed: an epoch of the future", |side| owned_at_epoch(side, 1));
    second.heartbeat(pair, "missed: the second receives its assignment");
    pair.compare_latest("missed: the second missed the response", |side| second.heartbeat_at_epoch(side, 0));
    first.send(pair, "missed: the first joins once more", |_| first.join_request());
    describe(pair, "missed: the first joined once more", GROUP);
    for test_member in [first, second] {
        test_member.heartbeat(pair, "missed: heartbeat");
        test_member.acknowledge(pair, "missed: heartbeat with its owned partitions");
        test_member.leave(pair, "missed: leave", -1);
    }
}

/// A member leaves instead of acknowledging a revocation.
fn leave_during_revocation(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.slow";
    let (first, second) = (test_member(GROUP, "first"), test_member(GROUP, "second"));
    first.join(pair, "slow: the first joins");
    second.join(pair, "slow: the second joins");
    first.heartbeat(pair, "slow: the first receives the change");
    describe(pair, "slow: the first is revoking", GROUP);
    first.leave(pair, "slow: the first leaves", -1);
    describe(pair, "slow: the first has left", GROUP);
    second.heartbeat(pair, "slow: the second gets all");
    second.leave(pair, "slow: the second leaves", -1);
}
