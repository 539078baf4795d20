//! Fetch from follower (KIP-392): redirects a consumer to a replica in its own rack if the leader is in another.

use std::collections::BTreeSet;

use crate::context::Context;
use crate::partition::{Found, Slice, TopicKey, Wanted};

/// No preferred read replica; this broker serves the partition.
pub(super) const NOWHERE_ELSE: i32 = -1;

/// Returns each partition's preferred read replica or [`NOWHERE_ELSE`]. Returns an empty list if no partition is
/// redirected.
pub(super) fn replicas(context: &Context, wanted: &[Wanted], rack: &str) -> Vec<i32> {
    let config = context.broker.config();
    if rack.is_empty() || !config.selects_by_rack || config.rack.as_deref() == Some(rack) {
        return Vec::new();
    }
    let image = context.broker.image();
    let in_rack = image.brokers().filter(|broker| broker.rack.as_deref() == Some(rack)).map(|broker| broker.broker_id);
    let in_rack: BTreeSet<i32> = in_rack.filter(|id| context.endpoint_of(*id).is_some()).collect();
    if in_rack.is_empty() {
        return Vec::new();
    }
    let nearest = |wanted: &Wanted| {
        let partitions = context.broker.partitions();
        let partition = match &wanted.topic {
            TopicKey::Name(name) => partitions.leader_by_name(name, wanted.partition),
            TopicKey::Id(id) => partitions.leader_by_id(*id, wanted.partition),
        };
        let holders = partition.map(|partition| partition.holders(wanted.fetch_offset)).unwrap_or_default();
        let holders = holders.into_iter().filter(|(id, _)| in_rack.contains(id));
        // Pick the most caught-up replica.
        holders.max_by_key(|(id, end)| (*end, *id)).map_or(NOWHERE_ELSE, |(id, _)| id)
    };
    let replicas: Vec<i32> = wanted.iter().map(nearest).collect();
    if replicas.iter().all(|id| *id == NOWHERE_ELSE) { Vec::new() } else { replicas }
}

/// The preferred read replica of the partition at `place`. An error or a diverging epoch takes precedence.
pub(super) fn replica(elsewhere: &[i32], place: usize, found: &Found) -> i32 {
    let is_told_else = found.error_code.is_error() || found.slice.diverging.is_some();
    elsewhere.get(place).copied().filter(|_| !is_told_else).unwrap_or(NOWHERE_ELSE)
}

/// Removes the records of redirected partitions.
pub(super) fn leave_out(elsewhere: &[i32], found: &mut [Found]) {
    for (place, found) in found.iter_mut().enumerate().take(elsewhere.len()) {
        if replica(elsewhere, place, found) != NOWHERE_ELSE {
            let Slice { high_watermark, last_stable_offset, log_start_offset, .. } = found.slice;
            found.slice = Slice { high_watermark, last_stable_offset, log_start_offset, ..Slice::default() };
        }
    }
}
