//! The write-ahead journal of a log directory, which makes appends to many partitions durable with one flush.
//!
//! Records are still stored in the segment files. A *commit* copies the segments' unflushed bytes as entries into a
//! ring buffer file and flushes only that file. A *checkpoint* flushes the segments of old entries and then moves the
//! ring's *tail* (its oldest needed position) past those entries. The journal is read only after a crash (`replay.rs`),
//! and a clean shutdown removes it.
//!
//! Invariants:
//! - An entry starts where the durable part of its segment ends, so replay leaves no hole.
//! - The tail passes an entry only after its segment is flushed, and space is reused only after the tail is durable.
//! - A log is truncated or removed only while it has no entry after the tail (`log/journaling.rs`).
//! - `ottla-format` records the journal whenever it may have entries, so a missing journal file is detected.
//! - Any failure to write the journal takes the log directory offline.
//!
//! Lock order: `maintenance`, `ring`. A checkpoint takes no partition log's lock, so a log may wait for a checkpoint.

mod commit;
mod file;
mod frame;
pub(crate) mod replay;
mod ring_end;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::disk::Disk;
use crate::disk::fail_stop::LogDirState;
use crate::error::StorageError;
use crate::file_io::remove_file;
use crate::mutex::lock;
use crate::segment::Segment;
use crate::{Deletion, removal};
use crate::{format_version, parallel_io};
use file::JournalFile;
use frame::FrameBuilder;
use ring_end::RingEnd;

pub(crate) use frame::Destination;

/// The name of the journal in the log directory.
pub(crate) const FILE_NAME: &str = "ottla-journal";
/// A checkpoint uses one thread per this many segments to flush. Low parallelism leaves the disk free for the flushes
/// that requests are waiting for.
const CHECKPOINT_SEGMENTS_PER_THREAD: usize = 16;

/// A log directory's journal. It has no file and accepts no commits until [`Journal::create`] is called.
pub struct Journal {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    state: Arc<LogDirState>,
    /// Serializes creation, checkpoints and removal.
    maintenance: Mutex<()>,
    /// The ring buffer, locked for the whole duration of a commit.
    ring: Mutex<Option<Ring>>,
    /// The size of the ring buffer, or 0 while the journal accepts no commits.
    capacity: AtomicU64,
    /// Positions in the ring buffer: `head` is where the next frame is written, and `tail` is the oldest frame that
    /// crash recovery must replay. Neither is reset when the journal file is recreated.
    head: AtomicU64,
    tail: AtomicU64,
    is_shut_down: AtomicBool,
}

/// The journal file, and the segments that have entries in it.
struct Ring {
    file: Arc<JournalFile>,
    frame: FrameBuilder,
    /// See [`RingEnd::zeros_until`].
    zeros_until: u64,
    /// The ring position at the last checkpoint.
    recent_start: u64,
    /// The segments with entries from `recent_start` on.
    recent: Vec<Arc<Segment>>,
    /// The segments that have journal entries before `recent_start`, each with the byte position in the segment at
    /// which the journaled data ends.
    older: Vec<(Arc<Segment>, u64)>,
}

/// Which entries a checkpoint discards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckpointScope {
    /// Only the entries written before the previous checkpoint. Their segments must be flushed before they are
    /// discarded, which is cheap if the caller has flushed the logs since then.
    Older,
    /// All entries.
    All,
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").field("head", &self.head).field("tail", &self.tail).finish_non_exhaustive()
    }
}

impl Journal {
    /// The maximum size of a journal entry, chosen so that an entry fits in a frame. A log with more bytes that are not
    /// durable yet must flush its segment instead of using the journal.
    pub const ENTRY_MAX_BYTES: u64 = 256 << 10;

    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path, state: Arc<LogDirState>) -> Journal {
        Journal {
            disk,
            dir: dir.to_owned(),
            state,
            maintenance: Mutex::new(()),
            ring: Mutex::new(None),
            capacity: AtomicU64::new(0),
            head: AtomicU64::new(0),
            tail: AtomicU64::new(0),
            is_shut_down: AtomicBool::new(false),
        }
    }

    /// Returns the path of the journal file.
    pub fn path(&self) -> PathBuf {
        self.dir.join(FILE_NAME)
    }

    /// Whether a journal makes flushes cheaper on this file system.
    pub fn is_supported(&self) -> bool {
        self.disk.benefits_from_journal(&self.dir)
    }

    /// Whether the journal accepts commits.
    pub fn is_active(&self) -> bool {
        self.capacity_bytes() > 0
    }

    /// Returns the size of the journal's ring buffer, or 0 if the journal is not active.
    pub fn capacity_bytes(&self) -> u64 {
        self.capacity.load(Ordering::Acquire)
    }

    /// Returns the size of the frames that no checkpoint has discarded yet.
    pub fn used_bytes(&self) -> u64 {
        let tail = self.tail.load(Ordering::Acquire);
        self.written_bytes() - tail
    }

    /// Returns the size of all frames written since the log directory was opened.
    pub fn written_bytes(&self) -> u64 {
        self.head.load(Ordering::Acquire)
    }

    /// Whether the journal file still has its name. Commits to a removed or replaced file succeed, but cannot be replayed.
    pub fn is_file_present(&self) -> bool {
        let file = lock(&self.ring).as_ref().map(|ring| Arc::clone(&ring.file));
        file.is_none_or(|file| file.is_at(&self.path()))
    }

    /// Creates a journal file of about `size_bytes`, unless there is one. Blocks until the whole file is written.
    /// Raises the directory to format 4, which earlier releases reject.
    ///
    /// # Errors
    /// [`StorageError::Closed`] after a shutdown has begun, or an I/O error. The journal then stays inactive.
    pub fn create(&self, size_bytes: u64) -> Result<(), StorageError> {
        self.create_in_pieces(size_bytes, || size_bytes)
    }

    /// Like [`Journal::create`]. One flush of the whole file would delay those of running requests, so `next_piece` may
    /// pause, and returns how many bytes to write and flush next.
    ///
    /// # Errors
    /// As for [`Journal::create`].
    pub fn create_in_pieces(&self, size_bytes: u64, mut next_piece: impl FnMut() -> u64) -> Result<(), StorageError> {
        let _maintenance = lock(&self.maintenance);
        self.state.check()?;
        let is_shut_down = || self.is_shut_down.load(Ordering::Acquire);
        if is_shut_down() {
            return Err(StorageError::Closed);
        }
        if lock(&self.ring).is_some() {
            return Ok(());
        }
        let (disk, path, start) = (&*self.disk, self.path(), self.written_bytes());
        // A crash while an earlier journal is being overwritten would pass for its loss.
        if format_version::has_journal(disk, &self.dir).map_err(StorageError::io("create", &path))? {
            remove_files(disk, &self.dir)?;
        }
        let unless_shut_down = || (!is_shut_down()).then(&mut next_piece);
        let created = JournalFile::create(disk, &path, size_bytes, start, unless_shut_down).and_then(|file| {
            disk.sync_dir(&self.dir)?;
            format_version::add_journal(disk, &self.dir)?;
            Ok(Arc::new(file))
        });
        let file = created.map_err(|error| {
            // If this cleanup fails too, the next start removes the file.
            let _ = remove_files(disk, &self.dir);
            if is_shut_down() { StorageError::Closed } else { StorageError::io("create", &path)(error) }
        })?;
        let capacity = file.header.capacity;
        let (recent, older) = (Vec::new(), Vec::new());
        *lock(&self.ring) =
            Some(Ring { file, frame: FrameBuilder::new(), zeros_until: 0, recent_start: start, recent, older });
        self.capacity.store(capacity, Ordering::Release);
        Ok(())
    }

    /// Frees space in the ring buffer: flushes the segments of the entries in `scope`, then discards those entries.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// The log directory is offline after any error.
    pub fn checkpoint(&self, scope: CheckpointScope) -> Result<(), StorageError> {
        let _maintenance = lock(&self.maintenance);
        self.checkpoint_locked(scope)
    }

    /// Ensures that crash recovery replays no frame before the ring position `end`, by running a checkpoint if
    /// necessary.
    pub(crate) fn discard_until(&self, end: u64) -> Result<(), StorageError> {
        let is_discarded = || self.tail.load(Ordering::Acquire) >= end;
        if is_discarded() {
            return Ok(());
        }
        let _maintenance = lock(&self.maintenance);
        // Check again under the lock, so that logs that waited here together share one checkpoint.
        if is_discarded() { Ok(()) } else { self.checkpoint_locked(CheckpointScope::All) }
    }

    fn checkpoint_locked(&self, scope: CheckpointScope) -> Result<(), StorageError> {
        let mut guard = lock(&self.ring);
        self.state.check()?;
        let Some(ring) = guard.as_mut() else { return Ok(()) };
        let recent = ring.recent.drain(..).map(|segment| (Arc::clone(&segment), segment.journaled_size())).collect();
        let mut segments = std::mem::replace(&mut ring.older, recent);
        let mut tail = std::mem::replace(&mut ring.recent_start, self.written_bytes());
        if scope == CheckpointScope::All {
            segments.append(&mut ring.older);
            tail = ring.recent_start;
        }
        if tail == self.tail.load(Ordering::Acquire) {
            return Ok(());
        }
        // Read the sector before a commit can change it. If that fails, replay only has less evidence.
        let (file, head) = (Arc::clone(&ring.file), self.written_bytes());
        let end = file.read_sector(head).ok().map(|sector| RingEnd::new(head, &sector, ring.zeros_until));
        drop(guard);
        segments.retain(|(segment, end)| segment.synced_size() < *end);
        let flush = |(segment, end): &(Arc<Segment>, u64)| segment.flush_until(&*self.disk, *end);
        parallel_io::try_for_each(&segments, CHECKPOINT_SEGMENTS_PER_THREAD, flush)
            .map_err(|error| self.fail(error))?;
        file.move_tail(tail, end).map_err(|error| self.fail(StorageError::io("write", &self.path())(error)))?;
        self.tail.store(tail, Ordering::Release);
        Ok(())
    }

    /// Flushes the segments that have entries, and removes the journal file. Blocks on disk I/O.
    ///
    /// # Errors
    /// After an I/O error, the next start replays and removes the journal.
    pub fn remove(&self) -> Result<(), StorageError> {
        let _maintenance = lock(&self.maintenance);
        self.capacity.store(0, Ordering::Release);
        self.checkpoint_locked(CheckpointScope::All)?;
        let Some(ring) = lock(&self.ring).take() else { return Ok(()) };
        let (path, tail) = (self.path(), self.tail.load(Ordering::Acquire));
        removal::permit(&path.display(), Deletion::EmptyJournal { tail, head: self.written_bytes() })
            .map_err(|error| self.fail(error))?;
        // Release the file's space first, because `remove_files` needs free space to rewrite the format version.
        ring.file.clear(&path).map_err(|error| self.fail(StorageError::io("write", &path)(error)))?;
        match remove_files(&*self.disk, &self.dir) {
            // Another writer has taken that space. The empty journal stays until `create` or the next start.
            Err(error) if error.is_disk_full() => Ok(()),
            removed => removed.map_err(|error| self.fail(error)),
        }
    }

    /// Like [`Journal::remove`], but also cancels and prevents [`Journal::create`].
    pub(crate) fn shut_down(&self) -> Result<(), StorageError> {
        self.is_shut_down.store(true, Ordering::Release);
        self.remove()
    }

    /// Takes the log directory offline, because the journal's contents on disk are unknown.
    fn fail(&self, error: StorageError) -> StorageError {
        self.state.set_offline(&self.path(), &error);
        error
    }
}

/// Removes a journal that has no entries. `ottla-format` is updated first, because otherwise a missing journal file
/// counts as lost data.
fn remove_files(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    format_version::remove_journal(disk, dir)
        .map_err(StorageError::io("write", &dir.join(format_version::FILE_NAME)))?;
    remove_file(disk, &dir.join(FILE_NAME))?;
    disk.sync_dir(dir).map_err(StorageError::io("flush", dir))
}
