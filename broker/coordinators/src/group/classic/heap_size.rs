//! Estimates of the heap memory that a classic group takes, and of what a SyncGroup adds.

use bytes::Bytes;

use super::state::ClassicGroup;
use crate::group::SyncRequest;
use crate::group::heap_size::{MEMBERSHIP_BYTES, member_bytes, protocols_bytes, text_bytes};

/// The memory used by a classic group's members. The running time is proportional to the number of members.
pub(crate) fn classic_bytes(group: &ClassicGroup) -> usize {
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

/// The memory used by a member's protocols, or `None` if there is no such member.
pub(crate) fn classic_protocols_bytes(group: &ClassicGroup, member_id: &str) -> Option<usize> {
    group.member(member_id).map(|member| protocols_bytes(member.protocols()))
}

/// The memory that the leader's SyncGroup adds.
pub(crate) fn sync_growth(group: &ClassicGroup, request: &SyncRequest) -> usize {
    let growth = |(member_id, assignment): &(String, Bytes)| {
        group.member(member_id).map_or(0, |member| assignment.len().saturating_sub(member.logged_assignment().len()))
    };
    text_bytes(request.assignments.iter().map(growth).sum())
}
