//! Panic policy. A panic aborts the process, because the state of the data plane (partitions, coordinators and
//! metadata) may be inconsistent afterwards. The Schema Registry and the console instead run in "contained sections",
//! in which a panic is caught and fails only one request.
//!
//! Containment is a property of the current thread, so it does not pass to spawned tasks: use [`spawn`] and
//! [`spawn_blocking`] from this module. Calls from a contained section into the data plane go through [`uncontained`].

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe};
use std::pin::pin;
use std::task::Poll;

use tokio::task::JoinHandle;
use tracing::error;

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
    /// The source location of the last caught panic. The panic hook stores it instead of logging it, since the
    /// panicking code may hold the logger's locks.
    static LOCATION: Cell<Option<String>> = const { Cell::new(None) };
}

/// A panic that was caught and has been logged.
#[derive(Debug, PartialEq, Eq)]
pub struct Panicked;

impl Panicked {
    /// The error message for the client.
    pub const MESSAGE: &str = "internal error; see the broker's log";

    /// Resumes unwinding up to the enclosing `contain` or `contained` call, without logging the panic again. Does
    /// nothing outside such a call.
    pub(crate) fn propagate(self) {
        if IS_CONTAINED.get() {
            panic::resume_unwind(Box::new(self));
        }
    }
}

/// How Tokio panics when a task polls a timer after the runtime has shut down. A task that was in `block_in_place` at that
/// time runs until it next waits. The broker has stopped by then, so the panic only ends the task.
const RUNTIME_SHUT_DOWN: &str = "A Tokio 1.x context was found, but it is being shutdown.";

/// Makes every panic on any thread abort the process, except inside `contain` or `contained`. Call this first in
/// `main`.
pub fn abort_on_panic() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if IS_CONTAINED.get() {
            LOCATION.set(info.location().map(ToString::to_string));
        } else if message(info.payload()) != Some(RUNTIME_SHUT_DOWN) {
            print(info);
            std::process::abort();
        }
    }));
}

fn message(payload: &(dyn Any + Send)) -> Option<&str> {
    payload.downcast_ref::<String>().map(String::as_str).or_else(|| payload.downcast_ref::<&str>().copied())
}

/// Restores the thread's previous `IS_CONTAINED` value, which decides whether a panic aborts the process. It does so on
/// drop, and therefore also during unwinding.
struct ContainmentGuard {
    was_contained: bool,
}

impl Drop for ContainmentGuard {
    fn drop(&mut self) {
        IS_CONTAINED.set(self.was_contained);
    }
}

/// Runs `work` and catches its panic instead of aborting the process. The caller must discard shared state that `work`
/// may have left half-updated.
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    let outcome = {
        let _guard = ContainmentGuard { was_contained: IS_CONTAINED.replace(true) };
        panic::catch_unwind(AssertUnwindSafe(work))
    };
    outcome.map_err(|payload| {
        if !payload.is::<Panicked>() {
            let (cause, location) = (message(&*payload), LOCATION.take());
            error!(
                cause,
                location, "request failed: the Schema Registry or the console panicked; please report this bug"
            );
        }
        Panicked
    })
}

/// Runs `work`, and returns `Panicked` instead of aborting the process if it panics.
pub async fn contained<F: Future>(work: F) -> Result<F::Output, Panicked> {
    let mut work = pin!(work);
    poll_fn(|context| match contain(|| work.as_mut().poll(context)) {
        Ok(poll) => poll.map(Ok),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
    .await
}

/// Runs `work` so that its panic aborts the process, even inside `contained`, which otherwise catches panics. Use it
/// for calls into the broker's core, whose state may be inconsistent after a panic.
pub async fn uncontained<F: Future>(work: F) -> F::Output {
    let mut work = pin!(work);
    poll_fn(|context| {
        let _guard = ContainmentGuard { was_contained: IS_CONTAINED.replace(false) };
        work.as_mut().poll(context)
    })
    .await
}

/// Spawns a task that returns `Panicked` instead of aborting the process if it panics.
pub fn spawn<F>(work: F) -> JoinHandle<Result<F::Output, Panicked>>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    tokio::spawn(contained(work))
}

/// Runs `work` on a blocking thread and catches its panic. Inside `contain` or `contained`, the panic then unwinds the
/// caller too; elsewhere the result is `None`. Also returns `None` if the runtime is shutting down.
pub async fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    tokio::task::spawn_blocking(|| contain(work)).await.ok()?.map_err(Panicked::propagate).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::{Command, Output};
    use std::sync::mpsc;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use rustix::process::{Resource, Rlimit, Signal, setrlimit};
    use tokio::task::{block_in_place, yield_now};
    use tokio::time::sleep;

    use super::*;

    const SCENARIO: &str = "OTTLA_TEST_PANIC_SCENARIO";

    async fn panic_later() {
        yield_now().await;
        panic!("injected panic");
    }

    async fn run(scenario: &str) {
        match scenario {
            "contained" => {
                assert_eq!(contained(panic_later()).await, Err(Panicked));
                assert_eq!(
                    spawn(async { block_in_place(|| panic!("injected panic")) }).await.unwrap(),
                    Err::<(), _>(Panicked)
                );
                assert_eq!(
                    contained(spawn_blocking(|| panic!("injected panic"))).await,
                    Err::<Option<()>, _>(Panicked)
                );
                assert_eq!(spawn_blocking(|| panic!("injected panic")).await, None::<()>);
            }
            "data plane" => drop(contained(uncontained(panic_later())).await),
            "other task" => drop(contained(async { tokio::spawn(panic_later()).await }).await),
            _ => {
                assert_eq!(contained(panic_later()).await, Err(Panicked));
                panic_later().await;
            }
        }
    }

    /// Shuts a runtime down under a task that blocks until then, and next sets a timer.
    fn outlive_runtime() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_time().build().unwrap();
        let ((blocked, is_blocked), (alive, shut_down)) = (mpsc::channel(), mpsc::channel::<()>());
        runtime.spawn(async move {
            // This runs once another thread has taken over the only worker. A task that kept it would hold up the shutdown.
            let report = async move { (blocked.send(()), std::future::pending::<()>().await, alive) };
            block_in_place(|| (drop(tokio::spawn(report)), shut_down.recv())).1.unwrap_err();
            // The timers are shut down a moment after the other tasks.
            for _ in 0..1000 {
                let _ = pin!(sleep(Duration::from_secs(60))).poll(&mut Context::from_waker(Waker::noop()));
                std::thread::sleep(Duration::from_millis(10));
            }
            std::process::exit(1);
        });
        is_blocked.recv().unwrap();
    }

    /// The panic hook is process-wide, so each scenario runs in a child process that executes only this test.
    #[test]
    fn only_contained_panics_leave_the_process_running() {
        if let Ok(scenario) = std::env::var(SCENARIO) {
            setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).unwrap();
            crate::logging::init("info", "text");
            abort_on_panic();
            if scenario == "shutdown" {
                return outlive_runtime();
            }
            return tokio::runtime::Runtime::new().unwrap().block_on(run(&scenario));
        }
        let child = |scenario: &str| -> Output {
            let arguments =
                ["--exact", "panics::tests::only_contained_panics_leave_the_process_running", "--nocapture"];
            Command::new(std::env::current_exe().unwrap()).args(arguments).env(SCENARIO, scenario).output().unwrap()
        };
        let survivor = child("contained");
        let log = String::from_utf8_lossy(&survivor.stderr);
        assert!(survivor.status.success(), "{log}");
        let is_report = |line: &str| ["ERROR", "injected panic", "panics.rs"].iter().all(|word| line.contains(word));
        assert!(log.lines().count() == 4 && log.lines().all(is_report), "one line per panic: {log}");
        let stopped = child("shutdown");
        assert!(stopped.status.success() && stopped.stderr.is_empty(), "{stopped:?}");
        for scenario in ["data plane", "other task", "after a contained panic"] {
            assert_eq!(child(scenario).status.signal(), Some(Signal::ABORT.as_raw()), "{scenario}");
        }
    }
}
