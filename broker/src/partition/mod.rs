//! The broker's partitions: each combines a log, a replication role and the requests waiting on it.

mod append;
mod checkpoints;
mod cleaner;
mod damage;
mod disk_space;
mod disk_stall;
mod feed;
mod flush_turns;
mod flusher;
mod following;
mod handing_over;
mod housekeeping;
mod lapsed_lease;
mod metadata;
mod nearby;
mod office;
mod read;
mod registry;
mod replicas;
#[cfg(test)]
mod replicated_tests;
#[cfg(test)]
pub(crate) mod rig;
mod role;
mod scrubber;
#[cfg(test)]
mod tests;
mod total_retention;
mod traffic;
mod transactions;
mod waiting;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use protocol::{ErrorCode, Uuid};
use storage::{PartitionLog, StorageError};
use tokio::sync::{Notify, oneshot};

use crate::config::{SchemaValidation, TopicConfig};

pub(crate) use append::{AppendJob, append_batches, append_here};
pub(crate) use checkpoints::keep_checkpoints;
pub(crate) use cleaner::{CLEANING, Cleaner};
pub(crate) use damage::Offline;
pub(crate) use disk_space::DiskSpace;
pub(crate) use disk_stall::watch_disk;
pub(crate) use feed::{Feed, PartitionKey};
pub(crate) use flusher::{FLUSHES, Flusher};
pub(crate) use following::{Asked, Received, flush_all, take_answers};
pub(crate) use handing_over::HandingOver;
pub(crate) use housekeeping::housekeeping;
pub(crate) use read::{Found, ReadLimits, Slice, TopicKey, Wanted, hold_until_sent, read_all_partitions, read_at_hand};
pub(crate) use registry::Partitions;
pub(crate) use replicas::{Replicas, Wish};
pub(crate) use scrubber::{SCRUBBING, scrub};
pub(crate) use total_retention::TotalRetention;
pub(crate) use traffic::{ALL_TRAFFIC, FLOWS, Flow, Traffic};
pub(crate) use transactions::{append_markers, begin_verifications};
pub(crate) use waiting::{DurabilityWaiters, Durable, FetchWaiter, FetchWaiters};

use feed::Feeds;
use flusher::Reason;
use role::Role;

/// State shared by the partitions of one log directory.
pub(crate) struct SharedDisk {
    pub(crate) flusher: Flusher,
    pub(crate) space: DiskSpace,
    pub(crate) total: TotalRetention,
    /// Notified when enough has been flushed since the last checkpoint.
    pub(crate) checkpoint_due: Notify,
    pub(crate) replicas: Replicas,
    /// Describes the stalled disk operation, while there is one.
    stall: Mutex<Option<String>>,
    /// Whether this broker may have lost a leadership that its image still shows.
    is_image_stale: AtomicBool,
    suspects: scrubber::Suspects,
}

impl SharedDisk {
    pub(crate) fn new(flusher: Flusher, space: DiskSpace, replicas: Replicas) -> SharedDisk {
        let (total, checkpoint_due) = (TotalRetention::default(), Notify::new());
        let (stall, is_image_stale) = (Mutex::default(), AtomicBool::new(false));
        SharedDisk {
            flusher,
            space,
            total,
            checkpoint_due,
            replicas,
            stall,
            is_image_stale,
            suspects: Default::default(),
        }
    }
}

/// A local replica: the only replica, the leader or a follower.
pub(crate) struct Partition {
    topic: Arc<str>,
    index: i32,
    topic_id: Uuid,
    /// The latest leader epoch known to this broker.
    leader_epoch: AtomicI32,
    /// `is_led` and `is_replicated` mirror `role` for lock-free reads.
    is_led: AtomicBool,
    is_replicated: AtomicBool,
    /// Valid only while the partition is replicated.
    high_watermark: AtomicI64,
    /// The high watermark that the leader last reported to this follower.
    leader_high_watermark: AtomicI64,
    role: Mutex<Role>,
    log: PartitionLog,
    disk: Arc<SharedDisk>,
    /// `ottla.durability`: whether acks=all waits for the disk.
    fsync: AtomicBool,
    /// `flush.messages`; `i64::MAX` is never.
    flush_messages: AtomicI64,
    /// Whether `flush.ms` is below the background flush interval, so that every append requests an immediate flush.
    flush_at_once: AtomicBool,
    /// Whether produced batches need a Schema Registry check.
    needs_schemas: AtomicBool,
    /// The flusher queues that already contain this partition.
    queued: flusher::Queued,
    /// Whether a leadership transfer is in progress.
    is_moving: AtomicBool,
    /// Whether the partition is queued for a check for lagging ISR members.
    is_watched: AtomicBool,
    fetch_waiters: FetchWaiters,
    feeds: Feeds,
    durability_waiters: DurabilityWaiters,
    traffic: Traffic,
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

impl Partition {
    /// The partition serves no requests until it is assigned a role.
    fn new(topic: Arc<str>, index: i32, topic_id: Uuid, log: PartitionLog, disk: Arc<SharedDisk>) -> Self {
        Partition {
            topic,
            index,
            topic_id,
            leader_epoch: AtomicI32::new(-1),
            is_led: AtomicBool::new(false),
            is_replicated: AtomicBool::new(true),
            high_watermark: AtomicI64::new(log.checkpointed_high_watermark()),
            leader_high_watermark: AtomicI64::new(0),
            role: Mutex::new(Role::Undecided),
            log,
            disk,
            fsync: AtomicBool::new(true),
            flush_messages: AtomicI64::new(i64::MAX),
            flush_at_once: AtomicBool::new(false),
            needs_schemas: AtomicBool::new(false),
            queued: flusher::Queued::default(),
            is_moving: AtomicBool::new(false),
            is_watched: AtomicBool::new(false),
            fetch_waiters: FetchWaiters::default(),
            feeds: Feeds::default(),
            durability_waiters: DurabilityWaiters::default(),
            traffic: Traffic::new(),
        }
    }

    pub(crate) fn log(&self) -> &PartitionLog {
        &self.log
    }

    /// The partition's traffic counters.
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    /// The topic id and partition index.
    pub(crate) fn key(&self) -> PartitionKey {
        (self.topic_id, self.index)
    }

    pub(crate) fn is_internal(&self) -> bool {
        state::cluster::is_internal(&self.topic)
    }

    pub(crate) fn leader_epoch(&self) -> i32 {
        self.leader_epoch.load(Ordering::Acquire)
    }

    pub(crate) fn log_start_offset(&self) -> i64 {
        self.log.log_start_offset()
    }

    pub(crate) fn log_end_offset(&self) -> i64 {
        self.log.log_end_offset()
    }

    /// Consumers read below this offset. With a single replica it is the log end offset.
    pub(crate) fn high_watermark(&self) -> i64 {
        if self.is_replicated() { self.high_watermark.load(Ordering::Acquire) } else { self.log.log_end_offset() }
    }

    pub(crate) fn fetch_waiters(&self) -> &FetchWaiters {
        &self.fetch_waiters
    }

    /// Validates a client's leader epoch (KIP-320); −1 skips the check.
    ///
    /// # Errors
    /// `FENCED_LEADER_EPOCH` for an older epoch, `UNKNOWN_LEADER_EPOCH` for a newer one.
    pub(crate) fn check_leader_epoch(&self, believed: i32) -> Result<(), ErrorCode> {
        match believed {
            -1 => Ok(()),
            older if older < self.leader_epoch() => Err(ErrorCode::FENCED_LEADER_EPOCH),
            newer if newer > self.leader_epoch() => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            _ => Ok(()),
        }
    }

    /// The epoch under which `offset` was or will be written, or −1.
    pub(crate) fn epoch_of(&self, offset: i64) -> i32 {
        if offset >= self.log_end_offset() {
            return self.leader_epoch();
        }
        self.log.epoch_for_offset(offset).unwrap_or(-1)
    }

    /// The current epoch, which the next record will carry.
    pub(crate) fn latest_epoch(&self) -> i32 {
        self.leader_epoch()
    }

    /// Returns the largest epoch not above `epoch` and its end offset, or `None` for a future epoch.
    pub(crate) fn end_offset_for_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        if epoch == -1 {
            return None;
        }
        match epoch.cmp(&self.leader_epoch()) {
            std::cmp::Ordering::Less => {
                // In an empty log, the current epoch is the first one and starts at the log end.
                self.log.end_offset_for_epoch(epoch).or_else(|| Some((epoch, self.log_end_offset())))
            }
            std::cmp::Ordering::Equal => Some((epoch, self.log_end_offset())),
            std::cmp::Ordering::Greater => None,
        }
    }

    /// Flushes all appended records and notifies waiters. Blocks on the disk.
    ///
    /// # Errors
    /// The log's error; all waiters get `KAFKA_STORAGE_ERROR`.
    pub(crate) fn flush(self: &Arc<Self>) -> Result<(), StorageError> {
        match self.log.flush() {
            Ok(durable_offset) => {
                self.durability_waiters.resolve(durable_offset);
                if self.is_replicated() {
                    self.tell_leader(|_, _| ());
                }
                if self.log.uncheckpointed_bytes() >= checkpoints::CHECKPOINT_BYTES {
                    self.disk.checkpoint_due.notify_one();
                }
                Ok(())
            }
            // The partition was deleted. Fail the waiters that appended before the deletion but registered after it.
            Err(StorageError::Closed) => {
                self.give_up(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                Ok(())
            }
            Err(error) => {
                self.give_up(ErrorCode::KAFKA_STORAGE_ERROR);
                Err(error)
            }
        }
    }

    /// A receiver that resolves when everything below `end_offset` is durable.
    fn wait_durable(self: &Arc<Self>, end_offset: i64) -> oneshot::Receiver<Durable> {
        let receiver = self.durability_waiters.register(end_offset);
        self.ask_for_flush(Reason::Awaited);
        receiver
    }

    fn ask_for_flush(self: &Arc<Self>, reason: Reason) {
        if self.queued.begin(reason) {
            self.disk.flusher.ask(reason, [self]);
        }
    }

    /// Applies the topic's configuration immediately.
    fn configure(&self, config: &TopicConfig) {
        self.fsync.store(config.fsync, Ordering::Release);
        let messages = config.flush_messages.and_then(|messages| i64::try_from(messages).ok());
        self.flush_messages.store(messages.unwrap_or(i64::MAX), Ordering::Release);
        let at_once = config.flush_ms.is_some_and(|ms| u128::from(ms) < flusher::LAZY_INTERVAL.as_millis());
        self.flush_at_once.store(at_once, Ordering::Release);
        let is_validated = config.schema_validation != SchemaValidation::default();
        self.needs_schemas.store(is_validated || self.topic() == state::cluster::SCHEMAS_TOPIC, Ordering::Release);
        self.log.set_config(config.log_config());
    }

    /// Whether the Schema Registry must check produced batches: the topic validates schemas, or it is `_schemas` itself.
    pub(crate) fn needs_schemas(&self) -> bool {
        self.needs_schemas.load(Ordering::Acquire)
    }

    /// Whether `flush.messages` requires a flush before the latest append is acknowledged.
    fn is_flush_due(&self) -> bool {
        let unflushed = self.log.log_end_offset() - self.log.flushed_offset();
        unflushed >= self.flush_messages.load(Ordering::Acquire)
    }

    /// Requests a background flush.
    fn flush_soon(self: &Arc<Self>) {
        // Flush early, because a large backlog would occupy the disk and delay awaited flushes.
        let much = self.log.unflushed_bytes() >= flusher::LAZY_MAX_BYTES;
        let at_once = much || self.flush_at_once.load(Ordering::Acquire);
        self.ask_for_flush(if at_once { Reason::Much } else { Reason::Late });
    }

    /// Whether the log directory is offline and rejects writes.
    pub(crate) fn is_offline(&self) -> bool {
        self.log.dir_state().offline().is_some()
    }

    /// Requests a flush within the background flush interval.
    fn flush_later(self: &Arc<Self>) {
        self.ask_for_flush(Reason::Late);
    }

    /// Fails all flush and commit waiters. Their records may or may not survive.
    fn give_up(&self, error: ErrorCode) {
        self.durability_waiters.fail(error);
        self.give_up_commits(error);
    }

    /// Fails or wakes all waiters after the partition is removed, so that they see it missing.
    pub(crate) fn abandon(&self) {
        self.give_up(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        self.leave();
        self.fetch_waiters.wake_all();
        self.feeds.tell(self.key());
    }
}
