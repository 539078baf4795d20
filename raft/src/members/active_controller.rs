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

use super::failure_detector;
use super::node::Node;
use crate::handles::RaftHandles;
use crate::mutex::lock;
use crate::types::{Proposal, node_id};

/// The delay before checking leadership again.
const LEADERSHIP_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The maximum time that a client's request waits for the slowest broker to apply a change.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The broker sessions, present while this node is the active controller.
pub(crate) struct ActiveController {
    liveness: LivenessConfig,
    started: Instant,
    sessions: Mutex<Option<Sessions>>,
    /// The log index that all brokers have applied; `u64::MAX` while this node is not the active controller.
    propagated: watch::Sender<u64>,
    /// Notified after a heartbeat or a disconnect that may require a decision.
    wakeup: Notify,
}

impl ActiveController {
    pub(super) fn new(liveness: LivenessConfig) -> ActiveController {
        let propagated = watch::Sender::new(u64::MAX);
        ActiveController {
            liveness,
            started: Instant::now(),
            sessions: Mutex::default(),
            propagated,
            wakeup: Notify::new(),
        }
    }

    pub(super) fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.liveness.heartbeat_interval_ms)
    }

    /// Records a broker heartbeat immediately, regardless of the controller's backlog.
    pub(super) fn record_heartbeat(
        &self,
        image: &Image,
        heartbeat: &Heartbeat,
    ) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let response = self.with_sessions(|sessions, now_ms| {
            sessions.on_image(now_ms, image.applied_index(), image);
            sessions.on_heartbeat(now_ms, heartbeat)
        });
        self.wakeup.notify_one();
        response.unwrap_or(Err(ErrorCode::NOT_CONTROLLER))
    }

    /// Records that a broker's connection closed and the broker did not respond to a probe.
    pub(super) fn record_disconnect(&self, incarnation: BrokerIncarnation, is_refused: bool) {
        self.with_sessions(|sessions, now_ms| match is_refused {
            true => sessions.on_connection_refused(now_ms, incarnation),
            false => sessions.on_disconnected(now_ms, incarnation),
        });
        self.wakeup.notify_one();
    }

    /// Waits until all responsive brokers have applied the entry at `index`, for at most `PROPAGATION_TIMEOUT`.
    pub(super) async fn wait_for_propagation(&self, index: u64) {
        let mut propagated = self.propagated.subscribe();
        let _ = tokio::time::timeout(PROPAGATION_TIMEOUT, propagated.wait_for(|propagated| *propagated >= index)).await;
    }

    /// The time since each broker's last heartbeat; empty unless this node is the active controller.
    pub(crate) fn idle_times(&self) -> BTreeMap<i32, Duration> {
        let idle_times = self.with_sessions(|sessions, _| sessions.heartbeat_ages_ms()).unwrap_or_default();
        idle_times.into_iter().map(|(id, ms)| (id, Duration::from_millis(ms))).collect()
    }

    fn decide(&self, image: &Image) -> Vec<Command> {
        let commands = self.with_sessions(|sessions, now_ms| {
            sessions.on_image(now_ms, image.applied_index(), image);
            sessions.poll_commands(now_ms)
        });
        commands.unwrap_or_default()
    }

    fn activate(&self, image: &Image, replaced: Option<i32>) {
        let sessions = Sessions::new(self.now_ms(), self.liveness, image.applied_index(), image, replaced);
        let mut current = lock(&self.sessions);
        self.propagated.send_replace(sessions.min_applied_index());
        *current = Some(sessions);
    }

    fn deactivate(&self) {
        let mut current = lock(&self.sessions);
        *current = None;
        self.propagated.send_replace(u64::MAX);
    }

    fn with_sessions<T>(&self, work: impl FnOnce(&mut Sessions, u64) -> T) -> Option<T> {
        let mut sessions = lock(&self.sessions);
        // Read the clock under the lock, so that it is monotonic across calls.
        let now_ms = self.now_ms();
        let sessions = sessions.as_mut()?;
        let result = work(sessions, now_ms);
        let propagated = sessions.min_applied_index();
        self.propagated.send_if_modified(|before| std::mem::replace(before, propagated) != propagated);
        Some(result)
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }
}

/// Runs the active controller whenever this node is the leader.
pub(super) async fn run(node: Arc<Node>, core: RaftHandles, mut stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            let mut metrics = core.raft.metrics();
            let elected = metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await;
            let Ok(leader) = elected.map(|metrics| metrics.vote.leader_id) else { return };
            let deposed =
                metrics.wait_for(|metrics| metrics.state != ServerState::Leader || metrics.vote.leader_id != leader);
            tokio::select! {
                _ = deposed => {}
                () = controller_loop(&node, &core) => {}
            }
            node.controller.deactivate();
            tokio::time::sleep(LEADERSHIP_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

/// The active controller's main loop. Returns if this node turns out not to be the leader.
async fn controller_loop(node: &Arc<Node>, core: &RaftHandles) {
    let replaced = core.published.image().controller_id().filter(|id| *id != node.me.node_id);
    if !announce_election(node, core).await {
        return;
    }
    tracing::info!(replaced, "this node is the active controller");
    node.controller.activate(&core.published.image(), replaced);
    failure_detector::probe_all_members(node, core);
    // At most one heartbeat interval is counted between two checks, so check more often than that.
    let mut interval = tokio::time::interval(node.controller.heartbeat_interval().max(Duration::from_millis(2)) / 2);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = interval.tick() => {}
            () = node.controller.wakeup.notified() => {}
        }
        // Without a majority, heartbeats may not be reaching this node, and a proposal could commit long after it
        // became obsolete.
        if !node.is_active_controller(core) {
            continue;
        }
        if let Some(command) = version_upgrade(node, core)
            && core.proposals.propose(command).await.is_ok()
        {
            tracing::info!(version = core.published.image().metadata_version().0, "metadata version raised");
        }
        for command in node.controller.decide(&core.published.image()) {
            log_decision(&command);
            let proposals = core.proposals.clone();
            // The commands are valid in any order.
            tokio::spawn(async move { proposals.propose(command).await });
        }
    }
}

/// Logs a change of a broker's state that the controller is about to propose.
fn log_decision(command: &Command) {
    let (incarnation, action) = match command {
        Command::FenceBroker(incarnation) => {
            (incarnation, "fencing broker: its session expired, or it asked to be fenced")
        }
        Command::UnfenceBroker(incarnation) => {
            (incarnation, "unfencing broker: it has caught up with the metadata log")
        }
        Command::StopBroker(incarnation) => (incarnation, "starting the controlled shutdown of a broker"),
        _ => return,
    };
    tracing::info!(broker_id = incarnation.broker_id, broker_epoch = incarnation.broker_epoch, "{action}");
}

/// Commits `ControllerElected`. Once that is applied locally, so are all earlier entries.
async fn announce_election(node: &Node, core: &RaftHandles) -> bool {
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
fn version_upgrade(node: &Node, core: &RaftHandles) -> Option<Command> {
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
