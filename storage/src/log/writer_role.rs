//! The log's writer role: leader of one epoch, or follower.
//!
//! The role can change while an append is in progress, so it is checked under the writer lock.

use std::sync::atomic::Ordering;

use super::{ALL_COMMITTED, PartitionLog};
use crate::error::{AppendError, StorageError};
use crate::mutex::lock;

/// This broker's role for the partition, as last set on the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriterRole {
    /// No role has been set, so all appends are accepted.
    Unassigned,
    /// This broker is the leader, in the given leader epoch.
    Leader(i32),
    Follower,
}

impl WriterRole {
    /// Fails with [`AppendError::NotLeader`] if this broker is a follower or leads in another epoch.
    pub(crate) fn check_leader_epoch(self, leader_epoch: i32) -> Result<(), AppendError> {
        match self {
            WriterRole::Unassigned => Ok(()),
            WriterRole::Leader(epoch) if epoch == leader_epoch => Ok(()),
            WriterRole::Leader(_) | WriterRole::Follower => Err(AppendError::NotLeader),
        }
    }

    /// Fails with [`AppendError::NotLeader`] if this broker is a follower.
    pub(crate) fn check_not_follower(self) -> Result<(), AppendError> {
        if self == WriterRole::Follower { Err(AppendError::NotLeader) } else { Ok(()) }
    }

    /// Fails with [`StorageError::IsLeader`] if this broker is the leader.
    pub(crate) fn check_not_leader(self) -> Result<(), StorageError> {
        if matches!(self, WriterRole::Leader(_)) { Err(StorageError::IsLeader) } else { Ok(()) }
    }
}

impl PartitionLog {
    /// Makes this broker the leader in `leader_epoch`, which starts at the log end offset, and returns that offset.
    /// Appends with another epoch then fail with [`AppendError::NotLeader`].
    ///
    /// # Errors
    /// If the log is closed or rejects writes.
    pub fn become_leader(&self, leader_epoch: i32) -> Result<i64, StorageError> {
        let mut writer = lock(&self.writer);
        self.check_open()?;
        let end = self.log_end_offset();
        lock(&self.epochs).begin_epoch(leader_epoch, end);
        writer.role = WriterRole::Leader(leader_epoch);
        Ok(end)
    }

    /// Makes this broker a follower and returns the log end offset. Leader appends fail with
    /// [`AppendError::NotLeader`] until the next [`PartitionLog::become_leader`]. Until either method is called, a log
    /// accepts appends of any epoch.
    pub fn become_follower(&self) -> i64 {
        lock(&self.writer).role = WriterRole::Follower;
        self.log_end_offset()
    }

    /// Returns the leader epoch of the last record, or −1 if there is none.
    pub fn last_epoch(&self) -> i32 {
        let (epochs, end) = (lock(&self.epochs), self.log_end_offset());
        if end <= self.log_start_offset() {
            return -1;
        }
        epochs.epoch_for_offset(end - 1).unwrap_or(-1)
    }

    /// Sets the high watermark, which [`crate::LogDir::checkpoint`] persists. Records at or above it are neither
    /// deleted nor compacted. Until this is called, all records count as committed.
    pub fn set_high_watermark(&self, offset: i64) {
        self.high_watermark.store(offset, Ordering::Release);
    }

    /// Returns the value last passed to [`PartitionLog::set_high_watermark`], capped at the log end offset, or `None`
    /// if it was never set.
    pub(crate) fn high_watermark(&self) -> Option<i64> {
        let offset = self.high_watermark.load(Ordering::Acquire);
        (offset != ALL_COMMITTED).then(|| offset.min(self.log_end_offset()))
    }

    /// Returns the checkpointed high watermark, clamped to the log's offsets. Without a checkpoint, returns the log
    /// start offset.
    pub fn checkpointed_high_watermark(&self) -> i64 {
        let checkpointed = self.shared.checkpoints.high_watermark(&self.partition);
        checkpointed.min(self.log_end_offset()).max(self.log_start_offset())
    }
}
