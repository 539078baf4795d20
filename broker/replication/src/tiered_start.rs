//! Starts a follower's log at the end of tiered storage, after the leader returned OFFSET_MOVED_TO_TIERED_STORAGE,
//! and gets the producers there again if their snapshot is lost.

use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Connection};
use cluster::Cluster;
use foundation::clock::wall_ms;
use foundation::disk_pool::{self, WriterClass};
use partition::remote::RemoteCounter;
use partition::{FetchPosition, FetchedPartition, Partition};
use protocol::messages::tiered_end::{TieredEndRequest, TieredEndResponse};
use state::replica::LeaderResponse;
use tokio::time::Instant;
use tracing::warn;

/// Replication must not depend on the bucket for longer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// Holds a follower back while it looks for its records in tiered storage, because it may have their last copy.
#[derive(Default)]
pub(super) struct TierCheckWait {
    deadline: Option<Instant>,
}

impl TierCheckWait {
    /// Whether the log may be emptied. The first call starts the check.
    pub(super) fn is_over(&mut self, partition: &Partition) -> bool {
        if partition.log().log_start_offset() == partition.log_end_offset() {
            return true;
        }
        let deadline = self.deadline.get_or_insert_with(|| {
            partition.request_tier_check(false);
            Instant::now() + CHECK_TIMEOUT
        });
        partition.tier_check().is_none() || Instant::now() >= *deadline
    }
}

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
    let ((topic_id, _), end) = (partition.key(), request_tiered_end(connection, &partition, position).await?);
    if let Some(remote) = cluster.partitions().remote() {
        remote.stats.add(Some(topic_id), RemoteCounter::ReplicaStarts, 1);
        remote.stats.add(Some(topic_id), RemoteCounter::ReplicaStartErrors, end.error_code.is_error().into());
    }
    let log_start = if end.error_code.is_none() { end.offset } else { 0 };
    let response = LeaderResponse::OutOfRange { log_start, log_end: i64::MAX };
    Ok(FetchedPartition::new(partition, position, response, end.producer_snapshot))
}

/// Asks the leader for the producers of the batches that this replica has evicted. If it rejects the request, the log still
/// lacks them before its next fetch.
///
/// # Errors
/// Fails if the leader does not respond.
pub(super) async fn restore_tiered_producers(
    connection: &Connection,
    partition: Arc<Partition>,
    position: FetchPosition,
) -> Result<(), ClientError> {
    let end = request_tiered_end(connection, &partition, position).await?;
    if end.error_code.is_none() {
        let restore = move || {
            let restored = partition.log().restore_tiered_producers(end.offset, &end.producer_snapshot, wall_ms());
            if let Err(error) = restored {
                warn!(%partition, %error, "cannot save the producers that the leader sent; check the disk");
            }
        };
        // This fails only when the runtime shuts down.
        let _ = disk_pool::run(WriterClass::Followers, restore).await;
    }
    Ok(())
}

async fn request_tiered_end(
    connection: &Connection,
    partition: &Partition,
    position: FetchPosition,
) -> Result<TieredEndResponse, ClientError> {
    let (topic_id, partition) = partition.key();
    let request = TieredEndRequest { topic_id, partition, leader_epoch: position.fetch.leader_epoch };
    connection.send_version(&request, 0).await
}
