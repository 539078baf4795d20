//! Starts, cancels and lists partition reassignments.

use std::collections::BTreeMap;

use client::{ClientError, Connection, TopicPartition};
use ordered::CollectOrdered;
use protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsResponse, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::list_partition_reassignments::{
    ListPartitionReassignmentsResponse, ListPartitionReassignmentsTopics, OngoingPartitionReassignment,
};
use protocol::messages::{AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest};

use super::TIMEOUT_MS;

/// Starts reassignments, or cancels them where the replicas are `None`. Returns a result per partition.
pub async fn alter(
    connection: &Connection,
    reassignments: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
    allow_replication_factor_change: bool,
) -> Result<BTreeMap<TopicPartition, Result<(), ClientError>>, ClientError> {
    let mut topics: BTreeMap<String, Vec<ReassignablePartition>> = BTreeMap::new();
    for (topic_partition, replicas) in reassignments {
        let partition =
            ReassignablePartition { partition_index: topic_partition.partition, replicas: replicas.clone() };
        topics.entry(topic_partition.topic.to_string()).or_default().push(partition);
    }
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: TIMEOUT_MS,
        allow_replication_factor_change,
        topics: topics.into_iter().map(|(name, partitions)| ReassignableTopic { name, partitions }).collect(),
    };
    let response: AlterPartitionReassignmentsResponse = connection.send(&request).await?;
    ClientError::check("the reassignment", response.error_code, response.error_message)?;
    let mut results = BTreeMap::new();
    for topic in response.responses {
        for partition in topic.partitions {
            let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            let result = ClientError::check(topic_partition.to_string(), partition.error_code, partition.error_message);
            results.insert(topic_partition, result);
        }
    }
    Ok(results)
}

/// Lists the ongoing reassignments of the given partitions, or of all partitions if `None`.
pub async fn list(
    connection: &Connection,
    partitions: Option<&[TopicPartition]>,
) -> Result<BTreeMap<TopicPartition, OngoingPartitionReassignment>, ClientError> {
    let topics = partitions.map(|partitions| {
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic_partition in partitions {
            topics.entry(topic_partition.topic.to_string()).or_default().push(topic_partition.partition);
        }
        let topic = |(name, partition_indexes)| ListPartitionReassignmentsTopics { name, partition_indexes };
        topics.into_iter().map(topic).collect()
    });
    let request = ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics };
    let response: ListPartitionReassignmentsResponse = connection.send(&request).await?;
    ClientError::check("the reassignments", response.error_code, response.error_message)?;
    let reassignments = response.topics.into_iter().flat_map(|topic| {
        let topic_partition = move |index: i32| TopicPartition::new(topic.name.as_str(), index);
        topic.partitions.into_iter().map(move |partition| (topic_partition(partition.partition_index), partition))
    });
    Ok(reassignments.collect_map())
}
