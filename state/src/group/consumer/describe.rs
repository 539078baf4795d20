//! Handles ConsumerGroupDescribe.

use super::record::{Assignment, CurrentAssignment, OwnedPartitions};
use super::state::Member;
use crate::group::registry::GroupRegistry;
use crate::group::{DescribedConsumer, DescribedConsumerGroup, GroupConfig};

/// Describes a group, or returns `None` if it does not use the consumer protocol.
pub(crate) fn describe(groups: &GroupRegistry, group_id: &str, config: &GroupConfig) -> Option<DescribedConsumerGroup> {
    let group = groups.consumer_group(group_id)?;
    let member = |(member_id, member): (&std::sync::Arc<str>, &Member)| DescribedConsumer {
        member_id: member_id.to_string(),
        member_epoch: member.current.member_epoch,
        metadata: member.metadata.clone(),
        assignment: owned_partitions(&member.current),
        target_assignment: member.target.clone(),
    };
    Some(DescribedConsumerGroup {
        group_id: group_id.to_owned(),
        state: group.state(),
        epoch: group.epoch(),
        assignment_epoch: group.assignment_epoch(),
        assignor: group.preferred_assignor().unwrap_or_else(|| config.default_assignor()),
        members: group.members().map(member).collect(),
    })
}

/// Returns the partitions that a member owns, including those whose revocation it has not acknowledged yet.
fn owned_partitions(current: &CurrentAssignment) -> Assignment {
    let mut all = without_epochs(&current.assigned);
    for (topic, partitions) in without_epochs(&current.pending_revocation) {
        let topic_partitions = all.entry(topic).or_default();
        topic_partitions.extend(partitions);
        topic_partitions.sort_unstable();
    }
    all
}

/// Strips the assignment epochs from owned partitions.
pub(super) fn without_epochs(owned: &OwnedPartitions) -> Assignment {
    owned.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied().collect())).collect()
}
