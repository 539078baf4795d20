//! Checks a heartbeat against the group before anything changes: the member, its epoch, its topology and its tasks.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal::streams_group::{StreamsGroupMemberMetadataValue, StreamsGroupTopologyValue};
use protocol::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, TaskOffset};

use super::group::{Member, StreamsGroup, TASK_BYTES, TASK_OFFSET_BYTES, metadata_bytes};
use super::request::StreamsHeartbeat;
use super::topology::{self, ResolvedTopology, TaskCounts};
use crate::group::consumer::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use crate::group::record::{CurrentTasks, Tasks};
use state::cluster::ApiError;

/// A heartbeat that has passed the checks.
pub(super) struct Admitted {
    /// The member whose state the sender has: itself, or the static member that it replaces. `None` for a new member.
    pub(super) existing_id: Option<String>,
    /// The member's metadata, updated from the request.
    pub(super) metadata: StreamsGroupMemberMetadataValue,
    /// The tasks that the member reports running.
    pub(super) owned: Option<Tasks>,
    /// The group's topology, or the request's if the group has none yet.
    pub(super) topology: Arc<StreamsGroupTopologyValue>,
    pub(super) resolved: Arc<ResolvedTopology>,
    /// The memory that the heartbeat and the assignment that follows from it may add.
    pub(super) growth_bytes: usize,
}

impl StreamsGroup {
    /// Checks the heartbeat of a member that joins or stays.
    pub(super) fn admit(&self, heartbeat: &StreamsHeartbeat) -> Result<Admitted, ApiError> {
        let request = &heartbeat.request;
        let existing = self.find_sender(request)?;
        let max_size = heartbeat.settings.max_size;
        if existing.is_none() && self.members.len() >= max_size {
            let message = format!("The streams group has reached its maximum capacity of {max_size} members.");
            return Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
        }
        let owned = heartbeat.owned_tasks();
        if let Some((_, member)) = existing {
            check_epoch(&member.current, request.member_epoch, owned.as_ref())?;
        }
        let topology = self.choose_topology(request)?;
        let resolved = match &self.resolved {
            // Requests can overtake each other. Going back to older metadata could revoke every task for nothing.
            Some(resolved) if !heartbeat.topics.is_newer_than(&resolved.topics) => Arc::clone(resolved),
            _ => Arc::new(topology::resolve(&topology, &heartbeat.topics)?),
        };
        if let Ok(counts) = &resolved.tasks {
            check_tasks(heartbeat, counts)?;
        }
        let no_metadata = StreamsGroupMemberMetadataValue::default();
        let metadata = heartbeat.merge_metadata(existing.map_or(&no_metadata, |(_, member)| &member.metadata));
        let existing_id = existing.map(|(id, _)| id.clone());
        let mut admitted = Admitted { existing_id, metadata, owned, topology, resolved, growth_bytes: 0 };
        admitted.growth_bytes = self.growth_bytes(heartbeat, &admitted);
        Ok(admitted)
    }

    /// Finds the sender, or the static member that it replaces. Returns `None` for a new member.
    pub(super) fn find_sender(
        &self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Option<(&String, &Member)>, ApiError> {
        let (member_id, is_joining) = (&request.member_id, request.member_epoch == JOIN_EPOCH);
        let sender = self.members.get_key_value(member_id);
        let Some(instance_id) = &request.instance_id else {
            return if sender.is_some() || is_joining { Ok(sender) } else { Err(self.unknown_member(member_id)) };
        };
        let has_instance_id = |(_, member): &(&String, &Member)| member.metadata.instance_id == request.instance_id;
        let (error, message) =
            match sender.filter(has_instance_id).or_else(|| self.members.iter().find(has_instance_id)) {
                None if is_joining => return Ok(sender),
                None => (ErrorCode::UNKNOWN_MEMBER_ID, format!("Instance id {instance_id} is unknown.")),
                Some((owner, _)) if owner == member_id => return Ok(sender),
                Some(owner) if is_joining && sender.is_none() && owner.1.current.epoch == LEAVE_STATIC_EPOCH => {
                    return Ok(Some(owner));
                }
                Some((owner, _)) if is_joining => (
                    ErrorCode::UNRELEASED_INSTANCE_ID,
                    format!(
                        "Static member {member_id} with instance id {instance_id} cannot join the group because the \
                     instance id is owned by {owner} member."
                    ),
                ),
                Some((owner, _)) => (
                    ErrorCode::FENCED_INSTANCE_ID,
                    format!("Static member {member_id} with instance id {instance_id} was fenced by member {owner}."),
                ),
            };
        Err(ApiError::new(error, message))
    }

    pub(super) fn unknown_member(&self, member_id: &str) -> ApiError {
        ApiError::new(ErrorCode::UNKNOWN_MEMBER_ID, format!("Member {member_id} is not a member of group {}.", self.id))
    }

    /// As in Kafka, a group keeps the topology of its first member.
    fn choose_topology(
        &self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Arc<StreamsGroupTopologyValue>, ApiError> {
        match (&self.topology, request.topology.as_ref().map(topology::from_request)) {
            (None, None) => Err(self.unknown_member(&request.member_id)),
            (None, Some(sent)) => Ok(Arc::new(sent)),
            (Some(stored), Some(sent))
                if sent.epoch > stored.epoch
                    || (sent.epoch == stored.epoch && topology::by_id(&sent) != topology::by_id(stored)) =>
            {
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Topology updates are not supported yet."))
            }
            (Some(stored), _) => Ok(Arc::clone(stored)),
        }
    }

    fn growth_bytes(&self, heartbeat: &StreamsHeartbeat, admitted: &Admitted) -> usize {
        let (request, existing_id) = (&heartbeat.request, admitted.existing_id.as_ref());
        let old_bytes = existing_id.and_then(|id| Some(metadata_bytes(id, &self.members.get(id)?.metadata)));
        let mut bytes = metadata_bytes(&request.member_id, &admitted.metadata).saturating_sub(old_bytes.unwrap_or(0));
        if self.topology.is_none() {
            bytes += topology::heap_bytes(&admitted.topology);
        }
        let session = existing_id.and_then(|id| self.sessions.get(id));
        let added = |sent: &Option<Vec<TaskOffset>>, held: Option<usize>| {
            sent.as_ref().map_or(0, Vec::len).saturating_sub(held.unwrap_or(0)) * TASK_OFFSET_BYTES
        };
        bytes += added(&request.task_offsets, session.map(|session| session.task_offsets.len()));
        bytes += added(&request.task_end_offsets, session.map(|session| session.task_end_offsets.len()));
        let may_reassign =
            self.metadata.epoch > self.assignment_epoch || self.rebalance_reason(heartbeat, admitted).is_some();
        if let (true, Ok(counts)) = (may_reassign, &admitted.resolved.tasks) {
            let replicas =
                heartbeat.settings.standby_replicas.min(self.members.len() - usize::from(existing_id.is_some()));
            let copies = counts
                .values()
                .map(|tasks| tasks.count.unsigned_abs() as usize * if tasks.is_stateful { 1 + replicas } else { 1 });
            let targeted: usize = self.members.values().map(|member| member.target.len()).sum();
            // Each task is in a target assignment, in a current assignment, and in a map of assignment epochs.
            bytes += copies.sum::<usize>().saturating_sub(targeted) * 3 * TASK_BYTES;
        }
        bytes
    }
}

/// Accepts the previous epoch too, because the response with the current one may have been lost, provided that the member
/// claims only tasks that it still holds.
fn check_epoch(current: &CurrentTasks, received: i32, owned: Option<&Tasks>) -> Result<(), ApiError> {
    let holds_owned = || {
        let held = [&current.assigned, &current.pending_revocation];
        let is_active = |task| held.iter().any(|held| held.active.contains(task));
        let is_held = |task| is_active(task) || held.iter().any(|held| held.standby.contains(task));
        owned.is_some_and(|owned| owned.active.iter().all(is_active) && owned.standby.iter().all(is_held))
    };
    let epoch = current.epoch;
    if [JOIN_EPOCH, epoch].contains(&received)
        || (received < epoch && received == current.previous_epoch && holds_owned())
    {
        return Ok(());
    }
    let compared = if received > epoch { "greater" } else { "smaller" };
    let message = format!(
        "The streams group member has a {compared} member epoch ({received}) than the one known by the group \
         coordinator ({epoch}). The member must abandon all its partitions and rejoin."
    );
    Err(ApiError::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

/// Requires that the topology has every task that the member reports.
fn check_tasks(heartbeat: &StreamsHeartbeat, counts: &TaskCounts) -> Result<(), ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    for entry in heartbeat.owned_task_lists() {
        let id = entry.subtopology_id.as_str();
        let Some(count) = counts.get(id).map(|tasks| tasks.count) else {
            return invalid(format!("Subtopology {id} does not exist in the topology."));
        };
        if let Some(partition) = entry.partitions.iter().find(|partition| !(0..count).contains(partition)) {
            return invalid(format!(
                "Task {partition} for subtopology {id} is invalid. Number of tasks for this subtopology: {count}"
            ));
        }
    }
    Ok(())
}
