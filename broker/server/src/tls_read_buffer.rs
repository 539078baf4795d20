//! Reads several TLS records from a socket at once and decrypts them in place. Unconsumed data is kept for the next
//! read.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use security::{RECORD_MAX_BYTES, TlsSession, record_bytes};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::rustls::Error;

use super::scratch_buffer::{SCRATCH_BYTES, return_scratch, take_scratch};

/// To receive `n` bytes of plaintext, a socket read asks for `n / OVERHEAD_DIVISOR` extra bytes, as an estimate of the
/// TLS record overhead.
const OVERHEAD_DIVISOR: usize = 512;

/// Bytes that were received but not yet consumed. Between reads a connection keeps only these bytes, usually one or two
/// TLS records.
#[derive(Default)]
pub(super) struct TlsReadBuffer {
    /// Holds the plaintext and ciphertext. During a read, this is the large per-thread scratch buffer. Between reads,
    /// it is an exact-size copy of the unconsumed bytes.
    buffer: Box<[u8]>,
    /// The part of `buffer` that holds decrypted data.
    plaintext: Range<usize>,
    /// The part of `buffer` that holds TLS records that are still encrypted.
    ciphertext: Range<usize>,
}

impl TlsReadBuffer {
    /// Creates a buffer holding `ciphertext`, the TLS records that were read together with the end of the handshake.
    pub(super) fn new(ciphertext: Vec<u8>) -> TlsReadBuffer {
        TlsReadBuffer { plaintext: 0..0, ciphertext: 0..ciphertext.len(), buffer: ciphertext.into() }
    }

    /// Whether decrypted data or a complete record is buffered.
    pub(super) fn has_data_or_record(&self) -> bool {
        let is_whole = |bytes: Option<usize>| bytes.is_some_and(|bytes| bytes <= self.ciphertext.len());
        !self.plaintext.is_empty() || record_bytes(&self.buffer[self.ciphertext.clone()]).map_or(true, is_whole)
    }

    /// Decrypts buffered records until plaintext is available. Returns whether there is any.
    pub(super) fn decrypt(&mut self, session: &mut TlsSession) -> io::Result<bool> {
        while self.plaintext.is_empty() && !session.has_peer_closed() {
            let bytes = session.record_bytes(&self.buffer[self.ciphertext.clone()]).map_err(invalid)?;
            let Some(bytes) = bytes.filter(|bytes| *bytes <= self.ciphertext.len()) else { return Ok(false) };
            let start = self.ciphertext.start;
            // A TLS record that fails to decrypt stays in the buffer, so every later read returns the error too.
            let data = session.decrypt_record(&mut self.buffer[start..start + bytes]).map_err(invalid)?;
            self.plaintext = start + data.start..start + data.end;
            self.ciphertext.start += bytes;
        }
        Ok(!self.plaintext.is_empty())
    }

    /// Copies as much plaintext as fits into `out`.
    pub(super) fn copy_to(&mut self, out: &mut ReadBuf<'_>) {
        let count = out.remaining().min(self.plaintext.len());
        out.put_slice(&self.buffer[self.plaintext.start..self.plaintext.start + count]);
        self.plaintext.start += count;
    }

    /// Reads from the socket, enough for `wanted` bytes of plaintext if available. Call only when at most a partial
    /// record is buffered.
    pub(super) fn poll_read(
        &mut self,
        socket: &mut TcpStream,
        context: &mut Context<'_>,
        wanted: usize,
    ) -> Poll<io::Result<()>> {
        self.release_scratch();
        let mut scratch = take_scratch();
        let partial_bytes = self.ciphertext.len();
        let limit = (wanted + wanted / OVERHEAD_DIVISOR).clamp(RECORD_MAX_BYTES, SCRATCH_BYTES);
        let mut free = ReadBuf::new(&mut scratch[partial_bytes..limit]);
        let read = Pin::new(socket).poll_read(context, &mut free).map_ok(|()| free.filled().len());
        match read {
            Poll::Ready(Ok(count)) if count > 0 => {
                scratch[..partial_bytes].copy_from_slice(&self.buffer[self.ciphertext.clone()]);
                (self.buffer, self.plaintext, self.ciphertext) = (scratch, 0..0, 0..partial_bytes + count);
                Poll::Ready(Ok(()))
            }
            not_read => {
                return_scratch(scratch);
                // Report EOF without close_notify as an error, because a third party may have truncated the stream.
                ready!(not_read)?;
                Poll::Ready(Err(ErrorKind::UnexpectedEof.into()))
            }
        }
    }

    /// Gives the per-thread scratch buffer back for reuse, and keeps a copy of the unconsumed bytes.
    pub(super) fn release_scratch(&mut self) {
        let is_scratch = self.buffer.len() == SCRATCH_BYTES;
        let start = if self.plaintext.is_empty() { self.ciphertext.start } else { self.plaintext.start };
        if !is_scratch && start < self.ciphertext.end {
            return;
        }
        let rest = self.buffer[start..self.ciphertext.end].into();
        let buffer = std::mem::replace(&mut self.buffer, rest);
        if is_scratch {
            return_scratch(buffer);
        }
        self.plaintext = if self.plaintext.is_empty() { 0..0 } else { 0..self.plaintext.len() };
        self.ciphertext = self.ciphertext.start - start..self.ciphertext.end - start;
    }
}

fn invalid(error: Error) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error)
}
