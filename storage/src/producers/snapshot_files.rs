//! Naming, listing and removal of a log's producer snapshot files.

use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::remove_file;
use crate::segment::parse_file_offset;

/// The number of producer snapshots to keep, in case the newest is damaged.
const RETAINED_SNAPSHOTS: usize = 2;

/// Returns the path of the snapshot at `offset`.
pub(crate) fn snapshot_path(dir: &Path, offset: i64) -> PathBuf {
    dir.join(format!("{offset:020}.snapshot"))
}

/// Returns the snapshots' offsets in ascending order.
pub(crate) fn snapshot_offsets(disk: &dyn Disk, dir: &Path) -> Result<Vec<i64>, StorageError> {
    let names = disk.list(dir).map_err(StorageError::io("list", dir))?;
    let mut offsets: Vec<i64> = names.iter().filter_map(|(name, _)| parse_file_offset(name, ".snapshot")).collect();
    offsets.sort_unstable();
    Ok(offsets)
}

/// Removes the snapshots beyond offset `end`.
pub(crate) fn remove_snapshots_beyond(disk: &dyn Disk, dir: &Path, end: i64) -> Result<(), StorageError> {
    for beyond in snapshot_offsets(disk, dir)?.into_iter().filter(|offset| *offset > end) {
        remove_file(disk, &snapshot_path(dir, beyond))?;
    }
    Ok(())
}

/// Removes all snapshots but the one at offset `kept`.
pub(crate) fn remove_snapshots_except(disk: &dyn Disk, dir: &Path, kept: Option<i64>) -> Result<(), StorageError> {
    let mut others = snapshot_offsets(disk, dir)?.into_iter().filter(|offset| Some(*offset) != kept);
    others.try_for_each(|offset| remove_file(disk, &snapshot_path(dir, offset)))
}

/// Removes all but the newest snapshots. The snapshot at the active segment's start is kept too, because it is known
/// to be durable.
pub(crate) fn remove_old_snapshots(disk: &dyn Disk, dir: &Path, active_base: i64) -> Result<(), StorageError> {
    let offsets = snapshot_offsets(disk, dir)?;
    let durable = offsets.iter().rev().find(|offset| **offset <= active_base);
    for offset in offsets.iter().rev().skip(RETAINED_SNAPSHOTS).filter(|offset| Some(*offset) != durable) {
        remove_file(disk, &snapshot_path(dir, *offset))?;
    }
    Ok(())
}
