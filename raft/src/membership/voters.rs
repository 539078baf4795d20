//! The leader's membership task. It keeps the members' addresses current, and the voters equal to the configured list of
//! nodes, or to the plan of `dynamic.rs` once the cluster has dynamic membership.
//!
//! A joining node starts as a learner. The listed nodes become voters once all of them respond, have the same list and
//! have caught up. A single change promotes them all, so a quorum grows from one voter to three without stopping at
//! two. A node that returns with an empty disk replaces its earlier generation without waiting for the others. A member
//! is never removed only because it is unresponsive.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::{ChangeMembers, ServerState};
use tokio::sync::watch;
use tokio::time::sleep;

use super::dynamic;
use super::raft_membership::{
    Metrics, ReconcileOutcome, change_if_current, current_metrics, has_caught_up, set_voters, warn_if_even,
};
use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::peer_warnings::WarningSubject;
use crate::types::{Member, RaftId, is_dynamic};

/// The poll interval while the voters differ from the configured list.
const LIST_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The poll interval with dynamic membership or during a removal. These checks send no request.
const LOCAL_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Maintains the membership whenever this node is the leader.
pub(crate) async fn run(node: Arc<Node>, handles: RaftHandles, mut stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            let (mut metrics, mut images) = (handles.raft.metrics(), handles.published.subscribe());
            if metrics.wait_for(|metrics| metrics.state == ServerState::Leader).await.is_err() {
                return;
            }
            // Wait for a request in progress, which may have made only some of its changes.
            let guard = node.membership_lock.lock().await;
            let Ok(current) = current_metrics(&handles).await else { return };
            drop(guard);
            let leader_and_membership = (current.vote.leader_id, *current.membership_config.log_id());
            let outcome = reconcile(&node, &handles, &current).await.unwrap_or_else(|reason| {
                tracing::debug!(reason, "metadata quorum membership change failed");
                ReconcileOutcome::Waiting
            });
            let has_pending_removal = dynamic::has_pending_removal(&handles.published.image(), &current);
            let is_local = has_pending_removal || is_dynamic(&current.membership_config);
            match outcome {
                ReconcileOutcome::Changed => {}
                ReconcileOutcome::Waiting if !is_local => sleep(LIST_POLL_INTERVAL).await,
                _ if is_local => drop(tokio::time::timeout(LOCAL_POLL_INTERVAL, node.membership_due.notified()).await),
                _ => tokio::select! {
                    () = node.membership_due.notified() => {}
                    _ = images.wait_for(|image| dynamic::has_pending_removal(image, &current)) => {}
                    _ = metrics.wait_for(|m| (m.vote.leader_id, *m.membership_config.log_id()) != leader_and_membership) => {}
                },
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

async fn reconcile(node: &Node, handles: &RaftHandles, metrics: &Metrics) -> Result<ReconcileOutcome, String> {
    let membership = metrics.membership_config.membership();
    let configs = membership.get_joint_config();
    let Some(voters) = configs.last() else { return Ok(ReconcileOutcome::Waiting) };
    if configs.len() > 1 {
        // Finish a joint configuration left by a leader that was deposed during the change.
        return set_voters(node, handles, metrics, voters).await;
    }
    let members: BTreeMap<RaftId, Member> = membership.nodes().map(|(id, member)| (*id, member.clone())).collect_map();
    let moved: BTreeMap<RaftId, Member> = members
        .iter()
        .filter_map(|(id, member)| Some((*id, with_new_address(node, handles, *id, member)?)))
        .collect_map();
    if !moved.is_empty() {
        change_if_current(node, handles, metrics, || ChangeMembers::SetNodes(moved.clone())).await?;
        for member in moved.values() {
            let address = member.address.as_ref().map(tracing::field::display);
            tracing::info!(node = member.node_id, address, "metadata quorum member changed its address");
        }
        return Ok(ReconcileOutcome::Changed);
    }
    let is_superseded_by = |id: &RaftId, other: &RaftId| members[id].node_id == members[other].node_id && id < other;
    let replaced: BTreeSet<RaftId> =
        members.keys().filter(|id| members.keys().any(|other| is_superseded_by(id, other))).copied().collect_set();
    let removable: BTreeSet<RaftId> = replaced.difference(voters).copied().collect_set();
    if !removable.is_empty() {
        change_if_current(node, handles, metrics, || ChangeMembers::RemoveNodes(removable.clone())).await?;
        return Ok(ReconcileOutcome::Changed);
    }
    if let Some(next_voters) = replace_superseded_voters(metrics, voters, &members) {
        return set_voters(node, handles, metrics, &next_voters).await;
    }
    if node.knows_its_members(handles)
        && let Some(outcome) = dynamic::remove_departed(node, handles, metrics).await?
    {
        return Ok(outcome);
    }
    if is_dynamic(&metrics.membership_config) || dynamic::is_voter_leaving(&handles.published.image(), metrics) {
        return dynamic::reconcile(node, handles, metrics).await;
    }
    if !replaced.is_empty() {
        // Nothing else would wake this task once the replacement has caught up.
        return Ok(ReconcileOutcome::Waiting);
    }
    if node.connections.voter_list.shared_name().is_some() {
        // The addresses behind a name come and go with the nodes' health, so they do not determine the voters.
        return Ok(ReconcileOutcome::Settled);
    }
    match listed_voters(node, handles, metrics, &members).await {
        Some(next_voters) if next_voters == *voters => Ok(ReconcileOutcome::Settled),
        Some(next_voters) => {
            set_voters(node, handles, metrics, &next_voters).await.inspect(|_| warn_if_even(&next_voters))
        }
        None => Ok(ReconcileOutcome::Waiting),
    }
}

/// Returns the member with its current address, if that differs from the one in the log.
fn with_new_address(node: &Node, handles: &RaftHandles, id: RaftId, member: &Member) -> Option<Member> {
    let mut address = if id == handles.id {
        Some(node.me.address.clone())
    } else {
        node.connections.advertised(&member.directory_id)
    };
    // With dynamic membership, nodes dial the addresses in their logs after a restart. A cluster that runs on a copy of
    // another cluster's data must therefore forget the addresses of the original members that it has not replaced.
    let stored = node.stored_membership();
    let is_original = || stored.nodes().any(|(_, original)| original == member) && node.is_relocated(&stored);
    if address.is_none() && !(member.is_dynamic && is_original()) {
        address.clone_from(&member.address);
    }
    (address != member.address).then(|| Member { address, ..member.clone() })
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
    let next_voters: BTreeSet<RaftId> = voters.iter().map(newest).collect_set();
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
