//! Log recovery after a clean or unclean shutdown.
//!
//! A crash may leave the end of the last file torn: a partial record, zeros, or garbage. Only unflushed records can be
//! torn, so recovery truncates the log there. A bad record before the checkpoint or in an earlier file, or a log that
//! ends before the checkpoint, is corruption: recovery fails and changes nothing.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use storage::file_io::{self, FileReader};
use storage::{Disk, DiskFile};

use super::checkpoint::{self, Checkpoint, WalPosition};
use super::memory_state::{EntryPosition, WalState};
use super::record::{self, FORMAT_VERSION, Record};
use super::salvage;
use super::writer::{self, ActiveFile};
use crate::disk_frame::{self, FrameReader, ReadError};
use crate::error::RaftError;
use crate::types::{LogId, Vote};

/// The result of recovery.
pub(super) struct RecoveredWal {
    pub(super) state: WalState,
    pub(super) active: ActiveFile,
    pub(super) checkpoint_file: Arc<dyn DiskFile>,
    /// The position up to which the log is flushed. This is the end of a recovered log, or zero for a new log, whose
    /// header has not been flushed yet.
    pub(super) durable: WalPosition,
    /// The number of bytes truncated from the end.
    pub(super) truncated_bytes: u64,
}

/// Opens the log in `dir`, or creates one.
pub(super) fn recover(disk: &dyn Disk, dir: &Path, file_bytes_max: u64) -> Result<RecoveredWal, RaftError> {
    let mut paths = crate::dir_listing::list(disk, dir, ".log")?;
    let checkpoint = Checkpoint::read(disk, dir)?;
    let Some(last) = paths.pop() else {
        if checkpoint.is_some_and(|checkpoint| checkpoint.durable > WalPosition::default()) {
            return Err(corrupt(&dir.join(checkpoint::FILE_NAME), 0, "the log files that it describes are missing"));
        }
        return create(disk, dir, file_bytes_max);
    };
    let mut replay = Replay { disk, checkpoint, state: WalState::new(file_bytes_max), paths: BTreeMap::new() };
    for path in &paths {
        let end = replay.read_file(path)?;
        if let Some(reason) = end.error {
            return Err(corrupt(path, end.position, reason));
        }
    }
    let (active, truncated_bytes) = replay.read_last_file(&last, paths.is_empty())?;
    let state = replay.finish(dir, &last)?;
    let recovered = Checkpoint { durable: active.end(), committed: state.committed };
    let checkpoint_file = recovered.open(disk, dir)?;
    Ok(RecoveredWal { state, active, checkpoint_file, durable: recovered.durable, truncated_bytes })
}

fn create(disk: &dyn Disk, dir: &Path, file_bytes_max: u64) -> Result<RecoveredWal, RaftError> {
    let number = 0;
    let path = writer::path(dir, number);
    let mut state = WalState::new(file_bytes_max);
    let prologue = state.file_prologue(number);
    let checkpoint_file = Checkpoint::default().open(disk, dir)?;
    let file = file_io::create_file(disk, &path).map_err(RaftError::io("create", &path))?;
    // No flush is needed here: the flush after the first real write also covers these initial records.
    file.write_at(&prologue, 0).map_err(RaftError::io("write", &path))?;
    let bytes = prologue.len() as u64;
    state.add_file(number, bytes);
    let active = ActiveFile { file, number, bytes };
    Ok(RecoveredWal { state, active, checkpoint_file, durable: WalPosition::default(), truncated_bytes: 0 })
}

/// Creates a log that continues after a snapshot, durably. `dir` must have no log.
pub(crate) fn create_after(disk: &dyn Disk, dir: &Path, vote: Vote, snapshot_end: LogId) -> Result<(), RaftError> {
    let mut state = WalState::default();
    state.vote = Some(vote);
    state.apply_purge(snapshot_end);
    let path = writer::path(dir, 0);
    file_io::write_file(disk, &path, &state.file_prologue(0)).map_err(RaftError::io("write", &path))
}

fn corrupt(path: &Path, position: u64, reason: impl Into<String>) -> RaftError {
    RaftError::Corrupt { path: path.to_owned(), position, reason: reason.into() }
}

/// The position at which reading a file stopped, and the reason if it stopped early.
struct FileEnd {
    position: u64,
    error: Option<&'static str>,
}

/// The location of a record during replay.
struct RecordLocation {
    file: u64,
    position: u64,
    size: usize,
    seed: u32,
}

struct Replay<'a> {
    disk: &'a dyn Disk,
    checkpoint: Option<Checkpoint>,
    state: WalState,
    paths: BTreeMap<u64, PathBuf>,
}

impl Replay<'_> {
    fn read_file(&mut self, path: &Path) -> Result<FileEnd, RaftError> {
        let file = self.open(path)?;
        let mut reader = FrameReader::new(FileReader::new(file));
        let mut number = None;
        loop {
            let frame = match reader.next() {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(ReadError::Invalid(reason)) => {
                    return Ok(FileEnd { position: reader.position(), error: Some(reason) });
                }
                Err(ReadError::Io(source)) => return Err(RaftError::io("read", path)(source)),
            };
            let (position, checksum) = (frame.position, frame.checksum);
            let record = record::decode(frame.kind, frame.payload);
            let Some(file) = number else {
                match self.register_file(path, record)? {
                    Ok(found) => number = Some(found),
                    // The first record is not this file's header, so the file contains no records of this log.
                    Err(reason) => return Ok(FileEnd { position: 0, error: Some(reason) }),
                }
                self.state.set_checksum(checksum);
                reader.set_chain_seed(checksum);
                continue;
            };
            // The checksum is valid, so an undecodable record is corruption rather than a torn write, even in the last
            // file.
            let record = record.map_err(|reason| corrupt(path, position, reason))?;
            let at = RecordLocation { file, position, size: frame.size, seed: frame.seed.unwrap_or_default() };
            self.state.set_checksum(checksum);
            self.apply_record(path, record, at)?;
        }
        // If no header was read, the file is empty. Report that as an error, which the caller tolerates only for the
        // last file.
        let error = number.is_none().then_some("the file is empty");
        Ok(FileEnd { position: reader.position(), error })
    }

    fn open(&self, path: &Path) -> Result<Arc<dyn DiskFile>, RaftError> {
        self.disk.open(path, false).map_err(RaftError::io("open", path))
    }

    /// Adds a file to the recovered state, given its first record, and returns the file's sequence number. The inner
    /// `Err` means that the record is not this file's header, for example because a crash exposed the blocks of a
    /// deleted file.
    fn register_file(
        &mut self,
        path: &Path,
        record: Result<Record, &'static str>,
    ) -> Result<Result<u64, &'static str>, RaftError> {
        let Ok(Record::FileHeader { version, number, previous_checksum }) = record else {
            return Ok(Err("the file header is missing"));
        };
        check_version(path, version)?;
        if number_in_name(path) != Some(number) {
            return Ok(Err("the sequence number in the header does not match the file name"));
        }
        // After a crash, a purged file can reappear while later purged files stay deleted, which leaves a gap in the
        // file numbers. So compare checksums only between consecutive files. Across a gap, the entry indexes reveal any
        // missing data.
        let is_next = self.paths.last_key_value().is_some_and(|(last, _)| last + 1 == number);
        if is_next && previous_checksum != self.state.checksum() {
            return Ok(Err("the file does not continue the previous log file"));
        }
        self.state.add_file(number, 0);
        self.paths.insert(number, path.to_owned());
        Ok(Ok(number))
    }

    fn apply_record(&mut self, path: &Path, record: Record, at: RecordLocation) -> Result<(), RaftError> {
        let RecordLocation { file, position, size, seed } = at;
        match record {
            Record::FileHeader { .. } => return Err(corrupt(path, position, "the file has a second header")),
            Record::Vote(vote) => self.state.vote = Some(vote),
            Record::Committed(log_id) => self.state.committed = Some(log_id),
            Record::TruncateFrom(index) => self.state.apply_truncate(index),
            Record::PurgeUpTo(log_id) => self.state.apply_purge(log_id),
            Record::Entry(log_id) => {
                if self.state.end_index().is_some_and(|end| end != log_id.index) {
                    let reason = format!("entry {} is out of sequence", log_id.index);
                    return Err(corrupt(path, position, reason));
                }
                let too_far = |_| corrupt(path, position, "the file exceeds the maximum log file size");
                let offset = u32::try_from(position).map_err(too_far)?;
                let size = u32::try_from(size).map_err(too_far)?;
                self.state.add_entry(log_id, EntryPosition { file, offset, size, seed });
            }
        }
        Ok(())
    }

    /// Reads the last file, truncates a torn tail, and prepares the file for appending.
    fn read_last_file(&mut self, path: &Path, is_first: bool) -> Result<(ActiveFile, u64), RaftError> {
        let end = self.read_file(path)?;
        let number = number_in_name(path).ok_or_else(|| corrupt(path, 0, "the file name has no sequence number"))?;
        let file = self.open(path)?;
        let length = file.len().map_err(RaftError::io("read", path))?;
        self.check_only_unflushed_is_missing(path, number, &end)?;
        let flushed = self.checkpoint.map(|checkpoint| checkpoint.durable).filter(|durable| durable.file == number);
        let (mut bytes, flushed_bytes) = (end.position, flushed.map_or(0, |durable| durable.offset));
        if length > bytes {
            storage::removal::truncate(&*file, path, bytes, flushed_bytes).map_err(RaftError::io("truncate", path))?;
        }
        if bytes == 0 {
            // The crash happened after the file was created but before its first records (the prologue) were flushed,
            // so write them again.
            if is_first && number > 0 {
                return Err(corrupt(path, 0, "the file is empty, and the earlier log files are missing"));
            }
            let prologue = self.state.file_prologue(number);
            file.write_at(&prologue, 0).map_err(RaftError::io("write", path))?;
            bytes = prologue.len() as u64;
            self.paths.insert(number, path.to_owned());
            self.state.add_file(number, bytes);
        }
        // Flush the records after the checkpoint: they are treated as durable from here on, but after a process kill
        // they may be only in the page cache. Rewrite them first, because after a failed flush the kernel keeps the
        // pages but marks them clean.
        file_io::rewrite_and_sync(&*file, flushed_bytes..bytes).map_err(RaftError::io("flush", path))?;
        self.state.set_active_bytes(bytes);
        Ok((ActiveFile { file, number, bytes }, length - end.position))
    }

    /// Fails if the last file, which was readable up to `end`, has lost records that were flushed.
    fn check_only_unflushed_is_missing(&self, path: &Path, number: u64, end: &FileEnd) -> Result<(), RaftError> {
        let is_damaged = match self.checkpoint {
            Some(checkpoint) => WalPosition { file: number, offset: end.position } < checkpoint.durable,
            // There is no checkpoint to say how much was flushed (data format 1 has none). Instead, search the rest of
            // the file for a commit record, which would prove that the bad record was flushed.
            None if end.error.is_some() => {
                let bytes =
                    file_io::read_file(self.disk, path).map_err(RaftError::io("read", path))?.unwrap_or_default();
                let next = self.state.end_index().or(self.state.purged.map(|purged| purged.index + 1));
                salvage::commits_entry(bytes.get(end.position as usize..).unwrap_or_default(), next.unwrap_or(0))
            }
            None => false,
        };
        if !is_damaged {
            return Ok(());
        }
        let reason =
            format!("{}, and the log was flushed beyond this point", end.error.unwrap_or("unexpected end of file"));
        Err(corrupt(path, end.position, reason))
    }

    /// Checks that the log starts at the expected entry, and finds the last entry.
    fn finish(mut self, dir: &Path, last_file: &Path) -> Result<WalState, RaftError> {
        let state = &mut self.state;
        let expected = state.purged.map_or(0, |purged| purged.index + 1);
        if let Some(first) = state.first_index()
            && first != expected
        {
            let path = state.position(first).and_then(|at| self.paths.get(&at.file));
            let reason = format!("the log starts at entry {first}, but entry {expected} is required");
            return Err(corrupt(path.map_or(last_file, PathBuf::as_path), 0, reason));
        }
        state.last = match state.end_index().and_then(|end| state.position(end - 1)) {
            Some(position) => Some(read_log_id(self.disk, dir, position)?),
            None => state.purged,
        };
        if state.committed > state.last {
            // The id of the last committed entry is written lazily, so after a crash it may refer to entries that were
            // lost.
            let (committed, last) = (state.committed.map(|id| id.index), state.last.map(|id| id.index));
            tracing::warn!(committed, last, "the metadata log lost unflushed entries in a crash");
            state.committed = state.last;
        }
        let last = state.last;
        let is_in_log =
            |committed: &LogId| last.is_some_and(|last| *committed <= last && committed.index <= last.index);
        let checkpointed = self.checkpoint.and_then(|checkpoint| checkpoint.committed).filter(is_in_log);
        state.committed = state.committed.max(checkpointed);
        Ok(self.state)
    }
}

fn check_version(path: &Path, version: u16) -> Result<(), RaftError> {
    if version == FORMAT_VERSION {
        return Ok(());
    }
    let release = if version > FORMAT_VERSION { "a newer release" } else { "a release from before 0.1.0" };
    let reason = format!("it was written by {release} (version {version}): use that release to read it");
    Err(RaftError::Mismatch { path: path.to_owned(), reason })
}

fn number_in_name(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.strip_prefix("wal-")?.parse().ok()
}

fn read_log_id(disk: &dyn Disk, dir: &Path, position: EntryPosition) -> Result<LogId, RaftError> {
    let path = writer::path(dir, position.file);
    let bytes =
        disk.open(&path, false).and_then(|file| read_record(&*file, position)).map_err(RaftError::io("read", &path))?;
    match disk_frame::decode(&bytes, position.seed).map(|(kind, payload)| record::decode(kind, payload)) {
        Ok(Ok(Record::Entry(log_id))) => Ok(log_id),
        _ => Err(corrupt(&path, u64::from(position.offset), "an entry changed while it was being read")),
    }
}

/// Reads the raw bytes of one record.
pub(super) fn read_record(file: &dyn DiskFile, position: EntryPosition) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; position.size as usize];
    file_io::read_exact(file, &mut bytes, u64::from(position.offset))?;
    Ok(bytes)
}
