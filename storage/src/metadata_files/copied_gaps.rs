//! `copied-gaps-end`: the end of the last offset gap that a log has copied from its leader or a backup.
//!
//! Compaction leaves no gap in the active segment, so any later gap there comes from a corrupt base offset.

use std::path::Path;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_file};

const FILE: &str = "copied-gaps-end";

/// Returns 0 if the file is missing or damaged.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<i64, StorageError> {
    let path = dir.join(FILE);
    let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&content).trim().parse().unwrap_or(0))
}

/// Replaces the file durably. Call this before the gap is written.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, end_offset: i64) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    write_file(disk, &path, format!("{end_offset}\n").as_bytes()).map_err(StorageError::io("write", &path))
}
