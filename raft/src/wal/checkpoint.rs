//! `wal.checkpoint`: how much of the log is known to be durable, and which entry is known to be committed.
//!
//! The log alone cannot tell a torn write from damage to flushed records, and it cannot show that its own end is
//! missing. After every flush of the log, the writer therefore overwrites and flushes this file before it acknowledges
//! anything. An older checkpoint is still a correct lower bound, and an unreadable one is ignored.

use std::io;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use storage::{Disk, DiskFile, file_io};

use crate::disk_frame;
use crate::error::RaftError;
use crate::types::LogId;

pub(super) const FILE_NAME: &str = "wal.checkpoint";
/// The size of the checkpoint file. It is less than a sector, so that an overwrite is atomic, and fixed, so that an
/// overwrite never changes the file's length.
const FILE_BYTES: usize = 256;
const KIND: u8 = 24;

/// A byte position in the log's files. Every write increases the position, so a data directory that was rolled back has
/// a lower position than before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct WalPosition {
    pub(crate) file: u64,
    pub(crate) offset: u64,
}

/// The content of the `wal.checkpoint` file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    /// Everything before this position was flushed.
    pub(crate) durable: WalPosition,
    pub(crate) committed: Option<LogId>,
}

impl Checkpoint {
    /// Returns `None` if the file is missing or damaged.
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Checkpoint>, RaftError> {
        let path = dir.join(FILE_NAME);
        let bytes = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
        Ok(bytes.and_then(|bytes| disk_frame::decode_json(&bytes, KIND)))
    }

    /// Durably removes the file, if it exists.
    pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
        let path = dir.join(FILE_NAME);
        file_io::remove_if_exists(disk, &path).and_then(|()| disk.sync_dir(dir)).map_err(RaftError::io("remove", &path))
    }

    /// Stores this checkpoint durably, and returns the file for [`Checkpoint::write`].
    pub(super) fn open(&self, disk: &dyn Disk, dir: &Path) -> Result<Arc<dyn DiskFile>, RaftError> {
        let path = dir.join(FILE_NAME);
        let file = disk.open(&path, true).map_err(RaftError::io("open", &path))?;
        self.write(&*file).map_err(RaftError::io("write", &path))?;
        file.sync().map_err(RaftError::io("flush", &path))?;
        Ok(file)
    }

    pub(super) fn write(&self, file: &dyn DiskFile) -> io::Result<()> {
        let mut bytes = disk_frame::encode_json(KIND, self)?;
        bytes.resize(FILE_BYTES, 0);
        file.write_at(&bytes, 0)
    }
}
