//! ConsumerGroupDescribe: the state, epochs, members and assignments of consumer-protocol groups (KIP-848).
//!
//! v1 adds member types, for groups migrating from the classic protocol (KIP-1099).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{ClassicGroupState, DescribedConsumer, DescribedConsumerGroup, GroupRequest, GroupResponse};
use protocol::ErrorCode;
use protocol::messages::consumer_group_describe::*;
use state::acl::{Operation, Resource};
use state::cluster::Image;

/// The wire values of the member types (KIP-1099).
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

/// Kafka's message for a group with topics that the client may not describe.
pub(super) const UNAUTHORIZED_TOPICS_MESSAGE: &str =
    "The group has described topic(s) that the client is not authorized to describe.";

pub(crate) async fn handle(
    context: Context,
    request: ConsumerGroupDescribeRequest,
) -> HandlerOutcome<ConsumerGroupDescribeResponse> {
    let mut pending = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let describe = GroupRequest::ConsumerDescribe(vec![group_id.clone()]);
        let receiver = match context.check(Operation::Describe, Resource::group(&group_id)) {
            Ok(()) => context.broker.groups().submit(&group_id, describe).await,
            Err(code) => Err(code),
        };
        pending.push((group_id, receiver));
    }
    let wants_operations = request.include_authorized_operations;
    HandlerOutcome::defer(async move {
        let image = context.broker.image();
        let mut groups = Vec::with_capacity(pending.len());
        for (group_id, receiver) in pending {
            let response = match receiver {
                Err(code) if code == ErrorCode::GROUP_AUTHORIZATION_FAILED => Err(code),
                _ if group_id.is_empty() => Err(ErrorCode::INVALID_GROUP_ID),
                Ok(receiver) => receiver.await,
                Err(code) => Err(code),
            };
            groups.push(match expect_response!(response, GroupResponse::ConsumerDescribe) {
                Ok(described) => match described.into_iter().next().flatten() {
                    Some(group) => {
                        let operations = context.authorized_operations(wants_operations, Resource::group(&group_id));
                        let described = describe(&image, group, operations);
                        match authorize_topics(&context, &described) {
                            Ok(()) => described,
                            Err(code) => error_result(group_id, code, Some(UNAUTHORIZED_TOPICS_MESSAGE.to_owned())),
                        }
                    }
                    None => {
                        let reason =
                            if is_classic(&context, &group_id).await { "is not a consumer group" } else { "not found" };
                        let message = format!("Group {group_id} {reason}.");
                        error_result(group_id, ErrorCode::GROUP_ID_NOT_FOUND, Some(message))
                    }
                },
                Err(code) => error_result(group_id, code, None),
            });
        }
        ConsumerGroupDescribeResponse { groups, ..Default::default() }
    })
}

/// Whether a classic group with this id exists.
async fn is_classic(context: &Context, group_id: &str) -> bool {
    let describe = GroupRequest::Describe(vec![group_id.to_owned()]);
    let Ok(pending) = context.broker.groups().submit(group_id, describe).await else { return false };
    let exists = |group: &coordinators::group::DescribedGroup| group.state != ClassicGroupState::Dead;
    matches!(pending.await, Ok(GroupResponse::Describe(groups)) if groups.iter().any(exists))
}

/// Requires `Describe` on every topic in the response.
fn authorize_topics(context: &Context, group: &DescribedGroup) -> Result<(), ErrorCode> {
    for member in &group.members {
        let assigned = member.assignment.topic_partitions.iter().chain(&member.target_assignment.topic_partitions);
        for name in member.subscribed_topic_names.iter().chain(assigned.map(|topic| &topic.topic_name)) {
            context.check(Operation::Describe, Resource::topic(name))?;
        }
    }
    Ok(())
}

fn error_result(group_id: String, error_code: ErrorCode, error_message: Option<String>) -> DescribedGroup {
    DescribedGroup { error_code, error_message, group_id, ..Default::default() }
}

fn describe(image: &Image, group: DescribedConsumerGroup, authorized_operations: i32) -> DescribedGroup {
    DescribedGroup {
        group_id: group.group_id,
        group_state: group.state.to_string(),
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor.name().to_owned(),
        members: group.members.into_iter().map(|described| member(image, described)).collect(),
        authorized_operations,
        ..Default::default()
    }
}

fn member(image: &Image, member: DescribedConsumer) -> Member {
    Member {
        member_id: member.member_id,
        instance_id: member.metadata.instance_id,
        rack_id: member.metadata.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.metadata.client_id,
        client_host: member.metadata.client_host,
        subscribed_topic_names: member.metadata.subscribed_topic_names,
        // A member without a regex gets an empty string, although the field is nullable.
        subscribed_topic_regex: Some(member.metadata.subscribed_topic_regex.unwrap_or_default()),
        assignment: assignment(image, member.assignment),
        target_assignment: assignment(image, member.target_assignment),
        member_type: if member.metadata.classic.is_some() { CLASSIC } else { CONSUMER },
    }
}

/// Converts an assignment for the response. Omits deleted topics, which have no name and no consumers.
fn assignment(image: &Image, assignment: coordinators::group::Assignment) -> Assignment {
    let topic = |(topic_id, partitions)| {
        let topic_name = image.topic_by_id(topic_id)?.name.to_string();
        Some(TopicPartitions { topic_id, topic_name, partitions })
    };
    Assignment { topic_partitions: assignment.into_iter().filter_map(topic).collect() }
}
