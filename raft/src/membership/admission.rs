//! Decides whether a restarted node may take part in the quorum with the log it has.
//!
//! The decision is made before openraft starts, from the reports of the node itself and of its peers, so a stale node never
//! votes or leads based only on its own log. The functions here are pure; `startup.rs` carries the decision out.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use state::cluster::Removal;

use crate::consensus::request_validation::lost_entries_message;
use crate::transport::message::{LogHealth, NodeInfo, NodeStatus};
use crate::types::{LogId, Member, Membership, RaftId, generation, is_quorum, log_ids_conflict, node_id};
use crate::wal::WalPosition;

pub(super) const RECOVERY_HINT: &str =
    "if the missing data cannot be restored, run `ottla cluster recover` on the node with the newest data";

/// A node and the state that it reports.
#[derive(Clone, Debug)]
pub(super) struct NodeReport {
    pub(super) member: Member,
    pub(super) info: NodeInfo,
}

/// The facts from which a restarted node decides whether it may take part in the quorum with the log it has.
pub(super) struct AdmissionInputs<'a> {
    pub(super) own: &'a NodeReport,
    pub(super) peers: &'a [NodeReport],
    /// Whether every node in the configured voter list responded.
    pub(super) is_list_complete: bool,
    /// Whether the wait for peers that have not responded is over. The wait gives peers that are also starting time to
    /// come up.
    pub(super) grace_expired: bool,
    /// Whether this node joins as a new node if it has been removed from the cluster.
    pub(super) may_rejoin: bool,
    /// Whether the entry that added this node is known to be committed. A failover may have discarded it otherwise.
    pub(super) is_join_confirmed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AdmissionDecision {
    /// Start with the stored log and identity.
    Resume {
        has_controller: bool,
    },
    /// Move this node's log aside and rejoin through the given controller as a learner, with a new Raft id.
    Rejoin(Member),
    /// Every voter has responded, but too few have intact logs to elect a leader on their own. Start as the voter `id`
    /// in a later `term` than any node has seen, and elect only a node whose log ends at `longest_log`.
    Rebuild {
        id: RaftId,
        member: Member,
        term: u64,
        longest_log: LogId,
    },
    /// Keep waiting. Enough voters have responded for this node to resume, but a missing peer may still show that this
    /// node's log is stale.
    AwaitAbsentPeers,
    Wait(String),
    Stop(String),
}

impl NodeReport {
    fn status(&self) -> &NodeStatus {
        &self.info.status
    }

    fn last_log_id(&self) -> Option<LogId> {
        self.status().last_log_id
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.status().committed
    }

    fn health(&self) -> LogHealth {
        self.status().health
    }

    /// Returns the members in this report that have `node_id`. There can be several, because a node rejoins with a new
    /// Raft id (generation) each time it loses its log.
    fn generations(&self, node_id: i32) -> impl Iterator<Item = (&RaftId, &Member)> {
        self.info.members.iter().filter(move |(_, member)| member.node_id == node_id)
    }

    fn is_sole_voter(&self) -> bool {
        let voters = self.status().voters.iter().flatten();
        voters.map(|id| node_id(*id)).collect_set() == ordered::set([self.member.node_id])
    }
}

/// Returns the evidence, if any peer has some, that this node's directory was rolled back to an older state.
pub(super) fn rollback_evidence(
    own: &NodeReport,
    own_id: RaftId,
    durable: WalPosition,
    peers: &[NodeReport],
) -> Option<String> {
    peers.iter().find_map(|peer| {
        let seen = peer.status().peer_positions.get(&own.member.directory_id);
        let proof = if seen.is_some_and(|seen| *seen > durable) {
            "has seen a later state of this node's metadata log"
        } else if peer.generations(own.member.node_id).any(|(id, _)| generation(*id) > generation(own_id)) {
            "has seen a later generation of this node"
        } else if own.is_sole_voter() && peer.last_log_id() > own.last_log_id() {
            "has a longer metadata log than its only voter"
        } else {
            return None;
        };
        Some(format!("node {} {proof}", peer.member.node_id))
    })
}

/// Whether `membership` shows that the entry which added the node `id` is committed.
pub(super) fn is_join_confirmed(membership: &Membership, id: RaftId, committed: Option<LogId>) -> bool {
    membership.voter_ids().any(|voter| voter == id)
        || *membership.log_id() <= committed && membership.nodes().any(|(member, _)| *member == id)
}

pub(super) fn decide(inputs: &AdmissionInputs<'_>) -> AdmissionDecision {
    let AdmissionInputs { own, peers, .. } = *inputs;
    if let Some(controller) = peers.iter().find(|peer| peer.status().is_active_controller) {
        return match controller.info.removal_of(own.member.node_id) {
            Some(Removal::Removed) if !inputs.may_rejoin => AdmissionDecision::Stop(format!(
                "node {} was removed from the cluster. To add it again, start it with an empty data directory",
                own.member.node_id
            )),
            Some(_) => AdmissionDecision::Rejoin(controller.member.clone()),
            None => decide_with_controller(inputs, controller),
        };
    }
    let all = || peers.iter().chain([own]);
    let longest = all().max_by_key(|report| report.last_log_id()).unwrap_or(own);
    let voters = &longest.status().voters;
    let report_of = |id: RaftId| all().find(|report| report.member.node_id == node_id(id));
    // Normally, reports from all voters are enough. With a single voter, all members must have reported, because only
    // the observers can detect that the voter's directory was rolled back to an older state.
    // With dynamic membership, the configured list may name nodes that have been removed.
    let is_list_complete = inputs.is_list_complete || longest.info.is_dynamic();
    let is_complete = is_list_complete
        && match longest.is_sole_voter() {
            true => longest.info.members.keys().all(|id| report_of(*id).is_some()),
            false => voters.iter().flatten().all(|id| report_of(*id).is_some()),
        };
    let is_known = longest.generations(own.member.node_id).next().is_some();
    if !is_known && peers.iter().any(|peer| peer.last_log_id() > own.last_log_id()) {
        return AdmissionDecision::Wait(
            "this node may have been removed, and there is no active controller to ask".to_owned(),
        );
    }
    if own.health() == LogHealth::Intact {
        return match is_quorum(voters, |id| report_of(id).is_some()) {
            true if is_complete || inputs.grace_expired => AdmissionDecision::Resume { has_controller: false },
            true => AdmissionDecision::AwaitAbsentPeers,
            false => AdmissionDecision::Wait(format!("a majority of the voters must be running; {RECOVERY_HINT}")),
        };
    }
    let is_intact = |id: RaftId| {
        let has_same_directory = |report: &NodeReport| {
            longest.info.members.get(&id).is_some_and(|member| member.directory_id == report.member.directory_id)
        };
        report_of(id).is_some_and(|report| report.health() == LogHealth::Intact && has_same_directory(report))
    };
    if is_quorum(voters, is_intact) {
        return AdmissionDecision::Wait(
            "this node's metadata is stale, and the other voters have not elected a controller yet".to_owned(),
        );
    }
    if !is_list_complete || !voters.iter().flatten().all(|id| report_of(*id).is_some()) {
        return AdmissionDecision::Wait(format!(
            "this node's data directory is a copy, out of date or damaged, so it does not vote until every voter is running \
             or the others have elected a controller; {RECOVERY_HINT}"
        ));
    }
    if !is_complete && longest.info.is_dynamic() {
        return AdmissionDecision::Wait(format!(
            "this node's data directory is a copy, out of date or damaged, and its observers may have become voters since, \
             so it does not vote until they are running; {RECOVERY_HINT}"
        ));
    }
    if !is_complete && !inputs.grace_expired {
        return AdmissionDecision::AwaitAbsentPeers;
    }
    rebuild(inputs, longest).unwrap_or_else(|reason| AdmissionDecision::Wait(format!("{reason}; {RECOVERY_HINT}")))
}

fn decide_with_controller(inputs: &AdmissionInputs<'_>, controller: &NodeReport) -> AdmissionDecision {
    let own = inputs.own;
    let (node_id, controller_id) = (own.member.node_id, controller.member.node_id);
    if let Some(committed) = own.committed() {
        let status = controller.status();
        let is_too_short = status.last_log_id.is_none_or(|last| last.index < committed.index);
        if is_too_short || status.last_log_id.iter().chain(&status.committed).any(|id| log_ids_conflict(committed, *id))
        {
            return AdmissionDecision::Stop(lost_entries_message(controller_id, committed));
        }
    }
    let generations = || controller.generations(node_id).map(|(_, member)| member.directory_id.as_str());
    let own_directory_id = own.member.directory_id.as_str();
    if own.committed().is_some() && inputs.is_join_confirmed && generations().next().is_none() {
        return AdmissionDecision::Stop(format!(
            "the active controller, node {controller_id}, has no record of node.id={node_id}, although this node has \
             been a member: the controllers have lost their data. This node's files are unchanged. If node \
             {controller_id} was formatted again with --standalone, stop it, and start the others first. Otherwise restore the \
             controllers' data directories, or discard this node's data by emptying its directory"
        ));
    }
    let is_member = generations().any(|id| id == own_directory_id);
    // A directory that another one has replaced rejoins too: the other may have been its empty mount point. The
    // controller refuses that while the replacement is running.
    match is_member && own.health() == LogHealth::Intact {
        true => AdmissionDecision::Resume { has_controller: true },
        false => AdmissionDecision::Rejoin(controller.member.clone()),
    }
}

/// Decides how to restart a quorum without an intact majority, once every voter has reported. Accepts the longest log,
/// unless some node committed entries that this log lacks, or a voter's last log position is unknown.
fn rebuild(inputs: &AdmissionInputs<'_>, longest: &NodeReport) -> Result<AdmissionDecision, String> {
    let all = || inputs.peers.iter().chain([inputs.own]);
    let voters: BTreeSet<RaftId> = longest.status().voters.iter().flatten().copied().collect_set();
    let is_voter = |report: &&NodeReport| voters.iter().any(|id| node_id(*id) == report.member.node_id);
    let has_unknown_log_end = |report: &&NodeReport| {
        let is_member = longest.info.members.values().any(|member| member.directory_id == report.member.directory_id);
        report.health() == LogHealth::Lost || !(report.info.has_log || is_member)
    };
    if let Some(report) = all().filter(is_voter).find(has_unknown_log_end) {
        return Err(format!(
            "no majority of the voters is intact, and the last log position of node {} is unknown",
            report.member.node_id
        ));
    }
    let Some(longest_log) = all().filter(is_voter).filter_map(NodeReport::last_log_id).max() else {
        return Err("no voter has a readable metadata log".to_owned());
    };
    let is_missing_from_longest_log =
        |committed: LogId| committed.index > longest_log.index || log_ids_conflict(committed, longest_log);
    if let Some(report) = all().find(|report| report.committed().is_some_and(is_missing_from_longest_log)) {
        return Err(format!("node {} had committed metadata that no voter can read", report.member.node_id));
    }
    let own_voter = longest.generations(inputs.own.member.node_id).filter(|(id, _)| voters.contains(id)).last();
    let (id, member) = own_voter.ok_or("this node is not a voter, and the voters have not elected a controller")?;
    let term = all().map(|report| report.status().term).max().unwrap_or(0) + 1;
    Ok(AdmissionDecision::Rebuild { id: *id, member: member.clone(), term, longest_log })
}

#[cfg(test)]
mod tests;
