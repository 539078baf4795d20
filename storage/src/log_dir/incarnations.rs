//! Stores the IDs of the broker incarnations that may have used a log directory last. A directory restored from an
//! older copy lacks the latest incarnation that the cluster knows.
//!
//! A copy from the latest run has that incarnation, so the IDs are followed by a checksum of the identity that the file
//! system gave the file, which a copy does not keep. Earlier releases ignore it.

use std::io::Write;
use std::path::Path;

use protocol::Uuid;

use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::{read_file, replace_file};
use crate::removal;

const FILE: &str = ".runs";

/// Reads the incarnation IDs. Returns none if the file does not exist or is a copy.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Vec<Uuid>, StorageError> {
    let path = dir.join(FILE);
    let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
    let (ids, checksum) = content.as_chunks();
    if !checksum.is_empty()
        && checksum != identity_checksum(&*disk.open(&path, false).map_err(StorageError::io("open", &path))?)
    {
        return Ok(Vec::new());
    }
    Ok(ids.iter().map(|id| Uuid(*id)).collect())
}

/// Writes the incarnation IDs durably.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, incarnations: &[Uuid]) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    let bytes: Vec<u8> = incarnations.iter().flat_map(|incarnation| incarnation.0).collect();
    let written = replace_file(disk, &path, |out| {
        let checksum = identity_checksum(out.get_ref().file());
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
    bytes.extend(identity_checksum(&*file));
    file.write_at(&bytes, 0)?;
    removal::truncate_derived(&*file, path, bytes.len() as u64)?;
    file.sync()
}

fn identity_checksum(file: &dyn DiskFile) -> [u8; 4] {
    crc32c::crc32c(file.identity().unwrap_or_default().as_bytes()).to_be_bytes()
}
