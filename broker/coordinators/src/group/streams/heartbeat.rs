//! Computes and logs the records that follow from the heartbeat of a member that joins or stays.

use ordered::CollectOrdered;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal::streams_group::{
    LastAssignmentConfig, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
};

use super::admission::Admitted;
use super::assignor::{self, Candidate};
use super::group::{Member, StreamsGroup};
use super::leave::member_tombstones;
use super::reconcile::{Peer, Reconciliation};
use super::request::{StreamsHeartbeat, StreamsSettings, offsets_by_task};
use super::response::StreamsHeartbeatOutcome;
use crate::group::call_context::CallContext;
use crate::group::consumer::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use crate::group::record::{CurrentTasks, MemberState, StreamsRecord, Tasks};
use crate::group::{RebalanceReason, RebalanceStage};
use state::cluster::ApiError;

/// The effect of one heartbeat.
struct Plan {
    records: Vec<StreamsRecord>,
    /// The cause of a new group epoch.
    rebalance: Option<RebalanceReason>,
    /// The member's new state, unless it is unchanged.
    next: Option<CurrentTasks>,
}

impl StreamsGroup {
    /// Bumps the group epoch and recomputes the target assignment if needed, and moves the member one step toward its
    /// target.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if a record would be too large for the log. The group is then unchanged.
    pub(super) fn heartbeat(
        &mut self,
        heartbeat: &StreamsHeartbeat,
        admitted: Admitted,
        ctx: &mut CallContext<'_>,
    ) -> Result<StreamsHeartbeatOutcome, ApiError> {
        let request = &heartbeat.request;
        let assign_from_ms = match self.is_empty() {
            true => ctx.after_ms(heartbeat.settings.initial_rebalance_delay_ms),
            false => self.assign_from_ms,
        };
        let may_assign = ctx.now.monotonic_ms >= assign_from_ms;
        let Plan { records, rebalance, next } = self.plan(heartbeat, &admitted, may_assign, ctx.now.wall_ms);
        let limit_bytes = ctx.config.max_record_bytes;
        if let Some(bytes) =
            records.iter().map(|record| self.id.len() + record.size_bytes()).find(|bytes| *bytes > limit_bytes)
        {
            let message = format!(
                "A group metadata record would be {bytes} bytes, which exceeds the limit of {limit_bytes} bytes."
            );
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
        self.log(records, ctx);
        if let Some(reason) = rebalance {
            self.report_rebalance(reason, self.members.len() + usize::from(admitted.existing_id.is_none()), ctx);
        }
        self.assign_from_ms = assign_from_ms;
        self.resolved = Some(Arc::clone(&admitted.resolved));
        if request.shutdown_application {
            self.shutdown_requester.get_or_insert_with(|| request.member_id.clone());
        }
        let before = self.existing(&admitted);
        let has_new_tasks = next.as_ref().is_some_and(|next| match before {
            Some(before) => next.assigned != before.current.assigned,
            None => !next.assigned.is_empty(),
        });
        let endpoint = admitted.metadata.user_endpoint.as_ref();
        if before.and_then(|before| before.metadata.user_endpoint.as_ref()) != endpoint
            || (has_new_tasks && endpoint.is_some())
        {
            self.bump_endpoint_epoch();
        }
        self.renew_session(heartbeat, &admitted, next.as_ref(), ctx);
        Ok(self.respond(heartbeat, &admitted, next.as_ref(), ctx.now.monotonic_ms))
    }

    /// The stored state of the sender, or of the static member that it replaces.
    pub(super) fn existing(&self, admitted: &Admitted) -> Option<&Member> {
        self.members.get(admitted.existing_id.as_ref()?)
    }

    /// All members except [`StreamsGroup::existing`].
    pub(super) fn others<'a>(&'a self, admitted: &'a Admitted) -> impl Iterator<Item = (&'a String, &'a Member)> {
        self.members.iter().filter(|(id, _)| Some(*id) != admitted.existing_id.as_ref())
    }

    /// Returns why the heartbeat starts a new group epoch, if it does.
    pub(super) fn rebalance_reason(
        &self,
        heartbeat: &StreamsHeartbeat,
        admitted: &Admitted,
    ) -> Option<RebalanceReason> {
        let Some(member) = self.existing(admitted) else { return Some(RebalanceReason::MemberJoined) };
        let (stored, next) = (&self.metadata, self.next_epoch(admitted, &heartbeat.settings));
        if affects_assignment(&member.metadata, &admitted.metadata) {
            Some(RebalanceReason::MemberChanged)
        } else if (stored.metadata_hash, stored.validated_topology_epoch)
            != (next.metadata_hash, next.validated_topology_epoch)
        {
            Some(RebalanceReason::TopicsChanged)
        } else {
            (stored.last_assignment_configs != next.last_assignment_configs).then_some(RebalanceReason::SettingsChanged)
        }
    }

    /// Reports that the group epoch is about to be bumped.
    pub(super) fn report_rebalance(&self, reason: RebalanceReason, members: usize, ctx: &mut CallContext<'_>) {
        ctx.totals.streams_rebalances += 1;
        let epoch = self.metadata.epoch.saturating_add(1);
        ctx.report_rebalance(&self.id, RebalanceStage::StreamsEpochBumped(reason), epoch, members);
    }

    fn next_epoch(&self, admitted: &Admitted, settings: &StreamsSettings) -> StreamsGroupMetadataValue {
        let config = |key: &str, value| LastAssignmentConfig { key: key.to_owned(), value };
        let mut configs = vec![config("num.standby.replicas", settings.standby_replicas.to_string())];
        if !settings.rack_aware_tags.is_empty() {
            configs.push(config("rack.aware.assignment.tags", settings.rack_aware_tags.join(",")));
        }
        StreamsGroupMetadataValue {
            epoch: self.metadata.epoch.saturating_add(1),
            metadata_hash: admitted.resolved.metadata_hash,
            validated_topology_epoch: if admitted.resolved.tasks.is_ok() { admitted.topology.epoch } else { -1 },
            last_assignment_configs: Some(configs),
            ..self.metadata.clone()
        }
    }

    /// The epoch bump precedes the members' records, so that the next heartbeat completes the change if a crash loses the
    /// later ones.
    fn plan(&self, heartbeat: &StreamsHeartbeat, admitted: &Admitted, may_assign: bool, wall_ms: i64) -> Plan {
        let (request, new_member) = (&heartbeat.request, Member::default());
        let (member_id, member) = (&request.member_id, self.existing(admitted).unwrap_or(&new_member));
        let (mut records, mut epoch) = (Vec::new(), self.metadata.epoch);
        if self.topology.is_none() {
            records.push(StreamsRecord::Topology(Some(Arc::clone(&admitted.topology))));
        }
        let rebalance = self.rebalance_reason(heartbeat, admitted);
        if rebalance.is_some() {
            let next = self.next_epoch(admitted, &heartbeat.settings);
            epoch = next.epoch;
            records.push(StreamsRecord::Epoch(Some(next)));
        }
        if let Some(predecessor) = admitted.existing_id.as_ref().filter(|id| *id != member_id) {
            records.extend(member_tombstones(predecessor));
            records.push(StreamsRecord::Target(member_id.clone(), Some(member.target.clone())));
        }
        if admitted.existing_id.as_ref() != Some(member_id) || admitted.metadata != member.metadata {
            records.push(StreamsRecord::Member(member_id.clone(), Some(Box::new(admitted.metadata.clone()))));
        }

        let (mut target, mut target_epoch) = (Cow::Borrowed(&member.target), self.assignment_epoch);
        if may_assign && epoch > self.assignment_epoch {
            (target, target_epoch) = (Cow::Owned(self.plan_targets(heartbeat, admitted, &mut records)), epoch);
            records.push(StreamsRecord::TargetEpoch(Some((epoch, wall_ms))));
        }

        let mut current = Cow::Borrowed(&member.current);
        if request.member_epoch == JOIN_EPOCH && admitted.metadata.process_id != member.metadata.process_id {
            // The member runs nothing, and its old tasks may conflict with those of its new process.
            current = Cow::Owned(CurrentTasks::default());
        } else if member.current.epoch == LEAVE_STATIC_EPOCH {
            current.to_mut().epoch = JOIN_EPOCH;
        }
        let peers = self.others(admitted).map(|(_, other)| Peer {
            current: &other.current,
            is_in_same_process: other.metadata.process_id == admitted.metadata.process_id,
        });
        let owned = admitted.owned.as_ref();
        let next = Reconciliation { target_epoch, target: &target, owned, reported_epoch: request.member_epoch }
            .next(&current, peers);
        records.extend(next.clone().map(|next| StreamsRecord::Current(member_id.clone(), Some(Box::new(next)))));
        Plan { records, rebalance, next }
    }

    /// Runs the assignor, adds a record for each target that changes, and returns the sender's target.
    fn plan_targets(
        &self,
        heartbeat: &StreamsHeartbeat,
        admitted: &Admitted,
        records: &mut Vec<StreamsRecord>,
    ) -> Tasks {
        let (member_id, no_tasks, no_offsets) = (&heartbeat.request.member_id, Tasks::default(), BTreeMap::new());
        let offsets = |id: &String| self.sessions.get(id).map_or(&no_offsets, |session| &session.task_offsets);
        let sent_offsets = heartbeat.request.task_offsets.as_deref().map(offsets_by_task);
        let candidates = self.others(admitted).map(|(id, member)| {
            (id, Candidate { metadata: &member.metadata, previous: &member.target, task_offsets: offsets(id) })
        });
        let mut candidates: BTreeMap<&String, Candidate<'_>> = candidates.collect_map();
        let previous = self.existing(admitted).map_or(&no_tasks, |member| &member.target);
        let task_offsets = sent_offsets.as_ref().unwrap_or_else(|| offsets(member_id));
        candidates.insert(member_id, Candidate { metadata: &admitted.metadata, previous, task_offsets });
        let targets = match &admitted.resolved.tasks {
            Ok(counts) => {
                assignor::assign(&candidates.values().copied().collect::<Vec<_>>(), counts, &heartbeat.settings)
            }
            Err(_) => vec![Tasks::default(); candidates.len()],
        };
        let mut own_target = Tasks::default();
        for ((id, candidate), target) in candidates.into_iter().zip(targets) {
            if id == member_id {
                own_target = target.clone();
            }
            if target != *candidate.previous {
                records.push(StreamsRecord::Target(id.clone(), Some(target)));
            }
        }
        own_target
    }

    fn renew_session(
        &mut self,
        heartbeat: &StreamsHeartbeat,
        admitted: &Admitted,
        next: Option<&CurrentTasks>,
        ctx: &CallContext<'_>,
    ) {
        let request = &heartbeat.request;
        let state = next.or_else(|| Some(&self.existing(admitted)?.current)).map(|current| current.state);
        let session = admitted.existing_id.as_ref().and_then(|id| self.sessions.remove(id));
        let mut session = session.unwrap_or_default();
        session.deadline_ms = ctx.after_ms(heartbeat.settings.session_timeout_ms);
        let running_deadline_ms = session.revocation_deadline_ms.filter(|_| next.is_none());
        session.revocation_deadline_ms = (state == Some(MemberState::UnrevokedPartitions))
            .then(|| running_deadline_ms.unwrap_or(ctx.after_ms(admitted.metadata.rebalance_timeout_ms)));
        session.waiting_since_ms = (state == Some(MemberState::UnreleasedPartitions))
            .then(|| session.waiting_since_ms.unwrap_or(ctx.now.monotonic_ms));
        if let Some(offsets) = &request.task_offsets {
            session.task_offsets = offsets_by_task(offsets);
        }
        if let Some(offsets) = &request.task_end_offsets {
            session.task_end_offsets = offsets_by_task(offsets);
        }
        self.wake_ms = self.wake_ms.into_iter().chain([session.earliest_deadline_ms()]).min();
        self.sessions.insert(request.member_id.clone(), session);
    }
}

/// Whether a change of a member's metadata may change the target assignment.
fn affects_assignment(old: &StreamsGroupMemberMetadataValue, new: &StreamsGroupMemberMetadataValue) -> bool {
    (old.topology_epoch, &old.process_id, &old.rack_id, &old.client_tags)
        != (new.topology_epoch, &new.process_id, &new.rack_id, &new.client_tags)
}
