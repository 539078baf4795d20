//! DescribeShareGroupOffsets: the start offsets of share groups. v1 adds the lag (KIP-1226).

use std::collections::BTreeMap;

use context::Context;
use context::authorization::default_error;
use coordinators::group::{ShareGroup, ShareGroupOperation};
use ordered::{CollectOrdered, OrderBy};
use partition::PartitionKey;
use protocol::messages::describe_share_group_offsets::*;
use protocol::{ErrorCode, Uuid};
use share::{PartitionProgress, read_progress};
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

use super::{check_group, error_fields, operate};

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
    let (group, topics) = match topics {
        // Any broker answers for listed partitions, so the group may be out of reach.
        Some(topics) if super::is_valid_group_id(group_id) => {
            (find(context, group_id).await.unwrap_or_default(), topics)
        }
        _ => {
            let group = find(context, group_id).await?;
            let topics = visible_topics(context, &group);
            (group, topics)
        }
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
    let found = look_up(context, group_id, &group, keys).await;
    for topic in &mut results {
        for partition in &mut topic.partitions {
            if let Some(found) = found.get(&(topic.topic_id, partition.partition_index)) {
                partition.clone_from(found);
            }
        }
    }
    Ok(results)
}

/// As in Kafka, an unknown group is described like one without topics.
pub(super) async fn find(context: &Context, group_id: &str) -> Result<ShareGroup, ApiError> {
    match operate(context, group_id, ShareGroupOperation::Describe).await {
        Err(error) if error.error == ErrorCode::GROUP_ID_NOT_FOUND => Ok(ShareGroup::default()),
        group => group,
    }
}

/// The group's topics that the client may describe.
pub(super) fn visible_topics(context: &Context, group: &ShareGroup) -> Vec<RequestedTopic> {
    let image = context.broker.image();
    let topics = group.topics.keys().filter_map(|topic_id| image.topic_by_id(*topic_id));
    let visible = topics.filter(|topic| context.authorize_quietly(Operation::Describe, Resource::topic(&topic.name)));
    let all_partitions = visible.map(|topic| RequestedTopic {
        topic_name: topic.name.to_string(),
        partitions: (0..topic.partition_count()).collect(),
    });
    all_partitions.collect()
}

async fn look_up(
    context: &Context,
    group_id: &str,
    group: &ShareGroup,
    mut keys: Vec<PartitionKey>,
) -> BTreeMap<PartitionKey, PartitionResult> {
    keys.order();
    keys.dedup();
    let needs_lag = context.version >= FIRST_LAG_VERSION;
    let found = read_progress(context.broker.share_partitions(), group_id, group, &keys, needs_lag).await;
    let results = keys.into_iter().zip(found).map(|(key, progress)| {
        let mut result = PartitionResult { partition_index: key.1, start_offset: -1, ..Default::default() };
        match progress {
            Ok(PartitionProgress { start_offset, leader_epoch, lag, .. }) => {
                (result.start_offset, result.leader_epoch, result.lag) =
                    (start_offset, leader_epoch, lag.unwrap_or(-1));
            }
            Err(code) => (result.error_code, result.error_message) = error_fields(Err(default_error(code))),
        }
        (key, result)
    });
    results.collect_map()
}
