//! What nodes ask each other.

use std::collections::BTreeMap;
use std::io;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use state::cluster::Command;
use state::liveness::{Heartbeat, Standing};

use crate::error::ProposeError;
use crate::proposals::Done;
use crate::types::{Address, Member, RaftId, SnapshotMeta, TypeConfig, Vote};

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
    /// The progress of all members.
    Describe,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    AppendEntries(AppendEntriesResponse<RaftId>),
    Vote(VoteResponse<RaftId>),
    Snapshot(SnapshotResponse<RaftId>),
    Known(Known),
    Agreed,
    /// Its id from now on.
    Joined(RaftId),
    Committed(u64),
    Described(super::QuorumDescription),
    Proposed(Result<Done, ProposeError>),
    /// Or Kafka's number of an error.
    Standing(Result<Standing, i16>),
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
}

impl CallError {
    /// Whether the machine says that nobody listens there.
    pub(super) fn is_refused(&self) -> bool {
        matches!(self, CallError::Unreachable(error) if error.kind() == io::ErrorKind::ConnectionRefused)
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
