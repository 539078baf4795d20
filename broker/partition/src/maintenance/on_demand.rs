//! Compaction and retention at once, for `ottla dev`. They follow the same rules as in the background.

use std::sync::Arc;
use std::time::{Duration, Instant};

use storage::{StorageError, Throttler};

use crate::{Partition, Partitions};

/// How long to wait for the nodes to agree on the time and their defaults, and for followers to hear from their leader.
const WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupTask {
    Compaction,
    Retention,
}

/// Runs `task` on this broker's replicas of `topic`, and returns by how many bytes they have shrunk. Blocks.
pub fn clean_up_now(partitions: &Partitions, topic: &str, task: CleanupTask) -> Result<u64, String> {
    let (config, deadline) = (partitions.topic_config(topic), Instant::now() + WAIT_MAX);
    let (is_enabled, policy) = match task {
        CleanupTask::Compaction => (config.compact, "compact"),
        CleanupTask::Retention => (config.delete, "delete"),
    };
    if !is_enabled {
        return Err(format!("the cleanup.policy of topic {topic} lacks {policy}"));
    }
    wait_until(deadline, || partitions.expiry_clock().now_ms().is_some());
    let now_ms = partitions.expiry_clock().now_ms().ok_or("a majority of the nodes must run, to confirm the time")?;
    let replicas: Vec<_> = partitions.all().into_iter().filter(|partition| partition.topic() == topic).collect();
    for partition in &replicas {
        let end_offset = partition.log_end_offset();
        wait_until(deadline, || partition.high_watermark() >= end_offset);
    }
    let size_bytes = || replicas.iter().map(|partition| partition.log().size_bytes()).sum::<u64>();
    let (before_bytes, map_bytes) = (size_bytes(), partitions.config().cleaner.map_bytes);
    match task {
        CleanupTask::Compaction => replicas.iter().try_for_each(|partition| {
            compact_all(partition, now_ms, map_bytes).map_err(|error| format!("{partition}: {error}"))
        })?,
        CleanupTask::Retention => expire_all(&replicas, now_ms, deadline)?,
    }
    Ok(before_bytes.saturating_sub(size_bytes()))
}

fn wait_until(deadline: Instant, is_ready: impl Fn() -> bool) {
    while !is_ready() && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Only a leader removes records, once it knows the other brokers' defaults, and leadership may move meanwhile. Every replica
/// therefore keeps trying until its expired records are gone.
fn expire_all(replicas: &[Arc<Partition>], now_ms: i64, deadline: Instant) -> Result<(), String> {
    let expired_end = |partition: &Partition| match partition.local_retention() {
        Some(_) => 0,
        None => {
            partition.log().expired_end_offset(&partition.log().config(), now_ms).min(partition.restorable_end_offset())
        }
    };
    let mut pending: Vec<_> = replicas.iter().map(|partition| (partition, expired_end(partition))).collect();
    loop {
        for (partition, _) in &pending {
            partition.apply_retention().map_err(|error| format!("{partition}: {error}"))?;
        }
        pending.retain(|(partition, end_offset)| partition.log_start_offset() < *end_offset);
        if pending.is_empty() || Instant::now() >= deadline {
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    // A follower's segments can end at other offsets than its leader's.
    match pending.iter().find(|(partition, _)| partition.is_leader()) {
        Some((partition, _)) => Err(format!("{partition} still has expired records; start a majority of its replicas")),
        None => Ok(()),
    }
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
