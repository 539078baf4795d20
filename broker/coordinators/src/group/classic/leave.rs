//! Handles LeaveGroup, sent by members or by an administrator who removes them (KIP-345).

use protocol::ErrorCode;

use super::state::ClassicGroup;
use crate::group::call_context::CallContext;
use crate::group::{LeaveMemberResult, LeavingMember, RebalanceReason};

impl ClassicGroup {
    /// Removes each valid member, then rebalances once.
    pub(crate) fn leave(&mut self, members: Vec<LeavingMember>, ctx: &mut CallContext<'_>) -> Vec<LeaveMemberResult> {
        let members_before = self.members.len();
        let mut results = Vec::with_capacity(members.len());
        for member in members {
            let error = match self.resolve_leaving_member(&member) {
                Ok(member_id) => {
                    self.remove_member(&member_id, ctx);
                    ErrorCode::NONE
                }
                Err(error) => error,
            };
            results.push(LeaveMemberResult {
                member_id: member.member_id,
                group_instance_id: member.group_instance_id,
                error,
            });
        }
        if self.members.len() < members_before {
            self.rebalance_or_complete_join(RebalanceReason::MemberLeft, ctx);
        } else {
            // A pending member (issued an ID, but not joined yet) is not part of the generation, so no rebalance is
            // needed. Removing it may still complete a join phase that was waiting for it.
            self.maybe_complete_join(ctx);
        }
        results
    }

    /// Resolves the member ID to remove. A static member may be identified by its instance ID alone.
    fn resolve_leaving_member(&self, leaving: &LeavingMember) -> Result<String, ErrorCode> {
        let instance = leaving.group_instance_id.as_deref();
        if leaving.member_id.is_empty() {
            return instance
                .and_then(|instance| self.static_member_id(instance))
                .cloned()
                .ok_or(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if !self.pending_members.contains_key(&leaving.member_id) {
            self.validate_member(&leaving.member_id, instance)?;
        }
        Ok(leaving.member_id.clone())
    }
}
