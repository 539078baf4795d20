//! The transport to a broker: TCP with optional TLS.

use std::io::{self, BufRead, Read, Write};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use security::{ClientSecurity, explain_tls};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::ClientError;

/// The timeout for the TCP connection, and separately for the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The response timeout, in addition to the time that the broker may hold the request.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

type Tls = Box<TlsStream<TcpStream>>;

/// An open connection with non-blocking, readiness-based I/O, for callers that do their own framing.
pub struct Socket(Stream);

enum Stream {
    Plain(TcpStream),
    Tls(Tls),
}

/// The write half of a connection.
pub(crate) enum SocketWriter {
    Plain(OwnedWriteHalf),
    Tls(WriteHalf<Tls>),
}

/// The read half of a connection.
pub(crate) enum SocketReader {
    Plain(OwnedReadHalf),
    Tls(ReadHalf<Tls>),
}

impl Socket {
    /// Connects and performs the TLS handshake if configured, but not SASL.
    pub(crate) async fn connect(address: &str, security: &ClientSecurity) -> Result<Socket, ClientError> {
        let timed_out = |reason| ClientError::NoAnswer { address: address.into(), reason };
        let tcp = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        let tcp = tcp
            .map_err(|_| timed_out("the connection attempt timed out"))?
            .map_err(|error| socket_error(address, error))?;
        tcp.set_nodelay(true).map_err(|error| socket_error(address, error))?;
        let Some(tls) = &security.tls else { return Ok(Socket(Stream::Plain(tcp))) };
        let host = tls_host(address);
        let name = ServerName::try_from(host.to_owned()).map_err(|_| ClientError::Tls {
            address: address.into(),
            reason: format!("{host} is not a valid TLS server name"),
        })?;
        let stream = timeout(CONNECT_TIMEOUT, TlsConnector::from(tls.config()).connect(name, tcp)).await;
        let stream = stream.map_err(|_| timed_out("the TLS handshake timed out"))?;
        Ok(Socket(Stream::Tls(Box::new(stream.map_err(|error| socket_error(address, error))?))))
    }

    /// The broker's certificate in DER; `None` without TLS.
    pub fn peer_certificate(&self) -> Option<&[u8]> {
        match &self.0 {
            Stream::Plain(_) => None,
            Stream::Tls(stream) => Some(stream.get_ref().1.peer_certificates()?.first()?.as_ref()),
        }
    }

    pub(crate) fn into_halves(self) -> (SocketReader, SocketWriter) {
        match self.0 {
            Stream::Plain(stream) => {
                let (read, write) = stream.into_split();
                (SocketReader::Plain(read), SocketWriter::Plain(write))
            }
            Stream::Tls(stream) => {
                let (read, write) = tokio::io::split(stream);
                (SocketReader::Tls(read), SocketWriter::Tls(write))
            }
        }
    }

    /// Writes a frame and reads the next one, of at most `max_bytes`. The result excludes the length prefix.
    pub(crate) async fn exchange(&mut self, frame: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
        match &mut self.0 {
            Stream::Plain(stream) => exchange(stream, frame, max_bytes).await,
            Stream::Tls(stream) => exchange(stream, frame, max_bytes).await,
        }
    }

    /// Polls for read readiness. Fails if the connection is broken.
    pub fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Flush buffered TLS data first. Otherwise the broker may never receive the request whose response the caller
        // is waiting for.
        if let Stream::Tls(stream) = &self.0
            && stream.get_ref().1.wants_write()
            && let Poll::Ready(Err(error)) = self.poll_writable(context)
        {
            return Poll::Ready(Err(error));
        }
        self.tcp().poll_read_ready(context)
    }

    /// Polls for write readiness. Fails if the connection is broken.
    pub fn poll_writable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Stream::Tls(stream) = &mut self.0 {
            let (tcp, session) = stream.get_mut();
            if flush_tls(tcp, session)? {
                break;
            }
            ready!(tcp.poll_write_ready(context))?;
        }
        self.tcp().poll_write_ready(context)
    }

    /// Writes without blocking and returns the number of bytes accepted.
    ///
    /// # Errors
    /// `WouldBlock` if the send buffer is full; any other error means that the connection is broken.
    pub fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let stream = match &mut self.0 {
            Stream::Plain(stream) => return stream.try_write(bytes),
            Stream::Tls(stream) => stream,
        };
        let (tcp, session) = stream.get_mut();
        if !flush_tls(tcp, session)? {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let count = session.writer().write(bytes)?;
        flush_tls(tcp, session)?;
        Ok(count)
    }

    /// Reads without blocking and returns the number of bytes read, or 0 at end of stream.
    ///
    /// # Errors
    /// `WouldBlock` if no data is available; any other error means that the connection is broken.
    pub fn try_read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let stream = match &mut self.0 {
            Stream::Plain(stream) => return stream.try_read_buf(buffer),
            Stream::Tls(stream) => stream,
        };
        let (tcp, session) = stream.get_mut();
        loop {
            match drain_plaintext(session, buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                count => return count,
            }
            // The byte count can be ignored: at end of stream, `drain_plaintext` reports that in the next iteration.
            session.read_tls(&mut NonBlockingIo(tcp))?;
            if let Err(error) = session.process_new_packets() {
                // Try to send the fatal alert, but report the original error.
                let _ = flush_tls(tcp, session);
                return Err(io::Error::other(error));
            }
        }
    }

    fn tcp(&self) -> &TcpStream {
        match &self.0 {
            Stream::Plain(stream) => stream,
            Stream::Tls(stream) => stream.get_ref().0,
        }
    }
}

impl SocketWriter {
    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            SocketWriter::Plain(stream) => stream.write_all(bytes).await,
            SocketWriter::Tls(stream) => stream.write_all(bytes).await,
        }
    }

    /// Flushes buffered TLS data.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        match self {
            SocketWriter::Plain(_) => Ok(()),
            SocketWriter::Tls(stream) => stream.flush().await,
        }
    }
}

/// Adapts a socket to `Read` and `Write` without blocking.
struct NonBlockingIo<'a>(&'a TcpStream);

impl Read for NonBlockingIo<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for NonBlockingIo<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes buffered TLS data. Returns whether all of it was written.
fn flush_tls(tcp: &TcpStream, session: &mut rustls::ClientConnection) -> io::Result<bool> {
    while session.wants_write() {
        match session.write_tls(&mut NonBlockingIo(tcp)) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Moves all decrypted data into `buffer`. Returns the byte count, or 0 at end of stream.
fn drain_plaintext(session: &mut rustls::ClientConnection, buffer: &mut BytesMut) -> io::Result<usize> {
    let before = buffer.len();
    let mut reader = session.reader();
    loop {
        let count = match reader.fill_buf() {
            Ok(chunk) => {
                buffer.extend_from_slice(chunk);
                chunk.len()
            }
            // Return the data read so far. The next call hits the same error and reports it.
            Err(_) if buffer.len() > before => 0,
            Err(error) => return Err(error),
        };
        if count == 0 {
            return Ok(buffer.len() - before);
        }
        reader.consume(count);
    }
}

async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    frame: &[u8],
    max_bytes: usize,
) -> io::Result<Vec<u8>> {
    stream.write_all(frame).await?;
    stream.flush().await?;
    let size = usize::try_from(stream.read_i32().await?).unwrap_or(usize::MAX);
    if size > max_bytes {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid Kafka frame size"));
    }
    let mut response = vec![0; size];
    stream.read_exact(&mut response).await?;
    Ok(response)
}

/// Converts a socket error to a `ClientError`.
pub(crate) fn socket_error(address: &str, source: io::Error) -> ClientError {
    match source.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(error) => ClientError::Tls { address: address.into(), reason: explain_tls(error) },
        // The standard library's "invalid socket address" message is not helpful.
        None if source.kind() == io::ErrorKind::InvalidInput => ClientError::Io {
            address: address.into(),
            source: io::Error::new(source.kind(), "not a valid host:port address"),
        },
        None => ClientError::Io { address: address.into(), source },
    }
}

/// Returns the host of `host:port` as it appears in a certificate, without brackets or IPv6 zone.
pub(crate) fn tls_host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host.split_once('%').map_or(host, |(host, _zone)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_host_excludes_port_brackets_and_zone() {
        for (address, host) in [
            ("broker.example.com:9093", "broker.example.com"),
            ("10.0.0.1:9093", "10.0.0.1"),
            ("[::1]:9093", "::1"),
            ("[fe80::1%eth0]:9093", "fe80::1"),
        ] {
            assert_eq!(tls_host(address), host);
            assert!(ServerName::try_from(host).is_ok(), "{host}");
        }
    }
}
