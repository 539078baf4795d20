//! Handles Heartbeat requests for classic groups.

use protocol::ErrorCode;

use super::state::ClassicGroup;
use crate::group::HeartbeatRequest;
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;

impl ClassicGroup {
    /// Extends the member's session and reports whether it must rejoin.
    ///
    /// During a rebalance the response is an error, but the session is still extended, because the client may need
    /// time to finish its work before it rejoins.
    pub(crate) fn heartbeat(&mut self, request: &HeartbeatRequest, ctx: &CallContext<'_>) -> ErrorCode {
        if let Err(error) = self.validate_member(&request.member_id, request.group_instance_id.as_deref()) {
            return error;
        }
        if request.generation_id != self.generation_id {
            return ErrorCode::ILLEGAL_GENERATION;
        }
        match self.state {
            ClassicGroupState::Empty | ClassicGroupState::Dead => ErrorCode::UNKNOWN_MEMBER_ID,
            ClassicGroupState::PreparingRebalance => {
                self.extend_session(&request.member_id, ctx);
                ErrorCode::REBALANCE_IN_PROGRESS
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                self.extend_session(&request.member_id, ctx);
                ErrorCode::NONE
            }
        }
    }
}
