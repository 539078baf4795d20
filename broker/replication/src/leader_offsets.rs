//! Looks up the leader's log start and end offsets after a follower gets OFFSET_OUT_OF_RANGE.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use client::{ClientError, Connection};
use ordered::CollectOrdered;
use partition::{FetchPosition, FetchedPartition, Partition};
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use state::replica::LeaderResponse;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Asks the leader for each partition's log start and end offsets. A partition whose query is rejected keeps its
/// position and is fetched again.
///
/// # Errors
/// Fails if the leader does not respond.
pub(super) async fn fetch_log_ranges(
    connection: &Connection,
    node_id: i32,
    out_of_range: Vec<(Arc<Partition>, FetchPosition)>,
) -> Result<Vec<FetchedPartition>, ClientError> {
    let starts = list_offsets(connection, node_id, &out_of_range, EARLIEST).await?;
    let ends = list_offsets(connection, node_id, &out_of_range, LATEST).await?;
    let response = |partition: &Partition| {
        let key = (partition.topic().to_owned(), partition.key().1);
        Some(LeaderResponse::OutOfRange { log_start: *starts.get(&key)?, log_end: *ends.get(&key)? })
    };
    let found = out_of_range.into_iter().map(|(partition, position)| {
        // The fallback for a rejected query: a range that contains every offset, so that the follower changes nothing.
        let unbounded = LeaderResponse::OutOfRange { log_start: 0, log_end: i64::MAX };
        let response = response(&partition).unwrap_or(unbounded);
        FetchedPartition::new(partition, position, response, Bytes::new())
    });
    Ok(found.collect())
}

async fn list_offsets(
    connection: &Connection,
    node_id: i32,
    out_of_range: &[(Arc<Partition>, FetchPosition)],
    timestamp: i64,
) -> Result<BTreeMap<(String, i32), i64>, ClientError> {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (partition, position) in out_of_range {
        topics.entry(partition.topic()).or_default().push(ListOffsetsPartition {
            partition_index: partition.key().1,
            current_leader_epoch: position.fetch.leader_epoch,
            timestamp,
            ..Default::default()
        });
    }
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic { name: name.into(), partitions });
    let request = ListOffsetsRequest { replica_id: node_id, topics: topics.collect(), ..Default::default() };
    let response = connection.send(&request).await?;
    let found = response.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        let succeeded = topic.partitions.into_iter().filter(|partition| partition.error_code.is_none());
        succeeded.map(move |partition| ((name.to_string(), partition.partition_index), partition.offset))
    });
    Ok(found.collect_map())
}
