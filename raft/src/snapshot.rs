//! Snapshots: the image stored as a list of records in one file.
//!
//! `snapshot-<index>-<term>-<node>.snapshot` holds a header with the snapshot's metadata, the image's records, and a
//! footer with their count and checksum. The file is written under a temporary name and renamed, so it is never
//! incomplete. If it is corrupted later, the previous snapshot is used, and the log still holds the entries after that
//! one.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use state::cluster::Image;
use storage::file_io::{self, FileReader};
use storage::{Deletion, Disk, removal};

use crate::dir_listing::list;
use crate::disk_frame::{self, FrameReader, ReadError, UncachedReader};
use crate::error::RaftError;
use crate::format_version;
use crate::types::{LogId, Member, Membership, RaftId, SnapshotFile, SnapshotMeta};

/// The number of snapshots to keep. The older snapshot is a fallback in case the newest is unreadable.
const RETAINED_SNAPSHOTS: usize = 2;
const SUFFIX: &str = ".snapshot";
const FORMAT_VERSION: u16 = 1;

const HEADER: u8 = 16;
const RECORD: u8 = 17;
const FOOTER: u8 = 18;

#[derive(Serialize, Deserialize)]
struct Header {
    version: u16,
    meta: SnapshotMeta,
}

/// The part of the header that all versions share.
#[derive(Deserialize)]
struct Version {
    version: u64,
}

#[derive(Serialize, Deserialize)]
struct Footer {
    records: u64,
    crc32c: u32,
}

/// A snapshot loaded from disk.
pub(crate) struct LoadedSnapshot {
    pub(crate) path: PathBuf,
    pub(crate) meta: SnapshotMeta,
    pub(crate) image: Image,
}

/// Returns the id of the snapshot that ends at the log entry `last`. That entry is enough to identify a snapshot,
/// because it determines the snapshot's content.
pub(crate) fn snapshot_id(last: Option<&crate::types::LogId>) -> String {
    match last {
        Some(last) => format!("{:020}-{:020}-{}", last.index, last.leader_id.term, last.leader_id.node_id),
        // This id must sort before all others, because the newest snapshot is the one whose file name sorts last.
        None => "-empty".to_owned(),
    }
}

/// Returns a unique temporary path for receiving a peer's snapshot.
pub(crate) fn temp_file_for_receiving(dir: &Path) -> SnapshotFile {
    static RECEIVED: AtomicU64 = AtomicU64::new(0);
    let number = RECEIVED.fetch_add(1, Ordering::Relaxed);
    SnapshotFile { path: dir.join(format!("received-{number}{}", file_io::TEMP_SUFFIX)) }
}

/// Writes a snapshot durably, and removes the older snapshots that are no longer needed. Blocks on disk I/O.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, meta: &SnapshotMeta, image: &Image) -> io::Result<PathBuf> {
    let path = write_without_cleanup(disk, dir, meta, image)?;
    remove_old(disk, dir);
    Ok(path)
}

/// Describes a snapshot that ends at `last`, and makes `member` the only voter.
pub(crate) fn of_only_voter(id: RaftId, member: Member, last: LogId) -> SnapshotMeta {
    let members = openraft::Membership::new(vec![[id].into()], std::collections::BTreeMap::from([(id, member)]));
    let last_membership = Membership::new(Some(last), members);
    SnapshotMeta { last_log_id: Some(last), last_membership, snapshot_id: snapshot_id(Some(&last)) }
}

/// Writes a snapshot durably. Blocks on disk I/O.
pub(crate) fn write_without_cleanup(
    disk: &dyn Disk,
    dir: &Path,
    meta: &SnapshotMeta,
    image: &Image,
) -> io::Result<PathBuf> {
    format_version::prepare_for(disk, dir, image.metadata_version())?;
    let path = dir.join(format!("snapshot-{}{SUFFIX}", snapshot_id(meta.last_log_id.as_ref())));
    file_io::replace_file(disk, &path, |file| {
        let mut out = ChecksumWriter { out: file, crc: 0, buffer: Vec::new() };
        out.put(HEADER, &Header { version: FORMAT_VERSION, meta: meta.clone() })?;
        let mut records = 0;
        for record in image.records() {
            out.put(RECORD, &record)?;
            records += 1;
        }
        let crc32c = out.crc;
        out.put(FOOTER, &Footer { records, crc32c })
    })?;
    Ok(path)
}

struct ChecksumWriter<'a, W> {
    out: &'a mut W,
    crc: u32,
    buffer: Vec<u8>,
}

impl<W: Write> ChecksumWriter<'_, W> {
    fn put(&mut self, kind: u8, value: &impl Serialize) -> io::Result<()> {
        let json = serde_json::to_vec(value)?;
        if json.len() >= disk_frame::MAX_RECORD_BYTES {
            return Err(io::Error::other("a snapshot record is too large"));
        }
        self.crc = crc32c::crc32c_append(self.crc, &json);
        self.buffer.clear();
        disk_frame::encode(&mut self.buffer, kind, |out| out.extend_from_slice(&json));
        self.out.write_all(&self.buffer)
    }
}

fn remove_old(disk: &dyn Disk, dir: &Path) {
    let Ok(found) = list(disk, dir, SUFFIX) else { return };
    for (newer_count, path) in found.iter().rev().enumerate().skip(RETAINED_SNAPSHOTS) {
        if let Err(error) = removal::remove_file(disk, path, Deletion::Superseded { newer_count }) {
            tracing::warn!(%error, path = %path.display(), "failed to delete an old metadata snapshot");
        }
    }
}

/// Reads the newest intact snapshot, if any. Blocks.
///
/// A corrupt snapshot is logged and renamed, not deleted. A snapshot from a newer release is left in place and is an
/// error, because its entries may have been purged from the log.
pub(crate) fn read_newest(disk: &dyn Disk, dir: &Path) -> Result<Option<LoadedSnapshot>, RaftError> {
    for path in list(disk, dir, SUFFIX)?.into_iter().rev() {
        match read(disk, &path) {
            Ok(loaded) => return Ok(Some(loaded)),
            Err(RaftError::Corrupt { path, position, reason }) => {
                tracing::error!(path = %path.display(), position, reason, "metadata snapshot is corrupt");
                let corrupt_path = path.with_extension("corrupt");
                disk.rename(&path, &corrupt_path).map_err(RaftError::io("rename", &path))?;
            }
            Err(other) => return Err(other),
        }
    }
    Ok(None)
}

/// Reads a snapshot. Blocks on disk I/O.
pub(crate) fn read(disk: &dyn Disk, path: &Path) -> Result<LoadedSnapshot, RaftError> {
    let file = disk.open(path, false).map_err(RaftError::io("open", path))?;
    let mut frames = FrameReader::new(FileReader::new(file));
    let mut meta = None;
    let mut image = Image::default();
    let (mut records, mut crc) = (0, 0);
    loop {
        let position = frames.position();
        let corrupt = |reason: String| RaftError::Corrupt { path: path.to_owned(), position, reason };
        let frame = match frames.next() {
            Ok(Some(frame)) => frame,
            Ok(None) => return Err(corrupt("the snapshot footer is missing".to_owned())),
            Err(ReadError::Invalid(reason)) => return Err(corrupt(reason.to_owned())),
            Err(ReadError::Io(source)) => return Err(RaftError::io("read", path)(source)),
        };
        let json_error = |error: serde_json::Error| corrupt(error.to_string());
        match (frame.kind, &meta) {
            (HEADER, None) => {
                // Check the version first, because another release may use a different header.
                let Version { version } = serde_json::from_slice(frame.payload).map_err(json_error)?;
                check_version(path, version)?;
                let header: Header = serde_json::from_slice(frame.payload).map_err(json_error)?;
                meta = Some(header.meta);
            }
            (RECORD, Some(_)) => {
                let record = serde_json::from_slice(frame.payload).map_err(json_error)?;
                image.add_record(record).map_err(|invalid| corrupt(invalid.to_string()))?;
                records += 1;
            }
            (FOOTER, Some(meta)) => {
                let footer: Footer = serde_json::from_slice(frame.payload).map_err(json_error)?;
                if (footer.records, footer.crc32c) != (records, crc) {
                    return Err(corrupt("the snapshot footer does not match the contents".to_owned()));
                }
                return Ok(LoadedSnapshot { path: path.to_owned(), meta: meta.clone(), image });
            }
            _ => return Err(corrupt("unexpected record type".to_owned())),
        }
        crc = crc32c::crc32c_append(crc, frame.payload);
    }
}

/// Checks a snapshot's checksums on the device, without building its image. Blocks on disk I/O.
pub(crate) fn verify(disk: &dyn Disk, path: &Path) -> Result<(), RaftError> {
    let (mut frames, mut crc) = (FrameReader::new(UncachedReader::new(disk, path)), 0);
    loop {
        let position = frames.position();
        match frames.next().map_err(|error| error.at(path, position))? {
            Some(frame) if frame.kind != FOOTER => crc = crc32c::crc32c_append(crc, frame.payload),
            Some(frame) if serde_json::from_slice(frame.payload).is_ok_and(|footer: Footer| footer.crc32c == crc) => {
                return Ok(());
            }
            _ => return Err(ReadError::Invalid("the snapshot footer is missing or wrong").at(path, position)),
        }
    }
}

fn check_version(path: &Path, version: u64) -> Result<(), RaftError> {
    if version <= u64::from(FORMAT_VERSION) {
        return Ok(());
    }
    let reason = format!("it was written by a newer release (version {version}): use that release to read it");
    Err(RaftError::Mismatch { path: path.to_owned(), reason })
}

#[cfg(test)]
mod tests {
    use simdisk::SimDisk;

    use super::*;

    /// Writes a snapshot file that contains only `header`.
    fn write_header_only(disk: &SimDisk, path: &Path, header: &str) {
        let mut bytes = Vec::new();
        disk_frame::encode(&mut bytes, HEADER, |out| out.extend_from_slice(header.as_bytes()));
        file_io::write_file(disk, path, &bytes).unwrap();
    }

    #[test]
    fn snapshot_from_a_newer_release_is_an_error_and_is_left_in_place() {
        let (disk, dir) = (SimDisk::default(), Path::new("/data"));
        disk.create_dir(dir).unwrap();
        write(&disk, dir, &SnapshotMeta::default(), &Image::default()).unwrap();
        let newer = dir.join(format!("snapshot-7{SUFFIX}"));
        for header in [r#"{"version":2,"meta":{"of":"another shape"}}"#, r#"{"version":70000,"more":[]}"#] {
            write_header_only(&disk, &newer, header);
            let error = read_newest(&disk, dir).err().expect("a newer snapshot is an error").to_string();
            assert!(error.contains("written by a newer release") && error.contains("use that release"), "{error}");
            assert!(file_io::read_file(&disk, &newer).unwrap().is_some(), "the snapshot was moved or deleted");
        }
        write_header_only(&disk, &newer, r#"{"version":1,"meta":{"of":"no shape"}}"#);
        assert!(read_newest(&disk, dir).unwrap().is_some(), "a corrupt snapshot is skipped");
        assert!(file_io::read_file(&disk, &newer.with_extension("corrupt")).unwrap().is_some());
    }
}
