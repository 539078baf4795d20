//! The server side of the TLS handshake. Failures are explained with a remedy, because clients rarely report why they
//! disconnected.

use std::io::{self, ErrorKind};

use access::authn::run_limited;
use security::{ServerTls, explain_tls};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::rustls::{AlertDescription, Error};

use super::protocol_mismatch::{ProtocolMismatch, sniff_tls};
use super::tls_stream::TlsStream;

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
pub(crate) async fn accept_tls(tls: &ServerTls, socket: TcpStream) -> Result<AcceptedTls, HandshakeFailure> {
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 {
        return Err(HandshakeFailure::Disconnected(ErrorKind::UnexpectedEof.into()));
    }
    if let Some(mismatch) = sniff_tls(first[0]) {
        return Err(HandshakeFailure::WrongProtocol(mismatch, socket));
    }
    let started = LazyConfigAcceptor::new(Acceptor::default(), socket).await;
    let started = started.map_err(|error| to_failure(error, None, tls))?;
    let server_name = started.client_hello().server_name().map(str::to_owned);
    let config = tls.config_for(&started.client_hello());
    // Run all remaining steps under the limit on concurrent cryptographic work, not only the first: a client can
    // postpone the server's CPU-heavy signing until the client's second message.
    let completed = run_limited(async move { started.into_stream(config).await }).await.map_err(io::Error::other)?;
    let (socket, session) = completed.map_err(|error| to_failure(error, server_name.as_deref(), tls))?.into_inner();
    let certificate = session.peer_certificates().and_then(|chain| chain.first()).cloned();
    Ok(AcceptedTls { stream: TlsStream::new(socket, session), server_name, certificate })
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
