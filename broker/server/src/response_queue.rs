//! A connection's response queue, which sends responses in request order.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::{Instant, timeout_at};

use super::poll_once::now_or_never;
use super::socket_writer::{MAX_SLICES, WriteHalf};

/// The chunks of an encoded response. Empty if the response had to be dropped, which closes the connection.
pub(crate) type EncodedResponse = Vec<Bytes>;
/// A response that is not ready yet.
pub(crate) type PendingResponse = Pin<Box<dyn Future<Output = EncodedResponse> + Send>>;

/// An entry in the response queue.
pub(crate) enum QueuedResponse {
    Ready(EncodedResponse),
    /// A response that is not ready yet. It is polled only at the head of the queue, so a connection builds one large
    /// response at a time.
    Pending(PendingResponse),
}

/// The maximum number of pending responses per connection.
const MAX_IN_FLIGHT: usize = 16;
/// Once this much output is buffered, it is sent before the next request starts.
const MAX_BUFFERED_BYTES: usize = 64 << 10;
/// Ready responses are held back so that several share one write, but only until this many request bytes have arrived.
/// Handling that many bytes takes a fraction of a millisecond, which bounds the delay.
const COALESCE_MAX_BYTES: usize = 256 << 10;

/// A connection's outstanding responses and the write half of its socket.
pub(crate) struct ResponseQueue<W> {
    stream: W,
    /// The write timeout: how long the peer may go without reading.
    write_timeout: Duration,
    queue: VecDeque<QueuedResponse>,
    /// Ready output, which precedes everything in `queue`.
    out: Chunks,
    /// When the write timeout expires; set while a write is blocked.
    deadline: Option<Instant>,
    /// The request bytes received since the last write.
    request_bytes: usize,
    /// Counts how often all of `out` has been written.
    drains: Arc<AtomicU64>,
}

impl<W: WriteHalf> ResponseQueue<W> {
    pub(crate) fn new(stream: W, write_timeout: Duration) -> ResponseQueue<W> {
        ResponseQueue {
            stream,
            write_timeout,
            queue: VecDeque::new(),
            out: Chunks::default(),
            deadline: None,
            request_bytes: 0,
            drains: Arc::default(),
        }
    }

    /// Raises `drains` whenever every response that is ready has been written.
    pub(crate) fn counting_drains(self, drains: &Arc<AtomicU64>) -> ResponseQueue<W> {
        ResponseQueue { drains: Arc::clone(drains), ..self }
    }

    /// Whether another request may start. Bounds the output buffered for a peer that does not read.
    pub(crate) fn has_capacity(&self) -> bool {
        self.queue.len() < MAX_IN_FLIGHT && !self.out.is_full()
    }

    /// Records the arrival of a request of this size.
    pub(crate) fn on_request(&mut self, bytes: usize) {
        self.request_bytes = self.request_bytes.saturating_add(bytes);
        if self.out.chunks.is_empty() {
            self.stream.on_client_reading();
        }
    }

    /// Whether the ready responses may wait for the response to the next request, if that request has already arrived,
    /// so that one write sends them all. Fewer writes matter: sending small responses is a quarter of the broker's
    /// work, and receiving them costs the client as much.
    pub(crate) fn may_coalesce(&self) -> bool {
        self.queue.is_empty() && !self.out.chunks.is_empty() && self.request_bytes < COALESCE_MAX_BYTES
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.out.chunks.is_empty() && !self.out.is_broken
    }

    /// Queues the response to the latest request.
    pub(crate) fn push(&mut self, queued: QueuedResponse) {
        match queued {
            QueuedResponse::Ready(response) if self.queue.is_empty() && !self.out.is_broken => {
                self.out.extend(response)
            }
            queued => self.queue.push_back(queued),
        }
    }

    /// Writes until all responses are sent. Cancel-safe: no bytes are lost or repeated.
    ///
    /// # Errors
    /// A socket error, or `TimedOut` if the peer reads nothing within the write timeout. The timeout bounds how long
    /// its responses occupy memory.
    pub(crate) async fn drive(&mut self) -> io::Result<()> {
        loop {
            self.collect_ready().await;
            while !self.out.chunks.is_empty() {
                let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + self.write_timeout);
                match timeout_at(deadline, self.stream.send(&self.out.chunks)).await {
                    Ok(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(Ok(sent)) => {
                        self.out.advance(sent);
                        (self.deadline, self.request_bytes) = (None, 0);
                        if self.out.chunks.is_empty() && !self.out.is_broken {
                            self.drains.fetch_add(1, Ordering::Release);
                        }
                    }
                    Ok(Err(error)) => return Err(error),
                    Err(_) => return Err(io::ErrorKind::TimedOut.into()),
                }
            }
            if self.out.is_broken {
                return Err(io::ErrorKind::OutOfMemory.into());
            }
            let response = match self.queue.front_mut() {
                Some(QueuedResponse::Pending(pending)) => pending.await,
                // This response did not fit into the output buffer earlier; the next iteration moves it there.
                Some(QueuedResponse::Ready(_)) => continue,
                None => return Ok(()),
            };
            self.queue.pop_front();
            self.out.extend(response);
        }
    }

    /// Finishes the write half; no more responses follow.
    pub(crate) async fn finish(mut self) {
        self.stream.finish().await;
    }

    /// Moves ready responses from the head of the queue to the output, so that they share a system call. One disk flush
    /// often completes many Produce responses at once.
    async fn collect_ready(&mut self) {
        while !self.out.is_full() {
            let ready = match self.queue.front_mut() {
                Some(QueuedResponse::Ready(response)) => Some(std::mem::take(response)),
                Some(QueuedResponse::Pending(pending)) if !self.out.chunks.is_empty() => now_or_never(pending).await,
                _ => None,
            };
            let Some(response) = ready else { return };
            self.queue.pop_front();
            self.out.extend(response);
        }
    }
}

/// Chunks that are written one after another, many per system call.
#[derive(Default)]
struct Chunks {
    chunks: VecDeque<Bytes>,
    bytes: usize,
    /// Whether a response was dropped. No later response may then be sent, because clients expect responses in request
    /// order.
    is_broken: bool,
}

impl Chunks {
    fn is_full(&self) -> bool {
        self.is_broken || self.chunks.len() >= MAX_SLICES || self.bytes >= MAX_BUFFERED_BYTES
    }

    fn extend(&mut self, response: EncodedResponse) {
        self.is_broken |= response.is_empty();
        for chunk in response.into_iter().filter(|chunk| !chunk.is_empty()) {
            self.bytes += chunk.len();
            self.chunks.push_back(chunk);
        }
    }
}

impl Buf for Chunks {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| chunk)
    }

    fn advance(&mut self, mut count: usize) {
        while count > 0 {
            let Some(front) = self.chunks.front_mut() else { return };
            let taken = count.min(front.len());
            self.bytes -= taken;
            count -= taken;
            if taken < front.len() {
                front.advance(taken);
                return;
            }
            self.chunks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::time::timeout;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn response(text: &'static str) -> EncodedResponse {
        vec![Bytes::from_static(text.as_bytes())]
    }

    #[test]
    fn chunks_behave_as_one_contiguous_buffer() {
        let mut chunks = Chunks::default();
        chunks.extend(vec![Bytes::from_static(b"ab"), Bytes::new(), Bytes::from_static(b"cde")]);
        assert_eq!(chunks.remaining(), 5);
        chunks.advance(3);
        assert_eq!(chunks.chunk(), b"de");
        chunks.advance(2);
        assert!(!chunks.has_remaining());
    }

    #[tokio::test]
    async fn responses_are_sent_in_request_order() {
        let (server, mut client) = tokio::io::duplex(1024);
        let mut responses = ResponseQueue::new(server, TIMEOUT);
        let mut late = Vec::new();
        for text in ["first ", "third "] {
            let (done, receiver) = tokio::sync::oneshot::channel();
            late.push((done, text));
            responses.push(QueuedResponse::Pending(Box::pin(async move { receiver.await.unwrap() })));
            responses.push(QueuedResponse::Ready(response(if text == "first " { "second " } else { "fourth" })));
        }
        // Complete the later response first.
        for (done, text) in late.into_iter().rev() {
            done.send(response(text)).unwrap();
        }
        responses.drive().await.unwrap();
        assert!(responses.is_empty());
        drop(responses);
        let mut all = String::new();
        timeout(TIMEOUT, client.read_to_string(&mut all)).await.unwrap().unwrap();
        assert_eq!(all, "first second third fourth");
    }

    /// A sink that accepts everything and records the bytes of each call.
    impl WriteHalf for Vec<Vec<u8>> {
        async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
            self.push(chunks.iter().flatten().copied().collect());
            Ok(chunks.iter().map(Bytes::len).sum())
        }
    }

    #[tokio::test]
    async fn ready_responses_share_one_write_and_do_not_wait_for_later_ones() {
        let mut responses = ResponseQueue::new(Vec::new(), TIMEOUT);
        for text in ["a", "b", "c"] {
            responses.push(QueuedResponse::Pending(Box::pin(async move { response(text) })));
        }
        responses.push(QueuedResponse::Pending(Box::pin(std::future::pending())));
        assert!(now_or_never(responses.drive()).await.is_none());
        assert_eq!(responses.stream, [b"abc"]);
    }

    #[tokio::test]
    async fn coalescing_stops_after_a_bounded_number_of_request_bytes() {
        let mut responses = ResponseQueue::new(Vec::new(), TIMEOUT);
        for _ in 0..2 {
            assert!(!responses.may_coalesce(), "the queue is empty");
            for may_coalesce in [true, true, true, false] {
                responses.on_request(COALESCE_MAX_BYTES / 4);
                responses.push(QueuedResponse::Ready(response("a")));
                assert_eq!(responses.may_coalesce(), may_coalesce);
            }
            responses.drive().await.unwrap();
        }
    }

    #[tokio::test]
    async fn responses_queued_behind_a_large_one_are_sent() {
        let (server, mut client) = tokio::io::duplex(16 * MAX_BUFFERED_BYTES);
        let mut responses = ResponseQueue::new(server, TIMEOUT);
        let long = Bytes::from(vec![0; MAX_BUFFERED_BYTES]);
        let late = vec![long.clone()];
        responses.push(QueuedResponse::Pending(Box::pin(async move { late })));
        responses.push(QueuedResponse::Ready(vec![long]));
        responses.push(QueuedResponse::Ready(response("last")));
        responses.drive().await.unwrap();
        assert!(responses.is_empty());
        drop(responses);
        let mut all = Vec::new();
        timeout(TIMEOUT, client.read_to_end(&mut all)).await.unwrap().unwrap();
        assert!(all.len() == 2 * MAX_BUFFERED_BYTES + 4 && all.ends_with(b"last"));
    }

    #[tokio::test]
    async fn peer_that_does_not_read_gets_backpressure() {
        let (server, mut client) = tokio::io::duplex(1);
        let mut responses = ResponseQueue::new(server, TIMEOUT);
        let mut started = 0;
        while responses.has_capacity() {
            responses.push(QueuedResponse::Ready(vec![Bytes::from(vec![0; 1000])]));
            assert!(timeout(Duration::ZERO, responses.drive()).await.is_err());
            started += 1;
            assert!(started <= MAX_SLICES);
        }
        let read = async move { while client.read_u8().await.is_ok() {} };
        let reading = tokio::spawn(read);
        timeout(TIMEOUT, responses.drive()).await.unwrap().unwrap();
        assert!(responses.has_capacity());
        drop(responses);
        reading.await.unwrap();
    }

    #[tokio::test]
    async fn drive_is_cancel_safe() {
        let (server, mut client) = tokio::io::duplex(4);
        let mut responses = ResponseQueue::new(server, TIMEOUT);
        let (done, receiver) = tokio::sync::oneshot::channel();
        responses.push(QueuedResponse::Ready(response("0123456789")));
        responses.push(QueuedResponse::Pending(Box::pin(async move { receiver.await.unwrap() })));
        let mut read = [0; 10];
        // Cancel `drive` repeatedly, both while the peer is not reading and while the second response is pending.
        for byte in &mut read {
            assert!(timeout(Duration::from_millis(1), responses.drive()).await.is_err());
            *byte = client.read_u8().await.unwrap();
        }
        assert_eq!(&read, b"0123456789");
        done.send(response("ab")).unwrap();
        responses.drive().await.unwrap();
        drop(responses);
        let mut rest = String::new();
        timeout(TIMEOUT, client.read_to_string(&mut rest)).await.unwrap().unwrap();
        assert_eq!(rest, "ab");
    }

    #[tokio::test]
    async fn write_timeout_is_not_reset_by_cancelling_drive() {
        let (server, _client) = tokio::io::duplex(1);
        let mut responses = ResponseQueue::new(server, Duration::from_millis(50));
        responses.push(QueuedResponse::Ready(response("0123456789")));
        let deadline = Instant::now() + TIMEOUT;
        let error = loop {
            assert!(Instant::now() < deadline);
            if let Ok(driven) = timeout(Duration::from_millis(1), responses.drive()).await {
                break driven.unwrap_err();
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn dropped_response_closes_the_connection_after_earlier_responses() {
        let mut responses = ResponseQueue::new(Vec::new(), TIMEOUT);
        responses.push(QueuedResponse::Ready(response("a")));
        responses.push(QueuedResponse::Pending(Box::pin(async { EncodedResponse::new() })));
        responses.push(QueuedResponse::Ready(response("c")));
        assert_eq!(responses.drive().await.unwrap_err().kind(), io::ErrorKind::OutOfMemory);
        assert_eq!(responses.stream, [b"a"]);
    }
}
