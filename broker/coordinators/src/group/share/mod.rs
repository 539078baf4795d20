//! Share groups (KIP-932): their members, and which partitions each member fetches from.
//!
//! A share group has no committed offsets and never expires. Its progress is kept by share coordinators
//! (`broker/coordinators/src/share/`); the group only lists the topics in which it may have progress, so that it can be deleted.
//! A heartbeat reports that start offsets are missing; the broker then saves them, and confirms that with
//! [`ShareGroupOperation::Started`].
//! A group ID names either a share group or a group of another type.

mod assignor;
mod group;
mod heartbeat;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::{ErrorCode, Uuid};

pub use group::{ShareGroup, ShareMember, UnstartedTopic};

use super::call_context::CallContext;
use super::record::{Assignment, GroupRecord, ShareRecord};
use super::registry::GroupRegistry;
use super::topic_metadata::Topics;
use super::{RebalanceReason, RebalanceStage};
use crate::coordinator_trait::Footprint;
use state::cluster::ApiError;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// The number of members that one `expire` call removes, which keeps its records within one batch.
const EXPIRATIONS_PER_STEP: usize = 32;

/// ShareGroupHeartbeat. The handler has already run the checks that need no group state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareHeartbeatRequest {
    /// The group.
    pub group_id: String,
    /// The ID that the member chose.
    pub member_id: String,
    /// The member's epoch; 0 to join and -1 to leave.
    pub member_epoch: i32,
    /// The member's rack; `None` if unchanged.
    pub rack_id: Option<String>,
    /// The subscribed topics; `None` if unchanged.
    pub topic_names: Option<Vec<String>>,
    /// The client ID of the request header.
    pub client_id: String,
    /// The client's address in Kafka's format.
    pub client_host: String,
    /// The current topic metadata.
    pub topics: Topics,
    /// The group's session timeout.
    pub session_timeout_ms: i32,
    /// `group.share.max.size`.
    pub max_size: usize,
}

/// The response to a successful ShareGroupHeartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareHeartbeatResponse {
    /// The member's epoch.
    pub member_epoch: i32,
    /// The member's assignment; `None` if unchanged.
    pub assignment: Option<Assignment>,
    /// Whether any of the member's topics is [unstarted](ShareGroup::unstarted).
    pub has_unstarted_topics: bool,
}

/// An administrative operation on a share group. Each returns the group as it was before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareGroupOperation {
    /// Changes nothing.
    Describe,
    /// Prepares an empty or new group for a reset of its offsets in the named topics.
    AddTopics(Vec<String>, Topics),
    /// Confirms that every partition of these topics has delivery state.
    Started(Vec<UnstartedTopic>),
    /// Makes the next heartbeats check the start offsets again, because delivery state has gone missing.
    CheckStartOffsets,
    /// Forgets topics whose delivery state has been deleted.
    RemoveTopics(BTreeSet<Uuid>),
}

/// Identifies a member: the group ID and the member ID.
type MemberKey = Arc<(String, String)>;

/// All share groups of one coordinator.
#[derive(Default)]
pub(super) struct ShareGroups {
    groups: BTreeMap<String, ShareGroup>,
    /// The topic metadata with which each group was last compared.
    checked_topics: BTreeMap<String, Topics>,
    session_deadlines_ms: BTreeMap<MemberKey, u64>,
    /// `session_deadlines_ms`, ordered by time.
    expirations: BTreeSet<(u64, MemberKey)>,
    pub(super) footprint: Footprint,
}

impl ShareGroups {
    pub(super) fn contains(&self, group_id: &str) -> bool {
        self.groups.contains_key(group_id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &ShareGroup)> {
        self.groups.iter()
    }

    pub(super) fn next_deadline_ms(&self) -> Option<u64> {
        self.expirations.first().map(|(deadline_ms, _)| *deadline_ms)
    }

    /// Gives every loaded member a session that ends at `deadline_ms`.
    pub(super) fn on_loaded(&mut self, deadline_ms: u64) {
        let groups = self.groups.iter();
        let members: Vec<_> =
            groups.flat_map(|(id, group)| group.members.keys().map(|member| (id.clone(), member.clone()))).collect();
        members.into_iter().for_each(|member| self.set_deadline(member, Some(deadline_ms)));
    }

    /// `others` are the groups of other types, which also hold the memory limits.
    pub(super) fn heartbeat(
        &mut self,
        request: &ShareHeartbeatRequest,
        others: &mut GroupRegistry,
        ctx: &mut CallContext<'_>,
    ) -> Result<ShareHeartbeatResponse, ApiError> {
        let (group_id, new_group) = (&request.group_id, ShareGroup::default());
        let group = match request.member_epoch {
            JOIN_EPOCH => self.find_or_allow_new(group_id, others, ctx)?.unwrap_or(&new_group),
            _ => self.find(group_id, others)?,
        };
        if request.member_epoch == LEAVE_EPOCH {
            if !group.members.contains_key(&request.member_id) {
                return Err(heartbeat::unknown_member(request));
            }
            remove_members(group_id, group, &[&request.member_id], RebalanceReason::MemberLeft, ctx);
            return Ok(ShareHeartbeatResponse {
                member_epoch: LEAVE_EPOCH,
                assignment: None,
                has_unstarted_topics: false,
            });
        }
        let topics_may_differ = self.checked_topics.get(group_id) != Some(&request.topics);
        let plan = heartbeat::plan(group, request, topics_may_differ, ctx.now.wall_ms)?;
        self.log_if_admitted(group_id, plan.records, others, ctx)?;
        if let Some((epoch, reason)) = plan.rebalance {
            let members = group.members.len() + usize::from(reason == RebalanceReason::MemberJoined);
            ctx.report_rebalance(group_id, RebalanceStage::ShareEpochBumped(reason), epoch, members);
        }
        if topics_may_differ {
            self.checked_topics.insert(group_id.clone(), request.topics.clone());
        }
        self.set_deadline(
            (group_id.clone(), request.member_id.clone()),
            Some(ctx.after_ms(request.session_timeout_ms)),
        );
        Ok(plan.response)
    }

    pub(super) fn operate(
        &mut self,
        group_id: &str,
        operation: &ShareGroupOperation,
        others: &mut GroupRegistry,
        ctx: &mut CallContext<'_>,
    ) -> Result<ShareGroup, ApiError> {
        match operation {
            ShareGroupOperation::Describe => self.find(group_id, others).cloned(),
            ShareGroupOperation::AddTopics(names, topics) => {
                let group = self.find_or_allow_new(group_id, others, ctx)?.cloned().unwrap_or_default();
                group.check_empty()?;
                let mut records = vec![ShareRecord::Epoch(Some(group.next_epoch(group.metadata_hash)))];
                records.extend(topics_record(&group, names.iter(), |_| false, topics));
                self.log_if_admitted(group_id, records, others, ctx)?;
                Ok(group)
            }
            ShareGroupOperation::Started(started) => {
                let group = self.find(group_id, others)?.clone();
                let mut listed = group.topics.clone();
                for UnstartedTopic { topic_id, partitions } in started {
                    let Some((_, count)) = listed.get_mut(topic_id) else { continue };
                    *count = (*count).max(*partitions);
                    if let Some(group) = self.groups.get_mut(group_id).filter(|group| !group.members.is_empty()) {
                        group.started.insert(*topic_id, *partitions);
                    }
                }
                log(group_id, (listed != group.topics).then_some(ShareRecord::Topics(Some(listed))), ctx);
                Ok(group)
            }
            ShareGroupOperation::CheckStartOffsets => {
                self.groups.get_mut(group_id).into_iter().for_each(|group| group.started.clear());
                self.find(group_id, others).cloned()
            }
            ShareGroupOperation::RemoveTopics(topic_ids) => {
                let group = self.find(group_id, others)?;
                // Members that joined meanwhile may create new delivery state, so their topics must stay listed.
                group.check_empty()?;
                remove_topics(group_id, group, topic_ids, ctx);
                Ok(group.clone())
            }
        }
    }

    /// Deletes an empty group. The caller has already deleted its delivery state.
    pub(super) fn delete(&self, group_id: &str, ctx: &mut CallContext<'_>) -> ErrorCode {
        match self.groups.get(group_id).map(ShareGroup::check_empty) {
            None => ErrorCode::GROUP_ID_NOT_FOUND,
            Some(Err(error)) => error.error,
            Some(Ok(())) => {
                log(
                    group_id,
                    [ShareRecord::TargetEpoch(None), ShareRecord::Topics(None), ShareRecord::Epoch(None)],
                    ctx,
                );
                ErrorCode::NONE
            }
        }
    }

    pub(super) fn on_topics_deleted(&self, topic_ids: &BTreeSet<Uuid>, ctx: &mut CallContext<'_>) {
        self.groups.iter().for_each(|(group_id, group)| remove_topics(group_id, group, topic_ids, ctx));
    }

    /// Removes some of the members whose sessions have timed out. The others stay due.
    pub(super) fn expire(&mut self, ctx: &mut CallContext<'_>) {
        let due = self.expirations.iter().take_while(|(deadline_ms, _)| *deadline_ms <= ctx.now.monotonic_ms);
        let due: Vec<MemberKey> = due.take(EXPIRATIONS_PER_STEP).map(|(_, member)| Arc::clone(member)).collect();
        let mut by_group: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
        due.iter().for_each(|member| by_group.entry(&member.0).or_default().push(&member.1));
        for (group_id, member_ids) in by_group {
            if let Some(group) = self.groups.get(group_id) {
                ctx.totals.expired_members += member_ids.len() as u64;
                remove_members(group_id, group, &member_ids, RebalanceReason::SessionTimeout, ctx);
            }
        }
        due.iter().for_each(|member| self.set_deadline((**member).clone(), None));
    }

    pub(super) fn apply(&mut self, group_id: &str, record: &ShareRecord) {
        let old_bytes = self.groups.get(group_id).map_or(0, |group| group.heap_bytes(group_id));
        let group = self.groups.entry(group_id.to_owned()).or_default();
        group.apply(record);
        let mut new_bytes = group.heap_bytes(group_id);
        if *group == ShareGroup::default() {
            self.groups.remove(group_id);
            new_bytes = 0;
        }
        self.footprint.total_bytes = self.footprint.total_bytes - old_bytes + new_bytes;
        self.footprint.largest_bytes = self.footprint.largest_bytes.max(new_bytes);
        if let ShareRecord::Member(member_id, None) = record {
            self.set_deadline((group_id.to_owned(), member_id.clone()), None);
            // An empty group must not keep an old metadata image alive.
            self.checked_topics.remove(group_id);
        }
    }

    fn find(&self, group_id: &str, others: &GroupRegistry) -> Result<&ShareGroup, ApiError> {
        self.groups.get(group_id).ok_or_else(|| {
            let reason = if others.get(group_id).is_some() { "is not a share group" } else { "not found" };
            ApiError::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group_id} {reason}."))
        })
    }

    /// Returns the group, or `None` if it does not exist and may be created.
    fn find_or_allow_new(
        &self,
        group_id: &str,
        others: &GroupRegistry,
        ctx: &CallContext<'_>,
    ) -> Result<Option<&ShareGroup>, ApiError> {
        if self.contains(group_id) || others.get(group_id).is_some() {
            return self.find(group_id, others).map(Some);
        }
        if self.groups.len() + others.len() >= ctx.config.max_groups {
            let message = format!("The coordinator has reached its limit of {} groups.", ctx.config.max_groups);
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        Ok(None)
    }

    /// Logs `records` if each fits in the log, and the new members and subscriptions fit in memory.
    fn log_if_admitted(
        &self,
        group_id: &str,
        records: Vec<ShareRecord>,
        others: &mut GroupRegistry,
        ctx: &mut CallContext<'_>,
    ) -> Result<(), ApiError> {
        let limit_bytes = ctx.config.max_record_bytes;
        if records.iter().any(|record| group_id.len() + record.size_bytes() > limit_bytes) {
            let message =
                format!("The group's topics do not fit in a record of {limit_bytes} bytes. Subscribe to fewer.");
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
        let group = self.groups.get(group_id);
        let old_bytes = group.map_or(0, |group| group.heap_bytes(group_id));
        let mut growth_bytes = if group.is_some() { 0 } else { ShareGroup::default().heap_bytes(group_id) };
        for record in &records {
            if let ShareRecord::Member(id, Some(metadata)) = record {
                let old = group.and_then(|group| group.members.get(id));
                let old_member_bytes = old.map_or(0, |old| group::metadata_bytes(id, &old.metadata));
                growth_bytes += group::metadata_bytes(id, metadata).saturating_sub(old_member_bytes);
            }
        }
        let headroom = others.headroom;
        if growth_bytes > 0
            && (growth_bytes > headroom.new_bytes || old_bytes + growth_bytes > headroom.group_max_bytes)
        {
            others.has_memory_rejection = true;
            let message = "The broker has no memory for another group member. Raise ottla.memory.limit.";
            return Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
        }
        log(group_id, records, ctx);
        Ok(())
    }

    fn set_deadline(&mut self, member: (String, String), deadline_ms: Option<u64>) {
        let member = Arc::new(member);
        if let Some(old_ms) = self.session_deadlines_ms.remove(&member) {
            self.expirations.remove(&(old_ms, Arc::clone(&member)));
        }
        if let Some(deadline_ms) = deadline_ms {
            self.expirations.insert((deadline_ms, Arc::clone(&member)));
            self.session_deadlines_ms.insert(member, deadline_ms);
        }
    }
}

impl ShareGroup {
    /// Requires that the group has no members.
    ///
    /// # Errors
    /// `NON_EMPTY_GROUP`.
    pub fn check_empty(&self) -> Result<(), ApiError> {
        let message = "The share group is not empty. Stop its members first.";
        if self.members.is_empty() { Ok(()) } else { Err(ApiError::new(ErrorCode::NON_EMPTY_GROUP, message)) }
    }
}

fn log(group_id: &str, records: impl IntoIterator<Item = ShareRecord>, ctx: &mut CallContext<'_>) {
    records.into_iter().for_each(|record| ctx.log(GroupRecord::Share { group_id: group_id.to_owned(), record }));
}

/// Logs the removal of members. The next heartbeat reassigns their partitions.
fn remove_members(
    group_id: &str,
    group: &ShareGroup,
    member_ids: &[&String],
    reason: RebalanceReason,
    ctx: &mut CallContext<'_>,
) {
    for &id in member_ids {
        let tombstones = [
            ShareRecord::Current(id.clone(), None),
            ShareRecord::Target(id.clone(), None),
            ShareRecord::Member(id.clone(), None),
        ];
        log(group_id, tombstones, ctx);
    }
    let epoch = group.next_epoch(group.metadata_hash);
    let members = group.members.len().saturating_sub(member_ids.len());
    ctx.report_rebalance(group_id, RebalanceStage::ShareEpochBumped(reason), epoch.epoch, members);
    // No heartbeat will compute an empty group's assignment.
    let assigned = (members == 0).then_some(ShareRecord::TargetEpoch(Some((epoch.epoch, 0))));
    log(group_id, [ShareRecord::Epoch(Some(epoch))].into_iter().chain(assigned), ctx);
}

/// The record that adds the named topics to those of the group, if it lacks any of their partitions. A topic that the
/// group does not list yet is known at once if `was_subscribed`, because it was then created after the subscription.
fn topics_record<'a>(
    group: &ShareGroup,
    names: impl Iterator<Item = &'a String>,
    was_subscribed: impl Fn(&String) -> bool,
    topics: &Topics,
) -> Option<ShareRecord> {
    let mut listed = group.topics.clone();
    for (name, (topic_id, partitions)) in names.filter_map(|name| Some((name, topics.get(name)?))) {
        let is_known = if listed.contains_key(&topic_id) { group.knows(topic_id) } else { was_subscribed(name) };
        let partitions = if is_known { i32::try_from(partitions).unwrap_or(i32::MAX) } else { 0 };
        listed.insert(topic_id, (name.clone(), partitions));
    }
    (listed != group.topics).then_some(ShareRecord::Topics(Some(listed)))
}

fn remove_topics(group_id: &str, group: &ShareGroup, topic_ids: &BTreeSet<Uuid>, ctx: &mut CallContext<'_>) {
    if group.topics.keys().any(|topic_id| topic_ids.contains(topic_id)) {
        let mut remaining = group.topics.clone();
        remaining.retain(|topic_id, _| !topic_ids.contains(topic_id));
        log(group_id, [ShareRecord::Topics(Some(remaining))], ctx);
    }
}
