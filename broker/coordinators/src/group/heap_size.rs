//! Estimates of the heap memory that groups take, and of what a request adds.
//!
//! The constants include two kinds of overhead: map nodes, which may be half empty, and the allocator's rounding of
//! sizes.

use bytes::Bytes;

use super::record::ConsumerMemberMetadata;
use super::{ConsumerHeartbeatRequest, JoinRequest};

/// The memory used by the maps that a group allocates when its first member joins.
pub(super) const MEMBERSHIP_BYTES: usize = 6 * 1024;
const MEMBER_BYTES: usize = 1024;
/// The memory per partition in a consumer group: the partition's entries in the owner map and in the target and current
/// assignments.
pub(super) const ASSIGNED_PARTITION_BYTES: usize = 128;
/// The memory per topic in a member's target or current assignment.
pub(super) const ASSIGNED_TOPIC_BYTES: usize = 320;

/// The memory used by a string or byte field of `length` bytes.
pub(super) fn text_bytes(length: usize) -> usize {
    length + length / 4
}

/// The memory used by a group without members and offsets.
pub(super) fn group_bytes(group_id: &str) -> usize {
    1536 + 2 * text_bytes(group_id.len())
}

/// The memory used by the map of one topic's offsets.
pub(super) fn topic_bytes(name: &str) -> usize {
    1152 + text_bytes(name.len())
}

/// The memory used by one committed offset.
pub(super) fn offset_bytes(metadata: &str) -> usize {
    192 + text_bytes(metadata.len())
}

/// The memory used by a list of topic names.
pub(super) fn names_bytes(names: &[String]) -> usize {
    names.iter().map(|name| 48 + text_bytes(name.len())).sum()
}

/// The memory used by a classic member's protocols and their metadata.
pub(super) fn protocols_bytes(protocols: &[(String, Bytes)]) -> usize {
    protocols.iter().map(|(name, metadata)| 192 + text_bytes(3 * name.len() + metadata.len())).sum()
}

/// The memory used by a member and its IDs, which are also stored as keys of several maps.
pub(super) fn member_bytes(member_id: &str, instance_id: Option<&str>, client_id: &str) -> usize {
    MEMBER_BYTES + text_bytes(4 * member_id.len() + 2 * instance_id.map_or(0, str::len) + client_id.len())
}

/// The memory used by the subscription and protocols of a consumer protocol member, excluding its IDs.
pub(super) fn subscription_bytes(metadata: &ConsumerMemberMetadata) -> usize {
    let texts = [&metadata.rack_id, &metadata.subscribed_topic_regex];
    names_bytes(&metadata.subscribed_topic_names)
        + texts.into_iter().flatten().map(|text| text_bytes(text.len())).sum::<usize>()
        + metadata.classic.as_ref().map_or(0, |classic| protocols_bytes(&classic.protocols))
}

/// The memory that a JoinGroup adds. `old_bytes` is the size of the subscription that the request replaces, or `None`
/// for a new member.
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
