//! Share groups (KIP-932): offsets, heartbeats, share sessions and acknowledgements.

use protocol::messages::alter_share_group_offsets::*;
use protocol::messages::delete_share_group_offsets::*;
use protocol::messages::describe_share_group_offsets::*;
use protocol::messages::*;

use super::{create_topic, produce_to, wait_for_coordinator};
use crate::batch;
use crate::broker_client::BrokerClient;
use crate::broker_pair::BrokerPair;

const GROUP: &str = "share.group";
const TOPIC: &str = "share.jobs";
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

pub(super) fn run(pair: &mut BrokerPair) {
    create_topic(pair, TOPIC, 1, &[]);
    wait_for_coordinator(pair);
    for _ in 0..2 {
        pair.compare_latest("produce", |side| produce_to(side, TOPIC, 0, &batch::plain(5)));
    }
    pair.compare_latest("set the start offset", |_| alter(TOPIC, 0));
    pair.compare_latest("set the start offset of a missing topic", |_| alter("share.missing", 0));
    pair.compare_all_versions("offsets after a reset", |_| describe_offsets());
    invalid_heartbeats(pair);
    sessions(pair);
    let delete_offsets = |group_id: &str| DeleteShareGroupOffsetsRequest {
        group_id: group_id.into(),
        topics: vec![DeleteShareGroupOffsetsRequestTopic { topic_name: TOPIC.into() }],
    };
    pair.compare_latest("delete the offsets of a missing group", |_| delete_offsets("share.missing"));
    pair.compare_latest("delete the offsets", |_| delete_offsets(GROUP));
    pair.compare_latest("delete the group", |_| DeleteGroupsRequest { groups_names: vec![GROUP.into()] });
    pair.compare_latest("describe a missing group", |_| ShareGroupDescribeRequest {
        group_ids: vec![GROUP.into()],
        ..Default::default()
    });
}

fn invalid_heartbeats(pair: &mut BrokerPair) {
    type Change = fn(&mut ShareGroupHeartbeatRequest);
    let cases: &[(&str, Change)] = &[
        ("an empty group id", |join| join.group_id.clear()),
        ("an empty member id", |join| join.member_id.clear()),
        ("no topics", |join| join.subscribed_topic_names = None),
        ("an empty rack", |join| join.rack_id = Some(String::new())),
        ("an impossible epoch", |join| join.member_epoch = -2),
        ("an unknown member", |join| join.member_epoch = 5),
        ("an unknown member leaves", |join| join.member_epoch = -1),
        ("a missing group", |join| (join.group_id, join.member_epoch) = ("share.missing".into(), 1)),
    ];
    for (label, change) in cases {
        pair.compare_latest(&format!("heartbeat: {label}"), |_| {
            let mut request = ShareGroupHeartbeatRequest {
                group_id: GROUP.into(),
                member_id: "one".into(),
                subscribed_topic_names: Some(vec![TOPIC.into()]),
                ..Default::default()
            };
            change(&mut request);
            request
        });
    }
}

fn sessions(pair: &mut BrokerPair) {
    pair.compare_latest("fetch without a session", |side| fetch(side, "one", 1, 3));
    pair.compare_latest("acknowledge with epoch 0", |side| acknowledge(side, "one", 0, (0, 0), &[ACCEPT]));
    pair.compare_latest("fetch three records", |side| fetch(side, "one", 0, 3));
    pair.compare_latest("fetch with a wrong epoch", |side| fetch(side, "one", 7, 3));
    pair.compare_latest("fetch as another member", |side| fetch(side, "two", 0, 2));
    let invalid: &[(&str, (i64, i64), &[i8])] = &[
        ("another member's record", (3, 3), &[ACCEPT]),
        ("a record that was never delivered", (50, 50), &[ACCEPT]),
        ("a reversed range", (2, 0), &[ACCEPT]),
        ("no type", (0, 0), &[]),
        ("too few types", (0, 2), &[ACCEPT, ACCEPT]),
        ("an unknown type", (0, 0), &[9]),
        ("a renewal without its flag", (0, 0), &[RENEW]),
    ];
    let mut epoch = 0;
    for (label, offsets, types) in invalid.iter().chain([&("each type", (0, 2), &[RELEASE, ACCEPT, REJECT][..])]) {
        epoch += 1;
        pair.compare_latest(&format!("acknowledge {label}"), |side| acknowledge(side, "one", epoch, *offsets, types));
    }
    pair.compare_all_versions("offsets after acknowledging", |_| describe_offsets());
    pair.compare_latest("fetch a released record", |side| fetch(side, "one", epoch + 1, 1));
    pair.compare_latest("close a session", |side| acknowledge(side, "one", -1, (0, 0), &[ACCEPT]));
    pair.compare_latest("close the other session", |side| acknowledge(side, "two", -1, (3, 4), &[ACCEPT]));
    pair.compare_latest("close a session twice", |side| acknowledge(side, "two", -1, (3, 4), &[ACCEPT]));
}

fn fetch(side: &BrokerClient, member_id: &str, share_session_epoch: i32, max_records: i32) -> ShareFetchRequest {
    let topic = share_fetch::FetchTopic { topic_id: side.topic_id(TOPIC), partitions: vec![Default::default()] };
    ShareFetchRequest {
        group_id: Some(GROUP.into()),
        member_id: Some(member_id.into()),
        share_session_epoch,
        max_wait_ms: 10_000,
        min_bytes: 1,
        max_records,
        batch_size: max_records,
        share_acquire_mode: 1,
        topics: vec![topic],
        ..Default::default()
    }
}

fn acknowledge(
    side: &BrokerClient,
    member_id: &str,
    epoch: i32,
    offsets: (i64, i64),
    types: &[i8],
) -> ShareAcknowledgeRequest {
    use share_acknowledge::*;
    let batch =
        AcknowledgementBatch { first_offset: offsets.0, last_offset: offsets.1, acknowledge_types: types.to_vec() };
    let partitions = vec![AcknowledgePartition { partition_index: 0, acknowledgement_batches: vec![batch] }];
    ShareAcknowledgeRequest {
        group_id: Some(GROUP.into()),
        member_id: Some(member_id.into()),
        share_session_epoch: epoch,
        topics: vec![AcknowledgeTopic { topic_id: side.topic_id(TOPIC), partitions }],
        ..Default::default()
    }
}

fn alter(topic: &str, start_offset: i64) -> AlterShareGroupOffsetsRequest {
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: topic.into(), partitions }];
    AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics }
}

fn describe_offsets() -> DescribeShareGroupOffsetsRequest {
    let topics = Some(vec![DescribeShareGroupOffsetsRequestTopic { topic_name: TOPIC.into(), partitions: vec![0] }]);
    DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics }],
    }
}
