//! The byte stream between nodes: TCP, with TLS if the controller listener uses it.

use std::io::{self, ErrorKind, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use cpu_limiter::run_with_permits;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};

use super::pending_handshakes::Origin;
use crate::blocking::blocking;
use crate::config::MemberTls;
use crate::types::Address;

/// Each of these two semaphores lets one step of an inbound TLS handshake run at a time. Any host can start a
/// handshake, so known nodes have their own semaphore and never queue behind unknown hosts.
static NODE_PERMITS: Semaphore = Semaphore::const_new(1);
static UNKNOWN_PEER_PERMITS: Semaphore = Semaphore::const_new(1);

/// A connection with another node.
pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Stream {
    /// Wraps an outbound connection, performing the TLS handshake if configured.
    pub(crate) async fn connect(address: &Address, tcp: TcpStream, tls: Option<&Arc<MemberTls>>) -> Result<Stream> {
        let Some(tls) = tls.map(Arc::clone) else { return Ok(Stream::Plain(tcp)) };
        let config = blocking(move || (tls.client)()).await?;
        let host = address.host.split('%').next().unwrap_or_default().to_owned();
        let name = ServerName::try_from(host).map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))?;
        let stream = TlsConnector::from(config).connect(name, tcp).await?;
        Ok(Stream::Tls(Box::new(stream.into())))
    }

    /// Wraps an inbound connection, performing the TLS handshake if configured.
    pub(crate) async fn accept(tcp: TcpStream, tls: Option<&Arc<MemberTls>>, origin: Origin) -> Result<Stream> {
        let Some(tls) = tls.map(Arc::clone) else { return Ok(Stream::Plain(tcp)) };
        let hello = LazyConfigAcceptor::new(Acceptor::default(), tcp).await?;
        // Take a permit for every step of the TLS handshake, not just the first: a client can make the server compute
        // its expensive signature only after the client's second message.
        let permits = if origin.is_unknown() { &UNKNOWN_PEER_PERMITS } else { &NODE_PERMITS };
        let handshake = run_with_permits(permits, async move { hello.into_stream((tls.server)()).await });
        let stream = handshake.await.map_err(io::Error::other)??;
        Ok(Stream::Tls(Box::new(stream.into())))
    }

    /// Returns the SNI name and the client certificate of an inbound TLS connection.
    pub(super) fn client_identity(&self) -> (Option<String>, Option<Vec<u8>>) {
        let Stream::Tls(stream) = self else { return (None, None) };
        let TlsStream::Server(stream) = &**stream else { return (None, None) };
        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        (session.server_name().map(str::to_owned), certificate.map(|certificate| certificate.to_vec()))
    }

    pub(super) fn tcp(&mut self) -> &mut TcpStream {
        match self {
            Stream::Plain(stream) => stream,
            Stream::Tls(stream) => stream.get_mut().0,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
