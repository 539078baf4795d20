//! Prepares a log directory that an earlier release has used after a rollback.

use std::path::Path;

use super::{LogDir, parse_dir_name};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::metadata_files::checkpoint::Checkpoints;
use crate::metadata_files::manifest;
use crate::metadata_files::partition_inventory::Inventory;
use crate::parallel_io;

const MANIFESTS_PER_THREAD: usize = 16;

impl LogDir {
    /// Durably discards the records of which partitions and segments must exist, because a release that does not
    /// maintain them may have deleted some. They are rebuilt as logs are opened. The directory must not be open.
    pub fn discard_file_records(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
        let names = disk.list(path).map_err(StorageError::io("list", path))?;
        let partitions = names.into_iter().filter(|(name, is_dir)| *is_dir && parse_dir_name(name).is_some());
        let dirs: Vec<_> = partitions.map(|(name, _)| path.join(name)).collect();
        parallel_io::try_for_each(&dirs, MANIFESTS_PER_THREAD, |dir| manifest::remove(disk, dir))?;
        Checkpoints::discard_checksum(disk, path)?;
        Inventory::discard(disk, path)
    }
}
