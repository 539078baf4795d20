//! The log of one partition.
//!
//! Appends are serialized. Reads never wait for an append's write or for an fsync. Offsets are published (made visible
//! to readers) only after their bytes are written, and bytes below the published end never change.
//!
//! This module has the log's state, flushing and closing. Most child modules add one operation to
//! [`PartitionLog`].

pub(crate) mod append;
pub(crate) mod cleaner;
pub(crate) mod deferred_sync;
pub(crate) mod file_checks;
pub(crate) mod follower_append;
pub(crate) mod future_log;
mod idle_files;
mod index_rebuild;
mod invariants;
mod journaling;
mod mirror_append;
pub(crate) mod offset_gaps;
pub(crate) mod pending_deletes;
mod read;
mod read_committed;
pub(crate) mod recovery;
mod restart_points;
pub(crate) mod retention;
mod roll;
mod scrub;
pub(crate) mod shutdown;
pub(crate) mod tail_cache;
pub(crate) mod tiering;
pub(crate) mod timestamp_lookup;
pub(crate) mod transactions;
mod truncation;
mod writer_role;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use protocol::Uuid;
use protocol::wire::Records;

use crate::config::{LogConfig, SharedLimits};
use crate::disk::Disk;
use crate::disk::fail_stop::LogDirState;
use crate::error::StorageError;
use crate::journal::Journal;
use crate::metadata_files::checkpoint::Checkpoints;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::metadata_files::manifest;
use crate::metadata_files::partition_inventory::Inventory;
use crate::mutex::lock;
use crate::producers::ProducerStates;
use crate::segment::Segment;
use crate::segment::mmap_budget::MapBudget;
use crate::topic_partition::TopicPartition;
use cleaner::CleanerState;
use deferred_sync::{UnsyncedDirs, UnsyncedNames};
use idle_files::IdleTimer;
use pending_deletes::PendingDeletes;
use read_committed::SegmentSeqlock;
use recovery::RecoveredLog;
use restart_points::RestartPoints;
use scrub::ScrubState;
use tail_cache::{CachedTail, TailCache};
use transactions::UnstableTxns;
use writer_role::WriterRole;

/// State shared by all logs of a log directory.
#[derive(Debug)]
pub(crate) struct LogDirShared {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) cache: TailCache,
    pub(crate) map_budget: MapBudget,
    pub(crate) limits: SharedLimits,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) inventory: Inventory,
    pub(crate) journal: Journal,
    pub(crate) state: Arc<LogDirState>,
    pub(crate) unsynced_dirs: UnsyncedDirs,
    pub(crate) pending_deletes: PendingDeletes,
    /// Bytes that all logs have flushed since the recovery points were last checkpointed.
    pub(crate) uncheckpointed_bytes: AtomicU64,
    /// Keeps a reader of the damaged copies from missing the part of a segment that is being moved.
    pub(crate) damaged_copies: Mutex<()>,
}

/// The result of a leader append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogAppendInfo {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// The timestamp that the broker gave the records, in ms, if the topic uses LogAppendTime.
    pub log_append_time_ms: Option<i64>,
    /// Whether the batch was a duplicate, in which case nothing was written (KIP-98).
    pub duplicate: bool,
}

/// The result of a read: whole batches in offset order.
#[derive(Clone, Debug, Default)]
pub struct ReadBatches {
    /// The batches, in chunks of one or more batches.
    pub records: Records,
    /// The bytes of memory that the batches hold. Memory-mapped and zero-copy data do not count.
    pub held_bytes: usize,
    /// Whether the read stopped at its size limit although more data was available below its upper bound offset.
    pub hit_size_limit: bool,
    /// The offset after the last batch, or `None` if there are no batches.
    pub(crate) next_offset: Option<i64>,
}

/// A partition's log. It has no files until the first append.
#[derive(Debug)]
pub struct PartitionLog {
    pub(crate) shared: Arc<LogDirShared>,
    pub(crate) partition: TopicPartition,
    pub(crate) topic_id: Uuid,
    pub(crate) dir: PathBuf,
    config: RwLock<Arc<LogConfig>>,
    log_start_offset: AtomicI64,
    log_end_offset: AtomicI64,
    flushed_offset: AtomicI64,
    /// The log end offset when this log was last committed to the log directory's write-ahead journal.
    journaled_offset: AtomicI64,
    /// The position in the write-ahead journal just after the start of the last frame that holds this log's records.
    /// Discarding the journal up to here removes all of this log's entries. Lock order: after `flush_lock`.
    journal_entries_end: Mutex<u64>,
    /// Bytes that were appended since the log was opened, plus the bytes that recovery had to read when opening it.
    appended_bytes: AtomicU64,
    /// The flushed part of `appended_bytes`.
    flushed_bytes: AtomicU64,
    segments: RwLock<Arc<Vec<Arc<Segment>>>>,
    /// The leader epoch cache. Its lock is held only briefly, and the next flush persists changes.
    epochs: Mutex<LeaderEpochs>,
    pub(crate) unsynced_names: UnsyncedNames,
    writer: Mutex<WriterState>,
    /// The transactions that hold back the last stable offset.
    unstable_txns: Mutex<UnstableTxns>,
    /// Tracks when the log needs a new restart point, a position from which crash recovery can resume. Lock order:
    /// after `writer`.
    restart_points: Mutex<RestartPoints>,
    cleaner: CleanerState,
    copied_gaps_end: AtomicI64,
    scrub: ScrubState,
    segment_seqlock: SegmentSeqlock,
    /// Serializes flushes, so that the flushed offset never covers data that another flush is still writing.
    flush_lock: Mutex<()>,
    tail: Arc<CachedTail>,
    /// See [`PartitionLog::lacks_tiered_producers`].
    lacks_tiered_producers: AtomicBool,
    poisoned: AtomicBool,
    /// Whether it was poisoned only for lack of space, so that opening it again recovers it.
    ran_out_of_space: AtomicBool,
    closed: AtomicBool,
    /// Whether the log was closed cleanly, with all files complete.
    closed_cleanly: AtomicBool,
    deleted: AtomicBool,
    /// The high watermark as last set by the replication layer, or [`ALL_COMMITTED`] before that.
    high_watermark: AtomicI64,
}

/// The high watermark of a log that is not replicated. It is above every offset, so all records count as committed.
pub(crate) const ALL_COMMITTED: i64 = i64::MAX;

/// State guarded by the writer lock.
#[derive(Debug)]
pub(crate) struct WriterState {
    producers: ProducerStates,
    role: WriterRole,
    /// Whether the partition directory exists.
    has_dir: bool,
    /// Whether the log was opened after a clean shutdown and found its files intact.
    was_opened_sealed: bool,
    idle_timer: IdleTimer,
}

impl PartitionLog {
    pub(crate) fn new(
        shared: Arc<LogDirShared>,
        partition: TopicPartition,
        topic_id: Uuid,
        dir: PathBuf,
        config: LogConfig,
        recovered: RecoveredLog,
    ) -> PartitionLog {
        let cleaned = shared.checkpoints.cleaned_offset(&partition);
        // Recovery has flushed every segment, so mark them all as synced.
        recovered.segments.iter().for_each(|segment| segment.mark_synced());
        let ends = recovered.segments.iter().skip(1).map(|next| next.base_offset()).chain([recovered.log_end_offset]);
        recovered.segments.iter().zip(ends).for_each(|(segment, end)| segment.set_end_offset(end));
        let first_offset = recovered.segments.first().map_or(recovered.log_start_offset, |first| first.base_offset());
        let lacks_tiered_producers = first_offset > 0 && !recovered.producers.is_from_snapshot;
        let log = PartitionLog {
            journaled_offset: AtomicI64::new(0),
            // If the log existed before, the journal may still have entries from the last time that it was open.
            journal_entries_end: Mutex::new(if recovered.has_dir { shared.journal.written_bytes() } else { 0 }),
            cleaner: CleanerState::new(cleaned),
            copied_gaps_end: AtomicI64::new(recovered.copied_gaps_end),
            scrub: ScrubState::default(),
            segment_seqlock: SegmentSeqlock::default(),
            shared,
            partition,
            topic_id,
            dir,
            config: RwLock::new(Arc::new(config)),
            log_start_offset: AtomicI64::new(recovered.log_start_offset),
            log_end_offset: AtomicI64::new(recovered.log_end_offset),
            flushed_offset: AtomicI64::new(recovered.log_end_offset),
            appended_bytes: AtomicU64::new(recovered.reread_bytes),
            flushed_bytes: AtomicU64::new(recovered.reread_bytes),
            segments: RwLock::new(Arc::new(recovered.segments)),
            epochs: Mutex::new(recovered.epochs),
            unsynced_names: UnsyncedNames::default(),
            unstable_txns: Mutex::new(UnstableTxns::new(recovered.producers.first_open_txn_offset())),
            lacks_tiered_producers: lacks_tiered_producers.into(),
            writer: Mutex::new(WriterState {
                producers: recovered.producers,
                role: WriterRole::Unassigned,
                has_dir: recovered.has_dir,
                was_opened_sealed: recovered.is_sealed,
                idle_timer: IdleTimer::default(),
            }),
            restart_points: Mutex::default(),
            flush_lock: Mutex::new(()),
            tail: Arc::default(),
            poisoned: AtomicBool::new(false),
            ran_out_of_space: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            closed_cleanly: AtomicBool::new(false),
            deleted: AtomicBool::new(false),
            high_watermark: AtomicI64::new(ALL_COMMITTED),
        };
        log.check_last_batch();
        log
    }

    /// Returns the partition that this log stores.
    pub fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// The topic's id.
    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset.load(Ordering::Acquire)
    }

    /// The offset the next record will get.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset.load(Ordering::Acquire)
    }

    /// Returns the offset below which all records are durable in the segments.
    pub fn flushed_offset(&self) -> i64 {
        self.flushed_offset.load(Ordering::Acquire)
    }

    /// Whether the log rejects writes until it is reopened, because a flush failed in its log directory or a segment
    /// replacement or a move failed partway, or an invariant was violated.
    pub fn is_poisoned(&self) -> bool {
        self.check_writable().is_err()
    }

    /// Bytes that were appended and are not flushed yet.
    pub fn unflushed_bytes(&self) -> u64 {
        self.appended_bytes().saturating_sub(self.flushed_bytes.load(Ordering::Acquire))
    }

    /// Bytes that all logs of the log directory have flushed since the recovery points were last checkpointed.
    pub fn uncheckpointed_bytes(&self) -> u64 {
        self.shared.uncheckpointed_bytes.load(Ordering::Acquire)
    }

    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Acquire)
    }

    /// Returns the total size of all segments.
    pub fn size_bytes(&self) -> u64 {
        self.segments().iter().map(|segment| segment.size()).sum()
    }

    /// When the last record was written, by this machine's clock or the file's time. A copy may have a new file time, so
    /// the records' timestamps count too. `None` if there is no record.
    pub fn last_write_ms(&self) -> Option<i64> {
        let segments = self.segments();
        segments.iter().rfind(|segment| segment.size() > 0).map(|last| last.last_append_ms().min(last.newest_ms()))
    }

    /// Returns the number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments().len()
    }

    /// Returns the number of idempotent producers that the log tracks.
    pub fn producer_count(&self) -> usize {
        lock(&self.writer).producers.len()
    }

    /// Replaces the configuration, effective immediately.
    pub fn set_config(&self, config: LogConfig) {
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(config);
    }

    /// Returns the current configuration.
    pub fn config(&self) -> Arc<LogConfig> {
        Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn segments(&self) -> Arc<Vec<Arc<Segment>>> {
        Arc::clone(&self.segments.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn publish_segments(&self, segments: Vec<Arc<Segment>>) {
        *self.segments.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(segments);
    }

    pub(crate) fn check_open(&self) -> Result<(), StorageError> {
        if self.closed.load(Ordering::Acquire) {
            return Err(StorageError::Closed);
        }
        self.check_writable()
    }

    fn check_writable(&self) -> Result<(), StorageError> {
        self.shared.state.check()?;
        if self.poisoned.load(Ordering::Acquire) { Err(StorageError::Poisoned) } else { Ok(()) }
    }

    /// Returns `file.delete.delay.ms`.
    pub(crate) fn file_delete_delay(&self) -> Duration {
        Duration::from_millis(self.config().file_delete_delay_ms)
    }

    /// Removes the files of a segment that was renamed for deletion, now or after `file.delete.delay.ms`.
    pub(crate) fn delete_renamed_segment(&self, segment: &Segment) -> Result<(), StorageError> {
        let delay = self.file_delete_delay();
        if delay.is_zero() {
            return segment.remove_deleted_files(&*self.shared.disk);
        }
        self.shared.pending_deletes.add_files(segment.deleted_files(), delay);
        Ok(())
    }

    /// Rejects further writes, because the files no longer match the in-memory state. A restart recovers the log.
    pub(crate) fn poison(&self) {
        self.poisoned.store(true, Ordering::Release);
    }

    /// Poisons the log, because `error` has interrupted a change of its files.
    fn poison_after(&self, error: &StorageError) {
        self.poison();
        self.ran_out_of_space.store(error.is_disk_full(), Ordering::Release);
    }

    /// Evicts cached batches that end before `offset`, so that reads of them go to the files.
    pub(crate) fn trim_tail_cache(&self, offset: i64) {
        self.tail.trim_below(offset);
    }

    /// Whether a read at `offset` needs no disk access, because the offset is outside the log or in the cache of recent
    /// batches.
    pub fn is_in_memory(&self, offset: i64) -> bool {
        offset >= self.log_end_offset() || offset < self.log_start_offset() || self.tail.covers(offset)
    }

    /// The leader epoch that wrote `offset`.
    pub fn epoch_for_offset(&self, offset: i64) -> Option<i32> {
        lock(&self.epochs).epoch_for_offset(offset)
    }

    /// The largest known epoch not above `epoch`, and the offset where its records end.
    pub fn end_offset_for_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        lock(&self.epochs).end_offset_for(epoch, self.log_end_offset())
    }

    /// Returns each segment's base offset and last append time in ms, newest first, for ListOffsets v0.
    pub fn segment_base_offsets(&self) -> Vec<(i64, i64)> {
        self.segments().iter().rev().map(|segment| (segment.base_offset(), segment.last_append_ms())).collect()
    }

    /// Writes unflushed data back to the disk in pieces. This shortens the next flush, and keeps one large writeback from
    /// delaying flushes of other files. `next_piece` may pause, and returns the size of the next piece.
    ///
    /// # Errors
    /// As for [`PartitionLog::flush`].
    pub fn write_back(&self, mut next_piece: impl FnMut() -> u64) -> Result<(), StorageError> {
        let segments = self.segments();
        let Some(active) = segments.last() else { return Ok(()) };
        let end = active.size();
        let mut position = end.saturating_sub(self.unflushed_bytes());
        while position < end {
            let length = next_piece();
            // Exclude concurrent flushes. The kernel reports a writeback error only once, so a concurrent flush would
            // miss the error and succeed.
            let _flush_guard = lock(&self.flush_lock);
            if self.deleted.load(Ordering::Acquire) {
                return Ok(());
            }
            let next = active.write_back(&*self.shared.disk, position, length)?;
            if next <= position {
                // The writeback made no progress, because the rest of the segment was truncated meanwhile.
                return Ok(());
            }
            position = next;
        }
        Ok(())
    }

    /// Makes all appended data durable and returns the flushed offset. Blocks on disk I/O.
    ///
    /// # Errors
    /// After a failed fsync, the kernel may drop the data and report success next time. The log directory therefore
    /// rejects writes until a restart recovers it.
    pub fn flush(&self) -> Result<i64, StorageError> {
        let _flush_guard = lock(&self.flush_lock);
        if self.deleted.load(Ordering::Acquire) {
            return Err(StorageError::Closed);
        }
        self.check_writable()?;
        let (end, bytes) = (self.log_end_offset(), self.appended_bytes());
        self.sync_names_and_epochs()?;
        let segments = self.segments();
        let active = segments.last().map_or(-1, |segment| segment.base_offset());
        for segment in segments.iter() {
            segment.flush(&*self.shared.disk)?;
            if segment.base_offset() != active {
                segment.close();
            }
        }
        self.flushed_offset.store(end, Ordering::Release);
        let before = self.flushed_bytes.swap(bytes, Ordering::AcqRel);
        self.shared.uncheckpointed_bytes.fetch_add(bytes.saturating_sub(before), Ordering::AcqRel);
        Ok(end)
    }

    /// Writes the active segment again if another program has removed or replaced its file. Blocks on disk I/O.
    ///
    /// # Errors
    /// If that fails. The records stay readable meanwhile.
    pub fn restore_active_segment(&self) -> Result<(), StorageError> {
        if !self.segments().last().is_some_and(|active| active.has_lost_its_name()) {
            return Ok(());
        }
        let _writer = lock(&self.writer);
        self.check_open()?;
        self.segments().last().map_or(Ok(()), |active| active.restore_name(&*self.shared.disk))
    }

    /// Whether there is anything to flush.
    pub fn is_dirty(&self) -> bool {
        self.flushed_offset() < self.log_end_offset()
    }

    /// Flushes the log and writes the indexes, segment manifest and producer snapshot that a clean restart needs. Later
    /// reads and appends fail.
    ///
    /// # Errors
    /// After an I/O error, the next start must recover the log.
    pub fn close(&self) -> Result<(), StorageError> {
        self.close_with(|| false)
    }

    /// Closes the log. `defer_sync` is called if the indexes, segment manifest and producer snapshot still need to be
    /// written. If `defer_sync` returns true, those files are not fsynced, and the log does not count as closed cleanly
    /// yet.
    fn close_with(&self, defer_sync: impl FnOnce() -> bool) -> Result<(), StorageError> {
        // A running compaction sees this flag and aborts.
        self.closed.store(true, Ordering::Release);
        let _compacting = self.cleaner.wait();
        let writer = lock(&self.writer);
        if self.deleted.load(Ordering::Acquire) {
            return Ok(());
        }
        self.flush()?;
        self.segments().last().map_or(Ok(()), |active| active.restore_name(&*self.shared.disk))?;
        if self.has_complete_files(&writer) {
            self.segments().iter().for_each(|segment| segment.close());
            self.closed_cleanly.store(true, Ordering::Release);
            return Ok(());
        }
        if writer.has_dir && defer_sync() {
            return self.complete_files_without_sync(&writer);
        }
        let disk = &*self.shared.disk;
        if let Some(active) = self.segments().last() {
            active.seal(disk)?;
            active.flush(disk)?;
            active.close();
            manifest::seal(disk, &self.dir, &self.segments(), true);
            // Fsync the directory, because the index files may have been created just now.
            disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
        }
        if writer.has_dir {
            let mut restart_points = lock(&self.restart_points);
            restart_points.discard_pending();
            self.write_final_snapshot(&writer.producers)?;
        }
        self.closed_cleanly.store(true, Ordering::Release);
        Ok(())
    }

    /// Whether the log was closed cleanly.
    pub(crate) fn is_closed_cleanly(&self) -> bool {
        self.closed_cleanly.load(Ordering::Acquire)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted.load(Ordering::Acquire)
    }

    /// Closes the log for deletion, and returns whether it has a directory. Skips the flush, unless one is needed to
    /// remove the log's entries from the write-ahead journal.
    pub(crate) fn close_for_deletion(&self) -> bool {
        // This flag aborts a running compaction and prevents later ones, which would write into the directory of the
        // next topic with this name.
        self.closed.store(true, Ordering::Release);
        let _compacting = self.cleaner.wait();
        let writer = lock(&self.writer);
        // Wait for a running flush, which still needs the files.
        let _flushing = lock(&self.flush_lock);
        // Remove the log's journal entries. A failure can be ignored: it takes the log directory offline, so no new log
        // with this name can be created for those entries to be replayed into.
        drop(self.suspend_journaling());
        lock(&self.restart_points).discard_pending();
        self.deleted.store(true, Ordering::Release);
        self.tail.clear();
        self.segments().iter().for_each(|segment| segment.close());
        writer.has_dir
    }

    pub(crate) fn path(&self) -> &Path {
        &self.dir
    }
}
