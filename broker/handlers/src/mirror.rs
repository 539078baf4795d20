//! Mirror: the actions of `ottla mirror`, and the steps that brokers run for each other.

use bytes::Bytes;
use client::mirror::{Action, MirrorStatus, Verb};
use context::{Context, HandlerOutcome};
use protocol::ErrorCode;
use protocol::messages::mirror::*;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

/// Far more than three patterns need.
const ACTION_MAX_BYTES: usize = 256 << 10;

pub(crate) async fn handle(context: Context, request: MirrorRequest) -> HandlerOutcome<MirrorResponse> {
    HandlerOutcome::defer(async move {
        match Box::pin(execute(&context, &request)).await {
            Ok(result) => MirrorResponse { result, ..Default::default() },
            Err(ApiError { error: error_code, message }) => {
                MirrorResponse { error_code, error_message: Some(message), ..Default::default() }
            }
        }
    })
}

async fn execute(context: &Context, request: &MirrorRequest) -> Result<Bytes, ApiError> {
    let mirrors = context.broker.mirrors();
    if request.is_step {
        context.check_other_broker()?;
        return mirrors.run_encoded_step(&request.body).await;
    }
    let body = Some(&request.body).filter(|body| body.len() <= ACTION_MAX_BYTES);
    let action = body.and_then(|body| serde_json::from_slice::<Action>(body).ok());
    let is_change = action.as_ref().is_none_or(|action| action.verb != Verb::Describe);
    context.check_cluster(if is_change { Operation::Alter } else { Operation::Describe })?;
    let invalid = || ApiError::new(ErrorCode::INVALID_REQUEST, "The action is invalid, or its patterns are too long.");
    let mut described = mirrors.act(action.ok_or_else(invalid)?).await?;
    described.iter_mut().for_each(|status| hide_unauthorized(context, status));
    Ok(serde_json::to_vec(&described).unwrap_or_default().into())
}

/// Removes the topics and groups that the client may not describe, and says so.
fn hide_unauthorized(context: &Context, status: &mut MirrorStatus) {
    let mut is_partial = false;
    let mut is_visible = |resource: Resource<'_>| {
        let is_visible = context.authorize_quietly(Operation::Describe, resource);
        is_partial |= !is_visible;
        is_visible
    };
    status.topics.retain(|topic| is_visible(Resource::topic(&topic.name)));
    status.groups.retain(|group| is_visible(Resource::group(group)));
    status.local_groups.retain(|group| is_visible(Resource::group(group)));
    status.problems.retain(|problem| {
        problem.topic.as_ref().is_none_or(|topic| is_visible(Resource::topic(topic)))
            && problem.group.as_ref().is_none_or(|group| is_visible(Resource::group(group)))
    });
    if is_partial {
        let message =
            "some topics or groups are not shown; ask as a user with the Describe permission on them".to_owned();
        status.problems.push(client::mirror::Problem { message, ..Default::default() });
    }
}
