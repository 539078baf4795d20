//! Test requests for group APIs.

use protocol::ErrorCode;
use protocol::messages::*;

use super::api_case::{ApiCase, RequestParams, api_case};

const GROUP_DENIED: &[ErrorCode] = &[ErrorCode::GROUP_AUTHORIZATION_FAILED];
const TRANSACTION_DENIED: &[ErrorCode] = &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED];

const TRANSACTION_KEY_TYPE: i8 = 1;

pub(super) fn cases() -> Vec<ApiCase> {
    vec![
        api_case(GROUP_DENIED, offset_commit),
        api_case(GROUP_DENIED, offset_fetch),
        api_case(GROUP_DENIED, offset_delete),
        api_case(GROUP_DENIED, find_coordinator),
        api_case(TRANSACTION_DENIED, |params| FindCoordinatorRequest {
            key_type: TRANSACTION_KEY_TYPE,
            ..find_coordinator(params)
        })
        .in_versions(1..=i16::MAX),
        api_case(GROUP_DENIED, join_group),
        api_case(GROUP_DENIED, sync_group),
        api_case(GROUP_DENIED, |params| HeartbeatRequest { group_id: params.name.to_owned(), ..Default::default() }),
        api_case(GROUP_DENIED, |params| LeaveGroupRequest { group_id: params.name.to_owned(), ..Default::default() }),
        api_case(GROUP_DENIED, |params| DescribeGroupsRequest {
            groups: vec![params.name.to_owned()],
            ..Default::default()
        }),
        api_case(&[], |_| ListGroupsRequest::default()),
        api_case(GROUP_DENIED, |params| DeleteGroupsRequest { groups_names: vec![params.name.to_owned()] }),
        api_case(GROUP_DENIED, consumer_group_heartbeat),
        api_case(GROUP_DENIED, |params| ConsumerGroupDescribeRequest {
            group_ids: vec![params.name.to_owned()],
            ..Default::default()
        }),
    ]
}

pub(super) fn offset_commit(params: &RequestParams) -> OffsetCommitRequest {
    let partition = offset_commit::OffsetCommitRequestPartition::default();
    let (name, topic_id) = (params.name.to_owned(), params.topic_id);
    let topic = offset_commit::OffsetCommitRequestTopic { name, topic_id, partitions: vec![partition] };
    OffsetCommitRequest { group_id: params.name.to_owned(), topics: vec![topic], ..Default::default() }
}

pub(super) fn offset_fetch(params: &RequestParams) -> OffsetFetchRequest {
    let topic = offset_fetch::OffsetFetchRequestTopic { name: params.name.to_owned(), partition_indexes: vec![0] };
    let newer = offset_fetch::OffsetFetchRequestTopics {
        name: params.name.to_owned(),
        topic_id: params.topic_id,
        partition_indexes: vec![0],
    };
    let group = offset_fetch::OffsetFetchRequestGroup {
        group_id: params.name.to_owned(),
        topics: Some(vec![newer]),
        ..Default::default()
    };
    OffsetFetchRequest {
        group_id: params.name.to_owned(),
        topics: Some(vec![topic]),
        groups: vec![group],
        ..Default::default()
    }
}

pub(super) fn offset_delete(params: &RequestParams) -> OffsetDeleteRequest {
    let partition = offset_delete::OffsetDeleteRequestPartition::default();
    let topic = offset_delete::OffsetDeleteRequestTopic { name: params.name.to_owned(), partitions: vec![partition] };
    OffsetDeleteRequest { group_id: params.name.to_owned(), topics: vec![topic] }
}

pub(super) fn find_coordinator(params: &RequestParams) -> FindCoordinatorRequest {
    let key = params.name.to_owned();
    FindCoordinatorRequest { coordinator_keys: vec![key.clone()], key, key_type: 0 }
}

pub(super) fn join_group(params: &RequestParams) -> JoinGroupRequest {
    let protocol = join_group::JoinGroupRequestProtocol { name: "range".to_owned(), ..Default::default() };
    JoinGroupRequest {
        group_id: params.name.to_owned(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![protocol],
        ..Default::default()
    }
}

fn sync_group(params: &RequestParams) -> SyncGroupRequest {
    let (protocol_type, protocol_name) = (Some("consumer".to_owned()), Some("range".to_owned()));
    SyncGroupRequest { group_id: params.name.to_owned(), protocol_type, protocol_name, ..Default::default() }
}

pub(super) fn consumer_group_heartbeat(params: &RequestParams) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: params.name.to_owned(),
        member_id: "member".to_owned(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec![params.name.to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}
