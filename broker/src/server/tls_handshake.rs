//! The server side of the TLS handshake. Failures are explained with a remedy, because clients rarely report why they
//! disconnected.

use std::io::{self, ErrorKind};

use security::{ClientHelloReader, HandshakeError, ServerTls, TlsAccepted, TlsHandshake, explain_tls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{AlertDescription, Error};

use super::sniff::{Stranger, sniff_tls};
use super::tls_stream::TlsStream;
use crate::login::calculate;

/// The read size during a handshake. Most messages fit.
const READ_BYTES: usize = 2 << 10;

/// Why a handshake did not complete.
pub(crate) enum Refused {
    /// The client does not speak TLS.
    Stranger(Stranger, TcpStream),
    /// The client disconnected or the network failed.
    Gone(io::Error),
    /// Negotiation failed. Carries the cause and the remedy.
    Failed(String),
}

impl From<io::Error> for Refused {
    fn from(error: io::Error) -> Refused {
        Refused::Gone(error)
    }
}

/// An established TLS connection and the identities from its handshake.
pub(crate) struct Shaken {
    pub(crate) stream: TlsStream,
    /// The SNI name.
    pub(crate) server_name: Option<String>,
    /// The client certificate, if one was presented.
    pub(crate) certificate: Option<CertificateDer<'static>>,
}

/// Performs the server handshake.
///
/// Signing starts only after the ClientHello, and few handshakes sign concurrently. A client that sends nothing thus
/// holds no permit, and a connection flood cannot take the CPU from established clients.
pub(crate) async fn shake_hands(tls: &ServerTls, mut socket: TcpStream) -> Result<Shaken, Refused> {
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 {
        return Err(Refused::Gone(ErrorKind::UnexpectedEof.into()));
    }
    if let Some(stranger) = sniff_tls(first[0]) {
        return Err(Refused::Stranger(stranger, socket));
    }
    let handshake = hear(&mut socket, tls).await.map_err(|error| refused(error, None, tls))?;
    let wanted = handshake.server_name.clone();
    // Limit the whole rest of the handshake, because a client can defer the signature until its second message.
    let answered = calculate(answer(socket, handshake)).await.map_err(io::Error::other)?;
    answered.map_err(|error| refused(error, wanted.as_deref(), tls))
}

/// Reads the ClientHello.
async fn hear(socket: &mut TcpStream, tls: &ServerTls) -> io::Result<TlsHandshake> {
    let mut hello = ClientHelloReader::default();
    loop {
        read_more(socket, &mut hello.incoming).await?;
        match hello.read(tls) {
            Ok(Some(handshake)) => return Ok(handshake),
            Ok(None) => {}
            Err(error) => return Err(tell(socket, error).await),
        }
    }
}

/// Drives the handshake to completion.
async fn answer(mut socket: TcpStream, mut handshake: TlsHandshake) -> io::Result<Shaken> {
    loop {
        let is_over = match handshake.advance() {
            Ok(is_over) => is_over,
            Err(error) => return Err(tell(&mut socket, error).await),
        };
        socket.write_all(&handshake.outgoing).await?;
        handshake.outgoing.clear();
        if is_over {
            break;
        }
        read_more(&mut socket, &mut handshake.incoming).await?;
    }
    let TlsAccepted { session, incoming, server_name, certificate } = handshake.finish().map_err(io::Error::other)?;
    Ok(Shaken { stream: TlsStream::new(socket, session, incoming), server_name, certificate })
}

async fn read_more(socket: &mut TcpStream, incoming: &mut Vec<u8>) -> io::Result<()> {
    incoming.reserve(READ_BYTES);
    match socket.read_buf(incoming).await? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

/// Sends the TLS alert, if the client is still connected, and returns the error.
async fn tell(socket: &mut TcpStream, HandshakeError { reason, alert }: HandshakeError) -> io::Error {
    let _ = socket.write_all(&alert).await;
    io::Error::new(ErrorKind::InvalidData, reason)
}

fn refused(error: io::Error, wanted: Option<&str>, tls: &ServerTls) -> Refused {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(reason) => Refused::Failed(explain(reason, wanted, tls)),
        None => Refused::Gone(error),
    }
}

/// Describes a failure and its remedy. `wanted` is the SNI name.
fn explain(reason: &Error, wanted: Option<&str>, tls: &ServerTls) -> String {
    use AlertDescription as Alert;
    match reason {
        Error::AlertReceived(
            Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate,
        ) => distrusted(wanted, tls),
        reason => explain_tls(reason),
    }
}

/// Explains why a client rejected this listener's certificate.
fn distrusted(wanted: Option<&str>, tls: &ServerTls) -> String {
    let certificates = tls.certificates();
    if let Some(wanted) = wanted
        && !certificates.iter().any(|certificate| certificate.matches_host(wanted))
    {
        let names: Vec<&str> = certificates.iter().flat_map(|known| &known.names).map(String::as_str).collect();
        let names = if names.is_empty() { "no names".to_owned() } else { names.join(", ") };
        return format!(
            "the client connected to {wanted}, but the certificate is valid for {names}: issue a certificate that \
             includes that host name"
        );
    }
    let signed = certificates.first().map(|known| format!(" {} (fingerprint {})", known.issuer, known.fingerprint));
    format!(
        "the client does not trust the certificate of this listener: configure the CA{} in ssl.truststore.* (Java), \
         ssl.ca.location (librdkafka) or caCert (Dapr); if the client connects by IP address, the certificate must \
         include that address",
        signed.unwrap_or_default()
    )
}
