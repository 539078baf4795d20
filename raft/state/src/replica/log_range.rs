//! The log offsets and epochs that replication works with.

use protocol::ErrorCode;

use crate::cluster::{EpochStart, LogSummary};

/// The maximum number of leader epochs in a `LogSummary`, which bounds its size in the metadata log.
const SUMMARY_EPOCHS_MAX: usize = 32;

/// The start and end offsets of a replica's log, and its last leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRange {
    /// The log start offset.
    pub start: i64,
    /// The log end offset.
    pub end: i64,
    /// The offset up to which this replica acknowledges records: the flushed offset or the log end, depending on the
    /// topic's durability setting.
    pub acked_end: i64,
    /// The leader epoch of the last record, or -1 if there is none. Together with `end` it identifies the log's
    /// content.
    pub last_epoch: i32,
}

impl LogRange {
    /// Returns the offset up to which a consumer at `offset` may read, on a leader or a follower.
    ///
    /// An offset between the high watermark and the log end gives an empty read, not an error. A new leader's high
    /// watermark can lag behind its predecessor's, and an error would make the consumer reset its offset.
    ///
    /// # Errors
    /// `OFFSET_OUT_OF_RANGE` if `offset` is outside the log.
    pub fn readable_end(&self, offset: i64, high_watermark: i64) -> Result<i64, ErrorCode> {
        if offset < self.start || offset > self.end {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        Ok(high_watermark.max(offset))
    }

    /// Summarizes the log's offsets and leader epochs, so that the controller can compare replicas in an election.
    /// `end_of_epoch` must return where a given leader epoch ends in this log. The epochs of a log from before `unclean_epoch` reach
    /// back as far as possible, because the records that the election has kept may end below its high watermark.
    pub fn summary(
        &self,
        high_watermark: i64,
        unclean_epoch: Option<i32>,
        end_of_epoch: impl Fn(i32) -> EpochEnd,
    ) -> LogSummary {
        let high_watermark = high_watermark.clamp(self.start, self.end);
        let needed_from = if Some(self.last_epoch) < unclean_epoch { self.start } else { high_watermark };
        let (mut epochs, mut epoch) = (Vec::new(), self.last_epoch);
        while epoch >= 0 && epochs.len() < SUMMARY_EPOCHS_MAX {
            let previous = end_of_epoch(epoch - 1);
            epochs.push(EpochStart { epoch, start: previous.end.max(self.start) });
            if previous.end < needed_from || previous.end <= self.start {
                break;
            }
            epoch = previous.epoch;
        }
        epochs.reverse();
        LogSummary { start: self.start, high_watermark, end: self.end, epochs, ..LogSummary::default() }
    }
}

/// The answer to "where does this leader epoch end in the log?". If the requested epoch has no records, the answer
/// describes the latest earlier epoch that has. If it is older than all of the log's epochs, `end` is where the log's
/// first epoch starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The leader epoch, which may be earlier than the requested one.
    pub epoch: i32,
    /// The offset after the epoch's last record.
    pub end: i64,
}

/// Validates a request's leader epoch against `current`. An epoch of -1 skips the check.
///
/// # Errors
/// `FENCED_LEADER_EPOCH` if the requester has stale metadata; `UNKNOWN_LEADER_EPOCH` if this broker does.
pub fn check_leader_epoch(requested: i32, current: i32) -> Result<(), ErrorCode> {
    match requested {
        -1 => Ok(()),
        _ if requested < current => Err(ErrorCode::FENCED_LEADER_EPOCH),
        _ if requested > current => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}
