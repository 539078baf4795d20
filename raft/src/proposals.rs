//! Queues commands and proposes them in batches.
//!
//! One proposal is in flight at a time. Commands that arrive meanwhile are batched into a single entry, which needs
//! one flush.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{ClientWriteError, RaftError};
use serde::{Deserialize, Serialize};
use state::cluster::{Command, CommandResult};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use crate::error::ProposeError;
use crate::metrics::LatencyMetrics;
use crate::types::{MAX_COMMAND_BYTES, Proposal, Raft, node_id};

/// The maximum number of commands that are batched into one Raft log entry.
const BATCH_COMMANDS_MAX: usize = 256;
/// The queue capacity. Proposers wait when the queue is full.
const QUEUED_COMMANDS_MAX: usize = 1024;

/// The memory budget for queued and in-flight commands. Further commands are rejected rather than delayed, because a
/// waiting proposer would still hold its command in memory, and a tiny request can produce a maximum-size command.
const PENDING_BYTES_MAX: usize = 4 * MAX_COMMAND_BYTES;

/// The outcome of a command and the index of its log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProposalOutcome {
    pub(crate) applied: CommandResult,
    pub(crate) index: u64,
}

struct QueuedCommand {
    command: Command,
    bytes: usize,
    permit: OwnedSemaphorePermit,
    reply: oneshot::Sender<Result<ProposalOutcome, ProposeError>>,
}

#[derive(Clone)]
pub(crate) struct ProposalQueue {
    queue: mpsc::Sender<QueuedCommand>,
    /// The memory budget, with one permit per byte.
    budget: Arc<Semaphore>,
}

impl ProposalQueue {
    /// Spawns the proposer task, which ends when the last `ProposalQueue` is dropped.
    pub(crate) fn spawn(raft: Raft, timeout: Duration, metrics: Arc<LatencyMetrics>) -> ProposalQueue {
        let (proposals, queue) = ProposalQueue::queue();
        tokio::spawn(run(raft, timeout, queue, metrics));
        proposals
    }

    fn queue() -> (ProposalQueue, mpsc::Receiver<QueuedCommand>) {
        let (queue, waiting) = mpsc::channel(QUEUED_COMMANDS_MAX);
        (ProposalQueue { queue, budget: Arc::new(Semaphore::new(PENDING_BYTES_MAX)) }, waiting)
    }

    /// Appends the command to the log and waits for its outcome. Fails unless this node is the leader.
    pub(crate) async fn propose(&self, command: Command) -> Result<ProposalOutcome, ProposeError> {
        let (bytes, permit) = self.reserve(&command)?;
        let (reply, outcome) = oneshot::channel();
        self.queue.send(QueuedCommand { command, bytes, permit, reply }).await.map_err(|_| ProposeError::Stopped)?;
        outcome.await.unwrap_or(Err(ProposeError::Stopped))
    }
}

impl ProposalQueue {
    /// Returns the command's size and a permit that reserves that much of the memory budget.
    pub(crate) fn reserve(&self, command: &Command) -> Result<(usize, OwnedSemaphorePermit), ProposeError> {
        let bytes = size_bytes(command);
        if bytes > MAX_COMMAND_BYTES {
            return Err(ProposeError::TooLarge { size_bytes: bytes });
        }
        let permit =
            u32::try_from(bytes).ok().and_then(|bytes| Arc::clone(&self.budget).try_acquire_many_owned(bytes).ok());
        permit.map(|permit| (bytes, permit)).ok_or(ProposeError::Busy)
    }
}

/// The encoded size of a command.
fn size_bytes(command: &Command) -> usize {
    struct ByteCounter(usize);
    impl io::Write for ByteCounter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut count = ByteCounter(0);
    // Commands contain only strings, numbers and string-keyed maps, so serialization cannot fail.
    serde_json::to_writer(&mut count, command).map_or(usize::MAX, |()| count.0)
}

async fn run(raft: Raft, timeout: Duration, mut queue: mpsc::Receiver<QueuedCommand>, metrics: Arc<LatencyMetrics>) {
    let mut leftover = None;
    loop {
        let Some(first) = (match leftover.take() {
            Some(waiting) => Some(waiting),
            None => queue.recv().await,
        }) else {
            return;
        };
        let mut bytes = first.bytes;
        let mut batch = vec![first];
        while batch.len() < BATCH_COMMANDS_MAX
            && let Ok(next) = queue.try_recv()
        {
            bytes += next.bytes;
            if bytes > MAX_COMMAND_BYTES {
                leftover = Some(next);
                break;
            }
            batch.push(next);
        }
        let started = Instant::now();
        if propose_batch(&raft, timeout, batch).await {
            metrics.record_commit(started.elapsed());
        }
    }
}

/// Proposes a batch and notifies the proposers. Returns whether it was committed before the timeout.
async fn propose_batch(raft: &Raft, timeout: Duration, batch: Vec<QueuedCommand>) -> bool {
    let (mut commands, mut replies, mut permits) = (Vec::new(), Vec::new(), Vec::new());
    for QueuedCommand { command, permit, reply, .. } in batch {
        commands.push(command);
        replies.push(reply);
        permits.push(permit);
    }
    let raft = raft.clone();
    let write = tokio::spawn(async move {
        let written = raft.client_write(Proposal(Arc::from(commands))).await;
        // Release the budget here, not on timeout: the commands stay in memory until the write completes.
        drop(permits);
        written
    });
    let result = match tokio::time::timeout(timeout, write).await {
        Ok(Ok(Ok(response))) => Ok((response.log_id.index, response.data.0)),
        Ok(Ok(Err(error))) => Err(to_propose_error(error)),
        Ok(Err(_)) => Err(ProposeError::Stopped),
        Err(_) => Err(ProposeError::OutcomeUnknown),
    };
    let is_committed = result.is_ok();
    match result {
        Ok((index, outcomes)) => {
            for (reply, applied) in replies.into_iter().zip(outcomes) {
                // Ignore a send error: the proposer may have been cancelled.
                drop(reply.send(Ok(ProposalOutcome { applied, index })));
            }
        }
        Err(error) => replies.into_iter().for_each(|reply| drop(reply.send(Err(error.clone())))),
    }
    is_committed
}

pub(crate) fn to_propose_error<M: openraft::Node>(error: RaftError<u64, ClientWriteError<u64, M>>) -> ProposeError {
    match error {
        RaftError::Fatal(_) => ProposeError::Stopped,
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            ProposeError::NotLeader { leader_id: forward.leader_id.map(node_id) }
        }
        // Only membership changes cause this error, and this queue never proposes one.
        RaftError::APIError(ClientWriteError::ChangeMembershipError(_)) => ProposeError::NotLeader { leader_id: None },
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::pin::Pin;
    use std::task::{Context, Waker};

    use state::cluster::{ConfigAlteration, ConfigChange, ConfigResource};

    use super::*;

    /// Builds a command of slightly less than `bytes` bytes.
    fn command(bytes: usize) -> Command {
        let configs = BTreeMap::from([("key".to_owned(), "9".repeat(bytes - 200))]);
        let change = ConfigChange::Replace(configs);
        Command::AlterConfigs(vec![ConfigAlteration { resource: ConfigResource::DefaultBroker, change }])
    }

    type PendingProposal<'a> = Pin<Box<dyn Future<Output = Result<ProposalOutcome, ProposeError>> + 'a>>;

    /// Polls the proposal once.
    fn outcome(proposed: &mut PendingProposal<'_>) -> Option<Result<ProposalOutcome, ProposeError>> {
        match proposed.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            std::task::Poll::Ready(outcome) => Some(outcome),
            std::task::Poll::Pending => None,
        }
    }

    #[tokio::test]
    async fn pending_commands_are_bounded_in_bytes() {
        let (proposals, mut queue) = ProposalQueue::queue();
        let propose = |bytes| -> PendingProposal<'_> { Box::pin(proposals.propose(command(bytes))) };
        let mut waiting: Vec<_> = (0..4).map(|_| propose(MAX_COMMAND_BYTES)).collect();
        assert!(waiting.iter_mut().all(|proposed| outcome(proposed).is_none()));
        assert_eq!(outcome(&mut propose(MAX_COMMAND_BYTES)), Some(Err(ProposeError::Busy)));
        assert_eq!(outcome(&mut propose(10_000)), Some(Err(ProposeError::Busy)));

        // A command that is dequeued but not completed still counts against the budget.
        let taken = queue.recv().await.unwrap();
        assert_eq!(outcome(&mut propose(MAX_COMMAND_BYTES)), Some(Err(ProposeError::Busy)));
        drop(taken);
        assert_eq!(outcome(&mut waiting[0]), Some(Err(ProposeError::Stopped)));
        assert_eq!(outcome(&mut propose(MAX_COMMAND_BYTES)), None);
    }
}
