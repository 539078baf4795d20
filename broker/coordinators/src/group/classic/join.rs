//! Handles JoinGroup: admits members, assigns member IDs and decides whether a rebalance is needed.

use ordered::CollectOrdered;
use protocol::ErrorCode;

use super::member::{Member, copy_protocols};
use super::state::ClassicGroup;
use crate::coordinator_trait::ReplyTo;
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;
use crate::group::response::join_error_response;
use crate::group::{GroupResponse, JoinRequest, JoinResponse, JoinedMember, RebalanceReason};

impl ClassicGroup {
    /// Handles a JoinGroup request whose group ID and timeouts are already validated.
    pub(crate) fn join(&mut self, reply_to: ReplyTo, request: &JoinRequest, ctx: &mut CallContext<'_>) {
        if !self.has_capacity_for(&request.member_id, ctx) {
            self.remove_member(&request.member_id, ctx);
            ctx.reject_join(reply_to, ErrorCode::GROUP_MAX_SIZE_REACHED, "");
            self.maybe_complete_join(ctx);
        } else if !self.supports_protocols(&request.protocol_type, &request.protocols) {
            ctx.reject_join(reply_to, ErrorCode::INCONSISTENT_GROUP_PROTOCOL, &request.member_id);
        } else if request.member_id.is_empty() {
            self.join_new_member(reply_to, request, ctx);
        } else {
            self.join_existing_member(reply_to, request, ctx);
        }
    }

    /// Whether `group.max.size` admits this member.
    ///
    /// During a rebalance only the members that have rejoined are counted, so if the limit was lowered, the last
    /// members to rejoin are rejected.
    fn has_capacity_for(&self, member_id: &str, ctx: &CallContext<'_>) -> bool {
        let max_size = ctx.config.max_size;
        match self.state {
            ClassicGroupState::Empty | ClassicGroupState::Dead => true,
            ClassicGroupState::PreparingRebalance => {
                self.members.get(member_id).is_some_and(Member::is_awaiting_join)
                    || self.awaiting_join_count() < max_size
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                self.members.contains_key(member_id) || self.members.len() < max_size
            }
        }
    }

    /// Handles a join without a member ID: a new member or a restarted static member.
    fn join_new_member(&mut self, reply_to: ReplyTo, request: &JoinRequest, ctx: &mut CallContext<'_>) {
        let new_member_id = &request.fresh_member_id;
        if new_member_id.is_empty()
            || self.members.contains_key(new_member_id)
            || self.pending_members.contains_key(new_member_id)
        {
            // The generated member ID is empty or already in use. The client retries and gets another one.
            return ctx.reject_join(reply_to, ErrorCode::UNKNOWN_MEMBER_ID, "");
        }
        match request.group_instance_id.as_ref().map(|instance| self.static_member_id(instance).cloned()) {
            Some(Some(replaced)) => self.replace_static_member(reply_to, request, &replaced, ctx),
            None if request.require_known_member_id => self.issue_member_id(reply_to, request, ctx),
            Some(None) | None => self.add_member(reply_to, request, new_member_id, ctx),
        }
    }

    /// Responds to a first JoinGroup with `MEMBER_ID_REQUIRED` and a new member ID (KIP-394).
    ///
    /// Without this round trip, every retry after a client timeout would leave an orphaned member that the rebalance
    /// has to wait for.
    fn issue_member_id(&mut self, reply_to: ReplyTo, request: &JoinRequest, ctx: &mut CallContext<'_>) {
        if self.pending_members.len() >= ctx.config.max_pending_members {
            return ctx.reject_join(reply_to, ErrorCode::GROUP_MAX_SIZE_REACHED, "");
        }
        let deadline_ms = ctx.after_ms(request.session_timeout_ms);
        self.pending_members.insert(request.fresh_member_id.clone(), deadline_ms);
        self.wake_at(deadline_ms);
        let response = join_error_response(ErrorCode::MEMBER_ID_REQUIRED, &request.fresh_member_id);
        ctx.reply_now(reply_to, GroupResponse::Join(response));
    }

    /// Handles a JoinGroup with a member ID. The sender is an existing member, or has just received its ID with
    /// `MEMBER_ID_REQUIRED`.
    fn join_existing_member(&mut self, reply_to: ReplyTo, request: &JoinRequest, ctx: &mut CallContext<'_>) {
        let member_id = &request.member_id;
        let instance = request.group_instance_id.as_deref();
        if self.pending_members.contains_key(member_id) && instance.is_none() {
            return self.add_member(reply_to, request, member_id, ctx);
        }
        if let Err(error) = self.validate_member(member_id, instance) {
            return ctx.reject_join(reply_to, error, member_id);
        }
        let is_unchanged = self.members.get(member_id).is_some_and(|member| member.protocols == request.protocols);
        match self.state {
            ClassicGroupState::PreparingRebalance => self.rejoin(reply_to, request, member_id, ctx),
            // A member that rejoins with unchanged protocols probably missed the previous JoinGroup response, so resend
            // it. The exception is the leader of a stable group, which rejoins to trigger a rebalance after topic
            // changes.
            ClassicGroupState::CompletingRebalance if is_unchanged => {
                self.resend_join_response(reply_to, member_id, ctx)
            }
            ClassicGroupState::Stable if is_unchanged && !self.is_leader(member_id) => {
                self.resend_join_response(reply_to, member_id, ctx);
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                self.rejoin(reply_to, request, member_id, ctx);
            }
            ClassicGroupState::Empty | ClassicGroupState::Dead => {
                ctx.reject_join(reply_to, ErrorCode::UNKNOWN_MEMBER_ID, member_id);
            }
        }
    }

    fn add_member(&mut self, reply_to: ReplyTo, request: &JoinRequest, member_id: &str, ctx: &mut CallContext<'_>) {
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
        }
        if let Some(initial) = self.join_timer.as_mut().and_then(|timer| timer.initial.as_mut()) {
            initial.member_added = true;
        }
        self.insert_member(member_id, Member::from_join_request(request, copy_protocols(&request.protocols)));
        self.park_join(member_id, reply_to, ctx);
        // A new member cannot heartbeat before it gets its JoinGroup response, so it needs a long timeout. The timeout
        // must be finite, because the broker does not read from the connection meanwhile and would not notice a
        // disconnect.
        self.extend_session_by(member_id, ctx.config.new_member_join_timeout_ms, ctx);
        self.rebalance_or_complete_join(RebalanceReason::MemberJoined, ctx);
    }

    fn rejoin(&mut self, reply_to: ReplyTo, request: &JoinRequest, member_id: &str, ctx: &mut CallContext<'_>) {
        self.update_member(reply_to, request, member_id, ctx);
        self.rebalance_or_complete_join(RebalanceReason::MemberRejoined, ctx);
    }

    fn update_member(&mut self, reply_to: ReplyTo, request: &JoinRequest, member_id: &str, ctx: &mut CallContext<'_>) {
        self.set_protocols(member_id, copy_protocols(&request.protocols));
        if let Some(member) = self.members.get_mut(member_id) {
            member.rebalance_timeout_ms = request.rebalance_timeout_ms;
            member.session_timeout_ms = request.session_timeout_ms;
        }
        self.park_join(member_id, reply_to, ctx);
    }

    /// Replaces a static member that restarted or whose instance ID is used by another client. The new member inherits
    /// the assignment and the old member is fenced (KIP-345). As long as the selected protocol is unchanged, no
    /// rebalance is needed, even if the new member's metadata differs.
    fn replace_static_member(
        &mut self,
        reply_to: ReplyTo,
        request: &JoinRequest,
        old_id: &str,
        ctx: &mut CallContext<'_>,
    ) {
        let new_id = &request.fresh_member_id;
        let old_leader = self.leader.clone();
        let Some(mut member) = self.take_member(old_id) else {
            return ctx.reject_join(reply_to, ErrorCode::UNKNOWN_MEMBER_ID, "");
        };
        if let Some(to) = member.awaiting_join.take() {
            ctx.reject_join(to, ErrorCode::FENCED_INSTANCE_ID, old_id);
        }
        if let Some(to) = member.awaiting_sync.take() {
            ctx.reject_sync(to, ErrorCode::FENCED_INSTANCE_ID);
        }
        if self.pending_sync.is_empty() {
            self.sync_deadline_ms = None;
        }
        member.client_id.clone_from(&request.client_id);
        member.client_host.clone_from(&request.client_host);
        member.is_new = false;
        self.insert_member(new_id, member);
        if old_leader.as_deref() == Some(old_id) {
            self.leader = Some(new_id.clone());
        }
        self.update_member(reply_to, request, new_id, ctx);
        self.extend_session(new_id, ctx);

        if !(self.state == ClassicGroupState::Stable && self.try_keep_generation(request, old_leader, ctx)) {
            self.rebalance_or_complete_join(RebalanceReason::MemberRejoined, ctx);
        }
    }

    /// Admits a returning static member to the current stable generation if the selected protocol is unchanged. The new
    /// member ID is written to the log, so that a new coordinator also fences the old member ID.
    fn try_keep_generation(
        &mut self,
        request: &JoinRequest,
        old_leader: Option<String>,
        ctx: &mut CallContext<'_>,
    ) -> bool {
        let member_id = &request.fresh_member_id;
        if self.select_protocol() != self.protocol {
            return false;
        }
        let assignments = self.members.iter().map(|(id, member)| (id.clone(), member.assignment.clone())).collect_map();
        let record = self.metadata_record(&assignments, ctx);
        if record.size_bytes() > ctx.config.max_record_bytes {
            return false;
        }
        ctx.log(record);
        // If the returning member is the group leader and its client cannot skip the assignment (KIP-814), respond with
        // the old leader ID. The client then acts as a follower and does not compute an assignment that would be
        // ignored.
        let mut response = if request.supports_skipping_assignment {
            self.join_response(member_id, self.leader.clone().unwrap_or_default())
        } else {
            JoinResponse { members: Vec::new(), ..self.join_response(member_id, old_leader.unwrap_or_default()) }
        };
        response.skip_assignment = request.supports_skipping_assignment && self.is_leader(member_id);
        if let Some(to) = self.unpark_join(member_id) {
            ctx.reply(to, GroupResponse::Join(response));
        }
        true
    }

    fn resend_join_response(&self, reply_to: ReplyTo, member_id: &str, ctx: &mut CallContext<'_>) {
        let response = self.join_response(member_id, self.leader.clone().unwrap_or_default());
        ctx.reply(reply_to, GroupResponse::Join(response));
    }

    /// Builds a successful JoinGroup response.
    pub(super) fn join_response(&self, member_id: &str, leader: String) -> JoinResponse {
        let protocol = self.protocol().unwrap_or_default();
        let members =
            self.members.iter().filter(|_| self.is_leader(member_id)).map(|(member_id, member)| JoinedMember {
                member_id: member_id.clone(),
                group_instance_id: member.group_instance_id.clone(),
                metadata: member.metadata(protocol),
            });
        JoinResponse {
            error: ErrorCode::NONE,
            generation_id: self.generation_id,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            leader,
            skip_assignment: false,
            member_id: member_id.to_owned(),
            members: members.collect(),
        }
    }
}
