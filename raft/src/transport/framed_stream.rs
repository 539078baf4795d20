//! Message framing between nodes, in the same record format as files (`disk_frame.rs`).

use std::io::{Error, ErrorKind, Result};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::stream::Stream;
use crate::disk_frame::{self, HEADER_BYTES};
use crate::kafka_clients::KafkaConnection;

/// A handshake message that identifies the sender.
pub(super) const HELLO: u8 = 32;
/// A handshake message that proves that the sender knows the cluster secret.
pub(super) const PROOF: u8 = 33;
/// A handshake rejection and its reason.
pub(super) const HANDSHAKE_REJECTED: u8 = 34;
pub(crate) const REQUEST: u8 = 35;
pub(crate) const REPLY: u8 = 36;
/// A chunk of a file.
pub(crate) const FILE_CHUNK: u8 = 37;
/// A frame sent instead of a handshake, to verify who is connecting. It asks the receiver: "Did you start the outbound
/// handshake that uses the nonce in this payload?" The reply is also a `CONFIRM` frame.
pub(super) const CONFIRM: u8 = 38;

const READ_BUFFER_BYTES: usize = 8 * 1024;
/// Frames up to this size do not count against the memory budget, so heartbeats and votes never wait for memory.
const UNBUDGETED_BYTES_MAX: u32 = 4 * 1024;
/// The time limit for receiving a frame that counts against the memory budget.
const BUDGETED_TIMEOUT: Duration = Duration::from_secs(30);
/// The idle time before TCP keepalive probes start. These probes and `TCP_USER_TIMEOUT` detect a peer that disappears
/// without closing its connections.
const KEEPALIVE: Duration = Duration::from_secs(3);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(6);

/// A framed connection to another node.
pub(crate) struct FramedStream {
    stream: BufReader<Stream>,
}

pub(crate) struct ReceivedFrame {
    /// The kind byte followed by the payload.
    body: Vec<u8>,
}

impl FramedStream {
    pub(crate) fn new(mut stream: Stream) -> Result<FramedStream> {
        let tcp = stream.tcp();
        tcp.set_nodelay(true)?;
        SockRef::from(&*tcp)
            .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE_INTERVAL))?;
        platform::limit_unacknowledged_time(tcp.as_fd(), TCP_USER_TIMEOUT)?;
        Ok(FramedStream { stream: BufReader::with_capacity(READ_BUFFER_BYTES, stream) })
    }

    pub(crate) async fn send(&mut self, kind: u8, payload: &[u8]) -> Result<()> {
        if payload.len() >= disk_frame::MAX_RECORD_BYTES {
            let message = format!("a message of {} bytes is too large", payload.len());
            return Err(Error::new(ErrorKind::InvalidInput, message));
        }
        let mut bytes = Vec::with_capacity(HEADER_BYTES + 1 + payload.len());
        disk_frame::encode(&mut bytes, kind, |out| out.extend_from_slice(payload));
        self.stream.get_mut().write_all(&bytes).await?;
        // TLS may buffer part of the frame.
        self.stream.get_mut().flush().await
    }

    pub(super) async fn send_json(&mut self, kind: u8, message: &impl Serialize) -> Result<()> {
        self.send(kind, &serde_json::to_vec(message)?).await
    }

    /// Returns the next frame, or `None` if the peer closed the connection between frames.
    pub(crate) async fn receive(&mut self, bytes_max: usize) -> Result<Option<ReceivedFrame>> {
        self.receive_within(bytes_max, None).await
    }

    /// Like [`FramedStream::receive`], but limits memory use: a large frame first acquires one permit per byte from the
    /// semaphore `budget`, and holds them until it has arrived.
    pub(crate) async fn receive_within(
        &mut self,
        bytes_max: usize,
        budget: Option<&Semaphore>,
    ) -> Result<Option<ReceivedFrame>> {
        if self.stream.fill_buf().await?.is_empty() {
            return Ok(None);
        }
        let mut header = [0; HEADER_BYTES];
        self.stream.read_exact(&mut header).await?;
        let (length, expected) = disk_frame::split_header(header);
        let size = length as usize;
        if size == 0 || size > bytes_max {
            return Err(Error::new(ErrorKind::InvalidData, "the peer does not speak the Ottla controller protocol"));
        }
        // The length is untrusted, so allocate it up front only after reserving it from `budget`. Otherwise let the
        // buffer grow as bytes arrive.
        let mut body = Vec::new();
        let mut rest = (&mut self.stream).take(u64::from(length));
        match budget.filter(|_| length > UNBUDGETED_BYTES_MAX) {
            Some(budget) => {
                let _permits = budget.acquire_many(length).await.map_err(Error::other)?;
                body.reserve_exact(size);
                timeout(BUDGETED_TIMEOUT, rest.read_to_end(&mut body)).await??
            }
            None => rest.read_to_end(&mut body).await?,
        };
        if body.len() < size {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        if disk_frame::checksum(length, &body) != expected {
            return Err(Error::new(ErrorKind::InvalidData, "message checksum mismatch"));
        }
        Ok(Some(ReceivedFrame { body }))
    }

    /// Waits for the first bytes of an inbound connection, and returns whether they start a Kafka request. Both protocols
    /// begin with the length of a short message. Kafka's is big-endian, so its first two bytes are zero, and a node's is
    /// little-endian, so they are not.
    pub(crate) async fn starts_with_kafka_request(&mut self) -> Result<bool> {
        Ok(matches!(self.stream.fill_buf().await?, [0] | [0, 0, ..]))
    }

    /// Gives up the framing, for a connection from a Kafka client.
    pub(crate) fn into_kafka_connection(
        mut self,
        peer: SocketAddr,
        unauthenticated: oneshot::Sender<()>,
    ) -> Result<KafkaConnection> {
        let local = self.stream.get_mut().tcp().local_addr()?;
        let (server_name, certificate) = self.stream.get_ref().client_identity();
        Ok(KafkaConnection { stream: Box::new(self.stream), peer, local, server_name, certificate, unauthenticated })
    }

    /// Whether the connection can be reused: it is open and has no unread data.
    pub(super) fn is_idle(&mut self) -> bool {
        self.stream.buffer().is_empty()
            && SockRef::from(&*self.stream.get_mut().tcp())
                .peek(&mut [MaybeUninit::uninit()])
                .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

impl ReceivedFrame {
    pub(crate) fn kind(&self) -> u8 {
        self.body[0]
    }

    pub(crate) fn payload(&self) -> &[u8] {
        &self.body[1..]
    }

    /// Decodes the JSON payload. Fails if the message is not of the given kind.
    pub(crate) fn json<T: DeserializeOwned>(&self, kind: u8) -> Result<T> {
        if self.kind() != kind {
            return Err(Error::new(ErrorKind::InvalidData, "unexpected message type"));
        }
        Ok(serde_json::from_slice(self.payload())?)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn only_large_frames_wait_for_the_budget() {
        const LARGE_BYTES: usize = 10_000;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let caller = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut sender = FramedStream::new(Stream::Plain(caller)).unwrap();
        let mut receiver = FramedStream::new(Stream::Plain(listener.accept().await.unwrap().0)).unwrap();
        sender.send(REQUEST, b"small").await.unwrap();
        sender.send(REQUEST, &[7; LARGE_BYTES]).await.unwrap();

        let budget = Semaphore::new(0);
        let small = receiver.receive_within(usize::MAX, Some(&budget)).await.unwrap().unwrap();
        assert_eq!(small.payload(), b"small");
        let mut large = std::pin::pin!(receiver.receive_within(usize::MAX, Some(&budget)));
        assert!(timeout(Duration::from_millis(50), &mut large).await.is_err());
        budget.add_permits(LARGE_BYTES + 1);
        assert_eq!(large.await.unwrap().unwrap().payload(), [7; LARGE_BYTES]);
        assert_eq!(budget.available_permits(), LARGE_BYTES + 1);
    }
}
