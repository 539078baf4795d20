//! The state of all machines, and the scheduler.
//!
//! Kernel code must not use a static, a thread-local or a hash map, because those belong to the process that called it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::io::Write;
use std::net::Ipv4Addr;
use std::time::Duration;

use fastrand::Rng;

use crate::cpu::{Context, Statics, real_syscall};
use crate::descriptors::{Descriptors, ObjectId, Objects};
use crate::files::Mapping;
use crate::network::Network;
use crate::volume::Volume;

/// Nanoseconds since the simulation started.
pub(crate) type Time = u64;
pub(crate) const MICROSECOND: Time = 1_000;
pub(crate) const MILLISECOND: Time = 1_000_000;
pub(crate) const SECOND: Time = 1_000_000_000;
/// The wall clock at the start: 2030-01-01.
const EPOCH_NS: i64 = 1_893_456_000 * SECOND as i64;
/// The exit code by which `abort` ends a process, as a shell would report it.
pub(crate) const ABORT_CODE: i32 = 134;

pub(crate) struct Kernel {
    pub(crate) now: Time,
    /// The part of `now` that passed at once.
    pub(crate) skipped: Duration,
    pub(crate) random: Rng,
    pub(crate) machines: Vec<MachineState>,
    pub(crate) processes: Vec<ProcessState>,
    pub(crate) threads: Vec<Thread>,
    /// The running thread.
    pub(crate) current: usize,
    pub(crate) objects: Objects,
    pub(crate) network: Network,
    pub(crate) volumes: Vec<Volume>,
    /// The files that are mapped, by address.
    pub(crate) mappings: BTreeMap<usize, Mapping>,
    /// The threads that wait on each address of each process.
    pub(crate) futexes: BTreeMap<(usize, usize), Vec<Waiter>>,
    pub(crate) initial_statics: Statics,
    /// Whether the running thread is tampering with a disk, which takes no time and meets no fault.
    pub(crate) is_tampering: bool,
    /// A hash of every system call, with its time, thread and result.
    pub(crate) fingerprint: u64,
    pub(crate) call_count: u64,
    /// Text that no process may print.
    pub(crate) forbidden_text: Option<&'static str>,
    pub(crate) forwarded_prefix: Option<&'static str>,
    events: BinaryHeap<Reverse<(Time, u64, Event)>>,
    event_count: u64,
    prints_trace: bool,
}

pub(crate) struct MachineState {
    pub(crate) address: Ipv4Addr,
    pub(crate) processors: usize,
    /// `None` without power.
    pub(crate) booted_at: Option<Time>,
    pub(crate) clock_offset_ns: i64,
    /// The root volume first.
    pub(crate) volumes: Vec<usize>,
    /// The longest time that a flush takes.
    pub(crate) flush_time: Time,
    pub(crate) disk_hangs_until: Time,
}

pub(crate) struct ProcessState {
    pub(crate) name: String,
    pub(crate) machine: usize,
    pub(crate) statics: Statics,
    pub(crate) descriptors: Descriptors,
    pub(crate) exit: Option<Exit>,
    /// While the process is paused, the threads that are due to run.
    pub(crate) paused: Option<Vec<Waiter>>,
    /// The process pauses itself after this many further calls of this kind.
    pub(crate) trigger: Option<(Trigger, u32)>,
    pub(crate) termination_handler: Option<usize>,
    /// Standard output and standard error.
    pub(crate) output: Vec<u8>,
    /// How much of `output` is in the trace.
    traced_bytes: usize,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It exited with this code.
    Code(i32),
    /// It aborted, as after a panic.
    Aborted,
    /// It asked to be replaced by a new program.
    Replaced,
    /// It was killed, or its machine lost power.
    Killed,
}

/// A kind of system call after which a process can be paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// A write to a file, or a flush.
    DiskWrite,
    /// A rename, removal or truncation, or the creation of a directory.
    Rename,
    /// A write to a socket.
    Send,
}

pub(crate) struct Thread {
    pub(crate) process: usize,
    pub(crate) context: Context,
    /// Counts the times that the thread has resumed, so that a wake-up for an earlier wait is ignored.
    pub(crate) resumptions: u64,
    /// The address that is cleared when the thread exits.
    pub(crate) exit_futex: usize,
    /// The process to which this thread's next child belongs, if not its own.
    pub(crate) child_process: Option<usize>,
}

/// One wait of one thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Waiter {
    pub(crate) thread: usize,
    pub(crate) resumptions: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    Resume(Waiter),
    /// The socket's oldest segment reaches its peer.
    Transmit(ObjectId),
}

impl Kernel {
    /// Creates a kernel in which the caller is the only thread of the first process, on a machine with `address`.
    pub(crate) fn new(seed: u64, address: Ipv4Addr, prints_trace: bool) -> Kernel {
        let mut random = Rng::with_seed(seed);
        let mut kernel = Kernel {
            now: 0,
            skipped: Duration::ZERO,
            network: Network::new(&mut random),
            random,
            machines: Vec::new(),
            processes: Vec::new(),
            threads: vec![Thread::new(0, Context::current(), 0)],
            current: 0,
            objects: Objects::default(),
            volumes: Vec::new(),
            mappings: BTreeMap::new(),
            futexes: BTreeMap::new(),
            initial_statics: Statics::default(),
            is_tampering: false,
            fingerprint: 0,
            call_count: 0,
            forbidden_text: None,
            forwarded_prefix: None,
            events: BinaryHeap::new(),
            event_count: 0,
            prints_trace,
        };
        let machine = kernel.add_machine(address, 1);
        kernel.add_process("test", machine);
        kernel
    }

    pub(crate) fn add_machine(&mut self, address: Ipv4Addr, processors: usize) -> usize {
        self.machines.push(MachineState {
            address,
            processors,
            booted_at: None,
            clock_offset_ns: 0,
            volumes: Vec::new(),
            flush_time: 2 * MILLISECOND,
            disk_hangs_until: 0,
        });
        let machine = self.machines.len() - 1;
        self.add_volume(machine, "/".into(), 1 << 30);
        self.boot(machine);
        machine
    }

    pub(crate) fn boot(&mut self, machine: usize) {
        let state = &mut self.machines[machine];
        (state.booted_at, state.disk_hangs_until) = (Some(self.now), 0);
        let boot_id = format!("{:032x}\n", self.random.u128(..));
        self.volumes[state.volumes[0]].install("proc/sys/kernel/random/boot_id", &boot_id);
    }

    pub(crate) fn cut_power(&mut self, machine: usize) {
        for process in 0..self.processes.len() {
            if self.processes[process].machine == machine {
                self.end_process(process, Exit::Killed);
            }
        }
        // Nothing that the closed sockets have queued is sent.
        self.objects.remove_sockets_of(machine);
        self.machines[machine].booted_at = None;
        self.probe_vanished_peers();
        for volume in &self.machines[machine].volumes {
            self.volumes[*volume].lose_power(&mut self.random);
        }
    }

    pub(crate) fn add_process(&mut self, name: &str, machine: usize) -> usize {
        self.processes.push(ProcessState {
            name: name.to_owned(),
            machine,
            statics: self.initial_statics.clone(),
            descriptors: Descriptors::default(),
            exit: None,
            paused: None,
            trigger: None,
            termination_handler: None,
            output: Vec::new(),
            traced_bytes: 0,
        });
        self.processes.len() - 1
    }

    pub(crate) fn end_process(&mut self, process: usize, exit: Exit) {
        let state = &mut self.processes[process];
        if state.exit.is_none() {
            state.exit = Some(exit);
            std::mem::take(&mut state.descriptors).into_objects().for_each(|object| self.release(object));
            self.mappings.retain(|_, mapping| mapping.process != process);
            self.futexes.retain(|(owner, _), _| *owner != process);
        }
    }

    pub(crate) fn process_id(&self) -> usize {
        self.threads[self.current].process
    }

    pub(crate) fn process(&mut self) -> &mut ProcessState {
        &mut self.processes[self.threads[self.current].process]
    }

    pub(crate) fn machine_id(&self) -> usize {
        self.processes[self.process_id()].machine
    }

    pub(crate) fn machine(&self) -> &MachineState {
        &self.machines[self.machine_id()]
    }

    pub(crate) fn wall_clock_ns(&self) -> i64 {
        EPOCH_NS + self.now as i64 + self.machine().clock_offset_ns
    }

    /// Starts again at each boot, a few seconds after zero.
    pub(crate) fn monotonic_clock_ns(&self) -> i64 {
        (self.now - self.machine().booted_at.unwrap_or(0) + 5 * SECOND) as i64
    }

    pub(crate) fn waiter(&self) -> Waiter {
        Waiter { thread: self.current, resumptions: self.threads[self.current].resumptions }
    }

    pub(crate) fn schedule_at(&mut self, time: Time, event: Event) {
        self.event_count += 1;
        self.events.push(Reverse((time, self.event_count, event)));
    }

    /// Lets a thread run soon. The random delay varies the order of threads, and now and then holds one up.
    pub(crate) fn wake(&mut self, waiter: Waiter) {
        let delay_max = if self.random.u16(..500) == 0 { 10 * MILLISECOND } else { 50 * MICROSECOND };
        let time = self.now + self.random.u64(..delay_max);
        self.schedule_at(time, Event::Resume(waiter));
    }

    /// Advances to the next thread that can run. Returns the contexts to switch, unless it is the running thread.
    pub(crate) fn schedule(&mut self) -> Option<(*mut Context, *const Context)> {
        let (from, to) = (self.current, self.next_thread());
        self.threads[to].resumptions += 1;
        self.current = to;
        let (old, new) = (self.threads[from].process, self.threads[to].process);
        if old != new {
            self.processes[old].statics = std::mem::take(&mut self.processes[new].statics).install();
        }
        let threads = self.threads.as_mut_ptr();
        let context = |thread| threads.wrapping_add(thread).wrapping_byte_add(std::mem::offset_of!(Thread, context));
        (from != to).then(|| (context(from).cast(), context(to).cast_const().cast()))
    }

    fn next_thread(&mut self) -> usize {
        loop {
            let Some(Reverse((time, _, event))) = self.events.pop() else { self.fail("all threads wait forever") };
            self.now = self.now.max(time);
            let waiter = match event {
                Event::Resume(waiter) => waiter,
                Event::Transmit(socket) => {
                    self.transmit(socket);
                    continue;
                }
            };
            let thread = &self.threads[waiter.thread];
            let process = &mut self.processes[thread.process];
            match &mut process.paused {
                _ if thread.resumptions != waiter.resumptions || process.exit.is_some() => {}
                Some(due) => due.push(waiter),
                None => return waiter.thread,
            }
        }
    }

    /// Records what the running process prints. That takes no time, so more logging does not change the run.
    pub(crate) fn print(&mut self, bytes: &[u8]) {
        if self.forwarded_prefix.is_some_and(|prefix| bytes.starts_with(prefix.as_bytes())) {
            return print_for_real(bytes);
        }
        let (now, prints_trace) = (self.now, self.prints_trace);
        let process = self.process();
        process.output.extend_from_slice(bytes);
        while prints_trace
            && let Some(length) = process.output[process.traced_bytes..].iter().position(|byte| *byte == b'\n')
        {
            let mut line = format!("{} {:<8} ", format_time(now), process.name).into_bytes();
            let _ = line.write_all(&process.output[process.traced_bytes..][..=length]);
            process.traced_bytes += length + 1;
            print_for_real(&line);
        }
        let text = String::from_utf8_lossy(bytes);
        if self.forbidden_text.is_some_and(|forbidden| text.contains(forbidden)) {
            let name = self.process().name.clone();
            self.fail(&format!("{name} printed: {}", text.trim()));
        }
    }

    /// Prints why the run has failed, and ends the real process.
    pub(crate) fn fail(&self, reason: &str) -> ! {
        print_for_real(format!("FAILED at {}: {reason}\n", format_time(self.now)).as_bytes());
        loop {
            real_syscall(libc::SYS_exit_group, [1, 0, 0, 0, 0, 0]);
        }
    }
}

impl Thread {
    pub(crate) fn new(process: usize, context: Context, exit_futex: usize) -> Thread {
        Thread { process, context, resumptions: 0, exit_futex, child_process: None }
    }
}

fn format_time(time: Time) -> String {
    format!("{:02}:{:02}.{:06}", time / SECOND / 60, time / SECOND % 60, time % SECOND / MICROSECOND)
}

fn print_for_real(mut bytes: &[u8]) {
    while !bytes.is_empty()
        && let written @ 1.. = real_syscall(libc::SYS_write, [1, bytes.as_ptr() as usize, bytes.len(), 0, 0, 0])
    {
        bytes = &bytes[written as usize..];
    }
}
