//! Flushes, and hints for the page cache.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;

use memmap2::Mmap;
use rustix::fs::{Advice, AtFlags, FallocateFlags, FlockOperation, OFlags, StatxFlags};
use rustix::fs::{fadvise, fallocate, fcntl_lock, fcntl_setfl, fdatasync, statx};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

/// The error with which a file system reports damage to its own structures.
pub const CORRUPT_FILE_SYSTEM: Errno = Errno::UCLEAN;

/// Makes a file's contents and length durable.
pub fn sync_data(file: &File) -> io::Result<()> {
    Ok(fdatasync(file)?)
}

/// Allocates space without changing the file's length. Does nothing on a file system without preallocation.
pub fn preallocate(file: &File, position: u64, length: u64) -> io::Result<()> {
    match fallocate(file, FallocateFlags::KEEP_SIZE, position, length) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        other => Ok(other?),
    }
}

/// Makes a lock that `flock` has taken also exclude programs that use `fcntl` locks, as Java does. Closing any descriptor of the
/// file undoes that.
///
/// # Errors
/// `WouldBlock` if such a program has the lock.
pub fn exclude_fcntl_locks(file: &File) -> io::Result<()> {
    match fcntl_lock(file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::AGAIN | Errno::ACCESS) => Err(io::ErrorKind::WouldBlock.into()),
        other => Ok(other?),
    }
}

/// Keeps reads from updating the access time, which could block on the file system's journal. Only the file's owner can.
pub fn skip_access_times(file: &File) {
    let _ = fcntl_setfl(file, OFlags::NOATIME);
}

/// Switches a file to direct I/O, and returns whether that worked.
pub fn bypass_page_cache(file: &File) -> bool {
    fcntl_setfl(file, OFlags::DIRECT | OFlags::NOATIME).or_else(|_| fcntl_setfl(file, OFlags::DIRECT)).is_ok()
}

/// Fills `buffer` from the page cache.
///
/// # Errors
/// If the read would wait for the disk, or the file system cannot tell.
pub fn read_cached(file: &File, buffer: &mut [u8], position: u64) -> io::Result<()> {
    let length = buffer.len();
    match preadv2(file, &mut [IoSliceMut::new(buffer)], position, ReadWriteFlags::NOWAIT)? {
        read if read == length => Ok(()),
        _ => Err(io::ErrorKind::WouldBlock.into()),
    }
}

/// Doubles the kernel's read-ahead for a file.
pub fn expect_sequential_reads(file: &File) {
    let _ = fadvise(file, 0, None, Advice::Sequential);
}

/// Starts reading a range into the page cache.
pub fn read_ahead(file: &File, position: u64, length: NonZeroU64) {
    let _ = fadvise(file, position, Some(length), Advice::WillNeed);
}

/// Drops a file's clean pages from the page cache.
pub fn evict(file: &File) {
    let _ = fadvise(file, 0, None, Advice::DontNeed);
}

/// Reads all pages of a map. Kernels before 5.14 cannot, and read them on first access.
pub fn populate(map: &Mmap) -> io::Result<()> {
    match map.advise(memmap2::Advice::PopulateRead) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        other => other,
    }
}

/// Returns when a file was created, as seconds and nanoseconds since the Unix epoch. With musl, std cannot tell.
pub fn birth_time(file: &File) -> Option<(i64, u32)> {
    let found = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::BTIME).ok()?;
    let is_known = found.stx_mask & StatxFlags::BTIME.bits() != 0 && found.stx_btime.tv_sec > 0;
    is_known.then_some((found.stx_btime.tv_sec, found.stx_btime.tv_nsec))
}
