//! Fast failure detection: a closed connection reveals a process exit long before any timeout.
//!
//! When a peer's connection closes, this node reconnects. If the connection is refused, the process has exited: the
//! controller fences its broker, and if it was the leader, the voters hold an election immediately. A paused process
//! or a stalled network closes no connection, so the configured timeouts apply.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use state::cluster::BrokerIncarnation;

use super::election;
use super::greeting::Hello;
use super::lock;
use super::message::CallError;
use super::node::Node;
use crate::member::Core;
use crate::meta_properties::is_same_directory;
use crate::types::Member;

/// The probe timeout. A live member on a working network responds sooner.
const LOOK_TIMEOUT: Duration = Duration::from_millis(300);
/// The maximum number of probes. An exiting process may still accept connections and then reset them.
const LOOKS: usize = 20;
const LOOK_PAUSE: Duration = Duration::from_millis(5);

/// Probes a peer after its connection has closed. Only one probe per member runs at a time; a further disconnect
/// repeats it.
pub(super) async fn parted(node: &Arc<Node>, peer: &Hello) {
    let Some(core) = node.core() else { return };
    let member = peer.member();
    {
        let mut parted = lock(&node.parted);
        if let Some(again) = parted.get_mut(&member.directory_id) {
            *again = true;
            return;
        }
        parted.insert(member.directory_id.clone(), false);
    }
    loop {
        look_for(node, core, &member, true).await;
        let mut parted = lock(&node.parted);
        match parted.get_mut(&member.directory_id) {
            Some(again) if *again => *again = false,
            _ => {
                parted.remove(&member.directory_id);
                return;
            }
        }
    }
}

/// Probes all members when this node becomes the controller. Only brokers whose process has exited are fenced; a
/// broker that is merely slow keeps its full session timeout.
pub(super) fn look_for_all(node: &Arc<Node>, core: &Core) {
    let metrics = core.raft.metrics();
    let members: Vec<Member> =
        metrics.borrow().membership_config.membership().nodes().map(|(_, m)| m.clone()).collect();
    for member in members.into_iter().filter(|member| member.node_id != node.me.node_id) {
        let (node, core) = (Arc::clone(node), core.clone());
        tokio::spawn(async move { look_for(&node, &core, &member, false).await });
    }
}

async fn look_for(node: &Node, core: &Core, member: &Member, has_parted: bool) {
    // Read the broker epoch before probing, so that a broker that restarts and registers meanwhile is not fenced.
    let run = run_of(core, member);
    let Some(is_gone) = is_gone(node, member).await.filter(|is_gone| *is_gone || has_parted) else { return };
    let fate = if is_gone { "its process has exited" } else { "it is not responding" };
    tracing::warn!(node = member.node_id, "node is unavailable: {fate}");
    if let Some(run) = run {
        node.office.lost(run, is_gone);
    }
    if is_gone {
        elect_another(node, core, member).await;
    }
}

fn run_of(core: &Core, member: &Member) -> Option<BrokerIncarnation> {
    let (image, membership) = (core.published.image(), core.membership());
    let broker = image.broker(member.node_id)?;
    // The failure of an earlier generation of the node must not fence the current broker.
    let (_, newest) = membership.nodes().filter(|(_, other)| other.node_id == member.node_id).last()?;
    let is_same = newest.directory_id == member.directory_id
        && is_same_directory(&broker.directory_id.to_string(), &member.directory_id);
    is_same.then_some(BrokerIncarnation { broker_id: broker.broker_id, broker_epoch: broker.epoch })
}

/// Returns `Some(true)` if the process has exited, `Some(false)` if it is unresponsive, and `None` if it responds.
async fn is_gone(node: &Node, member: &Member) -> Option<bool> {
    for _ in 0..LOOKS {
        match tokio::time::timeout(LOOK_TIMEOUT, node.connections.probe(member)).await {
            // A rejected handshake still shows that the process is alive.
            Ok(Ok(()) | Err(CallError::Unwelcome(_))) => return None,
            Ok(Err(error)) if error.is_refused() => return Some(true),
            Ok(Err(CallError::Unreachable(error))) if is_broken(error.kind()) => {}
            Ok(Err(_)) | Err(_) => return Some(false),
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
    Some(false)
}

fn is_broken(error: ErrorKind) -> bool {
    matches!(error, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}

/// Starts an election if `gone` was the leader.
async fn elect_another(node: &Node, core: &Core, gone: &Member) {
    if node.leader().is_some_and(|(_, leader)| leader.directory_id == gone.directory_id) {
        election::leader_is_gone(node, core).await;
    }
}
