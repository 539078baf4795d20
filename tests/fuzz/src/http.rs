//! Runs arbitrary bytes through hyper's server and the broker's framing check, which is the sibling module `framing`.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use hyper::body::{Body, Incoming};
use hyper::rt::ReadBufCursor;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};

use super::framing::FramingCheck;

/// The seed corpus.
pub(super) fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "GET /metrics?x=%20#y HTTP/1.1\r\nHost: a:8080\r\nConnection: close\r\n\r\n",
        "HEAD http://a:1/livez HTTP/1.0\n\n",
        "POST /a HTTP/1.1\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\nabcGET / HTTP/1.1\r\n\r\n",
        "POST /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3;a=\"b\"\r\nabc\r\n0\r\nA: b\r\n\r\nGET / HTTP/1.1\r\n\r\n",
        "PUT /a HTTP/1.1\r\nContent-Length: 1\r\n\r\naPUT /b HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nb",
    ];
    texts.map(|text| text.as_bytes().to_vec()).into()
}

/// Returns how many requests are accepted. Asserts that the same requests are accepted whether the input is read at
/// once or byte by byte.
pub(super) fn check(bytes: &[u8]) -> usize {
    let requests = serve(bytes, usize::MAX);
    assert_eq!(requests, serve(bytes, 1), "{}", bytes.escape_ascii());
    requests.len()
}

/// The accepted requests, each as its method, target and body.
fn serve(input: &[u8], read_bytes: usize) -> Vec<String> {
    let (framing, requests) = (&RefCell::<FramingCheck>::default(), &RefCell::new(Vec::new()));
    let service = service_fn(|mut request: Request<Incoming>| {
        let accepted = framing.borrow_mut().accept(&request);
        async move {
            accepted.map_err(|rejection| io::Error::other(rejection.reason))?;
            let mut text = format!("{} {} ", request.method(), request.uri());
            while let Some(frame) = poll_fn(|context| Pin::new(request.body_mut()).poll_frame(context)).await {
                let data = frame.map_err(io::Error::other)?.into_data().unwrap_or_default();
                text += &data.escape_ascii().to_string();
            }
            requests.borrow_mut().push(text);
            io::Result::Ok(Response::new(String::new()))
        }
    });
    let transport = Transport { input, read_bytes, framing };
    let mut connection = pin!(http1::Builder::new().half_close(true).serve_connection(transport, service));
    // Bound the number of polls to detect a hang. The transport never blocks, so each poll consumes input or finishes a
    // request.
    let mut polls = 0..2 * input.len() + 16;
    assert!(
        polls.any(|_| connection.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()),
        "the connection hangs"
    );
    requests.take()
}

struct Transport<'a> {
    input: &'a [u8],
    read_bytes: usize,
    framing: &'a RefCell<FramingCheck>,
}

impl hyper::rt::Read for Transport<'_> {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, mut cursor: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        let offered = self.input.len().min(self.read_bytes).min(cursor.remaining());
        let (passed, rest) = self.input.split_at(self.framing.borrow_mut().scan(&self.input[..offered]));
        cursor.put_slice(passed);
        self.input = rest;
        Poll::Ready(Ok(()))
    }
}

impl hyper::rt::Write for Transport<'_> {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
