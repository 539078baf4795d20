//! Partition directories that are no longer in use. Each is renamed first: for deletion, or as a stray if its records
//! belong to no topic and must be kept.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use protocol::Uuid;
use tracing::warn;

use super::{LogDir, PartitionDir};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::remove_file;
use crate::log::PartitionLog;
use crate::metadata_files::partition_inventory::InventoryEntry;
use crate::metadata_files::partition_metadata::{self, is_damaged_copy};
use crate::mutex::lock;
use crate::topic_partition::TopicPartition;
use crate::{Deletion, removal};

pub(super) const DELETE_SUFFIX: &str = "-delete";
const STRAY_SUFFIX: &str = "-stray";
/// The warning that is logged at each start while there are stray directories.
const STRAYS_WARNING: &str = "found stray partition directories that are no replicas of this broker; move or remove each -stray directory if \
     you do not need its records; if its partition is offline and has no directory, stop the broker and rename it back";
/// The maximum file name length on common file systems.
const NAME_MAX_BYTES: usize = 255;

impl LogDir {
    /// Renames an existing partition directory that does not belong to the topic being opened. If the inventory lists it,
    /// it is marked for deletion, because a name can be reused only after its topic was deleted. Any other directory with
    /// records is kept as a stray: it has no topic ID, or an operator has put it there.
    pub(super) fn move_foreign_dir(
        &self,
        partition: &TopicPartition,
        dir: &Path,
        stored_topic_id: Option<Uuid>,
    ) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        match disk.list(dir) {
            Ok(_) => {}
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                self.shared.checkpoints.remove(partition);
                return Ok(());
            }
            Err(error) => return Err(StorageError::io("list", dir)(error)),
        }
        let is_name_reused =
            self.shared.inventory.get(partition).is_some_and(|entry| Some(entry.topic_id) == stored_topic_id);
        let stray = Deletion::Stray { may_have_records: may_have_records(disk, dir), is_name_reused };
        let suffix = if stray.is_safe() { DELETE_SUFFIX } else { STRAY_SUFFIX };
        let aside = self.rename_aside(partition, suffix, Duration::ZERO)?;
        self.shared.inventory.mark_removed(disk, partition);
        warn!(
            log = %dir.display(), aside = %aside.display(),
            "partition directory set aside: its topic id does not match the topic"
        );
        Ok(())
    }

    /// Deletes a log by durably renaming its directory. [`LogDir::remove_deleted`] removes the files later.
    pub fn delete_log(&self, log: &PartitionLog) -> Result<(), StorageError> {
        if log.close_for_deletion() && log.path().starts_with(&self.path) {
            self.shared.inventory.mark_removed(&*self.shared.disk, log.partition());
            drop(self.rename_aside(log.partition(), DELETE_SUFFIX, log.file_delete_delay())?);
        }
        self.release_name(log.partition());
        Ok(())
    }

    /// Closes a log, and continues as [`LogDir::set_aside`].
    pub fn set_aside_log(&self, log: &PartitionLog) -> Result<Option<PathBuf>, StorageError> {
        if log.close_for_deletion() && log.path().starts_with(&self.path) {
            return self.set_aside(log.partition());
        }
        self.release_name(log.partition());
        Ok(None)
    }

    /// Renames a directory that belongs to no topic, keeping its records, and returns the new path. A directory
    /// without records, as left by a power failure before a log's first flush, is deleted instead and `None` is
    /// returned.
    pub fn set_aside(&self, partition: &TopicPartition) -> Result<Option<PathBuf>, StorageError> {
        let may_have_records = may_have_records(&*self.shared.disk, &self.path.join(partition.to_string()));
        let is_kept = !Deletion::Stray { may_have_records, is_name_reused: false }.is_safe();
        // The inventory records which topic ID each partition directory should have. Mark the entry as removed only if
        // it has this directory's ID. An entry with another ID is kept as evidence that the other topic's directory is
        // missing.
        let recorded = self.shared.inventory.get(partition).map(|entry| entry.topic_id);
        if recorded.is_some() && recorded == self.stored_topic_id(partition)? {
            self.shared.inventory.mark_removed(&*self.shared.disk, partition);
        }
        if is_kept && recorded.is_none() {
            // Its topic ID may be what is damaged. No election must trust the empty log that then takes its place.
            lock(&self.truncations).add(&*self.shared.disk, &self.path, Some(partition));
        }
        let suffix = if is_kept { STRAY_SUFFIX } else { DELETE_SUFFIX };
        let aside = self.rename_aside(partition, suffix, Duration::ZERO)?;
        self.release_name(partition);
        Ok(is_kept.then_some(aside))
    }

    /// Like [`LogDir::set_aside`], if the directory may have acknowledged records and nothing shows that they are not those of
    /// `topic_id`. That topic's directory then counts as missing, until this one is renamed back. Returns the new path and the log
    /// start offset, or `None` if it does nothing.
    pub fn set_aside_unidentified(
        &self,
        found: &PartitionDir,
        topic_id: Uuid,
    ) -> Result<Option<(PathBuf, i64)>, StorageError> {
        let (disk, inventory, checkpoints) = (&*self.shared.disk, &self.shared.inventory, &self.shared.checkpoints);
        let partition = &found.partition;
        let (recovery_point, log_start_offset) = checkpoints.recovery_point_and_log_start(partition);
        // A power failure before the first flush can leave records without an ID, and none of them was acknowledged.
        let has_records =
            || recovery_point > 0 || !self.has_rebooted && may_have_records(disk, &self.partition_dir(partition));
        let is_foreign = found.topic_id.is_some_and(|id| !is_damaged_copy(id, topic_id));
        if is_foreign || inventory.get(partition).is_some() || !has_records() {
            return Ok(None);
        }
        let aside = self.rename_keeping_checkpoints(partition, STRAY_SUFFIX, Duration::ZERO)?;
        disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))?;
        inventory.record(disk, partition, InventoryEntry::without_records(topic_id));
        // A full disk must not keep the directory offline, and the next checkpoint writes the entry.
        let _ = inventory.flush(disk, checkpoints);
        // A repair removes that entry, so the directory needs its own ID to be accepted afterwards.
        let identified = partition_metadata::write(disk, &aside, topic_id);
        if let Err(error) = identified.and_then(|()| partition_metadata::sync(disk, &aside)) {
            warn!(%partition, %error, "cannot rewrite partition.metadata; copy it from another replica if you need the directory");
        }
        self.release_name(partition);
        Ok(Some((aside, log_start_offset)))
    }

    /// Deletes stray directories (partition directories that were renamed because they belong to no topic) if they have
    /// no records, and logs a warning about the others.
    pub(super) fn check_strays(&self) -> Result<(), StorageError> {
        let disk = &*self.shared.disk;
        let mut kept = Vec::new();
        for (name, is_dir) in disk.list(&self.path).map_err(StorageError::io("list", &self.path))? {
            if !is_dir || !is_aside_name(&name, STRAY_SUFFIX) {
                continue;
            }
            let dir = self.path.join(&name);
            let stray = Deletion::Stray { may_have_records: may_have_records(disk, &dir), is_name_reused: false };
            if !stray.is_safe() {
                kept.push(name);
            } else if let Err(error) = removal::remove_dir(disk, &dir, stray) {
                warn!(dir = %dir.display(), %error, "failed to remove an empty partition directory");
            }
        }
        if let Some(first) = kept.first() {
            let (dir, count) = (self.path.display(), kept.len());
            warn!(%dir, count, first, "{STRAYS_WARNING}");
        }
        Ok(())
    }

    pub(super) fn rename_aside(
        &self,
        partition: &TopicPartition,
        suffix: &str,
        delay: Duration,
    ) -> Result<PathBuf, StorageError> {
        let renamed = self.rename_keeping_checkpoints(partition, suffix, delay)?;
        self.shared.checkpoints.remove(partition);
        self.shared.disk.sync_dir(&self.path).map_err(StorageError::io("flush", &self.path))?;
        Ok(renamed)
    }

    /// The caller must flush the log directory.
    fn rename_keeping_checkpoints(
        &self,
        partition: &TopicPartition,
        suffix: &str,
        delay: Duration,
    ) -> Result<PathBuf, StorageError> {
        let disk = &*self.shared.disk;
        let dir = self.path.join(partition.to_string());
        let renamed = self.path.join(aside_name(partition, suffix));
        self.claim_name(partition)?;
        if !delay.is_zero() {
            // Register the delay before the rename. Otherwise a concurrent `remove_pending` could see the renamed
            // directory and remove it at once.
            self.shared.pending_deletes.add_dir(renamed.clone(), delay);
        }
        disk.rename(&dir, &renamed).map_err(StorageError::io("rename", &dir))?;
        self.needs_recovery().remove(partition);
        Ok(renamed)
    }

    /// Removes deleted segments and logs whose `file.delete.delay.ms` has passed, including directories deleted before
    /// a crash.
    pub fn remove_deleted(&self) -> Result<(), StorageError> {
        self.remove_pending(false)
    }

    /// Like [`LogDir::remove_deleted`], but ignores the delay in order to free disk space.
    pub fn remove_all_deleted(&self) -> Result<(), StorageError> {
        self.remove_pending(true)
    }

    /// Returns when the next pending deletion is due, if there is one.
    pub fn next_removal(&self) -> Option<Instant> {
        self.shared.pending_deletes.next_due()
    }

    fn remove_pending(&self, ignore_delay: bool) -> Result<(), StorageError> {
        let _guard = lock(&self.removing);
        let disk = &*self.shared.disk;
        // A file that cannot be removed stays until the next start, and does not prevent the other removals.
        let files = self.shared.pending_deletes.take_due(ignore_delay);
        let removed: Vec<_> = files.iter().map(|file| remove_file(disk, file)).collect();
        let names = disk.list(&self.path).map_err(StorageError::io("list", &self.path))?;
        // Get the directories that are not yet due only after the listing. A directory is registered as pending before
        // it is renamed for deletion, so in this order none that was just renamed is removed early.
        let not_due = self.shared.pending_deletes.dirs();
        for (name, is_dir) in names {
            if is_dir && is_aside_name(&name, DELETE_SUFFIX) {
                let dir = self.path.join(name);
                if !not_due.contains(&dir) {
                    removal::remove_dir(disk, &dir, Deletion::Renamed { path: &dir })
                        .map_err(StorageError::io("remove", &dir))?;
                }
            }
        }
        removed.into_iter().collect()
    }
}

/// Returns a name for a directory that is set aside. The name is unique, because a recreated topic can be deleted
/// again before the first directory is removed. The topic is shortened to fit the file name limit.
pub(crate) fn aside_name(partition: &TopicPartition, suffix: &str) -> String {
    let unique = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos());
    let tail = format!("-{}.{unique:032x}{suffix}", partition.index);
    let topic_max_bytes = NAME_MAX_BYTES.saturating_sub(tail.len());
    let topic = &partition.topic[..partition.topic.floor_char_boundary(topic_max_bytes)];
    format!("{topic}{tail}")
}

/// Matches `topic-3.<32 hex digits>` followed by `suffix`. Other directories that merely end in the suffix must not be
/// removed.
pub(super) fn is_aside_name(name: &str, suffix: &str) -> bool {
    let unique = name.strip_suffix(suffix).and_then(|name| name.rsplit_once('.'));
    unique.is_some_and(|(_, unique)| unique.len() == 32 && unique.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Whether a partition directory may contain records; true if it cannot be read. A crash during creation leaves no
/// segments or only empty segments.
pub(super) fn may_have_records(disk: &dyn Disk, dir: &Path) -> bool {
    let is_non_empty =
        |name: &str| disk.open(&dir.join(name), false).and_then(|file| file.is_empty()).map(|empty| !empty);
    // After an interrupted compaction, a `.swap` file holds the records of all the segments that it replaces.
    let is_data_file = |name: &str| name.ends_with(".log") || name.ends_with(".log.swap");
    match disk.list(dir) {
        Ok(names) => names.iter().any(|(name, _)| is_data_file(name) && is_non_empty(name).unwrap_or(true)),
        Err(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_dir::parse_dir_name;

    #[test]
    fn aside_name_of_the_longest_topic_fits_the_file_name_limit() {
        let partition = TopicPartition { topic: "t".repeat(249).into(), index: 12 };
        let name = aside_name(&partition, DELETE_SUFFIX);
        assert_eq!(name.len(), NAME_MAX_BYTES);
        assert!(is_aside_name(&name, DELETE_SUFFIX) && parse_dir_name(&name).is_none());
        for (name, suffix) in [("holiday.photos-delete", DELETE_SUFFIX), ("x.y-stray", STRAY_SUFFIX)] {
            assert!(!is_aside_name(name, suffix), "{name}");
        }
    }
}
