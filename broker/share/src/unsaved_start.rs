//! Finds where a group starts in a partition that has no saved state.
//!
//! The group's coordinator saves start offsets before it assigns partitions. It may have failed to, and a group of an
//! earlier release has none. The leader then asks it, because only a group that lists the topic can delete the state.

use cluster::LatencyClass;
use coordinators::group::ShareGroupOperation;
use coordinators::share::SharePartitionKey;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use protocol::messages::{DescribeShareGroupOffsetsRequest, ShareGroupDescribeRequest};
use tokio::time::timeout;

use super::registry::SharePartitions;

/// The error for a partition that is not assigned to any member of the group.
pub(super) const NOT_ASSIGNED: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;

/// Returns the start offset, or `None` if `share.auto.offset.reset` decides.
///
/// # Errors
/// [`NOT_ASSIGNED`], or the reason that the coordinator gave no answer.
pub(super) async fn find(registry: &SharePartitions, key: &SharePartitionKey) -> Result<Option<i64>, ErrorCode> {
    let broker_id = registry.groups.coordinator_broker(&key.group_id).await?;
    let found = match broker_id == registry.cluster.node_id() {
        true => find_here(registry, key).await,
        false => find_at(registry, broker_id, key).await,
    };
    found.map_err(|code| if code == ErrorCode::GROUP_ID_NOT_FOUND { NOT_ASSIGNED } else { code })
}

async fn find_here(registry: &SharePartitions, key: &SharePartitionKey) -> Result<Option<i64>, ErrorCode> {
    let group = registry.groups.operate_share_group(&key.group_id, ShareGroupOperation::Describe).await;
    let group = group.map_err(|error| error.error)?;
    let mut assigned = group.members.values().filter_map(|member| member.current.partitions.get(&key.topic_id));
    let is_assigned = assigned.any(|partitions| partitions.contains(&key.partition));
    is_assigned.then(|| group.knows(key.topic_id).then_some(0)).ok_or(NOT_ASSIGNED)
}

async fn find_at(
    registry: &SharePartitions,
    broker_id: i32,
    key: &SharePartitionKey,
) -> Result<Option<i64>, ErrorCode> {
    let request = ShareGroupDescribeRequest { group_ids: vec![key.group_id.clone()], ..Default::default() };
    let described = send(registry, broker_id, &request).await?;
    described.groups.iter().try_for_each(|group| check(group.error_code))?;
    let members = described.groups.into_iter().flat_map(|group| group.members);
    let mut assigned = members.flat_map(|member| member.assignment.topic_partitions);
    let topic = assigned.find(|topic| topic.topic_id == key.topic_id && topic.partitions.contains(&key.partition));
    let topic_name = topic.ok_or(NOT_ASSIGNED)?.topic_name;

    let topics = Some(vec![DescribeShareGroupOffsetsRequestTopic { topic_name, partitions: vec![key.partition] }]);
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: key.group_id.clone(), topics }];
    let described = send(registry, broker_id, &DescribeShareGroupOffsetsRequest { groups }).await?;
    described.groups.iter().try_for_each(|group| check(group.error_code))?;
    let mut partitions = described.groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
    let partition = partitions.next().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    check(partition.error_code)?;
    Ok(Some(partition.start_offset).filter(|start_offset| *start_offset >= 0))
}

async fn send<R: Request>(registry: &SharePartitions, broker_id: i32, request: &R) -> Result<R::Response, ErrorCode> {
    let cluster = &registry.cluster;
    let response =
        cluster.send_to_peer(broker_id, LatencyClass::AwaitsCommit, request, |image| image.is_active(broker_id));
    let response = timeout(cluster.config().share.write_timeout, response).await;
    response.ok().and_then(Result::ok).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
}

fn check(code: ErrorCode) -> Result<(), ErrorCode> {
    if code.is_error() { Err(code) } else { Ok(()) }
}
