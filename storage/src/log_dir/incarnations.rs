//! Stores the IDs of the broker incarnations that may have used a log directory last. A directory restored from an
//! older copy lacks the latest incarnation that the cluster knows.
//!
//! A copy from the latest run has that incarnation, so the IDs are followed by a checksum of the identity that the file
//! system gave the file, which a copy does not keep. Earlier releases ignore it.
//!
//! The file is hidden, so it survives when an operator deletes or restores the others. It therefore also records that the
//! partition inventory was an original.

use std::io::Write;
use std::path::Path;

use protocol::Uuid;

use super::LogDir;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{identity_checksum, read_file, replace_file};
use crate::removal;

const FILE: &str = ".runs";
/// Stored among the IDs while the partition inventory is an original. Earlier releases take it for a failed start.
const HAS_INVENTORY: Uuid = Uuid(*b"has an inventory");

impl LogDir {
    /// Returns the broker incarnations that may have used this directory last, as stored by [`LogDir::record_incarnations`];
    /// empty if none were stored, or if the directory is a file-level copy. If the cluster knows a later incarnation, the
    /// directory is a stale copy that lacks newer writes. One whose partition inventory was lost or replaced may lack any
    /// partition, and has only an incarnation that no cluster knows.
    pub fn incarnations(&self) -> Result<Vec<Uuid>, StorageError> {
        let mut incarnations = read(&*self.shared.disk, &self.path)?;
        if incarnations.pop_if(|last| *last == HAS_INVENTORY).is_some() && !self.shared.inventory.is_original() {
            return Ok(vec![Uuid::ZERO]);
        }
        Ok(incarnations)
    }

    /// Durably stores the incarnation IDs for [`LogDir::incarnations`].
    pub fn record_incarnations(&self, incarnations: &[Uuid]) -> Result<(), StorageError> {
        let (disk, inventory) = (&*self.shared.disk, &self.shared.inventory);
        if !inventory.is_original() {
            // The IDs come first, because a new inventory hides the loss of the old one.
            write(disk, &self.path, incarnations)?;
            match inventory.rewrite(disk, &self.shared.checkpoints) {
                Err(error) if error.is_disk_full() => return Ok(()),
                rewritten => rewritten?,
            }
        }
        write(disk, &self.path, &[incarnations, &[HAS_INVENTORY]].concat())
    }
}

/// Reads the incarnation IDs. Returns none if the file does not exist or is a copy.
fn read(disk: &dyn Disk, dir: &Path) -> Result<Vec<Uuid>, StorageError> {
    let path = dir.join(FILE);
    let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
    let (ids, checksum) = content.as_chunks();
    let open = || disk.open(&path, false).map_err(StorageError::io("open", &path));
    if !checksum.is_empty() && checksum != identity_checksum(&*open()?).to_be_bytes() {
        return Ok(Vec::new());
    }
    Ok(ids.iter().map(|id| Uuid(*id)).collect())
}

/// Writes the incarnation IDs durably.
fn write(disk: &dyn Disk, dir: &Path, incarnations: &[Uuid]) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let bytes: Vec<u8> = incarnations.iter().flat_map(|incarnation| incarnation.0).collect();
    let written = replace_file(disk, &path, |out| {
        let checksum = identity_checksum(out.get_ref().file()).to_be_bytes();
        out.write_all(&[&bytes[..], &checksum].concat())
    });
    match written.map_err(StorageError::io("write", &path)) {
        // The directory must open on a full disk, or nothing could be deleted from it.
        Err(error) if error.is_disk_full() => overwrite(disk, &path, bytes).map_err(|_| error),
        written => written,
    }
}

/// If this is interrupted, some of the earlier IDs remain, or the directory counts as a copy.
fn overwrite(disk: &dyn Disk, path: &Path, mut bytes: Vec<u8>) -> std::io::Result<()> {
    let file = disk.open(path, false)?;
    bytes.extend(identity_checksum(&*file).to_be_bytes());
    file.write_at(&bytes, 0)?;
    removal::truncate_derived(&*file, path, bytes.len() as u64)?;
    file.sync()
}
