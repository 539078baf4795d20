//! Background checks of a running node against its peers.
//!
//! The node polls the configured nodes, so every node learns every other node's address and log position. Polling also
//! detects the conditions under which the node must stop: its metadata image differs from the cluster's, it has been
//! fenced by `ottla cluster recover`, or it has been removed from the cluster or replaced.

use std::sync::Arc;
use std::time::Duration;

use state::cluster::Removal;
use tokio::time::{Instant, sleep, timeout};

use super::admission::RECOVERY_HINT;
use super::peer_poll::PollRound;
use crate::config::METADATA_DIR;
use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::connection_pool::CallTarget;
use crate::transport::message::{CallError, HandshakeRejected, NodeInfo, Reply, Request};
use crate::types::{is_quorum, node_id};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The poll interval while there is no controller. It is shorter than `POLL_INTERVAL`, because a restarting controller
/// waits for its observers to connect.
const LEADERLESS_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The lack of a controller is first logged after this delay, and then every `OUTAGE_LOG_INTERVAL`.
const OUTAGE_LOG_DELAY: Duration = Duration::from_secs(5);
const OUTAGE_LOG_INTERVAL: Duration = Duration::from_secs(30);
const SAVE_INTERVAL: Duration = Duration::from_millis(250);
/// A node stops after its metadata image has differed from the controller's in this many consecutive comparisons, if no
/// majority shows which image is right.
pub(super) const MISMATCHES_MAX: u32 = 5;

/// The result of comparing this node's metadata image with its peers'.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ImageComparison {
    /// This node's image equals the controller's, or that of a majority of the voters.
    Equal,
    /// Too few peers had applied exactly the same log entries as this node, so the images could not be compared.
    Unknown,
    /// The controller's image differs from this node's, and no majority shows which image is right.
    DiffersFromController,
    /// A majority agrees on another image.
    DiffersFromMajority,
}

/// Polls the peers until this node must stop.
pub(crate) async fn run(node: &Node, handles: &RaftHandles) {
    let (mut mismatches, mut log_outage_at) = (0, Instant::now() + OUTAGE_LOG_DELAY);
    loop {
        let round = node.poll_peers().await;
        for (_, error) in &round.failures {
            if let CallError::HandshakeRejected(HandshakeRejected::Fenced(reason)) = error {
                return node.fail(reason.clone());
            }
        }
        if round.responses.iter().any(|(_, info)| info.removal_of(node.me.node_id).is_some()) {
            node.is_removed.send_replace(true);
            return;
        }
        if is_replaced(node, handles, &round) {
            return node.fail(format!(
                "another data directory with node.id={} has replaced this one in the cluster. This node's files are \
                 unchanged. If the other is no longer in use, restart this node to join again",
                node.me.node_id
            ));
        }
        mismatches = match compare_images(node, handles, &round).await {
            ImageComparison::Equal => 0,
            ImageComparison::Unknown => mismatches,
            ImageComparison::DiffersFromController => mismatches + 1,
            ImageComparison::DiffersFromMajority => MISMATCHES_MAX,
        };
        if mismatches >= MISMATCHES_MAX {
            return node.fail(divergence_message());
        }
        let is_working = node.is_active_controller(handles) || round.has_active_controller();
        node.me.recovery_guard.set_has_controller(is_working);
        if is_working {
            log_outage_at = Instant::now() + OUTAGE_LOG_DELAY;
        } else if Instant::now() >= log_outage_at {
            log_outage_at = Instant::now() + log_outage(node, &round).await;
        }
        let has_controller =
            node.is_active_controller(handles) || round.responses.iter().any(|(_, info)| info.leader.is_some());
        let is_departing = handles.published.image().node_state(node.me.node_id).removal == Some(Removal::Removed);
        sleep(if has_controller && !is_departing { POLL_INTERVAL } else { LEADERLESS_POLL_INTERVAL }).await;
    }
}

/// Whether the controller has dropped this member for a later one of the same node. It then sends no more metadata, and the
/// broker would serve its last image indefinitely.
fn is_replaced(node: &Node, handles: &RaftHandles, round: &PollRound) -> bool {
    let own = node.me.member();
    let has_replaced = |info: &NodeInfo| {
        info.members.values().all(|member| member.directory_id != own.directory_id)
            // After a failover has discarded this node's join, the other may even have the same Raft id.
            && info.members.iter().any(|(id, member)| member.node_id == own.node_id && *id >= handles.id)
    };
    // A node that was formatted again may claim to be the controller beside the real one.
    !node.is_active_controller(handles) && round.has_active_controller() && round.active_controllers().all(has_replaced)
}

/// Logs that there is no controller, unless one that the poll did not include responds. Returns when to check again.
async fn log_outage(node: &Node, round: &PollRound) -> Duration {
    if matches!(timeout(POLL_INTERVAL, node.leader_commit_index()).await, Ok(Ok(_))) {
        return OUTAGE_LOG_DELAY;
    }
    tracing::warn!(
        missing = round.missing().collect::<Vec<_>>().join("; "),
        "the metadata quorum has no active controller, so writes fail: start the missing voters, or {RECOVERY_HINT}"
    );
    OUTAGE_LOG_INTERVAL
}

/// The error message for a node whose image differs from the cluster's.
pub(super) fn divergence_message() -> String {
    format!(
        "this node's metadata differs from the cluster's at the same log entry, probably because a node was once restored from \
         an older copy. This node's files are unchanged. To replace its metadata with the cluster's, move {METADATA_DIR} out \
         of its data directory and start it again"
    )
}

/// Compares this node's metadata image with the images of the voters that have applied exactly the same log entries.
pub(super) async fn compare_images(node: &Node, handles: &RaftHandles, round: &PollRound) -> ImageComparison {
    let index = handles.published.image().applied_index();
    let at_index = |info: &NodeInfo| info.status.applied_index == index;
    let peers: Vec<_> = round.responses.iter().filter(|(_, info)| index > 0 && at_index(info)).collect();
    if peers.is_empty() {
        return ImageComparison::Unknown;
    }
    let Some(own_hash) = node.image_hashes.hash_at(handles, index).await else { return ImageComparison::Unknown };
    let mut hashes = ordered::map([(node.me.node_id, own_hash)]);
    for (peer, _) in peers {
        let request = Request::ImageHash { index };
        let response =
            node.connections.call(CallTarget::Member(peer.member()), request, node.connections.request_timeout).await;
        if let Ok(Reply::ImageHash(Some(hash))) = response.map(|response| response.reply) {
            hashes.insert(peer.node_id, hash);
        }
    }
    let membership = handles.membership();
    let has_majority =
        |hash: &u32| is_quorum(membership.membership().get_joint_config(), |id| hashes.get(&node_id(id)) == Some(hash));
    let controller_hash = node.leader().and_then(|(_, controller)| hashes.get(&controller.node_id));
    match (hashes.values().find(|hash| has_majority(hash)), controller_hash) {
        (Some(hash), _) if *hash != own_hash => ImageComparison::DiffersFromMajority,
        (None, Some(hash)) if *hash != own_hash => ImageComparison::DiffersFromController,
        (None, None) => ImageComparison::Unknown,
        _ => ImageComparison::Equal,
    }
}

/// Saves the peers' log positions whenever they change. Never returns.
pub(crate) async fn save_positions_periodically(node: &Arc<Node>, handles: &RaftHandles) {
    loop {
        node.save_peer_state(handles).await;
        sleep(SAVE_INTERVAL).await;
    }
}
