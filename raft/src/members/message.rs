//! What nodes ask each other.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use state::cluster::Command;
use state::liveness::{Heartbeat, Standing};

use super::witness::Positions;
use crate::error::ProposeError;
use crate::proposals::Done;
use crate::types::{Address, LogId, Member, Membership, RaftId, SnapshotMeta, TypeConfig, Vote};
use crate::wal::{WalPosition, WalStore};

/// A request or reply as nodes send it from protocol 2 on.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Envelope<T> {
    /// The durable end of the sender's log, once it has been admitted to the quorum.
    pub(super) position: Option<WalPosition>,
    pub(super) message: T,
}

/// What a node asks another. Fields and variants are only ever added: nodes of two releases speak with each other while a
/// cluster is upgraded.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// openraft's.
    AppendEntries(AppendEntriesRequest<TypeConfig>),
    /// openraft's.
    Vote(VoteRequest<RaftId>),
    /// A snapshot, whose file follows in pieces, the last of which is empty.
    Snapshot {
        vote: Vote,
        meta: SnapshotMeta,
    },
    /// What it knows of a cluster.
    Inquire,
    /// To belong to a cluster that is about to be founded.
    Agree {
        cluster_id: String,
    },
    /// To be a member. For the leader, as all that follows.
    Join(Member),
    /// Up to where the log is committed.
    Committed,
    Propose(Command),
    Heartbeat(Heartbeat),
    /// The leader is alive. From protocol 2 on; the reply is `Agreed`.
    Keepalive(Vote),
    /// The progress of all members.
    Describe,
    /// The hash of its image after this entry. Only for nodes that report a [`Status`].
    ImageHash {
        index: u64,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    AppendEntries(AppendEntriesResponse<RaftId>),
    Vote(VoteResponse<RaftId>),
    Snapshot(SnapshotResponse<RaftId>),
    Known(Box<Known>),
    Agreed,
    /// Its id from now on.
    Joined(RaftId),
    Committed(u64),
    Described(super::QuorumDescription),
    Proposed(Result<Done, ProposeError>),
    /// Or Kafka's number of an error.
    Standing(Result<Standing, i16>),
    /// `None` if the node is at another entry.
    ImageHash(Option<u32>),
    /// The request is for the leader, and here it is, if it is known.
    NotLeader(Option<Member>),
    /// The request was not looked at.
    Refused(String),
}

/// What a node knows of a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Known {
    /// Whether it has a log. Without one it belongs to no cluster yet, or has just been taken in.
    pub(super) has_log: bool,
    /// As it is now: a greeting may be older.
    pub(super) cluster_id: Option<String>,
    /// The nodes that are to vote, as it was told, in order.
    pub(super) nodes: Vec<Address>,
    pub(super) members: BTreeMap<RaftId, Member>,
    pub(super) leader: Option<RaftId>,
    /// Missing from protocol 1.
    #[serde(default)]
    pub(super) status: Option<Status>,
}

/// What a node reports about its log and its peers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Status {
    pub(super) condition: Condition,
    /// Whether it leads and a majority has recently confirmed that.
    pub(super) is_active_controller: bool,
    pub(super) term: u64,
    pub(super) last_log_id: Option<LogId>,
    pub(super) committed: Option<LogId>,
    /// 0 until it has started openraft.
    pub(super) applied_index: u64,
    pub(super) voters: Vec<BTreeSet<RaftId>>,
    pub(super) witnessed: Positions,
    /// The addresses that members have announced, by member id.
    pub(super) addresses: BTreeMap<String, Address>,
}

/// How far a node's metadata log can be trusted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Condition {
    #[default]
    Intact,
    /// It is a copy, rolled back or damaged.
    Stale,
    /// It is gone, together with any record of how much it held.
    Lost,
}

/// A node's own metadata log.
#[derive(Clone, Debug, Default)]
pub(super) struct LogSummary {
    pub(super) condition: Condition,
    pub(super) durable: WalPosition,
    pub(super) term: u64,
    pub(super) last_log_id: Option<LogId>,
    pub(super) committed: Option<LogId>,
    pub(super) membership: Arc<Membership>,
}

impl LogSummary {
    /// Of an intact log, without its membership.
    pub(super) fn of(wal: &WalStore) -> LogSummary {
        LogSummary {
            durable: wal.flush_state().durable,
            term: wal.vote().leader_id.term,
            last_log_id: wal.last_log_id(),
            committed: wal.committed(),
            ..LogSummary::default()
        }
    }

    /// Whether the node has belonged to a cluster. If so, it must never help to found another.
    pub(super) fn was_member(&self) -> bool {
        self.last_log_id.is_some() || self.condition != Condition::Intact
    }
}

/// Why nothing came of a request.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    /// There is no connection: nothing was asked.
    #[error("{0}")]
    Unreachable(io::Error),
    /// Something was asked, and no answer came.
    #[error("{0}")]
    Unanswered(io::Error),
    /// One of the two does not want to speak with the other.
    #[error("{0}")]
    Unwelcome(Unwelcome),
}

/// Why a node does not want to speak with another. Both say the same, so it is told from outside.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub(super) enum Unwelcome {
    #[error("{0}")]
    AnotherCluster(String),
    #[error("{0}")]
    Stranger(String),
    /// The calling node is a copy of a node that is running.
    #[error("{0}")]
    Duplicate(String),
    /// The other node descends from a recovery that this node is not part of. Never sent.
    #[error("{0}")]
    Fenced(String),
}

impl CallError {
    /// Whether the machine says that nobody listens there.
    pub(super) fn is_refused(&self) -> bool {
        matches!(self, CallError::Unreachable(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// The cause and the remedy, if the connection failed in TLS.
    pub(super) fn tls_failure(&self) -> Option<String> {
        let CallError::Unreachable(error) = self else { return None };
        error.get_ref()?.downcast_ref().map(security::explain_tls)
    }
}

impl From<CallError> for io::Error {
    fn from(error: CallError) -> io::Error {
        match error {
            CallError::Unreachable(error) | CallError::Unanswered(error) => error,
            CallError::Unwelcome(reason) => io::Error::new(io::ErrorKind::PermissionDenied, reason),
        }
    }
}
