//! The `simple` assignor of share groups.
//!
//! Every member gets a partition and every partition a member. If members outnumber partitions, each partition is
//! shared by about the same number of members. Members keep their previous partitions where the balance allows.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::Uuid;

use crate::group::record::Assignment;
use crate::group::topic_metadata::Topics;

/// A member's input to the assignment.
pub(super) struct Subscriber<'a> {
    /// The subscribed topics, sorted.
    pub(super) topic_names: &'a [String],
    pub(super) previous: &'a Assignment,
}

/// Returns the assignment of each member, in the order of `members`.
pub(super) fn assign(members: &[Subscriber<'_>], topics: &Topics) -> Vec<Assignment> {
    let mut subscribers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        member.topic_names.iter().for_each(|name| subscribers.entry(name).or_default().push(index));
    }
    // Balance the topics that have the same subscribers together.
    let mut pools: BTreeMap<Vec<usize>, Vec<(Uuid, usize)>> = BTreeMap::new();
    for (name, indexes) in subscribers {
        pools.entry(indexes).or_default().extend(topics.get(name));
    }
    let mut assignments = vec![Assignment::new(); members.len()];
    for (indexes, topics) in pools {
        let each = |(topic_id, count): (Uuid, usize)| (0..).take(count).map(move |partition| (topic_id, partition));
        let partitions: BTreeSet<(Uuid, i32)> = topics.into_iter().flat_map(each).collect_set();
        let previous = indexes.iter().map(|index| {
            let all =
                members[*index].previous.iter().flat_map(|(id, held)| held.iter().map(|partition| (*id, *partition)));
            all.filter(|partition| partitions.contains(partition)).collect()
        });
        for (index, held) in indexes.iter().zip(balance(&partitions, previous.collect())) {
            for (topic_id, partition) in held {
                assignments[*index].entry(topic_id).or_default().push(partition);
            }
        }
    }
    assignments.iter_mut().flat_map(Assignment::values_mut).for_each(|partitions| partitions.sort_unstable());
    assignments
}

/// Distributes `partitions` over members who all subscribe to them. `held` is each member's previous share.
fn balance<P: Copy + Ord>(partitions: &BTreeSet<P>, mut held: Vec<Vec<P>>) -> Vec<Vec<P>> {
    if partitions.is_empty() {
        return held;
    }
    let sharers = held.len().div_ceil(partitions.len());
    let total = sharers * partitions.len();
    let mut quotas = vec![total / held.len(); held.len()];
    let mut largest_first: Vec<usize> = (0..held.len()).collect();
    largest_first.order_by_key(|member| std::cmp::Reverse(held[*member].len()));
    largest_first.iter().take(total % held.len()).for_each(|member| quotas[*member] += 1);

    let mut holders: BTreeMap<P, usize> = BTreeMap::new();
    for (kept, quota) in held.iter_mut().zip(&quotas) {
        for partition in std::mem::take(kept) {
            let count = holders.entry(partition).or_default();
            if kept.len() < *quota && *count < sharers {
                *count += 1;
                kept.push(partition);
            }
        }
    }
    let holders = &holders;
    let open_in =
        |round| partitions.iter().filter(move |partition| holders.get(partition).is_none_or(|count| *count <= round));
    let mut open: VecDeque<P> = (0..sharers).flat_map(open_in).copied().collect();
    // Deal one partition per round, which spreads each topic over the members.
    for round in 0..quotas.iter().copied().max().unwrap_or(0) {
        for (kept, _) in held.iter_mut().zip(&quotas).filter(|(kept, quota)| kept.len() == round && round < **quota) {
            let position = open.iter().position(|partition| sharers == 1 || !kept.contains(partition));
            kept.extend(position.and_then(|position| open.remove(position)));
        }
    }
    held
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_member_and_partition_is_covered_evenly_as_members_come_and_go() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let partitions: BTreeSet<usize> = (0..random.usize(1..12)).collect();
            let mut held: Vec<Vec<usize>> = vec![Vec::new()];
            for _ in 0..30 {
                if held.len() > 1 && random.u8(..3) == 0 {
                    held.remove(random.usize(..held.len()));
                } else {
                    held.insert(random.usize(..=held.len()), Vec::new());
                }
                held = balance(&partitions, held);
                let sizes = || held.iter().map(Vec::len);
                assert!(sizes().min() >= Some(1) && sizes().max() <= sizes().min().map(|min| min + 1), "{held:?}");
                for partition in &partitions {
                    let holders = held.iter().filter(|kept| kept.contains(partition)).count();
                    assert!((1..=held.len().div_ceil(partitions.len())).contains(&holders), "{held:?}");
                }
            }
        }
    }

    #[test]
    fn a_new_member_takes_only_its_share_from_the_others() {
        let partitions: BTreeSet<usize> = (0..6).collect();
        let held = balance(&partitions, vec![vec![0, 2, 4], Vec::new(), vec![1, 3, 5]]);
        assert_eq!(held, [vec![0, 2], vec![4, 5], vec![1, 3]]);
    }
}
