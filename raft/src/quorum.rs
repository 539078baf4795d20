//! The public API of the metadata quorum.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::ServerState;
use protocol::{ErrorCode, Uuid};
use state::cluster::{ApiError, Command, CommandResult, Image, MetadataVersion};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::address_claims::AddressClaims;
use crate::config::{MultiNodeConfig, QuorumConfig};
use crate::data_dir::{self, DirectoryLock, OpenedDirectory, run_blocking};
use crate::data_dir_state::NodeState;
use crate::error::{ProposeError, RaftError};
use crate::format_version;
use crate::handles::RaftHandles;
use crate::initial_users;
use crate::membership::change_requests;
use crate::membership::startup::AdmittedNode;
use crate::meta_properties::MetaProperties;
use crate::metrics::{LatencyMetrics, QuorumMetrics};
use crate::mutex::lock;
use crate::network::{Network, NoPeers, Transport};
use crate::node::Node;
use crate::proposals::ProposalQueue;
use crate::quorum_change::QuorumChange;
use crate::quorum_description::QuorumDescription;
use crate::scrubber::Scrubber;
use crate::server;
use crate::status::QuorumStatus;
use crate::types::{Member, Raft, RaftId, is_dynamic, node_id};

/// The startup timeout. It is generous, because the disk may be slow and the log long.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long shutdown waits for a voter change in progress, which takes a few flushes.
const VOTER_CHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// A handle to this node's member of the metadata quorum. Clones refer to the same member.
#[derive(Clone)]
pub struct Quorum(Arc<Inner>);

struct Inner {
    handles: RaftHandles,
    /// The multi-node state; `None` on a single node.
    node: Option<Arc<Node>>,
    /// Stops the listener and the background tasks when signalled or dropped.
    stop: watch::Sender<bool>,
    config: Arc<QuorumConfig>,
    /// The log's end index at startup.
    end_index_at_start: u64,
    metrics: Arc<LatencyMetrics>,
    meta: MetaProperties,
    was_stale: bool,
    was_restored: bool,
    stopping: AtomicBool,
    /// The directory lock, held until everything is flushed.
    lock: Arc<Mutex<Option<DirectoryLock>>>,
    scrubber: Arc<Scrubber>,
}

impl Quorum {
    /// Opens or formats the data directory and joins the quorum.
    ///
    /// On return, there is a leader and [`Quorum::image`] includes every previously acknowledged command. A single
    /// node elects itself immediately; a node of a cluster waits indefinitely for a majority.
    pub fn start(mut config: QuorumConfig) -> BoxFuture<'static, Result<Quorum, RaftError>> {
        Box::pin(async move {
            config.check_node_id()?;
            let quorum = match config.multi_node.take() {
                None => Quorum::start_single_node(config).await?,
                Some(multi_node) => Quorum::start_multi_node(config, multi_node).await?,
            };
            quorum.0.scrubber.start(quorum.0.stop.subscribe()).await;
            Ok(quorum)
        })
    }

    async fn start_single_node(config: QuorumConfig) -> Result<Quorum, RaftError> {
        let config = Arc::new(config);
        let quorum = Quorum::open_shared(&config, Arc::new(NoPeers)).await?;
        let election_start = quorum.initialize().await?;
        match tokio::time::timeout(START_TIMEOUT, quorum.become_controller(election_start)).await {
            Ok(result) => result?,
            Err(_) => {
                let reason = format!("no leader was elected within {} s", START_TIMEOUT.as_secs());
                return Err(RaftError::NotStarted(reason));
            }
        }
        quorum.commit_initial_users(&config, true).await?;
        if quorum.0.was_stale || quorum.0.was_restored {
            quorum.write_node_state(false).await?;
        }
        Ok(quorum)
    }

    async fn start_multi_node(config: QuorumConfig, multi_node: MultiNodeConfig) -> Result<Quorum, RaftError> {
        let config = Arc::new(config);
        let (stop, stopped) = watch::channel(false);
        let identity = run_blocking(&config, data_dir::read_identity).await?;
        let node = server::listen(&config, multi_node, identity.as_ref(), &stopped).await?;
        let AdmittedNode { opened, initial_voters, keeps_own_log } = node.start_up(&config, identity.is_some()).await?;
        let quorum = Quorum::start_raft(&config, opened, node.network(), Some(Arc::clone(&node)), stop).await?;
        let handles = &quorum.0.handles;
        server::start_tasks(&node, handles.clone(), &stopped);
        let started = async {
            if let Some(voters) = initial_voters {
                handles.raft.initialize(voters).await.map_err(RaftError::not_started)?;
            }
            quorum.0.scrubber.repair_during(node.catch_up(handles)).await?;
            // Always rewrite `node.state`. The file stores its own file system identity, such as its creation time, and
            // a rewrite changes that. If a backup is later copied over the file in place, the identity stored in the
            // backup no longer matches, which reveals the restore.
            quorum.write_node_state(quorum.0.was_restored).await?;
            node.mark_intact();
            // Commit the users given at format time only if this node bootstrapped the cluster or resumed from its own
            // log. A node that joins an existing cluster must not add them.
            quorum.commit_initial_users(&config, keeps_own_log).await
        };
        if let Err(error) = started.await {
            quorum.shutdown().await;
            return Err(error);
        }
        Ok(quorum)
    }

    /// Whether the data directory is a restored copy, whose partitions may lack acknowledged records. The flag
    /// persists across restarts until [`Quorum::clear_restored_flag`].
    pub fn was_restored(&self) -> bool {
        self.0.was_restored && !self.is_single_node()
    }

    /// Durably clears the flag that `was_restored` returns. Call this once the controller knows that this node's
    /// partitions may lack records.
    pub fn clear_restored_flag(&self) -> BoxFuture<'_, Result<(), RaftError>> {
        Box::pin(async move { if self.was_restored() { self.write_node_state(false).await } else { Ok(()) } })
    }

    /// Writes `node.state` with the given restored flag. Also clears the stale flag, which says that the metadata log
    /// may lack votes or entries that this node acknowledged.
    async fn write_node_state(&self, is_restored: bool) -> Result<(), RaftError> {
        let state = NodeState { meta: self.0.meta.clone(), is_stale: false, is_restored };
        run_blocking(&self.0.config, move |config| state.write(&*config.disk, &config.dir)).await
    }

    /// Returns the metadata image as of the last applied command. Lock-free; hold the image for one request at most.
    pub fn image(&self) -> Arc<Image> {
        self.0.handles.published.image()
    }

    /// Subscribes to image changes. A slow receiver skips intermediate images.
    pub fn watch_image(&self) -> watch::Receiver<Arc<Image>> {
        self.0.handles.published.subscribe()
    }

    /// Proposes a command and waits until it is applied.
    ///
    /// The command is forwarded to the leader, waiting for an election if necessary. On `Ok`, the command is durable
    /// and its effect is visible in [`Quorum::image`]; the outcome says whether its preconditions held. Dropping the
    /// future does not cancel the command.
    pub fn propose(&self, command: Command) -> BoxFuture<'_, Result<CommandResult, ProposeError>> {
        Box::pin(async move {
            match &self.0.node {
                None => self.0.handles.proposals.propose(command).await.map(|outcome| outcome.applied),
                Some(node) => node.propose(command).await,
            }
        })
    }

    /// Has the active controller make a change, and waits until [`Quorum::image`] includes it.
    ///
    /// # Errors
    /// The reason and remedy if the change is refused. After `REQUEST_TIMED_OUT`, it may still take effect.
    pub fn change(&self, change: QuorumChange) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            if let Some(node) = &self.0.node {
                return change_requests::request(node, &self.0.handles, change).await;
            }
            let is_dry_run = matches!(change, QuorumChange::CheckMetadataVersion(_));
            let command = change_requests::standalone_command(change, &self.status())?;
            if is_dry_run {
                return Ok(());
            }
            let outcome = self.propose(command).await;
            let outcome = outcome.map_err(|error| ApiError::new(ErrorCode::REQUEST_TIMED_OUT, error.to_string()))?;
            outcome.into_items().into_iter().collect()
        })
    }

    /// Whether the metadata log, rather than the configured list of nodes, determines the voters.
    pub fn has_dynamic_membership(&self) -> bool {
        is_dynamic(&self.0.handles.membership())
    }

    /// Whether a node has joined so recently that no replica should move to it yet.
    pub fn has_node_on_probation(&self) -> bool {
        self.0.node.as_ref().is_some_and(|node| !node.on_probation(&self.0.handles.membership()).is_empty())
    }

    /// The handle that this quorum was configured with.
    pub fn address_claims(&self) -> &AddressClaims {
        &self.0.config.address_claims
    }

    /// The host and port of this node's controller listener; `None` on a single node.
    pub fn controller_address(&self) -> Option<(String, u16)> {
        self.0.node.as_ref().map(|node| (node.me.address.host.clone(), node.me.address.port))
    }

    /// Resolves once this node has been removed from the cluster and its quorum.
    pub async fn removed(&self) {
        let Some(node) = &self.0.node else { return std::future::pending().await };
        // Cannot fail: `node` owns the sender.
        let _ = node.is_removed.subscribe().wait_for(|is_removed| *is_removed).await;
    }

    /// Sends a broker heartbeat to the active controller. Returns within one heartbeat interval.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH or BROKER_ID_NOT_REGISTERED: the broker must register. NOT_CONTROLLER or REQUEST_TIMED_OUT:
    /// no controller with a majority responded in time.
    pub fn heartbeat(&self, heartbeat: Heartbeat) -> BoxFuture<'_, Result<BrokerHeartbeatResponse, ErrorCode>> {
        Box::pin(async move {
            if let Some(node) = &self.0.node {
                return node.heartbeat(heartbeat).await;
            }
            let incarnation = heartbeat.incarnation;
            let image = self.image();
            let broker = image.broker(incarnation.broker_id).ok_or(ErrorCode::BROKER_ID_NOT_REGISTERED)?;
            if broker.epoch != incarnation.broker_epoch {
                return Err(ErrorCode::STALE_BROKER_EPOCH);
            }
            Ok(BrokerHeartbeatResponse { is_caught_up: true, is_fenced: broker.fenced, should_shut_down: true })
        })
    }

    /// Whether this is a single-node quorum, which needs no heartbeats and has no failover.
    pub fn is_single_node(&self) -> bool {
        self.0.node.is_none()
    }

    /// The index of the last entry applied to [`Quorum::image`]. For a specific image, use [`Image::applied_index`].
    pub fn applied_index(&self) -> u64 {
        self.image().applied_index()
    }

    /// The cluster's id. It never changes.
    pub fn cluster_id(&self) -> &str {
        &self.0.meta.cluster_id
    }

    /// The id of the data directory. It never changes.
    pub fn directory_id(&self) -> Uuid {
        self.0.meta.directory_id
    }

    /// The random id of the last `ottla cluster recover` in the directory's history; empty if there was none.
    pub fn recovery_id(&self) -> &str {
        &self.0.meta.recovery.id
    }

    /// The leader of the quorum, which is the controller, if there is one.
    pub fn leader_id(&self) -> Option<i32> {
        self.0.handles.raft.metrics().borrow().current_leader.map(node_id)
    }

    /// Whether this node is the active controller: it is the leader, and a majority has recently confirmed that.
    pub fn is_controller(&self) -> bool {
        match &self.0.node {
            None => self.leader_id() == Some(self.0.meta.node_id),
            Some(node) => node.is_active_controller(&self.0.handles),
        }
    }

    /// The time since each broker's last heartbeat. Empty unless this node is the active controller. Omits brokers
    /// that were already down when it was elected.
    pub fn heartbeat_ages(&self) -> BTreeMap<i32, Duration> {
        self.0.node.as_ref().map(|node| node.broker_sessions.idle_times()).unwrap_or_default()
    }

    /// Returns this node's view of the quorum.
    pub fn status(&self) -> QuorumStatus {
        QuorumStatus::from_metrics(&self.0.handles.raft.metrics().borrow())
    }

    /// The quorum as its leader sees it, on any node. `None` if no active controller responds.
    pub fn describe(&self) -> BoxFuture<'_, Option<QuorumDescription>> {
        Box::pin(async move {
            match &self.0.node {
                None => Some(QuorumDescription::from_leader(&self.0.handles, &BTreeMap::new())),
                Some(node) => node.describe(&self.0.handles).await,
            }
        })
    }

    /// What the wall clock of each other node reads now, if that is known. Nodes that have been down for an hour are
    /// left out. `None` if no active controller responds.
    pub async fn peer_clocks_ms(&self) -> Option<Vec<Option<i64>>> {
        match &self.0.node {
            None => Some(Vec::new()),
            Some(node) => node.peer_clocks_ms(&self.0.handles).await,
        }
    }

    /// Returns this node's metrics since startup.
    pub fn metrics(&self) -> QuorumMetrics {
        let appended = self.0.handles.wal.next_index().saturating_sub(self.0.end_index_at_start);
        self.0.metrics.totals(appended, self.0.handles.published.applied_at_ms())
    }

    /// Waits until the quorum fails, for example on a write error, and returns the reason. Never resolves after a
    /// shutdown.
    ///
    /// Acknowledged commands are safe, but no more are accepted. The process must exit with an error, so that an
    /// operator checks the disk and a restart recovers the durable state.
    pub fn failed(&self) -> impl Future<Output = String> + Send + use<> {
        let inner = Arc::clone(&self.0);
        async move {
            let mut metrics = inner.handles.raft.metrics();
            let raft_failed = async {
                match metrics.wait_for(|metrics| metrics.running_state.is_err()).await {
                    Ok(metrics) => metrics.running_state.as_ref().err().map(ToString::to_string).unwrap_or_default(),
                    Err(_) => "no cause was reported".to_owned(),
                }
            };
            let reason = match &inner.node {
                None => raft_failed.await,
                Some(node) => tokio::select! {
                    reason = raft_failed => reason,
                    reason = node.wait_for_failure() => reason,
                },
            };
            if inner.stopping.load(Ordering::Acquire) {
                std::future::pending::<()>().await;
            }
            reason
        }
    }

    /// Stops the quorum and flushes everything to disk. Pending proposals fail with [`ProposeError::Stopped`].
    /// Idempotent.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.scrubber.finish().await;
            self.await_voter_change().await;
            self.0.stopping.store(true, Ordering::Release);
            // Closing the listener lets the peers detect the shutdown and elect a new leader if necessary.
            self.0.stop.send_replace(true);
            if let Some(node) = &self.0.node {
                node.close();
            }
            if let Err(error) = self.0.handles.raft.shutdown().await {
                tracing::warn!(%error, "the metadata quorum did not stop cleanly");
            }
            if let Err(error) = self.0.handles.wal.flush().await {
                tracing::warn!(%error, "failed to flush the metadata log");
            }
            let holds_lock = lock(&self.0.lock).is_some();
            if let Some(node) = self.0.node.as_ref().filter(|_| holds_lock) {
                node.save_peer_state(&self.0.handles).await;
            }
            drop(lock(&self.0.lock).take());
        })
    }

    /// Waits for a voter change to finish. A joint configuration also needs a majority of the old voters, so stopping
    /// in the middle could block elections until this node returns.
    async fn await_voter_change(&self) {
        let mut metrics = self.0.handles.raft.metrics();
        let complete = metrics.wait_for(|metrics| metrics.membership_config.membership().get_joint_config().len() < 2);
        let _ = tokio::time::timeout(VOTER_CHANGE_TIMEOUT, complete).await;
    }

    #[cfg(test)]
    pub(crate) async fn open(config: QuorumConfig, transport: Arc<dyn Transport>) -> Result<Quorum, RaftError> {
        Quorum::open_shared(&Arc::new(config), transport).await
    }

    async fn open_shared(config: &Arc<QuorumConfig>, transport: Arc<dyn Transport>) -> Result<Quorum, RaftError> {
        let opened = run_blocking(config, OpenedDirectory::open).await?;
        let network = Network::new(transport, Arc::default());
        Quorum::start_raft(config, opened, network, None, watch::Sender::new(false)).await
    }

    /// If `should_commit`, commits the initial users that the directory was formatted with. Then deletes the file that
    /// lists them.
    async fn commit_initial_users(&self, config: &Arc<QuorumConfig>, should_commit: bool) -> Result<(), RaftError> {
        let users = run_blocking(config, initial_users::read).await?;
        if users.is_empty() {
            return Ok(());
        }
        let missing = initial_users::missing_from_image(users, &self.image());
        if should_commit && !missing.is_empty() {
            let outcome = self.propose(Command::AlterScramCredentials(missing)).await;
            for item in outcome.map_err(|error| RaftError::NotStarted(error.to_string()))?.into_items() {
                item.map_err(|rejection| RaftError::NotStarted(rejection.message))?;
            }
        }
        run_blocking(config, initial_users::remove_file).await
    }

    async fn start_raft(
        config: &Arc<QuorumConfig>,
        opened: OpenedDirectory,
        network: Network,
        node: Option<Arc<Node>>,
        stop: watch::Sender<bool>,
    ) -> Result<Quorum, RaftError> {
        let OpenedDirectory { state: NodeState { meta, is_stale, is_restored }, lock, wal, state_machine } = opened;
        let id = meta.raft_id();
        // Turn openraft's election timer off in a multi-node cluster, where Ottla runs its own: see
        // `consensus/election.rs`.
        let raft_config = openraft::Config { enable_elect: node.is_none(), ..config.to_openraft_config()? };
        let (published, end_index_at_start, metrics) =
            (state_machine.published(), wal.next_index(), Arc::new(LatencyMetrics::default()));
        let (newest_snapshot, network) =
            (state_machine.newest_snapshot(), network.with_unreadable(Arc::clone(wal.unreadable())));
        let raft = Raft::new(id, Arc::new(raft_config), network, wal.clone(), state_machine)
            .await
            .map_err(|error| RaftError::NotStarted(error.to_string()))?;
        // `ottla-format` may have been lost or repaired. A directory also leaves format 1 only here, so a node that its peers
        // have not admitted can still return to the release that they run.
        let format = format_version::required_for(published.image().metadata_version());
        let format = run_blocking(config, move |config| {
            format_version::raise(&*config.disk, &config.dir, format)?;
            Ok(format_version::check(&*config.disk, &config.dir)?.unwrap_or(format))
        })
        .await?;
        let propose_timeout = Duration::from_millis(config.propose_timeout_ms);
        let proposals = ProposalQueue::spawn(raft.clone(), propose_timeout, Arc::clone(&metrics));
        let (handles, lock) = (RaftHandles { id, raft, wal, proposals, published }, Arc::new(Mutex::new(Some(lock))));
        let scrubber = Scrubber {
            config: Arc::clone(config),
            handles: handles.clone(),
            newest_snapshot,
            state: NodeState { meta: meta.clone(), is_stale: false, is_restored },
            format,
            lock: Arc::downgrade(&lock),
            is_dir_gone: AtomicBool::new(false),
            is_active: tokio::sync::Mutex::new(false),
        };
        Ok(Quorum(Arc::new(Inner {
            handles,
            node,
            stop,
            config: Arc::clone(config),
            end_index_at_start,
            metrics,
            meta,
            was_stale: is_stale,
            was_restored: is_restored,
            stopping: AtomicBool::new(false),
            lock,
            scrubber: Arc::new(scrubber),
        })))
    }

    #[cfg(test)]
    pub(crate) fn raft(&self) -> &Raft {
        &self.0.handles.raft
    }

    /// Makes this node the sole voter of a new quorum, or resumes an existing one. Returns the election's start time
    /// if an election was started.
    async fn initialize(&self) -> Result<Option<Instant>, RaftError> {
        // Check first, because openraft logs an error if an initialized node is initialized again.
        let initialized =
            self.0.handles.raft.is_initialized().await.map_err(|error| RaftError::NotStarted(error.to_string()))?;
        if initialized {
            self.check_single_node()?;
            return self.resume_leadership().await;
        }
        let meta = &self.0.meta;
        let member = Member {
            node_id: meta.node_id,
            directory_id: meta.member_id().to_string(),
            address: None,
            ..Member::default()
        };
        let members: BTreeMap<RaftId, Member> = ordered::map([(self.0.handles.id, member)]);
        let started = Instant::now();
        self.0.handles.raft.initialize(members).await.map_err(|error| RaftError::NotStarted(error.to_string()))?;
        Ok(Some(started))
    }

    /// Fails if the data directory belongs to a multi-node cluster, because this node would wait for the other voters
    /// forever.
    fn check_single_node(&self) -> Result<(), RaftError> {
        let status = self.status();
        let others = status.voters.iter().map(|voter| voter.node_id).filter(|id| *id != self.0.meta.node_id);
        let others: Vec<String> = others.map(|id| id.to_string()).collect();
        if others.is_empty() {
            return Ok(());
        }
        Err(RaftError::Config(format!(
            "the data directory belongs to a cluster that also has the voters {}, but the configuration lists no \
             other node: restore the previous controller.quorum.bootstrap.servers. If those nodes are permanently \
             lost, or this directory is a copy, run `ottla cluster recover`",
            others.join(", ")
        )))
    }

    /// Starts an election and returns its start time. Returns `None` if the node was the leader when it stopped,
    /// because openraft then resumes leadership without an election.
    async fn resume_leadership(&self) -> Result<Option<Instant>, RaftError> {
        let not_started = |fatal: openraft::error::Fatal<RaftId>| RaftError::NotStarted(fatal.to_string());
        let state = self.0.handles.raft.with_raft_state(|state| state.server_state).await.map_err(not_started)?;
        if state == ServerState::Leader {
            return Ok(None);
        }
        let started = Instant::now();
        // This node is the only voter, so there is no need to wait for the election timeout.
        self.0.handles.raft.trigger().elect().await.map_err(not_started)?;
        Ok(Some(started))
    }

    /// Waits until this node is the leader and has applied the first commands of its term, and therefore all earlier
    /// entries too.
    async fn become_controller(&self, election_start: Option<Instant>) -> Result<(), RaftError> {
        let mut metrics = self.0.handles.raft.metrics();
        let running = metrics
            .wait_for(|metrics| metrics.state == ServerState::Leader || metrics.running_state.is_err())
            .await
            .map_err(|error| RaftError::NotStarted(error.to_string()))?
            .running_state
            .clone();
        running.map_err(|fatal| RaftError::NotStarted(fatal.to_string()))?;
        if let Some(started) = election_start {
            self.0.metrics.record_election(started.elapsed());
        }

        let not_started = |error: ProposeError| RaftError::NotStarted(error.to_string());
        let created = Command::ClusterCreated { cluster_id: self.0.meta.cluster_id.clone(), features: BTreeMap::new() };
        let elected = Command::ControllerElected {
            controller_id: self.0.meta.node_id,
            min_insync_replicas: self.0.config.min_insync_replicas,
            unclean_leader_election: self.0.config.unclean_leader_election,
        };
        let upgrade = async {
            // Only a new cluster starts at the latest version. An upgraded one can be rolled back until it is finalized.
            if self.image().cluster_id().is_none() {
                self.propose(Command::RaiseMetadataVersion(MetadataVersion::LATEST)).await?;
            }
            Ok(())
        };
        let (upgraded, created, elected) = tokio::join!(upgrade, self.propose(created), self.propose(elected));
        upgraded.map_err(not_started)?;
        elected.map_err(not_started)?;
        for item in created.map_err(not_started)?.into_items() {
            item.map_err(|rejection| RaftError::NotStarted(rejection.message))?;
        }
        Ok(())
    }
}
