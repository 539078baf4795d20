//! Finds partitions that are not led by their preferred replica, as happens after a broker restarts.

use std::collections::BTreeMap;

use super::command::PartitionId;
use super::image::Image;

impl Image {
    /// Returns the partitions led by broker `leader` whose leadership could move to their preferred replica. A
    /// partition is included only if its preferred broker's imbalance exceeds `tolerated_percent`. The imbalance is the
    /// share of the partitions preferring that broker that it does not lead.
    pub fn non_preferred_leaderships(&self, leader: i32, tolerated_percent: usize) -> Vec<PartitionId> {
        // Maps a broker ID to (partitions that prefer the broker but are not led by it, all partitions that prefer it).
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
