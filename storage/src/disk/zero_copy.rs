//! Memory-mapped files for zero-copy sends, looked up by address.
//!
//! Records pass through the broker as ordinary bytes. The socket writer asks this module whether the bytes are part of
//! a mapped file, and if so lets the kernel send them from the page cache. Other code can read the bytes as usual.
//!
//! A file is mapped once and the mapping serves many reads. The mapping costs address space, and memory only for the
//! pages that are accessed.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use bytes::Bytes;
use platform::{is_cached, page_in, read_cached};
use rustix::process::{Resource, getrlimit};

use super::DiskFile;
use super::mmap::FileMap;
use crate::mutex::lock;

/// Bounds on the number of idle segment files that stay mapped and open, along with their indexes. Between these
/// bounds, the number is chosen so that the files use at most a quarter of the process's file descriptor limit.
const IDLE_MAPPINGS_MIN: usize = 32;
const IDLE_MAPPINGS_MAX: usize = 256;
/// Mappings are sized in multiples of this, so that a growing file need not be remapped for each read.
const MAPPING_STEP_BYTES: u64 = 64 << 20;
/// How far to read ahead after a read that missed the page cache.
const READ_AHEAD_BYTES: u64 = 4 << 20;
/// No read-ahead is requested if the kernel has already read this far ahead. On many disks the kernel's own read-ahead
/// is only 128 KiB.
const READ_AHEAD_ENOUGH_BYTES: u64 = 512 << 10;

/// The mapped files by start address. Global, because the address space is process-wide.
static MAPPINGS: Mutex<BTreeMap<usize, MappedRegion>> = Mutex::new(BTreeMap::new());
/// The most recently mapped files, kept alive while idle.
static RECENT_MAPPINGS: Mutex<VecDeque<Arc<SendMapping>>> = Mutex::new(VecDeque::new());
/// Set once a send fails with an I/O error for pages that seemed to be cached. From then on, `is_resident` checks every
/// page with `mincore`.
static CHECK_EVERY_PAGE: AtomicBool = AtomicBool::new(false);

struct MappedRegion {
    length: usize,
    file: Arc<File>,
}

/// The location of some bytes in a file.
#[derive(Clone, Debug)]
pub struct FileLocation {
    /// The file, which remains readable after it is unlinked.
    pub file: Arc<File>,
    /// The position of the first byte.
    pub position: u64,
}

impl FileLocation {
    /// Reports a failed zero-copy send. After an I/O error, every later send first checks that each of its pages is in
    /// the page cache. The next read of the bad range then goes to the disk, and reports the error to the partition
    /// log.
    pub fn report_send_error(&self, error: &io::Error) {
        if error.raw_os_error() == Some(libc::EIO) {
            CHECK_EVERY_PAGE.store(true, Ordering::Release);
        }
    }
}

/// Returns the file location of `bytes`, if they lie within a mapping for zero-copy sends.
pub fn file_location(bytes: &[u8]) -> Option<FileLocation> {
    let address = bytes.as_ptr() as usize;
    let mappings = lock(&MAPPINGS);
    let (start, region) = mappings.range(..=address).next_back()?;
    let position = address - start;
    let is_inside = position.checked_add(bytes.len()).is_some_and(|end| end <= region.length);
    (is_inside && !bytes.is_empty()).then(|| FileLocation { file: Arc::clone(&region.file), position: position as u64 })
}

/// A file that is mapped for zero-copy sends.
#[derive(Debug)]
pub(crate) struct SendMapping {
    map: FileMap,
    disk_file: Arc<dyn DiskFile>,
    file: Arc<File>,
    /// The segment's offset index, once its file exists. Cached because opening a file can block.
    index: OnceLock<Arc<File>>,
}

impl SendMapping {
    /// Maps a file of `size` bytes, with headroom for appends. Returns `None` if the file does not support zero-copy
    /// sends or the address space is exhausted.
    fn new(disk_file: Arc<dyn DiskFile>, size: u64) -> Option<Arc<SendMapping>> {
        let file = disk_file.os_file()?;
        let length = usize::try_from(size.max(1).next_multiple_of(MAPPING_STEP_BYTES)).ok()?;
        let map = FileMap::new(&file, length).ok()?;
        platform::expect_sequential_reads(&file);
        lock(&MAPPINGS).insert(map.address(), MappedRegion { length, file: Arc::clone(&file) });
        Some(Arc::new(SendMapping { map, disk_file, file, index: OnceLock::new() }))
    }

    pub(crate) fn disk_file(&self) -> &dyn DiskFile {
        &*self.disk_file
    }

    /// Returns the mapped bytes of a file range that the log has made visible to readers, ensuring that they are in the
    /// page cache. On a cache miss, reads the range and starts read-ahead up to file position `size`. Returns `None` if
    /// the pages were evicted again immediately or the range exceeds the mapping. The range must not be truncated
    /// afterwards.
    pub(crate) fn window(self: &Arc<Self>, range: Range<u64>, size: u64) -> io::Result<Option<Bytes>> {
        let (Ok(start), Ok(end)) = (usize::try_from(range.start), usize::try_from(range.end)) else { return Ok(None) };
        if end > self.map.length() || self.disk_file.len()? < range.end {
            return Ok(None);
        }
        let range = start..end;
        if !self.is_resident(&range) {
            if !page_in(&self.file, start as u64..end as u64)? {
                // `page_in` is not available, so load the pages by mapping them. The mapping is temporary, so that the
                // pages do not stay in this process's page tables.
                drop(self.disk_file.map(start as u64, range.len())?);
            }
            self.read_ahead(end as u64..size.min(end as u64 + READ_AHEAD_BYTES));
            if !self.is_resident(&range) {
                return Ok(None);
            }
        }
        Ok(Some(Bytes::from_owner(Window { mapping: Arc::clone(self), range })))
    }

    /// Whether a file range is entirely in the page cache.
    pub(crate) fn is_resident(&self, range: &Range<usize>) -> bool {
        // Checking every page with `mincore` costs up to a tenth as much as sending the page. `cachestat` is cheap, but
        // also counts pages that are still being read. Reads complete in order, so if `cachestat` finds every page,
        // only the last page needs a `mincore` check.
        let last_byte = range.end.saturating_sub(1)..range.end;
        let file_range = range.start as u64..range.end as u64;
        let is_cached_by_count = !CHECK_EVERY_PAGE.load(Ordering::Acquire) && is_cached(self.file.as_fd(), &file_range);
        self.map.is_resident(if is_cached_by_count { &last_byte } else { range })
    }

    /// Fills a buffer from the page cache without blocking.
    ///
    /// # Errors
    /// If the read would wait for the disk. Always fails on file systems without non-blocking reads.
    pub(crate) fn read_nowait(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        read_cached(&self.file, buffer, position)
    }

    /// Opens the segment's offset index with `open` and caches the file, unless it is cached already.
    pub(crate) fn cache_index_file(&self, open: impl FnOnce() -> Option<Arc<File>>) {
        if self.index.get().is_none()
            && let Some(index) = open()
        {
            // Ignore a failure: it means that another reader has cached the same index file meanwhile.
            let _ = self.index.set(index);
        }
    }

    /// Like [`SendMapping::read_nowait`], for the index. Also fails if the index file is not cached.
    pub(crate) fn read_index_nowait(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        read_cached(self.index.get().ok_or(io::ErrorKind::WouldBlock)?, buffer, position)
    }

    /// Returns the mapped bytes of a range that the caller found to be in the page cache, or `None` if the file no
    /// longer contains the range.
    pub(crate) fn resident_window(self: &Arc<Self>, range: Range<u64>) -> Option<Bytes> {
        let (start, end) = (usize::try_from(range.start).ok()?, usize::try_from(range.end).ok()?);
        let is_in_file = end <= self.map.length() && self.disk_file.len().ok()? >= range.end;
        is_in_file.then(|| Bytes::from_owner(Window { mapping: Arc::clone(self), range: start..end }))
    }

    /// Starts read-ahead, so that the disk reads while earlier data is sent. This is only a hint, so errors are
    /// ignored.
    fn read_ahead(&self, range: Range<u64>) {
        let next = range.start..range.end.min(range.start + READ_AHEAD_ENOUGH_BYTES);
        if let Some(length) = std::num::NonZeroU64::new(range.end.saturating_sub(range.start))
            && !is_cached(self.file.as_fd(), &next)
        {
            platform::read_ahead(&self.file, range.start, length);
        }
    }
}

impl Drop for SendMapping {
    fn drop(&mut self) {
        // Unregister before unmapping, because another mapping may reuse the address.
        lock(&MAPPINGS).remove(&self.map.address());
    }
}

struct Window {
    mapping: Arc<SendMapping>,
    range: Range<usize>,
}

impl AsRef<[u8]> for Window {
    fn as_ref(&self) -> &[u8] {
        self.mapping.map.slice(&self.range)
    }
}

/// A segment's weak reference to the memory mapping of its file.
#[derive(Debug, Default)]
pub(crate) struct MappingSlot(Mutex<Weak<SendMapping>>);

impl MappingSlot {
    /// Returns a mapping of at least `size` bytes. If there is none, maps the file that `open` returns. Returns `None`
    /// if the file cannot be mapped.
    pub(crate) fn get<E>(
        &self,
        size: u64,
        open: impl FnOnce() -> Result<Arc<dyn DiskFile>, E>,
    ) -> Result<Option<Arc<SendMapping>>, E> {
        let mut weak = lock(&self.0);
        if let Some(mapping) = weak.upgrade().filter(|mapping| mapping.map.length() as u64 >= size) {
            return Ok(Some(mapping));
        }
        let Some(mapping) = SendMapping::new(open()?, size) else { return Ok(None) };
        *weak = Arc::downgrade(&mapping);
        let mut recent = lock(&RECENT_MAPPINGS);
        recent.push_back(Arc::clone(&mapping));
        let oldest = if recent.len() > idle_mappings_max() { recent.pop_front() } else { None };
        drop(recent);
        drop(oldest);
        Ok(Some(mapping))
    }

    /// Returns the existing mapping without blocking. Returns `None` if there is none of at least `size` bytes, or if
    /// another thread holds this slot's lock.
    pub(crate) fn try_get(&self, size: u64) -> Option<Arc<SendMapping>> {
        self.0.try_lock().ok()?.upgrade().filter(|mapping| mapping.map.length() as u64 >= size)
    }

    /// Releases the mapping, so that an unlinked file stops occupying disk space. Sends in progress can finish.
    pub(crate) fn release(&self) {
        let Some(mapping) = std::mem::take(&mut *lock(&self.0)).upgrade() else { return };
        let mut recent = lock(&RECENT_MAPPINGS);
        let index = recent.iter().position(|recent| Arc::ptr_eq(recent, &mapping));
        let removed = index.and_then(|index| recent.remove(index));
        drop(recent);
        drop(removed);
    }
}

fn idle_mappings_max() -> usize {
    let descriptors = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
    (descriptors.unwrap_or(usize::MAX) / 8).clamp(IDLE_MAPPINGS_MIN, IDLE_MAPPINGS_MAX)
}

impl Drop for MappingSlot {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;
    use crate::disk::{Disk, OsDisk};

    fn mapping(slot: &MappingSlot, path: &std::path::Path, size: u64) -> Arc<SendMapping> {
        let open = || Ok::<_, Infallible>(OsDisk.open(path, true).unwrap());
        slot.get(size, open).unwrap().expect("the file can be mapped")
    }

    #[test]
    fn window_and_its_slices_resolve_to_the_file_until_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        let content: Vec<u8> = (0..200_000_u32).map(|at| (at / 7) as u8).collect();
        std::fs::write(&path, &content).unwrap();
        let slot = MappingSlot::default();
        let window = mapping(&slot, &path, 200_000).window(1000..150_000, 200_000).unwrap().unwrap();
        assert!(window[..] == content[1000..150_000]);
        assert_eq!(file_location(&window).unwrap().position, 1000);
        let part = window.slice(10..20);
        drop(window);
        slot.release();
        assert_eq!(file_location(&part).unwrap().position, 1010);
        assert!(part[..] == content[1010..1020], "the data stays readable while a slice is held");
        assert!(file_location(&[1, 2, 3]).is_none());
        let address = part.as_ptr() as usize;
        drop(part);
        assert!(
            lock(&MAPPINGS)
                .range(..=address)
                .next_back()
                .is_none_or(|(start, region)| start + region.length <= address)
        );
    }

    #[test]
    fn growing_file_is_remapped_only_beyond_a_mapping_step() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        std::fs::write(&path, [1; 5000]).unwrap();
        let slot = MappingSlot::default();
        let first = mapping(&slot, &path, 5000);
        std::fs::write(&path, [2; 9000]).unwrap();
        assert!(Arc::ptr_eq(&first, &mapping(&slot, &path, 9000)));
        assert_eq!(first.window(5000..9000, 9000).unwrap().unwrap()[..], [2; 4000]);
        assert!(first.window(5000..9001, 9001).unwrap().is_none(), "the range is past the file end");
        assert!(!Arc::ptr_eq(&first, &mapping(&slot, &path, MAPPING_STEP_BYTES + 1)));
    }

    #[test]
    fn idle_mappings_beyond_the_limit_are_released() {
        let dir = tempfile::tempdir().unwrap();
        let slots: Vec<MappingSlot> =
            std::iter::repeat_with(MappingSlot::default).take(idle_mappings_max() + 100).collect();
        for (index, slot) in slots.iter().enumerate() {
            drop(mapping(slot, &dir.path().join(index.to_string()), 1));
        }
        let alive = slots.iter().filter(|slot| lock(&slot.0).upgrade().is_some()).count();
        assert!(alive <= idle_mappings_max(), "{alive} files are open");
    }
}
