//! Describes share groups, and reads, alters and deletes their start offsets.

use std::collections::BTreeMap;

use client::offset_reset::{Plan, share_request};
use client::{ClientError, Cluster, Connection, TopicPartition};
use ordered::{CollectOrdered, OrderBy};
use protocol::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use protocol::messages::describe_share_deliveries::{DescribeShareDeliveriesRequest, PartitionDeliveries};
use protocol::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::messages::share_group_describe::{self, ShareGroupDescribeRequest};
use protocol::{ErrorCode, Uuid};
use serde::Serialize;

use super::groups::{
    self, Assignment, Epochs, Group, Member, SHARE, TargetAssignment, is_unsupported, with_coordinator,
};
use super::is_ottla;

/// A share group's progress in one partition.
#[derive(Clone, Copy, Debug)]
pub struct ShareOffset {
    pub topic_id: Uuid,
    /// The first offset that is not finished. `None` if the group has not read the partition yet.
    pub start_offset: Option<i64>,
    pub leader_epoch: Option<i32>,
    /// The number of records that are not finished. `None` if it is unknown.
    pub lag: Option<i64>,
}

/// The records of one partition that have been delivered but are not finished, as in [`PartitionDeliveries`].
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Deliveries {
    pub in_flight: i64,
    pub retrying: i64,
    pub dead_lettering: i64,
    pub max_delivery_count: i16,
}

/// Describes a share group.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the group does not exist or has another type.
pub async fn describe(cluster: &Cluster, id: &str) -> Result<Group, ClientError> {
    let request = ShareGroupDescribeRequest { group_ids: vec![id.into()], ..Default::default() };
    let describe = async |coordinator: &Connection| {
        let group = coordinator.send(&request).await?.groups.into_iter().next().unwrap_or_default();
        ClientError::check(format!("group {id}"), group.error_code, group.error_message)?;
        let mut members: Vec<Member> = group.members.into_iter().map(member).collect();
        members.order_by(|a, b| a.id.cmp(&b.id));
        Ok(Group {
            id: group.group_id,
            state: group.group_state,
            protocol_type: SHARE.into(),
            assignor: group.assignor_name,
            coordinator: coordinator.address().to_string(),
            members,
            epochs: Some(Epochs { group: group.group_epoch, assignment: group.assignment_epoch }),
        })
    };
    with_coordinator(cluster, id, describe).await
}

/// Describes a consumer group or a share group.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the group does not exist.
pub async fn describe_any(cluster: &Cluster, id: &str) -> Result<Group, ClientError> {
    let is_not_found = |error: &ClientError| error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND);
    let not_found = match groups::describe(cluster, id).await {
        Err(error) if is_not_found(&error) => error,
        found => return found,
    };
    match super::streams_groups::describe(cluster, id).await {
        Err(error) if is_not_found(&error) || is_unsupported(&error) => find(cluster, id).await?.ok_or(not_found),
        found => found?.with_partitions(cluster).await,
    }
}

/// Describes a share group. Returns `None` if the group does not exist or has another type.
pub async fn find(cluster: &Cluster, id: &str) -> Result<Option<Group>, ClientError> {
    match describe(cluster, id).await {
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) || is_unsupported(&error) => Ok(None),
        found => found.map(Some),
    }
}

fn member(member: share_group_describe::Member) -> Member {
    let topics = member.assignment.topic_partitions.into_iter();
    let assigned: Assignment = topics.map(|topic| (topic.topic_name, topic.partitions)).collect_map();
    let target = TargetAssignment { member_epoch: member.member_epoch, assigned: assigned.clone(), is_upgraded: None };
    Member {
        id: member.member_id,
        instance_id: None,
        client_id: member.client_id,
        host: member.client_host,
        assigned,
        target: Some(target),
    }
}

/// Returns the group's progress in all partitions of its topics. Fails with the first partition error.
pub async fn offsets(cluster: &Cluster, id: &str) -> Result<BTreeMap<TopicPartition, ShareOffset>, ClientError> {
    let all_topics = DescribeShareGroupOffsetsRequestGroup { group_id: id.into(), topics: None };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![all_topics] };
    let describe = async |coordinator: &Connection| {
        let group = coordinator.send(&request).await?.groups.into_iter().next().unwrap_or_default();
        ClientError::check(format!("the offsets of group {id}"), group.error_code, group.error_message)?;
        let mut found = BTreeMap::new();
        for topic in group.topics {
            for partition in topic.partitions {
                let key = TopicPartition::new(topic.topic_name.as_str(), partition.partition_index);
                let subject = format!("the start offset of group {id} in {key}");
                ClientError::check(subject, partition.error_code, partition.error_message)?;
                let start_offset = Some(partition.start_offset).filter(|offset| *offset >= 0);
                let leader_epoch = start_offset.map(|_| partition.leader_epoch).filter(|epoch| *epoch >= 0);
                found.insert(
                    key,
                    ShareOffset {
                        topic_id: topic.topic_id,
                        start_offset,
                        leader_epoch,
                        lag: Some(partition.lag).filter(|lag| *lag >= 0),
                    },
                );
            }
        }
        Ok(found)
    };
    with_coordinator(cluster, id, describe).await
}

/// Counts the group's unfinished deliveries, by topic ID and partition. The result is empty for Apache Kafka, which
/// does not report them.
pub async fn deliveries(cluster: &Cluster, id: &str) -> Result<BTreeMap<(Uuid, i32), Deliveries>, ClientError> {
    let request = DescribeShareDeliveriesRequest { group_id: id.into(), is_local: false };
    let describe = async |coordinator: &Connection| {
        if !is_ottla(coordinator).await? {
            return Ok(BTreeMap::new());
        }
        let response = coordinator.send_version(&request, 0).await?;
        ClientError::check(format!("the deliveries of group {id}"), response.error_code, None)?;
        let entry = |found: PartitionDeliveries| {
            let PartitionDeliveries { topic_id, partition, in_flight, retrying, dead_lettering, max_delivery_count } =
                found;
            ((topic_id, partition), Deliveries { in_flight, retrying, dead_lettering, max_delivery_count })
        };
        Ok(response.partitions.into_iter().map(entry).collect_map())
    };
    with_coordinator(cluster, id, describe).await
}

/// Sets the start offsets of a group without members, and creates the group if necessary. Fails with the first
/// partition error.
pub async fn reset(cluster: &Cluster, id: &str, plan: &Plan) -> Result<(), ClientError> {
    let request = share_request(id, plan);
    let alter = async |coordinator: &Connection| {
        let response = coordinator.send(&request).await?;
        ClientError::check(format!("group {id}"), response.error_code, response.error_message)?;
        for topic in response.responses {
            for partition in topic.partitions {
                let subject = format!("the start offset of {}-{}", topic.topic_name, partition.partition_index);
                ClientError::check(subject, partition.error_code, partition.error_message)?;
            }
        }
        Ok(())
    };
    with_coordinator(cluster, id, alter).await
}

/// Deletes the group's progress in whole topics, and returns a result per topic. A group-level error fails the call.
pub async fn delete_offsets(
    cluster: &Cluster,
    id: &str,
    topics: impl Iterator<Item = &str>,
) -> Result<BTreeMap<String, Result<(), ClientError>>, ClientError> {
    let topics = topics.map(|name| DeleteShareGroupOffsetsRequestTopic { topic_name: name.into() }).collect();
    let request = DeleteShareGroupOffsetsRequest { group_id: id.into(), topics };
    let delete = async |coordinator: &Connection| {
        let response = coordinator.send(&request).await?;
        ClientError::check(format!("group {id}"), response.error_code, response.error_message)?;
        let results = response.responses.into_iter().map(|topic| {
            let result =
                ClientError::check(format!("topic {}", topic.topic_name), topic.error_code, topic.error_message);
            (topic.topic_name, result)
        });
        Ok(results.collect_map())
    };
    with_coordinator(cluster, id, delete).await
}
