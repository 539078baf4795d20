//! What a replica reports about its log, so that the controller can compare logs without reading records.

use serde::{Deserialize, Serialize};

/// A position in a log: an end offset and the leader epoch of the record before it. Two logs that contain the same
/// position are identical up to that position.
///
/// Positions are ordered by epoch, then by offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogPosition {
    /// The leader epoch of the last record, or -1 if it is unknown.
    pub(super) epoch: i32,
    /// The offset after the last record.
    pub(super) end: i64,
}

/// The first offset of a leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochStart {
    /// The leader epoch.
    pub epoch: i32,
    /// The offset of its first record.
    pub start: i64,
}

/// The offsets and the newest leader epochs of one replica's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSummary {
    /// The log start offset.
    pub start: i64,
    /// The high watermark known to the replica. After a crash it lags behind the true one.
    pub high_watermark: i64,
    /// The log end offset.
    pub end: i64,
    /// The newest leader epochs that have records, in ascending order. The list reaches back at least to the epoch of the
    /// last committed record.
    pub epochs: Vec<EpochStart>,
    /// Whether the partition has records in tiered storage, so that `start` is only where this replica has evicted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_tiered: bool,
    /// The leader epoch of the last record of a log that cannot be opened, and so has no `epochs`. Reported from metadata
    /// version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreadable_epoch: Option<i32>,
}

impl LogSummary {
    /// The log position just after the last record below offset `end`.
    fn position_at(&self, end: i64) -> LogPosition {
        let entry = self.epochs.iter().rfind(|entry| entry.start < end);
        LogPosition { epoch: entry.map_or(-1, |entry| entry.epoch), end }
    }

    /// The end of the log.
    pub(super) fn end_position(&self) -> LogPosition {
        self.position_at(self.end)
    }

    /// Whether this log ends like `other`. If all its records are deleted, it has no epoch, so only the offsets are compared.
    pub(super) fn has_same_end(&self, other: &LogSummary) -> bool {
        self.end_position() == other.end_position() || self.start == self.end && self.end == other.end
    }

    /// The end of the records that the replica knows to be committed.
    pub(super) fn committed_position(&self) -> LogPosition {
        self.position_at(self.high_watermark)
    }

    /// The position at which the log would end if the records of `epoch` and later epochs were removed.
    pub(super) fn end_before_epoch(&self, epoch: i32) -> LogPosition {
        let first_excluded = self.epochs.iter().find(|entry| entry.epoch >= epoch);
        self.position_at(first_excluded.map_or(self.end, |entry| entry.start))
    }

    /// Whether the log has, or had before retention, the records up to `position`.
    pub(super) fn contains(&self, position: LogPosition) -> bool {
        if position.end > self.end {
            return false;
        }
        match self.position_at(position.end).epoch {
            _ if position.epoch < 0 => true,
            // This summary does not reach back to the position, so the epoch there is unknown. Require only that the
            // position's epoch is not newer than the summary's oldest epoch.
            -1 => self.epochs.first().is_none_or(|first| first.epoch >= position.epoch),
            epoch => epoch == position.epoch,
        }
    }

    /// Like [`LogSummary::contains`], but false if the epoch at `position` is unknown on either side.
    pub(super) fn is_known_to_contain(&self, position: LogPosition) -> bool {
        position.epoch >= 0 && position.end <= self.end && self.position_at(position.end) == position
    }

    /// Whether some epoch reaches `end` in both logs. Both have then copied the offsets below `end` from that epoch's leader.
    pub(super) fn matches_up_to(&self, end: i64, other: &LogSummary) -> bool {
        self.epochs_reaching(end).any(|epoch| other.epochs_reaching(end).any(|other_epoch| other_epoch == epoch))
    }

    /// The epochs that end at or after `end`.
    fn epochs_reaching(&self, end: i64) -> impl Iterator<Item = i32> {
        let ends = self.epochs.iter().skip(1).map(|next| next.start).chain([self.end]);
        self.epochs.iter().zip(ends).filter(move |(_, epoch_end)| *epoch_end >= end).map(|(entry, _)| entry.epoch)
    }
}
