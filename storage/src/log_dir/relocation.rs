//! A log directory's part in placing replicas and moving them between directories.

use std::time::Duration;

use protocol::Uuid;

use super::LogDir;
use super::retired_dirs::{DELETE_SUFFIX, aside_name, is_aside_name};
use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::log::future_log::FutureLog;
use crate::metadata_files::checkpoint::LogOffsets;
use crate::metadata_files::partition_inventory::InventoryEntry;
use crate::topic_partition::TopicPartition;
use crate::{Deletion, removal};

/// The suffix of the directory of an incomplete copy, as in Kafka.
const FUTURE_SUFFIX: &str = "-future";

impl LogDir {
    /// Whether the partition has a directory here that belongs to `topic_id`, or that cannot be read.
    pub(crate) fn holds(&self, partition: &TopicPartition, topic_id: Uuid) -> bool {
        self.stored_topic_id(partition).map_or(true, |stored| stored == Some(topic_id))
    }

    /// Makes the next [`LogDir::open_log`] validate the partition's files, as after a crash.
    pub(crate) fn require_recovery(&self, partition: &TopicPartition) {
        self.needs_recovery().insert(partition.clone());
    }

    /// Durably records that the partitions should have a directory here, so that [`LogDir::is_missing`] reports them.
    pub(crate) fn record_missing<'a>(
        &self,
        partitions: impl Iterator<Item = (&'a TopicPartition, Uuid)>,
    ) -> Result<(), StorageError> {
        let (disk, inventory) = (&*self.shared.disk, &self.shared.inventory);
        for (partition, topic_id) in partitions {
            inventory.record(disk, partition, InventoryEntry::without_records(topic_id));
        }
        inventory.save(disk, &self.shared.checkpoints)
    }

    /// Deletes the directory of a partition that is not open here, if it has one. [`LogDir::remove_deleted`] removes
    /// the files later.
    pub(crate) fn delete_partition_dir(
        &self,
        partition: &TopicPartition,
        is_assigned_here: bool,
    ) -> Result<(), StorageError> {
        removal::permit(partition, Deletion::Unassigned { is_assigned_here })?;
        self.remove_missing_entries(partition);
        if self.has_dir(partition) {
            self.rename_aside(partition, DELETE_SUFFIX, Duration::ZERO)?;
        }
        Ok(())
    }

    /// Starts an empty copy of a log that is moving to this directory.
    ///
    /// # Errors
    /// [`StorageError::Offline`] if the directory rejects writes, or an I/O error.
    pub fn create_future_log(&self, partition: &TopicPartition) -> Result<FutureLog, StorageError> {
        self.shared.state.check()?;
        let dir = self.path.join(aside_name(partition, FUTURE_SUFFIX));
        self.shared.disk.create_dir(&dir).map_err(StorageError::io("create", &dir))?;
        Ok(FutureLog::new(self.shared.disk.clone(), dir))
    }

    /// Removes the incomplete copies that an earlier process left.
    pub(crate) fn remove_future_logs(&self) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let names = disk.list(&self.path).map_err(StorageError::io("list", &self.path))?;
        let futures = names.iter().filter(|(name, is_dir)| *is_dir && is_aside_name(name, FUTURE_SUFFIX));
        futures.map(|(name, _)| self.path.join(name)).try_for_each(|dir| {
            removal::remove_dir(disk, &dir, Deletion::UnfinishedCopy { path: &dir })
                .map_err(StorageError::io("remove", &dir))
        })
    }

    /// Durably turns the complete copy of the frozen log `source` into a log of this directory, and opens it. `future`
    /// is `None` if the log has no files.
    pub(crate) fn adopt_future_log(
        &self,
        source: &PartitionLog,
        future: Option<&FutureLog>,
    ) -> Result<PartitionLog, StorageError> {
        self.shared.state.check()?;
        let (disk, partition, checkpoints) = (&*self.shared.disk, source.partition(), &self.shared.checkpoints);
        let dir = self.partition_dir(partition);
        if self.has_dir(partition) {
            self.set_aside(partition)?;
        }
        self.remove_missing_entries(partition);
        if let Some(future) = future {
            disk.rename(future.path(), &dir).map_err(StorageError::io("rename", future.path()))?;
            disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))?;
            let offsets = LogOffsets {
                partition,
                flushed_offset: source.flushed_offset(),
                log_start_offset: source.log_start_offset(),
                high_watermark: source.high_watermark(),
            };
            checkpoints.update(disk, std::iter::once(offsets))?;
            checkpoints.set_cleaned_offset(disk, partition, source.cleaned_offset())?;
        }
        let log = self.open_and_recover(partition, source.topic_id(), (*source.config()).clone(), true, false)?;
        let offsets = |log: &PartitionLog| (log.log_start_offset(), log.log_end_offset(), log.size_bytes());
        if offsets(&log) != offsets(source) {
            let reason = "the copy differs from the original".to_owned();
            return Err(StorageError::Corrupt { path: dir, position: 0, reason });
        }
        if future.is_none() {
            // Entries that an earlier copy left in the files would make the new log look lost after a crash.
            checkpoints.save(disk)?;
            self.shared.inventory.save(disk, checkpoints)?;
        }
        Ok(log)
    }
}
