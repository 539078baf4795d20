//! Reads and writes the memory that the arguments of a system call point to.

use std::ffi::{CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// An address that a program has passed to a system call, and so promises to be valid for what that call does with it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Address(pub(crate) usize);

impl Address {
    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn offset(self, bytes: usize) -> Address {
        Address(self.0 + bytes)
    }

    pub(crate) fn read<T: Copy>(self) -> T {
        // SAFETY: see the type.
        unsafe { (self.0 as *const T).read_unaligned() }
    }

    /// Does nothing at a null address, by which a program declines a result.
    pub(crate) fn write<T: Copy>(self, value: T) {
        if !self.is_null() {
            // SAFETY: see the type.
            unsafe { (self.0 as *mut T).write_unaligned(value) }
        }
    }

    pub(crate) fn bytes<'call>(self, length: usize) -> &'call [u8] {
        // SAFETY: see the type.
        if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(self.0 as *const u8, length) } }
    }

    pub(crate) fn bytes_mut<'call>(self, length: usize) -> &'call mut [u8] {
        // SAFETY: see the type.
        if length == 0 { &mut [] } else { unsafe { std::slice::from_raw_parts_mut(self.0 as *mut u8, length) } }
    }

    pub(crate) fn path<'call>(self) -> &'call Path {
        // SAFETY: see the type.
        let bytes = if self.is_null() { &[] } else { unsafe { CStr::from_ptr(self.0 as *const _) }.to_bytes() };
        Path::new(OsStr::from_bytes(bytes))
    }

    /// The buffers of an array of `iovec`.
    pub(crate) fn buffers(self, count: usize) -> impl Iterator<Item = (Address, usize)> {
        (0..count).map(move |index| {
            let [start, length] = self.offset(index * size_of::<libc::iovec>()).read::<[usize; 2]>();
            (Address(start), length)
        })
    }

    /// Calls the signal handler at this address.
    pub(crate) fn call_signal_handler(self, signal: i32) {
        let mut info: libc::siginfo_t = zeroed();
        info.si_signo = signal;
        // SAFETY: a program has installed this address as a handler.
        let handler: extern "C" fn(i32, *const libc::siginfo_t, usize) = unsafe { std::mem::transmute(self.0) };
        handler(signal, &info, 0);
    }
}

/// An empty structure of the C library. Use it for no other type.
pub(crate) fn zeroed<T: Copy>() -> T {
    // SAFETY: these structures consist of integers and nullable pointers.
    unsafe { std::mem::zeroed() }
}
