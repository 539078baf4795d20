//! The in-memory state of the write-ahead log: entry positions and a cache of recent entries.
//!
//! This state is updated when openraft requests a write, before the write is durable; openraft waits for the flush
//! where necessary. It assigns each record its file position, so that an entry is readable as soon as it is
//! submitted.

use std::collections::VecDeque;
use std::sync::Arc;

use super::record;
use crate::disk_frame;
use crate::types::{Entry, LogId, Vote};

/// The size at which a log file rolls.
pub(super) const FILE_BYTES_MAX: u64 = 4 << 20;
/// The maximum number of cached entries.
const CACHED_ENTRIES_MAX: usize = 4096;
/// The maximum total encoded size of the cached entries.
const CACHED_BYTES_MAX: usize = 1 << 20;

/// The location of an entry on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryPosition {
    /// The sequence number of the file.
    pub(super) file: u64,
    /// The record's offset in the file.
    pub(super) offset: u32,
    /// The size of the record.
    pub(super) size: u32,
    /// The checksum of the previous record, which seeds this record's checksum.
    pub(super) seed: u32,
}

/// A log file.
#[derive(Clone, Copy, Debug)]
struct WalFile {
    number: u64,
    /// The highest entry index ever written to the file.
    last_index: Option<u64>,
}

/// The in-memory state of the log.
#[derive(Default)]
pub(super) struct WalState {
    /// The log rolls when the active file would exceed this size.
    file_bytes_max: u64,
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    pub(super) purged: Option<LogId>,
    /// The last entry, or the last purged entry if the log is empty.
    pub(super) last: Option<LogId>,
    /// The entry index of `positions[0]`.
    first: u64,
    positions: VecDeque<EntryPosition>,
    /// The most recent entries and their encoded sizes. Each of these entries is also in `positions`.
    cache: VecDeque<(Arc<Entry>, usize)>,
    cached_bytes: usize,
    files: VecDeque<WalFile>,
    /// The size that the active file (the last of `files`) will have once all planned writes are done.
    active_bytes: u64,
    /// The checksum of the last record.
    checksum: u32,
    /// Whether `committed` has yet to be written to a file.
    committed_is_dirty: bool,
    /// The file of the last rewrite of the log.
    rewritten_file: Option<u64>,
}

/// A write for the writer thread to perform.
#[derive(Default, Debug)]
pub(super) struct WritePlan {
    /// The sequence number and the first records (the prologue) of a new file to roll to before writing.
    pub(super) roll: Option<(u64, Vec<u8>)>,
    /// Whether the new file holds the whole log, and replaces all other files.
    pub(super) is_rewrite: bool,
    /// The records to append.
    pub(super) bytes: Vec<u8>,
    /// The files to delete once the write is durable.
    pub(super) obsolete: Vec<u64>,
}

/// The result of looking up an entry.
pub(super) enum EntrySource {
    Cached(Arc<Entry>),
    OnDisk(u64, EntryPosition),
}

impl WalState {
    pub(super) fn new(file_bytes_max: u64) -> WalState {
        WalState { file_bytes_max, ..WalState::default() }
    }

    /// The index that the next entry must have, or `None` when the log is empty and may begin anywhere.
    pub(super) fn next_index(&self) -> Option<u64> {
        self.last.map(|last| last.index + 1)
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        (!self.positions.is_empty()).then_some(self.first)
    }

    /// Plans an append. `sizes` are the sizes of the entries' records in `bytes`, in order.
    ///
    /// The caller must have checked that the entries are contiguous with the log.
    pub(super) fn append(&mut self, entries: Vec<Entry>, bytes: Vec<u8>, sizes: &[u32], written_end: u64) -> WritePlan {
        let length = bytes.len();
        let (plan, mut offset, mut seed) = self.plan(bytes);
        let file = self.active_number();
        let mut at = plan.bytes.len() - length;
        for (entry, size) in entries.into_iter().zip(sizes) {
            self.add_entry(entry.log_id, EntryPosition { file, offset, size: *size, seed });
            seed = disk_frame::checksum_of(&plan.bytes[at..]);
            at += *size as usize;
            self.last = Some(entry.log_id);
            self.cached_bytes += *size as usize;
            self.cache.push_back((Arc::new(entry), *size as usize));
            offset += size;
        }
        self.shrink_cache(written_end);
        plan
    }

    /// Plans to replace all files by a new one. `entries` must be the whole log; see [`WalState::append`].
    pub(super) fn rewrite(&mut self, entries: Vec<Entry>, bytes: Vec<u8>, sizes: &[u32]) -> WritePlan {
        // Skip a number, so that recovery does not expect the file to continue a damaged one that a crash has left.
        let number = self.active_number() + 2;
        let mut content = self.file_prologue(number);
        self.files.clear();
        self.add_file(number, content.len() as u64);
        (self.committed_is_dirty, self.rewritten_file) = (true, Some(number));
        let file_bytes_max = std::mem::replace(&mut self.file_bytes_max, u64::MAX);
        let first = self.first_index().or(self.next_index()).unwrap_or(0);
        content.extend(self.truncate(first, self.last).bytes);
        content.extend(self.append(entries, bytes, sizes, 0).bytes);
        self.file_bytes_max = file_bytes_max;
        WritePlan { roll: Some((number, content)), is_rewrite: true, ..WritePlan::default() }
    }

    /// Whether a rewrite is planned that the writer, which has reached `durable_file`, has not completed.
    pub(super) fn is_rewriting(&self, durable_file: u64) -> bool {
        self.rewritten_file > Some(durable_file)
    }

    pub(super) fn file_numbers(&self) -> Vec<u64> {
        self.files.iter().map(|file| file.number).collect()
    }

    pub(super) fn save_vote(&mut self, vote: Vote) -> WritePlan {
        let mut bytes = Vec::new();
        record::encode_vote(&mut bytes, &vote);
        self.vote = Some(vote);
        self.plan(bytes).0
    }

    /// Records the id of the last committed entry. The id is persisted only with the next write, because losing it is
    /// harmless.
    pub(super) fn save_committed(&mut self, committed: Option<LogId>) {
        self.committed_is_dirty |= committed != self.committed;
        self.committed = committed;
    }

    /// Plans a write of the last committed entry's id, if that id has changed since the last write.
    pub(super) fn flush_committed(&mut self) -> WritePlan {
        self.plan(Vec::new()).0
    }

    /// Plans to truncate the entries from `from` on; `last` is the preceding entry.
    pub(super) fn truncate(&mut self, from: u64, last: Option<LogId>) -> WritePlan {
        let mut bytes = Vec::new();
        record::encode_truncate(&mut bytes, from);
        self.apply_truncate(from);
        self.last = last;
        while self.cache.back().is_some_and(|(entry, _)| entry.log_id.index >= from) {
            let dropped = self.cache.pop_back();
            self.cached_bytes -= dropped.map_or(0, |(_, size)| size);
        }
        self.plan(bytes).0
    }

    /// Plans to purge entries up to and including `up_to`, and to delete the files that contain only purged entries.
    pub(super) fn purge(&mut self, up_to: LogId) -> WritePlan {
        let mut bytes = Vec::new();
        record::encode_purge(&mut bytes, &up_to);
        self.apply_purge(up_to);
        self.last = self.last.max(Some(up_to));
        while self.cache.front().is_some_and(|(entry, _)| entry.log_id.index <= up_to.index) {
            let dropped = self.cache.pop_front();
            self.cached_bytes -= dropped.map_or(0, |(_, size)| size);
        }
        let (mut plan, ..) = self.plan(bytes);
        while self.files.len() > 1 && self.files[0].last_index.is_none_or(|last| last <= up_to.index) {
            plan.obsolete.extend(self.files.pop_front().map(|file| file.number));
        }
        plan
    }

    /// Looks up the existing entries in `start..end`, limited to `bytes_max` bytes except that the first is always
    /// included.
    pub(super) fn find(&self, start: u64, end: u64, bytes_max: usize) -> Vec<EntrySource> {
        let start = start.max(self.first);
        let end = end.min(self.first + self.positions.len() as u64);
        let cached_from = self.cache.front().map_or(u64::MAX, |(entry, _)| entry.log_id.index);
        let mut bytes = 0;
        let mut found = Vec::new();
        for index in start..end {
            let position = self.positions[to_usize(index - self.first)];
            bytes += position.size as usize;
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(match index.checked_sub(cached_from) {
                Some(i) => EntrySource::Cached(Arc::clone(&self.cache[to_usize(i)].0)),
                None => EntrySource::OnDisk(index, position),
            });
        }
        found
    }

    /// Returns the location of the entry at `index`.
    pub(super) fn position(&self, index: u64) -> Option<EntryPosition> {
        self.positions.get(to_usize(index.checked_sub(self.first)?)).copied()
    }

    /// Plans a write of `bytes`, rolling the file if necessary. If the committed id has changed, a `Committed` record
    /// is written first. Also returns the file offset of `bytes` and the checksum of the record before them.
    fn plan(&mut self, bytes: Vec<u8>) -> (WritePlan, u32, u32) {
        let mut plan = WritePlan::default();
        if self.committed_is_dirty {
            self.committed_is_dirty = false;
            if let Some(committed) = &self.committed {
                record::encode_committed(&mut plan.bytes, committed);
            }
        }
        let prefix_len = plan.bytes.len();
        if self.active_bytes + (prefix_len + bytes.len()) as u64 > self.file_bytes_max {
            let number = self.active_number() + 1;
            let prologue = self.file_prologue(number);
            self.files.push_back(WalFile { number, last_index: None });
            self.active_bytes = prologue.len() as u64;
            plan.roll = Some((number, prologue));
        }
        let offset = self.active_bytes + prefix_len as u64;
        let seed = disk_frame::chain(&mut plan.bytes, self.checksum);
        plan.bytes.extend_from_slice(&bytes);
        self.checksum = disk_frame::chain(&mut plan.bytes[prefix_len..], seed);
        self.active_bytes += plan.bytes.len() as u64;
        (plan, u32::try_from(offset).expect("a file ends soon after FILE_BYTES_MAX"), seed)
    }

    /// Builds the first records of a new file: the header, the current vote and the id of the last purged entry. The
    /// latter two are repeated so that they survive the deletion of earlier files.
    pub(super) fn file_prologue(&mut self, number: u64) -> Vec<u8> {
        let mut prologue = Vec::new();
        record::encode_file_header(&mut prologue, number, self.checksum);
        let (header_bytes, header) = (prologue.len(), disk_frame::checksum_of(&prologue));
        if let Some(vote) = &self.vote {
            record::encode_vote(&mut prologue, vote);
        }
        if let Some(purged) = &self.purged {
            record::encode_purge(&mut prologue, purged);
        }
        self.checksum = disk_frame::chain(&mut prologue[header_bytes..], header);
        prologue
    }

    fn active_number(&self) -> u64 {
        self.files.back().map_or(0, |file| file.number)
    }

    /// Evicts the oldest entries while the cache is over its limits. Entries from index `written_end` on are kept,
    /// because they are not in a file yet.
    fn shrink_cache(&mut self, written_end: u64) {
        while self.cache.len() > CACHED_ENTRIES_MAX || self.cached_bytes > CACHED_BYTES_MAX {
            if self.cache.front().is_none_or(|(entry, _)| entry.log_id.index >= written_end) {
                break;
            }
            let dropped = self.cache.pop_front();
            self.cached_bytes -= dropped.map_or(0, |(_, size)| size);
        }
    }

    // The methods below are also used when the log is recovered from its files.

    /// The index after the last entry in the log.
    pub(super) fn end_index(&self) -> Option<u64> {
        Some(self.first_index()? + self.positions.len() as u64)
    }

    pub(super) fn checksum(&self) -> u32 {
        self.checksum
    }

    pub(super) fn set_checksum(&mut self, checksum: u32) {
        self.checksum = checksum;
    }

    pub(super) fn set_active_bytes(&mut self, bytes: u64) {
        self.active_bytes = bytes;
    }

    pub(super) fn add_file(&mut self, number: u64, bytes: u64) {
        self.files.push_back(WalFile { number, last_index: None });
        self.active_bytes = bytes;
    }

    pub(super) fn add_entry(&mut self, log_id: LogId, position: EntryPosition) {
        if self.positions.is_empty() {
            self.first = log_id.index;
        }
        self.positions.push_back(position);
        if let Some(file) = self.files.back_mut() {
            file.last_index = file.last_index.max(Some(log_id.index));
        }
    }

    pub(super) fn apply_truncate(&mut self, from: u64) {
        self.positions.truncate(to_usize(from.saturating_sub(self.first)));
    }

    pub(super) fn apply_purge(&mut self, up_to: LogId) {
        if self.purged.is_some_and(|purged| purged.index >= up_to.index) {
            return;
        }
        self.purged = Some(up_to);
        let purged_count = to_usize((up_to.index + 1).saturating_sub(self.first)).min(self.positions.len());
        self.positions.drain(..purged_count);
        self.first = self.first.max(up_to.index + 1);
    }
}

/// Converts a difference of entry indexes to a collection index.
fn to_usize(distance: u64) -> usize {
    usize::try_from(distance).unwrap_or(usize::MAX)
}
