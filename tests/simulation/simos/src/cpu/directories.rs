//! Replaces the C library's directory streams, which would cost five traps for each listing.

use std::ffi::c_int;
use std::ops::Range;
use std::ptr::null_mut;

use libc::{O_CLOEXEC, O_DIRECTORY, SYS_close, SYS_getdents64, SYS_openat, dirent64};

use super::interpose::call;

struct Stream {
    fd: usize,
    /// The positions in `buffer` of the entries that have not been returned, in bytes.
    unread: Range<usize>,
    /// Words, because the entries must be aligned.
    buffer: [u64; 256],
}

#[unsafe(no_mangle)]
extern "C" fn opendir(path: usize) -> Option<Box<Stream>> {
    let fd = call(SYS_openat, [libc::AT_FDCWD as usize, path, (O_DIRECTORY | O_CLOEXEC) as usize, 0, 0, 0]);
    (fd >= 0).then(|| fdopendir(fd as c_int))
}

#[unsafe(no_mangle)]
extern "C" fn fdopendir(fd: c_int) -> Box<Stream> {
    Box::new(Stream { fd: fd as usize, unread: 0..0, buffer: [0; _] })
}

#[unsafe(no_mangle)]
extern "C" fn dirfd(stream: &Stream) -> c_int {
    stream.fd as c_int
}

#[unsafe(no_mangle)]
extern "C" fn readdir64(stream: &mut Stream) -> *mut dirent64 {
    let (length, buffer) = (size_of_val(&stream.buffer), stream.buffer.as_mut_ptr());
    if stream.unread.is_empty() {
        let filled = call(SYS_getdents64, [stream.fd, buffer.expose_provenance(), length, 0, 0, 0]);
        if filled <= 0 {
            return null_mut();
        }
        stream.unread = 0..filled as usize;
    }
    let entry = buffer.wrapping_byte_add(stream.unread.start).cast::<dirent64>();
    // SAFETY: the kernel has written a whole entry there.
    stream.unread.start += usize::from(unsafe { (*entry).d_reclen });
    entry
}

#[unsafe(no_mangle)]
extern "C" fn closedir(stream: Box<Stream>) -> c_int {
    call(SYS_close, [stream.fd, 0, 0, 0, 0, 0]) as c_int
}
