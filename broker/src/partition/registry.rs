//! The registry of this broker's partitions.
//!
//! The metadata image is authoritative, and logs are opened on first use. Logs with data on disk are opened at
//! startup, so that recovery finishes before clients arrive. An empty log needs only a few bytes and no file, so it
//! can be opened during a request.

use std::collections::BTreeSet;
use std::io;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::ScopedJoinHandle;

use arc_swap::{ArcSwap, Guard};
use dashmap::DashMap;
use protocol::{ErrorCode, Uuid};
use state::cluster::{Image, Topic};
use storage::{LogDir, StorageError, TopicPartition};
use tracing::{debug, error, info, warn};

use super::repair_state::{RepairStage, Repairs};
use super::{DiskSpace, Flusher, Partition, ReplicationQueues, SharedDisk, TotalRetention};
use crate::clock::Clock;
use crate::config::{BrokerConfig, TopicConfig};
use crate::mutex::lock;

/// Threads that open logs at startup. Each holds a file block in memory and waits for the disk, so a few suffice.
const OPENING_THREADS: usize = 4;
/// Threads that close logs at shutdown. Each writes and flushes a few small files, so they mostly wait.
const CLOSING_THREADS: usize = 16;
/// If more logs than this have changed, shutdown syncs the whole file system instead of fsyncing each file. A file
/// system sync also waits for other programs' unflushed data, so it is not worthwhile for a few logs.
const FSYNCED_LOGS_MAX: usize = 128;

/// The open partitions, and the state needed to open more.
pub(crate) struct Partitions {
    pub(super) node_id: i32,
    log_dir: Arc<LogDir>,
    pub(super) open: DashMap<(Uuid, i32), Arc<Partition>>,
    /// Partitions whose log is damaged; they return KAFKA_STORAGE_ERROR until they are repaired.
    pub(super) offline: DashMap<(Uuid, i32), RepairStage>,
    pub(super) repairs: Repairs,
    pub(super) image: ArcSwap<Image>,
    pub(super) config: ArcSwap<BrokerConfig>,
    pub(super) disk: Arc<SharedDisk>,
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
    pub(crate) fn new(
        node_id: i32,
        log_dir: Arc<LogDir>,
        image: Arc<Image>,
        config: Arc<BrokerConfig>,
        flusher: Flusher,
    ) -> Partitions {
        let space = DiskSpace::new(log_dir.path().to_owned(), config.disk.reserve_bytes);
        let replication_queues = ReplicationQueues::new(node_id, config.replica_lag_time_max_ms);
        let disk = Arc::new(SharedDisk::new(flusher, space, replication_queues, config.disk.journal_bytes));
        Partitions {
            node_id,
            log_dir,
            open: DashMap::with_shard_amount(8),
            offline: DashMap::with_shard_amount(2),
            repairs: Repairs::default(),
            image: ArcSwap::new(image),
            config: ArcSwap::new(config),
            disk,
            broker_epoch: AtomicI64::new(ANY_BROKER_EPOCH),
            lease_until_ms: AtomicU64::new(u64::MAX),
            last_applied: Mutex::default(),
        }
    }

    fn set_aside(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        match self.log_dir.set_aside(partition)? {
            Some(dir) => {
                let dir = dir.display();
                warn!(
                    %partition, %dir,
                    "stray partition directory set aside: it belongs to no topic; remove it if you do not need its \
                     records"
                );
            }
            None => info!(%partition, "deleting an empty stray partition directory: it belongs to no topic"),
        }
        Ok(())
    }

    /// Opens every log that has data, and sets aside those of deleted topics. Blocks on the disk.
    ///
    /// # Errors
    /// Fails if the directory cannot be read, or its journal is damaged. A damaged log only takes its own partition offline.
    pub(crate) fn open_existing(&self) -> Result<(), StorageError> {
        let mut applied = lock(&self.last_applied);
        self.resolve_journal_damage()?;
        let image = self.image.load_full();
        let (mut existing, mut present) = (Vec::new(), BTreeSet::new());
        for found in self.log_dir.partitions()? {
            let topic = found.topic_id.and_then(|id| image.topic_by_id(id));
            let wanted = topic.filter(|topic| {
                *topic.name == *found.partition.topic
                    && usize::try_from(found.partition.index).is_ok_and(|index| index < topic.partitions.len())
            });
            match wanted {
                Some(topic) => {
                    existing.push((topic, found.partition.index));
                    present.insert(found.partition);
                }
                None => self.set_aside(&found.partition)?,
            }
        }
        for missing in self.log_dir.missing_partitions(&present) {
            let index = missing.partition.index;
            let is_local_replica = |topic: &&Arc<Topic>| {
                missing.topic_id.is_none_or(|id| id == topic.id)
                    && topic.partition(index).is_some_and(|state| state.replicas.contains(&self.node_id))
            };
            match image.topic(&missing.partition.topic).filter(is_local_replica) {
                // This broker should have the log, but it is missing from the disk. Add it to the logs to open anyway,
                // because the failure to open it reports the loss.
                Some(topic) => existing.push((topic, index)),
                None => self.log_dir.remove_missing_entries(&missing.partition),
            }
        }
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
    pub(crate) fn leader_by_name(&self, name: &str, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        self.leader(topic, index)
    }

    /// Like `leader_by_name`, by topic id.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_ID` for an unknown topic; otherwise as `leader_by_name`.
    pub(crate) fn leader_by_id(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        self.leader(topic, index)
    }

    /// Returns the metadata image that requests use: the newest one whose changes have been applied to the local
    /// partitions.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// The last metadata log index that is visible to requests.
    pub(crate) fn applied_index(&self) -> u64 {
        self.image.load().applied_index()
    }

    /// The broker's current configuration.
    pub(crate) fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.config.load()
    }

    /// All open partitions.
    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        self.open.iter().map(|entry| Arc::clone(entry.value())).collect()
    }

    /// Returns a partition if it is open, without opening it.
    pub(crate) fn get_open(&self, id: Uuid, index: i32) -> Option<Arc<Partition>> {
        self.open.get(&(id, index)).map(|partition| Arc::clone(&partition))
    }

    /// The number of partitions with a damaged log.
    pub(crate) fn offline_count(&self) -> usize {
        self.offline.len()
    }

    /// Whether the partition is offline because its log is damaged.
    pub(crate) fn is_damaged(&self, id: Uuid, index: i32) -> bool {
        self.offline.contains_key(&(id, index))
    }

    /// Returns how many bytes of disk space are reserved (producers may not fill them), and whether producers are
    /// currently rejected for lack of space.
    pub(crate) fn disk_reserve(&self) -> (u64, bool) {
        self.disk.space.reserve()
    }

    /// Whether producers are being rejected for lack of disk space.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.disk.space.is_rejecting_writes()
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
    pub(crate) fn replica_by_id(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        self.replica(topic, index)
    }

    pub(super) fn replica(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(partition) = self.open.get(&(topic.id, index)) {
            return Ok(Arc::clone(&partition));
        }
        let state = topic.partition(index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        if state.leader != self.node_id {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        // Use `block_in_place` so that this tokio worker's other tasks keep running: opening the log may have to wait
        // for a topic deletion, which fsyncs a directory.
        tokio::task::block_in_place(|| self.open_one(topic.id, index))
    }

    fn open_one(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let _guard = lock(&self.last_applied);
        let key = (id, index);
        if let Some(partition) = self.open.get(&key) {
            return Ok(Arc::clone(&partition));
        }
        // Look the partition up again, because the metadata image may have changed while this thread waited for the
        // lock.
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        if topic.partition(index).is_none_or(|state| state.leader != self.node_id) {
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
        let open = || self.log_dir.open_log(&name, topic.id, config.log_config());
        let opened = if self.log_dir.is_missing(&name, topic.id) {
            let (path, reason) = (self.log_dir.path().join(name.to_string()), "the directory is missing".to_owned());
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
            Err(error @ StorageError::Corrupt { .. }) if may_accept() && self.log_dir.is_loss_accepted(&name) => {
                warn!(
                    partition = %name, %error,
                    "opening a damaged log without its lost records: the operator accepted the loss"
                );
                self.log_dir.accept_loss(&name, open)?
            }
            opened => opened?,
        };
        let partition = Arc::new(Partition::new(Arc::clone(&topic.name), index, topic.id, log, Arc::clone(&self.disk)));
        partition.configure(&config);
        self.assign_role(&self.image.load(), topic, &partition);
        self.open.insert((topic.id, index), Arc::clone(&partition));
        Ok(partition)
    }

    /// The effective configuration of a topic.
    pub(crate) fn topic_config(&self, name: &str) -> TopicConfig {
        let image = self.image.load();
        self.config.load().topic_config(image.topic_configs(name))
    }

    /// The clock for leases and all other partition timing.
    pub(crate) fn clock(&self) -> &Clock {
        &self.disk.replication_queues.clock
    }

    /// The queues between partitions and the replication tasks.
    pub(crate) fn replication_queues(&self) -> &ReplicationQueues {
        &self.disk.replication_queues
    }

    pub(super) fn delete(&self, partition: &Arc<Partition>) {
        self.open.remove(&(partition.topic_id, partition.index));
        partition.on_removed();
        match self.log_dir.delete_log(&partition.log) {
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
    pub(crate) fn remove_deleted(&self) {
        if let Err(error) = self.try_remove_deleted() {
            error!(
                %error,
                "failed to remove deleted files; retrying within a minute for partitions, and at the next start for \
                 segments"
            );
        }
    }

    fn try_remove_deleted(&self) -> Result<(), StorageError> {
        if self.log_dir.next_removal().is_some() && self.disk.space.is_scarce() {
            return self.log_dir.remove_all_deleted();
        }
        self.log_dir.remove_deleted()
    }

    /// Resolves when a log has flushed `CHECKPOINT_BYTES` since the last [`Partitions::checkpoint`], so that another
    /// checkpoint is due. Cancel-safe.
    pub(crate) async fn checkpoint_due(&self) {
        self.disk.checkpoint_due.notified().await;
    }

    /// Writes the checkpoints and removes deleted files. Blocks on the disk.
    pub(crate) fn checkpoint(&self) -> Result<(), StorageError> {
        let open = self.all();
        self.log_dir.checkpoint(open.iter().map(|partition| &partition.log))?;
        self.try_remove_deleted()
    }

    /// Closes every log and marks the directory as cleanly shut down. Blocks on the disk.
    ///
    /// # Errors
    /// The first failure to close a log. The next start then runs recovery.
    pub(crate) fn close(&self) -> Result<(), StorageError> {
        let open = self.all();
        let closer = self.log_dir.log_closer(FSYNCED_LOGS_MAX);
        let next = AtomicUsize::new(0);
        let close_all = || -> Result<(), StorageError> {
            while let Some(partition) = open.get(next.fetch_add(1, Ordering::Relaxed)) {
                partition.flush()?;
                closer.close(&partition.log)?;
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
        self.log_dir.close_clean(open.iter().map(|partition| &partition.log))
    }

    /// The state used to enforce `ottla.log.retention.total.bytes`, the limit on the combined size of all logs.
    pub(super) fn total_retention(&self) -> &TotalRetention {
        &self.disk.total_retention
    }

    /// `ottla.log.retention.total.bytes`, if it is set.
    pub(crate) fn logs_limit_bytes(&self) -> Option<u64> {
        self.config().log_retention_total.map(|limit| match self.volume_space() {
            Ok((_, volume_bytes)) => limit.to_bytes(volume_bytes),
            // If the volume size is unknown, a relative limit is effectively unlimited.
            Err(_) => limit.to_bytes(u64::MAX),
        })
    }

    /// Returns the volume's free and total bytes, for DescribeLogDirs.
    pub(crate) fn volume_space(&self) -> io::Result<(u64, u64)> {
        let stat = rustix::fs::statvfs(self.log_dir.path())?;
        Ok((stat.f_bavail * stat.f_frsize, stat.f_blocks * stat.f_frsize))
    }

    pub(crate) fn log_dir(&self) -> &LogDir {
        &self.log_dir
    }
}
