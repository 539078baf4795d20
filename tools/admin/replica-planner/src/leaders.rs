//! Evens out preferred leaders by reordering replica lists, which copies no records.

use ordered::OrderBy;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::placement::Placement;

/// Preferred leaders, as a graph in which leadership can pass from broker to broker.
#[derive(Default)]
struct Leadership {
    /// The number of partitions that each broker leads.
    counts: BTreeMap<i32, usize>,
    /// For a pair of brokers, what the first can pass to the second: partitions in the graph of a topic, and topics in that
    /// of the cluster.
    transferable: BTreeMap<(i32, i32), BTreeSet<usize>>,
}

/// Evens out the leaders of each topic, because a topic's load is usually spread over its partitions, whereas those of
/// `__consumer_offsets` are many and idle. Then evens out the totals, by choosing which brokers get each topic's remainder.
pub(crate) fn even_out(placement: &mut Placement<'_>) {
    let mut topics: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, partition) in placement.layout.partitions.iter().enumerate() {
        topics.entry(&partition.topic).or_default().push(index);
    }
    let (topics, replicas): (Vec<_>, _) = (topics.into_values().collect(), &mut placement.replicas);
    let mut cluster = Leadership::default();
    for (index, partitions) in topics.iter().enumerate() {
        let mut topic = Leadership::of(partitions, replicas);
        while let Some(transfers) = topic.find_transfers() {
            transfers
                .into_iter()
                .for_each(|(partition, _, to)| topic.transfer(partition, &mut replicas[partition], to));
        }
        cluster.add_topic(index, &topic);
    }
    while let Some(transfers) = cluster.find_transfers() {
        for (index, from, to) in transfers {
            // Keeping the graphs of all topics would take too much memory.
            let mut topic = Leadership::of(&topics[index], replicas);
            cluster.remove_topic(index, &topic);
            if let Some(&partition) = topic.transferable.get(&(from, to)).and_then(BTreeSet::first) {
                topic.transfer(partition, &mut replicas[partition], to);
            }
            cluster.add_topic(index, &topic);
        }
    }
}

impl Leadership {
    fn of(partitions: &[usize], replicas: &[Vec<i32>]) -> Leadership {
        let mut leadership = Leadership::default();
        partitions.iter().for_each(|partition| leadership.add(*partition, &replicas[*partition]));
        leadership
    }

    fn transfer(&mut self, partition: usize, replicas: &mut [i32], to: i32) {
        self.remove(partition, replicas);
        replicas.order_by_key(|id| *id != to);
        self.add(partition, replicas);
    }

    /// Adds the transfers that leave the topic as even as it is.
    fn add_topic(&mut self, index: usize, topic: &Leadership) {
        topic.counts.iter().for_each(|(id, count)| *self.counts.entry(*id).or_default() += count);
        for (pair @ (from, to), partitions) in &topic.transferable {
            if !partitions.is_empty() && topic.counts[from] > topic.counts[to] {
                self.transferable.entry(*pair).or_default().insert(index);
            }
        }
    }

    fn remove_topic(&mut self, index: usize, topic: &Leadership) {
        topic.counts.iter().for_each(|(id, count)| *self.counts.entry(*id).or_default() -= count);
        for pair in topic.transferable.keys() {
            self.transferable.entry(*pair).or_default().remove(&index);
        }
    }

    fn add(&mut self, partition: usize, replicas: &[i32]) {
        let Some((leader, followers)) = replicas.split_first() else { return };
        *self.counts.entry(*leader).or_default() += 1;
        for follower in followers {
            self.counts.entry(*follower).or_default();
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

    /// Returns what passes from which broker to which, such that one broker leads one partition fewer, a less busy broker
    /// leads one more, and all others lead as many as before.
    fn find_transfers(&self) -> Option<Vec<(usize, i32, i32)>> {
        let mut busiest_first: Vec<i32> = self.counts.keys().copied().collect();
        busiest_first.order_by_key(|id| std::cmp::Reverse(self.counts[id]));
        busiest_first.into_iter().find_map(|source| self.find_transfers_from(source))
    }

    /// Searches breadth-first for the least busy broker that leadership can reach from `source`.
    fn find_transfers_from(&self, source: i32) -> Option<Vec<(usize, i32, i32)>> {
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
            transfers.push((partition, from, to));
            to = from;
        }
        Some(transfers)
    }
}
