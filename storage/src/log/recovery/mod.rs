//! Opens a log after a clean shutdown or a crash.
//!
//! Each segment is flushed before the next is created. The recovery point and the restart points
//! (`segment/restart_point.rs`) tell how far the active segment was flushed. Recovery scans it from the newest
//! restart point.
//!
//! An invalid batch beyond those points is truncated if it can be a torn write (`torn_tail.rs`). Any other invalid batch
//! is corruption: the log fails to open rather than lose acknowledged records. Recovered data is flushed before it is
//! served.
//!
//! The other replicas follow a leader's log start offset and copy its gaps. So a replicated log opens only if some file
//! accounts for the offsets that it lacks. Losing that evidence costs a repair, and never records.

mod committed_epoch;
mod diverged_copy;
mod epoch_outliers;
mod epoch_rebuild;
mod segment_loader;
pub(crate) mod torn_tail;

use std::path::Path;
use std::sync::Arc;

use tracing::warn;

use super::cleaner::finish_interrupted_swaps;
use crate::config::{LogConfig, SharedLimits};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::remove_file;
use crate::metadata_files::leader_epochs::{self, LeaderEpochs};
use crate::metadata_files::manifest::{self, Manifest};
use crate::metadata_files::{copied_gaps, deletion_marker};
use crate::producers::{
    ProducerStates, load_producers, remove_snapshots_beyond, remove_snapshots_except, snapshot_offsets, snapshot_path,
};
use crate::segment::{DELETED_SUFFIX, INDEX_SUFFIXES, Segment, parse_file_offset};
use committed_epoch::CommittedEpochCheck;
use epoch_outliers::EpochOutliers;
use epoch_rebuild::EpochRebuild;
use segment_loader::{RecoveredActiveSegment, SegmentLoader, resume};

/// Suffixes of files that a crash may leave half created or half removed.
pub(super) const LEFTOVER_SUFFIXES: [&str; 4] = [DELETED_SUFFIX, ".tmp", ".cleaned", ".swap"];

/// The checkpointed state of a log, known before it is opened.
#[derive(Clone, Copy)]
pub(crate) struct Checkpointed<'a> {
    /// Whether the directory was shut down cleanly.
    pub(crate) clean: bool,
    /// Whether the machine may have lost power since the log was last written.
    pub(crate) has_rebooted: bool,
    /// Records that a torn write is about to be removed, or that the last segment may be missing.
    pub(crate) before_truncation: &'a dyn Fn(),
    pub(crate) lower_high_watermark: &'a dyn Fn(i64) -> Result<(), StorageError>,
    pub(crate) high_watermark: i64,
    pub(crate) recovery_point: i64,
    pub(crate) log_start_offset: i64,
    /// The checksum of the leader epoch file, if the log directory's partition inventory has recorded it.
    pub(crate) epochs_checksum: Option<u32>,
    /// The log start offset that the inventory has recorded with that checksum.
    pub(crate) recorded_start_offset: Option<i64>,
    /// Whether a release that maintains segment manifests has written the log.
    pub(crate) expects_manifest: bool,
    pub(crate) is_replicated: bool,
}

impl Checkpointed<'_> {
    /// Returns the stored epochs if they match their checksum, and otherwise none and a rebuild from offset `first`.
    fn confirm_epochs(&self, stored: Option<LeaderEpochs>, first: i64) -> (LeaderEpochs, Option<EpochRebuild>) {
        let stored = match stored {
            Some(epochs) if self.epochs_checksum.is_none_or(|sum| sum == epochs.checksum()) => return (epochs, None),
            other => other.unwrap_or_default(),
        };
        let checksum = self.epochs_checksum.filter(|_| self.is_replicated);
        let confirmed_end = checksum.and_then(|checksum| stored.start_offset_after(checksum)).unwrap_or(0);
        (LeaderEpochs::default(), Some(EpochRebuild::new(stored, confirmed_end.min(self.recovery_point), first)))
    }

    /// Whether `epochs` are those whose checksum the inventory has, apart from further ones from offset `added_from` on. `None`
    /// if it has recorded no epochs.
    fn has_recorded_epochs(&self, epochs: &LeaderEpochs, added_from: i64) -> Option<bool> {
        let checksum = self.epochs_checksum.filter(|checksum| *checksum != 0)?;
        Some(checksum == epochs.checksum() || epochs.start_offset_after(checksum) >= Some(added_from))
    }

    /// Where the `stored` epochs start, if the inventory confirms them.
    fn confirmed_epochs_start(&self, stored: Option<&LeaderEpochs>) -> Option<i64> {
        stored.filter(|epochs| self.has_recorded_epochs(epochs, 0) == Some(true))?.start_offset()
    }

    /// The offset below which a replica has deleted its records, by the checkpoint or by the first epoch.
    fn deleted_end(&self, stored: Option<&LeaderEpochs>) -> Option<i64> {
        self.confirmed_epochs_start(stored).max(Some(self.log_start_offset)).filter(|_| self.is_replicated)
    }

    /// Corrects a log start offset that contradicts both the inventory and the epochs, which are saved before a deletion is
    /// acknowledged. Its checkpoint may be lost, or be from before the log was reset or its topic was created again. Neither
    /// of the two suffices: the inventory may be outdated too, and records may have no epoch.
    fn correct_start(&mut self, dir: &Path, stored: Option<&LeaderEpochs>, first: Option<i64>) {
        let Some((epochs_start, recorded)) = self.confirmed_epochs_start(stored).zip(self.recorded_start_offset) else {
            return;
        };
        let (low, high) = (epochs_start.min(recorded), epochs_start.max(recorded));
        // On a full disk, segments are deleted before the epochs are saved.
        if first.is_none_or(|first| first > high) {
            return;
        }
        if self.log_start_offset > high {
            warn!(
                log = %dir.display(), checkpoint = self.log_start_offset, start = high,
                "ignoring a log start offset that no finished deletion has set; if it was meant, delete the records again"
            );
        }
        self.log_start_offset = self.log_start_offset.clamp(low, high);
    }

    /// Whether the manifest should list the segment at `base`, and does not. Nothing then confirms the indexes, by whose
    /// timestamps records expire.
    fn is_unlisted(&self, base: i64, manifest: &Manifest) -> bool {
        self.expects_manifest && !manifest.reaches(base)
    }

    /// Reports a possible loss if the last producer snapshot is beyond `end`, since it follows the flush of its batches. So does
    /// the snapshot of a roll at `end` without a manifest, which alone would show that the next segment is missing.
    fn check_last_snapshot(
        &self,
        loader: &SegmentLoader<'_>,
        last_snapshot: Option<i64>,
        end: i64,
        reread_bytes: u64,
    ) -> Result<(), StorageError> {
        let is_of_roll = || -> Result<bool, StorageError> {
            let (mut producers, path) = (ProducerStates::new(0), snapshot_path(loader.dir, end));
            Ok(producers.load_with_restart_point(loader.disk, &path)?.is_none()
                && producers.load(loader.disk, &path)?)
        };
        let may_have_rolled = last_snapshot == Some(end) && loader.manifest.is_empty() && reread_bytes > 0;
        if self.is_replicated && (last_snapshot > Some(end) || may_have_rolled && is_of_roll()?) {
            (self.before_truncation)();
        }
        Ok(())
    }

    /// Checks that a log without segments had no records. `is_unclear` says that a file which would show them is damaged.
    fn check_empty(&self, dir: &Path, epochs: Option<&LeaderEpochs>, is_unclear: bool) -> Result<(), StorageError> {
        // The epochs are saved after the first segment is created, and cleared before the last one is removed. Earlier
        // releases cleared them afterwards, when they reset a follower's log.
        let had_epochs = epochs.is_some_and(|epochs| epochs.starts_before(i64::MAX));
        if had_epochs && !self.is_replicated || self.recovery_point > self.log_start_offset.max(0) {
            let reason = "its segments are missing".to_owned();
            return Err(StorageError::Corrupt { path: dir.to_owned(), position: 0, reason });
        }
        // The checksum of no epochs is 0. The inventory may describe an earlier log, so it only casts doubt.
        let has_checksum = self.epochs_checksum.is_some_and(|checksum| checksum != 0);
        if self.is_replicated && (had_epochs || has_checksum || is_unclear) {
            (self.before_truncation)();
        }
        Ok(())
    }

    /// Checks that a wrong base offset in the last batch does not hide the loss of a later segment, by making the log `end`
    /// at its recovery point. [`crate::PartitionLog`] takes that as a confirmation of the batch's offsets.
    fn check_end(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        segments: &[Arc<Segment>],
        end: i64,
        manifest: &Manifest,
    ) -> Result<(), StorageError> {
        let is_suspect = |active: &&Arc<Segment>| {
            self.is_replicated && end == self.recovery_point && self.is_unlisted(active.base_offset(), manifest)
        };
        let Some(active) = segments.last().filter(is_suspect) else { return Ok(()) };
        // A restore ends a log with an empty batch after a gap.
        let gap = active.gap_before_last_batch(disk)?.filter(|(_, last)| last.record_count > 0);
        let Some((offset, last)) = gap else { return Ok(()) };
        // A log gets its manifest when it rolls, and an earlier release has copied gaps without recording that.
        let has_rolled =
            segments.len() > 1 || snapshot_offsets(disk, dir)?.iter().any(|at| (offset + 1..end).contains(at));
        if !has_rolled || copied_gaps::read(disk, dir)? >= last.base_offset {
            return Ok(());
        }
        let reason = format!("offset {offset} is missing, and no intact segment-manifest accounts for that");
        Err(StorageError::Corrupt { path: active.path().to_owned(), position: last.position, reason })
    }

    fn warn_without_manifest(&self, dir: &Path, config: &LogConfig, bases: &[i64], manifest: &Manifest) {
        if config.compact && !self.is_replicated && bases.len() > 2 && self.is_unlisted(bases[0], manifest) {
            warn!(
                log = %dir.display(),
                "segment-manifest is missing, so a lost segment would pass for compaction; if files were deleted, restore them"
            );
        }
    }

    /// Checks that the records before the `first` segment were deleted on purpose.
    fn check_start(&self, disk: &dyn Disk, dir: &Path, first: i64, manifest: &Manifest) -> Result<(), StorageError> {
        // Kafka and all releases cut the leader epochs before they remove a segment, unless the disk is full.
        if first <= self.log_start_offset || manifest.reaches(first) || deletion_marker::exists(disk, dir, first)? {
            return Ok(());
        }
        // An only replica cannot be fetched again, so a mere doubt does not take it offline.
        let is_suspect = match LeaderEpochs::open(disk, dir)? {
            Some(epochs) => epochs.starts_before(first) && (self.is_replicated || self.expects_manifest),
            None => self.is_replicated,
        };
        if !is_suspect {
            return Ok(());
        }
        let reason = format!("its segments before offset {first} are missing");
        Err(StorageError::Corrupt { path: dir.to_owned(), position: 0, reason })
    }
}

/// The state recovered when a log is opened.
pub(crate) struct RecoveredLog {
    pub(crate) segments: Vec<Arc<Segment>>,
    pub(crate) log_start_offset: i64,
    pub(crate) log_end_offset: i64,
    pub(crate) epochs: LeaderEpochs,
    pub(crate) producers: ProducerStates,
    pub(crate) has_dir: bool,
    pub(crate) copied_gaps_end: i64,
    /// Bytes that recovery had to read because they follow the last restart point (a position from which recovery can
    /// resume).
    pub(crate) reread_bytes: u64,
    /// Whether the active segment's indexes and the final producer snapshot are intact, as a clean shutdown left them.
    pub(crate) is_sealed: bool,
}

impl RecoveredLog {
    fn empty(start: i64, limits: &SharedLimits, has_dir: bool) -> RecoveredLog {
        RecoveredLog {
            segments: Vec::new(),
            log_start_offset: start,
            log_end_offset: start,
            epochs: LeaderEpochs::default(),
            producers: ProducerStates::new(limits.producers_per_log),
            has_dir,
            copied_gaps_end: 0,
            reread_bytes: 0,
            is_sealed: false,
        }
    }
}

/// Opens the log in `dir`, which may not exist yet.
pub(crate) fn open(
    disk: &dyn Disk,
    dir: &Path,
    config: &LogConfig,
    limits: &SharedLimits,
    mut checkpointed: Checkpointed<'_>,
    now_ms: i64,
) -> Result<RecoveredLog, StorageError> {
    let Some(names) = list_durably(disk, dir, checkpointed.clean)? else {
        return Ok(RecoveredLog::empty(checkpointed.log_start_offset.max(0), limits, false));
    };
    let names = finish_interrupted_swaps(disk, dir, names, now_ms)?;
    let last_snapshot = names.iter().filter_map(|(name, _)| parse_file_offset(name, ".snapshot")).max();
    let [has_manifest, has_epochs] =
        [manifest::FILE, leader_epochs::FILE].map(|file| names.iter().any(|(name, _)| name == file));
    let bases = segment_bases(disk, dir, names)?;
    let manifest = &Manifest::read(disk, dir)?;
    manifest.check_bases(dir, &bases)?;
    let stored_epochs = LeaderEpochs::open(disk, dir)?;
    checkpointed.correct_start(dir, stored_epochs.as_ref(), bases.first().copied());
    let start = checkpointed.log_start_offset.max(0);
    let (Some(first), Some(active)) = (bases.first().copied(), bases.last()) else {
        // An intact manifest would have failed the check above.
        checkpointed.check_empty(dir, stored_epochs.as_ref(), has_manifest || has_epochs && stored_epochs.is_none())?;
        return open_empty(disk, dir, stored_epochs, RecoveredLog::empty(start, limits, true));
    };
    checkpointed.check_start(disk, dir, first, manifest)?;
    checkpointed.warn_without_manifest(dir, config, &bases, manifest);
    let committed_epoch_check = CommittedEpochCheck::new(checkpointed, stored_epochs.as_ref());
    let deleted_end = checkpointed.deleted_end(stored_epochs.as_ref());
    let (mut epochs, epoch_rebuild) = checkpointed.confirm_epochs(stored_epochs, first);
    let Checkpointed { recovery_point, has_rebooted, before_truncation, .. } = checkpointed;
    // An epoch is saved before its first batch is flushed. A batch that contradicts that is left to the scrubber.
    let are_epochs_confirmed =
        epoch_rebuild.is_none() && checkpointed.is_replicated && checkpointed.epochs_checksum.is_some();
    let epoch_outliers = checkpointed.is_replicated.then(EpochOutliers::default);
    let loader = SegmentLoader {
        disk,
        dir,
        config,
        limits,
        manifest,
        now_ms,
        next_base: None,
        forbids_gap: false,
        recovery_point,
        epoch_rebuild: epoch_rebuild.as_ref(),
        epoch_outliers: epoch_outliers.as_ref(),
        committed_epoch_check: committed_epoch_check.as_ref(),
        confirmed_epochs_end: if are_epochs_confirmed { recovery_point } else { 0 },
        is_replicated: checkpointed.is_replicated,
        has_rebooted,
        before_truncation,
    };
    let mut segments = open_closed(&loader, &checkpointed, &bases, &mut epochs)?;
    let (end, producers, reread_bytes, is_sealed) =
        open_active(&loader, &checkpointed, *active, &mut segments, &mut epochs)?;
    checkpointed.check_end(disk, dir, &segments, end, manifest)?;
    checkpointed.check_last_epoch(disk, &segments, &epochs, end)?;
    checkpointed.check_last_snapshot(&loader, last_snapshot, end, reread_bytes)?;
    if end < start {
        let reset = open_empty(disk, dir, Some(epochs), RecoveredLog::empty(start, limits, true))?;
        return reset_to_start_offset(disk, dir, &segments, now_ms, reset);
    }
    checkpointed.finish_epochs(&loader, &mut epochs, deleted_end, first..end)?;
    if last_snapshot > Some(end) {
        remove_snapshots_beyond(disk, dir, end)?;
    }
    manifest.rewrite_if_incomplete(disk, dir, &segments);
    Ok(RecoveredLog {
        segments,
        log_start_offset: start.max(first),
        log_end_offset: end,
        epochs,
        producers,
        has_dir: true,
        copied_gaps_end: copied_gaps::read(disk, dir)?,
        reread_bytes,
        is_sealed,
    })
}

/// Lists the files in `dir`, if it exists.
fn list_durably(disk: &dyn Disk, dir: &Path, is_clean: bool) -> Result<Option<Vec<(String, bool)>>, StorageError> {
    let names = match disk.list(dir) {
        Ok(names) => names,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StorageError::io("list", dir)(error)),
    };
    if !is_clean {
        // The previous process may have been killed after creating the files but before fsyncing the directory.
        disk.sync_dir(dir).map_err(StorageError::io("flush", dir))?;
    }
    Ok(Some(names))
}

/// Opens the active segment and adds it to `segments`. Returns the log end offset, the producer state, and the values of
/// [`RecoveredLog::reread_bytes`] and [`RecoveredLog::is_sealed`].
fn open_active(
    loader: &SegmentLoader<'_>,
    checkpointed: &Checkpointed<'_>,
    base: i64,
    segments: &mut Vec<Arc<Segment>>,
    epochs: &mut LeaderEpochs,
) -> Result<(i64, ProducerStates, u64, bool), StorageError> {
    let is_clean = checkpointed.clean && !checkpointed.is_unlisted(base, loader.manifest);
    let trusted = if loader.epoch_rebuild.is_none() && is_clean { loader.open_trusted(base)? } else { None };
    // A copy of the directory from before the shutdown can have all records, but not the index entries that were in memory.
    let trusted = trusted.filter(|(segment, _)| !checkpointed.expects_manifest || loader.manifest.has_size_of(segment));
    let Some((segment, end)) = trusted else {
        let recovered = recover_active(loader, base, segments, epochs)?;
        segments.push(Arc::new(recovered.segment));
        return Ok((recovered.end, recovered.producers, recovered.read_bytes, false));
    };
    segments.push(segment);
    let (producers, has_final_snapshot) = producers_after_clean_shutdown(loader, segments, end)?;
    Ok((end, producers, 0, has_final_snapshot))
}

/// Loads the producer state of a cleanly closed log. Also returns whether the snapshot at offset `end` was intact.
fn producers_after_clean_shutdown(
    loader: &SegmentLoader<'_>,
    segments: &[Arc<Segment>],
    end: i64,
) -> Result<(ProducerStates, bool), StorageError> {
    let mut producers = ProducerStates::new(loader.limits.producers_per_log);
    if producers.load(loader.disk, &snapshot_path(loader.dir, end))? {
        return Ok((producers, true));
    }
    // After a clean shutdown, a missing producer snapshot normally means that there were no producers. But if the log
    // has a segment manifest or other snapshots, the snapshot was lost, so rebuild the producer state.
    if !loader.manifest.is_empty() || !snapshot_offsets(loader.disk, loader.dir)?.is_empty() {
        load_producers(loader.disk, loader.dir, segments, end, loader.now_ms, &mut producers)?;
    }
    Ok((producers, false))
}

/// Clears the leader epochs and producer snapshots of an empty log, which would otherwise apply to future records. The
/// snapshot at its start is loaded, because it is the only account of the earlier batches in tiered storage.
fn open_empty(
    disk: &dyn Disk,
    dir: &Path,
    stored_epochs: Option<LeaderEpochs>,
    mut log: RecoveredLog,
) -> Result<RecoveredLog, StorageError> {
    log.epochs = stored_epochs.unwrap_or_default();
    log.epochs.truncate_from_end(i64::MIN);
    log.epochs.save(disk, dir)?;
    remove_snapshots_except(disk, dir, Some(log.log_start_offset))?;
    log.producers.load(disk, &snapshot_path(dir, log.log_start_offset))?;
    Ok(log)
}

/// Opens all segments but the last, rebuilding their indexes unless they can be trusted.
fn open_closed(
    loader: &SegmentLoader<'_>,
    checkpointed: &Checkpointed<'_>,
    bases: &[i64],
    epochs: &mut LeaderEpochs,
) -> Result<Vec<Arc<Segment>>, StorageError> {
    let mut segments = Vec::with_capacity(bases.len());
    for (base, next) in bases.iter().zip(&bases[1..]) {
        let is_unlisted = checkpointed.is_unlisted(*next, loader.manifest);
        let forbids_gap = is_unlisted && checkpointed.is_replicated && *next > checkpointed.log_start_offset;
        let loader = SegmentLoader { next_base: Some(*next), forbids_gap, ..*loader };
        let is_flushed = checkpointed.clean || *next <= checkpointed.recovery_point;
        // A segment that was about to be deleted from a full disk may have incomplete indexes.
        let is_trusted =
            loader.epoch_rebuild.is_none() && is_flushed && !is_unlisted && !loader.manifest.starts_after(*base);
        if is_trusted && let Some((segment, _)) = loader.open_trusted(*base)? {
            segments.push(segment);
        } else {
            segments.push(loader.rebuild(*base, epochs, &segments)?);
        }
    }
    Ok(segments)
}

/// Recovers the active segment, starting at the last position known to be intact.
fn recover_active(
    loader: &SegmentLoader<'_>,
    base: i64,
    older: &[Arc<Segment>],
    epochs: &mut LeaderEpochs,
) -> Result<RecoveredActiveSegment, StorageError> {
    let (disk, dir) = (loader.disk, loader.dir);
    let (length, _) = loader.stat(base)?;
    let fresh = || (Segment::new(dir, base, 0, loader.now_ms), ProducerStates::new(loader.limits.producers_per_log));
    let (mut resumed, flushed) = resume(disk, dir, fresh, length, &snapshot_offsets(disk, dir)?)?;
    if loader.epoch_rebuild.is_some() {
        // Scan the segment from its start instead of resuming from a saved position, because rebuilding the leader
        // epochs requires reading every batch.
        resumed = None;
    }
    let mut producers = ProducerStates::new(loader.limits.producers_per_log);
    if resumed.is_none() {
        load_producers(disk, dir, older, base, loader.now_ms, &mut producers)?;
    }
    let loader = SegmentLoader { recovery_point: loader.recovery_point.max(flushed), ..*loader };
    loader.recover_active(base, epochs, resumed, producers)
}

/// Resets the log to its start offset, so that offsets are not reused. Used when a crash lost the end of the log and
/// all surviving records are below the log start offset.
fn reset_to_start_offset(
    disk: &dyn Disk,
    dir: &Path,
    segments: &[Arc<Segment>],
    now_ms: i64,
    mut reset: RecoveredLog,
) -> Result<RecoveredLog, StorageError> {
    let start = reset.log_start_offset;
    warn!(log = %dir.display(), start, "log reset to its start offset: all its records were deleted before the crash");
    manifest::remove(disk, dir)?;
    for segment in segments {
        segment.rename_for_deletion(disk)?;
    }
    reset.segments = vec![Arc::new(Segment::create(disk, dir, start, now_ms)?)];
    disk.sync_dir(dir).map_err(StorageError::io("flush", dir))?;
    segments.iter().try_for_each(|segment| segment.remove_deleted_files(disk))?;
    Ok(reset)
}

/// Returns the segments' base offsets in ascending order, and removes files left over from a crash.
fn segment_bases(disk: &dyn Disk, dir: &Path, names: Vec<(String, bool)>) -> Result<Vec<i64>, StorageError> {
    let mut bases = Vec::new();
    let mut index_files = Vec::new();
    for (name, is_dir) in names {
        if is_dir {
            continue;
        }
        if LEFTOVER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
            remove_file(disk, &dir.join(&name))?;
        } else if let Some(base) = parse_file_offset(&name, ".log") {
            bases.push(base);
        } else if let Some(base) = INDEX_SUFFIXES.iter().find_map(|suffix| parse_file_offset(&name, suffix)) {
            index_files.push((base, name));
        }
    }
    bases.sort_unstable();
    for (base, name) in index_files {
        if bases.binary_search(&base).is_err() {
            remove_file(disk, &dir.join(&name))?;
        }
    }
    Ok(bases)
}
