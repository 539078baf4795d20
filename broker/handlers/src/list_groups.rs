//! ListGroups: the groups that this broker coordinates.
//!
//! v4 adds states (KIP-518) and v5 types (KIP-848).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, ListRequest};
use protocol::ErrorCode;
use protocol::messages::ListGroupsRequest;
use protocol::messages::list_groups::*;
use state::acl::{Operation, Resource};

/// Lists the groups of all local coordinators that the client may describe.
pub(crate) async fn handle(context: Context, request: ListGroupsRequest) -> HandlerOutcome<ListGroupsResponse> {
    let list = ListRequest { states_filter: request.states_filter, types_filter: request.types_filter };
    let groups = context.broker.groups();
    let receivers = groups.submit_to_all(|| GroupRequest::List(list.clone())).await;
    HandlerOutcome::defer(async move {
        let can_describe_all = context.authorize_quietly(Operation::Describe, Resource::CLUSTER);
        let is_visible = |group_id: &str| {
            can_describe_all || context.authorize_quietly(Operation::Describe, Resource::group(group_id))
        };
        let mut response = ListGroupsResponse::default();
        for receiver in receivers {
            match expect_response!(receiver.await, GroupResponse::List) {
                Ok(listed) => {
                    let visible = listed.into_iter().filter(|group| is_visible(&group.group_id));
                    response.groups.extend(visible.map(|group| ListedGroup {
                        group_id: group.group_id,
                        protocol_type: group.protocol_type,
                        group_state: group.state.to_owned(),
                        group_type: group.group_type.to_owned(),
                    }));
                }
                // Not an error: this coordinator's groups have moved to another broker, which lists them.
                Err(ErrorCode::NOT_COORDINATOR) => {}
                Err(code) => response.error_code = code,
            }
        }
        // Encoding copies the list, and the pages of the previous response may have been freed only by now.
        context.broker.memory().will_allocate(response.groups.iter().map(|listed| listed.group_id.len()).sum());
        response
    })
}
