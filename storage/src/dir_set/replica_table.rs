//! The `ottla-replica-dirs` file: which log directory holds each replica of a node.
//!
//! A directory that is absent cannot tell what it held, so the file is stored beside the metadata log. A replica is
//! recorded before its log is opened. A replica without an entry has therefore never had records on this node. For
//! the same reason, the file is first written once all directories have been searched for replicas.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use protocol::Uuid;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_replacement};

/// The file's name in the metadata directory.
const FILE_NAME: &str = "ottla-replica-dirs";
const CHECKSUM_PREFIX: &str = "checksum ";
/// Stands for an absent directory ID.
const NONE: &str = "-";

/// A topic ID and a partition index.
pub type ReplicaKey = (Uuid, i32);

/// Where a log directory was when it was last online.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DirRecord {
    pub(super) path: PathBuf,
    /// A checksum of the path at which the directory's file system was mounted.
    pub(super) mount_checksum: u32,
}

impl DirRecord {
    /// The record of the directory that is at `path` now.
    pub(super) fn at(disk: &dyn Disk, path: &Path) -> DirRecord {
        let mount_point = disk.mount_point(path).unwrap_or_default();
        DirRecord { path: absolute(path), mount_checksum: crc32c::crc32c(mount_point.as_os_str().as_encoded_bytes()) }
    }

    pub(super) fn render(&self, id: Uuid) -> String {
        format!("{id} {} {}", self.mount_checksum, self.path.display())
    }

    pub(super) fn parse(fields: &str) -> Option<(Uuid, DirRecord)> {
        let mut fields = fields.splitn(3, ' ');
        let (id, mount_checksum) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some((id, DirRecord { path: fields.next()?.into(), mount_checksum }))
    }
}

/// Returns the form in which a directory's path is recorded, which does not depend on the working directory.
pub(super) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The directories of one replica, by directory ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplicaEntry {
    /// The directory that holds the replica. Changing it commits a move.
    pub(super) dir: Uuid,
    /// The destination of a move that is not committed.
    pub(super) target: Option<Uuid>,
    /// The directory in which the last move may have left an outdated copy.
    pub(super) outdated: Option<Uuid>,
}

impl ReplicaEntry {
    pub(super) fn new(dir: Uuid) -> ReplicaEntry {
        ReplicaEntry { dir, target: None, outdated: None }
    }
}

/// The contents of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ReplicaTable {
    pub(super) dirs: BTreeMap<Uuid, DirRecord>,
    pub(super) replicas: BTreeMap<ReplicaKey, ReplicaEntry>,
}

/// A failed write of the file.
pub(super) struct WriteFailure {
    pub(super) error: StorageError,
    /// Whether the next start may find the new contents.
    pub(super) may_be_stored: bool,
}

impl From<WriteFailure> for StorageError {
    fn from(failure: WriteFailure) -> StorageError {
        failure.error
    }
}

impl ReplicaTable {
    /// Reads the file in `metadata_dir`. Returns `None` if there is none.
    pub(super) fn read(disk: &dyn Disk, metadata_dir: &Path) -> Result<Option<ReplicaTable>, StorageError> {
        let path = metadata_dir.join(FILE_NAME);
        let Some(content) = read_file(disk, &path).map_err(StorageError::io("read", &path))? else { return Ok(None) };
        let reason = "check that every directory of log.dirs is mounted, then delete this file to have it rebuilt";
        let table = parse(&String::from_utf8_lossy(&content));
        table.map(Some).ok_or(StorageError::Corrupt { path, position: 0, reason: reason.to_owned() })
    }

    /// Whether the file exists and its checksum matches.
    pub(super) fn is_intact(disk: &dyn Disk, metadata_dir: &Path) -> Result<bool, StorageError> {
        let path = metadata_dir.join(FILE_NAME);
        let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?;
        Ok(content.is_some_and(|content| checked_rows(&String::from_utf8_lossy(&content)).is_some()))
    }

    /// Replaces the file durably.
    pub(super) fn write(&self, disk: &dyn Disk, metadata_dir: &Path) -> Result<(), WriteFailure> {
        let path = metadata_dir.join(FILE_NAME);
        let failure =
            |error, may_be_stored| WriteFailure { error: StorageError::io("write", &path)(error), may_be_stored };
        let replacement = write_replacement(disk, &path, |out| out.write_all(self.render().as_bytes()));
        let replacement = replacement.map_err(|error| failure(error, false))?;
        disk.rename(&replacement, &path)
            .and_then(|()| disk.sync_dir(metadata_dir))
            .map_err(|error| failure(error, true))
    }

    fn render(&self) -> String {
        let optional = |id: Option<Uuid>| id.map_or_else(|| NONE.to_owned(), |id| id.to_string());
        let mut text = String::new();
        // Writing to a `String` cannot fail.
        for (id, record) in &self.dirs {
            let _ = writeln!(text, "dir {}", record.render(*id));
        }
        for ((topic_id, index), entry) in &self.replicas {
            let (target, outdated) = (optional(entry.target), optional(entry.outdated));
            let _ = writeln!(text, "replica {topic_id} {index} {} {target} {outdated}", entry.dir);
        }
        with_checksum(&text)
    }
}

/// Appends a line with the checksum of `rows`.
pub(super) fn with_checksum(rows: &str) -> String {
    format!("{rows}{CHECKSUM_PREFIX}{}\n", crc32c::crc32c(rows.as_bytes()))
}

/// Returns the rows that [`with_checksum`] was given, unless `text` is damaged.
pub(super) fn checked_rows(text: &str) -> Option<&str> {
    let (rows, checksum) = text.rsplit_once(CHECKSUM_PREFIX)?;
    (checksum.trim_end().parse() == Ok(crc32c::crc32c(rows.as_bytes()))).then_some(rows)
}

fn parse(text: &str) -> Option<ReplicaTable> {
    let rows = checked_rows(text)?;
    let optional = |field: &str| if field == NONE { Some(None) } else { field.parse().ok().map(Some) };
    let mut table = ReplicaTable::default();
    for row in rows.lines() {
        if let Some(fields) = row.strip_prefix("dir ") {
            table.dirs.extend([DirRecord::parse(fields)?]);
        } else {
            let mut fields = row.strip_prefix("replica ")?.split(' ');
            let key = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
            let dir = fields.next()?.parse().ok()?;
            let (target, outdated) = (optional(fields.next()?)?, optional(fields.next()?)?);
            table.replicas.insert(key, ReplicaEntry { dir, target, outdated });
        }
    }
    Some(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_round_trips_and_truncation_is_detected() {
        let (dir, other) = (Uuid([1; 16]), Uuid([2; 16]));
        let table = ReplicaTable {
            dirs: BTreeMap::from([(dir, DirRecord { path: "/disk one/checksum 1".into(), mount_checksum: 7 })]),
            replicas: BTreeMap::from([
                ((Uuid([3; 16]), 0), ReplicaEntry::new(dir)),
                ((Uuid([3; 16]), 1), ReplicaEntry { dir, target: Some(other), outdated: Some(other) }),
            ]),
        };
        let text = table.render();
        assert_eq!(parse(&text), Some(table));
        assert!((0..text.len() - 1).all(|length| parse(&text[..length]).is_none()));
    }
}
