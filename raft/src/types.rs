//! The openraft type configuration: ids, nodes, entries and outcomes.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use openraft::{AnyError, StorageError, StorageIOError, TokioRuntime};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use state::cluster::{Command, CommandResult};

/// The id of a quorum member: `generation << 32 | node.id`.
///
/// A node that returns with an empty disk has forgotten its votes, so it must not reuse its old id. It joins with the
/// next generation.
pub(crate) type RaftId = u64;

/// Builds a raft id from a node id and a generation, which starts at 0 and increases when the node rejoins with an
/// empty disk.
pub(crate) fn raft_id(node_id: i32, generation: u32) -> RaftId {
    u64::from(generation) << 32 | u64::from(node_id.unsigned_abs())
}

/// The generation within a raft id.
pub(crate) fn generation(raft_id: RaftId) -> u32 {
    (raft_id >> 32) as u32
}

/// The node.id within a raft id.
pub(crate) fn node_id(raft_id: RaftId) -> i32 {
    // The lower half is a node.id, which is never negative.
    i32::try_from(raft_id & 0xffff_ffff).unwrap_or(i32::MAX)
}

/// Whether the voters that are `included` are a majority of every configuration. There are two configurations during a
/// voter change.
pub(crate) fn is_quorum(configs: &[BTreeSet<RaftId>], included: impl Fn(RaftId) -> bool) -> bool {
    let has_majority = |voters: &BTreeSet<RaftId>| voters.iter().filter(|id| included(**id)).count() > voters.len() / 2;
    !configs.is_empty() && configs.iter().all(has_majority)
}

/// Whether two entries cannot be in the same log: the later entry has the lower term, or they have the same index but
/// different terms.
pub(crate) fn log_ids_conflict(first: LogId, other: LogId) -> bool {
    (first.index <= other.index && first.leader_id > other.leader_id)
        || (other.index <= first.index && other.leader_id > first.leader_id)
}

openraft::declare_raft_types!(
    /// The openraft type configuration.
    pub(crate) TypeConfig:
        D = Proposal,
        R = CommandResults,
        NodeId = RaftId,
        Node = Member,
        SnapshotData = SnapshotFile,
        AsyncRuntime = TokioRuntime,
);

pub(crate) type Entry = openraft::Entry<TypeConfig>;
pub(crate) type LogId = openraft::LogId<RaftId>;
pub(crate) type Vote = openraft::Vote<RaftId>;
/// A term and its leader.
pub(crate) type LeaderId = openraft::LeaderId<RaftId>;
pub(crate) type Membership = openraft::StoredMembership<RaftId, Member>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<RaftId, Member>;
pub(crate) type RaftStorageError = StorageError<RaftId>;
pub(crate) type Raft = openraft::Raft<TypeConfig>;

/// A member's entry in the Raft membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// The member's node.id.
    pub(crate) node_id: i32,
    /// The UUID that identifies the member. It equals the directory.id in meta.properties until the node rejoins with a
    /// new metadata log.
    pub(crate) directory_id: String,
    /// The advertised controller address; `None` on a single node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<Address>,
    /// Whether the cluster has dynamic membership; see [`is_dynamic`]. Requires metadata version 3.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_dynamic: bool,
    /// Whether an operator has removed the member's vote, so that it is not promoted automatically.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_demoted: bool,
}

/// Whether the metadata log, rather than the configured list of nodes, determines the voters. The flag is part of the
/// membership because a starting node needs it before it has applied its log.
pub(crate) fn is_dynamic(membership: &Membership) -> bool {
    membership.nodes().any(|(_, member)| member.is_dynamic)
}

/// The address of a node's controller listener. Names are resolved again for each connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A snapshot file that is sent to or received from a peer.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    /// The path of the snapshot file. For a snapshot that is still to be received, this is the temporary path that it
    /// will be written to.
    pub(crate) path: PathBuf,
}

/// The maximum size of a JSON-encoded command. It is enough for 10,000 partitions with dozens of replicas.
pub const MAX_COMMAND_BYTES: usize = 8 << 20;

/// The version of the proposal encoding in the log.
const PROPOSAL_VERSION: u16 = 1;

/// Commands that are logged atomically in one entry.
///
/// Reference-counted, because the log cache, replication and the state machine each hold a copy.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proposal(pub(crate) Arc<[Command]>);

#[derive(Serialize)]
struct EncodedProposal<'a> {
    version: u16,
    commands: &'a [Command],
}

#[derive(Deserialize)]
struct DecodedProposal {
    version: u16,
    commands: Vec<Command>,
}

impl Serialize for Proposal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        EncodedProposal { version: PROPOSAL_VERSION, commands: &self.0 }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Proposal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Proposal, D::Error> {
        let DecodedProposal { version, commands } = DecodedProposal::deserialize(deserializer)?;
        if version > PROPOSAL_VERSION {
            return Err(serde::de::Error::custom(format!(
                "it was written by a newer release (version {version}); this release supports versions up to \
                 {PROPOSAL_VERSION}"
            )));
        }
        Ok(Proposal(commands.into()))
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Print only the count: openraft logs entries, and the configs in commands may hold secrets.
        write!(f, "{} commands", self.0.len())
    }
}

/// The outcome of each command of a proposal; empty for openraft's own entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandResults(pub(crate) Vec<CommandResult>);

pub(crate) fn write_failed(error: impl std::error::Error + 'static) -> RaftStorageError {
    StorageIOError::write_logs(AnyError::new(&error)).into()
}

pub(crate) fn read_failed(error: impl std::error::Error + 'static) -> RaftStorageError {
    StorageIOError::read_logs(AnyError::new(&error)).into()
}

pub(crate) fn snapshot_failed(error: impl std::error::Error + 'static) -> RaftStorageError {
    StorageIOError::write_snapshot(None, AnyError::new(&error)).into()
}
