//! The rebalance of a classic group: the join phase, the start of the next generation, and their timeouts.

use ordered::CollectOrdered;
use protocol::ErrorCode;

use super::state::{ClassicGroup, InitialDelay, JoinTimer};
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;
use crate::group::{GroupMetadata, GroupRecord, GroupResponse, RebalanceReason, RebalanceStage};

/// The minimum time by which the join phase is extended when only static members remain and none has rejoined. The
/// extension is otherwise the group's rebalance timeout.
const MIN_RETRY_JOIN_MS: i32 = 1_000;

impl ClassicGroup {
    /// Reacts to a membership change: starts a rebalance, or completes the ongoing join phase if all members have
    /// joined.
    pub(super) fn rebalance_or_complete_join(&mut self, reason: RebalanceReason, ctx: &mut CallContext<'_>) {
        match self.state {
            ClassicGroupState::PreparingRebalance => self.maybe_complete_join(ctx),
            ClassicGroupState::Empty
            | ClassicGroupState::CompletingRebalance
            | ClassicGroupState::Stable
            | ClassicGroupState::Dead => self.prepare_rebalance(reason, ctx),
        }
    }

    /// Gives every member a full session timeout after the coordinator loads. Starts a rebalance if the group exceeds
    /// a lowered `group.max.size`; the last members to rejoin are then rejected.
    pub(crate) fn on_loaded(&mut self, ctx: &mut CallContext<'_>) {
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            self.extend_session(&member_id, ctx);
        }
        if self.members.len() > ctx.config.max_size {
            self.prepare_rebalance(RebalanceReason::GroupTooLarge, ctx);
        }
    }

    /// Starts a rebalance, which requires all members to rejoin.
    pub(super) fn prepare_rebalance(&mut self, reason: RebalanceReason, ctx: &mut CallContext<'_>) {
        ctx.report_rebalance(&self.id, RebalanceStage::Started(reason), self.generation_id, self.members.len());
        if self.state == ClassicGroupState::CompletingRebalance {
            self.fail_parked_syncs(ErrorCode::REBALANCE_IN_PROGRESS, ctx);
        }
        self.pending_sync.clear();
        self.sync_deadline_ms = None;

        let was_empty = self.state == ClassicGroupState::Empty;
        self.state = ClassicGroupState::PreparingRebalance;
        if was_empty {
            self.start_initial_delay(ctx);
        } else if self.have_all_joined() {
            self.complete_join(ctx);
        } else {
            self.start_join_timer(self.rebalance_timeout_ms(), ctx);
        }
    }

    fn start_join_timer(&mut self, timeout_ms: i32, ctx: &CallContext<'_>) {
        let deadline_ms = ctx.after_ms(timeout_ms);
        self.join_timer = Some(JoinTimer { deadline_ms, initial: None });
        self.wake_at(deadline_ms);
    }

    /// Delays an empty group's first rebalance, so that a starting application's members join in one rebalance
    /// (KIP-134).
    fn start_initial_delay(&mut self, ctx: &CallContext<'_>) {
        let delay_ms = u64::try_from(ctx.config.initial_rebalance_delay_ms).unwrap_or(0);
        let max_ms = u64::try_from(self.rebalance_timeout_ms()).unwrap_or(0);
        let initial = InitialDelay { delay_ms, remaining_ms: max_ms.saturating_sub(delay_ms), member_added: false };
        let deadline_ms = ctx.now.monotonic_ms.saturating_add(delay_ms);
        self.join_timer = Some(JoinTimer { deadline_ms, initial: Some(initial) });
        self.wake_at(deadline_ms);
    }

    /// Completes the join phase if all members have joined. The initial rebalance delay is never cut short.
    pub(super) fn maybe_complete_join(&mut self, ctx: &mut CallContext<'_>) {
        if self.join_timer.as_ref().is_some_and(|timer| timer.initial.is_none()) && self.have_all_joined() {
            self.complete_join(ctx);
        }
    }

    /// Starts the next generation. Dynamic members that have not rejoined are removed; static members are kept.
    fn complete_join(&mut self, ctx: &mut CallContext<'_>) {
        self.join_timer = None;
        let late = self.members.iter().filter(|(_, member)| !member.is_awaiting_join() && !member.is_static());
        for member_id in late.map(|(member_id, _)| member_id.clone()).collect::<Vec<_>>() {
            self.remove_member(&member_id, ctx);
            ctx.totals.expired_members += 1;
        }
        if self.members.is_empty() {
            return self.log_empty_generation(ctx);
        }
        if !self.elect_leader() {
            // Only static members that have not rejoined remain. Wait until they rejoin or their sessions expire.
            return self.start_join_timer(self.rebalance_timeout_ms().max(MIN_RETRY_JOIN_MS), ctx);
        }
        self.generation_id = next_generation(self.generation_id);
        self.protocol = self.select_protocol();
        self.state = ClassicGroupState::CompletingRebalance;
        self.pending_sync = self.members.keys().cloned().collect_set();
        let deadline_ms = ctx.after_ms(self.rebalance_timeout_ms());
        self.sync_deadline_ms = Some(deadline_ms);
        self.wake_at(deadline_ms);

        let leader = self.leader.clone().unwrap_or_default();
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            if let Some(to) = self.unpark_join(&member_id) {
                let response = self.join_response(&member_id, leader.clone());
                ctx.reply(to, GroupResponse::Join(response));
            }
            self.extend_session(&member_id, ctx);
            if let Some(member) = self.members.get_mut(&member_id) {
                member.is_new = false;
            }
        }
    }

    /// Appends the record of a generation without members. The group becomes empty when the record is applied.
    fn log_empty_generation(&self, ctx: &mut CallContext<'_>) {
        let value = GroupMetadata {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation_id: next_generation(self.generation_id),
            protocol: None,
            leader: None,
            current_state_timestamp_ms: Some(ctx.now.wall_ms),
            members: Vec::new(),
        };
        ctx.report_rebalance(&self.id, RebalanceStage::Completed, value.generation_id, 0);
        ctx.log(GroupRecord::GroupMetadata { group_id: self.id.to_string(), value: Some(value) });
    }

    /// Keeps the group leader if it has rejoined, else picks a member that has rejoined. Returns false if no member
    /// has.
    fn elect_leader(&mut self) -> bool {
        let has_joined =
            |member_id: &String| self.members.get(member_id).is_some_and(|member| member.is_awaiting_join());
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        let joined = self.members.iter().find(|(_, member)| member.is_awaiting_join());
        let Some((member_id, _)) = joined else { return false };
        self.leader = Some(member_id.clone());
        true
    }

    /// Handles expired deadlines: removes members that have timed out and ends overdue rebalance phases. Then computes
    /// the time of the next deadline.
    pub(crate) fn expire(&mut self, ctx: &mut CallContext<'_>) {
        self.expire_pending_members(ctx);
        self.expire_sessions(ctx);
        self.expire_pending_sync(ctx);
        self.expire_join(ctx);
        self.recompute_next_wake();
    }

    fn expire_pending_members(&mut self, ctx: &mut CallContext<'_>) {
        let before = self.pending_members.len();
        self.pending_members.retain(|_, deadline_ms| *deadline_ms > ctx.now.monotonic_ms);
        if self.pending_members.len() < before {
            self.maybe_complete_join(ctx);
        }
    }

    fn expire_sessions(&mut self, ctx: &mut CallContext<'_>) {
        let mut expired = Vec::new();
        for (member_id, member) in &mut self.members {
            if member.session_deadline_ms.is_some_and(|deadline_ms| deadline_ms <= ctx.now.monotonic_ms) {
                member.session_deadline_ms = None;
                if !member.is_exempt_from_expiry() {
                    expired.push(member_id.clone());
                }
            }
        }
        for member_id in &expired {
            self.remove_member(member_id, ctx);
            ctx.totals.expired_members += 1;
        }
        if !expired.is_empty() {
            self.rebalance_or_complete_join(RebalanceReason::SessionTimeout, ctx);
        }
    }

    /// Removes members that joined but did not send SyncGroup in time.
    fn expire_pending_sync(&mut self, ctx: &mut CallContext<'_>) {
        if self.sync_deadline_ms.is_none_or(|deadline_ms| deadline_ms > ctx.now.monotonic_ms) {
            return;
        }
        self.sync_deadline_ms = None;
        for member_id in std::mem::take(&mut self.pending_sync) {
            self.remove_member(&member_id, ctx);
            ctx.totals.expired_members += 1;
        }
        self.prepare_rebalance(RebalanceReason::RebalanceTimeout, ctx);
    }

    fn expire_join(&mut self, ctx: &mut CallContext<'_>) {
        let Some(timer) = &mut self.join_timer else { return };
        if timer.deadline_ms > ctx.now.monotonic_ms {
            return;
        }
        if let Some(initial) = &mut timer.initial
            && initial.member_added
            && initial.remaining_ms > 0
        {
            let spent_ms = initial.delay_ms;
            initial.member_added = false;
            initial.delay_ms =
                u64::try_from(ctx.config.initial_rebalance_delay_ms).unwrap_or(0).min(initial.remaining_ms);
            initial.remaining_ms = initial.remaining_ms.saturating_sub(spent_ms);
            timer.deadline_ms = ctx.now.monotonic_ms.saturating_add(initial.delay_ms);
            return;
        }
        self.complete_join(ctx);
    }
}

/// Returns the next generation ID. IDs start at 1 and wrap around to 1 on overflow.
fn next_generation(generation_id: i32) -> i32 {
    generation_id.checked_add(1).unwrap_or(1).max(1)
}
