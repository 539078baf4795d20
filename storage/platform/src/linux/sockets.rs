//! Sends and TCP options. An option that cannot be set only costs speed or memory, so failures are ignored.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::time::Duration;

use rustix::fs::sendfile;
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use socket2::SockRef;

/// Sends up to `length` bytes of a file, which should be in the page cache. Returns 0 at the end of the file.
pub fn send_file(socket: BorrowedFd<'_>, file: &File, mut position: u64, length: usize) -> io::Result<usize> {
    Ok(sendfile(socket, file, Some(&mut position), length)?)
}

/// Sends bytes that may share a packet with those of the next call.
pub fn send_with_more(socket: BorrowedFd<'_>, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    Ok(sendmsg(socket, slices, &mut SendAncillaryBuffer::default(), SendFlags::MORE | SendFlags::NOSIGNAL)?)
}

/// Sends bytes to which the kernel appends no later ones.
pub fn send_separately(socket: BorrowedFd<'_>, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    Ok(sendmsg(socket, slices, &mut SendAncillaryBuffer::default(), SendFlags::EOR | SendFlags::NOSIGNAL)?)
}

/// Sets how many unsent bytes the kernel queues.
pub fn limit_unsent(socket: BorrowedFd<'_>, bytes: u32) {
    let _ = SockRef::from(&socket).set_tcp_notsent_lowat(bytes);
}

/// Selects Reno congestion control, which every kernel has and which does not pace packets.
pub fn disable_pacing(socket: BorrowedFd<'_>) {
    let _ = SockRef::from(&socket).set_tcp_congestion(b"reno");
}

/// Closes the connection if sent bytes stay unacknowledged for `timeout`.
pub fn limit_unacknowledged_time(socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<()> {
    SockRef::from(&socket).set_tcp_user_timeout(Some(timeout))
}
