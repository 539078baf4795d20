//! The active controller. The quorum leader tracks broker sessions and proposes the resulting state changes, such as
//! fencing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::ServerState;
use protocol::ErrorCode;
use state::cluster::{BrokerIncarnation, Command, Image, MetadataVersion};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat, LivenessConfig, Sessions};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::node::Node;
use super::{farewell, lock};
use crate::member::Core;
use crate::types::{Proposal, node_id};

/// The delay before checking leadership again.
const PAUSE: Duration = Duration::from_millis(10);

/// The maximum time that a client's request waits for the slowest broker to apply a change.
const SERVED_TIMEOUT: Duration = Duration::from_secs(1);

/// The broker sessions, present while this node is the active controller.
pub(crate) struct Office {
    liveness: LivenessConfig,
    begun: Instant,
    sessions: Mutex<Option<Sessions>>,
    /// The log index that all brokers have applied; `u64::MAX` while this node is not the active controller.
    served: watch::Sender<u64>,
    /// Notified after a heartbeat or a disconnect that may require a decision.
    hint: Notify,
}

impl Office {
    pub(super) fn new(liveness: LivenessConfig) -> Office {
        let served = watch::Sender::new(u64::MAX);
        Office { liveness, begun: Instant::now(), sessions: Mutex::default(), served, hint: Notify::new() }
    }

    pub(super) fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.liveness.heartbeat_interval_ms)
    }

    /// Records a broker heartbeat immediately, regardless of the controller's backlog.
    pub(super) fn heard(&self, image: &Image, heartbeat: &Heartbeat) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let standing = self.with(|sessions, now_ms| {
            sessions.on_image(now_ms, image.applied_index(), image);
            sessions.on_heartbeat(now_ms, heartbeat)
        });
        self.hint.notify_one();
        standing.unwrap_or(Err(ErrorCode::NOT_CONTROLLER))
    }

    /// Records that a broker's connection closed and the broker did not respond to a probe.
    pub(super) fn lost(&self, run: BrokerIncarnation, is_refused: bool) {
        self.with(|sessions, now_ms| match is_refused {
            true => sessions.on_connection_refused(now_ms, run),
            false => sessions.on_disconnected(now_ms, run),
        });
        self.hint.notify_one();
    }

    /// Waits until all responsive brokers have applied the entry at `index`, for at most `SERVED_TIMEOUT`.
    pub(super) async fn until_served(&self, index: u64) {
        let mut served = self.served.subscribe();
        let _ = tokio::time::timeout(SERVED_TIMEOUT, served.wait_for(|served| *served >= index)).await;
    }

    /// The time since each broker's last heartbeat; empty unless this node is the active controller.
    pub(crate) fn silences(&self) -> BTreeMap<i32, Duration> {
        let silences = self.with(|sessions, _| sessions.heartbeat_ages_ms()).unwrap_or_default();
        silences.into_iter().map(|(id, ms)| (id, Duration::from_millis(ms))).collect()
    }

    fn decide(&self, image: &Image) -> Vec<Command> {
        let commands = self.with(|sessions, now_ms| {
            sessions.on_image(now_ms, image.applied_index(), image);
            sessions.poll_commands(now_ms)
        });
        commands.unwrap_or_default()
    }

    fn enter(&self, image: &Image, replaced: Option<i32>) {
        let sessions = Sessions::new(self.now_ms(), self.liveness, image.applied_index(), image, replaced);
        let mut current = lock(&self.sessions);
        self.served.send_replace(sessions.min_applied_index());
        *current = Some(sessions);
    }

    fn leave(&self) {
        let mut current = lock(&self.sessions);
        *current = None;
        self.served.send_replace(u64::MAX);
    }

    fn with<T>(&self, work: impl FnOnce(&mut Sessions, u64) -> T) -> Option<T> {
        let mut sessions = lock(&self.sessions);
        // Read the clock under the lock, so that it is monotonic across calls.
        let now_ms = self.now_ms();
        let sessions = sessions.as_mut()?;
        let result = work(sessions, now_ms);
        let served = sessions.min_applied_index();
        self.served.send_if_modified(|before| std::mem::replace(before, served) != served);
        Some(result)
    }

    fn now_ms(&self) -> u64 {
        self.begun.elapsed().as_millis() as u64
    }
}

/// Runs the active controller whenever this node is the leader.
pub(super) async fn run(node: Arc<Node>, core: Core, mut stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            let mut metrics = core.raft.metrics();
            let elected = metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await;
            let Ok(leader) = elected.map(|metrics| metrics.vote.leader_id) else { return };
            let deposed =
                metrics.wait_for(|metrics| metrics.state != ServerState::Leader || metrics.vote.leader_id != leader);
            tokio::select! {
                _ = deposed => {}
                () = rule(&node, &core) => {}
            }
            node.office.leave();
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

/// The active controller's main loop. Returns if this node turns out not to be the leader.
async fn rule(node: &Arc<Node>, core: &Core) {
    let replaced = core.published.image().controller_id().filter(|id| *id != node.me.node_id);
    if !announce(node, core).await {
        return;
    }
    tracing::info!(replaced, "this node is the active controller");
    node.office.enter(&core.published.image(), replaced);
    farewell::look_for_all(node, core);
    // At most one heartbeat interval is counted between two checks, so check more often than that.
    let mut interval = tokio::time::interval(node.office.heartbeat_interval().max(Duration::from_millis(2)) / 2);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = interval.tick() => {}
            () = node.office.hint.notified() => {}
        }
        // Without a majority, heartbeats may not be reaching this node, and a proposal could commit long after it
        // became obsolete.
        if !node.is_in_office(core) {
            continue;
        }
        if let Some(command) = version_upgrade(node, core)
            && core.proposals.propose(command).await.is_ok()
        {
            tracing::info!(version = core.published.image().metadata_version().0, "metadata version raised");
        }
        for command in node.office.decide(&core.published.image()) {
            log_decision(&command);
            let proposals = core.proposals.clone();
            // The commands are valid in any order.
            tokio::spawn(async move { proposals.propose(command).await });
        }
    }
}

/// Logs a change of a broker's state that the controller is about to propose.
fn log_decision(command: &Command) {
    let (run, action) = match command {
        Command::FenceBroker(run) => (run, "fencing broker: its session expired, or it asked to be fenced"),
        Command::UnfenceBroker(run) => (run, "unfencing broker: it has caught up with the metadata log"),
        Command::StopBroker(run) => (run, "starting the controlled shutdown of a broker"),
        _ => return,
    };
    tracing::info!(broker_id = run.broker_id, broker_epoch = run.broker_epoch, "{action}");
}

/// Commits `ControllerElected`. Once that is applied locally, so are all earlier entries.
async fn announce(node: &Node, core: &Core) -> bool {
    let mut commands = Vec::new();
    if let (None, Some(cluster_id)) = (core.published.image().cluster_id(), node.cluster_id()) {
        commands.push(Command::ClusterCreated { cluster_id: cluster_id.clone(), features: BTreeMap::new() });
    }
    commands.extend(version_upgrade(node, core));
    commands.push(Command::ControllerElected {
        controller_id: node_id(core.id),
        min_insync_replicas: node.min_insync_replicas,
        unclean_leader_election: node.unclean_leader_election,
    });
    core.raft.client_write(Proposal(commands.into())).await.is_ok()
}

/// The command that raises the metadata version, once every member has announced support for a newer one.
fn version_upgrade(node: &Node, core: &Core) -> Option<Command> {
    let current = core.published.image().metadata_version();
    if current >= MetadataVersion::LATEST {
        return None;
    }
    let membership = core.membership();
    let others = membership.nodes().filter(|(id, _)| **id != core.id);
    let supported = others.map(|(_, member)| node.connections.metadata_version(member));
    let supported = supported.fold(MetadataVersion::LATEST, Ord::min);
    (supported > current).then_some(Command::RaiseMetadataVersion(supported))
}
