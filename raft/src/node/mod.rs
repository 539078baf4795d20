//! This node's state in a multi-node quorum, shared by the request handlers and the background tasks.
//!
//! This module starts no task and sends no request. The tasks are in `consensus/`, `controller/`, `membership/` and
//! `failure_detector.rs`, and `server/` starts them.

mod broker_sessions;
mod election_timers;
mod image_hashes;
mod log_summary;
mod probation;

use ordered::{CollectOrdered, OrderBy};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use openraft::ServerState;
use state::cluster::{Image, NodeState, Removal};
use storage::Disk;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

use self::broker_sessions::BrokerSessions;
use self::election_timers::ElectionTimers;
use self::image_hashes::ImageHashes;
pub(crate) use self::log_summary::LogSummary;
use self::probation::Probation;
use crate::address_claims::AddressClaims;
use crate::config::{METADATA_DIR, MultiNodeConfig, NodeRole, QuorumConfig};
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::initial_quorum::InitialQuorum;
use crate::leader_lease::LeaderLease;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::mutex::lock;
use crate::network::Network;
use crate::transport::connection_pool::ConnectionPool;
use crate::transport::handshake::{MemberIdentity, NodeIdentity};
use crate::transport::message::{LogHealth, NodeInfo, NodeStatus, Reply};
use crate::transport::raft_transport::TcpTransport;
use crate::transport::recovery_guard::RecoveryGuard;
use crate::transport::secret_rollout::SecretRollout;
use crate::types::{Address, Member, Membership, RaftId};

/// The maximum number of Raft requests in progress. The leader's retries would otherwise pile up while this node's disk
/// hangs.
const RAFT_REQUESTS_IN_PROGRESS_MAX: usize = 32;

/// This node's state in a multi-node quorum.
pub(crate) struct Node {
    pub(crate) me: Arc<NodeIdentity>,
    pub(crate) connections: Arc<ConnectionPool>,
    pub(crate) leader_lease: Arc<LeaderLease>,
    pub(crate) broker_sessions: BrokerSessions,
    pub(crate) disk: Arc<dyn Disk>,
    /// The data directory.
    pub(crate) dir: PathBuf,
    pub(crate) propose_timeout: Duration,
    /// How long a member rejects vote requests after accepting a message from the leader.
    pub(crate) lease_duration: Duration,
    pub(crate) min_insync_replicas: Option<i32>,
    pub(crate) unclean_leader_election: bool,
    /// Serializes membership changes.
    pub(crate) membership_lock: tokio::sync::Mutex<()>,
    /// The members being probed after a disconnect. The value says whether the member disconnected again during the
    /// probe.
    pub(crate) probing: Mutex<BTreeMap<String, bool>>,
    /// Notified when the membership may need to change: after a request that concerns it, or when another node contacts
    /// this node before openraft has started.
    pub(crate) membership_due: Notify,
    /// Set once the active controller has reported that this node was removed from the cluster.
    pub(crate) is_removed: watch::Sender<bool>,
    /// Whether this node's settings, its log or a peer suggest that the cluster has dynamic membership.
    pub(crate) expects_dynamic_membership: AtomicBool,
    pub(crate) initial_quorum: Option<InitialQuorum>,
    /// See [`NodeInfo::bootstraps_alone`].
    pub(crate) bootstraps_alone: AtomicBool,
    pub(crate) address_claims: AddressClaims,
    probation: Probation,
    pub(crate) elections: ElectionTimers,
    pub(crate) image_hashes: ImageHashes,
    /// One permit for each incoming Raft request that openraft is handling. A request that finds no free permit is
    /// rejected.
    pub(crate) raft_request_permits: Semaphore,
    pub(crate) retry_backoff: Duration,
    pub(crate) disk_stall_timeout: Duration,
    pub(crate) wait_reason: watch::Sender<Option<String>>,
    /// Set to the reason when this node must stop.
    failure: watch::Sender<Option<String>>,
    /// The log's state at startup. `None` until the directory is open, so that no peer mistakes an unread log for an
    /// empty one.
    startup_summary: Mutex<Option<LogSummary>>,
    /// Unset until the node has been admitted and openraft has started.
    handles: OnceLock<RaftHandles>,
}

impl Node {
    /// Creates the state of a starting node. `meta` is `None` if the data directory is not formatted.
    pub(crate) fn new(
        config: &QuorumConfig,
        multi_node: MultiNodeConfig,
        meta: Option<&MetaProperties>,
    ) -> Result<Node, RaftError> {
        let (host, port) = multi_node.advertised;
        let cluster_id = meta.map(|meta| meta.cluster_id.clone()).or_else(|| config.cluster_id.clone());
        let directory_id = meta.map_or_else(random_uuid, |meta| Ok(meta.directory_id))?;
        let member_id = meta.map_or(directory_id, MetaProperties::member_id);
        // Peers connect before the log has been read. If it was removed, its recovery must not fence them meanwhile.
        let has_log = |_: &&MetaProperties| match config.disk.list(&config.dir.join(METADATA_DIR)) {
            Ok(files) => !files.is_empty(),
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        };
        let me = Arc::new(NodeIdentity {
            node_id: config.node_id,
            directory_id,
            instance: random_uuid()?,
            member_identity: watch::Sender::new(MemberIdentity {
                member_id,
                recovery: meta.filter(has_log).map(|meta| meta.recovery.clone()),
            }),
            address: Address { host, port },
            cluster_id: cluster_id.map_or_else(OnceLock::new, OnceLock::from),
            secret: multi_node.secret,
            previous_secret: multi_node.previous_secret,
            peer_check: multi_node.peer_authn,
            role: multi_node.role,
            secret_rollout: SecretRollout::new(),
            recovery_guard: RecoveryGuard::default(),
            outbound_nonces: Mutex::default(),
            tls: multi_node.tls.map(Arc::new),
        });
        let connections = Arc::new(ConnectionPool::new(Arc::clone(&me), config, multi_node.voters));
        Ok(Node {
            me,
            connections,
            leader_lease: Arc::default(),
            broker_sessions: BrokerSessions::new(config.liveness),
            disk: Arc::clone(&config.disk),
            dir: config.dir.clone(),
            propose_timeout: Duration::from_millis(config.propose_timeout_ms),
            lease_duration: Duration::from_millis(config.election_timeout_max_ms),
            min_insync_replicas: config.min_insync_replicas,
            unclean_leader_election: config.unclean_leader_election,
            membership_lock: tokio::sync::Mutex::default(),
            probing: Mutex::default(),
            membership_due: Notify::new(),
            is_removed: watch::Sender::new(false),
            expects_dynamic_membership: AtomicBool::new(multi_node.role.auto_join),
            initial_quorum: config.initial_quorum.clone(),
            bootstraps_alone: AtomicBool::new(config.initial_quorum == Some(InitialQuorum::Standalone)),
            address_claims: config.address_claims.clone(),
            probation: Probation::new(Duration::from_millis(config.probation_ms)),
            elections: ElectionTimers::new(config),
            image_hashes: ImageHashes::default(),
            raft_request_permits: Semaphore::new(RAFT_REQUESTS_IN_PROGRESS_MAX),
            retry_backoff: Duration::from_millis(config.retry_backoff_ms),
            disk_stall_timeout: Duration::from_millis(config.disk_stall_timeout_ms),
            wait_reason: config.wait_reason.clone(),
            failure: watch::Sender::new(None),
            startup_summary: Mutex::default(),
            handles: OnceLock::new(),
        })
    }

    /// Returns the network for openraft.
    pub(crate) fn network(&self) -> Network {
        Network::new(Arc::new(TcpTransport(Arc::clone(&self.connections))), Arc::clone(&self.leader_lease))
    }

    pub(crate) fn cluster_id(&self) -> Option<&String> {
        self.me.cluster_id.get()
    }

    /// Stores the handles once openraft has started. From then on, this node serves Raft requests.
    pub(crate) fn set_handles(&self, handles: RaftHandles) {
        let _ = self.handles.set(handles);
    }

    /// Records that this node must stop, after which it rejects Raft requests. The first reason is kept.
    pub(crate) fn fail(&self, reason: String) {
        self.failure.send_modify(|failure| *failure = failure.take().or(Some(reason)));
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    /// Waits until this node must stop, and returns why.
    pub(crate) async fn wait_for_failure(&self) -> String {
        let mut failure = self.failure.subscribe();
        failure.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }

    pub(crate) async fn save_peer_state(&self, handles: &RaftHandles) {
        if self.me.secret.is_some() {
            self.me.secret_rollout.save(&self.disk, &self.dir.join(METADATA_DIR)).await;
        }
        let membership = handles.membership();
        let is_member = |member_id: &str| membership.nodes().any(|(_, member)| member.directory_id == member_id);
        // Saving keeps only the positions of members, so skip it on a learner that has no log yet and does not know the
        // members.
        if membership.log_id().is_some() {
            self.connections.peer_positions.save(&self.disk, &self.dir.join(METADATA_DIR), is_member).await;
        }
    }

    /// The extra time to allow for an election, because the candidate and its voters each flush a vote to disk.
    pub(crate) fn election_flush_allowance(&self) -> Duration {
        self.handles()
            .map_or(Duration::ZERO, |handles| handles.wal.flush_state().flush_time().min(self.disk_stall_timeout) * 2)
    }

    pub(crate) fn handles(&self) -> Option<&RaftHandles> {
        self.handles.get()
    }

    /// Closes the idle connections, so that peers detect this node's shutdown immediately.
    pub(crate) fn close(&self) {
        self.connections.close();
    }

    /// Sets the summary of the metadata log that this node reports to its peers until openraft has started.
    pub(crate) fn set_log_summary(&self, summary: LogSummary) {
        *lock(&self.startup_summary) = Some(summary);
    }

    /// Marks the metadata log as intact in the summary that peers see. Call this once this node has all committed
    /// entries.
    pub(crate) fn mark_intact(&self) {
        if let Some(startup_summary) = lock(&self.startup_summary).as_mut() {
            startup_summary.health = LogHealth::Intact;
        }
    }

    /// The membership that was in the log at startup.
    pub(crate) fn stored_membership(&self) -> Arc<Membership> {
        lock(&self.startup_summary)
            .as_ref()
            .map(|startup_summary| Arc::clone(&startup_summary.membership))
            .unwrap_or_default()
    }

    /// Returns this node's view of the cluster, or `None` until its directory is open.
    pub(crate) fn node_info(&self) -> Option<NodeInfo> {
        let (startup_summary, handles) = (lock(&self.startup_summary).clone()?, self.handles());
        let was_member = startup_summary.was_member();
        let log = match handles {
            Some(handles) => LogSummary {
                health: startup_summary.health,
                membership: handles.membership(),
                ..LogSummary::from_wal(&handles.wal)
            },
            None => startup_summary,
        };
        let members: BTreeMap<RaftId, Member> =
            log.membership.nodes().map(|(id, member)| (*id, member.clone())).collect_map();
        let announced =
            |member: &Member| Some((member.directory_id.clone(), self.connections.advertised(&member.directory_id)?));
        let status = NodeStatus {
            health: log.health,
            is_active_controller: handles.is_some_and(|handles| self.is_active_controller(handles)),
            term: log.term,
            last_log_id: log.last_log_id,
            committed: log.committed,
            applied_index: handles.map_or(0, |handles| handles.published.image().applied_index()),
            voters: log.membership.membership().get_joint_config().clone(),
            peer_positions: self.connections.peer_positions.positions(),
            addresses: members.values().filter_map(announced).collect_map(),
            removed: handles.map(|handles| removed_nodes(&handles.published.image(), &members)).unwrap_or_default(),
        };
        let mut nodes: Vec<Address> = self.connections.configured_voters().iter().map(Address::from).collect();
        nodes.order();
        Some(NodeInfo {
            has_log: was_member || log.was_member(),
            cluster_id: self.cluster_id().cloned(),
            nodes,
            members,
            leader: handles.and_then(|handles| handles.raft.metrics().borrow().current_leader),
            status,
            bootstraps_alone: self.bootstraps_alone.load(Ordering::SeqCst),
        })
    }

    /// The leader, as far as this node knows.
    pub(crate) fn leader(&self) -> Option<(RaftId, Member)> {
        let metrics = self.handles()?.raft.metrics();
        let metrics = metrics.borrow();
        let id = metrics.current_leader?;
        let member = metrics.membership_config.membership().get_node(&id)?;
        Some((id, member.clone()))
    }

    /// Whether this node is the leader and holds the lease: a majority accepted it so recently that no other leader
    /// can exist.
    pub(crate) fn is_active_controller(&self, handles: &RaftHandles) -> bool {
        let metrics = handles.raft.metrics();
        let metrics = metrics.borrow();
        let now = Instant::now();
        let last =
            self.leader_lease.last_majority_ack(metrics.vote.leader_id, handles.id, &metrics.membership_config, now);
        metrics.state == ServerState::Leader && last.is_some_and(|last| now - last < self.lease_duration)
    }

    /// Whether this node has been the active controller for long enough to know which members are up.
    pub(crate) fn knows_its_members(&self, handles: &RaftHandles) -> bool {
        let idle_times = self.leader_lease.idle_times();
        let has_heard_from_all =
            handles.membership().nodes().all(|(id, _)| *id == handles.id || idle_times.contains_key(id));
        let active_for = self.broker_sessions.active_for().filter(|_| self.is_active_controller(handles));
        active_for.is_some_and(|active_for| has_heard_from_all || active_for > self.lease_duration)
    }

    /// The role that a member has announced. `None` if it has never been in contact.
    pub(crate) fn role_of(&self, member: &Member) -> Option<NodeRole> {
        if member.node_id == self.me.node_id { Some(self.me.role) } else { self.connections.role(member) }
    }

    /// Whether the `stored` membership contains neither this node's address nor that of any configured voter.
    pub(crate) fn is_relocated(&self, stored: &Membership) -> bool {
        let mut addresses = stored.nodes().filter_map(|(_, member)| member.address.as_ref());
        !addresses.any(|address| *address == self.me.address || self.connections.is_listed(address))
    }

    /// The reply that redirects a request to the leader.
    pub(crate) fn not_leader(&self, handles: &RaftHandles) -> Reply {
        Reply::NotLeader(self.leader().filter(|(id, _)| *id != handles.id).map(|(_, leader)| leader))
    }
}

fn removed_nodes(image: &Image, members: &BTreeMap<RaftId, Member>) -> BTreeMap<i32, Removal> {
    let is_gone = |id: i32| !image.is_draining(id) && members.values().all(|member| member.node_id != id);
    let removal = |state: NodeState| state.removal.or(state.is_readmitted.then_some(Removal::Unregistered));
    image
        .node_states()
        .filter(|(id, _)| is_gone(*id))
        .filter_map(|(id, state)| Some((id, removal(state)?)))
        .collect_map()
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;
    use crate::config::{NodeRole, PeerAuthn};

    #[test]
    fn starting_node_announces_its_recovery_only_if_it_has_a_log() {
        let dir = tempfile::tempdir().unwrap();
        let meta = MetaProperties::new("cluster".to_owned(), 1, Uuid([1; 16]));
        let announces_recovery = || {
            let multi_node = MultiNodeConfig {
                sockets: Vec::new(),
                advertised: ("127.0.0.1".to_owned(), 1),
                voters: Vec::new(),
                role: NodeRole::default(),
                secret: None,
                previous_secret: None,
                peer_authn: PeerAuthn::None,
                tls: None,
            };
            Node::new(&QuorumConfig::new(dir.path(), 1), multi_node, Some(&meta)).unwrap().me.recovery().is_some()
        };
        assert!(!announces_recovery());
        std::fs::create_dir(dir.path().join(METADATA_DIR)).unwrap();
        assert!(!announces_recovery());
        std::fs::write(dir.path().join(METADATA_DIR).join("00000000000000000000.wal"), "").unwrap();
        assert!(announces_recovery());
    }
}
