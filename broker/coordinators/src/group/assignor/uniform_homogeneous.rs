//! The uniform assignor for groups whose members all subscribe to the same topics. It makes a single pass over the
//! partitions.

use std::collections::VecDeque;

use super::GroupSpec;
use super::owner_table::OwnerTable;
use crate::group::record::Assignment;

/// Assigns partitions so that the members' counts differ by at most one, while moving as few partitions as possible.
pub(super) fn assign(input: &GroupSpec<'_>) -> Vec<Assignment> {
    let mut table = OwnerTable::from_previous(input);
    let subscribed = &input.members[0].topics;
    let quotas = quotas(&table.counts, subscribed.iter().map(|&topic| input.topics[topic].1).sum());
    unassign_excess(&mut table, &quotas);
    let mut below_quota: VecDeque<usize> =
        (0..quotas.len()).filter(|&member| table.counts[member] < quotas[member]).collect();
    for &topic in subscribed.iter() {
        for owner in table.owners[topic].iter_mut().filter(|owner| owner.is_none()) {
            // `below_quota` is never empty here, because the members' quotas (target partition counts) sum to the
            // number of partitions.
            let Some(member) = below_quota.pop_front() else { continue };
            *owner = Some(member);
            table.counts[member] += 1;
            if table.counts[member] < quotas[member] {
                below_quota.push_back(member);
            }
        }
    }
    table.into_assignments(input)
}

/// Returns each member's quota: the number of partitions that it should own. If the partitions do not divide evenly,
/// the larger quotas go first to members that already own more than the smaller quota, so that fewer partitions move.
fn quotas(counts: &[usize], partitions: usize) -> Vec<usize> {
    let (min_quota, mut extra) = (partitions / counts.len(), partitions % counts.len());
    let mut quotas = vec![min_quota; counts.len()];
    for has_more in [true, false] {
        for (quota, count) in quotas.iter_mut().zip(counts) {
            if extra > 0 && (*count > min_quota) == has_more {
                *quota += 1;
                extra -= 1;
            }
        }
    }
    quotas
}

/// Unassigns the partitions above each member's quota, last partitions first.
fn unassign_excess(table: &mut OwnerTable, quotas: &[usize]) {
    for owner in table.owners.iter_mut().rev().flat_map(|owners| owners.iter_mut().rev()) {
        if let Some(member) = *owner
            && table.counts[member] > quotas[member]
        {
            table.counts[member] -= 1;
            *owner = None;
        }
    }
}
