//! What a replica may remove from its log.
//!
//! Only the leader deletes records, and the followers adopt its log start offset. A follower's clock therefore costs no
//! records, even if it later becomes the leader. A broker's own defaults count only as far as most replicas share them
//! (`retention_defaults.rs`).

use foundation::clock::wall_ms;
use storage::{LogConfig, StorageError};

use crate::{Partition, Trim};

impl Partition {
    /// Removes the segments that exceed the topic's retention, or its local retention. With a backup, it keeps those
    /// that are not in a restore point or in tiered storage yet. Blocks on the disk.
    pub(super) fn apply_retention(&self) -> Result<usize, StorageError> {
        let Some(retention) = self.local_retention() else {
            return self.apply_retention_below(self.restorable_end_offset());
        };
        if self.is_leader() && self.log_start_offset() > self.log().log_start_offset() {
            self.trim_to(self.log_start_offset(), Trim::TieredStart)?;
        }
        // Every replica evicts for itself, because the records stay in the bucket.
        let expiry_ms = self.expire_producers();
        let (log, now_ms) = (self.log(), expiry_ms.unwrap_or_else(wall_ms));
        // Only a closed segment can be evicted, by a later call.
        if retention.size_bytes.is_some_and(|limit| log.active_segment().1 > limit) {
            log.roll_if_not_empty(now_ms)?;
        }
        let (retention_ms, retention_bytes) = (expiry_ms.and(retention.age_ms), retention.size_bytes);
        let config = LogConfig { retention_ms, retention_bytes, delete: true, ..LogConfig::clone(&log.config()) };
        self.trim_expired(&config, || self.evictable_end_offset(), now_ms, Trim::Eviction)
    }

    /// Applies the topic's retention to the records below `end_offset`. Blocks on the disk.
    pub(super) fn apply_retention_below(&self, end_offset: i64) -> Result<usize, StorageError> {
        let expiry_ms = self.expire_producers();
        let config = self.retention_config(expiry_ms);
        let may_delete = || self.log().config().delete && self.is_leader();
        let (limit, trim) = (|| if may_delete() { end_offset } else { 0 }, Trim::Retention { kept_from: end_offset });
        let segments = self.trim_expired(&config, limit, expiry_ms.unwrap_or_else(wall_ms), trim);
        // The log start offset may have moved even after a failure.
        if !matches!(segments, Ok(0)) {
            self.feeds.notify(self.key());
        }
        segments
    }

    /// On a leader whose disk is nearly full, the end of the local segments that exceed the topic's retention, if there are any.
    /// Only the size counts unless the log has all records from `kept_from` on, because timestamps need not follow the offsets.
    /// Blocks on the disk.
    pub fn overdue_end_offset(&self, kept_from: i64) -> Option<i64> {
        if !self.dir().space.is_scarce() {
            return None;
        }
        let expiry_ms = self.expiry_clock().now_ms().filter(|_| self.log().log_start_offset() <= kept_from);
        let end = self.log().expired_end_offset(&self.retention_config(expiry_ms), expiry_ms.unwrap_or_else(wall_ms));
        let is_permitted = || self.permit_trim(self.log(), end, Trim::Retention { kept_from: end }).is_ok();
        (end > self.log().log_start_offset() && is_permitted()).then_some(end)
    }

    /// The topic's settings, with the retention that this replica may apply. Nothing expires by time without `expiry_ms`.
    fn retention_config(&self, expiry_ms: Option<i64>) -> LogConfig {
        let topic = self.log().config();
        let (age_ms, retention_bytes) = self.agreed_retention(&topic);
        let delete = topic.delete && self.is_leader();
        LogConfig { delete, retention_ms: expiry_ms.and(age_ms), retention_bytes, ..LogConfig::clone(&topic) }
    }

    /// Drops the state of idle producers, and returns the time by which they expired. `None` if nothing may expire.
    fn expire_producers(&self) -> Option<i64> {
        let now_ms = self.expiry_clock().now_ms()?;
        self.log().expire_producers(now_ms, self.log().config().producer_id_expiration_ms);
        Some(now_ms)
    }
}
