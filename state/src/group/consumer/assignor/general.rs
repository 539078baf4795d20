//! The uniform assignor for heterogeneous subscriptions.
//!
//! Unassigned partitions go to the least loaded subscriber. Partitions then move one at a time from any member that
//! has at least two more than another subscriber. Every move improves the balance, so the algorithm terminates.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use super::Input;
use super::table::Table;
use crate::group::consumer::record::Assignment;

/// Maximum number of balancing rounds over all topics. The first rounds do nearly all the work; the limit keeps
/// pathological subscriptions from stalling the coordinator.
const ROUNDS_MAX: usize = 32;

pub(super) fn assign(input: &Input<'_>) -> Vec<Assignment> {
    let mut table = Table::retaining(input);
    let subscribers = input.subscribers();
    let mut order: Vec<usize> = (0..input.topics.len()).filter(|&topic| !subscribers[topic].is_empty()).collect();
    // Assign the topics with the fewest subscribers first.
    order.sort_by_key(|&topic| subscribers[topic].len());
    for &topic in &order {
        hand_out(topic, &subscribers[topic], &mut table);
    }
    for _ in 0..ROUNDS_MAX {
        let mut moved = false;
        for &topic in &order {
            moved |= level(topic, &subscribers[topic], &mut table);
        }
        if !moved {
            break;
        }
    }
    table.into_assignments(input)
}

/// Assigns a topic's unassigned partitions to its least loaded subscribers.
fn hand_out(topic: usize, subscribers: &[usize], table: &mut Table) {
    let mut least: BinaryHeap<_> = subscribers.iter().map(|&member| Reverse((table.counts[member], member))).collect();
    for owner in table.owners[topic].iter_mut().filter(|owner| owner.is_none()) {
        let Some(Reverse((count, member))) = least.pop() else { return };
        *owner = Some(member);
        table.counts[member] += 1;
        least.push(Reverse((count + 1, member)));
    }
}

/// Moves a topic's partitions between subscribers while that improves the balance. Returns whether any moved.
fn level(topic: usize, subscribers: &[usize], table: &mut Table) -> bool {
    let mut by_count: BTreeSet<(usize, usize)> =
        subscribers.iter().map(|&member| (table.counts[member], member)).collect();
    let mut owned: Vec<(usize, usize)> =
        table.owners[topic].iter().enumerate().filter_map(|(partition, owner)| Some(((*owner)?, partition))).collect();
    owned.sort_unstable();
    let mut givers: BTreeSet<(usize, usize)> =
        owned.iter().map(|&(member, _)| (table.counts[member], member)).collect();
    let mut moved = false;
    while let (Some(&(most, giver)), Some(&(least, taker))) = (givers.last(), by_count.first()) {
        if most < least + 2 {
            break;
        }
        let place = owned.partition_point(|&(member, _)| member <= giver) - 1;
        let (_, partition) = owned.remove(place);
        table.owners[topic][partition] = Some(taker);
        givers.remove(&(most, giver));
        by_count.remove(&(most, giver));
        by_count.remove(&(least, taker));
        givers.remove(&(least, taker));
        table.counts[giver] -= 1;
        table.counts[taker] += 1;
        by_count.extend([(most - 1, giver), (least + 1, taker)]);
        if place > 0 && owned[place - 1].0 == giver {
            givers.insert((most - 1, giver));
        }
        let back = owned.partition_point(|entry| *entry < (taker, partition));
        owned.insert(back, (taker, partition));
        givers.insert((least + 1, taker));
        moved = true;
    }
    moved
}
