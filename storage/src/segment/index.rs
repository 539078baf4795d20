//! A segment's sparse indexes in Kafka's formats: offset to position, and timestamp to offset. The aborted transaction
//! index (`txn_index.rs`) uses the same file type.
//!
//! New entries are buffered in memory and written in blocks. An index is fsynced only when its segment is sealed,
//! because crash recovery rebuilds the active segment's entries from the newest restart point (`restart_point.rs`).
//! Lookups search the file directly and rely on the page cache.

use std::io::ErrorKind;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tracing::warn;

use crate::StorageError;
use crate::disk::{Disk, DiskFile};
use crate::file_io::read_exact;
use crate::removal;

/// The size of the buffer for new entries.
const PENDING_BYTES: usize = 4096;
/// The read size for validating or scanning an index.
const SCAN_BLOCK_BYTES: usize = 48 << 10;

/// The read size for a binary search step.
const SEARCH_BLOCK_BYTES: usize = 1024;

/// The suffix of an index that is being rebuilt. Recovery removes such files.
const REBUILD_SUFFIX: &str = ".tmp";

/// Bytes of an entry of the offset index: relative offset and position, 4 bytes each.
pub(crate) const OFFSET_ENTRY_BYTES: usize = 8;
/// Bytes of an entry of the time index: a timestamp of 8 bytes and a relative offset of 4.
pub(crate) const TIME_ENTRY_BYTES: usize = 12;

/// An index's entry count and last entry at some moment. `open_to_mark` uses it to reopen the index as it was then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexMark<const N: usize> {
    /// The number of entries.
    pub(crate) count: u32,
    /// The last entry, or zeros if there is none.
    pub(crate) last: [u8; N],
}

/// One index file, with entries of `N` bytes in ascending order.
#[derive(Debug)]
pub(crate) struct IndexFile<const N: usize> {
    path: PathBuf,
    /// The number of entries in the file.
    written: usize,
    /// The entries that follow the `written` ones and are still only in memory.
    pending: Vec<[u8; N]>,
    last: Option<[u8; N]>,
    /// Whether the file may contain stale entries after `written`, such as those of an earlier process.
    has_stale_tail: bool,
    /// An open handle to the file, set by `pin` before a replacement index takes over the file's name, so that current
    /// readers still find the old entries. If `None`, each lookup opens the file by its path.
    pinned: Option<Arc<dyn DiskFile>>,
}

impl<const N: usize> IndexFile<N> {
    /// Creates an empty index. The file is created by the first write.
    pub(crate) fn create(path: PathBuf) -> IndexFile<N> {
        IndexFile { path, written: 0, pending: Vec::new(), last: None, has_stale_tail: false, pinned: None }
    }

    /// Opens an existing index. Returns `None` if the file is missing or ends with a partial entry.
    pub(crate) fn open(disk: &dyn Disk, path: PathBuf) -> Result<Option<IndexFile<N>>, StorageError> {
        let file = match disk.open(&path, false) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StorageError::io("open", &path)(error)),
        };
        let length = file.len().map_err(StorageError::io("read", &path))? as usize;
        if !length.is_multiple_of(N) {
            return Ok(None);
        }
        let mut index = IndexFile::create(path);
        index.written = length / N;
        if index.written > 0 {
            index.last = Some(index.entry(&*file, index.written - 1)?);
        }
        Ok(Some(index))
    }

    /// Opens the index as it was when `mark` was taken. Returns `None` unless the file starts with `mark.count` ordered
    /// entries that end with `mark.last`; a mark with no entries accepts any file. Any further entries in the file are
    /// kept only as long as they match the entries pushed from now on.
    pub(crate) fn open_to_mark(
        disk: &dyn Disk,
        path: PathBuf,
        mark: &IndexMark<N>,
        is_ordered: impl Fn(&[u8; N], &[u8; N]) -> bool,
    ) -> Result<Option<IndexFile<N>>, StorageError> {
        let mut index = IndexFile::create(path);
        index.has_stale_tail = true;
        if mark.count == 0 {
            return Ok(Some(index));
        }
        let file = match disk.open(&index.path, false) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StorageError::io("open", &index.path)(error)),
        };
        let end = u64::from(mark.count) * N as u64;
        let (mut position, mut previous, mut block) = (0, None, vec![0; SCAN_BLOCK_BYTES / N * N]);
        while position < end {
            let wanted = usize::try_from(end - position).unwrap_or(usize::MAX).min(block.len());
            let count = file.read_at(&mut block[..wanted], position).map_err(StorageError::io("read", &index.path))?;
            if count < wanted {
                return Ok(None);
            }
            for entry in block[..wanted].as_chunks::<N>().0 {
                if previous.as_ref().is_some_and(|previous| !is_ordered(previous, entry)) {
                    return Ok(None);
                }
                previous = Some(*entry);
            }
            position += wanted as u64;
        }
        (index.written, index.last) = (mark.count as usize, previous);
        Ok((previous == Some(mark.last)).then_some(index))
    }

    /// Returns the current entry count and last entry.
    pub(crate) fn mark(&self) -> IndexMark<N> {
        IndexMark { count: u32::try_from(self.len()).unwrap_or(0), last: self.last.unwrap_or([0; N]) }
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.written + self.pending.len()
    }

    /// Whether some entries are not in the file yet.
    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether some entries are in the file.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.written > 0
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Option<&[u8; N]> {
        self.last.as_ref()
    }

    /// Appends an entry, which must sort after the last entry. The index is only an optimization, so a failed write is
    /// logged and retried later. It becomes an error only if it still fails when the segment is sealed.
    pub(crate) fn push(&mut self, disk: &dyn Disk, entry: [u8; N]) {
        self.pending.push(entry);
        self.last = Some(entry);
        if self.pending.len().is_multiple_of(PENDING_BYTES / N)
            && let Err(error) = self.write(disk)
        {
            warn!(%error, "failed to write an index; retrying later");
        }
    }

    /// Writes the buffered entries, creating the file if necessary.
    pub(crate) fn write(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        let file = self.open_file(disk, true)?;
        if self.has_stale_tail {
            self.check_stale_tail(&*file)?;
        }
        file.write_at(self.pending.as_flattened(), (self.written * N) as u64)
            .map_err(StorageError::io("write", &self.path))?;
        self.written += self.pending.len();
        self.pending = Vec::new();
        Ok(())
    }

    /// Like `write`, but does not create an empty file.
    pub(crate) fn write_pending(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.has_pending() { self.write(disk) } else { Ok(()) }
    }

    /// Removes any old entries that remain in the file after the index's last entry. Called after recovery has pushed
    /// all its entries.
    pub(crate) fn truncate_stale_tail(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if !self.has_stale_tail {
            return Ok(());
        }
        if !self.pending.is_empty() {
            self.write(disk)?;
        }
        let file = self.open_file(disk, true)?;
        if self.has_stale_tail && file.len().map_err(StorageError::io("read", &self.path))? > self.end_bytes() {
            self.drop_stale_tail(&*file)?;
        }
        self.has_stale_tail = false;
        Ok(())
    }

    /// Compares the buffered entries with the old entries that they are about to overwrite in the file. If they differ,
    /// truncates the file to its first `written` entries.
    fn check_stale_tail(&mut self, file: &dyn DiskFile) -> Result<(), StorageError> {
        let pending = self.pending.as_flattened();
        let mut found = vec![0; pending.len()];
        let count = file.read_at(&mut found, self.end_bytes()).map_err(StorageError::io("read", &self.path))?;
        if found[..count] != pending[..count] {
            self.drop_stale_tail(file)?;
        }
        Ok(())
    }

    /// Truncates the file's old entries beyond `written`, and fsyncs the file. Otherwise entries for removed batches
    /// could reappear after a power failure and be taken as valid.
    fn drop_stale_tail(&mut self, file: &dyn DiskFile) -> Result<(), StorageError> {
        removal::truncate_derived(file, &self.path, self.end_bytes())
            .map_err(StorageError::io("truncate", &self.path))?;
        file.sync().map_err(StorageError::io("flush", &self.path))?;
        self.has_stale_tail = false;
        Ok(())
    }

    fn end_bytes(&self) -> u64 {
        (self.written * N) as u64
    }

    /// Writes the buffered entries and fsyncs the file.
    pub(crate) fn write_and_sync(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.write(disk)?;
        self.open_file(disk, false)?.sync().map_err(StorageError::io("flush", &self.path))
    }

    /// Empties the index and its file, for a new segment or a rebuild.
    pub(crate) fn reset(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        let file = self.open_file(disk, true)?;
        removal::truncate_derived(&*file, &self.path, 0).map_err(StorageError::io("truncate", &self.path))?;
        (self.written, self.last, self.has_stale_tail) = (0, None, false);
        self.pending.clear();
        Ok(())
    }

    /// Starts an in-place rebuild: the file's existing entries are kept only as long as they match the entries pushed
    /// from now on.
    pub(crate) fn start_rebuild_in_place(&mut self) {
        self.has_stale_tail = true;
    }

    /// Starts a rebuild in a temporary file. A crash must leave the old index or none, never a partial index that
    /// looks complete.
    pub(crate) fn start_rebuild_in_temp_file(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.path = IndexFile::<N>::rebuild_path(&self.path);
        self.reset(disk)
    }

    /// Returns the path of the temporary file for a rebuild.
    pub(crate) fn rebuild_path(path: &Path) -> PathBuf {
        let mut name = path.as_os_str().to_owned();
        name.push(REBUILD_SUFFIX);
        name.into()
    }

    /// Renames the rebuilt index into place. The caller must fsync the directory.
    pub(crate) fn finish_rebuild(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.write_and_sync(disk)?;
        let final_path = self.path.with_extension("");
        disk.rename(&self.path, &final_path).map_err(StorageError::io("rename", &self.path))?;
        self.path = final_path;
        Ok(())
    }

    /// Returns the last entry that satisfies `is_before`. All such entries must precede the others.
    pub(crate) fn last_where(
        &self,
        disk: &dyn Disk,
        is_before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<Option<[u8; N]>, StorageError> {
        if let Some(slot) = self.pending.partition_point(&is_before).checked_sub(1) {
            return Ok(Some(self.pending[slot]));
        }
        if self.written == 0 {
            return Ok(None);
        }
        Ok(self.search_file(&*self.open_file(disk, false)?, is_before)?.1)
    }

    /// Like `last_where`, but reads the file through the caller's non-blocking `read`. `fraction`, from 0 to 1,
    /// estimates how far into the index the entry is. Returns `None` if a read fails, and `Some(None)` if no entry
    /// matches.
    pub(crate) fn last_where_near(
        &self,
        fraction: f64,
        read: impl Fn(&mut [u8], u64) -> std::io::Result<()>,
        is_before: impl Fn(&[u8; N]) -> bool,
    ) -> Option<Option<[u8; N]>> {
        if let Some(slot) = self.pending.partition_point(&is_before).checked_sub(1) {
            return Some(Some(self.pending[slot]));
        }
        let hint = (fraction * self.len() as f64) as usize;
        search(self.written, hint, read, is_before).ok().map(|(_, found)| found)
    }

    /// Returns the index file, if it has entries and supports non-blocking reads.
    pub(crate) fn os_file(&self, disk: &dyn Disk) -> Option<Arc<std::fs::File>> {
        self.is_on_disk().then(|| self.open_file(disk, false).ok()?.os_file())?
    }

    /// Calls `visit` with each entry until `visit` breaks.
    pub(crate) fn for_each(
        &self,
        disk: &dyn Disk,
        mut visit: impl FnMut(&[u8; N]) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StorageError> {
        for slot in (0..self.len()).step_by(SCAN_BLOCK_BYTES / N) {
            if self.entries(disk, slot..slot + SCAN_BLOCK_BYTES / N)?.iter().try_for_each(&mut visit).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns the entries in `slots`, as far as they exist.
    pub(crate) fn entries(&self, disk: &dyn Disk, slots: Range<usize>) -> Result<Vec<[u8; N]>, StorageError> {
        let mut entries = vec![[0; N]; slots.end.min(self.written).saturating_sub(slots.start)];
        if !entries.is_empty() {
            read_exact(&*self.open_file(disk, false)?, entries.as_flattened_mut(), (slots.start * N) as u64)
                .map_err(StorageError::io("read", &self.path))?;
        }
        let pending = self.pending.iter().take(slots.end.saturating_sub(self.written));
        entries.extend(pending.skip(slots.start.saturating_sub(self.written)));
        Ok(entries)
    }

    /// Fails if the file lacks its last entry.
    pub(crate) fn check_length(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.entries(disk, self.written.saturating_sub(1)..self.written).map(drop)
    }

    /// Returns the number of leading entries that satisfy `is_before`, and the last of them.
    pub(crate) fn count_where(
        &self,
        disk: &dyn Disk,
        is_before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<(usize, Option<[u8; N]>), StorageError> {
        let pending = self.pending.partition_point(&is_before);
        if let Some(last) = pending.checked_sub(1) {
            return Ok((self.written + pending, Some(self.pending[last])));
        }
        if self.written == 0 {
            return Ok((0, None));
        }
        self.search_file(&*self.open_file(disk, false)?, is_before)
    }

    /// Truncates the in-memory state to `count` entries, ending with `last`. Call [`IndexFile::truncate_file`] before the
    /// next write to the file.
    pub(crate) fn truncate_in_memory(&mut self, count: usize, last: Option<[u8; N]>) {
        self.has_stale_tail |= count < self.written;
        self.pending.truncate(count.saturating_sub(self.written));
        self.written = self.written.min(count);
        self.last = last;
    }

    /// Durably truncates the file to the index's length.
    pub(crate) fn truncate_file(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if !self.has_stale_tail {
            return Ok(());
        }
        match disk.open(&self.path, false) {
            Ok(file) => self.drop_stale_tail(&*file),
            // The file was never created, so there is nothing to truncate.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(StorageError::io("open", &self.path)(error)),
        }
    }

    /// Like `count_where`, but only for the entries in the file.
    fn search_file(
        &self,
        file: &dyn DiskFile,
        is_before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<(usize, Option<[u8; N]>), StorageError> {
        let read = |block: &mut [u8], position| read_exact(file, block, position);
        search(self.written, self.written / 2, read, is_before).map_err(StorageError::io("read", &self.path))
    }

    /// Keeps the file open, so that lookups still work after another file takes its name.
    pub(crate) fn pin(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.pinned = Some(self.open_file(disk, false)?);
        Ok(())
    }

    /// Reverts to opening the file for each lookup.
    pub(crate) fn unpin(&mut self) {
        self.pinned = None;
    }

    /// Sets the path of an index whose file does not exist yet.
    pub(crate) fn set_path(&mut self, path: PathBuf) {
        self.path = path;
    }

    /// Renames the file.
    pub(crate) fn rename(&mut self, disk: &dyn Disk, to: PathBuf) -> Result<(), StorageError> {
        disk.rename(&self.path, &to).map_err(StorageError::io("rename", &self.path))?;
        self.path = to;
        Ok(())
    }

    fn open_file(&self, disk: &dyn Disk, create: bool) -> Result<Arc<dyn DiskFile>, StorageError> {
        if let Some(file) = &self.pinned {
            return Ok(Arc::clone(file));
        }
        disk.open(&self.path, create).map_err(StorageError::io("open", &self.path))
    }

    fn entry(&self, file: &dyn DiskFile, slot: usize) -> Result<[u8; N], StorageError> {
        let mut entry = [0; N];
        read_exact(file, &mut entry, (slot * N) as u64).map_err(StorageError::io("read", &self.path))?;
        Ok(entry)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

/// Searches a file of `count` entries. Returns how many satisfy `is_before`, and the last of them. Reads the block
/// around `hint` first, then bisects.
fn search<const N: usize>(
    count: usize,
    mut hint: usize,
    read: impl Fn(&mut [u8], u64) -> std::io::Result<()>,
    is_before: impl Fn(&[u8; N]) -> bool,
) -> std::io::Result<(usize, Option<[u8; N]>)> {
    let (mut low, mut high, mut found) = (0, count, None);
    let mut block = [0; SEARCH_BLOCK_BYTES];
    while low < high {
        let length = (high - low).min(SEARCH_BLOCK_BYTES / N);
        let first = hint.saturating_sub(length / 2).clamp(low, high - length);
        let block = &mut block[..length * N];
        read(block, (first * N) as u64)?;
        let entries = block.as_chunks::<N>().0;
        let before = entries.partition_point(&is_before);
        if let Some(last) = before.checked_sub(1) {
            (low, found) = (first + before, Some(entries[last]));
        }
        if before < length {
            high = first + before;
        }
        hint = low.midpoint(high);
    }
    Ok((low, found))
}

/// Encodes an offset index entry.
pub(crate) fn offset_entry(relative_offset: u32, position: u32) -> [u8; OFFSET_ENTRY_BYTES] {
    let mut entry = [0; OFFSET_ENTRY_BYTES];
    entry[..4].copy_from_slice(&relative_offset.to_be_bytes());
    entry[4..].copy_from_slice(&position.to_be_bytes());
    entry
}

/// Decodes an offset index entry into relative offset and position.
pub(crate) fn parse_offset_entry(entry: &[u8; OFFSET_ENTRY_BYTES]) -> (u32, u32) {
    let [a, b, c, d, e, f, g, h] = *entry;
    (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h]))
}

/// Encodes a time index entry.
pub(crate) fn time_entry(timestamp: i64, relative_offset: u32) -> [u8; TIME_ENTRY_BYTES] {
    let mut entry = [0; TIME_ENTRY_BYTES];
    entry[..8].copy_from_slice(&timestamp.to_be_bytes());
    entry[8..].copy_from_slice(&relative_offset.to_be_bytes());
    entry
}

/// Decodes a time index entry into timestamp and relative offset.
pub(crate) fn parse_time_entry(entry: &[u8; TIME_ENTRY_BYTES]) -> (i64, u32) {
    let [a, b, c, d, e, f, g, h, i, j, k, l] = *entry;
    (i64::from_be_bytes([a, b, c, d, e, f, g, h]), u32::from_be_bytes([i, j, k, l]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::OsDisk;

    #[test]
    fn lookups_match_a_linear_scan_for_written_and_buffered_entries() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = IndexFile::<8>::create(dir.path().join("i"));
        for offset in 0..1300u32 {
            index.push(&OsDisk, offset_entry(offset * 3, offset));
        }
        assert!(index.written > 0 && !index.pending.is_empty());
        for target in [0, 1, 2, 3, 1535, 1536, 3000, 3897, 9999] {
            let found = index.last_where(&OsDisk, |entry| parse_offset_entry(entry).0 <= target).unwrap();
            assert_eq!(parse_offset_entry(&found.unwrap()).1, (target / 3).min(1299), "{target}");
        }
        index.write(&OsDisk).unwrap();
        let reopened = IndexFile::<8>::open(&OsDisk, dir.path().join("i")).unwrap().unwrap();
        assert_eq!((reopened.len(), reopened.last()), (1300, index.last()));
    }

    #[test]
    fn search_is_correct_for_any_hint_and_takes_one_read_for_a_close_hint() {
        let entries: Vec<[u8; 8]> = (0..5000).map(|slot| offset_entry(slot, slot)).collect();
        let reads = std::cell::Cell::new(0);
        let read = |block: &mut [u8], position: u64| {
            reads.set(reads.get() + 1);
            block.copy_from_slice(&entries.as_flattened()[position as usize..][..block.len()]);
            Ok(())
        };
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let count = rng.usize(..=entries.len()) >> rng.u8(..12);
            let (slot, is_near) = (rng.usize(..=count), rng.bool());
            let near = if is_near { slot + rng.usize(..30) } else { rng.usize(..2 * entries.len()) };
            let found = search(count, near, read, |entry| (parse_offset_entry(entry).0 as usize) < slot).unwrap();
            assert_eq!(found, (slot, slot.checked_sub(1).map(|last| entries[last])), "{count} from {near}");
            assert!(reads.take() <= if is_near { 1 } else { 8 });
        }
    }

    #[test]
    fn missing_index_or_partial_entry_opens_as_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("i");
        assert!(IndexFile::<8>::open(&OsDisk, path.clone()).unwrap().is_none());
        std::fs::write(&path, [0; 13]).unwrap();
        assert!(IndexFile::<8>::open(&OsDisk, path).unwrap().is_none());
    }
}
