//! Partition leader elections triggered by an operator.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, TopicPartition};
use protocol::messages::ElectLeadersRequest;
use protocol::messages::elect_leaders::{ElectLeadersResponse, TopicPartitions};

use super::TIMEOUT_MS;

/// The election type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionType {
    /// Elects the first replica in the assignment.
    Preferred,
    /// Elects any live replica, even one that is missing records.
    Unclean,
}

/// Elects leaders for `selected` and returns a result per partition. With `None`, selects all partitions, and returns
/// results only for those that needed an election.
pub async fn elect(
    cluster: &Cluster,
    kind: ElectionType,
    selected: Option<&[TopicPartition]>,
) -> Result<BTreeMap<TopicPartition, Result<(), ClientError>>, ClientError> {
    let by_topic = selected.map(|selected| {
        let mut by_topic: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic_partition in selected {
            by_topic.entry(topic_partition.topic.to_string()).or_default().push(topic_partition.partition);
        }
        by_topic.into_iter().map(|(topic, partitions)| TopicPartitions { topic, partitions }).collect()
    });
    let request = ElectLeadersRequest {
        election_type: match kind {
            ElectionType::Preferred => 0,
            ElectionType::Unclean => 1,
        },
        topic_partitions: by_topic,
        timeout_ms: TIMEOUT_MS,
    };
    let response = cluster.admin(&request, |response: &ElectLeadersResponse| response.error_code).await?;
    ClientError::check("the election", response.error_code, None)?;
    let mut results = BTreeMap::new();
    for topic in response.replica_election_results {
        for partition in topic.partition_result {
            let topic_partition = TopicPartition::new(topic.topic.as_str(), partition.partition_id);
            let result = ClientError::check(topic_partition.to_string(), partition.error_code, partition.error_message);
            results.insert(topic_partition, result);
        }
    }
    Ok(results)
}
