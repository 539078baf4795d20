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

use super::lent_room::{ROOM_BYTES, borrow_room, return_room};

/// TLS overhead is estimated as the data length divided by this.
const ADDED_PART: usize = 512;

/// Received but unconsumed bytes. Between reads a connection keeps only these, usually one or two records.
#[derive(Default)]
pub(super) struct ReadAhead {
    /// The thread's scratch buffer during a read; otherwise an exact-size copy of the remaining bytes.
    buffer: Box<[u8]>,
    /// The range of decrypted data.
    plain: Range<usize>,
    /// The range of records that are still encrypted.
    sealed: Range<usize>,
}

impl ReadAhead {
    /// Starts with the records that arrived with the end of the handshake.
    pub(super) fn new(sealed: Vec<u8>) -> ReadAhead {
        ReadAhead { plain: 0..0, sealed: 0..sealed.len(), buffer: sealed.into() }
    }

    /// Whether decrypted data or a complete record is buffered.
    pub(super) fn has_data_or_record(&self) -> bool {
        let is_whole = |bytes: Option<usize>| bytes.is_some_and(|bytes| bytes <= self.sealed.len());
        !self.plain.is_empty() || record_bytes(&self.buffer[self.sealed.clone()]).map_or(true, is_whole)
    }

    /// Decrypts buffered records until plaintext is available. Returns whether there is any.
    pub(super) fn decrypt(&mut self, session: &mut TlsSession) -> io::Result<bool> {
        while self.plain.is_empty() && !session.has_peer_closed() {
            let bytes = session.record_bytes(&self.buffer[self.sealed.clone()]).map_err(invalid)?;
            let Some(bytes) = bytes.filter(|bytes| *bytes <= self.sealed.len()) else { return Ok(false) };
            let begin = self.sealed.start;
            // A rejected record is not consumed, so the error repeats.
            let data = session.decrypt_record(&mut self.buffer[begin..begin + bytes]).map_err(invalid)?;
            self.plain = begin + data.start..begin + data.end;
            self.sealed.start += bytes;
        }
        Ok(!self.plain.is_empty())
    }

    /// Copies as much plaintext as fits into `wanted`.
    pub(super) fn take(&mut self, wanted: &mut ReadBuf<'_>) {
        let count = wanted.remaining().min(self.plain.len());
        wanted.put_slice(&self.buffer[self.plain.start..self.plain.start + count]);
        self.plain.start += count;
    }

    /// Reads from the socket, enough for `wanted` bytes of plaintext if available. Call only when at most a partial
    /// record is buffered.
    pub(super) fn poll_read(
        &mut self,
        socket: &mut TcpStream,
        context: &mut Context<'_>,
        wanted: usize,
    ) -> Poll<io::Result<()>> {
        self.settle();
        let mut room = borrow_room();
        let begun = self.sealed.len();
        let most = (wanted + wanted / ADDED_PART).clamp(RECORD_MAX_BYTES, ROOM_BYTES);
        let mut free = ReadBuf::new(&mut room[begun..most]);
        let read = Pin::new(socket).poll_read(context, &mut free).map_ok(|()| free.filled().len());
        match read {
            Poll::Ready(Ok(count)) if count > 0 => {
                room[..begun].copy_from_slice(&self.buffer[self.sealed.clone()]);
                (self.buffer, self.plain, self.sealed) = (room, 0..0, 0..begun + count);
                Poll::Ready(Ok(()))
            }
            nothing => {
                return_room(room);
                // EOF without close_notify may be a truncation by a third party.
                ready!(nothing)?;
                Poll::Ready(Err(ErrorKind::UnexpectedEof.into()))
            }
        }
    }

    /// Returns the scratch buffer and keeps a copy of the unconsumed bytes.
    pub(super) fn settle(&mut self) {
        let is_room = self.buffer.len() == ROOM_BYTES;
        let begin = if self.plain.is_empty() { self.sealed.start } else { self.plain.start };
        if !is_room && begin < self.sealed.end {
            return;
        }
        let rest = self.buffer[begin..self.sealed.end].into();
        let buffer = std::mem::replace(&mut self.buffer, rest);
        if is_room {
            return_room(buffer);
        }
        self.plain = if self.plain.is_empty() { 0..0 } else { 0..self.plain.len() };
        self.sealed = self.sealed.start - begin..self.sealed.end - begin;
    }
}

fn invalid(error: Error) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error)
}
