//! The interface through which a test creates machines, starts processes and injects faults.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::cpu::{self, Address, spawn_thread, with_kernel};
use crate::kernel::{Exit, Kernel, Time, Trigger};
use crate::network::Link;
use crate::volume::Volume;

/// The outcome of a run that passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The simulated time, without what was skipped.
    pub elapsed: Duration,
    /// The number of system calls.
    pub call_count: u64,
    /// A hash of every system call, with its time, thread and result.
    pub fingerprint: u64,
}

/// Runs `test` as the first process, on a machine with `address`. With `prints_trace`, the output of all processes is
/// printed, with their names and the time.
///
/// Call this once, from the only thread, and before that has used a hash map, which would seed them all at random.
///
/// # Panics
/// If the machine fails [`check_support`](crate::check_support).
pub fn run(seed: u64, address: Ipv4Addr, prints_trace: bool, test: impl FnOnce(Machine)) -> Summary {
    cpu::start(Kernel::new(seed, address, prints_trace));
    if Instant::now() != Instant::now() {
        fail("the linker has not replaced the C library's clock");
    }
    std::panic::set_hook(Box::new(|panic| fail(&panic.to_string())));
    test(Machine(0));
    let (fingerprint, skipped) = with_kernel(|kernel| (kernel.fingerprint, kernel.skipped));
    let summary = Summary { elapsed: elapsed() - skipped, call_count: call_count(), fingerprint };
    cpu::stop();
    summary
}

/// The true time since the start, whatever the machines' clocks say.
pub fn elapsed() -> Duration {
    Duration::from_nanos(with_kernel(|kernel| kernel.now))
}

/// Lets `time` pass at once, as if every machine were suspended.
pub fn skip_time(time: Duration) {
    with_kernel(|kernel| {
        kernel.now += time.as_nanos() as Time;
        kernel.skipped += time;
    });
}

/// The number of system calls so far, without those that tamper with a machine.
pub fn call_count() -> u64 {
    with_kernel(|kernel| kernel.call_count)
}

/// Prints why the run has failed, and ends the real process with exit code 1.
pub fn fail(reason: &str) -> ! {
    with_kernel(|kernel| kernel.fail(reason))
}

/// Fails the run as soon as a process prints `text`.
pub fn forbid_output(text: &'static str) {
    with_kernel(|kernel| kernel.forbidden_text = Some(text));
}

/// Prints every line that starts with `prefix`, even without a trace, and keeps it out of its process's output.
pub fn forward_output(prefix: &'static str) {
    with_kernel(|kernel| kernel.forwarded_prefix = Some(prefix));
}

/// Where the last write to a file began. Call this inside [`Machine::tamper`].
pub fn last_write_position(path: &Path) -> Option<u64> {
    with_kernel(|kernel| kernel.status(libc::AT_FDCWD, path).ok().map(|status| status.inode.last_write_position))
}

/// A machine, with its own address, clock and volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine(usize);

impl Machine {
    /// Adds a running machine with an empty root volume.
    pub fn new(address: Ipv4Addr, processors: usize) -> Machine {
        Machine(with_kernel(|kernel| kernel.add_machine(address, processors)))
    }

    /// Starts a process, which exits with the code that `main` returns.
    pub fn spawn(self, name: &str, main: impl FnOnce() -> i32 + Send + 'static) -> Process {
        let process = Process(with_kernel(|kernel| kernel.add_process(name, self.0)));
        process.spawn_thread(move || std::process::exit(main()));
        process
    }

    /// Kills all processes and loses some of what was not flushed. Peers are not told.
    pub fn cut_power(self) {
        with_kernel(|kernel| kernel.cut_power(self.0));
    }

    /// Boots the machine if it has no power.
    pub fn power_on(self) {
        with_kernel(|kernel| {
            if kernel.machines[self.0].booted_at.is_none() {
                kernel.boot(self.0);
            }
        });
    }

    /// Makes DNS give the machine's current address for `name`.
    pub fn publish(self, name: &str) {
        with_kernel(|kernel| kernel.network.names.insert(name.to_owned(), (self.0, kernel.machines[self.0].address)));
    }

    /// Gives each of two machines the other's address. DNS does not change.
    pub fn swap_addresses(self, other: Machine) {
        with_kernel(|kernel| {
            let (own, others) = (kernel.machines[self.0].address, kernel.machines[other.0].address);
            (kernel.machines[self.0].address, kernel.machines[other.0].address) = (others, own);
        });
    }

    /// Sets how far the wall clock is ahead of the true time.
    pub fn set_clock_offset(self, offset_ms: i64) {
        with_kernel(|kernel| kernel.machines[self.0].clock_offset_ns = offset_ms * 1_000_000);
    }

    /// Sets the state of the link from this machine to another. The opposite direction does not change.
    pub fn set_link(self, to: Machine, link: Link) {
        with_kernel(|kernel| kernel.network.links.insert((self.0, to.0), link));
    }

    /// Sets the longest time that a flush takes.
    pub fn set_flush_time(self, time: Duration) {
        with_kernel(|kernel| kernel.machines[self.0].flush_time = time.as_nanos() as Time);
    }

    /// Holds up every change to a disk for `duration` from now.
    pub fn hang_disks(self, duration: Duration) {
        with_kernel(|kernel| kernel.machines[self.0].disk_hangs_until = kernel.now + duration.as_nanos() as Time);
    }

    /// Mounts a new, empty volume.
    pub fn add_volume(self, mount_point: &str, capacity_bytes: u64) {
        with_kernel(|kernel| kernel.add_volume(self.0, mount_point.into(), capacity_bytes));
    }

    /// Unmounts a volume, which leaves the directory on the root volume, or mounts it again.
    pub fn set_mounted(self, mount_point: &str, is_mounted: bool) {
        self.with_volume(mount_point, |volume| volume.is_mounted = is_mounted);
    }

    /// Lets another program fill a volume until `free_bytes` are left. `None` removes that program's files.
    pub fn fill(self, mount_point: &str, free_bytes: Option<u64>) {
        self.with_volume(mount_point, |volume| {
            volume.foreign_bytes = 0;
            volume.foreign_bytes = free_bytes.map_or(0, |free_bytes| volume.free_bytes().saturating_sub(free_bytes));
        });
    }

    /// Sets whether the next flush on a volume fails and drops its writes.
    pub fn fail_next_sync(self, mount_point: &str, is_failing: bool) {
        self.with_volume(mount_point, |volume| volume.fails_next_sync = is_failing);
    }

    /// Runs `action`, whose file operations reach this machine's volumes. Nothing else runs meanwhile, so it must not wait.
    pub fn tamper<T>(self, action: impl FnOnce() -> T) -> T {
        let enter = |machine, is_tampering| {
            with_kernel(|kernel| {
                kernel.is_tampering = is_tampering;
                std::mem::replace(&mut kernel.process().machine, machine)
            })
        };
        let own = enter(self.0, true);
        let result = action();
        enter(own, false);
        result
    }

    fn with_volume(self, mount_point: &str, action: impl FnOnce(&mut Volume)) {
        with_kernel(|kernel| {
            let is_wanted = |volume: &&usize| kernel.volumes[**volume].mount_point == Path::new(mount_point);
            match kernel.machines[self.0].volumes.iter().find(is_wanted) {
                Some(volume) => action(&mut kernel.volumes[*volume]),
                None => kernel.fail(&format!("no volume belongs at {mount_point}")),
            }
        });
    }
}

/// A process that is running or has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process(usize);

impl Process {
    fn spawn_thread(self, main: impl FnOnce() + Send + 'static) {
        with_kernel(|kernel| kernel.threads[kernel.current].child_process = Some(self.0));
        spawn_thread(Box::new(main));
    }

    /// How the process ended, if it has.
    pub fn exit(self) -> Option<Exit> {
        with_kernel(|kernel| kernel.processes[self.0].exit)
    }

    /// What the process has written to standard output and standard error.
    pub fn output(self) -> String {
        with_kernel(|kernel| String::from_utf8_lossy(&kernel.processes[self.0].output).into_owned())
    }

    /// Sends SIGKILL.
    pub fn kill(self) {
        with_kernel(|kernel| kernel.end_process(self.0, Exit::Killed));
    }

    /// Sends SIGTERM.
    pub fn terminate(self) {
        match with_kernel(|kernel| kernel.processes[self.0].termination_handler) {
            Some(handler) => self.spawn_thread(move || Address(handler).call_signal_handler(libc::SIGTERM)),
            None => self.kill(),
        }
    }

    /// Sends SIGSTOP.
    pub fn pause(self) {
        with_kernel(|kernel| _ = kernel.processes[self.0].paused.get_or_insert_default());
    }

    /// Pauses the process when it has made `count` more calls of one kind, to strike in the middle of an operation.
    pub fn pause_after(self, trigger: Trigger, count: u32) {
        with_kernel(|kernel| kernel.processes[self.0].trigger = Some((trigger, count)));
    }

    /// Whether the process is paused.
    pub fn is_paused(self) -> bool {
        with_kernel(|kernel| kernel.processes[self.0].paused.is_some())
    }

    /// Sends SIGCONT, and cancels [`Process::pause_after`].
    pub fn resume(self) {
        with_kernel(|kernel| {
            let process = &mut kernel.processes[self.0];
            process.trigger = None;
            process.paused.take().into_iter().flatten().for_each(|waiter| kernel.wake(waiter));
        });
    }
}
