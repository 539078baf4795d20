//! Responses of the group coordinator, independent of protocol versions.

use bytes::Bytes;
use protocol::messages::streams_group_describe::DescribedGroup as DescribedStreamsGroup;
use protocol::{ErrorCode, Uuid};

use super::assignor::Assignor;
use super::group_state::{ClassicGroupState, ConsumerGroupState};
use super::record::{Assignment, ConsumerMemberMetadata};
use super::share::{ShareGroup, ShareHeartbeatResponse};
use super::streams::StreamsHeartbeatOutcome;
use state::cluster::ApiError;

/// The coordinator's response. Each variant answers the `GroupRequest` variant of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupResponse {
    /// JoinGroup.
    Join(JoinResponse),
    /// SyncGroup.
    Sync(SyncResponse),
    /// Heartbeat.
    Heartbeat(ErrorCode),
    /// LeaveGroup.
    Leave(LeaveResponse),
    /// OffsetCommit.
    OffsetCommit(Vec<CommitTopicResult>),
    /// TxnOffsetCommit.
    TxnOffsetCommit(Vec<CommitTopicResult>),
    /// OffsetFetch: one entry per requested group, in request order.
    OffsetFetch(Vec<FetchedGroup>),
    /// OffsetDelete.
    OffsetDelete(OffsetDeleteResponse),
    /// ConsumerGroupHeartbeat.
    ConsumerHeartbeat(ConsumerHeartbeatResponse),
    /// ConsumerGroupDescribe: one entry per requested group, in request order. `None` if the group does not exist or
    /// does not use the consumer protocol.
    ConsumerDescribe(Vec<Option<DescribedConsumerGroup>>),
    /// ShareGroupHeartbeat.
    ShareHeartbeat(Result<ShareHeartbeatResponse, ApiError>),
    /// A share group as it was before the operation.
    ShareGroup(Result<ShareGroup, ApiError>),
    /// StreamsGroupHeartbeat.
    StreamsHeartbeat(Result<Box<StreamsHeartbeatOutcome>, ApiError>),
    /// StreamsGroupDescribe.
    StreamsDescribe(Result<Box<DescribedStreamsGroup>, ApiError>),
    /// DescribeGroups: one entry per requested group, in request order.
    Describe(Vec<DescribedGroup>),
    /// ListGroups.
    List(Vec<ListedGroup>),
    /// DeleteGroups: one entry per requested group, in request order.
    DeleteGroups(Vec<(String, ErrorCode)>),
    /// Metrics: the current numbers of groups, members and offsets, and the cumulative counters since loading.
    Totals(GroupCounts, GroupTotals),
    /// The offsets of the deleted topics were removed.
    TopicsDeleted,
}

/// The response to JoinGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinResponse {
    /// `NONE`, or the reason the join failed.
    pub error: ErrorCode,
    /// The group's generation, or -1 on errors.
    pub generation_id: i32,
    /// On success, the group's protocol type.
    pub protocol_type: Option<String>,
    /// On success, the selected protocol. The field is not nullable below version 7, where the handler sends an empty
    /// string instead.
    pub protocol_name: Option<String>,
    /// The leader's member id, empty on errors.
    pub leader: String,
    /// Whether the leader must skip computing an assignment (version 9 and up).
    pub skip_assignment: bool,
    /// The member's ID. With `MEMBER_ID_REQUIRED`, the ID to rejoin with.
    pub member_id: String,
    /// All members of the group if the recipient is the leader; otherwise empty.
    pub members: Vec<JoinedMember>,
}

/// A member as reported to the group leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// The member.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

/// The response to SyncGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncResponse {
    /// `NONE`, or the reason there is no assignment.
    pub error: ErrorCode,
    /// On success, the group's protocol type.
    pub protocol_type: Option<String>,
    /// On success, the selected protocol.
    pub protocol_name: Option<String>,
    /// The member's assignment; empty on errors.
    pub assignment: Bytes,
}

/// The response to LeaveGroup. Versions 0 to 2 have no member list, so the handler sends the first member's error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveResponse {
    /// The request-level error.
    pub error: ErrorCode,
    /// One entry per member, in request order.
    pub members: Vec<LeaveMemberResult>,
}

/// The LeaveGroup result for one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveMemberResult {
    /// The member ID, copied from the request.
    pub member_id: String,
    /// The static member's instance ID, copied from the request.
    pub group_instance_id: Option<String>,
    /// `NONE`, or the reason the member was not removed.
    pub error: ErrorCode,
}

/// The commit results for one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitTopicResult {
    /// The topic name, copied from the request.
    pub name: String,
    /// The topic ID, copied from the request.
    pub topic_id: Uuid,
    /// Each partition's index and the result of its commit.
    pub partitions: Vec<(i32, ErrorCode)>,
}

/// The committed offsets of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedGroup {
    /// The group ID, copied from the request.
    pub group_id: String,
    /// The group-level error.
    pub error: ErrorCode,
    /// The requested partitions, or all committed ones if none were specified.
    pub topics: Vec<FetchedTopic>,
}

/// A group's committed offsets for one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedTopic {
    /// The topic's name.
    pub name: String,
    /// The topic ID from the request. Zero if all topics were requested; the request handler then fills in the ID.
    pub topic_id: Uuid,
    /// The partitions.
    pub partitions: Vec<FetchedPartition>,
}

/// One committed offset, or its absence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedPartition {
    /// The partition.
    pub partition_index: i32,
    /// -1 if nothing is committed.
    pub committed_offset: i64,
    /// -1 if unknown.
    pub committed_leader_epoch: i32,
    /// The metadata committed with the offset; empty if nothing is committed.
    pub metadata: String,
    /// The partition's error. A partition without a committed offset also gets `NONE`.
    pub error: ErrorCode,
}

impl FetchedPartition {
    /// The result for a partition whose offset is absent or unavailable.
    pub fn missing(partition_index: i32, error: ErrorCode) -> FetchedPartition {
        FetchedPartition {
            partition_index,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: String::new(),
            error,
        }
    }
}

/// The response to OffsetDelete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetDeleteResponse {
    /// The request-level error.
    pub error: ErrorCode,
    /// The result of each partition, by topic.
    pub topics: Vec<(String, Vec<(i32, ErrorCode)>)>,
}

/// The response to ConsumerGroupHeartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerHeartbeatResponse {
    /// `NONE`, or the reason the heartbeat was rejected.
    pub error: ErrorCode,
    /// The human-readable error message.
    pub error_message: Option<String>,
    /// The member's id.
    pub member_id: Option<String>,
    /// The member's current epoch.
    pub member_epoch: i32,
    /// The time until the next heartbeat. Shorter than configured while the member waits for partitions.
    pub heartbeat_interval_ms: i32,
    /// The member's assignment; `None` if unchanged.
    pub assignment: Option<Assignment>,
}

/// One group in a ConsumerGroupDescribe response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumerGroup {
    /// The group.
    pub group_id: String,
    /// The group state.
    pub state: ConsumerGroupState,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The group's assignor.
    pub assignor: Assignor,
    /// The members.
    pub members: Vec<DescribedConsumer>,
}

/// A member in a ConsumerGroupDescribe response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer {
    /// The member.
    pub member_id: String,
    /// The member epoch.
    pub member_epoch: i32,
    /// The member's identity and subscription.
    pub metadata: ConsumerMemberMetadata,
    /// The partitions that the member currently owns.
    pub assignment: Assignment,
    /// The member's target assignment.
    pub target_assignment: Assignment,
}

/// One group in a DescribeGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// The group.
    pub group_id: String,
    /// `Dead` if and only if there is no such classic group. DescribeGroups v6 then also returns `GROUP_ID_NOT_FOUND`.
    pub state: ClassicGroupState,
    /// The group's protocol type, such as `consumer`; empty if it has none.
    pub protocol_type: String,
    /// The selected protocol, only in state `Stable`.
    pub protocol_data: String,
    /// The members.
    pub members: Vec<DescribedMember>,
}

/// A member in a DescribeGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// The member.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
    /// The member's client ID.
    pub client_id: String,
    /// The member's client host.
    pub client_host: String,
    /// The member's protocol metadata, only in state `Stable`.
    pub metadata: Bytes,
    /// The member's assignment.
    pub assignment: Bytes,
}

/// One group in a ListGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    /// The group.
    pub group_id: String,
    /// The group's protocol type, such as `consumer`; empty if it has none.
    pub protocol_type: String,
    /// The name of the group's state.
    pub state: &'static str,
    /// The group type: `classic`, `consumer`, `share` or `streams`.
    pub group_type: &'static str,
}

/// The current size of a coordinator's state, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupCounts {
    /// All groups (`NumGroups`).
    pub groups: usize,
    /// Members of all groups.
    pub members: usize,
    /// Member IDs that were issued with `MEMBER_ID_REQUIRED` and with which no client has joined yet.
    pub pending_members: usize,
    /// Committed offsets (`NumOffsets`).
    pub offsets: usize,
    /// Offsets that were committed within transactions that are still open.
    pub pending_transactional_offsets: usize,
}

/// Cumulative counters since the coordinator was loaded, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupTotals {
    /// Offsets committed.
    pub offset_commits: u64,
    /// Offsets expired by retention.
    pub offset_expirations: u64,
    /// Offsets deleted by an OffsetDelete request, or because their group or topic was deleted.
    pub offset_deletions: u64,
    /// Rebalances that ended with an assignment.
    pub completed_rebalances: u64,
    /// Group epoch bumps of consumer protocol groups (`consumer-group-rebalance-count`).
    pub consumer_rebalances: u64,
    /// Group epoch bumps of streams groups (`streams-group-rebalance-count`).
    pub streams_rebalances: u64,
    /// Members removed after a session or rebalance timeout.
    pub expired_members: u64,
}

/// Builds a JoinGroup error response.
pub(crate) fn join_error_response(error: ErrorCode, member_id: &str) -> JoinResponse {
    JoinResponse {
        error,
        generation_id: -1,
        protocol_type: None,
        protocol_name: None,
        leader: String::new(),
        skip_assignment: false,
        member_id: member_id.to_owned(),
        members: Vec::new(),
    }
}

/// Builds a SyncGroup error response.
pub(crate) fn sync_error_response(error: ErrorCode) -> SyncResponse {
    SyncResponse { error, protocol_type: None, protocol_name: None, assignment: Bytes::new() }
}

/// Builds a ConsumerGroupHeartbeat error response.
pub(crate) fn heartbeat_error_response(error: ApiError) -> ConsumerHeartbeatResponse {
    ConsumerHeartbeatResponse {
        error: error.error,
        error_message: Some(error.message),
        member_id: None,
        member_epoch: 0,
        heartbeat_interval_ms: 0,
        assignment: None,
    }
}
