//! The entry point for ConsumerGroupHeartbeat: finds, creates or upgrades the group.

use protocol::ErrorCode;

use super::call_context::CallContext;
use super::classic::ClassicGroup;
use super::consumer::{ConsumerGroup, JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH, upgrade};
use super::group_state::ClassicGroupState;
use super::heap_size::heartbeat_growth;
use super::registry::{GroupRegistry, Growth};
use super::topic_metadata::PatternCompiler;
use super::{ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, GroupRecord};
use state::cluster::ApiError;

/// Handles a heartbeat. Joining a missing or empty group creates a consumer protocol group. Joining a classic group of
/// consumers upgrades it, if the migration policy allows.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the group does not exist or is a classic group that cannot be upgraded, `POLICY_VIOLATION`
/// if there are too many groups, and any error from the group itself.
pub(super) fn consumer_heartbeat(
    groups: &mut GroupRegistry,
    request: &ConsumerHeartbeatRequest,
    compile: PatternCompiler,
    ctx: &mut CallContext<'_>,
) -> Result<ConsumerHeartbeatResponse, ApiError> {
    let group_id = request.group_id.as_str();
    if matches!(request.member_epoch, LEAVE_EPOCH | LEAVE_STATIC_EPOCH) {
        return leave(groups, request, ctx);
    }
    let is_member = groups.consumer_group(group_id).is_some_and(|group| group.member(&request.member_id).is_some());
    if !is_member && request.member_epoch == JOIN_EPOCH {
        groups.check_member_limits(group_id, ctx.config)?;
    }
    if is_member || request.member_epoch == JOIN_EPOCH {
        check_memory(groups, request)?;
    }
    if let Some(group) = groups.get_mut(group_id).and_then(|entry| entry.consumer.as_deref_mut()) {
        return group.heartbeat(request, compile, ctx);
    }
    if request.member_epoch != JOIN_EPOCH {
        return Err(not_found(group_id));
    }
    let (mut group, records) = new_group(groups, request, ctx)?;
    // The records that convert the classic group must precede the heartbeat's records in the log. Otherwise Apache
    // Kafka could not load the group from this log.
    let start = ctx.out.records.len();
    records.into_iter().for_each(|record| ctx.log(record));
    let response = group.heartbeat(request, compile, ctx).inspect_err(|_| ctx.out.records.truncate(start))?;
    let entry = groups.get_or_create(group_id);
    entry.classic.fail_parked_requests(ctx);
    entry.classic = ClassicGroup::new(group_id.into());
    entry.consumer = Some(Box::new(group));
    Ok(response)
}

fn leave(
    groups: &mut GroupRegistry,
    request: &ConsumerHeartbeatRequest,
    ctx: &mut CallContext<'_>,
) -> Result<ConsumerHeartbeatResponse, ApiError> {
    let entry = groups.get_mut(&request.group_id).ok_or_else(|| not_found(&request.group_id))?;
    let group = entry.consumer.as_deref_mut().ok_or_else(|| not_found(&request.group_id))?;
    let (response, downgraded) = group.leave(request, ctx)?;
    if let Some(classic) = downgraded {
        entry.classic = classic;
    }
    Ok(response)
}

/// Creates a consumer protocol group, along with the records that convert or delete the existing classic group.
fn new_group(
    groups: &GroupRegistry,
    request: &ConsumerHeartbeatRequest,
    ctx: &CallContext<'_>,
) -> Result<(ConsumerGroup, Vec<GroupRecord>), ApiError> {
    let group_id = request.group_id.as_str();
    let classic = groups.get(group_id).map(|entry| &entry.classic);
    match classic.filter(|classic| classic.state() != ClassicGroupState::Empty) {
        Some(classic) => upgrade(group_id, classic, &request.topics, ctx),
        None => {
            let is_logged = classic.is_some_and(ClassicGroup::is_logged);
            let tombstone = GroupRecord::GroupMetadata { group_id: group_id.to_owned(), value: None };
            Ok((ConsumerGroup::new(group_id.into()), is_logged.then_some(tombstone).into_iter().collect()))
        }
    }
}

fn check_memory(groups: &mut GroupRegistry, request: &ConsumerHeartbeatRequest) -> Result<(), ApiError> {
    let old_bytes = groups.get(&request.group_id).and_then(|entry| entry.subscription_bytes(&request.member_id));
    let bytes = heartbeat_growth(request, old_bytes);
    let growth = if old_bytes.is_some() { Growth::Existing(bytes) } else { Growth::New(bytes) };
    groups.check_memory(&request.group_id, growth)
}

fn not_found(group_id: &str) -> ApiError {
    ApiError::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group_id} not found."))
}
