//! The active controller. The quorum leader tracks broker sessions and proposes the resulting state changes, such as
//! fencing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use state::cluster::{Command, MetadataVersion};
use tokio::sync::watch;

use crate::failure_detector;
use crate::handles::RaftHandles;
use crate::node::Node;
use crate::types::{Proposal, node_id};

/// The pause after the controller loop ends, before checking again whether this node is the leader.
const LEADERSHIP_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Runs the active controller whenever this node is the leader.
pub(crate) async fn run(node: Arc<Node>, handles: RaftHandles, mut stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            let mut metrics = handles.raft.metrics();
            let elected = metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await;
            let Ok(leader) = elected.map(|metrics| metrics.vote.leader_id) else { return };
            let deposed =
                metrics.wait_for(|metrics| metrics.state != ServerState::Leader || metrics.vote.leader_id != leader);
            tokio::select! {
                _ = deposed => {}
                () = controller_loop(&node, &handles) => {}
            }
            node.broker_sessions.deactivate();
            tokio::time::sleep(LEADERSHIP_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

/// The active controller's main loop. Returns if this node turns out not to be the leader.
async fn controller_loop(node: &Arc<Node>, handles: &RaftHandles) {
    let previous_controller_id = handles.published.image().controller_id().filter(|id| *id != node.me.node_id);
    if !announce_election(node, handles).await {
        return;
    }
    tracing::info!(replaced = previous_controller_id, "this node is the active controller");
    node.broker_sessions.activate(&handles.published.image(), previous_controller_id);
    failure_detector::probe_all_members(node, handles);
    // Check the broker sessions twice per heartbeat interval. The clock that times out sessions advances by at most one
    // heartbeat interval per check, so with less frequent checks it would fall behind real time.
    let mut interval =
        tokio::time::interval(node.broker_sessions.heartbeat_interval().max(Duration::from_millis(2)) / 2);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = interval.tick() => {}
            () = node.broker_sessions.changed() => {}
        }
        // Propose nothing while this node is out of contact with a majority of voters: broker heartbeats may not be
        // reaching it either, and a proposal could commit long after it became obsolete.
        if !node.is_active_controller(handles) {
            continue;
        }
        for command in node.broker_sessions.poll_commands(&handles.published.image()) {
            log_decision(&command);
            let proposals = handles.proposals.clone();
            // The commands are valid in any order, so they are proposed concurrently.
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

/// Commits a `ControllerElected` command. Once this node has applied that command, it has also applied all earlier log
/// entries.
async fn announce_election(node: &Node, handles: &RaftHandles) -> bool {
    let mut commands = Vec::new();
    if let (None, Some(cluster_id)) = (handles.published.image().cluster_id(), node.cluster_id()) {
        commands.push(Command::ClusterCreated { cluster_id: cluster_id.clone(), features: BTreeMap::new() });
        commands.push(Command::RaiseMetadataVersion(initial_version(node, handles)));
    }
    commands.push(Command::ControllerElected {
        controller_id: node_id(handles.id),
        min_insync_replicas: node.min_insync_replicas,
        unclean_leader_election: node.unclean_leader_election,
    });
    handles.raft.client_write(Proposal(commands.into())).await.is_ok()
}

/// The metadata version of a new cluster: the latest that its members support. A member that has not
/// connected yet is assumed to run this release. Later, the version rises only when an upgrade is finalized.
fn initial_version(node: &Node, handles: &RaftHandles) -> MetadataVersion {
    let membership = handles.membership();
    let announced = membership.nodes().filter_map(|(_, member)| node.connections.announced_metadata_version(member));
    announced.fold(MetadataVersion::LATEST, Ord::min)
}
