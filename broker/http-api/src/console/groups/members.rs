//! Describes a group and its members, whatever its type.

use std::collections::BTreeMap;

use client::StreamsInputs;
use foundation::features::{SHARE_GROUPS_VERSION, STREAMS_GROUPS_VERSION};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::internal::{self, ConsumerProtocolAssignment};
use protocol::messages::consumer_group_describe::Member as ConsumerMember;
use protocol::messages::describe_groups::DescribedGroupMember;
use protocol::messages::streams_group_describe::{Assignment, Member as StreamsMember, TaskOffset};
use protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
};
use serde::Serialize;

use super::super::ApiError;
use super::super::kafka_client::ConsoleSession;
use super::group_error;
use super::share::SHARE;

/// The protocol type of consumers, in both group protocols.
const CONSUMER_PROTOCOL_TYPE: &str = "consumer";
const STREAMS: &str = "streams";

/// A group of any protocol.
pub(super) struct Group {
    pub(super) id: String,
    pub(super) state: String,
    /// "classic", "consumer" (KIP-848), "share" (KIP-932) or "streams" (KIP-1071).
    pub(super) protocol: &'static str,
    pub(super) protocol_type: String,
    /// The partition assignment strategy.
    pub(super) assignor: String,
    pub(super) members: Vec<Member>,
}

#[derive(Serialize)]
pub(super) struct Member {
    pub(super) id: String,
    instance_id: Option<String>,
    client_id: String,
    host: String,
    /// The assigned partitions, by topic name.
    pub(super) assigned: BTreeMap<String, Vec<i32>>,
    /// Only for a streams group.
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Vec<Task>>,
}

#[derive(Serialize)]
struct Task {
    subtopology: String,
    partition: i32,
    /// "active", "standby" or "warmup".
    role: &'static str,
    /// The changelog records that the task has not applied to its state, if the member has reported them.
    state_lag: Option<i64>,
}

/// Requests a group's description from its coordinator.
pub(super) async fn describe(session: &ConsoleSession, coordinator: i32, id: &str) -> Result<Group, ApiError> {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![id.to_owned()], include_authorized_operations: false };
    let found = session.send_to(coordinator, &request).await?.groups.into_iter().next().unwrap_or_default();
    match found.error_code {
        ErrorCode::NONE => Ok(Group {
            id: found.group_id,
            state: found.group_state,
            protocol: "consumer",
            protocol_type: CONSUMER_PROTOCOL_TYPE.to_owned(),
            assignor: found.assignor_name,
            members: found.members.into_iter().map(consumer_member).collect(),
        }),
        // The group uses another protocol or does not exist.
        ErrorCode::GROUP_ID_NOT_FOUND => {
            let is_missing = |found: &Result<Group, ApiError>| {
                found.as_ref().is_err_and(|error| error.is(ErrorCode::GROUP_ID_NOT_FOUND))
            };
            let mut found = describe_classic(session, coordinator, id).await;
            if is_missing(&found) {
                found = describe_streams_group(session, coordinator, id).await;
            }
            if is_missing(&found) { describe_share_group(session, coordinator, id).await } else { found }
        }
        code => Err(ApiError::from_code(code, found.error_message)),
    }
}

/// Fails with `GROUP_ID_NOT_FOUND` unless the group is a share group.
pub(super) async fn describe_share_group(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
) -> Result<Group, ApiError> {
    // Such a group cannot exist before the upgrade is finalized.
    if session.image().metadata_version() < SHARE_GROUPS_VERSION {
        return Err(group_error(id, ErrorCode::GROUP_ID_NOT_FOUND));
    }
    let request = ShareGroupDescribeRequest { group_ids: vec![id.to_owned()], include_authorized_operations: false };
    let found = session.send_to(coordinator, &request).await?.groups.into_iter().next().unwrap_or_default();
    if found.error_code != ErrorCode::NONE {
        return Err(group_error(id, found.error_code));
    }
    let members = found.members.into_iter().map(|member| Member {
        id: member.member_id,
        instance_id: None,
        tasks: None,
        client_id: member.client_id,
        host: member.client_host,
        assigned: member
            .assignment
            .topic_partitions
            .into_iter()
            .map(|topic| (topic.topic_name, topic.partitions))
            .collect_map(),
    });
    Ok(Group {
        id: found.group_id,
        state: found.group_state,
        protocol: SHARE,
        protocol_type: SHARE.to_owned(),
        assignor: found.assignor_name,
        members: members.collect(),
    })
}

/// Lists the partitions that each member's active tasks read.
async fn describe_streams_group(session: &ConsoleSession, coordinator: i32, id: &str) -> Result<Group, ApiError> {
    let image = session.image();
    // Such a group cannot exist before the upgrade is finalized.
    if image.metadata_version() < STREAMS_GROUPS_VERSION {
        return Err(group_error(id, ErrorCode::GROUP_ID_NOT_FOUND));
    }
    let request = StreamsGroupDescribeRequest { group_ids: vec![id.to_owned()], ..Default::default() };
    let found = session.send_to(coordinator, &request).await?.groups.into_iter().next().unwrap_or_default();
    if found.error_code != ErrorCode::NONE {
        return Err(group_error(id, found.error_code));
    }
    let inputs = StreamsInputs::of(&found);
    let members = found.members.into_iter().map(|member| Member {
        assigned: inputs
            .partitions(&member.assignment, |name| image.topic(name).map_or(0, |topic| topic.partition_count())),
        tasks: Some(tasks(&member)),
        id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
    });
    Ok(Group {
        id: found.group_id,
        state: found.group_state,
        protocol: STREAMS,
        protocol_type: STREAMS.to_owned(),
        assignor: found.assignor_name.unwrap_or_default(),
        members: members.collect(),
    })
}

fn tasks(member: &StreamsMember) -> Vec<Task> {
    let by_task = |offsets: &[TaskOffset]| -> BTreeMap<(String, i32), i64> {
        let known = offsets.iter().filter(|task| task.offset >= 0);
        known.map(|task| ((task.subtopology_id.clone(), task.partition), task.offset)).collect_map()
    };
    let (offsets, ends, mut tasks) = (by_task(&member.task_offsets), by_task(&member.task_end_offsets), Vec::new());
    let Assignment { active_tasks, standby_tasks, warmup_tasks } = &member.assignment;
    for (role, assigned) in [("active", active_tasks), ("standby", standby_tasks), ("warmup", warmup_tasks)] {
        for key in
            assigned.iter().flat_map(|ids| ids.partitions.iter().map(|index| (ids.subtopology_id.clone(), *index)))
        {
            let state_lag = ends.get(&key).zip(offsets.get(&key)).map(|(end, offset)| (end - offset).max(0));
            tasks.push(Task { subtopology: key.0, partition: key.1, role, state_lag });
        }
    }
    tasks
}

async fn describe_classic(session: &ConsoleSession, coordinator: i32, id: &str) -> Result<Group, ApiError> {
    let request = DescribeGroupsRequest { groups: vec![id.to_owned()], include_authorized_operations: false };
    let found = session.send_to(coordinator, &request).await?.groups.into_iter().next().unwrap_or_default();
    if found.error_code != ErrorCode::NONE {
        return Err(group_error(id, found.error_code));
    }
    let are_consumers = found.protocol_type == CONSUMER_PROTOCOL_TYPE;
    Ok(Group {
        id: found.group_id,
        state: found.group_state,
        protocol: "classic",
        protocol_type: found.protocol_type,
        assignor: found.protocol_data,
        members: found.members.into_iter().map(|member| classic_member(member, are_consumers)).collect(),
    })
}

fn consumer_member(member: ConsumerMember) -> Member {
    let assigned = member.assignment.topic_partitions.into_iter();
    Member {
        id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assigned: assigned.map(|topic| (topic.topic_name, topic.partitions)).collect_map(),
        tasks: None,
    }
}

/// Converts a member of a classic group. The assignment is decoded only for consumers, because other members, such as
/// Connect workers, use their own formats.
fn classic_member(member: DescribedGroupMember, is_consumer: bool) -> Member {
    let assignment =
        is_consumer.then(|| internal::decode_or_newer::<ConsumerProtocolAssignment>(member.member_assignment));
    let assigned = assignment.into_iter().flatten().flat_map(|assignment| assignment.assigned_partitions);
    Member {
        id: member.member_id,
        instance_id: member.group_instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assigned: assigned.map(|topic| (topic.topic, topic.partitions)).collect_map(),
        tasks: None,
    }
}
