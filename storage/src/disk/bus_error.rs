//! Keeps the process alive when a page of a mapped segment cannot be read.
//!
//! If something outside the broker truncates a mapped file, or the disk fails to read an evicted page, accessing that page
//! raises SIGBUS, and no earlier check can rule that out. The handler replaces the page with zeros, which fail every batch
//! check, as does the rest of a truncated page. Any other SIGBUS still ends the process.

use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::sync::{Mutex, Once};

use crate::mutex::lock;

/// The length of each protected map by its address. The handler may take this lock, because the signal is raised by
/// the thread that accesses a map, and no thread does so while it holds the lock.
static PROTECTED: Mutex<BTreeMap<usize, usize>> = Mutex::new(BTreeMap::new());

/// Protects a read-only map. It must be dropped before the map is, because another one may reuse the address.
#[derive(Debug)]
pub(super) struct Protection {
    address: usize,
}

impl Protection {
    pub(super) fn new(start: *const u8, length: usize) -> Protection {
        static INSTALL: Once = Once::new();
        INSTALL.call_once(install_handler);
        let address = start as usize;
        lock(&PROTECTED).insert(address, length);
        Protection { address }
    }
}

impl Drop for Protection {
    fn drop(&mut self) {
        lock(&PROTECTED).remove(&self.address);
    }
}

#[allow(unsafe_code)]
fn install_handler() {
    // SAFETY: zeros are a valid `sigaction` with an empty mask, and the handler has the signature for `SA_SIGINFO`.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_bus_error as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO;
        libc::sigaction(libc::SIGBUS, &action, std::ptr::null_mut());
    }
}

#[allow(unsafe_code)]
extern "C" fn on_bus_error(_signal: c_int, info: *mut libc::siginfo_t, _context: *mut c_void) {
    // SAFETY: the kernel passes a valid `siginfo_t`, which holds an address if its code is that of a fault.
    let address = unsafe { ((*info).si_code == libc::BUS_ADRERR).then(|| (*info).si_addr() as usize) };
    if !address.is_some_and(replace_with_zeros) {
        // SAFETY: both calls are allowed in a signal handler. The signal is delivered when the handler returns.
        unsafe {
            libc::signal(libc::SIGBUS, libc::SIG_DFL);
            libc::raise(libc::SIGBUS);
        }
    }
}

/// Replaces the page at `address`. Returns false if it is not in a protected map.
#[allow(unsafe_code)]
fn replace_with_zeros(address: usize) -> bool {
    let protected = lock(&PROTECTED);
    // A map may start inside a page, and a copy may read from that page's aligned start.
    let page_bytes = rustix::param::page_size();
    let page = address - address % page_bytes;
    if protected.range(..page + page_bytes).next_back().is_none_or(|(start, length)| start + length <= page) {
        return false;
    }
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
    // SAFETY: the page belongs to a read-only map, which stays mapped while the lock is held, and unmaps the new page
    // with the rest.
    unsafe { libc::mmap(page as *mut c_void, page_bytes, libc::PROT_READ, flags, -1, 0) != libc::MAP_FAILED }
}
