//! The gate for files: the only code that removes or shortens one. The crate `deletion` has the rules.

use std::fmt::Display;
use std::io;
use std::path::Path;

use deletion::Deletion;
use tracing::error;

use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;

/// Checks a deletion in `subject`.
///
/// # Errors
/// If it is not safe. That is logged here, because some callers can ignore a deletion that fails.
pub fn permit(subject: &dyn Display, deletion: Deletion<'_>) -> Result<(), StorageError> {
    if deletion.is_safe() {
        return Ok(());
    }
    error!(%subject, ?deletion, "refused an unsafe deletion, and kept the data; if this repeats, report it as a bug");
    Err(StorageError::UnsafeDeletion)
}

fn permit_path(path: &Path, deletion: Deletion<'_>) -> io::Result<()> {
    permit(&path.display(), deletion).map_err(io::Error::other)
}

/// Removes a file, if it exists.
pub fn remove_file(disk: &dyn Disk, path: &Path, deletion: Deletion<'_>) -> io::Result<()> {
    match remove_existing_file(disk, path, deletion) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Like [`remove_file`], but a missing file is an error.
pub(crate) fn remove_existing_file(disk: &dyn Disk, path: &Path, deletion: Deletion<'_>) -> io::Result<()> {
    permit_path(path, deletion)?;
    disk.remove_file(path)
}

/// Removes a directory with everything in it.
pub fn remove_dir(disk: &dyn Disk, path: &Path, deletion: Deletion<'_>) -> io::Result<()> {
    permit_path(path, deletion)?;
    disk.remove_dir(path)
}

/// Truncates `file`, which is at `path`, to `length`. Its readers may have seen the first `valid_bytes`.
pub fn truncate(file: &dyn DiskFile, path: &Path, length: u64, valid_bytes: u64) -> io::Result<()> {
    truncate_for(file, path, length, Deletion::BeyondEnd { from: length, end: valid_bytes })
}

/// Truncates `file`, which is at `path`, to `length`.
pub(crate) fn truncate_for(file: &dyn DiskFile, path: &Path, length: u64, deletion: Deletion<'_>) -> io::Result<()> {
    permit_path(path, deletion)?;
    file.set_len(length)
}

/// Durably truncates the segment at `path`, which no log has open. Other hard links keep the whole file.
pub fn truncate_segment(disk: &dyn Disk, path: &Path, length: u64) -> io::Result<()> {
    crate::file_io::unshare(disk, path)?;
    let file = disk.open(path, false)?;
    truncate(&*file, path, length, length)?;
    file.sync()
}

/// Truncates a file that holds no records.
pub(crate) fn truncate_derived(file: &dyn DiskFile, path: &Path, length: u64) -> io::Result<()> {
    truncate_for(file, path, length, Deletion::NoRecords { path })
}
