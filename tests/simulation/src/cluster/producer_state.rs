//! Compares the replicas' producer state. Once a deletion or compaction has removed the records in which two replicas differed,
//! nothing else shows it, until the wrong one leads and drops a retry as a duplicate.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, TopicPartition};
use protocol::messages::describe_producers::{DescribeProducersRequest, TopicRequest};

use super::recovery::require;

/// A replica may lack a producer whose records were deleted before it fetched them.
pub(super) async fn compare(cluster: &Cluster, partition: &TopicPartition, isr: &[i32]) -> Result<(), ClientError> {
    let topics = vec![TopicRequest { name: partition.topic.to_string(), partition_indexes: vec![partition.partition] }];
    let (request, mut seen) = (DescribeProducersRequest { topics }, BTreeMap::new());
    for broker in isr {
        let response = cluster.broker(*broker).await?.send(&request).await?;
        for found in response.topics.iter().flat_map(|topic| &topic.partitions) {
            ClientError::check(partition.to_string(), found.error_code, None)?;
            for producer in found.active_producers.iter().filter(|producer| producer.last_sequence >= 0) {
                let (id, last) = (producer.producer_id, (producer.producer_epoch, producer.last_sequence));
                let (other, expected) = *seen.entry(id).or_insert((broker, last));
                let what = format!(
                    "producer {id} of {partition} is at {last:?} on node {broker}, and {expected:?} on {other}"
                );
                require(last == expected, what)?;
            }
        }
    }
    Ok(())
}
