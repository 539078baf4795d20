//! Invalid ConsumerGroupHeartbeat requests.

use protocol::messages::consumer_group_heartbeat::RequestedTopicPartitions;
use protocol::messages::*;

use super::{describe, join_request};
use crate::broker_pair::BrokerPair;

pub(super) fn run(pair: &mut BrokerPair) {
    type Change = fn(&mut ConsumerGroupHeartbeatRequest);
    let cases: &[(&str, Change)] = &[
        ("an empty group id", |join| join.group_id.clear()),
        ("an empty member id after joining", |join| {
            join.member_id.clear();
            join.member_epoch = 1;
        }),
        ("no rebalance timeout", |join| join.rebalance_timeout_ms = -1),
        ("no topics", |join| join.subscribed_topic_names = None),
        ("partitions when joining", |join| {
            join.topic_partitions = Some(vec![RequestedTopicPartitions { partitions: vec![0], ..Default::default() }]);
        }),
        ("null owned partitions", |join| join.topic_partitions = None),
        ("an empty instance id", |join| join.instance_id = Some(String::new())),
        ("an empty rack", |join| join.rack_id = Some(String::new())),
        ("an unknown assignor", |join| join.server_assignor = Some("mine".into())),
        ("an impossible epoch", |join| join.member_epoch = -3),
        ("leaving temporarily without an instance", |join| join.member_epoch = -2),
        ("leaving a missing group", |join| join.member_epoch = -1),
        ("a member of a missing group", |join| join.member_epoch = 1),
    ];
    for (label, change) in cases {
        pair.compare_all_versions(&format!("errors: {label}"), |_| {
            let mut request = join_request("consumer.errors", "unknown");
            change(&mut request);
            request
        });
    }
    pair.compare_latest("errors: an invalid pattern", |_| ConsumerGroupHeartbeatRequest {
        subscribed_topic_names: None,
        subscribed_topic_regex: Some("(".into()),
        ..join_request("consumer.errors", "unknown")
    });
    describe(pair, "errors: a missing group", "consumer.errors");
    describe(pair, "errors: no group", "");
}
