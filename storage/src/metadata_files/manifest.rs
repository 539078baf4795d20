//! The segment manifest: the segments that a partition directory must contain.
//!
//! Retention removes the first segments and compaction leaves gaps, so the segment files alone cannot show that one of
//! them is missing or truncated. The manifest lists only durable data, and is replaced durably before the log itself
//! removes or shortens a segment. A replica that has lost it must show otherwise that it is whole (`log/recovery/`).

use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use tracing::{debug, warn};

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_file, write_unflushed};
use crate::segment::{Segment, file_name};
use crate::{Deletion, removal};

pub(crate) const FILE: &str = "segment-manifest";
const CHECKSUM_DIGITS: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ManifestEntry {
    base_offset: i64,
    /// The size of the segment's data file; 0 for a segment that is still being written. The last one may have grown since.
    size_bytes: u64,
    /// The [`index_checksum`] of the segment, computed when its data file was `size_bytes` long.
    index_checksum: u32,
}

impl ManifestEntry {
    fn of_any_size(base_offset: i64) -> ManifestEntry {
        ManifestEntry { base_offset, size_bytes: 0, index_checksum: 0 }
    }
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

    /// Lists `segments` as they are now.
    pub(crate) fn of(segments: &[Arc<Segment>], last: LastSegment) -> Manifest {
        let entry = |(index, segment): (usize, &Arc<Segment>)| {
            let base_offset = segment.base_offset();
            if last == LastSegment::Active && index + 1 == segments.len() {
                return ManifestEntry::of_any_size(base_offset);
            }
            ManifestEntry { base_offset, size_bytes: segment.size(), index_checksum: index_checksum(segment) }
        };
        Manifest(segments.iter().enumerate().map(entry).collect())
    }

    /// Lists segments whose sizes are unknown.
    pub(crate) fn of_bases(bases: impl IntoIterator<Item = i64>) -> Manifest {
        Manifest(bases.into_iter().map(ManifestEntry::of_any_size).collect())
    }

    /// Lets the segment at `offsets.start` shrink, and the others in `offsets` disappear.
    pub(crate) fn releasing(mut self, offsets: Range<i64>) -> Manifest {
        self.0.retain(|entry| entry.base_offset == offsets.start || !offsets.contains(&entry.base_offset));
        if let Some(first) = self.0.iter_mut().find(|entry| entry.base_offset == offsets.start) {
            *first = ManifestEntry::of_any_size(offsets.start);
        }
        self
    }

    /// Whether the manifest would show that a segment before `base_offset` is missing.
    pub(crate) fn reaches(&self, base_offset: i64) -> bool {
        self.0.last().is_some_and(|last| last.base_offset >= base_offset)
    }

    pub(crate) fn starts_after(&self, base_offset: i64) -> bool {
        self.0.first().is_some_and(|first| first.base_offset > base_offset)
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

    /// The first of the sorted `bases` that lies within a listed, closed segment, where it would hide that one's records.
    fn first_stale(&self, bases: &[i64]) -> Option<i64> {
        // While compaction merges segments, only the first is listed, and without a size.
        let is_closed = |base: i64| self.entry(base).is_some_and(|entry| entry.size_bytes > 0);
        let is_stale = |pair: &&[i64]| is_closed(pair[0]) && self.reaches(pair[1]) && self.entry(pair[1]).is_none();
        bases.windows(2).find(is_stale).map(|pair| pair[1])
    }

    /// Fails with [`StorageError::Corrupt`] if the sorted `bases` lack a listed segment, or have a stale one.
    pub(crate) fn check_bases(&self, dir: &Path, bases: &[i64]) -> Result<(), StorageError> {
        let (base, reason) = match (self.first_missing(bases), self.first_stale(bases)) {
            (Some(base), _) => (base, "the segment is missing"),
            (_, Some(base)) => (base, "compaction has merged this segment into an earlier one; move it away"),
            (None, None) => return Ok(()),
        };
        Err(StorageError::Corrupt { path: dir.join(file_name(base, ".log")), position: 0, reason: reason.to_owned() })
    }

    /// Fails with [`StorageError::Corrupt`] if the segment is shorter than listed, or has grown since the log rolled. A copy
    /// from before a compaction is longer, but lacks the records of the segments that were merged into this one.
    pub(crate) fn check_size(&self, dir: &Path, base: i64, size_bytes: u64) -> Result<(), StorageError> {
        let listed_bytes = self.entry(base).map_or(0, |entry| entry.size_bytes);
        let reason = if size_bytes < listed_bytes {
            format!("the segment is truncated: it had {listed_bytes} bytes")
        } else if size_bytes > listed_bytes && listed_bytes > 0 && self.reaches(base + 1) {
            format!("the segment was replaced: it had {listed_bytes} bytes")
        } else {
            return Ok(());
        };
        Err(StorageError::Corrupt { path: dir.join(file_name(base, ".log")), position: size_bytes, reason })
    }

    /// Whether the segment is listed with its current size, as it is after a clean shutdown.
    pub(crate) fn has_size_of(&self, segment: &Segment) -> bool {
        self.entry(segment.base_offset()).is_some_and(|entry| entry.size_bytes == segment.size())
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

    /// Rewrites the manifest file if it lacks some of the `segments` that log recovery found, or their sizes.
    pub(crate) fn rewrite_if_incomplete(&self, disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>]) {
        let mut closed = self.0.iter().zip(segments).rev().skip(1);
        if segments.len() > self.0.len() || closed.any(|(entry, segment)| entry.size_bytes < segment.size()) {
            update(disk, dir, segments);
        }
    }

    /// A log whose only segment starts at offset 0 can lose only its end, which the recovery point shows, or the whole
    /// segment, which the leader epochs show.
    fn is_needed(&self) -> bool {
        self.reaches(1)
    }

    /// Pads the last row with spaces, so that the text has at least `min_bytes`.
    fn render(&self, min_bytes: usize) -> String {
        let row =
            |entry: &ManifestEntry| format!("{} {} {}", entry.base_offset, entry.size_bytes, entry.index_checksum);
        let rows = self.0.iter().map(row).collect::<Vec<_>>().join("\n");
        let padding = " ".repeat(min_bytes.saturating_sub(CHECKSUM_DIGITS + rows.len() + 2));
        let rows = format!("{rows}{padding}\n");
        format!("{:0CHECKSUM_DIGITS$}\n{rows}", crc32c::crc32c(rows.as_bytes()))
    }

    /// Replaces the file atomically and durably.
    pub(crate) fn save(&self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let path = dir.join(FILE);
        write_file(disk, &path, self.render(0).as_bytes()).map_err(StorageError::io("write", &path))
    }

    /// Like [`Manifest::save`], for a manifest that lists less than the file. It works on a full disk, so that segments can
    /// still be removed: it overwrites the file, or removes it if the file system copies on write.
    pub(crate) fn save_or_remove(&self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        if !self.is_needed() {
            return remove(disk, dir);
        }
        match self.save(disk, dir) {
            Err(error) if error.is_disk_full() => self.overwrite(disk, dir).or_else(|_| remove(disk, dir)),
            saved => saved,
        }
    }

    /// A torn write makes the manifest count as missing.
    fn overwrite(&self, disk: &dyn Disk, dir: &Path) -> std::io::Result<()> {
        let file = disk.open(&dir.join(FILE), false)?;
        file.write_at(self.render(file.len()? as usize).as_bytes(), 0)?;
        file.sync()?;
        // An earlier replacement of the file may not be durable yet.
        disk.sync_dir(dir)
    }
}

/// Returns a checksum of the index contents whose corruption a log read would not detect: the segment's maximum
/// timestamp, which retention uses, and its aborted transactions.
fn index_checksum(segment: &Segment) -> u32 {
    segment.append_aborted_checksum(crc32c::crc32c(&segment.max_timestamp().max(-1).to_be_bytes()))
}

/// Whether the manifest file lists exactly these segments, and lists the last segment as sealed (no longer growing).
pub(crate) fn lists_as_sealed(disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>]) -> bool {
    Manifest::read(disk, dir).is_ok_and(|stored| stored == Manifest::of(segments, LastSegment::Sealed))
}

/// Lists the segments of a log that is being closed. Unless it `flushes`, a power loss can destroy the manifest until the
/// caller has flushed the file system.
pub(crate) fn seal(disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>], flushes: bool) {
    let (path, manifest) = (dir.join(FILE), Manifest::of(segments, LastSegment::Sealed));
    let write = if flushes && manifest.is_needed() { write_file } else { write_unflushed };
    if let Err(error) = write(disk, &path, manifest.render(0).as_bytes()) {
        debug!(path = %path.display(), %error, "cannot add the last segment's size to the segment manifest");
    }
}

/// Adds to the manifest durably. After a failure, the earlier manifest is still valid.
pub(crate) fn update(disk: &dyn Disk, dir: &Path, segments: &[Arc<Segment>]) {
    let manifest = Manifest::of(segments, LastSegment::Active);
    if manifest.is_needed()
        && let Err(error) = manifest.save(disk, dir)
    {
        warn!(%error, "failed to update the segment manifest; the next start may take longer; check the disk's free space");
    }
}

/// Removes the manifest durably.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(FILE);
    match removal::remove_existing_file(disk, &path, Deletion::NoRecords { path: &path }) {
        Ok(()) => disk.sync_dir(dir).map_err(StorageError::io("flush", dir)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StorageError::io("remove", &path)(error)),
    }
}
