//! Splits a socket's byte stream into request frames.
//!
//! A buffer grows with the bytes received, never with the announced size. Growing past `FIRST_STEP_BYTES` needs a
//! permit from the byte budget, which limits the memory of all request buffers. An idle connection holds no buffer.
//!
//! A request that exceeds the budget, or finds it exhausted, is received into a spill file (a temporary file on disk).
//! A connection that stalls mid-request therefore delays no other connection.
//!
//! Most requests are small and short-lived. They are sliced from a small per-thread buffer, called the block, which is
//! reused once those requests are dropped.

use std::cell::Cell;
use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use foundation::memory::{ByteBudget, BytePermit, Frame, Memory};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout, timeout_at};

use super::read_half::{ReadError, ReadHalf, STALL_TIMEOUT};
use super::spilled_frame::SpilledFrame;

/// The smallest buffer allocated for a request that does not fit into the per-thread read buffer. An unauthenticated
/// connection gets this much without charging its memory budget, because it cannot fall back on a spill file when that
/// budget is exhausted.
const FIRST_STEP_BYTES: usize = 16 * 1024;
/// The size of the per-thread read buffer (the block) into which every request is first read. Most requests fit.
const BLOCK_BYTES: usize = 4 * 1024;
/// A per-thread read buffer with less free space than this is reclaimed or replaced.
const BLOCK_MIN_FREE_BYTES: usize = 2 * 1024;
/// A buffer may grow to this multiple of the bytes received so far.
const GROWTH_FACTOR: usize = 8;
/// The next frame is assumed to be as large as the last, up to this size, which avoids copying while the buffer grows.
const MAX_PREDICTED_BYTES: usize = 1 << 20;

thread_local! {
    /// The unused part of this thread's read buffer, from which small requests are sliced.
    static BLOCK: Cell<BytesMut> = Cell::default();
}

pub(crate) struct FrameReader<S> {
    stream: S,
    buffer: BytesMut,
    /// Whether `buffer` is a slice of a per-thread read buffer (`BLOCK`) rather than its own allocation.
    in_block: bool,
    /// The size of the buffer's allocation, including the frames already split off.
    buffer_bytes: usize,
    budget: Arc<ByteBudget>,
    limit: usize,
    permit: Option<BytePermit>,
    /// The size of the last frame, including its length prefix.
    last_bytes: usize,
    /// The broker's memory budgets, set once the peer has authenticated. Only then may the peer's requests spill to
    /// disk.
    memory: Option<Arc<Memory>>,
    /// The partially received frame, if it is going to a spill file instead of `buffer`.
    spilled: Option<Box<SpilledFrame>>,
}

impl<S: ReadHalf> FrameReader<S> {
    /// Creates a reader that accepts frames of at most `limit` bytes.
    pub(crate) fn new(stream: S, budget: Arc<ByteBudget>, limit: usize) -> FrameReader<S> {
        FrameReader {
            stream,
            buffer: BytesMut::new(),
            in_block: false,
            buffer_bytes: 0,
            budget,
            limit,
            permit: None,
            last_bytes: 0,
            memory: None,
            spilled: None,
        }
    }

    /// Switches to the regular request memory budget and size limit, once the peer has passed any required
    /// authentication.
    pub(crate) fn admit(&mut self, memory: &Arc<Memory>, limit: usize) {
        (self.budget, self.memory, self.limit) = (Arc::clone(&memory.requests), Some(Arc::clone(memory)), limit);
        // Release the memory reserved from the previous budget. If part of the next frame is already buffered, it is
        // charged to the new budget when the buffer grows.
        self.permit = None;
    }

    /// Returns the first four bytes of the connection without consuming them.
    pub(crate) async fn peek_first(&mut self, idle: Duration) -> Result<[u8; 4], ReadError> {
        while self.buffer.len() < 4 {
            self.fill(idle, false).await?;
        }
        Ok([self.buffer[0], self.buffer[1], self.buffer[2], self.buffer[3]])
    }

    /// The next whole frame. Cancel-safe: what has arrived stays in the buffer.
    pub(crate) async fn next(&mut self, idle: Duration) -> Result<Frame, ReadError> {
        if self.spilled.is_some() {
            return Box::pin(self.finish_spilled()).await;
        }
        while self.buffer.len() < 4 {
            self.fill(idle, false).await?;
        }
        let size = self.announced_size()?;
        while self.buffer.len() < 4 + size {
            if self.buffer.capacity() == self.buffer.len() {
                self.grow_buffer(4 + size).await;
            }
            if self.spilled.is_some() {
                return Box::pin(self.finish_spilled()).await;
            }
            self.fill(STALL_TIMEOUT, true).await.map_err(|error| match error {
                ReadError::Closed => {
                    ReadError::Truncated { announced: size, received: self.buffer.len().saturating_sub(4) }
                }
                other => other,
            })?;
        }
        Ok(self.split_frame(size))
    }

    /// Suspends reading until `end`. Fails early if the peer closes with nothing left to read.
    pub(crate) async fn pause(&mut self, end: Instant) -> Result<(), ReadError> {
        let has_ended = async {
            // If data is pending, wait out the pause and read the data afterwards, even if the peer has closed by then.
            if !self.buffer.is_empty() || self.stream.has_more().await.map_err(ReadError::Io)? {
                pending::<()>().await;
            }
            Err(ReadError::Closed)
        };
        timeout_at(end, has_ended).await.unwrap_or(Ok(()))
    }

    /// Returns the next frame if it is already fully buffered.
    pub(crate) fn next_buffered(&mut self) -> Option<Frame> {
        if self.buffer.len() < 4 {
            return None;
        }
        let size = self.announced_size().ok()?;
        (self.buffer.len() >= 4 + size).then(|| self.split_frame(size))
    }

    fn split_frame(&mut self, size: usize) -> Frame {
        self.last_bytes = 4 + size;
        self.buffer.advance(4);
        let (bytes, buffer_bytes) = (self.buffer.split_to(size).freeze(), self.buffer_bytes);
        if self.buffer.is_empty() {
            self.release_buffer();
        }
        Frame { bytes, buffer_bytes, permit: self.permit.take() }
    }

    fn announced_size(&self) -> Result<usize, ReadError> {
        let announced = i32::from_be_bytes([self.buffer[0], self.buffer[1], self.buffer[2], self.buffer[3]]);
        let size = usize::try_from(announced).map_err(|_| ReadError::NegativeSize(announced))?;
        if size > self.limit {
            return Err(ReadError::TooLarge { announced: size, limit: self.limit });
        }
        Ok(size)
    }

    /// Grows the buffer, which is full, toward `frame_bytes`, or moves the frame to a spill file.
    async fn grow_buffer(&mut self, frame_bytes: usize) {
        let predicted =
            (self.buffer.len() * GROWTH_FACTOR).max(FIRST_STEP_BYTES).max(self.last_bytes.min(MAX_PREDICTED_BYTES));
        let target = frame_bytes.min(predicted);
        let uncharged_bytes = if self.memory.is_some() { BLOCK_BYTES } else { FIRST_STEP_BYTES };
        if target <= uncharged_bytes {
            return self.allocate(target);
        }
        let permit = self.permit.get_or_insert_with(|| BytePermit::empty(Arc::clone(&self.budget)));
        if let Some(memory) = &self.memory {
            if Box::pin(memory.grow_request(permit, target, frame_bytes)).await {
                return self.allocate(target);
            }
            if let Ok(spilled) = Box::pin(SpilledFrame::create(memory, &self.buffer[4..], frame_bytes - 4)).await {
                (self.spilled, self.permit, self.last_bytes) = (Some(Box::new(spilled)), None, 0);
                self.buffer.clear();
                return self.release_buffer();
            }
        }
        // If no spill file can be used, for example on a full disk, wait for memory instead.
        permit.grow_to(target).await;
        self.allocate(target);
    }

    async fn finish_spilled(&mut self) -> Result<Frame, ReadError> {
        let Some(spilled) = &mut self.spilled else { return Err(ReadError::Closed) };
        let bytes = spilled.receive(&mut self.stream).await;
        self.spilled = None;
        Ok(Frame { bytes: bytes?, buffer_bytes: 0, permit: None })
    }

    fn allocate(&mut self, target: usize) {
        // Do not use the per-thread buffer here: a frame in its own allocation can later be retained without a copy.
        let mut own = BytesMut::with_capacity(target);
        own.extend_from_slice(&self.buffer);
        self.buffer.clear();
        self.release_buffer();
        (self.buffer, self.buffer_bytes) = (own, target);
    }

    async fn fill(&mut self, read_timeout: Duration, mid_frame: bool) -> Result<(), ReadError> {
        if self.buffer.capacity() == self.buffer.len() && self.last_bytes > BLOCK_BYTES {
            match timeout(read_timeout, self.stream.readable()).await {
                Err(_) => return Err(ReadError::Idle { mid_frame }),
                Ok(ready) => ready.map_err(ReadError::Io)?,
            }
            let target = self.buffer.len() + self.last_bytes.min(MAX_PREDICTED_BYTES);
            let permit = self.permit.get_or_insert_with(|| BytePermit::empty(Arc::clone(&self.budget)));
            let is_granted = match &self.memory {
                Some(memory) => memory.try_grow(permit, target),
                None => permit.try_grow_to(target),
            };
            if is_granted {
                self.allocate(target);
            }
        }
        // Take a buffer for each read attempt, and release it if it is still empty when the read would block, so that
        // an idle connection holds no buffer.
        let read = poll_fn(|context| {
            if self.buffer.capacity() == self.buffer.len() {
                self.use_block();
            }
            let polled = pin!(self.stream.read_buf(&mut self.buffer)).poll(context);
            if polled.is_pending() && self.buffer.is_empty() {
                self.release_buffer();
                self.permit = None;
            }
            polled
        });
        match timeout(read_timeout, read).await {
            Err(_) => Err(ReadError::Idle { mid_frame }),
            Ok(Err(error)) => Err(ReadError::Io(error)),
            Ok(Ok(0)) if self.buffer.is_empty() || mid_frame => Err(ReadError::Closed),
            Ok(Ok(0)) => Err(ReadError::Truncated { announced: 0, received: self.buffer.len() }),
            Ok(Ok(_)) => Ok(()),
        }
    }

    /// Reads into the unused part of this thread's `BLOCK` from now on, or into a new block if too little is left.
    fn use_block(&mut self) {
        let mut block = BLOCK.take();
        // The block can be reused if all frames sliced from it have been dropped.
        if block.capacity() < BLOCK_MIN_FREE_BYTES && !block.try_reclaim(BLOCK_BYTES) {
            block = BytesMut::with_capacity(BLOCK_BYTES);
        }
        block.extend_from_slice(&self.buffer);
        (self.buffer, self.in_block, self.buffer_bytes) = (block, true, BLOCK_BYTES);
    }

    /// Releases the buffer, whose contents must have been consumed.
    fn release_buffer(&mut self) {
        let rest = std::mem::take(&mut self.buffer);
        if std::mem::take(&mut self.in_block) {
            BLOCK.set(rest);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Sends frames of these sizes, all before reading the first, and reads them back.
    async fn read_back(sizes: &[usize]) -> Vec<Frame> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let mut sent = Vec::new();
        for size in sizes {
            sent.extend_from_slice(&i32::try_from(*size).unwrap().to_be_bytes());
            sent.resize(sent.len() + size, 7);
        }
        let sending = tokio::spawn(async move { client.write_all(&sent).await });
        let budget = ByteBudget::new(64 << 20);
        let mut frames = FrameReader::new(stream.into_split().0, budget, 64 << 20);
        let mut read = Vec::new();
        for size in sizes {
            let frame = frames.next(TIMEOUT).await.unwrap();
            assert_eq!(frame.bytes.len(), *size);
            read.push(frame);
        }
        sending.await.unwrap().unwrap();
        read
    }

    #[tokio::test]
    async fn frame_reports_the_size_of_its_retained_buffer() {
        const LARGE: usize = 1 << 20;
        let frames = read_back(&[LARGE, 5_000, LARGE, 100]).await;
        for frame in frames {
            let Frame { bytes, buffer_bytes, .. } = frame;
            assert!(buffer_bytes >= bytes.len());
            // The retained capacity is observable only when the buffer is not shared.
            if let Ok(unique) = bytes.try_into_mut() {
                assert!(buffer_bytes >= unique.capacity(), "{buffer_bytes} reported, {} retained", unique.capacity());
            }
        }
    }

    #[tokio::test]
    async fn frame_sized_like_the_previous_one_gets_a_dedicated_buffer() {
        let frames = read_back(&[60_000; 5]).await;
        for frame in frames.into_iter().skip(1) {
            assert!(frame.buffer_bytes < 2 * 60_000, "{}", frame.buffer_bytes);
            assert!(frame.bytes.try_into_mut().is_ok(), "the frame's buffer is shared");
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn frames_are_spilled_to_files_when_the_budget_is_exhausted() {
        let dir = tempfile::tempdir().unwrap();
        let memory = Memory::for_tests(1 << 20, dir.path());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut frames = FrameReader::new(listener.accept().await.unwrap().0.into_split().0, ByteBudget::new(0), 0);
        frames.admit(&memory, 8 << 20);
        let _stalled = memory.requests.acquire(1 << 20).await;

        let mut random = fastrand::Rng::with_seed(1);
        let sent: Vec<Vec<u8>> =
            [3 << 20, 10, 100_000, 5_000, 10].map(|size| (0..size).map(|_| random.u8(..)).collect()).to_vec();
        let wire: Vec<u8> =
            sent.iter().flat_map(|frame| [&(frame.len() as u32).to_be_bytes(), &frame[..]].concat()).collect();
        let sending = tokio::spawn(async move { client.write_all(&wire).await.map(|()| client) });
        for expected in sent {
            // Cancel `next` repeatedly, as a connection does whenever it has a response to write.
            let frame = loop {
                if let Ok(frame) = timeout(Duration::from_millis(40), frames.next(TIMEOUT)).await {
                    break frame.unwrap();
                }
            };
            assert!(frame.bytes == expected);
        }
        sending.await.unwrap().unwrap();
    }
}
