//! Asks the leader where the leader epochs start whose first records compaction has removed.
//!
//! The batches alone would make such an epoch start too late, or hide it. As leader, this replica would then take a follower's
//! uncommitted records for part of the earlier epoch, and let it keep them.

use client::{ClientError, Connection};
use partition::FetchedPartition;
use protocol::ErrorCode;
use protocol::messages::OffsetForLeaderEpochRequest;
use protocol::messages::offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use protocol::records::batches;
use state::replica::EpochEnd;
use tracing::debug;

/// Fills in [`FetchedPartition::epoch_starts`]. Returns false if the leader has rejected a query.
///
/// # Errors
/// Fails if the leader does not respond.
pub(super) async fn fetch_gap_epochs(
    connection: &Connection,
    node_id: i32,
    fetched: &mut FetchedPartition,
) -> Result<bool, ClientError> {
    let fetch = fetched.position.fetch;
    let (mut previous, mut last_hidden) = ((fetch.last_epoch, fetch.offset), None);
    for batch in batches(&fetched.batches).map_while(Result::ok) {
        let epoch = batch.partition_leader_epoch();
        if batch.base_offset() < fetch.offset && previous.1 == fetch.offset {
            // Appending a batch that contains the log start offset resets the log and its epochs, so it goes alone.
            let size_bytes = batch.size_bytes();
            fetched.batches.truncate(size_bytes);
            return Ok(true);
        }
        if batch.base_offset() > previous.1 && epoch > previous.0 {
            last_hidden = Some((epoch, batch.base_offset()));
        }
        previous = (epoch, batch.next_offset());
    }
    let Some((mut epoch, mut latest_start)) = last_hidden else { return Ok(true) };
    while epoch > fetch.last_epoch.max(0) && latest_start >= fetch.offset {
        let Some(earlier) = query(connection, node_id, fetched, epoch - 1).await? else { return Ok(false) };
        // Below its first epoch, the leader repeats its last answer.
        if !(0..=latest_start).contains(&earlier.end) {
            break;
        }
        fetched.epoch_starts.push((epoch, earlier.end.max(fetch.offset)));
        (epoch, latest_start) = (earlier.epoch, earlier.end - 1);
    }
    fetched.epoch_starts.reverse();
    Ok(true)
}

async fn query(
    connection: &Connection,
    replica_id: i32,
    FetchedPartition { partition, position, .. }: &FetchedPartition,
    leader_epoch: i32,
) -> Result<Option<EpochEnd>, ClientError> {
    let current_leader_epoch = position.fetch.leader_epoch;
    let partitions =
        vec![OffsetForLeaderPartition { partition: partition.key().1, current_leader_epoch, leader_epoch }];
    let topics = vec![OffsetForLeaderTopic { topic: partition.topic().into(), partitions }];
    let response = connection.send(&OffsetForLeaderEpochRequest { replica_id, topics }).await?;
    let found = response.topics.first().and_then(|topic| topic.partitions.first());
    let code = found.map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |found| found.error_code);
    if code.is_error() {
        debug!(%partition, %code, "the leader rejected a query for the leader epochs in an offset gap");
        return Ok(None);
    }
    Ok(found.map(|found| EpochEnd { epoch: found.leader_epoch, end: found.end_offset }))
}
