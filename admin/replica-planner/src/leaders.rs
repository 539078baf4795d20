//! Evens out preferred leaders by reordering replica lists, which copies no records.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::placement::Placement;

/// The preferred leaders of a placement, as a graph in which leadership can pass from broker to broker.
#[derive(Default)]
struct Leadership {
    /// The number of partitions that each broker leads.
    counts: BTreeMap<i32, usize>,
    /// For a pair of brokers, the partitions that the first leads and the second follows.
    transferable: BTreeMap<(i32, i32), BTreeSet<usize>>,
}

/// Changes preferred leaders until no broker could pass a leadership, directly or through other brokers, to one that
/// leads at least two partitions fewer.
pub(crate) fn even_out(placement: &mut Placement<'_>) {
    let counts = placement.loads.keys().map(|id| (*id, 0)).collect();
    let mut leadership = Leadership { counts, ..Leadership::default() };
    for (partition, replicas) in placement.replicas.iter().enumerate() {
        leadership.add(partition, replicas);
    }
    while let Some(transfers) = leadership.find_transfers() {
        for (partition, to) in transfers {
            let replicas = &mut placement.replicas[partition];
            leadership.remove(partition, replicas);
            replicas.sort_by_key(|id| *id != to);
            leadership.add(partition, replicas);
        }
    }
}

impl Leadership {
    fn add(&mut self, partition: usize, replicas: &[i32]) {
        let Some((leader, followers)) = replicas.split_first() else { return };
        *self.counts.entry(*leader).or_default() += 1;
        for follower in followers {
            self.transferable.entry((*leader, *follower)).or_default().insert(partition);
        }
    }

    fn remove(&mut self, partition: usize, replicas: &[i32]) {
        let Some((leader, followers)) = replicas.split_first() else { return };
        *self.counts.entry(*leader).or_default() -= 1;
        for follower in followers {
            self.transferable.entry((*leader, *follower)).or_default().remove(&partition);
        }
    }

    /// Returns partitions and their new leaders, such that one broker leads one partition fewer, a less busy broker
    /// leads one more, and all others lead as many as before.
    fn find_transfers(&self) -> Option<Vec<(usize, i32)>> {
        let mut busiest_first: Vec<i32> = self.counts.keys().copied().collect();
        busiest_first.sort_by_key(|id| std::cmp::Reverse(self.counts[id]));
        busiest_first.into_iter().find_map(|source| self.find_transfers_from(source))
    }

    /// Searches breadth-first for the least busy broker that leadership can reach from `source`.
    fn find_transfers_from(&self, source: i32) -> Option<Vec<(usize, i32)>> {
        // For each broker that the search has reached, the previous broker and the partition that connects them.
        let mut reached: BTreeMap<i32, (i32, usize)> = BTreeMap::new();
        let mut queue = VecDeque::from([source]);
        while let Some(from) = queue.pop_front() {
            for ((_, to), partitions) in self.transferable.range((from, i32::MIN)..=(from, i32::MAX)) {
                if *to != source
                    && let (Some(partition), Entry::Vacant(entry)) = (partitions.first(), reached.entry(*to))
                {
                    entry.insert((from, *partition));
                    queue.push_back(*to);
                }
            }
        }
        let least_busy = reached.keys().copied().min_by_key(|id| self.counts[id]);
        let mut to = least_busy.filter(|id| self.counts[id] + 1 < self.counts[&source])?;
        let mut transfers = Vec::new();
        while let Some(&(from, partition)) = reached.get(&to) {
            transfers.push((partition, to));
            to = from;
        }
        Some(transfers)
    }
}
