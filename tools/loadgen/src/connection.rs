//! A broker connection that sends and receives raw frames. Responses are assumed to arrive in the order of their
//! requests.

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

/// The maximum response size in bytes, as in Kafka's clients.
const RESPONSE_MAX_BYTES: usize = 100 << 20;
/// The minimum buffer space reserved for each read.
const READ_BYTES: usize = 16 << 10;

/// A short reason why a connection became unusable, used as a key in the error counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionError(pub(crate) &'static str);

pub(crate) const CLOSED: ConnectionError = ConnectionError("connection lost");
pub(crate) const TIMED_OUT: ConnectionError = ConnectionError("no answer in time");
pub(crate) const MALFORMED_RESPONSE: ConnectionError = ConnectionError("answer cannot be read");

/// An open connection.
pub(crate) struct RawConnection {
    socket: Socket,
    decoder: FrameDecoder,
    security: Arc<ClientSecurity>,
    /// When to replace the connection because its SASL session is about to expire. The broker rejects requests after
    /// the expiry.
    reconnect_at: Option<Instant>,
}

impl RawConnection {
    pub(crate) async fn connect(address: &str, security: &Arc<ClientSecurity>) -> Result<RawConnection, ClientError> {
        let (socket, session) = Socket::open(address, CLIENT_ID, security).await?;
        let reconnect_at = session.map(|session| Instant::now() + session / 100 * 85);
        Ok(RawConnection {
            socket,
            decoder: FrameDecoder::new(RESPONSE_MAX_BYTES),
            security: Arc::clone(security),
            reconnect_at,
        })
    }

    /// Opens a connection to `address` with the same security settings.
    pub(crate) async fn connect_to(&self, address: &str) -> Result<RawConnection, ClientError> {
        RawConnection::connect(address, &self.security).await
    }

    /// Returns whether the SASL session is about to expire.
    pub(crate) fn is_session_expiring(&self) -> bool {
        self.reconnect_at.is_some_and(|at| Instant::now() >= at)
    }

    /// Polls for readability, and also for writability if `wants_write` is set.
    pub(crate) fn poll_ready(
        &mut self,
        context: &mut Context<'_>,
        wants_write: bool,
    ) -> Poll<Result<(), ConnectionError>> {
        let read = self.socket.poll_readable(context);
        let write = if wants_write { self.socket.poll_writable(context) } else { Poll::Pending };
        match (read, write) {
            (Poll::Ready(Err(_)), _) | (_, Poll::Ready(Err(_))) => Poll::Ready(Err(CLOSED)),
            (Poll::Pending, Poll::Pending) => Poll::Pending,
            _ => Poll::Ready(Ok(())),
        }
    }

    /// Writes without blocking and returns the number of bytes written.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<usize, ConnectionError> {
        match self.socket.try_write(bytes) {
            Ok(count) => Ok(count),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
            Err(_) => Err(CLOSED),
        }
    }

    /// Reads without blocking and returns whether any data arrived.
    pub(crate) fn read(&mut self) -> Result<bool, ConnectionError> {
        let buffer = self.decoder.buffer();
        // Reserve space for the whole frame, so that a large response needs as few reads as possible.
        let announced = buffer.first_chunk::<4>().map_or(0, |size| i32::from_be_bytes(*size).max(0) as usize);
        let missing = announced.min(RESPONSE_MAX_BYTES).saturating_sub(buffer.len());
        buffer.reserve(READ_BYTES.max(missing + 4));
        match self.socket.try_read(self.decoder.buffer()) {
            Ok(0) => Err(CLOSED),
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(_) => Err(CLOSED),
        }
    }

    /// Returns the next complete buffered response, without its length prefix.
    pub(crate) fn next_frame(&mut self) -> Result<Option<Bytes>, ConnectionError> {
        self.decoder.next_frame().map_err(|_| MALFORMED_RESPONSE)
    }

    /// Sends one request and waits for its response, with the timeout `request_timeout`.
    pub(crate) async fn exchange(
        &mut self,
        request: &[Bytes],
        request_timeout: Duration,
    ) -> Result<Bytes, ConnectionError> {
        let work = async {
            for chunk in request {
                let mut written = 0;
                while written < chunk.len() {
                    poll_fn(|context| self.socket.poll_writable(context)).await.map_err(|_| CLOSED)?;
                    written += self.write(&chunk[written..])?;
                }
            }
            loop {
                if let Some(frame) = self.next_frame()? {
                    return Ok(frame);
                }
                poll_fn(|context| self.socket.poll_readable(context)).await.map_err(|_| CLOSED)?;
                self.read()?;
            }
        };
        timeout(request_timeout, work).await.unwrap_or(Err(TIMED_OUT))
    }
}

/// Decodes a response frame into its correlation ID and message.
pub(crate) fn decode<M: Message>(api_key: i16, version: i16, frame: Bytes) -> Result<(i32, M), ConnectionError> {
    let id = frame.first_chunk::<4>().map(|id| i32::from_be_bytes(*id)).ok_or(MALFORMED_RESPONSE)?;
    let mut decoder = Decoder::new(frame);
    skip_response_header(api_key, version, &mut decoder).map_err(|_| MALFORMED_RESPONSE)?;
    let message = M::decode(&mut decoder, version).map_err(|_| MALFORMED_RESPONSE)?;
    Ok((id, message))
}
