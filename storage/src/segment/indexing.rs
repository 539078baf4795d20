//! Loading, rebuilding and writing a segment's indexes.

use std::sync::atomic::Ordering;

use super::Segment;
use super::index::{IndexFile, OFFSET_ENTRY_BYTES, parse_offset_entry, parse_time_entry};
use super::txn_index::TxnIndex;
use crate::disk::Disk;
use crate::mutex::lock;
use crate::{StorageError, file_io};

impl Segment {
    /// Loads the indexes from disk. Returns false if one is missing or corrupt. As in Kafka, a missing transaction
    /// index means that there are no aborted transactions. `next_base_offset` is the next segment's base offset, if any.
    pub(crate) fn load_indexes(&self, disk: &dyn Disk, next_base_offset: Option<i64>) -> Result<bool, StorageError> {
        let indexes = &mut *lock(&self.indexes);
        let offset = IndexFile::open(disk, indexes.offset.path().to_owned())?;
        let time = IndexFile::open(disk, indexes.time.path().to_owned())?;
        let offsets = self.base_offset..next_base_offset.unwrap_or(i64::MAX);
        let aborted = TxnIndex::open(disk, indexes.aborted.path().to_owned(), offsets)?;
        let (Some(offset), Some(time), Some(aborted)) = (offset, time, aborted) else { return Ok(false) };
        let size = self.size();
        if offset.last().is_some_and(|last| !is_plausible(last, offset.len(), size)) {
            return Ok(false);
        }
        if let Some(last) = time.last() {
            let (timestamp, relative) = parse_time_entry(last);
            // A zero timestamp after the first entry means corruption: a file whose contents were lost reads as zeros.
            if timestamp < 0 || i32::try_from(relative).is_err() || (time.len() > 1 && timestamp == 0) {
                return Ok(false);
            }
            self.max_timestamp.store(timestamp, Ordering::Release);
            self.offset_of_max_timestamp.store(self.base_offset + i64::from(relative), Ordering::Release);
        }
        (indexes.offset, indexes.time, indexes.aborted) = (offset, time, aborted);
        Ok(true)
    }

    /// Empties the indexes before they are rebuilt with [`Segment::publish`].
    pub(crate) fn reset_indexes(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.reset(disk)?;
        indexes.time.reset(disk)?;
        indexes.aborted.reset(disk)?;
        indexes.bytes_since_entry = 0;
        self.max_timestamp.store(-1, Ordering::Release);
        self.offset_of_max_timestamp.store(self.base_offset, Ordering::Release);
        Ok(())
    }

    /// Starts rebuilding the indexes in their existing files. A file's entries are kept up to the first one that
    /// differs from the rebuilt entry.
    pub(crate) fn start_index_rebuild_in_place(&self) {
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.start_rebuild_in_place();
        indexes.time.start_rebuild_in_place();
        indexes.aborted.start_rebuild_in_place();
    }

    /// Truncates stale entries from the index files after a rebuild.
    pub(crate) fn truncate_stale_index_entries(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.truncate_stale_tail(disk)?;
        indexes.time.truncate_stale_tail(disk)?;
        indexes.aborted.truncate_stale_tail(disk)
    }

    /// Rewrites the index files with their own contents to mark their pages dirty. The fsync that seals the segment
    /// then writes the pages even if an earlier fsync failed; see [`file_io::rewrite_and_sync`].
    pub(crate) fn rewrite_indexes(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        for path in self.index_files() {
            match disk.open(&path, false).and_then(|file| file_io::rewrite(&*file, 0..u64::MAX)) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(StorageError::io("write", &path)(error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Writes the buffered index entries. They become durable when the segment is sealed.
    pub(crate) fn write_indexes(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.write_pending(disk)?;
        indexes.time.write_pending(disk)?;
        indexes.aborted.write(disk)
    }

    /// Creates the index files that every sealed segment has, if they are missing. Writes no entries.
    pub(crate) fn create_index_files(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let [offset, time, _] = self.index_files();
        for path in [offset, time] {
            disk.open(&path, true).map_err(StorageError::io("create", &path))?;
        }
        Ok(())
    }

    /// Starts rebuilding the indexes in temporary files.
    pub(crate) fn start_index_rebuild_in_temp_files(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let indexes = &mut *lock(&self.indexes);
        indexes.offset.start_rebuild_in_temp_file(disk)?;
        indexes.time.start_rebuild_in_temp_file(disk)?;
        indexes.aborted.start_rebuild_in_temp_file(disk)
    }

    /// Fsyncs the rebuilt indexes and renames them into place. The caller must fsync the directory.
    pub(crate) fn finish_index_rebuild(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let indexes = &mut *lock(&self.indexes);
        self.push_time_entry(indexes, disk);
        indexes.aborted.finish_rebuild(disk)?;
        indexes.offset.finish_rebuild(disk)?;
        indexes.time.finish_rebuild(disk)
    }

    /// Replaces the indexes of a segment that is in use with those that `rebuilt` has in temporary files. The caller
    /// must prevent changes to the segment, and fsync the directory.
    pub(crate) fn adopt_indexes(&self, disk: &dyn Disk, rebuilt: &Segment) -> Result<(), StorageError> {
        {
            // Lookups open the files by name, so they must wait for the renames.
            let indexes = &mut *lock(&self.indexes);
            rebuilt.finish_index_rebuild(disk)?;
            std::mem::swap(indexes, &mut *lock(&rebuilt.indexes));
        }
        let (max_timestamp, offset) = rebuilt.max_timestamp_and_offset();
        self.offset_of_max_timestamp.store(offset, Ordering::Release);
        self.max_timestamp.store(max_timestamp, Ordering::Release);
        // The mapping holds the old offset index open.
        self.release_mapping();
        Ok(())
    }

    /// Removes the temporary files of a rebuild. A failure is ignored, because recovery removes them too.
    pub(crate) fn discard_index_rebuild(&self, disk: &dyn Disk) {
        for path in self.index_files() {
            drop(file_io::remove_file(disk, &IndexFile::<OFFSET_ENTRY_BYTES>::rebuild_path(&path)));
        }
    }
}

/// Whether the last of `count` offset index entries is plausible: its position is within the segment and leaves space
/// for one batch per earlier entry.
fn is_plausible(entry: &[u8; OFFSET_ENTRY_BYTES], count: usize, size: u64) -> bool {
    let (relative, position) = parse_offset_entry(entry);
    let position = u64::from(position);
    let min_position = (count - 1) * protocol::records::HEADER_LEN;
    position < size && position >= min_position as u64 && i32::try_from(relative).is_ok()
}
