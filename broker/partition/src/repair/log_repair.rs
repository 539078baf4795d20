//! Replicas whose logs are damaged, and the local steps of their repair. `broker/replication/src/repair.rs` decides when each step
//! is safe.
//!
//! A damaged log is offline and untouched until the controller knows of the loss. The log is then reopened if only its
//! tail was lost. Otherwise, as soon as another replica leads the partition, the log's files are moved aside and its
//! records are fetched again.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use foundation::disk_pool::{self, WriterClass};
use foundation::instruments::REPAIRED_REPLICAS;
use foundation::mutex::lock;
use ordered::CollectOrdered;
use protocol::{ErrorCode, Uuid};
use rustix::io::Errno;
use state::cluster::{Loss, NO_LEADER, Topic};
use storage::{LogDir, StorageError, TopicPartition};
use tracing::{error, info, warn};

use crate::{LocalDir, Partition, PartitionKey, Partitions, RepairStage};

/// The most logs whose files one call of `check_files` checks.
const FILE_CHECKS_MAX: usize = 1_000;

/// Whether an error means that the log's files are damaged, as opposed to a lack of space, permissions or file
/// descriptors.
pub(super) fn is_damage(error: &StorageError) -> bool {
    match error {
        StorageError::Corrupt { .. } => true,
        StorageError::Io { source, .. } => {
            let codes = [Errno::IO, platform::CORRUPT_FILE_SYSTEM, Errno::BADMSG, Errno::ISDIR, Errno::NOTDIR];
            matches!(source.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof)
                || Errno::from_io_error(source).is_some_and(|errno| codes.contains(&errno))
        }
        _ => false,
    }
}

pub(super) fn topic_partition(topic: &Topic, index: i32) -> TopicPartition {
    TopicPartition { topic: Arc::clone(&topic.name), index }
}

impl Partitions {
    /// Runs a check or repair step that blocks on the disk. Returns `None` if it panicked, which the panic hook has
    /// reported.
    pub async fn run_disk_work<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Partitions) -> T + Send + 'static,
    ) -> Option<T> {
        let partitions = Arc::clone(self);
        disk_pool::run(WriterClass::Followers, move || work(&partitions)).await.ok()
    }

    /// Reports that an open log has a damaged record. The replica keeps serving until another replica can take over; then it
    /// leaves the ISR and is fetched again. Does not block, and may be called repeatedly.
    pub fn report_corruption(&self, topic_id: Uuid, index: i32, reason: &str) {
        let Some(partition) = self.get_open(topic_id, index) else { return };
        if !lock(&self.repairs.corrupt).insert((topic_id, index)) {
            return;
        }
        match partition.is_replicated() {
            true => {
                error!(
                    %partition, reason,
                    "replica is corrupt; it will be fetched again once another replica can take over"
                )
            }
            false => {
                error!(%partition, reason, "replica is corrupt and has no peer to repair it from; restore the file from a backup")
            }
        }
        self.replication_queues().request_repair();
    }

    /// Has an intact log fetched again from its start, in the same way as a corrupt one. `problem` completes "replica".
    pub fn request_refetch(&self, partition: &Partition, problem: &str) {
        if lock(&self.repairs.corrupt).insert(partition.key()) {
            warn!(%partition, "replica {problem}; it will be fetched again from the start");
            self.replication_queues().request_repair();
        }
    }

    /// The open replicas that were reported as corrupt.
    pub fn corrupt_replicas(&self) -> Vec<PartitionKey> {
        lock(&self.repairs.corrupt).iter().copied().filter(|key| self.open.contains_key(key)).collect()
    }

    /// The replicas that are offline.
    pub fn offline_replicas(&self) -> BTreeMap<PartitionKey, RepairStage> {
        self.offline.iter().map(|entry| (*entry.key(), *entry.value())).collect_map()
    }

    /// Closes a damaged log, so that it neither serves nor fetches. Blocks on the disk.
    pub fn take_offline(&self, key: PartitionKey) {
        let _image_lock = lock(&self.last_applied);
        let Some(partition) = self.get_open(key.0, key.1) else { return };
        self.offline.insert(key, RepairStage::Unreported);
        self.open.remove(&key);
        partition.on_removed(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        partition.dir().log_dir.release_log(partition.log());
        self.replication_queues().notify_leaders_changed();
        self.replication_queues().request_repair();
    }

    /// Logs why a log cannot be opened, and marks it offline.
    pub(crate) fn mark_offline(&self, topic: &Topic, index: i32, error: &StorageError) {
        let partition = topic_partition(topic, index);
        if topic.partition(index).is_some_and(|state| !state.replicas.contains(&self.node_id)) {
            warn!(
                %partition, %error,
                "failed to open the log of a replica that has been reassigned; remove its directory if you do not need its records"
            );
        } else if topic.partition(index).is_some_and(|state| state.replicas.len() > 1) {
            error!(
                %partition, %error,
                "partition offline: failed to open its log; it will be repaired from another replica"
            );
        } else if matches!(error, StorageError::Io { .. }) && !is_damage(error) {
            error!(
                %partition, %error,
                "partition offline: failed to open its log; retrying; check the disk's free space and permissions"
            );
            lock(&self.repairs.retryable).insert((topic.id, index));
            self.repairs.retry_due.notify_one();
        } else if let Some(dir) = self.dir_of((topic.id, index)) {
            let accept_loss_file = dir.log_dir.accept_loss_file(&partition);
            let accept_loss_file = accept_loss_file.display();
            error!(
                %partition, %error,
                "partition offline: failed to open its log; restore the file from a backup, or accept the loss by \
                 creating the file {accept_loss_file}, then restart"
            );
        } else {
            error!(%partition, %error, "partition offline: it has no log directory; check the disks, then restart");
        }
        self.offline.insert((topic.id, index), RepairStage::Unreported);
        self.replication_queues().request_repair();
    }

    /// Determines how much an offline replica has lost. Blocks on the disk.
    pub fn assess_loss(&self, topic: &Topic, index: i32) -> Loss {
        let name = topic_partition(topic, index);
        let is_lost = self
            .dir_of((topic.id, index))
            .is_none_or(|dir| dir.log_dir.is_missing(&name, topic.id) || dir.log_dir.readable_end(&name) == 0);
        if is_lost { Loss::Everything } else { Loss::Partial }
    }

    /// Takes the next repair step for an offline replica whose data loss is known to the controller. Blocks on the
    /// disk.
    pub fn repair(&self, key: PartitionKey) {
        let Some(dir) = self.dir_of(key).or_else(|| self.place_offline_replica(key)) else { return };
        let (image, log_dir) = (self.image(), &dir.log_dir);
        let Some(stage) = self.offline.get(&key).map(|stage| *stage) else { return };
        let Some(name) = image.topic_by_id(key.0).map(|topic| topic_partition(topic, key.1)) else { return };
        // If the log only lost its tail, prepare it to open with its remaining records. That reads the last segment,
        // which is slow, so do it before `reopen` takes the lock that leadership changes need.
        let trimmed = if stage == RepairStage::Unreported { log_dir.trim_to_intact(&name) } else { Ok(()) };
        let reopened = self.reopen(log_dir, key, stage);
        dir.damaged_copies.on_repair();
        match reopened {
            Ok(true) => {
                lock(&self.repairs.refetching).insert(key);
                self.replication_queues().notify_leaders_changed();
            }
            Ok(false) => {}
            Err(error) => {
                let is_damaged = is_damage(&error);
                let (end_offset, last_epoch) = match stage {
                    RepairStage::Unreadable { end_offset, last_epoch, .. } => (end_offset, last_epoch),
                    RepairStage::Unreported | RepairStage::DirOffline => {
                        let error = trimmed.err().unwrap_or(error);
                        warn!(partition = %name, %error, "replica stays offline until it can be repaired; its files are kept");
                        let end_offset = log_dir.readable_end(&name);
                        (end_offset, log_dir.last_intact_epoch(&name, end_offset - 1))
                    }
                };
                self.offline.alter(&key, |_, _| RepairStage::Unreadable { end_offset, last_epoch, is_damaged });
            }
        }
    }

    /// Gives a directory to a new replica that could get none when it was assigned, as on a full disk.
    fn place_offline_replica(&self, key: PartitionKey) -> Option<&Arc<LocalDir>> {
        let _image_lock = lock(&self.last_applied);
        // Its loss must not be reported again, because each report starts a leader epoch.
        *self.offline.get_mut(&key)? = RepairStage::Unreadable { end_offset: 0, last_epoch: None, is_damaged: false };
        self.dir_for_opening(self.image().topic_by_id(key.0)?, key.1).ok()
    }

    /// After a restart of the whole cluster, the metadata names dead leaders until their sessions expire. A log that is set aside
    /// meanwhile may be the best one.
    pub fn are_leaders_current(&self) -> bool {
        self.clock().monotonic_ms() >= 2 * self.config().session_timeout_ms
    }

    /// Reopens an offline log, or replaces it with an empty log. Returns false if the repair must wait until another
    /// replica leads the partition.
    fn reopen(&self, log_dir: &LogDir, key: PartitionKey, stage: RepairStage) -> Result<bool, StorageError> {
        let _image_lock = lock(&self.last_applied);
        let image = self.image();
        let Some(topic) = image.topic_by_id(key.0).filter(|_| self.offline.contains_key(&key)) else {
            return Ok(false);
        };
        // The log may be replaced only if another broker leads. A leader has every committed record, unless an operator
        // has accepted their loss.
        let leader = topic.partition(key.1).map_or(NO_LEADER, |state| state.leader);
        let is_corrupt = lock(&self.repairs.corrupt).contains(&key);
        let is_leader_alive = is_corrupt || self.are_leaders_current();
        let has_source = leader != NO_LEADER && leader != self.node_id && is_leader_alive;
        let is_damaged = matches!(stage, RepairStage::Unreadable { is_damaged: true, .. });
        if has_source && (is_damaged || is_corrupt) {
            self.replace_log(log_dir, topic, key.1)?;
        } else if is_damaged && !log_dir.is_loss_accepted(&topic_partition(topic, key.1)) {
            return Ok(false);
        } else {
            match self.try_open_log(topic, key.1) {
                Err(error) if has_source && is_damage(&error) => self.replace_log(log_dir, topic, key.1)?,
                opened => drop(opened?),
            }
        }
        self.offline.remove(&key);
        Ok(true)
    }

    /// Sets a damaged log aside and opens an empty one.
    fn replace_log(&self, log_dir: &LogDir, topic: &Arc<Topic>, index: i32) -> Result<(), StorageError> {
        let partition = topic_partition(topic, index);
        if let Some(copy) = log_dir.set_aside_damaged(&partition)? {
            warn!(%partition, copy = %copy.display(), "damaged log set aside; fetching the partition again from its leader");
        }
        lock(&self.repairs.corrupt).remove(&(topic.id, index));
        self.try_open_log(topic, index).map(drop)
    }

    /// Finishes the repairs of replicas that have rejoined the ISR, and counts them in a metric. Also drops the repair
    /// state of partitions that this broker no longer hosts.
    pub fn finish_repairs(&self) {
        let image = self.image();
        let local_replica_state = |key: &PartitionKey| {
            image.topic_by_id(key.0)?.partition(key.1).filter(|state| state.replicas.contains(&self.node_id))
        };
        lock(&self.repairs.corrupt).retain(|key| local_replica_state(key).is_some());
        lock(&self.repairs.refetching).retain(|key| {
            let (Some(state), Some(partition)) = (local_replica_state(key), self.get_open(key.0, key.1)) else {
                return false;
            };
            let is_in_sync = state.isr.contains(&self.node_id);
            if is_in_sync && state.leader != self.node_id {
                info!(%partition, "replica repaired: it has rejoined the ISR");
                REPAIRED_REPLICAS.add(1);
            }
            !is_in_sync
        });
    }

    /// Checks the next `FILE_CHECKS_MAX` open logs, continuing from the previous call, and takes offline any whose
    /// files were removed, truncated or left half changed by a full disk. Also follows up damage that no request failed on. Blocks on the disk.
    pub fn check_files(&self, dir: &LocalDir) {
        let all = self.all_in(dir);
        let first = {
            let mut next = lock(&dir.next_file_check);
            let first = if *next < all.len() { *next } else { 0 };
            *next = first + FILE_CHECKS_MAX;
            first
        };
        for partition in all.iter().skip(first).take(FILE_CHECKS_MAX) {
            partition.follow_up_findings();
            let needs_reopening =
                |error: &StorageError| matches!(error, StorageError::Corrupt { .. }) || error.is_disk_full();
            let Some(error) = partition.log().check_files().err().filter(needs_reopening) else { continue };
            // If the whole directory is gone, its replicas must not be repaired in its place.
            if self.dir_set.tracks_replicas() && !dir.probe() {
                return;
            }
            let (image, key) = (self.image(), partition.key());
            let Some(topic) = image.topic_by_id(key.0) else { continue };
            self.take_offline(key);
            self.mark_offline(topic, key.1, &error);
        }
    }
}
