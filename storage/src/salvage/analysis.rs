//! Reads one partition's segments and chooses which of them to keep.

use ordered::OrderBy;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::Path;

use super::epochs::{self, EpochRun};
use super::{PartitionPlan, SetAside};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::journal::{Destination, replay};
use crate::metadata_files::checkpoint::Checkpoints;
use crate::metadata_files::partition_metadata;
use crate::segment::intact_batches::visit_intact_from;
use crate::segment::parse_file_offset;
use crate::segment::scan::scan;
use crate::topic_partition::TopicPartition;

/// The suffix of a complete compacted segment that has not replaced the old segments yet.
const SWAP_SUFFIX: &str = ".log.swap";
/// The suffixes of leftover files that still hold records, and that normal log recovery would delete.
const LEFTOVER_SUFFIXES: [&str; 3] = [".log.deleted", ".log.cleaned", ".log.tmp"];

pub(super) fn is_leftover(name: &str) -> bool {
    LEFTOVER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// The contents of a partition directory, and the salvage plan for it.
pub(super) struct PartitionAnalysis {
    pub(super) plan: PartitionPlan,
    /// All files in the directory.
    pub(super) names: Vec<String>,
    /// The segments to keep, in order.
    pub(super) kept: Vec<SegmentFile>,
}

/// A segment's data file.
pub(super) struct SegmentFile {
    pub(super) name: String,
    pub(super) base_offset: i64,
    pub(super) bytes: u64,
    /// The bytes to drop from the start of the file, because they are damaged and have only deleted records.
    pub(super) skipped_bytes: u64,
    /// The position at which the intact batches end.
    pub(super) intact_bytes: u64,
    pub(super) epochs: Vec<EpochRun>,
    /// The offset after the last intact batch.
    end_offset: i64,
    /// Why the bytes after the intact batches are invalid.
    tail_error: Option<String>,
    /// Whether compaction has removed records from this segment.
    is_compacted: bool,
}

impl PartitionAnalysis {
    pub(super) fn read(
        disk: &dyn Disk,
        data_dir: &Path,
        partition: TopicPartition,
        checkpoints: &Checkpoints,
    ) -> Result<PartitionAnalysis, StorageError> {
        let dir = data_dir.join(partition.to_string());
        let names: Vec<String> = match disk.list(&dir) {
            Ok(names) => names.into_iter().filter(|(_, is_dir)| !is_dir).map(|(name, _)| name).collect(),
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(StorageError::io("list", &dir)(error)),
        };
        let (recovery_point, log_start) = checkpoints.recovery_point_and_log_start(&partition);
        let was_cleaned = checkpoints.cleaned_offset(&partition) > 0;
        let named =
            names.iter().filter_map(|name| [".log", ".snapshot"].iter().find_map(|end| parse_file_offset(name, end)));
        let known_ends: Vec<i64> = named.chain([recovery_point]).filter(|_| !was_cleaned).collect();
        let (mut segments, mut set_aside) = (Vec::new(), Vec::new());
        for name in &names {
            if let Some(base_offset) = parse_file_offset(name, ".log").or_else(|| parse_file_offset(name, SWAP_SUFFIX))
            {
                let mut segment = SegmentFile::read(disk, &dir, name, (base_offset, 0), &known_ends)?;
                if let Some(start) = segment.start_after_damage(disk, &dir, log_start)? {
                    segment = SegmentFile::read(disk, &dir, name, start, &known_ends)?;
                }
                segments.push(segment);
            } else if is_leftover(name) {
                let path = dir.join(name);
                let bytes = disk.open(&path, false).and_then(|file| file.len());
                let bytes = bytes.map_err(StorageError::io("read", &path))?;
                let reason = "left over from a deletion or a rewrite".to_owned();
                set_aside.push(SetAside { file: name.clone(), position: 0, bytes, reason });
            }
        }
        let is_compacted = was_cleaned || segments.iter().any(|segment| segment.is_compacted);
        let segments = without_superseded(segments, &mut set_aside);
        let kept = longest_run(segments, ContinuityRules { log_start, is_compacted }, &mut set_aside);
        set_aside.extend(kept.iter().filter_map(SegmentFile::set_aside_tail));
        let snapshots = names.iter().filter_map(|name| parse_file_offset(name, ".snapshot"));
        let plan = PartitionPlan {
            topic_id: partition_metadata::read(disk, &dir)?,
            first_offset: kept.first().map_or(log_start, |first| first.base_offset.max(log_start)),
            end_offset: kept.last().map_or(log_start, |last| last.end_offset),
            claimed_offset: snapshots.fold(recovery_point.max(checkpoints.high_watermark(&partition)), i64::max),
            partition,
            set_aside,
            set_aside_dir: None,
        };
        Ok(PartitionAnalysis { plan, names, kept })
    }

    /// Updates the plan as if a journal entry had been replayed.
    pub(super) fn include_journal_entry(&mut self, destination: &Destination<'_>, batches: &[u8]) {
        if self.plan.topic_id != Some(destination.topic_id) {
            return;
        }
        let (end_offset, end) = (replay::end_offset(batches), destination.segment_position + batches.len() as u64);
        self.plan.claimed_offset = self.plan.claimed_offset.max(end_offset);
        let is_extended = |last: &&mut SegmentFile| {
            last.base_offset == destination.segment_base
                && (destination.segment_position..end).contains(&last.intact_bytes)
        };
        let Some(last) = self.kept.last_mut().filter(is_extended) else { return };
        (last.intact_bytes, self.plan.end_offset) = (end, end_offset);
        self.plan.set_aside.retain(|part| part.file != last.name);
        self.plan.set_aside.extend((end < last.bytes).then(|| last.set_aside_tail()).flatten());
    }
}

impl SegmentFile {
    /// `known_ends` are offsets at which the log once ended. It is empty if compaction may have removed the batches there.
    fn read(
        disk: &dyn Disk,
        dir: &Path,
        name: &str,
        (base_offset, skipped_bytes): (i64, u64),
        known_ends: &[i64],
    ) -> Result<SegmentFile, StorageError> {
        let path = dir.join(name);
        let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
        let bytes = file.len().map_err(StorageError::io("read", &path))?;
        let (mut end_offset, mut is_compacted) = (base_offset, name.ends_with(SWAP_SUFFIX));
        // The state before the last batch, if that follows a gap and may have too high a base offset.
        let (mut before_gap, mut is_moved) = (None, false);
        let mut epochs = Vec::new();
        let scan_end = scan(&*file, &path, skipped_bytes..bytes, true, |batch, position| {
            let (first, last) = (batch.base_offset(), batch.last_offset());
            if first < end_offset || last < first || last - base_offset > i64::from(i32::MAX) {
                is_moved |= first < end_offset;
                return Err(format!("offsets {first} to {last} cannot follow offset {end_offset}"));
            }
            before_gap = (first > end_offset).then_some((position, end_offset, is_compacted));
            let end_without_gap = end_offset + (batch.next_offset() - first);
            is_moved = before_gap.is_some() && !is_compacted && known_ends.contains(&end_without_gap);
            is_compacted |= i64::from(batch.record_count()) < batch.next_offset() - end_offset;
            end_offset = batch.next_offset();
            epochs::add_batch(&mut epochs, batch.partition_leader_epoch(), position);
            Ok(())
        })?;
        let (name, mut intact_bytes, mut tail_error) = (name.to_owned(), scan_end.position, scan_end.invalid);
        if let Some(before) = before_gap.filter(|_| is_moved) {
            (intact_bytes, end_offset, is_compacted) = before;
            tail_error = Some(format!("the batch after offset {} has a wrong base offset", end_offset - 1));
        }
        Ok(SegmentFile {
            name,
            base_offset,
            bytes,
            skipped_bytes,
            intact_bytes,
            epochs,
            end_offset,
            tail_error,
            is_compacted,
        })
    }

    /// If the first damage is among deleted records, which no scrubber checks, returns the base offset and the position of
    /// the batch with `log_start`.
    fn start_after_damage(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        log_start: i64,
    ) -> Result<Option<(i64, u64)>, StorageError> {
        let mut start = None;
        if self.tail_error.is_some() && self.end_offset < log_start && !self.name.ends_with(SWAP_SUFFIX) {
            visit_intact_from(disk, dir, self.base_offset, self.intact_bytes + 1, |batch, position| {
                start = (batch.base_offset()..batch.next_offset())
                    .contains(&log_start)
                    .then(|| (batch.base_offset(), position));
                if start.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(start)
    }

    fn set_aside_whole(&self, reason: &str) -> SetAside {
        SetAside { file: self.name.clone(), position: 0, bytes: self.bytes, reason: reason.to_owned() }
    }

    fn set_aside_tail(&self) -> Option<SetAside> {
        let reason = self.tail_error.clone()?;
        Some(SetAside {
            file: self.name.clone(),
            position: self.intact_bytes,
            bytes: self.bytes - self.intact_bytes,
            reason,
        })
    }
}

/// Sorts the segments and returns those to keep. A segment is added to `set_aside` instead if it has no intact first
/// batch, is an incomplete result of compaction, or overlaps a compacted segment that replaces it.
fn without_superseded(mut segments: Vec<SegmentFile>, set_aside: &mut Vec<SetAside>) -> Vec<SegmentFile> {
    segments.order_by_key(|segment| (segment.base_offset, !segment.name.ends_with(SWAP_SUFFIX)));
    let mut distinct: Vec<SegmentFile> = Vec::new();
    for segment in segments {
        let overlaps =
            |before: &SegmentFile| segment.base_offset < before.end_offset || segment.base_offset == before.base_offset;
        if segment.tail_error.is_some() && segment.name.ends_with(SWAP_SUFFIX) {
            set_aside.push(segment.set_aside_whole("an incomplete result of compaction"));
        } else if segment.tail_error.is_some() && segment.intact_bytes == 0 {
            set_aside.extend(segment.set_aside_tail());
        } else if distinct.last().is_some_and(overlaps) {
            set_aside.push(segment.set_aside_whole("a compacted segment replaces it"));
        } else {
            distinct.push(segment);
        }
    }
    distinct
}

#[derive(Clone, Copy)]
struct ContinuityRules {
    /// Records below this offset were deleted.
    log_start: i64,
    /// Whether the log is compacted. If so, an offset gap after an undamaged segment is accepted, because gaps left by
    /// compaction cannot be told from lost records.
    is_compacted: bool,
}

/// Returns the run of consecutive segments that spans the most offsets. The newest run wins a tie.
fn longest_run(segments: Vec<SegmentFile>, rules: ContinuityRules, set_aside: &mut Vec<SetAside>) -> Vec<SegmentFile> {
    let mut runs: Vec<Vec<SegmentFile>> = Vec::new();
    for segment in segments {
        let follows = |before: &SegmentFile| {
            before.end_offset == segment.base_offset || (rules.is_compacted && before.tail_error.is_none())
        };
        match runs.last_mut().filter(|run| run.last().is_some_and(follows)) {
            Some(run) => run.push(segment),
            None => runs.push(vec![segment]),
        }
    }
    let span = |run: &[SegmentFile]| run[run.len() - 1].end_offset - run[0].base_offset.max(rules.log_start);
    let longest = (0..runs.len()).filter(|index| span(&runs[*index]) >= 0).max_by_key(|index| span(&runs[*index]));
    let kept = longest.map(|index| runs.remove(index)).unwrap_or_default();
    let others = runs.iter().flatten();
    set_aside.extend(
        others.map(|segment| segment.set_aside_whole("records are missing between this segment and the retained ones")),
    );
    kept
}
