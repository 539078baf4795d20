//! Support for logs that are copied to remote storage: their sizes, and starting a replica at the end of the copy.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tracing::warn;

use super::{PartitionLog, WriterState};
use crate::disk::DiskFile;
use crate::error::StorageError;
use crate::file_io::{read_file, remove_file};
use crate::mutex::lock;
use crate::producers::{ProducerStates, remove_snapshots_except};

/// A file that shows that the snapshots beside it lack the producers of the batches before the first segment.
const INCOMPLETE_PRODUCERS_FILE: &str = "incomplete-producers";
/// A file that shows that the records before the log start offset may have been left to tiered storage, and not deleted.
const TIERED_FILE: &str = "tiered";

/// How much of a tiered log stays on disk. `None` means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalRetention {
    /// `local.retention.ms`.
    pub age_ms: Option<u64>,
    /// `local.retention.bytes`.
    pub size_bytes: Option<u64>,
}

impl PartitionLog {
    /// Closes the active segment if it has records, unless the last of them has moved. Blocks on disk I/O.
    pub fn roll_if_not_empty(&self, now_ms: i64) -> Result<(), StorageError> {
        let mut writer = lock(&self.writer);
        self.check_open()?;
        if self.active_segment().1 > 0 && !self.has_moved_last_batch() {
            self.roll(&mut writer, now_ms)?;
        }
        Ok(())
    }

    /// Returns the base offset and the size of the active segment.
    pub fn active_segment(&self) -> (i64, u64) {
        self.segments().last().map_or((0, 0), |active| (active.base_offset(), active.size()))
    }

    /// Returns the size of the batches below `offset`. If the segment cannot be read there, all of it counts. Blocks on
    /// disk I/O.
    pub fn bytes_below(&self, offset: i64) -> u64 {
        let (segments, is_inside) = (self.segments(), offset < self.log_end_offset());
        let below = &segments[..segments.partition_point(|segment| segment.base_offset() < offset)];
        let Some((last, earlier)) = below.split_last() else { return 0 };
        let position = is_inside.then(|| last.position_of(&*self.shared.disk, offset).ok());
        earlier.iter().map(|segment| segment.size()).sum::<u64>() + position.flatten().unwrap_or_else(|| last.size())
    }

    /// Encodes the producer state for a replica that starts at `offset`, which must not exceed the last stable offset.
    /// Once that replica has caught up, it recognizes the same retries as this one.
    pub fn producer_snapshot_at(&self, offset: i64) -> Vec<u8> {
        lock(&self.writer).producers.below(offset).encode(offset, None)
    }

    /// Whether the log was opened without an intact producer snapshot, so that it may not recognize the retry of a batch
    /// before its first segment.
    pub fn lacks_tiered_producers(&self) -> bool {
        self.lacks_tiered_producers.load(Ordering::Acquire)
    }

    /// Keeps [`PartitionLog::lacks_tiered_producers`] through a restart, because the next snapshot would hide the loss. Call
    /// this when a replica with a directory is opened.
    pub(crate) fn remember_lacking_producers(&self) -> Result<(), StorageError> {
        if self.lacks_tiered_producers() {
            if let Err(error) = self.create_marker(INCOMPLETE_PRODUCERS_FILE) {
                warn!(partition = %self.partition, %error, "cannot record that producer state is missing; check the disk");
            }
        } else if self.log_start_offset() > 0 {
            self.lacks_tiered_producers.store(self.has_marker(INCOMPLETE_PRODUCERS_FILE)?, Ordering::Release);
        }
        Ok(())
    }

    /// What [`PartitionLog::mark_tiered`] has recorded last. Blocks on disk I/O.
    pub fn is_marked_tiered(&self) -> Result<bool, StorageError> {
        self.has_marker(TIERED_FILE)
    }

    /// Records durably whether the log start offset may result from an eviction. Blocks on disk I/O.
    pub fn mark_tiered(&self, is_tiered: bool) -> Result<(), StorageError> {
        let writer = lock(&self.writer);
        self.check_open()?;
        if !writer.has_dir || self.is_marked_tiered()? == is_tiered {
            return Ok(());
        }
        if is_tiered {
            return self.create_marker(TIERED_FILE);
        }
        let disk = &*self.shared.disk;
        remove_file(disk, &self.dir.join(TIERED_FILE))?;
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))
    }

    fn create_marker(&self, name: &str) -> Result<(), StorageError> {
        let (disk, path) = (&*self.shared.disk, self.dir.join(name));
        // The name counts, even on a full disk. The text keeps a cleanup of empty files from removing it.
        let explain = |file: Arc<dyn DiskFile>| _ = file.write_at(b"The broker removes this file.\n", 0);
        disk.open(&path, true).map(explain).map_err(StorageError::io("create", &path))?;
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))
    }

    fn has_marker(&self, name: &str) -> Result<bool, StorageError> {
        let path = self.dir.join(name);
        Ok(read_file(&*self.shared.disk, &path).map_err(StorageError::io("read", &path))?.is_some())
    }

    /// Ends [`PartitionLog::lacks_tiered_producers`]. Without tiered storage, the batches before the first segment are gone.
    /// Blocks on disk I/O.
    pub fn accept_producers(&self) -> Result<(), StorageError> {
        if !self.lacks_tiered_producers.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        remove_file(&*self.shared.disk, &self.dir.join(INCOMPLETE_PRODUCERS_FILE))
    }

    /// Takes the state of the batches before the first segment from the leader's [`PartitionLog::producer_snapshot_at`]
    /// `offset`, and saves it. The log still lacks them if the snapshot is corrupt, or if its last batch has moved, which
    /// must be repaired before anything is saved. Blocks on disk I/O.
    ///
    /// # Errors
    /// After an error, the state is only in memory until the next roll or clean shutdown.
    pub fn restore_tiered_producers(&self, offset: i64, snapshot: &[u8], now_ms: i64) -> Result<(), StorageError> {
        let mut known = ProducerStates::new(self.shared.limits.producers_per_log);
        if known.decode(offset, snapshot).is_none() {
            warn!(partition = %self.partition, offset, "the leader sent a corrupt producer snapshot; asking again; check the network");
            return Ok(());
        }
        let mut writer = lock(&self.writer);
        let first = self.segments().first().map_or(self.log_start_offset(), |segment| segment.base_offset());
        writer.producers.add_batches_below(first, &known);
        if self.has_moved_last_batch() {
            return Ok(());
        }
        let saved = self.save_producers_alone(&mut writer, now_ms);
        // The marker stays after a failure, so that the next start asks again.
        saved.inspect_err(|_| self.lacks_tiered_producers.store(false, Ordering::Release))?;
        self.accept_producers()
    }

    /// Saves a snapshot and removes the earlier ones, to which a truncation would otherwise go back.
    fn save_producers_alone(&self, writer: &mut WriterState, now_ms: i64) -> Result<(), StorageError> {
        self.check_open()?;
        let (disk, end) = (&*self.shared.disk, self.log_end_offset());
        if self.active_segment().1 > 0 {
            // A snapshot needs the batches before it to be durable, and a roll provides both.
            self.roll(writer, now_ms)?;
        } else {
            self.ensure_dir(writer)?;
            writer.producers.save(disk, &self.dir, end, None)?;
        }
        remove_snapshots_except(disk, &self.dir, Some(end))?;
        // A power loss must not bring them back without the file that marks them as incomplete.
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))
    }

    fn has_moved_last_batch(&self) -> bool {
        self.segments().last().is_some_and(|active| active.gap_before_moved_batch(self.log_end_offset()).is_some())
    }
}
