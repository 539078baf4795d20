//! Records that were read of a socket, many at once, and decrypted where they lie. What nobody has taken yet stays.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use security::{RECORD_MAX_BYTES, TlsSession, record_bytes};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::rustls::Error;

use super::lent_room::{ROOM_BYTES, borrow_room, return_room};

/// What encryption adds to a record of the usual length, in parts of that.
const ADDED_PART: usize = 512;

/// What has come and was not taken. A connection keeps no more than that, a record or two.
#[derive(Default)]
pub(super) struct ReadAhead {
    /// Lent room while something is read and decrypted, else as long as what is in it.
    buffer: Box<[u8]>,
    /// Where decrypted data stands.
    plain: Range<usize>,
    /// Where records stand that are not decrypted.
    sealed: Range<usize>,
}

impl ReadAhead {
    /// With records that came with the last of the handshake.
    pub(super) fn new(sealed: Vec<u8>) -> ReadAhead {
        ReadAhead { plain: 0..0, sealed: 0..sealed.len(), buffer: sealed.into() }
    }

    /// Whether there is something without reading.
    pub(super) fn has_data_or_record(&self) -> bool {
        let is_whole = |bytes: Option<usize>| bytes.is_some_and(|bytes| bytes <= self.sealed.len());
        !self.plain.is_empty() || record_bytes(&self.buffer[self.sealed.clone()]).map_or(true, is_whole)
    }

    /// Decrypts until there is data; answers whether there is, without more being read.
    pub(super) fn decrypt(&mut self, session: &mut TlsSession) -> io::Result<bool> {
        while self.plain.is_empty() && !session.has_ended() {
            let bytes = session.record_bytes(&self.buffer[self.sealed.clone()]).map_err(invalid)?;
            let Some(bytes) = bytes.filter(|bytes| *bytes <= self.sealed.len()) else { return Ok(false) };
            let begin = self.sealed.start;
            // One that is refused stays, and is refused again.
            let data = session.open(&mut self.buffer[begin..begin + bytes]).map_err(invalid)?;
            self.plain = begin + data.start..begin + data.end;
            self.sealed.start += bytes;
        }
        Ok(!self.plain.is_empty())
    }

    /// Hands on what is decrypted, as much as there is room for.
    pub(super) fn take(&mut self, wanted: &mut ReadBuf<'_>) {
        let count = wanted.remaining().min(self.plain.len());
        wanted.put_slice(&self.buffer[self.plain.start..self.plain.start + count]);
        self.plain.start += count;
    }

    /// Reads more of the socket behind a record that is cut off, when there is nothing else: enough for `wanted` bytes of
    /// data, if they have come.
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
                // Without a goodbye, somebody else may have cut the line.
                ready!(nothing)?;
                Poll::Ready(Err(ErrorKind::UnexpectedEof.into()))
            }
        }
    }

    /// Gives the room back, and keeps what was left in it.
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
