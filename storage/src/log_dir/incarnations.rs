//! Stores the IDs of the broker incarnations that may have used a log directory last. A directory restored from an
//! older copy lacks the latest incarnation that the cluster knows.

use std::path::Path;

use protocol::Uuid;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_file};

const FILE: &str = ".runs";

/// Reads the incarnation IDs. Returns none if the file does not exist.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Vec<Uuid>, StorageError> {
    let path = dir.join(FILE);
    let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
    Ok(content.as_chunks().0.iter().map(|id| Uuid(*id)).collect())
}

/// Writes the incarnation IDs durably.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, incarnations: &[Uuid]) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let bytes: Vec<u8> = incarnations.iter().flat_map(|incarnation| incarnation.0).collect();
    write_file(disk, &path, &bytes).map_err(StorageError::io("write", &path))
}
