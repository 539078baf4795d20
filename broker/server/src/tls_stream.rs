//! A TLS stream after the handshake. rustls frames, decrypts and encrypts the records, and this stream moves the bytes
//! between rustls and the socket.
//!
//! The stream of tokio-rustls is not used here, because it makes a system call for every 4 KiB that it reads, and cannot
//! [send separately](super::socket_writer::WriteHalf::send_separately).

use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::rustls::ServerConnection;

use super::scratch_buffer::{SCRATCH_BYTES, return_scratch, take_scratch};
use super::tls_halves::RecordStream;

/// A socket read asks for this much more than the plaintext that is wanted, to allow for the overhead of the records.
const OVERHEAD_BYTES: usize = 256;
/// A socket read asks for at least one full record, because rustls can decrypt only whole records.
const READ_MIN_BYTES: usize = (16 << 10) + OVERHEAD_BYTES;

/// Reads and writes plaintext over a TLS session.
pub(crate) struct TlsStream {
    socket: TcpStream,
    session: ServerConnection,
    /// Ciphertext that rustls has not taken yet, because its plaintext has not been read. At most about one record.
    unread: Bytes,
}

impl TlsStream {
    pub(super) fn new(socket: TcpStream, mut session: ServerConnection) -> TlsStream {
        // `TlsWriter` bounds the output: it queues a piece only after the previous one has been sent.
        session.set_buffer_limit(None);
        TlsStream { socket, session, unread: Bytes::new() }
    }

    /// Lets rustls process what it has taken. Once rustls has rejected a record, every call returns that error.
    fn process(&mut self) -> io::Result<()> {
        self.session.process_new_packets().map(drop).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
    }

    /// Decrypts into `out` until `ciphertext` is used up, further plaintext does not fit, or the peer has closed.
    fn decrypt(&mut self, ciphertext: &mut &[u8], out: &mut ReadBuf<'_>) -> io::Result<()> {
        loop {
            let processed = self.process();
            while out.remaining() > 0
                && let Ok(plaintext @ [_, ..]) = self.session.reader().into_first_chunk()
            {
                let count = plaintext.len().min(out.remaining());
                out.put_slice(&plaintext[..count]);
                self.session.reader().consume(count);
            }
            processed?;
            if ciphertext.is_empty() || !self.session.wants_read() {
                return Ok(());
            }
            self.session.read_tls(ciphertext)?;
        }
    }

    /// Waits until there is plaintext or the peer has closed, and copies what fits into `out`.
    fn poll_decrypt(&mut self, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let capacity = out.remaining();
        let unread = std::mem::take(&mut self.unread);
        let mut rest = &unread[..];
        let mut decrypted = self.decrypt(&mut rest, out);
        self.unread = unread.slice_ref(rest);
        while decrypted.is_ok() && out.remaining() == capacity && self.session.wants_read() {
            decrypted = ready!(self.poll_socket(context, out));
        }
        if decrypted.is_err() {
            // Send the alert now. If the socket does not accept it, `poll_close` tries again.
            let _ = self.poll_send(context);
        }
        // Return the plaintext that precedes a rejected record. The error recurs on the next read.
        Poll::Ready(if out.remaining() < capacity { Ok(()) } else { decrypted })
    }

    /// Reads from the socket once, about enough to fill `out`, and decrypts.
    fn poll_socket(&mut self, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut scratch = take_scratch();
        let limit = (out.remaining() + OVERHEAD_BYTES).clamp(READ_MIN_BYTES, SCRATCH_BYTES);
        let mut received = ReadBuf::new(&mut scratch[..limit]);
        let polled = Pin::new(&mut self.socket).poll_read(context, &mut received).map(|read| {
            read?;
            let mut ciphertext = received.filled();
            if ciphertext.is_empty() {
                // An end without close_notify is an error, because a third party may have truncated the stream.
                return Err(ErrorKind::UnexpectedEof.into());
            }
            let decrypted = self.decrypt(&mut ciphertext, out);
            self.unread = Bytes::copy_from_slice(ciphertext);
            decrypted
        });
        return_scratch(scratch);
        if polled.is_pending() {
            self.prepare_to_idle(context);
        }
        polled
    }

    /// Shrinks the buffer of rustls to 4 KiB, which rustls does only when it is asked to read, and sends any response to
    /// a control message.
    fn prepare_to_idle(&mut self, context: &mut Context<'_>) {
        let _ = self.session.read_tls(&mut NothingYet);
        // What is not sent now goes out with the next write, which also reports any error.
        let _ = self.poll_send(context);
    }

    fn poll_send_records(&mut self, context: &mut Context<'_>, separately: bool) -> Poll<io::Result<()>> {
        while self.session.wants_write() {
            ready!(self.socket.poll_write_ready(context))?;
            match self.session.write_tls(&mut RecordSink { socket: &self.socket, separately }) {
                Ok(0) => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Poll::Ready(Err(error)),
                _ => {}
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl RecordStream for TlsStream {
    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() || !self.session.wants_read() || self.process().is_err() {
            return Poll::Ready(Ok(()));
        }
        let polled = self.socket.poll_read_ready(context);
        if polled.is_pending() {
            self.prepare_to_idle(context);
        }
        polled
    }

    fn poll_has_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        ready!(self.poll_decrypt(context, &mut ReadBuf::new(&mut [])))?;
        Poll::Ready(Ok(!self.session.reader().into_first_chunk()?.is_empty()))
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_decrypt(context, buffer)
    }

    fn queue(&mut self, data: &[IoSlice<'_>]) -> io::Result<()> {
        // Without a buffer limit, rustls takes all of the data.
        self.session.writer().write_vectored(data).map(drop)
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send_records(context, false)
    }

    fn poll_send_separately(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send_records(context, true)
    }

    /// Sends close_notify. Without it, the peer's TLS library reports a truncation attack or a broken connection.
    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.session.send_close_notify();
        ready!(self.poll_send(context))?;
        Pin::new(&mut self.socket).poll_shutdown(context)
    }

    fn limit_unsent(&self, bytes: u32) {
        platform::limit_unsent(self.socket.as_fd(), bytes);
    }
}

/// A source that has no data yet, but has not ended.
struct NothingYet;

impl Read for NothingYet {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }
}

/// Lets rustls write to the socket without blocking.
struct RecordSink<'a> {
    socket: &'a TcpStream,
    /// Whether the kernel must not append later bytes to these.
    separately: bool,
}

impl Write for RecordSink<'_> {
    fn write(&mut self, record: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(record)])
    }

    fn write_vectored(&mut self, records: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.separately {
            true => self.socket.try_io(Interest::WRITABLE, || platform::send_separately(self.socket.as_fd(), records)),
            false => self.socket.try_write_vectored(records),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use foundation::memory::ByteBudget;
    use security::{CertificateAuthority, ClientTls, ServerTls, TlsSettings};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::timeout;
    use tokio_rustls::TlsConnector;
    use tokio_rustls::client::TlsStream as ClientStream;
    use tokio_rustls::rustls::{AlertDescription, Error};

    use super::*;
    use crate::frame_reader::FrameReader;
    use crate::read_half::{ReadError, ReadHalf};
    use crate::socket_writer::WriteHalf;
    use crate::socket_writer::tests::{file_backed_chunks, send_all};
    use crate::tls_halves::split;
    use crate::tls_handshake::{AcceptedTls, HandshakeFailure, accept_tls};

    const TIMEOUT: Duration = Duration::from_secs(30);

    async fn pair() -> (ClientStream<TcpStream>, TlsStream) {
        let (client, accepted) = handshake(&[], b"").await;
        (client, accepted.ok().unwrap().stream)
    }

    /// Connects to a server that has the `extra` settings. The client sends `first` with its last handshake message.
    async fn handshake(
        extra: &[(&str, &str)],
        first: &'static [u8],
    ) -> (ClientStream<TcpStream>, Result<AcceptedTls, HandshakeFailure>) {
        let ca = CertificateAuthority::create("town", 3).unwrap();
        let issued = ca.issue("kafka", &["127.0.0.1".to_owned()], 2).unwrap();
        let get = |key: &str| match key {
            "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
            "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
            "ssl.truststore.certificates" => Some(ca.certificate_pem().to_owned()),
            _ => extra.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned()),
        };
        let tls = ServerTls::load(&TlsSettings::for_server(&get).unwrap()).unwrap();
        let get = |key: &str| (key == "ssl.ca.pem").then(|| ca.certificate_pem().to_owned());
        let config = ClientTls::load(&TlsSettings::for_client(&get).unwrap()).unwrap().config();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let connecting = tokio::spawn(async move {
            let socket = TcpStream::connect(address).await.unwrap();
            let connector = TlsConnector::from(config);
            let connecting =
                connector.connect_with(address.ip().into(), socket, |client| client.writer().write_all(first).unwrap());
            connecting.await.unwrap()
        });
        let accepted = accept_tls(&tls, listener.accept().await.unwrap().0).await;
        (connecting.await.unwrap(), accepted)
    }

    /// Returns the alert that ended the client's connection.
    async fn received_alert(mut client: ClientStream<TcpStream>) -> AlertDescription {
        let error = timeout(TIMEOUT, client.read(&mut [0])).await.unwrap().unwrap_err();
        match error.get_ref().and_then(|error| error.downcast_ref()) {
            Some(Error::AlertReceived(alert)) => *alert,
            _ => panic!("not an alert: {error}"),
        }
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
        let (mut client, stream) = pair().await;
        let (mut reader, _writer) = split(stream);
        client.write_all(b"half").await.unwrap();
        client.flush().await.unwrap();
        drop(client.into_inner());
        let mut received = Vec::new();
        let error = timeout(TIMEOUT, reader.read_to_end(&mut received)).await.unwrap().unwrap_err();
        // Accept a reset too: the client's kernel resets the connection if the client closes with unread data.
        assert!([io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset].contains(&error.kind()), "{error}");
        assert_eq!(received, b"half");
    }

    #[tokio::test]
    async fn invalid_record_gets_a_fatal_alert_and_no_close_notify() {
        use AlertDescription::{BadRecordMac, DecodeError, UnexpectedMessage};
        let forged = [&[23, 3, 3, 0, 32][..], &[7; 32]].concat();
        let oversized = [&[23, 3, 3, 0x41, 1][..], &[7; 0x4101]].concat();
        for (record, alert) in [
            (&forged[..], BadRecordMac),
            (&[99, 3, 3, 0, 1, 0], DecodeError),
            (&[20, 3, 3, 0, 1, 1], UnexpectedMessage),
            (&[23, 9, 9, 0, 1, 0], DecodeError),
            (&oversized, BadRecordMac),
            (&[23, 3, 3, 0xff, 0xff], DecodeError),
        ] {
            let (mut client, stream) = pair().await;
            client.get_mut().0.write_all(record).await.unwrap();
            let (reader, mut writer) = split(stream);
            let mut frames = FrameReader::new(reader, ByteBudget::new(64 << 20), 64 << 20);
            assert!(matches!(frames.next(TIMEOUT).await, Err(ReadError::Io(_))), "{record:?}");
            writer.finish().await;
            assert_eq!(received_alert(client).await, alert, "{record:?}");
        }
    }

    #[tokio::test]
    async fn data_before_an_invalid_record_arrives_and_the_error_recurs() {
        let (mut client, stream) = pair().await;
        let (socket, session) = client.get_mut();
        session.writer().write_all(b"intact").unwrap();
        let mut records = Vec::new();
        session.write_tls(&mut records).unwrap();
        records.extend([&[23, 3, 3, 0, 32][..], &[7; 32]].concat());
        socket.write_all(&records).await.unwrap();
        let (mut reader, mut writer) = split(stream);
        let mut received = Vec::new();
        for _ in 0..2 {
            timeout(TIMEOUT, reader.readable()).await.unwrap().unwrap();
            let error = timeout(TIMEOUT, reader.read_to_end(&mut received)).await.unwrap().unwrap_err();
            assert_eq!((error.kind(), &received[..]), (ErrorKind::InvalidData, &b"intact"[..]));
        }
        writer.send(&[Bytes::from_static(b"late")].into()).await.unwrap_err();
        assert_eq!(received_alert(client).await, AlertDescription::BadRecordMac);
    }

    #[tokio::test]
    async fn missing_client_certificate_gets_an_alert() {
        let (client, accepted) = handshake(&[("ssl.client.auth", "required")], b"").await;
        assert!(matches!(accepted, Err(HandshakeFailure::Failed(reason)) if reason.contains("certificate")));
        assert_eq!(received_alert(client).await, AlertDescription::CertificateRequired);
    }

    #[tokio::test]
    async fn data_sent_with_the_last_handshake_message_is_received() {
        let (_client, accepted) = handshake(&[], b"soon").await;
        let (mut reader, _writer) = split(accepted.ok().unwrap().stream);
        timeout(TIMEOUT, reader.readable()).await.unwrap().unwrap();
        let mut received = [0; 4];
        timeout(TIMEOUT, reader.read_exact(&mut received)).await.unwrap().unwrap();
        assert_eq!(&received, b"soon");
    }

    #[tokio::test]
    async fn client_key_updates_are_honored() {
        let (mut client, stream) = pair().await;
        let (mut reader, mut writer) = split(stream);
        for round in 0..100_u8 {
            client.get_mut().1.refresh_traffic_keys().unwrap();
            client.write_all(&[round; 70]).await.unwrap();
            client.flush().await.unwrap();
            let mut received = [0; 70];
            timeout(TIMEOUT, reader.read_exact(&mut received)).await.unwrap().unwrap();
            assert_eq!(received, [round; 70]);
            send_all(&mut writer, [Bytes::from(vec![round; 100])].into()).await;
            let mut received = [0; 100];
            timeout(TIMEOUT, client.read_exact(&mut received)).await.unwrap().unwrap();
            assert_eq!(received, [round; 100]);
        }
    }

    /// The client reads nothing until it has written more than the sockets hold, so the server must read while its own
    /// output is blocked.
    #[tokio::test]
    async fn reading_continues_while_writing_is_blocked() {
        let data = Bytes::from(frame(16 << 20));
        for protocol in ["TLSv1.2", "TLSv1.3"] {
            let (mut client, accepted) = handshake(&[("ssl.enabled.protocols", protocol)], b"").await;
            let (mut reader, mut writer) = split(accepted.ok().unwrap().stream);
            let (mut at_client, mut at_server) = (vec![0; data.len()], vec![0; data.len()]);
            let client_side = async {
                client.write_all(&data).await.unwrap();
                client.flush().await.unwrap();
                client.read_exact(&mut at_client).await.unwrap();
            };
            let server_reads = async { reader.read_exact(&mut at_server).await.unwrap() };
            let all = async { tokio::join!(send_all(&mut writer, [data.clone()].into()), server_reads, client_side) };
            timeout(TIMEOUT, all).await.unwrap();
            assert!(at_client == data && at_server == data, "{protocol}");
        }
    }

    #[tokio::test]
    async fn half_closed_client_still_receives_the_response() {
        let (mut client, stream) = pair().await;
        let (mut reader, mut writer) = split(stream);
        client.write_all(b"question").await.unwrap();
        client.shutdown().await.unwrap();
        let mut received = Vec::new();
        timeout(TIMEOUT, reader.read_to_end(&mut received)).await.unwrap().unwrap();
        assert_eq!(received, b"question");
        let response = vec![7; 3 << 20];
        let sent = response.clone();
        let sending = tokio::spawn(async move {
            send_all(&mut writer, [Bytes::from(sent)].into()).await;
            writer.finish().await;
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
