//! Reads how far a share group has come in its partitions.

use config::OffsetReset;
use coordinators::group::ShareGroup;
use futures_util::future::BoxFuture;
use partition::PartitionKey;
use protocol::ErrorCode;

use super::log_offsets::offsets;
use super::registry::SharePartitions;

/// A group's saved progress in one partition.
pub struct PartitionProgress {
    /// −1 if the group has not chosen one yet.
    pub start_offset: i64,
    pub leader_epoch: i32,
    /// The number of finished records after the start offset.
    pub(super) finished: i64,
    /// Whether the share coordinator has any state of the partition.
    pub(super) is_saved: bool,
    /// `None` without a start offset, or if the partition's leader did not respond.
    pub lag: Option<i64>,
}

/// Returns the progress in each of `keys`, in order.
pub fn read_progress<'a>(
    registry: &'a SharePartitions,
    group_id: &'a str,
    group: &'a ShareGroup,
    keys: &'a [PartitionKey],
    needs_lag: bool,
) -> BoxFuture<'a, Vec<Result<PartitionProgress, ErrorCode>>> {
    Box::pin(async move {
        let states = registry.coordinators.describe_all(group_id, keys).await;
        let ends = offsets(&registry.cluster, if needs_lag { keys } else { &[] }, OffsetReset::Latest).await;
        let progress = keys.iter().zip(states).map(|(key, state)| {
            let state = state?;
            // The partition was added since the group's last heartbeat, which may be long ago.
            let is_added = !state.exists() && group.knows(key.0);
            let start_offset = if is_added { 0 } else { state.delivery.start_offset() };
            let finished = state.delivery.finished_count();
            let end_offset = ends.get(key).filter(|_| start_offset >= 0);
            Ok(PartitionProgress {
                start_offset,
                leader_epoch: state.leader_epoch.max(0),
                finished,
                is_saved: state.exists(),
                lag: end_offset.map(|end_offset| (end_offset - start_offset).saturating_sub(finished).max(0)),
            })
        });
        progress.collect()
    })
}
