//! Reads a segment in blocks at a limited rate.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;

use rustix::io::Errno;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::cleaner::Throttler;

/// The read size. It is small, because a direct I/O read delays appends to the same file while it lasts.
const BLOCK_BYTES: u64 = 128 << 10;

/// Whether reads bypass the page cache.
#[derive(Clone, Copy)]
pub(super) enum ReadMode {
    Uncached,
    /// Read through the page cache.
    Cached,
}

/// Why a verification ended early.
pub(super) enum Interrupt {
    Cancelled,
    Failed(StorageError),
}

pub(super) struct BlockReader<'a> {
    disk: &'a dyn Disk,
    pub(super) path: &'a Path,
    mode: ReadMode,
    throttler: &'a dyn Throttler,
    is_cancelled: &'a dyn Fn() -> bool,
    block: Vec<u8>,
    block_position: u64,
    /// The latest byte range that could not be read, and why. The range is returned as zeros, which fail every batch
    /// check.
    pub(super) unreadable: Option<(Range<u64>, String)>,
}

impl<'a> BlockReader<'a> {
    pub(super) fn new(
        disk: &'a dyn Disk,
        path: &'a Path,
        mode: ReadMode,
        throttler: &'a dyn Throttler,
        is_cancelled: &'a dyn Fn() -> bool,
    ) -> BlockReader<'a> {
        BlockReader {
            disk,
            path,
            mode,
            throttler,
            is_cancelled,
            block: Vec::new(),
            block_position: 0,
            unreadable: None,
        }
    }

    /// Returns at least `min_bytes` from the start of `range`. `min_bytes` must fit in the range and in a block.
    pub(super) fn bytes(&mut self, range: Range<u64>, min_bytes: usize) -> Result<&[u8], Interrupt> {
        let block_end = self.block_position + self.block.len() as u64;
        if range.start < self.block_position || range.start + min_bytes as u64 > block_end {
            self.load(range.start..range.end.min(range.start + BLOCK_BYTES))?;
        }
        let end = (range.end - self.block_position).min(self.block.len() as u64);
        Ok(&self.block[(range.start - self.block_position) as usize..end as usize])
    }

    fn load(&mut self, range: Range<u64>) -> Result<(), Interrupt> {
        self.block_position = range.start;
        self.block.resize((range.end - range.start) as usize, 0);
        // Retry once to distinguish a bad sector from a transient error.
        let (count, problem) = match self.read().or_else(|_| self.read()) {
            Ok(count) => (count, "the file is truncated".to_owned()),
            Err(error) if is_data_loss(&error) => (0, format!("it cannot be read: {error}")),
            Err(error) => return Err(Interrupt::Failed(StorageError::io("read", self.path)(error))),
        };
        if count < self.block.len() {
            self.block[count..].fill(0);
            self.unreadable = Some((range.start + count as u64..range.end, problem));
        }
        if self.throttler.throttle(count as u64, self.is_cancelled) { Ok(()) } else { Err(Interrupt::Cancelled) }
    }

    /// Reads a block. Opens the file by name each time, to detect a file that was removed while a handle was open.
    fn read(&mut self) -> io::Result<usize> {
        match self.mode {
            ReadMode::Uncached => self.disk.read_uncached(self.path, &mut self.block, self.block_position),
            ReadMode::Cached => self.disk.open(self.path, false)?.read_at(&mut self.block, self.block_position),
        }
    }
}

/// Whether the error is a missing file, a media error or a file system checksum failure.
fn is_data_loss(error: &io::Error) -> bool {
    error.kind() == ErrorKind::NotFound
        || Errno::from_io_error(error).is_some_and(|errno| [Errno::IO, Errno::BADMSG, Errno::NODATA].contains(&errno))
}
