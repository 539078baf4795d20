//! Runs one request and response of hyper's client on a blocking stream, so that callers need no async runtime.
//!
//! hyper also tries to read when it expects no input, for example before it has sent the request. A blocking read at
//! that point would hang, so the stream is read only after a full round of polling has made no progress.

use std::cell::Cell;
use std::error::Error;
use std::future::poll_fn;
use std::io::{self, ErrorKind, Read, Write};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread;

use hyper::body::Body;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::rt::ReadBufCursor;
use hyper::{Request, Response};

const READ_BYTES: usize = 16 << 10;
const HEADERS_MAX: usize = 500;

/// A socket, or TLS over one.
pub(crate) trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

/// Sends `request` and returns the final response; hyper skips 1xx responses. Reads at most `max_bytes` in total.
pub(crate) fn exchange(
    stream: &mut dyn Stream,
    request: Request<String>,
    max_bytes: u64,
) -> io::Result<Response<Vec<u8>>> {
    // Run on a new thread, outside any tokio task. hyper's channels use up the current task's cooperative scheduling
    // budget, which is never refilled because a blocking caller does not yield.
    thread::scope(|scope| {
        let worker = thread::Builder::new().spawn_scoped(scope, || drive(stream, request, max_bytes))?;
        worker.join().unwrap_or_else(|_| Err(io::Error::other("the HTTP client panicked")))
    })
}

fn drive(stream: &mut dyn Stream, request: Request<String>, max_bytes: u64) -> io::Result<Response<Vec<u8>>> {
    let shared = Shared::default();
    let transport = Transport { stream, remaining_bytes: max_bytes, shared: &shared };
    let mut work = pin!(async {
        let mut builder = Builder::new();
        builder.title_case_headers(true).max_headers(HEADERS_MAX).allow_obsolete_multiline_headers_in_responses(true);
        let (sender, connection) = builder.handshake(transport).await.map_err(head_error)?;
        let (mut connection, mut response) = (Some(Box::pin(connection)), pin!(receive(sender, request)));
        poll_fn(|context| {
            // Drive the connection, and drop it once it finishes. Its result is ignored, because its errors also fail
            // `response`, at the latest when it is dropped.
            connection.take_if(|connection| connection.as_mut().poll(context).is_ready());
            response.as_mut().poll(context)
        })
        .await
    });
    let woken = Arc::new(WakeFlag::default());
    let waker = Waker::from(Arc::clone(&woken));
    loop {
        if let Poll::Ready(result) = work.as_mut().poll(&mut Context::from_waker(&waker)) {
            return result.map_err(|error| shared.error.take().unwrap_or(error));
        }
        let is_idle = !woken.0.swap(false, Ordering::Relaxed);
        if shared.may_read.replace(is_idle) && is_idle {
            // hyper was allowed to read and still did not wake the task, so polling again cannot make progress.
            return Err(shared.error.take().unwrap_or_else(truncated));
        }
    }
}

async fn receive(mut sender: SendRequest<String>, request: Request<String>) -> io::Result<Response<Vec<u8>>> {
    let (head, mut incoming) = sender.send_request(request).await.map_err(head_error)?.into_parts();
    // Do not preallocate from Content-Length: the buffer grows only as data arrives.
    let mut body = Vec::new();
    while let Some(frame) = poll_fn(|context| Pin::new(&mut incoming).poll_frame(context)).await {
        if let Some(data) = frame.map_err(body_error)?.data_ref() {
            body.extend_from_slice(data);
        }
    }
    Ok(Response::from_parts(head, body))
}

fn head_error(error: hyper::Error) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("the response is not valid HTTP ({error})"))
}

fn body_error(error: hyper::Error) -> io::Error {
    match error.source().and_then(|source| source.downcast_ref::<io::Error>()).map(io::Error::kind) {
        Some(ErrorKind::InvalidInput | ErrorKind::InvalidData) => {
            io::Error::new(ErrorKind::InvalidData, "its response has invalid chunked encoding")
        }
        _ => truncated(),
    }
}

fn truncated() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the response is truncated or exceeds the size limit")
}

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The state that the transport shares with the polling loop.
#[derive(Default)]
struct Shared {
    may_read: Cell<bool>,
    /// The stream's original error, which is more specific than hyper's wrapper.
    error: Cell<Option<io::Error>>,
}

struct Transport<'a> {
    stream: &'a mut dyn Stream,
    remaining_bytes: u64,
    shared: &'a Shared,
}

impl Transport<'_> {
    /// Retries an interrupted call, and records any other error.
    fn call<T>(&mut self, mut operation: impl FnMut(&mut Self) -> io::Result<T>) -> Poll<io::Result<T>> {
        loop {
            match operation(self) {
                Ok(value) => return Poll::Ready(Ok(value)),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    let kind = error.kind();
                    self.shared.error.set(self.shared.error.take().or(Some(error)));
                    return Poll::Ready(Err(kind.into()));
                }
            }
        }
    }
}

impl hyper::rt::Read for Transport<'_> {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, mut cursor: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        if !self.shared.may_read.replace(false) {
            return Poll::Pending;
        }
        self.get_mut().call(|transport| {
            let mut buffer = [0; READ_BYTES];
            let count = transport.stream.read(&mut buffer[..cursor.remaining().min(READ_BYTES)])?;
            transport.remaining_bytes = transport.remaining_bytes.checked_sub(count as u64).ok_or_else(truncated)?;
            cursor.put_slice(&buffer[..count]);
            Ok(())
        })
    }
}

impl hyper::rt::Write for Transport<'_> {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().call(|transport| transport.stream.write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().call(|transport| transport.stream.flush())
    }

    /// Does nothing, because the caller owns the stream and keeps using it as a tunnel after a CONNECT request.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
