//! Ends requests that have stalled. A fixed deadline would also end every large transfer on a slow link.

use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Less than this in a whole period is no progress, so that a server cannot keep a request alive with single bytes.
const PROGRESS_MIN_BYTES: usize = 32 << 10;
/// Limits what the kernel accepts without sending it. Its default of several MB would look like a stall while it drains.
const UNSENT_MAX_BYTES: u32 = 256 << 10;

tokio::task_local! {
    /// The bytes that the current request has transferred in this period. A request drives its own connection.
    static TRANSFERRED_BYTES: Arc<AtomicUsize>;
}

/// Runs `request`, or returns `None` after a `period` in which it made no progress.
pub(crate) async fn unless_stalled<T>(period: Duration, request: impl Future<Output = T>) -> Option<T> {
    let transferred_bytes = Arc::<AtomicUsize>::default();
    let mut request = pin!(TRANSFERRED_BYTES.scope(Arc::clone(&transferred_bytes), request));
    loop {
        match timeout(period, &mut request).await {
            Ok(output) => return Some(output),
            Err(_) if transferred_bytes.swap(0, Ordering::Relaxed) < PROGRESS_MIN_BYTES => return None,
            Err(_) => {}
        }
    }
}

fn record(bytes: usize) -> usize {
    // Fails only outside a request, where nothing watches for progress.
    let _ = TRANSFERRED_BYTES.try_with(|total| total.fetch_add(bytes, Ordering::Relaxed));
    bytes
}

/// A socket whose traffic counts as progress of the request that uses it.
pub(crate) struct MeteredSocket(TcpStream);

impl MeteredSocket {
    pub(crate) fn new(stream: TcpStream) -> MeteredSocket {
        // Without the option, progress is only seen in larger steps.
        platform::limit_unsent(stream.as_fd(), UNSENT_MAX_BYTES);
        MeteredSocket(stream)
    }
}

impl AsyncRead for MeteredSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before_bytes = buffer.filled().len();
        ready!(Pin::new(&mut self.0).poll_read(context, buffer))?;
        record(buffer.filled().len() - before_bytes);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MeteredSocket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes).map_ok(record)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices).map_ok(record)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
