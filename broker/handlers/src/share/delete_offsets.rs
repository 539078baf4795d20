//! DeleteShareGroupOffsets: deletes the delivery state of a share group without members, topic by topic.
//!
//! The group lists a topic until all of its state is deleted, so repeating a failed request finishes the deletion.

use std::collections::BTreeSet;

use context::Context;
use context::authorization::default_error;
use coordinators::group::ShareGroupOperation;
use coordinators::share::ShareOperation;
use protocol::messages::delete_share_group_offsets::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

use super::{check_group, error_fields, operate};

type TopicResult = DeleteShareGroupOffsetsResponseTopic;

/// Responds once the deletions are durable.
pub(crate) async fn handle(
    context: Context,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let mut response = DeleteShareGroupOffsetsResponse::default();
    let deleted = delete(&context, request).await.map(|topics| response.responses = topics);
    (response.error_code, response.error_message) = error_fields(deleted);
    response
}

async fn delete(context: &Context, request: DeleteShareGroupOffsetsRequest) -> Result<Vec<TopicResult>, ApiError> {
    let group_id = &request.group_id;
    check_group(context, Operation::Delete, group_id)?;
    let group = operate(context, group_id, ShareGroupOperation::Describe).await?;
    group.check_empty()?;
    let (image, mut results, mut deleted) = (context.broker.image(), Vec::new(), BTreeSet::new());
    for DeleteShareGroupOffsetsRequestTopic { topic_name } in request.topics {
        let topic = context.check(Operation::Read, Resource::topic(&topic_name));
        let topic_id =
            topic.and_then(|()| Ok(image.topic(&topic_name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.id));
        let result = match topic_id {
            Err(code) => Err(default_error(code)),
            Ok(topic_id) if deleted.contains(&topic_id) => Ok(()),
            Ok(topic_id) if group.topics.contains_key(&topic_id) => {
                let result = delete_state(context, group_id, [topic_id]).await;
                result.map(|()| _ = deleted.insert(topic_id)).map_err(default_error)
            }
            Ok(_) => {
                Err(ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "There is no offset information to delete."))
            }
        };
        let (error_code, error_message) = error_fields(result);
        results.push(TopicResult { topic_name, topic_id: topic_id.unwrap_or(Uuid::ZERO), error_code, error_message });
    }
    operate(context, group_id, ShareGroupOperation::RemoveTopics(deleted)).await?;
    Ok(results)
}

/// Prepares DeleteGroups: deletes all delivery state of `group_id`, if it names a share group.
///
/// # Errors
/// `NON_EMPTY_GROUP`, or the error code of an unavailable coordinator.
pub(crate) async fn delete_all(context: &Context, group_id: &str) -> Result<(), ErrorCode> {
    match operate(context, group_id, ShareGroupOperation::Describe).await {
        Ok(group) => {
            group.check_empty().map_err(|error| error.error)?;
            delete_state(context, group_id, group.topics.into_keys()).await
        }
        Err(ApiError { error: ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::INVALID_GROUP_ID, .. }) => Ok(()),
        Err(error) => Err(error.error),
    }
}

async fn delete_state(
    context: &Context,
    group_id: &str,
    topic_ids: impl IntoIterator<Item = Uuid>,
) -> Result<(), ErrorCode> {
    let (image, mut deletions) = (context.broker.image(), Vec::new());
    for topic in topic_ids.into_iter().filter_map(|topic_id| image.topic_by_id(topic_id)) {
        deletions.extend((0..topic.partition_count()).map(|partition| ((topic.id, partition), ShareOperation::Delete)));
    }
    let results = context.broker.share_partitions().coordinators().execute_all(group_id, deletions).await;
    // The state of a topic that was deleted meanwhile is removed with the topic.
    let mut errors = results.into_iter().filter_map(Result::err);
    errors.find(|code| *code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).map_or(Ok(()), Err)
}
