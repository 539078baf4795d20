//! Operations that only the leader can perform, forwarded to it from any node.

use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::{Command, CommandResult};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat};
use tokio::time::Instant;

use super::connections::Target;
use super::message::{CallError, Reply, Request};
use super::node::Node;
use crate::error::ProposeError;
use crate::member::Core;
use crate::proposals::Done;
use crate::types::{Member, RaftId};

/// How long to keep waiting for a deposed leader's reply. The reply often arrives, because the new leader has the
/// entry too.
const FAREWELL: Duration = Duration::from_millis(300);

impl Node {
    /// Proposes a command through the leader, and waits until this node's image includes it.
    pub(crate) async fn propose(&self, command: Command) -> Result<CommandResult, ProposeError> {
        let core = self.core().ok_or(ProposeError::Stopped)?;
        let deadline = Instant::now() + self.propose_timeout;
        let mut failed = ProposeError::NotLeader { leader_id: None };
        while Instant::now() < deadline {
            if core.raft.metrics().borrow().running_state.is_err() {
                return Err(ProposeError::Stopped);
            }
            let Some((id, leader)) = self.leader() else {
                self.await_another(core, None, deadline).await;
                // A node that has just joined learns the leader's id before its address.
                tokio::time::sleep(self.retry_backoff).await;
                continue;
            };
            let proposed = async {
                if id == core.id {
                    self.decide(core, command.clone()).await
                } else {
                    self.propose_to(core, leader, command.clone()).await
                }
            };
            let overtaken = async {
                self.await_another(core, Some(id), deadline).await;
                tokio::time::sleep_until(deadline.min(Instant::now() + FAREWELL)).await;
            };
            let proposed = tokio::select! {
                proposed = proposed => proposed,
                () = overtaken => Err(ProposeError::OutcomeUnknown),
            };
            match proposed {
                Ok(Done { applied, index }) => return self.shown(core, applied, index, deadline).await,
                Err(ProposeError::NotLeader { leader_id }) => failed = ProposeError::NotLeader { leader_id },
                Err(ProposeError::OutcomeUnknown) if command.is_idempotent() => failed = ProposeError::OutcomeUnknown,
                Err(error) => return Err(error),
            }
            tokio::time::sleep(self.retry_backoff).await;
        }
        Err(failed)
    }

    /// Proposes a command on the leader. For a client's command, also waits for the brokers to apply it, so that a new
    /// topic, for example, is visible on all of them.
    async fn decide(&self, core: &Core, command: Command) -> Result<Done, ProposeError> {
        let is_a_clients = command.is_client_initiated();
        let done = core.proposals.propose(command).await?;
        if is_a_clients {
            self.office.until_served(done.index).await;
        }
        Ok(done)
    }

    async fn shown(
        &self,
        core: &Core,
        applied: CommandResult,
        index: u64,
        until: Instant,
    ) -> Result<CommandResult, ProposeError> {
        let mut images = core.published.subscribe();
        let shown = images.wait_for(|image| image.applied_index() >= index);
        match tokio::time::timeout_at(until, shown).await {
            Ok(Ok(_)) => Ok(applied),
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => Err(ProposeError::OutcomeUnknown),
        }
    }

    /// Waits until there is a leader other than `known`.
    async fn await_another(&self, core: &Core, known: Option<RaftId>, until: Instant) {
        let mut metrics = core.raft.metrics();
        let another = metrics.wait_for(|metrics| {
            metrics.running_state.is_err() || metrics.current_leader.is_some_and(|leader| Some(leader) != known)
        });
        // The caller checks whether there is a new leader.
        let _ = tokio::time::timeout_at(until, another).await;
    }

    async fn propose_to(&self, core: &Core, leader: Member, command: Command) -> Result<Done, ProposeError> {
        // The command stays in memory until the reply arrives, so it counts against the budget.
        let _room = core.proposals.admit(&command)?;
        let call = self.connections.call(Target::Member(leader), Request::Propose(command), self.propose_timeout);
        match call.await.map(|answer| answer.reply) {
            Ok(Reply::Proposed(Err(ProposeError::Stopped))) => Err(ProposeError::OutcomeUnknown),
            Ok(Reply::Proposed(done)) => done,
            Ok(Reply::NotLeader(leader)) => {
                Err(ProposeError::NotLeader { leader_id: leader.map(|leader| leader.node_id) })
            }
            Ok(Reply::Refused(_)) | Err(CallError::Unreachable(_) | CallError::Unwelcome(_)) => {
                Err(ProposeError::NotLeader { leader_id: None })
            }
            Ok(_) | Err(CallError::Unanswered(_)) => Err(ProposeError::OutcomeUnknown),
        }
    }

    pub(super) async fn propose_here(&self, core: &Core, command: Command) -> Reply {
        match self.leader() {
            Some((id, _)) if id == core.id => match self.decide(core, command).await {
                Err(ProposeError::NotLeader { .. }) => self.not_leader(core),
                done => Reply::Proposed(done),
            },
            _ => self.not_leader(core),
        }
    }

    pub(super) fn not_leader(&self, core: &Core) -> Reply {
        Reply::NotLeader(self.leader().filter(|(id, _)| *id != core.id).map(|(_, leader)| leader))
    }

    /// Sends a broker heartbeat to the active controller.
    pub(crate) async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let core = self.core().ok_or(ErrorCode::NOT_CONTROLLER)?;
        let (id, leader) = self.leader().ok_or(ErrorCode::NOT_CONTROLLER)?;
        if id == core.id {
            return self.hear(core, &heartbeat);
        }
        let patience = self.office.heartbeat_interval();
        let call = self.connections.call(Target::Member(leader), Request::Heartbeat(heartbeat), patience);
        match tokio::time::timeout(patience, call).await {
            Ok(Ok(answer)) => match answer.reply {
                Reply::Standing(standing) => standing.map_err(ErrorCode),
                _ => Err(ErrorCode::NOT_CONTROLLER),
            },
            Ok(Err(_)) | Err(_) => Err(ErrorCode::REQUEST_TIMED_OUT),
        }
    }

    /// Handles a broker heartbeat. A controller that has lost its majority records it but returns NOT_CONTROLLER,
    /// because another node may be the leader by now.
    pub(super) fn hear(&self, core: &Core, heartbeat: &Heartbeat) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let standing = self.office.heard(&core.published.image(), heartbeat);
        if self.is_in_office(core) { standing } else { Err(ErrorCode::NOT_CONTROLLER) }
    }

    /// Returns the leader's commit index as of this call.
    pub(super) async fn committed(&self) -> Result<u64, String> {
        let Some(core) = self.core() else { return Err("this node is starting".to_owned()) };
        let Some((id, leader)) = self.leader() else { return Err("no active controller".to_owned()) };
        let reply = if id == core.id {
            self.committed_here(core).await
        } else {
            let call =
                self.connections.call(Target::Member(leader), Request::Committed, self.connections.request_timeout);
            call.await.map_err(|error| error.to_string())?.reply
        };
        match reply {
            Reply::Committed(index) => Ok(index),
            Reply::Refused(reason) => Err(reason),
            _ => Err("the active controller is changing".to_owned()),
        }
    }

    pub(super) async fn committed_here(&self, core: &Core) -> Reply {
        if self.leader().is_none_or(|(id, _)| id != core.id) {
            return self.not_leader(core);
        }
        // Confirms leadership with a majority.
        match core.raft.get_read_log_id().await {
            Ok((log_id, _)) => Reply::Committed(log_id.map_or(0, |log_id| log_id.index)),
            Err(error) => Reply::Refused(error.to_string()),
        }
    }
}
