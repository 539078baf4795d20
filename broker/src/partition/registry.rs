//! Which partitions this broker serves.
//!
//! The cluster image is the truth; a partition's log is opened when it is first needed. Logs that have data on disk
//! are opened at start, so that recovery happens before the first client comes; a log without data costs a few bytes
//! and no file, so opening it may happen on the way.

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

use super::damage::{Offline, Repairs};
use super::{DiskSpace, Flusher, Partition, Replicas, SharedDisk, TotalRetention};
use crate::clock::Clock;
use crate::config::{BrokerConfig, TopicConfig};
use crate::mutex::lock;

/// Logs that are opened at a time at start. Each holds a block of a file and waits for the disk, so few are enough.
const OPENING_THREADS: usize = 4;
/// Logs that are closed at a time at the end. Each makes and flushes a few small files of its own, so they mostly wait.
const CLOSING_THREADS: usize = 16;

/// Everything needed to open a partition, and the partitions that are open.
pub(crate) struct Partitions {
    pub(super) node_id: i32,
    log_dir: Arc<LogDir>,
    pub(super) open: DashMap<(Uuid, i32), Arc<Partition>>,
    /// Partitions whose log is damaged; they answer KAFKA_STORAGE_ERROR until they are repaired.
    pub(super) offline: DashMap<(Uuid, i32), Offline>,
    pub(super) repairs: Repairs,
    pub(super) image: ArcSwap<Image>,
    pub(super) config: ArcSwap<BrokerConfig>,
    pub(super) disk: Arc<SharedDisk>,
    /// Of this broker's registration; [`ANY_RUN`] until it is known.
    pub(super) broker_epoch: AtomicI64,
    /// Until when this broker may be what the last image says, by the clock of [`Partitions::clock`].
    pub(super) lease_until_ms: AtomicU64,
    /// Held while the set of open partitions changes, so that a deletion and an opening cannot cross. The image by which
    /// they have their roles.
    pub(super) changing: Mutex<Option<Arc<Image>>>,
}

/// Every image counts.
pub(super) const ANY_RUN: i64 = -1;

impl Partitions {
    pub(crate) fn new(
        node_id: i32,
        log_dir: Arc<LogDir>,
        image: Arc<Image>,
        config: Arc<BrokerConfig>,
        flusher: Flusher,
    ) -> Partitions {
        let space = DiskSpace::new(log_dir.path().to_owned(), config.disk.reserve_bytes);
        let replicas = Replicas::new(node_id, config.replica_lag_time_max_ms);
        Partitions {
            node_id,
            log_dir,
            open: DashMap::with_shard_amount(8),
            offline: DashMap::with_shard_amount(2),
            repairs: Repairs::default(),
            image: ArcSwap::new(image),
            config: ArcSwap::new(config),
            disk: Arc::new(SharedDisk::new(flusher, space, replicas)),
            broker_epoch: AtomicI64::new(ANY_RUN),
            lease_until_ms: AtomicU64::new(u64::MAX),
            changing: Mutex::default(),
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

    /// Opens every log that has data, and sets aside those of topics that no longer exist. Blocks on the disk.
    ///
    /// # Errors
    /// When the directory itself cannot be read. A single damaged log goes offline instead.
    pub(crate) fn open_existing(&self) -> Result<(), StorageError> {
        let mut followed = lock(&self.changing);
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
            let is_held = |topic: &&Arc<Topic>| {
                missing.topic_id.is_none_or(|id| id == topic.id)
                    && topic.partition(index).is_some_and(|state| state.replicas.contains(&self.node_id))
            };
            match image.topic(&missing.partition.topic).filter(is_held) {
                // Opening it reports the loss.
                Some(topic) => existing.push((topic, index)),
                None => self.log_dir.forget_missing(&missing.partition),
            }
        }
        let next = AtomicUsize::new(0);
        let open_all = || {
            while let Some((topic, index)) = existing.get(next.fetch_add(1, Ordering::Relaxed)) {
                // An error is logged and remembered where it happens.
                let _ = self.open_log(topic, *index);
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..OPENING_THREADS.min(existing.len()) {
                scope.spawn(open_all);
            }
            open_all();
        });
        self.take_roles(&image, &mut followed);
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

    /// The same, of the topic with this id.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_ID` in place of the unknown topic; the rest as above.
    pub(crate) fn leader_by_id(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        self.leader(topic, index)
    }

    /// The cluster as requests see it: the newest image that the logs follow already.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// Up to which entry of the metadata log requests see the cluster.
    pub(crate) fn applied_index(&self) -> u64 {
        self.image.load().applied_index()
    }

    /// The broker's configuration in force now.
    pub(crate) fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.config.load()
    }

    /// Partitions that are open now.
    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        self.open.iter().map(|entry| Arc::clone(entry.value())).collect()
    }

    /// A partition that is open now; whoever only looks opens none.
    pub(crate) fn open_by_id(&self, id: Uuid, index: i32) -> Option<Arc<Partition>> {
        self.open.get(&(id, index)).map(|partition| Arc::clone(&partition))
    }

    /// Partitions whose log is damaged.
    pub(crate) fn offline_count(&self) -> usize {
        self.offline.len()
    }

    /// Whether the log of this one is damaged.
    pub(crate) fn is_damaged(&self, id: Uuid, index: i32) -> bool {
        self.offline.contains_key(&(id, index))
    }

    /// Free bytes below which producers are refused, and whether they are.
    pub(crate) fn disk_reserve(&self) -> (u64, bool) {
        self.disk.space.reserve()
    }

    /// Whether producers are refused for want of space.
    pub(crate) fn lacks_space(&self) -> bool {
        self.disk.space.is_low()
    }

    fn leader(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let partition = self.replica(topic, index)?;
        if partition.is_led() && self.is_in_service() { Ok(partition) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }

    /// The partition as followers ask for it: they are answered by what it is, and not by whether it may serve clients now.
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
        // It waits while a topic is deleted, which flushes a directory: what else this worker has to do must not.
        tokio::task::block_in_place(|| self.open_one(topic.id, index))
    }

    fn open_one(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let _changing = lock(&self.changing);
        let key = (id, index);
        if let Some(partition) = self.open.get(&key) {
            return Ok(Arc::clone(&partition));
        }
        // The image may have moved on while we waited.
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

    /// The caller sees to it that nobody else opens or deletes the same.
    pub(super) fn open_log(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        self.try_open_log(topic, index).map_err(|error| {
            self.mark_offline(topic, index, &error);
            ErrorCode::KAFKA_STORAGE_ERROR
        })
    }

    /// Like [`Partitions::open_log`], but a failure is left to the caller.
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
        // A replica with peers keeps the evidence of its loss until `repair`, when the controller knows of it.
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
        self.take_role(&self.image.load(), topic, &partition);
        self.open.insert((topic.id, index), Arc::clone(&partition));
        Ok(partition)
    }

    /// The effective configuration of a topic.
    pub(crate) fn topic_config(&self, name: &str) -> TopicConfig {
        let image = self.image.load();
        self.config.load().of_topic(image.topic_configs(name))
    }

    /// The clock of leases, and of everything else here.
    pub(crate) fn clock(&self) -> &Clock {
        &self.disk.replicas.clock
    }

    /// What replicas ask of those who bring them together.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.disk.replicas
    }

    pub(super) fn delete(&self, partition: &Arc<Partition>) {
        self.open.remove(&(partition.topic_id, partition.index));
        partition.abandon();
        match self.log_dir.delete_log(&partition.log) {
            // Deleting a topic is logged once, not for each of its partitions.
            Ok(()) => debug!(%partition, "partition log deleted"),
            Err(error) => {
                error!(
                    %partition, %error,
                    "failed to rename the directory of a deleted partition; it will be removed at the next start"
                )
            }
        }
    }

    /// Gives back the space of what was deleted and has waited for `file.delete.delay.ms`, or of all of it where there is
    /// little left. Blocks on the disk.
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
        if self.log_dir.next_removal().is_some() && self.disk.space.is_short() {
            return self.log_dir.remove_all_deleted();
        }
        self.log_dir.remove_deleted()
    }

    /// Resolves when much was flushed since [`Partitions::checkpoint`]. Cancel-safe.
    pub(crate) async fn checkpoint_due(&self) {
        self.disk.checkpoint_due.notified().await;
    }

    /// Writes the checkpoints and removes what was deleted. Blocks on the disk.
    ///
    /// # Errors
    /// The directory's.
    pub(crate) fn checkpoint(&self) -> Result<(), StorageError> {
        let open = self.all();
        self.log_dir.checkpoint(open.iter().map(|partition| &partition.log))?;
        self.try_remove_deleted()
    }

    /// Closes every log and marks the directory as cleanly shut down. Blocks on the disk.
    ///
    /// # Errors
    /// The first log's that could not be closed; the next start then recovers.
    pub(crate) fn close(&self) -> Result<(), StorageError> {
        let open = self.all();
        let next = AtomicUsize::new(0);
        let close_all = || -> Result<(), StorageError> {
            while let Some(partition) = open.get(next.fetch_add(1, Ordering::Relaxed)) {
                partition.flush()?;
                partition.log.close()?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let others: Vec<_> = (1..CLOSING_THREADS.min(open.len())).map(|_| scope.spawn(close_all)).collect();
            let mine = close_all();
            let end = |other: ScopedJoinHandle<'_, _>| other.join().unwrap_or_else(|panic| resume_unwind(panic));
            others.into_iter().map(end).fold(mine, Result::and)
        })?;
        self.log_dir.close_clean(open.iter().map(|partition| &partition.log))
    }

    /// What keeps all logs together within `ottla.log.retention.total.bytes`.
    pub(super) fn total_retention(&self) -> &TotalRetention {
        &self.disk.total
    }

    /// `ottla.log.retention.total.bytes`, if it is set.
    pub(crate) fn logs_limit_bytes(&self) -> Option<u64> {
        self.config().log_retention_total.map(|limit| match self.volume() {
            Ok((_, volume_bytes)) => limit.bytes_of(volume_bytes),
            // Of a volume that does not say how large it is, every part is all of it.
            Err(_) => limit.bytes_of(u64::MAX),
        })
    }

    /// Free and total bytes of the volume, for DescribeLogDirs.
    ///
    /// # Errors
    /// The operating system's.
    pub(crate) fn volume(&self) -> io::Result<(u64, u64)> {
        let stat = rustix::fs::statvfs(self.log_dir.path())?;
        Ok((stat.f_bavail * stat.f_frsize, stat.f_blocks * stat.f_frsize))
    }

    /// The directory itself.
    pub(crate) fn log_dir(&self) -> &LogDir {
        &self.log_dir
    }
}
