//! The requests and replies exchanged between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use state::cluster::{ApiError, Command, Removal};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat};

use super::peer_positions::Positions;
use crate::error::ProposeError;
use crate::proposals::ProposalOutcome;
use crate::quorum_change::{QuorumChange, QuorumChanged};
use crate::quorum_description::QuorumDescription;
use crate::types::{Address, LogId, Member, RaftId, SnapshotMeta, TypeConfig, Vote};
use crate::wal::WalPosition;

/// Wraps every request and reply between nodes.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Envelope<T> {
    /// The durable end of the sender's metadata log. `None` until the sender has been admitted to the quorum.
    pub(crate) position: Option<WalPosition>,
    /// The sender's wall clock, in milliseconds since 1970.
    pub(crate) now_ms: i64,
    pub(crate) message: T,
}

/// A request between nodes. Fields and variants may only be added, because different releases communicate during a
/// rolling upgrade.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Raft log replication.
    AppendEntries(AppendEntriesRequest<TypeConfig>),
    /// A Raft vote request.
    Vote(VoteRequest<RaftId>),
    /// Installs a snapshot. The file follows in chunks, terminated by an empty one.
    Snapshot {
        vote: Vote,
        meta: SnapshotMeta,
    },
    /// Requests the node's view of the cluster.
    #[serde(rename = "Inquire")]
    NodeInfo,
    /// Asks the node to persist the id of a cluster that is being bootstrapped.
    #[serde(rename = "Agree")]
    PrepareBootstrap {
        cluster_id: String,
    },
    /// Asks the leader to add a member.
    Join(Member),
    /// Requests the leader's commit index.
    #[serde(rename = "Committed")]
    CommitIndex,
    Propose(Command),
    Heartbeat(Heartbeat),
    /// Renews the leader's lease; the reply is `Ack`.
    Keepalive(Vote),
    /// Requests the replication progress of all members from the leader.
    Describe,
    /// Requests the hash of the node's metadata image at this log index.
    ImageHash {
        index: u64,
    },
    /// Asks the leader for an operator's change.
    ChangeQuorum(QuorumChange),
    /// The leader with this vote has stepped down, so the voters hold an election now; the reply is `Ack`. Requires
    /// metadata version 3.
    Resigned(Vote),
    /// Asks whether the node is claiming the address of the standalone node that issued this challenge; the reply is `Ack`.
    /// Only sent to a node that has offered this confirmation.
    ConfirmClaim(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    AppendEntries(AppendEntriesResponse<RaftId>),
    Vote(VoteResponse<RaftId>),
    Snapshot(SnapshotResponse<RaftId>),
    #[serde(rename = "Known")]
    NodeInfo(Box<NodeInfo>),
    #[serde(rename = "Agreed")]
    Ack,
    /// The Raft id assigned to the joining node.
    Joined(RaftId),
    #[serde(rename = "Committed")]
    CommitIndex(u64),
    Described(QuorumDescription),
    Proposed(Result<ProposalOutcome, ProposeError>),
    /// The heartbeat response, or a Kafka error code.
    #[serde(rename = "Standing")]
    Heartbeat(Result<BrokerHeartbeatResponse, i16>),
    /// `None` if the node's image is not at the requested log index.
    ImageHash(Option<u32>),
    QuorumChanged(Result<QuorumChanged, ApiError>),
    /// The request must go to the leader, which is included if known.
    NotLeader(Option<Member>),
    /// The request was rejected without being processed.
    #[serde(rename = "Refused")]
    Rejected(String),
}

/// A node's view of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeInfo {
    /// Whether the node has a log. If not, it belongs to no cluster yet or has only just joined.
    pub(crate) has_log: bool,
    /// The current cluster id; the one in the handshake may be outdated.
    pub(crate) cluster_id: Option<String>,
    /// The node's configured voters, sorted.
    pub(crate) nodes: Vec<Address>,
    pub(crate) members: BTreeMap<RaftId, Member>,
    pub(crate) leader: Option<RaftId>,
    pub(crate) status: NodeStatus,
    /// Whether the node means to create a cluster alone. Meaningless once it has a log.
    pub(crate) bootstraps_alone: bool,
}

impl NodeInfo {
    pub(crate) fn is_dynamic(&self) -> bool {
        self.members.values().any(|member| member.is_dynamic)
    }

    /// Returns how the node `node_id` left the cluster, if this is the active controller's report and that node has left.
    pub(crate) fn removal_of(&self, node_id: i32) -> Option<Removal> {
        self.status.removed.get(&node_id).copied().filter(|_| self.status.is_active_controller)
    }
}

/// What a node reports about its log and its peers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeStatus {
    #[serde(rename = "condition")]
    pub(crate) health: LogHealth,
    /// Whether the node is the leader and a majority has recently confirmed that.
    pub(crate) is_active_controller: bool,
    pub(crate) term: u64,
    pub(crate) last_log_id: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    /// The index of the last applied log entry; 0 until the node has started openraft.
    pub(crate) applied_index: u64,
    pub(crate) voters: Vec<BTreeSet<RaftId>>,
    #[serde(rename = "witnessed")]
    pub(crate) peer_positions: Positions,
    /// The addresses that members have announced, by member id.
    pub(crate) addresses: BTreeMap<String, Address>,
    /// The nodes that have left both the cluster and the quorum, by node id.
    pub(crate) removed: BTreeMap<i32, Removal>,
}

/// How far a node's metadata log can be trusted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LogHealth {
    #[default]
    Intact,
    /// The log may lack acknowledged entries, because it is a copy, was rolled back, or is damaged.
    Stale,
    /// The log is gone, together with any record of its length.
    Lost,
}

/// The reason that a request failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// No connection was established, so the request was not sent.
    #[error("{0}")]
    Unreachable(io::Error),
    /// The request may have been sent, but no reply arrived.
    #[error("{0}")]
    NoResponse(io::Error),
    /// One side rejected the handshake.
    #[error("{0}")]
    HandshakeRejected(HandshakeRejected),
}

/// The reason for rejecting a handshake. Both nodes log the same text, so it is worded in the third person.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub(crate) enum HandshakeRejected {
    #[error("{0}")]
    #[serde(rename = "AnotherCluster")]
    ClusterMismatch(String),
    #[error("{0}")]
    #[serde(rename = "Stranger")]
    Unauthenticated(String),
    /// The calling node is a copy of a node that is running.
    #[error("{0}")]
    Duplicate(String),
    /// `ottla cluster recover` was run on the other node and excluded this node from the cluster. This variant is only
    /// used locally and is never sent to a peer.
    #[error("{0}")]
    Fenced(String),
}

impl CallError {
    /// Whether the connection was refused, meaning that no process listens at the address.
    pub(crate) fn is_connection_refused(&self) -> bool {
        matches!(self, CallError::Unreachable(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// The cause and the remedy, if the connection failed in TLS.
    pub(crate) fn tls_failure(&self) -> Option<String> {
        let CallError::Unreachable(error) = self else { return None };
        error.get_ref()?.downcast_ref().map(security::explain_tls)
    }
}

impl From<CallError> for io::Error {
    fn from(error: CallError) -> io::Error {
        match error {
            CallError::Unreachable(error) | CallError::NoResponse(error) => error,
            CallError::HandshakeRejected(reason) => io::Error::new(io::ErrorKind::PermissionDenied, reason),
        }
    }
}
