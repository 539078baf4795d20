//! Requests to the group coordinator, independent of protocol versions.
//!
//! The broker's handlers translate every request version into these types. Where a version changes behavior and not
//! only the layout, a field represents the difference.

use bytes::Bytes;
use protocol::Uuid;

use super::share::{ShareGroupOperation, ShareHeartbeatRequest};
use super::streams::StreamsHeartbeat;
use super::topic_metadata::Topics;

/// One request to the coordinator of a partition of `__consumer_offsets`.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupRequest {
    /// JoinGroup. The request is parked (its response is delayed) until the rebalance completes.
    Join(JoinRequest),
    /// SyncGroup. The responses to followers are delayed until the leader's request arrives.
    Sync(SyncRequest),
    /// Heartbeat. The response never waits for other members.
    Heartbeat(HeartbeatRequest),
    /// LeaveGroup.
    Leave(LeaveRequest),
    /// OffsetCommit.
    OffsetCommit(OffsetCommitRequest),
    /// TxnOffsetCommit.
    TxnOffsetCommit(TxnOffsetCommitRequest),
    /// A mirror's offsets for the group with this ID. The response is that of OffsetCommit.
    MirrorOffsets(String, Vec<CommitTopic>),
    /// OffsetFetch.
    OffsetFetch(OffsetFetchRequest),
    /// OffsetDelete.
    OffsetDelete(OffsetDeleteRequest),
    /// ConsumerGroupHeartbeat. The response never waits for other members.
    ConsumerHeartbeat(Box<ConsumerHeartbeatRequest>),
    /// ConsumerGroupDescribe: the group ids.
    ConsumerDescribe(Vec<String>),
    /// ShareGroupHeartbeat.
    ShareHeartbeat(Box<ShareHeartbeatRequest>),
    /// An administrative operation on the share group with this ID.
    ShareGroup(String, ShareGroupOperation),
    /// StreamsGroupHeartbeat.
    StreamsHeartbeat(Box<StreamsHeartbeat>),
    /// StreamsGroupDescribe for the group with this ID, with the current topic metadata.
    StreamsDescribe(String, Topics),
    /// DescribeGroups: the group ids.
    Describe(Vec<String>),
    /// ListGroups.
    List(ListRequest),
    /// DeleteGroups: the group ids.
    DeleteGroups(Vec<String>),
    /// Requests metrics: the current numbers of groups, members and offsets, and the cumulative counters since loading.
    Totals,
    /// Deleted topics by name and ID. All offsets committed for them are removed.
    TopicsDeleted(Vec<(String, Uuid)>),
}

/// JoinGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// The group.
    pub group_id: String,
    /// Empty for a member that has no id yet.
    pub member_id: String,
    /// The ID for a member that has none: `<client id>-<uuid>`, or `<instance id>-<uuid>` for a static member. The
    /// caller generates it for every request, because the state machine uses no randomness.
    pub fresh_member_id: String,
    /// The instance ID of a static member (KIP-345, version 5 and up).
    pub group_instance_id: Option<String>,
    /// The client id of the request header, empty if it had none.
    pub client_id: String,
    /// The client's address in Kafka's format: `/192.0.2.1`.
    pub client_host: String,
    /// The member's session timeout.
    pub session_timeout_ms: i32,
    /// How long a rebalance waits for this member. JoinGroup v0 has no such field, so the caller passes the session
    /// timeout.
    pub rebalance_timeout_ms: i32,
    /// The kind of group, such as `consumer`, `connect` or `sr` (Schema Registry).
    pub protocol_type: String,
    /// The assignment protocols in order of preference, each with its metadata.
    pub protocols: Vec<(String, Bytes)>,
    /// Whether a new member must rejoin with its assigned ID (KIP-394, version 4 and up).
    pub require_known_member_id: bool,
    /// Whether the client, as leader, supports skipping the assignment (KIP-814, version 9 and up).
    pub supports_skipping_assignment: bool,
    /// The client's reason for joining (KIP-800), for logging.
    pub reason: Option<String>,
    /// The current topic metadata, needed by consumer protocol groups.
    pub topics: Topics,
}

/// SyncGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncRequest {
    /// The group.
    pub group_id: String,
    /// The generation that the member joined.
    pub generation_id: i32,
    /// The member.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
    /// The protocol type that the member expects the group to have (version 5 and up). `None` skips the check.
    pub protocol_type: Option<String>,
    /// The protocol name that the member expects the group to use. `None` skips the check.
    pub protocol_name: Option<String>,
    /// The leader's assignment for each member ID. Empty for followers.
    pub assignments: Vec<(String, Bytes)>,
    /// The current topic metadata, needed by consumer protocol groups.
    pub topics: Topics,
}

/// Heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatRequest {
    /// The group.
    pub group_id: String,
    /// The generation that the member is in.
    pub generation_id: i32,
    /// The member.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
}

/// LeaveGroup. Versions 0 to 2 name one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveRequest {
    /// The group.
    pub group_id: String,
    /// The members that leave.
    pub members: Vec<LeavingMember>,
}

/// One member that leaves, or is removed by an administrator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeavingMember {
    /// Empty when an administrator removes a static member by its instance id alone.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
    /// The reason for leaving (KIP-800), for logging.
    pub reason: Option<String>,
}

/// ConsumerGroupHeartbeat (KIP-848). The handler has already run the checks that need no group state. A `None` field
/// is unchanged since the last heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerHeartbeatRequest {
    /// The group.
    pub group_id: String,
    /// The member's ID. It is empty only in version 0 of the request, for a member that has no ID yet.
    pub member_id: String,
    /// A new member ID that the caller generated. The coordinator assigns it if `member_id` is empty.
    pub fresh_member_id: String,
    /// The member's epoch, or a special value: 0 to join, -1 to leave, and -2 to leave temporarily as a static member.
    pub member_epoch: i32,
    /// The instance ID of a static member.
    pub instance_id: Option<String>,
    /// The member's rack.
    pub rack_id: Option<String>,
    /// The time within which the member must revoke partitions.
    pub rebalance_timeout_ms: Option<i32>,
    /// The subscribed topic names.
    pub subscribed_topic_names: Option<Vec<String>>,
    /// The subscribed regular expression (version 1 and up); empty for none.
    pub subscribed_topic_regex: Option<String>,
    /// The preferred assignor, which must be one of the configured ones.
    pub server_assignor: Option<String>,
    /// The partitions that the member owns.
    pub owned_partitions: Option<Vec<(Uuid, Vec<i32>)>>,
    /// The client id of the request header, empty if it had none.
    pub client_id: String,
    /// The client's address in Kafka's format: `/192.0.2.1`.
    pub client_host: String,
    /// The current topic metadata.
    pub topics: Topics,
    /// The group's session timeout override, if any.
    pub session_timeout_ms: Option<i32>,
    /// The group's heartbeat interval override, if any.
    pub heartbeat_interval_ms: Option<i32>,
}

/// The sender of a commit: a group member, or a client outside the group protocol (generation -1 and no member ID).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committer {
    /// The generation ID or member epoch; -1 when the group protocol is not used.
    pub generation_id: i32,
    /// Empty when the group protocol is not used.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
}

/// The request that carries a commit, which decides how its committer is validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitKind {
    /// OffsetCommit in a version that predates the consumer protocol and its `STALE_MEMBER_EPOCH` error.
    ClassicOnly,
    /// OffsetCommit in a version that members of both classic and consumer protocol groups may use.
    AnyProtocol,
    /// TxnOffsetCommit.
    Transactional,
}

/// OffsetCommit. The request handler has already checked topics, partitions and authorization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommitRequest {
    /// The group ID. May be empty, because very old clients commit with an empty group ID.
    pub group_id: String,
    /// The sender of the commit.
    pub committer: Committer,
    /// How long to keep the offsets (versions 2 to 4). If it is `None` or not positive, the coordinator's configured
    /// retention applies.
    pub retention_time_ms: Option<i64>,
    /// Whether the client understands `GROUP_ID_NOT_FOUND` and `STALE_MEMBER_EPOCH` (version 9 and up). Older clients
    /// get `ILLEGAL_GENERATION` for an unknown group.
    pub supports_group_id_not_found: bool,
    /// The offsets to commit.
    pub topics: Vec<CommitTopic>,
}

/// TxnOffsetCommit (KIP-98, KIP-447): offsets that take effect when the transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnOffsetCommitRequest {
    /// The group.
    pub group_id: String,
    /// The transaction's producer.
    pub producer_id: i64,
    /// The epoch of the producer; the log checks it on append.
    pub producer_epoch: i16,
    /// The sender of the commit. Versions 0 to 2 have no member: generation -1 and an empty ID.
    pub committer: Committer,
    /// Whether the client knows `STALE_MEMBER_EPOCH` and `GROUP_ID_NOT_FOUND`, as it does from version 6 on.
    pub supports_member_epoch_errors: bool,
    /// The offsets to commit.
    pub topics: Vec<CommitTopic>,
}

/// The partitions of one topic in a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitTopic {
    /// The topic's name.
    pub name: String,
    /// The topic ID, even if the request identified the topic by name.
    pub topic_id: Uuid,
    /// The partitions.
    pub partitions: Vec<CommitPartition>,
}

/// One committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitPartition {
    /// The partition.
    pub partition_index: i32,
    /// The next offset to consume.
    pub committed_offset: i64,
    /// The leader epoch of the last consumed record, -1 if unknown.
    pub committed_leader_epoch: i32,
    /// The client-supplied commit time (version 1). `None` and -1 mean the current time.
    pub commit_timestamp_ms: Option<i64>,
    /// Opaque client metadata.
    pub committed_metadata: Option<String>,
}

/// OffsetFetch, for one or (version 8 and up) several groups of this coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetFetchRequest {
    /// The groups.
    pub groups: Vec<OffsetFetchGroup>,
    /// Whether to return `UNSTABLE_OFFSET_COMMIT` for an offset that an open transaction may change (version 7 and
    /// up).
    pub require_stable: bool,
    /// The current topic metadata, used to hide the offsets of an earlier topic with the same name.
    pub topics: Topics,
}

/// The part of an OffsetFetch request for one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetFetchGroup {
    /// The group.
    pub group_id: String,
    /// The requesting member (version 9 and up); `None` for an admin client.
    pub member_id: Option<String>,
    /// The member epoch, or -1 if the group protocol is not used.
    pub member_epoch: i32,
    /// `None` requests all of the group's committed offsets.
    pub topics: Option<Vec<TopicPartitionIndexes>>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPartitionIndexes {
    /// The topic's name.
    pub name: String,
    /// The topic ID, echoed in the response; zero in versions without one.
    pub topic_id: Uuid,
    /// The partitions.
    pub partition_indexes: Vec<i32>,
}

/// OffsetDelete (KIP-496).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetDeleteRequest {
    /// The group.
    pub group_id: String,
    /// The partitions whose offsets are deleted.
    pub topics: Vec<TopicPartitionIndexes>,
}

/// ListGroups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListRequest {
    /// State names, case-insensitive (KIP-518); empty means all.
    pub states_filter: Vec<String>,
    /// Type names, case-insensitive (KIP-848); empty means all.
    pub types_filter: Vec<String>,
}
