//! Computes the records and the response that follow from a ShareGroupHeartbeat.
//!
//! Members share partitions, so nothing has to be revoked: each member moves straight to its target assignment.

use ordered::{CollectOrdered, OrderBy};
use std::collections::BTreeSet;

use protocol::ErrorCode;

use super::assignor::{Subscriber, assign};
use super::group::{ShareGroup, ShareMember};
use super::{JOIN_EPOCH, ShareHeartbeatRequest, ShareHeartbeatResponse};
use crate::group::RebalanceReason;
use crate::group::record::{ShareAssignment, ShareMemberMetadata, ShareRecord};
use state::cluster::ApiError;

/// The effect of one heartbeat.
pub(super) struct HeartbeatPlan {
    pub(super) records: Vec<ShareRecord>,
    /// The new group epoch and its cause, if the heartbeat starts one.
    pub(super) rebalance: Option<(i32, RebalanceReason)>,
    pub(super) response: ShareHeartbeatResponse,
}

/// Plans the heartbeat of a member that joins or stays. `topics_may_differ` is false if the group has already been
/// compared with the request's topic metadata.
pub(super) fn plan(
    group: &ShareGroup,
    request: &ShareHeartbeatRequest,
    topics_may_differ: bool,
    wall_ms: i64,
) -> Result<HeartbeatPlan, ApiError> {
    let (member_id, new_member) = (&request.member_id, ShareMember::default());
    let existing = admit(group, request)?;
    let member = existing.unwrap_or(&new_member);
    let metadata = merge_metadata(&member.metadata, request);
    let others = || group.members.iter().filter(|(id, _)| *id != member_id);

    let mut records = Vec::new();
    let mut reason = match existing {
        None => Some(RebalanceReason::MemberJoined),
        Some(_) => {
            (metadata.topic_names != member.metadata.topic_names).then_some(RebalanceReason::SubscriptionChanged)
        }
    };
    let mut rebalance = None;
    let is_assignment_stale = group.assignment_epoch < group.epoch;
    if reason.is_some() || topics_may_differ || is_assignment_stale {
        let other_names = others().flat_map(|(_, other)| &other.metadata.topic_names);
        let names: BTreeSet<&String> = other_names.chain(&metadata.topic_names).collect_set();
        let metadata_hash = request.topics.hash(&names);
        if metadata_hash != group.metadata_hash {
            reason.get_or_insert(RebalanceReason::TopicsChanged);
        }
        if let Some(reason) = reason {
            let epoch = group.next_epoch(metadata_hash);
            rebalance = Some((epoch.epoch, reason));
            records.push(ShareRecord::Epoch(Some(epoch)));
        }
        let was_subscribed =
            |name: &String| group.members.values().any(|old| old.metadata.topic_names.binary_search(name).is_ok());
        records.extend(super::topics_record(group, names.into_iter(), was_subscribed, &request.topics));
    }
    if existing.is_none() || metadata != member.metadata {
        records.push(ShareRecord::Member(member_id.clone(), Some(metadata.clone())));
    }

    let epoch = rebalance.map_or(group.epoch, |(epoch, _)| epoch);
    let mut target = member.target.clone();
    if epoch > group.assignment_epoch {
        let subscribers =
            others().map(|(_, other)| (&other.metadata, &other.target)).chain([(&metadata, &member.target)]);
        let subscribers: Vec<_> = subscribers
            .map(|(metadata, previous)| Subscriber { topic_names: &metadata.topic_names, previous })
            .collect();
        let mut targets = assign(&subscribers, &request.topics);
        target = targets.pop().unwrap_or_default();
        let changed = others().zip(targets).filter(|((_, other), target)| other.target != *target);
        records.extend(changed.map(|((id, _), target)| ShareRecord::Target(id.clone(), Some(target))));
        if existing.is_none() || target != member.target {
            records.push(ShareRecord::Target(member_id.clone(), Some(target.clone())));
        }
        records.push(ShareRecord::TargetEpoch(Some((epoch, wall_ms))));
    }

    let current = &member.current;
    // A member that still sends an older epoch has missed the response with its assignment.
    let needs_assignment =
        request.member_epoch != current.epoch || request.topic_names.is_some() || target != current.partitions;
    if epoch != current.epoch || target != current.partitions {
        // Remember the epoch that the member has, so that it is not fenced if this response is lost too.
        let next = ShareAssignment { epoch, previous_epoch: request.member_epoch, partitions: target.clone() };
        records.push(ShareRecord::Current(member_id.clone(), Some(next)));
    }
    let response = ShareHeartbeatResponse {
        member_epoch: epoch,
        assignment: needs_assignment.then_some(target),
        has_unstarted_topics: group.unstarted(&metadata.topic_names, &request.topics).next().is_some(),
    };
    Ok(HeartbeatPlan { records, rebalance, response })
}

/// Returns the member, or `None` for a new one.
fn admit<'a>(group: &'a ShareGroup, request: &ShareHeartbeatRequest) -> Result<Option<&'a ShareMember>, ApiError> {
    let Some(member) = group.members.get(&request.member_id) else {
        if request.member_epoch != JOIN_EPOCH {
            return Err(unknown_member(request));
        }
        if group.members.len() >= request.max_size {
            let message = format!(
                "The share group has reached its maximum capacity of {} members. Raise group.share.max.size.",
                request.max_size
            );
            return Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
        }
        return Ok(None);
    };
    let ShareAssignment { epoch, previous_epoch, .. } = member.current;
    if [JOIN_EPOCH, epoch, previous_epoch].contains(&request.member_epoch) {
        return Ok(Some(member));
    }
    let message = format!("The member's epoch is {epoch}, not {}. The member must rejoin.", request.member_epoch);
    Err(ApiError::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

pub(super) fn unknown_member(request: &ShareHeartbeatRequest) -> ApiError {
    let message = format!("Member {} is not a member of group {}.", request.member_id, request.group_id);
    ApiError::new(ErrorCode::UNKNOWN_MEMBER_ID, message)
}

fn merge_metadata(existing: &ShareMemberMetadata, request: &ShareHeartbeatRequest) -> ShareMemberMetadata {
    let mut topic_names = request.topic_names.as_ref().unwrap_or(&existing.topic_names).clone();
    topic_names.order();
    topic_names.dedup();
    ShareMemberMetadata {
        rack_id: request.rack_id.clone().or_else(|| existing.rack_id.clone()),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topic_names,
    }
}
