//! Online migration between the classic and the consumer protocol (KIP-848).
//!
//! The records of a migration must be appended atomically, so a migration is rejected if they do not fit in one batch.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use protocol::{ErrorCode, Uuid};

use super::embedded_protocol::{MALFORMED, read_assignment, read_subscription, resolve_topic_ids, write_assignment};
use super::state::{ConsumerGroup, Member, Timers};
use crate::group::GroupRecord;
use crate::group::call_context::CallContext;
use crate::group::classic::ClassicGroup;
use crate::group::record::{
    ClassicMember, ConsumerGroupEpoch, ConsumerMemberMetadata, ConsumerRecord, CurrentAssignment, MemberState,
    OwnedPartitions, without_epochs,
};
use crate::group::topic_metadata::Topics;
use state::cluster::ApiError;

/// Converts a classic group to a consumer protocol group and returns it with the conversion records. Each member keeps
/// its last assignment.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the upgrade is not allowed, or if the members' metadata prevents it.
pub(crate) fn upgrade(
    group_id: &str,
    classic: &ClassicGroup,
    topics: &Topics,
    ctx: &CallContext<'_>,
) -> Result<(ConsumerGroup, Vec<GroupRecord>), ApiError> {
    let reject = |reason: &str| Err(ApiError::new(ErrorCode::GROUP_ID_NOT_FOUND, reason.to_owned()));
    if !ctx.config.consumer_migration_policy.allows_upgrade() || !classic.has_consumer_protocol_type() {
        return reject(&format!("Group {group_id} is not a consumer group."));
    }
    if classic.members().count() > ctx.config.consumer_max_size {
        return reject(&format!("Group {group_id} has more members than group.consumer.max.size allows."));
    }
    let records = match upgrade_records(classic, topics, ctx) {
        Ok(records) => records,
        Err(reason) => return reject(&format!("Cannot upgrade classic group {group_id} to consumer group {reason}")),
    };
    let mut group = ConsumerGroup::new(group_id.into());
    records.iter().for_each(|record| group.apply(record));
    let members: Vec<(Arc<str>, i32)> = group
        .members
        .iter()
        .filter_map(|(id, member)| Some((Arc::clone(id), member.metadata.classic.as_ref()?.session_timeout_ms)))
        .collect();
    for (member_id, session_timeout_ms) in members {
        let deadline_ms = ctx.after_ms(session_timeout_ms);
        group.timers.insert(member_id, Timers { session_deadline_ms: Some(deadline_ms), ..Timers::default() });
        group.wake_at(deadline_ms);
    }
    let tombstone = GroupRecord::GroupMetadata { group_id: group_id.to_owned(), value: None };
    let records = records.into_iter().map(|record| group.record(record));
    let records: Vec<GroupRecord> = classic.is_logged().then_some(tombstone).into_iter().chain(records).collect();
    if !fits_in_one_batch(&records, ctx) {
        return reject(&format!(
            "Group {group_id} is too large to convert to a consumer group: its records do not fit in one batch."
        ));
    }
    Ok((group, records))
}

/// Builds the records of the upgraded group. Fails with a reason if a subscription or an assignment cannot be decoded.
fn upgrade_records(
    classic: &ClassicGroup,
    topics: &Topics,
    ctx: &CallContext<'_>,
) -> Result<Vec<ConsumerRecord>, &'static str> {
    let epoch = classic.generation_id();
    let mut decoded = Vec::new();
    for (id, member, subscription) in classic.upgradable_members() {
        let assigned = read_assignment(member.logged_assignment(), topics, epoch)?;
        decoded.push((id, member, read_subscription(&subscription).ok_or(MALFORMED)?, assigned));
    }
    let mut taken: BTreeSet<(Uuid, i32)> =
        decoded.iter().flat_map(|(.., assigned)| topic_partitions(assigned)).collect_set();
    let (mut members, mut targets, mut currents) = (Vec::new(), Vec::new(), Vec::new());
    for (id, member, subscription, mut assigned) in decoded {
        targets.push(ConsumerRecord::Target { member_id: id.clone(), value: Some(without_epochs(&assigned)) });
        // Add the partitions that a cooperative member owned when it joined, unless another member has them, because it
        // keeps consuming them until it receives its new assignment.
        for (topic, partitions) in resolve_topic_ids(&subscription.owned, topics) {
            for partition in partitions.into_iter().filter(|partition| taken.insert((topic, *partition))) {
                assigned.entry(topic).or_default().insert(partition, epoch);
            }
        }
        let metadata = ConsumerMemberMetadata {
            instance_id: member.group_instance_id.clone(),
            rack_id: subscription.rack_id,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: subscription.topics,
            subscribed_topic_regex: None,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            server_assignor: None,
            classic: Some(ClassicMember {
                session_timeout_ms: member.session_timeout_ms,
                protocols: member.protocols().clone(),
            }),
        };
        members.push(ConsumerRecord::Member { member_id: id.clone(), value: Some(metadata) });
        let current = CurrentAssignment {
            member_epoch: epoch,
            previous_member_epoch: epoch,
            state: MemberState::Stable,
            assigned,
            ..CurrentAssignment::default()
        };
        currents.push(ConsumerRecord::Current { member_id: id.clone(), value: Some(current) });
    }
    if members.is_empty() && epoch <= 0 {
        return Ok(Vec::new());
    }
    let mut records = members;
    // The metadata hash can stay 0, because the member whose join triggered this upgrade bumps the group epoch anyway.
    records.push(ConsumerRecord::Epoch(Some(ConsumerGroupEpoch { epoch, metadata_hash: 0 })));
    records.extend(targets);
    records.push(ConsumerRecord::TargetEpoch(Some((epoch, ctx.now.wall_ms))));
    records.extend(currents);
    Ok(records)
}

fn topic_partitions(owned: &OwnedPartitions) -> impl Iterator<Item = (Uuid, i32)> {
    owned.iter().flat_map(|(topic, partitions)| partitions.keys().map(|partition| (*topic, *partition)))
}

/// Whether `records` fit in one batch together with the records that the current coordinator call has already produced.
fn fits_in_one_batch(records: &[GroupRecord], ctx: &CallContext<'_>) -> bool {
    let all = ctx.out.records.iter().chain(records);
    all.map(GroupRecord::size_bytes).sum::<usize>() <= ctx.config.max_record_bytes
}

impl ConsumerGroup {
    /// Whether this member is the only one that uses the consumer protocol.
    pub(super) fn is_last_non_classic_member(&self, member_id: &str) -> bool {
        let uses_classic = |member: &Member| member.metadata.classic.is_some();
        self.members.get(member_id).is_some_and(|member| !uses_classic(member))
            && self.members.iter().all(|(id, member)| **id == *member_id || uses_classic(member))
    }

    /// If `removed` includes the last consumer protocol member, appends the records that downgrade the group and
    /// returns the new classic group. `was_replaced` means that a classic member has already replaced the last consumer
    /// protocol member.
    pub(super) fn downgrade(
        &mut self,
        removed: &[Arc<str>],
        was_replaced: bool,
        ctx: &mut CallContext<'_>,
    ) -> Option<ClassicGroup> {
        let uses_classic = |id: &Arc<str>| self.members.get(id).is_some_and(|member| member.metadata.classic.is_some());
        let remaining: Vec<&Arc<str>> = self.members.keys().filter(|id| !removed.contains(id)).collect();
        let was_last = was_replaced || removed.iter().any(|id| self.members.contains_key(id) && !uses_classic(id));
        if !was_last
            || remaining.is_empty()
            || !remaining.iter().all(|id| uses_classic(id))
            || !ctx.config.consumer_migration_policy.allows_downgrade()
            || remaining.len() > ctx.config.max_size
        {
            return None;
        }
        let members = remaining.iter().map(|id| (&***id, &self.members[&***id].metadata));
        let mut classic = ClassicGroup::from_consumer_group(Arc::clone(&self.id), self.epoch, members, ctx)?;
        let assignments: BTreeMap<String, Bytes> = remaining
            .iter()
            .filter_map(|id| {
                let member = &self.members[&***id];
                let classic_member = member.metadata.classic.as_ref()?;
                // Use the current assignment, not the target, because other members may still own partitions in the
                // target.
                let owned = member.current.owned_partitions();
                Some((id.to_string(), write_assignment(&owned, &self.latest_topics, classic_member)))
            })
            .collect_map();
        let is_reconciled = was_replaced && self.is_reconciled();
        let mut records = self.group_tombstones();
        records.push(classic.downgrade_record(&assignments, is_reconciled, ctx));
        if !fits_in_one_batch(&records, ctx) {
            return None;
        }
        records.into_iter().for_each(|record| ctx.log(record));
        Some(classic)
    }

    /// Whether every member has reached its target assignment at the group epoch.
    fn is_reconciled(&self) -> bool {
        self.members.values().all(|member| {
            member.current.state == MemberState::Stable
                && member.current.member_epoch == self.epoch
                && without_epochs(&member.current.assigned) == member.target
        })
    }

    /// Returns the tombstones that delete the group and its members, but not its offsets.
    fn group_tombstones(&self) -> Vec<GroupRecord> {
        let ids = || self.members.keys().map(|id| id.to_string());
        let mut records: Vec<ConsumerRecord> = Vec::new();
        records.extend(ids().map(|member_id| ConsumerRecord::Current { member_id, value: None }));
        records.extend(ids().map(|member_id| ConsumerRecord::Target { member_id, value: None }));
        records.push(ConsumerRecord::TargetEpoch(None));
        records.extend(ids().map(|member_id| ConsumerRecord::Member { member_id, value: None }));
        records.extend(self.patterns.keys().cloned().map(|pattern| ConsumerRecord::Pattern { pattern, value: None }));
        records.push(ConsumerRecord::Epoch(None));
        records.into_iter().map(|record| self.record(record)).collect()
    }
}
