//! Fetch from follower (KIP-392): redirects a consumer to a replica in its own rack if the leader is in another.

use std::collections::BTreeSet;

use context::Context;
use ordered::CollectOrdered;
use partition::{FetchTarget, LogSlice, PartitionRead, TopicKey};

/// No preferred read replica; this broker serves the partition.
pub(super) const NO_PREFERRED_REPLICA: i32 = -1;

/// Returns each partition's preferred read replica or [`NO_PREFERRED_REPLICA`]. Returns an empty list if no partition is
/// redirected.
pub(super) fn preferred_replicas(context: &Context, wanted: &[FetchTarget], rack: &str) -> Vec<i32> {
    let config = context.broker.config();
    if rack.is_empty() || !config.selects_by_rack || config.rack.as_deref() == Some(rack) {
        return Vec::new();
    }
    let image = context.broker.image();
    let in_rack = image.brokers().filter(|broker| broker.rack.as_deref() == Some(rack)).map(|broker| broker.broker_id);
    let in_rack: BTreeSet<i32> = in_rack.filter(|id| context.advertised_endpoint(*id).is_some()).collect_set();
    if in_rack.is_empty() {
        return Vec::new();
    }
    let nearest = |wanted: &FetchTarget| {
        let partitions = context.broker.partitions();
        let partition = match &wanted.topic {
            TopicKey::Name(name) => partitions.leader_by_name(name, wanted.partition),
            TopicKey::Id(id) => partitions.leader_by_id(*id, wanted.partition),
        };
        let candidates =
            partition.map(|partition| partition.followers_with_offset(wanted.fetch_offset)).unwrap_or_default();
        let candidates = candidates.into_iter().filter(|(id, _)| in_rack.contains(id));
        // Pick the most caught-up replica.
        candidates.max_by_key(|(id, end)| (*end, *id)).map_or(NO_PREFERRED_REPLICA, |(id, _)| id)
    };
    let replicas: Vec<i32> = wanted.iter().map(nearest).collect();
    if replicas.iter().all(|id| *id == NO_PREFERRED_REPLICA) { Vec::new() } else { replicas }
}

/// Returns the replica to which the partition at `index` is redirected. A partition with an error or a diverging epoch
/// is not redirected.
pub(super) fn preferred_replica(preferred: &[i32], index: usize, read: &PartitionRead) -> i32 {
    let has_error_or_divergence = read.error_code.is_error() || read.slice.diverging_epoch.is_some();
    preferred.get(index).copied().filter(|_| !has_error_or_divergence).unwrap_or(NO_PREFERRED_REPLICA)
}

/// Removes the records of redirected partitions.
pub(super) fn clear_redirected_records(preferred: &[i32], found: &mut [PartitionRead]) {
    for (index, found) in found.iter_mut().enumerate().take(preferred.len()) {
        if preferred_replica(preferred, index, found) != NO_PREFERRED_REPLICA {
            let LogSlice { high_watermark, last_stable_offset, log_start_offset, .. } = found.slice;
            found.slice = LogSlice { high_watermark, last_stable_offset, log_start_offset, ..LogSlice::default() };
        }
    }
}
