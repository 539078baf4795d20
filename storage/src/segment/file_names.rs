//! Naming, renaming and removal of a segment's files.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use tracing::warn;

use super::Segment;
use crate::StorageError;
use crate::disk::Disk;
use crate::file_io::remove_file;
use crate::mutex::lock;

/// The suffix of files that are pending deletion.
pub(crate) const DELETED_SUFFIX: &str = ".deleted";

/// The suffixes of a segment's index files, which are useless without its data file.
pub(crate) const INDEX_SUFFIXES: [&str; 3] = [".index", ".timeindex", ".txnindex"];

/// Pads the offset to 20 digits, so that names sort numerically.
pub(crate) fn file_name(base_offset: i64, suffix: &str) -> String {
    format!("{base_offset:020}{suffix}")
}

/// Parses the 20-digit offset in a file name.
pub(crate) fn parse_file_offset(name: &str, suffix: &str) -> Option<i64> {
    let digits = name.strip_suffix(suffix)?;
    let all_digits = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if all_digits { digits.parse().ok() } else { None }
}

impl Segment {
    /// Keeps all of the segment's files open, so that current readers can continue after a replacement segment takes
    /// over the file names.
    pub(crate) fn pin(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.pinned.store(true, Ordering::Release);
        self.keep_open(disk)?;
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.pin(disk)?;
        indexes.time.pin(disk)?;
        indexes.aborted.pin(disk)
    }

    /// Reverts `pin`, when the segment is not replaced after all.
    pub(crate) fn unpin(&self) {
        self.pinned.store(false, Ordering::Release);
        self.close();
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.unpin();
        indexes.time.unpin();
        indexes.aborted.unpin();
    }

    /// Replaces the temporary suffix of the index files with `suffix`.
    pub(crate) fn rename_indexes(&mut self, disk: &dyn Disk, suffix: &str) -> Result<(), StorageError> {
        let indexes = &mut *lock(&self.indexes);
        let renamed = |path: &Path| with_suffix(&path.with_extension(""), suffix);
        indexes.offset.rename(disk, renamed(indexes.offset.path()))?;
        indexes.time.rename(disk, renamed(indexes.time.path()))?;
        let to = renamed(indexes.aborted.path());
        indexes.aborted.rename(disk, to)
    }

    /// Renames the data file, replacing the temporary suffix that follows `.log` with `suffix`.
    pub(crate) fn rename_data(&mut self, disk: &dyn Disk, suffix: &str) -> Result<(), StorageError> {
        let to = with_suffix(&self.path.with_extension(""), suffix);
        disk.rename(&self.path, &to).map_err(StorageError::io("rename", &self.path))?;
        self.path = to;
        Ok(())
    }

    /// Removes the files of a segment that never became part of the log.
    pub(crate) fn discard(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let indexes = lock(&self.indexes);
        for path in [indexes.offset.path(), indexes.time.path(), &self.path] {
            remove_file(disk, path)?;
        }
        indexes.aborted.discard(disk)
    }

    /// Like `discard`, but only logs a failure, so that the caller can return its original error.
    pub(crate) fn discard_after_failure(&self, disk: &dyn Disk) {
        if let Err(error) = self.discard(disk) {
            warn!(%error, "failed to delete a partially rewritten segment; it will be removed at the next start");
        }
    }

    /// Renames the files to `.deleted`, so that recovery does not load them. The data file goes last: it is a valid
    /// segment without its indexes, but indexes are useless without data.
    pub(crate) fn rename_for_deletion(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.close();
        self.send_mapping.release();
        for path in self.files() {
            match disk.rename(&path, &with_suffix(&path, DELETED_SUFFIX)) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(StorageError::io("rename", &path)(error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Removes the files that `rename_for_deletion` renamed.
    pub(crate) fn remove_deleted_files(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        for renamed in self.deleted_files() {
            remove_file(disk, &renamed)?;
        }
        Ok(())
    }

    /// Returns the file names after `rename_for_deletion`, including those of indexes that never existed.
    pub(crate) fn deleted_files(&self) -> [PathBuf; 4] {
        self.files().map(|path| with_suffix(&path, DELETED_SUFFIX))
    }

    fn files(&self) -> [PathBuf; 4] {
        let [offset, time, aborted] = self.index_files();
        [offset, time, aborted, self.path.clone()]
    }

    /// Returns the index paths. The files may not exist yet.
    pub(super) fn index_files(&self) -> [PathBuf; 3] {
        ["index", "timeindex", "txnindex"].map(|suffix| self.path.with_extension(suffix))
    }
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}
