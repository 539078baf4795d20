//! The registry of this broker's partitions.
//!
//! The metadata image is authoritative, and logs are opened on first use. Logs with data on disk are opened at
//! startup, so that recovery finishes before clients arrive. An empty log needs only a few bytes and no file, so it
//! can be opened during a request.

use std::io;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::ScopedJoinHandle;

use arc_swap::{ArcSwap, Guard};
use config::{BrokerConfig, TopicConfig};
use dashmap::DashMap;
use foundation::clock::{Clock, ExpiryClock};
use foundation::mutex::lock;
use protocol::{ErrorCode, Uuid};
use state::cluster::{Image, PartitionState, Topic};
use storage::dir_set::DirSet;
use storage::{LogDir, StorageError, TopicPartition};
use tracing::{debug, error, warn};

use super::log_dirs::dir_moves::MoveState;
use super::repair::repair_state::{RepairStage, Repairs};
use super::{LocalDir, Partition, PartitionKey, ReplicationQueues, SharedState};
use crate::remote::RemoteStorage;

/// Threads that open logs at startup. Each holds a file block in memory and waits for the disk, so a few suffice.
const OPENING_THREADS: usize = 4;
/// Threads that close logs at shutdown. Each writes and flushes a few small files, so they mostly wait.
const CLOSING_THREADS: usize = 16;
/// If more logs than this have changed, shutdown syncs the whole file system instead of fsyncing each file. A file
/// system sync also waits for other programs' unflushed data, so it is not worthwhile for a few logs.
const FSYNCED_LOGS_MAX: usize = 128;

/// The open partitions, and the state needed to open more.
pub struct Partitions {
    pub(super) node_id: i32,
    pub(super) dir_set: DirSet,
    /// The directories that were opened at startup.
    dirs: Vec<Arc<LocalDir>>,
    pub(super) moves: MoveState,
    pub(super) open: DashMap<(Uuid, i32), Arc<Partition>>,
    /// Partitions whose log is damaged; they return KAFKA_STORAGE_ERROR until they are repaired.
    pub(super) offline: DashMap<(Uuid, i32), RepairStage>,
    pub(super) repairs: Repairs,
    pub(super) image: ArcSwap<Image>,
    pub(super) config: ArcSwap<BrokerConfig>,
    pub(super) shared: Arc<SharedState>,
    /// The epoch of this broker's registration; [`ANY_BROKER_EPOCH`] until it is known.
    pub(super) broker_epoch: AtomicI64,
    /// When this broker's right to act as a partition leader expires, on [`Partitions::clock`].
    pub(super) lease_until_ms: AtomicU64,
    /// The image from which the current roles were assigned. Locked while the set of open partitions changes, so that
    /// opening and deletion cannot race.
    pub(super) last_applied: Mutex<Option<Arc<Image>>>,
}

/// The placeholder for `broker_epoch` until this broker's registration is known. With this value, leader and follower
/// roles are taken from any metadata image, whichever broker epoch it shows.
pub(super) const ANY_BROKER_EPOCH: i64 = -1;

impl Partitions {
    /// Starts the flush threads of each directory.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub fn new(node_id: i32, dir_set: DirSet, image: Arc<Image>, config: Arc<BrokerConfig>) -> io::Result<Partitions> {
        let start = |(position, log_dir): (usize, &Arc<LogDir>)| {
            LocalDir::start(position, Arc::clone(log_dir), config.disk.reserve_bytes, config.disk.journal_bytes)
        };
        let dirs = dir_set.opened().map(start).collect::<io::Result<_>>()?;
        let shared = Arc::new(SharedState::new(ReplicationQueues::new(node_id, config.replica_lag_time_max_ms)));
        Ok(Partitions {
            node_id,
            dir_set,
            dirs,
            moves: MoveState::default(),
            open: DashMap::with_shard_amount(8),
            offline: DashMap::with_shard_amount(2),
            repairs: Repairs::default(),
            image: ArcSwap::new(image),
            config: ArcSwap::new(config),
            shared,
            broker_epoch: AtomicI64::new(ANY_BROKER_EPOCH),
            lease_until_ms: AtomicU64::new(u64::MAX),
            last_applied: Mutex::default(),
        })
    }

    /// Opens every log that has data, and sets aside those of deleted topics. Blocks on the disk.
    ///
    /// # Errors
    /// Fails if a directory that the broker cannot start without is unreadable or has a damaged journal. Any other such
    /// directory goes offline, and a damaged log only takes its own partition offline.
    pub fn open_existing(&self) -> Result<(), StorageError> {
        let mut applied = lock(&self.last_applied);
        let image = self.image.load_full();
        let existing = self.find_existing_logs(&image)?;
        let next = AtomicUsize::new(0);
        let open_all = || {
            while let Some((topic, index)) = existing.get(next.fetch_add(1, Ordering::Relaxed)) {
                // Ignore the error: `open_log` has logged it and marked the partition offline.
                let _ = self.open_log(topic, *index);
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..OPENING_THREADS.min(existing.len()) {
                scope.spawn(open_all);
            }
            open_all();
        });
        self.assign_roles(&image, &mut applied);
        Ok(())
    }

    /// The partition `index` of the topic called `name`, if this broker leads it.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, `NOT_LEADER_OR_FOLLOWER`, or `KAFKA_STORAGE_ERROR` when its log is damaged.
    pub fn leader_by_name(&self, name: &str, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        self.leader(topic, index)
    }

    /// Like `leader_by_name`, by topic id.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_ID` for an unknown topic; otherwise as `leader_by_name`.
    pub fn leader_by_id(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        self.leader(topic, index)
    }

    /// Returns the metadata image that requests use: the newest one whose changes have been applied to the local
    /// partitions.
    pub fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// The last metadata log index that is visible to requests.
    pub fn applied_index(&self) -> u64 {
        self.image.load().applied_index()
    }

    /// The broker's current configuration.
    pub fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.config.load()
    }

    /// All open partitions.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.open.iter().map(|entry| Arc::clone(entry.value())).collect()
    }

    /// Returns a partition if it is open, without opening it.
    pub fn get_open(&self, id: Uuid, index: i32) -> Option<Arc<Partition>> {
        self.open.get(&(id, index)).map(|partition| Arc::clone(&partition))
    }

    /// The number of partitions whose log is damaged, or is in a directory that was offline at startup.
    pub fn offline_count(&self) -> usize {
        self.offline.len()
    }

    /// Whether the partition is offline because its log is damaged.
    pub fn is_damaged(&self, id: Uuid, index: i32) -> bool {
        self.offline.contains_key(&(id, index))
    }

    /// Whether the replica rejects writes: its directory is offline, or its log is damaged or poisoned.
    pub fn is_unwritable(&self, key: PartitionKey) -> bool {
        self.is_dir_offline(key)
            || self.offline.contains_key(&key)
            || self.get_open(key.0, key.1).is_some_and(|partition| partition.is_offline())
    }

    /// Whether [`Partitions::is_unwritable`] may be true for any replica.
    pub fn may_have_unwritable(&self) -> bool {
        self.dirs.iter().any(|dir| !dir.is_online())
            || !self.offline.is_empty()
            || self.open.iter().any(|partition| partition.is_offline())
    }

    fn leader(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let partition = self.replica(topic, index)?;
        if partition.is_leader() && self.has_lease() { Ok(partition) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }

    /// Looks up a partition for a follower's fetch. Unlike a client request, such a fetch does not require this broker
    /// to hold its leadership lease.
    ///
    /// # Errors
    /// As [`Partitions::leader_by_id`].
    pub fn replica_by_id(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        self.replica(topic, index)
    }

    /// Like `replica_by_id`, by topic name.
    ///
    /// # Errors
    /// As [`Partitions::leader_by_name`].
    pub fn replica_by_name(&self, name: &str, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        self.replica(self.image.load().topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?, index)
    }

    pub(super) fn replica(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(partition) = self.open.get(&(topic.id, index)) {
            return Ok(Arc::clone(&partition));
        }
        let state = topic.partition(index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        if !self.opens_on_demand(&self.image.load(), topic.id, state) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        // Use `block_in_place` so that this tokio worker's other tasks keep running: opening the log may have to wait
        // for a topic deletion, which fsyncs a directory.
        tokio::task::block_in_place(|| self.open_one(topic.id, index))
    }

    /// Whether a request may open the log. A sole replica that has lost its disk cannot lead until a restore has filled it.
    fn opens_on_demand(&self, image: &Image, topic_id: Uuid, state: &PartitionState) -> bool {
        state.leader == self.node_id || state.replicas == [self.node_id] && image.is_restoring(topic_id, self.node_id)
    }

    pub(super) fn open_one(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let _guard = lock(&self.last_applied);
        let key = (id, index);
        if let Some(partition) = self.open.get(&key) {
            return Ok(Arc::clone(&partition));
        }
        // Look the partition up again, because the metadata image may have changed while this thread waited for the
        // lock.
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        if topic.partition(index).is_none_or(|state| !self.opens_on_demand(&image, id, state)) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        if self.offline.contains_key(&key) {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        self.open_log(topic, index)
    }

    /// Opens a log, or marks it offline on failure. The caller must prevent concurrent opening or deletion of the
    /// partition.
    pub(super) fn open_log(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        self.try_open_log(topic, index).map_err(|error| {
            self.mark_offline(topic, index, &error);
            ErrorCode::KAFKA_STORAGE_ERROR
        })
    }

    /// Like [`Partitions::open_log`], but returns the storage error instead of marking the partition offline.
    pub(super) fn try_open_log(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, StorageError> {
        let name = TopicPartition { topic: Arc::clone(&topic.name), index };
        let config = self.topic_config(&topic.name);
        let dir = self.dir_for_opening(topic, index)?;
        let log_dir = &dir.log_dir;
        let is_replicated = topic.partition(index).is_some_and(|state| state.replicas.len() > 1);
        let open = || log_dir.open_replica(&name, topic.id, config.log_config(), is_replicated);
        let opened = if log_dir.is_missing(&name, topic.id) {
            let (path, reason) = (log_dir.path().join(name.to_string()), "the directory is missing".to_owned());
            Err(StorageError::Corrupt { path, position: 0, reason })
        } else {
            open()
        };
        // Whether a corrupt log may be opened without its lost records, given the operator's consent. A replicated
        // partition must be marked as damaged first, so this happens only from `repair`, after the loss was reported to
        // the controller.
        let may_accept = || {
            self.is_damaged(topic.id, index) || topic.partition(index).is_some_and(|state| state.replicas.len() == 1)
        };
        let log = match opened {
            Err(error @ StorageError::Corrupt { .. }) if may_accept() && log_dir.is_loss_accepted(&name) => {
                warn!(
                    partition = %name, %error,
                    "opening a damaged log without its lost records: the operator accepted the loss"
                );
                log_dir.accept_loss(&name, open)?
            }
            opened => opened?,
        };
        // Consent that was not needed must not apply to a later loss.
        if log.size_bytes() > 0 && log_dir.is_loss_accepted(&name) {
            log_dir.withdraw_consent(&name)?;
            warn!(partition = %name, "removed an accept-loss file: the log opened without it");
        }
        let partition = Arc::new(Partition::new(log, Arc::clone(dir), Arc::clone(&self.shared)));
        partition.configure(&config);
        self.assign_role(&self.image.load(), topic, &partition);
        self.open.insert((topic.id, index), Arc::clone(&partition));
        Ok(partition)
    }

    /// The effective configuration of a topic.
    pub fn topic_config(&self, name: &str) -> TopicConfig {
        let image = self.image.load();
        self.config.load().topic_config(image.topic_configs(name))
    }

    /// Makes `ottla.bucket` available. Must precede the opening of logs.
    pub fn set_remote(&self, remote: Arc<RemoteStorage>) {
        self.shared.remote.get_or_init(|| remote).configure(&self.config().backup);
    }

    /// `None` without `ottla.bucket`.
    pub fn remote(&self) -> Option<&Arc<RemoteStorage>> {
        self.shared.remote.get()
    }

    /// The clock for leases and all other partition timing.
    pub fn clock(&self) -> &Clock {
        &self.shared.replication_queues.clock
    }

    /// The clock for everything that is deleted by time.
    pub fn expiry_clock(&self) -> &ExpiryClock {
        &self.shared.expiry_clock
    }

    /// The queues between partitions and the replication tasks.
    pub fn replication_queues(&self) -> &ReplicationQueues {
        &self.shared.replication_queues
    }

    pub(super) fn delete(&self, image: &Image, partition: &Arc<Partition>) {
        self.open.remove(&(partition.topic_id, partition.index));
        partition.on_removed(match image.topic_by_id(partition.topic_id) {
            Some(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        });
        match partition.delete_unassigned(image) {
            // Log only at debug level, because the topic's deletion is already logged once for all its partitions.
            Ok(()) => debug!(%partition, "partition log deleted"),
            Err(error) => {
                error!(
                    %partition, %error,
                    "failed to rename the directory of a deleted partition; it will be removed at the next start"
                )
            }
        }
    }

    /// Removes deleted files that have waited for `file.delete.delay.ms`, or all of them if space is low. Blocks on
    /// the disk.
    pub fn remove_deleted(&self) {
        self.dirs.iter().filter(|dir| dir.is_online()).for_each(|dir| dir.remove_deleted());
    }

    /// Writes the checkpoints of one directory and removes its deleted files. Blocks on the disk.
    pub fn checkpoint(&self, dir: &LocalDir) -> Result<(), StorageError> {
        let open = self.all();
        dir.log_dir.checkpoint(open.iter().filter_map(|partition| partition.locations.log_in(dir)))?;
        dir.try_remove_deleted()
    }

    /// Flushes what is queued and ends the flush threads.
    pub fn stop_flushing(&self) {
        self.dirs.iter().for_each(|dir| dir.stop_flushing());
    }

    /// Closes every log and marks the directories as cleanly shut down. Blocks on the disk.
    ///
    /// # Errors
    /// The first failure to close a log. The next start then runs recovery in that directory.
    pub fn close(&self) -> Result<(), StorageError> {
        // Wait for a move that is switching directories. Later ones fail, because their logs are closed.
        let _no_moves = lock(&self.moves.switching);
        self.opened_dirs().map(|dir| self.close_dir(dir)).fold(Ok(()), Result::and)
    }

    fn close_dir(&self, dir: &LocalDir) -> Result<(), StorageError> {
        let open = self.all_in(dir);
        let closer = dir.log_dir.log_closer(FSYNCED_LOGS_MAX);
        let next = AtomicUsize::new(0);
        let close_all = || -> Result<(), StorageError> {
            while let Some(partition) = open.get(next.fetch_add(1, Ordering::Relaxed)) {
                partition.flush()?;
                closer.close(partition.log())?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let others: Vec<_> = (1..CLOSING_THREADS.min(open.len())).map(|_| scope.spawn(close_all)).collect();
            let own_result = close_all();
            let join = |other: ScopedJoinHandle<'_, _>| other.join().unwrap_or_else(|panic| resume_unwind(panic));
            others.into_iter().map(join).fold(own_result, Result::and)
        })?;
        closer.finish()?;
        dir.log_dir.close_clean(open.iter().map(|partition| partition.log()))
    }

    /// The sum of `ottla.log.retention.total.bytes` over the directories, if it is set.
    pub fn logs_limit_bytes(&self) -> Option<u64> {
        let config = self.config();
        self.dirs
            .iter()
            .map(|dir| dir.logs_limit_bytes(&config))
            .try_fold(0, |sum: u64, limit| Some(sum.saturating_add(limit?)))
    }

    /// All directories of `log.dirs`, and the placement of replicas in them.
    pub fn dir_set(&self) -> &DirSet {
        &self.dir_set
    }

    /// The directories that were opened at startup. Some may have gone offline since.
    pub fn dirs(&self) -> &[Arc<LocalDir>] {
        &self.dirs
    }

    /// Like [`Partitions::dirs`], without the directories that failed before their logs were opened.
    pub(super) fn opened_dirs(&self) -> impl Iterator<Item = &Arc<LocalDir>> {
        self.dirs.iter().filter(|dir| self.dir_set.dirs()[dir.position].log_dir().is_some())
    }

    /// The directory at `position` in `log.dirs`, unless it was offline at startup.
    pub fn dir_at(&self, position: usize) -> Option<&Arc<LocalDir>> {
        self.opened_dirs().find(|dir| dir.position == position)
    }

    /// The directory of a replica, unless it was offline at startup or the replica has not been placed.
    pub fn dir_of(&self, key: PartitionKey) -> Option<&Arc<LocalDir>> {
        self.dir_at(self.dir_set.dir_of(key)?)
    }

    /// The open partitions of one directory.
    pub fn all_in(&self, dir: &LocalDir) -> Vec<Arc<Partition>> {
        let mut all = self.all();
        all.retain(|partition| partition.dir().position == dir.position);
        all
    }
}
