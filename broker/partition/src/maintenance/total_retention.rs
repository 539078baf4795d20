//! `ottla.log.retention.total.bytes`: a size limit for all logs of a directory. The oldest segments are deleted first,
//! regardless of their partition. Tiered topics go before all others, because evicting their segments loses nothing.
//!
//! With a backup, retention keeps expired records until they are in a restore point. That wait ends here when space
//! runs short, so that a failing bucket neither blocks producers nor displaces records that have not expired.
//!
//! Each append decrements a counter of the bytes left under the limit, so segment sizes need to be summed only when
//! that counter runs out.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use foundation::clock::wall_ms;
use foundation::mutex::lock;
use ordered::OrderBy;
use storage::{ClosedSegment, StorageError};
use tokio::sync::Notify;
use tracing::{error, info, warn};

use crate::{DiskSpace, Partition, Trim};

/// While the logs cannot be brought under the total size limit, the limit is checked again after this many appended
/// bytes.
const RECHECK_BYTES: u64 = 1 << 20;
/// The minimum interval between repeats of a log message.
const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// Tracks how much all logs of one directory may still grow before they reach the total size limit.
pub(crate) struct TotalRetention {
    /// The bytes that may be appended before the next check; negative once a check has been requested.
    left_bytes: AtomicI64,
    check_requested: Notify,
    /// Rate limits for the "limit exceeded", "deletion failed" and "not backed up" messages.
    limit_exceeded_log: LogRateLimit,
    failure_log: LogRateLimit,
    backup_gap_log: LogRateLimit,
}

impl Default for TotalRetention {
    /// Requests an initial check, because the total size is not known yet.
    fn default() -> TotalRetention {
        let check_requested = Notify::new();
        check_requested.notify_one();
        TotalRetention {
            left_bytes: AtomicI64::new(-1),
            check_requested,
            limit_exceeded_log: LogRateLimit::default(),
            failure_log: LogRateLimit::default(),
            backup_gap_log: LogRateLimit::default(),
        }
    }
}

impl TotalRetention {
    /// Subtracts appended bytes from `left_bytes`, and requests a check of the total log size when they run out.
    pub(crate) fn record_append(&self, bytes: usize) {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let before = self.left_bytes.fetch_sub(bytes, Ordering::AcqRel);
        // Request a check only from the append that makes `left_bytes` negative. If it was negative before, a check is
        // already pending.
        if before >= 0 && before < bytes {
            self.check_requested.notify_one();
        }
    }

    /// Requests a check of the total log size against the limit, for example because the limit may have changed.
    pub(crate) fn request_check(&self) {
        self.check_requested.notify_one();
    }

    /// Resolves when a check is requested.
    pub(super) async fn check_requested(&self) {
        self.check_requested.notified().await;
    }

    /// Deletes closed segments, oldest first across all logs, until the total is within `limit_bytes`. Tiered topics
    /// also keep part of the volume free. Linear in the number of segments. Blocks on the disk.
    pub(crate) fn apply(&self, partitions: &[Arc<Partition>], limit_bytes: Option<u64>) {
        let uses_bucket = |partition: &&Arc<Partition>| partition.has_backup() || partition.is_tiering_enabled();
        let space = partitions.iter().find(uses_bucket).map(|partition| &partition.dir().space);
        if limit_bytes.is_none() && space.is_none() {
            self.left_bytes.store(i64::MAX, Ordering::Release);
            return;
        }
        let limit_bytes = limit_bytes.unwrap_or(u64::MAX);
        let (tiered, mut others): (Vec<_>, Vec<_>) =
            partitions.iter().cloned().partition(|partition| partition.is_tiering_enabled());
        // What one replica deletes, all of them lose once it leads. Only a nearly full disk is worth that.
        let is_scarce = partitions.first().is_some_and(|partition| partition.dir().space.is_scarce());
        others.retain(|partition| is_scarce || limit_bytes == u64::MAX || partition.is_total_limit_agreed());
        let is_partial = tiered.len() + others.len() < partitions.len();
        // Records that are waiting for their upload never cause other topics to lose theirs.
        let mut total_bytes = size_bytes(&others);
        let tiered_left_bytes = self.evict(&tiered, limit_bytes.saturating_sub(total_bytes));
        if total_bytes > limit_bytes || space.is_some_and(DiskSpace::is_scarce) {
            others.iter().filter(|partition| partition.has_backup()).for_each(|partition| self.expire(partition));
            total_bytes = size_bytes(&others);
        }
        if total_bytes > limit_bytes {
            let (segments, freed_bytes) = self.delete_oldest(&others, total_bytes - limit_bytes);
            total_bytes = total_bytes.saturating_sub(freed_bytes);
            if segments > 0 {
                info!(
                    segments,
                    freed_bytes,
                    total_bytes,
                    limit_bytes,
                    "deleted the oldest segments: total log size exceeded ottla.log.retention.total.bytes"
                );
            }
        }
        let headroom_bytes = space.map_or(u64::MAX, |space| space.tiered_headroom_bytes().max(0).unsigned_abs());
        let left_bytes = limit_bytes.saturating_sub(total_bytes).min(tiered_left_bytes).min(headroom_bytes);
        let left_bytes = if is_partial { RECHECK_BYTES } else { left_bytes.max(RECHECK_BYTES) };
        self.left_bytes.store(i64::try_from(left_bytes).unwrap_or(i64::MAX), Ordering::Release);
        if total_bytes > limit_bytes && self.limit_exceeded_log.is_due(Instant::now()) {
            warn!(
                total_bytes,
                limit_bytes,
                "total log size exceeds ottla.log.retention.total.bytes, and only active segments, internal or \
                 protected topics and topics without delete in cleanup.policy remain; lower segment.bytes or \
                 segment.ms, add delete to cleanup.policy, delete topics, or raise the limit"
            );
        }
    }

    /// Applies the topic's retention without waiting for a restore point.
    fn expire(&self, partition: &Partition) {
        // The periodic retention check reports a failure.
        if partition.apply_retention_below(i64::MAX).is_ok_and(|segments| segments > 0) {
            self.report_backup_gap(partition);
        }
    }

    /// Logs a warning if the segments that were just deleted may not have reached the bucket.
    fn report_backup_gap(&self, partition: &Partition) {
        let log_start_offset = partition.log().log_start_offset();
        if let Some(offset) = partition.uploaded_end_offset().filter(|offset| *offset < log_start_offset)
            && self.backup_gap_log.is_due(Instant::now())
        {
            warn!(
                %partition, from = offset, to = log_start_offset,
                "deleted records that may be missing from the backup: the disk is nearly full or the logs exceed \
                 ottla.log.retention.total.bytes; run `ottla doctor` to check the backup, or expand the volume"
            );
        }
    }

    /// Evicts uploaded segments of tiered partitions until they fit in `limit_bytes` and on the volume. Returns how
    /// much they may grow.
    fn evict(&self, tiered: &[Arc<Partition>], limit_bytes: u64) -> u64 {
        let Some(dir) = tiered.first().map(|partition| partition.dir()) else { return u64::MAX };
        if dir.space.tiered_headroom_bytes() < 0 && dir.log_dir.next_removal().is_some() {
            // Free the space of earlier evictions before evicting more. Log maintenance reports a failure.
            let _ = dir.log_dir.remove_all_deleted();
        }
        let total_bytes = size_bytes(tiered);
        let limit_bytes = limit_bytes.min(total_bytes.saturating_add_signed(dir.space.tiered_headroom_bytes()));
        let mut active: Vec<_> =
            tiered.iter().map(|partition| (partition.log().active_segment().1, partition)).collect();
        active.order_by_key(|(bytes, _)| *bytes);
        let mut active_bytes: u64 = active.iter().map(|(bytes, _)| bytes).sum();
        // Only closed segments can be evicted. Rolling early leaves time for their upload.
        while active_bytes > limit_bytes / 2
            && let Some((bytes, partition)) = active.pop().filter(|(bytes, _)| *bytes >= RECHECK_BYTES)
        {
            active_bytes -= bytes;
            if let Err(error) = partition.log().roll_if_not_empty(wall_ms())
                && self.failure_log.is_due(Instant::now())
            {
                error!(%partition, %error, "failed to roll a segment for eviction; check the disk");
            }
        }
        if total_bytes > limit_bytes {
            self.delete_oldest(tiered, total_bytes - limit_bytes);
        }
        limit_bytes.saturating_sub(size_bytes(tiered))
    }

    /// Deletes the oldest segments across `partitions` to free `excess_bytes`. Returns the number and total size of the
    /// deleted segments.
    fn delete_oldest(&self, partitions: &[Arc<Partition>], excess_bytes: u64) -> (usize, u64) {
        let deletable = |partition: &Arc<Partition>| match partition.is_internal() {
            true => Vec::new(),
            false if partition.is_tiering_enabled() => {
                let (closed, end_offset) = (partition.log().closed_segments(), partition.evictable_end_offset());
                closed.into_iter().take_while(|segment| segment.end_offset <= end_offset).collect()
            }
            false if partition.is_protected.load(Ordering::Acquire) => Vec::new(),
            false => partition.log().deletable_segments(),
        };
        let mut candidates: Vec<Vec<ClosedSegment>> = partitions.iter().map(deletable).collect();
        let (mut count, mut freed_bytes) = (0, 0);
        loop {
            let mut any_failed = false;
            let delete_counts = select_oldest(&candidates, excess_bytes.saturating_sub(freed_bytes));
            for ((partition, segments), delete_counts) in partitions.iter().zip(&mut candidates).zip(delete_counts) {
                let Some(last) = delete_counts.checked_sub(1) else { continue };
                // While the earlier logs were trimmed, a setting or a check of tiered storage may have protected this one.
                if deletable(partition).last().is_none_or(|now| now.end_offset < segments[last].end_offset) {
                    segments.clear();
                    continue;
                }
                let trim = if partition.is_tiering_enabled() { Trim::Eviction } else { Trim::TotalSize };
                let trimmed = partition.trim_segments(segments[last].end_offset, trim);
                // The log start offset may have moved even after a failure.
                partition.feeds.notify(partition.key());
                match trimmed {
                    Ok(bytes) => {
                        drop(segments.drain(..delete_counts));
                        count += delete_counts;
                        freed_bytes += bytes;
                        self.report_backup_gap(partition);
                    }
                    Err(error) => {
                        // Give up on this log's segments, and free the space from other logs instead.
                        segments.clear();
                        any_failed = true;
                        // `Closed` means that the topic was deleted in the meantime.
                        let is_deleted = matches!(error, StorageError::Closed);
                        if !is_deleted && self.failure_log.is_due(Instant::now()) {
                            error!(
                                %partition, %error,
                                "retention failed to delete old segments; deleting from other partitions instead; \
                                 check the disk"
                            );
                        }
                    }
                }
            }
            if !any_failed {
                return (count, freed_bytes);
            }
        }
    }
}

fn size_bytes(partitions: &[Arc<Partition>]) -> u64 {
    partitions.iter().map(|partition| partition.log().size_bytes()).sum()
}

/// Returns, for each log, how many of its first segments to delete so that `excess_bytes` are freed in total. The
/// oldest segments across all logs are chosen first.
fn select_oldest(logs: &[Vec<ClosedSegment>], excess_bytes: u64) -> Vec<usize> {
    let mut delete_counts = vec![0; logs.len()];
    let heads = logs.iter().enumerate().filter_map(|(log, segments)| Some(Reverse((segments.first()?.newest_ms, log))));
    let mut heads: BinaryHeap<_> = heads.collect();
    let mut left_bytes = excess_bytes;
    while left_bytes > 0
        && let Some(Reverse((_, log))) = heads.pop()
    {
        left_bytes = left_bytes.saturating_sub(logs[log][delete_counts[log]].size_bytes);
        delete_counts[log] += 1;
        if let Some(next) = logs[log].get(delete_counts[log]) {
            heads.push(Reverse((next.newest_ms, log)));
        }
    }
    delete_counts
}

/// Rate-limits a log message.
#[derive(Default)]
struct LogRateLimit(Mutex<Option<Instant>>);

impl LogRateLimit {
    /// Whether the message may be logged now. If so, records the time.
    fn is_due(&self, now: Instant) -> bool {
        let mut last = lock(&self.0);
        let due = last.is_none_or(|last| now.saturating_duration_since(last) >= LOG_INTERVAL);
        if due {
            *last = Some(now);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use protocol::Uuid;
    use protocol::records::BatchBuilder;
    use storage::{AppendOrigin, LogConfig, LogDir, OsDisk, SharedLimits, TopicPartition};

    use super::*;
    use crate::{LocalDir, ReplicationQueues, SharedState};

    /// Partitions of several topics in one directory, with one batch per segment.
    struct Fixture {
        path: tempfile::TempDir,
        dir: Arc<LocalDir>,
        partitions: Vec<Arc<Partition>>,
    }

    fn batch(timestamp: i64) -> Bytes {
        let mut builder = BatchBuilder::new(0);
        builder.append(timestamp, Some(b"key"), Some(b"value"), &[]);
        builder.build().into()
    }

    impl Fixture {
        fn new() -> Fixture {
            let path = tempfile::tempdir().unwrap();
            let dir = LogDir::open(Arc::new(OsDisk), path.path(), SharedLimits::default()).unwrap();
            Fixture { path, dir: LocalDir::start(0, Arc::new(dir), Some(0), 0).unwrap(), partitions: Vec::new() }
        }

        /// Adds a partition with one record per timestamp. `delete` selects `cleanup.policy=delete` instead of
        /// `compact`.
        fn add(&mut self, topic: &str, delete: bool, timestamps: &[i64]) {
            let config = LogConfig { segment_bytes: 80, delete, compact: !delete, ..LogConfig::default() };
            let topic: Arc<str> = topic.into();
            let (name, id) = (TopicPartition { topic, index: 0 }, Uuid::from_random([7; 16]).unwrap());
            let log = self.dir.log_dir.open_log(&name, id, config).unwrap();
            for timestamp in timestamps {
                log.append_as_leader(batch(*timestamp), 0, AppendOrigin::Client, 1_000).unwrap();
            }
            let shared = Arc::new(SharedState::new(ReplicationQueues::new(0, 0)));
            self.partitions.push(Arc::new(Partition::new(log, Arc::clone(&self.dir), shared)));
        }

        /// Applies a total limit of `batches` batches and returns the log start offsets.
        fn apply_limit(&self, batches: u64) -> Vec<i64> {
            let limit_bytes = batches * batch(0).len() as u64;
            self.dir.total_retention.apply(&self.partitions, Some(limit_bytes));
            self.partitions.iter().map(|partition| partition.log_start_offset()).collect()
        }
    }

    impl Drop for Fixture {
        fn drop(&mut self) {
            self.dir.flusher.stop();
        }
    }

    #[test]
    fn internal_compacted_and_active_segments_count_but_are_not_deleted() {
        let mut fixture = Fixture::new();
        fixture.add("__consumer_offsets", true, &[1, 2, 3]);
        fixture.add("compacted", false, &[1, 2, 3]);
        fixture.add("a", true, &[10, 30, 50, 70]);
        fixture.add("b", true, &[20, 40]);
        fixture.add("empty", true, &[]);
        assert_eq!(fixture.apply_limit(12), [0, 0, 0, 0, 0], "the size is within the limit");
        assert_eq!(fixture.apply_limit(11), [0, 0, 1, 0, 0]);
        assert_eq!(fixture.apply_limit(9), [0, 0, 2, 1, 0], "segments 20 and 30 are deleted, from two logs");
        assert_eq!(fixture.apply_limit(1), [0, 0, 3, 1, 0], "active segments are kept");
    }

    #[test]
    fn failed_deletion_frees_space_from_other_logs() {
        let mut fixture = Fixture::new();
        fixture.add("sick", true, &[10, 20, 30]);
        fixture.add("sound", true, &[40, 50, 60]);
        std::fs::remove_dir_all(fixture.path.path().join("sick-0")).unwrap();
        assert_eq!(fixture.apply_limit(4)[1], 2);
    }

    /// Builds one 10-byte segment for each timestamp in `newest_ms`.
    fn log(newest_ms: &[i64]) -> Vec<ClosedSegment> {
        let segment = |(i, newest_ms): (usize, &i64)| ClosedSegment {
            end_offset: i as i64 + 1,
            size_bytes: 10,
            newest_ms: *newest_ms,
        };
        newest_ms.iter().enumerate().map(segment).collect()
    }

    #[test]
    fn oldest_segment_across_logs_is_deleted_first() {
        let logs = [log(&[1, 5, 9]), log(&[]), log(&[2, 3, 4]), log(&[7])];
        assert_eq!(select_oldest(&logs, 0), [0, 0, 0, 0]);
        assert_eq!(select_oldest(&logs, 1), [1, 0, 0, 0]);
        assert_eq!(select_oldest(&logs, 30), [1, 0, 2, 0]);
        assert_eq!(select_oldest(&logs, 31), [1, 0, 3, 0], "one more byte selects a fourth segment");
        assert_eq!(select_oldest(&logs, 60), [2, 0, 3, 1]);
        assert_eq!(select_oldest(&logs, u64::MAX), [3, 0, 3, 1], "all segments are selected");
    }

    #[test]
    fn segments_of_a_log_are_deleted_in_offset_order() {
        let logs = [log(&[8, 1]), log(&[5, 6])];
        assert_eq!(select_oldest(&logs, 20), [0, 2]);
        assert_eq!(select_oldest(&logs, 30), [1, 2]);
        assert_eq!(select_oldest(&logs, 40), [2, 2]);
    }

    #[test]
    fn selection_scales_to_many_logs_and_segments() {
        let logs: Vec<_> = (0..1_000).map(|i| log(&(0..100).map(|j| i + j * 1_000).collect::<Vec<_>>())).collect();
        let delete_counts = select_oldest(&logs, 500_000);
        assert!(delete_counts.iter().all(|delete_counts| *delete_counts == 50), "the older half of each log");
    }

    #[tokio::test]
    async fn check_is_requested_once_when_the_budget_is_exceeded() {
        let total = TotalRetention::default();
        let is_check_requested = || async {
            tokio::select! { biased; () = total.check_requested() => true, () = std::future::ready(()) => false }
        };
        assert!(is_check_requested().await, "a check is requested at startup");
        total.apply(&[], None);
        total.record_append(usize::MAX / 4);
        assert!(!is_check_requested().await, "no budget is set");
        total.apply(&[], Some(2 * RECHECK_BYTES));
        total.record_append(2 * RECHECK_BYTES as usize);
        assert!(!is_check_requested().await, "the budget is reached but not exceeded");
        total.record_append(1);
        assert!(is_check_requested().await);
        total.record_append(1_000);
        assert!(!is_check_requested().await, "a check was already requested");
        total.apply(&[], Some(1));
        total.record_append(RECHECK_BYTES as usize);
        assert!(!is_check_requested().await, "an unattainable budget is not rechecked on every append");
        total.record_append(1);
        assert!(is_check_requested().await);
    }

    #[test]
    fn repeated_log_message_is_rate_limited() {
        let (rate_limit, now) = (LogRateLimit::default(), Instant::now());
        assert!(rate_limit.is_due(now));
        assert!(!rate_limit.is_due(now + LOG_INTERVAL / 2));
        assert!(rate_limit.is_due(now + LOG_INTERVAL));
    }
}
