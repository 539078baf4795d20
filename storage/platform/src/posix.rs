//! The implementation for any POSIX system. `linux/` documents the functions.

use std::fs::File;
use std::io::{self, IoSlice};
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use memmap2::{Advice, Mmap};
use rustix::io::Errno;
use socket2::SockRef;

/// The most that `send_file` reads at once. What the socket does not take is read again.
const SEND_MAX_BYTES: usize = 128 << 10;

pub const CORRUPT_FILE_SYSTEM: Errno = Errno::IO;

/// On macOS, std uses `F_FULLFSYNC`, because `fsync` leaves the data in the drive's cache.
pub fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

/// `posix_fallocate` would extend the file.
pub fn preallocate(_file: &File, _position: u64, _length: u64) -> io::Result<()> {
    Ok(())
}

pub fn write_back(_file: BorrowedFd<'_>, _range: Range<u64>) -> io::Result<()> {
    Ok(())
}

/// On macOS and the BSDs, the two kinds of lock exclude each other already, even within a process.
pub fn exclude_fcntl_locks(_file: &File) -> io::Result<()> {
    Ok(())
}

pub fn skip_access_times(_file: &File) {}

pub fn bypass_page_cache(_file: &File) -> bool {
    false
}

pub fn read_cached(_file: &File, _buffer: &mut [u8], _position: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn is_cached(_file: BorrowedFd<'_>, _range: &Range<u64>) -> bool {
    false
}

pub fn page_in(_file: &File, _range: Range<u64>) -> io::Result<bool> {
    Ok(false)
}

pub fn expect_sequential_reads(_file: &File) {}

pub fn read_ahead(_file: &File, _position: u64, _length: NonZeroU64) {}

pub fn evict(_file: &File) {}

/// Only starts the reads. A page that cannot be read raises SIGBUS when it is accessed.
pub fn populate(map: &Mmap) -> io::Result<()> {
    let _ = map.advise(Advice::WillNeed);
    Ok(())
}

pub fn birth_time(file: &File) -> Option<(i64, u32)> {
    let since = file.metadata().ok()?.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some((i64::try_from(since.as_secs()).ok().filter(|seconds| *seconds > 0)?, since.subsec_nanos()))
}

/// APFS is copy-on-write, and other types cannot be told apart portably.
pub fn has_cheap_overwrites(_dir: &Path) -> bool {
    false
}

pub fn can_sync_file_system(_dir: &File) -> bool {
    false
}

pub fn sync_file_system(_dir: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn send_file(socket: BorrowedFd<'_>, file: &File, position: u64, length: usize) -> io::Result<usize> {
    let mut buffer = vec![0; length.min(SEND_MAX_BYTES)];
    match file.read_at(&mut buffer, position)? {
        0 => Ok(0),
        count => SockRef::from(&socket).send(&buffer[..count]),
    }
}

pub fn send_with_more(socket: BorrowedFd<'_>, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    SockRef::from(&socket).send_vectored(slices)
}

pub use send_with_more as send_separately;

pub fn limit_unsent(_socket: BorrowedFd<'_>, _bytes: u32) {}

pub fn disable_pacing(_socket: BorrowedFd<'_>) {}

pub fn limit_unacknowledged_time(_socket: BorrowedFd<'_>, _timeout: Duration) -> io::Result<()> {
    Ok(())
}

pub fn proc_path(_name: &str) -> Option<PathBuf> {
    None
}

pub fn memory_bytes() -> u64 {
    // SAFETY: this call takes no pointers.
    #[allow(unsafe_code)]
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    u64::try_from(pages).unwrap_or(0).saturating_mul(rustix::param::page_size() as u64)
}

/// `ps` does not quote, so an argument with spaces appears as several.
pub fn processes() -> io::Result<Vec<(u32, Vec<String>)>> {
    let listing = Command::new("ps").args(["-A", "-o", "pid=", "-o", "args="]).env_remove("COLUMNS").output()?;
    let describe = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.parse().ok()?, words.map(str::to_owned).collect()))
    };
    Ok(String::from_utf8_lossy(&listing.stdout).lines().filter_map(describe).collect())
}

pub fn disable_huge_pages() {}

pub fn create_timer() -> io::Result<Option<OwnedFd>> {
    Ok(None)
}

pub fn arm_timer(_timer: BorrowedFd<'_>, _delay: Duration) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
