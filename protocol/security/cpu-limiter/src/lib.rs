//! Limits the concurrency of CPU-heavy work that unauthenticated peers can trigger, such as TLS handshakes.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::{Notify, Semaphore};
use tokio::task::{JoinError, spawn_blocking};

/// Runs `work` on the blocking thread pool, acquiring a permit from `permits` for each poll, in FIFO order. While the
/// future is pending, for example on a peer's next handshake message, it holds neither a permit nor a thread.
///
/// # Errors
/// If `work` panics or the runtime shuts down.
pub async fn run_with_permits<T: Send + 'static>(
    permits: &'static Semaphore,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, JoinError> {
    let mut work = Box::pin(work);
    let woken = Arc::new(NotifyWaker(Notify::new()));
    loop {
        let permit = permits.acquire().await.expect("the semaphore is never closed");
        let waker = Waker::from(Arc::clone(&woken));
        let step = spawn_blocking(move || {
            // Move the permit to the blocking thread, so that it is held until the poll ends even if the caller is
            // cancelled.
            let _permit = permit;
            let output = work.as_mut().poll(&mut Context::from_waker(&waker));
            (output, work)
        });
        match step.await? {
            (Poll::Ready(output), _) => return Ok(output),
            (Poll::Pending, unfinished) => work = unfinished,
        }
        woken.0.notified().await;
    }
}

/// Notified when the future should be polled again, possibly before the current poll has returned.
struct NotifyWaker(Notify);

impl Wake for NotifyWaker {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
