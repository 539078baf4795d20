//! The read and write halves of a TLS connection, both driven by one task. Output is encrypted piece by piece,
//! so a large response is never in memory twice.
//!
//! Connections to the controller listener use these halves too, with or without TLS.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use foundation::mutex::lock;
use storage::file_location;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::timeout;

use super::read_half::ReadHalf;
use super::scratch_buffer::{return_scratch, take_scratch};
use super::socket_writer::{FILE_MIN_BYTES, MAX_SLICES, WriteHalf, read_file_part};

/// The maximum plaintext encrypted at a time. No more is accepted until that piece has been sent.
const PIECE_BYTES: usize = 64 << 10;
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
    fn queue(&mut self, data: &[IoSlice<'_>]) -> io::Result<()>;
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;
    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;
    /// See [`WriteHalf::send_separately`].
    fn poll_send_separately(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(context)
    }
    /// See [`WriteHalf::limit_unsent`].
    fn limit_unsent(&self, _bytes: u32) {}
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
}

/// Splits a connection after its handshake.
pub(super) fn split(stream: impl RecordStream + 'static) -> (TlsReader, TlsWriter) {
    let shared: Shared = Arc::new(Mutex::new(stream));
    (TlsReader(Arc::clone(&shared)), TlsWriter { stream: shared, unsent_bytes: 0 })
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
            self.unsent_bytes = self.encrypt(chunks).await?;
        }
        poll_fn(|context| lock(&self.stream).poll_send(context)).await?;
        Ok(std::mem::take(&mut self.unsent_bytes))
    }

    async fn send_separately(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        if self.unsent_bytes == 0 {
            self.unsent_bytes = self.encrypt(chunks).await?;
        }
        poll_fn(|context| lock(&self.stream).poll_send_separately(context)).await?;
        Ok(std::mem::take(&mut self.unsent_bytes))
    }

    fn limit_unsent(&self, bytes: u32) {
        lock(&self.stream).limit_unsent(bytes);
    }

    async fn finish(&mut self) {
        let close_notify = poll_fn(|context| lock(&self.stream).poll_close(context));
        let _ = timeout(CLOSE_NOTIFY_TIMEOUT, close_notify).await;
    }
}

impl TlsWriter {
    async fn encrypt(&self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); MAX_SLICES];
        let (mut count, mut remaining, mut file_part) = (0, PIECE_BYTES, None);
        for chunk in chunks.iter().take(MAX_SLICES - 1) {
            if remaining > 0 && chunk.len() >= FILE_MIN_BYTES {
                file_part = file_location(chunk).map(|part| (part, chunk.len().min(remaining)));
            }
            if remaining == 0 || file_part.is_some() {
                break;
            }
            slices[count] = IoSlice::new(&chunk[..chunk.len().min(remaining)]);
            remaining -= slices[count].len();
            count += 1;
        }
        let Some((part, length)) = file_part else {
            lock(&self.stream).queue(&slices[..count])?;
            return Ok(PIECE_BYTES - remaining);
        };
        let scratch = read_file_part(part, take_scratch(), length).await?;
        slices[count] = IoSlice::new(&scratch[..length]);
        lock(&self.stream).queue(&slices[..=count])?;
        return_scratch(scratch);
        Ok(PIECE_BYTES - remaining + length)
    }
}
