//! DescribeTopicPartitions: paginated topic metadata (KIP-966).

use std::sync::Arc;

use context::Context;
use ordered::OrderBy;
use protocol::ErrorCode;
use protocol::messages::DescribeTopicPartitionsRequest;
use protocol::messages::describe_topic_partitions::*;
use state::acl::{Operation, Resource};
use state::cluster::Topic;

use super::reachable_brokers::ReachableBrokers;

/// The maximum number of partitions per response (`max.request.partition.size.limit`).
const MAX_PARTITIONS_PER_RESPONSE: usize = 2000;

/// Describes the requested topics, or all topics, in name order starting at the cursor.
pub(crate) async fn handle(
    context: Context,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let image = context.broker.image();
    let reachable = ReachableBrokers::for_client(&context, &image);
    let mut names: Vec<String> = request.topics.into_iter().map(|topic| topic.name).collect();
    let all = names.is_empty();
    if all {
        let is_visible = |name: &String| context.authorize_quietly(Operation::Describe, Resource::topic(name));
        names = image.topics().map(|topic| topic.name.to_string()).filter(is_visible).collect();
    }
    names.order();
    names.dedup();
    if let Some(cursor) = &request.cursor
        && (cursor.partition_index < 0 || !all && !names.contains(&cursor.topic_name))
    {
        return DescribeTopicPartitionsResponse {
            topics: names.into_iter().map(|name| error_result(name, ErrorCode::INVALID_REQUEST)).collect(),
            ..Default::default()
        };
    }

    let (start_topic, mut start_partition) =
        request.cursor.map_or((String::new(), 0), |cursor| (cursor.topic_name, cursor.partition_index));
    let mut remaining =
        usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, MAX_PARTITIONS_PER_RESPONSE);
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names.into_iter().filter(|name| **name >= *start_topic) {
        if *name != *start_topic {
            start_partition = 0;
        }
        if remaining == 0 {
            response.next_cursor = Some(Cursor { topic_name: name, partition_index: start_partition });
            break;
        }
        if !all && let Err(code) = context.check(Operation::Describe, Resource::topic(&name)) {
            response.topics.push(error_result(name, code));
            continue;
        }
        let operations = context.authorized_operations(true, Resource::topic(&name));
        let Some(topic) = image.topic(&name) else {
            response.topics.push(missing_topic_result(name, operations));
            continue;
        };
        let mut described = describe(topic, start_partition, remaining, &reachable);
        described.topic_authorized_operations = operations;
        remaining -= described.partitions.len();
        let next = start_partition + described.partitions.len() as i32;
        response.topics.push(described);
        if (next as usize) < topic.partitions.len() {
            response.next_cursor = Some(Cursor { topic_name: name, partition_index: next });
            break;
        }
    }
    response
}

fn missing_topic_result(name: String, topic_authorized_operations: i32) -> DescribeTopicPartitionsResponseTopic {
    if state::cluster::check_topic_name(&name).is_err() {
        return error_result(name, ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    DescribeTopicPartitionsResponseTopic {
        is_internal: state::cluster::is_internal(&name),
        topic_authorized_operations,
        ..error_result(name, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    }
}

fn error_result(name: String, error_code: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic { error_code, name: Some(name), ..Default::default() }
}

fn describe(
    topic: &Arc<Topic>,
    start: i32,
    limit: usize,
    reachable: &ReachableBrokers,
) -> DescribeTopicPartitionsResponseTopic {
    let partitions = topic.partitions.iter().enumerate().skip(usize::try_from(start).unwrap_or(0)).take(limit);
    DescribeTopicPartitionsResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: state::cluster::is_internal(&topic.name),
        partitions: partitions
            .map(|(index, partition)| {
                let (leader_id, error_code) = reachable.leader(partition);
                DescribeTopicPartitionsResponsePartition {
                    error_code,
                    partition_index: index as i32,
                    leader_id,
                    leader_epoch: partition.leader_epoch,
                    replica_nodes: partition.replicas.clone(),
                    isr_nodes: partition.isr.clone(),
                    eligible_leader_replicas: Some(partition.elr.clone()),
                    last_known_elr: Some(partition.last_known_elr.clone()),
                    offline_replicas: reachable.offline_replicas(partition),
                }
            })
            .collect(),
        ..Default::default()
    }
}
