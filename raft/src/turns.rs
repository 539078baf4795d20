//! Limits the concurrency of CPU-heavy work that unauthenticated peers can trigger, such as TLS handshakes. The broker
//! uses it too.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::{Notify, Semaphore};
use tokio::task::{JoinError, spawn_blocking};

/// Runs `work` on the blocking thread pool, acquiring a permit from `turns` for each poll, in FIFO order. While the
/// future is pending, for example on a peer's next handshake message, it holds neither a permit nor a thread.
///
/// # Errors
/// If `work` panics or the runtime shuts down.
pub async fn in_turns<T: Send + 'static>(
    turns: &'static Semaphore,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, JoinError> {
    let mut work = Box::pin(work);
    let woken = Arc::new(Woken(Notify::new()));
    loop {
        let turn = turns.acquire().await.expect("it is never closed");
        let waker = Waker::from(Arc::clone(&woken));
        let step = spawn_blocking(move || {
            // The blocking thread releases the permit, because the caller may be cancelled before the poll ends.
            let _turn = turn;
            let done = work.as_mut().poll(&mut Context::from_waker(&waker));
            (done, work)
        });
        match step.await? {
            (Poll::Ready(done), _) => return Ok(done),
            (Poll::Pending, rest) => work = rest,
        }
        woken.0.notified().await;
    }
}

/// Notified when the future should be polled again, possibly before the current poll has returned.
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
