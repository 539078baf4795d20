//! The state of a streams group.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::internal::streams_group::{
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue, StreamsGroupTopologyValue,
};

use super::topology::{self, ResolvedTopology};
use crate::group::call_context::CallContext;
use crate::group::heap_size::{MEMBERSHIP_BYTES, member_bytes, text_bytes};
use crate::group::record::{CurrentTasks, GroupRecord, MemberState, StreamsRecord, TaskId, Tasks};

/// The memory used by one task in a set or map, including its share of the subtopology ID.
pub(super) const TASK_BYTES: usize = 96;
/// The memory used by the first nodes of a member's task sets.
const TASK_SETS_BYTES: usize = 3 * 1024;
/// The group epoch and assignment epoch of a new group. Members that join it before its first assignment get this
/// epoch, because 0 means that a member is joining.
const FIRST_EPOCH: i32 = 1;

/// The state of a member that is stored in `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    pub(super) metadata: StreamsGroupMemberMetadataValue,
    pub(super) target: Tasks,
    pub(super) current: CurrentTasks,
}

/// The state of a member that is kept only in memory.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) deadline_ms: u64,
    /// The time by which the member must have revoked its pending tasks.
    pub(super) revocation_deadline_ms: Option<u64>,
    /// When the member started waiting for other members to revoke tasks.
    pub(super) waiting_since_ms: Option<u64>,
    /// The changelog offsets that the member's state stores have reached.
    pub(super) task_offsets: BTreeMap<TaskId, i64>,
    /// The end offsets of those changelogs.
    pub(super) task_end_offsets: BTreeMap<TaskId, i64>,
}

impl Session {
    pub(super) fn earliest_deadline_ms(&self) -> u64 {
        self.revocation_deadline_ms.map_or(self.deadline_ms, |revocation_ms| revocation_ms.min(self.deadline_ms))
    }
}

/// A group that uses the streams rebalance protocol.
pub(crate) struct StreamsGroup {
    pub(super) id: String,
    /// The group epoch and its inputs.
    pub(super) metadata: StreamsGroupMetadataValue,
    /// The group epoch for which the target assignment was computed.
    pub(super) assignment_epoch: i32,
    pub(super) topology: Option<Arc<StreamsGroupTopologyValue>>,
    pub(super) members: BTreeMap<String, Member>,
    topology_bytes: usize,

    // The remaining fields are not stored in the log.
    pub(super) sessions: BTreeMap<String, Session>,
    /// The topology, compared with the newest topic metadata that a heartbeat has brought.
    pub(super) resolved: Option<Arc<ResolvedTopology>>,
    /// The end of the initial rebalance delay.
    pub(super) assign_from_ms: u64,
    /// The member that asked the whole application to shut down. The request holds until the group is empty.
    pub(super) shutdown_requester: Option<String>,
    /// Changes whenever the partitions behind an interactive query endpoint change.
    pub(super) endpoint_epoch: i32,
    /// When `expire` must next run. Heartbeats extend sessions without updating it, so it may be early.
    pub(super) wake_ms: Option<u64>,
}

impl StreamsGroup {
    pub(crate) fn new(id: &str) -> StreamsGroup {
        StreamsGroup {
            id: id.to_owned(),
            metadata: StreamsGroupMetadataValue { epoch: FIRST_EPOCH, ..Default::default() },
            assignment_epoch: FIRST_EPOCH,
            topology: None,
            members: BTreeMap::new(),
            topology_bytes: 0,
            sessions: BTreeMap::new(),
            resolved: None,
            assign_from_ms: 0,
            shutdown_requester: None,
            endpoint_epoch: 0,
            wake_ms: None,
        }
    }

    /// The name of the group's state in the Kafka protocol.
    pub(crate) fn state(&self) -> &'static str {
        let is_reconciled = |member: &Member| {
            member.current.state == MemberState::Stable && member.current.epoch == self.assignment_epoch
        };
        if self.members.is_empty() {
            "Empty"
        } else if self.topology.as_ref().is_none_or(|topology| topology.epoch != self.metadata.validated_topology_epoch)
        {
            "NotReady"
        } else if self.metadata.epoch > self.assignment_epoch {
            "Assigning"
        } else if self.members.values().all(is_reconciled) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn wake_ms(&self) -> Option<u64> {
        self.wake_ms
    }

    /// The topics that the members read. An empty group reads none, so that its offsets can expire.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<String> {
        let topology = self.topology.iter().filter(|_| !self.is_empty());
        topology.flat_map(|topology| &topology.subtopologies).flat_map(topology::inputs).cloned().collect_set()
    }

    /// The group's estimated heap size in bytes.
    pub(crate) fn retained_bytes(&self) -> usize {
        let members = self.members.iter().map(|(id, Member { metadata, target, current })| {
            let held = current.assigned.len() + current.pending_revocation.len() + current.assignment_epochs.len();
            metadata_bytes(id, metadata) + (target.len() + held) * TASK_BYTES
        });
        let offsets = self.sessions.values().map(|session| session.task_offsets.len() + session.task_end_offsets.len());
        MEMBERSHIP_BYTES + self.topology_bytes + members.sum::<usize>() + offsets.sum::<usize>() * TASK_OFFSET_BYTES
    }

    pub(super) fn log(&self, records: impl IntoIterator<Item = StreamsRecord>, ctx: &mut CallContext<'_>) {
        records.into_iter().for_each(|record| ctx.log(GroupRecord::Streams { group_id: self.id.clone(), record }));
    }

    /// Applies a record. After compaction, a member's records may come in any order.
    pub(crate) fn apply(&mut self, record: &StreamsRecord) {
        match record.clone() {
            StreamsRecord::Epoch(Some(metadata)) => self.metadata = metadata,
            StreamsRecord::Topology(topology) => {
                self.topology_bytes = topology.as_deref().map_or(0, topology::heap_bytes);
                self.topology = topology;
            }
            StreamsRecord::TargetEpoch(value) => self.assignment_epoch = value.map_or(FIRST_EPOCH, |(epoch, _)| epoch),
            StreamsRecord::Member(id, Some(metadata)) => self.members.entry(id).or_default().metadata = *metadata,
            StreamsRecord::Target(id, Some(target)) => self.members.entry(id).or_default().target = target,
            StreamsRecord::Current(id, Some(current)) => self.members.entry(id).or_default().current = *current,
            StreamsRecord::Member(id, None) => drop(self.members.remove(&id)),
            // The registry deletes the group, and the member's tombstone always follows those of its assignments.
            StreamsRecord::Epoch(None) | StreamsRecord::Target(_, None) | StreamsRecord::Current(_, None) => {}
        }
    }

    /// Gives every member a full session timeout and revocation timeout after the coordinator loads.
    pub(crate) fn on_loaded(&mut self, ctx: &CallContext<'_>) {
        for (id, Member { metadata, current, .. }) in &self.members {
            let is_revoking = current.state == MemberState::UnrevokedPartitions;
            let session = Session {
                deadline_ms: ctx.after_ms(ctx.config.streams_max_session_timeout_ms),
                revocation_deadline_ms: is_revoking.then(|| ctx.after_ms(metadata.rebalance_timeout_ms)),
                ..Session::default()
            };
            self.sessions.insert(id.clone(), session);
        }
        self.wake_ms = self.sessions.values().map(Session::earliest_deadline_ms).min();
        // Members still have the previous coordinator's endpoint epochs, which a count from 0 would repeat.
        self.endpoint_epoch = i32::try_from(ctx.now.wall_ms & i64::from(i32::MAX)).unwrap_or(0);
    }

    pub(super) fn bump_endpoint_epoch(&mut self) {
        self.endpoint_epoch = self.endpoint_epoch.checked_add(1).unwrap_or(0);
    }
}

/// The memory used by one reported offset, which has its own copy of the subtopology ID.
pub(super) const TASK_OFFSET_BYTES: usize = 176;

/// The memory used by a member without its tasks.
pub(super) fn metadata_bytes(member_id: &str, metadata: &StreamsGroupMemberMetadataValue) -> usize {
    let tags = metadata.client_tags.iter().map(|tag| 96 + text_bytes(tag.key.len() + tag.value.len()));
    let texts = metadata.rack_id.iter().chain(metadata.user_endpoint.iter().map(|endpoint| &endpoint.host));
    member_bytes(member_id, metadata.instance_id.as_deref(), &metadata.client_id)
        + TASK_SETS_BYTES
        + tags.chain(texts.chain([&metadata.process_id]).map(|text| text_bytes(text.len()))).sum::<usize>()
}
