//! AlterShareGroupOffsets: sets the start offsets of a share group without members, and creates the group if necessary.

use std::collections::BTreeMap;

use context::Context;
use context::authorization::default_error;
use coordinators::group::{ShareGroupOperation, Topics, UnstartedTopic};
use coordinators::share::ShareOperation;
use ordered::CollectOrdered;
use protocol::messages::alter_share_group_offsets::*;
use protocol::{ErrorCode, Uuid};
use share::mark_known;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;
use tracing::info;

use super::{check_group, error_fields, operate};

type TopicResult = AlterShareGroupOffsetsResponseTopic;
type PartitionResult = AlterShareGroupOffsetsResponsePartition;

/// Responds once the new offsets are durable.
pub(crate) async fn handle(context: Context, request: AlterShareGroupOffsetsRequest) -> AlterShareGroupOffsetsResponse {
    let mut response = AlterShareGroupOffsetsResponse::default();
    let altered = alter(&context, request).await.map(|topics| response.responses = topics);
    (response.error_code, response.error_message) = error_fields(altered);
    response
}

async fn alter(context: &Context, request: AlterShareGroupOffsetsRequest) -> Result<Vec<TopicResult>, ApiError> {
    let (group_id, image) = (request.group_id, context.broker.image());
    check_group(context, Operation::Read, &group_id)?;
    // If a partition is listed twice, the last offset wins.
    let (mut results, mut names, mut offsets) = (Vec::new(), Vec::new(), BTreeMap::new());
    for AlterShareGroupOffsetsRequestTopic { topic_name, partitions } in request.topics {
        let topic = context.check(Operation::Read, Resource::topic(&topic_name));
        let topic = topic.and_then(|()| image.topic(&topic_name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        let topic_id = topic.map_or(Uuid::ZERO, |topic| topic.id);
        names.extend(topic.ok().map(|_| topic_name.clone()));
        let partitions =
            partitions.into_iter().map(|AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }| {
                let found = topic
                    .and_then(|topic| topic.partition(partition_index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
                let accepted = found.map(|_| _ = offsets.insert((topic_id, partition_index), start_offset));
                let (error_code, error_message) = error_fields(accepted.map_err(default_error));
                PartitionResult { partition_index, error_code, error_message }
            });
        results.push(TopicResult { topic_name, topic_id, partitions: partitions.collect() });
    }
    let topics = Topics::new(image);
    let group = operate(context, &group_id, ShareGroupOperation::AddTopics(names.clone(), topics.clone())).await?;
    let reset = |start_offset: &i64| ShareOperation::Reset { state_epoch: group.epoch, start_offset: *start_offset };
    let (partitions, resets) = (context.broker.share_partitions(), offsets.iter().map(|(key, at)| (*key, reset(at))));
    let outcomes = partitions.coordinators().execute_all(&group_id, resets.collect()).await;
    let failures = offsets.keys().zip(outcomes).filter_map(|(key, outcome)| Some((*key, outcome.err()?))).collect_map();
    let has_offsets =
        |topic: &UnstartedTopic| offsets.range((topic.topic_id, 0)..=(topic.topic_id, i32::MAX)).count() > 0;
    let added = group.unstarted(&names, &topics).filter(|topic| !group.knows(topic.topic_id) && has_offsets(topic));
    if failures.is_empty() {
        mark_known(partitions, &group_id, added.collect()).await.map_err(default_error)?;
    }
    for topic in &mut results {
        for partition in &mut topic.partitions {
            if let Some(code) = failures.get(&(topic.topic_id, partition.partition_index)) {
                (partition.error_code, partition.error_message) = error_fields(Err(default_error(*code)));
            }
        }
    }
    info!(
        group = group_id,
        partitions = offsets.len() - failures.len(),
        client_id = &*context.client_id,
        "share group offsets reset"
    );
    Ok(results)
}
