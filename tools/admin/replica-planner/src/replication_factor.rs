//! Adds or removes replicas so that a topic has a new replication factor.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use crate::layout::{Layout, Move, PlanError};
use crate::placement::Placement;

/// Plans the moves that give every partition of `topic` this many replicas. No existing replica moves, and no leader is
/// removed.
///
/// # Errors
/// If too few brokers are up, or a partition that has to change is offline or already being reassigned.
pub fn change_replication_factor<'a>(
    layout: &'a Layout,
    topic: &str,
    factor: NonZeroUsize,
) -> Result<Vec<Move<'a>>, PlanError> {
    let (mut placement, factor) = (Placement::new(layout, &BTreeSet::new()), factor.get());
    for (partition, current) in layout.partitions.iter().enumerate().filter(|(_, current)| &*current.topic == topic) {
        for _ in current.replicas.len()..factor {
            let broker =
                placement.best_broker(partition).ok_or_else(|| placement.too_few_brokers(partition, factor))?;
            placement.add(partition, broker);
        }
        for _ in factor..current.replicas.len() {
            if let Some(broker) = least_useful_replica(&placement, partition) {
                placement.remove(partition, broker);
            }
        }
    }
    placement.into_moves()
}

/// Plans the moves that add replicas to the partitions of `topics`, up to `factor` or as far as brokers are available.
/// Partitions that are offline or being reassigned are left for a later plan.
pub fn raise_replication_factor<'a>(
    layout: &'a Layout,
    topics: &BTreeSet<&str>,
    factor: NonZeroUsize,
) -> Vec<Move<'a>> {
    let mut placement = Placement::new(layout, &BTreeSet::new());
    for (partition, current) in layout.partitions.iter().enumerate() {
        let can_gain = topics.contains(&*current.topic) && current.leader.is_some() && !current.is_reassigning;
        for _ in (current.replicas.len()..factor.get()).filter(|_| can_gain) {
            if let Some(broker) = placement.best_broker(partition) {
                placement.add(partition, broker);
            }
        }
    }
    placement.into_unchecked_moves()
}

/// Chooses the follower to remove: one that is out of sync, or else one in the partition's most crowded rack, or else
/// the one on the most loaded broker.
fn least_useful_replica(placement: &Placement<'_>, partition: usize) -> Option<i32> {
    let current = &placement.layout.partitions[partition];
    let followers = placement.replicas[partition].iter().copied().filter(|id| Some(*id) != current.leader);
    followers.max_by_key(|id| {
        (!current.isr.contains(id), placement.replicas_in_rack(partition, *id), placement.loads.get(id))
    })
}
