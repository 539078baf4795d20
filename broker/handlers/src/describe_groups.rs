//! DescribeGroups: state, members and assignments.
//!
//! v3 adds authorized operations, v4 static members, and v6 GROUP_ID_NOT_FOUND for an unknown group (KIP-1043).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{ClassicGroupState, GroupRequest, GroupResponse};
use protocol::ErrorCode;
use protocol::messages::DescribeGroupsRequest;
use protocol::messages::describe_groups::*;
use state::acl::{Operation, Resource};

const FIRST_NOT_FOUND_VERSION: i16 = 6;

/// Describes each group. An unknown group has the state Dead.
pub(crate) async fn handle(context: Context, request: DescribeGroupsRequest) -> HandlerOutcome<DescribeGroupsResponse> {
    let mut pending = Vec::with_capacity(request.groups.len());
    for group_id in request.groups {
        let describe = GroupRequest::Describe(vec![group_id.clone()]);
        let receiver = match context.check(Operation::Describe, Resource::group(&group_id)) {
            Ok(()) => context.broker.groups().submit(&group_id, describe).await,
            Err(code) => Err(code),
        };
        pending.push((group_id, receiver));
    }
    let wants_operations = request.include_authorized_operations;
    HandlerOutcome::defer(async move {
        let mut groups = Vec::with_capacity(pending.len());
        for (group_id, receiver) in pending {
            let response = match receiver {
                Ok(receiver) => receiver.await,
                Err(code) => Err(code),
            };
            groups.push(match expect_response!(response, GroupResponse::Describe) {
                Ok(described) => match described.into_iter().next() {
                    Some(group) => {
                        let operations = context.authorized_operations(wants_operations, Resource::group(&group_id));
                        describe(context.version, group, operations)
                    }
                    None => error_result(group_id, ErrorCode::UNKNOWN_SERVER_ERROR),
                },
                Err(code) => error_result(group_id, code),
            });
        }
        DescribeGroupsResponse { groups, ..Default::default() }
    })
}

fn error_result(group_id: String, error_code: ErrorCode) -> DescribedGroup {
    DescribedGroup { error_code, group_id, ..Default::default() }
}

fn describe(version: i16, group: coordinators::group::DescribedGroup, authorized_operations: i32) -> DescribedGroup {
    let missing = group.state == ClassicGroupState::Dead && version >= FIRST_NOT_FOUND_VERSION;
    let members = group.members.into_iter().map(|member| DescribedGroupMember {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        client_id: member.client_id,
        client_host: member.client_host,
        member_metadata: member.metadata,
        member_assignment: member.assignment,
    });
    DescribedGroup {
        error_code: if missing { ErrorCode::GROUP_ID_NOT_FOUND } else { ErrorCode::NONE },
        error_message: missing.then(|| format!("Group {} not found.", group.group_id)),
        group_id: group.group_id,
        group_state: group.state.to_string(),
        protocol_type: group.protocol_type,
        protocol_data: group.protocol_data,
        members: members.collect(),
        authorized_operations: if missing { i32::MIN } else { authorized_operations },
    }
}
