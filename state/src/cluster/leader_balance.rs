//! Finds partitions that are not led by their preferred replica, as happens after a broker restarts.

use std::collections::BTreeMap;

use super::command::PartitionId;
use super::image::Image;

impl Image {
    /// Returns the partitions led by `leader` that could move to their preferred replica. Skips a preferred replica if,
    /// of the partitions that prefer it, at most `tolerated_percent` are led by other brokers.
    pub fn non_preferred_leaderships(&self, leader: i32, tolerated_percent: usize) -> Vec<PartitionId> {
        // Per broker: how many of the partitions that prefer it are not led by it, and how many prefer it in total.
        let mut imbalance: BTreeMap<i32, (usize, usize)> = BTreeMap::new();
        let mut non_preferred_leaderships = Vec::new();
        for topic in self.topics() {
            for (index, state) in (0..).zip(&topic.partitions) {
                let Some(&preferred) = state.replicas.first() else { continue };
                let (not_led, total) = imbalance.entry(preferred).or_default();
                *not_led += usize::from(state.leader != preferred);
                *total += 1;
                if state.leader == leader
                    && preferred != leader
                    && state.isr.contains(&preferred)
                    && self.is_active(preferred)
                {
                    non_preferred_leaderships.push((preferred, PartitionId { topic_id: topic.id, partition: index }));
                }
            }
        }
        let exceeds_tolerance = |preferred: &i32| {
            let (not_led, total) = imbalance.get(preferred).copied().unwrap_or_default();
            not_led * 100 > total * tolerated_percent
        };
        non_preferred_leaderships
            .into_iter()
            .filter(|(preferred, _)| exceeds_tolerance(preferred))
            .map(|(_, partition)| partition)
            .collect()
    }
}
