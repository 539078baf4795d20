//! Removes members that leave, whose session expires, or that do not revoke their tasks in time.

use protocol::internal::streams_group::StreamsGroupMetadataValue;
use protocol::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::group::{Session, StreamsGroup};
use super::response::StreamsHeartbeatOutcome;
use crate::group::RebalanceReason;
use crate::group::call_context::CallContext;
use crate::group::consumer::LEAVE_STATIC_EPOCH;
use crate::group::record::{CurrentTasks, MemberState, StreamsRecord, Tasks};
use state::cluster::ApiError;

impl StreamsGroup {
    /// Handles a heartbeat that leaves the group. A static member may leave temporarily, and then keeps its tasks until
    /// its session expires.
    pub(super) fn leave(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        ctx: &mut CallContext<'_>,
    ) -> Result<StreamsHeartbeatOutcome, ApiError> {
        let member_id = &request.member_id;
        let (_, member) = self.find_sender(request)?.ok_or_else(|| self.unknown_member(member_id))?;
        let mut current = member.current.clone();
        if request.shutdown_application {
            self.shutdown_requester.get_or_insert_with(|| member_id.clone());
        }
        if request.member_epoch == LEAVE_STATIC_EPOCH {
            current.assignment_epochs.retain(|task, _| current.assigned.active.contains(task));
            let (epoch, state, pending_revocation) = (LEAVE_STATIC_EPOCH, MemberState::Stable, Tasks::default());
            let left = CurrentTasks { epoch, state, pending_revocation, ..current };
            self.log([StreamsRecord::Current(member_id.clone(), Some(Box::new(left)))], ctx);
            self.sessions.entry(member_id.clone()).and_modify(|session| session.revocation_deadline_ms = None);
        } else {
            self.remove_members(std::slice::from_ref(member_id), RebalanceReason::MemberLeft, ctx);
        }
        let (member_id, member_epoch) = (member_id.clone(), request.member_epoch);
        let response = StreamsGroupHeartbeatResponse { member_id, member_epoch, ..Default::default() };
        Ok(StreamsHeartbeatOutcome { response, missing_topics: Vec::new() })
    }

    /// Removes the members whose deadlines have passed.
    pub(crate) fn expire(&mut self, ctx: &mut CallContext<'_>) {
        let now_ms = ctx.now.monotonic_ms;
        let due = self.sessions.iter().filter(|(_, session)| session.earliest_deadline_ms() <= now_ms);
        let expired: Vec<String> = due.map(|(member_id, _)| member_id.clone()).collect();
        if !expired.is_empty() {
            ctx.totals.expired_members += expired.len() as u64;
            let reason = match self.sessions.values().any(|session| session.deadline_ms <= now_ms) {
                true => RebalanceReason::SessionTimeout,
                false => RebalanceReason::RebalanceTimeout,
            };
            self.remove_members(&expired, reason, ctx);
        }
        self.wake_ms = self.sessions.values().map(Session::earliest_deadline_ms).min();
    }

    /// Logs the removal of members. The next heartbeat reassigns their tasks.
    fn remove_members(&mut self, member_ids: &[String], reason: RebalanceReason, ctx: &mut CallContext<'_>) {
        let (epoch, remaining) =
            (self.metadata.epoch.saturating_add(1), self.members.len().saturating_sub(member_ids.len()));
        self.report_rebalance(reason, remaining, ctx);
        self.log([StreamsRecord::Epoch(Some(StreamsGroupMetadataValue { epoch, ..self.metadata.clone() }))], ctx);
        for member_id in member_ids {
            self.log(member_tombstones(member_id), ctx);
            self.sessions.remove(member_id);
            if self.members.get(member_id).is_some_and(|member| member.metadata.user_endpoint.is_some()) {
                self.bump_endpoint_epoch();
            }
        }
        if remaining == 0 {
            self.log([StreamsRecord::TargetEpoch(Some((epoch, 0)))], ctx);
            // An empty group must not keep an old metadata image alive.
            (self.resolved, self.shutdown_requester) = (None, None);
        }
    }

    /// Appends the tombstones that delete the group, which must be empty.
    pub(crate) fn log_tombstones(&self, ctx: &mut CallContext<'_>) {
        self.log([StreamsRecord::TargetEpoch(None), StreamsRecord::Epoch(None), StreamsRecord::Topology(None)], ctx);
    }
}

/// Returns the tombstones that delete a member.
pub(super) fn member_tombstones(member_id: &str) -> [StreamsRecord; 3] {
    let id = || member_id.to_owned();
    [StreamsRecord::Current(id(), None), StreamsRecord::Target(id(), None), StreamsRecord::Member(id(), None)]
}
