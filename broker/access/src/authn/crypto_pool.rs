//! Runs CPU-intensive cryptography that unauthenticated clients can trigger: TLS handshake signatures and PBKDF2,
//! which take milliseconds each.
//!
//! The work runs on separate threads, with limited concurrency and in FIFO order, so that authenticated clients are
//! still served during a flood of new connections.

use std::future::Future;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use cpu_limiter::run_with_permits;
use tokio::sync::Semaphore;
use tokio::task::JoinError;

/// Limits how many cryptographic tasks run at once: one for every two CPUs, and at least one.
static PERMITS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new((available_parallelism().map_or(1, |count| count.get()) / 2).max(1)));

/// Runs `work` with limited concurrency. It holds one of the `PERMITS` only while it is being polled, not while it
/// waits.
///
/// # Errors
/// If `work` panics or the runtime shuts down.
pub async fn run_limited<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Result<T, JoinError> {
    run_with_permits(&PERMITS, work).await
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread::yield_now;
    use std::time::Duration;

    use tokio::sync::Barrier;
    use tokio::time::timeout;

    use super::*;

    const TASKS: usize = 200;
    static RUNNING: AtomicUsize = AtomicUsize::new(0);
    static MAX_RUNNING: AtomicUsize = AtomicUsize::new(0);

    fn work() {
        MAX_RUNNING.fetch_max(RUNNING.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        (0..100).for_each(|_| yield_now());
        RUNNING.fetch_sub(1, Ordering::SeqCst);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn concurrency_is_limited_to_half_of_the_cpus() {
        // Each task pauses halfway until all have started, as a TLS handshake waits for the client's second message.
        // The test would time out if a paused task held its permit.
        let barrier = Arc::new(Barrier::new(TASKS));
        let in_two_steps = |barrier: Arc<Barrier>| async move {
            work();
            barrier.wait().await;
            work();
        };
        let tasks: Vec<_> = (0..TASKS).map(|_| tokio::spawn(run_limited(in_two_steps(Arc::clone(&barrier))))).collect();
        for task in tasks {
            let done = timeout(Duration::from_secs(30), task).await.expect("a waiting task does not hold a permit");
            done.unwrap().unwrap();
        }
        let processors = available_parallelism().unwrap().get();
        assert!((1..=(processors / 2).max(1)).contains(&MAX_RUNNING.load(Ordering::SeqCst)));
    }
}
