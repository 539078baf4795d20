//! Offset lookup with ListOffsets: earliest, latest or by timestamp.

use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

use crate::retry::Retries;
use crate::{ClientError, Cluster, TopicPartition};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// The oldest usable ListOffsets version. Version 0 returns lists of segment offsets instead of one offset.
const FIRST_VERSION: i16 = 1;

/// The position at which to start consuming.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartOffset {
    /// The log start offset.
    Earliest,
    /// The end of the log.
    Latest,
    /// The first record at or after this Unix time in milliseconds, or the end of the log if there is none.
    Time(i64),
    /// An explicit offset.
    At(i64),
}

/// Resolves `start` to an offset for each partition.
///
/// # Errors
/// The first partition error, after retries.
pub fn list_offsets<'a>(
    cluster: &'a Cluster,
    partitions: &'a [TopicPartition],
    start: StartOffset,
) -> BoxFuture<'a, Result<BTreeMap<TopicPartition, i64>, ClientError>> {
    Box::pin(async move {
        let timestamp = match start {
            StartOffset::At(offset) => return Ok(partitions.iter().cloned().map(|p| (p, offset)).collect_map()),
            StartOffset::Earliest => EARLIEST,
            StartOffset::Latest => LATEST,
            StartOffset::Time(timestamp_ms) => timestamp_ms.max(0),
        };
        let mut found = at_timestamp(cluster, partitions, timestamp).await?;
        let past_end: Vec<_> = found.iter().filter(|(_, offset)| **offset < 0).map(|(p, _)| p.clone()).collect();
        if !past_end.is_empty() {
            found.extend(at_timestamp(cluster, &past_end, LATEST).await?);
        }
        Ok(found)
    })
}

async fn at_timestamp(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let mut found = BTreeMap::new();
    let mut retries = Retries::default();
    loop {
        let missing: Vec<_> = partitions.iter().filter(|p| !found.contains_key(*p)).collect();
        if missing.is_empty() {
            return Ok(found);
        }
        if let Err(failure) = query_leaders(cluster, &missing, timestamp, &mut found).await {
            retries.after(failure).await?;
            missing.iter().for_each(|p| cluster.invalidate_topic(&p.topic));
        } else if let Some(omitted) = partitions.iter().find(|p| !found.contains_key(*p)) {
            return Err(ClientError::missing_partition(omitted));
        }
    }
}

/// Sends one request to each leader. Offsets already in `found` are kept if another partition fails.
async fn query_leaders(
    cluster: &Cluster,
    partitions: &[&TopicPartition],
    timestamp: i64,
    found: &mut BTreeMap<TopicPartition, i64>,
) -> Result<(), ClientError> {
    let mut by_leader: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        let leader = cluster.cached_topic(topic).await?.leader(*partition)?;
        by_leader.entry(leader).or_default().entry(topic).or_default().push(*partition);
    }
    for (leader, topics) in by_leader {
        let connection = cluster.broker(leader).await?;
        let version = connection.version_up_to::<ListOffsetsRequest>(i16::MAX)?;
        if version < FIRST_VERSION {
            return Err(ClientError::Unsupported { address: connection.address().into(), api: "ListOffsets v1" });
        }
        let response = connection.send_version(&request(topics, timestamp), version).await?;
        for topic in response.topics {
            let name: Arc<str> = topic.name.into();
            for partition in topic.partitions {
                let topic_partition = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                ClientError::check(topic_partition.to_string(), partition.error_code, None)?;
                found.insert(topic_partition, partition.offset);
            }
        }
    }
    Ok(())
}

fn request(topics: BTreeMap<&str, Vec<i32>>, timestamp: i64) -> ListOffsetsRequest {
    let partition =
        |partition_index| ListOffsetsPartition { partition_index, timestamp, ..ListOffsetsPartition::default() };
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name: name.into(),
        partitions: partitions.into_iter().map(partition).collect(),
    });
    ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() }
}
