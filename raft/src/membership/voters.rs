//! Membership changes: the leader keeps the voter set equal to the configured list of nodes.
//!
//! A joining node starts as a learner. The listed nodes become voters once all of them respond, have the same list and
//! have caught up. A single change promotes them all, so a quorum grows from one voter to three without stopping at
//! two. A node that returns with an empty disk replaces its earlier generation without waiting for the others. An
//! unresponsive member is never removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics, ServerState};
use tokio::sync::watch;

use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::message::Reply;
use crate::transport::peer_warnings::WarningSubject;
use crate::types::{Member, RaftId, generation, raft_id};

/// The poll interval while the voters differ from the configured list.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The retry backoff while another membership change is in progress.
const CHANGE_BACKOFF: Duration = Duration::from_millis(20);
const CHANGE_ATTEMPTS_MAX: usize = 250;
/// A member at most this many entries behind counts as caught up, because some entries are always in flight.
const LAG_MAX: u64 = 64;

type Metrics = RaftMetrics<RaftId, Member>;
type Change = ChangeMembers<RaftId, Member>;

/// Adds a node as a learner. Idempotent: the same directory gets the same id.
pub(crate) async fn handle_join(node: &Node, handles: &RaftHandles, member: Member) -> Reply {
    let _guard = node.join_lock.lock().await;
    let metrics = handles.raft.metrics().borrow().clone();
    if metrics.state != ServerState::Leader {
        return node.not_leader(handles);
    }
    let members = || metrics.membership_config.membership().nodes();
    if let Some((id, _)) = members().find(|(_, existing)| existing.directory_id == member.directory_id) {
        return Reply::Joined(*id);
    }
    if node.connections.metadata_version(&member) < handles.published.image().metadata_version() {
        return Reply::Rejected(format!("node {} runs an older release than the cluster: upgrade it", member.node_id));
    }
    let newest = members().filter(|(_, existing)| existing.node_id == member.node_id).max_by_key(|(id, _)| **id);
    let next_generation = match newest {
        None => 0,
        Some((id, previous)) => {
            if *id == handles.id || node.connections.probe(previous).await.is_ok() {
                return Reply::Rejected(format!(
                    "node.id={} is in use by a running node: give each node a unique node.id",
                    member.node_id
                ));
            }
            generation(*id) + 1
        }
    };
    let id = raft_id(member.node_id, next_generation);
    match change_membership(handles, || ChangeMembers::AddNodes(BTreeMap::from([(id, member.clone())]))).await {
        Ok(()) => {
            tracing::info!(node = member.node_id, generation = next_generation, "node joined the metadata quorum");
            node.node_arrived.notify_one();
            Reply::Joined(id)
        }
        Err(_) => node.not_leader(handles),
    }
}

/// Changes the membership, retrying while another change is in progress.
async fn change_membership(handles: &RaftHandles, make_change: impl Fn() -> Change) -> Result<(), String> {
    let mut last_error = String::new();
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        match handles.raft.change_membership(make_change(), true).await {
            Ok(_) => return Ok(()),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(
                cause,
            )))) => {
                last_error = cause.to_string();
            }
            Err(error) => return Err(error.to_string()),
        }
        tokio::time::sleep(CHANGE_BACKOFF).await;
    }
    Err(last_error)
}

/// Keeps the voter set in line with the configured list of nodes whenever this node is the leader.
pub(crate) async fn run(node: Arc<Node>, handles: RaftHandles, mut stop: watch::Receiver<bool>) {
    let work = async {
        let mut settled = None;
        loop {
            let mut metrics = handles.raft.metrics();
            let Ok(leader_metrics) =
                metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await.map(|m| m.clone())
            else {
                return;
            };
            let leader_and_membership = (leader_metrics.vote.leader_id, *leader_metrics.membership_config.log_id());
            if settled == Some(leader_and_membership) {
                // Wait until a node joins, or the leader or the membership changes.
                tokio::select! {
                    () = node.node_arrived.notified() => {}
                    _ = metrics.wait_for(|m| (m.vote.leader_id, *m.membership_config.log_id()) != leader_and_membership) => {}
                }
                settled = None;
                continue;
            }
            match reconcile(&node, &handles, &leader_metrics).await {
                Ok(ReconcileOutcome::Settled) => settled = Some(leader_and_membership),
                Ok(ReconcileOutcome::Changed) => {}
                Ok(ReconcileOutcome::Waiting) => tokio::time::sleep(POLL_INTERVAL).await,
                Err(reason) => {
                    tracing::debug!(reason, "metadata quorum membership change failed");
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

enum ReconcileOutcome {
    Settled,
    Changed,
    Waiting,
}

async fn reconcile(node: &Node, handles: &RaftHandles, metrics: &Metrics) -> Result<ReconcileOutcome, String> {
    let membership = metrics.membership_config.membership();
    let configs = membership.get_joint_config();
    let Some(voters) = configs.last() else { return Ok(ReconcileOutcome::Waiting) };
    if configs.len() > 1 {
        // Finish a joint configuration left by a leader that was deposed during the change.
        change_membership(handles, || ChangeMembers::ReplaceAllVoters(voters.clone())).await?;
        return Ok(ReconcileOutcome::Changed);
    }
    let members: BTreeMap<RaftId, Member> = membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
    if let Some((id, updated)) =
        members.iter().find_map(|(id, member)| Some((*id, with_new_address(node, handles, *id, member)?)))
    {
        tracing::info!(
            node = updated.node_id,
            address = updated.address.as_ref().map(tracing::field::display),
            "metadata quorum member changed its address"
        );
        change_membership(handles, || ChangeMembers::SetNodes(BTreeMap::from([(id, updated.clone())]))).await?;
        return Ok(ReconcileOutcome::Changed);
    }
    let is_superseded_by = |id: &RaftId, other: &RaftId| members[id].node_id == members[other].node_id && id < other;
    let replaced: BTreeSet<RaftId> =
        members.keys().filter(|id| members.keys().any(|other| is_superseded_by(id, other))).copied().collect();
    let removable: BTreeSet<RaftId> = replaced.difference(voters).copied().collect();
    if !removable.is_empty() {
        change_membership(handles, || ChangeMembers::RemoveNodes(removable.clone())).await?;
        return Ok(ReconcileOutcome::Changed);
    }
    let next_voters = match replace_superseded_voters(metrics, voters, &members) {
        Some(next_voters) => next_voters,
        None => match listed_voters(node, handles, metrics, &members).await {
            Some(next_voters) => next_voters,
            None => return Ok(ReconcileOutcome::Waiting),
        },
    };
    if next_voters == *voters {
        return Ok(ReconcileOutcome::Settled);
    }
    change_membership(handles, || ChangeMembers::ReplaceAllVoters(next_voters.clone())).await?;
    let nodes: Vec<i32> = next_voters.iter().map(|id| members[id].node_id).collect();
    tracing::info!(voters = ?nodes, "metadata quorum voters changed");
    Ok(ReconcileOutcome::Changed)
}

/// Returns the member with its current address, if that differs from the one in the log.
fn with_new_address(node: &Node, handles: &RaftHandles, id: RaftId, member: &Member) -> Option<Member> {
    let current_address = if id == handles.id {
        Some(node.me.address.clone())
    } else {
        node.connections.advertised(&member.directory_id)
    };
    (current_address.is_some() && current_address != member.address)
        .then(|| Member { address: current_address, ..member.clone() })
}

/// Returns the new voter set if a voter that lost its disk has rejoined under a new Raft id and has caught up.
fn replace_superseded_voters(
    metrics: &Metrics,
    voters: &BTreeSet<RaftId>,
    members: &BTreeMap<RaftId, Member>,
) -> Option<BTreeSet<RaftId>> {
    let newest = |voter: &RaftId| {
        let generations = members.iter().filter(|(_, member)| member.node_id == members[voter].node_id);
        let newest = generations.map(|(id, _)| *id).max().unwrap_or(*voter);
        if has_caught_up(metrics, newest) { newest } else { *voter }
    };
    let next_voters: BTreeSet<RaftId> = voters.iter().map(newest).collect();
    (next_voters != *voters).then_some(next_voters)
}

/// Returns the Raft ids of the nodes in the configured voter list, if all of them are ready to vote.
async fn listed_voters(
    node: &Node,
    handles: &RaftHandles,
    metrics: &Metrics,
    members: &BTreeMap<RaftId, Member>,
) -> Option<BTreeSet<RaftId>> {
    let round = node.poll_peers().await;
    let own_list = node.node_info()?.nodes;
    if !round.failures.is_empty() {
        return None;
    }
    if let Some((peer, _)) = round.responses.iter().find(|(_, info)| info.nodes != own_list) {
        let reason = format!(
            "not changing the voters: nodes {} and {} have different lists of nodes; set the same \
             controller.quorum.bootstrap.servers on all nodes",
            node.me.node_id, peer.node_id
        );
        node.connections.warnings.warn(WarningSubject::Outbound(peer.address.clone()), &reason);
        return None;
    }
    let id_of = |directory_id: &str| members.iter().find(|(_, member)| member.directory_id == directory_id);
    let others = round.responses.iter().map(|(peer, _)| id_of(&peer.directory_id).map(|(id, _)| *id));
    let ids: BTreeSet<RaftId> =
        others.chain(round.is_self_listed.then_some(Some(handles.id))).collect::<Option<_>>()?;
    let is_complete = ids.len() == own_list.len() && ids.iter().all(|id| has_caught_up(metrics, *id));
    // Never return an empty set, because applying it would remove all voters.
    (is_complete && !ids.is_empty()).then_some(ids)
}

fn has_caught_up(metrics: &Metrics, id: RaftId) -> bool {
    let matched_index = match &metrics.replication {
        _ if id == metrics.id => metrics.last_log_index,
        Some(replication) => replication.get(&id).and_then(|last| last.map(|last| last.index)),
        None => None,
    };
    matched_index.is_some_and(|matched_index| matched_index + LAG_MAX >= metrics.last_log_index.unwrap_or(0))
}
