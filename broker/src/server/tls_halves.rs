//! The read and write halves of a TLS connection, both driven by one task. Input is decrypted in place. Output is
//! encrypted piece by piece, so a large response is never in memory twice.
//!
//! Connections to the controller listener use these halves too, with or without TLS.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSliceMut};
use std::os::unix::fs::FileExt;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use rustix::io::{ReadWriteFlags, preadv2};
use storage::{FileLocation, file_location};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::read_half::ReadHalf;
use super::scratch_buffer::{return_scratch, take_scratch};
use super::socket_writer::{FILE_MIN_BYTES, MAX_SLICES, WriteHalf};
use super::tls_stream::{PIECE_BYTES, TlsStream};
use crate::memory::{ByteBudget, BytePermit};
use crate::mutex::lock;

/// The size of a piece while slow readers have used up the budget for full ones. It is part of a connection's fixed cost.
const SMALL_PIECE_BYTES: usize = 4 << 10;
/// The timeout for sending close_notify, which the peer may never read.
const CLOSE_NOTIFY_TIMEOUT: Duration = Duration::from_millis(500);

/// A stream that buffers in both directions, as TLS does.
pub(super) trait RecordStream: Send {
    /// See [`ReadHalf::readable`].
    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;
    /// See [`ReadHalf::has_more`].
    fn poll_has_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>>;
    fn poll_receive(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>>;
    /// Queues at most `PIECE_BYTES` of plaintext, which `poll_send` then sends.
    fn queue(&mut self, data: &[&[u8]]) -> io::Result<()>;
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;
    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;
}

impl RecordStream for TlsStream {
    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        TlsStream::poll_readable(self, context)
    }

    fn poll_has_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        TlsStream::poll_has_more(self, context)
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(self).poll_read(context, buffer)
    }

    fn queue(&mut self, data: &[&[u8]]) -> io::Result<()> {
        self.encrypt(data)
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self).poll_flush(context)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self).poll_shutdown(context)
    }
}

/// The stream that the read and write halves share. One task drives both, so the lock is never contended.
type Shared = Arc<Mutex<dyn RecordStream>>;

/// The read half.
pub(super) struct TlsReader(Shared);

/// The write half.
pub(super) struct TlsWriter {
    stream: Shared,
    /// The plaintext size of the data that has been encrypted but not yet fully sent.
    unsent_bytes: usize,
    /// Covers that data, unless it is a small piece. `None` if the connection's pieces are not limited.
    permit: Option<BytePermit>,
}

/// Splits a connection after its handshake.
pub(super) fn split(stream: impl RecordStream + 'static) -> (TlsReader, TlsWriter) {
    let shared: Shared = Arc::new(Mutex::new(stream));
    (TlsReader(Arc::clone(&shared)), TlsWriter { stream: shared, unsent_bytes: 0, permit: None })
}

impl AsyncRead for TlsReader {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        lock(&self.0).poll_receive(context, buffer)
    }
}

impl ReadHalf for TlsReader {
    async fn readable(&mut self) -> io::Result<()> {
        poll_fn(|context| lock(&self.0).poll_readable(context)).await
    }

    async fn has_more(&mut self) -> io::Result<bool> {
        poll_fn(|context| lock(&self.0).poll_has_more(context)).await
    }
}

impl WriteHalf for TlsWriter {
    /// Encrypts and sends a prefix of `chunks`. After cancellation, the next call resumes sending the same prefix.
    async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        if self.unsent_bytes == 0 {
            let is_small = chunks.iter().map(Bytes::len).sum::<usize>() <= SMALL_PIECE_BYTES;
            let is_full_size = !is_small && self.permit.as_mut().is_none_or(|permit| permit.try_grow_to(PIECE_BYTES));
            self.unsent_bytes =
                self.encrypt(chunks, if is_full_size { PIECE_BYTES } else { SMALL_PIECE_BYTES }).await?;
        }
        poll_fn(|context| lock(&self.stream).poll_send(context)).await?;
        self.permit.iter_mut().for_each(|permit| permit.shrink_to(0));
        Ok(std::mem::take(&mut self.unsent_bytes))
    }

    async fn finish(&mut self) {
        let close_notify = poll_fn(|context| lock(&self.stream).poll_close(context));
        let _ = timeout(CLOSE_NOTIFY_TIMEOUT, close_notify).await;
    }
}

impl TlsWriter {
    /// Charges the encrypted output to `budget` until the socket has taken it.
    pub(super) fn charged_to(self, budget: &Arc<ByteBudget>) -> TlsWriter {
        TlsWriter { permit: Some(BytePermit::empty(Arc::clone(budget))), ..self }
    }

    async fn encrypt(&self, chunks: &VecDeque<Bytes>, piece_bytes: usize) -> io::Result<usize> {
        let mut slices: [&[u8]; MAX_SLICES] = [&[]; MAX_SLICES];
        let (mut count, mut remaining, mut file_part) = (0, piece_bytes, None);
        for chunk in chunks.iter().take(MAX_SLICES - 1) {
            if remaining > 0 && chunk.len() >= FILE_MIN_BYTES {
                file_part = file_location(chunk).map(|part| (part, chunk.len().min(remaining)));
            }
            if remaining == 0 || file_part.is_some() {
                break;
            }
            slices[count] = &chunk[..chunk.len().min(remaining)];
            remaining -= slices[count].len();
            count += 1;
        }
        let Some((part, length)) = file_part else {
            lock(&self.stream).queue(&slices[..count])?;
            return Ok(piece_bytes - remaining);
        };
        let scratch = read_file_part(part, length).await?;
        slices[count] = &scratch[..length];
        lock(&self.stream).queue(&slices[..=count])?;
        return_scratch(scratch);
        Ok(piece_bytes - remaining + length)
    }
}

/// Reads the start of a file part into the scratch buffer. The data is normally still in the page cache; otherwise the
/// read moves to a blocking thread.
async fn read_file_part(part: FileLocation, length: usize) -> io::Result<Box<[u8]>> {
    let mut scratch = take_scratch();
    let into = &mut [IoSliceMut::new(&mut scratch[..length])];
    if preadv2(&*part.file, into, part.position, ReadWriteFlags::NOWAIT) == Ok(length) {
        return Ok(scratch);
    }
    let reading = spawn_blocking(move || {
        let result = part.file.read_exact_at(&mut scratch[..length], part.position);
        result.inspect_err(|error| part.report_send_error(error)).map(|()| scratch)
    });
    reading.await.map_err(io::Error::other)?
}
