//! Operations that only the leader can perform, forwarded to it from any node.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::{Command, CommandResult};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat};
use tokio::time::Instant;

use crate::error::ProposeError;
use crate::handles::RaftHandles;
use crate::node::Node;
use crate::proposals::ProposalOutcome;
use crate::quorum_description::QuorumDescription;
use crate::transport::connection_pool::CallTarget;
use crate::transport::message::{CallError, Reply, Request};
use crate::types::{Member, RaftId, node_id};

/// How long to keep waiting for the reply to a forwarded command after the leader was deposed. The reply often still
/// arrives, because the new leader has the command's log entry too.
const DEPOSED_LEADER_GRACE: Duration = Duration::from_millis(300);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// Proposes a command through the leader, and waits until this node's metadata image includes it.
    pub(crate) async fn propose(&self, command: Command) -> Result<CommandResult, ProposeError> {
        let handles = self.handles().ok_or(ProposeError::Stopped)?;
        let deadline = Instant::now() + self.propose_timeout;
        let mut last_error = ProposeError::NotLeader { leader_id: None };
        while Instant::now() < deadline {
            if handles.raft.metrics().borrow().running_state.is_err() {
                return Err(ProposeError::Stopped);
            }
            let Some((id, leader)) = self.leader() else {
                self.await_new_leader(handles, None, deadline).await;
                // Back off to avoid a busy loop: a node that has just joined may know the leader's id but not yet its
                // address.
                tokio::time::sleep(self.retry_backoff).await;
                continue;
            };
            let proposed = async {
                if id == handles.id {
                    self.propose_as_leader(handles, command.clone()).await
                } else {
                    self.forward_proposal(handles, leader, command.clone()).await
                }
            };
            let leader_changed = async {
                self.await_new_leader(handles, Some(id), deadline).await;
                tokio::time::sleep_until(deadline.min(Instant::now() + DEPOSED_LEADER_GRACE)).await;
            };
            let proposed = tokio::select! {
                proposed = proposed => proposed,
                () = leader_changed => Err(ProposeError::OutcomeUnknown),
            };
            match proposed {
                Ok(ProposalOutcome { applied, index }) => {
                    return self.wait_until_applied(handles, applied, index, deadline).await;
                }
                Err(ProposeError::NotLeader { leader_id }) => last_error = ProposeError::NotLeader { leader_id },
                Err(ProposeError::OutcomeUnknown) if command.is_idempotent() => {
                    last_error = ProposeError::OutcomeUnknown
                }
                Err(error) => return Err(error),
            }
            tokio::time::sleep(self.retry_backoff).await;
        }
        Err(last_error)
    }

    /// Proposes a command on the leader. For a client's command, also waits for the brokers to apply it, so that a new
    /// topic, for example, is visible on all of them.
    async fn propose_as_leader(
        &self,
        handles: &RaftHandles,
        command: Command,
    ) -> Result<ProposalOutcome, ProposeError> {
        let is_client_command = command.is_client_initiated();
        let outcome = handles.proposals.propose(command).await?;
        if is_client_command {
            self.broker_sessions.wait_for_propagation(outcome.index).await;
        }
        Ok(outcome)
    }

    async fn wait_until_applied(
        &self,
        handles: &RaftHandles,
        applied: CommandResult,
        index: u64,
        deadline: Instant,
    ) -> Result<CommandResult, ProposeError> {
        let mut images = handles.published.subscribe();
        let visible = images.wait_for(|image| image.applied_index() >= index);
        match tokio::time::timeout_at(deadline, visible).await {
            Ok(Ok(_)) => Ok(applied),
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => Err(ProposeError::OutcomeUnknown),
        }
    }

    /// Waits until there is a leader other than `previous`.
    async fn await_new_leader(&self, handles: &RaftHandles, previous: Option<RaftId>, deadline: Instant) {
        let mut metrics = handles.raft.metrics();
        let changed = metrics.wait_for(|metrics| {
            metrics.running_state.is_err() || metrics.current_leader.is_some_and(|leader| Some(leader) != previous)
        });
        // Ignore a timeout: the caller checks whether there is a new leader.
        let _ = tokio::time::timeout_at(deadline, changed).await;
    }

    async fn forward_proposal(
        &self,
        handles: &RaftHandles,
        leader: Member,
        command: Command,
    ) -> Result<ProposalOutcome, ProposeError> {
        // The command stays in memory until the reply arrives, so it counts against the memory budget for pending
        // proposals.
        let _permit = handles.proposals.reserve(&command)?;
        let call = self.connections.call(CallTarget::Member(leader), Request::Propose(command), self.propose_timeout);
        match call.await.map(|response| response.reply) {
            Ok(Reply::Proposed(Err(ProposeError::Stopped))) => Err(ProposeError::OutcomeUnknown),
            Ok(Reply::Proposed(outcome)) => outcome,
            Ok(Reply::NotLeader(leader)) => {
                Err(ProposeError::NotLeader { leader_id: leader.map(|leader| leader.node_id) })
            }
            Ok(Reply::Rejected(_)) | Err(CallError::Unreachable(_) | CallError::HandshakeRejected(_)) => {
                Err(ProposeError::NotLeader { leader_id: None })
            }
            Ok(_) | Err(CallError::NoResponse(_)) => Err(ProposeError::OutcomeUnknown),
        }
    }

    pub(crate) async fn handle_propose(&self, handles: &RaftHandles, command: Command) -> Reply {
        match self.leader() {
            Some((id, _)) if id == handles.id => match self.propose_as_leader(handles, command).await {
                Err(ProposeError::NotLeader { .. }) => self.not_leader(handles),
                outcome => Reply::Proposed(outcome),
            },
            _ => self.not_leader(handles),
        }
    }

    /// Sends a broker heartbeat to the active controller.
    pub(crate) async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let handles = self.handles().ok_or(ErrorCode::NOT_CONTROLLER)?;
        let (id, leader) = self.leader().ok_or(ErrorCode::NOT_CONTROLLER)?;
        if id == handles.id {
            return self.handle_heartbeat(handles, &heartbeat);
        }
        let timeout = self.broker_sessions.heartbeat_interval();
        let call = self.connections.call(CallTarget::Member(leader), Request::Heartbeat(heartbeat), timeout);
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => match response.reply {
                Reply::Heartbeat(result) => result.map_err(ErrorCode),
                _ => Err(ErrorCode::NOT_CONTROLLER),
            },
            Ok(Err(_)) | Err(_) => Err(ErrorCode::REQUEST_TIMED_OUT),
        }
    }

    /// Handles a broker heartbeat. A controller that has lost its majority records the heartbeat but returns
    /// NOT_CONTROLLER, because another node may be the leader by now.
    pub(crate) fn handle_heartbeat(
        &self,
        handles: &RaftHandles,
        heartbeat: &Heartbeat,
    ) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let result = self.broker_sessions.record_heartbeat(&handles.published.image(), heartbeat);
        if self.is_active_controller(handles) { result } else { Err(ErrorCode::NOT_CONTROLLER) }
    }

    /// Returns the leader's commit index as of this call.
    pub(crate) async fn leader_commit_index(&self) -> Result<u64, String> {
        let Some(handles) = self.handles() else { return Err("this node is starting".to_owned()) };
        let Some((id, leader)) = self.leader() else { return Err("no active controller".to_owned()) };
        let reply = if id == handles.id {
            self.handle_commit_index(handles).await
        } else {
            let call = self.connections.call(
                CallTarget::Member(leader),
                Request::CommitIndex,
                self.connections.request_timeout,
            );
            call.await.map_err(|error| error.to_string())?.reply
        };
        match reply {
            Reply::CommitIndex(index) => Ok(index),
            Reply::Rejected(reason) => Err(reason),
            _ => Err("the active controller is changing".to_owned()),
        }
    }

    pub(crate) async fn handle_commit_index(&self, handles: &RaftHandles) -> Reply {
        if self.leader().is_none_or(|(id, _)| id != handles.id) {
            return self.not_leader(handles);
        }
        // `get_read_log_id` first confirms with a majority that this node is still the leader.
        match handles.raft.get_read_log_id().await {
            Ok((log_id, _)) => Reply::CommitIndex(log_id.map_or(0, |log_id| log_id.index)),
            Err(error) => Reply::Rejected(error.to_string()),
        }
    }

    /// Requests the quorum description from the leader. `None` if there is no active controller, or it does not
    /// respond.
    pub(crate) async fn describe(&self, handles: &RaftHandles) -> Option<QuorumDescription> {
        let (id, leader) = self.leader()?;
        let reply = if id == handles.id {
            self.handle_describe(handles)
        } else {
            self.connections.call(CallTarget::Member(leader), Request::Describe, DESCRIBE_TIMEOUT).await.ok()?.reply
        };
        match reply {
            Reply::Described(description) => Some(description),
            _ => None,
        }
    }

    pub(crate) fn handle_describe(&self, handles: &RaftHandles) -> Reply {
        if !self.is_active_controller(handles) {
            return self.not_leader(handles);
        }
        // A controller-only node sends no broker heartbeats, so its idle time is measured from its last response to
        // Raft replication.
        let mut idle_times: BTreeMap<i32, Duration> =
            self.leader_lease.idle_times().into_iter().map(|(id, idle_time)| (node_id(id), idle_time)).collect_map();
        idle_times.extend(self.broker_sessions.idle_times());
        let description = QuorumDescription::from_leader(handles, &idle_times);
        Reply::Described(QuorumDescription { clocks_ms: self.member_clocks_ms(handles), ..description })
    }

    /// The wall clocks of the other members, from the leader, which is the only node that hears from all of them.
    pub(crate) async fn peer_clocks_ms(&self, handles: &RaftHandles) -> Option<Vec<Option<i64>>> {
        let asked_at = Instant::now();
        let description = self.describe(handles).await.filter(|_| asked_at.elapsed() < DESCRIBE_TIMEOUT)?;
        let clocks_ms = description.clocks_ms;
        Some(clocks_ms.into_iter().filter(|(id, _)| *id != self.me.node_id).map(|(_, now_ms)| now_ms).collect())
    }

    fn member_clocks_ms(&self, handles: &RaftHandles) -> Vec<(i32, Option<i64>)> {
        let (membership, clocks) = (handles.membership(), &self.connections.peer_clocks);
        let own_ms = clocks.read_own_ms();
        // A node whose disk was replaced is briefly a member twice. The newer member comes later and wins.
        let peers = membership.nodes().map(|(_, member)| member).filter(|member| clocks.counts(&member.directory_id));
        let peers = peers.map(|member| (member.node_id, clocks.now_ms(&member.directory_id)));
        let by_node = peers.chain([(self.me.node_id, Some(own_ms))]).collect_map();
        by_node.into_iter().collect()
    }
}
