//! Copies that a replica keeps outside its log: a damaged log that is being fetched again, and committed records that
//! were truncated after an unclean leader election.

use ordered::OrderBy;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use protocol::Uuid;

use super::intact_end::IntactEnd;
use super::retired_dirs::{DELETE_SUFFIX, aside_name, is_aside_name, may_have_records};
use super::{LogDir, parse_dir_name};
use crate::disk::Disk;
use crate::error::{ReadError, StorageError};
use crate::log::PartitionLog;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::metadata_files::partition_metadata;
use crate::mutex::lock;
use crate::segment::file_name;
use crate::segment::intact_batches::{segment_bases, visit_intact};
use crate::topic_partition::TopicPartition;
use crate::{Deletion, removal};

const DAMAGED_SUFFIX: &str = "-damaged";
const TRUNCATED_SUFFIX: &str = "-truncated";
/// The maximum number of copies of truncated records that are kept per partition. The oldest copy is removed first.
const COPIES_MAX: usize = 2;
/// `salvage_next_batches` stops after this many bytes. That is enough for a follower to reach the leader's next offset
/// index entry, from which the leader can read past the damage in its own log.
const SALVAGE_BYTES: usize = 64 << 10;
/// The size of the copy buffer.
const COPY_BUFFER_BYTES: usize = 1 << 20;

/// A damaged log that was set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedCopy {
    /// The partition that it belonged to.
    pub partition: TopicPartition,
    /// The directory that holds the damaged log's files.
    pub path: PathBuf,
}

/// Lists the directories in `root` with this suffix, with the partition parsed from each name. Each partition's oldest
/// copy comes first.
fn list_copies(disk: &dyn Disk, root: &Path, suffix: &str) -> Result<Vec<DamagedCopy>, StorageError> {
    let mut names = disk.list(root).map_err(StorageError::io("list", root))?;
    names.retain(|(name, is_dir)| *is_dir && is_aside_name(name, suffix));
    names.order();
    let copy = |(name, _): (String, bool)| {
        Some(DamagedCopy { partition: parse_dir_name(name.rsplit_once('.')?.0)?, path: root.join(name) })
    };
    Ok(names.into_iter().filter_map(copy).collect())
}

/// Lists the directories in `root` that hold copies of `partition` and end in `suffix`, oldest first.
fn partition_copies(
    disk: &dyn Disk,
    root: &Path,
    partition: &TopicPartition,
    suffix: &str,
) -> Result<Vec<PathBuf>, StorageError> {
    // A long topic name is shortened in a copy's directory name, so compare with the name shortened in the same way.
    let shortened = aside_name(partition, suffix).rsplit_once('.').and_then(|(name, _)| parse_dir_name(name));
    let copies = list_copies(disk, root, suffix)?.into_iter();
    Ok(copies.filter(|copy| Some(&copy.partition) == shortened.as_ref()).map(|copy| copy.path).collect())
}

/// Removes the oldest copies of truncated records, so that one more fits within `COPIES_MAX`.
fn remove_oldest(disk: &dyn Disk, root: &Path, partition: &TopicPartition) -> Result<(), StorageError> {
    let copies = partition_copies(disk, root, partition, TRUNCATED_SUFFIX)?;
    copies.iter().rev().enumerate().skip(COPIES_MAX - 1).try_for_each(|(newer_count, path)| {
        removal::remove_dir(disk, path, Deletion::Superseded { newer_count }).map_err(StorageError::io("remove", path))
    })
}

impl LogDir {
    /// Renames the directory of a closed log, so that the partition opens empty. Returns the new path, or `None` if
    /// there was no directory.
    pub fn set_aside_damaged(&self, partition: &TopicPartition) -> Result<Option<PathBuf>, StorageError> {
        let disk = &*self.shared.disk;
        let kept = match disk.list(&self.partition_dir(partition)) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            _ => {
                // If the new log never opens, each attempt sets aside an empty directory.
                for copy in partition_copies(disk, &self.path, partition, DAMAGED_SUFFIX)? {
                    let empty =
                        Deletion::Stray { may_have_records: may_have_records(disk, &copy), is_name_reused: false };
                    if empty.is_safe() {
                        removal::remove_dir(disk, &copy, empty).map_err(StorageError::io("remove", &copy))?;
                    }
                }
                // Restores a damaged topic ID, without which the copy would be of no use.
                drop(self.stored_topic_id(partition));
                Some(self.rename_aside(partition, DAMAGED_SUFFIX, Duration::ZERO)?)
            }
        };
        self.remove_missing_entries(partition);
        Ok(kept)
    }

    /// Lists the damaged logs that were set aside, each partition's oldest first.
    pub fn damaged_copies(&self) -> Result<Vec<DamagedCopy>, StorageError> {
        list_copies(&*self.shared.disk, &self.path, DAMAGED_SUFFIX)
    }

    /// Returns the ID of a damaged copy's topic, if it can be read.
    pub fn damaged_copy_topic_id(&self, copy: &DamagedCopy) -> Option<Uuid> {
        partition_metadata::read(&*self.shared.disk, &copy.path).ok().flatten()
    }

    /// Renames a damaged copy, so that [`LogDir::remove_deleted`] removes it.
    pub fn retire_damaged_copy(&self, copy: &DamagedCopy, deletion: Deletion<'_>) -> Result<(), StorageError> {
        removal::permit(&copy.path.display(), deletion)?;
        let retired = self.path.join(aside_name(&copy.partition, DELETE_SUFFIX));
        self.shared.disk.rename(&copy.path, &retired).map_err(StorageError::io("rename", &copy.path))?;
        self.shared.disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))
    }

    /// Deletes a damaged copy.
    pub fn remove_damaged_copy(&self, copy: &DamagedCopy, deletion: Deletion<'_>) -> Result<(), StorageError> {
        removal::remove_dir(&*self.shared.disk, &copy.path, deletion).map_err(StorageError::io("remove", &copy.path))
    }
}

impl PartitionLog {
    fn root(&self) -> &Path {
        self.dir.parent().unwrap_or(&self.dir)
    }

    /// A copy with this log's name may be from a deleted topic, or from one whose long name is shortened alike.
    fn owns(&self, copy: &Path) -> Result<bool, StorageError> {
        Ok(partition_metadata::read(&*self.shared.disk, copy)? == Some(self.topic_id))
    }

    pub(super) fn own_damaged_copies(&self) -> Result<Vec<PathBuf>, StorageError> {
        let copies = partition_copies(&*self.shared.disk, self.root(), &self.partition, DAMAGED_SUFFIX)?;
        copies
            .into_iter()
            .filter_map(|copy| self.owns(&copy).map(|is_own| is_own.then_some(copy)).transpose())
            .collect()
    }

    /// Returns intact batches that directly follow the log end offset, read from the damaged copies of this log that
    /// were set aside earlier. Returns nothing if the copies are damaged there too. A follower appends these batches to
    /// get past an offset at which the leader's log is damaged.
    pub fn salvage_next_batches(&self) -> Result<Bytes, StorageError> {
        let disk = &*self.shared.disk;
        let (_copies_guard, mut result) = (lock(&self.shared.damaged_copies), Ok(Bytes::new()));
        for copy in partition_copies(disk, self.root(), &self.partition, DAMAGED_SUFFIX)?.iter().rev() {
            match self.owns(copy).and_then(|is_own| if is_own { self.batches_after_end(copy) } else { Ok(Vec::new()) })
            {
                Ok(batches) if batches.is_empty() => {}
                Ok(batches) => return Ok(batches.into()),
                // An older copy may be readable.
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Returns the offset after the last intact batch in this log's damaged copies, or 0. Reads the last segment of each.
    ///
    /// A copy no longer counts once the log has reached a later leader epoch. The log has then fetched all committed records of
    /// the copy's epochs, and the copy may be longer by uncommitted ones.
    pub fn damaged_copy_end_offset(&self) -> Result<i64, StorageError> {
        let (disk, mut end_offset) = (&*self.shared.disk, 0);
        let _copies_guard = lock(&self.shared.damaged_copies);
        for copy in self.own_damaged_copies()? {
            let end = IntactEnd::read(disk, &copy)?;
            // Either the file or a batch may be corrupt, so take the higher epoch.
            let saved_epoch = LeaderEpochs::open(disk, &copy)?.and_then(|epochs| epochs.epoch_for_offset(i64::MAX));
            if end.epoch.max(saved_epoch).is_none_or(|epoch| epoch >= self.last_epoch()) {
                end_offset = end_offset.max(end.offset);
            }
        }
        Ok(end_offset)
    }

    fn batches_after_end(&self, copy: &Path) -> Result<Vec<u8>, StorageError> {
        let (disk, end, last_epoch) = (&*self.shared.disk, self.log_end_offset(), self.last_epoch());
        let bases = segment_bases(disk, copy)?;
        let Some(index) = bases.iter().rposition(|base| *base <= end) else { return Ok(Vec::new()) };
        let (mut batches, mut next_position, mut next_offset) = (Vec::new(), Some(0), bases[index]);
        // Where the last of `batches` starts, if it follows an offset gap. Its base offset may then be too high, until the
        // next batch shows otherwise.
        let mut unconfirmed = None;
        visit_intact(disk, copy, bases[index], |batch, position| {
            // Check whether this batch starts at the byte where the previous one ended. If so, an offset gap between
            // them is due to compaction. If not, damaged bytes were skipped, and records may be missing. They may also be
            // missing after a batch that overlaps its predecessor.
            let overlaps = batch.base_offset() < next_offset;
            let is_adjacent = next_position == Some(position) && !overlaps;
            let follows_gap = is_adjacent && batch.base_offset() > next_offset;
            next_position = (!overlaps).then_some(position + batch.size_bytes() as u64);
            next_offset = batch.next_offset();
            batches.truncate(unconfirmed.take().filter(|_| !is_adjacent).unwrap_or(usize::MAX));
            // A batch of an earlier epoch is from before the log end, whatever its base offset says.
            let is_earlier = batch.last_offset() < end || (follows_gap && batch.partition_leader_epoch() < last_epoch);
            if is_earlier && batches.is_empty() {
                return ControlFlow::Continue(());
            }
            let follows = is_adjacent || (batches.is_empty() && batch.base_offset() == end);
            if !follows || batch.partition_leader_epoch() < last_epoch || batches.len() >= SALVAGE_BYTES {
                return ControlFlow::Break(());
            }
            unconfirmed = follows_gap.then_some(batches.len());
            batches.extend_from_slice(batch.as_bytes());
            ControlFlow::Continue(())
        })?;
        let fits_segment = bases.get(index + 1).is_some_and(|next_base| next_offset <= *next_base);
        batches.truncate(unconfirmed.filter(|_| !fits_segment).unwrap_or(usize::MAX));
        Ok(batches)
    }

    /// Copies the batches from `offset` on into a segment file outside the log, before they are truncated. Returns the
    /// file's path.
    ///
    /// # Errors
    /// On a read or write error, the incomplete copy is removed.
    pub fn copy_tail(&self, offset: i64) -> Result<PathBuf, ReadError> {
        let (disk, offset) = (&*self.shared.disk, offset.max(self.log_start_offset()));
        remove_oldest(disk, self.root(), &self.partition)?;
        let dir = self.root().join(aside_name(&self.partition, TRUNCATED_SUFFIX));
        disk.create_dir(&dir).map_err(StorageError::io("create", &dir))?;
        let path = dir.join(file_name(offset, ".log"));
        let discard = || removal::remove_dir(disk, &dir, Deletion::Abandoned { is_used: false });
        self.write_tail(offset, &path).inspect_err(|_| drop(discard()))?;
        for durable in [&dir, self.root()] {
            disk.sync_dir(durable).map_err(StorageError::io("flush", durable))?;
        }
        Ok(path)
    }

    fn write_tail(&self, mut offset: i64, path: &Path) -> Result<(), ReadError> {
        let file = self.shared.disk.open(path, true).map_err(StorageError::io("create", path))?;
        let mut position = 0;
        loop {
            let read = self.read(offset, COPY_BUFFER_BYTES, i64::MAX, true)?;
            let bytes = read.records.into_bytes();
            let Some(last) = protocol::records::batches(&bytes).map_while(Result::ok).last() else { break };
            file.write_at(&bytes, position).map_err(StorageError::io("write", path))?;
            (position, offset) = (position + bytes.len() as u64, last.next_offset());
        }
        Ok(file.sync().map_err(StorageError::io("flush", path))?)
    }
}
