//! Polling a future once.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;

/// Returns the future's output if it is immediately ready. Otherwise drops the future, so pass a cancel-safe one or a
/// reference.
pub(super) async fn now_or_never<F: Future>(future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}
