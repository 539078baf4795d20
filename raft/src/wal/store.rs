//! openraft's log storage traits, implemented on the write-ahead log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use state::cluster::{Command, MetadataVersion};
use storage::{Deletion, Disk, DiskFile, removal};
use tokio::sync::oneshot;

use super::checkpoint::Checkpoint;
use super::memory_state::{EntryPosition, EntrySource, FILE_BYTES_MAX, WalState, WritePlan};
use super::writer::{self, Completion, FlushState, Job, WalFiles, Writer, WriterThread};
use super::{UnreadableEntries, record, recovery, verify};
use crate::blocking::blocking;
use crate::disk_frame;
use crate::error::RaftError;
use crate::mutex::lock;
use crate::types::{Entry, LogId, RaftStorageError, TypeConfig, Vote, read_failed, write_failed};

/// The maximum encoded size of the entries that `limited_get_log_entries` returns, unless a single entry is larger.
const READ_BYTES_MAX: usize = 8 << 20;

/// A handle to the log. Clones share the same log.
#[derive(Clone)]
pub(crate) struct WalStore {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    state: Arc<Mutex<WalState>>,
    writer: Writer,
    unreadable: Arc<UnreadableEntries>,
}

impl WalStore {
    /// Opens the log in `dir`, or creates one. Blocks while reading.
    pub(crate) fn open(disk: Arc<dyn Disk>, dir: PathBuf) -> Result<WalStore, RaftError> {
        let (store, writer) = WalStore::recover(disk, dir, FILE_BYTES_MAX)?;
        writer.spawn().map_err(RaftError::io("start the writer of", &store.dir))?;
        Ok(store)
    }

    /// Recovers the log and returns it with its writer, which the caller must run. Files roll at `file_bytes_max`.
    pub(crate) fn recover(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        file_bytes_max: u64,
    ) -> Result<(WalStore, WriterThread), RaftError> {
        let recovered = recovery::recover(&*disk, &dir, file_bytes_max)?;
        if recovered.truncated_bytes > 0 {
            tracing::warn!(
                bytes = recovered.truncated_bytes,
                dir = %dir.display(),
                "truncated an incomplete write at the end of the metadata log after an unclean shutdown"
            );
        }
        let written_end = recovered.state.next_index().unwrap_or(0);
        let checkpoint = Checkpoint { durable: recovered.durable, committed: recovered.state.committed };
        let files = WalFiles { active: recovered.active, checkpoint_file: recovered.checkpoint_file, checkpoint };
        let (writer, thread) = Writer::new(Arc::clone(&disk), dir.clone(), files, written_end);
        let state = Arc::new(Mutex::new(recovered.state));
        Ok((WalStore { disk, dir: dir.into(), state, writer, unreadable: Arc::default() }, thread))
    }

    /// The last purged entry. A snapshot must cover at least this entry.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.state().purged
    }

    /// The index of the next entry to append.
    pub(crate) fn next_index(&self) -> u64 {
        self.state().next_index().unwrap_or(0)
    }

    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.state().last
    }

    pub(crate) fn committed(&self) -> Option<LogId> {
        self.state().committed
    }

    pub(crate) fn vote(&self) -> Vote {
        self.state().vote.unwrap_or_default()
    }

    pub(crate) fn flush_state(&self) -> FlushState {
        self.writer.state()
    }

    /// Keeps the stored vote but forgets that its candidate won the election. Call this before openraft starts.
    /// openraft would otherwise resume leadership in the stored term, or refuse to vote until the stored leader's lease
    /// expires.
    pub(crate) fn forget_leader(&self) {
        if let Some(vote) = &mut self.state().vote {
            vote.committed = false;
        }
    }

    /// Writes the id of the last committed entry, if it is not on disk yet. Called at shutdown; no writes may follow.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        self.write(|state| Ok(state.flush_committed())).await
    }

    pub(crate) fn unreadable(&self) -> &Arc<UnreadableEntries> {
        &self.unreadable
    }

    /// Checks that the flushed part of the log is intact on the device.
    pub(crate) async fn verify(&self) -> Result<(), RaftError> {
        let (durable, numbers) = (self.writer.state().durable, self.state().file_numbers());
        let (disk, dir, first) = (Arc::clone(&self.disk), Arc::clone(&self.dir), numbers.first().copied());
        let verified = blocking(move || verify::verify(&*disk, &dir, &numbers, durable)).await;
        // A purge may have deleted files meanwhile.
        if self.state().file_numbers().first().copied() != first {
            return Ok(());
        }
        verified.map_err(RaftError::not_started)?
    }

    /// Replaces the log's files by a new one with the same vote and entries. Purge the damaged entries first.
    ///
    /// # Errors
    /// If an entry is neither cached nor readable, or the write fails.
    pub(crate) async fn rewrite(&self) -> io::Result<()> {
        loop {
            let bounds = |state: &WalState| (state.purged, state.last);
            let before = bounds(&self.state());
            let entries = self.read(0, u64::MAX, usize::MAX).await.map_err(io::Error::other)?;
            let (bytes, sizes) = encode_entries(&entries)?;
            let plan = |state: &mut WalState| match bounds(state) == before {
                true => Ok(state.rewrite(entries, bytes, &sizes)),
                false => Err(io::ErrorKind::Interrupted.into()),
            };
            match self.write(plan).await {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                written => return written,
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, WalState> {
        lock(&self.state)
    }

    /// Plans a write and waits until it is durable.
    pub(super) async fn write(&self, plan: impl FnOnce(&mut WalState) -> io::Result<WritePlan>) -> io::Result<()> {
        let (reply, done) = oneshot::channel();
        let send = self.writer.reserve().await?;
        {
            let (mut state, completion) = (self.state(), Completion::Reply(reply));
            send(Job { plan: plan(&mut state)?, last_index: None, raised_version: None, completion });
        }
        done.await.unwrap_or_else(|_| Err(io::Error::other("the metadata log is closed")))
    }

    async fn read(&self, start: u64, end: u64, bytes_max: usize) -> Result<Vec<Entry>, RaftStorageError> {
        match self.read_once(start, end, bytes_max).await {
            // A rewrite may have moved the entries during the read.
            Err(_) => self.read_once(start, end, bytes_max).await,
            entries => entries,
        }
    }

    async fn read_once(&self, start: u64, end: u64, bytes_max: usize) -> Result<Vec<Entry>, RaftStorageError> {
        let found = self.state().find(start, end, bytes_max);
        if found.iter().all(|found| matches!(found, EntrySource::Cached(_))) {
            return load(&*self.disk, &self.dir, found).map_err(read_failed);
        }
        let (disk, dir) = (Arc::clone(&self.disk), Arc::clone(&self.dir));
        blocking(move || load(&*disk, &dir, found)).await.map_err(read_failed)?.map_err(read_failed)
    }
}

/// Returns the entries in `found`. Those that are not cached are read from disk, which blocks.
fn load(disk: &dyn Disk, dir: &Path, found: Vec<EntrySource>) -> io::Result<Vec<Entry>> {
    let mut open_file = None;
    found
        .into_iter()
        .map(|found| match found {
            EntrySource::Cached(entry) => Ok(Entry::clone(&entry)),
            EntrySource::OnDisk(index, position) => {
                let file = match open_file.take() {
                    Some((number, file)) if number == position.file => file,
                    _ => disk.open(&writer::path(dir, position.file), false)?,
                };
                let entry = load_from_disk(&*file, index, position);
                open_file = Some((position.file, file));
                entry.map_err(|error| {
                    let path = writer::path(dir, position.file);
                    io::Error::new(error.kind(), format!("{}: entry {index} cannot be read: {error}", path.display()))
                })
            }
        })
        .collect()
}

fn load_from_disk(file: &dyn DiskFile, index: u64, position: EntryPosition) -> io::Result<Entry> {
    let bytes = recovery::read_record(file, position)?;
    let entry = match disk_frame::decode(&bytes, position.seed) {
        Ok((record::ENTRY, payload)) => record::decode_entry(payload).map_err(io::Error::other)?,
        Ok(_) => return Err(io::Error::other("found another record type at its position")),
        Err(disk_frame::ReadError::Invalid(reason)) => return Err(io::Error::other(reason)),
        Err(disk_frame::ReadError::Io(error)) => return Err(error),
    };
    if entry.log_id.index == index { Ok(entry) } else { Err(io::Error::other("found another entry at its position")) }
}

impl RaftLogReader<TypeConfig> for WalStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, RaftStorageError> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, RaftStorageError> {
        let entries = match self.read(start, end, READ_BYTES_MAX).await {
            // Only replication calls this, and a snapshot can take the place of committed entries.
            Err(_) if self.committed().is_some_and(|committed| start <= committed.index) => Vec::new(),
            entries => entries?,
        };
        if entries.is_empty() {
            self.unreadable.report();
        }
        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for WalStore {
    type LogReader = WalStore;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, RaftStorageError> {
        let state = self.state();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> WalStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), RaftStorageError> {
        self.write(|state| Ok(state.save_vote(*vote))).await.map_err(write_failed)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, RaftStorageError> {
        Ok(self.state().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), RaftStorageError> {
        self.state().save_committed(committed);
        self.writer.commit(committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, RaftStorageError> {
        Ok(self.state().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), RaftStorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let (bytes, sizes) = encode_entries(&entries).map_err(write_failed)?;
        let last_index = entries.last().map(|entry| entry.log_id.index);
        let raised_version = entries.iter().filter_map(raised_version).max();
        let send = self.writer.reserve().await.map_err(write_failed)?;
        let mut state = self.state();
        check_contiguous(state.next_index(), &entries).map_err(write_failed)?;
        // Rewritten entries must stay cached until their new file exists.
        let is_rewriting = state.is_rewriting(self.writer.state().durable.file);
        let written_end = if is_rewriting { 0 } else { self.writer.written_end.load(Ordering::Acquire) };
        let plan = state.append(entries, bytes, &sizes, written_end);
        send(Job { plan, last_index, raised_version, completion: Completion::Flushed(callback) });
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), RaftStorageError> {
        let conflict =
            Deletion::MetadataConflict { from: log_id.index, committed: self.committed().map(|id| id.index) };
        removal::permit(&"the metadata log", conflict).map_err(|error| write_failed(io::Error::other(error)))?;
        let purged = self.state().purged;
        let last = match log_id.index.checked_sub(1) {
            Some(before) if purged.is_none_or(|purged| purged.index < before) => {
                let entries = self.read(before, log_id.index, usize::MAX).await?;
                entries.first().map(|entry| entry.log_id)
            }
            _ => purged,
        };
        self.write(|state| Ok(state.truncate(log_id.index, last))).await.map_err(write_failed)?;
        // Lower `written_end`, the index below which entries are on disk and may be evicted from the cache. New entries
        // will reuse the truncated indexes, and must stay cached until they are written.
        self.writer.written_end.store(log_id.index, Ordering::Release);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), RaftStorageError> {
        self.write(|state| Ok(state.purge(log_id))).await.map_err(write_failed)
    }
}

/// Returns the records of `entries`, and the size of each.
fn encode_entries(entries: &[Entry]) -> io::Result<(Vec<u8>, Vec<u32>)> {
    let (mut bytes, mut sizes) = (Vec::new(), Vec::with_capacity(entries.len()));
    for entry in entries {
        let start = bytes.len();
        record::encode_entry(&mut bytes, entry)?;
        let size = bytes.len() - start;
        if size > disk_frame::HEADER_BYTES + disk_frame::MAX_RECORD_BYTES {
            // Refuse to write an oversized record, which recovery would treat as corrupt.
            let message =
                format!("entry {} is {size} bytes, which exceeds the maximum record size", entry.log_id.index);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        sizes.push(u32::try_from(size).map_err(io::Error::other)?);
    }
    Ok((bytes, sizes))
}

/// The metadata version that `entry` raises the log to, if it does.
fn raised_version(entry: &Entry) -> Option<MetadataVersion> {
    let EntryPayload::Normal(proposal) = &entry.payload else { return None };
    let version = |command: &Command| match command {
        Command::RaiseMetadataVersion(version) => Some(*version),
        _ => None,
    };
    proposal.0.iter().filter_map(version).max()
}

/// Rejects an append that would leave a gap, which would otherwise be detected only at the next start.
fn check_contiguous(next: Option<u64>, entries: &[Entry]) -> io::Result<()> {
    let mut next = next.or_else(|| entries.first().map(|entry| entry.log_id.index));
    for entry in entries {
        if next != Some(entry.log_id.index) {
            let (index, expected) = (entry.log_id.index, next.unwrap_or_default());
            let message = format!("entry {index} is out of sequence: expected entry {expected}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        next = next.map(|next| next + 1);
    }
    Ok(())
}
