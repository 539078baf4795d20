//! Static members (KIP-345) in the consumer protocol, which leave temporarily and regain their assignment.

use protocol::messages::*;

use super::{SimulatedMember, TOPIC, describe, heartbeat_request};
use crate::broker_pair::BrokerPair;

pub(super) fn run(pair: &mut BrokerPair) {
    rejoin(pair);
    rejoin_with_changes(pair);
    static_and_dynamic(pair);
}

fn with_instance_id(request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest { instance_id: Some("instance".into()), ..request }
}

fn test_member<'a>(group: &'a str, member: &'a str) -> SimulatedMember<'a> {
    SimulatedMember { group, member, topics: &[TOPIC] }
}

fn rejoin(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.static";
    let (before, after) = (test_member(GROUP, "before"), test_member(GROUP, "after"));
    before.send(pair, "static: joins", |_| with_instance_id(before.join_request()));
    before.send(pair, "static: heartbeat", |side| with_instance_id(before.heartbeat_request(side)));
    before.send(pair, "static: heartbeat without the instance ID", |side| before.heartbeat_request(side));
    before.send(pair, "static: joins again", |_| with_instance_id(before.join_request()));
    pair.compare_latest("static: another member with the same instance ID", |_| with_instance_id(after.join_request()));
    pair.compare_latest("static: another heartbeats", |_| with_instance_id(heartbeat_request(GROUP, "after", 1)));
    pair.compare_latest("static: another leaves temporarily", |_| {
        with_instance_id(heartbeat_request(GROUP, "after", -2))
    });
    pair.compare_latest("static: another leaves", |_| with_instance_id(heartbeat_request(GROUP, "after", -1)));
    pair.compare_latest("static: with another instance ID", |side| ConsumerGroupHeartbeatRequest {
        instance_id: Some("another".into()),
        ..before.heartbeat_request(side)
    });
    pair.compare_latest("static: another instance leaves temporarily", |_| ConsumerGroupHeartbeatRequest {
        instance_id: Some("another".into()),
        ..heartbeat_request(GROUP, "before", -2)
    });
    describe(pair, "static", GROUP);
    pair.compare_latest("static: leaves temporarily", |_| with_instance_id(heartbeat_request(GROUP, "before", -2)));
    describe(pair, "static: away", GROUP);
    pair.compare_latest("static: leaves temporarily again", |_| {
        with_instance_id(heartbeat_request(GROUP, "before", -2))
    });
    pair.compare_latest("static: a late heartbeat", |side| with_instance_id(before.heartbeat_request(side)));
    after.send(pair, "static: rejoins", |_| with_instance_id(after.join_request()));
    pair.compare_latest("static: the previous member", |side| with_instance_id(before.heartbeat_request(side)));
    pair.compare_latest("static: the previous member without the instance ID", |side| before.heartbeat_request(side));
    pair.compare_latest("static: the previous member leaves", |_| {
        with_instance_id(heartbeat_request(GROUP, "before", -1))
    });
    describe(pair, "static: back", GROUP);
    after.send(pair, "static: heartbeat after it", |side| with_instance_id(after.ack_request(side)));
    pair.compare_latest("static: leaves temporarily once more", |_| {
        with_instance_id(heartbeat_request(GROUP, "after", -2))
    });
    after.send(pair, "static: rejoins with the same id", |_| with_instance_id(after.join_request()));
    describe(pair, "static: back with the same id", GROUP);
    pair.compare_latest("static: leaves", |_| with_instance_id(heartbeat_request(GROUP, "after", -1)));
    describe(pair, "static: gone", GROUP);
}

/// A static member rejoins with a different subscription, or during a pending revocation.
fn rejoin_with_changes(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.static.changed";
    let (before, after) = (test_member(GROUP, "before"), test_member(GROUP, "after"));
    before.send(pair, "changed: joins", |_| with_instance_id(before.join_request()));
    pair.compare_latest("changed: leaves temporarily", |_| with_instance_id(heartbeat_request(GROUP, "before", -2)));
    after.send(pair, "changed: rejoins with no topics", |_| ConsumerGroupHeartbeatRequest {
        subscribed_topic_names: Some(Vec::new()),
        ..with_instance_id(after.join_request())
    });
    describe(pair, "changed: no topics", GROUP);
    after.send(pair, "changed: acknowledges the empty assignment", |side| with_instance_id(after.ack_request(side)));
    describe(pair, "changed: settled", GROUP);
    pair.compare_latest("changed: leaves", |_| with_instance_id(heartbeat_request(GROUP, "after", -1)));
}

/// A static and a dynamic member. The static member keeps its partitions while it is away.
fn static_and_dynamic(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.static.two";
    let (static_member, rejoined, dynamic) =
        (test_member(GROUP, "stays"), test_member(GROUP, "stays.again"), test_member(GROUP, "walks"));
    static_member.send(pair, "static and dynamic: joins", |_| with_instance_id(static_member.join_request()));
    dynamic.join(pair, "static and dynamic: another joins");
    pair.compare_latest("static and dynamic: away without revoking", |_| {
        with_instance_id(heartbeat_request(GROUP, "stays", -2))
    });
    dynamic.heartbeat(pair, "static and dynamic: the other heartbeats");
    describe(pair, "static and dynamic: away", GROUP);
    rejoined.send(pair, "static and dynamic: rejoins", |_| with_instance_id(rejoined.join_request()));
    describe(pair, "static and dynamic: back", GROUP);
    rejoined.send(pair, "static and dynamic: heartbeat", |side| with_instance_id(rejoined.ack_request(side)));
    for round in 1..=2 {
        dynamic.heartbeat(pair, &format!("static and dynamic: the other heartbeats, round {round}"));
        rejoined.send(pair, &format!("static and dynamic: it heartbeats, round {round}"), |side| {
            with_instance_id(rejoined.ack_request(side))
        });
    }
    describe(pair, "static and dynamic: settled", GROUP);
    pair.compare_latest("static and dynamic: away", |_| {
        with_instance_id(heartbeat_request(GROUP, rejoined.member, -2))
    });
    describe(pair, "static and dynamic: away when settled", GROUP);
    dynamic.leave(pair, "static and dynamic: the other leaves", -1);
    describe(pair, "static and dynamic: only the one that is away", GROUP);
    pair.compare_latest("static and dynamic: leaves permanently while away", |_| {
        with_instance_id(heartbeat_request(GROUP, rejoined.member, -1))
    });
    describe(pair, "static and dynamic: gone", GROUP);
}
