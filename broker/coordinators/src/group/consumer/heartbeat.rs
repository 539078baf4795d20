//! Handles ConsumerGroupHeartbeat for members that join or remain in the group.

use ordered::OrderBy;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;

use super::reconcile::{Reconciliation, ReportedPartitions};
use super::state::ConsumerGroup;
use super::subscription::{MembershipView, is_subscribed};
use super::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use crate::group::call_context::CallContext;
use crate::group::record::{
    Assignment, ConsumerGroupEpoch, ConsumerMemberMetadata, ConsumerRecord, CurrentAssignment, MemberState,
    ResolvedPattern, without_epochs,
};
use crate::group::topic_metadata::{PatternCompiler, Topics};
use crate::group::{ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, RebalanceReason, RebalanceStage};
use state::cluster::ApiError;

/// While a member waits for other members to release partitions, its heartbeat interval is the time that it has waited
/// so far, divided by this constant. The member thus polls quickly at first and backs off if a revocation takes
/// minutes.
const WAITING_INTERVAL_DIVISOR: u64 = 32;
/// The minimum heartbeat interval of a member that waits for partitions.
pub(crate) const WAITING_INTERVAL_MIN_MS: u64 = 50;

/// The group epoch before the first bump. As in Kafka, the first epoch sent to a member is 2; epoch 1 is never sent.
const EPOCH_BEFORE_FIRST: i32 = 1;

/// The state of the requesting member before the request.
pub(super) struct MemberSnapshot {
    pub(super) member_id: Arc<str>,
    pub(super) metadata: ConsumerMemberMetadata,
    pub(super) target: Assignment,
    pub(super) current: CurrentAssignment,
    /// The static member that this member replaces.
    pub(super) replaces: Option<Arc<str>>,
    pub(super) is_new: bool,
}

/// The inputs that a request provides for one step of reconciling a member toward its target assignment.
pub(super) struct StepInput<'a> {
    /// The member's metadata, updated from the request.
    pub(super) metadata: &'a ConsumerMemberMetadata,
    /// The partitions that the member reports owning; `None` if it reported nothing.
    pub(super) owned: Option<&'a ReportedPartitions>,
    /// The current topic metadata.
    pub(super) topics: &'a Topics,
    pub(super) compile: PatternCompiler,
}

/// The outcome of moving a member one step toward its target assignment.
pub(super) struct Step {
    pub(super) records: Vec<ConsumerRecord>,
    /// The member's new current assignment; `None` if unchanged.
    pub(super) next: Option<CurrentAssignment>,
}

/// The records and state accumulated while computing a member's reconciliation step.
struct PendingStep {
    records: Vec<ConsumerRecord>,
    /// The resolved regular expressions, if they had to be re-evaluated.
    patterns: Option<BTreeMap<String, ResolvedPattern>>,
    epoch: i32,
}

impl ConsumerGroup {
    /// Admits the member, recomputes the target assignment if it is stale, and moves the member one step toward that
    /// target.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_MEMBER_EPOCH`, `UNRELEASED_INSTANCE_ID`, `FENCED_INSTANCE_ID`,
    /// `GROUP_MAX_SIZE_REACHED`, `INVALID_REGULAR_EXPRESSION`, or `INVALID_REQUEST` if a record would be too large for
    /// the log.
    pub(crate) fn heartbeat(
        &mut self,
        request: &ConsumerHeartbeatRequest,
        compile: PatternCompiler,
        ctx: &mut CallContext<'_>,
    ) -> Result<ConsumerHeartbeatResponse, ApiError> {
        let existing = self.admit(request, ctx)?;
        let metadata = merge_metadata(&existing.metadata, request);
        let owned = request.owned_partitions.as_deref();
        let input = StepInput { metadata: &metadata, owned, topics: &request.topics, compile };
        let step = self.compute_step(&existing, &input, ctx)?;
        Ok(self.finish_heartbeat(&existing, request, step, ctx))
    }

    /// Computes the records that follow from a request, without modifying the group.
    ///
    /// # Errors
    /// `INVALID_REGULAR_EXPRESSION`, or `INVALID_REQUEST` if a record would be too large for the log.
    pub(super) fn compute_step(
        &self,
        existing: &MemberSnapshot,
        input: &StepInput<'_>,
        ctx: &mut CallContext<'_>,
    ) -> Result<Step, ApiError> {
        let metadata = input.metadata;
        let subscription_changed = metadata.subscribed_topic_names != existing.metadata.subscribed_topic_names
            || metadata.subscribed_topic_regex != existing.metadata.subscribed_topic_regex;
        let membership = MembershipView {
            group: self,
            member_id: &existing.member_id,
            metadata,
            target: &existing.target,
            replaced: existing.replaces.as_deref(),
        };
        let assignor_changed = metadata.server_assignor != existing.metadata.server_assignor
            && membership.changes_assignor(ctx.config.default_assignor());
        let mut step = self.plan_epoch_bump(&membership, input, subscription_changed || assignor_changed, ctx)?;
        if existing.is_new || existing.replaces.is_some() || *metadata != existing.metadata {
            let member_id = existing.member_id.to_string();
            step.records.push(ConsumerRecord::Member { member_id, value: Some(metadata.clone()) });
        }
        self.plan_replacement(existing, &mut step);
        let patterns = step.patterns.as_ref().unwrap_or(&self.patterns);
        let target = match step.epoch > self.assignment_epoch {
            true => {
                let (target, records) = self.plan_targets(&membership, input.topics, patterns, step.epoch, ctx);
                step.records.extend(records);
                target
            }
            false => existing.target.clone(),
        };
        let next = Reconciliation {
            target_epoch: step.epoch.max(self.assignment_epoch),
            target: &target,
            is_subscribed: &|topic| {
                input.topics.topic_name(*topic).is_some_and(|name| is_subscribed(metadata, patterns, name))
            },
            is_owned_by_other: &|topic, partition| {
                let owner = self.owners.get(&(topic, partition));
                owner.is_some_and(|owner| *owner != existing.member_id && Some(owner) != existing.replaces.as_ref())
            },
            reported: input.owned,
            subscription_changed,
        }
        .next(&existing.current);
        if let Some(next) = &next {
            let member_id = existing.member_id.to_string();
            step.records.push(ConsumerRecord::Current { member_id, value: Some(next.clone()) });
        }
        self.check_record_sizes(&step.records, ctx)?;
        if step.epoch != self.epoch {
            let reason = match (existing.is_new, subscription_changed) {
                (true, _) => RebalanceReason::MemberJoined,
                (false, true) => RebalanceReason::SubscriptionChanged,
                (false, false) if assignor_changed => RebalanceReason::MemberChanged,
                (false, false) => RebalanceReason::TopicsChanged,
            };
            let members = self.members.len() + usize::from(existing.is_new);
            ctx.report_rebalance(&self.id, RebalanceStage::EpochBumped(reason), step.epoch, members);
        }
        Ok(Step { records: step.records, next })
    }

    /// Finds and validates the member, or prepares a new one.
    fn admit(&self, request: &ConsumerHeartbeatRequest, ctx: &CallContext<'_>) -> Result<MemberSnapshot, ApiError> {
        let is_joining = request.member_epoch == JOIN_EPOCH;
        let is_member = self.members.contains_key(request.member_id.as_str());
        if self.members.len() >= ctx.config.consumer_max_size && !is_member {
            let message = format!(
                "The consumer group has reached its maximum capacity of {} members.",
                ctx.config.consumer_max_size
            );
            return Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
        }
        let member_id = if request.member_id.is_empty() { &request.fresh_member_id } else { &request.member_id };
        let Some(instance_id) = &request.instance_id else { return self.admit_dynamic(member_id, request) };
        match self.static_members.get(instance_id) {
            None if is_joining => self.admit_dynamic(member_id, request),
            None => Err(ApiError::new(ErrorCode::UNKNOWN_MEMBER_ID, format!("Instance id {instance_id} is unknown."))),
            Some(owner) if is_joining => {
                let predecessor = &self.members[owner];
                let has_left_temporarily = predecessor.current.member_epoch == LEAVE_STATIC_EPOCH;
                if **owner == **member_id && !has_left_temporarily {
                    // The same client is retrying because its first response was lost.
                    return self.admit_dynamic(member_id, request);
                }
                if !has_left_temporarily && predecessor.metadata.classic.is_none() {
                    let message = format!(
                        "Static member {member_id} with instance id {instance_id} cannot join the group because the \
                         instance id is owned by {owner} member."
                    );
                    return Err(ApiError::new(ErrorCode::UNRELEASED_INSTANCE_ID, message));
                }
                Ok(self.snapshot_for_replacement(owner, member_id))
            }
            Some(owner) if **owner != *request.member_id => {
                let message =
                    format!("Static member {member_id} with instance id {instance_id} was fenced by member {owner}.");
                Err(ApiError::new(ErrorCode::FENCED_INSTANCE_ID, message))
            }
            Some(_) => self.admit_dynamic(member_id, request),
        }
    }

    fn admit_dynamic(&self, member_id: &str, request: &ConsumerHeartbeatRequest) -> Result<MemberSnapshot, ApiError> {
        let existing = self.snapshot_or_new(member_id);
        if existing.is_new && request.member_epoch != JOIN_EPOCH {
            let message = format!("Member {member_id} is not a member of group {}.", self.id);
            return Err(ApiError::new(ErrorCode::UNKNOWN_MEMBER_ID, message));
        }
        if !existing.is_new && existing.metadata.classic.is_none() {
            check_epoch(&existing.current, request)?;
        }
        Ok(existing)
    }

    /// Returns the member's state, or a blank state if the member is unknown.
    pub(super) fn snapshot_or_new(&self, member_id: &str) -> MemberSnapshot {
        let Some((id, member)) = self.members.get_key_value(member_id) else {
            return MemberSnapshot {
                member_id: Arc::from(member_id),
                metadata: ConsumerMemberMetadata::default(),
                target: Assignment::new(),
                current: CurrentAssignment::default(),
                replaces: None,
                is_new: true,
            };
        };
        MemberSnapshot {
            member_id: Arc::clone(id),
            metadata: member.metadata.clone(),
            target: member.target.clone(),
            current: member.current.clone(),
            replaces: None,
            is_new: false,
        }
    }

    /// Returns the state of a static member that rejoins and inherits the assignment of the previous member with its
    /// instance ID.
    pub(super) fn snapshot_for_replacement(&self, predecessor_id: &Arc<str>, member_id: &str) -> MemberSnapshot {
        let predecessor = self.snapshot_or_new(predecessor_id);
        let mut current = predecessor.current;
        (current.member_epoch, current.previous_member_epoch) = (0, 0);
        MemberSnapshot {
            member_id: Arc::from(member_id),
            current,
            replaces: (**predecessor_id != *member_id).then(|| Arc::clone(predecessor_id)),
            ..predecessor
        }
    }

    /// Bumps the group epoch if the member's request or a change of the subscribed topics calls for a new assignment.
    fn plan_epoch_bump(
        &self,
        membership: &MembershipView<'_>,
        input: &StepInput<'_>,
        is_requested: bool,
        ctx: &mut CallContext<'_>,
    ) -> Result<PendingStep, ApiError> {
        let topics = input.topics;
        let mut step = PendingStep { records: Vec::new(), patterns: None, epoch: self.epoch };
        if self.epoch > 0 && !is_requested && self.checked_topics.as_ref() == Some(topics) {
            return Ok(step);
        }
        let mut patterns = membership.resolve_patterns(topics, input.compile, ctx.now.wall_ms)?;
        let mut pattern_records = Vec::new();
        for (pattern, resolved) in &mut patterns {
            match self.patterns.get(pattern) {
                Some(existing) if existing.topics == resolved.topics => *resolved = existing.clone(),
                _ => {
                    let (pattern, value) = (pattern.clone(), Some(resolved.clone()));
                    pattern_records.push(ConsumerRecord::Pattern { pattern, value });
                }
            }
        }
        let matches_changed = !pattern_records.is_empty();
        for pattern in self.patterns.keys().filter(|pattern| !patterns.contains_key(*pattern)) {
            pattern_records.push(ConsumerRecord::Pattern { pattern: pattern.clone(), value: None });
        }
        let metadata_hash = membership.metadata_hash(topics, &patterns);
        if self.epoch == 0 || is_requested || matches_changed || metadata_hash != self.metadata_hash {
            step.epoch = self.epoch.max(EPOCH_BEFORE_FIRST).saturating_add(1);
            let epoch = ConsumerGroupEpoch { epoch: step.epoch, metadata_hash };
            step.records.push(ConsumerRecord::Epoch(Some(epoch)));
            ctx.totals.consumer_rebalances += 1;
        }
        step.records.extend(pattern_records);
        step.patterns = Some(patterns);
        Ok(step)
    }

    /// If a static member rejoined with a new member ID, adds the records that move its assignments to the new ID and
    /// delete the old ID.
    fn plan_replacement(&self, existing: &MemberSnapshot, step: &mut PendingStep) {
        let Some(predecessor) = &existing.replaces else { return };
        let member_id = existing.member_id.to_string();
        step.records.extend([
            ConsumerRecord::Target { member_id: member_id.clone(), value: Some(existing.target.clone()) },
            ConsumerRecord::Current { member_id, value: Some(existing.current.clone()) },
        ]);
        step.records.extend(super::leave::member_tombstones(predecessor));
    }

    /// Computes a new target assignment. Returns this member's target and a record for every member whose target
    /// changed.
    fn plan_targets(
        &self,
        membership: &MembershipView<'_>,
        topics: &Topics,
        patterns: &BTreeMap<String, ResolvedPattern>,
        epoch: i32,
        ctx: &CallContext<'_>,
    ) -> (Assignment, Vec<ConsumerRecord>) {
        let mut own_target = Assignment::new();
        let mut records = Vec::new();
        for (member_id, target) in membership.assign(topics, patterns, ctx.config.default_assignor()) {
            let is_this_member = member_id == membership.member_id;
            let existing = self.members.get(member_id).map(|member| &member.target);
            let before = if is_this_member { Some(membership.target) } else { existing };
            if is_this_member {
                own_target.clone_from(&target);
            }
            let is_unlogged = is_this_member && existing.is_none() && membership.replaced.is_none();
            if is_unlogged || before != Some(&target) {
                records.push(ConsumerRecord::Target { member_id: member_id.to_owned(), value: Some(target) });
            }
        }
        records.push(ConsumerRecord::TargetEpoch(Some((epoch, ctx.now.wall_ms))));
        (own_target, records)
    }

    /// Rejects records that are too large for the log. Without this check the append would fail, which unloads the
    /// coordinator, and every client retry would unload it again.
    pub(super) fn check_record_sizes(&self, records: &[ConsumerRecord], ctx: &CallContext<'_>) -> Result<(), ApiError> {
        let limit = ctx.config.max_record_bytes.saturating_sub(self.id.len());
        match records.iter().map(ConsumerRecord::size_bytes).max() {
            Some(largest) if largest > limit => {
                let message = format!(
                    "A group metadata record would be {largest} bytes, which exceeds the limit of {limit} bytes."
                );
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
            }
            _ => Ok(()),
        }
    }

    /// Appends the reconciliation step's records, restarts the member's timers and builds the response.
    fn finish_heartbeat(
        &mut self,
        existing: &MemberSnapshot,
        request: &ConsumerHeartbeatRequest,
        step: Step,
        ctx: &mut CallContext<'_>,
    ) -> ConsumerHeartbeatResponse {
        let Step { records, next } = step;
        self.log_step(records, &request.topics, ctx);
        let current = next.as_ref().unwrap_or(&existing.current);
        let heartbeat_interval_ms = self.restart_timers(existing, request, current, next.is_some(), ctx);
        let has_subscription = request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
        let is_full_request =
            request.rebalance_timeout_ms.is_some() && has_subscription && request.owned_partitions.is_some();
        let includes_assignment =
            request.member_epoch == JOIN_EPOCH || is_full_request || current.assigned != existing.current.assigned;
        ConsumerHeartbeatResponse {
            error: ErrorCode::NONE,
            error_message: None,
            member_id: Some(existing.member_id.to_string()),
            member_epoch: current.member_epoch,
            heartbeat_interval_ms,
            assignment: includes_assignment.then(|| without_epochs(&current.assigned)),
        }
    }

    pub(super) fn log_step(&mut self, records: Vec<ConsumerRecord>, topics: &Topics, ctx: &mut CallContext<'_>) {
        for record in records {
            ctx.log(self.record(record));
        }
        self.checked_topics = Some(topics.without_visibility());
        self.latest_topics = topics.without_visibility();
    }

    /// Restarts the member's timers and returns its next heartbeat interval.
    fn restart_timers(
        &mut self,
        existing: &MemberSnapshot,
        request: &ConsumerHeartbeatRequest,
        current: &CurrentAssignment,
        assignment_changed: bool,
        ctx: &CallContext<'_>,
    ) -> i32 {
        let now_ms = ctx.now.monotonic_ms;
        let session_timeout_ms = request.session_timeout_ms.unwrap_or(ctx.config.consumer_session_timeout_ms);
        let heartbeat_interval_ms = request.heartbeat_interval_ms.unwrap_or(ctx.config.consumer_heartbeat_interval_ms);
        let rebalance_timeout_ms = request.rebalance_timeout_ms.unwrap_or(existing.metadata.rebalance_timeout_ms);
        let timers = self.timers.entry(Arc::clone(&existing.member_id)).or_default();
        timers.session_deadline_ms = Some(ctx.after_ms(session_timeout_ms));
        // Clear the deadlines left over if the member previously used the classic protocol.
        (timers.join_deadline_ms, timers.sync_deadline_ms) = (None, None);
        if current.state != MemberState::UnrevokedPartitions {
            timers.revocation_deadline_ms = None;
        } else if assignment_changed || timers.revocation_deadline_ms.is_none() {
            timers.revocation_deadline_ms = Some(ctx.after_ms(rebalance_timeout_ms));
        }
        let interval_ms = u64::try_from(heartbeat_interval_ms).unwrap_or(0);
        let next_interval_ms = if current.state == MemberState::UnreleasedPartitions {
            let waited_ms = now_ms.saturating_sub(*timers.waiting_since_ms.get_or_insert(now_ms));
            waiting_interval_ms(waited_ms).min(interval_ms)
        } else {
            timers.waiting_since_ms = None;
            interval_ms
        };
        for deadline_ms in timers.deadlines() {
            self.wake_at(deadline_ms);
        }
        i32::try_from(next_interval_ms).unwrap_or(i32::MAX)
    }
}

/// The heartbeat interval of a member that has waited `waited_ms` for other members to release its partitions or tasks.
pub(crate) fn waiting_interval_ms(waited_ms: u64) -> u64 {
    (waited_ms / WAITING_INTERVAL_DIVISOR).max(WAITING_INTERVAL_MIN_MS)
}

/// Validates the member epoch of a request.
fn check_epoch(current: &CurrentAssignment, request: &ConsumerHeartbeatRequest) -> Result<(), ApiError> {
    let (received, current_epoch) = (request.member_epoch, current.member_epoch);
    let is_subset = || {
        request.owned_partitions.as_ref().is_some_and(|owned| {
            owned.iter().all(|(topic, partitions)| {
                let assigned = current.assigned.get(topic);
                partitions.iter().all(|partition| assigned.is_some_and(|assigned| assigned.contains_key(partition)))
            })
        })
    };
    // Accept an older epoch if the member is rejoining or may have missed the response with its new epoch, provided
    // that it claims only partitions that are still assigned to it.
    let may_have_missed = received == JOIN_EPOCH || received == current.previous_member_epoch;
    if received == current_epoch || (received < current_epoch && may_have_missed && is_subset()) {
        return Ok(());
    }
    let compared = if received > current_epoch { "greater" } else { "smaller" };
    let message = format!(
        "The consumer group member has a {compared} member epoch ({received}) than the one known by the group \
         coordinator ({current_epoch}). The member must abandon all its partitions and rejoin."
    );
    Err(ApiError::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

/// Merges the request's fields into the member's known metadata.
fn merge_metadata(existing: &ConsumerMemberMetadata, request: &ConsumerHeartbeatRequest) -> ConsumerMemberMetadata {
    let names = request.subscribed_topic_names.clone().map(|mut names| {
        names.order();
        names.dedup();
        names
    });
    let regex = match &request.subscribed_topic_regex {
        Some(pattern) => Some(pattern.clone()).filter(|pattern| !pattern.is_empty()),
        None => existing.subscribed_topic_regex.clone(),
    };
    ConsumerMemberMetadata {
        instance_id: request.instance_id.clone().or_else(|| existing.instance_id.clone()),
        rack_id: request.rack_id.clone().or_else(|| existing.rack_id.clone()),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        subscribed_topic_names: names.unwrap_or_else(|| existing.subscribed_topic_names.clone()),
        subscribed_topic_regex: regex,
        rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(existing.rebalance_timeout_ms),
        server_assignor: request.server_assignor.clone().or_else(|| existing.server_assignor.clone()),
        classic: None,
    }
}
