//! DeleteGroups: deletes empty groups and their offsets (KIP-229).
//!
//! v3 adds an error message, which Kafka sets only when a topology description plug-in fails (KIP-1331).

use std::collections::BTreeSet;

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse};
use protocol::ErrorCode;
use protocol::messages::DeleteGroupsRequest;
use protocol::messages::delete_groups::*;
use state::acl::{Operation, Resource};

/// Responds once the deletions are durable.
pub(crate) async fn handle(context: Context, request: DeleteGroupsRequest) -> HandlerOutcome<DeleteGroupsResponse> {
    let mut pending = Vec::with_capacity(request.groups_names.len());
    // A group that is listed twice is deleted once and gets one result.
    let mut seen = BTreeSet::new();
    for group_id in request.groups_names.into_iter().filter(|group_id| seen.insert(group_id.clone())) {
        let delete = GroupRequest::DeleteGroups(vec![group_id.clone()]);
        let receiver = async {
            context.check(Operation::Delete, Resource::group(&group_id))?;
            // A share group's delivery state goes first, so that a failed deletion can be repeated.
            super::share::delete_offsets::delete_all(&context, &group_id).await?;
            context.broker.groups().submit(&group_id, delete).await
        };
        let receiver = receiver.await;
        pending.push((group_id, receiver));
    }
    HandlerOutcome::defer(async move {
        let mut results = Vec::with_capacity(pending.len());
        for (group_id, receiver) in pending {
            let response = match receiver {
                Ok(receiver) => receiver.await,
                Err(code) => Err(code),
            };
            let error_code = match expect_response!(response, GroupResponse::DeleteGroups) {
                Ok(deleted) => deleted.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |(_, code)| *code),
                Err(code) => code,
            };
            results.push(DeletableGroupResult { group_id, error_code, error_message: None });
        }
        DeleteGroupsResponse { results, ..Default::default() }
    })
}
