//! ShareAcknowledge: acknowledges records without fetching more, and may close the share session.
//!
//! v2 adds the renewal of locks (KIP-1222).

use context::authorization::default_error;
use context::{Context, HandlerOutcome};
use partition::PartitionKey;
use protocol::ErrorCode;
use protocol::messages::share_acknowledge::*;
use state::acl::Operation;
use state::cluster::ApiError;

use super::acknowledgements::{CLOSE_EPOCH, OPEN_EPOCH, PendingAcknowledgements, WireBatch, WireBatches, moved_leader};
use super::{check_group, check_ids, error_fields};

/// Responds once the acknowledgements are durable.
pub(crate) async fn handle(
    context: Context,
    request: ShareAcknowledgeRequest,
) -> HandlerOutcome<ShareAcknowledgeResponse> {
    match apply(&context, request) {
        Ok((pending, lock_timeout_ms)) => {
            HandlerOutcome::defer(async move { response(&context, pending.results().await, lock_timeout_ms) })
        }
        Err(ApiError { error: error_code, message }) => HandlerOutcome::Respond(ShareAcknowledgeResponse {
            error_code,
            error_message: Some(message),
            ..Default::default()
        }),
    }
}

/// Applies the request. Also returns the group's lock duration.
fn apply(context: &Context, request: ShareAcknowledgeRequest) -> Result<(PendingAcknowledgements, i32), ApiError> {
    let (group_id, member_id) = (request.group_id.unwrap_or_default(), request.member_id.unwrap_or_default());
    check_group(context, Operation::Read, &group_id)?;
    check_ids(&group_id, &member_id)?;
    let sessions = context.broker.share_sessions();
    let session = match request.share_session_epoch {
        OPEN_EPOCH => Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH),
        CLOSE_EPOCH => sessions.remove(&group_id, &member_id),
        epoch => sessions.advance(&group_id, &member_id, epoch),
    };
    let (session, mut batches) = (session.map_err(default_error)?, WireBatches::new());
    for topic in request.topics {
        for partition in topic.partitions {
            let listed = partition.acknowledgement_batches.into_iter().map(|batch| WireBatch {
                first_offset: batch.first_offset,
                last_offset: batch.last_offset,
                types: batch.acknowledge_types,
            });
            batches.entry((topic.topic_id, partition.partition_index)).or_default().extend(listed);
        }
    }
    let settings = context.broker.share_partitions().settings(&group_id);
    let mut pending = PendingAcknowledgements::apply(context, &session, &settings, batches, request.is_renew_ack);
    if request.share_session_epoch == CLOSE_EPOCH {
        pending.close(&session);
    }
    Ok((pending, settings.lock_timeout_ms()))
}

fn response(
    context: &Context,
    results: Vec<(PartitionKey, Result<(), ApiError>)>,
    acquisition_lock_timeout_ms: i32,
) -> ShareAcknowledgeResponse {
    let mut response = ShareAcknowledgeResponse { acquisition_lock_timeout_ms, ..Default::default() };
    for (key @ (topic_id, partition_index), result) in results {
        let (error_code, error_message) = error_fields(result);
        let mut data = PartitionData { partition_index, error_code, error_message, ..Default::default() };
        if let Some(leader) = moved_leader(context, key, &[error_code]) {
            data.current_leader = LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
            if response.node_endpoints.iter().all(|known| known.node_id != leader.id) {
                let (host, port, rack) = (leader.host, i32::from(leader.port), leader.rack);
                response.node_endpoints.push(NodeEndpoint { node_id: leader.id, host, port, rack });
            }
        } else if error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
            data.current_leader = LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 };
        }
        match response.responses.last_mut() {
            Some(last) if last.topic_id == topic_id => last.partitions.push(data),
            _ => response.responses.push(ShareAcknowledgeTopicResponse { topic_id, partitions: vec![data] }),
        }
    }
    response
}
