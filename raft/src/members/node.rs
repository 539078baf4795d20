//! This node's state in a multi-node quorum, and the dispatch of peer requests.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use openraft::ServerState;
use storage::Disk;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

use super::active_controller::ActiveController;
use super::address_check::AddressChecks;
use super::connection_pool::Connections;
use super::consistency_monitor::{self, ImageHashes};
use super::election::{self, Elections};
use super::framed_stream::FramedStream;
use super::handshake::{Identity, Role};
use super::listener::UnauthenticatedLimits;
use super::message::{LogHealth, LogSummary, NodeInfo, NodeStatus, Reply, Request};
use super::raft_transport::TcpTransport;
use super::secret_rollout::SecretRollout;
use super::{active_controller, bootstrap, keepalive, listener, raft_requests, voters};
use crate::config::{METADATA_DIR, MultiNodeConfig, QuorumConfig};
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::leader_lease::LeaderLease;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::mutex::lock;
use crate::network::{Network, PeerRequest};
use crate::runtime;
use crate::types::{Address, Member, Membership, RaftId};

/// This node's state in a multi-node quorum.
pub(crate) struct Node {
    pub(super) me: Arc<Identity>,
    pub(super) connections: Arc<Connections>,
    pub(super) address_checks: AddressChecks,
    /// `None` if peers are authenticated.
    pub(super) unauthenticated_limits: Option<UnauthenticatedLimits>,
    pub(super) leader_lease: Arc<LeaderLease>,
    pub(crate) controller: ActiveController,
    pub(super) disk: Arc<dyn Disk>,
    /// The data directory.
    pub(super) dir: PathBuf,
    pub(super) propose_timeout: Duration,
    /// How long a member refuses to vote after accepting a message from the leader.
    pub(super) lease: Duration,
    pub(super) min_insync_replicas: Option<i32>,
    pub(super) unclean_leader_election: bool,
    /// Serializes join requests.
    pub(super) join_lock: tokio::sync::Mutex<()>,
    /// The members being probed after a disconnect, and whether another disconnect occurred during the probe.
    pub(super) probing: Mutex<BTreeMap<String, bool>>,
    /// Notified when a node arrives, because the membership may need to change.
    pub(super) node_arrived: Notify,
    pub(super) elections: Elections,
    pub(super) image_hashes: ImageHashes,
    /// Limits the Raft requests that wait for openraft.
    pub(super) raft_requests: Semaphore,
    pub(super) retry_backoff: Duration,
    pub(super) disk_stall_timeout: Duration,
    pub(super) wait_reason: watch::Sender<Option<String>>,
    /// Set to the reason when this node must stop.
    failure: watch::Sender<Option<String>>,
    /// The log's state at startup. `None` until the directory is open, so that no peer mistakes the log for an empty
    /// one.
    stored: Mutex<Option<LogSummary>>,
    /// Unset until the node has been admitted and openraft has started.
    core: OnceLock<RaftHandles>,
}

impl Node {
    /// Starts the controller listener, which serves peers until `stop` changes or is dropped.
    pub(crate) async fn listen(
        config: &QuorumConfig,
        mut multi_node: MultiNodeConfig,
        identity: Option<&MetaProperties>,
        stop: &watch::Receiver<bool>,
    ) -> Result<Arc<Node>, RaftError> {
        let sockets = runtime::listeners(&mut multi_node)
            .await
            .map_err(|error| RaftError::NotStarted(format!("cannot listen for other nodes: {error}")))?;
        let (host, port) = multi_node.advertised;
        let cluster_id = identity.map(|identity| identity.cluster_id.clone()).or_else(|| config.cluster_id.clone());
        let directory_id = identity.map_or_else(random_uuid, |identity| Ok(identity.directory_id))?;
        let member_id = identity.map_or(directory_id, MetaProperties::member_id);
        let me = Arc::new(Identity {
            node_id: config.node_id,
            directory_id,
            instance: random_uuid()?,
            role: watch::Sender::new(Role { member_id, recovery: identity.map(|identity| identity.recovery.clone()) }),
            address: Address { host, port },
            cluster_id: cluster_id.map_or_else(OnceLock::new, OnceLock::from),
            secret: multi_node.secret,
            peer_check: multi_node.peer_check,
            rollout: SecretRollout::new(),
            outbound_nonces: Mutex::default(),
            tls: multi_node.tls.map(Arc::new),
        });
        let connections = Arc::new(Connections::new(Arc::clone(&me), config, multi_node.nodes));
        let node = Arc::new(Node {
            unauthenticated_limits: me.admits_any_host().then(UnauthenticatedLimits::default),
            me,
            connections,
            address_checks: AddressChecks::default(),
            leader_lease: Arc::default(),
            controller: ActiveController::new(config.liveness),
            disk: Arc::clone(&config.disk),
            dir: config.dir.clone(),
            propose_timeout: Duration::from_millis(config.propose_timeout_ms),
            lease: Duration::from_millis(config.election_timeout_max_ms),
            min_insync_replicas: config.min_insync_replicas,
            unclean_leader_election: config.unclean_leader_election,
            join_lock: tokio::sync::Mutex::default(),
            probing: Mutex::default(),
            node_arrived: Notify::new(),
            elections: Elections::new(config),
            image_hashes: ImageHashes::default(),
            raft_requests: Semaphore::new(raft_requests::IN_PROGRESS_MAX),
            retry_backoff: Duration::from_millis(config.retry_backoff_ms),
            disk_stall_timeout: Duration::from_millis(config.disk_stall_timeout_ms),
            wait_reason: config.wait_reason.clone(),
            failure: watch::Sender::new(None),
            stored: Mutex::default(),
            core: OnceLock::new(),
        });
        listener::listen(&node, sockets, stop);
        Ok(node)
    }

    /// Returns the network for openraft.
    pub(crate) fn network(&self) -> Network {
        Network::new(Arc::new(TcpTransport(Arc::clone(&self.connections))), Arc::clone(&self.leader_lease))
    }

    pub(crate) fn cluster_id(&self) -> Option<&String> {
        self.me.cluster_id.get()
    }

    /// Starts the background tasks of a running member, including the controller and membership tasks that act while
    /// it leads.
    pub(crate) fn start_tasks(self: &Arc<Self>, core: RaftHandles, stop: &watch::Receiver<bool>) {
        let _ = self.core.set(core.clone());
        tokio::spawn(active_controller::run(Arc::clone(self), core.clone(), stop.clone()));
        tokio::spawn(voters::run(Arc::clone(self), core.clone(), stop.clone()));
        self.connections.peer_positions.start_reporting(core.wal.clone());
        let (node, mut stop) = (Arc::clone(self), stop.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = election::run(&node, &core) => {}
                () = keepalive::run(&node, &core) => {}
                () = consistency_monitor::run(&node, &core) => {}
                () = consistency_monitor::save_positions_periodically(&node, &core) => {}
                _ = node.wait_for_failure() => {}
                _ = stop.changed() => {}
            }
        });
    }

    /// Records that this node must stop, after which it rejects Raft requests. The first reason is kept.
    pub(super) fn fail(&self, reason: String) {
        self.failure.send_modify(|failure| *failure = failure.take().or(Some(reason)));
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    /// Waits until this node must stop, and returns why.
    pub(crate) async fn wait_for_failure(&self) -> String {
        let mut failure = self.failure.subscribe();
        failure.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }

    pub(crate) async fn save_positions(&self, core: &RaftHandles) {
        if self.me.secret.is_some() {
            self.me.rollout.save(&self.disk, &self.dir.join(METADATA_DIR)).await;
        }
        let membership = core.membership();
        let is_member = |member_id: &str| membership.nodes().any(|(_, member)| member.directory_id == member_id);
        // A learner that has no log yet does not know the members.
        if membership.log_id().is_some() {
            self.connections.peer_positions.save(&self.disk, &self.dir.join(METADATA_DIR), is_member).await;
        }
    }

    /// How much longer than usual an election takes: the candidate and its voters each flush a vote.
    pub(super) fn flush_allowance(&self) -> Duration {
        self.core().map_or(Duration::ZERO, |core| core.wal.flush_state().flush_time().min(self.disk_stall_timeout) * 2)
    }

    pub(super) fn core(&self) -> Option<&RaftHandles> {
        self.core.get()
    }

    /// Closes the idle connections, so that peers detect this node's shutdown immediately.
    pub(crate) fn close(&self) {
        self.connections.close();
    }

    /// Sets what this node reports about its log until openraft runs.
    pub(super) fn set_summary(&self, summary: LogSummary) {
        *lock(&self.stored) = Some(summary);
    }

    /// Marks the log as intact once this node has all committed entries.
    pub(crate) fn mark_intact(&self) {
        if let Some(stored) = lock(&self.stored).as_mut() {
            stored.health = LogHealth::Intact;
        }
    }

    /// The membership that was in the log at startup.
    pub(super) fn stored_membership(&self) -> Arc<Membership> {
        lock(&self.stored).as_ref().map(|stored| Arc::clone(&stored.membership)).unwrap_or_default()
    }

    /// Returns this node's view of the cluster, or `None` until its directory is open.
    pub(super) fn node_info(&self) -> Option<NodeInfo> {
        let (stored, core) = (lock(&self.stored).clone()?, self.core());
        let was_member = stored.was_member();
        let log = match core {
            Some(core) => {
                LogSummary { health: stored.health, membership: core.membership(), ..LogSummary::from_wal(&core.wal) }
            }
            None => stored,
        };
        let members: BTreeMap<RaftId, Member> =
            log.membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
        let announced =
            |member: &Member| Some((member.directory_id.clone(), self.connections.advertised(&member.directory_id)?));
        let status = NodeStatus {
            health: log.health,
            is_active_controller: core.is_some_and(|core| self.is_active_controller(core)),
            term: log.term,
            last_log_id: log.last_log_id,
            committed: log.committed,
            applied_index: core.map_or(0, |core| core.published.image().applied_index()),
            voters: log.membership.membership().get_joint_config().clone(),
            peer_positions: self.connections.peer_positions.positions(),
            addresses: members.values().filter_map(announced).collect(),
        };
        let mut nodes: Vec<Address> = self.connections.list().iter().map(Address::from).collect();
        nodes.sort_unstable();
        Some(NodeInfo {
            has_log: was_member || log.was_member(),
            cluster_id: self.cluster_id().cloned(),
            nodes,
            members,
            leader: core.and_then(|core| core.raft.metrics().borrow().current_leader),
            status: Some(status),
        })
    }

    /// The leader, as far as this node knows.
    pub(super) fn leader(&self) -> Option<(RaftId, Member)> {
        let metrics = self.core()?.raft.metrics();
        let metrics = metrics.borrow();
        let id = metrics.current_leader?;
        let member = metrics.membership_config.membership().get_node(&id)?;
        Some((id, member.clone()))
    }

    /// Whether this node is the leader and holds the lease: a majority accepted it so recently that no other leader
    /// can exist.
    pub(crate) fn is_active_controller(&self, core: &RaftHandles) -> bool {
        let metrics = core.raft.metrics();
        let metrics = metrics.borrow();
        let now = Instant::now();
        let last =
            self.leader_lease.last_majority_ack(metrics.vote.leader_id, core.id, &metrics.membership_config, now);
        metrics.state == ServerState::Leader && last.is_some_and(|last| now - last < self.lease)
    }

    /// Handles a request. After an error, the connection must be closed.
    pub(super) async fn handle_request(&self, request: Request, wire: &mut FramedStream) -> io::Result<Reply> {
        let starting = || Reply::Rejected(format!("node {} is starting", self.me.node_id));
        let Some(core) = self.core() else {
            // A standalone node waits for this in `wait_for_joiner`.
            self.node_arrived.notify_one();
            return match request {
                Request::NodeInfo => Ok(self.node_info().map(Box::new).map_or_else(starting, Reply::NodeInfo)),
                Request::PrepareBootstrap { cluster_id } => {
                    Ok(bootstrap::handle_prepare_bootstrap(self, cluster_id).await)
                }
                Request::Snapshot { .. } => Err(io::Error::other("this node is not ready for a snapshot")),
                _ => Ok(starting()),
            };
        };
        Ok(match request {
            Request::AppendEntries(request) => {
                raft_requests::handle(self, core, PeerRequest::AppendEntries(request)).await
            }
            Request::Vote(request) => raft_requests::handle(self, core, PeerRequest::Vote(request)).await,
            Request::Snapshot { vote, meta } => raft_requests::receive_snapshot(self, core, vote, meta, wire).await?,
            Request::ImageHash { index } => Reply::ImageHash(self.image_hashes.hash_at(core, index).await),
            Request::NodeInfo => self.node_info().map(Box::new).map_or_else(starting, Reply::NodeInfo),
            Request::PrepareBootstrap { cluster_id } => bootstrap::handle_prepare_bootstrap(self, cluster_id).await,
            Request::Join(member) => voters::handle_join(self, core, member).await,
            Request::Keepalive(leader) => keepalive::handle(self, core, leader),
            Request::Describe => self.handle_describe(core),
            Request::CommitIndex => self.handle_commit_index(core).await,
            Request::Propose(command) => self.handle_propose(core, command).await,
            Request::Heartbeat(heartbeat) => {
                Reply::Heartbeat(self.handle_heartbeat(core, &heartbeat).map_err(|error| error.0))
            }
        })
    }
}
