//! Read-only queries: DescribeGroups, ConsumerGroupDescribe, ListGroups and the counts for metrics.

use std::sync::Arc;

use bytes::Bytes;

use super::classic::ClassicGroup;
use super::consumer::Member;
use super::group_state::ClassicGroupState;
use super::registry::GroupRegistry;
use super::share::ShareGroups;
use super::{
    DescribedConsumer, DescribedConsumerGroup, DescribedGroup, DescribedMember, GroupConfig, GroupCounts, ListRequest,
    ListedGroup,
};

/// Kafka's group type names (KIP-848).
const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";
const SHARE: &str = "share";
const STREAMS: &str = "streams";

/// Describes a classic group. A missing group or a group of another type is reported as Dead.
pub(super) fn describe(groups: &GroupRegistry, group_id: &str) -> DescribedGroup {
    let Some(classic) = groups.get(group_id).filter(|entry| entry.is_classic()).map(|entry| &entry.classic) else {
        return DescribedGroup {
            group_id: group_id.to_owned(),
            state: ClassicGroupState::Dead,
            protocol_type: String::new(),
            protocol_data: String::new(),
            members: Vec::new(),
        };
    };
    // Report member metadata only for a stable group, because the selected protocol can change during a rebalance.
    let protocol = classic.protocol().filter(|_| classic.state() == ClassicGroupState::Stable);
    DescribedGroup {
        group_id: group_id.to_owned(),
        state: classic.state(),
        protocol_type: classic.protocol_type().unwrap_or_default().to_owned(),
        protocol_data: protocol.unwrap_or_default().to_owned(),
        members: describe_members(classic, protocol),
    }
}

/// Describes a group, or returns `None` if it does not use the consumer protocol.
pub(super) fn describe_consumer_group(
    groups: &GroupRegistry,
    group_id: &str,
    config: &GroupConfig,
) -> Option<DescribedConsumerGroup> {
    let group = groups.consumer_group(group_id)?;
    let member = |(member_id, member): (&Arc<str>, &Member)| DescribedConsumer {
        member_id: member_id.to_string(),
        member_epoch: member.current.member_epoch,
        metadata: member.metadata.clone(),
        assignment: member.current.owned_partitions(),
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

fn describe_members(classic: &ClassicGroup, protocol: Option<&str>) -> Vec<DescribedMember> {
    let members = classic.members().map(|(member_id, member)| DescribedMember {
        member_id: member_id.clone(),
        group_instance_id: member.group_instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        metadata: protocol.map_or_else(Bytes::new, |protocol| member.metadata(protocol)),
        assignment: member.assignment.clone(),
    });
    members.collect()
}

/// Lists the groups that match the filters. Unknown state or type names match nothing.
pub(super) fn list(groups: &GroupRegistry, share_groups: &ShareGroups, request: &ListRequest) -> Vec<ListedGroup> {
    let matches =
        |filter: &[String], name: &str| filter.is_empty() || filter.iter().any(|f| f.eq_ignore_ascii_case(name));
    // In every type but the classic one, the protocol type is the group type.
    let typed = |group_id: &str, state, group_type: &'static str| ListedGroup {
        group_id: group_id.to_owned(),
        protocol_type: group_type.to_owned(),
        state,
        group_type,
    };
    let listed = groups.iter().map(|(group_id, entry)| match (&entry.consumer, &entry.streams) {
        (Some(group), _) => typed(group_id, group.state().name(), CONSUMER),
        (_, Some(group)) => typed(group_id, group.state(), STREAMS),
        (None, None) => ListedGroup {
            group_id: group_id.to_string(),
            protocol_type: entry.classic.protocol_type().unwrap_or_default().to_owned(),
            state: entry.classic.state().name(),
            group_type: CLASSIC,
        },
    });
    let shared = share_groups.iter().map(|(group_id, group)| typed(group_id, group.state(), SHARE));
    let matches_filters = |group: &ListedGroup| {
        matches(&request.types_filter, group.group_type) && matches(&request.states_filter, group.state)
    };
    let listed = listed.chain(shared);
    listed.filter(matches_filters).collect()
}

pub(super) fn count(groups: &GroupRegistry) -> GroupCounts {
    let mut counts = GroupCounts { groups: groups.len(), ..GroupCounts::default() };
    for (_, entry) in groups.iter() {
        counts.offsets += entry.offsets.committed_len();
        counts.pending_transactional_offsets += entry.offsets.pending_len();
        match entry.heartbeat_member_count() {
            Some(members) => counts.members += members,
            None => {
                counts.members += entry.classic.members().count();
                counts.pending_members += entry.classic.pending_member_count();
            }
        }
    }
    counts
}
