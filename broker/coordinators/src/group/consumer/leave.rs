//! Removes members that leave, whose session expires, or that miss a rebalance timeout.

use std::sync::Arc;

use protocol::ErrorCode;

use super::LEAVE_STATIC_EPOCH;
use super::state::ConsumerGroup;
use crate::group::call_context::CallContext;
use crate::group::classic::ClassicGroup;
use crate::group::record::{ConsumerGroupEpoch, ConsumerRecord, CurrentAssignment, OwnedPartitions};
use crate::group::{ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, RebalanceReason, RebalanceStage};
use state::cluster::ApiError;

impl ConsumerGroup {
    /// Handles a ConsumerGroupHeartbeat that leaves the group. A static member may leave temporarily and keeps its
    /// partitions until its session expires. If the last consumer protocol member leaves, the group may be downgraded
    /// and the new classic group is returned.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, or `FENCED_INSTANCE_ID` if another member has taken over the instance ID.
    pub(crate) fn leave(
        &mut self,
        request: &ConsumerHeartbeatRequest,
        ctx: &mut CallContext<'_>,
    ) -> Result<(ConsumerHeartbeatResponse, Option<ClassicGroup>), ApiError> {
        let member_id = request.member_id.as_str();
        let mut downgraded = None;
        if let Some(instance_id) = &request.instance_id {
            let owner = self.static_members.get(instance_id).ok_or_else(|| {
                ApiError::new(ErrorCode::UNKNOWN_MEMBER_ID, format!("Instance id {instance_id} is unknown."))
            })?;
            if **owner != *member_id {
                let message =
                    format!("Static member {member_id} with instance id {instance_id} was fenced by member {owner}.");
                return Err(ApiError::new(ErrorCode::FENCED_INSTANCE_ID, message));
            }
        }
        let Some((id, member)) = self.members.get_key_value(member_id) else {
            let message = format!("Member {member_id} is not a member of group {}.", self.id);
            return Err(ApiError::new(ErrorCode::UNKNOWN_MEMBER_ID, message));
        };
        if request.member_epoch == LEAVE_STATIC_EPOCH {
            let left_temporarily = CurrentAssignment {
                member_epoch: LEAVE_STATIC_EPOCH,
                previous_member_epoch: member.current.member_epoch,
                pending_revocation: OwnedPartitions::new(),
                ..member.current.clone()
            };
            ctx.log(
                self.record(ConsumerRecord::Current { member_id: member_id.to_owned(), value: Some(left_temporarily) }),
            );
            if let Some(timers) = self.timers.get_mut(member_id) {
                timers.revocation_deadline_ms = None;
            }
        } else {
            let removed = vec![Arc::clone(id)];
            self.latest_topics = request.topics.without_visibility();
            downgraded = self.remove_members(&removed, RebalanceReason::MemberLeft, ctx);
        }
        let response = ConsumerHeartbeatResponse {
            error: ErrorCode::NONE,
            error_message: None,
            member_id: Some(member_id.to_owned()),
            member_epoch: request.member_epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        };
        Ok((response, downgraded))
    }

    /// Removes the members whose deadlines have passed. Returns the new classic group if this causes a downgrade.
    pub(crate) fn expire(&mut self, ctx: &mut CallContext<'_>) -> Option<ClassicGroup> {
        let now_ms = ctx.now.monotonic_ms;
        let due = self.timers.iter().filter(|(_, timers)| timers.deadlines().any(|deadline_ms| deadline_ms <= now_ms));
        let expired: Vec<Arc<str>> = due.map(|(member_id, _)| Arc::clone(member_id)).collect();
        let mut downgraded = None;
        if !expired.is_empty() {
            ctx.totals.expired_members += expired.len() as u64;
            let has_session_expired = |member_id: &Arc<str>| {
                let deadline_ms = self.timers.get(member_id).and_then(|timers| timers.session_deadline_ms);
                deadline_ms.is_some_and(|deadline_ms| deadline_ms <= now_ms)
            };
            let reason = match expired.iter().any(has_session_expired) {
                true => RebalanceReason::SessionTimeout,
                false => RebalanceReason::RebalanceTimeout,
            };
            downgraded = self.remove_members(&expired, reason, ctx);
        }
        self.recompute_next_wake();
        downgraded
    }

    /// Appends the records that remove members. The epoch bump comes first, so that the next heartbeat recomputes the
    /// assignment even if later records are lost.
    ///
    /// If only classic members remain, the group is downgraded and the new classic group is returned.
    pub(super) fn remove_members(
        &mut self,
        removed: &[Arc<str>],
        reason: RebalanceReason,
        ctx: &mut CallContext<'_>,
    ) -> Option<ClassicGroup> {
        if let Some(downgraded) = self.downgrade(removed, false, ctx) {
            self.timers.clear();
            return Some(downgraded);
        }
        let epoch = ConsumerGroupEpoch { epoch: self.epoch.saturating_add(1), metadata_hash: self.metadata_hash };
        let members = self.members.len().saturating_sub(removed.len());
        ctx.report_rebalance(&self.id, RebalanceStage::EpochBumped(reason), epoch.epoch, members);
        ctx.log(self.record(ConsumerRecord::Epoch(Some(epoch))));
        ctx.totals.consumer_rebalances += 1;
        for member_id in removed {
            self.timers.remove(member_id);
            for record in member_tombstones(member_id) {
                ctx.log(self.record(record));
            }
        }
        let is_removed = |member_id: &Arc<str>| removed.contains(member_id);
        let is_pattern_in_use = |pattern: &String| {
            self.members
                .iter()
                .any(|(id, member)| !is_removed(id) && member.metadata.subscribed_topic_regex.as_ref() == Some(pattern))
        };
        for pattern in self.patterns.keys().filter(|pattern| !is_pattern_in_use(pattern)) {
            ctx.log(self.record(ConsumerRecord::Pattern { pattern: pattern.clone(), value: None }));
        }
        if members == 0 {
            // No heartbeat will compute the empty group's assignment.
            ctx.log(self.record(ConsumerRecord::TargetEpoch(Some((epoch.epoch, 0)))));
        }
        None
    }

    /// Appends the tombstones that delete the group, which must be empty.
    pub(crate) fn log_tombstones(&self, ctx: &mut CallContext<'_>) {
        for pattern in self.patterns.keys() {
            ctx.log(self.record(ConsumerRecord::Pattern { pattern: pattern.clone(), value: None }));
        }
        ctx.log(self.record(ConsumerRecord::TargetEpoch(None)));
        ctx.log(self.record(ConsumerRecord::Epoch(None)));
    }
}

/// Returns the tombstones that delete a member.
pub(super) fn member_tombstones(member_id: &str) -> [ConsumerRecord; 3] {
    let member_id = || member_id.to_owned();
    [
        ConsumerRecord::Current { member_id: member_id(), value: None },
        ConsumerRecord::Target { member_id: member_id(), value: None },
        ConsumerRecord::Member { member_id: member_id(), value: None },
    ]
}
