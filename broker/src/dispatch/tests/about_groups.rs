//! Test requests for group APIs.

use protocol::ErrorCode;
use protocol::messages::*;

use super::row::{About, Row, row};

const GROUP: &[ErrorCode] = &[ErrorCode::GROUP_AUTHORIZATION_FAILED];
const TRANSACTION: &[ErrorCode] = &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED];

const OF_TRANSACTIONS: i8 = 1;

pub(super) fn rows() -> Vec<Row> {
    vec![
        row(GROUP, offset_commit),
        row(GROUP, offset_fetch),
        row(GROUP, offset_delete),
        row(GROUP, find_coordinator),
        row(TRANSACTION, |about| FindCoordinatorRequest { key_type: OF_TRANSACTIONS, ..find_coordinator(about) })
            .in_versions(1..=i16::MAX),
        row(GROUP, join_group),
        row(GROUP, sync_group),
        row(GROUP, |about| HeartbeatRequest { group_id: about.name.to_owned(), ..Default::default() }),
        row(GROUP, |about| LeaveGroupRequest { group_id: about.name.to_owned(), ..Default::default() }),
        row(GROUP, |about| DescribeGroupsRequest { groups: vec![about.name.to_owned()], ..Default::default() }),
        row(&[], |_| ListGroupsRequest::default()),
        row(GROUP, |about| DeleteGroupsRequest { groups_names: vec![about.name.to_owned()] }),
        row(GROUP, consumer_group_heartbeat),
        row(GROUP, |about| ConsumerGroupDescribeRequest {
            group_ids: vec![about.name.to_owned()],
            ..Default::default()
        }),
    ]
}

pub(super) fn offset_commit(about: &About) -> OffsetCommitRequest {
    let partition = offset_commit::OffsetCommitRequestPartition::default();
    let (name, topic_id) = (about.name.to_owned(), about.topic_id);
    let topic = offset_commit::OffsetCommitRequestTopic { name, topic_id, partitions: vec![partition] };
    OffsetCommitRequest { group_id: about.name.to_owned(), topics: vec![topic], ..Default::default() }
}

pub(super) fn offset_fetch(about: &About) -> OffsetFetchRequest {
    let topic = offset_fetch::OffsetFetchRequestTopic { name: about.name.to_owned(), partition_indexes: vec![0] };
    let newer = offset_fetch::OffsetFetchRequestTopics {
        name: about.name.to_owned(),
        topic_id: about.topic_id,
        partition_indexes: vec![0],
    };
    let group = offset_fetch::OffsetFetchRequestGroup {
        group_id: about.name.to_owned(),
        topics: Some(vec![newer]),
        ..Default::default()
    };
    OffsetFetchRequest {
        group_id: about.name.to_owned(),
        topics: Some(vec![topic]),
        groups: vec![group],
        ..Default::default()
    }
}

pub(super) fn offset_delete(about: &About) -> OffsetDeleteRequest {
    let partition = offset_delete::OffsetDeleteRequestPartition::default();
    let topic = offset_delete::OffsetDeleteRequestTopic { name: about.name.to_owned(), partitions: vec![partition] };
    OffsetDeleteRequest { group_id: about.name.to_owned(), topics: vec![topic] }
}

pub(super) fn find_coordinator(about: &About) -> FindCoordinatorRequest {
    let key = about.name.to_owned();
    FindCoordinatorRequest { coordinator_keys: vec![key.clone()], key, key_type: 0 }
}

pub(super) fn join_group(about: &About) -> JoinGroupRequest {
    let protocol = join_group::JoinGroupRequestProtocol { name: "range".to_owned(), ..Default::default() };
    JoinGroupRequest {
        group_id: about.name.to_owned(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![protocol],
        ..Default::default()
    }
}

fn sync_group(about: &About) -> SyncGroupRequest {
    let (protocol_type, protocol_name) = (Some("consumer".to_owned()), Some("range".to_owned()));
    SyncGroupRequest { group_id: about.name.to_owned(), protocol_type, protocol_name, ..Default::default() }
}

pub(super) fn consumer_group_heartbeat(about: &About) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: about.name.to_owned(),
        member_id: "member".to_owned(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec![about.name.to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}
