//! Which of a topic's retention limits a replica applies.
//!
//! Only the leader deletes records, and the followers adopt its log start offset. A follower's clock and static settings
//! therefore cost no records, even if it later becomes the leader.

use storage::{LocalRetention, LogConfig, StorageError};

use super::Partition;
use crate::clock::wall_ms;

impl Partition {
    /// Removes the segments that exceed the topic's retention, or its local retention. With a backup, it keeps those
    /// that are not in a restore point or in tiered storage yet. Blocks on the disk.
    pub(super) fn apply_retention(&self) -> Result<usize, StorageError> {
        let Some(retention) = self.local_retention() else {
            return self.apply_retention_below(self.restorable_end_offset());
        };
        if self.is_leader() && self.log_start_offset() > self.log().log_start_offset() {
            self.log().advance_log_start_offset(self.log_start_offset(), wall_ms())?;
        }
        // Every replica evicts for itself, because the records stay in the bucket.
        let expiry_ms = self.expire_producers();
        let retention = LocalRetention { age_ms: expiry_ms.and(retention.age_ms), ..retention };
        self.log().apply_local_retention(retention, self.evictable_end_offset(), expiry_ms.unwrap_or_else(wall_ms))
    }

    /// Applies the topic's retention to the records below `end_offset`. Blocks on the disk.
    pub(super) fn apply_retention_below(&self, end_offset: i64) -> Result<usize, StorageError> {
        let (topic, expiry_ms) = (self.log().config(), self.expire_producers());
        let config = LogConfig {
            delete: topic.delete && self.is_leader(),
            retention_ms: expiry_ms.and(topic.retention_ms),
            ..LogConfig::clone(&topic)
        };
        let segments = self.log().apply_retention_below(&config, end_offset, expiry_ms.unwrap_or_else(wall_ms))?;
        if segments > 0 {
            self.feeds.notify(self.key());
        }
        Ok(segments)
    }

    /// Drops the state of idle producers, and returns the time by which they expired. `None` if nothing may expire.
    fn expire_producers(&self) -> Option<i64> {
        let now_ms = self.expiry_clock().now_ms()?;
        self.log().expire_producers(now_ms, self.log().config().producer_id_expiration_ms);
        Some(now_ms)
    }
}
