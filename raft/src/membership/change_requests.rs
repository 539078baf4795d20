//! Carries out an operator's [`QuorumChange`] on the active controller, and forwards it there from other nodes.

use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ChangeMembers;
use protocol::{ErrorCode, Uuid};
use state::cluster::{ApiError, Command, CommandResult, MetadataVersion, NodeChange};
use tokio::time::{Instant, sleep, timeout_at};

use super::dynamic;
use super::raft_membership::{self, Metrics, current_metrics};
use super::voter_plan::{self, Candidate, Tenure};
use crate::consensus::election;
use crate::handles::RaftHandles;
use crate::meta_properties::is_same_directory;
use crate::node::Node;
use crate::quorum_change::{QuorumChange, QuorumChanged, VoterKey};
use crate::status::QuorumStatus;
use crate::transport::connection_pool::CallTarget;
use crate::transport::message::{CallError, Reply, Request};
use crate::types::{Member, RaftId, node_id};

/// How long a change may take, including the wait for an active controller.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Sends `change` to the active controller, and waits until this node has applied it.
pub(crate) async fn request(node: &Node, handles: &RaftHandles, change: QuorumChange) -> Result<(), ApiError> {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let forwarded = async {
        loop {
            if let Some(Reply::QuorumChanged(result)) = send_to_leader(node, handles, &change).await? {
                return result;
            }
            sleep(node.retry_backoff).await;
        }
    };
    let changed = timeout_at(deadline, forwarded).await.map_err(|_| outcome_unknown("the request timed out"))??;
    let mut images = handles.published.subscribe();
    // The change is committed. A node that has just been removed may never apply it.
    let _ = timeout_at(deadline, images.wait_for(|image| image.applied_index() >= changed.applied_index)).await;
    Ok(())
}

/// Returns the leader's reply, or `None` if the change has certainly not reached a leader.
async fn send_to_leader(node: &Node, handles: &RaftHandles, change: &QuorumChange) -> Result<Option<Reply>, ApiError> {
    let Some((id, leader)) = node.leader() else { return Ok(None) };
    if id == handles.id {
        return Ok(Some(handle(node, handles, change.clone()).await));
    }
    let call = node.connections.call(CallTarget::Member(leader), Request::ChangeQuorum(change.clone()), CHANGE_TIMEOUT);
    match call.await {
        Ok(response) => Ok(Some(response.reply)),
        Err(CallError::Unreachable(_) | CallError::HandshakeRejected(_)) => Ok(None),
        Err(error @ CallError::NoResponse(_)) => Err(outcome_unknown(error)),
    }
}

/// Handles a change on the leader. Changes run one at a time, so each is checked against the result of the previous one.
pub(crate) async fn handle(node: &Node, handles: &RaftHandles, change: QuorumChange) -> Reply {
    let _guard = node.membership_lock.lock().await;
    let Ok(metrics) = current_metrics(handles).await else { return node.not_leader(handles) };
    if !node.knows_its_members(handles) {
        return node.not_leader(handles);
    }
    let leader = Leader { node, handles, metrics };
    let allocated_node_id = match change {
        QuorumChange::AllocateNodeId => leader.allocate_node_id().await.map(Some),
        QuorumChange::RaiseMetadataVersion(version) => leader.require_version(version).await.map(|()| None),
        QuorumChange::RaiseMetadataVersionUrgently(version) => {
            leader.raise_version(version, leader.check_last_releases(version, &[])).await.map(|()| None)
        }
        QuorumChange::CheckMetadataVersion(version) => leader.check_version_without(version, &[]).map(|()| None),
        QuorumChange::AddVoter(key) => leader.add_voter(key).await.map(|()| None),
        QuorumChange::RemoveVoter(key) => match leader.remove_voter(key).await {
            // The request is repeated until it reaches the next leader.
            Ok(()) if key.node_id == node.me.node_id => return Reply::NotLeader(None),
            outcome => outcome.map(|()| None),
        },
        QuorumChange::UnregisterBroker(broker_id) => leader.unregister_broker(broker_id).await.map(|()| None),
        QuorumChange::UnregisterController(node_id) => leader.unregister_controller(node_id).await.map(|()| None),
        QuorumChange::RemoveNodes { node_ids, may_lower_factor } => {
            leader.remove_nodes(node_ids, may_lower_factor).await.map(|()| None)
        }
    };
    node.membership_due.notify_one();
    let applied_index = handles.published.image().applied_index();
    Reply::QuorumChanged(allocated_node_id.map(|allocated_node_id| QuorumChanged { applied_index, allocated_node_id }))
}

/// Returns the command that makes `change` on a standalone node.
pub(crate) fn standalone_command(change: QuorumChange, status: &QuorumStatus) -> Result<Command, ApiError> {
    match change {
        QuorumChange::UnregisterBroker(broker_id) => Ok(Command::UnregisterBroker(broker_id)),
        QuorumChange::UnregisterController(node_id) if node_id == status.node_id => Err(active_controller()),
        QuorumChange::UnregisterController(node_id) => Err(unknown_controller(node_id)),
        // A standalone node has no connection to its observers, so it cannot find out which release they run.
        QuorumChange::RaiseMetadataVersion(version)
        | QuorumChange::RaiseMetadataVersionUrgently(version)
        | QuorumChange::CheckMetadataVersion(version) => match status.observers.first() {
            Some(observer) => Err(older_release(observer.node_id, version)),
            None if version > MetadataVersion::LATEST => Err(older_release(status.node_id, version)),
            None => Ok(Command::RaiseMetadataVersion(version)),
        },
        QuorumChange::RemoveNodes { node_ids, .. } if !node_ids.contains(&status.node_id) => {
            Err(unknown_node(node_ids.first().copied().unwrap_or(-1)))
        }
        QuorumChange::RemoveNodes { .. } => {
            Err(invalid("No broker would remain. Add another broker first.".to_owned()))
        }
        QuorumChange::AddVoter(_) | QuorumChange::RemoveVoter(_) | QuorumChange::AllocateNodeId => Err(ApiError::new(
            ErrorCode::UNSUPPORTED_VERSION,
            "This node is standalone. Add nodes with `ottla --join HOST:PORT` first.",
        )),
    }
}

/// The leader, while it holds the membership lock.
pub(super) struct Leader<'a> {
    pub(super) node: &'a Node,
    pub(super) handles: &'a RaftHandles,
    pub(super) metrics: Metrics,
}

impl Leader<'_> {
    fn members(&self) -> impl Iterator<Item = (&RaftId, &Member)> {
        self.metrics.membership_config.nodes()
    }

    fn voters(&self) -> BTreeSet<RaftId> {
        self.metrics.membership_config.voter_ids().collect_set()
    }

    fn candidates(&self) -> Vec<Candidate> {
        dynamic::candidates(self.node, self.handles, &self.metrics)
    }

    pub(super) async fn propose(&self, command: Command) -> Result<CommandResult, ApiError> {
        let outcome = self.handles.proposals.propose(command).await.map_err(outcome_unknown)?;
        outcome.applied.clone().into_items().into_iter().collect::<Result<(), _>>()?;
        Ok(outcome.applied)
    }

    /// Raises the metadata version to `version` unless a member is down or lacks support for it. The `departing` nodes are
    /// not asked while they are down, so that a node that is lost for good can be removed.
    async fn require_version_without(&self, version: MetadataVersion, departing: &[i32]) -> Result<(), ApiError> {
        self.raise_version(version, self.check_version_without(version, departing)).await
    }

    /// Raises the metadata version if it is below `version`. Only in that case must `check` have passed.
    async fn raise_version(&self, version: MetadataVersion, check: Result<(), ApiError>) -> Result<(), ApiError> {
        if self.handles.published.image().metadata_version() >= version {
            return Ok(());
        }
        check?;
        self.propose(Command::RaiseMetadataVersion(version)).await?;
        tracing::info!(
            version = version.0,
            "metadata version raised; older releases can no longer run in this cluster"
        );
        Ok(())
    }

    fn check_version_without(&self, version: MetadataVersion, departing: &[i32]) -> Result<(), ApiError> {
        let (image, responsive) =
            (self.handles.published.image(), dynamic::responsive_members(self.node, self.handles));
        let down = || self.members().filter(|(id, _)| !responsive.contains(id));
        let is_departing = |id: i32| departing.contains(&id) || image.node_state(id).removal.is_some();
        // The last handshake of a member that is down proves nothing, because it may be down for a rollback.
        match down().find(|(_, member)| !is_departing(member.node_id)) {
            Some((_, member)) => Err(older_release(member.node_id, version)),
            None => self.check_last_releases(version, &down().map(|(id, _)| *id).collect::<Vec<_>>()),
        }
    }

    /// Checks that all members but the `excluded` ones can apply `version`.
    fn check_last_releases(&self, version: MetadataVersion, excluded: &[RaftId]) -> Result<(), ApiError> {
        let mut others = self.members().filter(|(id, _)| **id != self.handles.id && !excluded.contains(id));
        if let Some((_, older)) = others.find(|(_, member)| self.node.connections.metadata_version(member) < version) {
            return Err(older_release(older.node_id, version));
        }
        if version > MetadataVersion::LATEST {
            return Err(older_release(self.node.me.node_id, version));
        }
        Ok(())
    }

    pub(super) async fn require_version(&self, version: MetadataVersion) -> Result<(), ApiError> {
        self.require_version_without(version, &[]).await
    }

    async fn allocate_node_id(&self) -> Result<i32, ApiError> {
        self.require_version(MetadataVersion::V3).await?;
        let min_id = self.members().map(|(_, member)| member.node_id.saturating_add(1)).max().unwrap_or(1);
        match self.propose(Command::ChangeNodes(NodeChange::AllocateId { min_id })).await? {
            CommandResult::NodeId(node_id) => node_id,
            _ => Err(outcome_unknown("the controller returned an unexpected result")),
        }
    }

    fn find(&self, key: VoterKey) -> Option<(RaftId, &Member)> {
        let directory_id = Uuid(key.directory_id).to_string();
        let matching = self.members().filter(|(_, member)| member.node_id == key.node_id);
        matching
            .filter(|(_, member)| is_same_directory(&member.directory_id, &directory_id))
            .map(|(id, member)| (*id, member))
            .last()
    }

    async fn add_voter(&self, key: VoterKey) -> Result<(), ApiError> {
        let (node, mut voters) = (key.node_id, self.voters());
        if voters.iter().any(|voter| node_id(*voter) == node) {
            return Err(ApiError::new(ErrorCode::DUPLICATE_VOTER, format!("Node {node} is already a voter.")));
        }
        let candidates = self.candidates();
        let is_ready = |id: RaftId| candidates.iter().any(|candidate| candidate.id == id && candidate.is_ready);
        let Some((id, member)) = self.find(key).filter(|(id, _)| is_ready(*id)) else {
            let message = format!(
                "Node {node} with directory ID {} is not a running observer that has caught up. Start it, and wait until \
                 `kafka-metadata-quorum describe --replication` lists it.",
                Uuid(key.directory_id)
            );
            return Err(ApiError::new(ErrorCode::REQUEST_TIMED_OUT, message));
        };
        self.require_version(MetadataVersion::V3).await?;
        if self.node.role_of(member).is_none_or(|role| !role.is_controller) {
            return Err(invalid(format!(
                "Node {node} cannot vote. Add controller to its process.roles, and restart it."
            )));
        }
        if self.handles.published.image().node_state(node).removal.is_some() {
            return Err(invalid(format!("Node {node} is being removed from the cluster.")));
        }
        voters.insert(id);
        self.set_voters(&voters, (id, Member { is_demoted: false, ..member.clone() })).await
    }

    async fn remove_voter(&self, key: VoterKey) -> Result<(), ApiError> {
        let mut voters = self.voters();
        let Some((id, member)) = self.find(key).filter(|(id, _)| voters.remove(id)) else {
            let message = format!(
                "Node {} with directory ID {} is not a voter. `kafka-metadata-quorum describe --replication` lists the voters.",
                key.node_id,
                Uuid(key.directory_id)
            );
            return Err(ApiError::new(ErrorCode::VOTER_NOT_FOUND, message));
        };
        self.set_voters(&voters, (id, Member { is_demoted: true, ..member.clone() })).await
    }

    /// Switches to dynamic membership, stores the `changed` member, and replaces the voters. If that would remove this
    /// node's own vote, it resigns instead (see `voter_plan::next_step`).
    async fn set_voters(&self, voters: &BTreeSet<RaftId>, (id, changed): (RaftId, Member)) -> Result<(), ApiError> {
        let candidates = self.candidates();
        let next: Vec<&Candidate> = candidates.iter().filter(|candidate| voters.contains(&candidate.id)).collect();
        voter_plan::check_majority_is_ready(&next).map_err(invalid)?;
        self.require_version_without(MetadataVersion::V3, &[changed.node_id]).await?;
        let mut members = dynamic::flagged_members(&self.metrics);
        let is_own_removal = !voters.contains(&self.handles.id);
        members.insert(id, Member { is_dynamic: true, is_demoted: changed.is_demoted && !is_own_removal, ..changed });
        raft_membership::change(self.handles, || ChangeMembers::SetNodes(members.clone()))
            .await
            .map_err(outcome_unknown)?;
        if is_own_removal {
            election::resign(self.node, self.handles, voters).await;
            return Ok(());
        }
        raft_membership::change(self.handles, || ChangeMembers::ReplaceAllVoters(voters.clone()))
            .await
            .map_err(outcome_unknown)?;
        raft_membership::log_voters(voters);
        raft_membership::warn_if_even(voters);
        Ok(())
    }

    /// Checks that the quorum keeps a working majority without `node_ids` and the nodes that are already draining.
    fn check_quorum_without(&self, node_ids: &[i32]) -> Result<(), ApiError> {
        let mut candidates = self.candidates();
        let is_departing =
            |member: &Candidate| member.tenure != Tenure::Stays || node_ids.contains(&node_id(member.id));
        candidates.iter_mut().filter(|member| is_departing(member)).for_each(|member| member.tenure = Tenure::Leaving);
        voter_plan::next_voters(&candidates).map(drop).map_err(invalid)
    }

    async fn remove_nodes(&self, node_ids: Vec<i32>, may_lower_factor: bool) -> Result<(), ApiError> {
        let image = self.handles.published.image();
        let exists = |id: i32| {
            self.members().any(|(_, member)| member.node_id == id)
                || image.broker(id).is_some()
                || image.has_replicas(id)
        };
        if let Some(unknown) = node_ids.iter().find(|id| !exists(**id)) {
            return Err(unknown_node(*unknown));
        }
        // Check before raising the version, so that a refused removal leaves an upgrade unfinalized.
        image.check_removal(&node_ids, may_lower_factor)?;
        self.check_quorum_without(&node_ids)?;
        self.require_version_without(MetadataVersion::V3, &node_ids).await?;
        self.propose(Command::ChangeNodes(NodeChange::StartRemoval { node_ids, may_lower_factor })).await.map(drop)
    }

    async fn unregister_broker(&self, broker_id: i32) -> Result<(), ApiError> {
        self.handles.published.image().check_unregistration(broker_id)?;
        let is_controller_only = |member: &Member| self.node.role_of(member).is_some_and(|role| !role.is_broker);
        let stays = self.members().any(|(_, member)| member.node_id == broker_id && is_controller_only(member));
        // While the upgrade cannot be finalized, only the registration can be removed.
        let warn = |error: &ApiError| {
            tracing::warn!(
                node = broker_id,
                reason = error.message,
                "the unregistered broker stays in the metadata quorum; remove it with `ottla cluster remove`"
            );
        };
        let leaves_quorum =
            !stays && self.require_version_without(MetadataVersion::V3, &[broker_id]).await.inspect_err(warn).is_ok();
        let command = match leaves_quorum {
            true => Command::ChangeNodes(NodeChange::Unregister(broker_id)),
            false => Command::UnregisterBroker(broker_id),
        };
        self.propose(command).await?;
        self.node.broker_sessions.wait_for_propagation(self.handles.published.image().applied_index()).await;
        Ok(())
    }

    async fn unregister_controller(&self, id: i32) -> Result<(), ApiError> {
        if id == self.node.me.node_id {
            return Err(active_controller());
        }
        if self.voters().iter().any(|voter| node_id(*voter) == id) {
            return Err(invalid(format!(
                "Controller {id} is still a voter. Remove it with `kafka-metadata-quorum remove-controller` first."
            )));
        }
        let may_be_controller = |member: &Member| self.node.role_of(member).is_none_or(|role| role.is_controller);
        if !self.members().any(|(_, member)| member.node_id == id && may_be_controller(member)) {
            return Err(unknown_controller(id));
        }
        let image = self.handles.published.image();
        // A broker needs its place as an observer, and without a vote nothing else remains of its controller role.
        if image.broker(id).is_some() || image.has_replicas(id) {
            return Ok(());
        }
        self.remove_nodes(vec![id], false).await
    }
}

fn active_controller() -> ApiError {
    invalid("Controller cannot unregister itself while it is active.".to_owned())
}

fn unknown_controller(node_id: i32) -> ApiError {
    let message = format!("Controller ID {node_id} is not currently registered.");
    ApiError::new(ErrorCode::CONTROLLER_ID_NOT_REGISTERED, message)
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

fn unknown_node(node_id: i32) -> ApiError {
    ApiError::new(
        ErrorCode::BROKER_ID_NOT_REGISTERED,
        format!("There is no node {node_id}. `ottla cluster` lists the nodes."),
    )
}

fn older_release(node_id: i32, version: MetadataVersion) -> ApiError {
    let message = format!(
        "Node {node_id} is down, or runs a release without metadata version {}. Start or upgrade it first.",
        version.0
    );
    ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message)
}

fn outcome_unknown(cause: impl std::fmt::Display) -> ApiError {
    let message =
        format!("The active controller did not confirm the change ({cause}). Run `ottla doctor`, and try again.");
    ApiError::new(ErrorCode::REQUEST_TIMED_OUT, message)
}
