//! The server side of the TLS handshake. Failures are explained with a remedy, because clients rarely report why they
//! disconnected.

use std::io::{self, ErrorKind};

use security::{ClientHelloReader, HandshakeError, ServerTls, TlsAccepted, TlsHandshake, explain_tls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{AlertDescription, Error};

use super::protocol_mismatch::{ProtocolMismatch, sniff_tls};
use super::tls_stream::TlsStream;
use access::authn::run_limited;

/// The size of each socket read during a handshake. Most handshake messages fit in one read.
const READ_BYTES: usize = 2 << 10;

/// Why a handshake did not complete.
pub(crate) enum HandshakeFailure {
    /// The client does not speak TLS.
    WrongProtocol(ProtocolMismatch, TcpStream),
    /// The client disconnected or the network failed.
    Disconnected(io::Error),
    /// Negotiation failed. Carries the cause and the remedy.
    Failed(String),
}

impl From<io::Error> for HandshakeFailure {
    fn from(error: io::Error) -> HandshakeFailure {
        HandshakeFailure::Disconnected(error)
    }
}

/// An established TLS connection and the identities from its handshake.
pub(crate) struct AcceptedTls {
    pub stream: TlsStream,
    /// The SNI name.
    pub(crate) server_name: Option<String>,
    /// The client certificate, if one was presented.
    pub certificate: Option<CertificateDer<'static>>,
}

/// Performs the server handshake.
///
/// The CPU-heavy signing starts only after the ClientHello, and needs one of the few permits of the crypto pool, which
/// limits concurrent cryptographic work. A client that sends nothing thus holds no permit, and a connection flood
/// cannot take the CPU from established clients.
pub(crate) async fn accept_tls(tls: &ServerTls, mut socket: TcpStream) -> Result<AcceptedTls, HandshakeFailure> {
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 {
        return Err(HandshakeFailure::Disconnected(ErrorKind::UnexpectedEof.into()));
    }
    if let Some(mismatch) = sniff_tls(first[0]) {
        return Err(HandshakeFailure::WrongProtocol(mismatch, socket));
    }
    let handshake = read_client_hello(&mut socket, tls).await.map_err(|error| to_failure(error, None, tls))?;
    let sni_name = handshake.server_name.clone();
    // Run all remaining steps under the limit on concurrent cryptographic work, not only the first: a client can
    // postpone the server's CPU-heavy signing until the client's second message.
    let completed = run_limited(complete_handshake(socket, handshake)).await.map_err(io::Error::other)?;
    completed.map_err(|error| to_failure(error, sni_name.as_deref(), tls))
}

/// Reads the ClientHello.
async fn read_client_hello(socket: &mut TcpStream, tls: &ServerTls) -> io::Result<TlsHandshake> {
    let mut hello = ClientHelloReader::default();
    loop {
        read_more(socket, &mut hello.incoming).await?;
        match hello.read(tls) {
            Ok(Some(handshake)) => return Ok(handshake),
            Ok(None) => {}
            Err(error) => return Err(send_alert(socket, error).await),
        }
    }
}

/// Drives the handshake to completion.
async fn complete_handshake(mut socket: TcpStream, mut handshake: TlsHandshake) -> io::Result<AcceptedTls> {
    loop {
        let is_complete = match handshake.advance() {
            Ok(is_complete) => is_complete,
            Err(error) => return Err(send_alert(&mut socket, error).await),
        };
        socket.write_all(&handshake.outgoing).await?;
        handshake.outgoing.clear();
        if is_complete {
            break;
        }
        read_more(&mut socket, &mut handshake.incoming).await?;
    }
    let TlsAccepted { session, incoming, server_name, certificate } = handshake.finish().map_err(io::Error::other)?;
    Ok(AcceptedTls { stream: TlsStream::new(socket, session, incoming), server_name, certificate })
}

async fn read_more(socket: &mut TcpStream, incoming: &mut Vec<u8>) -> io::Result<()> {
    incoming.reserve(READ_BYTES);
    match socket.read_buf(incoming).await? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

/// Sends the TLS alert, if the client is still connected, and returns the error.
async fn send_alert(socket: &mut TcpStream, HandshakeError { reason, alert }: HandshakeError) -> io::Error {
    let _ = socket.write_all(&alert).await;
    io::Error::new(ErrorKind::InvalidData, reason)
}

fn to_failure(error: io::Error, sni_name: Option<&str>, tls: &ServerTls) -> HandshakeFailure {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(reason) => HandshakeFailure::Failed(explain(reason, sni_name, tls)),
        None => HandshakeFailure::Disconnected(error),
    }
}

/// Describes a failure and its remedy.
fn explain(reason: &Error, sni_name: Option<&str>, tls: &ServerTls) -> String {
    use AlertDescription as Alert;
    match reason {
        Error::AlertReceived(
            Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate,
        ) => explain_untrusted_certificate(sni_name, tls),
        reason => explain_tls(reason),
    }
}

/// Explains why a client rejected this listener's certificate.
fn explain_untrusted_certificate(sni_name: Option<&str>, tls: &ServerTls) -> String {
    let certificates = tls.certificates();
    if let Some(sni_name) = sni_name
        && !certificates.iter().any(|certificate| certificate.matches_host(sni_name))
    {
        let names: Vec<&str> = certificates.iter().flat_map(|known| &known.names).map(String::as_str).collect();
        let names = if names.is_empty() { "no names".to_owned() } else { names.join(", ") };
        return format!(
            "the client connected to {sni_name}, but the certificate is valid for {names}: issue a certificate that \
             includes that host name"
        );
    }
    let issuer = certificates.first().map(|known| format!(" {} (fingerprint {})", known.issuer, known.fingerprint));
    format!(
        "the client does not trust the certificate of this listener: configure the CA{} in ssl.truststore.* (Java), \
         ssl.ca.location (librdkafka) or caCert (Dapr); if the client connects by IP address, the certificate must \
         include that address",
        issuer.unwrap_or_default()
    )
}
