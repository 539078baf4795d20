//! OffsetDelete: deletes a group's offsets for topics that it is not subscribed to (KIP-496).

use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, TopicPartitionIndexes};
use protocol::ErrorCode;
use protocol::messages::OffsetDeleteRequest;
use protocol::messages::offset_delete::*;
use state::acl::{Operation, Resource};

/// A topic and the result for each partition.
type TopicResult = (String, Vec<(i32, ErrorCode)>);

/// Responds once the deletion is durable.
pub(crate) async fn handle(context: Context, request: OffsetDeleteRequest) -> HandlerOutcome<OffsetDeleteResponse> {
    if let Err(error_code) = context.check(Operation::Delete, Resource::group(&request.group_id)) {
        return HandlerOutcome::Respond(OffsetDeleteResponse { error_code, ..Default::default() });
    }
    let image = context.broker.image();
    let (mut deletable, mut rejected) = (Vec::new(), Vec::new());
    for topic in request.topics {
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        if let Err(code) = context.check(Operation::Read, Resource::topic(&topic.name)) {
            rejected.push((topic.name, indexes.map(|index| (index, code)).collect()));
            continue;
        }
        let found = image.topic(&topic.name);
        let count = found.map_or(0, |found| found.partitions.len());
        let (existing, missing): (Vec<i32>, Vec<i32>) =
            indexes.partition(|index| usize::try_from(*index).is_ok_and(|index| index < count));
        if !missing.is_empty() {
            let missing = missing.into_iter().map(|index| (index, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            rejected.push((topic.name.clone(), missing.collect()));
        }
        if let Some(found) = found {
            deletable.push(TopicPartitionIndexes { name: topic.name, topic_id: found.id, partition_indexes: existing });
        }
    }
    let group_id = request.group_id.clone();
    let delete = coordinators::group::OffsetDeleteRequest { group_id: request.group_id, topics: deletable };
    match context.broker.groups().submit(&group_id, GroupRequest::OffsetDelete(delete)).await {
        Err(error_code) => HandlerOutcome::Respond(OffsetDeleteResponse { error_code, ..Default::default() }),
        Ok(receiver) => HandlerOutcome::defer(async move {
            match expect_response!(receiver.await, GroupResponse::OffsetDelete) {
                Ok(deleted) if deleted.error.is_none() => {
                    OffsetDeleteResponse { topics: merge(deleted.topics, rejected), ..Default::default() }
                }
                Ok(rejected) => OffsetDeleteResponse { error_code: rejected.error, ..Default::default() },
                Err(error_code) => OffsetDeleteResponse { error_code, ..Default::default() },
            }
        }),
    }
}

/// Merges processed and rejected partitions into one entry per topic.
fn merge(deleted: Vec<TopicResult>, rejected: Vec<TopicResult>) -> Vec<OffsetDeleteResponseTopic> {
    let mut topics: Vec<_> = deleted.into_iter().map(|(name, partitions)| topic_response(name, partitions)).collect();
    for (name, partitions) in rejected {
        let rejected = topic_response(name, partitions);
        match topics.iter_mut().find(|topic| topic.name == rejected.name) {
            Some(topic) => topic.partitions.extend(rejected.partitions),
            None => topics.push(rejected),
        }
    }
    topics
}

fn topic_response(name: String, partitions: Vec<(i32, ErrorCode)>) -> OffsetDeleteResponseTopic {
    let partitions = partitions
        .into_iter()
        .map(|(partition_index, error_code)| OffsetDeleteResponsePartition { partition_index, error_code });
    OffsetDeleteResponseTopic { name, partitions: partitions.collect() }
}
