//! Offline repair of a data directory whose files do not agree with each other, such as a copy of a running broker.
//!
//! In such a copy each file is from another moment: checkpoints and snapshots may claim records that the segments lack,
//! segments may be short or missing, and compaction may have left two versions of the same offsets. Only the batches
//! themselves are trusted. Each partition keeps its longest run of consecutive intact batches, all other bytes that might be
//! records move to a `-salvaged` directory, and the next start rebuilds the indexes and leader epochs.
//!
//! No broker may use the directory. These functions do not lock it, so that the caller can hold the lock for other work too.

mod analysis;
mod epochs;

use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use protocol::Uuid;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{self, FileReader, remove_file};
use crate::journal::replay::{self, JournalState};
use crate::log_dir::{CLEAN_SHUTDOWN_FILE, aside_name, parse_dir_name};
use crate::metadata_files::checkpoint::Checkpoints;
use crate::metadata_files::manifest::Manifest;
use crate::metadata_files::partition_inventory::Inventory;
use crate::metadata_files::{leader_epochs, manifest, partition_metadata};
use crate::removal;
use crate::segment::intact_batches::segment_bases;
use crate::segment::{INDEX_SUFFIXES, file_name, parse_file_offset};
use crate::topic_partition::TopicPartition;
use analysis::{PartitionAnalysis, SegmentFile};

/// The suffix of the directory that receives a partition's discarded data.
const SALVAGED_SUFFIX: &str = "-salvaged";

/// The salvage plan for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionPlan {
    /// The topic and the partition's index.
    pub partition: TopicPartition,
    /// The topic ID, or `None` if the directory or its `partition.metadata` is missing. A broker does not open a
    /// directory without a topic ID, but renames it.
    pub topic_id: Option<Uuid>,
    /// The first offset that is kept.
    pub first_offset: i64,
    /// The offset after the last intact record that is kept.
    pub end_offset: i64,
    /// The highest offset that checkpoints and producer snapshots say the log reached. If it is above `end_offset`, the
    /// records in between existed and are not in this directory.
    pub claimed_offset: i64,
    /// The data that is removed from the log.
    pub set_aside: Vec<SetAside>,
    /// The directory to which [`apply`] moved that data. `None` from [`plan`], or if nothing was removed.
    pub set_aside_dir: Option<PathBuf>,
}

/// A file, or the end of a file, that is removed from a partition's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetAside {
    /// The file's name in the partition's directory.
    pub file: String,
    /// The position at which the removed part starts; 0 means the whole file.
    pub position: u64,
    /// The size of the removed part.
    pub bytes: u64,
    /// Why the data is removed.
    pub reason: String,
}

impl SetAside {
    /// Whether the data belongs to the log, unlike a file that a deletion or a rewrite has left behind.
    pub fn is_part_of_log(&self) -> bool {
        !analysis::is_leftover(&self.file)
    }
}

/// Reports what [`apply`] would do to each partition of `data_dir`. Reads every segment and changes nothing.
pub fn plan(disk: &dyn Disk, data_dir: &Path) -> Result<Vec<PartitionPlan>, StorageError> {
    let checkpoints = Checkpoints::open(disk, data_dir)?;
    let analyze = |partition: TopicPartition| {
        Ok((partition.clone(), PartitionAnalysis::read(disk, data_dir, partition, &checkpoints)?))
    };
    let analyses = partitions(disk, data_dir, &checkpoints)?.into_iter().map(analyze);
    let mut analyses = analyses.try_collect_map::<_, _, StorageError>()?;
    replay::visit_entries(disk, data_dir, |destination, batches| {
        let partition = TopicPartition { topic: destination.topic.into(), index: destination.partition };
        if let Some(analysis) = analyses.get_mut(&partition) {
            analysis.include_journal_entry(destination, batches);
        }
    })?;
    Ok(analyses.into_values().map(|analysis| analysis.plan).collect())
}

/// Makes every partition of `data_dir` open with its longest intact run of records, and lowers the checkpoints to
/// match. Never deletes bytes that might be records, and can be rerun after an interruption.
pub fn apply(disk: &dyn Disk, data_dir: &Path) -> Result<Vec<PartitionPlan>, StorageError> {
    // Remove the clean shutdown marker, so that the next start recovers the logs.
    remove_file(disk, &data_dir.join(CLEAN_SHUTDOWN_FILE))?;
    sync_dir(disk, data_dir)?;
    let checkpoints = Checkpoints::open(disk, data_dir)?;
    // Replay the write-ahead journal, then discard it even if it is damaged: salvaging accepts the loss of the records
    // that could not be replayed.
    if replay::replay(disk, data_dir, &checkpoints)? != JournalState::Absent {
        replay::discard(disk, data_dir)?;
    }
    let mut plans = Vec::new();
    for partition in partitions(disk, data_dir, &checkpoints)? {
        let mut analysis = PartitionAnalysis::read(disk, data_dir, partition, &checkpoints)?;
        if !analysis.names.is_empty() {
            let dir = data_dir.join(analysis.plan.partition.to_string());
            epochs::correct(disk, &dir, &analysis.kept)?;
            remove_derived_files(disk, &dir, &analysis)?;
            analysis.plan.set_aside_dir = move_aside(disk, data_dir, &dir, &analysis.plan)?;
            analysis.kept.iter().try_for_each(|segment| finalize_segment(disk, &dir, segment))?;
            if analysis.plan.topic_id.is_some() {
                partition_metadata::sync(disk, &dir)?;
            }
            sync_dir(disk, &dir)?;
            Manifest::of_bases(segment_bases(disk, &dir)?).save_or_remove(disk, &dir)?;
        }
        checkpoints.cap_at_salvaged_end(&analysis.plan.partition, analysis.plan.end_offset);
        if !analysis.kept.is_empty() {
            // The segments are flushed. An older recovery point could lie in a gap that compaction has left since.
            checkpoints.raise_recovery_point(&analysis.plan.partition, analysis.plan.end_offset);
        }
        plans.push(analysis.plan);
    }
    checkpoints.save(disk)?;
    // Remove partitions whose directory is missing from the inventory of expected partitions. Salvaging accepts their
    // loss, so they open empty.
    let inventory = Inventory::open(disk, data_dir)?;
    let names = disk.list(data_dir).map_err(StorageError::io("list", data_dir))?;
    let present = names.iter().filter_map(|(name, _)| parse_dir_name(name)).collect_set();
    for missing in inventory.partitions().iter().filter(|partition| !present.contains(partition)) {
        inventory.mark_removed(disk, missing);
    }
    inventory.save(disk, &checkpoints)?;
    Ok(plans)
}

/// The partitions that have a directory or a checkpoint.
fn partitions(
    disk: &dyn Disk,
    data_dir: &Path,
    checkpoints: &Checkpoints,
) -> Result<BTreeSet<TopicPartition>, StorageError> {
    let names = disk.list(data_dir).map_err(StorageError::io("list", data_dir))?;
    let dirs = names.iter().filter(|(_, is_dir)| *is_dir).filter_map(|(name, _)| parse_dir_name(name));
    Ok(dirs.chain(checkpoints.partitions()).collect_set())
}

/// Removes the files that recovery rebuilds from the segments. A producer snapshot is kept unless its offset is beyond
/// the salvaged log's end, because it has a checksum and is still valid for that offset.
fn remove_derived_files(disk: &dyn Disk, dir: &Path, analysis: &PartitionAnalysis) -> Result<(), StorageError> {
    manifest::remove(disk, dir)?;
    for name in &analysis.names {
        let is_index = INDEX_SUFFIXES.iter().any(|suffix| parse_file_offset(name, suffix).is_some());
        let is_ahead = parse_file_offset(name, ".snapshot").is_some_and(|offset| offset > analysis.plan.end_offset);
        if is_index || is_ahead || name == leader_epochs::FILE {
            remove_file(disk, &dir.join(name))?;
        }
    }
    Ok(())
}

/// Durably moves the data that the plan removes from the log into a new directory, and returns that directory's path.
/// If only the end of a file is removed, the end is copied here and [`finalize_segment`] truncates the file later.
fn move_aside(
    disk: &dyn Disk,
    data_dir: &Path,
    dir: &Path,
    plan: &PartitionPlan,
) -> Result<Option<PathBuf>, StorageError> {
    if plan.set_aside.is_empty() {
        return Ok(None);
    }
    let aside = data_dir.join(aside_name(&plan.partition, SALVAGED_SUFFIX));
    disk.create_dir(&aside).map_err(StorageError::io("create", &aside))?;
    sync_dir(disk, data_dir)?;
    for SetAside { file, position, .. } in &plan.set_aside {
        let from = dir.join(file);
        let moved = if *position == 0 {
            disk.rename(&from, &aside.join(file))
        } else {
            file_io::replace_file(disk, &aside.join(format!("{file}.from-{position}")), |out| {
                io::copy(&mut FileReader::at(disk.open(&from, false)?, *position), out).map(drop)
            })
        };
        moved.map_err(StorageError::io("set aside", &from))?;
    }
    sync_dir(disk, &aside)?;
    Ok(Some(aside))
}

/// Reduces a segment to its intact batches, flushes it, and renames it to `<base offset>.log` if it has another
/// name.
fn finalize_segment(disk: &dyn Disk, dir: &Path, segment: &SegmentFile) -> Result<(), StorageError> {
    let (path, final_path) = (dir.join(&segment.name), dir.join(file_name(segment.base_offset, ".log")));
    if segment.intact_bytes < segment.bytes {
        removal::truncate_segment(disk, &path, segment.intact_bytes).map_err(StorageError::io("truncate", &path))?;
    }
    let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
    file.sync().map_err(StorageError::io("flush", &path))?;
    if segment.skipped_bytes > 0 {
        let mut rest = FileReader::at(file, segment.skipped_bytes);
        file_io::replace_file(disk, &path, |out| io::copy(&mut rest, out).map(drop))
            .map_err(StorageError::io("write", &path))?;
    }
    if path != final_path {
        disk.rename(&path, &final_path).map_err(StorageError::io("rename", &path))?;
    }
    Ok(())
}

/// Checks that the directory of a log that has rolled has all segments of its manifest, at their sizes. Reads no records, so a
/// broker may be running.
///
/// # Errors
/// What is missing.
pub fn check_segments(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let (manifest, bases) = (Manifest::read(disk, dir)?, segment_bases(disk, dir)?);
    if manifest.is_empty() {
        return Err(StorageError::Corrupt {
            path: dir.to_owned(),
            position: 0,
            reason: "it has no segment manifest".to_owned(),
        });
    }
    manifest.check_bases(dir, &bases)?;
    bases.into_iter().try_for_each(|base| {
        let path = dir.join(file_name(base, ".log"));
        let size_bytes =
            disk.open(&path, false).and_then(|file| file.len()).map_err(StorageError::io("open", &path))?;
        manifest.check_size(dir, base, size_bytes)
    })
}

fn sync_dir(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    disk.sync_dir(dir).map_err(StorageError::io("flush", dir))
}
