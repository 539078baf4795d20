//! The log directories of a node, and which of them holds each replica.
//!
//! A node with one directory keeps no state here. With several, `replica_table.rs` is the authority: a replica is
//! opened only in the directory that the table names, so one whose directory is absent is never mistaken for a new,
//! empty replica.

mod absent_metadata;
mod identity;
mod moves;
mod offline;
mod opening;
mod progress;
mod reconcile;
mod repair;
mod replica_table;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use protocol::Uuid;
use tracing::error;

use crate::disk::Disk;
use crate::disk::fail_stop::{FailStopDisk, LogDirState};
use crate::error::StorageError;
use crate::log_dir::LogDir;
use crate::mutex::lock;
use crate::topic_partition::TopicPartition;
use repair::NodeLabels;
use replica_table::{ReplicaEntry, ReplicaTable, WriteFailure};

pub use absent_metadata::check_new_metadata_dir;
pub use identity::{check_present, was_used};
pub use offline::StoppedNode;
pub use opening::DirSetConfig;
pub use replica_table::ReplicaKey;

/// The maximum number of remembered directory preferences for replicas that do not exist yet.
const PREFERENCES_MAX: usize = 10_000;

/// A replica on this node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replica {
    /// The topic's name and the partition index.
    pub partition: TopicPartition,
    /// The topic's ID.
    pub topic_id: Uuid,
}

impl Replica {
    fn key(&self) -> ReplicaKey {
        (self.topic_id, self.partition.index)
    }
}

/// One entry of `log.dirs`.
#[derive(Debug)]
pub struct ListedDir {
    path: PathBuf,
    /// The `directory.id`; zero if it is unknown or not needed.
    id: Uuid,
    /// `None` if the directory could not be opened.
    log_dir: Option<Arc<LogDir>>,
    /// Why the directory went offline at startup, before any of its logs was opened.
    startup_failure: OnceLock<String>,
}

impl ListedDir {
    fn new(path: &Path, id: Uuid, log_dir: Option<LogDir>) -> ListedDir {
        ListedDir { path: path.to_owned(), id, log_dir: log_dir.map(Arc::new), startup_failure: OnceLock::new() }
    }

    fn fail_at_startup(&self, error: &StorageError) {
        let remedy = if error.is_disk_full() { "free some space" } else { "check the disk" };
        error!(dir = %self.path.display(), %error, "log directory offline; its replicas are unavailable; {remedy} and restart");
        self.startup_failure.get_or_init(|| error.to_string());
        if let Some(log_dir) = &self.log_dir {
            log_dir.state().reject_writes(&self.path, error);
        }
    }

    /// The path as configured.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory, unless it was offline at startup.
    pub fn log_dir(&self) -> Option<&Arc<LogDir>> {
        self.log_dir.as_ref().filter(|_| self.startup_failure.get().is_none())
    }

    /// Whether the directory accepts writes.
    pub fn is_online(&self) -> bool {
        self.log_dir().is_some_and(|dir| dir.state().offline().is_none())
    }

    /// Says why the directory is offline, in a sentence that names it.
    pub fn offline_reason(&self) -> Option<String> {
        let path = self.path.display();
        match self.log_dir() {
            Some(dir) => dir.state().offline().map(|reason| {
                format!("{path} rejects writes because flushing {} failed: {}", reason.path.display(), reason.error)
            }),
            None => self.startup_failure.get().map(|error| format!("{path} could not be opened: {error}")),
        }
    }
}

/// A node's log directories. Methods identify a directory by its position in `log.dirs`.
#[derive(Debug)]
pub struct DirSet {
    dirs: Vec<ListedDir>,
    /// `None` on a node that has only ever had one directory.
    table: Option<StoredTable>,
    /// The directories that were requested for replicas that do not exist yet.
    preferences: Mutex<BTreeMap<TopicPartition, usize>>,
}

#[derive(Debug)]
struct StoredTable {
    disk: Arc<dyn Disk>,
    labels: NodeLabels,
    /// Whether the metadata directory accepts writes.
    state: Arc<LogDirState>,
    metadata_dir: PathBuf,
    /// Whether the file exists.
    exists: AtomicBool,
    /// The durable contents, once the file exists. This lock is never held during I/O.
    current: Mutex<Arc<ReplicaTable>>,
    /// Serializes updates.
    writing: Mutex<()>,
}

impl StoredTable {
    /// The disk for writing to the metadata directory.
    fn fail_stop_disk(&self) -> FailStopDisk {
        FailStopDisk::new(Arc::clone(&self.disk), Arc::clone(&self.state))
    }

    fn write(&self, table: &ReplicaTable) -> Result<(), WriteFailure> {
        // If the disk was unmounted, the file would be written to its mount point, where no later start finds it.
        self.state.check().map_err(|error| WriteFailure { error, may_be_stored: false })?;
        table.write(&self.fail_stop_disk(), &self.metadata_dir)?;
        self.exists.store(true, Ordering::Release);
        Ok(())
    }
}

impl DirSet {
    /// Wraps the directory of a node that has no others.
    pub fn single(log_dir: LogDir) -> DirSet {
        let dir = ListedDir::new(&PathBuf::from(log_dir.path()), Uuid::ZERO, Some(log_dir));
        DirSet { dirs: vec![dir], table: None, preferences: Mutex::default() }
    }

    fn with_table(
        dirs: Vec<ListedDir>,
        disk: Arc<dyn Disk>,
        metadata_dir: &Path,
        labels: NodeLabels,
        table: ReplicaTable,
        exists: bool,
    ) -> DirSet {
        let log_dir = dirs.iter().find(|dir| dir.path == metadata_dir).and_then(ListedDir::log_dir);
        let state = log_dir.map(|log_dir| log_dir.shared_state()).unwrap_or_default();
        let table = StoredTable {
            disk,
            labels,
            state,
            metadata_dir: metadata_dir.to_owned(),
            exists: AtomicBool::new(exists),
            current: Mutex::new(Arc::new(table)),
            writing: Mutex::new(()),
        };
        DirSet { dirs, table: Some(table), preferences: Mutex::default() }
    }

    /// The directories, in the order of `log.dirs`.
    pub fn dirs(&self) -> &[ListedDir] {
        &self.dirs
    }

    /// The directories that were opened at startup, with their positions.
    pub fn opened(&self) -> impl Iterator<Item = (usize, &Arc<LogDir>)> {
        self.dirs.iter().enumerate().filter_map(|(position, dir)| Some((position, dir.log_dir()?)))
    }

    /// Takes a directory offline because a step of the startup failed in it. It then counts as not opened. Call this
    /// before opening any log.
    ///
    /// # Errors
    /// Returns `error` if the node cannot start without the directory: it is the metadata directory or the last one,
    /// or there is no record yet of the replicas that it holds.
    pub fn fail_at_startup(&self, position: usize, error: StorageError) -> Result<(), StorageError> {
        let dir = &self.dirs[position];
        let is_dispensable =
            |table: &StoredTable| table.exists.load(Ordering::Acquire) && table.metadata_dir != dir.path;
        if !self.table.as_ref().is_some_and(is_dispensable) || self.opened().all(|(other, _)| other == position) {
            return Err(error);
        }
        dir.fail_at_startup(&error);
        Ok(())
    }

    /// Runs a step of the startup in each opened directory, and takes those offline in which it fails.
    ///
    /// # Errors
    /// As for [`DirSet::fail_at_startup`].
    pub fn prepare_each(
        &self,
        mut step: impl FnMut(usize, &LogDir) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.opened()
            .try_for_each(|(position, dir)| step(position, dir).or_else(|error| self.fail_at_startup(position, error)))
    }

    /// Whether the metadata directory is offline, so that replicas can be neither placed nor moved.
    pub fn is_read_only(&self) -> bool {
        self.table.as_ref().is_some_and(|table| table.state.offline().is_some())
    }

    /// Whether the node has, or has had, more than one directory, so that replicas must be placed.
    pub fn tracks_replicas(&self) -> bool {
        self.table.is_some()
    }

    /// The directory that holds a replica, or `None` if the replica has not been placed.
    pub fn dir_of(&self, key: ReplicaKey) -> Option<usize> {
        if self.tracks_replicas() { self.position_of(self.entry(key)?.dir) } else { Some(0) }
    }

    /// Remembers the directory for a replica that does not exist yet, until the process exits.
    pub fn prefer(&self, partition: TopicPartition, dir: usize) {
        let mut preferences = lock(&self.preferences);
        if preferences.len() >= PREFERENCES_MAX {
            preferences.pop_first();
        }
        preferences.insert(partition, dir);
    }

    /// Durably assigns a directory to each of `replicas` that has none, and forgets the replicas that `is_hosted`
    /// rejects. `is_cordoned` tells which directories to avoid. Blocks on the disk.
    ///
    /// # Errors
    /// An I/O error in the metadata directory. Nothing is assigned.
    pub fn place(
        &self,
        replicas: &[Replica],
        is_hosted: &dyn Fn(ReplicaKey) -> bool,
        is_cordoned: &dyn Fn(&Path) -> bool,
    ) -> Result<(), StorageError> {
        self.update(|table| {
            table.replicas.retain(|key, _| is_hosted(*key));
            let mut placer = Placer::new(self, table, is_cordoned);
            for replica in replicas {
                table.replicas.entry(replica.key()).or_insert_with(|| {
                    let preferred = lock(&self.preferences).remove(&replica.partition);
                    ReplicaEntry::new(self.dirs[placer.choose(preferred)].id)
                });
            }
        })?;
        Ok(())
    }

    fn snapshot(&self) -> Arc<ReplicaTable> {
        self.table.as_ref().map(|table| Arc::clone(&lock(&table.current))).unwrap_or_default()
    }

    fn entry(&self, key: ReplicaKey) -> Option<ReplicaEntry> {
        lock(&self.table.as_ref()?.current).replicas.get(&key).copied()
    }

    fn position_of(&self, id: Uuid) -> Option<usize> {
        self.dirs.iter().position(|dir| dir.id == id)
    }

    /// Changes the table durably. After an error, memory holds the old version.
    fn update(&self, change: impl FnOnce(&mut ReplicaTable)) -> Result<(), WriteFailure> {
        let Some(stored) = &self.table else { return Ok(()) };
        let _writing = lock(&stored.writing);
        let before = self.snapshot();
        let mut table = (*before).clone();
        change(&mut table);
        if table != *before || !stored.exists.load(Ordering::Acquire) {
            stored.write(&table)?;
            *lock(&stored.current) = Arc::new(table);
        }
        Ok(())
    }

    /// Writes the table again, which undoes an update that failed. This is refused after a failed flush.
    fn rewrite(&self) -> Result<(), WriteFailure> {
        let Some(stored) = &self.table else { return Ok(()) };
        let _writing = lock(&stored.writing);
        stored.write(&self.snapshot())
    }
}

fn unusable(path: &Path, reason: String) -> StorageError {
    StorageError::UnusableDir { path: path.to_owned(), reason }
}

/// Chooses directories for new replicas.
struct Placer {
    /// For each directory: whether it is offline, whether it is cordoned, and its number of replicas. The least wins,
    /// so a replica that the controller has assigned gets a cordoned directory if there is no other.
    ranks: Vec<(bool, bool, usize)>,
}

impl Placer {
    fn new(set: &DirSet, table: &ReplicaTable, is_cordoned: &dyn Fn(&Path) -> bool) -> Placer {
        let count = |id: Uuid| table.replicas.values().filter(|entry| entry.target.unwrap_or(entry.dir) == id).count();
        let rank = |dir: &ListedDir| match dir.log_dir() {
            Some(_) => (!dir.is_online(), is_cordoned(&dir.path), count(dir.id)),
            // The directory's ID may be unknown, so it must never be chosen.
            None => (true, true, usize::MAX),
        };
        Placer { ranks: set.dirs.iter().map(rank).collect() }
    }

    fn choose(&mut self, preferred: Option<usize>) -> usize {
        let preferred = preferred.filter(|position| matches!(self.ranks[*position], (false, false, _)));
        let best = || (0..self.ranks.len()).min_by_key(|position| self.ranks[*position]).unwrap_or(0);
        let chosen = preferred.unwrap_or_else(best);
        self.ranks[chosen].2 += 1;
        chosen
    }
}
