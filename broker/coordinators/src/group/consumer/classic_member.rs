//! Classic protocol members of a consumer protocol group: JoinGroup, SyncGroup, Heartbeat and LeaveGroup during an
//! online migration (KIP-848).
//!
//! The member epoch serves as the generation ID. A member gets `REBALANCE_IN_PROGRESS` when its assignment has to move
//! toward its target assignment. The member's next JoinGroup changes the assignment, and its SyncGroup returns the
//! result. There is no group leader.

use std::sync::Arc;

use protocol::ErrorCode;

use super::embedded_protocol::{
    CONSUMER_PROTOCOL_TYPE, Subscription, read_subscription, resolve_topic_ids, write_assignment,
};
use super::heartbeat::{MemberSnapshot, Step, StepInput};
use super::state::{ConsumerGroup, Member};
use crate::group::call_context::CallContext;
use crate::group::classic::ClassicGroup;
use crate::group::record::{ClassicMember, ConsumerMemberMetadata, MemberState, without_epochs};
use crate::group::response::join_error_response;
use crate::group::topic_metadata::PatternCompiler;
use crate::group::{
    HeartbeatRequest, JoinRequest, JoinResponse, LeaveMemberResult, LeavingMember, MigrationPolicy, RebalanceReason,
    SyncRequest, SyncResponse,
};

impl ConsumerGroup {
    /// Handles JoinGroup. If a static member replaces the last consumer protocol member, the group is downgraded and
    /// the new classic group is returned.
    ///
    /// # Errors
    /// `INCONSISTENT_GROUP_PROTOCOL` (also when migration is disabled), `GROUP_MAX_SIZE_REACHED`,
    /// `MEMBER_ID_REQUIRED`, `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, or `INVALID_REQUEST` if a record would be too
    /// large for the log.
    pub(crate) fn join(
        &mut self,
        request: &JoinRequest,
        compile: PatternCompiler,
        ctx: &mut CallContext<'_>,
    ) -> Result<(JoinResponse, Option<ClassicGroup>), ErrorCode> {
        if ctx.config.consumer_migration_policy == MigrationPolicy::Disabled {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        let is_member = self.members.contains_key(request.member_id.as_str());
        if self.members.len() >= ctx.config.consumer_max_size && !is_member {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        let Some(subscription) = self.compatible_subscription(request) else {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        };
        let is_dynamic = request.group_instance_id.is_none();
        if is_dynamic && request.member_id.is_empty() && request.require_known_member_id {
            return Ok((join_error_response(ErrorCode::MEMBER_ID_REQUIRED, &request.fresh_member_id), None));
        }
        let existing = self.admit_classic(request)?;
        let owned = resolve_topic_ids(&subscription.owned, &request.topics);
        let metadata = merge_join_metadata(&existing.metadata, request, subscription);
        let input = StepInput { metadata: &metadata, owned: Some(&owned), topics: &request.topics, compile };
        let step = self.compute_step(&existing, &input, ctx).map_err(|error| error.error)?;
        let generation_id = step.next.as_ref().unwrap_or(&existing.current).member_epoch;
        let downgraded = self.finish_join(&existing, request, step, ctx);
        let response = JoinResponse {
            error: ErrorCode::NONE,
            generation_id,
            protocol_type: Some(CONSUMER_PROTOCOL_TYPE.to_owned()),
            protocol_name: request.protocols.first().map(|(name, _)| name.clone()),
            leader: String::new(),
            skip_assignment: false,
            member_id: existing.member_id.to_string(),
            members: Vec::new(),
        };
        Ok((response, downgraded))
    }

    /// Returns the member's subscription, if it can be parsed and the member shares a protocol with all other classic
    /// members.
    fn compatible_subscription(&self, request: &JoinRequest) -> Option<Subscription> {
        let others = || self.members.values().filter_map(|member| member.metadata.classic.as_ref());
        let is_supported_by_all =
            |name: &String| others().all(|other| other.protocols.iter().any(|(existing, _)| existing == name));
        if request.protocol_type != CONSUMER_PROTOCOL_TYPE
            || !request.protocols.iter().any(|(name, _)| is_supported_by_all(name))
        {
            return None;
        }
        read_subscription(&request.protocols.first()?.1)
    }

    /// Finds the joining member or prepares a new one. A dynamic member with an unknown ID is admitted, on the
    /// assumption that it got the ID in an earlier `MEMBER_ID_REQUIRED` response.
    fn admit_classic(&self, request: &JoinRequest) -> Result<MemberSnapshot, ErrorCode> {
        let has_no_id = request.member_id.is_empty();
        let member_id = if has_no_id { &request.fresh_member_id } else { &request.member_id };
        let Some(instance_id) = &request.group_instance_id else { return Ok(self.snapshot_or_new(member_id)) };
        match self.static_members.get(instance_id) {
            None if has_no_id => Ok(self.snapshot_or_new(member_id)),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            Some(owner) if has_no_id => Ok(self.snapshot_for_replacement(owner, member_id)),
            Some(owner) if **owner != **member_id => Err(ErrorCode::FENCED_INSTANCE_ID),
            Some(_) => Ok(self.snapshot_or_new(member_id)),
        }
    }

    fn finish_join(
        &mut self,
        existing: &MemberSnapshot,
        request: &JoinRequest,
        step: Step,
        ctx: &mut CallContext<'_>,
    ) -> Option<ClassicGroup> {
        if let Some(predecessor) = &existing.replaces
            && self.is_last_non_classic_member(predecessor)
        {
            // Apply the records early, because the downgrade to a classic group needs the resulting state. They are
            // applied a second time when they are appended to the log.
            step.records.iter().for_each(|record| self.apply(record));
            self.log_step(step.records, &request.topics, ctx);
            if let Some(classic) = self.downgrade(&[], true, ctx) {
                self.timers.clear();
                return Some(classic);
            }
        } else {
            self.log_step(step.records, &request.topics, ctx);
        }
        let timers = self.timers.entry(Arc::clone(&existing.member_id)).or_default();
        timers.session_deadline_ms = Some(ctx.after_ms(request.session_timeout_ms));
        timers.sync_deadline_ms = Some(ctx.after_ms(request.rebalance_timeout_ms));
        (timers.join_deadline_ms, timers.revocation_deadline_ms, timers.waiting_since_ms) = (None, None, None);
        self.schedule_member_wake(&existing.member_id);
        None
    }

    /// Handles SyncGroup: returns the member's current assignment.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, `ILLEGAL_GENERATION`, `INCONSISTENT_GROUP_PROTOCOL`, or
    /// `REBALANCE_IN_PROGRESS` if the group epoch has advanced since the member joined.
    pub(crate) fn sync(&mut self, request: &SyncRequest, ctx: &CallContext<'_>) -> Result<SyncResponse, ErrorCode> {
        let instance_id = request.group_instance_id.as_deref();
        let (id, member, classic) = self.classic_member(&request.member_id, instance_id)?;
        if request.generation_id != member.current.member_epoch {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        let differs = |requested: &Option<String>, expected: &str| {
            requested.as_ref().is_some_and(|requested| requested != expected)
        };
        let protocol = classic.protocols.first().map(|(name, _)| name.as_str()).unwrap_or_default();
        if differs(&request.protocol_type, CONSUMER_PROTOCOL_TYPE) || differs(&request.protocol_name, protocol) {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        // A member behind the group epoch must rejoin, unless it has partitions to revoke. In that case this response
        // gives it the partitions that it keeps, and it rejoins after revoking the rest.
        let is_behind = self.epoch > member.current.member_epoch;
        if is_behind && member.current.state != MemberState::UnrevokedPartitions {
            let timeout_ms = member.metadata.rebalance_timeout_ms;
            self.start_join_deadline(&id, timeout_ms, ctx);
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        let assignment = write_assignment(&without_epochs(&member.current.assigned), &request.topics, classic);
        let session_timeout_ms = classic.session_timeout_ms;
        let timers = self.timers.entry(Arc::clone(&id)).or_default();
        timers.sync_deadline_ms = None;
        timers.session_deadline_ms = Some(ctx.after_ms(session_timeout_ms));
        self.schedule_member_wake(&id);
        self.latest_topics = request.topics.without_visibility();
        Ok(SyncResponse {
            error: ErrorCode::NONE,
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment,
        })
    }

    /// Handles Heartbeat: extends the member's session.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, `ILLEGAL_GENERATION`, or `REBALANCE_IN_PROGRESS` if the member must
    /// rejoin.
    pub(crate) fn classic_heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        ctx: &CallContext<'_>,
    ) -> Result<(), ErrorCode> {
        let instance_id = request.group_instance_id.as_deref();
        let (id, member, classic) = self.classic_member(&request.member_id, instance_id)?;
        if request.generation_id != member.current.member_epoch {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        let must_join = member.current.member_epoch < self.epoch
            || match member.current.state {
                MemberState::Stable => false,
                MemberState::UnrevokedPartitions => true,
                MemberState::UnreleasedPartitions => !self.has_unreleased_partitions(member),
            };
        let (session_timeout_ms, rebalance_timeout_ms) =
            (classic.session_timeout_ms, member.metadata.rebalance_timeout_ms);
        self.timers.entry(Arc::clone(&id)).or_default().session_deadline_ms = Some(ctx.after_ms(session_timeout_ms));
        self.schedule_member_wake(&id);
        if must_join {
            self.start_join_deadline(&id, rebalance_timeout_ms, ctx);
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// Handles LeaveGroup for members of either protocol, because administrators use it to remove members. If only
    /// classic members remain, the group is downgraded and the new classic group is returned.
    pub(crate) fn leave_classic(
        &mut self,
        leaving: Vec<LeavingMember>,
        ctx: &mut CallContext<'_>,
    ) -> (Vec<LeaveMemberResult>, Option<ClassicGroup>) {
        let mut removed: Vec<Arc<str>> = Vec::new();
        let mut results = Vec::with_capacity(leaving.len());
        for LeavingMember { member_id, group_instance_id, .. } in leaving {
            let instance_id = group_instance_id.as_deref();
            let owner = instance_id.and_then(|instance_id| self.static_members.get(instance_id));
            let resolved_member_id =
                owner.filter(|_| member_id.is_empty()).map_or(member_id.as_str(), |owner| &**owner);
            let error = match self.find_member(resolved_member_id, instance_id) {
                Ok((id, _)) => {
                    if !removed.contains(&id) {
                        removed.push(id);
                    }
                    ErrorCode::NONE
                }
                Err(error) => error,
            };
            results.push(LeaveMemberResult { member_id, group_instance_id, error });
        }
        let downgraded =
            if removed.is_empty() { None } else { self.remove_members(&removed, RebalanceReason::MemberLeft, ctx) };
        (results, downgraded)
    }

    /// Looks up the member named in a classic request. Fails unless that member uses the classic protocol.
    fn classic_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(Arc<str>, &Member, &ClassicMember), ErrorCode> {
        let (id, member) = self.find_member(member_id, instance_id)?;
        let classic = member.metadata.classic.as_ref().ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        Ok((id, member, classic))
    }

    fn find_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<(Arc<str>, &Member), ErrorCode> {
        if let Some(instance_id) = instance_id {
            let owner = self.static_members.get(instance_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
            if **owner != *member_id {
                return Err(ErrorCode::FENCED_INSTANCE_ID);
            }
        }
        let (id, member) = self.members.get_key_value(member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        Ok((Arc::clone(id), member))
    }

    /// Whether another member still owns a partition in this member's target assignment.
    fn has_unreleased_partitions(&self, member: &Member) -> bool {
        member.target.iter().any(|(topic, partitions)| {
            let assigned = member.current.assigned.get(topic);
            let is_assigned = |partition: &i32| assigned.is_some_and(|assigned| assigned.contains_key(partition));
            partitions
                .iter()
                .any(|partition| !is_assigned(partition) && self.owners.contains_key(&(*topic, *partition)))
        })
    }

    /// Starts the timeout within which the member must send JoinGroup, unless that timeout is already running.
    fn start_join_deadline(&mut self, member_id: &Arc<str>, rebalance_timeout_ms: i32, ctx: &CallContext<'_>) {
        let deadline_ms = ctx.after_ms(rebalance_timeout_ms);
        self.timers.entry(Arc::clone(member_id)).or_default().join_deadline_ms.get_or_insert(deadline_ms);
        self.schedule_member_wake(member_id);
    }

    fn schedule_member_wake(&mut self, member_id: &str) {
        if let Some(deadline_ms) = self.timers.get(member_id).and_then(|timers| timers.deadlines().min()) {
            self.wake_at(deadline_ms);
        }
    }
}

/// Merges a JoinGroup request into the member's known metadata.
fn merge_join_metadata(
    existing: &ConsumerMemberMetadata,
    request: &JoinRequest,
    subscription: Subscription,
) -> ConsumerMemberMetadata {
    let copy_protocol =
        |(name, metadata): &(String, bytes::Bytes)| (name.clone(), bytes::Bytes::copy_from_slice(metadata));
    ConsumerMemberMetadata {
        instance_id: request.group_instance_id.clone().or_else(|| existing.instance_id.clone()),
        rack_id: subscription.rack_id.or_else(|| existing.rack_id.clone()),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        subscribed_topic_names: subscription.topics,
        subscribed_topic_regex: None,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        server_assignor: None,
        classic: Some(ClassicMember {
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols.iter().map(copy_protocol).collect(),
        }),
    }
}
