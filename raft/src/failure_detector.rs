//! Fast failure detection: a closed connection reveals a process exit long before any timeout.
//!
//! When a peer's connection closes, this node reconnects. If the connection is refused, the process has exited: the
//! controller fences its broker, and if it was the leader, the voters hold an election immediately. A paused process
//! or a stalled network closes no connection, so the configured timeouts apply.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use state::cluster::BrokerIncarnation;

use crate::consensus::election;
use crate::handles::RaftHandles;
use crate::meta_properties::is_same_directory;
use crate::mutex::lock;
use crate::node::Node;
use crate::transport::handshake::Hello;
use crate::transport::message::CallError;
use crate::types::Member;

/// The timeout for one connection attempt that checks whether a member is alive. A live member on a working network
/// responds sooner.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// The maximum number of connection attempts to a member. Several may be needed, because an exiting process may still
/// accept connections and then reset them.
const PROBES_MAX: usize = 20;
const PROBE_BACKOFF: Duration = Duration::from_millis(5);

/// What a new connection reveals about a member's process.
enum ProbeOutcome {
    Alive,
    Exited,
    Unresponsive,
}

/// Checks whether a peer's process has exited, by reconnecting after its connection has closed. Only one such probe per
/// member runs at a time; a disconnect during a probe causes another probe afterwards.
pub(crate) async fn on_disconnect(node: &Arc<Node>, peer: &Hello) {
    let Some(handles) = node.handles() else { return };
    let member = peer.member();
    if handles.membership().nodes().all(|(_, other)| other.node_id != member.node_id) {
        // The peer has been removed, or has not joined yet.
        return;
    }
    {
        let mut probing = lock(&node.probing);
        if let Some(probe_again) = probing.get_mut(&member.directory_id) {
            *probe_again = true;
            return;
        }
        probing.insert(member.directory_id.clone(), false);
    }
    loop {
        check_member(node, handles, &member, true).await;
        let mut probing = lock(&node.probing);
        match probing.get_mut(&member.directory_id) {
            Some(probe_again) if *probe_again => *probe_again = false,
            _ => {
                probing.remove(&member.directory_id);
                return;
            }
        }
    }
}

/// Probes all members when this node becomes the controller. Only brokers whose process has exited are fenced; a
/// broker that is merely slow keeps its full session timeout.
pub(crate) fn probe_all_members(node: &Arc<Node>, handles: &RaftHandles) {
    let metrics = handles.raft.metrics();
    let members: Vec<Member> =
        metrics.borrow().membership_config.membership().nodes().map(|(_, m)| m.clone()).collect();
    for member in members.into_iter().filter(|member| member.node_id != node.me.node_id) {
        let (node, handles) = (Arc::clone(node), handles.clone());
        tokio::spawn(async move { check_member(&node, &handles, &member, false).await });
    }
}

async fn check_member(node: &Node, handles: &RaftHandles, member: &Member, has_disconnected: bool) {
    // Read the broker epoch before probing, so that a broker that restarts and registers meanwhile is not fenced.
    let incarnation = broker_incarnation(handles, member);
    let has_exited = match probe(node, member).await {
        ProbeOutcome::Exited => true,
        ProbeOutcome::Unresponsive if has_disconnected => false,
        ProbeOutcome::Unresponsive | ProbeOutcome::Alive => return,
    };
    let cause = if has_exited { "its process has exited" } else { "it is not responding" };
    tracing::warn!(node = member.node_id, "node is unavailable: {cause}");
    if let Some(incarnation) = incarnation {
        node.broker_sessions.record_disconnect(incarnation, has_exited);
    }
    if has_exited {
        elect_if_leader_exited(node, handles, member).await;
    } else {
        // While DNS is outdated, a probe reaches another node, which probes in turn when that connection closes.
        tokio::time::sleep(PROBE_TIMEOUT).await;
    }
}

fn broker_incarnation(handles: &RaftHandles, member: &Member) -> Option<BrokerIncarnation> {
    let (image, membership) = (handles.published.image(), handles.membership());
    let broker = image.broker(member.node_id)?;
    // A node that lost its disk rejoins as a new member with the same node id. The failure of the earlier member must
    // not fence the current broker.
    let (_, newest) = membership.nodes().filter(|(_, other)| other.node_id == member.node_id).last()?;
    let is_same = newest.directory_id == member.directory_id
        && is_same_directory(&broker.directory_id.to_string(), &member.directory_id);
    is_same.then_some(BrokerIncarnation { broker_id: broker.broker_id, broker_epoch: broker.epoch })
}

async fn probe(node: &Node, member: &Member) -> ProbeOutcome {
    for _ in 0..PROBES_MAX {
        let probed = tokio::time::timeout(PROBE_TIMEOUT, node.connections.probe(member)).await;
        if !matches!(probed, Ok(Ok(()))) {
            node.address_claims.record_exit(member.node_id);
        }
        match probed {
            // A rejected handshake still shows that the process is alive.
            Ok(Ok(()) | Err(CallError::HandshakeRejected(_))) => return ProbeOutcome::Alive,
            Ok(Err(error)) if error.is_connection_refused() => return ProbeOutcome::Exited,
            Ok(Err(CallError::Unreachable(error))) if is_connection_broken(error.kind()) => {}
            Ok(Err(_)) | Err(_) => return ProbeOutcome::Unresponsive,
        }
        tokio::time::sleep(PROBE_BACKOFF).await;
    }
    ProbeOutcome::Unresponsive
}

fn is_connection_broken(error: ErrorKind) -> bool {
    matches!(error, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}

/// Starts an election if `exited` was the leader.
async fn elect_if_leader_exited(node: &Node, handles: &RaftHandles, exited: &Member) {
    if node.leader().is_some_and(|(_, leader)| leader.directory_id == exited.directory_id) {
        election::on_leader_exit(node, handles).await;
    }
}
