//! Handles SyncGroup: the leader submits the assignment and every member receives its part.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::ErrorCode;

use super::state::ClassicGroup;
use crate::coordinator_trait::ReplyTo;
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;
use crate::group::{GroupResponse, RebalanceReason, RebalanceStage, SyncRequest, SyncResponse};

impl ClassicGroup {
    /// Responds with the member's assignment, or holds the request until the leader's assignment is written to the log.
    pub(crate) fn sync(&mut self, reply_to: ReplyTo, request: SyncRequest, ctx: &mut CallContext<'_>) {
        if let Err(error) = self.validate_sync(&request) {
            return ctx.reject_sync(reply_to, error);
        }
        match self.state {
            ClassicGroupState::Empty | ClassicGroupState::Dead => {
                ctx.reject_sync(reply_to, ErrorCode::UNKNOWN_MEMBER_ID);
            }
            ClassicGroupState::PreparingRebalance => ctx.reject_sync(reply_to, ErrorCode::REBALANCE_IN_PROGRESS),
            ClassicGroupState::CompletingRebalance => {
                self.mark_synced(&request.member_id);
                self.park_sync(&request.member_id, reply_to, ctx);
                if self.is_leader(&request.member_id) {
                    self.store_assignment(&request.assignments, ctx);
                }
            }
            ClassicGroupState::Stable => {
                self.mark_synced(&request.member_id);
                let assignment = self.members.get(&request.member_id).map(|member| member.assignment.clone());
                ctx.reply(reply_to, GroupResponse::Sync(self.sync_response(assignment.unwrap_or_default())));
            }
        }
    }

    fn validate_sync(&self, request: &SyncRequest) -> Result<(), ErrorCode> {
        self.validate_member(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation_id {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        // From version 5 a client may send the protocol type and name. Absent fields are not checked.
        let differs = |requested: &Option<String>, current: Option<&str>| {
            requested.as_deref().is_some_and(|name| Some(name) != current)
        };
        if differs(&request.protocol_type, self.protocol_type()) || differs(&request.protocol_name, self.protocol()) {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        Ok(())
    }

    /// Records that a member has sent SyncGroup.
    fn mark_synced(&mut self, member_id: &str) {
        self.pending_sync.remove(member_id);
        if self.pending_sync.is_empty() {
            self.sync_deadline_ms = None;
        }
    }

    fn park_sync(&mut self, member_id: &str, reply_to: ReplyTo, ctx: &mut CallContext<'_>) {
        let superseded = self.members.get_mut(member_id).and_then(|member| member.awaiting_sync.replace(reply_to));
        if let Some(superseded) = superseded {
            ctx.reject_sync(superseded, ErrorCode::REBALANCE_IN_PROGRESS);
        }
    }

    /// Appends the leader's assignment to the log. The group becomes stable when the record is applied. Responses are
    /// sent only after the record is committed, so that no member uses an assignment that a new coordinator would not
    /// know.
    fn store_assignment(&mut self, from_leader: &[(String, Bytes)], ctx: &mut CallContext<'_>) {
        let assignments: BTreeMap<String, Bytes> = from_leader
            .iter()
            .filter(|(member_id, _)| self.members.contains_key(member_id))
            .map(|(member_id, assignment)| (member_id.clone(), Bytes::copy_from_slice(assignment)))
            .collect_map();
        let record = self.metadata_record(&assignments, ctx);
        if record.size_bytes() > ctx.config.max_record_bytes {
            // The record exceeds the log's size limit. As in Kafka, respond with `UNKNOWN_SERVER_ERROR` and rebalance
            // again.
            self.fail_parked_syncs(ErrorCode::UNKNOWN_SERVER_ERROR, ctx);
            return self.prepare_rebalance(RebalanceReason::AssignmentTooLarge, ctx);
        }
        ctx.log(record);
        ctx.totals.completed_rebalances += 1;
        ctx.report_rebalance(&self.id, RebalanceStage::Completed, self.generation_id, self.members.len());
        for (member_id, to) in self.unpark_syncs() {
            let assignment = assignments.get(&member_id).cloned().unwrap_or_default();
            ctx.reply(to, GroupResponse::Sync(self.sync_response(assignment)));
            self.extend_session(&member_id, ctx);
        }
    }

    /// Fails every waiting SyncGroup request with `error`.
    pub(super) fn fail_parked_syncs(&mut self, error: ErrorCode, ctx: &mut CallContext<'_>) {
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
        }
        for (member_id, to) in self.unpark_syncs() {
            ctx.reject_sync(to, error);
            self.extend_session(&member_id, ctx);
        }
    }

    fn unpark_syncs(&mut self) -> Vec<(String, ReplyTo)> {
        self.members
            .iter_mut()
            .filter_map(|(member_id, member)| Some((member_id.clone(), member.awaiting_sync.take()?)))
            .collect()
    }

    fn sync_response(&self, assignment: Bytes) -> SyncResponse {
        SyncResponse {
            error: ErrorCode::NONE,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            assignment,
        }
    }
}
