//! Finds partitions that are not led by their preferred replica, as happens after a broker restarts.

use std::collections::BTreeMap;

use super::command::PartitionId;
use super::image::Image;

impl Image {
    /// Returns the partitions led by `leader` that could move to their preferred replica. A preferred replica is
    /// skipped if its leader imbalance is at most `tolerated_percent`.
    pub fn misplaced(&self, leader: i32, tolerated_percent: usize) -> Vec<PartitionId> {
        // Per preferred replica: the partitions it does not lead, and the total.
        let mut missing: BTreeMap<i32, (usize, usize)> = BTreeMap::new();
        let mut misplaced = Vec::new();
        for topic in self.topics() {
            for (index, state) in (0..).zip(&topic.partitions) {
                let Some(&first) = state.replicas.first() else { continue };
                let (others, all) = missing.entry(first).or_default();
                *others += usize::from(state.leader != first);
                *all += 1;
                if state.leader == leader && first != leader && state.isr.contains(&first) && self.is_active(first) {
                    misplaced.push((first, PartitionId { topic_id: topic.id, partition: index }));
                }
            }
        }
        let is_due = |first: &i32| {
            let (others, all) = missing.get(first).copied().unwrap_or_default();
            others * 100 > all * tolerated_percent
        };
        misplaced.into_iter().filter(|(first, _)| is_due(first)).map(|(_, partition)| partition).collect()
    }
}
