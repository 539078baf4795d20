//! LeaveGroup: removes members at their own or an administrator's request.
//!
//! v3 adds batching and removal by instance id (KIP-345). v5 adds the reason (KIP-800).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, LeaveRequest, LeaveResponse, LeavingMember};
use protocol::ErrorCode;
use protocol::messages::LeaveGroupRequest;
use protocol::messages::leave_group::*;
use state::acl::{Operation, Resource};

/// Older versions remove one member and report its error at the top level.
const FIRST_BATCHED_VERSION: i16 = 3;

/// Responds once the removal is durable.
pub(crate) async fn handle(context: Context, request: LeaveGroupRequest) -> HandlerOutcome<LeaveGroupResponse> {
    if let Err(code) = context.check(Operation::Read, Resource::group(&request.group_id)) {
        return HandlerOutcome::Respond(error_response(code));
    }
    let version = context.version;
    let group_id = request.group_id.clone();
    let members = if version < FIRST_BATCHED_VERSION {
        vec![LeavingMember { member_id: request.member_id, group_instance_id: None, reason: None }]
    } else {
        let member = |member: MemberIdentity| LeavingMember {
            member_id: member.member_id,
            group_instance_id: member.group_instance_id,
            reason: member.reason,
        };
        request.members.into_iter().map(member).collect()
    };
    let leave = LeaveRequest { group_id: request.group_id, members };
    match context.broker.groups().submit(&group_id, GroupRequest::Leave(leave)).await {
        Err(code) => HandlerOutcome::Respond(error_response(code)),
        Ok(receiver) => HandlerOutcome::defer(async move {
            expect_response!(receiver.await, GroupResponse::Leave)
                .map_or_else(error_response, |reply| response(version, reply))
        }),
    }
}

fn error_response(error_code: ErrorCode) -> LeaveGroupResponse {
    LeaveGroupResponse { error_code, ..Default::default() }
}

fn response(version: i16, reply: LeaveResponse) -> LeaveGroupResponse {
    if version < FIRST_BATCHED_VERSION && reply.error.is_none() {
        return error_response(reply.members.first().map_or(ErrorCode::NONE, |member| member.error));
    }
    let members = reply.members.into_iter().map(|member| MemberResponse {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code: member.error,
    });
    LeaveGroupResponse { error_code: reply.error, members: members.collect(), ..Default::default() }
}
