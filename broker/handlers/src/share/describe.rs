//! ShareGroupDescribe: the state, members and assignments of share groups.

use context::Context;
use coordinators::group::{ShareGroupOperation, ShareMember};
use protocol::messages::share_group_describe::*;
use state::acl::{Operation, Resource};
use state::cluster::{ApiError, Image};

use super::{check_group, operate};
use crate::consumer_group_describe::UNAUTHORIZED_TOPICS_MESSAGE;

const ASSIGNOR: &str = "simple";

pub(crate) async fn handle(context: Context, request: ShareGroupDescribeRequest) -> ShareGroupDescribeResponse {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        groups.push(match describe(&context, &group_id, request.include_authorized_operations).await {
            Ok(group) => DescribedGroup { group_id, ..group },
            Err(ApiError { error: error_code, message }) => {
                DescribedGroup { group_id, error_code, error_message: Some(message), ..Default::default() }
            }
        });
    }
    ShareGroupDescribeResponse { groups, ..Default::default() }
}

async fn describe(context: &Context, group_id: &str, wants_operations: bool) -> Result<DescribedGroup, ApiError> {
    check_group(context, Operation::Describe, group_id)?;
    let group = operate(context, group_id, ShareGroupOperation::Describe).await?;
    let (image, group_state) = (context.broker.image(), group.state().to_owned());
    let members: Vec<Member> =
        group.members.into_iter().map(|(id, member)| describe_member(&image, id, member)).collect();
    for member in &members {
        let assigned = member.assignment.topic_partitions.iter().map(|topic| &topic.topic_name);
        for name in member.subscribed_topic_names.iter().chain(assigned) {
            let denied = |code| ApiError::new(code, UNAUTHORIZED_TOPICS_MESSAGE);
            context.check(Operation::Describe, Resource::topic(name)).map_err(denied)?;
        }
    }
    Ok(DescribedGroup {
        group_state,
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: ASSIGNOR.to_owned(),
        members,
        authorized_operations: context.authorized_operations(wants_operations, Resource::group(group_id)),
        ..Default::default()
    })
}

fn describe_member(image: &Image, member_id: String, member: ShareMember) -> Member {
    let topic = |(topic_id, partitions)| {
        Some(TopicPartitions { topic_id, topic_name: image.topic_by_id(topic_id)?.name.to_string(), partitions })
    };
    Member {
        member_id,
        rack_id: member.metadata.rack_id,
        member_epoch: member.current.epoch,
        client_id: member.metadata.client_id,
        client_host: member.metadata.client_host,
        subscribed_topic_names: member.metadata.topic_names,
        assignment: Assignment { topic_partitions: member.current.partitions.into_iter().filter_map(topic).collect() },
    }
}
