//! Runs CPU-intensive cryptography that unauthenticated clients can trigger: TLS handshake signatures and PBKDF2,
//! which take milliseconds each.
//!
//! The work runs on separate threads, with limited concurrency and in FIFO order, so that authenticated clients are
//! still served during a flood of new connections.

use std::future::Future;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use raft::run_with_permits;
use tokio::sync::Semaphore;
use tokio::task::JoinError;

/// One permit for every two CPUs, and at least one.
static TURNS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new((available_parallelism().map_or(1, |count| count.get()) / 2).max(1)));

/// Runs `work`, acquiring a permit for each poll.
///
/// # Errors
/// If `work` panics or the runtime shuts down.
pub(crate) async fn calculate<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, JoinError> {
    run_with_permits(&TURNS, work).await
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

    const CROWD: usize = 200;
    static AT_IT: AtomicUsize = AtomicUsize::new(0);
    static MOST: AtomicUsize = AtomicUsize::new(0);

    fn work() {
        MOST.fetch_max(AT_IT.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        (0..100).for_each(|_| yield_now());
        AT_IT.fetch_sub(1, Ordering::SeqCst);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_crowd_has_half_of_the_processors_at_most() {
        // Like a handshake waiting for the client's second message, no task continues until all have started.
        let all = Arc::new(Barrier::new(CROWD));
        let in_two_steps = |all: Arc<Barrier>| async move {
            work();
            all.wait().await;
            work();
        };
        let crowd: Vec<_> = (0..CROWD).map(|_| tokio::spawn(calculate(in_two_steps(Arc::clone(&all))))).collect();
        for one in crowd {
            let done = timeout(Duration::from_secs(30), one).await.expect("who waits keeps nobody from a turn");
            done.unwrap().unwrap();
        }
        let processors = available_parallelism().unwrap().get();
        assert!((1..=(processors / 2).max(1)).contains(&MOST.load(Ordering::SeqCst)));
    }
}
