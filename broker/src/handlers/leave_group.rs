//! LeaveGroup: removes members at their own or an administrator's request.
//!
//! v3 adds batching and removal by instance id (KIP-345). v5 adds the reason (KIP-800).

use protocol::ErrorCode;
use protocol::messages::LeaveGroupRequest;
use protocol::messages::leave_group::*;
use state::acl::{Operation, Resource};
use state::group::{GroupRequest, GroupResponse, LeaveRequest, LeaveResponse, LeavingMember};

use crate::context::{Context, Later};
use crate::coordinator::expected;

/// Older versions remove one member and report its error at the top level.
const FIRST_BATCHED_VERSION: i16 = 3;

/// Responds once the removal is durable.
pub(crate) async fn handle(context: Context, request: LeaveGroupRequest) -> Later<LeaveGroupResponse> {
    if let Err(code) = context.check(Operation::Read, Resource::group(&request.group_id)) {
        return Later::Now(failed(code));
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
        Err(code) => Later::Now(failed(code)),
        Ok(receiver) => Later::wait(async move {
            expected!(receiver.await, GroupResponse::Leave).map_or_else(failed, |left| response(version, left))
        }),
    }
}

fn failed(error_code: ErrorCode) -> LeaveGroupResponse {
    LeaveGroupResponse { error_code, ..Default::default() }
}

fn response(version: i16, left: LeaveResponse) -> LeaveGroupResponse {
    if version < FIRST_BATCHED_VERSION && left.error.is_none() {
        return failed(left.members.first().map_or(ErrorCode::NONE, |member| member.error));
    }
    let members = left.members.into_iter().map(|member| MemberResponse {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code: member.error,
    });
    LeaveGroupResponse { error_code: left.error, members: members.collect(), ..Default::default() }
}
