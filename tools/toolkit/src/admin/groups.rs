//! Lists, describes and deletes consumer groups of either protocol, and alters their offsets.

use std::collections::BTreeMap;

use client::offset_reset::{Plan, commit_request};
use client::{ClientError, Cluster, Connection, Retries, TopicPartition};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::internal::{self, ConsumerProtocolAssignment};
use protocol::messages::consumer_group_describe::{self, ConsumerGroupDescribeRequest};
use protocol::messages::delete_groups::DeleteGroupsRequest;
use protocol::messages::describe_groups::{DescribeGroupsRequest, DescribedGroupMember};
use protocol::messages::list_groups::{ListGroupsRequest, ListedGroup};
use protocol::messages::offset_commit::OffsetCommitRequest;
use protocol::messages::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};

/// The state reported for a nonexistent group by brokers that do not return an error for it.
const DEAD_STATE: &str = "Dead";
/// The group type and protocol type of share groups.
pub const SHARE: &str = "share";
/// The protocol type of consumer groups.
const CONSUMER_PROTOCOL_TYPE: &str = "consumer";
/// The member type of a classic protocol member in a consumer protocol group.
const CLASSIC_MEMBER: i8 = 0;
/// The member type of a consumer protocol member. Any other value means that the type is unknown.
const CONSUMER_MEMBER: i8 = 1;
/// The last OffsetCommit version that identifies topics by name instead of ID.
const LAST_NAME_VERSION: i16 = 9;

/// Partition indexes by topic name.
pub type Assignment = BTreeMap<String, Vec<i32>>;

/// A group and its members.
#[derive(Debug)]
pub struct Group {
    pub id: String,
    pub state: String,
    pub protocol_type: String,
    /// The partition assignment strategy.
    pub assignor: String,
    /// The coordinator's address, as `host:port`.
    pub coordinator: String,
    /// The members, sorted by member ID.
    pub members: Vec<Member>,
    /// `None` for a classic group.
    pub epochs: Option<Epochs>,
}

/// The group epoch, and the epoch for which the target assignment was computed.
#[derive(Clone, Copy, Debug)]
pub struct Epochs {
    pub group: i32,
    pub assignment: i32,
}

#[derive(Debug)]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    pub assigned: Assignment,
    /// The assignment that the member is converging to. `None` in a classic group.
    pub target: Option<TargetAssignment>,
}

/// A member's epoch and target assignment.
#[derive(Debug)]
pub struct TargetAssignment {
    pub member_epoch: i32,
    pub assigned: Assignment,
    /// Whether the member uses the consumer protocol, if the broker reports it.
    pub is_upgraded: Option<bool>,
}

impl Group {
    pub fn is_share_group(&self) -> bool {
        // A classic group may use any protocol type.
        self.epochs.is_some() && self.protocol_type == SHARE
    }
}

impl Member {
    /// Returns the member's assigned partitions, ordered by topic name.
    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        let topic_partitions = |(topic, partitions): (&'_ String, &'_ Vec<i32>)| {
            let topic: std::sync::Arc<str> = topic.as_str().into();
            partitions.iter().map(|partition| TopicPartition::new(topic.clone(), *partition)).collect::<Vec<_>>()
        };
        self.assigned.iter().flat_map(topic_partitions)
    }
}

/// Sends a request to the group's coordinator, retrying while the coordinator is loading or has moved.
pub(super) async fn with_coordinator<T>(
    cluster: &Cluster,
    id: &str,
    send: impl AsyncFn(&Connection) -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let mut retries = Retries::default();
    loop {
        let coordinator = cluster.coordinator(id).await?;
        match send(&coordinator).await {
            // Connection failures are not retried, because the outcome of the request is unknown.
            Err(failure) if failure.code().is_some() => retries.after(failure).await?,
            response => return response,
        }
    }
}

/// Lists the groups of all brokers, sorted by name. Fails on the first broker error.
pub async fn list(cluster: &Cluster) -> Result<Vec<ListedGroup>, ClientError> {
    let mut groups = Vec::new();
    // Each broker lists only the groups that it coordinates.
    for connection in cluster.brokers().await? {
        let response = connection.send(&ListGroupsRequest::default()).await?;
        ClientError::check(format!("the groups of {}", connection.address()), response.error_code, None)?;
        groups.extend(response.groups);
    }
    groups.order_by(|a, b| a.group_id.cmp(&b.group_id));
    Ok(groups)
}

/// Returns whether the protocol type is `consumer` or empty.
pub fn is_consumer_group(group: &ListedGroup) -> bool {
    group.protocol_type == "consumer" || group.protocol_type.is_empty()
}

/// Describes a group of either protocol.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the group does not exist.
pub async fn describe(cluster: &Cluster, id: &str) -> Result<Group, ClientError> {
    let describe_either = async |coordinator: &Connection| {
        let is_not_found = |error: &ClientError| error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND);
        let first_error = match describe_consumer(coordinator, id).await {
            // Fall back to DescribeGroups: the group is a classic group or does not exist, or the broker supports only
            // classic groups.
            Err(error) if is_not_found(&error) || is_unsupported(&error) => error,
            found => return found,
        };
        match describe_classic(coordinator, id).await {
            // Both APIs report a missing group. ConsumerGroupDescribe's error has the more helpful message.
            Err(error) if is_not_found(&error) && is_not_found(&first_error) => Err(first_error),
            found => found,
        }
    };
    with_coordinator(cluster, id, describe_either).await
}

pub(super) fn is_unsupported(error: &ClientError) -> bool {
    matches!(error, ClientError::Unsupported { .. }) || error.code() == Some(ErrorCode::UNSUPPORTED_VERSION)
}

async fn describe_consumer(coordinator: &Connection, id: &str) -> Result<Group, ClientError> {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![id.into()], ..Default::default() };
    let response = coordinator.send(&request).await?;
    let group = response.groups.into_iter().next().unwrap_or_default();
    ClientError::check(format!("group {id}"), group.error_code, group.error_message)?;
    let mut members: Vec<Member> = group.members.into_iter().map(consumer_member).collect();
    members.order_by(|a, b| a.id.cmp(&b.id));
    Ok(Group {
        id: group.group_id,
        state: group.group_state,
        protocol_type: CONSUMER_PROTOCOL_TYPE.into(),
        assignor: group.assignor_name,
        coordinator: coordinator.address().to_string(),
        members,
        epochs: Some(Epochs { group: group.group_epoch, assignment: group.assignment_epoch }),
    })
}

fn consumer_member(member: consumer_group_describe::Member) -> Member {
    let assigned = |assignment: consumer_group_describe::Assignment| {
        assignment.topic_partitions.into_iter().map(|topic| (topic.topic_name, topic.partitions)).collect_map()
    };
    Member {
        id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assigned: assigned(member.assignment),
        target: Some(TargetAssignment {
            member_epoch: member.member_epoch,
            assigned: assigned(member.target_assignment),
            is_upgraded: match member.member_type {
                CLASSIC_MEMBER => Some(false),
                CONSUMER_MEMBER => Some(true),
                _ => None,
            },
        }),
    }
}

async fn describe_classic(coordinator: &Connection, id: &str) -> Result<Group, ClientError> {
    let request = DescribeGroupsRequest { groups: vec![id.into()], ..Default::default() };
    let response = coordinator.send(&request).await?;
    let group = response.groups.into_iter().next().unwrap_or_default();
    let subject = || format!("group {id}");
    ClientError::check(subject(), group.error_code, group.error_message)?;
    if group.group_state == DEAD_STATE {
        ClientError::check(subject(), ErrorCode::GROUP_ID_NOT_FOUND, None)?;
    }
    let mut members = group.members.into_iter().map(classic_member).collect::<Result<Vec<_>, _>>()?;
    members.order_by(|a, b| a.id.cmp(&b.id));
    Ok(Group {
        id: group.group_id,
        state: group.group_state,
        protocol_type: group.protocol_type,
        assignor: group.protocol_data,
        coordinator: coordinator.address().to_string(),
        members,
        epochs: None,
    })
}

fn classic_member(member: DescribedGroupMember) -> Result<Member, ClientError> {
    let mut assigned = Assignment::new();
    // A member's assignment is empty while the group rebalances.
    if !member.member_assignment.is_empty() {
        let assignment: ConsumerProtocolAssignment =
            internal::decode_or_newer(member.member_assignment).map_err(|error| ClientError::Corrupt {
                what: format!("the assignment of member {}", member.member_id),
                reason: error.to_string(),
            })?;
        assigned.extend(assignment.assigned_partitions.into_iter().map(|topic| (topic.topic, topic.partitions)));
    }
    Ok(Member {
        id: member.member_id,
        instance_id: member.group_instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assigned,
        target: None,
    })
}

/// Deletes a group.
///
/// # Errors
/// `NON_EMPTY_GROUP` if the group has members, or `GROUP_ID_NOT_FOUND`.
pub async fn delete(cluster: &Cluster, id: &str) -> Result<(), ClientError> {
    let request = DeleteGroupsRequest { groups_names: vec![id.into()] };
    let delete = async |coordinator: &Connection| {
        let response = coordinator.send(&request).await?;
        let code = response.results.first().map_or(ErrorCode::NONE, |result| result.error_code);
        ClientError::check(format!("group {id}"), code, None)
    };
    with_coordinator(cluster, id, delete).await
}

/// Commits offsets for a group that has no members. Fails with the first partition error.
pub async fn commit(cluster: &Cluster, id: &str, plan: &Plan) -> Result<(), ClientError> {
    let request = commit_request(id, plan);
    let commit = async |coordinator: &Connection| {
        let version = coordinator.version_up_to::<OffsetCommitRequest>(LAST_NAME_VERSION)?;
        for topic in coordinator.send_version(&request, version).await?.topics {
            for partition in topic.partitions {
                let subject = format!("the offset of {}-{}", topic.name, partition.partition_index);
                ClientError::check(subject, partition.error_code, None)?;
            }
        }
        Ok(())
    };
    with_coordinator(cluster, id, commit).await
}

/// Deletes committed offsets and returns a result per partition. A group-level error fails the whole call.
pub async fn delete_offsets(
    cluster: &Cluster,
    id: &str,
    partitions_to_delete: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Result<(), ClientError>>, ClientError> {
    let mut topics: BTreeMap<&str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
    for topic_partition in partitions_to_delete {
        let partition = OffsetDeleteRequestPartition { partition_index: topic_partition.partition };
        topics.entry(&topic_partition.topic).or_default().push(partition);
    }
    let topic = |(name, partitions): (&str, _)| OffsetDeleteRequestTopic { name: name.into(), partitions };
    let request = OffsetDeleteRequest { group_id: id.into(), topics: topics.into_iter().map(topic).collect() };
    let delete_offsets = async |coordinator: &Connection| {
        let response = coordinator.send(&request).await?;
        ClientError::check(format!("group {id}"), response.error_code, None)?;
        Ok(response)
    };
    let response = with_coordinator(cluster, id, delete_offsets).await?;
    let mut results = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            let result = ClientError::check(topic_partition.to_string(), partition.error_code, None);
            results.insert(topic_partition, result);
        }
    }
    Ok(results)
}
