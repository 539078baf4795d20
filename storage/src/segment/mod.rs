//! A log segment: one `.log` file and its indexes.

mod corrupt_ranges;
mod file_names;
mod flush;
pub(crate) mod header;
pub(crate) mod index;
mod index_lookup;
mod indexing;
pub(crate) mod intact_batches;
mod kept_file;
pub(crate) mod mmap_budget;
mod read;
mod restart_point;
pub(crate) mod scan;
mod suspicion;
mod truncation;
pub(crate) mod txn_index;
mod zero_copy_range;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};

use protocol::records::Batch;
use tracing::warn;

use crate::StorageError;
use crate::disk::zero_copy::MappingSlot;
use crate::disk::{Disk, DiskFile};
use crate::file_io::{read_exact, remove_file};
use crate::mutex::lock;
use crate::removal;
use index::{IndexFile, OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, offset_entry, parse_time_entry, time_entry};
use txn_index::{AbortedTxn, TxnIndex};

pub use corrupt_ranges::Damage;
use file_names::with_suffix;
pub(crate) use file_names::{DELETED_SUFFIX, INDEX_SUFFIXES, file_name, parse_file_offset};
use kept_file::KeptFile;
pub(crate) use kept_file::kept_file_count;
pub(crate) use read::ReadParams;
pub(crate) use restart_point::RestartPoint;
pub(crate) use truncation::TruncationPlan;
pub(crate) use zero_copy_range::BatchRange;
use zero_copy_range::ReadEnds;

/// The bounds on how much file space is preallocated at a time. The amount grows with the segment; larger amounts are
/// not measurably faster.
const PREALLOCATE_MIN_BYTES: u64 = 64 * 1024;
const PREALLOCATE_MAX_BYTES: u64 = 4 << 20;
/// Space is not preallocated automatically while flushes are larger than this. Preallocation makes small flushes cheap.
/// For larger flushes it gains nothing, and allocating blocks would make the writer wait behind all of the file
/// system's pending writes.
const PREALLOCATE_FLUSH_MAX_BYTES: u64 = 1 << 20;

/// Marks a timestamp that has not been read from the file yet.
const NOT_READ: i64 = i64::MIN;
/// The value of `last_position` while the position of the last batch is unknown.
const NO_BATCH: u64 = u64::MAX;
/// The position of the maximum timestamp in a batch header.
const MAX_TIMESTAMP_POSITION: usize = 35;

/// A log segment. It has one writer and any number of readers.
#[derive(Debug)]
pub(crate) struct Segment {
    base_offset: i64,
    path: PathBuf,
    /// The size of the file's readable part, in bytes. It holds only whole batches, and grows in `publish`.
    size: AtomicU64,
    /// An offset above those of all batches, known without reading them. It grows before `size` does.
    end_offset: AtomicI64,
    /// The position of the last batch.
    last_position: AtomicU64,
    /// Whether the last batch is known to follow no offset gap, or a restart point has confirmed its offsets.
    is_last_offset_certain: AtomicBool,
    preallocated_bytes: AtomicU64,
    /// The segment's size at the last successful flush. `last_flush_bytes` is the number of new bytes in that flush.
    synced_size: AtomicU64,
    last_flush_bytes: AtomicU64,
    /// The file position up to which the segment was copied to the write-ahead journal, or 0 if nothing was copied.
    journaled_size: AtomicU64,
    /// Serializes fsyncs and writebacks. The kernel reports an error only once, so a concurrent call could miss it.
    sync_lock: Mutex<()>,
    max_timestamp: AtomicI64,
    /// The last offset of the batch with the maximum timestamp.
    offset_of_max_timestamp: AtomicI64,
    /// The first batch's maximum timestamp: −1 if it has none, or [`NOT_READ`] until first needed.
    first_timestamp: AtomicI64,
    created_ms: i64,
    last_append_ms: AtomicI64,
    /// Whether the file has unflushed bytes.
    dirty: AtomicBool,
    /// Whether a partial batch may follow the last complete batch, if only after a power loss, so that the file must still be
    /// truncated and flushed.
    torn: AtomicBool,
    /// Whether one of the files looked damaged, and has not been checked since.
    is_suspect: AtomicBool,
    /// Whether the files are held open for current readers, because a replacement segment is taking over the file
    /// names.
    pinned: AtomicBool,
    /// The data file, kept open while the segment is written.
    file: Mutex<Option<KeptFile>>,
    indexes: Mutex<Indexes>,
    /// The data file's memory mapping, from which records are sent to readers without copying.
    send_mapping: MappingSlot,
    /// The next offset and file position after each recent zero-copy read, so that a reader that continues from there
    /// needs no index lookup.
    read_ends: Mutex<ReadEnds>,
    /// Held shared while searching the file for batches, and exclusively while truncating.
    truncation_lock: RwLock<()>,
    /// The highest file position that any reader has received as memory-mapped data. A truncation below it must copy
    /// the file instead of shortening it.
    mapped_until: AtomicU64,
    /// The corrupt ranges that the scrubber (the background checksum scan) found, in file order.
    damage: Mutex<Vec<Damage>>,
    truncations: AtomicU64,
}

#[derive(Debug)]
struct Indexes {
    offset: IndexFile<OFFSET_ENTRY_BYTES>,
    time: IndexFile<TIME_ENTRY_BYTES>,
    aborted: TxnIndex,
    bytes_since_entry: u64,
}

/// The properties of a batch that a segment needs for indexing and rolling.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchSummary {
    pub(crate) base_offset: i64,
    /// The offset of the last record.
    pub(crate) last_offset: i64,
    /// The maximum timestamp.
    pub(crate) max_timestamp: i64,
    /// The size in bytes.
    pub(crate) size: usize,
}

impl BatchSummary {
    /// Summarizes a batch whose offsets are already assigned.
    pub(crate) fn from_batch(batch: &Batch<'_>) -> BatchSummary {
        // An empty batch, which compaction keeps for its producer state, has no timestamp.
        let max_timestamp = if batch.record_count() > 0 { batch.max_timestamp() } else { -1 };
        let (base_offset, last_offset) = (batch.base_offset(), batch.last_offset());
        BatchSummary { base_offset, last_offset, max_timestamp, size: batch.size_bytes() }
    }
}

impl Segment {
    /// Creates a new segment's data file. The caller must fsync the directory. Index files are created only when they
    /// have entries to write or the segment is sealed, because creating a file costs more than writing a record.
    pub(crate) fn create(disk: &dyn Disk, dir: &Path, base_offset: i64, now_ms: i64) -> Result<Segment, StorageError> {
        let segment = Segment::new(dir, base_offset, 0, now_ms);
        segment.create_data_file(disk)?;
        for path in segment.index_files() {
            remove_file(disk, &path)?;
        }
        Ok(segment)
    }

    /// Creates a segment that is not part of the log yet, with `suffix` appended to its file names.
    pub(crate) fn create_with_suffix(
        disk: &dyn Disk,
        dir: &Path,
        base_offset: i64,
        now_ms: i64,
        suffix: &str,
    ) -> Result<Segment, StorageError> {
        let mut segment = Segment::new(dir, base_offset, 0, now_ms);
        segment.path = with_suffix(&segment.path, suffix);
        {
            let indexes = &mut *lock(&segment.indexes);
            indexes.offset.set_path(with_suffix(indexes.offset.path(), suffix));
            indexes.time.set_path(with_suffix(indexes.time.path(), suffix));
            indexes.aborted.set_path(with_suffix(indexes.aborted.path(), suffix));
        }
        segment.create_data_file(disk)?;
        segment.reset_indexes(disk)?;
        Ok(segment)
    }

    fn create_data_file(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let file = disk.open(&self.path, true).map_err(StorageError::io("create", &self.path))?;
        // Empty the file, in case an earlier failed attempt to create this segment left data in it. Such data is beyond
        // the log end, so no reader has seen it.
        removal::truncate(&*file, &self.path, 0, self.size()).map_err(StorageError::io("truncate", &self.path))?;
        *lock(&self.file) = Some(KeptFile::new(file));
        Ok(())
    }

    /// Creates the in-memory state of a segment, for recovery to fill in.
    pub(crate) fn new(dir: &Path, base_offset: i64, size: u64, now_ms: i64) -> Segment {
        let path = |suffix| dir.join(file_name(base_offset, suffix));
        let indexes = Indexes {
            offset: IndexFile::create(path(".index")),
            time: IndexFile::create(path(".timeindex")),
            aborted: TxnIndex::create(path(".txnindex")),
            bytes_since_entry: 0,
        };
        Segment {
            base_offset,
            path: path(".log"),
            size: AtomicU64::new(size),
            end_offset: AtomicI64::new(base_offset),
            last_position: AtomicU64::new(NO_BATCH),
            is_last_offset_certain: AtomicBool::new(false),
            preallocated_bytes: AtomicU64::new(size),
            synced_size: AtomicU64::new(size),
            journaled_size: AtomicU64::new(0),
            sync_lock: Mutex::new(()),
            last_flush_bytes: AtomicU64::new(0),
            max_timestamp: AtomicI64::new(-1),
            offset_of_max_timestamp: AtomicI64::new(base_offset),
            first_timestamp: AtomicI64::new(NOT_READ),
            created_ms: now_ms,
            last_append_ms: AtomicI64::new(now_ms),
            dirty: AtomicBool::new(false),
            torn: AtomicBool::new(false),
            is_suspect: AtomicBool::new(false),
            pinned: AtomicBool::new(false),
            file: Mutex::new(None),
            indexes: Mutex::new(indexes),
            send_mapping: MappingSlot::default(),
            read_ends: Mutex::default(),
            truncation_lock: RwLock::default(),
            mapped_until: AtomicU64::new(0),
            damage: Mutex::default(),
            truncations: AtomicU64::new(0),
        }
    }

    /// Sets the last batch's position, for a segment that recovery did not scan in full.
    pub(crate) fn set_last_position(&self, position: u64) {
        self.last_position.store(position, Ordering::Release);
    }

    /// Makes the next append first truncate the file after the last complete batch, for example to release space that
    /// was preallocated before a crash.
    pub(crate) fn mark_torn(&self) {
        self.torn.store(true, Ordering::Release);
    }

    /// Fsyncs the data file unconditionally.
    pub(crate) fn sync(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.file(disk)?.sync().map_err(StorageError::io("flush", &self.path))
    }

    pub(crate) fn base_offset(&self) -> i64 {
        self.base_offset
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }

    /// Returns the size of the larger of the offset and time indexes.
    pub(crate) fn index_bytes(&self) -> u64 {
        let indexes = lock(&self.indexes);
        (indexes.offset.len() * OFFSET_ENTRY_BYTES).max(indexes.time.len() * TIME_ENTRY_BYTES) as u64
    }

    /// Returns the maximum record timestamp, or −1 if no record has a timestamp.
    pub(crate) fn max_timestamp(&self) -> i64 {
        self.max_timestamp.load(Ordering::Acquire)
    }

    /// Returns the time of the last write, by the broker's clock.
    pub(crate) fn last_append_ms(&self) -> i64 {
        self.last_append_ms.load(Ordering::Acquire)
    }

    /// Returns the maximum record timestamp, or the time of the last write if there is none.
    pub(crate) fn newest_ms(&self) -> i64 {
        let timestamp = self.max_timestamp();
        if timestamp >= 0 { timestamp } else { self.last_append_ms() }
    }

    /// Sets the time of the last write.
    pub(crate) fn touch(&self, ms: i64) {
        self.last_append_ms.store(ms, Ordering::Release);
    }

    /// Returns the segment's age when a batch with `batch_timestamp` arrives. If the first batch has a timestamp, the
    /// age is in record time, so that loading old data does not roll a segment per batch. Otherwise the broker's clock
    /// is used.
    pub(crate) fn age_ms(&self, disk: &dyn Disk, batch_timestamp: i64, now_ms: i64) -> Result<u64, StorageError> {
        let first = self.first_timestamp(disk)?;
        let age =
            if first >= 0 { batch_timestamp.saturating_sub(first) } else { now_ms.saturating_sub(self.created_ms) };
        Ok(u64::try_from(age).unwrap_or(0))
    }

    /// Returns the first batch's maximum timestamp, or −1 if there is none.
    pub(crate) fn first_timestamp(&self, disk: &dyn Disk) -> Result<i64, StorageError> {
        let cached = self.first_timestamp.load(Ordering::Acquire);
        if cached != NOT_READ || self.size() < protocol::records::HEADER_LEN as u64 {
            return Ok(if cached == NOT_READ { -1 } else { cached });
        }
        let mut timestamp = [0; 8];
        read_exact(&*self.file(disk)?, &mut timestamp, MAX_TIMESTAMP_POSITION as u64)
            .map_err(StorageError::io("read", &self.path))?;
        let timestamp = i64::from_be_bytes(timestamp).max(-1);
        self.first_timestamp.store(timestamp, Ordering::Release);
        Ok(timestamp)
    }

    /// Whether `offset` fits into an index entry as an offset relative to the base offset.
    pub(crate) fn can_hold(&self, offset: i64) -> bool {
        offset.checked_sub(self.base_offset).is_some_and(|relative| (0..=i64::from(i32::MAX)).contains(&relative))
    }

    /// Returns the data file, opening it if necessary.
    pub(crate) fn file(&self, disk: &dyn Disk) -> Result<Arc<dyn DiskFile>, StorageError> {
        // Open the file under the lock, because after a concurrent `pin` the path may refer to a replacement segment's
        // file.
        let open_file = lock(&self.file);
        if let Some(file) = &*open_file {
            return Ok(file.share());
        }
        disk.open(&self.path, false).map_err(StorageError::io("open", &self.path))
    }

    /// Whether the file is open.
    pub(crate) fn is_open(&self) -> bool {
        lock(&self.file).is_some()
    }

    /// Whether appends would change a file that has other hard links. One that is open for writing has passed this check.
    pub(crate) fn is_shared(&self, disk: &dyn Disk) -> bool {
        !self.is_open() && disk.is_shared(&self.path)
    }

    /// Keeps the data file open for writing.
    pub(crate) fn keep_open(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let mut open_file = lock(&self.file);
        if open_file.is_none() {
            *open_file = Some(self.open_to_keep(disk)?);
        }
        Ok(())
    }

    fn open_to_keep(&self, disk: &dyn Disk) -> Result<KeptFile, StorageError> {
        disk.open(&self.path, false).map(KeptFile::new).map_err(StorageError::io("open", &self.path))
    }

    /// Appends and publishes a batch. On error, nothing is published and the partial write is truncated.
    pub(crate) fn append(
        &self,
        disk: &dyn Disk,
        bytes: &[u8],
        summary: BatchSummary,
        interval_bytes: u64,
        preallocate_bytes: Option<u64>,
    ) -> Result<(), StorageError> {
        self.write(disk, bytes, preallocate_bytes)?;
        self.publish(disk, summary, interval_bytes);
        Ok(())
    }

    /// Writes batches at the end of the file without making them visible to readers; the caller then calls `publish`
    /// for each. On error, the partial write is truncated.
    pub(crate) fn write(
        &self,
        disk: &dyn Disk,
        bytes: &[u8],
        preallocate_bytes: Option<u64>,
    ) -> Result<(), StorageError> {
        let file = self.file(disk)?;
        let position = self.size();
        if self.torn.load(Ordering::Acquire) {
            // Remove the leftover partial batch first. If the new batch is shorter, it would not overwrite all of it.
            self.truncate_file_at(&*file, position)?;
        }
        self.preallocate(&*file, position + bytes.len() as u64, preallocate_bytes)?;
        if let Err(error) = file.write_at(bytes, position) {
            // If the truncation fails too, the next append retries it, and recovery truncates whatever remains.
            if let Err(error) = self.truncate_file_at(&*file, position) {
                warn!(%error, "failed to truncate a partially written batch");
            }
            self.mark_torn();
            return Err(StorageError::io("write", &self.path)(error));
        }
        self.dirty.store(true, Ordering::Release);
        Ok(())
    }

    fn truncate_file_at(&self, file: &dyn DiskFile, position: u64) -> Result<(), StorageError> {
        removal::truncate(file, &self.path, position, self.size()).map_err(StorageError::io("truncate", &self.path))?;
        self.preallocated_bytes.store(position, Ordering::Release);
        self.torn.store(false, Ordering::Release);
        Ok(())
    }

    /// Makes the first written but unpublished batch visible to readers: updates the indexes, timestamps and size.
    pub(crate) fn publish(&self, disk: &dyn Disk, summary: BatchSummary, interval_bytes: u64) {
        let position = self.size();
        if position == 0 {
            self.first_timestamp.store(summary.max_timestamp.max(-1), Ordering::Release);
        }
        if summary.max_timestamp > self.max_timestamp() {
            self.offset_of_max_timestamp.store(summary.last_offset, Ordering::Release);
            self.max_timestamp.store(summary.max_timestamp, Ordering::Release);
        }
        let indexes = &mut *lock(&self.indexes);
        if indexes.bytes_since_entry > interval_bytes {
            let relative_offset = self.relative_offset(summary.last_offset);
            indexes.offset.push(disk, offset_entry(relative_offset, position as u32));
            self.push_time_entry(indexes, disk);
            indexes.bytes_since_entry = 0;
        }
        indexes.bytes_since_entry += summary.size as u64;
        let is_contiguous = summary.base_offset == self.end_offset.load(Ordering::Acquire);
        self.is_last_offset_certain.store(is_contiguous, Ordering::Release);
        self.set_end_offset(summary.last_offset.saturating_add(1));
        self.last_position.store(position, Ordering::Release);
        self.size.store(position + summary.size as u64, Ordering::Release);
    }

    /// Appends an aborted transaction to the transaction index. Its marker must be the latest in this segment.
    pub(crate) fn add_aborted(&self, disk: &dyn Disk, txn: &AbortedTxn) {
        lock(&self.indexes).aborted.push(disk, txn);
    }

    /// Calls `visit`, in marker order, with the aborted transactions whose markers are in this segment at or after
    /// `offset`, until `visit` breaks.
    pub(crate) fn for_each_aborted(
        &self,
        disk: &dyn Disk,
        offset: i64,
        visit: impl FnMut(AbortedTxn) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StorageError> {
        self.note_damage(lock(&self.indexes).aborted.for_each_from(disk, offset, visit))
    }

    /// Continues `checksum` over the fields of the aborted transactions, as they were indexed. Reads no file.
    pub(crate) fn append_aborted_checksum(&self, checksum: u32) -> u32 {
        lock(&self.indexes).aborted.append_checksum(checksum)
    }

    /// Whether the segment has abort markers.
    pub(crate) fn has_aborts(&self) -> bool {
        lock(&self.indexes).aborted.last_offset().is_some()
    }

    /// Whether the segment has no abort marker at or after `offset`. Returns false if checking would block.
    pub(crate) fn has_no_aborts_from(&self, offset: i64) -> bool {
        self.indexes.try_lock().is_ok_and(|indexes| indexes.aborted.last_offset().is_none_or(|last| last < offset))
    }

    /// Adds an entry only if the maximum timestamp has grown, so the time index is monotonic regardless of record
    /// timestamps.
    fn push_time_entry(&self, indexes: &mut Indexes, disk: &dyn Disk) {
        let timestamp = self.max_timestamp();
        let last = indexes.time.last().map(parse_time_entry);
        if timestamp < 0 || last.is_some_and(|(last, _)| timestamp <= last) {
            return;
        }
        let relative_offset = self.relative_offset(self.offset_of_max_timestamp.load(Ordering::Acquire));
        indexes.time.push(disk, time_entry(timestamp, relative_offset));
    }

    fn relative_offset(&self, offset: i64) -> u32 {
        u32::try_from(offset - self.base_offset).expect("a segment is rolled before an offset overflows")
    }

    fn preallocate(
        &self,
        file: &dyn DiskFile,
        needed: u64,
        preallocate_bytes: Option<u64>,
    ) -> Result<(), StorageError> {
        let preallocated_bytes = self.preallocated_bytes.load(Ordering::Acquire);
        if needed <= preallocated_bytes
            || preallocate_bytes.is_none() && self.estimated_flush_bytes() > PREALLOCATE_FLUSH_MAX_BYTES
        {
            return Ok(());
        }
        let step = (needed / 4).clamp(PREALLOCATE_MIN_BYTES, PREALLOCATE_MAX_BYTES);
        let target = preallocate_bytes.unwrap_or(0).max(needed + step);
        let from = preallocated_bytes.max(self.size());
        match file.reserve(from, target - from) {
            Ok(()) => self.preallocated_bytes.store(target, Ordering::Release),
            // Ignore a full disk: the batch may fit even though the preallocation does not.
            Err(error) if error.kind() == std::io::ErrorKind::StorageFull => {}
            Err(error) => return Err(StorageError::io("reserve room in", &self.path)(error)),
        }
        Ok(())
    }

    /// Estimates the size of the next flush: the unflushed bytes, or the size of the last flush if that is larger.
    fn estimated_flush_bytes(&self) -> u64 {
        let unflushed = self.size().saturating_sub(self.synced_size());
        unflushed.max(self.last_flush_bytes.load(Ordering::Relaxed))
    }

    /// Closes the data file unless `pin` holds it open. Each later read opens the file again.
    pub(crate) fn close(&self) {
        let mut open_file = lock(&self.file);
        if !self.pinned.load(Ordering::Acquire) {
            *open_file = None;
        }
    }

    /// Closes the data file unless it has unflushed bytes. Returns whether it was open and flushed. The caller must
    /// prevent concurrent appends.
    pub(crate) fn close_if_flushed(&self) -> bool {
        let can_close = self.is_open() && !self.dirty.load(Ordering::Acquire);
        if can_close {
            self.close();
        }
        can_close
    }

    /// Releases the memory mapping for zero-copy sends, which holds the data file and the offset index open.
    pub(crate) fn release_mapping(&self) {
        self.send_mapping.release();
    }

    /// Durably truncates the file after the last batch that is visible to readers, dropping invalid bytes and
    /// preallocated space.
    pub(crate) fn truncate_to_size(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        if !self.is_open() {
            crate::file_io::unshare(disk, &self.path).map_err(StorageError::io("copy", &self.path))?;
        }
        let file = self.file(disk)?;
        self.truncate_file_at(&*file, self.size())?;
        file.sync().map_err(StorageError::io("flush", &self.path))
    }

    /// Returns the maximum timestamp and the last offset of its batch.
    pub(crate) fn max_timestamp_and_offset(&self) -> (i64, i64) {
        (self.max_timestamp(), self.offset_of_max_timestamp.load(Ordering::Acquire))
    }

    /// Whether the batch that should have the maximum timestamp has another one. False if it cannot be read.
    pub(crate) fn lacks_max_timestamp(&self, disk: &dyn Disk) -> bool {
        let (timestamp, offset) = self.max_timestamp_and_offset();
        let header = || self.header_of(disk, offset).ok().flatten();
        timestamp >= 0 && header().is_some_and(|header| header.max_timestamp != timestamp)
    }
}
