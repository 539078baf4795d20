//! The broker's partitions: each combines a log, a replication role and the requests waiting on it.

mod append;
pub mod conversion;
mod deletion;
pub mod fetch_session;
pub mod fixture;
mod flushing;
mod log_dirs;
mod maintenance;
mod mirrored_log;
mod read;
mod registry;
pub mod remote;
mod repair;
mod replica;
#[cfg(test)]
mod tests;
mod tiering;
mod traffic;
mod transactions;
mod verified_read;
mod waiters;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

pub use append::{AppendJob, ResponseIndex, append_batches, try_append_inline};
use config::{SchemaValidation, TopicConfig};
pub use deletion::Trim;
pub use flushing::checkpoints::run_checkpointer;
use flushing::flusher::FlushReason;
pub use flushing::flusher::{FLUSH_STATS, Flusher};
pub use flushing::journal::run_journal;
pub use flushing::lone_producer::Sender;
use foundation::clock::ExpiryClock;
pub use log_dirs::dir_moves::run_dir_moves;
pub(crate) use log_dirs::disk_space::DiskSpace;
pub use log_dirs::disk_stall::run_disk_watchdog;
pub(crate) use log_dirs::local_dir::LocalDir;
use log_dirs::log_location::LogLocations;
pub use maintenance::cleaner::{CLEANER_STATS, Cleaner};
pub use maintenance::housekeeping::run_housekeeping;
pub use maintenance::on_demand::{CleanupTask, clean_up_now};
pub use maintenance::retention_defaults::{KnownDefaults, RetentionDefaults};
pub(crate) use maintenance::total_retention::TotalRetention;
pub use mirrored_log::abort_markers;
use protocol::records::MIRRORED_EPOCHS;
use protocol::{ErrorCode, Uuid};
pub use read::{
    FetchTarget, LogSlice, PartitionRead, ReadLimits, TopicKey, charge_until_sent, read_all_partitions, try_read_cached,
};
pub use registry::Partitions;
pub use repair::only_replicas::run_open_retries;
pub use repair::repair_state::RepairStage;
pub use repair::scrubber::{CorruptOffset, SCRUB_STATS, run_scrubber};
pub use repair::status::RepairStatus;
use replica::change_feed::ChangeFeeds;
pub use replica::change_feed::{ChangeFeed, PartitionKey};
pub use replica::follower::{FetchPosition, FetchedPartition, apply_responses, flush_all};
pub use replica::leadership_transfer::LeadershipTransfer;
pub use replica::log_start::{AwaitedFollower, save_log_starts_with};
pub use replica::replication_queues::{IsrProposal, ReplicationQueues};
use replica::role::Role;
use storage::{PartitionLog, StorageError};
pub use tiering::backup_state::{CompactionPause, TierCheck};
pub(crate) use tiering::tiered_read::TieredRead;
use tokio::sync::oneshot;
pub use traffic::{ALL_TRAFFIC, TRAFFIC_METRIC_COUNT, Traffic, TrafficMetric};
pub use transactions::{append_markers, begin_verifications};
pub use verified_read::VerifiedRead;
pub use waiters::{DurabilityResult, DurabilityWaiters, FetchWaiter, FetchWaiters};

use crate::remote::RemoteStorage;

/// State shared by all partitions of this broker.
pub struct SharedState {
    pub replication_queues: ReplicationQueues,
    expiry_clock: ExpiryClock,
    /// `None` on a standalone node.
    retention_defaults: Mutex<Option<Arc<KnownDefaults>>>,
    /// The stalled disk operation, while there is one.
    stall: Mutex<Option<log_dirs::disk_stall::Stall>>,
    /// Whether this broker's metadata image may still show it as leader of a partition that it has lost. While set,
    /// replicated partitions accept only acks=all writes.
    is_image_stale: AtomicBool,
    suspects: repair::scrubber::SuspectOffsets,
    /// Set at startup if there is an `ottla.bucket`.
    remote: OnceLock<Arc<RemoteStorage>>,
}

impl SharedState {
    pub fn new(replication_queues: ReplicationQueues) -> SharedState {
        let (stall, is_image_stale) = (Mutex::default(), AtomicBool::new(false));
        let (expiry_clock, suspects) = (ExpiryClock::new(replication_queues.clock), Default::default());
        SharedState {
            replication_queues,
            expiry_clock,
            retention_defaults: Mutex::default(),
            stall,
            is_image_stale,
            suspects,
            remote: OnceLock::new(),
        }
    }
}

/// A local replica: the only replica, the leader or a follower.
pub struct Partition {
    topic: Arc<str>,
    index: i32,
    topic_id: Uuid,
    /// The latest leader epoch known to this broker.
    leader_epoch: AtomicI32,
    /// `is_leader` and `is_replicated` mirror `role` for lock-free reads.
    is_leader: AtomicBool,
    is_replicated: AtomicBool,
    /// The high watermark. Valid only while the partition is replicated; otherwise `hidden_tail` gives it.
    high_watermark: AtomicI64,
    hidden_tail: flushing::hidden_tail::HiddenTail,
    /// The high watermark that the leader last reported to this follower.
    leader_high_watermark: AtomicI64,
    /// The last leader epoch in which this replica has found that the leader lacks its records, or -1 once their logs match.
    disputed_epoch: AtomicI32,
    /// The last offset to which this replica has logged a full truncation, which it retries on a full disk.
    logged_reset_offset: AtomicI64,
    /// The last leader epoch in which this process has seen the replica in the ISR.
    in_sync_epoch: AtomicI32,
    /// The leader epoch of the last unclean election, or -1.
    unclean_epoch: AtomicI32,
    role: Mutex<Role>,
    locations: LogLocations,
    log_start: replica::log_start::LogStartState,
    tombstones: replica::tombstones::TombstoneGuard,
    replicas: Mutex<Vec<i32>>,
    backup: tiering::backup_state::BackupState,
    shared: Arc<SharedState>,
    /// `ottla.durability`: whether acks=all waits for the disk.
    fsync: AtomicBool,
    /// `ottla.deletion.protection`.
    is_protected: AtomicBool,
    /// `flush.messages`; `i64::MAX` means that no number of messages triggers a flush.
    flush_messages: AtomicI64,
    /// Whether `flush.ms` is below the background flush interval, so that every append requests an immediate flush.
    flush_immediately: AtomicBool,
    /// Whether produced batches need a Schema Registry check.
    needs_schema_check: AtomicBool,
    /// The flusher queues that already contain this partition.
    queued_flushes: flushing::flusher::QueuedFlushes,
    /// Whether a leadership transfer is in progress.
    is_transferring_leadership: AtomicBool,
    /// Whether the partition is queued for a check for lagging ISR members.
    is_lag_check_queued: AtomicBool,
    fetch_waiters: FetchWaiters,
    feeds: ChangeFeeds,
    durability_waiters: DurabilityWaiters,
    traffic: Traffic,
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

impl Partition {
    /// Creates a partition. It serves no requests until it is assigned a role.
    fn new(log: PartitionLog, dir: Arc<LocalDir>, shared: Arc<SharedState>) -> Self {
        Partition {
            topic: Arc::clone(&log.partition().topic),
            index: log.partition().index,
            topic_id: log.topic_id(),
            leader_epoch: AtomicI32::new(-1),
            is_leader: AtomicBool::new(false),
            is_replicated: AtomicBool::new(true),
            high_watermark: AtomicI64::new(log.checkpointed_high_watermark()),
            hidden_tail: flushing::hidden_tail::HiddenTail::default(),
            leader_high_watermark: AtomicI64::new(0),
            disputed_epoch: AtomicI32::new(-1),
            logged_reset_offset: AtomicI64::new(-1),
            in_sync_epoch: AtomicI32::new(-1),
            unclean_epoch: AtomicI32::new(-1),
            role: Mutex::new(Role::Unassigned),
            tombstones: replica::tombstones::TombstoneGuard::new(&log),
            locations: LogLocations::new(log, dir),
            log_start: replica::log_start::LogStartState::default(),
            replicas: Mutex::default(),
            backup: tiering::backup_state::BackupState::new(),
            shared,
            fsync: AtomicBool::new(true),
            is_protected: AtomicBool::new(false),
            flush_messages: AtomicI64::new(i64::MAX),
            flush_immediately: AtomicBool::new(false),
            needs_schema_check: AtomicBool::new(false),
            queued_flushes: flushing::flusher::QueuedFlushes::default(),
            is_transferring_leadership: AtomicBool::new(false),
            is_lag_check_queued: AtomicBool::new(false),
            fetch_waiters: FetchWaiters::default(),
            feeds: ChangeFeeds::default(),
            durability_waiters: DurabilityWaiters::default(),
            traffic: Traffic::new(),
        }
    }

    /// The current log. A move to another directory closes it and replaces it with an identical one, so use
    /// [`Partition::write_log`] or [`Partition::read_log`] for anything that fails on a closed log.
    pub fn log(&self) -> &PartitionLog {
        &self.locations.current().log
    }

    /// Runs `write` on the current log, which does not move meanwhile. Waits for a move that is switching directories.
    /// The caller must not hold the role lock, and calls must not be nested.
    fn write_log<T>(&self, write: impl FnOnce(&PartitionLog) -> T) -> T {
        let _pinned = self.locations.pin();
        write(self.log())
    }

    /// Runs `read` on the current log, and again if the log has moved meanwhile. Reads therefore never wait for a move.
    pub fn read_log<T>(&self, read: impl Fn(&PartitionLog) -> T) -> T {
        loop {
            let log = self.log();
            let result = read(log);
            // A move publishes the new log before it closes the old one.
            if std::ptr::eq(log, self.log()) {
                return result;
            }
        }
    }

    /// The directory of the current log.
    pub fn dir(&self) -> &Arc<LocalDir> {
        &self.locations.current().dir
    }

    pub fn expiry_clock(&self) -> &ExpiryClock {
        &self.shared.expiry_clock
    }

    /// The partition's traffic counters.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// The topic id and partition index.
    pub fn key(&self) -> PartitionKey {
        (self.topic_id, self.index)
    }

    pub fn is_internal(&self) -> bool {
        state::cluster::is_internal(&self.topic)
    }

    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch.load(Ordering::Acquire)
    }

    /// The first offset that consumers may read. In a tiered partition, the local log may start later.
    pub fn log_start_offset(&self) -> i64 {
        self.backup.tiered_start_offset().unwrap_or_else(|| self.log().log_start_offset())
    }

    pub fn log_end_offset(&self) -> i64 {
        self.log().log_end_offset()
    }

    /// Consumers read below this offset. With a single replica it is the log end offset, unless a producer waits for a flush.
    pub fn high_watermark(&self) -> i64 {
        if self.is_replicated() {
            return self.high_watermark.load(Ordering::Acquire);
        }
        self.read_log(|log| self.hidden_tail.readable_end(log))
    }

    pub fn fetch_waiters(&self) -> &FetchWaiters {
        &self.fetch_waiters
    }

    /// Validates a client's leader epoch (KIP-320); −1 skips the check.
    ///
    /// # Errors
    /// `FENCED_LEADER_EPOCH` for an older epoch, `UNKNOWN_LEADER_EPOCH` for a newer one.
    pub fn check_leader_epoch(&self, client_epoch: i32) -> Result<(), ErrorCode> {
        match client_epoch {
            -1 => Ok(()),
            older if older < self.leader_epoch() => Err(ErrorCode::FENCED_LEADER_EPOCH),
            newer if newer > self.leader_epoch() => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            _ => Ok(()),
        }
    }

    /// The leader epoch in which `offset` was or will be written, or -1 if unknown.
    pub fn epoch_for_offset(&self, offset: i64) -> i32 {
        if offset >= self.log_end_offset() {
            return self.leader_epoch();
        }
        self.log().epoch_for_offset(offset).unwrap_or(-1)
    }

    /// The current leader epoch, which the next appended batch will carry.
    pub fn latest_epoch(&self) -> i32 {
        self.leader_epoch()
    }

    /// Returns the largest epoch not above `epoch` and its end offset, or `None` for a future epoch.
    pub fn end_offset_for_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        if epoch == -1 {
            return None;
        }
        if epoch < MIRRORED_EPOCHS.start && self.leader_epoch() >= MIRRORED_EPOCHS.start {
            // The client has its position from the source of a mirror, whose records are valid as far as they were copied.
            let last_mirrored = (MIRRORED_EPOCHS.end - 1).min(self.leader_epoch());
            return self.end_offset_for_epoch(last_mirrored).map(|(_, end_offset)| (epoch, end_offset));
        }
        match epoch.cmp(&self.leader_epoch()) {
            std::cmp::Ordering::Less => {
                // An empty log has no entry for an older epoch. The current epoch is then the first one and starts at
                // the log end offset, so the older epoch ends there.
                self.log().end_offset_for_epoch(epoch).or_else(|| Some((epoch, self.log_end_offset())))
            }
            std::cmp::Ordering::Equal => Some((epoch, self.log_end_offset())),
            std::cmp::Ordering::Greater => None,
        }
    }

    /// Flushes all appended records and notifies waiters. Blocks on the disk.
    ///
    /// # Errors
    /// The log's error; all waiters get `KAFKA_STORAGE_ERROR`.
    pub fn flush(self: &Arc<Self>) -> Result<(), StorageError> {
        let log = self.log();
        match log.flush() {
            Ok(durable_offset) => {
                log.close_excess_files();
                self.on_durable(durable_offset);
                if self.log().uncheckpointed_bytes() >= flushing::checkpoints::CHECKPOINT_BYTES {
                    self.dir().checkpoint_due.notify_one();
                }
                Ok(())
            }
            // The log has moved to another directory.
            Err(StorageError::Closed) if !std::ptr::eq(log, self.log()) => self.flush(),
            // The partition was deleted. Fail the requests that appended before the deletion but only began waiting for
            // the flush after it.
            Err(StorageError::Closed) => {
                self.fail_waiters(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                Ok(())
            }
            Err(error) => {
                self.fail_waiters(ErrorCode::KAFKA_STORAGE_ERROR);
                Err(error)
            }
        }
    }

    /// Completes the requests that waited for the records below `durable_offset`.
    fn on_durable(self: &Arc<Self>, durable_offset: i64) {
        self.durability_waiters.resolve(durable_offset);
        if self.is_replicated() {
            self.advance_high_watermark();
        } else {
            self.reveal_flushed();
        }
    }

    /// A receiver that resolves when everything below `end_offset` is durable.
    fn wait_durable(self: &Arc<Self>, end_offset: i64) -> oneshot::Receiver<DurabilityResult> {
        let receiver = self.durability_waiters.register(end_offset);
        self.request_flush(FlushReason::Awaited);
        receiver
    }

    fn request_flush(self: &Arc<Self>, reason: FlushReason) {
        if self.queued_flushes.mark(reason) {
            self.dir().flusher.enqueue(reason, [self]);
        }
    }

    /// Applies the topic's configuration immediately.
    fn configure(&self, config: &TopicConfig) {
        self.fsync.store(config.fsync, Ordering::Release);
        self.is_protected.store(config.is_protected, Ordering::Release);
        let messages = config.flush_messages.and_then(|messages| i64::try_from(messages).ok());
        self.flush_messages.store(messages.unwrap_or(i64::MAX), Ordering::Release);
        let immediately =
            config.flush_ms.is_some_and(|ms| u128::from(ms) < flushing::flusher::BACKGROUND_INTERVAL.as_millis());
        self.flush_immediately.store(immediately, Ordering::Release);
        let is_validated = config.schema_validation != SchemaValidation::default();
        self.needs_schema_check.store(is_validated || self.topic() == state::cluster::SCHEMAS_TOPIC, Ordering::Release);
        self.backup.configure(config);
        self.log().set_config(config.log_config());
    }

    /// Whether the Schema Registry must check produced batches: the topic validates schemas, or it is `_schemas` itself.
    pub fn needs_schema_check(&self) -> bool {
        self.needs_schema_check.load(Ordering::Acquire)
    }

    /// Whether `flush.messages` or the limit on open files requires a flush before the latest append is acknowledged.
    fn is_flush_due(&self) -> bool {
        let unflushed = self.log().log_end_offset() - self.log().durable_offset();
        unflushed >= self.flush_messages.load(Ordering::Acquire) || self.log().has_too_many_open_files()
    }

    /// Requests a background flush.
    fn request_background_flush(self: &Arc<Self>) {
        // Flush without waiting for the periodic flush if much data is unflushed. Writing a large backlog at once would
        // occupy the disk and delay the flushes that requests are waiting for.
        let is_backlog_large = self.log().unflushed_bytes() >= flushing::flusher::BACKGROUND_MAX_BYTES;
        let immediately = is_backlog_large || self.flush_immediately.load(Ordering::Acquire);
        self.request_flush(if immediately { FlushReason::Backlog } else { FlushReason::Periodic });
    }

    /// Whether the log rejects writes until a restart, because it is poisoned or its directory is offline.
    pub fn is_offline(&self) -> bool {
        self.log().is_poisoned()
    }

    /// Requests a flush within the background flush interval.
    fn request_periodic_flush(self: &Arc<Self>) {
        self.request_flush(FlushReason::Periodic);
    }

    /// Fails all requests that wait for a flush or a commit. The records that they appended may or may not stay in the
    /// log.
    fn fail_waiters(&self, error: ErrorCode) {
        self.durability_waiters.fail(error);
        self.fail_commit_waiters(error);
    }

    /// Fails or wakes all requests that wait on this partition, so that they notice that it has been removed.
    pub(crate) fn on_removed(&self, error: ErrorCode) {
        self.fail_waiters(error);
        self.clear_role();
        self.fetch_waiters.wake_all();
        self.feeds.notify(self.key());
    }
}
