//! DescribeShareGroupOffsets: the start offsets of share groups. v1 adds the lag (KIP-1226).

use std::collections::BTreeMap;

use protocol::messages::describe_share_group_offsets::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::ApiError;
use state::group::ShareGroupOperation;
use state::share::{ShareOperation, SharePartitionKey};

use super::{check_group, error_fields, operate};
use crate::context::Context;
use crate::handlers::authorization::default_error;
use crate::partition::PartitionKey;
use crate::share::end_offsets;

type RequestedTopic = DescribeShareGroupOffsetsRequestTopic;
type TopicResult = DescribeShareGroupOffsetsResponseTopic;
type PartitionResult = DescribeShareGroupOffsetsResponsePartition;

const FIRST_LAG_VERSION: i16 = 1;

pub(crate) async fn handle(
    context: Context,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for DescribeShareGroupOffsetsRequestGroup { group_id, topics } in request.groups {
        let mut result = DescribeShareGroupOffsetsResponseGroup::default();
        let described = describe(&context, &group_id, topics).await.map(|topics| result.topics = topics);
        (result.error_code, result.error_message) = error_fields(described);
        groups.push(DescribeShareGroupOffsetsResponseGroup { group_id, ..result });
    }
    DescribeShareGroupOffsetsResponse { groups, ..Default::default() }
}

async fn describe(
    context: &Context,
    group_id: &str,
    topics: Option<Vec<RequestedTopic>>,
) -> Result<Vec<TopicResult>, ApiError> {
    check_group(context, Operation::Describe, group_id)?;
    let topics = match topics {
        Some(topics) if super::is_valid_group_id(group_id) => topics,
        _ => visible_topics(context, group_id).await?,
    };
    let (image, mut results, mut keys) = (context.broker.image(), Vec::new(), Vec::new());
    for RequestedTopic { topic_name, partitions } in topics {
        let permitted = context.check(Operation::Describe, Resource::topic(&topic_name)).map_err(default_error);
        let topic = image.topic(&topic_name).filter(|_| permitted.is_ok());
        let (topic_id, (error_code, error_message)) =
            (topic.map_or(Uuid::ZERO, |topic| topic.id), error_fields(permitted));
        let existing = partitions.iter().filter(|index| topic.is_some_and(|topic| topic.partition(**index).is_some()));
        keys.extend(existing.map(|index| (topic_id, *index)));
        let not_started = PartitionResult { start_offset: -1, error_code, error_message, ..Default::default() };
        let partitions =
            partitions.into_iter().map(|partition_index| PartitionResult { partition_index, ..not_started.clone() });
        results.push(TopicResult { topic_name, topic_id, partitions: partitions.collect() });
    }
    let found = look_up(context, group_id, keys).await;
    for topic in &mut results {
        for partition in &mut topic.partitions {
            if let Some(found) = found.get(&(topic.topic_id, partition.partition_index)) {
                partition.clone_from(found);
            }
        }
    }
    Ok(results)
}

/// The group's topics that the client may describe. As in Kafka, an unknown group has none.
pub(super) async fn visible_topics(context: &Context, group_id: &str) -> Result<Vec<RequestedTopic>, ApiError> {
    let group = match operate(context, group_id, ShareGroupOperation::Describe).await {
        Err(error) if error.error == ErrorCode::GROUP_ID_NOT_FOUND => return Ok(Vec::new()),
        group => group?,
    };
    let image = context.broker.image();
    let visible = group.topics.into_iter().filter(|(topic_id, (name, _))| {
        image.topic_by_id(*topic_id).is_some() && context.authorize_quietly(Operation::Describe, Resource::topic(name))
    });
    Ok(visible
        .map(|(_, (topic_name, count))| RequestedTopic { topic_name, partitions: (0..count).collect() })
        .collect())
}

async fn look_up(
    context: &Context,
    group_id: &str,
    mut keys: Vec<PartitionKey>,
) -> BTreeMap<PartitionKey, PartitionResult> {
    keys.sort_unstable();
    keys.dedup();
    let operation = |&(topic_id, partition): &PartitionKey| {
        (SharePartitionKey { group_id: group_id.to_owned(), topic_id, partition }, ShareOperation::Describe)
    };
    let states =
        context.broker.share_partitions().coordinators().execute_all(keys.iter().map(operation).collect()).await;
    let ends =
        end_offsets(context.broker.cluster(), if context.version >= FIRST_LAG_VERSION { &keys } else { &[] }).await;
    let results = keys.into_iter().zip(states).map(|(key, state)| {
        let mut result = PartitionResult { partition_index: key.1, start_offset: -1, ..Default::default() };
        match state {
            Ok(state) => {
                (result.start_offset, result.leader_epoch) = (state.delivery.start_offset(), state.leader_epoch.max(0));
                let lag =
                    |end: &i64| (end - result.start_offset).saturating_sub(state.delivery.finished_count()).max(0);
                result.lag = ends.get(&key).filter(|_| state.delivery.is_started()).map_or(-1, lag);
            }
            Err(code) => (result.error_code, result.error_message) = error_fields(Err(default_error(code))),
        }
        (key, result)
    });
    results.collect()
}
