//! The system calls that start, end and synchronize threads.

use libc::{EAGAIN, ETIMEDOUT, FUTEX_CLOCK_REALTIME, FUTEX_PRIVATE_FLAG, FUTEX_WAIT, FUTEX_WAIT_BITSET, FUTEX_WAKE};

use crate::cpu::{Address, Context};
use crate::kernel::{Event, Kernel, SECOND, Thread, Time, Waiter};
use crate::syscalls::{Call, Outcome, Stop};

impl Kernel {
    /// Makes the running thread wait for a wake-up, at most until `deadline`.
    pub(crate) fn block<T>(&mut self, deadline: Option<Time>) -> Outcome<T> {
        if let Some(deadline) = deadline {
            self.schedule_at(deadline, Event::Resume(self.waiter()));
        }
        Err(Stop::Blocked)
    }

    pub(crate) fn clone_thread(&mut self, call: &Call) -> Outcome {
        let [flags, stack, id_address, exit_futex, thread_pointer, _] = call.arguments;
        if flags & libc::CLONE_THREAD as usize == 0 {
            self.fail("a simulated process cannot start another program");
        }
        let process = self.threads[self.current].child_process.take().unwrap_or(self.process_id());
        let context = Context::cloned(stack, thread_pointer, call.return_address);
        self.threads.push(Thread::new(process, context, exit_futex));
        let id = self.threads.len();
        Address(id_address).write(id as u32);
        self.wake(Waiter { thread: id - 1, resumptions: 0 });
        Ok(id)
    }

    pub(crate) fn exit_thread(&mut self) -> Outcome {
        let address = self.threads[self.current].exit_futex;
        Address(address).write(0_u32);
        self.wake_futex(address, usize::MAX);
        Err(Stop::Blocked)
    }

    pub(crate) fn sleep(&mut self, call: &Call) -> Outcome {
        if call.is_resumed {
            return Ok(0);
        }
        if call.number == libc::SYS_sched_yield {
            self.wake(self.waiter());
            return Err(Stop::Blocked);
        }
        let origin_ns = if call.int(1) & libc::TIMER_ABSTIME == 0 { 0 } else { self.monotonic_clock_ns() };
        self.block(self.deadline(call.address(2), origin_ns))
    }

    pub(crate) fn futex(&mut self, call: &Call) -> Outcome {
        let key = (self.process_id(), call.arguments[0]);
        let origin_ns = match call.int(1) & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME) {
            FUTEX_WAKE => return Ok(self.wake_futex(key.1, call.int(2) as usize)),
            FUTEX_WAIT => 0,
            FUTEX_WAIT_BITSET if call.int(1) & FUTEX_CLOCK_REALTIME != 0 => self.wall_clock_ns(),
            FUTEX_WAIT_BITSET => self.monotonic_clock_ns(),
            operation => self.fail(&format!("futex operation {operation} is not simulated")),
        };
        if call.is_resumed {
            let (thread, waiters) = (self.current, self.futexes.get_mut(&key));
            let timed_out = waiters.and_then(|waiters| waiters.extract_if(.., |waiter| waiter.thread == thread).next());
            return timed_out.map_or(Ok(0), |_| Err(Stop::Error(ETIMEDOUT)));
        }
        if call.address(0).read::<i32>() != call.int(2) {
            return Err(Stop::Error(EAGAIN));
        }
        let waiter = self.waiter();
        self.futexes.entry(key).or_default().push(waiter);
        self.block(self.deadline(call.address(3), origin_ns))
    }

    fn wake_futex(&mut self, address: usize, count_max: usize) -> usize {
        let key = (self.process_id(), address);
        let Some(mut waiters) = self.futexes.remove(&key) else { return 0 };
        let count = waiters.len().min(count_max);
        waiters.drain(..count).for_each(|waiter| self.wake(waiter));
        if !waiters.is_empty() {
            self.futexes.insert(key, waiters);
        }
        count
    }

    /// Converts a `timespec` on a clock that now reads `origin_ns`.
    fn deadline(&self, timespec: Address, origin_ns: i64) -> Option<Time> {
        let [seconds, nanoseconds] = (!timespec.is_null()).then(|| timespec.read::<[i64; 2]>())?;
        let time_ns = seconds.checked_mul(SECOND as i64)?.checked_add(nanoseconds)?;
        Some(self.now + (time_ns - origin_ns).max(0) as Time)
    }
}
