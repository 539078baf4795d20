//! A pool of threads that run flushes concurrently. Threads are spawned on demand, so an idle broker has none.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use foundation::mutex::lock;
use tracing::warn;

/// Concurrent flushes per pool. More gain little, because the file system, or else the disk, is the bottleneck.
const CONCURRENT_FLUSHES: usize = 16;
/// Flush threads need very little stack.
const STACK_BYTES: usize = 256 * 1024;

pub(super) fn spawn_flush_thread(run: impl FnOnce() + Send + 'static) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("flusher".into()).stack_size(STACK_BYTES).spawn(run)
}

/// Calls one flush function for tasks of type `T`. One thread owns the pool, and only it adds threads.
pub(super) struct FlushPool<T> {
    shared: Arc<Shared<T>>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared<T> {
    flush: Box<dyn Fn(T) + Send + Sync>,
    tasks: Mutex<Tasks<T>>,
    /// Signaled when there is work or the pool shuts down.
    work_available: Condvar,
    /// Signaled when all tasks have finished.
    all_finished: Condvar,
}

struct Tasks<T> {
    queued: VecDeque<T>,
    running: usize,
    /// The threads that wait for a task.
    idle_threads: usize,
    is_shut_down: bool,
}

impl<T: Send + 'static> FlushPool<T> {
    pub(crate) fn new(flush: impl Fn(T) + Send + Sync + 'static) -> FlushPool<T> {
        let shared = Shared {
            flush: Box::new(flush),
            tasks: Mutex::new(Tasks { queued: VecDeque::new(), running: 0, idle_threads: 0, is_shut_down: false }),
            work_available: Condvar::new(),
            all_finished: Condvar::new(),
        };
        FlushPool { shared: Arc::new(shared), threads: Vec::new() }
    }

    pub(super) fn handle(&self) -> PoolHandle<T> {
        PoolHandle(Arc::clone(&self.shared))
    }

    /// Runs the tasks and waits for them. The calling thread takes part, so a single task wakes no other thread.
    pub(crate) fn run(&mut self, tasks: Vec<T>) {
        if !tasks.is_empty() {
            self.submit(tasks, 1);
            self.finish_all();
        }
    }

    /// Starts the tasks on the pool's threads, without waiting for them.
    pub(crate) fn start(&mut self, tasks: Vec<T>) {
        if tasks.is_empty() {
            return;
        }
        self.submit(tasks, 0);
        // If no thread could be spawned, only the caller can run the tasks.
        if self.threads.is_empty() {
            self.finish_all();
        }
    }

    /// Waits for all tasks, and then ends the threads.
    pub(super) fn shut_down(self) {
        self.finish_all();
        lock(&self.shared.tasks).is_shut_down = true;
        self.shared.work_available.notify_all();
        for handle in self.threads {
            let _ = handle.join();
        }
    }

    /// Queues the tasks, and wakes a thread for each except the `caller_tasks` that the calling thread will run.
    fn submit(&mut self, new_tasks: Vec<T>, caller_tasks: usize) {
        let wakeups = (new_tasks.len() - caller_tasks).min(CONCURRENT_FLUSHES);
        let mut tasks = lock(&self.shared.tasks);
        tasks.queued.extend(new_tasks);
        let wanted_threads = (tasks.running + tasks.queued.len()).min(CONCURRENT_FLUSHES) - caller_tasks;
        drop(tasks);
        while self.threads.len() < wanted_threads && self.spawn_thread() {}
        for _ in 0..wakeups {
            self.shared.work_available.notify_one();
        }
    }

    /// Runs queued tasks on the calling thread, and waits until all tasks have finished.
    fn finish_all(&self) {
        self.shared.run_queued(lock(&self.shared.tasks));
        let tasks = lock(&self.shared.tasks);
        drop(self.shared.all_finished.wait_while(tasks, |tasks| tasks.running > 0));
    }

    /// Adds a thread to the pool. On failure returns false, and the existing threads share the work.
    fn spawn_thread(&mut self) -> bool {
        let shared = Arc::clone(&self.shared);
        let spawned = spawn_flush_thread(move || shared.run_until_shutdown());
        spawned
            .map(|handle| self.threads.push(handle))
            .inspect_err(|error| warn!(%error, "failed to start a thread for parallel flushing"))
            .is_ok()
    }
}

/// Lets other threads than the owner start tasks.
pub(super) struct PoolHandle<T>(Arc<Shared<T>>);

impl<T> PoolHandle<T> {
    /// Starts the task if a thread is idle, and otherwise returns it.
    pub(super) fn try_start(&self, task: T) -> Option<T> {
        let mut tasks = lock(&self.0.tasks);
        if tasks.is_shut_down || tasks.idle_threads <= tasks.queued.len() {
            return Some(task);
        }
        tasks.queued.push_back(task);
        drop(tasks);
        self.0.work_available.notify_one();
        None
    }
}

impl<T> Shared<T> {
    fn run_until_shutdown(&self) {
        loop {
            let is_idle = |tasks: &mut Tasks<T>| tasks.queued.is_empty() && !tasks.is_shut_down;
            let mut tasks = lock(&self.tasks);
            tasks.idle_threads += 1;
            let mut tasks = self.work_available.wait_while(tasks, is_idle).unwrap_or_else(PoisonError::into_inner);
            tasks.idle_threads -= 1;
            if tasks.is_shut_down {
                return;
            }
            self.run_queued(tasks);
        }
    }

    /// Takes and runs tasks until the queue is empty.
    fn run_queued<'a>(&'a self, mut tasks: MutexGuard<'a, Tasks<T>>) {
        while let Some(task) = tasks.queued.pop_front() {
            tasks.running += 1;
            drop(tasks);
            (self.flush)(task);
            tasks = lock(&self.tasks);
            tasks.running -= 1;
        }
        if tasks.running == 0 {
            self.all_finished.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::{Receiver, channel};
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn run_flushes_concurrently_and_returns_when_all_have_finished() {
        let (all_running, finished) = (Barrier::new(CONCURRENT_FLUSHES), Arc::new(AtomicUsize::new(0)));
        let counter = Arc::clone(&finished);
        let mut pool = FlushPool::new(move |()| {
            all_running.wait();
            counter.fetch_add(1, Ordering::SeqCst);
        });
        for round in 1..=3 {
            pool.run(vec![(); CONCURRENT_FLUSHES]);
            assert_eq!(finished.load(Ordering::SeqCst), round * CONCURRENT_FLUSHES);
        }
        pool.shut_down();
    }

    #[test]
    fn handle_starts_a_task_only_on_an_idle_thread() {
        let (report, finished) = channel();
        let mut pool = FlushPool::new(move |task: u32| report.send(task).unwrap());
        let (handle, deadline) = (pool.handle(), Duration::from_secs(30));
        assert_eq!(handle.try_start(1), Some(1));
        pool.start(vec![2]);
        assert_eq!(finished.recv_timeout(deadline), Ok(2));
        let started = Instant::now();
        while handle.try_start(3).is_some() && started.elapsed() < deadline {
            std::thread::yield_now();
        }
        assert_eq!(finished.recv_timeout(deadline), Ok(3));
        pool.shut_down();
        assert_eq!(handle.try_start(4), Some(4));
    }

    #[test]
    fn start_does_not_wait_and_shutdown_does() {
        let (report, released) = channel();
        let mut pool = FlushPool::new(move |release: Receiver<()>| {
            report.send(release.recv_timeout(Duration::from_secs(30)).is_ok()).unwrap();
        });
        let (release, blocked_task) = channel();
        pool.start(vec![blocked_task]);
        release.send(()).unwrap();
        pool.shut_down();
        assert_eq!(released.try_recv(), Ok(true));
    }
}
