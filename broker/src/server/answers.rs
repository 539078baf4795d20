//! A connection's response queue, which sends responses in request order.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::{Instant, timeout_at};

use super::at_hand::at_hand;
use super::send::Sink;

/// The chunks of an encoded response. Empty if it had to be dropped, which closes the connection.
pub(crate) type Answer = Vec<Bytes>;
/// A response that is not ready yet.
pub(crate) type PendingAnswer = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// An entry in the response queue.
pub(crate) enum Slot {
    Ready(Answer),
    /// Polled only at the head of the queue, so a connection builds one large response at a time.
    Pending(PendingAnswer),
}

/// The maximum number of pending responses per connection.
const IN_FLIGHT_MAX: usize = 16;
/// Chunks per system call; Linux allows up to 1024.
const MAX_SLICES: usize = 64;
/// Once this much output is buffered, it is sent before the next request starts.
const MAX_BYTES: usize = 64 << 10;
/// Responses are no longer held back for batching after this many request bytes, which take a fraction of a
/// millisecond to handle.
const GATHER_MAX_BYTES: usize = 256 << 10;

/// A connection's outstanding responses and the write half of its socket.
pub(crate) struct Answers<W> {
    stream: W,
    /// The write timeout: how long the peer may go without reading.
    patience: Duration,
    queue: VecDeque<Slot>,
    /// Ready output, which precedes everything in `queue`.
    out: Chunks,
    /// When the write timeout expires; set while a write is blocked.
    deadline: Option<Instant>,
    /// The request bytes received since the last write.
    asked_bytes: usize,
}

impl<W: Sink> Answers<W> {
    pub(crate) fn new(stream: W, patience: Duration) -> Answers<W> {
        Answers { stream, patience, queue: VecDeque::new(), out: Chunks::default(), deadline: None, asked_bytes: 0 }
    }

    /// Whether another request may start. Bounds the output buffered for a peer that does not read.
    pub(crate) fn has_room(&self) -> bool {
        self.queue.len() < IN_FLIGHT_MAX && !self.out.is_full()
    }

    /// Records the arrival of a request of this size.
    pub(crate) fn asked(&mut self, bytes: usize) {
        self.asked_bytes = self.asked_bytes.saturating_add(bytes);
    }

    /// Whether ready responses may be held back to share a write with the response to an already received request. For
    /// small responses, sending is a quarter of the broker's work and costs the client as much again.
    pub(crate) fn may_gather(&self) -> bool {
        self.queue.is_empty() && !self.out.chunks.is_empty() && self.asked_bytes < GATHER_MAX_BYTES
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.out.chunks.is_empty() && !self.out.is_broken
    }

    /// Queues the response to the latest request.
    pub(crate) fn push(&mut self, slot: Slot) {
        match slot {
            Slot::Ready(answer) if self.queue.is_empty() && !self.out.is_broken => self.out.extend(answer),
            slot => self.queue.push_back(slot),
        }
    }

    /// Writes until all responses are sent. Cancel-safe: no bytes are lost or repeated.
    ///
    /// # Errors
    /// A socket error, or `TimedOut` if the peer reads nothing within the write timeout. The timeout bounds how long
    /// its responses occupy memory.
    pub(crate) async fn drive(&mut self) -> io::Result<()> {
        loop {
            self.gather().await;
            while !self.out.chunks.is_empty() {
                let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + self.patience);
                match timeout_at(deadline, self.stream.send(&self.out.chunks)).await {
                    Ok(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(Ok(sent)) => {
                        self.out.advance(sent);
                        (self.deadline, self.asked_bytes) = (None, 0);
                    }
                    Ok(Err(error)) => return Err(error),
                    Err(_) => return Err(io::ErrorKind::TimedOut.into()),
                }
            }
            if self.out.is_broken {
                return Err(io::ErrorKind::OutOfMemory.into());
            }
            let answer = match self.queue.front_mut() {
                Some(Slot::Pending(pending)) => pending.await,
                // It did not fit into the output buffer earlier.
                Some(Slot::Ready(_)) => continue,
                None => return Ok(()),
            };
            self.queue.pop_front();
            self.out.extend(answer);
        }
    }

    /// Finishes the write half; no more responses follow.
    pub(crate) async fn finish(mut self) {
        self.stream.finish().await;
    }

    /// Moves ready responses from the head of the queue to the output, so that they share a system call. One flush
    /// often completes many of them.
    async fn gather(&mut self) {
        while !self.out.is_full() {
            let known = match self.queue.front_mut() {
                Some(Slot::Ready(answer)) => Some(std::mem::take(answer)),
                Some(Slot::Pending(pending)) if !self.out.chunks.is_empty() => at_hand(pending).await,
                _ => None,
            };
            let Some(answer) = known else { return };
            self.queue.pop_front();
            self.out.extend(answer);
        }
    }
}

/// Chunks that are written one after another, many per system call.
#[derive(Default)]
struct Chunks {
    chunks: VecDeque<Bytes>,
    bytes: usize,
    /// A response was dropped, so no later one may be sent.
    is_broken: bool,
}

impl Chunks {
    fn is_full(&self) -> bool {
        self.is_broken || self.chunks.len() >= MAX_SLICES || self.bytes >= MAX_BYTES
    }

    fn extend(&mut self, answer: Answer) {
        self.is_broken |= answer.is_empty();
        for chunk in answer.into_iter().filter(|chunk| !chunk.is_empty()) {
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
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::time::timeout;

    const PATIENCE: Duration = Duration::from_secs(30);

    fn answer(text: &'static str) -> Answer {
        vec![Bytes::from_static(text.as_bytes())]
    }

    #[test]
    fn chunks_are_one_long_buffer() {
        let mut chunks = Chunks::default();
        chunks.extend(vec![Bytes::from_static(b"ab"), Bytes::new(), Bytes::from_static(b"cde")]);
        assert_eq!(chunks.remaining(), 5);
        chunks.advance(3);
        assert_eq!(chunks.chunk(), b"de");
        chunks.advance(2);
        assert!(!chunks.has_remaining());
    }

    #[tokio::test]
    async fn an_answer_that_is_ready_waits_for_those_before_it() {
        let (ours, mut theirs) = tokio::io::duplex(1024);
        let mut answers = Answers::new(ours, PATIENCE);
        let mut late = Vec::new();
        for text in ["first ", "third "] {
            let (done, waits) = tokio::sync::oneshot::channel();
            late.push((done, text));
            answers.push(Slot::Pending(Box::pin(async move { waits.await.unwrap() })));
            answers.push(Slot::Ready(answer(if text == "first " { "second " } else { "fourth" })));
        }
        // Complete the later response first.
        for (done, text) in late.into_iter().rev() {
            done.send(answer(text)).unwrap();
        }
        answers.drive().await.unwrap();
        assert!(answers.is_empty());
        drop(answers);
        let mut all = String::new();
        timeout(PATIENCE, theirs.read_to_string(&mut all)).await.unwrap().unwrap();
        assert_eq!(all, "first second third fourth");
    }

    /// A sink that accepts everything and records the bytes of each call.
    impl Sink for Vec<Vec<u8>> {
        async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
            self.push(chunks.iter().flatten().copied().collect());
            Ok(chunks.iter().map(Bytes::len).sum())
        }
    }

    #[tokio::test]
    async fn what_is_known_together_leaves_together_and_waits_for_no_other() {
        let mut answers = Answers::new(Vec::new(), PATIENCE);
        for text in ["a", "b", "c"] {
            answers.push(Slot::Pending(Box::pin(async move { answer(text) })));
        }
        answers.push(Slot::Pending(Box::pin(std::future::pending())));
        assert!(at_hand(answers.drive()).await.is_none());
        assert_eq!(answers.stream, [b"abc"]);
    }

    #[tokio::test]
    async fn answers_stay_behind_for_a_few_requests_only() {
        let mut answers = Answers::new(Vec::new(), PATIENCE);
        for _ in 0..2 {
            assert!(!answers.may_gather(), "there is nothing");
            for may_gather in [true, true, true, false] {
                answers.asked(GATHER_MAX_BYTES / 4);
                answers.push(Slot::Ready(answer("a")));
                assert_eq!(answers.may_gather(), may_gather);
            }
            answers.drive().await.unwrap();
        }
    }

    #[tokio::test]
    async fn answers_behind_a_long_one_leave_with_it() {
        let (ours, mut theirs) = tokio::io::duplex(16 * MAX_BYTES);
        let mut answers = Answers::new(ours, PATIENCE);
        let long = Bytes::from(vec![0; MAX_BYTES]);
        let late = vec![long.clone()];
        answers.push(Slot::Pending(Box::pin(async move { late })));
        answers.push(Slot::Ready(vec![long]));
        answers.push(Slot::Ready(answer("last")));
        answers.drive().await.unwrap();
        assert!(answers.is_empty());
        drop(answers);
        let mut all = Vec::new();
        timeout(PATIENCE, theirs.read_to_end(&mut all)).await.unwrap().unwrap();
        assert!(all.len() == 2 * MAX_BYTES + 4 && all.ends_with(b"last"));
    }

    #[tokio::test]
    async fn a_peer_that_does_not_read_begins_no_more_requests() {
        let (ours, mut theirs) = tokio::io::duplex(1);
        let mut answers = Answers::new(ours, PATIENCE);
        let mut begun = 0;
        while answers.has_room() {
            answers.push(Slot::Ready(vec![Bytes::from(vec![0; 1000])]));
            assert!(timeout(Duration::ZERO, answers.drive()).await.is_err());
            begun += 1;
            assert!(begun <= MAX_SLICES);
        }
        let read = async move { while theirs.read_u8().await.is_ok() {} };
        let reading = tokio::spawn(read);
        timeout(PATIENCE, answers.drive()).await.unwrap().unwrap();
        assert!(answers.has_room());
        drop(answers);
        reading.await.unwrap();
    }

    #[tokio::test]
    async fn what_was_interrupted_goes_on_where_it_stood() {
        let (ours, mut theirs) = tokio::io::duplex(4);
        let mut answers = Answers::new(ours, PATIENCE);
        let (done, waits) = tokio::sync::oneshot::channel();
        answers.push(Slot::Ready(answer("0123456789")));
        answers.push(Slot::Pending(Box::pin(async move { waits.await.unwrap() })));
        let mut read = [0; 10];
        // Cancel `drive` repeatedly, both while the peer is not reading and while the second response is pending.
        for byte in &mut read {
            assert!(timeout(Duration::from_millis(1), answers.drive()).await.is_err());
            *byte = theirs.read_u8().await.unwrap();
        }
        assert_eq!(&read, b"0123456789");
        done.send(answer("ab")).unwrap();
        answers.drive().await.unwrap();
        drop(answers);
        let mut rest = String::new();
        timeout(PATIENCE, theirs.read_to_string(&mut rest)).await.unwrap().unwrap();
        assert_eq!(rest, "ab");
    }

    #[tokio::test]
    async fn a_peer_that_does_not_read_loses_the_connection_however_often_it_asks() {
        let (ours, _theirs) = tokio::io::duplex(1);
        let mut answers = Answers::new(ours, Duration::from_millis(50));
        answers.push(Slot::Ready(answer("0123456789")));
        let given_up = Instant::now() + PATIENCE;
        let error = loop {
            assert!(Instant::now() < given_up);
            if let Ok(driven) = timeout(Duration::from_millis(1), answers.drive()).await {
                break driven.unwrap_err();
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_dropped_response_ends_the_connection_after_those_before_it() {
        let mut answers = Answers::new(Vec::new(), PATIENCE);
        answers.push(Slot::Ready(answer("a")));
        answers.push(Slot::Pending(Box::pin(async { Answer::new() })));
        answers.push(Slot::Ready(answer("c")));
        assert_eq!(answers.drive().await.unwrap_err().kind(), io::ErrorKind::OutOfMemory);
        assert_eq!(answers.stream, [b"a"]);
    }
}
