//! Page cache writeback with `sync_file_range`, which rustix does not wrap.

use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};

/// Writes back a file range and waits for completion. Does nothing where this is unsupported.
///
/// # Errors
/// After an I/O error the unwritten data is lost, and no later call reports the error again.
pub fn write_back(file: BorrowedFd<'_>, range: Range<u64>) -> io::Result<()> {
    let (Ok(from), Ok(length)) = (range.start.try_into(), range.end.saturating_sub(range.start).try_into()) else {
        return Ok(());
    };
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the descriptor is open, and the call takes no pointers.
    #[allow(unsafe_code)]
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), from, length, flags) };
    if result == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::ENOSYS | libc::EINVAL | libc::ESPIPE | libc::EPERM) => Ok(()),
        _ => Err(error),
    }
}
