//! A partition's follower.

use super::leader::FollowerFetch;
use super::log_range::{EpochEnd, LogRange};
use crate::cluster::{BrokerRun, Image, MetadataVersion, PartitionState};

/// What a leader answers to a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderAnswer {
    /// Records, or none that are new.
    Records {
        /// The first offset of the leader's log.
        log_start: i64,
        /// Up to where records are committed.
        high_watermark: i64,
    },
    /// The logs are different from somewhere before this end on.
    Diverging(EpochEnd),
    /// The leader's log does not have the offset; it has these (ListOffsets tells).
    OutOfRange {
        /// Its first offset.
        log_start: i64,
        /// The offset after its last record.
        log_end: i64,
    },
}

/// What a follower does next with its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowerStep {
    /// Nothing: the answer is for a log that is another one by now, or it says nothing new.
    Nothing,
    /// Append the records, but no batch of an epoch above this one: a leader that truncates while it reads sends some.
    ///
    /// The log may remember a later epoch that began at its end and wrote nothing. It has to forget that one, or it says
    /// when it leads that the epoch of these records ended before them, and others cut them off.
    Append {
        /// The epoch that was asked.
        epoch_max: i32,
    },
    /// Drop everything from this offset on.
    TruncateTo(i64),
    /// Drop everything, and begin at this offset.
    BeginAt(i64),
    /// Keep the log and report the leader to the controller: it lacks the records from this offset on, which are or may be
    /// committed.
    Dispute(i64),
}

/// Which records a follower refuses to truncate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TruncationGuard {
    /// None: metadata version 1 neither records unclean elections nor accepts disputes.
    Off,
    /// Those below the high watermark, unless an unclean election followed the log's last record.
    Committed {
        /// The leader epoch of the last unclean election.
        unclean_epoch: Option<i32>,
    },
    /// All: the leader was elected from restarted replicas without this one, and a checkpointed high watermark lags.
    All,
}

impl TruncationGuard {
    /// The guard for the replica of `partition` on `broker_id`.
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

/// One epoch of following a leader.
///
/// It fetches with the end of its log, after a flush if it answers for flushed records only. Where the logs part is
/// found by epochs, never by the high watermark: that of a follower is old.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionFollower {
    leader_epoch: i32,
    leader_high_watermark: i64,
    leader_log_start: i64,
    guard: TruncationGuard,
}

impl PartitionFollower {
    /// Follows the leader of an epoch, with the high watermark that this replica had until now.
    pub fn new(leader_epoch: i32, high_watermark: i64) -> PartitionFollower {
        let guard = TruncationGuard::Committed { unclean_epoch: None };
        PartitionFollower { leader_epoch, leader_high_watermark: high_watermark, leader_log_start: 0, guard }
    }

    /// Applies the guard of a new image. It can change within a leader epoch.
    pub fn set_guard(&mut self, guard: TruncationGuard) {
        self.guard = guard;
    }

    /// Call before appending records that did not come from the leader: they count as committed only after the leader has
    /// accepted a fetch that follows them.
    pub fn limit_high_watermark(&mut self, log_end: i64) {
        self.leader_high_watermark = self.leader_high_watermark.min(log_end);
    }

    /// The epoch of the leader it follows.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Up to where its records are committed, as far as it knows.
    pub fn high_watermark(&self, log: LogRange) -> i64 {
        self.leader_high_watermark.clamp(log.start, log.end)
    }

    /// Where its log shall begin: with the leader's, but not beyond what it knows to be committed.
    pub fn log_start(&self, log: LogRange) -> i64 {
        self.leader_log_start.min(self.high_watermark(log)).max(log.start)
    }

    /// What it asks its leader for.
    pub fn fetch(&self, replica: BrokerRun, log: LogRange) -> FollowerFetch {
        FollowerFetch { replica, leader_epoch: self.leader_epoch, offset: log.end, last_epoch: log.last_epoch }
    }

    /// What to do about the answer to `asked`, with the log as it is now. `end_of_epoch` asks this log.
    pub fn answered(
        &mut self,
        asked: &FollowerFetch,
        answer: LeaderAnswer,
        log: LogRange,
        end_of_epoch: impl FnOnce(i32) -> EpochEnd,
    ) -> FollowerStep {
        if *asked != self.fetch(asked.replica, log) {
            return FollowerStep::Nothing;
        }
        match answer {
            LeaderAnswer::Records { log_start, high_watermark } => {
                self.leader_log_start = log_start;
                // A new leader's high watermark may lag, which makes no record uncommitted.
                self.leader_high_watermark = self.leader_high_watermark.min(log.end).max(high_watermark);
                FollowerStep::Append { epoch_max: self.leader_epoch }
            }
            // If this log has that epoch, it is right up to the shorter end. If not, whatever it has after the epoch
            // before is wrong, and the next fetch tells whether more is.
            LeaderAnswer::Diverging(theirs) => self.truncate(theirs.end.min(end_of_epoch(theirs.epoch).end), log),
            LeaderAnswer::OutOfRange { log_end, .. } if log_end < log.end => self.truncate(log_end, log),
            LeaderAnswer::OutOfRange { log_start, .. } if log_start > log.end => FollowerStep::BeginAt(log_start),
            LeaderAnswer::OutOfRange { .. } => FollowerStep::Nothing,
        }
    }

    /// The leader lacks the records from `offset` on.
    fn truncate(&mut self, offset: i64, log: LogRange) -> FollowerStep {
        // An epoch above the leader's is a damaged one, and does not show that the log follows the last unclean election.
        let follows = |epoch: i32| (epoch..=self.leader_epoch).contains(&log.last_epoch);
        let protected_end = match self.guard {
            TruncationGuard::Off => 0,
            TruncationGuard::Committed { unclean_epoch: Some(epoch) } if !follows(epoch) => 0,
            TruncationGuard::Committed { .. } => self.high_watermark(log),
            TruncationGuard::All => log.end,
        };
        if offset < protected_end {
            return FollowerStep::Dispute(offset);
        }
        self.limit_high_watermark(offset);
        if offset < log.start { FollowerStep::BeginAt(offset) } else { FollowerStep::TruncateTo(offset) }
    }
}
