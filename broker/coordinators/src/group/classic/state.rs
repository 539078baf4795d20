//! The state of a classic group: its members and the progress of its rebalance.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;

use super::member::{Member, Protocols};
use super::subscription;
use crate::coordinator_trait::ReplyTo;
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;
use crate::group::{GroupMetadata, GroupRecord, MemberMetadata};

/// The state of `group.initial.rebalance.delay.ms` for an empty group's first rebalance.
pub(super) struct InitialDelay {
    /// The length of the current wait.
    pub(super) delay_ms: u64,
    /// The remaining time by which the wait may be extended if more members join.
    pub(super) remaining_ms: u64,
    /// Whether a member joined during the current wait.
    pub(super) member_added: bool,
}

/// The deadline of the PreparingRebalance state.
pub(super) struct JoinTimer {
    pub(super) deadline_ms: u64,
    /// Set only if the group was empty. The timer then runs to its end even if all members have joined.
    pub(super) initial: Option<InitialDelay>,
}

/// The members of a classic group and the progress of its rebalance.
///
/// The log holds only the latest generation that received an assignment. Newer state is in memory and is lost on
/// coordinator failover; clients then see a generation mismatch and rejoin.
pub(crate) struct ClassicGroup {
    pub(super) id: Arc<str>,
    pub(super) state: ClassicGroupState,
    pub(super) generation_id: i32,
    pub(super) protocol_type: Option<String>,
    pub(super) protocol: Option<String>,
    pub(super) leader: Option<String>,
    /// The wall-clock time of the last state change that was written to the coordinator's log.
    state_timestamp_ms: Option<i64>,
    /// Whether the log has a metadata record for this group, so that deleting the group needs a tombstone.
    is_logged: bool,
    pub(super) members: BTreeMap<String, Member>,
    /// Instance id to member id.
    static_members: BTreeMap<String, String>,
    /// Member IDs issued with `MEMBER_ID_REQUIRED`, and their expiry deadlines (KIP-394).
    pub(super) pending_members: BTreeMap<String, u64>,
    /// Members of the current generation that have not sent SyncGroup.
    pub(super) pending_sync: BTreeSet<String>,
    /// The number of members that support each protocol.
    supported_protocols: BTreeMap<String, usize>,
    /// The number of members that are waiting for a JoinGroup response.
    awaiting_join: usize,
    /// Set if and only if the state is PreparingRebalance.
    pub(super) join_timer: Option<JoinTimer>,
    /// The deadline for the members in `pending_sync`.
    pub(super) sync_deadline_ms: Option<u64>,
    /// When `expire` must next run. This may be earlier than the group's earliest deadline, because heartbeats extend
    /// sessions without updating this field.
    wake_ms: Option<u64>,
}

impl ClassicGroup {
    /// Member IDs that were issued but have not been used to join yet.
    pub(crate) fn pending_member_ids(&self) -> impl Iterator<Item = &String> {
        self.pending_members.keys()
    }

    pub(crate) fn member(&self, member_id: &str) -> Option<&Member> {
        self.members.get(member_id)
    }

    pub(crate) fn new(id: Arc<str>) -> ClassicGroup {
        ClassicGroup {
            id,
            state: ClassicGroupState::Empty,
            generation_id: 0,
            protocol_type: None,
            protocol: None,
            leader: None,
            state_timestamp_ms: None,
            is_logged: false,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            pending_members: BTreeMap::new(),
            pending_sync: BTreeSet::new(),
            supported_protocols: BTreeMap::new(),
            awaiting_join: 0,
            join_timer: None,
            sync_deadline_ms: None,
            wake_ms: None,
        }
    }

    pub(crate) fn state(&self) -> ClassicGroupState {
        self.state
    }

    pub(crate) fn protocol_type(&self) -> Option<&str> {
        self.protocol_type.as_deref()
    }

    pub(crate) fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref()
    }

    pub(crate) fn generation_id(&self) -> i32 {
        self.generation_id
    }

    pub(crate) fn state_timestamp_ms(&self) -> Option<i64> {
        self.state_timestamp_ms
    }

    pub(crate) fn is_logged(&self) -> bool {
        self.is_logged
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (&String, &Member)> {
        self.members.iter()
    }

    pub(crate) fn pending_member_count(&self) -> usize {
        self.pending_members.len()
    }

    /// The number of members, including pending members (issued an ID, but not joined yet).
    pub(crate) fn member_count(&self) -> usize {
        self.members.len() + self.pending_members.len()
    }

    /// Whether the group has neither members nor pending members (issued an ID, but not joined yet).
    pub(crate) fn is_vacant(&self) -> bool {
        self.state == ClassicGroupState::Empty && self.pending_members.is_empty()
    }

    pub(crate) fn has_consumer_protocol_type(&self) -> bool {
        self.protocol_type() == Some("consumer")
    }

    pub(super) fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    pub(super) fn static_member_id(&self, group_instance_id: &str) -> Option<&String> {
        self.static_members.get(group_instance_id)
    }

    pub(super) fn awaiting_join_count(&self) -> usize {
        self.awaiting_join
    }

    pub(super) fn have_all_joined(&self) -> bool {
        self.awaiting_join == self.members.len() && self.pending_members.is_empty()
    }

    /// The largest rebalance timeout of any member.
    pub(super) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0)
    }

    /// Validates a request's member ID and instance ID.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, or `FENCED_INSTANCE_ID` if another member has taken over the instance ID (KIP-345).
    pub(crate) fn validate_member(&self, member_id: &str, group_instance_id: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance) = group_instance_id {
            match self.static_members.get(instance) {
                None => return Err(ErrorCode::UNKNOWN_MEMBER_ID),
                Some(current) if current != member_id => return Err(ErrorCode::FENCED_INSTANCE_ID),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UNKNOWN_MEMBER_ID) }
    }

    /// Whether a joining member has the group's protocol type and shares a protocol with all current members.
    pub(super) fn supports_protocols(&self, protocol_type: &str, protocols: &[(String, Bytes)]) -> bool {
        if protocol_type.is_empty() || protocols.is_empty() {
            return false;
        }
        self.members.is_empty()
            || self.protocol_type() == Some(protocol_type)
                && protocols.iter().any(|(name, _)| self.is_supported_by_all(name))
    }

    fn is_supported_by_all(&self, protocol: &str) -> bool {
        self.supported_protocols.get(protocol) == Some(&self.members.len())
    }

    /// Selects the protocol of the next generation. Each member votes for its most preferred protocol among those that
    /// all support. The leader's preference breaks ties.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let mut votes = BTreeMap::<&str, usize>::new();
        for member in self.members.values() {
            if let Some((name, _)) = member.protocols.iter().find(|(name, _)| self.is_supported_by_all(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let leader = self.leader.as_ref().and_then(|leader| self.members.get(leader))?;
        let mut chosen: Option<(&str, usize)> = None;
        for (name, _) in &leader.protocols {
            let count = votes.get(name.as_str()).copied().unwrap_or(0);
            if self.is_supported_by_all(name) && chosen.is_none_or(|(_, max_votes)| count > max_votes) {
                chosen = Some((name, count));
            }
        }
        chosen.map(|(name, _)| name.to_owned())
    }

    pub(super) fn insert_member(&mut self, member_id: &str, member: Member) {
        if let Some(instance) = &member.group_instance_id {
            self.static_members.insert(instance.clone(), member_id.to_owned());
        }
        for (name, _) in &member.protocols {
            *self.supported_protocols.entry(name.clone()).or_default() += 1;
        }
        self.awaiting_join += usize::from(member.is_awaiting_join());
        self.leader.get_or_insert_with(|| member_id.to_owned());
        self.pending_members.remove(member_id);
        self.members.insert(member_id.to_owned(), member);
    }

    /// Removes and returns a member without responding to its waiting JoinGroup or SyncGroup request. If the member was
    /// the leader, an arbitrary member becomes leader.
    pub(super) fn take_member(&mut self, member_id: &str) -> Option<Member> {
        self.pending_members.remove(member_id);
        self.pending_sync.remove(member_id);
        let member = self.members.remove(member_id)?;
        self.awaiting_join -= usize::from(member.is_awaiting_join());
        self.remove_protocol_counts(&member.protocols);
        if let Some(instance) = &member.group_instance_id
            && self.static_members.get(instance).is_some_and(|current| current == member_id)
        {
            self.static_members.remove(instance);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    /// Removes a member and fails its waiting JoinGroup or SyncGroup request, so that the client rejoins if it is
    /// alive.
    pub(super) fn remove_member(&mut self, member_id: &str, ctx: &mut CallContext<'_>) {
        let Some(member) = self.take_member(member_id) else { return };
        if let Some(to) = member.awaiting_join {
            ctx.reject_join(to, ErrorCode::UNKNOWN_MEMBER_ID, "");
        }
        if let Some(to) = member.awaiting_sync {
            ctx.reject_sync(to, ErrorCode::UNKNOWN_MEMBER_ID);
        }
    }

    fn remove_protocol_counts(&mut self, protocols: &[(String, Bytes)]) {
        for (name, _) in protocols {
            if let Some(count) = self.supported_protocols.get_mut(name) {
                *count -= 1;
                if *count == 0 {
                    self.supported_protocols.remove(name);
                }
            }
        }
    }

    pub(super) fn set_protocols(&mut self, member_id: &str, protocols: Protocols) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        let old = std::mem::replace(&mut member.protocols, protocols);
        for (name, _) in &member.protocols {
            *self.supported_protocols.entry(name.clone()).or_default() += 1;
        }
        self.remove_protocol_counts(&old);
    }

    /// Parks a JoinGroup request, that is, holds it for a later response. An earlier parked request of the same member
    /// is failed, so that every request gets a response.
    pub(super) fn park_join(&mut self, member_id: &str, reply_to: ReplyTo, ctx: &mut CallContext<'_>) {
        let Some(member) = self.members.get_mut(member_id) else {
            return ctx.reject_join(reply_to, ErrorCode::UNKNOWN_MEMBER_ID, "");
        };
        match member.awaiting_join.replace(reply_to) {
            Some(superseded) => ctx.reject_join(superseded, ErrorCode::REBALANCE_IN_PROGRESS, member_id),
            None => self.awaiting_join += 1,
        }
    }

    /// Takes the member's waiting JoinGroup request, to which the caller must respond.
    pub(super) fn unpark_join(&mut self, member_id: &str) -> Option<ReplyTo> {
        let to = self.members.get_mut(member_id)?.awaiting_join.take()?;
        self.awaiting_join -= 1;
        Some(to)
    }

    /// Sets the member's session to expire `timeout_ms` from now.
    pub(super) fn extend_session_by(&mut self, member_id: &str, timeout_ms: i32, ctx: &CallContext<'_>) {
        let deadline_ms = ctx.after_ms(timeout_ms);
        if let Some(member) = self.members.get_mut(member_id) {
            member.session_deadline_ms = Some(deadline_ms);
            self.wake_at(deadline_ms);
        }
    }

    /// Restarts the member's session timeout.
    pub(crate) fn extend_session(&mut self, member_id: &str, ctx: &CallContext<'_>) {
        if let Some(timeout_ms) = self.members.get(member_id).map(|member| member.session_timeout_ms) {
            self.extend_session_by(member_id, timeout_ms, ctx);
        }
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
        let sessions = self.members.values().filter_map(|member| member.session_deadline_ms);
        let timers = [self.join_timer.as_ref().map(|timer| timer.deadline_ms), self.sync_deadline_ms];
        self.wake_ms = sessions.chain(self.pending_members.values().copied()).chain(timers.into_iter().flatten()).min();
    }

    /// Builds the group's metadata record with the given assignments.
    pub(super) fn metadata_record(&self, assignments: &BTreeMap<String, Bytes>, ctx: &CallContext<'_>) -> GroupRecord {
        let protocol = self.protocol().unwrap_or_default();
        let members = self.members.iter().map(|(member_id, member)| MemberMetadata {
            member_id: member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            subscription: member.metadata(protocol),
            assignment: assignments.get(member_id).cloned().unwrap_or_default(),
        });
        let value = GroupMetadata {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation_id: self.generation_id,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp_ms: Some(ctx.now.wall_ms),
            members: members.collect(),
        };
        GroupRecord::GroupMetadata { group_id: self.id.to_string(), value: Some(value) }
    }

    /// Applies a group metadata record.
    ///
    /// If this coordinator just wrote the record, the members already exist. They keep their timers and their full
    /// protocol lists, although the record stores only the selected protocol. During loading, members are created from
    /// the record and have no timers yet.
    pub(crate) fn apply(&mut self, value: &GroupMetadata) {
        let logged: BTreeSet<&str> = value.members.iter().map(|member| member.member_id.as_str()).collect_set();
        let removed: Vec<String> = self.members.keys().filter(|id| !logged.contains(id.as_str())).cloned().collect();
        for member_id in removed {
            self.take_member(&member_id);
        }
        let protocol = value.protocol.as_deref().unwrap_or_default();
        for metadata in &value.members {
            let member_id = &metadata.member_id;
            match self.members.get_mut(member_id).filter(|member| member.matches_record(protocol, metadata)) {
                Some(member) => member.update(metadata),
                None => {
                    self.take_member(member_id);
                    self.insert_member(member_id, Member::from_record(metadata, protocol));
                }
            }
        }
        self.state = if value.members.is_empty() { ClassicGroupState::Empty } else { ClassicGroupState::Stable };
        self.generation_id = value.generation_id;
        self.protocol_type = Some(value.protocol_type.clone()).filter(|name| !name.is_empty());
        self.protocol = value.protocol.clone();
        self.leader = value.leader.clone();
        self.state_timestamp_ms = value.current_state_timestamp_ms;
        self.is_logged = true;
        if self.must_rebalance() {
            self.wake_at(0);
        }
    }

    /// Returns the subscribed topics, if this is a group of consumers whose subscriptions can be parsed.
    ///
    /// Computed on demand to save memory in groups with many topics. Only OffsetDelete and offset expiration need it.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        if !self.has_consumer_protocol_type() {
            return None;
        }
        let mut topics = BTreeSet::new();
        if !self.members.is_empty() {
            let protocol = self.protocol()?;
            for member in self.members.values() {
                subscription::parse_topics(&member.metadata(protocol), &mut topics)?;
            }
        }
        Some(topics)
    }
}
