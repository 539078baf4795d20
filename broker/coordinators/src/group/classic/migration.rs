//! The classic side of online migration to and from the consumer protocol (KIP-848).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;

use super::member::Member;
use super::state::ClassicGroup;
use crate::group::GroupRecord;
use crate::group::RebalanceReason;
use crate::group::call_context::CallContext;
use crate::group::group_state::ClassicGroupState;
use crate::group::record::ConsumerMemberMetadata;

impl ClassicGroup {
    /// Builds a stable classic group from the remaining members of a consumer protocol group. Returns `None` if they
    /// share no assignment protocol or a member does not use the classic protocol.
    pub(crate) fn from_consumer_group<'a>(
        id: Arc<str>,
        generation_id: i32,
        members: impl Iterator<Item = (&'a str, &'a ConsumerMemberMetadata)>,
        ctx: &CallContext<'_>,
    ) -> Option<ClassicGroup> {
        let mut group = ClassicGroup::new(id);
        group.state = ClassicGroupState::Stable;
        group.generation_id = generation_id;
        group.protocol_type = Some("consumer".to_owned());
        for (member_id, metadata) in members {
            group.insert_member(member_id, Member::from_consumer_member(metadata)?);
            group.extend_session(member_id, ctx);
        }
        group.protocol = group.select_protocol();
        group.protocol.is_some().then_some(group)
    }

    /// Builds the metadata record of a group that was downgraded from the consumer protocol. If a rebalance must
    /// follow, the record names no leader. The missing leader triggers the rebalance both now and after the coordinator
    /// reloads its log.
    pub(crate) fn downgrade_record(
        &mut self,
        assignments: &BTreeMap<String, Bytes>,
        is_reconciled: bool,
        ctx: &CallContext<'_>,
    ) -> GroupRecord {
        if !is_reconciled {
            self.leader = None;
        }
        self.metadata_record(assignments, ctx)
    }

    /// Starts a rebalance if one is still due after a downgrade from the consumer protocol. Called before any other
    /// decision about the group.
    pub(crate) fn start_pending_rebalance(&mut self, ctx: &mut CallContext<'_>) {
        if self.must_rebalance() {
            self.prepare_rebalance(RebalanceReason::Downgraded, ctx);
        }
    }

    /// Whether the group is stable but has no leader, which marks a pending rebalance after a downgrade.
    pub(super) fn must_rebalance(&self) -> bool {
        self.state == ClassicGroupState::Stable && self.leader.is_none() && !self.members.is_empty()
    }

    /// Fails all waiting JoinGroup and SyncGroup requests before an upgrade to the consumer protocol, so that their
    /// members rejoin the upgraded group.
    pub(crate) fn fail_parked_requests(&mut self, ctx: &mut CallContext<'_>) {
        for (member_id, member) in &mut self.members {
            if let Some(to) = member.awaiting_join.take() {
                // Send an empty ID to a member that has not received its ID yet, so that it rejoins as a new member.
                let response_member_id = if member.is_new { "" } else { member_id };
                ctx.reject_join(to, ErrorCode::REBALANCE_IN_PROGRESS, response_member_id);
            }
            if let Some(to) = member.awaiting_sync.take() {
                ctx.reject_sync(to, ErrorCode::REBALANCE_IN_PROGRESS);
            }
        }
    }

    /// Returns the members with their metadata for the selected protocol. New members are excluded, because they own
    /// no partitions and will rejoin.
    pub(crate) fn upgradable_members(&self) -> impl Iterator<Item = (&String, &Member, Bytes)> {
        self.members.iter().filter(|(_, member)| !member.is_new).map(|(member_id, member)| {
            let chosen = self.protocol().map(|protocol| member.metadata(protocol)).filter(|bytes| !bytes.is_empty());
            let first = || member.protocols.first().map(|(_, metadata)| metadata.clone()).unwrap_or_default();
            (member_id, member, chosen.unwrap_or_else(first))
        })
    }
}
