//! Detects whether the machine has rebooted since a log directory was last used.
//!
//! A killed process leaves its writes in the page cache, but a machine crash loses unflushed data. The log may then be
//! shorter than what the broker acknowledged. The directory therefore records the boot ID under which it was used.

use std::path::Path;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_unflushed};

const FILE: &str = ".machine-start";

/// Whether the machine has rebooted since the directory was last used, so that an unclean shutdown may have lost
/// unflushed data. Without a recorded boot ID, a reboot is assumed if the directory has partitions.
pub(crate) fn has_rebooted(disk: &dyn Disk, dir: &Path, has_partitions: bool) -> Result<bool, StorageError> {
    let path = dir.join(FILE);
    let recorded = read_file(disk, &path).map_err(StorageError::io("read", &path))?;
    Ok(recorded.map_or(has_partitions, |recorded| disk.boot_id().is_none_or(|current| current.as_bytes() != recorded)))
}

/// Records the current boot ID. That needs no flush: whatever a power loss leaves of the file differs from the next ID.
pub(crate) fn record(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let (recorded, current) = (read_file(disk, &path).map_err(StorageError::io("read", &path))?, disk.boot_id());
    let current = current.unwrap_or_default();
    if recorded.as_deref() == Some(current.as_bytes()) {
        return Ok(());
    }
    write_unflushed(disk, &path, current.as_bytes()).map_err(StorageError::io("write", &path))
}
