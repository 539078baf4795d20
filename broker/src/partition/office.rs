//! What a leader keeps beside its decisions: who waits for records to be committed, and how far followers' logs begin.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use state::cluster::IsrChange;
use state::replica::{Assignment, LogRange, PartitionLeader};
use tokio::sync::{Notify, oneshot};

use super::Durable;

/// Somebody who waits until records are committed.
pub(super) struct Waiting {
    /// In which they were appended.
    pub(super) leader_epoch: i32,
    /// The offset behind them.
    pub(super) end_offset: i64,
    /// Whether this broker's disk must have them too, whatever the topic says.
    pub(super) on_disk: bool,
    pub(super) sender: oneshot::Sender<Durable>,
}

/// What somebody is told who has waited.
pub(super) type Settled = (oneshot::Sender<Durable>, Durable);

impl Waiting {
    pub(super) fn refused(self, error: ErrorCode) -> Settled {
        (self.sender, Err(error))
    }
}

/// What consumers are told when more is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readable {
    Nothing,
    /// About so many bytes more.
    Bytes(usize),
    /// Perhaps much more than was appended since they looked.
    LookAgain,
}

/// One epoch of leading a partition that others have too.
pub(super) struct Office {
    pub(super) leader: PartitionLeader,
    log: LogRange,
    /// Whether everybody who has the partition is in sync. Then only time can change the ISR.
    is_isr_whole: bool,
    /// Whether time has passed.
    is_review_due: bool,
    waiting: Vec<Waiting>,
    /// Appended since the epoch began, and not yet told to consumers.
    untold_bytes: usize,
    /// Below this offset something else becomes readable with the records.
    look_again_below: i64,
    /// Where the logs of followers begin, as they said last.
    starts: BTreeMap<i32, i64>,
    /// Told when one of them has moved, and when another broker counts.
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
            // How much of what others wrote is new to consumers, nobody knows.
            look_again_below: log.end,
            starts: BTreeMap::new(),
            starts_moved: Arc::default(),
        }
    }

    /// The image says something of the partition, or of the brokers that have it.
    pub(super) fn follow(&mut self, now_ms: u64, assignment: Assignment) {
        self.is_isr_whole = is_whole(&assignment);
        self.leader.follow(now_ms, assignment);
        self.starts_moved.notify_waiters();
    }

    /// How far the log is now.
    pub(super) fn look_at(&mut self, now_ms: u64, log: LogRange) {
        if log != self.log {
            self.log = log;
            self.leader.grown(now_ms, log);
        }
    }

    /// The ISR may have to be another because time has passed.
    pub(super) fn review_isr(&mut self) {
        self.is_review_due = true;
    }

    /// The ISR to ask for now, if any.
    pub(super) fn next_isr_change(&mut self, now_ms: u64) -> Option<IsrChange> {
        let is_due = std::mem::take(&mut self.is_review_due) || !self.is_isr_whole;
        if is_due { self.leader.next_isr_change(now_ms) } else { None }
    }

    /// Whether a member of the ISR may lack something, and so has to be looked at again when time has passed.
    pub(super) fn is_ahead(&self) -> bool {
        self.leader.high_watermark() < self.log.end
    }

    /// `bytes` were appended. With `look_again` something else becomes readable when those are committed.
    pub(super) fn appended(&mut self, bytes: usize, look_again: bool) {
        self.untold_bytes = self.untold_bytes.saturating_add(bytes);
        if look_again {
            self.look_again_below = self.log.end;
        }
    }

    pub(super) fn wait(&mut self, waiting: Waiting) {
        self.waiting.push(waiting);
    }

    /// Those whose fate is known now.
    pub(super) fn settled(&mut self, flushed_offset: i64) -> Vec<Settled> {
        let leader = &self.leader;
        let outcome = |waiting: &Waiting| {
            let outcome = leader.outcome(waiting.leader_epoch, waiting.end_offset);
            outcome.filter(|outcome| outcome.is_err() || !waiting.on_disk || flushed_offset >= waiting.end_offset)
        };
        let settled = self.waiting.extract_if(.., |waiting| outcome(waiting).is_some());
        settled.filter_map(|waiting| outcome(&waiting).map(|outcome| (waiting.sender, outcome))).collect()
    }

    /// Everybody who waits, now that nothing good can be told any more.
    pub(super) fn give_up(&mut self, error: ErrorCode) -> Vec<Settled> {
        std::mem::take(&mut self.waiting).into_iter().map(|waiting| waiting.refused(error)).collect()
    }

    /// What consumers are told when the high watermark has moved. Bytes are shared out by offsets, so that all of them are
    /// told when it has come to the end of the log.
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

    /// A follower says where its log begins.
    pub(super) fn note_start(&mut self, broker_id: i32, log_start: i64) {
        if self.starts.insert(broker_id, log_start) != Some(log_start) {
            self.starts_moved.notify_waiters();
        }
    }

    /// Followers in sync whose logs have what comes at `offset`, or will next; each with the end of its log.
    pub(super) fn holders(&self, offset: i64) -> Vec<(i32, i64)> {
        let begins_before = |(id, _): &(i32, i64)| self.starts.get(id).is_some_and(|start| *start <= offset);
        self.leader.holders(offset).filter(begins_before).collect()
    }

    /// The least start of this log and of those of `followers`.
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
