//! ListPartitionReassignments: lists ongoing reassignments (KIP-455).

use std::sync::Arc;

use context::Context;
use protocol::messages::ListPartitionReassignmentsRequest;
use protocol::messages::list_partition_reassignments::*;
use state::acl::Operation;
use state::cluster::{ApiError, PartitionState, Topic};

/// Lists the reassignments of the requested partitions, or of all partitions. Omits partitions that are unknown or not
/// being reassigned.
pub(crate) async fn handle(
    context: Context,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(ApiError { error: error_code, message }) = context.check_cluster(Operation::Describe) {
        return ListPartitionReassignmentsResponse { error_code, error_message: Some(message), ..Default::default() };
    }
    let image = context.broker.image();
    let topics: Vec<OngoingTopicReassignment> = match request.topics {
        None => image.topics().filter_map(|topic| ongoing(topic, 0..topic.partition_count())).collect(),
        Some(requested) => {
            let topic_reassignments = |requested: ListPartitionReassignmentsTopics| {
                image.topic(&requested.name).and_then(|topic| ongoing(topic, requested.partition_indexes))
            };
            requested.into_iter().filter_map(topic_reassignments).collect()
        }
    };
    ListPartitionReassignmentsResponse { topics, ..Default::default() }
}

fn ongoing(topic: &Arc<Topic>, indexes: impl IntoIterator<Item = i32>) -> Option<OngoingTopicReassignment> {
    let reassignment = |index: i32| {
        let partition = topic.partition(index).filter(|partition| partition.is_reassigning())?;
        let PartitionState { replicas, adding, removing, .. } = partition.clone();
        let (adding_replicas, removing_replicas) = (adding, removing);
        Some(OngoingPartitionReassignment { partition_index: index, replicas, adding_replicas, removing_replicas })
    };
    let partitions: Vec<_> = indexes.into_iter().filter_map(reassignment).collect();
    (!partitions.is_empty()).then(|| OngoingTopicReassignment { name: topic.name.to_string(), partitions })
}
