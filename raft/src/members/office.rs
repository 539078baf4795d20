//! The active controller: whoever leads the quorum keeps the brokers' sessions, and proposes what comes of them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::ServerState;
use protocol::ErrorCode;
use state::cluster::{BrokerRun, Command, Image, MetadataVersion};
use state::liveness::{Heartbeat, LivenessConfig, Sessions, Standing};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::node::Node;
use super::{farewell, lock};
use crate::member::Core;
use crate::types::{Proposal, node_id};

/// Before this node looks again whether it leads.
const PAUSE: Duration = Duration::from_millis(10);

/// How long a client may wait for the slowest broker to follow a change that was made.
const SERVED_TIMEOUT: Duration = Duration::from_secs(1);

/// The sessions, while this node is the active controller.
pub(crate) struct Office {
    liveness: LivenessConfig,
    begun: Instant,
    sessions: Mutex<Option<Sessions>>,
    /// Up to which entry all brokers serve by the log; all there is while this node is not the active controller.
    served: watch::Sender<u64>,
    /// Something was heard that may need a decision.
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

    /// A broker lives. Noted when it is heard, however much the controller has to do.
    pub(super) fn heard(&self, image: &Image, heartbeat: &Heartbeat) -> Result<Standing, ErrorCode> {
        let standing = self.with(|sessions, now_ms| {
            sessions.follow(now_ms, image.applied_index(), image);
            sessions.heard(now_ms, heartbeat)
        });
        self.hint.notify_one();
        standing.unwrap_or(Err(ErrorCode::NOT_CONTROLLER))
    }

    /// A broker's connection broke, and nobody answers where it was.
    pub(super) fn lost(&self, run: BrokerRun, is_refused: bool) {
        self.with(|sessions, now_ms| match is_refused {
            true => sessions.refused(now_ms, run),
            false => sessions.disconnected(now_ms, run),
        });
        self.hint.notify_one();
    }

    /// Waits until all brokers that answer serve by an entry of the log, but not for ever.
    pub(super) async fn until_served(&self, index: u64) {
        let mut served = self.served.subscribe();
        let _ = tokio::time::timeout(SERVED_TIMEOUT, served.wait_for(|served| *served >= index)).await;
    }

    /// For how long each broker has not been heard, while this node is the active controller.
    pub(crate) fn silences(&self) -> BTreeMap<i32, Duration> {
        let silences = self.with(|sessions, _| sessions.silences()).unwrap_or_default();
        silences.into_iter().map(|(id, ms)| (id, Duration::from_millis(ms))).collect()
    }

    fn decide(&self, image: &Image) -> Vec<Command> {
        let commands = self.with(|sessions, now_ms| {
            sessions.follow(now_ms, image.applied_index(), image);
            sessions.decide(now_ms)
        });
        commands.unwrap_or_default()
    }

    fn enter(&self, image: &Image, replaced: Option<i32>) {
        let sessions = Sessions::new(self.now_ms(), self.liveness, image.applied_index(), image, replaced);
        let mut current = lock(&self.sessions);
        self.served.send_replace(sessions.served_index());
        *current = Some(sessions);
    }

    fn leave(&self) {
        let mut current = lock(&self.sessions);
        *current = None;
        self.served.send_replace(u64::MAX);
    }

    fn with<T>(&self, work: impl FnOnce(&mut Sessions, u64) -> T) -> Option<T> {
        let mut sessions = lock(&self.sessions);
        // Read while they are locked: it must not go back from one call to the next.
        let now_ms = self.now_ms();
        let sessions = sessions.as_mut()?;
        let result = work(sessions, now_ms);
        let served = sessions.served_index();
        self.served.send_if_modified(|before| std::mem::replace(before, served) != served);
        Some(result)
    }

    fn now_ms(&self) -> u64 {
        self.begun.elapsed().as_millis() as u64
    }
}

/// Takes office whenever this node is elected.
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

/// Does what a controller does. Ends when this node turns out not to lead.
async fn rule(node: &Arc<Node>, core: &Core) {
    let replaced = core.published.image().controller_id().filter(|id| *id != node.me.node_id);
    if !announce(node, core).await {
        return;
    }
    tracing::info!(replaced, "this node is the active controller");
    node.office.enter(&core.published.image(), replaced);
    farewell::look_for_all(node, core);
    // Of the time between two looks no more than a heartbeat interval counts, so look more often.
    let mut interval = tokio::time::interval(node.office.heartbeat_interval().max(Duration::from_millis(2)) / 2);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = interval.tick() => {}
            () = node.office.hint.notified() => {}
        }
        // Without a majority nobody was heard, and what is proposed now would come true long after.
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
            // Each finds what the one before it left, whichever that is.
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

/// Tells all nodes. When it is applied here, so is everything before it.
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
