//! Compaction and retention at once, for `ottla dev`. They follow the same rules as in the background.

use std::time::{Duration, Instant};

use storage::{StorageError, Throttler};

use crate::partition::{Partition, Partitions};

/// How long to wait for the nodes to agree on the time, and for a follower to learn the high watermark.
const WAIT_MAX: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CleanupTask {
    Compaction,
    Retention,
}

/// Runs `task` on this broker's replicas of `topic`, and returns by how many bytes they have shrunk. Blocks.
pub(crate) fn clean_up_now(partitions: &Partitions, topic: &str, task: CleanupTask) -> Result<u64, String> {
    let (config, deadline) = (partitions.topic_config(topic), Instant::now() + WAIT_MAX);
    let (is_enabled, policy) = match task {
        CleanupTask::Compaction => (config.compact, "compact"),
        CleanupTask::Retention => (config.delete, "delete"),
    };
    if !is_enabled {
        return Err(format!("the cleanup.policy of topic {topic} lacks {policy}"));
    }
    let wait_until = |is_ready: &dyn Fn() -> bool| {
        while !is_ready() && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
    };
    wait_until(&|| partitions.expiry_clock().now_ms().is_some());
    let now_ms = partitions.expiry_clock().now_ms().ok_or("a majority of the nodes must run, to confirm the time")?;
    let mut removed_bytes = 0;
    for partition in partitions.all().iter().filter(|partition| partition.topic() == topic) {
        let (log, end_offset) = (partition.log(), partition.log().log_end_offset());
        wait_until(&|| partition.high_watermark() >= end_offset);
        let before_bytes = log.size_bytes();
        let done = match task {
            CleanupTask::Compaction => compact_all(partition, now_ms, partitions.config().cleaner.map_bytes),
            CleanupTask::Retention => partition.apply_retention().map(drop),
        };
        done.map_err(|error| format!("{partition}: {error}"))?;
        removed_bytes += before_bytes.saturating_sub(log.size_bytes());
    }
    Ok(removed_bytes)
}

/// Includes the active segment, and ignores `min.cleanable.dirty.ratio`.
fn compact_all(partition: &Partition, now_ms: i64, map_bytes: usize) -> Result<(), StorageError> {
    partition.log().roll_if_not_empty(now_ms)?;
    let end_offset = partition.log().log_end_offset();
    // A pass ends early when its map is full.
    while partition.compact(now_ms, map_bytes, &Unthrottled)?.is_some_and(|pass| pass.end_offset < end_offset) {}
    Ok(())
}

struct Unthrottled;

impl Throttler for Unthrottled {
    fn throttle(&self, _bytes: u64, _is_cancelled: &dyn Fn() -> bool) -> bool {
        true
    }
}
