//! `.broker-epoch`: the epoch of a standalone node's last registration, stored outside `ottla-metadata`.
//!
//! Such a node has no peer to tell it that only its metadata was replaced by an older copy. That copy would apply outdated
//! retention settings to the current records, and would not know the newer partitions.

use std::path::{Path, PathBuf};

use storage::{Disk, file_io};

use crate::disk_frame;
use crate::error::RaftError;

const FILE_NAME: &str = ".broker-epoch";
const KIND: u8 = 28;

/// The marker file of a data directory.
pub struct BrokerEpochMarker<'a> {
    disk: &'a dyn Disk,
    /// Where the file is.
    pub path: PathBuf,
}

impl BrokerEpochMarker<'_> {
    /// Names the marker, which need not exist.
    pub fn of<'a>(disk: &'a dyn Disk, data_dir: &Path) -> BrokerEpochMarker<'a> {
        BrokerEpochMarker { disk, path: data_dir.join(FILE_NAME) }
    }

    /// Returns `None` if the file is missing or damaged.
    pub fn read(&self) -> Option<i64> {
        disk_frame::decode_json(&file_io::read_file(self.disk, &self.path).ok()??, KIND)
    }

    /// Replaces the file durably.
    ///
    /// # Errors
    /// An I/O error.
    pub fn write(&self, broker_epoch: i64) -> Result<(), RaftError> {
        let written = disk_frame::encode_json(KIND, &broker_epoch)
            .and_then(|content| file_io::write_file(self.disk, &self.path, &content));
        written.map_err(RaftError::io("write", &self.path))
    }

    /// Removes the file, because the metadata starts over.
    ///
    /// # Errors
    /// An I/O error.
    pub fn remove(&self) -> Result<(), RaftError> {
        file_io::remove_if_exists(self.disk, &self.path).map_err(RaftError::io("remove", &self.path))
    }
}
