//! A segment's index of aborted transactions (`.txnindex`), in Kafka's format.
//!
//! An entry belongs to the segment that contains the marker. Like the other indexes, this index is derived from the
//! log, and is written, completed and rebuilt with them. A segment without aborted transactions has no such file.
//!
//! The format has no checksum, and a wrong entry exposes aborted records or hides committed ones. So checksums of the
//! entries are kept in memory, and each lookup verifies what it reads. The segment manifest and the restart points
//! carry them across a restart.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::index::{IndexFile, IndexMark};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::remove_file;

/// Bytes of an entry: version, producer id, first offset, last offset, last stable offset.
pub(crate) const TXN_ENTRY_BYTES: usize = 34;
const VERSION: [u8; 2] = [0, 0];
/// The number of entries that are read and verified together: about a page.
const BLOCK_ENTRIES: usize = 120;

/// An aborted transaction, in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AbortedTxn {
    pub(crate) producer_id: i64,
    /// The offset of the first record.
    pub(crate) first_offset: i64,
    /// The offset of the marker.
    pub(crate) last_offset: i64,
    /// The last stable offset after the marker. Every aborted transaction that starts below this offset is already in
    /// the index.
    pub(crate) last_stable_offset: i64,
}

impl AbortedTxn {
    fn encode(&self) -> [u8; TXN_ENTRY_BYTES] {
        let mut entry = [0; TXN_ENTRY_BYTES];
        let fields = [self.producer_id, self.first_offset, self.last_offset, self.last_stable_offset];
        entry[..2].copy_from_slice(&VERSION);
        entry[2..].copy_from_slice(fields.map(i64::to_be_bytes).as_flattened());
        entry
    }

    fn parse(entry: &[u8; TXN_ENTRY_BYTES]) -> AbortedTxn {
        let fields = entry[2..].as_chunks::<8>().0;
        let field = |index: usize| i64::from_be_bytes(fields[index]);
        AbortedTxn {
            producer_id: field(0),
            first_offset: field(1),
            last_offset: field(2),
            last_stable_offset: field(3),
        }
    }

    fn is_plausible(&self) -> bool {
        self.producer_id >= 0
            && (0..self.last_offset).contains(&self.first_offset)
            && (0..=self.last_offset + 1).contains(&self.last_stable_offset)
    }
}

/// Returns the offset of an entry's marker.
fn last_offset(entry: &[u8; TXN_ENTRY_BYTES]) -> i64 {
    AbortedTxn::parse(entry).last_offset
}

fn is_plausible(entry: &[u8; TXN_ENTRY_BYTES]) -> bool {
    entry[..2] == VERSION && AbortedTxn::parse(entry).is_plausible()
}

/// Continues `checksum` over an entry's fields.
fn add_to_checksum(checksum: u32, entry: &[u8; TXN_ENTRY_BYTES]) -> u32 {
    crc32c::crc32c_append(checksum, &entry[VERSION.len()..])
}

/// What is kept in memory of up to `BLOCK_ENTRIES` entries.
#[derive(Clone, Copy, Debug)]
struct Block {
    /// The offset of the last entry's marker.
    last_offset: i64,
    /// The checksum of the index from its first entry to the end of this block.
    checksum: u32,
}

/// Adds the entry in `slot`, the last one, to `blocks`.
fn add_to_blocks(blocks: &mut Vec<Block>, slot: usize, entry: &[u8; TXN_ENTRY_BYTES]) {
    let checksum = add_to_checksum(blocks.last().map_or(0, |block| block.checksum), entry);
    blocks.truncate(slot / BLOCK_ENTRIES);
    blocks.push(Block { last_offset: last_offset(entry), checksum });
}

/// The entries that a truncation keeps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TxnPrefix {
    count: usize,
    last: Option<[u8; TXN_ENTRY_BYTES]>,
    checksum: u32,
}

/// The index of one segment's aborted transactions.
#[derive(Debug)]
pub(crate) struct TxnIndex {
    file: IndexFile<TXN_ENTRY_BYTES>,
    blocks: Vec<Block>,
    /// Whether the directory is known to have been fsynced since the file was created, so that the file survives a
    /// power failure.
    is_name_durable: bool,
}

impl TxnIndex {
    /// Creates an empty index without a file.
    pub(crate) fn create(path: PathBuf) -> TxnIndex {
        TxnIndex { file: IndexFile::create(path), blocks: Vec::new(), is_name_durable: false }
    }

    /// Returns the offset of the last marker.
    pub(crate) fn last_offset(&self) -> Option<i64> {
        self.file.last().map(last_offset)
    }

    /// Opens the index. Returns `None` if it is invalid for a segment whose markers lie within `offsets`.
    pub(crate) fn open(
        disk: &dyn Disk,
        path: PathBuf,
        offsets: std::ops::Range<i64>,
    ) -> Result<Option<TxnIndex>, StorageError> {
        if !exists(disk, &path)? {
            return Ok(Some(TxnIndex::create(path)));
        }
        let Some(file) = IndexFile::open(disk, path)? else { return Ok(None) };
        Ok(TxnIndex::load(disk, file, offsets)?.map(|index| TxnIndex { is_name_durable: true, ..index }))
    }

    /// Opens the index as it was at `mark` (an earlier entry count and last entry), if the file still has those
    /// entries. The previous process may have been killed before it fsynced the directory.
    pub(crate) fn open_to_mark(
        disk: &dyn Disk,
        path: PathBuf,
        mark: &IndexMark<TXN_ENTRY_BYTES>,
    ) -> Result<Option<TxnIndex>, StorageError> {
        let Some(file) = IndexFile::open_to_mark(disk, path, mark, |_, _| true)? else { return Ok(None) };
        TxnIndex::load(disk, file, 0..i64::MAX)
    }

    /// Reads all entries. Returns `None` unless they are plausible, and their markers ascend within `offsets`.
    fn load(
        disk: &dyn Disk,
        file: IndexFile<TXN_ENTRY_BYTES>,
        mut offsets: std::ops::Range<i64>,
    ) -> Result<Option<TxnIndex>, StorageError> {
        let (mut blocks, mut slot) = (Vec::new(), 0);
        let found = file.for_each(disk, |entry| {
            if !offsets.contains(&last_offset(entry)) || !is_plausible(entry) {
                return ControlFlow::Break(());
            }
            add_to_blocks(&mut blocks, slot, entry);
            (offsets.start, slot) = (last_offset(entry) + 1, slot + 1);
            ControlFlow::Continue(())
        })?;
        Ok(found.is_continue().then_some(TxnIndex { file, blocks, is_name_durable: false }))
    }

    /// Returns the checksum of all entries' fields.
    pub(crate) fn checksum(&self) -> u32 {
        self.checksum_before(self.blocks.len())
    }

    /// Continues `checksum` over all entries' fields.
    pub(crate) fn append_checksum(&self, checksum: u32) -> u32 {
        crc32c::crc32c_combine(checksum, self.checksum(), self.file.len() * (TXN_ENTRY_BYTES - VERSION.len()))
    }

    fn checksum_before(&self, block: usize) -> u32 {
        block.checked_sub(1).map_or(0, |previous| self.blocks[previous].checksum)
    }

    /// Reads and verifies the entries of a block.
    fn read_block(&self, disk: &dyn Disk, block: usize) -> Result<Vec<[u8; TXN_ENTRY_BYTES]>, StorageError> {
        let first = block * BLOCK_ENTRIES;
        let entries = self.file.entries(disk, first..first + BLOCK_ENTRIES)?;
        if entries.iter().fold(self.checksum_before(block), add_to_checksum) == self.blocks[block].checksum {
            return Ok(entries);
        }
        let (path, position) = (self.path().to_owned(), (first * TXN_ENTRY_BYTES) as u64);
        Err(StorageError::Corrupt { path, position, reason: "checksum mismatch".to_owned() })
    }

    /// Fails if the file no longer has the entries that were indexed in a block. Returns whether the block exists.
    pub(crate) fn verify_block(&self, disk: &dyn Disk, block: usize) -> Result<bool, StorageError> {
        if block < self.blocks.len() { self.read_block(disk, block).map(|_| true) } else { Ok(false) }
    }

    /// Returns the current entry count and last entry.
    pub(crate) fn mark(&self) -> IndexMark<TXN_ENTRY_BYTES> {
        self.file.mark()
    }

    /// Appends a transaction. Its marker must come after all indexed markers.
    pub(crate) fn push(&mut self, disk: &dyn Disk, txn: &AbortedTxn) {
        let entry = txn.encode();
        add_to_blocks(&mut self.blocks, self.file.len(), &entry);
        self.file.push(disk, entry);
    }

    /// Calls `visit`, in marker order, with the transactions whose markers are at or after `offset`, until `visit`
    /// breaks.
    pub(crate) fn for_each_from(
        &self,
        disk: &dyn Disk,
        offset: i64,
        mut visit: impl FnMut(AbortedTxn) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StorageError> {
        for block in self.blocks.partition_point(|block| block.last_offset < offset)..self.blocks.len() {
            let entries = self.read_block(disk, block)?;
            let mut wanted = entries.iter().map(AbortedTxn::parse).filter(|txn| txn.last_offset >= offset);
            if wanted.try_for_each(&mut visit).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Writes the buffered entries.
    pub(crate) fn write(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.file.write_pending(disk)
    }

    /// Writes and fsyncs the entries. Also fsyncs the directory if the file's directory entry may not be durable yet.
    pub(crate) fn write_and_sync(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.file.len() == 0 {
            return Ok(());
        }
        self.file.write_and_sync(disk)?;
        if let (false, Some(dir)) = (self.is_name_durable, self.file.path().parent()) {
            disk.sync_dir(dir).map_err(StorageError::io("flush", dir))?;
            self.is_name_durable = true;
        }
        Ok(())
    }

    /// Starts rebuilding the index in its existing file. The file's entries are kept only as long as they match the
    /// entries pushed from now on.
    pub(crate) fn start_rebuild_in_place(&mut self) {
        self.file.start_rebuild_in_place();
    }

    /// Truncates stale entries from the file after a rebuild.
    pub(crate) fn truncate_stale_tail(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.file.len() > 0 || exists(disk, self.file.path())? {
            self.file.truncate_stale_tail(disk)
        } else {
            Ok(())
        }
    }

    /// Empties the index and removes its file.
    pub(crate) fn reset(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.discard(disk)?;
        *self = TxnIndex::create(self.file.path().to_owned());
        Ok(())
    }

    /// Starts a rebuild in a temporary file.
    pub(crate) fn start_rebuild_in_temp_file(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        *self = TxnIndex::create(IndexFile::<TXN_ENTRY_BYTES>::rebuild_path(self.file.path()));
        self.reset(disk)
    }

    /// Durably renames the rebuilt index into place. Call this before renaming the offset and time indexes, because
    /// recovery trusts the transaction index whenever those two exist.
    pub(crate) fn finish_rebuild(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        let final_path = self.file.path().with_extension("");
        if self.file.len() > 0 {
            self.file.finish_rebuild(disk)?;
        } else if exists(disk, &final_path)? {
            remove_file(disk, &final_path)?;
            self.file.set_path(final_path);
        } else {
            self.file.set_path(final_path);
            return Ok(());
        }
        self.is_name_durable = true;
        let Some(dir) = self.file.path().parent() else { return Ok(()) };
        disk.sync_dir(dir).map_err(StorageError::io("flush", dir))
    }

    /// Returns the transactions with a marker before `offset`.
    pub(crate) fn prefix_below(&self, disk: &dyn Disk, offset: i64) -> Result<TxnPrefix, StorageError> {
        if self.last_offset().is_none_or(|last| last < offset) {
            return Ok(TxnPrefix {
                count: self.file.len(),
                last: self.file.last().copied(),
                checksum: self.checksum(),
            });
        }
        // Start one block early, because the last entry to keep may end it.
        let first = self.blocks.partition_point(|block| block.last_offset < offset).saturating_sub(1);
        let mut prefix = TxnPrefix { count: first * BLOCK_ENTRIES, last: None, checksum: self.checksum_before(first) };
        for block in first..self.blocks.len().min(first + 2) {
            for entry in self.read_block(disk, block)?.iter().take_while(|entry| last_offset(entry) < offset) {
                let checksum = add_to_checksum(prefix.checksum, entry);
                prefix = TxnPrefix { count: prefix.count + 1, last: Some(*entry), checksum };
            }
        }
        Ok(prefix)
    }

    /// Keeps only `prefix`. See [`IndexFile::truncate_in_memory`].
    pub(crate) fn truncate_in_memory(&mut self, prefix: &TxnPrefix) {
        self.file.truncate_in_memory(prefix.count, prefix.last);
        self.blocks.truncate(prefix.count.div_ceil(BLOCK_ENTRIES));
        if let (Some(block), Some(last)) = (self.blocks.last_mut(), &prefix.last) {
            *block = Block { last_offset: last_offset(last), checksum: prefix.checksum };
        }
    }

    /// Durably truncates the file to the number of entries that the in-memory index has.
    pub(crate) fn truncate_file(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.file.truncate_file(disk)
    }

    /// Keeps the file open, so that lookups still work after another file takes its name.
    pub(crate) fn pin(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if self.file.is_on_disk() { self.file.pin(disk) } else { Ok(()) }
    }

    /// Undoes `pin`: the file is no longer kept open, and each lookup opens it by name.
    pub(crate) fn unpin(&mut self) {
        self.file.unpin();
    }

    /// Renames the file, or only changes the path if the file does not exist.
    pub(crate) fn rename(&mut self, disk: &dyn Disk, to: PathBuf) -> Result<(), StorageError> {
        if self.file.is_on_disk() {
            return self.file.rename(disk, to);
        }
        self.file.set_path(to);
        Ok(())
    }

    /// Sets the path of an index whose file does not exist yet.
    pub(crate) fn set_path(&mut self, path: PathBuf) {
        self.file.set_path(path);
    }

    /// Removes the file of a segment that never became part of the log.
    pub(crate) fn discard(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        remove_file(disk, self.file.path())
    }

    /// Returns the path. The file may not exist.
    pub(crate) fn path(&self) -> &Path {
        self.file.path()
    }
}

fn exists(disk: &dyn Disk, path: &Path) -> Result<bool, StorageError> {
    match disk.open(path, false) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(StorageError::io("open", path)(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::OsDisk;

    fn txn(number: i64) -> AbortedTxn {
        let last_offset = number * 10 + 5;
        AbortedTxn {
            producer_id: number,
            first_offset: last_offset - 5,
            last_offset,
            last_stable_offset: last_offset + 1,
        }
    }

    #[test]
    fn entry_layout_matches_kafka() {
        let entry = AbortedTxn { producer_id: 1, first_offset: 2, last_offset: 3, last_stable_offset: 4 }.encode();
        let mut expected = vec![0; 2];
        (1..5i64).for_each(|field| expected.extend_from_slice(&field.to_be_bytes()));
        assert_eq!(entry[..], expected);
    }

    #[test]
    fn checksums_follow_truncation_and_equal_those_of_the_fields() {
        let dir = tempfile::tempdir().unwrap();
        for kept in [0, 1, 119, 120, 121, 240, 299, 300] {
            let mut index = TxnIndex::create(dir.path().join(format!("{kept}.txnindex")));
            (0..300).for_each(|number| index.push(&OsDisk, &txn(number)));
            index.truncate_in_memory(&index.prefix_below(&OsDisk, kept * 10).unwrap());
            index.truncate_file(&OsDisk).unwrap();
            (kept..400).for_each(|number| index.push(&OsDisk, &txn(number)));
            assert!((0..4).all(|block| index.verify_block(&OsDisk, block).unwrap()));
            let expected = (0..400).fold(7, |checksum, number| add_to_checksum(checksum, &txn(number).encode()));
            assert_eq!(index.append_checksum(7), expected, "{kept} entries kept");
        }
    }

    #[test]
    fn lookups_match_a_linear_scan_and_invalid_files_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.txnindex");
        let mut index = TxnIndex::create(path.clone());
        index.write_and_sync(&OsDisk).unwrap();
        assert!(!path.exists(), "a log without aborted transactions has no file");
        (0..3_000).for_each(|number| index.push(&OsDisk, &txn(number)));
        let from = |index: &TxnIndex, offset| {
            let mut found = Vec::new();
            let visit = |txn: AbortedTxn| {
                found.push(txn.producer_id);
                ControlFlow::Continue(())
            };
            assert!(index.for_each_from(&OsDisk, offset, visit).unwrap().is_continue());
            found
        };
        for number in [0, 1, 100, 2_000, 2_998, 2_999] {
            assert_eq!(from(&index, number * 10 + 5), (number..3_000).collect::<Vec<_>>());
            assert_eq!(from(&index, number * 10 + 6), (number + 1..3_000).collect::<Vec<_>>());
        }
        index.write_and_sync(&OsDisk).unwrap();
        let opened = TxnIndex::open(&OsDisk, path.clone(), 0..40_000).unwrap().unwrap();
        assert_eq!(from(&opened, 25_001), (2_500..3_000).collect::<Vec<_>>());

        assert!(TxnIndex::open(&OsDisk, path.clone(), 0..20_000).unwrap().is_none(), "an index of another segment");
        assert!(TxnIndex::open(&OsDisk, path.clone(), 10..40_000).unwrap().is_none(), "an index of an earlier segment");
        let intact = std::fs::read(&path).unwrap();
        for damage in [1, 34 * 2_000 + 10, 34 * 1_500 + 20, 34 * 700 + 2] {
            let mut damaged = intact.clone();
            damaged[damage] = 0x80;
            std::fs::write(&path, &damaged).unwrap();
            assert!(TxnIndex::open(&OsDisk, path.clone(), 0..40_000).unwrap().is_none(), "byte {damage}");
        }
        std::fs::write(&path, &intact[..intact.len() - 1]).unwrap();
        assert!(TxnIndex::open(&OsDisk, path, 0..40_000).unwrap().is_none());
    }
}
