//! Decides whether a node without a metadata log may create one beside log directories that it has used before.
//!
//! An empty directory does not prove that its disk was lost: it may be the mount point of a disk that is not mounted.

use std::path::{Path, PathBuf};

use super::identity::{DirIdentity, DirLabel, IDENTITY_FILE, was_used};
use super::replica_table::{DirRecord, absolute};
use super::unusable;
use crate::disk::Disk;
use crate::error::StorageError;

const MOUNT_IT: &str = "mount the disk that has it, or add its directory to log.dirs";

/// Checks that a node none of whose directories has a metadata log may create one in `metadata_dir`. `paths` are the
/// log directories, and `has_peers` tells whether the node can fetch the log from other nodes. Changes nothing.
///
/// # Errors
/// If a directory shows that the node had a metadata directory, and nothing shows that this one was replaced.
pub fn check_new_metadata_dir(
    disk: &dyn Disk,
    paths: &[PathBuf],
    metadata_dir: &Path,
    has_peers: bool,
) -> Result<(), StorageError> {
    let all = || paths.iter().map(PathBuf::as_path).chain([metadata_dir]);
    let id_of = |dir: &Path| Some(DirIdentity::find(disk, dir).ok()??.id);
    for dir in paths.iter().filter(|dir| was_used(disk, dir)) {
        // An unreadable directory goes offline when it is opened.
        let recorded = DirLabel::read(disk, dir).ok().flatten().map(|label| label.metadata_dir);
        let remedy = match &recorded {
            // Only the log was removed from the metadata directory.
            Some((id, _)) if all().any(|dir| id_of(dir) == Some(*id)) => continue,
            None if dir == metadata_dir => continue,
            _ if !has_peers => {
                "if it is lost, restore it from a backup, or start with --join if this node was a member of a cluster"
            }
            Some((_, record)) if dir == metadata_dir => {
                if all().all(|dir| absolute(dir) != record.path) {
                    // The operator has removed the old metadata directory from the configuration.
                    continue;
                }
                "if that disk was replaced, put the new directory first in log.dirs"
            }
            Some((_, record)) if is_replaced(disk, metadata_dir, record, dir) => continue,
            _ if disk.open(&metadata_dir.join(IDENTITY_FILE), false).is_ok() => continue,
            _ => {
                "if that disk was replaced, run `kafka-storage format --ignore-formatted` with this node's configuration, \
                 and with --no-initial-controllers if that has no controller.quorum.voters"
            }
        };
        let expected = recorded.as_ref().map_or(metadata_dir, |(_, record)| &record.path);
        let reason = format!(
            "it has this node's data but no ottla-metadata, which was in {}; {MOUNT_IT}; {remedy}. No directory was \
             changed",
            expected.display()
        );
        return Err(unusable(dir, reason));
    }
    Ok(())
}

/// Whether a file system of its own is mounted for `metadata_dir`, at the same place as the old one was.
fn is_replaced(disk: &dyn Disk, metadata_dir: &Path, old: &DirRecord, other_dir: &Path) -> bool {
    let is_own = |mount: PathBuf| mount.parent().is_some() && Some(mount) != disk.mount_point(other_dir);
    disk.mount_point(metadata_dir).is_some_and(is_own) && DirRecord::at(disk, metadata_dir) == *old
}
