//! Kafka's checkpoint files: a version line, a count, and one line per entry.
//!
//! Offset checkpoints end with a checksum line, which Kafka parses as an entry for an unknown partition. Without the
//! checksum, one flipped bit in a log start offset would delete records on every replica.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tracing::warn;

use crate::StorageError;
use crate::disk::Disk;
use crate::file_io::{read_file, replace_without_dir_sync, write_file};
use crate::mutex::lock;
use crate::topic_partition::TopicPartition;

const VERSION: &str = "0";
const CHECKSUM_PREFIX: &str = "__checksum -1 ";
const RECOVERY_POINTS_FILE: &str = "recovery-point-offset-checkpoint";
const LOG_STARTS_FILE: &str = "log-start-offset-checkpoint";
const CLEANER_OFFSETS_FILE: &str = "cleaner-offset-checkpoint";
const HIGH_WATERMARKS_FILE: &str = "replication-offset-checkpoint";

/// The contents of an offset checkpoint file.
type Offsets = BTreeMap<TopicPartition, i64>;

/// The offsets of one log that a checkpoint records.
pub(crate) struct LogOffsets<'a> {
    pub(crate) partition: &'a TopicPartition,
    pub(crate) flushed_offset: i64,
    pub(crate) log_start_offset: i64,
    /// The high watermark, or `None` if the log is not replicated.
    pub(crate) high_watermark: Option<i64>,
}

/// The offset checkpoints of one log directory.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// Lock order: last, after the locks of any log and after the partition inventory's.
    tables: Mutex<CheckpointTables>,
}

#[derive(Debug)]
struct CheckpointTables {
    recovery_points: OffsetFile,
    log_starts: OffsetFile,
    /// The offset below which each log is compacted.
    cleaner_offsets: OffsetFile,
    /// The high watermarks. Only replicated logs have an entry.
    high_watermarks: OffsetFile,
    /// Partitions that were removed from memory but are still listed in the files.
    stale: BTreeSet<TopicPartition>,
    /// Whether the file of the high watermarks holds none beyond a recovery point, unlike the table.
    are_saved_high_watermarks_capped: bool,
}

/// One offset checkpoint file.
#[derive(Debug)]
struct OffsetFile {
    path: PathBuf,
    offsets: Offsets,
    /// Whether `offsets` has changes that are not in the file yet.
    unsaved: bool,
    /// Whether the file had a checksum when it was opened.
    had_checksum: bool,
}

impl OffsetFile {
    fn open(disk: &dyn Disk, path: PathBuf) -> Result<OffsetFile, StorageError> {
        let rows = read_rows(disk, &path)?.unwrap_or_else(|| {
            if disk.open(&path, false).and_then(|file| file.len()).is_ok_and(|length| length > 0) {
                warn!(file = %path.display(), "ignoring a malformed checkpoint file; rebuilding it from the logs");
            }
            Vec::new()
        });
        let had_checksum = rows.last().is_some_and(|last| last.starts_with(CHECKSUM_PREFIX));
        Ok(OffsetFile { offsets: parse_offsets(&path, &rows), path, unsaved: false, had_checksum })
    }

    /// Returns 0 if the partition has no entry.
    fn get(&self, partition: &TopicPartition) -> i64 {
        self.offsets.get(partition).copied().unwrap_or(0)
    }

    fn set(&mut self, partition: &TopicPartition, offset: i64) {
        self.unsaved |= set_offset(&mut self.offsets, partition, offset);
    }

    /// Caps the partition's entry at `offset`.
    fn lower(&mut self, partition: &TopicPartition, offset: i64) {
        if self.get(partition) > offset {
            self.set(partition, offset);
        }
    }

    fn remove(&mut self, partition: &TopicPartition) -> bool {
        let was_present = self.offsets.remove(partition).is_some();
        self.unsaved |= was_present;
        was_present
    }

    fn write(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.unsaved {
            write_offsets(disk, &self.path, &self.offsets)?;
            self.unsaved = false;
        }
        Ok(())
    }
}

impl Checkpoints {
    /// Reads the checkpoint files of a log directory.
    pub(crate) fn open(disk: &dyn Disk, dir: &Path) -> Result<Checkpoints, StorageError> {
        let table = |name| OffsetFile::open(disk, dir.join(name));
        let tables = CheckpointTables {
            recovery_points: table(RECOVERY_POINTS_FILE)?,
            log_starts: table(LOG_STARTS_FILE)?,
            cleaner_offsets: table(CLEANER_OFFSETS_FILE)?,
            high_watermarks: table(HIGH_WATERMARKS_FILE)?,
            stale: BTreeSet::new(),
            are_saved_high_watermarks_capped: false,
        };
        Ok(Checkpoints { tables: Mutex::new(tables) })
    }

    /// Returns a partition's recovery point and log start offset.
    pub(crate) fn recovery_point_and_log_start(&self, partition: &TopicPartition) -> (i64, i64) {
        let tables = lock(&self.tables);
        (tables.recovery_points.get(partition), tables.log_starts.get(partition))
    }

    /// Whether the partition has a recovery point, in a file that had a checksum.
    pub(crate) fn has_checked_recovery_point(&self, partition: &TopicPartition) -> bool {
        let recovery_points = &lock(&self.tables).recovery_points;
        recovery_points.had_checksum && recovery_points.get(partition) > 0
    }

    pub(crate) fn has_unsaved_recovery_points(&self) -> bool {
        lock(&self.tables).recovery_points.unsaved
    }

    /// Durably removes the checksum of the recovery points in `dir`, which an earlier release may have left in place.
    pub(crate) fn discard_checksum(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let file = OffsetFile::open(disk, dir.join(RECOVERY_POINTS_FILE))?;
        if file.had_checksum { write_rows(disk, &file.path, offset_rows(&file.offsets)) } else { Ok(()) }
    }

    /// The offset below which a partition is compacted; 0 when it never was.
    pub(crate) fn cleaned_offset(&self, partition: &TopicPartition) -> i64 {
        lock(&self.tables).cleaner_offsets.get(partition)
    }

    /// Returns a partition's checkpointed high watermark, or 0 if there is none.
    pub(crate) fn high_watermark(&self, partition: &TopicPartition) -> i64 {
        lock(&self.tables).high_watermarks.get(partition)
    }

    /// Persists the offset below which a partition is compacted.
    pub(crate) fn set_cleaned_offset(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<(), StorageError> {
        let mut tables = lock(&self.tables);
        tables.cleaner_offsets.set(partition, offset);
        tables.cleaner_offsets.write(disk)
    }

    /// Persists the current offsets of `logs`. The entries of other logs, such as those that failed to open, are kept:
    /// without its recovery point, a log's next recovery would mistake corruption for a torn write.
    ///
    /// The `logs` iterator is consumed under the checkpoint lock, and must read each log's offsets only then. Offsets
    /// that were read earlier could overwrite the lower offsets that a concurrent truncation stored. The iterator
    /// must not take any lock.
    pub(crate) fn update<'a>(
        &self,
        disk: &dyn Disk,
        logs: impl Iterator<Item = LogOffsets<'a>>,
    ) -> Result<(), StorageError> {
        let mut tables = lock(&self.tables);
        for log in logs {
            tables.recovery_points.set(log.partition, log.flushed_offset);
            tables.log_starts.set(log.partition, log.log_start_offset);
            if let Some(high_watermark) = log.high_watermark {
                tables.high_watermarks.set(log.partition, high_watermark);
            }
        }
        tables.write(disk)
    }

    /// Like [`Checkpoints::update`], but writes only the log start offsets.
    pub(crate) fn update_log_starts<'a>(
        &self,
        disk: &dyn Disk,
        starts: impl Iterator<Item = (&'a TopicPartition, i64)>,
    ) -> Result<(), StorageError> {
        let log_starts = &mut lock(&self.tables).log_starts;
        starts.for_each(|(partition, offset)| log_starts.set(partition, offset));
        log_starts.write(disk)
    }

    /// Raises a log's recovery point to at least `offset`, in memory. [`Checkpoints::save`] writes the file.
    pub(crate) fn raise_recovery_point(&self, partition: &TopicPartition, offset: i64) {
        let recovery_points = &mut lock(&self.tables).recovery_points;
        recovery_points.set(partition, recovery_points.get(partition).max(offset));
    }

    /// Durably caps a log's high watermark at `offset`, during its recovery.
    pub(crate) fn lower_high_watermark(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<(), StorageError> {
        let mut tables = lock(&self.tables);
        tables.high_watermarks.lower(partition, offset);
        if offset < tables.recovery_points.get(partition) {
            return tables.write(disk);
        }
        // One crash can cause this in thousands of logs, so one write covers all of them until the next checkpoint.
        tables.save_capped_high_watermarks(disk)
    }

    /// Durably caps a log's recovery point, cleaner offset and high watermark at `end`, for a truncation.
    pub(crate) fn truncate(&self, disk: &dyn Disk, partition: &TopicPartition, end: i64) -> Result<(), StorageError> {
        let mut tables = lock(&self.tables);
        tables.recovery_points.lower(partition, end);
        // A nonzero cleaner offset explains the log's offset gaps, which remain if the truncation is interrupted.
        tables.cleaner_offsets.lower(partition, end.max(1));
        tables.high_watermarks.lower(partition, end);
        tables.write(disk)
    }

    /// Durably records that a log is empty and starts at `start`. The cleaner offset stays nonzero, as in a truncation.
    pub(crate) fn reset(&self, disk: &dyn Disk, partition: &TopicPartition, start: i64) -> Result<(), StorageError> {
        let mut tables = lock(&self.tables);
        tables.recovery_points.remove(partition);
        tables.cleaner_offsets.lower(partition, 1);
        tables.log_starts.set(partition, start);
        tables.high_watermarks.lower(partition, start);
        tables.write(disk)
    }

    /// Removes a deleted partition's entries. The files are updated on the next write.
    pub(crate) fn remove(&self, partition: &TopicPartition) {
        let mut tables = lock(&self.tables);
        let was_present = tables.tables().map(|table| table.remove(partition));
        if was_present.contains(&true) {
            tables.stale.insert(partition.clone());
        }
    }

    /// Removes a partition's entries from memory and from the files.
    pub(crate) fn remove_durably(&self, disk: &dyn Disk, partition: &TopicPartition) -> Result<(), StorageError> {
        self.remove(partition);
        let mut tables = lock(&self.tables);
        if tables.stale.contains(partition) { tables.write(disk) } else { Ok(()) }
    }

    /// Whether the checkpoint files list the partition now, or will after the next write.
    pub(crate) fn may_have_entry(&self, partition: &TopicPartition) -> bool {
        let mut tables = lock(&self.tables);
        tables.stale.contains(partition) || tables.tables().iter().any(|table| table.offsets.contains_key(partition))
    }

    /// Every partition that has a checkpoint entry.
    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        lock(&self.tables).tables().into_iter().flat_map(|table| table.offsets.keys().cloned()).collect()
    }

    /// Caps a partition's checkpointed offsets at `end`, the end offset of its log after an offline repair (salvage).
    /// [`Checkpoints::save`] writes the files.
    pub(crate) fn cap_at_salvaged_end(&self, partition: &TopicPartition, end: i64) {
        let mut tables = lock(&self.tables);
        tables.recovery_points.lower(partition, end);
        tables.high_watermarks.lower(partition, end);
        // The segments may predate the last compaction, so all of them must be compacted again. Cap the cleaner offset
        // at 1 rather than 0: a nonzero entry shows that offset gaps in this log are expected.
        tables.cleaner_offsets.lower(partition, end.min(1));
    }

    /// Writes the files that have changed.
    pub(crate) fn save(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        lock(&self.tables).write(disk)
    }
}

impl CheckpointTables {
    fn tables(&mut self) -> [&mut OffsetFile; 4] {
        [&mut self.cleaner_offsets, &mut self.log_starts, &mut self.high_watermarks, &mut self.recovery_points]
    }

    fn write(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.are_saved_high_watermarks_capped = false;
        self.tables().into_iter().try_for_each(|table| table.write(disk))?;
        self.stale.clear();
        Ok(())
    }

    /// Saves each high watermark no further than its recovery point. The table keeps the full values for the next write.
    fn save_capped_high_watermarks(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if !self.are_saved_high_watermarks_capped {
            let mut capped = Offsets::new();
            for (partition, offset) in &self.high_watermarks.offsets {
                set_offset(&mut capped, partition, self.recovery_points.get(partition).min(*offset));
            }
            self.high_watermarks.unsaved = true;
            write_offsets(disk, &self.high_watermarks.path, &capped)?;
            self.are_saved_high_watermarks_capped = true;
        }
        Ok(())
    }
}

/// Sets a partition's offset and returns whether it changed. Offset 0 is stored as no entry.
fn set_offset(offsets: &mut Offsets, partition: &TopicPartition, offset: i64) -> bool {
    match offsets.get_mut(partition) {
        Some(current) if offset > 0 => std::mem::replace(current, offset) != offset,
        Some(_) => offsets.remove(partition).is_some(),
        None if offset > 0 => offsets.insert(partition.clone(), offset).is_none(),
        None => false,
    }
}

/// Parses an offset checkpoint. A missing or corrupt file yields no entries, and the offsets are then recovered from
/// the logs.
fn parse_offsets(path: &Path, rows: &[String]) -> Offsets {
    // Verify the checksum only if the file has one: Kafka and older Ottla releases write none.
    if let Some((last, others)) = rows.split_last()
        && last.starts_with(CHECKSUM_PREFIX)
        && *last != checksum_row(others)
    {
        warn!(
            file = %path.display(),
            "ignoring a checkpoint file with a checksum mismatch; rebuilding it from the logs"
        );
        return Offsets::new();
    }
    rows.iter().filter_map(|row| parse_offset(row)).filter(|(partition, _)| partition.index >= 0).collect_map()
}

fn checksum_row(rows: &[String]) -> String {
    let checksum = rows.iter().fold(0, |checksum, row| crc32c::crc32c_append(checksum, row.as_bytes()));
    format!("{CHECKSUM_PREFIX}{checksum}")
}

fn parse_offset(row: &str) -> Option<(TopicPartition, i64)> {
    let mut fields = row.split(' ');
    let (topic, index, offset) = (fields.next()?, fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((TopicPartition { topic: Arc::from(topic), index }, offset))
}

fn offset_rows(offsets: &Offsets) -> impl ExactSizeIterator<Item = String> {
    offsets.iter().map(|(partition, offset)| format!("{} {} {offset}", partition.topic, partition.index))
}

/// Writes an offset checkpoint, including the checksum line.
fn write_offsets(disk: &dyn Disk, path: &Path, offsets: &Offsets) -> Result<(), StorageError> {
    let mut rows: Vec<String> = offset_rows(offsets).collect();
    if !rows.is_empty() {
        rows.push(checksum_row(&rows));
    }
    write_rows(disk, path, rows.into_iter())
}

/// Returns a checkpoint file's entries, or `None` if the file is missing or incomplete.
pub(crate) fn read_rows(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<String>>, StorageError> {
    let Some(content) = read_file(disk, path).map_err(StorageError::io("read", path))? else { return Ok(None) };
    let Ok(text) = String::from_utf8(content) else { return Ok(None) };
    let mut lines = text.lines();
    if lines.next() != Some(VERSION) {
        return Ok(None);
    }
    let Some(count) = lines.next().and_then(|count| count.parse::<usize>().ok()) else { return Ok(None) };
    let rows: Vec<String> = lines.map(str::to_owned).collect();
    Ok((rows.len() == count).then_some(rows))
}

/// Replaces a checkpoint file atomically and durably.
pub(crate) fn write_rows(
    disk: &dyn Disk,
    path: &Path,
    rows: impl ExactSizeIterator<Item = String>,
) -> Result<(), StorageError> {
    write_file(disk, path, render(rows).as_bytes()).map_err(StorageError::io("write", path))
}

/// Like `write_rows`, but the caller must fsync the directory.
pub(crate) fn write_rows_without_dir_sync(
    disk: &dyn Disk,
    path: &Path,
    rows: impl ExactSizeIterator<Item = String>,
) -> Result<(), StorageError> {
    let text = render(rows);
    replace_without_dir_sync(disk, path, |out| out.write_all(text.as_bytes())).map_err(StorageError::io("write", path))
}

fn render(rows: impl ExactSizeIterator<Item = String>) -> String {
    let mut text = format!("{VERSION}\n{}\n", rows.len());
    for row in rows {
        text.push_str(&row);
        text.push('\n');
    }
    text
}
