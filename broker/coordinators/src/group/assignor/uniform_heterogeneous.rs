//! The uniform assignor for groups whose members subscribe to different topics.
//!
//! Unassigned partitions go to the least loaded subscriber. Partitions then move one at a time from any member that has
//! at least two more partitions than another subscriber. Every move improves the balance, so the algorithm terminates.

use ordered::{CollectOrdered, OrderBy};
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use super::GroupSpec;
use super::owner_table::OwnerTable;
use crate::group::record::Assignment;

/// Maximum number of balancing rounds over all topics. The first rounds do nearly all the work; the limit keeps
/// pathological subscriptions from stalling the coordinator.
const ROUNDS_MAX: usize = 32;

pub(super) fn assign(input: &GroupSpec<'_>) -> Vec<Assignment> {
    let mut table = OwnerTable::from_previous(input);
    let subscribers = input.subscribers();
    let mut order: Vec<usize> = (0..input.topics.len()).filter(|&topic| !subscribers[topic].is_empty()).collect();
    // Assign the topics with the fewest subscribers first.
    order.order_by_key(|&topic| subscribers[topic].len());
    for &topic in &order {
        assign_unowned(topic, &subscribers[topic], &mut table);
    }
    for _ in 0..ROUNDS_MAX {
        let mut moved = false;
        for &topic in &order {
            moved |= balance_topic(topic, &subscribers[topic], &mut table);
        }
        if !moved {
            break;
        }
    }
    table.into_assignments(input)
}

/// Assigns a topic's unassigned partitions to its least loaded subscribers.
fn assign_unowned(topic: usize, subscribers: &[usize], table: &mut OwnerTable) {
    let mut least_loaded: BinaryHeap<_> =
        subscribers.iter().map(|&member| Reverse((table.counts[member], member))).collect();
    for owner in table.owners[topic].iter_mut().filter(|owner| owner.is_none()) {
        let Some(Reverse((count, member))) = least_loaded.pop() else { return };
        *owner = Some(member);
        table.counts[member] += 1;
        least_loaded.push(Reverse((count + 1, member)));
    }
}

/// Moves a topic's partitions between subscribers while that improves the balance. Returns whether any moved.
fn balance_topic(topic: usize, subscribers: &[usize], table: &mut OwnerTable) -> bool {
    let mut by_count: BTreeSet<(usize, usize)> =
        subscribers.iter().map(|&member| (table.counts[member], member)).collect_set();
    let mut owned: Vec<(usize, usize)> =
        table.owners[topic].iter().enumerate().filter_map(|(partition, owner)| Some(((*owner)?, partition))).collect();
    owned.sort_unstable();
    let mut donors: BTreeSet<(usize, usize)> =
        owned.iter().map(|&(member, _)| (table.counts[member], member)).collect_set();
    let mut moved = false;
    while let (Some(&(most, donor)), Some(&(least, recipient))) = (donors.last(), by_count.first()) {
        if most < least + 2 {
            break;
        }
        let index = owned.partition_point(|&(member, _)| member <= donor) - 1;
        let (_, partition) = owned.remove(index);
        table.owners[topic][partition] = Some(recipient);
        donors.remove(&(most, donor));
        by_count.remove(&(most, donor));
        by_count.remove(&(least, recipient));
        donors.remove(&(least, recipient));
        table.counts[donor] -= 1;
        table.counts[recipient] += 1;
        by_count.extend([(most - 1, donor), (least + 1, recipient)]);
        if index > 0 && owned[index - 1].0 == donor {
            donors.insert((most - 1, donor));
        }
        let insert_at = owned.partition_point(|entry| *entry < (recipient, partition));
        owned.insert(insert_at, (recipient, partition));
        donors.insert((least + 1, recipient));
        moved = true;
    }
    moved
}
