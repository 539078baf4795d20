//! This process, other processes and the machine.

use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec};
use rustix::time::{timerfd_create, timerfd_settime};

/// Returns the path of `name` below `/proc`, or `None` if the system has no such directory.
pub fn proc_path(name: &str) -> Option<PathBuf> {
    Some(Path::new("/proc").join(name))
}

/// Returns the machine's physical memory.
pub fn memory_bytes() -> u64 {
    let machine = rustix::system::sysinfo();
    machine.totalram.saturating_mul(machine.mem_unit.into())
}

/// Lists the ID and the command line of every process.
pub fn processes() -> io::Result<Vec<(u32, Vec<String>)>> {
    let describe = |entry: std::fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        // The process may have exited during the scan.
        let line = std::fs::read(entry.path().join("cmdline")).ok()?;
        Some((id, String::from_utf8_lossy(&line).split_terminator('\0').map(str::to_owned).collect()))
    };
    Ok(std::fs::read_dir("/proc")?.flatten().filter_map(describe).collect())
}

/// Where transparent huge pages are always on, as on Debian, a thread's stack or an arena takes 2 MiB as soon as it is touched.
/// A kernel that refuses this call only uses more memory.
pub fn disable_huge_pages() {
    // SAFETY: this call takes no pointers.
    #[allow(unsafe_code)]
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, 1_u64, 0_u64, 0_u64, 0_u64);
    }
}

/// Creates a non-blocking descriptor that is readable once the delay of [`arm_timer`] has passed. `None` if the system has none.
pub fn create_timer() -> io::Result<Option<OwnedFd>> {
    Ok(Some(timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?))
}

/// Sets a timer of [`create_timer`] to expire once.
pub fn arm_timer(timer: BorrowedFd<'_>, delay: Duration) -> io::Result<()> {
    let value = Timespec { tv_sec: delay.as_secs() as i64, tv_nsec: delay.subsec_nanos().into() };
    let once = Itimerspec { it_interval: Timespec { tv_sec: 0, tv_nsec: 0 }, it_value: value };
    timerfd_settime(timer, TimerfdTimerFlags::empty(), &once)?;
    Ok(())
}
