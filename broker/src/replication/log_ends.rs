//! Looks up the leader's log start and end offsets after a follower gets OFFSET_OUT_OF_RANGE.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use client::{ClientError, Connection};
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use state::replica::LeaderResponse;

use crate::partition::{Asked, Partition, Received};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Queries both ends of each log. A partition whose query is rejected keeps its position and is fetched again.
///
/// # Errors
/// Fails if the leader does not respond.
pub(super) async fn find_ends(
    connection: &Connection,
    node_id: i32,
    lost: Vec<(Arc<Partition>, Asked)>,
) -> Result<Vec<Received>, ClientError> {
    let starts = find(connection, node_id, &lost, EARLIEST).await?;
    let ends = find(connection, node_id, &lost, LATEST).await?;
    let answer = |partition: &Partition| {
        let place = (partition.topic().to_owned(), partition.key().1);
        Some(LeaderResponse::OutOfRange { log_start: *starts.get(&place)?, log_end: *ends.get(&place)? })
    };
    let found = lost.into_iter().map(|(partition, asked)| {
        // This range contains every offset, so the follower changes nothing.
        let nothing = LeaderResponse::OutOfRange { log_start: 0, log_end: i64::MAX };
        let answer = answer(&partition).unwrap_or(nothing);
        Received { partition, asked, answer, batches: Bytes::new(), result: None }
    });
    Ok(found.collect())
}

async fn find(
    connection: &Connection,
    node_id: i32,
    lost: &[(Arc<Partition>, Asked)],
    timestamp: i64,
) -> Result<BTreeMap<(String, i32), i64>, ClientError> {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (partition, asked) in lost {
        topics.entry(partition.topic()).or_default().push(ListOffsetsPartition {
            partition_index: partition.key().1,
            current_leader_epoch: asked.fetch.leader_epoch,
            timestamp,
            ..Default::default()
        });
    }
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic { name: name.into(), partitions });
    let request = ListOffsetsRequest { replica_id: node_id, topics: topics.collect(), ..Default::default() };
    let answer = connection.send(&request).await?;
    let found = answer.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        let known = topic.partitions.into_iter().filter(|partition| partition.error_code.is_none());
        known.map(move |partition| ((name.to_string(), partition.partition_index), partition.offset))
    });
    Ok(found.collect())
}
