//! The leader's state for one epoch: the replication state machine, commit waiters and followers' log start offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use state::cluster::IsrChange;
use state::replica::{Assignment, LogRange, PartitionLeader};
use tokio::sync::{Notify, oneshot};

use super::implausible_tail::TailRepair;
use super::log_start::{AwaitedFollower, UNSAVED_LOG_START};
use crate::DurabilityResult;

/// A request waiting for records to be committed.
pub(crate) struct CommitWaiter {
    /// The epoch in which the records were appended.
    pub(crate) leader_epoch: i32,
    /// The offset after the last record that the request is waiting for.
    pub(crate) end_offset: i64,
    /// Whether the records must also be flushed locally, regardless of the topic's durability setting.
    pub(crate) needs_flush: bool,
    pub(crate) sender: oneshot::Sender<DurabilityResult>,
}

/// A waiter's channel and the result to send on it.
pub(super) type CompletedWaiter = (oneshot::Sender<DurabilityResult>, DurabilityResult);

impl CommitWaiter {
    pub(crate) fn fail(self, error: ErrorCode) -> CompletedWaiter {
        (self.sender, Err(error))
    }
}

/// How much data a high watermark advance made readable, which determines the waiting fetches to wake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewlyReadable {
    Nothing,
    /// Roughly this many bytes became readable for consumers.
    Bytes(usize),
    /// An unknown number of bytes became readable, so all waiting fetches must be woken to read again.
    Unknown,
}

/// The leader state of a replicated partition, for one leader epoch.
pub(crate) struct LeaderState {
    pub leader: PartitionLeader,
    log: LogRange,
    /// Whether all replicas are in the ISR. If so, only a lag timeout can change the ISR.
    is_isr_full: bool,
    /// Whether a periodic ISR check is due.
    is_isr_check_due: bool,
    waiters: Vec<CommitWaiter>,
    /// Bytes appended in this epoch that consumers have not been notified of.
    unnotified_bytes: usize,
    /// While the high watermark is below this offset, each advance makes an unknown number of bytes readable, and so
    /// wakes all waiting consumers.
    wake_all_below: i64,
    /// The log start offset that each follower last reported.
    follower_log_starts: BTreeMap<i32, i64>,
    /// Notified when a follower's log start offset or the assignment changes.
    log_start_changed: Arc<Notify>,
    pub(super) tail_repair: Option<TailRepair>,
}

impl LeaderState {
    pub(crate) fn new(leader: PartitionLeader, log: LogRange, assignment: &Assignment) -> LeaderState {
        LeaderState {
            leader,
            log,
            is_isr_full: has_full_isr(assignment),
            is_isr_check_due: false,
            waiters: Vec::new(),
            unnotified_bytes: 0,
            // Uncommitted records from earlier leaders are not counted in `unnotified_bytes`, so wake all waiting
            // consumers on each high watermark advance until those records are committed.
            wake_all_below: log.end,
            follower_log_starts: BTreeMap::new(),
            log_start_changed: Arc::default(),
            tail_repair: None,
        }
    }

    /// Applies a metadata change to the partition or its brokers.
    pub(super) fn apply_assignment(&mut self, now_ms: u64, assignment: Assignment) {
        self.is_isr_full = has_full_isr(&assignment);
        self.leader.update_assignment(now_ms, assignment);
        self.log_start_changed.notify_waiters();
    }

    /// Passes the log's current offset range to the replication state machine, if the range has changed.
    pub(super) fn update_log_range(&mut self, now_ms: u64, log: LogRange) {
        if log != self.log {
            self.log = log;
            self.leader.on_log_changed(now_ms, log);
        }
    }

    /// Requests a check for lagging replicas.
    pub(super) fn request_isr_check(&mut self) {
        self.is_isr_check_due = true;
    }

    /// The ISR change to propose now, if any.
    pub(super) fn next_isr_change(&mut self, now_ms: u64) -> Option<IsrChange> {
        let is_due = std::mem::take(&mut self.is_isr_check_due) || !self.is_isr_full;
        if is_due { self.leader.next_isr_change(now_ms) } else { None }
    }

    /// Whether the ISR may have to change without any further request: a member may be behind, or a follower is waiting
    /// to return.
    pub(super) fn needs_later_isr_check(&self, now_ms: u64) -> bool {
        self.leader.high_watermark() < self.log.end || !self.is_isr_full && self.leader.has_waiting_follower(now_ms)
    }

    /// Counts appended bytes that consumers have yet to be notified of. Set `wakes_all` if the append ends a
    /// transaction: that also makes earlier records readable, so all waiting consumers must be woken.
    pub(crate) fn on_append(&mut self, bytes: usize, wakes_all: bool) {
        self.unnotified_bytes = self.unnotified_bytes.saturating_add(bytes);
        if wakes_all {
            self.wake_all_below = self.log.end;
        }
    }

    pub(super) fn add_waiter(&mut self, waiter: CommitWaiter) {
        self.waiters.push(waiter);
    }

    /// Removes and returns the waiters whose outcome is now known.
    pub(super) fn take_completed(&mut self, durable_offset: i64) -> Vec<CompletedWaiter> {
        let leader = &self.leader;
        let outcome = |waiter: &CommitWaiter| {
            let outcome = leader.acks_all_result(waiter.leader_epoch, waiter.end_offset);
            outcome.filter(|outcome| outcome.is_err() || !waiter.needs_flush || durable_offset >= waiter.end_offset)
        };
        let completed = self.waiters.extract_if(.., |waiter| outcome(waiter).is_some());
        completed.filter_map(|waiter| outcome(&waiter).map(|outcome| (waiter.sender, outcome))).collect()
    }

    /// Removes all waiters and pairs them with `error`.
    pub(crate) fn fail_waiters(&mut self, error: ErrorCode) -> Vec<CompletedWaiter> {
        std::mem::take(&mut self.waiters).into_iter().map(|waiter| waiter.fail(error)).collect()
    }

    /// Estimates how many bytes a high watermark advance makes readable, for waiting fetches. `unnotified_bytes` is
    /// spread evenly over the uncommitted offsets, so all of it is reported by the time the high watermark reaches the
    /// log end.
    pub(super) fn newly_readable(&mut self, before: i64, high_watermark: i64) -> NewlyReadable {
        if high_watermark <= before {
            return NewlyReadable::Nothing;
        }
        let unnotified_offsets = u128::try_from(self.log.end - before).unwrap_or(1).max(1);
        let offsets = u128::try_from(high_watermark - before).unwrap_or(0).min(unnotified_offsets);
        let bytes = usize::try_from(self.unnotified_bytes as u128 * offsets / unnotified_offsets).unwrap_or(usize::MAX);
        self.unnotified_bytes -= bytes.min(self.unnotified_bytes);
        if before < self.wake_all_below { NewlyReadable::Unknown } else { NewlyReadable::Bytes(bytes.max(1)) }
    }

    /// Records a follower's log start offset.
    pub(super) fn record_follower_log_start(&mut self, broker_id: i32, log_start: i64) {
        self.leader.on_follower_log_start(broker_id, log_start);
        if self.follower_log_starts.insert(broker_id, log_start) != Some(log_start) {
            self.log_start_changed.notify_waiters();
        }
    }

    /// The in-sync followers whose log contains `offset` or ends at it, with their log end offsets.
    pub(super) fn followers_with_offset(&self, offset: i64) -> Vec<(i32, i64)> {
        let starts_before =
            |(id, _): &(i32, i64)| self.follower_log_starts.get(id).is_some_and(|start| *start <= offset);
        self.leader.followers_reaching(offset).filter(starts_before).collect()
    }

    /// The lowest log start offset among the leader and `followers`. One that cannot save its own counts only if it may be
    /// elected, because its disk may be full, and deleting records is the remedy for that.
    pub(super) fn low_watermark(&self, followers: &[AwaitedFollower]) -> i64 {
        let log_start = |&AwaitedFollower { id, is_electable }: &AwaitedFollower| {
            let log_start = self.follower_log_starts.get(&id).copied().unwrap_or(0);
            (log_start != UNSAVED_LOG_START || is_electable || self.leader.may_be_in_isr(id)).then_some(log_start)
        };
        followers.iter().filter_map(log_start).fold(self.log.start, i64::min)
    }

    pub(super) fn log_start_changed(&self) -> Arc<Notify> {
        Arc::clone(&self.log_start_changed)
    }
}

fn has_full_isr(assignment: &Assignment) -> bool {
    assignment.isr.len() == assignment.replicas.len() && !assignment.is_recovering && !assignment.awaits_confirmation
}
