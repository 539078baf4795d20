//! Test requests for the APIs of streams groups.

use protocol::ErrorCode;
use protocol::messages::streams_group_heartbeat::{Subtopology, Topology};
use protocol::messages::*;

use super::api_case::{ApiCase, RequestParams, api_case};

const GROUP_DENIED: &[ErrorCode] = &[ErrorCode::GROUP_AUTHORIZATION_FAILED];
/// The group of all these requests. The fixture's own group is a consumer group.
pub(super) const STREAMS_GROUP: &str = "application";

pub(super) fn cases() -> Vec<ApiCase> {
    vec![api_case(GROUP_DENIED, streams_group_heartbeat), api_case(GROUP_DENIED, streams_group_describe)]
}

pub(super) fn is_streams_api(key: i16) -> bool {
    cases().iter().any(|case| case.key == key)
}

pub(super) fn streams_group_heartbeat(params: &RequestParams) -> StreamsGroupHeartbeatRequest {
    let subtopology = Subtopology { source_topics: vec![params.name.to_owned()], ..Default::default() };
    StreamsGroupHeartbeatRequest {
        group_id: STREAMS_GROUP.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 1000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

pub(super) fn streams_group_describe(_: &RequestParams) -> StreamsGroupDescribeRequest {
    StreamsGroupDescribeRequest { group_ids: vec![STREAMS_GROUP.into()], ..Default::default() }
}
