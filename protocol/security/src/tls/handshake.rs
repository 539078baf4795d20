//! The sans-I/O server handshake, which produces a `TlsSession`.

use std::mem::take;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::server::{Acceptor, ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{ConnectionState, EncodeError, EncodeTlsData, UnbufferedStatus};
use rustls::{Error, InvalidMessage, ServerConfig};

use super::record_layer::{RECORD_MAX_BYTES, TlsSession, record_bytes};
use super::server::ServerTls;

/// The maximum number of unprocessed bytes from a client. A long certificate chain is about a tenth of this.
const INCOMING_MAX_BYTES: usize = (64 << 10) + RECORD_MAX_BYTES;

/// A failed handshake.
#[derive(Debug)]
pub struct HandshakeError {
    pub reason: Error,
    /// The TLS alert to send to the peer; may be empty.
    pub alert: Vec<u8>,
}

impl From<Error> for HandshakeError {
    fn from(reason: Error) -> HandshakeError {
        HandshakeError { reason, alert: Vec::new() }
    }
}

/// Accumulates a client's ClientHello.
#[derive(Default)]
pub struct ClientHelloReader {
    /// The caller appends received bytes here.
    pub incoming: Vec<u8>,
    acceptor: Acceptor,
    read_bytes: usize,
}

impl ClientHelloReader {
    /// Processes the received bytes, and returns the handshake once the ClientHello is complete. Nothing is signed
    /// before then.
    ///
    /// # Errors
    /// If the bytes are not a valid ClientHello.
    pub fn read(&mut self, tls: &ServerTls) -> Result<Option<TlsHandshake>, HandshakeError> {
        while self.read_bytes < self.incoming.len() {
            let read = self.acceptor.read_tls(&mut &self.incoming[self.read_bytes..]);
            self.read_bytes += read.map_err(|_| Error::from(InvalidMessage::HandshakePayloadTooLarge))?;
            match self.acceptor.accept() {
                Ok(None) => {}
                Ok(Some(accepted)) => {
                    let hello = accepted.client_hello();
                    let server_name = hello.server_name().map(str::to_owned);
                    let handshake = TlsHandshake::new(tls.config_for(&hello), server_name, take(&mut self.incoming));
                    return Ok(Some(handshake?));
                }
                Err((reason, mut accepted_alert)) => {
                    let mut alert = Vec::new();
                    // Writing to a `Vec` cannot fail.
                    let _ = accepted_alert.write_all(&mut alert);
                    return Err(HandshakeError { reason, alert });
                }
            }
        }
        Ok(None)
    }
}

/// A handshake in progress, after the ClientHello.
pub struct TlsHandshake {
    connection: UnbufferedServerConnection,
    /// The SNI host name.
    pub server_name: Option<String>,
    /// The caller appends received bytes here.
    pub incoming: Vec<u8>,
    /// The length of the prefix of `incoming` that is passed to rustls. The prefix covers only what the handshake
    /// needs, because rustls would otherwise decrypt application data too.
    fed_bytes: usize,
    /// The bytes that the caller must send before waiting for more input.
    pub outgoing: Vec<u8>,
}

/// The result of a completed handshake.
pub struct TlsAccepted {
    pub session: TlsSession,
    /// TLS records that arrived after the client's last handshake message: a client may send data before it learns that
    /// it was accepted.
    pub incoming: Vec<u8>,
    /// The SNI host name.
    pub server_name: Option<String>,
    pub certificate: Option<CertificateDer<'static>>,
}

enum NextAction {
    Continue,
    NeedRecord,
    Established,
}

impl TlsHandshake {
    /// Starts a handshake. `incoming` must start with the ClientHello.
    pub(super) fn new(
        config: Arc<ServerConfig>,
        server_name: Option<String>,
        incoming: Vec<u8>,
    ) -> Result<TlsHandshake, Error> {
        let connection = UnbufferedServerConnection::new(config)?;
        Ok(TlsHandshake { connection, server_name, incoming, fed_bytes: 0, outgoing: Vec::new() })
    }

    /// Advances the handshake as far as the received bytes allow. Returns whether it is complete.
    pub fn advance(&mut self) -> Result<bool, HandshakeError> {
        loop {
            let fed = &mut self.incoming[..self.fed_bytes];
            let UnbufferedStatus { discard, state, .. } = self.connection.process_tls_records(fed);
            let next = match state {
                Ok(ConnectionState::EncodeTlsData(record)) => encode(record, &mut self.outgoing),
                Ok(ConnectionState::TransmitTlsData(sending)) => {
                    sending.done();
                    NextAction::Continue
                }
                Ok(ConnectionState::WriteTraffic(_)) => NextAction::Established,
                Ok(_) => NextAction::NeedRecord,
                Err(reason) => return Err(HandshakeError { reason, alert: self.take_final_output() }),
            };
            self.incoming.drain(..discard);
            self.fed_bytes -= discard;
            match next {
                NextAction::Continue => {}
                NextAction::Established if !self.connection.is_handshaking() => return Ok(true),
                NextAction::Established | NextAction::NeedRecord => {
                    if self.incoming.len() > INCOMING_MAX_BYTES {
                        return Err(Error::from(InvalidMessage::HandshakePayloadTooLarge).into());
                    }
                    let unfed = &self.incoming[self.fed_bytes..];
                    self.fed_bytes += match record_bytes(unfed) {
                        Ok(Some(bytes)) if bytes <= unfed.len() => bytes,
                        Ok(_) => return Ok(false),
                        // The record header is invalid. Pass all remaining bytes to rustls, so that it produces the
                        // right alert.
                        Err(_) => unfed.len(),
                    };
                }
            }
        }
    }

    /// Returns the remaining output, including the alert, after a failed handshake.
    fn take_final_output(&mut self) -> Vec<u8> {
        let mut output = take(&mut self.outgoing);
        // Check `wants_write` first: with nothing left to send, rustls would try to parse its earlier input again.
        while self.connection.wants_write()
            && let Ok(ConnectionState::EncodeTlsData(record)) = self.connection.process_tls_records(&mut []).state
        {
            encode(record, &mut output);
        }
        output
    }

    /// Converts a completed handshake into a session. Fails if the handshake is not complete.
    pub fn finish(self) -> Result<TlsAccepted, Error> {
        let certificate = self.connection.peer_certificates().and_then(|chain| chain.first()).cloned();
        let session = TlsSession::new(self.connection)?;
        Ok(TlsAccepted { session, incoming: self.incoming, server_name: self.server_name, certificate })
    }
}

fn encode(mut record: EncodeTlsData<'_, ServerConnectionData>, outgoing: &mut Vec<u8>) -> NextAction {
    // Encoding into an empty buffer reports the required size.
    if let Err(EncodeError::InsufficientSize(needed)) = record.encode(&mut []) {
        let start = outgoing.len();
        outgoing.resize(start + needed.required_size, 0);
        let _ = record.encode(&mut outgoing[start..]);
    }
    NextAction::Continue
}
