//! The read and write halves of a TLS connection, both driven by one task. Input is decrypted in place. Output is
//! encrypted piece by piece, so a large response is never in memory twice.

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

use super::frame_reader::Source;
use super::lent_room::{borrow_room, return_room};
use super::send::{FILE_MIN_BYTES, MAX_SLICES, Sink};
use super::tls_stream::{PIECE_BYTES, TlsStream};
use crate::mutex::lock;

/// The timeout for sending close_notify, which the peer may never read.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(500);

/// Shared by both halves. One task drives them, so the lock is never contended.
type Shared = Arc<Mutex<TlsStream>>;

/// The read half.
pub(super) struct TlsReader(Shared);

/// The write half.
pub(super) struct TlsWriter {
    stream: Shared,
    /// The plaintext size of the piece that is encrypted but not yet fully sent.
    leaving_bytes: usize,
}

/// Splits a connection after its handshake.
pub(super) fn split(stream: TlsStream) -> (TlsReader, TlsWriter) {
    let shared = Arc::new(Mutex::new(stream));
    (TlsReader(Arc::clone(&shared)), TlsWriter { stream: shared, leaving_bytes: 0 })
}

impl AsyncRead for TlsReader {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_read(context, buffer)
    }
}

impl Source for TlsReader {
    async fn readable(&mut self) -> io::Result<()> {
        poll_fn(|context| lock(&self.0).poll_readable(context)).await
    }

    async fn has_more(&mut self) -> io::Result<bool> {
        poll_fn(|context| lock(&self.0).poll_has_more(context)).await
    }
}

impl Sink for TlsWriter {
    /// Encrypts and sends one piece. After cancellation, the next call resumes the same piece.
    async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        if self.leaving_bytes == 0 {
            self.leaving_bytes = self.encrypt(chunks).await?;
        }
        poll_fn(|context| Pin::new(&mut *lock(&self.stream)).poll_flush(context)).await?;
        Ok(std::mem::take(&mut self.leaving_bytes))
    }

    async fn finish(&mut self) {
        let goodbye = poll_fn(|context| Pin::new(&mut *lock(&self.stream)).poll_shutdown(context));
        let _ = timeout(GOODBYE_TIMEOUT, goodbye).await;
    }
}

impl TlsWriter {
    async fn encrypt(&self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        let mut slices: [&[u8]; MAX_SLICES] = [&[]; MAX_SLICES];
        let (mut count, mut room, mut behind) = (0, PIECE_BYTES, None);
        for chunk in chunks.iter().take(MAX_SLICES - 1) {
            if room > 0 && chunk.len() >= FILE_MIN_BYTES {
                behind = file_location(chunk).map(|part| (part, chunk.len().min(room)));
            }
            if room == 0 || behind.is_some() {
                break;
            }
            slices[count] = &chunk[..chunk.len().min(room)];
            room -= slices[count].len();
            count += 1;
        }
        let Some((part, length)) = behind else {
            lock(&self.stream).encrypt(&slices[..count])?;
            return Ok(PIECE_BYTES - room);
        };
        let read = read(part, length).await?;
        slices[count] = &read[..length];
        lock(&self.stream).encrypt(&slices[..=count])?;
        return_room(read);
        Ok(PIECE_BYTES - room + length)
    }
}

/// Reads the start of a file part into the scratch buffer. The data is normally still in the page cache; otherwise the
/// read moves to a blocking thread.
async fn read(part: FileLocation, length: usize) -> io::Result<Box<[u8]>> {
    let mut room = borrow_room();
    let into = &mut [IoSliceMut::new(&mut room[..length])];
    if preadv2(&*part.file, into, part.position, ReadWriteFlags::NOWAIT) == Ok(length) {
        return Ok(room);
    }
    let reading = spawn_blocking(move || {
        let read = part.file.read_exact_at(&mut room[..length], part.position);
        read.inspect_err(|error| part.report_send_error(error)).map(|()| room)
    });
    reading.await.map_err(io::Error::other)?
}
