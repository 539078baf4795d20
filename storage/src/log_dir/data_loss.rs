//! Detects that a log has lost records, and reopens the log once the caller accepts the loss.
//!
//! Detection changes nothing on disk, so it finds the same loss after every restart. The evidence is erased only by
//! [`LogDir::trim_to_intact`], [`LogDir::accept_loss`] and [`LogDir::set_aside_damaged`].

use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use protocol::Uuid;
use tracing::warn;

use super::intact_end::IntactEnd;
use super::{LogDir, PartitionDir};
use crate::clock::wall_ms;
use crate::error::StorageError;
use crate::file_io::{FileReader, read_file, remove_file, replace_file};
use crate::log::PartitionLog;
use crate::log::recovery::torn_tail::InvalidTail;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::metadata_files::manifest::Manifest;
use crate::metadata_files::{copied_gaps, partition_metadata};
use crate::producers::remove_snapshots_beyond;
use crate::removal;
use crate::segment::intact_batches::{segment_bases, visit_intact, visit_intact_from};
use crate::segment::{INDEX_SUFFIXES, file_name};
use crate::topic_partition::TopicPartition;

/// The file with which an operator accepts the loss of all partitions whose directories are missing.
const ACCEPT_MISSING_FILE: &str = "missing-partitions.accept-loss";

/// How much of a damaged log's last segment is still readable.
#[derive(Clone, Copy, Debug, Default)]
struct ReadableTail {
    /// The offset after the last intact batch.
    end_offset: i64,
    /// The bytes of the last segment before its first damage, and the offset that they reach.
    intact_bytes: u64,
    intact_end_offset: i64,
    /// Whether intact batches follow the damage.
    has_hole: bool,
}

impl LogDir {
    pub(super) fn partition_dir(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    pub(super) fn has_dir(&self, partition: &TopicPartition) -> bool {
        !self.shared.disk.list(&self.partition_dir(partition)).is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    /// Returns the topic ID of a partition directory. If `partition.metadata` is damaged, the file is restored from the
    /// partition inventory, which records the topic ID of each partition in the log directory.
    pub(super) fn stored_topic_id(&self, partition: &TopicPartition) -> Result<Option<Uuid>, StorageError> {
        let (disk, dir) = (&*self.shared.disk, self.partition_dir(partition));
        let found = partition_metadata::read(disk, &dir)?;
        let Some(recorded) = self.shared.inventory.get(partition).map(|entry| entry.topic_id) else { return Ok(found) };
        if found.is_some_and(|id| !partition_metadata::is_damaged_copy(id, recorded)) || !self.has_dir(partition) {
            return Ok(found);
        }
        match partition_metadata::write(disk, &dir, recorded).and_then(|()| partition_metadata::sync(disk, &dir)) {
            Ok(()) => warn!(%partition, "partition.metadata was missing or damaged; restored it"),
            Err(error) => warn!(%partition, %error, "partition.metadata is missing or damaged and cannot be rewritten"),
        }
        Ok(Some(recorded))
    }

    /// Returns the directory that a partition should have, if any. The partition inventory decides; a partition that is
    /// not in the inventory should have a directory if its checkpointed recovery point is above 0.
    fn expected_dir(&self, partition: &TopicPartition) -> Option<PartitionDir> {
        let topic_id = self.shared.inventory.get(partition).map(|entry| entry.topic_id);
        let is_checkpointed = !self.shared.inventory.has_entry(partition)
            && self.shared.checkpoints.recovery_point_and_log_start(partition).0 > 0;
        (topic_id.is_some() || is_checkpointed).then(|| PartitionDir { partition: partition.clone(), topic_id })
    }

    /// The partitions that had a directory and are not among `present`. The topic id is `None` where it was not recorded.
    pub fn missing_partitions(&self, present: &BTreeSet<TopicPartition>) -> Vec<PartitionDir> {
        let recorded = [self.shared.inventory.partitions(), self.shared.checkpoints.partitions()].concat();
        let absent = recorded.into_iter().filter(|partition| !present.contains(partition)).collect_set();
        absent.iter().filter_map(|partition| self.expected_dir(partition)).collect()
    }

    /// Whether the partition had a directory for `topic_id` that is now gone. [`LogDir::open_log`] would then create an
    /// empty log at offset 0.
    pub fn is_missing(&self, partition: &TopicPartition, topic_id: Uuid) -> bool {
        let is_expected =
            self.expected_dir(partition).is_some_and(|recorded| recorded.topic_id.is_none_or(|id| id == topic_id));
        is_expected && !self.has_dir(partition)
    }

    /// Removes the checkpoint entries and the partition inventory entry of a partition that has no directory.
    pub fn remove_missing_entries(&self, partition: &TopicPartition) {
        self.shared.checkpoints.remove(partition);
        self.shared.inventory.mark_removed(&*self.shared.disk, partition);
        self.needs_recovery().remove(partition);
    }

    /// Closes a damaged log without writing to it. The next [`LogDir::open_log`] recovers it as after a crash.
    pub fn release_log(&self, log: &PartitionLog) {
        log.close_for_deletion();
        self.needs_recovery().insert(log.partition().clone());
    }

    /// Returns the offset after the last intact batch of a log that cannot be opened, or the log's recovery point if
    /// its segments cannot be read.
    pub fn readable_end(&self, partition: &TopicPartition) -> i64 {
        IntactEnd::read(&*self.shared.disk, &self.partition_dir(partition))
            .map_or_else(|_| self.shared.checkpoints.recovery_point_and_log_start(partition).0, |end| end.offset)
    }

    /// Returns the leader epoch of the last intact record, at `offset`, of a log that cannot be opened. No checksum covers it in
    /// the file of epochs or in a batch, and one that is too early can lose an election, so the later one counts.
    pub fn last_intact_epoch(&self, partition: &TopicPartition, offset: i64) -> Option<i32> {
        let (disk, dir) = (&*self.shared.disk, self.partition_dir(partition));
        let recorded = LeaderEpochs::open(disk, &dir).ok().flatten().and_then(|epochs| epochs.epoch_for_offset(offset));
        let newest_first = segment_bases(disk, &dir).unwrap_or_default().into_iter().rev();
        // The last segment may have a single batch.
        let in_batches = newest_first.filter_map(|base| IntactEnd::of_segment(disk, &dir, base).ok()?.epoch).take(2);
        recorded.max(in_batches.max())
    }

    fn readable_tail(&self, dir: &Path, bases: &[i64]) -> Result<ReadableTail, StorageError> {
        let Some(base) = bases.last().copied() else { return Ok(ReadableTail::default()) };
        let mut readable_tail = ReadableTail { end_offset: base, intact_end_offset: base, ..ReadableTail::default() };
        visit_intact(&*self.shared.disk, dir, base, |batch, position| {
            readable_tail.has_hole |=
                position != readable_tail.intact_bytes || batch.base_offset() < readable_tail.end_offset;
            if !readable_tail.has_hole {
                readable_tail.intact_bytes += batch.size_bytes() as u64;
                readable_tail.intact_end_offset = batch.next_offset();
            }
            readable_tail.end_offset = readable_tail.end_offset.max(batch.next_offset());
            ControlFlow::Continue(())
        })?;
        Ok(readable_tail)
    }

    /// Prepares a closed, damaged log so that it can be opened with its remaining records. This applies only if the log
    /// lost its last records or its whole directory. A log that is damaged elsewhere is left unchanged, so no intact
    /// record is removed.
    pub fn trim_to_intact(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        if !self.has_dir(partition) {
            self.remove_missing_entries(partition);
            return Ok(());
        }
        let (disk, dir) = (&*self.shared.disk, self.partition_dir(partition));
        let (bases, stored_manifest) = (segment_bases(disk, &dir)?, Manifest::read(disk, &dir)?);
        let (last, closed) = bases.split_last().map_or((None, &[][..]), |(last, closed)| (Some(*last), closed));
        if stored_manifest.first_missing(&bases).is_some_and(|missing| Some(missing) < last) {
            return Ok(());
        }
        for base in closed {
            let path = dir.join(file_name(*base, ".log"));
            let size_bytes = disk.open(&path, false).and_then(|file| file.len());
            if stored_manifest.check_size(&dir, *base, size_bytes.map_err(StorageError::io("read", &path))?).is_err() {
                return Ok(());
            }
        }
        let readable_tail = self.readable_tail(&dir, &bases)?;
        if readable_tail.has_hole {
            return Ok(());
        }
        self.cap_metadata_at(partition, readable_tail.end_offset)?;
        last.map_or(Ok(()), |base| self.remove_damaged_bytes(partition, base, readable_tail))
    }

    /// Removes the bytes of the last segment that are not part of an intact batch, and keeps a copy.
    fn remove_damaged_bytes(
        &self,
        partition: &TopicPartition,
        base: i64,
        tail: ReadableTail,
    ) -> Result<(), StorageError> {
        let (disk, dir) = (&*self.shared.disk, self.partition_dir(partition));
        let path = dir.join(file_name(base, ".log"));
        let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
        if file.len().map_err(StorageError::io("read", &path))? == tail.intact_bytes {
            return Ok(());
        }
        let copy = InvalidTail::open(disk, &dir, base, tail.intact_bytes, tail.intact_end_offset)?.keep_copy(wall_ms());
        warn!(%partition, offset = tail.intact_end_offset, copy, "removing damaged records from the log");
        if !tail.has_hole {
            return removal::truncate_segment(disk, &path, tail.intact_bytes)
                .map_err(StorageError::io("truncate", &path));
        }
        // The batches after the damage move, so no saved position in the segment stays valid.
        self.cap_metadata_at(partition, base)?;
        INDEX_SUFFIXES.iter().try_for_each(|suffix| remove_file(disk, &dir.join(file_name(base, suffix))))?;
        // A cleaner offset shows that the log is expected to have gaps.
        self.shared.checkpoints.set_cleaned_offset(disk, partition, 1)?;
        copied_gaps::write(disk, &dir, tail.end_offset)?;
        let rewritten = replace_file(disk, &path, |out| {
            io::copy(&mut FileReader::new(file).take(tail.intact_bytes), out)?;
            let (mut end_offset, mut written) = (tail.intact_end_offset, Ok(()));
            let visited = visit_intact_from(disk, &dir, base, tail.intact_bytes, |batch, _| {
                if batch.base_offset() >= end_offset {
                    (end_offset, written) = (batch.next_offset(), out.write_all(batch.as_bytes()));
                }
                if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            visited.map_err(io::Error::other).and(written)
        });
        rewritten.map_err(StorageError::io("write", &path))
    }

    /// Removes all metadata that says the log extends beyond `end_offset`. Recovery then accepts a log that ends
    /// there instead of reporting a loss.
    fn cap_metadata_at(&self, partition: &TopicPartition, end_offset: i64) -> Result<(), StorageError> {
        let (disk, dir) = (&*self.shared.disk, self.partition_dir(partition));
        self.needs_recovery().insert(partition.clone());
        remove_snapshots_beyond(disk, &dir, end_offset)?;
        let last_base = segment_bases(disk, &dir)?.last().copied().unwrap_or(-1);
        Manifest::read(disk, &dir)?.releasing(last_base..i64::MAX).save_or_remove(disk, &dir)?;
        self.shared.checkpoints.truncate(disk, partition, end_offset)
    }

    /// The file with which an operator consents to opening a damaged log without the records that it has lost.
    pub fn accept_loss_file(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(format!("{partition}.accept-loss"))
    }

    /// Whether [`LogDir::accept_loss_file`] exists.
    pub fn is_loss_accepted(&self, partition: &TopicPartition) -> bool {
        matches!(read_file(&*self.shared.disk, &self.accept_loss_file(partition)), Ok(Some(_)))
    }

    /// Durably removes [`LogDir::accept_loss_file`].
    pub fn withdraw_consent(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        remove_file(&*self.shared.disk, &self.accept_loss_file(partition))?;
        self.shared.disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))
    }

    /// If the operator has created `missing-partitions.accept-loss`, replaces that file with consent for each of
    /// `missing`, so that it does not also apply to future losses.
    pub fn apply_consent_for_missing(&self, missing: impl Iterator<Item = TopicPartition>) -> Result<(), StorageError> {
        let (disk, consent) = (&*self.shared.disk, self.path.join(ACCEPT_MISSING_FILE));
        if !matches!(read_file(disk, &consent), Ok(Some(_))) {
            return Ok(());
        }
        for path in missing.map(|partition| self.accept_loss_file(&partition)) {
            disk.open(&path, true).map_err(StorageError::io("create", &path))?;
        }
        remove_file(disk, &consent)?;
        disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))
    }

    /// Opens a damaged log with the batches that remain, by calling `open`. If the log is still corrupt, its whole
    /// directory is set aside. A log that is left empty continues at its last known end offset. Finally removes the
    /// operator's `.accept-loss` file.
    pub fn accept_loss(
        &self,
        partition: &TopicPartition,
        open: impl Fn() -> Result<PartitionLog, StorageError>,
    ) -> Result<PartitionLog, StorageError> {
        let disk = &*self.shared.disk;
        let known_end =
            self.shared.checkpoints.recovery_point_and_log_start(partition).0.max(self.readable_end(partition));
        if self.has_dir(partition) {
            let dir = self.partition_dir(partition);
            let bases = segment_bases(disk, &dir)?;
            Manifest::of_bases(bases.iter().copied()).save_or_remove(disk, &dir)?;
            if let (Some(base), tail @ ReadableTail { has_hole: true, .. }) =
                (bases.last(), self.readable_tail(&dir, &bases)?)
            {
                self.remove_damaged_bytes(partition, *base, tail)?;
            }
        }
        self.trim_to_intact(partition)?;
        let log = match open() {
            Err(StorageError::Corrupt { .. }) => self.set_aside_damaged(partition).and_then(|_| open())?,
            opened => opened?,
        };
        if log.size_bytes() == 0 && log.log_end_offset() < known_end {
            log.reset_to(known_end)?;
        }
        self.withdraw_consent(partition)?;
        Ok(log)
    }
}
