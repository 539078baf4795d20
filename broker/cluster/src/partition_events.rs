//! Logs leader and ISR changes. A failover changes thousands of partitions at once, so partitions with the same change
//! share one line.

use std::collections::BTreeMap;

use state::cluster::{Change, Image, NO_LEADER, PartitionState, changes};
use tracing::{info, warn};

/// The maximum number of partitions that one log line lists by name.
const MAX_PARTITIONS_PER_LINE: usize = 10;

/// A change to a partition. Broker lists are sorted, so that partitions that differ only in replica order share one log
/// line.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PartitionEvent {
    LeaderChanged { previous_leader: i32, leader: i32, is_unclean: bool },
    IsrShrank { removed: Vec<i32>, isr: Vec<i32> },
    IsrExpanded { added: Vec<i32>, isr: Vec<i32> },
}

/// The partitions that had the same event.
#[derive(Default)]
struct AffectedPartitions {
    count: usize,
    names: Vec<String>,
    /// The last partition's leader epoch; logged only if `count` is 1.
    leader_epoch: i32,
}

/// Logs the leader and ISR changes between two metadata images. New topics and partitions are not logged.
pub(super) fn log_changes(before: &Image, after: &Image, node_id: i32) {
    let is_controller = after.controller_id() == Some(node_id);
    let mut events: BTreeMap<PartitionEvent, AffectedPartitions> = BTreeMap::new();
    for change in changes(before, after) {
        let Change::TopicChanged { old: old_topic, new: topic } = change else { continue };
        for (index, (old, new)) in old_topic.partitions.iter().zip(&topic.partitions).enumerate() {
            for event in partition_events(old, new, node_id, is_controller) {
                let affected = events.entry(event).or_default();
                affected.count += 1;
                affected.leader_epoch = new.leader_epoch;
                if affected.names.len() < MAX_PARTITIONS_PER_LINE {
                    affected.names.push(format!("{}-{index}", topic.name));
                }
            }
        }
    }
    events.iter().for_each(|(event, affected)| log_event(event, affected));
}

/// Returns the changes to a partition that this node logs. The leader logs ISR changes, as in Kafka. Leader changes are
/// logged by the replicas and also by the controller, because a partition that goes offline may have no live replica to
/// log the change.
fn partition_events(
    old: &PartitionState,
    new: &PartitionState,
    node_id: i32,
    is_controller: bool,
) -> Vec<PartitionEvent> {
    let mut events = Vec::new();
    if old.leader != new.leader && (is_controller || old.leader == node_id || new.replicas.contains(&node_id)) {
        let is_unclean = new.unclean_epoch != old.unclean_epoch && new.unclean_epoch.is_some();
        events.push(PartitionEvent::LeaderChanged { previous_leader: old.leader, leader: new.leader, is_unclean });
    }
    if new.leader == node_id && old.isr != new.isr {
        let (removed, added) = (difference(&old.isr, &new.isr), difference(&new.isr, &old.isr));
        let mut isr = new.isr.clone();
        isr.sort_unstable();
        if !removed.is_empty() {
            events.push(PartitionEvent::IsrShrank { removed, isr: isr.clone() });
        }
        // An offline partition has an empty ISR. Its new leader joining the ISR is an election, not an expansion.
        if !added.is_empty() && added != [node_id] {
            events.push(PartitionEvent::IsrExpanded { added, isr });
        }
    }
    events
}

fn difference(brokers: &[i32], others: &[i32]) -> Vec<i32> {
    let mut difference: Vec<i32> = brokers.iter().copied().filter(|id| !others.contains(id)).collect();
    difference.sort_unstable();
    difference
}

fn log_event(event: &PartitionEvent, affected: &AffectedPartitions) {
    let count = affected.count;
    let partitions = affected.names.join(",") + if count > MAX_PARTITIONS_PER_LINE { ",..." } else { "" };
    let leader_epoch = (count == 1).then_some(affected.leader_epoch);
    match event {
        PartitionEvent::LeaderChanged { previous_leader, leader: NO_LEADER, .. } => {
            info!(previous_leader, leader_epoch, count, %partitions, "partition offline: no leader");
        }
        PartitionEvent::LeaderChanged { previous_leader, leader, is_unclean: true } => warn!(
            leader, previous_leader, leader_epoch, unclean = true, count, %partitions,
            "partition leader changed to a replica that may lack committed records"
        ),
        PartitionEvent::LeaderChanged { previous_leader, leader, is_unclean: false } => {
            info!(leader, previous_leader, leader_epoch, count, %partitions, "partition leader changed");
        }
        PartitionEvent::IsrShrank { removed, isr } => info!(?removed, ?isr, count, %partitions, "ISR shrank"),
        PartitionEvent::IsrExpanded { added, isr } => info!(?added, ?isr, count, %partitions, "ISR expanded"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(leader: i32, isr: &[i32]) -> PartitionState {
        PartitionState::new(vec![1, 2, 3], isr.to_vec(), leader)
    }

    #[test]
    fn only_the_leader_reports_isr_changes() {
        let (full, shrunk) = (state(1, &[3, 2, 1]), state(1, &[2, 1]));
        assert_eq!(
            partition_events(&full, &shrunk, 1, false),
            [PartitionEvent::IsrShrank { removed: vec![3], isr: vec![1, 2] }]
        );
        assert_eq!(
            partition_events(&shrunk, &full, 1, false),
            [PartitionEvent::IsrExpanded { added: vec![3], isr: vec![1, 2, 3] }]
        );
        assert_eq!(partition_events(&full, &shrunk, 2, true), []);
        assert_eq!(partition_events(&full, &state(1, &[1, 2, 3]), 1, false), []);
    }

    #[test]
    fn replicas_and_the_controller_report_leader_changes() {
        let (offline, online) = (state(NO_LEADER, &[]), state(1, &[1]));
        let elected = [PartitionEvent::LeaderChanged { previous_leader: NO_LEADER, leader: 1, is_unclean: false }];
        assert_eq!(partition_events(&offline, &online, 1, true), elected);
        assert_eq!(partition_events(&offline, &online, 2, false), elected);
        assert_eq!(partition_events(&offline, &online, 4, true), elected);
        assert_eq!(partition_events(&offline, &online, 4, false), []);
    }
}
