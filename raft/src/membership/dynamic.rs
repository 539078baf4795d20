//! Dynamic membership: the metadata log, not the configured list of nodes, determines the voters.
//!
//! A cluster switches to it, for good, when a node joins automatically, an operator adds or removes a voter, or a voter
//! leaves. The leader then promotes observers and takes departing nodes out of the quorum, one step per call.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;
use state::cluster::{Command, Image, NodeChange, Removal};

use super::raft_membership::{Metrics, ReconcileOutcome, change_if_current, has_caught_up, set_voters};
use super::voter_plan::{self, Candidate, Promotion, Step, Tenure};
use crate::consensus::election;
use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::peer_warnings::WarningSubject;
use crate::types::{Member, RaftId, node_id};

/// Returns the leader and the members that have responded to it recently.
pub(super) fn responsive_members(node: &Node, handles: &RaftHandles) -> BTreeSet<RaftId> {
    let recent = node.leader_lease.idle_times().into_iter().filter(|(_, idle)| *idle < node.lease_duration);
    recent.map(|(id, _)| id).chain([handles.id]).collect_set()
}

/// Describes the members to the voter planner.
pub(super) fn candidates(node: &Node, handles: &RaftHandles, metrics: &Metrics) -> Vec<Candidate> {
    let (image, responsive) = (handles.published.image(), responsive_members(node, handles));
    let membership = &metrics.membership_config;
    let on_probation = node.on_probation(membership);
    let candidate = |(id, member): (&RaftId, &Member)| {
        // A member that is replacing its node's earlier member gets that member's vote, and no other.
        let is_replacement = membership.nodes().any(|(other, _)| other != id && node_id(*other) == member.node_id);
        let promotion = match node.role_of(member) {
            Some(role) if !role.is_controller || member.is_demoted || is_replacement => Promotion::Never,
            Some(role) if (role.auto_join || role.is_listed) && !on_probation.contains(id) => Promotion::Automatic,
            Some(_) => Promotion::AsReplacement,
            None => Promotion::Never,
        };
        Candidate {
            id: *id,
            is_voter: membership.voter_ids().any(|voter| voter == *id),
            is_leader: *id == handles.id,
            is_ready: responsive.contains(id) && has_caught_up(metrics, *id),
            promotion,
            tenure: tenure(&image, member.node_id),
        }
    };
    membership.nodes().map(candidate).collect()
}

fn tenure(image: &Image, node_id: i32) -> Tenure {
    match image.node_state(node_id).removal {
        None => Tenure::Stays,
        Some(Removal::Draining { .. }) if image.has_replicas(node_id) => Tenure::Draining,
        Some(_) => Tenure::Leaving,
    }
}

/// Whether the leader has a removal to carry out: a node is draining, or has left but is still a member.
pub(super) fn has_pending_removal(image: &Image, metrics: &Metrics) -> bool {
    let is_member = |id: i32| metrics.membership_config.nodes().any(|(_, member)| member.node_id == id);
    image.node_states().any(|(id, state)| image.is_draining(id) || state.removal.is_some() && is_member(id))
}

/// Completes the removal of nodes that have no vote: unregisters a drained node, and then drops it from the quorum. This
/// does not need dynamic membership.
pub(super) async fn remove_departed(
    node: &Node,
    handles: &RaftHandles,
    metrics: &Metrics,
) -> Result<Option<ReconcileOutcome>, String> {
    let (image, membership) = (handles.published.image(), &metrics.membership_config);
    for (departing, _) in image.node_states().filter(|(id, _)| tenure(&image, *id) == Tenure::Leaving) {
        if departing == node.me.node_id || membership.voter_ids().any(|voter| node_id(voter) == departing) {
            continue;
        }
        let ids: BTreeSet<RaftId> =
            membership.nodes().map(|(id, _)| *id).filter(|id| node_id(*id) == departing).collect_set();
        if image.is_draining(departing) {
            let command = Command::ChangeNodes(NodeChange::CompleteRemoval(departing));
            handles.proposals.propose(command).await.map_err(|error| error.to_string())?;
        } else if !ids.is_empty() {
            change_if_current(node, handles, metrics, || ChangeMembers::RemoveNodes(ids.clone())).await?;
            tracing::info!(node = departing, "node removed from the cluster");
        } else {
            continue;
        }
        return Ok(Some(ReconcileOutcome::Changed));
    }
    Ok(None)
}

/// Whether a voter is ready to leave, which a configured list cannot express.
pub(super) fn is_voter_leaving(image: &Image, metrics: &Metrics) -> bool {
    metrics.membership_config.voter_ids().any(|id| tenure(image, node_id(id)) == Tenure::Leaving)
}

/// Returns the members that lack the dynamic membership flag, with the flag set. Every member carries it, so that it
/// outlives any of them.
pub(super) fn flagged_members(metrics: &Metrics) -> BTreeMap<RaftId, Member> {
    let unflagged = metrics.membership_config.nodes().filter(|(_, member)| !member.is_dynamic);
    unflagged.map(|(id, member)| (*id, Member { is_dynamic: true, ..member.clone() })).collect_map()
}

/// Takes the next step toward the planned voters.
pub(super) async fn reconcile(
    node: &Node,
    handles: &RaftHandles,
    metrics: &Metrics,
) -> Result<ReconcileOutcome, String> {
    let flagged = flagged_members(metrics);
    if !flagged.is_empty() {
        change_if_current(node, handles, metrics, || ChangeMembers::SetNodes(flagged.clone())).await?;
        return Ok(ReconcileOutcome::Changed);
    }
    let members = candidates(node, handles, metrics);
    let is_voter = metrics.membership_config.voter_ids().any(|id| id == handles.id);
    let step = if !is_voter || node.leader_lease.has_resigned(metrics.vote.leader_id) {
        Ok(Step::Resign)
    } else if node.knows_its_members(handles) {
        voter_plan::next_step(&members)
    } else {
        Ok(Step::Wait)
    };
    match step {
        Ok(Step::Wait) => Ok(ReconcileOutcome::Waiting),
        Ok(Step::SetVoters(voters)) => set_voters(node, handles, metrics, &voters).await,
        Ok(Step::Resign) => {
            election::resign(node, handles, &voter_plan::successors(&members)).await;
            Ok(ReconcileOutcome::Waiting)
        }
        Err(reason) => {
            let warning = format!("not changing the voters of the metadata quorum. {reason}");
            node.connections.warnings.warn(WarningSubject::Outbound(node.me.address.clone()), &warning);
            Ok(ReconcileOutcome::Waiting)
        }
    }
}
