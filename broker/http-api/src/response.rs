//! The response type of routes, and its conversion for hyper.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::StatusCode;
use hyper::body::{Frame, SizeHint};
use hyper::header::{self, HeaderName, HeaderValue};
use tokio::sync::{mpsc, oneshot};

use super::connection_slots::Slot;

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";

/// An HTTP response.
pub struct HttpResponse {
    pub status: u16,
    pub(crate) content_type: &'static str,
    /// Headers other than `Connection`, `Content-Type` and `Content-Length`. `Cache-Control` defaults to `no-store`.
    pub headers: Vec<(&'static str, String)>,
    pub(crate) body: Body,
    /// Whether to close the connection after this response, regardless of the client's preference.
    closes_connection: bool,
}

/// A response body.
pub(crate) enum Body {
    Full(Bytes),
    /// Chunks are sent as they arrive, until all senders are dropped. The chunk receiver is dropped if the client
    /// disconnects. The second field is the signal set by `require_completion`.
    Stream(mpsc::Receiver<Bytes>, Option<oneshot::Receiver<()>>),
}

impl HttpResponse {
    pub fn new(status: u16, content_type: &'static str, body: impl Into<Bytes>) -> HttpResponse {
        HttpResponse {
            status,
            content_type,
            headers: Vec::new(),
            body: Body::Full(body.into()),
            closes_connection: false,
        }
    }

    pub(crate) fn text(status: u16, body: impl Into<Bytes>) -> HttpResponse {
        HttpResponse::new(status, TEXT, body)
    }

    pub fn json(status: u16, body: impl Into<Bytes>) -> HttpResponse {
        HttpResponse::new(status, JSON, body)
    }

    /// Creates a streaming response of unknown length.
    pub(crate) fn stream(content_type: &'static str, chunks: mpsc::Receiver<Bytes>) -> HttpResponse {
        HttpResponse {
            status: 200,
            content_type,
            headers: Vec::new(),
            body: Body::Stream(chunks, None),
            closes_connection: false,
        }
    }

    /// Makes a streamed body count as complete only if `completed` receives a signal. If its sender is dropped instead,
    /// the connection is aborted, so that the client does not mistake a partial body for a complete one.
    pub(crate) fn require_completion(mut self, completed: oneshot::Receiver<()>) -> HttpResponse {
        if let Body::Stream(_, completion) = &mut self.body {
            *completion = Some(completed);
        }
        self
    }

    /// Adds a header. Control characters in the value are removed.
    pub(crate) fn with_header(mut self, name: &'static str, value: impl Into<String>) -> HttpResponse {
        self.headers.push((name, value.into()));
        self
    }

    /// Closes the connection after this response.
    pub(super) fn close_connection(self) -> HttpResponse {
        HttpResponse { closes_connection: true, ..self }
    }

    pub(super) fn is_stream(&self) -> bool {
        matches!(self.body, Body::Stream(..))
    }

    /// The memory that the body holds until the client has read it.
    pub(super) fn buffered_bytes(&self) -> usize {
        if let Body::Full(bytes) = &self.body { bytes.len() } else { 0 }
    }

    pub(super) fn into_hyper(self, slot: Arc<Slot>) -> hyper::Response<ResponseBody> {
        let mut response = hyper::Response::new(ResponseBody { body: self.body, slot, is_incomplete: false });
        *response.status_mut() = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        if !self.content_type.is_empty() {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(self.content_type));
        }
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        for (name, value) in self.headers {
            let value = HeaderValue::from_bytes(value.replace(char::is_control, "").as_bytes());
            if let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name.as_bytes()), value) {
                headers.insert(name, value);
            }
        }
        if self.closes_connection {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

/// A [`Body`] as hyper polls it.
pub(super) struct ResponseBody {
    body: Body,
    slot: Arc<Slot>,
    /// The stream has ended without confirming that it is complete.
    is_incomplete: bool,
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let this = self.get_mut();
        let chunk = match &mut this.body {
            _ if this.is_incomplete => return Poll::Ready(Some(Err(io::ErrorKind::UnexpectedEof.into()))),
            Body::Full(bytes) => Some(std::mem::take(bytes)).filter(|bytes| !bytes.is_empty()),
            Body::Stream(chunks, completion) => {
                let chunk = ready!(chunks.poll_recv(context));
                if let (None, Some(completion)) = (&chunk, completion)
                    && ready!(Pin::new(completion).poll(context)).is_err()
                {
                    // The stream is incomplete, so the body must fail. hyper discards its write buffer on an error, so
                    // first yield to let it flush, and fail on the next poll.
                    this.is_incomplete = true;
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
                chunk
            }
        };
        Poll::Ready(chunk.map(|chunk| Ok(Frame::data(chunk))))
    }

    fn size_hint(&self) -> SizeHint {
        match &self.body {
            Body::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Body::Stream(..) => SizeHint::default(),
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.body, Body::Full(bytes) if bytes.is_empty())
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        self.slot.on_response_end();
    }
}
