//! The state of a consumer protocol group: its members, epochs and partition owners.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::Uuid;

use crate::group::call_context::CallContext;
use crate::group::group_state::ConsumerGroupState;
use crate::group::heap_size::{
    ASSIGNED_PARTITION_BYTES, ASSIGNED_TOPIC_BYTES, MEMBERSHIP_BYTES, member_bytes, names_bytes, subscription_bytes,
    text_bytes,
};
use crate::group::record::{
    Assignment, ConsumerGroupEpoch, ConsumerMemberMetadata, ConsumerRecord, CurrentAssignment, MemberState,
    OwnedPartitions, ResolvedPattern,
};
use crate::group::topic_metadata::Topics;
use crate::group::{GroupConfig, GroupRecord};

/// The state of a member that is stored in `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Member {
    pub(crate) metadata: ConsumerMemberMetadata,
    pub(crate) target: Assignment,
    pub(crate) current: CurrentAssignment,
}

/// A member's deadlines. They are kept apart from [`Member`], because a `Member` exists only once its log record is
/// applied.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timers {
    /// When the session expires.
    pub(super) session_deadline_ms: Option<u64>,
    /// The time by which the member must have revoked the partitions that it was told to give up.
    pub(super) revocation_deadline_ms: Option<u64>,
    /// When the member started waiting for other members to release partitions in its target assignment.
    pub(super) waiting_since_ms: Option<u64>,
    /// The deadline for a classic member to rejoin.
    pub(super) join_deadline_ms: Option<u64>,
    /// The deadline for a classic member to send SyncGroup after joining.
    pub(super) sync_deadline_ms: Option<u64>,
}

impl Timers {
    /// The deadlines that are set. The member is removed when any of them passes.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = u64> + use<> {
        let Timers { session_deadline_ms, revocation_deadline_ms, join_deadline_ms, sync_deadline_ms, .. } = *self;
        [session_deadline_ms, revocation_deadline_ms, join_deadline_ms, sync_deadline_ms].into_iter().flatten()
    }
}

/// A group that uses the consumer rebalance protocol (KIP-848), as opposed to the classic protocol.
pub(crate) struct ConsumerGroup {
    pub(super) id: Arc<str>,
    pub(super) epoch: i32,
    pub(super) metadata_hash: i64,
    /// The group epoch for which the target assignment was computed.
    pub(super) assignment_epoch: i32,
    pub(super) members: BTreeMap<Arc<str>, Member>,
    /// The member ID of each static member, by group instance ID.
    pub(super) static_members: BTreeMap<String, Arc<str>>,
    /// The ID of the member that owns each partition. A member still owns a partition whose revocation is pending.
    pub(super) owners: BTreeMap<(Uuid, i32), Arc<str>>,
    pub(super) patterns: BTreeMap<String, ResolvedPattern>,
    /// The topic metadata against which `metadata_hash` and the regex subscriptions in `patterns` were last checked.
    /// Not stored in the log.
    pub(super) checked_topics: Option<Topics>,
    /// The topic metadata of the latest request, used to look up topic names for classic members' assignments. Not
    /// stored in the log.
    pub(super) latest_topics: Topics,
    /// Each member's deadlines, which are not stored in the log. A member has an entry once it has sent a request or
    /// has been loaded.
    pub(super) timers: BTreeMap<Arc<str>, Timers>,
    /// When `expire` must next run. This may be earlier than the group's earliest deadline, because heartbeats extend
    /// sessions without updating this field.
    wake_ms: Option<u64>,
}

impl ConsumerGroup {
    pub(crate) fn new(id: Arc<str>) -> ConsumerGroup {
        ConsumerGroup {
            id,
            epoch: 0,
            metadata_hash: 0,
            assignment_epoch: 0,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            owners: BTreeMap::new(),
            patterns: BTreeMap::new(),
            checked_topics: None,
            latest_topics: Topics::default(),
            timers: BTreeMap::new(),
            wake_ms: None,
        }
    }

    /// The group's estimated heap size in bytes. The running time is proportional to the number of members and their
    /// topics.
    pub(crate) fn retained_bytes(&self) -> usize {
        let members = self.members.iter().map(|(member_id, Member { metadata, target, current })| {
            let topics = target.len() + current.assigned.len() + current.pending_revocation.len();
            let first_map_nodes = if topics > 0 { 3 } else { 0 };
            member_bytes(member_id, metadata.instance_id.as_deref(), &metadata.client_id)
                + subscription_bytes(metadata)
                + (topics + first_map_nodes) * ASSIGNED_TOPIC_BYTES
        });
        let patterns =
            self.patterns.iter().map(|(pattern, resolved)| text_bytes(pattern.len()) + names_bytes(&resolved.topics));
        MEMBERSHIP_BYTES + self.owners.len() * ASSIGNED_PARTITION_BYTES + members.chain(patterns).sum::<usize>()
    }

    /// Computes the group state by scanning all members.
    pub(crate) fn state(&self) -> ConsumerGroupState {
        let is_reconciled = |member: &Member| {
            member.current.state == MemberState::Stable && member.current.member_epoch == self.assignment_epoch
        };
        if self.members.is_empty() {
            ConsumerGroupState::Empty
        } else if self.epoch > self.assignment_epoch {
            ConsumerGroupState::Assigning
        } else if self.members.values().all(is_reconciled) {
            ConsumerGroupState::Stable
        } else {
            ConsumerGroupState::Reconciling
        }
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    pub(crate) fn assignment_epoch(&self) -> i32 {
        self.assignment_epoch
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (&Arc<str>, &Member)> {
        self.members.iter()
    }

    pub(crate) fn member(&self, member_id: &str) -> Option<&Member> {
        self.members.get(member_id)
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether the group has no state in the log and no member whose first record is about to be appended.
    pub(crate) fn has_no_state(&self) -> bool {
        self.epoch == 0 && self.members.is_empty() && self.timers.is_empty()
    }

    /// Every topic that a member subscribes to, by name or by a pattern.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<String> {
        let by_name = self.members.values().flat_map(|member| &member.metadata.subscribed_topic_names);
        by_name.chain(self.patterns.values().flat_map(|pattern| &pattern.topics)).cloned().collect_set()
    }

    pub(super) fn record(&self, record: ConsumerRecord) -> GroupRecord {
        GroupRecord::Consumer { group_id: self.id.to_string(), record }
    }

    /// Applies a record. A member's records may arrive in any order, because compaction keeps only the latest of each
    /// type.
    pub(crate) fn apply(&mut self, record: &ConsumerRecord) {
        match record {
            ConsumerRecord::Epoch(Some(ConsumerGroupEpoch { epoch, metadata_hash })) => {
                self.epoch = *epoch;
                self.metadata_hash = *metadata_hash;
            }
            // This tombstone deletes the whole group. `GroupRegistry` handles that, so there is nothing to do here.
            ConsumerRecord::Epoch(None) => {}
            ConsumerRecord::Member { member_id, value: Some(value) } => self.apply_member(member_id, value),
            ConsumerRecord::Member { member_id, value: None } => self.apply_member_tombstone(member_id),
            ConsumerRecord::TargetEpoch(value) => self.assignment_epoch = value.map_or(0, |(epoch, _)| epoch),
            ConsumerRecord::Target { member_id, value: Some(target) } => {
                self.members.entry(Arc::from(member_id.as_str())).or_default().target = target.clone();
            }
            ConsumerRecord::Target { member_id, value: None } => {
                if let Some(member) = self.members.get_mut(member_id.as_str()) {
                    member.target = Assignment::new();
                }
            }
            ConsumerRecord::Current { member_id, value } => {
                self.release_partitions(member_id);
                if let Some(current) = value {
                    self.claim_partitions(member_id, current);
                }
            }
            ConsumerRecord::Pattern { pattern, value: Some(resolved) } => {
                self.patterns.insert(pattern.clone(), resolved.clone());
            }
            ConsumerRecord::Pattern { pattern, value: None } => {
                self.patterns.remove(pattern);
            }
        }
    }

    fn apply_member(&mut self, member_id: &str, value: &ConsumerMemberMetadata) {
        let id: Arc<str> = Arc::from(member_id);
        if let Some(instance_id) = &value.instance_id {
            self.static_members.insert(instance_id.clone(), Arc::clone(&id));
        }
        self.members.entry(id).or_default().metadata = value.clone();
    }

    fn apply_member_tombstone(&mut self, member_id: &str) {
        self.release_partitions(member_id);
        self.timers.remove(member_id);
        let Some(member) = self.members.remove(member_id) else { return };
        if let Some(instance_id) = &member.metadata.instance_id
            && self.static_members.get(instance_id).is_some_and(|current| **current == *member_id)
        {
            self.static_members.remove(instance_id);
        }
    }

    /// Releases the member's partitions, except those that another member has claimed since.
    fn release_partitions(&mut self, member_id: &str) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        let current = std::mem::take(&mut member.current);
        for key in owned_topic_partitions(&current) {
            if self.owners.get(&key).is_some_and(|owner| **owner == *member_id) {
                self.owners.remove(&key);
            }
        }
    }

    fn claim_partitions(&mut self, member_id: &str, current: &CurrentAssignment) {
        let id = self.members.get_key_value(member_id).map_or_else(|| Arc::from(member_id), |(id, _)| Arc::clone(id));
        for key in owned_topic_partitions(current) {
            self.owners.insert(key, Arc::clone(&id));
        }
        self.members.entry(id).or_default().current = current.clone();
    }

    /// Gives every member a full session timeout and revocation timeout after the coordinator loads.
    pub(crate) fn on_loaded(&mut self, ctx: &mut CallContext<'_>) {
        for (member_id, member) in &self.members {
            let timeout_ms = session_timeout_ms(member, ctx.config);
            let uses_classic = member.metadata.classic.is_some();
            let is_revoking = member.current.state == MemberState::UnrevokedPartitions && !uses_classic;
            let timers = Timers {
                session_deadline_ms: Some(ctx.after_ms(timeout_ms)),
                revocation_deadline_ms: is_revoking.then(|| ctx.after_ms(member.metadata.rebalance_timeout_ms)),
                ..Timers::default()
            };
            self.timers.insert(Arc::clone(member_id), timers);
        }
        self.recompute_next_wake();
    }

    /// Ensures that `expire` is called no later than `deadline_ms`.
    pub(super) fn wake_at(&mut self, deadline_ms: u64) {
        self.wake_ms = Some(self.wake_ms.map_or(deadline_ms, |wake_ms| wake_ms.min(deadline_ms)));
    }

    pub(crate) fn wake_ms(&self) -> Option<u64> {
        self.wake_ms
    }

    /// Recomputes `wake_ms` by scanning all deadlines. The scan runs only once the previous `wake_ms` has passed, so
    /// about once per session timeout.
    pub(super) fn recompute_next_wake(&mut self) {
        self.wake_ms = self.timers.values().flat_map(Timers::deadlines).min();
    }
}

/// Returns the session timeout that a classic member requested, or the coordinator's setting for any other member.
fn session_timeout_ms(member: &Member, config: &GroupConfig) -> i32 {
    member.metadata.classic.as_ref().map_or(config.consumer_session_timeout_ms, |classic| classic.session_timeout_ms)
}

fn owned_topic_partitions(current: &CurrentAssignment) -> impl Iterator<Item = (Uuid, i32)> {
    let flatten = |owned: &OwnedPartitions| -> Vec<(Uuid, i32)> {
        owned.iter().flat_map(|(topic, partitions)| partitions.keys().map(|partition| (*topic, *partition))).collect()
    };
    flatten(&current.assigned).into_iter().chain(flatten(&current.pending_revocation))
}
