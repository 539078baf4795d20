//! Prepares a data directory in format 1 for its first start. It is in format 2 from then on.
//!
//! Releases that read only format 1 do not maintain the segment manifests, the partition inventory, `wal.checkpoint`,
//! `peer-positions` or `secret-rollout`. A directory that was upgraded and then rolled back to such a release has outdated
//! ones: deleted segments would look like lost data, and damage to the metadata that was logged meanwhile would look like
//! a torn write.

use std::path::Path;

use storage::{Disk, LogDir, file_io};

use crate::config::METADATA_DIR;
use crate::error::RaftError;
use crate::transport::peer_positions;
use crate::transport::secret_rollout::SecretRollout;
use crate::wal::Checkpoint;

/// The releases that allowed that rollback left this file in the metadata directory, and those of format 1 remove it as a
/// temporary file. So while it is present, the other files are up to date.
pub(crate) const MARKER_FILE: &str = "not-rolled-back.tmp";

/// Unless the marker is present, discards the files that may be outdated.
/// Call this for a locked directory in format 1, before its format is raised or a partition is opened.
pub(crate) fn discard_outdated_files(disk: &dyn Disk, data_dir: &Path) -> Result<(), RaftError> {
    let dir = data_dir.join(METADATA_DIR);
    let path = dir.join(MARKER_FILE);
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
    disk.sync_dir(&dir).map_err(RaftError::io("flush", &dir))
}
