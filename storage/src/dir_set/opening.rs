//! Opens the directories of `log.dirs` at startup: checks their identity, formats new ones, and decides which are
//! offline.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::Uuid;
use tracing::{info, warn};

use super::identity::{DirIdentity, DirLabel, IDENTITY_FILE, check_format};
use super::repair::NodeLabels;
use super::replica_table::{DirRecord, ReplicaTable, absolute};
use super::{DirSet, ListedDir, unusable};
use crate::config::SharedLimits;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io;
use crate::format_version;
use crate::log_dir::{LogDir, parse_dir_name};
use crate::metadata_files::partition_inventory::Inventory;

/// A node's directories and identity.
pub struct DirSetConfig<'a> {
    /// The log directories.
    pub paths: &'a [PathBuf],
    /// The directory of the metadata log, which is already formatted. It may be one of `paths`.
    pub metadata_dir: &'a Path,
    /// The cluster that every directory must belong to.
    pub cluster_id: &'a str,
    /// The node that every directory must belong to.
    pub node_id: i32,
    /// The limits for all directories together.
    pub limits: SharedLimits,
    /// Whether the upgrade to this release can still be rolled back, so that the directory's format must not rise.
    pub may_roll_back: bool,
    /// Generates a random directory ID.
    pub new_id: &'a dyn Fn() -> io::Result<Uuid>,
}

impl DirSet {
    /// Opens and locks the log directories. One that is unreadable or not mounted is offline.
    ///
    /// # Errors
    /// Fails if a directory is in use, belongs to another node or is listed twice, if the metadata directory or all
    /// log directories are unusable, or if the node cannot change from one directory to these.
    pub fn open(disk: Arc<dyn Disk>, config: &DirSetConfig<'_>) -> Result<DirSet, StorageError> {
        let (stored, known) = read_table(&*disk, config.metadata_dir)?;
        if known.is_none() && config.paths == [config.metadata_dir] {
            return Ok(DirSet::single(LogDir::open(disk, config.metadata_dir, config.limits)?));
        }
        if stored.is_none() {
            check_first_use(&*disk, config)?;
        }
        let metadata_id = DirIdentity::read(&*disk, config.metadata_dir)?.map_or(Uuid::ZERO, |identity| identity.id);
        let labels = NodeLabels {
            cluster_id: config.cluster_id.to_owned(),
            node_id: config.node_id,
            metadata_dir: (metadata_id, DirRecord::at(&*disk, config.metadata_dir)),
        };
        let opener = Opener { disk: &disk, config, labels: &labels, table: known.as_ref() };
        let identities: Vec<_> = config.paths.iter().map(|path| opener.read_identity(path)).collect();
        let found_ids: Vec<Uuid> = identities.iter().flatten().flatten().copied().collect();
        // Check every identity before modifying any directory.
        let identities = opener.reject_foreign(identities)?;
        // An earlier release would take the replicas of the other directories for empty ones.
        raise_format(&*disk, config.metadata_dir)?;
        let mut dirs = Vec::new();
        for (path, identity) in config.paths.iter().zip(identities) {
            let recorded = opener.recorded_at(path, &found_ids);
            let dir = match identity.and_then(|id| opener.open_dir(path, id, recorded.map(|(_, record)| record))) {
                Ok((id, log_dir)) => ListedDir::new(path, id, Some(log_dir)),
                // Without the table, it is unknown which replicas the directory holds.
                Err(error) if stored.is_none() || path == config.metadata_dir => return Err(error),
                Err(error @ StorageError::Locked { .. }) => return Err(error),
                Err(error) => {
                    let id = opener.read_identity(path).ok().flatten().or(recorded.map(|(id, _)| id));
                    let dir = ListedDir::new(path, id.unwrap_or(Uuid::ZERO), None);
                    dir.fail_at_startup(&error);
                    dir
                }
            };
            dirs.push(dir);
        }
        if dirs.iter().all(|dir| dir.log_dir().is_none()) {
            return Err(unusable(&config.paths[0], "no directory of log.dirs is online; check the disks".to_owned()));
        }
        let mut table = known.unwrap_or_default();
        for dir in dirs.iter().filter(|dir| dir.log_dir().is_some()) {
            table.dirs.insert(dir.id, DirRecord::at(&*disk, &dir.path));
        }
        // `reconcile` writes the first table. One without replicas would tell the next start that there are none.
        if stored.as_ref().is_some_and(|stored| *stored != table) {
            table.write(&*disk, config.metadata_dir)?;
        }
        // The file may have been renamed into place by a process that was killed before it flushed the directory.
        disk.sync_dir(config.metadata_dir).map_err(StorageError::io("flush", config.metadata_dir))?;
        Ok(DirSet::with_table(dirs, disk, config.metadata_dir, labels, table, stored.is_some()))
    }
}

/// Returns the stored table, and what is known of it: if the file is lost, the label still has its directories.
fn read_table(disk: &dyn Disk, dir: &Path) -> Result<(Option<ReplicaTable>, Option<ReplicaTable>), StorageError> {
    match (ReplicaTable::read(disk, dir), DirLabel::read(disk, dir)?) {
        // A directory that was not the metadata directory before has no directories in its label.
        (Ok(None) | Err(StorageError::Corrupt { .. }), Some(DirLabel { dirs, .. })) if !dirs.is_empty() => {
            warn!(
                dir = %dir.display(),
                "ottla-replica-dirs is missing or damaged; rebuilding it from the log directories; check the disk"
            );
            Ok((None, Some(ReplicaTable { dirs, ..ReplicaTable::default() })))
        }
        (stored, _) => stored.map(|stored| (stored.clone(), stored)),
    }
}

/// Checks that a node without a replica table, which has used only its metadata directory so far, may use others.
fn check_first_use(disk: &dyn Disk, config: &DirSetConfig<'_>) -> Result<(), StorageError> {
    let DirSetConfig { paths, metadata_dir, may_roll_back, .. } = *config;
    let version = || format_version::version(disk, metadata_dir).map_err(StorageError::io("read", metadata_dir));
    if may_roll_back && version()? < format_version::V4 {
        let reason = "the upgrade is not finalized, and the previous release supports only one directory; start with \
                      only this directory in log.dirs, run `kafka-features upgrade --feature ottla.metadata.version=3`, \
                      and then add the others";
        return Err(unusable(metadata_dir, reason.to_owned()));
    }
    if paths.iter().any(|path| path == metadata_dir) {
        return Ok(());
    }
    let names = match disk.list(metadata_dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(StorageError::io("list", metadata_dir))?,
    };
    // A log directory inside the metadata directory may be named like a partition, such as `disk-1`.
    let has_log_dir =
        |name: &str| paths.iter().any(|path| absolute(path).starts_with(absolute(&metadata_dir.join(name))));
    let present = names.iter().filter(|(name, is_dir)| *is_dir && !has_log_dir(name));
    // The inventory also has the partitions whose directories are lost, which must not restart empty either.
    let recorded = Inventory::open(disk, metadata_dir)?.partitions();
    let Some(partition) = present.filter_map(|(name, _)| parse_dir_name(name)).chain(recorded).next() else {
        return Ok(());
    };
    let reason = format!(
        "it has partitions, such as {partition}, but is not in log.dirs; add it to log.dirs, and move its replicas with \
         kafka-reassign-partitions before you remove it"
    );
    Err(unusable(metadata_dir, reason))
}

/// A directory's ID, or `None` if it is not formatted.
type Identity = Result<Option<Uuid>, StorageError>;

struct Opener<'a> {
    disk: &'a Arc<dyn Disk>,
    config: &'a DirSetConfig<'a>,
    labels: &'a NodeLabels,
    table: Option<&'a ReplicaTable>,
}

impl Opener<'_> {
    fn read_identity(&self, dir: &Path) -> Identity {
        let disk = &**self.disk;
        // The metadata quorum has already checked its own directory.
        if dir == self.config.metadata_dir {
            return Ok(DirIdentity::read(disk, dir)?.map(|identity| identity.id));
        }
        check_format(disk, dir)?;
        let Some(identity) = DirIdentity::find(disk, dir)? else { return Ok(None) };
        identity.check_owner(dir, self.config.cluster_id, self.config.node_id)?;
        Ok(Some(identity.id))
    }

    /// Fails if a directory belongs to another node or a newer release, or has the ID of another directory.
    fn reject_foreign(&self, identities: Vec<Identity>) -> Result<Vec<Identity>, StorageError> {
        let mut checked: Vec<Identity> = Vec::new();
        for (path, identity) in self.config.paths.iter().zip(identities) {
            if let Err(error @ StorageError::UnusableDir { .. }) = identity {
                return Err(error);
            }
            if let Ok(Some(id)) = identity
                && let Some(first) = checked.iter().position(|other| matches!(other, Ok(Some(other)) if *other == id))
            {
                let first = self.config.paths[first].display();
                return Err(unusable(path, format!("it is {first} or a copy of it; remove one of them from log.dirs")));
            }
            checked.push(identity);
        }
        Ok(checked)
    }

    /// The directory that was last seen at `path`, unless it has been found at another path.
    fn recorded_at(&self, path: &Path, found_ids: &[Uuid]) -> Option<(Uuid, &DirRecord)> {
        let mut records = self.table?.dirs.iter().map(|(id, record)| (*id, record));
        records.find(|(id, record)| record.path == absolute(path) && !found_ids.contains(id))
    }

    fn open_dir(
        &self,
        path: &Path,
        id: Option<Uuid>,
        recorded: Option<&DirRecord>,
    ) -> Result<(Uuid, LogDir), StorageError> {
        if id.is_none() {
            self.check_unformatted(path, recorded)?;
        }
        let DirSetConfig { limits, paths, .. } = self.config;
        let limits = SharedLimits {
            tail_cache_bytes: limits.tail_cache_bytes / paths.len(),
            mapped_bytes: limits.mapped_bytes / paths.len(),
            ..*limits
        };
        let log_dir = LogDir::open(Arc::clone(self.disk), path, limits)?;
        raise_format(&**self.disk, path)?;
        // Fail now if the partitions cannot be listed, while that affects only this directory.
        log_dir.partitions()?;
        let id = id.map_or_else(|| self.format(path), Ok)?;
        if path != self.config.metadata_dir {
            self.labels.write_to_log_dir(&**self.disk, path, id)?;
        }
        Ok((id, log_dir))
    }

    /// Checks that a directory without an identity is a new or replaced disk, and not the mount point of an absent one.
    fn check_unformatted(&self, path: &Path, recorded: Option<&DirRecord>) -> Result<(), StorageError> {
        let disk = &**self.disk;
        if let Some(partition) = LogDir::any_partition(disk, path)? {
            let reason = format!("it has partitions, such as {partition}, but no {IDENTITY_FILE}; restore that file");
            return Err(unusable(path, reason));
        }
        let Some(recorded) = recorded else { return Ok(()) };
        let reason = if disk.list(path).is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            "it does not exist; mount its disk, or create the directory if the disk was replaced"
        } else if *recorded != DirRecord::at(disk, path) {
            "it is empty, because its disk is not mounted or an empty file system is mounted over it; restore the mounts, or \
             run `kafka-storage format --ignore-formatted` to use the directory without its data"
        } else {
            warn!(dir = %path.display(), "log directory is empty; treating it as a replaced disk whose replicas are lost");
            return Ok(());
        };
        Err(unusable(path, reason.to_owned()))
    }

    /// Writes a new identity. The caller must hold the directory's lock.
    fn format(&self, dir: &Path) -> Result<Uuid, StorageError> {
        let id = (self.config.new_id)().map_err(StorageError::io("format", dir))?;
        self.labels.identity(id).write(&**self.disk, dir)?;
        info!(dir = %dir.display(), directory_id = %id, "log directory formatted");
        Ok(id)
    }
}

fn raise_format(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    file_io::create_dir(disk, dir).map_err(StorageError::io("create", dir))?;
    format_version::raise(disk, dir, format_version::V4).map_err(StorageError::io("write to", dir))
}
