//! SyncGroup: distributes the group leader's assignments to the members.
//!
//! v3 adds static members (KIP-345), and v5 the protocol type and name (KIP-559).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, SyncRequest, Topics};
use protocol::ErrorCode;
use protocol::messages::SyncGroupRequest;
use protocol::messages::sync_group::*;
use state::acl::{Operation, Resource};

const FIRST_PROTOCOL_VERSION: i16 = 5;

/// Responds to a member once the group leader has sent the assignments.
pub(crate) async fn handle(context: Context, request: SyncGroupRequest) -> HandlerOutcome<SyncGroupResponse> {
    // v5 requires the protocol fields, so that a member with a different protocol is detected.
    let missing = request.protocol_type.is_none() || request.protocol_name.is_none();
    if context.version >= FIRST_PROTOCOL_VERSION && missing {
        return HandlerOutcome::Respond(error_response(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
    }
    if let Err(code) = context.check(Operation::Read, Resource::group(&request.group_id)) {
        return HandlerOutcome::Respond(error_response(code));
    }
    let group_id = request.group_id.clone();
    let sync = SyncRequest {
        group_id: request.group_id,
        generation_id: request.generation_id,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        protocol_type: request.protocol_type,
        protocol_name: request.protocol_name,
        assignments: request.assignments.into_iter().map(|a| (a.member_id, a.assignment)).collect(),
        topics: Topics::new(context.broker.image()),
    };
    match context.broker.groups().submit(&group_id, GroupRequest::Sync(sync)).await {
        Err(code) => HandlerOutcome::Respond(error_response(code)),
        Ok(receiver) => HandlerOutcome::defer(async move {
            match expect_response!(receiver.await, GroupResponse::Sync) {
                Ok(synced) => SyncGroupResponse {
                    error_code: synced.error,
                    protocol_type: synced.protocol_type,
                    protocol_name: synced.protocol_name,
                    assignment: synced.assignment,
                    ..Default::default()
                },
                Err(code) => error_response(code),
            }
        }),
    }
}

fn error_response(error_code: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { error_code, ..Default::default() }
}
