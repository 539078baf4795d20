//! Finds what to import of one partition: which bytes of which files, and the offsets that they must give.
//!
//! What Kafka has flushed is taken with its indexes, and read only at its ends. The scrubber verifies it later.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use protocol::Uuid;
use storage::TopicPartition;

use crate::batch_reader::{BatchReader, header};
use crate::error::{RESTART_KAFKA, Result, damaged, refuse};
use crate::kafka_dir::{KafkaDir, Offsets, check_writable};
use crate::layout::{self, file_bytes, file_name};

const INDEX_SUFFIXES: [&str; 3] = [".index", ".timeindex", ".txnindex"];
const EPOCHS_FILE: &str = "leader-epoch-checkpoint";
pub(crate) const TOPIC_ID_FILE: &str = "partition.metadata";

pub(crate) struct LogPlan {
    pub(crate) partition: TopicPartition,
    pub(crate) topic_id: Uuid,
    /// The segments that have records, in order.
    pub(crate) segments: Vec<SegmentPlan>,
    /// The indexes, producer snapshots and leader epochs, with their sizes. Ottla changes such files, so they are copied.
    pub(crate) copied_files: Vec<(String, u64)>,
    pub(crate) start_offset: i64,
    pub(crate) end_offset: i64,
    /// The offset below which the log is compacted.
    pub(crate) cleaned_offset: i64,
    /// The leader epoch of the last batch.
    pub(crate) last_epoch: i32,
    /// The time by which retention judges the first segment, or an earlier one.
    pub(crate) oldest_ms: Option<i64>,
    /// The size of an incomplete write at the end, which Kafka would drop too.
    pub(crate) torn_bytes: u64,
}

pub(crate) struct SegmentPlan {
    pub(crate) base_offset: i64,
    /// The size of its whole batches.
    pub(crate) size_bytes: u64,
    /// Whether other bytes follow them. Cutting those off would change Kafka's file.
    pub(crate) needs_copy: bool,
}

impl LogPlan {
    pub(crate) fn read(source: &KafkaDir, partition: TopicPartition, topic_id: Uuid) -> Result<LogPlan> {
        let (name, dir) = (partition.to_string(), source.path.join(partition.to_string()));
        let names = list_partition(&dir, topic_id)?;
        let offset = |checkpoint: &Offsets| checkpoint.get(&name).copied().unwrap_or(0);
        let bases = layout::offsets(&names, ".log");
        let first_base = bases.first().copied().unwrap_or(0);
        let mut plan = LogPlan {
            partition,
            topic_id,
            segments: Vec::new(),
            copied_files: Vec::new(),
            start_offset: offset(&source.log_starts).max(first_base),
            end_offset: first_base,
            cleaned_offset: 0,
            last_epoch: 0,
            oldest_ms: None,
            torn_bytes: 0,
        };
        let mut copied = vec![EPOCHS_FILE.to_owned()];
        for (index, base) in bases.iter().enumerate() {
            let next_base = bases.get(index + 1).copied();
            let is_flushed =
                source.was_stopped_cleanly || next_base.is_some_and(|next| next <= offset(&source.recovery_points));
            if plan.add_segment(&dir, *base, next_base.is_none(), is_flushed)? && is_flushed {
                copied.extend(INDEX_SUFFIXES.map(|suffix| file_name(*base, suffix)));
            }
        }
        let known_end = offset(&source.recovery_points).max(offset(&source.high_watermarks)).max(plan.start_offset);
        if plan.end_offset < known_end {
            return damaged(&dir, format!("it ends at offset {}, but has reached {known_end}", plan.end_offset));
        }
        plan.cleaned_offset = offset(&source.cleaner_offsets).min(plan.end_offset);
        let snapshots = layout::offsets(&names, ".snapshot").into_iter().filter(|offset| *offset <= plan.end_offset);
        copied.extend(snapshots.map(|offset| file_name(offset, ".snapshot")));
        for name in copied.into_iter().filter(|name| names.binary_search(name).is_ok()) {
            let size_bytes = file_bytes(&dir.join(&name))?;
            plan.copied_files.push((name, size_bytes));
        }
        Ok(plan)
    }

    /// Returns whether the segment has records.
    fn add_segment(&mut self, dir: &Path, base_offset: i64, is_last: bool, is_flushed: bool) -> Result<bool> {
        let path = dir.join(file_name(base_offset, ".log"));
        check_writable(&path)?;
        if self.torn_bytes > 0 || base_offset < self.end_offset {
            return damaged(dir, format!("the segment before offset {base_offset} does not end there"));
        }
        self.end_offset = base_offset;
        let mut reader = BatchReader::open(&path, 0)?;
        if let Some(first) = reader.next(0)?.map(header).filter(|_| self.oldest_ms.is_none()) {
            let newest_ms =
                last_entry::<12>(dir, base_offset, ".timeindex").and_then(|entry| entry.first_chunk().copied());
            self.oldest_ms = Some(first.max_timestamp().max(newest_ms.map_or(-1, i64::from_be_bytes)));
        }
        let (mut size_bytes, length) = (reader.length, reader.length);
        if is_last || !is_flushed {
            let indexed =
                last_entry(dir, base_offset, ".index").map(|position| u64::from(u32::from_be_bytes(position)));
            let indexed = indexed.filter(|position| is_flushed && *position < length);
            size_bytes = match indexed.map(|position| self.read_to_end(&path, position)) {
                Some(Ok(end)) if end == length => end,
                // The index may be at fault.
                _ => {
                    self.end_offset = base_offset;
                    self.read_to_end(&path, 0)?
                }
            };
        }
        if is_flushed && size_bytes < length {
            return damaged(&path, format!("the batch at byte {size_bytes} is incomplete"));
        }
        self.torn_bytes = length - size_bytes;
        if size_bytes > 0 {
            self.segments.push(SegmentPlan { base_offset, size_bytes, needs_copy: size_bytes < length });
        }
        Ok(size_bytes > 0)
    }

    /// Verifies the batches from `position` on, and returns where the last one ends.
    fn read_to_end(&mut self, path: &Path, position: u64) -> Result<u64> {
        let mut reader = BatchReader::open(path, position)?;
        while let Some(batch) = reader.next(0)?.map(header) {
            // No checksum covers the base offset.
            if batch.base_offset() < self.end_offset
                || batch.base_offset().checked_add(i64::from(i32::MAX) + 1).is_none()
            {
                return damaged(path, format!("offset {} follows offset {}", batch.base_offset(), self.end_offset));
            }
            (self.end_offset, self.last_epoch) = (batch.next_offset(), batch.partition_leader_epoch());
        }
        Ok(reader.position)
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size_bytes).sum()
    }
}

fn list_partition(dir: &Path, topic_id: Uuid) -> Result<Vec<String>> {
    let Some(names) = layout::list(dir)? else {
        return refuse(format!(
            "{} is missing; if Kafka has several log.dirs, copy all their partitions into one directory; otherwise {RESTART_KAFKA}",
            dir.display()
        ));
    };
    if names.iter().any(|name| name.ends_with(".swap")) {
        return damaged(dir, "a compaction was interrupted");
    }
    // Kafka writes this file with the first record at the latest.
    let stored = layout::read_text(&dir.join(TOPIC_ID_FILE))?.unwrap_or_default();
    if !stored.is_empty() && !stored.contains(&topic_id.to_string()) {
        return damaged(dir, "it belongs to another topic of this name");
    }
    Ok(names)
}

/// The last bytes of a segment's index: a position in the offset index, and a timestamp and offset in the time index.
fn last_entry<const N: usize>(dir: &Path, base_offset: i64, suffix: &str) -> Option<[u8; N]> {
    let (index, mut entry) = (File::open(dir.join(file_name(base_offset, suffix))).ok()?, [0; N]);
    index.read_exact_at(&mut entry, index.metadata().ok()?.len().checked_sub(N as u64)?).ok()?;
    Some(entry)
}
