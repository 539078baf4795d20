//! The partition inventory: records which partitions have a directory, and their topic IDs.
//!
//! A partition has no directory before its first append, so only a record outside that directory can distinguish a
//! removed log from an empty log. The inventory also verifies the directory's two files that have no checksum: it
//! stores the topic ID of `partition.metadata` and a checksum of `leader-epoch-checkpoint`. With those epochs, its copy of the
//! log start offset corrects a checkpoint that is lost or outdated.
//!
//! A change is appended as a line without an fsync, which survives a process crash and adds no latency. The next
//! checkpoint rewrites the file durably. Each line has a checksum, and the last valid line for a partition wins.
//! Only a replica's first entry is flushed with its first records, because a replica that has lost its directory unnoticed would
//! vouch for an empty log in an election.
//!
//! The first line is a checksum of the file's identity, so that a lost or replaced inventory can be told from one with few
//! entries (`log_dir/incarnations.rs`). Earlier releases skip that line.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use protocol::Uuid;
use tracing::debug;

use super::checkpoint::Checkpoints;
use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::{identity_checksum, read_file, remove_file, replace_file};
use crate::mutex::lock;
use crate::topic_partition::TopicPartition;

const FILE: &str = "ottla-partition-inventory";

/// The inventory entry of one partition directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InventoryEntry {
    pub(crate) topic_id: Uuid,
    pub(crate) epochs_checksum: u32,
    /// The log start offset when those epochs were saved. Earlier releases neither write nor read it.
    pub(crate) log_start_offset: Option<i64>,
}

impl InventoryEntry {
    pub(crate) const fn without_records(topic_id: Uuid) -> InventoryEntry {
        InventoryEntry { topic_id, epochs_checksum: 0, log_start_offset: None }
    }
}

/// The entry for a partition whose directory the broker removed on purpose.
const REMOVED: InventoryEntry = InventoryEntry::without_records(Uuid::ZERO);

/// The record of which partitions have a directory in one data directory, kept in memory and in a file.
#[derive(Debug)]
pub(crate) struct Inventory {
    path: PathBuf,
    state: Mutex<InventoryState>,
    /// How many changes are durable, or `None` while the file's name may not be. Held during a flush.
    flushed_changes: Mutex<Option<u64>>,
}

#[derive(Debug)]
struct InventoryState {
    entries: BTreeMap<TopicPartition, InventoryEntry>,
    is_saved: bool,
    /// Whether the file is one that [`Inventory::save`] has written, and not a copy.
    is_original: bool,
    change_count: u64,
    /// Whether an append has failed since the file was last rewritten.
    lacks_lines: bool,
}

impl Inventory {
    /// Reads the valid lines of the file, if there is one.
    pub(crate) fn open(disk: &dyn Disk, dir: &Path) -> Result<Inventory, StorageError> {
        let path = dir.join(FILE);
        let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?.unwrap_or_default();
        let entries = String::from_utf8_lossy(&content).lines().filter_map(parse_line).collect_map();
        let file = (!content.is_empty()).then(|| disk.open(&path, false));
        let file = file.transpose().map_err(StorageError::io("open", &path))?;
        let lines = file.and_then(|file| content.strip_prefix(identity_line(&*file).as_bytes()));
        let (is_saved, is_original) = (render(&entries).as_bytes() == lines.unwrap_or(&content), lines.is_some());
        let state = Mutex::new(InventoryState { entries, is_saved, is_original, change_count: 0, lacks_lines: false });
        Ok(Inventory { path, state, flushed_changes: Mutex::default() })
    }

    pub(crate) fn is_original(&self) -> bool {
        lock(&self.state).is_original
    }

    /// Rewrites the file durably, which makes it an original.
    pub(crate) fn rewrite(&self, disk: &dyn Disk, checkpoints: &Checkpoints) -> Result<(), StorageError> {
        lock(&self.state).is_saved = false;
        self.save(disk, checkpoints)
    }

    /// Durably removes the file, if there is one.
    pub(crate) fn discard(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        remove_file(disk, &dir.join(FILE))?;
        disk.sync_dir(dir).map_err(StorageError::io("flush", dir))
    }

    /// Returns the partition's entry, or `None` if the partition was never recorded or has been removed.
    pub(crate) fn get(&self, partition: &TopicPartition) -> Option<InventoryEntry> {
        lock(&self.state).entries.get(partition).copied().filter(|entry| *entry != REMOVED)
    }

    /// Whether the inventory knows the partition, as present or as removed.
    pub(crate) fn has_entry(&self, partition: &TopicPartition) -> bool {
        lock(&self.state).entries.contains_key(partition)
    }

    /// The partitions that should have a directory.
    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        let state = lock(&self.state);
        state.entries.iter().filter(|(_, entry)| **entry != REMOVED).map(|(partition, _)| partition.clone()).collect()
    }

    /// Records that a partition has a directory. The directory must already be durable.
    pub(crate) fn record(&self, disk: &dyn Disk, partition: &TopicPartition, entry: InventoryEntry) {
        let mut state = lock(&self.state);
        if state.entries.insert(partition.clone(), entry) == Some(entry) {
            return;
        }
        (state.is_saved, state.change_count) = (false, state.change_count + 1);
        // The leading newline terminates any partial line that a crash left.
        let line = format!("\n{}", render_line(partition, entry));
        let appended = disk.open(&self.path, true).and_then(|file| file.write_at(line.as_bytes(), file.len()?));
        if let Err(error) = appended {
            debug!(%partition, %error, "cannot append to the partition inventory; the next checkpoint rewrites it");
            state.lacks_lines = true;
        }
    }

    /// Makes the changes so far durable. Concurrent callers share one fsync.
    pub(crate) fn flush(&self, disk: &dyn Disk, checkpoints: &Checkpoints) -> Result<(), StorageError> {
        let wanted = lock(&self.state).change_count;
        let mut flushed = lock(&self.flushed_changes);
        if *flushed >= Some(wanted) {
            return Ok(());
        }
        let state = lock(&self.state);
        let (change_count, lacks_lines) = (state.change_count, state.lacks_lines);
        drop(state);
        if lacks_lines {
            self.save(disk, checkpoints)?;
        }
        disk.open(&self.path, true).and_then(|file| file.sync()).map_err(StorageError::io("flush", &self.path))?;
        if let Some(dir) = self.path.parent().filter(|_| flushed.is_none()) {
            disk.sync_dir(dir).map_err(StorageError::io("flush", dir))?;
        }
        *flushed = Some(change_count);
        Ok(())
    }

    /// Records that a partition is no longer expected to have a directory: the broker has removed the directory, or has
    /// accepted its loss.
    pub(crate) fn mark_removed(&self, disk: &dyn Disk, partition: &TopicPartition) {
        self.record(disk, partition, REMOVED);
    }

    /// Rewrites the file durably if it has changed.
    ///
    /// A removed partition keeps its `REMOVED` entry for as long as the offset checkpoint files may list it. Without
    /// that entry, a new topic with the same name would seem to have lost its directory, because a checkpoint shows
    /// that it had one.
    pub(crate) fn save(&self, disk: &dyn Disk, checkpoints: &Checkpoints) -> Result<(), StorageError> {
        let mut state = lock(&self.state);
        if !state.is_saved {
            state.entries.retain(|partition, entry| *entry != REMOVED || checkpoints.may_have_entry(partition));
            let text = render(&state.entries);
            replace_file(disk, &self.path, |out| {
                let first_line = identity_line(out.get_ref().file());
                write!(out, "{first_line}{text}")
            })
            .map_err(StorageError::io("write", &self.path))?;
            (state.is_saved, state.is_original, state.lacks_lines) = (true, true, false);
        }
        Ok(())
    }
}

fn identity_line(file: &dyn DiskFile) -> String {
    format!("{}\n", identity_checksum(file))
}

fn render(entries: &BTreeMap<TopicPartition, InventoryEntry>) -> String {
    entries.iter().map(|(partition, entry)| render_line(partition, *entry)).collect()
}

fn render_line(partition: &TopicPartition, entry: InventoryEntry) -> String {
    let InventoryEntry { topic_id, epochs_checksum, log_start_offset } = entry;
    let start = log_start_offset.map(|offset| format!(" {offset}")).unwrap_or_default();
    let fields = format!("{} {} {topic_id} {epochs_checksum}{start}", partition.topic, partition.index);
    format!("{fields} {}\n", crc32c::crc32c(fields.as_bytes()))
}

fn parse_line(line: &str) -> Option<(TopicPartition, InventoryEntry)> {
    let (fields, checksum) = line.rsplit_once(' ')?;
    if checksum.parse() != Ok(crc32c::crc32c(fields.as_bytes())) {
        return None;
    }
    let mut parts = fields.split(' ');
    let partition = TopicPartition { topic: Arc::from(parts.next()?), index: parts.next()?.parse().ok()? };
    let (topic_id, epochs_checksum) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let log_start_offset = parts.next().map(str::parse).transpose().ok()?;
    Some((partition, InventoryEntry { topic_id, epochs_checksum, log_start_offset }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::OsDisk;

    #[test]
    fn a_removed_partition_stays_marked_until_its_checkpoint_rows_are_gone() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("recovery-point-offset-checkpoint"), "0\n1\norders 0 5\n").unwrap();
        let partition = TopicPartition { topic: Arc::from("orders"), index: 0 };
        let checkpoints = Checkpoints::open(&OsDisk, dir.path()).unwrap();
        let inventory = Inventory::open(&OsDisk, dir.path()).unwrap();
        let is_marked_after_restart = || {
            inventory.record(&OsDisk, &partition, InventoryEntry::without_records(Uuid([1; 16])));
            inventory.mark_removed(&OsDisk, &partition);
            inventory.save(&OsDisk, &checkpoints).unwrap();
            Inventory::open(&OsDisk, dir.path()).unwrap().has_entry(&partition)
        };
        assert!(is_marked_after_restart());
        checkpoints.remove(&partition);
        assert!(is_marked_after_restart(), "the checkpoint still has the row");
        checkpoints.remove_durably(&OsDisk, &partition).unwrap();
        assert!(!is_marked_after_restart());
    }
}
