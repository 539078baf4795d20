//! `OFFSET.deleted-below`: an empty file that shows that the segments before it were deleted on purpose.
//!
//! It takes the place of the leader epochs and the segment manifest while a full disk keeps them from being written.

use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{create_file, read_file, remove_file};
use crate::segment::file_name;

fn path(dir: &Path, base_offset: i64) -> PathBuf {
    dir.join(file_name(base_offset, ".deleted-below"))
}

pub(crate) fn create(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<(), StorageError> {
    let path = path(dir, base_offset);
    create_file(disk, &path).map(drop).map_err(StorageError::io("create", &path))
}

pub(crate) fn exists(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<bool, StorageError> {
    let path = path(dir, base_offset);
    read_file(disk, &path).map(|content| content.is_some()).map_err(StorageError::io("read", &path))
}

pub(crate) fn remove(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<(), StorageError> {
    remove_file(disk, &path(dir, base_offset))
}
