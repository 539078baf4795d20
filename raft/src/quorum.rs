//! The quorum as a broker sees it.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::ServerState;
use protocol::{ErrorCode, Uuid};
use state::cluster::{Applied, Command, Image, MetadataVersion};
use state::liveness::{Heartbeat, Standing};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::{Members, QuorumConfig};
use crate::directory::{self, Lock, Opened, with_config};
use crate::error::{ProposeError, RaftError};
use crate::first_users;
use crate::measures::{Measures, QuorumTotals};
use crate::member::Core;
use crate::members::{Admitted, Node};
use crate::meta_properties::MetaProperties;
use crate::network::{Network, NoPeers, Transport};
use crate::node_state::NodeState;
use crate::proposals::Proposals;
use crate::status::QuorumStatus;
use crate::types::{Member, Raft, RaftId, node_id};

/// How long a start may take: generous, because a disk may be slow and the log long.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a stop waits for a change of the voters that is under way: it takes a few flushes.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// One member of the metadata quorum. Clones are the same member.
#[derive(Clone)]
pub struct Quorum(Arc<Inner>);

struct Inner {
    core: Core,
    /// The way to the others; a node that is alone has none.
    node: Option<Arc<Node>>,
    /// Ends what listens and calls when it is sent or dropped.
    stop: watch::Sender<bool>,
    config: Arc<QuorumConfig>,
    /// Where the log ended when it was opened.
    opened_end: u64,
    measures: Arc<Measures>,
    meta: MetaProperties,
    was_stale: bool,
    was_restored: bool,
    stopping: AtomicBool,
    /// Keeps other processes out of the directory until everything is on disk.
    lock: Mutex<Option<Lock>>,
}

impl Quorum {
    /// Opens the data directory, or formats it, and takes part.
    ///
    /// When it returns, somebody leads, and [`Quorum::image`] holds everything that was acknowledged before. A node that is
    /// alone leads itself, at once; one of several waits for a majority, for as long as that takes.
    pub async fn start(mut config: QuorumConfig) -> Result<Quorum, RaftError> {
        config.check_node_id()?;
        match config.members.take() {
            None => Quorum::start_alone(config).await,
            Some(members) => Quorum::start_among(config, members).await,
        }
    }

    async fn start_alone(config: QuorumConfig) -> Result<Quorum, RaftError> {
        let config = Arc::new(config);
        let quorum = Quorum::open_shared(&config, Arc::new(NoPeers)).await?;
        let standing_since = quorum.initialize().await?;
        match tokio::time::timeout(START_TIMEOUT, quorum.take_office(standing_since)).await {
            Ok(result) => result?,
            Err(_) => {
                let reason = format!("no leader was elected within {} s", START_TIMEOUT.as_secs());
                return Err(RaftError::NotStarted(reason));
            }
        }
        quorum.take_in_first_users(&config, true).await?;
        if quorum.0.was_stale || quorum.0.was_restored {
            quorum.write_state(false).await?;
        }
        Ok(quorum)
    }

    async fn start_among(config: QuorumConfig, members: Members) -> Result<Quorum, RaftError> {
        let config = Arc::new(config);
        let (stop, stopped) = watch::channel(false);
        let found = with_config(&config, directory::find).await?;
        let node = Node::listen(&config, members, found.as_ref(), &stopped).await?;
        let Admitted { opened, founds, is_original } = node.start_up(&config, found.is_some()).await?;
        let quorum = Quorum::run(&config, opened, node.network(), Some(Arc::clone(&node)), stop).await?;
        let core = &quorum.0.core;
        node.take_part(core.clone(), &stopped);
        let started = async {
            if let Some(voters) = founds {
                core.raft.initialize(voters).await.map_err(RaftError::not_started)?;
            }
            node.catch_up(core).await?;
            // Always written, so that the file has a new identity: an older copy that overwrites it in place is then detected.
            quorum.write_state(quorum.0.was_restored).await?;
            node.mark_intact();
            // A node that joins a cluster has no say in who its users are.
            quorum.take_in_first_users(&config, is_original).await
        };
        if let Err(error) = started.await {
            quorum.shutdown().await;
            return Err(error);
        }
        Ok(quorum)
    }

    /// Whether the data directory is a restored copy, so that its partitions may lack acknowledged records. It stays so across
    /// restarts until [`Quorum::restore_reported`].
    pub fn was_restored(&self) -> bool {
        self.0.was_restored && !self.is_alone()
    }

    /// The controller has been informed that this node's partitions may lack records.
    ///
    /// # Errors
    /// The disk's.
    pub async fn restore_reported(&self) -> Result<(), RaftError> {
        if self.was_restored() { self.write_state(false).await } else { Ok(()) }
    }

    /// Records that the metadata log is up to date.
    async fn write_state(&self, is_restored: bool) -> Result<(), RaftError> {
        let state = NodeState { meta: self.0.meta.clone(), is_stale: false, is_restored };
        with_config(&self.0.config, move |config| state.write(&*config.disk, &config.dir)).await
    }

    /// The cluster as of the last command applied. Lock-free; hold it for one request, not longer.
    pub fn image(&self) -> Arc<Image> {
        self.0.core.published.image()
    }

    /// The same, for whoever must act on changes. Skips images that were replaced before anybody looked.
    pub fn watch_image(&self) -> watch::Receiver<Arc<Image>> {
        self.0.core.published.subscribe()
    }

    /// Does what a command asks, for all members.
    ///
    /// It goes to the leader, from whichever node, and waits for another where there is none. When it returns `Ok`, the
    /// command is durable and [`Quorum::image`] shows what came of it; whether its
    /// preconditions held is in the outcome. Dropping the future does not take the command back.
    pub async fn propose(&self, command: Command) -> Result<Applied, ProposeError> {
        match &self.0.node {
            None => self.0.core.proposals.propose(command).await.map(|done| done.applied),
            Some(node) => node.propose(command).await,
        }
    }

    /// Tells the active controller, wherever it is, that this broker lives. The answer comes within a heartbeat interval.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH or BROKER_ID_NOT_REGISTERED: the broker has to register. NOT_CONTROLLER or REQUEST_TIMED_OUT:
    /// no controller that has a majority behind it answered in time.
    pub async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<Standing, ErrorCode> {
        if let Some(node) = &self.0.node {
            return node.heartbeat(heartbeat).await;
        }
        let run = heartbeat.run;
        let image = self.image();
        let broker = image.broker(run.broker_id).ok_or(ErrorCode::BROKER_ID_NOT_REGISTERED)?;
        if broker.epoch != run.broker_epoch {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        Ok(Standing { is_caught_up: true, is_fenced: broker.fenced, may_stop: true })
    }

    /// Whether this node has a quorum of its own: it needs no heartbeats, and nobody can take its place.
    pub fn is_alone(&self) -> bool {
        self.0.node.is_none()
    }

    /// The last entry of the metadata log that [`Quorum::image`] holds. An image knows its own
    /// ([`Image::applied_index`]), wherever it came from.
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

    /// The leader of the quorum, which is the controller, if there is one.
    pub fn leader_id(&self) -> Option<i32> {
        self.0.core.raft.metrics().borrow().current_leader.map(node_id)
    }

    /// Whether this node is the active controller: it leads, and a majority has said so a short while ago.
    pub fn is_controller(&self) -> bool {
        match &self.0.node {
            None => self.leader_id() == Some(self.0.meta.node_id),
            Some(node) => node.is_in_office(&self.0.core),
        }
    }

    /// For how long the active controller has not heard each broker. Nothing unless it is this node, nor of brokers
    /// that were gone before it was elected.
    pub fn silences(&self) -> BTreeMap<i32, Duration> {
        self.0.node.as_ref().map(|node| node.office.silences()).unwrap_or_default()
    }

    /// Where the quorum stands.
    pub fn status(&self) -> QuorumStatus {
        QuorumStatus::of(&self.0.core.raft.metrics().borrow())
    }

    /// The quorum as its leader sees it, on any node. `None` if no active controller responds.
    pub async fn describe(&self) -> Option<crate::QuorumDescription> {
        match &self.0.node {
            None => Some(crate::QuorumDescription::of(&self.0.core, &BTreeMap::new())),
            Some(node) => node.describe(&self.0.core).await,
        }
    }

    /// What this node did since it started.
    pub fn totals(&self) -> QuorumTotals {
        let appended = self.0.core.wal.end().saturating_sub(self.0.opened_end);
        self.0.measures.totals(appended, self.0.core.published.applied_at_ms())
    }

    /// Waits until the quorum cannot go on, as after a failed write, and says why; forever if it is shut down.
    ///
    /// Nothing it was told is lost, but nothing more is accepted: the process must end with an error, so that
    /// somebody looks at the disk and a new start reads back what is durable.
    pub fn failed(&self) -> impl Future<Output = String> + Send + use<> {
        let inner = Arc::clone(&self.0);
        async move {
            let mut metrics = inner.core.raft.metrics();
            let core_failed = async {
                match metrics.wait_for(|metrics| metrics.running_state.is_err()).await {
                    Ok(metrics) => metrics.running_state.as_ref().err().map(ToString::to_string).unwrap_or_default(),
                    Err(_) => "no cause was reported".to_owned(),
                }
            };
            let reason = match &inner.node {
                None => core_failed.await,
                Some(node) => tokio::select! {
                    reason = core_failed => reason,
                    reason = node.failed() => reason,
                },
            };
            if inner.stopping.load(Ordering::Acquire) {
                std::future::pending::<()>().await;
            }
            reason
        }
    }

    /// Stops, and waits until everything is on disk. Proposals under way are answered with
    /// [`ProposeError::Stopped`]. May be called again.
    pub async fn shutdown(&self) {
        self.complete_change().await;
        self.0.stopping.store(true, Ordering::Release);
        // The others notice that nobody listens any more, and elect another if this node led.
        self.0.stop.send_replace(true);
        if let Some(node) = &self.0.node {
            node.close();
        }
        if let Err(error) = self.0.core.raft.shutdown().await {
            tracing::warn!(%error, "the metadata quorum did not stop cleanly");
        }
        if let Err(error) = self.0.core.wal.flush().await {
            tracing::warn!(%error, "failed to flush the metadata log");
        }
        let holds_lock = self.0.lock.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        if let Some(node) = self.0.node.as_ref().filter(|_| holds_lock) {
            node.save_positions(&self.0.core).await;
        }
        drop(self.0.lock.lock().unwrap_or_else(PoisonError::into_inner).take());
    }

    /// While the voters change, those of before are needed as well: who left in the middle of it would keep the others from
    /// electing anybody until it is back.
    async fn complete_change(&self) {
        let mut metrics = self.0.core.raft.metrics();
        let complete = metrics.wait_for(|metrics| metrics.membership_config.membership().get_joint_config().len() < 2);
        let _ = tokio::time::timeout(CHANGE_TIMEOUT, complete).await;
    }

    #[cfg(test)]
    pub(crate) async fn open(config: QuorumConfig, transport: Arc<dyn Transport>) -> Result<Quorum, RaftError> {
        Quorum::open_shared(&Arc::new(config), transport).await
    }

    async fn open_shared(config: &Arc<QuorumConfig>, transport: Arc<dyn Transport>) -> Result<Quorum, RaftError> {
        let opened = with_config(config, Opened::open).await?;
        let network = Network::new(transport, Arc::default());
        Quorum::run(config, opened, network, None, watch::Sender::new(false)).await
    }

    /// Tells the cluster of the users that this directory was formatted with, if it is this node's to say.
    async fn take_in_first_users(&self, config: &Arc<QuorumConfig>, is_ours: bool) -> Result<(), RaftError> {
        let users = with_config(config, first_users::read).await?;
        if users.is_empty() {
            return Ok(());
        }
        let unknown = first_users::unknown(users, &self.image());
        if is_ours && !unknown.is_empty() {
            let done = self.propose(Command::AlterScramCredentials(unknown)).await;
            for item in done.map_err(|error| RaftError::NotStarted(error.to_string()))?.into_items() {
                item.map_err(|refusal| RaftError::NotStarted(refusal.message))?;
            }
        }
        with_config(config, first_users::forget).await
    }

    async fn run(
        config: &Arc<QuorumConfig>,
        opened: Opened,
        network: Network,
        node: Option<Arc<Node>>,
        stop: watch::Sender<bool>,
    ) -> Result<Quorum, RaftError> {
        let Opened { state: NodeState { meta, is_stale, is_restored }, lock, wal, machine } = opened;
        let id = meta.raft_id();
        // A node of a cluster runs its own election timer: see `members/election.rs`.
        let raft_config = openraft::Config { enable_elect: node.is_none(), ..config.openraft()? };
        let (published, opened_end, measures) = (machine.published(), wal.end(), Arc::new(Measures::default()));
        let raft = Raft::new(id, Arc::new(raft_config), network, wal.clone(), machine)
            .await
            .map_err(|error| RaftError::NotStarted(error.to_string()))?;
        let propose_timeout = Duration::from_millis(config.propose_timeout_ms);
        let proposals = Proposals::spawn(raft.clone(), propose_timeout, Arc::clone(&measures));
        Ok(Quorum(Arc::new(Inner {
            core: Core { id, raft, wal, proposals, published },
            node,
            stop,
            config: Arc::clone(config),
            opened_end,
            measures,
            meta,
            was_stale: is_stale,
            was_restored: is_restored,
            stopping: AtomicBool::new(false),
            lock: Mutex::new(Some(lock)),
        })))
    }

    #[cfg(test)]
    pub(crate) fn raft(&self) -> &Raft {
        &self.0.core.raft
    }

    /// Makes this node the only voter of a quorum that has none yet. Answers since when it stands for election, if so.
    async fn initialize(&self) -> Result<Option<Instant>, RaftError> {
        // Asked all the same, openraft writes an error to the log at every start but the first.
        let initialized =
            self.0.core.raft.is_initialized().await.map_err(|error| RaftError::NotStarted(error.to_string()))?;
        if initialized {
            self.check_alone()?;
            return self.return_to_office().await;
        }
        let meta = &self.0.meta;
        let member = Member { node_id: meta.node_id, directory_id: meta.member_id().to_string(), address: None };
        let members: BTreeMap<RaftId, Member> = BTreeMap::from([(self.0.core.id, member)]);
        let begun = Instant::now();
        self.0.core.raft.initialize(members).await.map_err(|error| RaftError::NotStarted(error.to_string()))?;
        Ok(Some(begun))
    }

    /// A directory of several nodes would wait for the others in vain.
    fn check_alone(&self) -> Result<(), RaftError> {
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

    /// Stands for election, unless the last run ended in office: then openraft goes on where it was.
    async fn return_to_office(&self) -> Result<Option<Instant>, RaftError> {
        let not_started = |fatal: openraft::error::Fatal<RaftId>| RaftError::NotStarted(fatal.to_string());
        let state = self.0.core.raft.with_raft_state(|state| state.server_state).await.map_err(not_started)?;
        if state == ServerState::Leader {
            return Ok(None);
        }
        let begun = Instant::now();
        // Nobody else votes here, so there is nobody to wait for.
        self.0.core.raft.trigger().elect().await.map_err(not_started)?;
        Ok(Some(begun))
    }

    /// Waits until this node leads, and until its first command is applied: everything before it is, then, too.
    async fn take_office(&self, standing_since: Option<Instant>) -> Result<(), RaftError> {
        let mut metrics = self.0.core.raft.metrics();
        let running = metrics
            .wait_for(|metrics| metrics.state == ServerState::Leader || metrics.running_state.is_err())
            .await
            .map_err(|error| RaftError::NotStarted(error.to_string()))?
            .running_state
            .clone();
        running.map_err(|fatal| RaftError::NotStarted(fatal.to_string()))?;
        if let Some(begun) = standing_since {
            self.0.measures.elected(begun.elapsed());
        }

        let not_started = |error: ProposeError| RaftError::NotStarted(error.to_string());
        let created = Command::ClusterCreated { cluster_id: self.0.meta.cluster_id.clone(), features: BTreeMap::new() };
        let elected = Command::ControllerElected {
            controller_id: self.0.meta.node_id,
            min_insync_replicas: self.0.config.min_insync_replicas,
            unclean_leader_election: self.0.config.unclean_leader_election,
        };
        let upgrade = async {
            // Observers may run an older release, and only a controller that is connected to them can tell.
            if self.image().metadata_version() < MetadataVersion::LATEST && self.status().observers.is_empty() {
                self.propose(Command::RaiseMetadataVersion(MetadataVersion::LATEST)).await?;
            }
            Ok(())
        };
        let (created, upgraded, elected) = tokio::join!(self.propose(created), upgrade, self.propose(elected));
        upgraded.map_err(not_started)?;
        elected.map_err(not_started)?;
        for item in created.map_err(not_started)?.into_items() {
            item.map_err(|refusal| RaftError::NotStarted(refusal.message))?;
        }
        Ok(())
    }
}
