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

use super::address_check::AddressChecks;
use super::connections::Connections;
use super::election::{self, Elections};
use super::greeting::{Identity, Role};
use super::listener::OpenPortLimits;
use super::majority::Majority;
use super::message::{Condition, Known, LogSummary, Reply, Request, Status};
use super::monitor::{self, ImageHashes};
use super::office::Office;
use super::secret_rollout::SecretRollout;
use super::transport::Tcp;
use super::wire::Wire;
use super::{founding, keepalive, listener, lock, office, raft_requests, voters};
use crate::config::{METADATA_DIR, Members, QuorumConfig};
use crate::error::RaftError;
use crate::member::Core;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::network::{Network, PeerRequest};
use crate::runtime;
use crate::types::{Address, Member, Membership, RaftId};

/// This node's state in a multi-node quorum.
pub(crate) struct Node {
    pub(super) me: Arc<Identity>,
    pub(super) connections: Arc<Connections>,
    pub(super) address_checks: AddressChecks,
    /// `None` if peers are authenticated.
    pub(super) open_port_limits: Option<OpenPortLimits>,
    pub(super) majority: Arc<Majority>,
    pub(crate) office: Office,
    pub(super) disk: Arc<dyn Disk>,
    /// The data directory.
    pub(super) dir: PathBuf,
    pub(super) propose_timeout: Duration,
    /// How long a member refuses to vote after accepting a message from the leader.
    pub(super) lease: Duration,
    pub(super) min_insync_replicas: Option<i32>,
    pub(super) unclean_leader_election: bool,
    /// Serializes join requests.
    pub(super) admitting: tokio::sync::Mutex<()>,
    /// The members being probed after a disconnect, and whether another disconnect occurred during the probe.
    pub(super) parted: Mutex<BTreeMap<String, bool>>,
    /// Notified when a node arrives, because the membership may need to change.
    pub(super) came: Notify,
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
    core: OnceLock<Core>,
}

impl Node {
    /// Starts the controller listener, which serves peers until `stop` changes or is dropped.
    pub(crate) async fn listen(
        config: &QuorumConfig,
        mut members: Members,
        found: Option<&MetaProperties>,
        stop: &watch::Receiver<bool>,
    ) -> Result<Arc<Node>, RaftError> {
        let sockets = runtime::listeners(&mut members)
            .await
            .map_err(|error| RaftError::NotStarted(format!("cannot listen for other nodes: {error}")))?;
        let (host, port) = members.advertised;
        let cluster_id = found.map(|found| found.cluster_id.clone()).or_else(|| config.cluster_id.clone());
        let directory_id = found.map_or_else(random_uuid, |found| Ok(found.directory_id))?;
        let member_id = found.map_or(directory_id, MetaProperties::member_id);
        let me = Arc::new(Identity {
            node_id: config.node_id,
            directory_id,
            instance: random_uuid()?,
            role: watch::Sender::new(Role { member_id, recovery: found.map(|found| found.recovery.clone()) }),
            address: Address { host, port },
            cluster_id: cluster_id.map_or_else(OnceLock::new, OnceLock::from),
            secret: members.secret,
            peer_check: members.peer_check,
            rollout: SecretRollout::new(),
            calling: Mutex::default(),
            tls: members.tls.map(Arc::new),
        });
        let connections = Arc::new(Connections::new(Arc::clone(&me), config, members.nodes));
        let node = Arc::new(Node {
            open_port_limits: me.admits_any_host().then(OpenPortLimits::default),
            me,
            connections,
            address_checks: AddressChecks::default(),
            majority: Arc::default(),
            office: Office::new(config.liveness),
            disk: Arc::clone(&config.disk),
            dir: config.dir.clone(),
            propose_timeout: Duration::from_millis(config.propose_timeout_ms),
            lease: Duration::from_millis(config.election_timeout_max_ms),
            min_insync_replicas: config.min_insync_replicas,
            unclean_leader_election: config.unclean_leader_election,
            admitting: tokio::sync::Mutex::default(),
            parted: Mutex::default(),
            came: Notify::new(),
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
        Network::new(Arc::new(Tcp(Arc::clone(&self.connections))), Arc::clone(&self.majority))
    }

    pub(crate) fn cluster_id(&self) -> Option<&String> {
        self.me.cluster_id.get()
    }

    /// Starts the background tasks of a running member, including the controller and membership tasks that act while
    /// it leads.
    pub(crate) fn take_part(self: &Arc<Self>, core: Core, stop: &watch::Receiver<bool>) {
        let _ = self.core.set(core.clone());
        tokio::spawn(office::run(Arc::clone(self), core.clone(), stop.clone()));
        tokio::spawn(voters::run(Arc::clone(self), core.clone(), stop.clone()));
        self.connections.witness.start_reporting(core.wal.clone());
        let (node, mut stop) = (Arc::clone(self), stop.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = election::run(&node, &core) => {}
                () = keepalive::run(&node, &core) => {}
                () = monitor::run(&node, &core) => {}
                () = monitor::keep_positions_saved(&node, &core) => {}
                _ = node.failed() => {}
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
    pub(crate) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        failure.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }

    pub(crate) async fn save_positions(&self, core: &Core) {
        if self.me.secret.is_some() {
            self.me.rollout.save(&self.disk, &self.dir.join(METADATA_DIR)).await;
        }
        let membership = core.membership();
        let is_member = |member_id: &str| membership.nodes().any(|(_, member)| member.directory_id == member_id);
        // A learner that has no log yet does not know the members.
        if membership.log_id().is_some() {
            self.connections.witness.save(&self.disk, &self.dir.join(METADATA_DIR), is_member).await;
        }
    }

    /// How much longer than usual an election takes: the candidate and its voters each flush a vote.
    pub(super) fn flush_allowance(&self) -> Duration {
        self.core().map_or(Duration::ZERO, |core| core.wal.flush_state().flush_time().min(self.disk_stall_timeout) * 2)
    }

    pub(super) fn core(&self) -> Option<&Core> {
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
            stored.condition = Condition::Intact;
        }
    }

    /// The membership that was in the log at startup.
    pub(super) fn stored_membership(&self) -> Arc<Membership> {
        lock(&self.stored).as_ref().map(|stored| Arc::clone(&stored.membership)).unwrap_or_default()
    }

    /// Returns this node's view of the cluster, or `None` until its directory is open.
    pub(super) fn known(&self) -> Option<Known> {
        let (stored, core) = (lock(&self.stored).clone()?, self.core());
        let was_member = stored.was_member();
        let log = match core {
            Some(core) => {
                LogSummary { condition: stored.condition, membership: core.membership(), ..LogSummary::of(&core.wal) }
            }
            None => stored,
        };
        let members: BTreeMap<RaftId, Member> =
            log.membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
        let announced =
            |member: &Member| Some((member.directory_id.clone(), self.connections.heard(&member.directory_id)?));
        let status = Status {
            condition: log.condition,
            is_active_controller: core.is_some_and(|core| self.is_in_office(core)),
            term: log.term,
            last_log_id: log.last_log_id,
            committed: log.committed,
            applied_index: core.map_or(0, |core| core.published.image().applied_index()),
            voters: log.membership.membership().get_joint_config().clone(),
            witnessed: self.connections.witness.positions(),
            addresses: members.values().filter_map(announced).collect(),
        };
        let mut nodes: Vec<Address> = self.connections.list().iter().map(Address::from).collect();
        nodes.sort_unstable();
        Some(Known {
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
    pub(crate) fn is_in_office(&self, core: &Core) -> bool {
        let metrics = core.raft.metrics();
        let metrics = metrics.borrow();
        let now = Instant::now();
        let last = self.majority.last(metrics.vote.leader_id, core.id, &metrics.membership_config, now);
        metrics.state == ServerState::Leader && last.is_some_and(|last| now - last < self.lease)
    }

    /// Handles a request. After an error, the connection must be closed.
    pub(super) async fn answer(&self, request: Request, wire: &mut Wire) -> io::Result<Reply> {
        let starting = || Reply::Refused(format!("node {} is starting", self.me.node_id));
        let Some(core) = self.core() else {
            // A standalone node waits for this in `wait_for_joiner`.
            self.came.notify_one();
            return match request {
                Request::Inquire => Ok(self.known().map(Box::new).map_or_else(starting, Reply::Known)),
                Request::Agree { cluster_id } => Ok(founding::agree(self, cluster_id).await),
                Request::Snapshot { .. } => Err(io::Error::other("this node is not ready for a snapshot")),
                _ => Ok(starting()),
            };
        };
        Ok(match request {
            Request::AppendEntries(request) => {
                raft_requests::answer(self, core, PeerRequest::AppendEntries(request)).await
            }
            Request::Vote(request) => raft_requests::answer(self, core, PeerRequest::Vote(request)).await,
            Request::Snapshot { vote, meta } => raft_requests::receive_snapshot(self, core, vote, meta, wire).await?,
            Request::ImageHash { index } => Reply::ImageHash(self.image_hashes.at(core, index).await),
            Request::Inquire => self.known().map(Box::new).map_or_else(starting, Reply::Known),
            Request::Agree { cluster_id } => founding::agree(self, cluster_id).await,
            Request::Join(member) => voters::admit(self, core, member).await,
            Request::Keepalive(leader) => keepalive::answer(self, core, leader),
            Request::Describe => self.describe_here(core),
            Request::Committed => self.committed_here(core).await,
            Request::Propose(command) => self.propose_here(core, command).await,
            Request::Heartbeat(heartbeat) => Reply::Standing(self.hear(core, &heartbeat).map_err(|error| error.0)),
        })
    }
}
