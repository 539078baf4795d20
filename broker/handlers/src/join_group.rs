//! JoinGroup: joins a group and waits for the next generation.
//!
//! v1 adds the rebalance timeout (KIP-62), v4 required member ids (KIP-394), v5 static members (KIP-345), v7 the
//! protocol type, v8 the reason (KIP-800), and v9 `skip_assignment` (KIP-814).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, JoinRequest, JoinResponse};
use protocol::ErrorCode;
use protocol::messages::JoinGroupRequest;
use protocol::messages::join_group::*;
use state::acl::{Operation, Resource};

const FIRST_REBALANCE_TIMEOUT_VERSION: i16 = 1;
const FIRST_KNOWN_MEMBER_VERSION: i16 = 4;
/// The first version in which the protocol name is nullable.
const FIRST_NULL_PROTOCOL_VERSION: i16 = 7;
const FIRST_SKIP_ASSIGNMENT_VERSION: i16 = 9;

/// Responds when the rebalance completes.
pub(crate) async fn handle(context: Context, request: JoinGroupRequest) -> HandlerOutcome<JoinGroupResponse> {
    let version = context.version;
    if let Err(code) = context.check(Operation::Read, Resource::group(&request.group_id)) {
        return HandlerOutcome::Respond(error_response(version, String::new(), code));
    }
    let member_id = request.member_id.clone();
    let group_id = request.group_id.clone();
    let join = match to_coordinator_request(&context, request) {
        Ok(join) => join,
        Err(code) => return HandlerOutcome::Respond(error_response(version, member_id, code)),
    };
    match context.broker.groups().submit(&group_id, GroupRequest::Join(join)).await {
        Err(code) => HandlerOutcome::Respond(error_response(version, member_id, code)),
        Ok(receiver) => HandlerOutcome::defer(async move {
            expect_response!(receiver.await, GroupResponse::Join)
                .map_or_else(|code| error_response(version, member_id, code), |joined| response(version, joined))
        }),
    }
}

fn to_coordinator_request(context: &Context, request: JoinGroupRequest) -> Result<JoinRequest, ErrorCode> {
    let prefix = request.group_instance_id.as_deref().unwrap_or(&context.client_id);
    let unique = cluster::random_uuid()?;
    Ok(JoinRequest {
        fresh_member_id: format!("{prefix}-{unique}"),
        client_id: context.client_id.to_string(),
        client_host: context.client_host(),
        group_id: request.group_id,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: if context.version < FIRST_REBALANCE_TIMEOUT_VERSION {
            request.session_timeout_ms
        } else {
            request.rebalance_timeout_ms
        },
        protocol_type: request.protocol_type,
        protocols: request.protocols.into_iter().map(|protocol| (protocol.name, protocol.metadata)).collect(),
        require_known_member_id: context.version >= FIRST_KNOWN_MEMBER_VERSION,
        supports_skipping_assignment: context.version >= FIRST_SKIP_ASSIGNMENT_VERSION,
        reason: request.reason,
        topics: context.describable_topics(),
    })
}

fn error_response(version: i16, member_id: String, error_code: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code,
        generation_id: -1,
        protocol_name: no_protocol(version),
        member_id,
        ..Default::default()
    }
}

fn no_protocol(version: i16) -> Option<String> {
    (version < FIRST_NULL_PROTOCOL_VERSION).then(String::new)
}

fn response(version: i16, joined: JoinResponse) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code: joined.error,
        generation_id: joined.generation_id,
        protocol_type: joined.protocol_type,
        protocol_name: joined.protocol_name.or_else(|| no_protocol(version)),
        leader: joined.leader,
        skip_assignment: joined.skip_assignment,
        member_id: joined.member_id,
        members: joined
            .members
            .into_iter()
            .map(|member| JoinGroupResponseMember {
                member_id: member.member_id,
                group_instance_id: member.group_instance_id,
                metadata: member.metadata,
            })
            .collect(),
        ..Default::default()
    }
}
