//! Validates offset commits to a classic group.

use protocol::ErrorCode;

use super::state::ClassicGroup;
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;
use crate::group::{CommitKind, Committer};

impl ClassicGroup {
    /// Validates an offset commit, transactional or not.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, `ILLEGAL_GENERATION`, or `REBALANCE_IN_PROGRESS` while the
    /// generation awaits its assignment. Transactional commits ignore the group state, and their oldest versions carry
    /// no member ID (KIP-447).
    pub(crate) fn validate_commit(&self, committer: &Committer, kind: CommitKind) -> Result<(), ErrorCode> {
        let is_transactional = kind == CommitKind::Transactional;
        let is_empty = self.state == ClassicGroupState::Empty;
        if committer.generation_id < 0 && is_empty {
            return Ok(());
        }
        let has_member_id = !committer.member_id.is_empty() || committer.group_instance_id.is_some();
        if committer.generation_id >= 0 || has_member_id {
            self.validate_member(&committer.member_id, committer.group_instance_id.as_deref())?;
            if committer.generation_id != self.generation_id {
                return Err(ErrorCode::ILLEGAL_GENERATION);
            }
        } else if !is_transactional && !is_empty {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if !is_transactional && self.state == ClassicGroupState::CompletingRebalance {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// Extends the committing member's session as a heartbeat would, unless the group is waiting for its leader's
    /// assignment.
    pub(crate) fn extend_committer_session(&mut self, committer: &Committer, ctx: &CallContext<'_>) {
        if matches!(self.state, ClassicGroupState::Stable | ClassicGroupState::PreparingRebalance) {
            self.extend_session(&committer.member_id, ctx);
        }
    }
}
