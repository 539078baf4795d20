//! Page cache residency checks with `cachestat`, which rustix does not wrap.

use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};

/// The system call number of `cachestat`, available since Linux 6.5. It is the same on every architecture.
const SYS_CACHESTAT: libc::c_long = 451;

#[repr(C)]
struct CachestatRange {
    position: u64,
    length: u64,
}

/// The kernel's `struct cachestat`. All fields count pages.
#[repr(C)]
#[derive(Default)]
struct Cachestat {
    cached: u64,
    dirty: u64,
    under_writeback: u64,
    evicted: u64,
    recently_evicted: u64,
}

/// Whether every page of a file range is in the page cache, including pages whose read is still in progress. Returns
/// false if the kernel cannot tell, as on overlayfs.
pub fn is_cached(file: BorrowedFd<'_>, range: &Range<u64>) -> bool {
    let page_bytes = rustix::param::page_size() as u64;
    let pages = range.end.div_ceil(page_bytes).saturating_sub(range.start / page_bytes);
    let range = CachestatRange { position: range.start, length: range.end.saturating_sub(range.start) };
    // The kernel would take a length of 0 to mean the rest of the file.
    if range.length == 0 {
        return true;
    }
    let mut stat = Cachestat::default();
    // SAFETY: the descriptor is open, and both structures match the kernel's layout and outlive the call.
    #[allow(unsafe_code)]
    let result = unsafe { libc::syscall(SYS_CACHESTAT, file.as_raw_fd(), &raw const range, &raw mut stat, 0) };
    result == 0 && stat.cached == pages
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn written_pages_are_cached_until_evicted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), vec![1; 1 << 20]).unwrap();
        let file = file.as_file();
        if !is_cached(file.as_fd(), &(0..1)) {
            return eprintln!("this kernel does not say");
        }
        for range in [0..1 << 20, 5..6, 4095..4097, 70_000..140_001, 9..9] {
            assert!(is_cached(file.as_fd(), &range), "{range:?}");
        }
        assert!(!is_cached(file.as_fd(), &(0..(1 << 20) + 1)), "the range is past the file end");
        file.sync_all().unwrap();
        crate::evict(file);
        // Check an evicted range only if the eviction worked; an in-memory file system cannot evict pages.
        if !is_cached(file.as_fd(), &(0..1 << 20)) {
            assert!(!is_cached(file.as_fd(), &(5..6)));
        }
    }
}
