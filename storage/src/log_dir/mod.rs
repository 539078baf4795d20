//! A log directory: its partitions, and the state that persists across restarts.

mod boot_id;
mod copy_trimming;
mod data_loss;
mod incarnations;
mod intact_end;
mod journal_damage;
mod name_claims;
mod quarantine;
mod relocation;
mod retired_dirs;
mod rollback;
mod truncations;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use protocol::Uuid;
use tracing::warn;

use crate::clock::wall_ms;
use crate::config::{LogConfig, SharedLimits};
use crate::disk::Disk;
use crate::disk::fail_stop::{FailStopDisk, LogDirState};
use crate::error::StorageError;
use crate::file_io::{self, read_file, remove_file, write_file};
use crate::journal::Journal;
use crate::journal::replay::{self, JournalState};
use crate::log::deferred_sync::UnsyncedDirs;
use crate::log::pending_deletes::PendingDeletes;
use crate::log::recovery::{self, Checkpointed};
use crate::log::shutdown::LogCloser;
use crate::log::tail_cache::TailCache;
use crate::log::{LogDirShared, PartitionLog};
use crate::metadata_files::checkpoint::{Checkpoints, LogOffsets};
use crate::metadata_files::partition_inventory::{Inventory, InventoryEntry};
use crate::metadata_files::partition_metadata;
use crate::mutex::lock;
use crate::segment::mmap_budget::MapBudget;
use crate::topic_partition::TopicPartition;

use name_claims::NameClaims;
pub use quarantine::DamagedCopy;
pub(crate) use retired_dirs::aside_name;
use truncations::Truncations;

const LOCK_FILE: &str = ".lock";
pub(crate) const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";

/// A partition directory that was found on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDir {
    /// The partition, according to the directory's name.
    pub partition: TopicPartition,
    /// The topic ID, according to `partition.metadata`.
    pub topic_id: Option<Uuid>,
}

/// An open log directory, locked against other processes.
#[derive(Debug)]
pub struct LogDir {
    path: PathBuf,
    shared: Arc<LogDirShared>,
    clean: bool,
    /// Whether the machine may have rebooted after an unclean shutdown.
    has_rebooted: bool,
    lost_page_cache: AtomicBool,
    truncations: Mutex<Truncations>,
    /// Why the journal could not be replayed completely.
    journal_damage: Mutex<Option<String>>,
    /// Logs that still need recovery: they were not opened since an unclean shutdown, or failed to open.
    needs_recovery: Mutex<BTreeSet<TopicPartition>>,
    /// Held while deleted directories are removed.
    removing: Mutex<()>,
    /// Only on a file system that ignores case.
    name_claims: Option<NameClaims>,
    _lock: LockGuard,
}

struct LockGuard(Box<dyn Send + Sync>);

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let _ = &self.0;
        f.write_str("LockGuard")
    }
}

impl LogDir {
    /// Opens and locks a log directory, creating it if necessary.
    ///
    /// # Errors
    /// [`StorageError::Locked`] if another process holds the lock, or an I/O error.
    pub fn open(disk: Arc<dyn Disk>, path: &Path, limits: SharedLimits) -> Result<LogDir, StorageError> {
        // Create the directory before wrapping `disk` in `FailStopDisk`, which takes the log directory offline after a
        // failed fsync. The broker may not be permitted to fsync the parent directories.
        file_io::create_dir(&*disk, path).map_err(StorageError::io("create", path))?;
        let state = Arc::<LogDirState>::default();
        let disk: Arc<dyn Disk> = Arc::new(FailStopDisk::new(disk, Arc::clone(&state)));
        let lock_path = path.join(LOCK_FILE);
        let lock = disk.lock(&lock_path).map_err(|error| match error.kind() {
            std::io::ErrorKind::WouldBlock => StorageError::Locked { path: path.to_owned() },
            _ => StorageError::io("lock", &lock_path)(error),
        })?;
        let (marker, ignores_case) = (path.join(CLEAN_SHUTDOWN_FILE), disk.ignores_case(&lock_path));
        let clean = read_file(&*disk, &marker).map_err(StorageError::io("read", &marker))?.is_some();
        let checkpoints = Checkpoints::open(&*disk, path)?;
        let inventory = Inventory::open(&*disk, path)?;
        if clean {
            // Remove the clean shutdown marker durably before any write, so that it cannot survive a crash of this
            // process.
            remove_file(&*disk, &marker)?;
        }
        // Fsync the directory even if nothing was removed above. If the previous process was killed, its unsynced
        // renames are visible now, and a power failure must not revert them.
        disk.sync_dir(path).map_err(StorageError::io("flush", path))?;
        let (mut truncations, journal) =
            (Truncations::open(&*disk, path)?, replay::replay(&*disk, path, &checkpoints)?);
        if matches!(journal, JournalState::Torn | JournalState::Damaged(_)) {
            truncations.add(&*disk, path, None);
        }
        let journal_damage = match journal {
            JournalState::Absent => None,
            JournalState::Replayed | JournalState::Torn => replay::discard(&*disk, path).map(|()| None)?,
            JournalState::Damaged(reason) => Some(reason),
        };
        let (cache, map_budget) = (TailCache::new(limits.tail_cache_bytes), MapBudget::new(limits.mapped_bytes));
        let uncheckpointed_bytes = AtomicU64::new(0);
        let (unsynced_dirs, pending_deletes) = (UnsyncedDirs::default(), PendingDeletes::default());
        let shared = LogDirShared {
            journal: Journal::new(Arc::clone(&disk), path, Arc::clone(&state)),
            disk,
            cache,
            map_budget,
            limits,
            checkpoints,
            inventory,
            state,
            unsynced_dirs,
            pending_deletes,
            uncheckpointed_bytes,
            damaged_copies: Mutex::default(),
        };
        let shared = Arc::new(shared);
        let mut dir = LogDir {
            path: path.to_owned(),
            shared,
            clean,
            has_rebooted: false,
            truncations: Mutex::new(truncations),
            // Treat a damaged journal like a reboot that lost the page cache: in both cases the logs may be shorter
            // than what this broker acknowledged.
            lost_page_cache: AtomicBool::new(journal_damage.is_some()),
            journal_damage: Mutex::new(journal_damage),
            needs_recovery: Mutex::default(),
            removing: Mutex::new(()),
            name_claims: ignores_case.then(NameClaims::default),
            _lock: LockGuard(lock),
        };
        dir.claim_existing_names()?;
        dir.remove_deleted()?;
        dir.check_strays()?;
        if !clean {
            let found = dir.partitions()?;
            dir.has_rebooted = boot_id::has_rebooted(&*dir.shared.disk, path, !found.is_empty())?;
            dir.lost_page_cache.fetch_or(dir.has_rebooted, Ordering::AcqRel);
            dir.needs_recovery().extend(found.into_iter().map(|found| found.partition));
        }
        Ok(dir)
    }

    /// Returns any one partition in a log directory without opening it. Returns `None` if the directory has no
    /// partitions or does not exist.
    pub fn any_partition(disk: &dyn Disk, path: &Path) -> Result<Option<TopicPartition>, StorageError> {
        match disk.list(path) {
            Ok(names) => {
                Ok(names.into_iter().filter(|(_, is_dir)| *is_dir).find_map(|(name, _)| parse_dir_name(&name)))
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StorageError::io("list", path)(error)),
        }
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        &*self.shared.disk
    }

    /// Whether the last shutdown was clean, so that logs need no recovery.
    pub fn was_clean(&self) -> bool {
        self.clean
    }

    /// Whether acknowledged records may be lost, because the machine rebooted after an unclean shutdown and unflushed
    /// data was lost. Stays true, across restarts too, until [`LogDir::record_boot_id`] is called.
    pub fn lost_page_cache(&self) -> bool {
        self.lost_page_cache.load(Ordering::Acquire)
    }

    /// Records the current boot ID. Call this after the logs are recovered and the cluster has been informed of
    /// [`LogDir::lost_page_cache`]. Without it, the next start after a crash assumes a power loss.
    pub fn record_boot_id(&self) -> Result<(), StorageError> {
        boot_id::record(&*self.shared.disk, &self.path)?;
        self.lost_page_cache.store(false, Ordering::Release);
        Ok(())
    }

    /// Returns the directory's state, which tells whether it accepts writes.
    pub fn state(&self) -> &LogDirState {
        &self.shared.state
    }

    pub(crate) fn shared_state(&self) -> Arc<LogDirState> {
        Arc::clone(&self.shared.state)
    }

    /// Returns the directory's journal.
    pub fn journal(&self) -> &Journal {
        &self.shared.journal
    }

    /// Whether any log data was flushed or recovered since the last successful [`LogDir::checkpoint`].
    pub fn needs_checkpoint(&self) -> bool {
        self.shared.uncheckpointed_bytes.load(Ordering::Acquire) > 0
    }

    /// Lists the partitions that have a directory.
    pub fn partitions(&self) -> Result<Vec<PartitionDir>, StorageError> {
        let disk = &*self.shared.disk;
        let mut found = Vec::new();
        for (name, is_dir) in disk.list(&self.path).map_err(StorageError::io("list", &self.path))? {
            if let (true, Some(partition)) = (is_dir, parse_dir_name(&name)) {
                let topic_id = self.stored_topic_id(&partition)?;
                found.push(PartitionDir { partition, topic_id });
            }
        }
        Ok(found)
    }

    /// Opens a partition's log, recovering it after an unclean shutdown. Opening an empty log creates no files. A
    /// directory that belongs to another topic with the same name is moved aside first.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if durable data is damaged, or an I/O error.
    pub fn open_log(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        config: LogConfig,
    ) -> Result<PartitionLog, StorageError> {
        self.open_replica(partition, topic_id, config, false)
    }

    /// Like [`LogDir::open_log`]. A log that `is_replicated` also counts as corrupt if it cannot show that it has all its
    /// segments.
    pub fn open_replica(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        config: LogConfig,
        is_replicated: bool,
    ) -> Result<PartitionLog, StorageError> {
        self.check_journal()?;
        self.claim_name(partition)?;
        let clean = self.clean && !self.needs_recovery().contains(partition);
        let opened = self.open_and_recover(partition, topic_id, config, clean, is_replicated);
        let mut needs_recovery = self.needs_recovery();
        match &opened {
            Ok(_) => needs_recovery.remove(partition),
            Err(_) => needs_recovery.insert(partition.clone()),
        };
        opened
    }

    /// `clean` tells whether the log's files are complete, as after a clean shutdown.
    fn open_and_recover(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        config: LogConfig,
        clean: bool,
        is_replicated: bool,
    ) -> Result<PartitionLog, StorageError> {
        let disk = &*self.shared.disk;
        let dir = self.path.join(partition.to_string());
        let stored_topic_id = self.stored_topic_id(partition)?;
        if stored_topic_id != Some(topic_id) {
            // The directory is missing or does not have this topic's ID, so this topic has no records here yet. Any
            // checkpoints belong to an earlier topic with the same name.
            self.move_foreign_dir(partition, &dir, stored_topic_id)?;
        } else if !self.clean && self.shared.checkpoints.recovery_point_and_log_start(partition).0 == 0 {
            // The log has no recovery point, so `partition.metadata` may not be durable: the previous process may have
            // been killed before flushing it, or the flush may have failed.
            partition_metadata::resync(disk, &dir)?;
        }
        let (recovery_point, log_start_offset) = self.shared.checkpoints.recovery_point_and_log_start(partition);
        let recorded = self.shared.inventory.get(partition).filter(|entry| entry.topic_id == topic_id);
        let before_truncation = &|| lock(&self.truncations).add(disk, &self.path, Some(partition));
        let high_watermark = self.shared.checkpoints.high_watermark(partition);
        let lower_high_watermark = &|offset| self.shared.checkpoints.lower_high_watermark(disk, partition, offset);
        let checkpointed = Checkpointed {
            clean,
            has_rebooted: self.has_rebooted,
            before_truncation,
            lower_high_watermark,
            high_watermark,
            recovery_point,
            log_start_offset,
            epochs_checksum: recorded.map(|entry| entry.epochs_checksum),
            recorded_start_offset: recorded.and_then(|entry| entry.log_start_offset),
            // Manifests, the inventory and the checksums of checkpoints came with the same release.
            expects_manifest: recorded.is_some() || self.shared.checkpoints.has_checked_recovery_point(partition),
            is_replicated,
        };
        let recovered = recovery::open(disk, &dir, &config, &self.shared.limits, checkpointed, wall_ms())?;
        if self.shared.checkpoints.cleaned_offset(partition) > recovered.log_end_offset {
            // The cleaner offset is beyond the log end, so it refers to lost records. Reset it, or new records at those
            // offsets would count as already compacted.
            self.shared.checkpoints.set_cleaned_offset(disk, partition, 0)?;
        }
        if recovered.log_start_offset < log_start_offset {
            let start = [(partition, recovered.log_start_offset)];
            // After a failure, the next checkpoint writes the file.
            let _ = self.shared.checkpoints.update_log_starts(disk, start.into_iter());
        }
        if recovered.has_dir {
            let (epochs_checksum, log_start_offset) = (recovered.epochs.checksum(), Some(recovered.log_start_offset));
            self.shared.inventory.record(
                disk,
                partition,
                InventoryEntry { topic_id, epochs_checksum, log_start_offset },
            );
            if is_replicated && recovery_point == 0 && recovered.log_end_offset > 0 {
                // The last process may have been killed before it flushed the entry. A full disk must not keep the log closed.
                let _ = self.shared.inventory.flush(disk, &self.shared.checkpoints);
            }
        }
        if recovered.log_end_offset > recovery_point {
            self.request_checkpoint();
        }
        let is_new_replica = is_replicated && recovered.log_end_offset == 0;
        let has_dir = recovered.has_dir;
        let log = PartitionLog::new(Arc::clone(&self.shared), partition.clone(), topic_id, dir, config, recovered);
        if is_replicated && has_dir {
            log.remember_lacking_producers()?;
        }
        if is_new_replica {
            log.unsynced_names.require_inventory_flush();
        }
        Ok(log)
    }

    fn needs_recovery(&self) -> MutexGuard<'_, BTreeSet<TopicPartition>> {
        lock(&self.needs_recovery)
    }

    /// Writes recovery points, log start offsets and restart points (positions in an active segment from which recovery
    /// can resume), so that recovery can skip durable data. Does not flush any log.
    ///
    /// # Errors
    /// [`StorageError::Offline`] if the directory rejects writes, or an I/O error.
    pub fn checkpoint<'a>(&self, logs: impl Iterator<Item = &'a PartitionLog>) -> Result<(), StorageError> {
        self.shared.state.check()?;
        self.shared.uncheckpointed_bytes.store(0, Ordering::Release);
        // Update the restart points before taking the checkpoint lock. They need the log's writer lock, which a
        // truncation holds while it waits for the checkpoint lock.
        let logs: Vec<&PartitionLog> = logs.collect();
        for log in &logs {
            if let Err(error) = log.update_restart_point() {
                warn!(
                    partition = %log.partition(), %error,
                    "failed to write an index or producer snapshot; crash recovery will take longer"
                );
            }
        }
        self.write_checkpoints(&logs)
    }

    /// Makes the log start offsets of `logs` durable, at a fraction of the cost of [`LogDir::checkpoint`].
    pub fn checkpoint_log_starts<'a>(&self, logs: impl Iterator<Item = &'a PartitionLog>) -> Result<(), StorageError> {
        self.shared.state.check()?;
        let logs: Vec<&PartitionLog> = logs.filter(|log| !log.is_deleted()).collect();
        // A full disk may have kept the deletion from saving the epochs, and recovery would then overrule the checkpoint.
        logs.iter().try_for_each(|log| log.save_deletion())?;
        let starts = logs.iter().map(|log| (log.partition(), log.log_start_offset()));
        let (disk, checkpoints) = (&*self.shared.disk, &self.shared.checkpoints);
        checkpoints.update_log_starts(disk, starts)?;
        // The leader epochs are the second record of a deletion, but recovery discards them without their checksum.
        self.shared.inventory.flush(disk, checkpoints).or_else(|error| error.is_disk_full().then_some(()).ok_or(error))
    }

    fn write_checkpoints(&self, logs: &[&PartitionLog]) -> Result<(), StorageError> {
        let offsets = logs.iter().filter(|log| !log.is_deleted()).map(|log| LogOffsets {
            partition: log.partition(),
            flushed_offset: log.trusted_flushed_offset(),
            log_start_offset: log.log_start_offset(),
            high_watermark: log.high_watermark(),
        });
        let disk = &*self.shared.disk;
        let updated = self.shared.checkpoints.update(disk, offsets);
        let is_overdue = updated.is_err() && self.shared.checkpoints.has_unsaved_recovery_points();
        lock(&self.truncations).set_checkpoint_overdue(disk, &self.path, is_overdue);
        let saved = updated.and_then(|()| self.shared.inventory.save(disk, &self.shared.checkpoints));
        saved.inspect_err(|_| self.request_checkpoint())
    }

    fn request_checkpoint(&self) {
        self.shared.uncheckpointed_bytes.fetch_max(1, Ordering::AcqRel);
    }

    /// Returns a helper for closing many logs. The first `fsynced_logs_max` modified logs fsync their own files. The
    /// remaining logs share one flush of the whole file system, if the file system supports that.
    pub fn log_closer(&self, fsynced_logs_max: usize) -> LogCloser<'_> {
        LogCloser::new(&*self.shared.disk, &self.path, fsynced_logs_max)
    }

    /// Removes the journal, and writes the checkpoints and the clean shutdown marker. The marker is omitted if any log is
    /// not closed or failed to open, so that the next start recovers it.
    pub fn close_clean<'a>(&self, logs: impl Iterator<Item = &'a PartitionLog>) -> Result<(), StorageError> {
        let logs: Vec<&PartitionLog> = logs.filter(|log| !log.is_deleted()).collect();
        self.shared.state.check()?;
        self.shared.journal.shut_down()?;
        self.write_checkpoints(&logs)?;
        let open = logs.iter().filter(|log| !log.is_closed_cleanly()).count();
        let needs_recovery = self.needs_recovery().len();
        if open + needs_recovery > 0 {
            warn!(
                dir = %self.path.display(), open, unchecked = needs_recovery,
                "some logs were not closed cleanly; they will be recovered at the next start"
            );
            return Ok(());
        }
        let marker = self.path.join(CLEAN_SHUTDOWN_FILE);
        let content = br#"{"version":0,"brokerEpoch":-1}"#;
        write_file(&*self.shared.disk, &marker, content).map_err(StorageError::io("write", &marker))
    }
}

/// Parses `topic-3` as partition 3 of `topic`. The topic may contain hyphens.
pub(crate) fn parse_dir_name(name: &str) -> Option<TopicPartition> {
    let (topic, index) = name.rsplit_once('-')?;
    let index: i32 = index.parse().ok()?;
    let partition = TopicPartition { topic: Arc::from(topic), index };
    // Reject non-canonical names such as "orders-01".
    (!topic.is_empty() && partition.to_string() == name).then_some(partition)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_directory_names_parse_as_partitions() {
        for (name, expected) in [("orders-0", Some(("orders", 0))), ("a-b.c-12", Some(("a-b.c", 12)))] {
            let found = parse_dir_name(name).map(|found| (found.topic.to_string(), found.index));
            assert_eq!(found, expected.map(|(topic, index)| (topic.to_owned(), index)), "{name}");
        }
        for name in ["orders", "orders-01", "orders-+1", "orders-", "-1", "orders-99999999999"] {
            assert_eq!(parse_dir_name(name), None, "{name}");
        }
    }
}
