//! Estimates of the heap memory that groups take, and of what a request adds.
//!
//! The constants include map nodes, which are allocated whole and may be half empty, and the allocator's rounding.

use bytes::Bytes;

use super::classic::ClassicGroup;
use super::consumer::ConsumerMemberMetadata;
use super::offsets::GroupOffsets;
use super::{CommitPartition, CommitTopic, ConsumerHeartbeatRequest, JoinRequest, SyncRequest};

/// The maps that a group allocates for its first member.
pub(super) const MEMBERSHIP_BYTES: usize = 6 * 1024;
const MEMBER_BYTES: usize = 1024;
/// One partition in a consumer group: its owner, and its entries in the target and current assignments.
pub(super) const ASSIGNED_PARTITION_BYTES: usize = 128;
/// One topic in a member's target or current assignment.
pub(super) const ASSIGNED_TOPIC_BYTES: usize = 320;

/// A string or byte field of that length.
pub(super) fn text_bytes(length: usize) -> usize {
    length + length / 4
}

/// A group without members and offsets.
pub(super) fn group_bytes(group_id: &str) -> usize {
    1536 + 2 * text_bytes(group_id.len())
}

/// The map of one topic's offsets.
pub(super) fn topic_bytes(name: &str) -> usize {
    1152 + text_bytes(name.len())
}

/// One committed offset.
pub(super) fn offset_bytes(metadata: &str) -> usize {
    192 + text_bytes(metadata.len())
}

/// A list of topic names.
pub(super) fn names_bytes(names: &[String]) -> usize {
    names.iter().map(|name| 48 + text_bytes(name.len())).sum()
}

fn protocols_bytes(protocols: &[(String, Bytes)]) -> usize {
    protocols.iter().map(|(name, metadata)| 192 + text_bytes(3 * name.len() + metadata.len())).sum()
}

/// A member and its IDs, which are also stored as keys of several maps.
pub(super) fn member_bytes(member_id: &str, instance_id: Option<&str>, client_id: &str) -> usize {
    MEMBER_BYTES + text_bytes(4 * member_id.len() + 2 * instance_id.map_or(0, str::len) + client_id.len())
}

/// The subscription and protocols of a consumer protocol member, excluding its IDs.
pub(super) fn subscription_bytes(metadata: &ConsumerMemberMetadata) -> usize {
    let texts = [&metadata.rack_id, &metadata.subscribed_topic_regex];
    names_bytes(&metadata.subscribed_topic_names)
        + texts.into_iter().flatten().map(|text| text_bytes(text.len())).sum::<usize>()
        + metadata.classic.as_ref().map_or(0, |classic| protocols_bytes(&classic.protocols))
}

/// The members of a classic group. Takes time in proportion to their number.
pub(super) fn classic_bytes(group: &ClassicGroup) -> usize {
    let members = group.members().map(|(member_id, member)| {
        member_bytes(member_id, member.group_instance_id.as_deref(), &member.client_id)
            + protocols_bytes(member.protocols())
            + text_bytes(member.assignment.len().max(member.logged_assignment().len()))
    });
    let pending = group.pending_member_ids().map(|member_id| 128 + text_bytes(member_id.len()));
    let names = [group.protocol_type(), group.protocol()].into_iter().flatten().map(|name| text_bytes(name.len()));
    let maps = if group.member_count() > 0 { MEMBERSHIP_BYTES } else { 0 };
    maps + members.chain(pending).chain(names).sum::<usize>()
}

/// The protocols of a classic group's member, or `None` if there is no such member.
pub(super) fn classic_protocols_bytes(group: &ClassicGroup, member_id: &str) -> Option<usize> {
    group.member(member_id).map(|member| protocols_bytes(member.protocols()))
}

/// The memory that a JoinGroup adds. `old_bytes` is the size of an existing member's subscription.
pub(super) fn join_growth(request: &JoinRequest, old_bytes: Option<usize>) -> usize {
    let new_bytes = protocols_bytes(&request.protocols);
    let instance_id = request.group_instance_id.as_deref();
    match old_bytes {
        Some(old_bytes) => new_bytes.saturating_sub(old_bytes),
        None => {
            member_bytes(&request.fresh_member_id, instance_id, &request.client_id)
                + new_bytes
                + text_bytes(request.protocol_type.len())
        }
    }
}

/// The memory that a ConsumerGroupHeartbeat adds, excluding the resulting assignment.
pub(super) fn heartbeat_growth(request: &ConsumerHeartbeatRequest, old_bytes: Option<usize>) -> usize {
    let texts = [&request.rack_id, &request.subscribed_topic_regex];
    let new_bytes = names_bytes(request.subscribed_topic_names.as_deref().unwrap_or_default())
        + texts.into_iter().flatten().map(|text| text_bytes(text.len())).sum::<usize>();
    match old_bytes {
        Some(old_bytes) => new_bytes.saturating_sub(old_bytes),
        None => member_bytes(&request.member_id, request.instance_id.as_deref(), &request.client_id) + new_bytes,
    }
}

/// The memory that the leader's SyncGroup adds.
pub(super) fn sync_growth(group: &ClassicGroup, request: &SyncRequest) -> usize {
    let growth = |(member_id, assignment): &(String, Bytes)| {
        group.member(member_id).map_or(0, |member| assignment.len().saturating_sub(member.logged_assignment().len()))
    };
    text_bytes(request.assignments.iter().map(growth).sum())
}

/// The memory that committing one offset adds to `offsets`, excluding its topic entry.
pub(super) fn offset_growth(offsets: Option<&GroupOffsets>, topic: &str, partition: &CommitPartition) -> usize {
    let old = offsets.and_then(|offsets| offsets.get(topic, partition.partition_index));
    let new_bytes = offset_bytes(partition.committed_metadata.as_deref().unwrap_or_default());
    new_bytes.saturating_sub(old.map_or(0, |old| offset_bytes(&old.metadata)))
}

/// The memory that a commit adds to `offsets`.
pub(super) fn commit_growth(offsets: Option<&GroupOffsets>, topics: &[CommitTopic]) -> usize {
    let growth = |topic: &CommitTopic| {
        let is_known = offsets.is_some_and(|offsets| offsets.has_topic(&topic.name));
        let partitions = topic.partitions.iter().map(|partition| offset_growth(offsets, &topic.name, partition));
        partitions.sum::<usize>() + if is_known { 0 } else { topic_bytes(&topic.name) }
    };
    topics.iter().map(growth).sum()
}
