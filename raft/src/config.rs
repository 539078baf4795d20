//! How a quorum is set up.

use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Arc;

use openraft::SnapshotPolicy;
use security::Secret;
use state::liveness::LivenessConfig;
use storage::{Disk, OsDisk};
use tokio::sync::watch;

use crate::error::RaftError;
use crate::members::MemberTls;

/// The directory of the metadata log, within the data directory.
pub const METADATA_DIR: &str = "ottla-metadata";

/// How a quorum is set up. [`QuorumConfig::new`] has values that fit.
#[derive(Debug)]
pub struct QuorumConfig {
    /// Where everything is kept.
    pub disk: Arc<dyn Disk>,
    /// The data directory. `meta.properties` and [`METADATA_DIR`] are in it; it is created if need be.
    pub dir: PathBuf,
    /// node.id, at least 0.
    pub node_id: i32,
    /// The cluster's id, if one was configured: for a new directory, or to be checked against an old one.
    pub cluster_id: Option<String>,
    /// How often a leader says that it is there, in milliseconds.
    pub heartbeat_interval_ms: u64,
    /// How long a follower waits to campaign after its leader's lease has expired, in milliseconds. Longer than the heartbeat
    /// interval.
    pub election_timeout_min_ms: u64,
    /// The leader's lease: how long after its last message a follower refuses to vote, in milliseconds. Longer than the above.
    pub election_timeout_max_ms: u64,
    /// How long a candidate waits for votes, in milliseconds. It doubles with each failed election, up to eight times.
    pub vote_timeout_ms: u64,
    /// The longest random delay before an election is retried, in milliseconds.
    pub election_backoff_max_ms: u64,
    /// How long connecting to another node and a simple request to it may take, in milliseconds.
    pub request_timeout_ms: u64,
    /// The delay before a request to the controller is retried, in milliseconds.
    pub retry_backoff_ms: u64,
    /// A leader whose flush takes longer than this is replaced, in milliseconds.
    pub disk_stall_timeout_ms: u64,
    /// How long a command may take before its outcome is reported as unknown, in milliseconds.
    pub propose_timeout_ms: u64,
    /// A snapshot is taken after so many entries, and so many are kept behind it.
    pub snapshot_interval_entries: u64,
    /// The other nodes; `None` when this one is alone.
    pub members: Option<Members>,
    /// Receives the reason while [`Quorum::start`](crate::Quorum::start) waits for other nodes.
    pub wait_reason: watch::Sender<Option<String>>,
    /// How fast the active controller gives up a silent broker.
    pub liveness: LivenessConfig,
    /// `min.insync.replicas` as this node's file has it: while this node is the active controller, it holds for every
    /// topic that nobody set another for. `None` is Kafka's default.
    pub min_insync_replicas: Option<i32>,
    /// The same of `unclean.leader.election.enable`.
    pub unclean_leader_election: bool,
}

/// A cluster of several nodes, as this one was told of it.
#[derive(Debug)]
pub struct Members {
    /// Where this node listens for the others. Bound already, so that nothing is begun where a port is taken.
    pub sockets: Vec<TcpListener>,
    /// Where the others reach them: host and port.
    pub advertised: (String, u16),
    /// The nodes that are to vote. Every node is told the same list; this one may be in it.
    pub nodes: Vec<MemberAddress>,
    /// `ottla.cluster.secret`, which every peer has to prove.
    pub secret: Option<Secret>,
    /// How peers are authenticated without `secret`, and while it is being added to a running cluster.
    pub peer_check: PeerCheck,
    /// How what they say is encrypted, and by which certificates they know each other. `None` says it in the clear.
    pub tls: Option<MemberTls>,
}

/// How a peer is authenticated if there is no cluster secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerCheck {
    /// Any peer that reaches the port and completes TLS, if there is TLS, is admitted.
    None,
    /// The peer must answer at the address of a configured node or an existing member.
    Address,
    /// The peer must prove the SASL credentials of the controller listener.
    Password(Secret),
}

/// Where one of the nodes that are to vote listens for the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// Its node.id, where the list names it.
    pub node_id: Option<i32>,
    /// Host name or address. Names are resolved anew for each connection.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl QuorumConfig {
    /// The recommended set-up. A leader whose process ends is replaced in some 30 ms, because its connections break
    /// (`members/farewell.rs`); one that is paused or unreachable, in about a second.
    pub fn new(dir: impl Into<PathBuf>, node_id: i32) -> QuorumConfig {
        QuorumConfig {
            disk: Arc::new(OsDisk),
            dir: dir.into(),
            node_id,
            cluster_id: None,
            heartbeat_interval_ms: 100,
            election_timeout_min_ms: 300,
            election_timeout_max_ms: 600,
            vote_timeout_ms: 1_000,
            election_backoff_max_ms: 1_000,
            request_timeout_ms: 2_000,
            retry_backoff_ms: 20,
            disk_stall_timeout_ms: 5_000,
            propose_timeout_ms: 30_000,
            snapshot_interval_entries: 10_000,
            members: None,
            wait_reason: watch::Sender::new(None),
            liveness: LivenessConfig {
                heartbeat_interval_ms: 250,
                session_timeout_ms: 3_000,
                suspicion_timeout_ms: 500,
            },
            min_insync_replicas: None,
            unclean_leader_election: false,
        }
    }

    /// Sets after how long without a message from the leader a follower campaigns, in milliseconds.
    pub fn with_fetch_timeout_ms(self, fetch_timeout_ms: u64) -> QuorumConfig {
        let third_ms = (fetch_timeout_ms / 3).max(self.heartbeat_interval_ms * 3 / 2);
        QuorumConfig { election_timeout_min_ms: third_ms, election_timeout_max_ms: third_ms * 2, ..self }
    }

    pub(crate) fn check_node_id(&self) -> Result<(), RaftError> {
        if self.node_id < 0 {
            return Err(RaftError::Config(format!("node.id={} is negative", self.node_id)));
        }
        Ok(())
    }

    pub(crate) fn openraft(&self) -> Result<openraft::Config, RaftError> {
        self.check_node_id()?;
        let config = openraft::Config {
            cluster_name: "ottla".to_owned(),
            heartbeat_interval: self.heartbeat_interval_ms,
            election_timeout_min: self.election_timeout_min_ms,
            election_timeout_max: self.election_timeout_max_ms,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_interval_entries),
            max_in_snapshot_log_to_keep: self.snapshot_interval_entries,
            // A follower that is farther behind than a snapshot gets the snapshot.
            replication_lag_threshold: self.snapshot_interval_entries * 2,
            install_snapshot_timeout: 60_000,
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| RaftError::Config(error.to_string()))
    }
}
