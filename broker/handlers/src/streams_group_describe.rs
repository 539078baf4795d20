//! StreamsGroupDescribe: the state, topology, members and tasks of streams groups (KIP-1071).
//!
//! v1 adds the assignor's name and topology descriptions (KIP-1331), which Ottla does not store.

use context::Context;
use context::authorization::default_error;
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, Topics};
use protocol::ErrorCode;
use protocol::messages::streams_group_describe::*;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

use super::streams_group_heartbeat::check_group;

/// The statuses of a topology description.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;

pub(crate) async fn handle(context: Context, request: StreamsGroupDescribeRequest) -> StreamsGroupDescribeResponse {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        groups.push(match describe(&context, &group_id).await {
            Ok(group) => DescribedGroup {
                authorized_operations: context
                    .authorized_operations(request.include_authorized_operations, Resource::group(&group_id)),
                topology_description_status: if request.include_topology_description {
                    NOT_STORED
                } else {
                    NOT_REQUESTED
                },
                ..*group
            },
            Err(ApiError { error: error_code, message }) => {
                DescribedGroup { group_id, error_code, error_message: Some(message), ..Default::default() }
            }
        });
    }
    StreamsGroupDescribeResponse { groups, ..Default::default() }
}

async fn describe(context: &Context, group_id: &str) -> Result<Box<DescribedGroup>, ApiError> {
    check_group(context, Operation::Describe, group_id)?;
    if group_id.is_empty() {
        return Err(default_error(ErrorCode::INVALID_GROUP_ID));
    }
    let request = GroupRequest::StreamsDescribe(group_id.to_owned(), Topics::new(context.broker.image()));
    let response = context.broker.groups().submit(group_id, request).await.map_err(default_error)?;
    let group = expect_response!(response.await, GroupResponse::StreamsDescribe).map_err(default_error)??;
    for subtopology in group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()) {
        let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
        for name in subtopology
            .source_topics
            .iter()
            .chain(&subtopology.repartition_sink_topics)
            .chain(internal.map(|topic| &topic.name))
        {
            let message = "The described group uses topics that the client is not authorized to describe.";
            context.check(Operation::Describe, Resource::topic(name)).map_err(|code| ApiError::new(code, message))?;
        }
    }
    Ok(group)
}
