//! The table of partition owners that an assignor fills in while it computes an assignment.

use super::GroupSpec;
use crate::group::record::Assignment;

/// The owner of each partition, by topic index and partition index.
pub(super) struct OwnerTable {
    /// `None` for an unassigned partition.
    pub(super) owners: Vec<Vec<Option<usize>>>,
    /// The number of partitions of each member.
    pub(super) counts: Vec<usize>,
}

impl OwnerTable {
    /// Starts from the previous assignment, keeping the partitions that still exist and are still subscribed. If two
    /// members had the same partition, the first keeps it.
    pub(super) fn from_previous(input: &GroupSpec<'_>) -> OwnerTable {
        let owners = input.topics.iter().map(|(_, partitions)| vec![None; *partitions]).collect();
        let mut table = OwnerTable { owners, counts: vec![0; input.members.len()] };
        for (member, member_spec) in input.members.iter().enumerate() {
            for (topic_id, partitions) in member_spec.previous {
                let Ok(topic) = input.topics.binary_search_by_key(topic_id, |(id, _)| *id) else { continue };
                if member_spec.topics.binary_search(&topic).is_err() {
                    continue;
                }
                for &partition in partitions {
                    let owner = usize::try_from(partition).ok().and_then(|index| table.owners[topic].get_mut(index));
                    if let Some(owner @ None) = owner {
                        *owner = Some(member);
                        table.counts[member] += 1;
                    }
                }
            }
        }
        table
    }

    /// Converts the table into one assignment per member.
    pub(super) fn into_assignments(self, input: &GroupSpec<'_>) -> Vec<Assignment> {
        let mut assignments = vec![Assignment::new(); input.members.len()];
        for ((topic_id, _), owners) in input.topics.iter().zip(&self.owners) {
            for (partition, owner) in (0..).zip(owners) {
                if let Some(member) = owner {
                    assignments[*member].entry(*topic_id).or_default().push(partition);
                }
            }
        }
        assignments
    }
}
