//! Starts a follower's log at the end of tiered storage, after the leader returned OFFSET_MOVED_TO_TIERED_STORAGE.

use std::sync::Arc;

use client::{ClientError, Connection};
use protocol::messages::tiered_end::TieredEndRequest;
use state::replica::LeaderResponse;

use crate::cluster::Cluster;
use crate::partition::{FetchPosition, FetchedPartition, Partition};
use crate::remote::RemoteCounter;

/// Asks the leader where to start. If it rejects the request, the follower keeps its position and fetches again.
///
/// # Errors
/// Fails if the leader does not respond.
pub(super) async fn fetch_tiered_end(
    cluster: &Cluster,
    connection: &Connection,
    partition: Arc<Partition>,
    position: FetchPosition,
) -> Result<FetchedPartition, ClientError> {
    let (topic_id, index) = partition.key();
    let request = TieredEndRequest { topic_id, partition: index, leader_epoch: position.fetch.leader_epoch };
    let end = connection.send_version(&request, 0).await?;
    if let Some(remote) = cluster.partitions().remote() {
        remote.stats.add(Some(topic_id), RemoteCounter::ReplicaStarts, 1);
        remote.stats.add(Some(topic_id), RemoteCounter::ReplicaStartErrors, end.error_code.is_error().into());
    }
    let log_start = if end.error_code.is_none() { end.offset } else { 0 };
    let response = LeaderResponse::OutOfRange { log_start, log_end: i64::MAX };
    Ok(FetchedPartition::new(partition, position, response, end.producer_snapshot))
}
