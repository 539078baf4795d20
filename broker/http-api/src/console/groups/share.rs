//! The requests for share groups, which have start offsets in place of committed offsets.

use std::collections::BTreeMap;

use client::offset_reset::{Plan, share_request};
use ordered::CollectOrdered;
use protocol::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use protocol::messages::describe_share_deliveries::{DescribeShareDeliveriesRequest, PartitionDeliveries};
use protocol::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::{ErrorCode, Uuid};
use serde::Serialize;

use super::super::ApiError;
use super::super::kafka_client::ConsoleSession;
use super::group_error;

/// The group type and protocol type of share groups.
pub(super) const SHARE: &str = "share";

/// A share group's progress in one partition.
#[derive(Clone, Copy)]
pub(super) struct ShareOffset {
    /// The first offset that is not finished.
    pub(super) start_offset: i64,
    /// `None` if the partition is unavailable.
    pub(super) lag: Option<i64>,
}

/// Returns the progress in the partitions that the group has read, by topic ID and partition.
pub(super) async fn offsets(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
) -> Result<BTreeMap<Uuid, BTreeMap<i32, ShareOffset>>, ApiError> {
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: id.to_owned(), topics: None }];
    let response = session.send_to(coordinator, &DescribeShareGroupOffsetsRequest { groups }).await?;
    let (group, mut found) = (response.groups.into_iter().next().unwrap_or_default(), BTreeMap::new());
    check(id, group.error_code)?;
    for topic in group.topics {
        for partition in topic.partitions {
            check(id, partition.error_code)?;
            if partition.start_offset >= 0 {
                let lag = Some(partition.lag).filter(|lag| *lag >= 0);
                let partitions: &mut BTreeMap<_, _> = found.entry(topic.topic_id).or_default();
                partitions.insert(partition.partition_index, ShareOffset { start_offset: partition.start_offset, lag });
            }
        }
    }
    Ok(found)
}

/// The records of one partition that have been delivered but are not finished, as in [`PartitionDeliveries`].
#[derive(Clone, Copy, Serialize)]
pub(super) struct Deliveries {
    in_flight: i64,
    retrying: i64,
    dead_lettering: i64,
    max_delivery_count: i16,
}

/// Counts the group's unfinished deliveries, by topic ID and partition.
pub(super) async fn deliveries(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
) -> Result<BTreeMap<(Uuid, i32), Deliveries>, ApiError> {
    let request = DescribeShareDeliveriesRequest { group_id: id.to_owned(), is_local: false };
    let response = session.send_to(coordinator, &request).await?;
    check(id, response.error_code)?;
    let entry = |found: PartitionDeliveries| {
        let PartitionDeliveries { topic_id, partition, in_flight, retrying, dead_lettering, max_delivery_count } =
            found;
        ((topic_id, partition), Deliveries { in_flight, retrying, dead_lettering, max_delivery_count })
    };
    Ok(response.partitions.into_iter().map(entry).collect_map())
}

pub(super) async fn reset_offsets(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
    plan: &Plan,
) -> Result<(), ApiError> {
    let response = session.send_to(coordinator, &share_request(id, plan)).await?;
    check(id, response.error_code)?;
    response.responses.iter().flat_map(|topic| &topic.partitions).try_for_each(|found| check(id, found.error_code))
}

pub(super) async fn delete_offsets(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
    topic: &str,
) -> Result<(), ApiError> {
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: topic.to_owned() }];
    let response =
        session.send_to(coordinator, &DeleteShareGroupOffsetsRequest { group_id: id.to_owned(), topics }).await?;
    check(id, response.error_code)?;
    response.responses.iter().try_for_each(|topic| check(id, topic.error_code))
}

fn check(id: &str, code: ErrorCode) -> Result<(), ApiError> {
    if code.is_none() { Ok(()) } else { Err(group_error(id, code)) }
}
