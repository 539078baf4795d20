//! Decides which log directories an offline command works on.
//!
//! A copy of a node's directories still records the paths of the original. A recorded path is therefore followed only
//! from a metadata directory that is where the node last used it, and only to a directory that confirms this.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use protocol::Uuid;

use super::identity::{DirIdentity, DirLabel, check_format};
use super::replica_table::{DirRecord, ReplicaTable, absolute};
use super::unusable;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::log_dir::LogDir;

const NAME_ALL: &str = "name all the node's directories on the command line, with an empty one for each that is lost";

/// A stopped node, as named on a command line.
pub struct StoppedNode<'a> {
    /// The directory of the metadata log.
    pub metadata_dir: &'a Path,
    /// The other directories that were named.
    pub other_dirs: &'a [PathBuf],
    /// The cluster that every directory must belong to.
    pub cluster_id: &'a str,
    /// The node that every directory must belong to.
    pub node_id: i32,
    /// The ID of the metadata directory.
    pub directory_id: Uuid,
}

impl StoppedNode<'_> {
    /// Returns the directories other than the metadata directory that hold the node's partitions. Changes nothing.
    ///
    /// # Errors
    /// If a directory is missing, unreadable, named twice, in a newer format or another node's.
    pub fn other_log_dirs(&self, disk: &dyn Disk) -> Result<Vec<PathBuf>, StorageError> {
        let label = DirLabel::read(disk, self.metadata_dir)?;
        let mut expected = match (ReplicaTable::read(disk, self.metadata_dir), &label) {
            (Ok(Some(table)), _) => table.dirs,
            (Ok(None) | Err(StorageError::Corrupt { .. }), Some(label)) => label.dirs.clone(),
            (Ok(None), None) => BTreeMap::new(),
            (Err(error), _) => return Err(error),
        };
        let last_used = expected.remove(&self.directory_id).or(label.map(|label| label.metadata_dir.1));
        let is_following = self.other_dirs.is_empty() && last_used.is_some_and(|record| self.is_at(&record));
        let recorded_paths: Vec<PathBuf> = expected.values().map(|record| record.path.clone()).collect();
        let (mut found, mut ids, mut stand_ins) = (Vec::new(), vec![self.directory_id], 0);
        for dir in if is_following { &recorded_paths[..] } else { self.other_dirs } {
            match self.identify(disk, dir, is_following)? {
                Some(id) if ids.contains(&id) => {
                    return Err(unusable(dir, "it is named twice, or is a copy of another; name only one".to_owned()));
                }
                Some(id) => {
                    expected.remove(&id);
                    ids.push(id);
                    found.push(dir.clone());
                }
                None => stand_ins += 1,
            }
        }
        if expected.len() <= stand_ins {
            return Ok(found);
        }
        let missing: Vec<String> = expected.values().map(|record| record.path.display().to_string()).collect();
        let reason = format!(
            "the node has further log directories, last used at {}, and this directory may be a copy; {NAME_ALL}",
            missing.join(", ")
        );
        Err(unusable(self.metadata_dir, reason))
    }

    /// Returns the ID of one of the node's directories, or `None` for an empty directory.
    fn identify(&self, disk: &dyn Disk, dir: &Path, is_following: bool) -> Result<Option<Uuid>, StorageError> {
        if disk.list(dir).is_err() {
            let reason = "it cannot be read; mount its disk at this path, or create an empty directory if it is lost";
            return Err(unusable(dir, reason.to_owned()));
        }
        let Some(identity) = DirIdentity::find(disk, dir)? else {
            return match LogDir::any_partition(disk, dir)? {
                Some(_) => Err(unusable(dir, "it has partitions but no meta.properties; restore that file".to_owned())),
                None => Ok(None),
            };
        };
        identity.check_owner(dir, self.cluster_id, self.node_id)?;
        check_format(disk, dir)?;
        match DirLabel::read(disk, dir)?.map(|label| label.metadata_dir.1) {
            Some(record) if is_following && !self.is_at(&record) => {
                let reason = format!("it was last used with the metadata in {}; {NAME_ALL}", record.path.display());
                Err(unusable(dir, reason))
            }
            _ => Ok(Some(identity.id)),
        }
    }

    /// Whether the metadata directory is at the recorded path.
    fn is_at(&self, record: &DirRecord) -> bool {
        let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| absolute(path));
        resolve(self.metadata_dir) == resolve(&record.path)
    }
}
