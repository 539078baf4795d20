//! A log directory: its partitions, and the state that persists across restarts.

mod kept_copies;
mod loss;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use protocol::Uuid;
use tracing::warn;

use crate::checkpoint::Checkpoints;
use crate::config::{LogConfig, SharedLimits};
use crate::disk::Disk;
use crate::doomed::Doomed;
use crate::error::StorageError;
use crate::files::{self, read_file, write_file};
use crate::inventory::{Entry, Inventory};
use crate::log::{PartitionLog, Shared, remove_file};
use crate::log_dir_state::{LogDirState, WatchedDisk};
use crate::new_names::NewDirs;
use crate::recovery::{self, Checkpointed};
use crate::tail_cache::TailCache;
use crate::window::WindowBudget;
use crate::{machine_start, partition_metadata, runs};

pub use kept_copies::DamagedCopy;

const LOCK_FILE: &str = ".lock";
pub(crate) const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";
const DELETE_SUFFIX: &str = "-delete";
const STRAY_SUFFIX: &str = "-stray";
/// Logged at each start while stray directories exist.
const STRAYS_KEPT: &str = "found stray partition directories that belong to no topic; move or remove each -stray directory if you do not \
     need its records";
/// The maximum file name length on common file systems.
const NAME_MAX_BYTES: usize = 255;

/// A topic name and partition index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's index.
    pub index: i32,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// A partition directory that was found on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPartition {
    /// The partition, according to the directory's name.
    pub partition: TopicPartition,
    /// The topic ID, according to `partition.metadata`.
    pub topic_id: Option<Uuid>,
}

/// An open log directory, locked against other processes.
#[derive(Debug)]
pub struct LogDir {
    path: PathBuf,
    shared: Arc<Shared>,
    clean: bool,
    lost_memory: AtomicBool,
    /// Logs that still need recovery: they were not opened since an unclean shutdown, or failed to open.
    unchecked: Mutex<BTreeSet<TopicPartition>>,
    /// Held while deleted directories are removed.
    removing: Mutex<()>,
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
        // Use the unwatched disk, because the broker may not be permitted to fsync the parent directories.
        files::create_dir(&*disk, path).map_err(StorageError::io("create", path))?;
        let state = Arc::<LogDirState>::default();
        let disk: Arc<dyn Disk> = Arc::new(WatchedDisk::new(disk, Arc::clone(&state)));
        let lock_path = path.join(LOCK_FILE);
        let lock = disk.lock(&lock_path).map_err(|error| match error.kind() {
            std::io::ErrorKind::WouldBlock => StorageError::Locked { path: path.to_owned() },
            _ => StorageError::io("lock", &lock_path)(error),
        })?;
        let marker = path.join(CLEAN_SHUTDOWN_FILE);
        let clean = read_file(&*disk, &marker).map_err(StorageError::io("read", &marker))?.is_some();
        let checkpoints = Checkpoints::open(&*disk, path)?;
        let inventory = Inventory::open(&*disk, path)?;
        if clean {
            // Remove the marker durably before any write, so that it cannot survive a crash of this process.
            remove_file(&*disk, &marker)?;
        }
        // Also needed after a kill: the previous process's unsynced renames are visible now and must not be reverted
        // later.
        disk.sync_dir(path).map_err(StorageError::io("flush", path))?;
        let (cache, windows) = (TailCache::new(limits.tail_cache_bytes), WindowBudget::new(limits.mapped_bytes));
        let uncheckpointed_bytes = AtomicU64::new(0);
        let (new_dirs, doomed) = (NewDirs::default(), Doomed::default());
        let shared = Shared {
            disk,
            cache,
            windows,
            limits,
            checkpoints,
            inventory,
            state,
            new_dirs,
            doomed,
            uncheckpointed_bytes,
        };
        let shared = Arc::new(shared);
        let dir = LogDir {
            path: path.to_owned(),
            shared,
            clean,
            lost_memory: AtomicBool::new(false),
            unchecked: Mutex::default(),
            removing: Mutex::new(()),
            _lock: LockGuard(lock),
        };
        dir.remove_deleted()?;
        dir.look_through_strays()?;
        if !clean {
            let found = dir.partitions()?;
            let is_another = machine_start::is_another(&*dir.shared.disk, path, !found.is_empty())?;
            dir.lost_memory.store(is_another, Ordering::Release);
            dir.unchecked().extend(found.into_iter().map(|found| found.partition));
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

    /// Whether the last shutdown was clean, so that logs need no recovery.
    pub fn was_clean(&self) -> bool {
        self.clean
    }

    /// Whether acknowledged records may be lost, because the machine rebooted after an unclean shutdown and unflushed
    /// data went with it. Stays true, across restarts too, until [`LogDir::remember_machine_start`] is called.
    pub fn lost_memory(&self) -> bool {
        self.lost_memory.load(Ordering::Acquire)
    }

    /// Records the current boot ID. Call this after the cluster has been informed of [`LogDir::lost_memory`], and
    /// before writing records that other nodes rely on. A single-node broker need not call it.
    pub fn remember_machine_start(&self) -> Result<(), StorageError> {
        machine_start::remember(&*self.shared.disk, &self.path)?;
        self.lost_memory.store(false, Ordering::Release);
        Ok(())
    }

    /// Returns the broker incarnations that may have used this directory last, as stored by [`LogDir::remember_runs`];
    /// empty if none were stored. If the cluster knows a later incarnation, the directory is a stale copy that lacks
    /// newer writes.
    pub fn runs(&self) -> Result<Vec<Uuid>, StorageError> {
        runs::read(&*self.shared.disk, &self.path)
    }

    /// Durably stores the incarnation IDs for [`LogDir::runs`].
    pub fn remember_runs(&self, runs: &[Uuid]) -> Result<(), StorageError> {
        runs::write(&*self.shared.disk, &self.path, runs)
    }

    /// Returns the directory's state, which tells whether it accepts writes.
    pub fn state(&self) -> &LogDirState {
        &self.shared.state
    }

    /// Whether anything was flushed since [`LogDir::checkpoint`].
    pub fn is_checkpoint_old(&self) -> bool {
        self.shared.uncheckpointed_bytes.load(Ordering::Acquire) > 0
    }

    /// Lists the partitions that have a directory.
    pub fn partitions(&self) -> Result<Vec<FoundPartition>, StorageError> {
        let disk = &*self.shared.disk;
        let mut found = Vec::new();
        for (name, is_dir) in disk.list(&self.path).map_err(StorageError::io("list", &self.path))? {
            if let (true, Some(partition)) = (is_dir, parse_dir_name(&name)) {
                let topic_id = self.topic_id_of(&partition)?;
                found.push(FoundPartition { partition, topic_id });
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
        let opened = self.open_checked(partition, topic_id, config);
        let mut unchecked = self.unchecked();
        match &opened {
            Ok(_) => unchecked.remove(partition),
            Err(_) => unchecked.insert(partition.clone()),
        };
        opened
    }

    fn open_checked(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        config: LogConfig,
    ) -> Result<PartitionLog, StorageError> {
        let disk = &*self.shared.disk;
        let dir = self.path.join(partition.to_string());
        let found = self.topic_id_of(partition)?;
        let clean = self.clean && !self.unchecked().contains(partition);
        if found != Some(topic_id) {
            // This topic has no records here yet, so any checkpoints belong to an earlier topic with the same name.
            self.clear_away(partition, &dir, found.is_some())?;
        } else if !self.clean && self.shared.checkpoints.of(partition).0 == 0 {
            // Without a recovery point, the last run may have been killed before it flushed the file, or failed to.
            partition_metadata::sync_again(disk, &dir)?;
        }
        let (recovery_point, log_start_offset) = self.shared.checkpoints.of(partition);
        let recorded = self.shared.inventory.get(partition).filter(|entry| entry.topic_id == topic_id);
        let epochs_checksum = recorded.map(|entry| entry.epochs_checksum);
        let known = Checkpointed { clean, recovery_point, log_start_offset, epochs_checksum };
        let recovered = recovery::open(disk, &dir, &config, &self.shared.limits, known, wall_ms())?;
        if self.shared.checkpoints.cleaned(partition) > recovered.log_end_offset {
            // The cleaner offset refers to lost records, and must not apply to new records that reuse their offsets.
            self.shared.checkpoints.set_cleaned(disk, partition, 0)?;
        }
        if recovered.has_dir {
            let entry = Entry { topic_id, epochs_checksum: recovered.epochs.checksum() };
            self.shared.inventory.record(disk, partition, entry);
        }
        let shared = Arc::clone(&self.shared);
        Ok(PartitionLog::new(shared, partition.clone(), topic_id, dir, config, recovered))
    }

    /// Moves aside an existing directory that does not belong to this topic. If it has another topic ID, it is
    /// deleted, because a name can be reused only after its topic was deleted. Records of an unknown topic are kept in
    /// a stray directory.
    fn clear_away(&self, partition: &TopicPartition, dir: &Path, is_known: bool) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        match disk.list(dir) {
            Ok(_) => {}
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                self.shared.checkpoints.forget(partition);
                return Ok(());
            }
            Err(error) => return Err(StorageError::io("list", dir)(error)),
        }
        let suffix = if is_known || !may_have_records(disk, dir) { DELETE_SUFFIX } else { STRAY_SUFFIX };
        let aside = self.rename_away(partition, suffix, Duration::ZERO)?;
        self.shared.inventory.forget(disk, partition);
        warn!(
            log = %dir.display(), aside = %aside.display(),
            "partition directory set aside: its topic id does not match the topic"
        );
        Ok(())
    }

    fn unchecked(&self) -> MutexGuard<'_, BTreeSet<TopicPartition>> {
        self.unchecked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes a log by durably renaming its directory. [`LogDir::remove_deleted`] removes the files later.
    pub fn delete_log(&self, log: &PartitionLog) -> Result<(), StorageError> {
        if log.abandon() && log.path().starts_with(&self.path) {
            self.shared.inventory.forget(&*self.shared.disk, log.partition());
            drop(self.rename_away(log.partition(), DELETE_SUFFIX, log.file_delete_delay())?);
        }
        Ok(())
    }

    /// Renames a directory that belongs to no topic, keeping its records, and returns the new path. A directory
    /// without records, as left by a power failure before a log's first flush, is deleted instead and `None` is
    /// returned.
    pub fn set_aside(&self, partition: &TopicPartition) -> Result<Option<PathBuf>, StorageError> {
        let is_kept = may_have_records(&*self.shared.disk, &self.path.join(partition.to_string()));
        // If the inventory expects another topic's directory here, keep its entry: that directory is missing.
        let recorded = self.shared.inventory.get(partition).map(|entry| entry.topic_id);
        if recorded.is_some() && recorded == self.topic_id_of(partition)? {
            self.shared.inventory.forget(&*self.shared.disk, partition);
        }
        let suffix = if is_kept { STRAY_SUFFIX } else { DELETE_SUFFIX };
        Ok(Some(self.rename_away(partition, suffix, Duration::ZERO)?).filter(|_| is_kept))
    }

    /// Deletes stray directories without records, and logs a warning about the others.
    fn look_through_strays(&self) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let mut kept = Vec::new();
        for (name, is_dir) in disk.list(&self.path).map_err(StorageError::io("list", &self.path))? {
            if !is_dir || !is_aside_name(&name, STRAY_SUFFIX) {
                continue;
            }
            let dir = self.path.join(&name);
            if may_have_records(disk, &dir) {
                kept.push(name);
            } else if let Err(error) = disk.remove_dir(&dir) {
                warn!(dir = %dir.display(), %error, "failed to remove an empty partition directory");
            }
        }
        if let Some(first) = kept.first() {
            let (dir, count) = (self.path.display(), kept.len());
            warn!(%dir, count, first, "{STRAYS_KEPT}");
        }
        Ok(())
    }

    fn rename_away(&self, partition: &TopicPartition, suffix: &str, delay: Duration) -> Result<PathBuf, StorageError> {
        let disk = &*self.shared.disk;
        let dir = self.path.join(partition.to_string());
        let renamed = self.path.join(aside_name(partition, suffix));
        if !delay.is_zero() {
            // Register the delay before the rename, because `remove_doomed` finds directories by their new name.
            self.shared.doomed.add_dir(renamed.clone(), delay);
        }
        disk.rename(&dir, &renamed).map_err(StorageError::io("rename", &dir))?;
        self.shared.checkpoints.forget(partition);
        self.unchecked().remove(partition);
        disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))?;
        Ok(renamed)
    }

    /// Removes deleted segments and logs whose `file.delete.delay.ms` has passed, including directories deleted before
    /// a crash.
    pub fn remove_deleted(&self) -> Result<(), StorageError> {
        self.remove_doomed(false)
    }

    /// Like [`LogDir::remove_deleted`], but ignores the delay in order to free disk space.
    pub fn remove_all_deleted(&self) -> Result<(), StorageError> {
        self.remove_doomed(true)
    }

    /// Returns when the next pending deletion is due, if there is one.
    pub fn next_removal(&self) -> Option<Instant> {
        self.shared.doomed.next_due()
    }

    fn remove_doomed(&self, is_hurried: bool) -> Result<(), StorageError> {
        let _one_at_a_time = self.removing.lock().unwrap_or_else(PoisonError::into_inner);
        let disk = &*self.shared.disk;
        // A file that cannot be removed stays until the next start, and does not prevent the other removals.
        let files = self.shared.doomed.take_due(is_hurried);
        let removed: Vec<_> = files.iter().map(|file| remove_file(disk, file)).collect();
        let names = disk.list(&self.path).map_err(StorageError::io("list", &self.path))?;
        // Read the pending set after the listing, because a directory is registered before it is renamed.
        let waiting = self.shared.doomed.dirs();
        for (name, is_dir) in names {
            if is_dir && is_aside_name(&name, DELETE_SUFFIX) {
                let doomed = self.path.join(name);
                if !waiting.contains(&doomed) {
                    disk.remove_dir(&doomed).map_err(StorageError::io("remove", &doomed))?;
                }
            }
        }
        removed.into_iter().collect()
    }

    /// Writes recovery points, log start offsets and restart points, so that recovery can skip durable data. Does not
    /// flush any log.
    ///
    /// # Errors
    /// [`StorageError::Offline`] if the directory rejects writes, or an I/O error.
    pub fn checkpoint<'a>(&self, logs: impl Iterator<Item = &'a PartitionLog>) -> Result<(), StorageError> {
        self.shared.state.check()?;
        self.shared.uncheckpointed_bytes.store(0, Ordering::Release);
        let logs = logs.inspect(|log| {
            if let Err(error) = log.keep_restart_point() {
                warn!(
                    partition = %log.partition(), %error,
                    "failed to write a recovery point; crash recovery will take longer"
                );
            }
        });
        self.shared.checkpoints.update(&*self.shared.disk, logs)?;
        self.shared.inventory.save(&*self.shared.disk, &self.shared.checkpoints)
    }

    /// Writes the checkpoints and the clean shutdown marker. The marker is omitted if any log is not closed or failed
    /// to open, so that the next start recovers it.
    pub fn close_clean<'a>(&self, logs: impl Iterator<Item = &'a PartitionLog>) -> Result<(), StorageError> {
        let logs: Vec<&PartitionLog> = logs.filter(|log| !log.is_deleted()).collect();
        self.shared.state.check()?;
        self.shared.checkpoints.update(&*self.shared.disk, logs.iter().copied())?;
        self.shared.inventory.save(&*self.shared.disk, &self.shared.checkpoints)?;
        let open = logs.iter().filter(|log| !log.is_complete()).count();
        let unchecked = self.unchecked().len();
        if open + unchecked > 0 {
            warn!(
                dir = %self.path.display(), open, unchecked,
                "some logs were not closed cleanly; they will be recovered at the next start"
            );
            return Ok(());
        }
        let marker = self.path.join(CLEAN_SHUTDOWN_FILE);
        let content = br#"{"version":0,"brokerEpoch":-1}"#;
        write_file(&*self.shared.disk, &marker, content).map_err(StorageError::io("write", &marker))
    }
}

/// Returns a name for a directory that is set aside. The name is unique, because a recreated topic can be deleted
/// again before the first directory is removed. The topic is shortened to fit the file name limit.
pub(crate) fn aside_name(partition: &TopicPartition, suffix: &str) -> String {
    let unique = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos());
    let tail = format!("-{}.{unique:032x}{suffix}", partition.index);
    let room = NAME_MAX_BYTES.saturating_sub(tail.len());
    let topic = &partition.topic[..partition.topic.floor_char_boundary(room)];
    format!("{topic}{tail}")
}

/// Matches `topic-3.<32 hex digits>` followed by `suffix`. Other directories that merely end in the suffix must not be
/// removed.
fn is_aside_name(name: &str, suffix: &str) -> bool {
    let unique = name.strip_suffix(suffix).and_then(|name| name.rsplit_once('.'));
    unique.is_some_and(|(_, unique)| unique.len() == 32 && unique.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Whether a partition directory may contain records; true if it cannot be read. A crash during creation leaves no
/// segments or only empty segments.
fn may_have_records(disk: &dyn Disk, dir: &Path) -> bool {
    let is_filled = |name: &str| disk.open(&dir.join(name), false).and_then(|file| file.is_empty()).map(|empty| !empty);
    // After an interrupted compaction, a `.swap` file holds the records of all the segments that it replaces.
    let of_records = |name: &str| name.ends_with(".log") || name.ends_with(".log.swap");
    match disk.list(dir) {
        Ok(names) => names.iter().any(|(name, _)| of_records(name) && is_filled(name).unwrap_or(true)),
        Err(_) => true,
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

pub(crate) fn wall_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_are_given_to_partitions_are_partitions() {
        for (name, expected) in [("orders-0", Some(("orders", 0))), ("a-b.c-12", Some(("a-b.c", 12)))] {
            let found = parse_dir_name(name).map(|found| (found.topic.to_string(), found.index));
            assert_eq!(found, expected.map(|(topic, index)| (topic.to_owned(), index)), "{name}");
        }
        for name in ["orders", "orders-01", "orders-+1", "orders-", "-1", "orders-99999999999"] {
            assert_eq!(parse_dir_name(name), None, "{name}");
        }
    }

    #[test]
    fn the_longest_topic_can_be_put_aside() {
        let partition = TopicPartition { topic: "t".repeat(249).into(), index: 12 };
        let name = aside_name(&partition, DELETE_SUFFIX);
        assert_eq!(name.len(), NAME_MAX_BYTES);
        assert!(is_aside_name(&name, DELETE_SUFFIX) && parse_dir_name(&name).is_none());
        for (name, suffix) in [("holiday.photos-delete", DELETE_SUFFIX), ("x.y-stray", STRAY_SUFFIX)] {
            assert!(!is_aside_name(name, suffix), "{name}");
        }
    }
}
