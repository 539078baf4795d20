//! The follower's side of replication: handles fetch responses and decides when to truncate.

use super::leader::FollowerFetch;
use super::log_range::{EpochEnd, LogRange};
use crate::cluster::{BrokerIncarnation, Image, MetadataVersion, PartitionState};

/// The leader's response to a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderResponse {
    /// A successful fetch, possibly without records.
    Records {
        /// The leader's log start offset.
        log_start: i64,
        /// The leader's high watermark.
        high_watermark: i64,
    },
    /// The two logs diverge. The value is a leader epoch and its end offset in the leader's log; the follower's log
    /// differs from that offset on, or from an earlier one.
    Diverging(EpochEnd),
    /// The fetch offset is outside the leader's log. The bounds come from ListOffsets.
    OutOfRange {
        /// The leader's log start offset.
        log_start: i64,
        /// The leader's log end offset.
        log_end: i64,
    },
}

/// The action that a follower takes on its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowerStep {
    /// No action: the log has changed since the fetch, or the response has no new information.
    Nothing,
    /// Append the records, except batches with a leader epoch above `max_epoch`. A leader can return such batches if
    /// its log is truncated during the read.
    ///
    /// The local log's leader epoch cache may hold a later epoch that started at the log end and has no records. The
    /// caller must remove that cache entry. Otherwise the cache would say that the appended records' epoch ended before
    /// those records, and if this replica became leader, its followers would truncate them.
    Append {
        /// The leader epoch of the fetch.
        max_epoch: i32,
    },
    /// Truncate the log to this offset.
    TruncateTo(i64),
    /// Discard the whole log and restart it at this offset.
    ResetTo(i64),
    /// Do not truncate. Instead, report to the controller that the leader lacks the records from this offset on, which
    /// are or may be committed.
    Dispute(i64),
}

/// Which records a follower must not truncate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TruncationGuard {
    /// No records are protected. Used at metadata version 1, which does not record unclean elections and gives a
    /// follower no way to report that its leader lacks records.
    Off,
    /// Records below the high watermark are protected, unless an unclean election took place after the log's last
    /// record was written.
    Committed {
        /// The leader epoch of the last unclean election.
        unclean_epoch: Option<i32>,
    },
    /// All records are protected. Used when the controller elected the leader by comparing the replicas' logs, and this
    /// replica's log was not among them. Its high watermark is not a safe bound, because the checkpointed value may be
    /// below the records that were committed.
    All,
}

impl TruncationGuard {
    /// Returns which records the replica of `partition` on `broker_id` must not truncate.
    pub fn new(image: &Image, partition: &PartitionState, broker_id: i32) -> TruncationGuard {
        if image.metadata_version() < MetadataVersion::V2 {
            TruncationGuard::Off
        } else if partition.log_election.absent.contains(&broker_id) {
            TruncationGuard::All
        } else {
            TruncationGuard::Committed { unclean_epoch: partition.unclean_epoch }
        }
    }
}

/// A follower's state for one leader epoch.
///
/// The follower fetches from its log end, after flushing if the topic acknowledges only flushed records. Divergence is
/// detected by leader epochs, never by the high watermark, because a follower's high watermark lags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionFollower {
    leader_epoch: i32,
    leader_high_watermark: i64,
    leader_log_start: i64,
    guard: TruncationGuard,
    /// See [`PartitionFollower::vouch_for`].
    vouched_end: Option<i64>,
}

impl PartitionFollower {
    /// Starts following in `leader_epoch` with the replica's current high watermark.
    pub fn new(leader_epoch: i32, high_watermark: i64) -> PartitionFollower {
        let guard = TruncationGuard::Committed { unclean_epoch: None };
        let leader_high_watermark = high_watermark;
        PartitionFollower { leader_epoch, leader_high_watermark, leader_log_start: 0, guard, vouched_end: None }
    }

    /// Sets which records must not be truncated, from new metadata. This can change within a leader epoch.
    pub fn set_guard(&mut self, guard: TruncationGuard) {
        self.guard = guard;
    }

    /// Whether the leader may lack committed records, as far as the metadata can tell.
    pub fn may_follow_unclean_leader(&self) -> bool {
        matches!(self.guard, TruncationGuard::Off | TruncationGuard::Committed { unclean_epoch: Some(_) })
    }

    /// Whether an unclean election has taken place since the last record of a log was written in `last_epoch`. An epoch
    /// above the current one can only come from corruption, so it does not count as later.
    pub fn has_missed_unclean_election(&self, last_epoch: i32) -> bool {
        let TruncationGuard::Committed { unclean_epoch: Some(epoch) } = self.guard else { return false };
        !(epoch..=self.leader_epoch).contains(&last_epoch)
    }

    /// Caps the high watermark at `log_end`. Call it before appending records that did not come from the leader. Such
    /// records count as committed only after the leader has accepted a fetch at an offset beyond them.
    pub fn limit_high_watermark(&mut self, log_end: i64) {
        self.leader_high_watermark = self.leader_high_watermark.min(log_end);
    }

    /// The leader epoch being followed.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// The follower's high watermark: the leader's, clamped to the local log.
    pub fn high_watermark(&self, log: LogRange) -> i64 {
        self.leader_high_watermark.clamp(log.start, log.end)
    }

    /// The log start offset that the leader last reported.
    pub fn leader_log_start(&self) -> i64 {
        self.leader_log_start
    }

    /// The log start offset to adopt: the leader's, capped at the follower's high watermark.
    pub fn log_start(&self, log: LogRange) -> i64 {
        self.leader_log_start.min(self.high_watermark(log)).max(log.start)
    }

    /// Keeps a log that ends where the leader's starts, if all of it is known to be committed. The leader has no epoch to
    /// compare there, so the next fetch names none. Returns false if the log must be emptied as usual.
    pub fn vouch_for(&mut self, log: LogRange) -> bool {
        let is_committed = self.high_watermark(log) == log.end && !self.has_missed_unclean_election(log.last_epoch);
        log.start < log.end && is_committed && self.vouched_end.replace(log.end) != Some(log.end)
    }

    /// Builds the next fetch request.
    pub fn fetch(&self, replica: BrokerIncarnation, log: LogRange) -> FollowerFetch {
        let last_epoch = if self.vouched_end == Some(log.end) { -1 } else { log.last_epoch };
        FollowerFetch { replica, leader_epoch: self.leader_epoch, offset: log.end, last_epoch }
    }

    /// Decides how to handle the response to `request`, given the current `log`. `end_of_epoch` looks up where a leader
    /// epoch ends in the local log.
    pub fn on_response(
        &mut self,
        request: &FollowerFetch,
        response: LeaderResponse,
        log: LogRange,
        end_of_epoch: impl FnOnce(i32) -> EpochEnd,
    ) -> FollowerStep {
        if *request != self.fetch(request.replica, log) {
            return FollowerStep::Nothing;
        }
        match response {
            LeaderResponse::Records { log_start, high_watermark } => {
                self.leader_log_start = log_start;
                // Do not lower the high watermark: a new leader's may lag behind, but committed records stay committed.
                self.leader_high_watermark = self.leader_high_watermark.min(log.end).max(high_watermark);
                FollowerStep::Append { max_epoch: self.leader_epoch }
            }
            // See `PartitionLeader::restart_of_empty_log`. There are no records to protect.
            LeaderResponse::Diverging(EpochEnd { end, .. }) if log.start == log.end && end < log.start => {
                self.limit_high_watermark(end);
                FollowerStep::ResetTo(end)
            }
            // If the local log contains the epoch that the leader returned, the two logs match up to the smaller of
            // their end offsets for that epoch. Otherwise everything after the preceding local epoch has diverged, and
            // the next fetch shows whether earlier records have diverged too.
            LeaderResponse::Diverging(leader_epoch_end) => {
                self.truncate(leader_epoch_end.end.min(end_of_epoch(leader_epoch_end.epoch).end), log)
            }
            LeaderResponse::OutOfRange { log_end, .. } if log_end < log.end => self.truncate(log_end, log),
            LeaderResponse::OutOfRange { log_start, .. } if log_start > log.end => FollowerStep::ResetTo(log_start),
            // The leader has deleted the epochs that would show whether this log has diverged.
            LeaderResponse::OutOfRange { log_start, .. }
                if log_start == log.end && (0..self.leader_epoch).contains(&log.last_epoch) =>
            {
                FollowerStep::ResetTo(log_start)
            }
            LeaderResponse::OutOfRange { .. } => FollowerStep::Nothing,
        }
    }

    /// Decides what to do when the leader lacks the records from `offset` on: truncate them, or report to the
    /// controller if the `TruncationGuard` protects them.
    fn truncate(&mut self, offset: i64, log: LogRange) -> FollowerStep {
        let protected_end = match self.guard {
            TruncationGuard::Off => 0,
            TruncationGuard::Committed { .. } if self.has_missed_unclean_election(log.last_epoch) => 0,
            TruncationGuard::Committed { .. } => self.high_watermark(log),
            TruncationGuard::All => log.end,
        };
        if offset < protected_end {
            return FollowerStep::Dispute(offset);
        }
        self.limit_high_watermark(offset);
        if offset < log.start { FollowerStep::ResetTo(offset) } else { FollowerStep::TruncateTo(offset) }
    }
}
