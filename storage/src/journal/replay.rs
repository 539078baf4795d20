//! Replays the journal into the segments after a crash, before any log is opened.
//!
//! Replay writes each entry to its position in its segment, flushes the segments and raises their recovery points. Log
//! recovery then reports anything that is still missing as corruption. Replay can be repeated until the journal is
//! discarded.
//!
//! An invalid frame is normally the end of the journal. But if a later commit follows the invalid frame, or the header
//! shows that the journal cannot end there (`ring_end.rs`), the journal is damaged and any log may lack acknowledged records.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::Uuid;
use protocol::records::{Batch, batches};
use tracing::{info, warn};

use super::file::JournalFile;
use super::frame::{self, BLOCK_BYTES, Destination, FRAME_MAX_BYTES, FrameId};
use super::{FILE_NAME, remove_files};
use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::metadata_files::checkpoint::Checkpoints;
use crate::metadata_files::partition_metadata;
use crate::segment::file_name;
use crate::segment::intact_batches::segment_bases;
use crate::topic_partition::TopicPartition;
use crate::{format_version, parallel_io};

/// After an invalid frame, replay searches this many bytes for a later valid frame.
const SEARCH_BYTES: u64 = 4 * FRAME_MAX_BYTES as u64;
/// The number of logs per thread when replay flushes them in parallel. Replay uses more threads than a checkpoint does,
/// because nothing else uses the disk yet.
const LOGS_PER_FLUSH_THREAD: usize = 4;

/// The state in which replay found the journal.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum JournalState {
    /// The directory has no journal, and needs none.
    Absent,
    /// The segments now have all acknowledged records.
    Replayed,
    /// Like `Replayed`, but the last commit is invalid. It was probably in progress when the power failed, but may have
    /// been damaged since.
    Torn,
    /// Acknowledged records may be missing from any log, for the given reason.
    Damaged(String),
}

/// Replays the journal of the log directory `dir`. Afterwards, remove the journal with [`discard`] before opening a log.
pub(crate) fn replay(disk: &dyn Disk, dir: &Path, checkpoints: &Checkpoints) -> Result<JournalState, StorageError> {
    let path = dir.join(FILE_NAME);
    let (exists, journal) = open(disk, &path)?;
    let Some(journal) = journal else {
        let format_path = dir.join(format_version::FILE_NAME);
        let is_needed = format_version::has_journal(disk, dir).map_err(StorageError::io("read", &format_path))?;
        return Ok(match (is_needed, exists) {
            (true, true) => JournalState::Damaged("its header is corrupt".to_owned()),
            (true, false) => JournalState::Damaged("the file is missing".to_owned()),
            // A crash interrupted the journal's creation, so there is nothing to replay.
            (false, true) => JournalState::Replayed,
            (false, false) => JournalState::Absent,
        });
    };
    let mut replay = Replay { disk, dir, checkpoints, logs: BTreeMap::new(), conflict: None };
    let ReadOutcome { mut damage, is_torn } =
        read_entries(&journal, &path, |destination, batches| replay.apply(destination, batches))?;
    let is_same_boot = disk.boot_id().is_some_and(|boot_id| boot_id.as_bytes() == journal.header.boot_id);
    let logs: Vec<_> = replay.logs.iter().filter_map(|(partition, log)| Some((partition, log.as_ref()?))).collect();
    parallel_io::try_for_each(&logs, LOGS_PER_FLUSH_THREAD, |(_, log)| log.sync())?;
    if let Some(reason) = damage.take_if(|_| is_same_boot) {
        // The machine has not rebooted, so the records of the damaged frames are still in the page cache. Do not raise
        // the recovery points, so that log recovery flushes those records.
        warn!(
            journal = %path.display(), reason,
            "the journal is damaged, but the page cache still has its records; check the disk"
        );
    } else {
        logs.iter().for_each(|(partition, log)| checkpoints.raise_recovery_point(partition, log.end_offset));
        match checkpoints.save(disk) {
            // A full disk is not an error here: discarding the journal frees space, and the next checkpoint writes the
            // recovery points.
            Err(StorageError::Io { source, .. }) if source.kind() == ErrorKind::StorageFull => {}
            saved => saved?,
        }
    }
    let bytes: u64 = logs.iter().map(|(_, log)| log.written_bytes).sum();
    if bytes > 0 {
        info!(journal = %path.display(), bytes, "journal replayed after an unclean shutdown");
    }
    let intact = if is_torn && !is_same_boot { JournalState::Torn } else { JournalState::Replayed };
    Ok(damage.or(replay.conflict).map_or(intact, JournalState::Damaged))
}

/// Removes a journal that was replayed.
pub(crate) fn discard(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(FILE_NAME);
    // Clear the entries before `remove_files` turns format 3 into format 2, which lets releases without a
    // journal open it. Otherwise a crash could leave the lower version next to a journal with entries, and such a
    // release could then truncate the logs that those entries belong to.
    if let (_, Some(journal)) = open(disk, &path)? {
        journal.clear(&path).map_err(StorageError::io("write", &path))?;
    }
    remove_files(disk, dir)
}

/// Calls `visit` with each entry that replay would consider, and changes nothing.
pub(crate) fn visit_entries(
    disk: &dyn Disk,
    dir: &Path,
    mut visit: impl FnMut(&Destination<'_>, &[u8]),
) -> Result<(), StorageError> {
    let path = dir.join(FILE_NAME);
    let (_, Some(journal)) = open(disk, &path)? else { return Ok(()) };
    let visit = |destination: &Destination<'_>, batches: &[u8]| {
        visit(destination, batches);
        Ok(())
    };
    read_entries(&journal, &path, visit).map(drop)
}

/// Returns the offset after the last of an entry's batches.
pub(crate) fn end_offset(entry: &[u8]) -> i64 {
    batches(entry).map_while(Result::ok).last().map_or(0, |last| last.next_offset())
}

/// Returns whether the file exists, and the journal if its header is valid.
fn open(disk: &dyn Disk, path: &Path) -> Result<(bool, Option<JournalFile>), StorageError> {
    match disk.open(path, false) {
        Ok(file) => Ok((true, JournalFile::open(file).map_err(StorageError::io("read", path))?)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok((false, None)),
        Err(error) => Err(StorageError::io("open", path)(error)),
    }
}

struct ReadOutcome {
    damage: Option<String>,
    /// Whether a part of the last commit is invalid.
    is_torn: bool,
}

/// Calls `visit` with the entries of all valid frames, in order.
fn read_entries(
    journal: &JournalFile,
    path: &Path,
    mut visit: impl FnMut(&Destination<'_>, &[u8]) -> Result<(), StorageError>,
) -> Result<ReadOutcome, StorageError> {
    let is_truncated = journal.is_truncated().map_err(StorageError::io("read", path))?;
    let mut damage = is_truncated.then(|| "the file was truncated".to_owned());
    let (mut position, end) = (journal.header.tail, journal.header.tail + journal.header.capacity);
    let (mut valid_end, mut first_invalid, mut buffer) = (position, None, Vec::new());
    while position < end.min(valid_end + SEARCH_BYTES) {
        let id = FrameId { salt: journal.header.salt, position };
        let is_read = read_frame(journal, id, &mut buffer).map_err(StorageError::io("read", path))?;
        let Some(frame) = is_read.then(|| frame::parse(&buffer)).flatten() else {
            first_invalid.get_or_insert(position);
            position += BLOCK_BYTES as u64;
            continue;
        };
        if first_invalid.is_some_and(|invalid| invalid < frame.commit_start) {
            damage.get_or_insert_with(|| "a flushed frame is corrupt".to_owned());
        }
        frame.entries.iter().try_for_each(|(destination, batches)| visit(destination, batches))?;
        position += buffer.len().next_multiple_of(BLOCK_BYTES) as u64;
        valid_end = position;
    }
    let Some(position) = first_invalid.filter(|_| damage.is_none()) else {
        return Ok(ReadOutcome { damage, is_torn: false });
    };
    let read_sector = |position| journal.read_sector(position).map_err(StorageError::io("read", path));
    let sector = read_sector(position)?;
    let id = FrameId { salt: journal.header.salt, position };
    let length = frame::frame_length(&sector, id);
    let (starts_frame, after) =
        (length.is_some(), position + length.map_or(0, |length| length.next_multiple_of(BLOCK_BYTES)) as u64);
    // Zeros in a frame may be its records, but no interrupted write leaves any after it.
    let sector_after = read_sector(after)?;
    let is_destroyed = journal.header.end.is_some_and(|end| {
        !end.is_plausible(position, &sector, starts_frame) || !end.is_plausible(after, &sector_after, false)
    });
    let damage = is_destroyed.then(|| "flushed frames were overwritten".to_owned());
    Ok(ReadOutcome { damage, is_torn: frame::resembles(&sector, id, journal.header.capacity) || position < valid_end })
}

/// Reads the frame `id` into `buffer`. Returns false if no such frame starts at its position.
fn read_frame(journal: &JournalFile, id: FrameId, buffer: &mut Vec<u8>) -> io::Result<bool> {
    let mut read = || {
        buffer.resize(BLOCK_BYTES, 0);
        journal.read(buffer, id.position)?;
        let Some(length) = frame::frame_length(buffer, id) else { return Ok(false) };
        buffer.resize(length, 0);
        journal.read(&mut buffer[length.min(BLOCK_BYTES)..], id.position + BLOCK_BYTES as u64)?;
        Ok(true)
    };
    read().or_else(|error: io::Error| if error.kind() == ErrorKind::UnexpectedEof { Ok(false) } else { Err(error) })
}

struct Replay<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    checkpoints: &'a Checkpoints,
    /// The replay state of each partition; `None` if the partition's entries must not be replayed.
    logs: BTreeMap<TopicPartition, Option<ReplayedLog>>,
    conflict: Option<String>,
}

struct ReplayedLog {
    dir: PathBuf,
    /// The topic ID from `partition.metadata`, or `None` if that file is damaged. The log is then replayed without
    /// checking the ID, and the file is restored later in startup.
    topic_id: Option<Uuid>,
    /// The records below this offset are already flushed, so they are not replayed. Their segments may have been
    /// compacted or deleted since.
    flushed_offset: i64,
    /// The offset after the last record that the journal has for this partition.
    end_offset: i64,
    segment: Option<ReplayedSegment>,
    written_bytes: u64,
}

struct ReplayedSegment {
    base_offset: i64,
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    length: u64,
    /// The modification time before the replay.
    modified_ms: i64,
}

impl Replay<'_> {
    fn apply(&mut self, destination: &Destination<'_>, entry: &[u8]) -> Result<(), StorageError> {
        let partition = TopicPartition { topic: destination.topic.into(), index: destination.partition };
        let slot = match self.logs.entry(partition) {
            Entry::Occupied(occupied) => occupied.into_mut(),
            Entry::Vacant(vacant) => {
                let log = ReplayedLog::open(self.disk, self.dir, vacant.key(), self.checkpoints)?;
                vacant.insert(log)
            }
        };
        let end_offset = end_offset(entry);
        let is_wanted = |log: &&mut ReplayedLog| {
            end_offset > log.flushed_offset && log.topic_id.is_none_or(|id| is_same_topic(id, destination.topic_id))
        };
        let Some(log) = slot.as_mut().filter(is_wanted) else { return Ok(()) };
        log.end_offset = log.end_offset.max(end_offset);
        // If the segment is missing or too short, skip the entry. Log recovery then reports the loss, because replay
        // raises the recovery point beyond the skipped records.
        let segment = log.segment(self.disk, destination.segment_base)?;
        let Some(segment) = segment.filter(|segment| destination.segment_position <= segment.length) else {
            return Ok(());
        };
        let failed = |error| StorageError::io("write", &segment.path)(error);
        if has_other_history(&*segment.file, destination.segment_position, entry).map_err(failed)? {
            self.conflict = Some(format!("{} has other records at the same offsets", segment.path.display()));
            *slot = None;
            return Ok(());
        }
        // Write even if the file already reads back these bytes. After a failed fsync they may be only in the page
        // cache, marked clean, and no later fsync would write them to disk.
        segment.file.write_at(entry, destination.segment_position).map_err(failed)?;
        segment.length = segment.length.max(destination.segment_position + entry.len() as u64);
        log.written_bytes += entry.len() as u64;
        Ok(())
    }
}

/// Whether a partition directory's topic ID matches a journal entry's. A slightly damaged ID also matches: startup
/// later repairs such an ID and keeps the log, so the log must be replayed.
fn is_same_topic(stored: Uuid, journaled: Uuid) -> bool {
    stored == journaled || partition_metadata::is_damaged_copy(stored, journaled)
}

impl ReplayedLog {
    /// Prepares a partition for replay. Returns `None` if the partition has no directory. That loss is detected later
    /// through the partition inventory, the file that lists which partitions have a directory.
    fn open(
        disk: &dyn Disk,
        log_dir: &Path,
        partition: &TopicPartition,
        checkpoints: &Checkpoints,
    ) -> Result<Option<ReplayedLog>, StorageError> {
        let dir = log_dir.join(partition.to_string());
        let last_base = match segment_bases(disk, &dir) {
            Err(StorageError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => return Ok(None),
            // Everything below the last segment is durable, because a segment is flushed before the next one is
            // created.
            bases => bases?.last().copied().unwrap_or(0),
        };
        Ok(Some(ReplayedLog {
            topic_id: partition_metadata::read(disk, &dir)?,
            flushed_offset: checkpoints.recovery_point_and_log_start(partition).0.max(last_base),
            dir,
            end_offset: 0,
            segment: None,
            written_bytes: 0,
        }))
    }

    /// Returns the segment, or `None` if its file is missing.
    fn segment(&mut self, disk: &dyn Disk, base_offset: i64) -> Result<Option<&mut ReplayedSegment>, StorageError> {
        if self.segment.as_ref().is_none_or(|segment| segment.base_offset != base_offset) {
            self.sync()?;
            let path = self.dir.join(file_name(base_offset, ".log"));
            self.segment = match disk.open(&path, false).and_then(|file| Ok((file.len()?, file.modified_ms()?, file))) {
                Ok((length, modified_ms, file)) => {
                    Some(ReplayedSegment { base_offset, path, file, length, modified_ms })
                }
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                Err(error) => return Err(StorageError::io("open", &path)(error)),
            };
        }
        Ok(self.segment.as_mut())
    }

    fn sync(&self) -> Result<(), StorageError> {
        let Some(segment) = &self.segment else { return Ok(()) };
        // A power loss can reset the clock, and records without timestamps expire by their file's modification time.
        if segment.file.modified_ms().is_ok_and(|modified_ms| modified_ms < segment.modified_ms) {
            segment.file.set_modified_ms(segment.modified_ms);
        }
        segment.file.sync().map_err(StorageError::io("flush", &segment.path))
    }
}

/// Whether the segment file has a batch at the same offset as one in `entry`, but with a different leader epoch. One of
/// the two was then written before a truncation and the other after it, as can happen in a copy of a running broker's
/// directory. Such an entry must not be replayed, because that would mix two histories of the log.
fn has_other_history(file: &dyn DiskFile, position: u64, entry: &[u8]) -> io::Result<bool> {
    let mut stored = vec![0; entry.len()];
    let count = file.read_at(&mut stored, position)?;
    let mut rest = &stored[..count];
    for journaled in batches(entry).map_while(Result::ok) {
        let is_other = |stored: Batch<'_>| {
            stored.base_offset() == journaled.base_offset()
                && stored.partition_leader_epoch() != journaled.partition_leader_epoch()
                && stored.is_crc_valid()
        };
        if batches(rest).next().is_some_and(|stored| stored.is_ok_and(is_other)) {
            return Ok(true);
        }
        rest = rest.get(journaled.size_bytes()..).unwrap_or_default();
    }
    Ok(false)
}
