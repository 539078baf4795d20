//! Balances a cluster. The goals, highest priority first: drained brokers hold nothing, each partition is spread over
//! the racks, and the brokers have equal numbers of replicas, similar disk usage and equal numbers of preferred leaders,
//! first within each topic and then in total.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::layout::{Layout, Move, PlanError};
use crate::placement::Placement;
use crate::{disk_usage, leaders};

/// How many replicas are compared by size to choose one to move. Comparing all of them would take quadratic time.
const CANDIDATES_MAX: usize = 16;
/// Sizes that differ by less than this count as equal when choosing a replica to move.
const SIZE_STEP_BYTES: u64 = 16 << 20;

/// Plans the moves that balance the cluster and leave no replica on the `drained` brokers. A balanced cluster needs
/// none, so planning again after the moves gives an empty plan unless the partitions' sizes have changed.
///
/// # Errors
/// If a drained broker is unknown, another broker with replicas is down, too few brokers remain, or a partition that
/// has to move is offline or already being reassigned.
pub fn balance<'a>(layout: &'a Layout, drained: &BTreeSet<i32>) -> Result<Vec<Move<'a>>, PlanError> {
    let mut placement = Placement::new(layout, drained);
    let assigned: BTreeSet<i32> = placement.replicas.iter().flatten().copied().collect_set();
    if let Some(id) = drained.iter().find(|id| !layout.brokers.contains_key(id) && !assigned.contains(id)) {
        return Err(PlanError::UnknownBroker(*id));
    }
    let is_up = |id: &i32| layout.brokers.get(id).is_some_and(|broker| broker.is_up);
    if let Some(id) = assigned.iter().find(|id| !drained.contains(id) && !is_up(id)) {
        return Err(PlanError::BrokerDown(*id));
    }
    for partition in 0..layout.partitions.len() {
        drain(&mut placement, partition, drained)?;
        spread_over_racks(&mut placement, partition);
    }
    // Each step can make moves possible for the other. The loop ends because every move makes the counts more even,
    // and every swap makes the disk usage more even without changing the counts.
    while even_out_replica_counts(&mut placement) || disk_usage::even_out(&mut placement) {}
    leaders::even_out(&mut placement);
    placement.into_moves()
}

fn drain(placement: &mut Placement<'_>, partition: usize, drained: &BTreeSet<i32>) -> Result<(), PlanError> {
    let replicas = placement.replicas[partition].clone();
    for from in replicas.iter().filter(|id| drained.contains(id)) {
        let to =
            placement.best_broker(partition).ok_or_else(|| placement.too_few_brokers(partition, replicas.len()))?;
        placement.move_replica(partition, *from, to);
    }
    Ok(())
}

/// Moves replicas out of any rack that has at least two more of the partition's replicas than a rack with a free
/// broker.
fn spread_over_racks(placement: &mut Placement<'_>, partition: usize) {
    while let Some(to) = placement.best_broker(partition) {
        let in_rack = |broker: i32| placement.replicas_in_rack(partition, broker);
        let replicas = placement.replicas[partition].iter().copied();
        match replicas.max_by_key(|broker| (in_rack(*broker), placement.loads.get(broker))) {
            Some(from) if in_rack(from) > in_rack(to) + 1 => placement.move_replica(partition, from, to),
            _ => return,
        }
    }
}

/// Moves replicas from the fullest brokers to the emptiest until their counts differ by at most one, or the racks allow
/// no further move. Returns whether anything moved.
fn even_out_replica_counts(placement: &mut Placement<'_>) -> bool {
    let (mut queues, mut blocked_pairs, mut has_moved) = (BTreeMap::new(), BTreeSet::new(), false);
    while let Some((from, to)) = placement.uneven_pair(|load| load.replicas, 1, &blocked_pairs) {
        let queue = queues.entry(from).or_insert_with(|| candidate_queue(placement, from));
        if let Some(partition) = take_candidate(placement, queue, from, to) {
            placement.move_replica(partition, from, to);
            has_moved = true;
        } else {
            blocked_pairs.insert((from, to));
        }
    }
    has_moved
}

/// Whether the broker has the partition today, as opposed to only in the plan. Moving a replica that exists only in the
/// plan adds no copying.
fn is_stored(placement: &Placement<'_>, partition: usize, broker: i32) -> bool {
    placement.layout.partitions[partition].replicas.contains(&broker)
}

/// Lists a broker's partitions in the order in which they should leave it. The topics are interleaved in proportion to
/// their replica counts, so that a new broker gets a share of each topic instead of a few whole topics.
fn candidate_queue(placement: &Placement<'_>, broker: i32) -> VecDeque<usize> {
    let mut by_topic: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for partition in placement.partitions_on(broker) {
        by_topic.entry(&placement.layout.partitions[partition].topic).or_default().push(partition);
    }
    let mut ranked = Vec::new();
    for partitions in by_topic.values() {
        let rank = |position: usize| (position as f64 + 0.5) / partitions.len() as f64;
        ranked.extend(partitions.iter().enumerate().map(|(position, partition)| (rank(position), *partition)));
    }
    ranked.order_by(|a, b| a.0.total_cmp(&b.0));
    ranked.order_by_key(|(_, partition)| is_stored(placement, *partition, broker));
    ranked.into_iter().map(|(_, partition)| partition).collect()
}

/// Removes and returns the partition near the front of `queue` whose move does most to even out disk usage too.
fn take_candidate(placement: &Placement<'_>, queue: &mut VecDeque<usize>, from: i32, to: i32) -> Option<usize> {
    let mut candidates = Vec::new();
    for _ in 0..queue.len() {
        let partition = queue.pop_front()?;
        if !placement.can_move(partition, from, to) {
            queue.push_back(partition);
            continue;
        }
        candidates.push(partition);
        if candidates.len() == CANDIDATES_MAX {
            break;
        }
    }
    let (source, destination) = (placement.loads[&from], placement.loads[&to]);
    let ideal_bytes = source.bytes.saturating_sub(destination.bytes) / (source.replicas - destination.replicas);
    let cost = |partition: &usize| {
        let distance_bytes = placement.size_bytes(*partition).abs_diff(ideal_bytes);
        (is_stored(placement, *partition, from), distance_bytes / SIZE_STEP_BYTES)
    };
    let chosen = candidates.iter().copied().min_by_key(cost)?;
    candidates
        .iter()
        .rev()
        .filter(|partition| **partition != chosen)
        .for_each(|partition| queue.push_front(*partition));
    Some(chosen)
}
