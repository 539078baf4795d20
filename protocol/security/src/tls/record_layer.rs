//! The server's TLS record layer after the handshake. Incoming records are decrypted in place, and outgoing data is
//! encrypted once, a record at a time.
//!
//! rustls provides the keys and the ciphers. The record layer of rustls is not used, because it copies each record
//! several times and allocates for each; ARCHITECTURE.md has the measurement. `tests/support/src/fuzz/tls_records.rs`
//! compares the two implementations.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;

use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, Iv, MessageDecrypter, MessageEncrypter, OutboundChunks, OutboundPlainMessage,
};
use rustls::kernel::KernelConnection;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::{
    AlertDescription, ConnectionTrafficSecrets, ContentType, Error, InvalidMessage, PeerMisbehaved, ProtocolVersion,
    SupportedCipherSuite,
};

/// The size of a record header: content type, version and length.
const HEADER_BYTES: usize = 5;
/// The maximum record size in any TLS version.
pub const RECORD_MAX_BYTES: usize = HEADER_BYTES + PLAINTEXT_MAX_BYTES + 2048;
/// The maximum plaintext size of a record.
const PLAINTEXT_MAX_BYTES: usize = 1 << 14;
/// The maximum record size in TLS 1.3, which allows less encryption overhead than TLS 1.2 (RFC 8446, section 5.2).
const TLS13_RECORD_MAX_BYTES: usize = HEADER_BYTES + PLAINTEXT_MAX_BYTES + 256;
/// The maximum number of consecutive records without application data.
const EMPTY_RECORDS_MAX: u8 = 32;
const WARNING: u8 = 1;
const FATAL: u8 = 2;
/// The ClientHello message type, which starts a renegotiation in TLS 1.2.
const CLIENT_HELLO: u8 = 1;
/// The header of a TLS 1.3 KeyUpdate, after which the sender uses new keys. A one-byte body follows.
const KEY_UPDATE: [u8; 4] = [24, 0, 0, 1];
/// The KeyUpdate body: whether the receiver must update its own keys too.
const NOT_REQUESTED: u8 = 0;
const REQUESTED: u8 = 1;

/// The traffic keys and the outgoing records of a connection. The caller owns the socket.
pub struct TlsSession {
    connection: KernelConnection<ServerConnectionData>,
    decrypter: Box<dyn MessageDecrypter>,
    read_sequence: u64,
    encrypter: Box<dyn MessageEncrypter>,
    write_sequence: u64,
    /// Encrypted records to send. The first `sent_bytes` bytes of the first record have already been sent.
    outgoing: VecDeque<Vec<u8>>,
    sent_bytes: usize,
    /// A partly received handshake message.
    partial_handshake: Vec<u8>,
    empty_records: u8,
    /// Whether `outgoing` holds a response to a handshake message. At most one is queued, so a peer that does not read
    /// cannot grow the queue.
    has_queued_response: bool,
    has_peer_closed: bool,
    /// Whether close_notify or a fatal alert has been queued.
    has_sent_close: bool,
    /// The error that ended the connection. Nothing is read or written after it.
    failure: Option<Error>,
}

/// Returns the length of the first record in `bytes`, or `None` if its header is incomplete. Fails if the header is
/// invalid.
pub fn record_bytes(bytes: &[u8]) -> Result<Option<usize>, Error> {
    let [kind, major, _, high, low, ..] = bytes else { return Ok(None) };
    if let ContentType::Unknown(_) = ContentType::from(*kind) {
        return Err(InvalidMessage::InvalidContentType.into());
    }
    if *major != 3 {
        return Err(InvalidMessage::UnknownProtocolVersion.into());
    }
    let bytes = HEADER_BYTES + usize::from(u16::from_be_bytes([*high, *low]));
    if bytes > RECORD_MAX_BYTES { Err(InvalidMessage::MessageTooLarge.into()) } else { Ok(Some(bytes)) }
}

impl TlsSession {
    pub(super) fn new(connection: UnbufferedServerConnection) -> Result<TlsSession, Error> {
        let (secrets, connection) = connection.dangerous_into_kernel_connection()?;
        let suite = connection.negotiated_cipher_suite();
        let ((read_sequence, incoming), (write_sequence, outgoing)) = (secrets.rx, secrets.tx);
        Ok(TlsSession {
            connection,
            decrypter: decrypter(suite, incoming)?,
            read_sequence,
            encrypter: encrypter(suite, outgoing)?,
            write_sequence,
            outgoing: VecDeque::new(),
            sent_bytes: 0,
            partial_handshake: Vec::new(),
            empty_records: 0,
            has_queued_response: false,
            has_peer_closed: false,
            has_sent_close: false,
            failure: None,
        })
    }

    /// Whether the peer has sent close_notify. Any later data must be ignored.
    pub fn has_peer_closed(&self) -> bool {
        self.has_peer_closed
    }

    /// Whether a record was rejected. Every further read returns that error.
    pub fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// The length of the first record in `bytes`, once its header has arrived.
    ///
    /// # Errors
    /// The header is invalid, which ends the connection with a fatal alert.
    pub fn record_bytes(&mut self, bytes: &[u8]) -> Result<Option<usize>, Error> {
        self.guarded(|session| match record_bytes(bytes)? {
            Some(bytes) if session.is_tls13() && bytes > TLS13_RECORD_MAX_BYTES => Err(Error::PeerSentOversizedRecord),
            bytes => Ok(bytes),
        })
    }

    /// Decrypts a complete record in place and returns the range of its application data. The range is empty for
    /// control records.
    ///
    /// # Errors
    /// Any error ends the connection. The outgoing data then includes the alert for the peer.
    pub fn decrypt_record(&mut self, record: &mut [u8]) -> Result<Range<usize>, Error> {
        self.guarded(|session| session.process_record(record))
    }

    /// Runs `read` unless the connection has failed. An error fails the connection and queues the alert for it.
    fn guarded<T>(&mut self, read: impl FnOnce(&mut TlsSession) -> Result<T, Error>) -> Result<T, Error> {
        self.failure.clone().map_or(Ok(()), Err)?;
        read(self).inspect_err(|error| {
            self.failure = Some(error.clone());
            if !std::mem::replace(&mut self.has_sent_close, true)
                && let Some(alert) = alert_for(error)
            {
                self.alert(FATAL, alert);
            }
        })
    }

    fn process_record(&mut self, record: &mut [u8]) -> Result<Range<usize>, Error> {
        let address = record.as_ptr().addr();
        let Some((&mut [kind, major, minor, ..], ciphertext)) = record.split_first_chunk_mut::<HEADER_BYTES>() else {
            return Err(InvalidMessage::MessageTooShort.into());
        };
        let kind = ContentType::from(kind);
        if kind == ContentType::ChangeCipherSpec || (self.is_tls13() && kind != ContentType::ApplicationData) {
            return Err(unexpected(kind));
        }
        let version = ProtocolVersion::from(u16::from_be_bytes([major, minor]));
        let message =
            self.decrypter.decrypt(InboundOpaqueMessage::new(kind, version, ciphertext), self.read_sequence)?;
        self.read_sequence += 1;
        if !self.partial_handshake.is_empty() && message.typ != ContentType::Handshake {
            return Err(PeerMisbehaved::MessageInterleavedWithHandshakeMessage.into());
        }
        match message.typ {
            ContentType::ApplicationData if !message.payload.is_empty() => {
                self.empty_records = 0;
                let start = message.payload.as_ptr().addr() - address;
                return Ok(start..start + message.payload.len());
            }
            ContentType::ApplicationData => {}
            // Only application data records may be empty (RFC 8446, section 5.4).
            kind if message.payload.is_empty() => return Err(unexpected(kind)),
            ContentType::Alert => self.handle_alert(message.payload)?,
            ContentType::Handshake if self.is_tls13() => self.handle_key_update(message.payload)?,
            // Decline TLS 1.2 renegotiation, which no client needs.
            ContentType::Handshake if message.payload.first() == Some(&CLIENT_HELLO) => {
                if !std::mem::replace(&mut self.has_queued_response, true) {
                    self.alert(WARNING, AlertDescription::NoRenegotiation);
                }
            }
            kind => return Err(unexpected(kind)),
        }
        self.empty_records += 1;
        if self.empty_records > EMPTY_RECORDS_MAX {
            Err(PeerMisbehaved::TooManyEmptyFragments.into())
        } else {
            Ok(0..0)
        }
    }

    fn handle_alert(&mut self, alert: &[u8]) -> Result<(), Error> {
        let &[level, description] = alert else { return Err(InvalidMessage::MissingData("AlertDescription").into()) };
        match AlertDescription::from(description) {
            _ if level != WARNING && level != FATAL => {
                return Err(InvalidMessage::UnexpectedMessage("AlertLevel").into());
            }
            AlertDescription::CloseNotify => self.has_peer_closed = true,
            AlertDescription::UserCanceled if level == WARNING => {}
            _ if level == WARNING && !self.is_tls13() => {}
            reason => return Err(Error::AlertReceived(reason)),
        }
        Ok(())
    }

    /// Handles KeyUpdate, the only handshake message that a TLS 1.3 client may send now.
    fn handle_key_update(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.partial_handshake.extend_from_slice(bytes);
        let header_bytes = self.partial_handshake.len().min(KEY_UPDATE.len());
        if self.partial_handshake[..header_bytes] != KEY_UPDATE[..header_bytes] {
            return Err(unexpected(ContentType::Handshake));
        }
        let update_request = match self.partial_handshake[header_bytes..] {
            [] => return Ok(()),
            [update_request @ (NOT_REQUESTED | REQUESTED)] => update_request,
            [_] => return Err(InvalidMessage::InvalidKeyUpdate.into()),
            // Reject bytes that follow a KeyUpdate in the same record: they must be in a new record, under the new
            // keys.
            _ => return Err(PeerMisbehaved::KeyEpochWithPendingFragment.into()),
        };
        self.partial_handshake.clear();
        let (read_sequence, secrets) = self.connection.update_rx_secret()?;
        self.decrypter = decrypter(self.connection.negotiated_cipher_suite(), secrets)?;
        self.read_sequence = read_sequence;
        if update_request == REQUESTED && !std::mem::replace(&mut self.has_queued_response, true) {
            self.send_key_update(NOT_REQUESTED)?;
        }
        Ok(())
    }

    /// Encrypts data and queues it for sending.
    ///
    /// # Errors
    /// If the keys have reached their usage limit under TLS 1.2, which cannot update them, or if an earlier read
    /// failed. Either ends the connection.
    pub fn write(&mut self, data: &[&[u8]]) -> Result<(), Error> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let mut rest = OutboundChunks::new(data);
        while !rest.is_empty() {
            // Reserve the last record under these keys for the KeyUpdate or close_notify.
            if self.write_sequence.saturating_add(1) >= records_max(self.connection.negotiated_cipher_suite()) {
                if !self.is_tls13() {
                    self.close();
                    return Err(Error::EncryptError);
                }
                self.send_key_update(REQUESTED)?;
            }
            let (now, later) = rest.split_at(PLAINTEXT_MAX_BYTES);
            self.encrypt_record(ContentType::ApplicationData, now)?;
            rest = later;
        }
        Ok(())
    }

    /// Queues close_notify, unless the connection is already closing.
    pub fn close(&mut self) {
        if !std::mem::replace(&mut self.has_sent_close, true) {
            self.alert(WARNING, AlertDescription::CloseNotify);
        }
    }

    /// Whether there is data to send.
    pub fn wants_to_send(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Fills `slices` with the data to send and returns the number of slices used.
    pub fn outgoing_slices<'s>(&'s self, slices: &mut [IoSlice<'s>]) -> usize {
        let mut skipped = self.sent_bytes;
        let count = slices.len().min(self.outgoing.len());
        for (slice, record) in slices.iter_mut().zip(&self.outgoing) {
            *slice = IoSlice::new(&record[std::mem::take(&mut skipped)..]);
        }
        count
    }

    /// Marks `bytes` of the outgoing data as sent.
    pub fn mark_sent(&mut self, bytes: usize) {
        self.sent_bytes += bytes;
        while let Some(first) = self.outgoing.front()
            && self.sent_bytes >= first.len()
        {
            self.sent_bytes -= first.len();
            self.outgoing.pop_front();
        }
        self.has_queued_response &= self.wants_to_send();
    }

    fn is_tls13(&self) -> bool {
        self.connection.protocol_version() == ProtocolVersion::TLSv1_3
    }

    fn alert(&mut self, level: u8, description: AlertDescription) {
        // Ignore an error: encryption fails only for oversized payloads, and the peer sees the connection close even
        // without the alert.
        let _ = self.encrypt_record(ContentType::Alert, (&[level, description.into()][..]).into());
    }

    fn send_key_update(&mut self, update_request: u8) -> Result<(), Error> {
        let [kind, a, b, c] = KEY_UPDATE;
        self.encrypt_record(ContentType::Handshake, (&[kind, a, b, c, update_request][..]).into())?;
        let (write_sequence, secrets) = self.connection.update_tx_secret()?;
        self.encrypter = encrypter(self.connection.negotiated_cipher_suite(), secrets)?;
        self.write_sequence = write_sequence;
        Ok(())
    }

    fn encrypt_record(&mut self, typ: ContentType, payload: OutboundChunks<'_>) -> Result<(), Error> {
        let plain = OutboundPlainMessage { typ, version: ProtocolVersion::TLSv1_2, payload };
        let record = self.encrypter.encrypt(plain, self.write_sequence)?;
        self.write_sequence += 1;
        self.outgoing.push_back(record.encode());
        Ok(())
    }
}

fn decrypter(
    suite: SupportedCipherSuite,
    secrets: ConnectionTrafficSecrets,
) -> Result<Box<dyn MessageDecrypter>, Error> {
    let (key, iv) = key_and_iv(secrets)?;
    Ok(match suite {
        SupportedCipherSuite::Tls13(suite) => suite.aead_alg.decrypter(key, iv),
        SupportedCipherSuite::Tls12(suite) => {
            let fixed = suite.aead_alg.key_block_shape().fixed_iv_len;
            suite.aead_alg.decrypter(key, &iv.as_ref()[..fixed])
        }
    })
}

fn encrypter(
    suite: SupportedCipherSuite,
    secrets: ConnectionTrafficSecrets,
) -> Result<Box<dyn MessageEncrypter>, Error> {
    let (key, iv) = key_and_iv(secrets)?;
    Ok(match suite {
        SupportedCipherSuite::Tls13(suite) => suite.aead_alg.encrypter(key, iv),
        SupportedCipherSuite::Tls12(suite) => {
            let (fixed, explicit) = iv.as_ref().split_at(suite.aead_alg.key_block_shape().fixed_iv_len);
            suite.aead_alg.encrypter(key, fixed, explicit)
        }
    })
}

fn key_and_iv(secrets: ConnectionTrafficSecrets) -> Result<(AeadKey, Iv), Error> {
    match secrets {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv }
        | ConnectionTrafficSecrets::Aes256Gcm { key, iv }
        | ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => Ok((key, iv)),
        _ => Err(Error::General("unsupported cipher".into())),
    }
}

/// The maximum number of records that one key may encrypt.
fn records_max(suite: SupportedCipherSuite) -> u64 {
    match suite {
        SupportedCipherSuite::Tls13(suite) => suite.common.confidentiality_limit,
        SupportedCipherSuite::Tls12(suite) => suite.common.confidentiality_limit,
    }
}

fn unexpected(kind: ContentType) -> Error {
    Error::InappropriateMessage { expect_types: vec![ContentType::ApplicationData], got_type: kind }
}

/// Returns the alert to send for an error; `None` if the error is the peer's own alert.
fn alert_for(error: &Error) -> Option<AlertDescription> {
    match error {
        Error::AlertReceived(_) => None,
        Error::DecryptError => Some(AlertDescription::BadRecordMac),
        Error::PeerSentOversizedRecord | Error::InvalidMessage(InvalidMessage::MessageTooLarge) => {
            Some(AlertDescription::RecordOverflow)
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => Some(AlertDescription::UnexpectedMessage),
        Error::InvalidMessage(InvalidMessage::InvalidKeyUpdate | InvalidMessage::UnexpectedMessage(_)) => {
            Some(AlertDescription::IllegalParameter)
        }
        Error::InvalidMessage(_) => Some(AlertDescription::DecodeError),
        _ => Some(AlertDescription::UnexpectedMessage),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::crypto::CryptoProvider;
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
    use rustls::{
        CipherSuiteCommon, ClientConfig, ClientConnection, RootCertStore, ServerConfig, Tls12CipherSuite,
        Tls13CipherSuite,
    };

    use super::super::ciphers::ring_provider;
    use super::super::handshake::TlsHandshake;
    use super::*;
    use crate::CertificateAuthority;

    const RECORDS_MAX: u64 = 20;

    /// Returns a provider whose cipher has a very low record limit.
    fn low_limit_provider(version: ProtocolVersion) -> CryptoProvider {
        let mut provider = ring_provider();
        provider.cipher_suites.retain(|suite| suite.version().version == version);
        provider.cipher_suites.truncate(1);
        let common = |common: &CipherSuiteCommon| CipherSuiteCommon {
            suite: common.suite,
            hash_provider: common.hash_provider,
            confidentiality_limit: RECORDS_MAX,
        };
        provider.cipher_suites[0] = match provider.cipher_suites[0] {
            SupportedCipherSuite::Tls13(suite) => SupportedCipherSuite::Tls13(Box::leak(Box::new(Tls13CipherSuite {
                common: common(&suite.common),
                hkdf_provider: suite.hkdf_provider,
                aead_alg: suite.aead_alg,
                quic: None,
            }))),
            SupportedCipherSuite::Tls12(suite) => SupportedCipherSuite::Tls12(Box::leak(Box::new(Tls12CipherSuite {
                common: common(&suite.common),
                prf_provider: suite.prf_provider,
                kx: suite.kx,
                sign: suite.sign,
                aead_alg: suite.aead_alg,
            }))),
        };
        provider
    }

    fn pair(version: ProtocolVersion) -> (ClientConnection, TlsSession) {
        let ca = CertificateAuthority::create("town", 3).unwrap();
        let issued = ca.issue("kafka", &["kafka".to_owned()], 2).unwrap();
        let chain =
            CertificateDer::pem_slice_iter(issued.certificate_pem.as_bytes()).collect::<Result<_, _>>().unwrap();
        let key = PrivateKeyDer::from_pem_slice(issued.key_pem.reveal().as_bytes()).unwrap();
        let mut server = ServerConfig::builder_with_provider(low_limit_provider(version).into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .unwrap();
        server.enable_secret_extraction = true;
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca.certificate_pem().as_bytes()).unwrap()).unwrap();
        let client = ClientConfig::builder_with_provider(ring_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut client = ClientConnection::new(Arc::new(client), ServerName::try_from("kafka").unwrap()).unwrap();
        let mut handshake = TlsHandshake::new(Arc::new(server), None, Vec::new()).unwrap();
        loop {
            while client.wants_write() {
                client.write_tls(&mut handshake.incoming).unwrap();
            }
            let is_complete = handshake.advance().unwrap();
            read(&mut client, &std::mem::take(&mut handshake.outgoing));
            if is_complete {
                return (client, handshake.finish().unwrap().session);
            }
        }
    }

    fn read(client: &mut ClientConnection, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            client.read_tls(&mut bytes).unwrap();
            client.process_new_packets().unwrap();
        }
    }

    fn send(session: &mut TlsSession, client: &mut ClientConnection) {
        while session.wants_to_send() {
            let mut slices = [IoSlice::new(&[])];
            session.outgoing_slices(&mut slices);
            read(client, &slices[0]);
            let bytes = slices[0].len();
            session.mark_sent(bytes);
        }
    }

    #[test]
    fn tls13_keys_are_updated_before_the_record_limit() {
        let (mut client, mut session) = pair(ProtocolVersion::TLSv1_3);
        for round in 0..10 * RECORDS_MAX {
            session.write(&[&round.to_be_bytes()]).unwrap();
            assert!(session.write_sequence < RECORDS_MAX);
            send(&mut session, &mut client);
            let mut received = [0; 8];
            std::io::Read::read_exact(&mut client.reader(), &mut received).unwrap();
            assert_eq!(received, round.to_be_bytes());
        }
    }

    #[test]
    fn tls12_connection_closes_at_the_record_limit() {
        let (mut client, mut session) = pair(ProtocolVersion::TLSv1_2);
        let written = (0..RECORDS_MAX).take_while(|_| session.write(&[b"data"]).is_ok()).count();
        assert!((10..20).contains(&written));
        send(&mut session, &mut client);
        assert!(client.process_new_packets().unwrap().peer_has_closed(), "the client received close_notify");
    }
}
