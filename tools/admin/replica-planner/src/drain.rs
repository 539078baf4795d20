//! Moves the replicas off brokers that leave the cluster, and nothing else.

use std::collections::BTreeSet;

use crate::layout::{Layout, Move, PlanError};
use crate::placement::Placement;

/// Plans the moves that take replicas off the `drained` brokers. With `may_lower_factor`, a partition that has more
/// replicas than there will be brokers loses the surplus. A reassignment in progress that would end on a drained broker gets
/// a new target. Partitions that cannot move now are left for a later plan.
///
/// # Errors
/// If some partition cannot move and no other one can: it is offline, or too few brokers are available for it.
pub fn drain<'a>(
    layout: &'a Layout,
    drained: &BTreeSet<i32>,
    may_lower_factor: bool,
) -> Result<Vec<Move<'a>>, PlanError> {
    let (mut placement, mut obstacle) = (Placement::new(layout, drained), None);
    // Count the brokers that are down too, so that a restart does not cost a replica.
    let remaining = layout.brokers.keys().filter(|id| !drained.contains(id)).count().max(1);
    for (partition, current) in layout.partitions.iter().enumerate() {
        let departing: Vec<i32> = current.replicas.iter().copied().filter(|id| drained.contains(id)).collect();
        let surplus = if may_lower_factor { current.replicas.len().saturating_sub(remaining) } else { 0 };
        let (moved, dropped) = departing.split_at(departing.len().saturating_sub(surplus));
        if !departing.is_empty() && current.leader.is_none() {
            obstacle.get_or_insert_with(|| PlanError::Offline(current.to_string()));
        } else if placement.loads.keys().filter(|id| !current.replicas.contains(id)).count() < moved.len() {
            obstacle
                .get_or_insert_with(|| placement.too_few_brokers(partition, current.replicas.len() - dropped.len()));
        } else {
            dropped.iter().for_each(|broker| placement.remove(partition, *broker));
            for from in moved {
                if let Some(to) = placement.best_broker(partition) {
                    placement.move_replica(partition, *from, to);
                }
            }
        }
    }
    let moves = placement.into_unchecked_moves();
    obstacle.filter(|_| moves.is_empty()).map_or(Ok(moves), Err)
}
