//! Quorum configuration.

use std::fmt;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Arc;

use openraft::SnapshotPolicy;
use security::Secret;
use serde::{Deserialize, Serialize};
use state::liveness::LivenessConfig;
use storage::{Disk, OsDisk};
use tokio::sync::watch;
use tokio_rustls::rustls::{ClientConfig, ServerConfig};

use crate::address_claims::AddressClaims;
use crate::error::RaftError;
use crate::initial_quorum::InitialQuorum;
use crate::kafka_clients::KafkaHandler;

/// The directory of the metadata log, within the data directory.
pub const METADATA_DIR: &str = "ottla-metadata";

/// The marker file with which a node without a controller list records that it is a cluster member, within the data directory.
pub const JOINED_FILE: &str = "ottla-joined";

/// The quorum configuration. [`QuorumConfig::new`] provides the defaults.
#[derive(Debug)]
pub struct QuorumConfig {
    /// The file system abstraction used for all I/O.
    pub disk: Arc<dyn Disk>,
    /// The data directory, which holds `meta.properties` and [`METADATA_DIR`]. Created if missing.
    pub dir: PathBuf,
    /// node.id, at least 0.
    pub node_id: i32,
    /// The configured cluster id, if any. It is written to a new directory and checked against an existing one.
    pub cluster_id: Option<String>,
    /// The leader's heartbeat interval, in milliseconds.
    pub heartbeat_interval_ms: u64,
    /// How many milliseconds a follower waits after the leader's lease has expired before it starts an election.
    /// Despite the names, this is added to `election_timeout_max_ms`, which is the lease. Must exceed the heartbeat
    /// interval.
    pub election_timeout_min_ms: u64,
    /// The leader's lease: for how many milliseconds after the leader's last message a follower rejects vote requests.
    /// Must exceed `election_timeout_min_ms`.
    pub election_timeout_max_ms: u64,
    /// How long a candidate waits for votes, in milliseconds. It doubles with each failed election, up to 8x.
    pub vote_timeout_ms: u64,
    /// The longest random delay before an election is retried, in milliseconds.
    pub election_backoff_max_ms: u64,
    /// The timeout for connecting to another node and completing a simple request, in milliseconds.
    pub request_timeout_ms: u64,
    /// The delay before a request to the controller is retried, in milliseconds.
    pub retry_backoff_ms: u64,
    /// A leader is replaced if one of its flushes takes longer than this many milliseconds.
    pub disk_stall_timeout_ms: u64,
    /// How long a command may take before its outcome is reported as unknown, in milliseconds.
    pub propose_timeout_ms: u64,
    /// The number of log entries between snapshots. The log also keeps this many entries that the latest snapshot
    /// already covers.
    pub snapshot_interval_entries: u64,
    /// The multi-node configuration; `None` on a single node.
    pub multi_node: Option<MultiNodeConfig>,
    /// Whether the only configured voter is a DNS name that may stand for several controllers.
    pub has_shared_name: bool,
    /// The option that the directory was formatted with. Without one, all configured voters create the cluster together.
    pub initial_quorum: Option<InitialQuorum>,
    /// For how many milliseconds the cluster does not rely on a node that has joined without being listed.
    pub probation_ms: u64,
    /// The handle through which the broker claims the addresses of other brokers.
    pub address_claims: AddressClaims,
    /// While [`Quorum::start`](crate::Quorum::start) waits for other nodes, it publishes the reason here.
    pub wait_reason: watch::Sender<Option<String>>,
    /// Serves the Kafka clients that connect to the controller listener.
    pub kafka_handler: KafkaHandler,
    /// The timeouts after which the active controller fences an unresponsive broker.
    pub liveness: LivenessConfig,
    /// `min.insync.replicas` from this node's configuration file; `None` means Kafka's default. While this node is the
    /// active controller, the value applies to every topic without an override.
    pub min_insync_replicas: Option<i32>,
    /// `unclean.leader.election.enable` from this node's configuration file. It applies to topics in the same way as
    /// `min_insync_replicas`.
    pub unclean_leader_election: bool,
}

/// This node's configuration for a multi-node cluster.
#[derive(Debug)]
pub struct MultiNodeConfig {
    /// The controller listener's sockets. They are already bound, so that a port conflict is detected before startup.
    pub sockets: Vec<TcpListener>,
    /// The host and port advertised to other nodes.
    pub advertised: (String, u16),
    /// The configured voters, which may include this node. The list must be the same on every node. Once the cluster has
    /// dynamic membership, these are only addresses at which to find it.
    pub voters: Vec<MemberAddress>,
    /// What this node does in the cluster.
    pub role: NodeRole,
    /// `ottla.cluster.secret`. Every peer must prove that it knows the secret.
    pub secret: Option<Secret>,
    /// `ottla.cluster.previous.secret`, which serves as well while the nodes change to `secret` one by one.
    pub previous_secret: Option<Secret>,
    /// How peers are authenticated if `secret` is not set, or while the secret is being added to a running cluster.
    pub peer_authn: PeerAuthn,
    /// The TLS settings for encrypting traffic and authenticating peers. `None` means plaintext.
    pub tls: Option<MemberTls>,
}

/// What a node does in the cluster. It announces this in every handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeRole {
    /// Whether the node hosts partitions.
    pub is_broker: bool,
    /// Whether the node may vote.
    pub is_controller: bool,
    /// Whether the node is in its own list of voters.
    pub is_listed: bool,
    /// Whether the node, when it joins, switches the cluster to dynamic membership, and gets a vote as needed.
    pub auto_join: bool,
    /// Whether a broker that joins automatically gets its share of the replicas.
    pub wants_replicas: bool,
    /// Whether the node joins as a new node if it starts with the data directory of a removed one.
    pub rejoins_after_removal: bool,
}

/// The TLS configuration for traffic between nodes. The callbacks run for every new connection, because certificates
/// can be reloaded, and they may block on the disk.
pub struct MemberTls {
    /// The configuration for inbound connections.
    pub server: Box<dyn Fn() -> Arc<ServerConfig> + Send + Sync>,
    /// The configuration for outbound connections.
    pub client: Box<dyn Fn() -> Arc<ClientConfig> + Send + Sync>,
}

impl fmt::Debug for MemberTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemberTls")
    }
}

/// How a peer is authenticated if there is no cluster secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerAuthn {
    /// Admits any peer that reaches the port and, if TLS is enabled, completes the handshake.
    None,
    /// The peer must be reachable at the address of a configured node or an existing member.
    Address,
    /// The peer must prove that it knows the SASL credentials of the controller listener.
    Password(Secret),
}

/// The controller listener address of a configured voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// The voter's `node.id`, or `None` if the configured voter list gives only its address.
    pub node_id: Option<i32>,
    /// The host name or IP address. Names are resolved again for each connection.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl QuorumConfig {
    /// Returns the default configuration. Failover takes about 30 ms if the leader's process exits, because its
    /// connections close (`failure_detector.rs`), and about a second if the leader is paused or unreachable.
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
            multi_node: None,
            has_shared_name: false,
            initial_quorum: None,
            probation_ms: 0,
            address_claims: AddressClaims::default(),
            wait_reason: watch::Sender::new(None),
            kafka_handler: KafkaHandler::default(),
            liveness: LivenessConfig {
                heartbeat_interval_ms: 250,
                session_timeout_ms: 3_000,
                suspicion_timeout_ms: 500,
            },
            min_insync_replicas: None,
            unclean_leader_election: false,
        }
    }

    /// Sets how long a follower waits without hearing from the leader before it starts an election, in milliseconds.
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

    pub(crate) fn to_openraft_config(&self) -> Result<openraft::Config, RaftError> {
        self.check_node_id()?;
        let config = openraft::Config {
            cluster_name: "ottla".to_owned(),
            heartbeat_interval: self.heartbeat_interval_ms,
            election_timeout_min: self.election_timeout_min_ms,
            election_timeout_max: self.election_timeout_max_ms,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_interval_entries),
            max_in_snapshot_log_to_keep: self.snapshot_interval_entries,
            // A follower that lags by more than this is sent a snapshot.
            replication_lag_threshold: self.snapshot_interval_entries * 2,
            install_snapshot_timeout: 60_000,
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| RaftError::Config(error.to_string()))
    }
}
