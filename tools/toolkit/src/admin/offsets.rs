//! Offset lookup by timestamp, including the special timestamps of ListOffsets.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, Connection, TopicPartition};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// The offset of the next record to be written.
pub const LATEST: i64 = -1;
/// The log start offset.
pub const EARLIEST: i64 = -2;
/// The record with the largest timestamp (KIP-734).
pub const MAX_TIMESTAMP: i64 = -3;
/// The first record on local storage (KIP-405).
pub const EARLIEST_LOCAL: i64 = -4;
/// The last record on tiered storage (KIP-1005).
pub const LATEST_TIERED: i64 = -5;
/// The first record that has not been uploaded to tiered storage yet (KIP-1023).
pub const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The offset or error of each partition. An offset of -1 means that no record matched.
pub type OffsetResults = BTreeMap<TopicPartition, Result<i64, ClientError>>;

/// Looks up each partition's offset for `timestamp`, which is in epoch milliseconds or one of the constants above.
///
/// # Errors
/// Fails if a request to a leader fails.
pub async fn for_timestamp(
    cluster: &Cluster,
    topic_partitions: impl IntoIterator<Item = TopicPartition>,
    timestamp: i64,
) -> Result<OffsetResults, ClientError> {
    let mut found = OffsetResults::new();
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    let mut topics: BTreeMap<std::sync::Arc<str>, _> = BTreeMap::new();
    for topic_partition in topic_partitions {
        if !topics.contains_key(&topic_partition.topic) {
            topics.insert(topic_partition.topic.clone(), cluster.topic(&topic_partition.topic).await?);
        }
        match topics[&topic_partition.topic].leader(topic_partition.partition) {
            Ok(leader) => by_leader.entry(leader).or_default().push(topic_partition),
            Err(error) => {
                found.insert(topic_partition, Err(error));
            }
        }
    }
    for (leader, partitions) in by_leader {
        found.extend(on_leader(&*cluster.broker(leader).await?, &partitions, timestamp).await?);
    }
    Ok(found)
}

/// Like [`for_timestamp`], with one request to the leader of all `partitions`.
pub(super) async fn on_leader(
    leader: &Connection,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Result<OffsetResults, ClientError> {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        let requested = ListOffsetsPartition { partition_index: *partition, timestamp, ..Default::default() };
        topics.entry(topic).or_default().push(requested);
    }
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic { name: name.into(), partitions });
    let request = ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() };
    let mut found = OffsetResults::new();
    for topic in leader.send(&request).await?.topics {
        for partition in topic.partitions {
            let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            let result = ClientError::check(topic_partition.to_string(), partition.error_code, None);
            found.insert(topic_partition, result.map(|()| partition.offset));
        }
    }
    Ok(found)
}
