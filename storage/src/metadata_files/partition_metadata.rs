//! `partition.metadata`: the ID of the topic that a partition directory belongs to (KIP-516).

use std::path::Path;

use protocol::Uuid;

use crate::StorageError;
use crate::disk::Disk;
use crate::file_io::{read_file, rewrite_and_sync};
use crate::removal;

const FILE: &str = "partition.metadata";
const DAMAGED_ID_BYTES_MAX: usize = 4;

/// Whether the topic ID `found` is `expected` with a few corrupted bytes. Another topic's ID would differ in more
/// bytes.
pub(crate) fn is_damaged_copy(found: Uuid, expected: Uuid) -> bool {
    let different_bytes = found.0.iter().zip(expected.0).filter(|(one, other)| **one != *other).count();
    (1..=DAMAGED_ID_BYTES_MAX).contains(&different_bytes)
}

/// Writes the file without an fsync. Until [`sync`] is called, a power failure may leave it missing or unparsable.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, topic_id: Uuid) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let text = format!("version: 0\ntopic_id: {topic_id}");
    let file = disk.open(&path, true).map_err(StorageError::io("create", &path))?;
    // Discard invalid contents or the remains of a failed attempt.
    removal::truncate_derived(&*file, &path, 0).map_err(StorageError::io("truncate", &path))?;
    file.write_at(text.as_bytes(), 0).map_err(StorageError::io("write", &path))
}

/// Makes the file's contents durable. The caller must fsync the directory.
pub(crate) fn sync(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
    file.sync().map_err(StorageError::io("flush", &path))
}

/// Like [`sync`], but rewrites the contents first, because an earlier process's failed fsync may have left the pages
/// marked clean without writing them.
pub(crate) fn resync(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
    rewrite_and_sync(&*file, 0..u64::MAX).map_err(StorageError::io("flush", &path))
}

/// Returns the topic ID, or `None` if the file is missing or unparsable.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Uuid>, StorageError> {
    let path = dir.join(FILE);
    let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
    let text = String::from_utf8_lossy(&content);
    Ok(text.lines().find_map(|line| line.strip_prefix("topic_id: ")).and_then(|id| id.trim().parse().ok()))
}
