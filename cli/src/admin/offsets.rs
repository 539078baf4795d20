//! Offset lookup by timestamp, including the special timestamps of ListOffsets.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, TopicPartition};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// The offset of the next record to be written.
pub(crate) const LATEST: i64 = -1;
/// The log start offset.
pub(crate) const EARLIEST: i64 = -2;
/// The record with the largest timestamp (KIP-734).
pub(crate) const MAX_TIMESTAMP: i64 = -3;
/// The first record on local storage (KIP-405).
pub(crate) const EARLIEST_LOCAL: i64 = -4;
/// The last record on tiered storage (KIP-1005).
pub(crate) const LATEST_TIERED: i64 = -5;
/// The first record that has not been uploaded to tiered storage yet (KIP-1023).
pub(crate) const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The offset or error of each partition. An offset of -1 means that no record matched.
pub(crate) type Found = BTreeMap<TopicPartition, Result<i64, ClientError>>;

/// Looks up each partition's offset for `timestamp`, which is in epoch milliseconds or one of the constants above.
///
/// # Errors
/// Fails if a request to a leader fails.
pub(crate) async fn at(
    cluster: &Cluster,
    places: impl IntoIterator<Item = TopicPartition>,
    timestamp: i64,
) -> Result<Found, ClientError> {
    let mut found = Found::new();
    let mut by_leader: BTreeMap<i32, BTreeMap<String, Vec<ListOffsetsPartition>>> = BTreeMap::new();
    let mut topics: BTreeMap<std::sync::Arc<str>, _> = BTreeMap::new();
    for place in places {
        if !topics.contains_key(&place.topic) {
            topics.insert(place.topic.clone(), cluster.topic(&place.topic).await?);
        }
        match topics[&place.topic].leader(place.partition) {
            Ok(leader) => {
                let partition =
                    ListOffsetsPartition { partition_index: place.partition, timestamp, ..Default::default() };
                by_leader.entry(leader).or_default().entry(place.topic.to_string()).or_default().push(partition);
            }
            Err(error) => {
                found.insert(place, Err(error));
            }
        }
    }
    for (leader, topics) in by_leader {
        let topic = |(name, partitions)| ListOffsetsTopic { name, partitions };
        let topics = topics.into_iter().map(topic).collect();
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        for topic in cluster.broker(leader).await?.send(&request).await?.topics {
            for partition in topic.partitions {
                let place = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                let result = ClientError::check(place.to_string(), partition.error_code, None);
                found.insert(place, result.map(|()| partition.offset));
            }
        }
    }
    Ok(found)
}
