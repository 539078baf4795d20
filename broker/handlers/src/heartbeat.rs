//! Heartbeat: keeps a member's session alive and reports rebalances.
//!
//! v3 adds static members (KIP-345).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse};
use protocol::ErrorCode;
use protocol::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use state::acl::{Operation, Resource};

/// Passes the heartbeat to the group coordinator, which responds without waiting for its log to be committed.
pub(crate) async fn handle(context: Context, request: HeartbeatRequest) -> HandlerOutcome<HeartbeatResponse> {
    if let Err(code) = context.check(Operation::Read, Resource::group(&request.group_id)) {
        return HandlerOutcome::Respond(response(code));
    }
    let group_id = request.group_id.clone();
    let heartbeat = coordinators::group::HeartbeatRequest {
        group_id: request.group_id,
        generation_id: request.generation_id,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
    };
    match context.broker.groups().submit(&group_id, GroupRequest::Heartbeat(heartbeat)).await {
        Err(code) => HandlerOutcome::Respond(response(code)),
        Ok(receiver) => HandlerOutcome::defer(async move {
            response(expect_response!(receiver.await, GroupResponse::Heartbeat).unwrap_or_else(|code| code))
        }),
    }
}

fn response(error_code: ErrorCode) -> HeartbeatResponse {
    HeartbeatResponse { error_code, ..Default::default() }
}
