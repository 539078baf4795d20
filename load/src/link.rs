//! A connection that sends and receives raw frames. It relies only on responses arriving in request order.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{ClientError, Socket};
use protocol::api::Message;
use protocol::frame::{FrameDecoder, skip_response_header};
use protocol::wire::Decoder;
use security::ClientSecurity;
use tokio::time::timeout;

use crate::CLIENT_ID;

/// The maximum response size, as in Kafka's clients.
const ANSWER_MAX_BYTES: usize = 100 << 20;
/// The minimum buffer space reserved for each read.
const READ_BYTES: usize = 16 << 10;

/// A short reason why a connection became unusable, used as a key in the error counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lost(pub(crate) &'static str);

pub(crate) const CLOSED: Lost = Lost("connection lost");
pub(crate) const TIMED_OUT: Lost = Lost("no answer in time");
pub(crate) const GARBLED: Lost = Lost("answer cannot be read");

/// An open connection.
pub(crate) struct Link {
    socket: Socket,
    decoder: FrameDecoder,
    security: Arc<ClientSecurity>,
    /// When to replace the connection because its SASL session is about to expire. The broker rejects requests after
    /// the expiry.
    stale_at: Option<Instant>,
}

impl Link {
    pub(crate) async fn connect(address: &str, security: &Arc<ClientSecurity>) -> Result<Link, ClientError> {
        let (socket, session) = Socket::open(address, CLIENT_ID, security).await?;
        let stale_at = session.map(|session| Instant::now() + session / 100 * 85);
        Ok(Link { socket, decoder: FrameDecoder::new(ANSWER_MAX_BYTES), security: Arc::clone(security), stale_at })
    }

    /// Opens a connection to `address` with the same security settings.
    pub(crate) async fn another(&self, address: &str) -> Result<Link, ClientError> {
        Link::connect(address, &self.security).await
    }

    /// Returns whether the SASL session is about to expire.
    pub(crate) fn is_stale(&self) -> bool {
        self.stale_at.is_some_and(|at| Instant::now() >= at)
    }

    /// Polls for readability, and also for writability if `to_write` is set.
    pub(crate) fn poll_ready(&mut self, context: &mut Context<'_>, to_write: bool) -> Poll<Result<(), Lost>> {
        let read = self.socket.poll_readable(context);
        let write = if to_write { self.socket.poll_writable(context) } else { Poll::Pending };
        match (read, write) {
            (Poll::Ready(Err(_)), _) | (_, Poll::Ready(Err(_))) => Poll::Ready(Err(CLOSED)),
            (Poll::Pending, Poll::Pending) => Poll::Pending,
            _ => Poll::Ready(Ok(())),
        }
    }

    /// Writes without blocking and returns the number of bytes written.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<usize, Lost> {
        match self.socket.try_write(bytes) {
            Ok(count) => Ok(count),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
            Err(_) => Err(CLOSED),
        }
    }

    /// Reads without blocking and returns whether any data arrived.
    pub(crate) fn read(&mut self) -> Result<bool, Lost> {
        let buffer = self.decoder.buffer();
        // Reserve space for the whole frame, so that a large response needs as few reads as possible.
        let announced = buffer.first_chunk::<4>().map_or(0, |size| i32::from_be_bytes(*size).max(0) as usize);
        let missing = announced.min(ANSWER_MAX_BYTES).saturating_sub(buffer.len());
        buffer.reserve(READ_BYTES.max(missing + 4));
        match self.socket.try_read(self.decoder.buffer()) {
            Ok(0) => Err(CLOSED),
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(_) => Err(CLOSED),
        }
    }

    /// Returns the next complete buffered response, without its length prefix.
    pub(crate) fn frame(&mut self) -> Result<Option<Bytes>, Lost> {
        self.decoder.next_frame().map_err(|_| GARBLED)
    }

    /// Sends one request and waits for its response, with the timeout `patience`.
    pub(crate) async fn exchange(&mut self, request: &[Bytes], patience: Duration) -> Result<Bytes, Lost> {
        let work = async {
            for chunk in request {
                let mut written = 0;
                while written < chunk.len() {
                    poll_fn(|context| self.socket.poll_writable(context)).await.map_err(|_| CLOSED)?;
                    written += self.write(&chunk[written..])?;
                }
            }
            loop {
                if let Some(frame) = self.frame()? {
                    return Ok(frame);
                }
                poll_fn(|context| self.socket.poll_readable(context)).await.map_err(|_| CLOSED)?;
                self.read()?;
            }
        };
        timeout(patience, work).await.unwrap_or(Err(TIMED_OUT))
    }
}

/// Decodes a response frame into its correlation ID and message.
pub(crate) fn decode<M: Message>(api_key: i16, version: i16, frame: Bytes) -> Result<(i32, M), Lost> {
    let id = frame.first_chunk::<4>().map(|id| i32::from_be_bytes(*id)).ok_or(GARBLED)?;
    let mut decoder = Decoder::new(frame);
    skip_response_header(api_key, version, &mut decoder).map_err(|_| GARBLED)?;
    let message = M::decode(&mut decoder, version).map_err(|_| GARBLED)?;
    Ok((id, message))
}
