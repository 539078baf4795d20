//! The leader's state for one epoch: the replication state machine, commit waiters and followers' log start offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use state::cluster::IsrChange;
use state::replica::{Assignment, LogRange, PartitionLeader};
use tokio::sync::{Notify, oneshot};

use super::Durable;

/// A request waiting for records to be committed.
pub(super) struct Waiting {
    /// The epoch in which the records were appended.
    pub(super) leader_epoch: i32,
    /// The offset after the last record.
    pub(super) end_offset: i64,
    /// Whether the records must also be flushed locally, regardless of the topic's durability setting.
    pub(super) on_disk: bool,
    pub(super) sender: oneshot::Sender<Durable>,
}

/// A waiter's channel and the result to send on it.
pub(super) type Settled = (oneshot::Sender<Durable>, Durable);

impl Waiting {
    pub(super) fn refused(self, error: ErrorCode) -> Settled {
        (self.sender, Err(error))
    }
}

/// How to notify consumers when the high watermark advances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readable {
    Nothing,
    /// Roughly this many more bytes are readable.
    Bytes(usize),
    /// An unknown amount became readable, so all consumers must read again.
    LookAgain,
}

/// The leader state of a replicated partition, for one leader epoch.
pub(super) struct Office {
    pub(super) leader: PartitionLeader,
    log: LogRange,
    /// Whether all replicas are in the ISR. If so, only a lag timeout can change it.
    is_isr_whole: bool,
    /// Whether a periodic ISR check is due.
    is_review_due: bool,
    waiting: Vec<Waiting>,
    /// Bytes appended in this epoch that consumers have not been notified of.
    untold_bytes: usize,
    /// Commits below this offset make an unknown amount readable, so they wake all consumers.
    look_again_below: i64,
    /// The log start offset that each follower last reported.
    starts: BTreeMap<i32, i64>,
    /// Notified when a follower's log start offset or the assignment changes.
    starts_moved: Arc<Notify>,
}

impl Office {
    pub(super) fn new(leader: PartitionLeader, log: LogRange, assignment: &Assignment) -> Office {
        Office {
            leader,
            log,
            is_isr_whole: is_whole(assignment),
            is_review_due: false,
            waiting: Vec::new(),
            untold_bytes: 0,
            // The size of the uncommitted records from earlier leaders is unknown.
            look_again_below: log.end,
            starts: BTreeMap::new(),
            starts_moved: Arc::default(),
        }
    }

    /// Applies a metadata change to the partition or its brokers.
    pub(super) fn follow(&mut self, now_ms: u64, assignment: Assignment) {
        self.is_isr_whole = is_whole(&assignment);
        self.leader.update_assignment(now_ms, assignment);
        self.starts_moved.notify_waiters();
    }

    /// Updates the leader's view of its log range.
    pub(super) fn look_at(&mut self, now_ms: u64, log: LogRange) {
        if log != self.log {
            self.log = log;
            self.leader.on_log_changed(now_ms, log);
        }
    }

    /// Requests a check for lagging replicas.
    pub(super) fn review_isr(&mut self) {
        self.is_review_due = true;
    }

    /// The ISR change to propose now, if any.
    pub(super) fn next_isr_change(&mut self, now_ms: u64) -> Option<IsrChange> {
        let is_due = std::mem::take(&mut self.is_review_due) || !self.is_isr_whole;
        if is_due { self.leader.next_isr_change(now_ms) } else { None }
    }

    /// Whether an ISR member may be behind, so that a later lag check is needed.
    pub(super) fn is_ahead(&self) -> bool {
        self.leader.high_watermark() < self.log.end
    }

    /// Records an append. With `look_again`, committing it also makes other records readable.
    pub(super) fn appended(&mut self, bytes: usize, look_again: bool) {
        self.untold_bytes = self.untold_bytes.saturating_add(bytes);
        if look_again {
            self.look_again_below = self.log.end;
        }
    }

    pub(super) fn wait(&mut self, waiting: Waiting) {
        self.waiting.push(waiting);
    }

    /// Removes and returns the waiters whose outcome is now known.
    pub(super) fn settled(&mut self, flushed_offset: i64) -> Vec<Settled> {
        let leader = &self.leader;
        let outcome = |waiting: &Waiting| {
            let outcome = leader.acks_all_result(waiting.leader_epoch, waiting.end_offset);
            outcome.filter(|outcome| outcome.is_err() || !waiting.on_disk || flushed_offset >= waiting.end_offset)
        };
        let settled = self.waiting.extract_if(.., |waiting| outcome(waiting).is_some());
        settled.filter_map(|waiting| outcome(&waiting).map(|outcome| (waiting.sender, outcome))).collect()
    }

    /// Removes all waiters and pairs them with `error`.
    pub(super) fn give_up(&mut self, error: ErrorCode) -> Vec<Settled> {
        std::mem::take(&mut self.waiting).into_iter().map(|waiting| waiting.refused(error)).collect()
    }

    /// Computes the consumer notification for a high watermark advance. Bytes are apportioned by offset, so all are
    /// reported by the time it reaches the log end.
    pub(super) fn tell_readers(&mut self, before: i64, high_watermark: i64) -> Readable {
        if high_watermark <= before {
            return Readable::Nothing;
        }
        let untold_offsets = u128::try_from(self.log.end - before).unwrap_or(1).max(1);
        let offsets = u128::try_from(high_watermark - before).unwrap_or(0).min(untold_offsets);
        let bytes = usize::try_from(self.untold_bytes as u128 * offsets / untold_offsets).unwrap_or(usize::MAX);
        self.untold_bytes -= bytes.min(self.untold_bytes);
        if before < self.look_again_below { Readable::LookAgain } else { Readable::Bytes(bytes.max(1)) }
    }

    /// Records a follower's log start offset.
    pub(super) fn note_start(&mut self, broker_id: i32, log_start: i64) {
        if self.starts.insert(broker_id, log_start) != Some(log_start) {
            self.starts_moved.notify_waiters();
        }
    }

    /// The in-sync followers whose log contains `offset` or ends at it, with their log end offsets.
    pub(super) fn holders(&self, offset: i64) -> Vec<(i32, i64)> {
        let begins_before = |(id, _): &(i32, i64)| self.starts.get(id).is_some_and(|start| *start <= offset);
        self.leader.followers_reaching(offset).filter(begins_before).collect()
    }

    /// The lowest log start offset among the leader and `followers`.
    pub(super) fn least_start(&self, followers: &[i32]) -> i64 {
        let starts = followers.iter().map(|id| self.starts.get(id).copied().unwrap_or(0));
        starts.fold(self.log.start, i64::min)
    }

    pub(super) fn starts_moved(&self) -> Arc<Notify> {
        Arc::clone(&self.starts_moved)
    }
}

fn is_whole(assignment: &Assignment) -> bool {
    assignment.isr.len() == assignment.replicas.len() && !assignment.is_recovering && !assignment.awaits_confirmation
}
