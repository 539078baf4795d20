//! ShareGroupHeartbeat: joins, stays in or leaves a share group.

use std::sync::Arc;

use context::Broker;
use context::authorization::default_error;
use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, ShareHeartbeatRequest, ShareHeartbeatResponse, Topics};
use protocol::ErrorCode;
use protocol::messages::share_group_heartbeat::*;
use share::{StartFailure, save_start_offsets};
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

use super::{check_group, check_ids, invalid_request};

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

/// Handles a heartbeat. If it changes the group, the response waits until the change is durable. An
/// assignment also waits for its start offsets.
pub(crate) async fn handle(
    context: Context,
    request: ShareGroupHeartbeatRequest,
) -> HandlerOutcome<ShareGroupHeartbeatResponse> {
    if let Err(error) = validate(&context, &request) {
        return HandlerOutcome::Respond(error_response(error));
    }
    let (broker, group_id, member_id) = (&context.broker, request.group_id, request.member_id);
    let settings = broker.share_partitions().settings(&group_id);
    let heartbeat = ShareHeartbeatRequest {
        group_id: group_id.clone(),
        member_id: member_id.clone(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id,
        topic_names: request.subscribed_topic_names,
        client_id: context.client_id.to_string(),
        client_host: context.client_host(),
        topics: Topics::new(broker.image()),
        session_timeout_ms: settings.session_timeout_ms,
        max_size: broker.config().share.max_group_size,
    };
    let (broker, mut leave) = (Arc::clone(broker), heartbeat.clone());
    leave.member_epoch = LEAVE_EPOCH;
    let submitted = broker.groups().submit(&group_id, GroupRequest::ShareHeartbeat(Box::new(heartbeat))).await;
    HandlerOutcome::defer(async move {
        let reply = async {
            let reply = async { expect_response!(submitted?.await, GroupResponse::ShareHeartbeat) };
            let reply = reply.await.map_err(default_error)??;
            if reply.has_unstarted_topics {
                start_topics(broker, leave, reply.assignment.is_some()).await?;
            }
            Ok(reply)
        };
        match reply.await {
            Ok(reply) => response(reply, member_id, settings.heartbeat_interval_ms),
            Err(error) => error_response(error),
        }
    })
}

/// Saves the start offsets of a member's topics. `leave` is the heartbeat that removes the member if they do not fit.
async fn start_topics(broker: Arc<Broker>, leave: ShareHeartbeatRequest, must_wait: bool) -> Result<(), ApiError> {
    let partitions = Arc::clone(broker.share_partitions());
    let (group_id, member_id) = (leave.group_id.clone(), leave.member_id.clone());
    let saving = tokio::spawn(async move { save_start_offsets(&partitions, &group_id, &member_id, must_wait).await });
    if !must_wait {
        return Ok(());
    }
    match saving.await.unwrap_or(Err(StartFailure::Unavailable)) {
        Ok(()) => Ok(()),
        Err(StartFailure::Unavailable) => {
            let message = "The group's start offsets are not saved yet. Check the ISR of __share_group_state.";
            Err(ApiError::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, message))
        }
        Err(StartFailure::NoMemory) => {
            let group_id = leave.group_id.clone();
            // If this fails, the member's session expires instead.
            if let Ok(left) = broker.groups().submit(&group_id, GroupRequest::ShareHeartbeat(Box::new(leave))).await {
                let _ = left.await;
            }
            let message = "The broker has no memory for the group's state in all partitions of its topics. Raise \
                           ottla.memory.limit, or delete unused share groups.";
            Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
        }
    }
}

fn validate(context: &Context, request: &ShareGroupHeartbeatRequest) -> Result<(), ApiError> {
    check_group(context, Operation::Read, &request.group_id)?;
    let names = request.subscribed_topic_names.as_deref().unwrap_or_default();
    names
        .iter()
        .try_for_each(|name| context.check(Operation::Describe, Resource::topic(name)))
        .map_err(default_error)?;
    check_ids(&request.group_id, &request.member_id)?;
    match request.member_epoch {
        _ if request.rack_id.as_deref() == Some("") => Err(invalid_request("RackId can't be empty.")),
        JOIN_EPOCH if names.is_empty() => Err(invalid_request("SubscribedTopicNames must be set in first request.")),
        epoch if epoch < LEAVE_EPOCH => Err(invalid_request("MemberEpoch is invalid.")),
        _ => Ok(()),
    }
}

fn error_response(error: ApiError) -> ShareGroupHeartbeatResponse {
    ShareGroupHeartbeatResponse { error_code: error.error, error_message: Some(error.message), ..Default::default() }
}

fn response(reply: ShareHeartbeatResponse, member_id: String, interval_ms: i32) -> ShareGroupHeartbeatResponse {
    let topic = |(topic_id, partitions)| TopicPartitions { topic_id, partitions };
    let assignment =
        reply.assignment.map(|topics| Assignment { topic_partitions: topics.into_iter().map(topic).collect() });
    ShareGroupHeartbeatResponse {
        member_id: Some(member_id),
        member_epoch: reply.member_epoch,
        heartbeat_interval_ms: if reply.member_epoch == LEAVE_EPOCH { 0 } else { interval_ms },
        assignment,
        ..Default::default()
    }
}
