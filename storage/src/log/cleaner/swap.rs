//! Crash-safe replacement of segments by their compacted version: a crash leaves either the old data or the new.
//!
//! The protocol is Apache Kafka's, so Ottla and Kafka can each finish a swap that the other started. A new segment has
//! the suffix `.cleaned` until it is complete and durable. Renaming its data file to `.swap` is the commit point. The
//! old segments are then removed, oldest first, and the new segment gets its final name.
//!
//! At startup, `.cleaned` files are removed and the swap of each `.swap` file is completed. If compaction removed all
//! records of the last old segments, the new segment's end offset does not cover them, so those old segments can
//! survive a crash. They are unchanged and get compacted again.

use std::path::Path;
use std::sync::Arc;

use tracing::{info, warn};

use super::{CLEANED_SUFFIX, SWAP_SUFFIX};
use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::{remove_file, remove_records};
use crate::log::PartitionLog;
use crate::metadata_files::manifest::{LastSegment, Manifest};
use crate::mutex::lock;
use crate::segment::scan::scan;
use crate::segment::{Segment, file_name, parse_file_offset};
use crate::{Deletion, removal};

impl PartitionLog {
    /// Replaces `old` with `new`, which lacks records only `below` an offset. Returns false if `old` is no longer in the log or the log is closed. Readers that
    /// hold an old segment can keep reading it.
    pub(super) fn replace_segments(
        &self,
        old: &[Arc<Segment>],
        mut new: Segment,
        below: i64,
    ) -> Result<bool, StorageError> {
        let _writer = lock(&self.writer);
        let disk = &*self.shared.disk;
        let segments = self.segments();
        let Some(at) = index_of(old, &segments).filter(|_| self.check_open().is_ok()) else {
            new.discard(disk)?;
            return Ok(false);
        };
        let (start, end) = (segments[at].base_offset(), segments[at + old.len()].base_offset());
        let rewritten = Deletion::Rewritten { below, high_watermark: self.high_watermark().unwrap_or(i64::MAX) };
        let prepared = old.iter().try_for_each(|segment| segment.note_damage(segment.pin(disk))).and_then(|()| {
            removal::permit(&self.partition, rewritten)?;
            // The pass may never reach its own checkpoint.
            self.expect_gaps()?;
            Manifest::of(&segments, LastSegment::Active).releasing(start..end).save(disk, &self.dir)?;
            new.rename_indexes(disk, SWAP_SUFFIX)?;
            // This fsync is the last step whose failure can be rolled back. The next step renames the data file, and a
            // rename that reports failure may still have taken effect.
            disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))
        });
        if let Err(error) = prepared {
            old.iter().for_each(|segment| segment.unpin());
            new.discard_after_failure(disk);
            return Err(error);
        }
        // Until the swap completes, the files and the in-memory segment list disagree. If it fails midway, poison the
        // log, so that it rejects writes until a restart.
        self.swap_files(old, &mut new).inspect_err(|error| self.poison_after(error))?;
        let mut replaced = segments[..at].to_vec();
        replaced.push(Arc::new(new));
        replaced.extend_from_slice(&segments[at + old.len()..]);
        self.segment_seqlock.write(|| {
            self.publish_segments(replaced);
            self.trim_tail_cache(end);
        });
        self.update_manifest();
        for segment in old {
            if let Err(error) = self.delete_renamed_segment(segment) {
                warn!(
                    partition = %self.partition, %error,
                    "failed to delete the old files of a compacted segment; they will be removed at the next start"
                );
            }
        }
        Ok(true)
    }

    fn swap_files(&self, old: &[Arc<Segment>], new: &mut Segment) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let sync_dir = || disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir));
        new.rename_data(disk, SWAP_SUFFIX)?;
        sync_dir()?;
        for segment in old {
            segment.rename_for_deletion(disk)?;
        }
        new.rename_indexes(disk, "")?;
        new.rename_data(disk, "")?;
        sync_dir()
    }
}

/// Returns the index at which the segments `old` start in `segments`, if they are all still there and none of them is
/// the active segment.
fn index_of(old: &[Arc<Segment>], segments: &[Arc<Segment>]) -> Option<usize> {
    let first = old.first()?;
    let at = segments.iter().position(|segment| Arc::ptr_eq(segment, first))?;
    let current = segments.get(at..at + old.len())?;
    let same = current.iter().zip(old).all(|(current, old)| Arc::ptr_eq(current, old));
    (same && at + old.len() < segments.len()).then_some(at)
}

/// Completes the swaps that a crash left as `.swap` files. Returns the resulting directory listing.
pub(crate) fn finish_interrupted_swaps(
    disk: &dyn Disk,
    dir: &Path,
    names: Vec<(String, bool)>,
    now_ms: i64,
) -> Result<Vec<(String, bool)>, StorageError> {
    let bases_with_suffix = |suffix: &str| {
        let mut bases: Vec<i64> = names.iter().filter_map(|(name, _)| parse_file_offset(name, suffix)).collect();
        bases.sort_unstable();
        bases
    };
    let swaps = bases_with_suffix(&format!(".log{SWAP_SUFFIX}"));
    if swaps.is_empty() {
        return Ok(names);
    }
    // When Apache Kafka splits a segment into several, it renames the parts from `.cleaned` to `.swap` starting with
    // the last. A remaining `.cleaned` file therefore means that the `.swap` files at or after its offset belong to an
    // incomplete split.
    let first_incomplete = bases_with_suffix(&format!(".log{CLEANED_SUFFIX}")).first().copied().unwrap_or(i64::MAX);
    let sync_dir = || disk.sync_dir(dir).map_err(StorageError::io("flush", dir));
    for base in swaps.iter().copied().filter(|base| *base >= first_incomplete) {
        let path = &dir.join(file_name(base, ".log.swap"));
        remove_records(disk, path, Deletion::UnfinishedCopy { path })?;
    }
    sync_dir()?;
    let logs = bases_with_suffix(".log");
    for base in swaps.into_iter().filter(|base| *base < first_incomplete) {
        let end = swap_end_offset(disk, dir, base, now_ms)?;
        info!(log = %dir.display(), base, end, "completing an interrupted log compaction");
        for replaced in logs.iter().copied().filter(|other| (base..end.max(base + 1)).contains(other)) {
            let swapped = Deletion::Swapped { base: replaced, new_base: base, new_end: end };
            for suffix in [".index", ".timeindex", ".txnindex", ".log"] {
                remove_records(disk, &dir.join(file_name(replaced, suffix)), swapped)?;
            }
        }
        // The index files could belong to the old or the new segment, so remove them and let recovery rebuild them.
        for suffix in [".index", ".timeindex", ".txnindex"] {
            remove_file(disk, &dir.join(file_name(base, suffix)))?;
        }
        // The removals must be durable before the new data file gets its final name.
        sync_dir()?;
        let live = dir.join(file_name(base, ".log"));
        disk.rename(&dir.join(file_name(base, ".log.swap")), &live).map_err(StorageError::io("rename", &live))?;
        sync_dir()?;
    }
    disk.list(dir).map_err(StorageError::io("list", dir))
}

/// Returns the offset after the last batch of a `.swap` segment. The file was durable before it was renamed, so an
/// invalid batch is corruption.
fn swap_end_offset(disk: &dyn Disk, dir: &Path, base: i64, now_ms: i64) -> Result<i64, StorageError> {
    let path = dir.join(file_name(base, ".log.swap"));
    let file: Arc<dyn DiskFile> = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
    let length = file.len().map_err(StorageError::io("read", &path))?;
    let bounds = Segment::new(dir, base, 0, now_ms);
    let mut end = base;
    let scan_end = scan(&*file, &path, 0..length, true, |batch, _| {
        if batch.base_offset() < end || !bounds.can_hold(batch.last_offset()) {
            return Err(format!("offset {} is out of range for the segment", batch.base_offset()));
        }
        end = batch.next_offset();
        Ok(())
    })?;
    match scan_end.invalid {
        None => Ok(end),
        Some(reason) => Err(StorageError::Corrupt { path, position: scan_end.position, reason }),
    }
}
