//! Detects that an earlier release has used the data directory since this release last did.
//!
//! Releases that read only format 1 do not maintain the segment manifests, the partition inventory, `wal.checkpoint`,
//! `peer-positions` or `secret-rollout`. After a rollback and a second upgrade, those files are out of date: deleted
//! segments would look like lost data, and damage to the metadata that was logged meanwhile would look like a torn
//! write. Such a release leaves no record of having run, but it removes all temporary files from the metadata directory when it
//! starts. The marker is therefore named like a temporary file.

use std::path::Path;

use storage::{Disk, LogDir, file_io};

use crate::config::METADATA_DIR;
use crate::error::RaftError;
use crate::transport::peer_positions;
use crate::transport::secret_rollout::SecretRollout;
use crate::wal::Checkpoint;

pub(crate) const FILE_NAME: &str = "not-rolled-back.tmp";

/// Unless the marker is present, discards the files that an earlier release does not maintain, and creates the marker.
/// Call this for a locked directory in format 1, before its format is raised or a partition is opened.
pub(crate) fn discard_outdated_files(disk: &dyn Disk, data_dir: &Path) -> Result<(), RaftError> {
    let dir = data_dir.join(METADATA_DIR);
    let path = dir.join(FILE_NAME);
    if file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?.is_some() {
        return Ok(());
    }
    LogDir::discard_file_records(disk, data_dir).map_err(RaftError::not_started)?;
    Checkpoint::remove(disk, &dir)?;
    let positions = dir.join(peer_positions::FILE_NAME);
    file_io::remove_if_exists(disk, &positions).map_err(RaftError::io("remove", &positions))?;
    if SecretRollout::read_file(disk, &dir)?.is_some() {
        SecretRollout::remove_file(disk, &dir)?;
    }
    file_io::create_file(disk, &path).map(drop).map_err(RaftError::io("create", &path))
}
