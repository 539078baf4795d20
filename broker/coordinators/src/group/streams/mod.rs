//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.
//!
//! The epochs work as in the consumer protocol. The unit of assignment is a task, of which one member runs the active
//! copy and others may run standby copies. Each stream thread is a member, and the threads of one process share a state
//! directory. Two invariants therefore hold: at most one member holds a task as active, and at most one member of a
//! process holds it in any role.
//!
//! [`group`] holds the state and applies records. A heartbeat passes through [`request`] (checks that need no state),
//! [`admission`] (the member, topology and limits), [`heartbeat`] (the records) and [`response`]. [`topology`] derives
//! tasks and internal topics, [`assignor`] computes targets, and [`reconcile`] advances one member toward its target.

mod admission;
mod assignor;
mod commit;
mod describe;
mod group;
mod heartbeat;
mod leave;
mod reconcile;
mod request;
mod response;
mod topology;

use protocol::ErrorCode;

pub(super) use commit::TaskScope;
pub(super) use group::StreamsGroup;
pub use request::{StreamsHeartbeat, StreamsSettings};
pub use response::StreamsHeartbeatOutcome;

use super::call_context::CallContext;
use super::classic::ClassicGroup;
use super::consumer::JOIN_EPOCH;
use super::group_state::ClassicGroupState;
use super::record::GroupRecord;
use super::registry::{GroupEntry, GroupRegistry, Growth};
use super::topic_metadata::Topics;
use state::cluster::ApiError;

/// Handles a heartbeat. Joining a missing group or an empty classic group creates a streams group, which keeps the
/// committed offsets.
pub(super) fn heartbeat(
    groups: &mut GroupRegistry,
    heartbeat: &StreamsHeartbeat,
    ctx: &mut CallContext<'_>,
) -> Result<StreamsHeartbeatOutcome, ApiError> {
    let request = &heartbeat.request;
    let (group_id, entry) = (request.group_id.as_str(), groups.get(&request.group_id));
    let existing = entry.and_then(|entry| entry.streams.as_deref());
    if existing.is_none() && (request.member_epoch != JOIN_EPOCH || !entry.is_none_or(is_convertible)) {
        return Err(match entry {
            None if request.member_epoch > JOIN_EPOCH => {
                ApiError::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Streams group {group_id} not found."))
            }
            _ => not_found(group_id, entry.is_some()),
        });
    }
    let mut new_group = StreamsGroup::new(group_id);
    if request.member_epoch < JOIN_EPOCH {
        return streams_mut(groups, group_id).unwrap_or(&mut new_group).leave(request, ctx);
    }
    let admitted = existing.unwrap_or(&new_group).admit(heartbeat)?;
    let is_new_member = admitted.existing_id.is_none();
    if is_new_member {
        groups.check_member_limits(group_id, ctx.config)?;
    }
    let bytes = admitted.growth_bytes;
    groups.check_memory(group_id, if is_new_member { Growth::New(bytes) } else { Growth::Existing(bytes) })?;
    if let Some(group) = streams_mut(groups, group_id) {
        return group.heartbeat(heartbeat, admitted, ctx);
    }

    let start = ctx.out.records.len();
    if groups.get(group_id).is_some_and(|entry| entry.classic.is_logged()) {
        ctx.log(GroupRecord::GroupMetadata { group_id: group_id.to_owned(), value: None });
    }
    let outcome = new_group.heartbeat(heartbeat, admitted, ctx).inspect_err(|_| ctx.out.records.truncate(start))?;
    let entry = groups.get_or_create(group_id);
    entry.classic.fail_parked_requests(ctx);
    entry.classic = ClassicGroup::new(group_id.into());
    entry.streams = Some(Box::new(new_group));
    Ok(outcome)
}

/// Handles StreamsGroupDescribe for one group.
pub(super) fn describe(
    groups: &GroupRegistry,
    group_id: &str,
    topics: &Topics,
) -> Result<Box<protocol::messages::streams_group_describe::DescribedGroup>, ApiError> {
    let entry = groups.get(group_id);
    let group = entry.and_then(|entry| entry.streams.as_deref()).ok_or_else(|| not_found(group_id, entry.is_some()))?;
    Ok(Box::new(group.describe(topics)))
}

/// Kafka's error for a group that does not exist, or that exists with another type.
pub(super) fn not_found(group_id: &str, has_other_type: bool) -> ApiError {
    let reason = if has_other_type { "is not a streams group" } else { "not found" };
    ApiError::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group_id} {reason}."))
}

fn is_convertible(entry: &GroupEntry) -> bool {
    entry.consumer.is_none() && entry.classic.state() == ClassicGroupState::Empty
}

fn streams_mut<'a>(groups: &'a mut GroupRegistry, group_id: &str) -> Option<&'a mut StreamsGroup> {
    groups.get_mut(group_id)?.streams.as_deref_mut()
}
