//! Read-only memory maps of files.

use std::fs::File;
use std::io;
use std::ops::Range;

use bytes::Bytes;
use memmap2::{Mmap, MmapOptions, MmapRaw};

use super::bus_error::Protection;

/// Maps a file range and populates its pages. A read error is therefore returned here instead of raising a signal
/// later, and sending the bytes never blocks on the disk.
pub(crate) fn map_range(file: &File, position: u64, length: usize) -> io::Result<Bytes> {
    if length == 0 {
        return Ok(Bytes::new());
    }
    let map = map(file, position, length)?;
    platform::populate(&map)?;
    Ok(Bytes::from_owner(MappedBytes(map)))
}

/// Like [`map_range`], for a file with a name, which others can truncate. Pages that disappear read as zeros.
pub(crate) fn map_protected(file: &File, position: u64, length: usize) -> io::Result<Bytes> {
    let bytes = map_range(file, position, length)?;
    if bytes.is_empty() {
        return Ok(bytes);
    }
    Ok(Bytes::from_owner(ProtectedBytes { _protection: Protection::new(bytes.as_ptr(), length), bytes }))
}

fn map(file: &File, position: u64, length: usize) -> io::Result<Mmap> {
    // Accessing a page beyond the end of the file would raise SIGBUS.
    if file.metadata()?.len() < position.saturating_add(length as u64) {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    // SAFETY: the map is read-only, and only the partition log writes to the file. The log maps only published bytes
    // (those visible to readers) and appends only after them, so no mapped byte changes. The log truncates a file only
    // beyond its published end or before serving any of it, so no mapped page disappears. A temporary file for
    // decompression has no name and is not written after it is mapped.
    #[allow(unsafe_code)]
    unsafe {
        MmapOptions::new().offset(position).len(length).map(file)
    }
}

/// A lazy memory map that starts at a file's first byte and may extend beyond its end. No page is read or entered into
/// the page tables until it is accessed.
#[derive(Debug)]
pub(crate) struct FileMap {
    _protection: Protection,
    map: MmapRaw,
}

impl FileMap {
    /// Maps `length` bytes. Fails if the address space is unavailable.
    pub(crate) fn new(file: &File, length: usize) -> io::Result<FileMap> {
        let map = MmapOptions::new().len(length).map_raw_read_only(file)?;
        Ok(FileMap { _protection: Protection::new(map.as_ptr(), length), map })
    }

    /// Returns the address of the first byte.
    pub(crate) fn address(&self) -> usize {
        self.map.as_ptr() as usize
    }

    /// Returns the length in bytes.
    pub(crate) fn length(&self) -> usize {
        self.map.len()
    }

    /// Whether every page of a range is in the page cache and fully read. Returns false if the kernel cannot tell.
    ///
    /// `mincore` is the only way to rule out pages whose read is still in progress. `sendfile` would block a shared
    /// thread on such a page.
    pub(crate) fn is_resident(&self, range: &Range<usize>) -> bool {
        let page_bytes = rustix::param::page_size();
        let first = range.start - range.start % page_bytes;
        if range.end > self.length() {
            return false;
        }
        let mut pages = vec![0_u8; (range.end - first).div_ceil(page_bytes)];
        // SAFETY: the range starts on a page boundary within a live map, and `pages` has the one byte per page that
        // the kernel writes.
        #[allow(unsafe_code)]
        let result = unsafe {
            libc::mincore((self.address() + first) as *mut libc::c_void, range.end - first, pages.as_mut_ptr().cast())
        };
        result == 0 && pages.iter().all(|page| page & 1 == 1)
    }

    /// Returns the bytes of a range, which must exist in the file and be published (visible to the log's readers). See
    /// [`map`].
    pub(crate) fn slice(&self, range: &Range<usize>) -> &[u8] {
        assert!(range.start <= range.end && range.end <= self.length(), "the range must be within the map");
        // SAFETY: the range is within the map, which outlives the slice. Published bytes are neither modified nor
        // truncated while they are served, and the code that created the range's `Window` has checked that the file is
        // long enough.
        #[allow(unsafe_code)]
        unsafe {
            std::slice::from_raw_parts(self.map.as_ptr().add(range.start), range.len())
        }
    }
}

struct ProtectedBytes {
    _protection: Protection,
    bytes: Bytes,
}

impl AsRef<[u8]> for ProtectedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

struct MappedBytes(Mmap);

impl AsRef<[u8]> for MappedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
