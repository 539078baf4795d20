//! Preserves leadership while slow flushes block openraft.
//!
//! openraft neither sends nor handles heartbeats while it waits for a flush, so a flush that is slower than the
//! election timeout would depose the leader at every write. When heartbeats are overdue, the leader sends keepalives,
//! which both sides handle outside openraft. A node stops sending and accepting keepalives when its flush exceeds the
//! stall timeout, so a hung leader is still replaced.

use std::time::Duration;

use openraft::ServerState;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::connection_pool::CallTarget;
use crate::transport::message::{Reply, Request};
use crate::types::Vote;

/// Sends keepalives whenever this node leads. Returns when openraft has stopped.
pub(crate) async fn run(node: &Node, handles: &RaftHandles) {
    let (interval, mut metrics) = (node.lease_duration / 3, handles.raft.metrics());
    while metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await.is_ok() {
        sleep(interval / 2).await;
        send_keepalives(node, handles, interval).await;
    }
}

async fn send_keepalives(node: &Node, handles: &RaftHandles, interval: Duration) {
    let (vote, membership, idle_times) = (handles.wal.vote(), handles.membership(), node.leader_lease.idle_times());
    let is_overdue = |id: &_| *id != handles.id && idle_times.get(id).is_none_or(|idle| *idle > interval);
    let with_member = |id| Some((id, membership.membership().get_node(&id)?));
    let overdue: Vec<_> = membership.voter_ids().filter(is_overdue).filter_map(with_member).collect();
    if overdue.is_empty()
        || !vote.committed
        || vote.leader_id.node_id != handles.id
        || !is_responsive(node, handles, interval).await
    {
        return;
    }
    let sent_at = Instant::now();
    let call = |member: &_| {
        node.connections.call(CallTarget::Member(Clone::clone(member)), Request::Keepalive(vote), interval)
    };
    let calls: Vec<_> = overdue.into_iter().map(|(id, member)| (id, call(member))).collect();
    for (id, call) in calls {
        if let Ok(Ok(response)) = timeout_at(sent_at + interval, call).await
            && matches!(response.reply, Reply::Ack)
        {
            node.leader_lease.record_ack(vote.leader_id, id, sent_at);
        }
    }
}

/// Whether openraft is responsive, or is blocked only by a flush that has not exceeded the stall timeout.
async fn is_responsive(node: &Node, handles: &RaftHandles, limit: Duration) -> bool {
    match handles.wal.flush_state().flushing_since {
        Some(_) => !is_stalled(node, handles),
        None => timeout(limit / 2, handles.raft.with_raft_state(|_| ())).await.is_ok(),
    }
}

fn is_stalled(node: &Node, handles: &RaftHandles) -> bool {
    handles.wal.flush_state().flushing_since.is_some_and(|since| since.elapsed() > node.disk_stall_timeout)
}

/// Handles a keepalive by renewing the lease of `leader`, if this node has voted for that leader and for no later
/// candidate.
pub(crate) fn handle_keepalive(node: &Node, handles: &RaftHandles, leader: Vote) -> Reply {
    if handles.wal.vote().leader_id != leader.leader_id || is_stalled(node, handles) || node.has_failed() {
        return Reply::Rejected(format!("node {} does not follow that leader", node.me.node_id));
    }
    node.elections.renew_leader_lease();
    Reply::Ack
}
