//! A TLS stream after the handshake.

use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use security::TlsSession;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::tls_read_buffer::TlsReadBuffer;

/// The maximum plaintext encrypted at a time. No more is accepted until that piece has been sent.
pub(super) const PIECE_BYTES: usize = 64 << 10;
/// TLS records per system call: enough for `PIECE_BYTES` of data plus control messages.
const MAX_RECORDS_PER_WRITE: usize = 8;

/// Reads and writes plaintext over a TLS session.
pub(crate) struct TlsStream {
    socket: TcpStream,
    session: TlsSession,
    read_buffer: TlsReadBuffer,
}

impl TlsStream {
    pub(super) fn new(socket: TcpStream, session: TlsSession, incoming: Vec<u8>) -> TlsStream {
        TlsStream { socket, session, read_buffer: TlsReadBuffer::new(incoming) }
    }

    /// Waits until a read may return data or the end of the stream.
    pub(super) fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.session.has_peer_closed() || self.session.has_failed() || self.read_buffer.has_data_or_record() {
            return Poll::Ready(Ok(()));
        }
        self.socket.poll_read_ready(context)
    }

    /// Waits for data without consuming it. Returns false at the end of the stream.
    pub(super) fn poll_has_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        let polled = loop {
            match self.read_buffer.decrypt(&mut self.session) {
                Ok(false) if !self.session.has_peer_closed() => {
                    match self.read_buffer.poll_read(&mut self.socket, context, 0) {
                        Poll::Ready(Ok(())) => {}
                        Poll::Ready(Err(error)) => break Poll::Ready(Err(error)),
                        Poll::Pending => break Poll::Pending,
                    }
                }
                decrypted => break Poll::Ready(decrypted),
            }
        };
        self.finish_read(context);
        polled
    }

    /// Encrypts data, which is sent on the next flush.
    pub(super) fn encrypt(&mut self, data: &[&[u8]]) -> io::Result<()> {
        self.session.write(data).map_err(io::Error::other)
    }

    /// Sends the pending TLS records.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.session.wants_to_send() {
            let mut slices = [IoSlice::new(&[]); MAX_RECORDS_PER_WRITE];
            let count = self.session.outgoing_slices(&mut slices);
            let sent = ready!(Pin::new(&mut self.socket).poll_write_vectored(context, &slices[..count]))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.session.mark_sent(sent);
        }
        Poll::Ready(Ok(()))
    }

    /// As `poll_send`, but the kernel appends no later bytes to these.
    pub(super) fn poll_send_separately(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.session.wants_to_send() {
            ready!(self.socket.poll_write_ready(context))?;
            let mut slices = [IoSlice::new(&[]); MAX_RECORDS_PER_WRITE];
            let count = self.session.outgoing_slices(&mut slices);
            match self
                .socket
                .try_io(Interest::WRITABLE, || platform::send_separately(self.socket.as_fd(), &slices[..count]))
            {
                Ok(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Ok(sent) => self.session.mark_sent(sent),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn limit_unsent(&self, bytes: u32) {
        platform::limit_unsent(self.socket.as_fd(), bytes);
    }

    /// After a read, releases the scratch buffer and sends any TLS messages that the read produced.
    fn finish_read(&mut self, context: &mut Context<'_>) {
        self.read_buffer.release_scratch();
        // Unsent messages go out with the next write, which also reports any error.
        let _ = self.poll_send(context);
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let capacity = out.remaining();
        let polled = loop {
            if out.remaining() == 0 {
                break Poll::Ready(Ok(()));
            }
            match this.read_buffer.decrypt(&mut this.session) {
                Ok(true) => this.read_buffer.copy_to(out),
                // Return the data read so far; any error recurs on the next read.
                _ if out.remaining() < capacity => break Poll::Ready(Ok(())),
                Ok(false) if !this.session.has_peer_closed() => {
                    match this.read_buffer.poll_read(&mut this.socket, context, out.remaining()) {
                        Poll::Ready(Ok(())) => {}
                        other => break other,
                    }
                }
                decrypted => break Poll::Ready(decrypted.map(drop)),
            }
        };
        this.finish_read(context);
        polled
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_send(context))?;
        let count = data.len().min(PIECE_BYTES);
        this.encrypt(&[&data[..count]])?;
        // Try to send at once. Whatever the socket does not accept now is sent before the next write.
        let _ = this.poll_send(context)?;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_send(context)
    }

    /// Sends close_notify. Without it, the peer's TLS library reports a truncation attack or a broken connection.
    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.session.close();
        ready!(this.poll_send(context))?;
        Pin::new(&mut this.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use bytes::Bytes;
    use security::{CertificateAuthority, ClientTls, ServerTls, TlsSettings};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::timeout;
    use tokio_rustls::TlsConnector;
    use tokio_rustls::client::TlsStream as ClientStream;

    use super::*;
    use foundation::memory::ByteBudget;
    use crate::frame_reader::FrameReader;
    use crate::read_half::{ReadError, ReadHalf};
    use crate::socket_writer::WriteHalf;
    use crate::socket_writer::tests::{file_backed_chunks, send_all};
    use crate::tls_halves::split;
    use crate::tls_handshake::accept_tls;

    const TIMEOUT: Duration = Duration::from_secs(30);

    async fn pair() -> (ClientStream<TcpStream>, TlsStream) {
        let ca = CertificateAuthority::create("town", 3).unwrap();
        let issued = ca.issue("kafka", &["127.0.0.1".to_owned()], 2).unwrap();
        let get = |key: &str| match key {
            "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
            "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
            _ => None,
        };
        let tls = ServerTls::load(&TlsSettings::for_server(&get).unwrap()).unwrap();
        let get = |key: &str| (key == "ssl.ca.pem").then(|| ca.certificate_pem().to_owned());
        let config = ClientTls::load(&TlsSettings::for_client(&get).unwrap()).unwrap().config();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let connecting = tokio::spawn(async move {
            let socket = TcpStream::connect(address).await.unwrap();
            TlsConnector::from(config).connect(address.ip().into(), socket).await.unwrap()
        });
        let accepted = accept_tls(&tls, listener.accept().await.unwrap().0).await;
        (connecting.await.unwrap(), accepted.ok().unwrap().stream)
    }

    /// Returns a random size of up to `bits_max` bits, with each bit length about equally likely.
    fn random_size(random: &mut fastrand::Rng, bits_max: u8) -> usize {
        let bits = random.u8(1..=bits_max);
        random.usize(1..1 << bits)
    }

    fn frame(size: usize) -> Vec<u8> {
        let mut frame = i32::try_from(size).unwrap().to_be_bytes().to_vec();
        frame.extend((0..size).map(|index| (index % 251) as u8));
        frame
    }

    #[tokio::test]
    async fn frames_of_all_sizes_arrive_intact_for_any_fragmentation() {
        let mut random = fastrand::Rng::with_seed(5);
        let sizes: Vec<usize> = std::iter::repeat_with(|| random_size(&mut random, 17)).take(600).collect();
        let (mut client, stream) = pair().await;
        let sent: Vec<u8> = sizes.iter().flat_map(|size| frame(*size)).collect();
        let sending = tokio::spawn(async move {
            let mut rest = &sent[..];
            while !rest.is_empty() {
                let (now, later) = rest.split_at(random_size(&mut random, 17).min(rest.len()));
                client.write_all(now).await.unwrap();
                client.flush().await.unwrap();
                rest = later;
            }
            client.shutdown().await.unwrap();
            client
        });
        let (reader, _writer) = split(stream);
        let mut frames = FrameReader::new(reader, ByteBudget::new(64 << 20), 64 << 20);
        for size in sizes {
            let read = frames.next(TIMEOUT).await.unwrap();
            assert!(*read.bytes == frame(size)[4..], "{size}");
        }
        assert!(matches!(frames.next(TIMEOUT).await, Err(ReadError::Closed)));
        sending.await.unwrap();
    }

    #[tokio::test]
    async fn eof_without_close_notify_is_an_error() {
        let (mut client, mut stream) = pair().await;
        client.write_all(b"half").await.unwrap();
        client.flush().await.unwrap();
        drop(client.into_inner());
        let mut received = Vec::new();
        let error = timeout(TIMEOUT, stream.read_to_end(&mut received)).await.unwrap().unwrap_err();
        // Accept a reset too: the client's kernel resets the connection if the client closes with unread data.
        assert!([io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset].contains(&error.kind()), "{error}");
        assert_eq!(received, b"half");
    }

    #[tokio::test]
    async fn invalid_record_gets_a_fatal_alert_and_no_close_notify() {
        use tokio_rustls::rustls::AlertDescription::{BadRecordMac, DecodeError, RecordOverflow, UnexpectedMessage};
        let forged = [&[23, 3, 3, 0, 32][..], &[7; 32]].concat();
        for (record, alert) in [
            (&forged[..], BadRecordMac),
            (&[99, 3, 3, 0, 1, 0], UnexpectedMessage),
            (&[20, 3, 3, 0, 1, 1], UnexpectedMessage),
            (&[23, 9, 9, 0, 1, 0], DecodeError),
            (&[23, 3, 3, 0x41, 1], RecordOverflow),
            (&[23, 3, 3, 0xff, 0xff], RecordOverflow),
        ] {
            let (mut client, stream) = pair().await;
            client.get_mut().0.write_all(record).await.unwrap();
            let (reader, mut writer) = split(stream);
            let mut frames = FrameReader::new(reader, ByteBudget::new(64 << 20), 64 << 20);
            assert!(matches!(frames.next(TIMEOUT).await, Err(ReadError::Io(_))), "{record:?}");
            writer.finish().await;
            let error = timeout(TIMEOUT, client.read(&mut [0])).await.unwrap().unwrap_err();
            let received = error.get_ref().and_then(|error| error.downcast_ref());
            assert_eq!(received, Some(&tokio_rustls::rustls::Error::AlertReceived(alert)), "{record:?}");
        }
    }

    #[tokio::test]
    async fn half_closed_client_still_receives_the_response() {
        let (mut client, mut stream) = pair().await;
        client.write_all(b"question").await.unwrap();
        client.shutdown().await.unwrap();
        let mut received = Vec::new();
        timeout(TIMEOUT, stream.read_to_end(&mut received)).await.unwrap().unwrap();
        assert_eq!(received, b"question");
        let response = vec![7; 3 << 20];
        let sent = response.clone();
        let sending = tokio::spawn(async move {
            stream.write_all(&sent).await.unwrap();
            stream.shutdown().await.unwrap();
        });
        let mut received = Vec::new();
        timeout(TIMEOUT, client.read_to_end(&mut received)).await.unwrap().unwrap();
        assert!(received == response);
        sending.await.unwrap();
    }

    #[tokio::test]
    async fn file_and_memory_chunks_arrive_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let mut chunks = VecDeque::from([Bytes::from_static(b"first")]);
        for window in file_backed_chunks(directory.path()) {
            chunks.extend([window, Bytes::from_static(b"head"), Bytes::from(vec![7; 70_000])]);
        }
        let expected = chunks.make_contiguous().concat();
        let (mut client, stream) = pair().await;
        let sending = tokio::spawn(async move {
            let (_reader, mut writer) = split(stream);
            send_all(&mut writer, chunks).await;
            writer.finish().await;
        });
        let mut arrived = Vec::new();
        timeout(TIMEOUT, client.read_to_end(&mut arrived)).await.unwrap().unwrap();
        assert!(arrived == expected);
        sending.await.unwrap();
    }

    #[tokio::test]
    async fn has_more_does_not_consume_data() {
        let (mut client, stream) = pair().await;
        client.write_all(b"first").await.unwrap();
        client.flush().await.unwrap();
        let (mut reader, _writer) = split(stream);
        for _ in 0..3 {
            assert!(timeout(TIMEOUT, reader.has_more()).await.unwrap().unwrap());
            timeout(TIMEOUT, reader.readable()).await.unwrap().unwrap();
        }
        let mut received = [0; 5];
        timeout(TIMEOUT, reader.read_exact(&mut received)).await.unwrap().unwrap();
        assert_eq!(&received, b"first");
        client.shutdown().await.unwrap();
        assert!(!timeout(TIMEOUT, reader.has_more()).await.unwrap().unwrap());
    }
}
