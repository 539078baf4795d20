//! The table of system calls.
//!
//! A handler never waits. It arranges a wake-up and returns [`Stop::Blocked`], and runs again when the thread resumes.

#![allow(non_upper_case_globals, reason = "the names of the calls are the C library's")]

use libc::*;

use crate::cpu::{Address, real_syscall, zeroed};
use crate::descriptors::Object;
use crate::kernel::{ABORT_CODE, Event, Exit, Kernel, MICROSECOND, SECOND, Time, Trigger};

const SYS_cachestat: i64 = 451;
const MEMORY_BYTES: u64 = 2 << 30;
/// The processor time of a call. Without it, a thread that polls would stop the clock.
const CALL_TIME: Time = MICROSECOND;
/// One in this many calls is followed by a switch to another thread.
const PREEMPTION_ODDS: u8 = 32;

/// A system call in progress.
pub(crate) struct Call {
    pub(crate) number: i64,
    pub(crate) arguments: [usize; 6],
    pub(crate) return_address: usize,
    /// Whether the call has waited already.
    pub(crate) is_resumed: bool,
    pub(crate) deadline: Option<Time>,
    /// How long the call takes after it has had its effect.
    pub(crate) duration: Time,
    result: Option<isize>,
}

/// Why a call has no value.
#[derive(Debug)]
pub(crate) enum Stop {
    Error(c_int),
    Blocked,
}

pub(crate) type Outcome<T = usize> = Result<T, Stop>;

impl Call {
    pub(crate) fn new(number: i64, arguments: [usize; 6]) -> Call {
        Call { number, arguments, return_address: 0, is_resumed: false, deadline: None, duration: 0, result: None }
    }

    pub(crate) fn int(&self, index: usize) -> c_int {
        self.arguments[index] as c_int
    }

    pub(crate) fn address(&self, index: usize) -> Address {
        Address(self.arguments[index])
    }
}

impl Kernel {
    /// Returns the result of a call, or `None` if the thread must wait and then execute it again.
    pub(crate) fn execute(&mut self, call: &mut Call) -> Option<isize> {
        if let Some(result) = call.result.or_else(|| self.execute_untimed(call)) {
            return Some(result);
        }
        let result = match self.dispatch(call) {
            Ok(value) => value as isize,
            Err(Stop::Error(number)) => -number as isize,
            Err(Stop::Blocked) => {
                call.is_resumed = true;
                return None;
            }
        };
        for value in [self.now, self.current as u64, call.number as u64, result as u64] {
            self.fingerprint = (self.fingerprint ^ value).wrapping_mul(0x100_0000_01B3).rotate_left(23);
        }
        if self.is_tampering {
            return Some(result);
        }
        self.call_count += 1;
        self.now += CALL_TIME;
        if self.pauses_after(call) || call.duration > 0 || self.random.u8(..PREEMPTION_ODDS) == 0 {
            call.result = Some(result);
            let time = self.now + call.duration + self.random.u64(..100 * MICROSECOND);
            self.schedule_at(time, Event::Resume(self.waiter()));
            return None;
        }
        Some(result)
    }

    /// Serves the calls that neither take time nor switch threads. The allocator makes some while it holds its lock.
    fn execute_untimed(&mut self, call: &Call) -> Option<isize> {
        let for_real = || real_syscall(call.number, call.arguments);
        Some(match call.number {
            SYS_clock_gettime => {
                let is_wall = matches!(call.int(0), CLOCK_REALTIME | CLOCK_REALTIME_COARSE);
                let time_ns = if is_wall { self.wall_clock_ns() } else { self.monotonic_clock_ns() };
                call.address(1).write([time_ns / SECOND as i64, time_ns % SECOND as i64]);
                0
            }
            SYS_write if matches!(call.int(0), STDOUT_FILENO | STDERR_FILENO) => {
                self.print(call.address(1).bytes(call.arguments[2]));
                call.arguments[2] as isize
            }
            // Debug builds check their descriptors, and a seed must give the same run in them.
            SYS_fcntl if matches!(call.int(1), F_GETFD | F_GETFL) => {
                self.fcntl(call).map_or(-EBADF as isize, |flags| flags as isize)
            }
            SYS_mmap if call.int(3) & MAP_ANONYMOUS == 0 => self.map_file(call),
            SYS_munmap => {
                self.mappings.remove(&call.arguments[0]);
                for_real()
            }
            SYS_mmap | SYS_mremap | SYS_mprotect | SYS_brk | SYS_mincore => for_real(),
            SYS_madvise if call.int(2) == MADV_HUGEPAGE => for_real(),
            SYS_madvise | SYS_rt_sigprocmask | SYS_sigaltstack | SYS_set_robust_list | SYS_rseq | SYS_prctl => 0,
            _ => return None,
        })
    }

    fn pauses_after(&mut self, call: &Call) -> bool {
        let process = self.process();
        let Some((trigger, remaining)) = &mut process.trigger else { return false };
        if trigger_of(call.number) != Some(*trigger) {
            return false;
        }
        *remaining = remaining.saturating_sub(1);
        if *remaining == 0 {
            process.trigger = None;
            process.paused.get_or_insert_default();
        }
        process.paused.is_some()
    }

    fn dispatch(&mut self, call: &mut Call) -> Outcome {
        let (fd, [_, _, length, ..]) = (call.int(0), call.arguments);
        if matches!(trigger_of(call.number), Some(Trigger::DiskWrite | Trigger::Rename)) {
            self.wait_for_disk(call)?;
        }
        match call.number {
            SYS_futex => self.futex(call),
            SYS_clone => self.clone_thread(call),
            SYS_exit => self.exit_thread(),
            SYS_clock_nanosleep | SYS_sched_yield => self.sleep(call),

            SYS_close => self.close(fd),
            SYS_fcntl => self.fcntl(call),
            SYS_ioctl => self.ioctl(call),
            SYS_epoll_create1 => Ok(self.install(Object::Epoll(Default::default()), 0)),
            SYS_epoll_ctl => self.epoll_control(call),
            SYS_epoll_wait | SYS_epoll_pwait => self.epoll_wait(call),
            SYS_eventfd2 => Ok(self.install(Object::Counter(0), 0)),
            SYS_read => self.read(fd, call.address(1).bytes_mut(length)),
            SYS_write => self.write(fd, call.address(1).bytes(length)),
            SYS_writev => self.write(fd, &gather(call.address(1), length)),

            SYS_socket => self.socket(call),
            SYS_socketpair => self.socket_pair(call),
            SYS_bind => self.bind(call),
            SYS_listen => self.listen(fd),
            SYS_accept4 => self.accept(call),
            SYS_connect => self.connect(call),
            SYS_shutdown => self.shutdown(fd),
            SYS_getsockname | SYS_getpeername => self.socket_address(call),
            SYS_getsockopt => self.socket_option(call),
            SYS_setsockopt => self.set_socket_option(call),
            SYS_recvfrom => self.receive(fd, call.address(1).bytes_mut(length), call.int(3)),
            SYS_sendto => self.send(fd, call.address(1).bytes(length)),
            SYS_sendmsg => {
                let message: msghdr = call.address(1).read();
                self.send(fd, &gather(Address(message.msg_iov as usize), message.msg_iovlen))
            }
            _ => self.dispatch_file(call).unwrap_or_else(|| self.dispatch_process(call)),
        }
    }

    fn dispatch_file(&mut self, call: &Call) -> Option<Outcome> {
        let (fd, [_, _, length, position, ..]) = (call.int(0), call.arguments);
        let path = |index| call.address(index).path();
        Some(match call.number {
            SYS_openat => self.open(fd, path(1), call.int(2)),
            SYS_pread64 => self.read_file(fd, call.address(1).bytes_mut(length), Some(position as u64)),
            SYS_pwrite64 => self.write_file(fd, call.address(1).bytes(length), Some(position as u64)),
            SYS_preadv2 => self.read_cached(call),
            // `io::copy` tries this between files, and then reads and writes.
            SYS_sendfile if call.address(2).is_null() => Err(Stop::Error(EINVAL)),
            SYS_sendfile => self.send_file(call),
            SYS_lseek => self.seek(call),
            SYS_ftruncate => self.truncate(fd, call.arguments[1] as u64),
            SYS_fallocate => self.reserve(fd, length as u64, position as u64),
            SYS_fsync | SYS_fdatasync => self.sync(fd),
            SYS_syncfs => self.sync_volume(fd),
            SYS_getdents64 => self.list(call),
            SYS_mkdir => self.create_dir(path(0)),
            SYS_rename => self.rename(path(0), path(1)),
            SYS_unlink => self.remove(AT_FDCWD, path(0), false),
            SYS_rmdir => self.remove(AT_FDCWD, path(0), true),
            SYS_unlinkat => self.remove(fd, path(1), call.int(2) & AT_REMOVEDIR != 0),
            SYS_statx => self.status(fd, path(1)).map(|status| status.write_statx(call.address(4))),
            SYS_newfstatat => self.status(fd, path(1)).map(|status| status.write_stat(call.address(2))),
            SYS_fstat => self.status(fd, "".as_ref()).map(|status| status.write_stat(call.address(1))),
            SYS_statfs => self.volume_status(AT_FDCWD, path(0), call.address(1)),
            SYS_fstatfs => self.volume_status(fd, "".as_ref(), call.address(1)),
            SYS_readlink => self.status(AT_FDCWD, path(0)).and(Err(Stop::Error(EINVAL))),
            SYS_chmod | SYS_access => self.status(AT_FDCWD, path(0)).map(|_| 0),
            SYS_faccessat => self.status(fd, path(1)).map(|_| 0),
            // One process at a time uses a volume, and the page cache shows only in `read_cached`.
            SYS_flock | SYS_fadvise64 | SYS_sync_file_range => Ok(0),
            SYS_cachestat | SYS_copy_file_range => Err(Stop::Error(ENOSYS)),
            // Volumes have no hard links.
            SYS_linkat => Err(Stop::Error(EPERM)),
            SYS_utimensat => self.set_modified(fd, call.address(2).read::<[[i64; 2]; 2]>()[1]),
            _ => return None,
        })
    }

    fn dispatch_process(&mut self, call: &Call) -> Outcome {
        match call.number {
            SYS_exit_group if call.int(0) == ABORT_CODE => return self.exit_process(Exit::Aborted),
            SYS_exit_group => return self.exit_process(Exit::Code(call.int(0))),
            SYS_execve => return self.exit_process(Exit::Replaced),
            SYS_geteuid => {}
            SYS_getpid => return Ok(self.process_id() + 1),
            SYS_gettid => return Ok(self.current + 1),
            // The C library then uses `clone`.
            SYS_clone3 => return Err(Stop::Error(ENOSYS)),
            SYS_getrandom => {
                self.random.fill(call.address(0).bytes_mut(call.arguments[1]));
                return Ok(call.arguments[1]);
            }
            SYS_sched_getaffinity => {
                call.address(2).write((1_u64 << self.machine().processors) - 1);
                return Ok(size_of::<u64>());
            }
            SYS_getcwd => {
                call.address(0).write(*b"/\0");
                return Ok(2);
            }
            SYS_rt_sigaction => {
                call.address(2).write([0_usize; 4]);
                if call.int(0) == SIGTERM && !call.address(1).is_null() {
                    self.process().termination_handler = Some(call.address(1).read());
                }
            }
            SYS_prlimit64 => call.address(3).write([1_u64 << 16; 2]),
            SYS_sysinfo => call.address(0).write(sysinfo { totalram: MEMORY_BYTES, mem_unit: 1, ..zeroed() }),
            SYS_uname => {
                let mut names: utsname = zeroed();
                let host = format!("machine-{}", self.machine_id());
                for (field, text) in [(&mut names.nodename, host.as_str()), (&mut names.release, "6.1.0")] {
                    field.iter_mut().zip(text.bytes()).for_each(|(to, byte)| *to = byte as c_char);
                }
                call.address(0).write(names);
            }
            number => {
                let name = &self.processes[self.process_id()].name;
                self.fail(&format!("{name} made system call {number}; add it to simos/src/syscalls.rs"))
            }
        }
        Ok(0)
    }

    fn exit_process(&mut self, exit: Exit) -> Outcome {
        if self.process_id() == 0 {
            self.fail(&format!("the test ended with {exit:?}"));
        }
        self.end_process(self.process_id(), exit);
        Err(Stop::Blocked)
    }
}

fn trigger_of(number: i64) -> Option<Trigger> {
    match number {
        SYS_pwrite64 | SYS_fallocate | SYS_fsync | SYS_fdatasync | SYS_syncfs => Some(Trigger::DiskWrite),
        SYS_rename | SYS_unlink | SYS_unlinkat | SYS_rmdir | SYS_mkdir | SYS_ftruncate => Some(Trigger::Rename),
        SYS_sendto | SYS_sendmsg | SYS_writev | SYS_sendfile => Some(Trigger::Send),
        _ => None,
    }
}

fn gather(buffers: Address, count: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    buffers.buffers(count).for_each(|(start, length)| bytes.extend_from_slice(start.bytes(length)));
    bytes
}
