//! Replaces some functions of the C library in the executable. The clock and random numbers need this because they may make
//! no system call, and `exit` and `abort` because they change state that all processes share. Name lookups
//! would read the real machine's files. The others are frequent,
//! and a direct call saves the microseconds of a trap.

#![expect(suspicious_runtime_symbol_definitions, reason = "x86-64 passes integers and pointers in the same registers")]

use std::ffi::CStr;

use libc::{addrinfo, c_char, c_int, c_long, sockaddr_in};

use super::entry::{is_trapping, real_syscall, simulate, with_kernel};
use super::memory::zeroed;
use crate::syscalls::Call;

/// Makes a system call with the C library's convention for errors.
pub(super) fn call(number: c_long, arguments: [usize; 6]) -> isize {
    let result = if is_trapping() { simulate(Call::new(number, arguments)) } else { real_syscall(number, arguments) };
    if (-4095..0).contains(&result) {
        // SAFETY: the C library returns the address of this thread's `errno`.
        unsafe { *libc::__errno_location() = -result as c_int };
        return -1;
    }
    result
}

macro_rules! interpose {
    ($($name:ident($($argument:ident),*) = $number:ident;)*) => {$(
        #[unsafe(no_mangle)]
        extern "C" fn $name($($argument: usize),*) -> isize {
            let (given, mut arguments) = ([$($argument),*], [0; 6]);
            arguments[..given.len()].copy_from_slice(&given);
            call(libc::$number, arguments)
        }
    )*};
}

interpose! {
    clock_gettime(clock, time) = SYS_clock_gettime;
    getrandom(buffer, length, flags) = SYS_getrandom;
    epoll_wait(fd, events, count, timeout_ms) = SYS_epoll_wait;
    read(fd, buffer, length) = SYS_read;
    write(fd, buffer, length) = SYS_write;
    writev(fd, buffers, count) = SYS_writev;
    recv(fd, buffer, length, flags) = SYS_recvfrom;
    send(fd, buffer, length, flags) = SYS_sendto;
    sendmsg(fd, message, flags) = SYS_sendmsg;
    pread64(fd, buffer, length, position) = SYS_pread64;
    pwrite64(fd, buffer, length, position) = SYS_pwrite64;
    close(fd) = SYS_close;
    fcntl(fd, command, argument) = SYS_fcntl;
    fsync(fd) = SYS_fsync;
    fdatasync(fd) = SYS_fdatasync;
    ftruncate64(fd, length) = SYS_ftruncate;
    rename(from, to) = SYS_rename;
    unlink(path) = SYS_unlink;
    unlinkat(fd, path, flags) = SYS_unlinkat;
    fstatat64(fd, path, status, flags) = SYS_newfstatat;
    statx(fd, path, flags, mask, status) = SYS_statx;
    epoll_ctl(epoll, operation, fd, event) = SYS_epoll_ctl;
    socket(domain, kind, protocol) = SYS_socket;
    connect(fd, address, length) = SYS_connect;
    accept4(fd, address, length, flags) = SYS_accept4;
    shutdown(fd, directions) = SYS_shutdown;
    getsockname(fd, address, length) = SYS_getsockname;
    getpeername(fd, address, length) = SYS_getpeername;
    getsockopt(fd, level, name, value, length) = SYS_getsockopt;
    setsockopt(fd, level, name, value, length) = SYS_setsockopt;
}

#[unsafe(no_mangle)]
extern "C" fn open64(path: usize, flags: usize, mode: usize) -> isize {
    call(libc::SYS_openat, [libc::AT_FDCWD as usize, path, flags, mode, 0, 0])
}

/// The original is variadic, which on x86-64 passes integers in the same way.
#[unsafe(no_mangle)]
extern "C" fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> isize {
    call(number, [a, b, c, d, e, f])
}

#[unsafe(no_mangle)]
extern "C" fn exit(code: c_int) -> ! {
    loop {
        call(libc::SYS_exit_group, [code as usize, 0, 0, 0, 0, 0]);
    }
}

#[unsafe(no_mangle)]
extern "C" fn abort() -> ! {
    exit(crate::kernel::ABORT_CODE)
}

/// What `getaddrinfo` returns: an entry, and the address to which that points.
#[repr(C)]
struct Resolved(addrinfo, sockaddr_in);

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(name: *const c_char, _: usize, _: usize, result: *mut *mut Resolved) -> c_int {
    // SAFETY: Rust's standard library, which is the only caller, always passes a name.
    let name = unsafe { CStr::from_ptr(name) }.to_string_lossy();
    let Some(ip) = with_kernel(|kernel| kernel.look_up(&name)) else { return libc::EAI_NONAME };
    let entry = addrinfo { ai_family: libc::AF_INET, ai_addrlen: size_of::<sockaddr_in>() as u32, ..zeroed() };
    let sin_addr = libc::in_addr { s_addr: ip.to_bits().to_be() };
    let resolved = Box::into_raw(Box::new(Resolved(
        entry,
        sockaddr_in { sin_family: libc::AF_INET as u16, sin_addr, ..zeroed() },
    )));
    // SAFETY: `resolved` was just allocated, and the caller provides `result` for this write.
    unsafe {
        (*resolved).0.ai_addr = (&raw mut (*resolved).1).cast();
        result.write(resolved);
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn freeaddrinfo(resolved: *mut Resolved) {
    // SAFETY: the caller passes, once, what `getaddrinfo` returned.
    drop(unsafe { Box::from_raw(resolved) });
}
