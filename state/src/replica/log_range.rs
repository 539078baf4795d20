//! What replication knows of a log.

use protocol::ErrorCode;

use crate::cluster::{EpochStart, LogSummary};

/// Bounds the size of a log summary in the metadata log.
const SUMMARY_EPOCHS_MAX: usize = 32;

/// How far a log reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRange {
    /// The first offset that it has.
    pub start: i64,
    /// The offset that the next record gets.
    pub end: i64,
    /// Up to where this replica answers for its records: what is flushed, or all, as the topic's durability says.
    pub kept: i64,
    /// The leader epoch of its last record, or -1 if it has none. With the end it says which log this is.
    pub last_epoch: i32,
}

impl LogRange {
    /// Up to where a consumer may read from `offset` on, at a leader or a follower.
    ///
    /// Between the high watermark and the end there is nothing yet, which is no error: a new leader hears late how far
    /// the one before it had shown records, and a consumer that is told that its offset does not exist begins
    /// elsewhere.
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE where the log has nothing, now or soon.
    pub fn readable_end(&self, offset: i64, high_watermark: i64) -> Result<i64, ErrorCode> {
        if offset < self.start || offset > self.end {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        Ok(high_watermark.max(offset))
    }

    /// Summarizes the log for an election. `end_of_epoch` queries the log.
    pub fn summary(&self, high_watermark: i64, end_of_epoch: impl Fn(i32) -> EpochEnd) -> LogSummary {
        let high_watermark = high_watermark.clamp(self.start, self.end);
        let (mut epochs, mut epoch) = (Vec::new(), self.last_epoch);
        while epoch >= 0 && epochs.len() < SUMMARY_EPOCHS_MAX {
            let previous = end_of_epoch(epoch - 1);
            epochs.push(EpochStart { epoch, start: previous.end.max(self.start) });
            if previous.end < high_watermark || previous.end <= self.start {
                break;
            }
            epoch = previous.epoch;
        }
        epochs.reverse();
        LogSummary { start: self.start, high_watermark, end: self.end, epochs }
    }
}

/// A leader epoch, and where its records end in some log. Asked for an epoch that wrote nothing there, a log names the
/// largest before it; one older than all that it knows ends where these begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The epoch.
    pub epoch: i32,
    /// The offset after its last record.
    pub end: i64,
}

/// Whether a request that names the leader's epoch, or -1, is for the leader of epoch `current`.
///
/// # Errors
/// FENCED_LEADER_EPOCH: whoever asks has old metadata. UNKNOWN_LEADER_EPOCH: this broker has.
pub fn check_leader_epoch(asked: i32, current: i32) -> Result<(), ErrorCode> {
    match asked {
        -1 => Ok(()),
        _ if asked < current => Err(ErrorCode::FENCED_LEADER_EPOCH),
        _ if asked > current => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}
