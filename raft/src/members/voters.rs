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

use super::message::Reply;
use super::node::Node;
use super::warnings::About;
use crate::member::Core;
use crate::types::{Member, RaftId, generation, raft_id};

/// The poll interval while the voters differ from the configured list.
const PAUSE: Duration = Duration::from_millis(500);
/// The retry backoff while another membership change is in progress.
const CHANGE_PAUSE: Duration = Duration::from_millis(20);
const CHANGE_TRIES: usize = 250;
/// A member at most this many entries behind counts as caught up, because some entries are always in flight.
const LAG_MAX: u64 = 64;

type Metrics = RaftMetrics<RaftId, Member>;
type Change = ChangeMembers<RaftId, Member>;

/// Adds a node as a learner. Idempotent: the same directory gets the same id.
pub(super) async fn admit(node: &Node, core: &Core, member: Member) -> Reply {
    let _one_by_one = node.admitting.lock().await;
    let metrics = core.raft.metrics().borrow().clone();
    if metrics.state != ServerState::Leader {
        return node.not_leader(core);
    }
    let members = || metrics.membership_config.membership().nodes();
    if let Some((id, _)) = members().find(|(_, known)| known.directory_id == member.directory_id) {
        return Reply::Joined(*id);
    }
    if node.connections.metadata_version(&member) < core.published.image().metadata_version() {
        return Reply::Refused(format!("node {} runs an older release than the cluster: upgrade it", member.node_id));
    }
    let newest = members().filter(|(_, known)| known.node_id == member.node_id).max_by_key(|(id, _)| **id);
    let next = match newest {
        None => 0,
        Some((id, before)) => {
            if *id == core.id || node.connections.probe(before).await.is_ok() {
                return Reply::Refused(format!(
                    "node.id={} is in use by a running node: give each node a unique node.id",
                    member.node_id
                ));
            }
            generation(*id) + 1
        }
    };
    let id = raft_id(member.node_id, next);
    match change(core, || ChangeMembers::AddNodes(BTreeMap::from([(id, member.clone())]))).await {
        Ok(()) => {
            tracing::info!(node = member.node_id, generation = next, "node joined the metadata quorum");
            node.came.notify_one();
            Reply::Joined(id)
        }
        Err(_) => node.not_leader(core),
    }
}

/// Changes the membership, retrying while another change is in progress.
async fn change(core: &Core, change: impl Fn() -> Change) -> Result<(), String> {
    let mut failed = String::new();
    for _ in 0..CHANGE_TRIES {
        match core.raft.change_membership(change(), true).await {
            Ok(_) => return Ok(()),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(
                why,
            )))) => {
                failed = why.to_string();
            }
            Err(error) => return Err(error.to_string()),
        }
        tokio::time::sleep(CHANGE_PAUSE).await;
    }
    Err(failed)
}

/// Reconciles the membership whenever this node is the leader.
pub(super) async fn run(node: Arc<Node>, core: Core, mut stop: watch::Receiver<bool>) {
    let work = async {
        let mut settled = None;
        loop {
            let mut metrics = core.raft.metrics();
            let Ok(led) = metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await.map(|m| m.clone())
            else {
                return;
            };
            let now = (led.vote.leader_id, *led.membership_config.log_id());
            if settled == Some(now) {
                // Wait until a node joins, or the leader or the membership changes.
                tokio::select! {
                    () = node.came.notified() => {}
                    _ = metrics.wait_for(|m| (m.vote.leader_id, *m.membership_config.log_id()) != now) => {}
                }
                settled = None;
                continue;
            }
            match tend(&node, &core, &led).await {
                Ok(Tended::Settled) => settled = Some(now),
                Ok(Tended::Changed) => {}
                Ok(Tended::Waits) => tokio::time::sleep(PAUSE).await,
                Err(reason) => {
                    tracing::debug!(reason, "metadata quorum membership change failed");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

enum Tended {
    Settled,
    Changed,
    Waits,
}

async fn tend(node: &Node, core: &Core, metrics: &Metrics) -> Result<Tended, String> {
    let membership = metrics.membership_config.membership();
    let configs = membership.get_joint_config();
    let Some(voters) = configs.last() else { return Ok(Tended::Waits) };
    if configs.len() > 1 {
        // Finish a joint configuration left by a leader that was deposed during the change.
        change(core, || ChangeMembers::ReplaceAllVoters(voters.clone())).await?;
        return Ok(Tended::Changed);
    }
    let members: BTreeMap<RaftId, Member> = membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
    if let Some((id, moved)) = members.iter().find_map(|(id, member)| Some((*id, moved(node, core, *id, member)?))) {
        tracing::info!(
            node = moved.node_id,
            address = moved.address.as_ref().map(tracing::field::display),
            "metadata quorum member changed its address"
        );
        change(core, || ChangeMembers::SetNodes(BTreeMap::from([(id, moved.clone())]))).await?;
        return Ok(Tended::Changed);
    }
    let is_followed = |id: &RaftId, other: &RaftId| members[id].node_id == members[other].node_id && id < other;
    let replaced: BTreeSet<RaftId> =
        members.keys().filter(|id| members.keys().any(|other| is_followed(id, other))).copied().collect();
    let gone: BTreeSet<RaftId> = replaced.difference(voters).copied().collect();
    if !gone.is_empty() {
        change(core, || ChangeMembers::RemoveNodes(gone.clone())).await?;
        return Ok(Tended::Changed);
    }
    let next = match replacements(metrics, voters, &members) {
        Some(next) => next,
        None => match listed(node, core, metrics, &members).await {
            Some(next) => next,
            None => return Ok(Tended::Waits),
        },
    };
    if next == *voters {
        return Ok(Tended::Settled);
    }
    change(core, || ChangeMembers::ReplaceAllVoters(next.clone())).await?;
    let nodes: Vec<i32> = next.iter().map(|id| members[id].node_id).collect();
    tracing::info!(voters = ?nodes, "metadata quorum voters changed");
    Ok(Tended::Changed)
}

/// Returns the member with its current address, if that differs from the one in the log.
fn moved(node: &Node, core: &Core, id: RaftId, member: &Member) -> Option<Member> {
    let now = if id == core.id { Some(node.me.address.clone()) } else { node.connections.heard(&member.directory_id) };
    (now.is_some() && now != member.address).then(|| Member { address: now, ..member.clone() })
}

/// Returns the new voter set if any voter that lost its disk has a caught-up later generation.
fn replacements(
    metrics: &Metrics,
    voters: &BTreeSet<RaftId>,
    members: &BTreeMap<RaftId, Member>,
) -> Option<BTreeSet<RaftId>> {
    let newest = |voter: &RaftId| {
        let same = members.iter().filter(|(_, member)| member.node_id == members[voter].node_id);
        let newest = same.map(|(id, _)| *id).max().unwrap_or(*voter);
        if has_caught_up(metrics, newest) { newest } else { *voter }
    };
    let next: BTreeSet<RaftId> = voters.iter().map(newest).collect();
    (next != *voters).then_some(next)
}

/// Returns the Raft ids of the listed nodes, if all of them are ready to vote.
async fn listed(
    node: &Node,
    core: &Core,
    metrics: &Metrics,
    members: &BTreeMap<RaftId, Member>,
) -> Option<BTreeSet<RaftId>> {
    let round = node.inquire().await;
    let mine = node.known()?.nodes;
    if !round.missing.is_empty() {
        return None;
    }
    if let Some((peer, _)) = round.answered.iter().find(|(_, known)| known.nodes != mine) {
        let reason = format!(
            "not changing the voters: nodes {} and {} have different lists of nodes; set the same \
             controller.quorum.bootstrap.servers on all nodes",
            node.me.node_id, peer.node_id
        );
        node.connections.warnings.tell(About::Called(peer.address.clone()), &reason);
        return None;
    }
    let id_of = |directory_id: &str| members.iter().find(|(_, member)| member.directory_id == directory_id);
    let others = round.answered.iter().map(|(peer, _)| id_of(&peer.directory_id).map(|(id, _)| *id));
    let ids: BTreeSet<RaftId> = others.chain(round.has_me.then_some(Some(core.id))).collect::<Option<_>>()?;
    let is_complete = ids.len() == mine.len() && ids.iter().all(|id| has_caught_up(metrics, *id));
    // An empty list must not remove all voters.
    (is_complete && !ids.is_empty()).then_some(ids)
}

fn has_caught_up(metrics: &Metrics, id: RaftId) -> bool {
    let has = match &metrics.replication {
        _ if id == metrics.id => metrics.last_log_index,
        Some(replication) => replication.get(&id).and_then(|last| last.map(|last| last.index)),
        None => None,
    };
    has.is_some_and(|has| has + LAG_MAX >= metrics.last_log_index.unwrap_or(0))
}
