//! The segment manifest: the segments that a partition directory must contain.
//!
//! Retention removes the first segments and compaction leaves gaps, so the segment files alone cannot show that one of
//! them is missing or truncated. The manifest lists only durable data. It is removed durably before the log itself
//! removes or shortens a segment.

use std::io::{ErrorKind, Write};
use std::path::Path;
use std::sync::Arc;

use tracing::debug;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, replace_without_dir_sync, write_unflushed};
use crate::segment::{Segment, file_name};
use crate::{Deletion, removal};

const FILE: &str = "segment-manifest";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ManifestEntry {
    base_offset: i64,
    /// The minimum size of the segment's data file; 0 for a segment that is still being written.
    size_bytes: u64,
    /// The [`index_checksum`] of the segment, computed when its data file was `size_bytes` long.
    index_checksum: u32,
}

/// The manifest of one log; empty if the file is missing or damaged.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Manifest(Vec<ManifestEntry>);

/// Whether the last segment of a log can still grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastSegment {
    Active,
    Sealed,
}

impl Manifest {
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Manifest, StorageError> {
        let path = dir.join(FILE);
        let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
        Ok(Manifest::parse(&String::from_utf8_lossy(&content)).unwrap_or_default())
    }

    fn parse(text: &str) -> Option<Manifest> {
        let (checksum, rows) = text.split_once('\n')?;
        if checksum.parse() != Ok(crc32c::crc32c(rows.as_bytes())) {
            return None;
        }
        let entry = |row: &str| {
            let mut fields = row.split(' ');
            let (base_offset, size_bytes) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
            Some(ManifestEntry { base_offset, size_bytes, index_checksum: fields.next()?.parse().ok()? })
        };
        rows.lines().map(entry).collect::<Option<_>>().map(Manifest)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn entry(&self, base_offset: i64) -> Option<&ManifestEntry> {
        self.0.binary_search_by_key(&base_offset, |entry| entry.base_offset).ok().map(|index| &self.0[index])
    }

    /// The first listed segment that is not among the sorted `bases`.
    pub(crate) fn first_missing(&self, bases: &[i64]) -> Option<i64> {
        self.0.iter().map(|entry| entry.base_offset).find(|base| bases.binary_search(base).is_err())
    }

    /// Fails with [`StorageError::Corrupt`] if a listed segment is not among the sorted `bases`.
    pub(crate) fn check_present(&self, dir: &Path, bases: &[i64]) -> Result<(), StorageError> {
        let Some(base) = self.first_missing(bases) else { return Ok(()) };
        let (path, reason) = (dir.join(file_name(base, ".log")), "the segment is missing".to_owned());
        Err(StorageError::Corrupt { path, position: 0, reason })
    }

    /// Fails with [`StorageError::Corrupt`] if the segment is shorter than listed.
    pub(crate) fn check_size(&self, dir: &Path, base: i64, size_bytes: u64) -> Result<(), StorageError> {
        let Some(entry) = self.entry(base).filter(|entry| size_bytes < entry.size_bytes) else { return Ok(()) };
        let reason = format!("the segment is truncated: it had {} bytes", entry.size_bytes);
        Err(StorageError::Corrupt { path: dir.join(file_name(base, ".log")), position: size_bytes, reason })
    }

    /// Whether a segment's loaded indexes match the listed checksum. True if the manifest has no checksum for the
    /// segment at this size.
    pub(crate) fn matches_indexes(&self, segment: &Segment) -> bool {
        match self.entry(segment.base_offset()) {
            Some(entry) if entry.size_bytes > 0 && entry.size_bytes == segment.size() => {
                entry.index_checksum == index_checksum(segment)
            }
            _ => true,
        }
    }

    /// Rewrites the manifest file if log recovery found more `segments` than the manifest lists. A log with a single
    /// segment has no closed segment, so it is skipped.
    pub(crate) fn rewrite_if_incomplete(&self, disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>]) {
        if segments.len() > self.0.len().max(1) {
            write_flushed(disk, dir, segments);
        }
    }
}

/// Returns a checksum of the index contents whose corruption a log read would not detect: the segment's maximum
/// timestamp, which retention uses, and its aborted transactions.
fn index_checksum(segment: &Segment) -> u32 {
    segment.append_aborted_checksum(crc32c::crc32c(&segment.max_timestamp().max(-1).to_be_bytes()))
}

fn render(segments: &[Arc<Segment>], last: LastSegment) -> String {
    let row = |(index, segment): (usize, &Arc<Segment>)| {
        let base = segment.base_offset();
        if last == LastSegment::Active && index + 1 == segments.len() {
            return format!("{base} 0 0\n");
        }
        format!("{base} {} {}\n", segment.size(), index_checksum(segment))
    };
    let rows: String = segments.iter().enumerate().map(row).collect();
    format!("{}\n{rows}", crc32c::crc32c(rows.as_bytes()))
}

/// Whether the manifest file lists exactly these segments, and lists the last segment as sealed (no longer growing).
pub(crate) fn lists_as_sealed(disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>]) -> bool {
    let Ok(Some(stored)) = read_file(disk, &dir.join(FILE)) else { return false };
    render(segments, LastSegment::Sealed).as_bytes() == stored
}

/// Writes the manifest. A failure is ignored, because it only means fewer checks at the next start.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>], last: LastSegment) {
    let path = dir.join(FILE);
    let written =
        write_unflushed(disk, &path, render(segments, last).as_bytes()).map_err(StorageError::io("write", &path));
    if let Err(error) = written {
        debug!(%error, "cannot write the segment manifest");
    }
}

/// Like `write`, but durable. Without a manifest, a missing first segment passes for retention, and the other replicas follow
/// if this one is elected. After a power loss, an unflushed file may also have the blocks of an earlier manifest.
pub(crate) fn write_flushed(disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>]) {
    let (path, text) = (dir.join(FILE), render(segments, LastSegment::Active));
    let written = replace_without_dir_sync(disk, &path, |out| out.write_all(text.as_bytes()));
    if let Err(error) = written.and_then(|()| disk.sync_dir(dir)) {
        debug!(path = %path.display(), %error, "cannot write the segment manifest");
    }
}

/// Removes the manifest durably. This needs no free space, so retention still works on a full disk.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    match removal::remove_existing_file(disk, &path, Deletion::NoRecords { path: &path }) {
        Ok(()) => disk.sync_dir(dir).map_err(StorageError::io("flush", dir)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StorageError::io("remove", &path)(error)),
    }
}
