//! Test requests for the APIs of share groups.

use protocol::ErrorCode;
use protocol::messages::*;

use super::api_case::{ApiCase, RequestParams, api_case};

const GROUP_DENIED: &[ErrorCode] = &[ErrorCode::GROUP_AUTHORIZATION_FAILED];
/// The group of all these requests. The fixture's own group is a consumer group.
pub(super) const SHARE_GROUP: &str = "queue";

pub(super) fn cases() -> Vec<ApiCase> {
    vec![
        api_case(GROUP_DENIED, share_group_heartbeat),
        api_case(GROUP_DENIED, share_group_describe),
        api_case(GROUP_DENIED, share_fetch),
        api_case(GROUP_DENIED, |_| ShareAcknowledgeRequest {
            group_id: Some(SHARE_GROUP.into()),
            ..Default::default()
        }),
        api_case(GROUP_DENIED, describe_share_offsets),
        api_case(GROUP_DENIED, alter_share_offsets),
        api_case(GROUP_DENIED, delete_share_offsets),
        api_case(GROUP_DENIED, |_| describe_share_deliveries::DescribeShareDeliveriesRequest {
            group_id: SHARE_GROUP.into(),
            is_local: false,
        }),
    ]
}

pub(super) fn is_share_api(key: i16) -> bool {
    cases().iter().any(|case| case.key == key)
}

pub(super) fn share_group_heartbeat(params: &RequestParams) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: SHARE_GROUP.into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec![params.name.to_owned()]),
        ..Default::default()
    }
}

pub(super) fn share_group_describe(_: &RequestParams) -> ShareGroupDescribeRequest {
    ShareGroupDescribeRequest { group_ids: vec![SHARE_GROUP.into()], ..Default::default() }
}

pub(super) fn share_fetch(params: &RequestParams) -> ShareFetchRequest {
    let partitions = vec![share_fetch::FetchPartition::default()];
    ShareFetchRequest {
        group_id: Some(SHARE_GROUP.into()),
        member_id: Some("member".into()),
        max_records: 1,
        topics: vec![share_fetch::FetchTopic { topic_id: params.topic_id, partitions }],
        ..Default::default()
    }
}

pub(super) fn describe_share_offsets(params: &RequestParams) -> DescribeShareGroupOffsetsRequest {
    use describe_share_group_offsets::*;
    let topic = DescribeShareGroupOffsetsRequestTopic { topic_name: params.name.to_owned(), partitions: vec![0] };
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: SHARE_GROUP.into(), topics: Some(vec![topic]) };
    DescribeShareGroupOffsetsRequest { groups: vec![group] }
}

pub(super) fn alter_share_offsets(params: &RequestParams) -> AlterShareGroupOffsetsRequest {
    use alter_share_group_offsets::*;
    let partitions = vec![AlterShareGroupOffsetsRequestPartition::default()];
    let topic = AlterShareGroupOffsetsRequestTopic { topic_name: params.name.to_owned(), partitions };
    AlterShareGroupOffsetsRequest { group_id: SHARE_GROUP.into(), topics: vec![topic] }
}

pub(super) fn delete_share_offsets(params: &RequestParams) -> DeleteShareGroupOffsetsRequest {
    let topic = delete_share_group_offsets::DeleteShareGroupOffsetsRequestTopic { topic_name: params.name.to_owned() };
    DeleteShareGroupOffsetsRequest { group_id: SHARE_GROUP.into(), topics: vec![topic] }
}
