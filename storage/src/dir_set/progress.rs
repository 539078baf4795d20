//! `.progress`: shows that a log directory was rolled back to a snapshot from the broker's latest run.
//!
//! Such a snapshot has the latest incarnation, and peers notice it only if it includes the metadata log. An election would trust its
//! logs, although they may have been given up or restarted at other offsets since. Each other directory therefore counts the
//! changes of partitions that it has seen, and the metadata directory has a copy of that count. Earlier releases ignore both.

use std::path::{Path, PathBuf};

use super::identity::check_present;
use super::{DirSet, ListedDir, StoredTable};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_file};

const FILE: &str = ".progress";

impl DirSet {
    /// Records that the directory at `position` has seen `count` changes in the run with `broker_epoch`. Blocks on disk I/O.
    ///
    /// # Errors
    /// An I/O error, after which the directory does not count as rolled back.
    pub fn record_progress(&self, position: usize, broker_epoch: i64, count: u64) -> Result<(), StorageError> {
        let Some((table, dir, disk)) = self.witnessed(position).filter(|_| !self.is_read_only()) else { return Ok(()) };
        let content = format!("{broker_epoch} {count}");
        // The copy comes last, so that a crash never makes the directory look older.
        [(disk, &dir.path, dir.path.join(FILE)), (&*table.disk, &table.metadata_dir, copy_path(table, dir))]
            .into_iter()
            .try_for_each(|(disk, parent, path)| {
                let written = check_present(disk, parent).and_then(|()| write_file(disk, &path, content.as_bytes()));
                written.map_err(StorageError::io("write", &path))
            })
    }

    /// Whether the directory at `position` lacks progress that it had made in the run with `broker_epoch`. The incarnations show
    /// a copy from an earlier run.
    pub fn is_rolled_back(&self, position: usize, broker_epoch: i64) -> bool {
        let Some((table, dir, disk)) = self.witnessed(position) else { return false };
        let known = read(&*table.disk, &copy_path(table, dir)).filter(|(epoch, _)| *epoch == broker_epoch);
        known.is_some() && read(disk, &dir.path.join(FILE)) < known
    }

    /// The directory at `position` and its disk, if it is online and is not the metadata directory.
    fn witnessed(&self, position: usize) -> Option<(&StoredTable, &ListedDir, &dyn Disk)> {
        let (table, dir) = (self.table.as_ref()?, self.dirs.get(position)?);
        (dir.is_online() && dir.path != table.metadata_dir).then_some((table, dir, dir.log_dir()?.disk()))
    }
}

/// Returns the broker epoch and the count, or `None` if the file is missing or malformed.
fn read(disk: &dyn Disk, path: &Path) -> Option<(i64, u64)> {
    let content = String::from_utf8(read_file(disk, path).ok()??).ok()?;
    let (broker_epoch, count) = content.split_once(' ')?;
    broker_epoch.parse().ok().zip(count.parse().ok())
}

/// It is named by the directory's ID, because disks can swap their mount points.
fn copy_path(table: &StoredTable, dir: &ListedDir) -> PathBuf {
    table.metadata_dir.join(format!("{FILE}-{}", dir.id))
}
