//! Compares the server's TLS record layer with that of rustls. Both get the same records after a real handshake, and
//! must deliver the same data and end the connection at the same record.

use std::io::{IoSlice, Read};
use std::sync::{Arc, OnceLock};

use rustls::crypto::cipher::{InboundOpaqueMessage, MessageDecrypter, MessageEncrypter, OutboundPlainMessage};
use rustls::pki_types::ServerName;
use rustls::{
    ClientConfig, ClientConnection, ConnectionTrafficSecrets, ContentType, Error, PeerMisbehaved, ProtocolVersion,
    ServerConnection, SupportedCipherSuite,
};
use security::{CertificateAuthority, ClientHelloReader, ClientTls, ServerTls, TlsSession, TlsSettings};

const SUITES: [&str; 4] = [
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
];
const HEADER_BYTES: usize = 5;
const FATAL: u8 = 2;

/// The seed corpus. The first byte selects the cipher suite. Each record is a content type, a [`Corruption`], its
/// argument, the payload length and the payload.
pub fn seeds() -> Vec<Vec<u8>> {
    let data: &[u8] = &[23, 0, 0, 2, b'h', b'i'];
    let records: [&[u8]; 14] = [
        &[23, 0, 0, 0],
        &[23, 1, 9, 1, 7],
        &[23, 2, 0, 1, 7],
        &[23, 3, 99, 1, 7],
        &[23, 4, 2, 1, 7],
        &[23, 5, 0, 1, 7],
        &[23, 6, 3, 1, 7],
        &[23, 7, 64, 1, 7],
        &[21, 0, 0, 2, 1, 0],
        &[21, 0, 0, 2, 1, 90],
        &[21, 0, 0, 2, 2, 80],
        &[22, 0, 0, 5, 24, 0, 0, 1, 1],
        &[20, 0, 0, 1, 1],
        // TLS 1.3 takes the last non-zero plaintext byte as the content type, so it reads this record as application
        // data (23) followed by zero padding.
        &[0, 0, 0, 4, 7, 23, 0, 0],
    ];
    (0..SUITES.len() as u8).flat_map(|suite| records.map(|record| [&[suite], data, record, data].concat())).collect()
}

/// A corruption applied to a record in transit.
#[derive(Clone, Copy, PartialEq)]
enum Corruption {
    None,
    FlipBit,
    SkipSequenceNumber,
    ContentType,
    MajorVersion,
    Unencrypted,
    Truncate,
    /// The payload is extended by 256 bytes times the corruption's argument (capped at 80).
    Lengthen,
}

struct RecordSpec<'a> {
    kind: ContentType,
    corruption: Corruption,
    argument: u8,
    payload: &'a [u8],
}

/// Sends the records that `bytes` describes to both Ottla and rustls, and compares the results. Returns whether the
/// connection was ended by an error.
pub fn check(bytes: &[u8]) -> bool {
    let Some((suite, mut rest)) = bytes.split_first() else { return false };
    let (tls, client) = &configurations()[usize::from(*suite) % SUITES.len()];
    let ((mut ottla, mut ottla_client), (mut reference, mut rustls_client)) =
        (handshake_with_ottla(tls, client), handshake_with_rustls(tls, client));
    while let Some(step) = RecordSpec::read(&mut rest) {
        let mut record = ottla_client.encrypt(&step);
        let is_handshake = step.kind == ContentType::Handshake || (step.kind == 0.into() && step.payload.contains(&22));
        let ottla_data = ottla
            .record_bytes(&record)
            .and_then(|_| ottla.decrypt_record(&mut record))
            .map(|data| record[data].to_vec());
        match (ottla_data, receive(&mut reference, &rustls_client.encrypt(&step))) {
            (Ok(ottla_data), Ok((rustls_data, is_closed))) => {
                assert_eq!((ottla_data, ottla.has_peer_closed()), (rustls_data, is_closed));
                // Stop comparing after a TLS 1.2 handshake record: Ottla declines a renegotiation at its first byte,
                // while rustls waits for the rest of the message.
                if is_closed || (is_handshake && !ottla_client.is_tls13) {
                    return false;
                }
            }
            (Err(error), reference) => {
                // Ottla may be stricter than rustls: it rejects a partial handshake message as soon as no continuation
                // could make the message valid.
                let is_stricter = is_handshake || error == PeerMisbehaved::TooManyEmptyFragments.into();
                assert!(reference.is_err() || is_stricter, "only rustls accepts the input: {error}");
                check_alert(ottla, ottla_client, &error);
                return true;
            }
            (Ok(ottla_data), Err(error)) => {
                // rustls may be stricter in two cases: it tolerates fewer warning alerts, and it parses a renegotiation
                // message before declining it.
                let is_limit = error == PeerMisbehaved::TooManyWarningAlertsReceived.into();
                let is_renegotiation = is_handshake && !ottla_client.is_tls13;
                assert!(
                    ottla_data.is_empty() && (is_limit || is_renegotiation),
                    "only rustls rejects the input: {error}"
                );
                return false;
            }
        }
    }
    false
}

/// After an error, the server must send exactly one fatal alert (unless the client sent one) and nothing else.
fn check_alert(mut session: TlsSession, mut client: RawClient, error: &Error) {
    session.write(&[b"response"]).expect_err("a write after an error fails");
    session.close();
    let mut slices = [IoSlice::new(&[]); 8];
    let count = session.outgoing_slices(&mut slices);
    let mut last_alert = None;
    for record in &slices[..count] {
        let (header, sealed) = (&record[..HEADER_BYTES], &mut record[HEADER_BYTES..].to_vec());
        let opaque = InboundOpaqueMessage::new(header[0].into(), ProtocolVersion::TLSv1_2, sealed);
        let message = client.decrypter.decrypt(opaque, client.read_seq).expect("the client can decrypt the record");
        client.read_seq += 1;
        if message.typ == ContentType::Handshake {
            // The server sent a key update. This client cannot decrypt later records, so stop checking.
            return;
        }
        assert_eq!(last_alert.replace(message.payload[0]), None, "a second alert");
    }
    assert_eq!(last_alert, (!matches!(error, Error::AlertReceived(_))).then_some(FATAL), "{error}");
}

/// Returns the record's data and whether the record closed the connection.
fn receive(server: &mut ServerConnection, mut record: &[u8]) -> Result<(Vec<u8>, bool), Error> {
    let (mut data, mut is_closed) = (Vec::new(), false);
    while !record.is_empty() {
        server.read_tls(&mut record).map_err(|error| Error::General(error.to_string()))?;
        is_closed = server.process_new_packets()?.peer_has_closed();
        // Ignore the error: after reading the available data, this returns `WouldBlock` if the connection is still
        // open.
        let _ = server.reader().read_to_end(&mut data);
    }
    Ok((data, is_closed))
}

impl<'a> RecordSpec<'a> {
    fn read(bytes: &mut &'a [u8]) -> Option<RecordSpec<'a>> {
        use Corruption::*;
        let (&[kind, corruption, argument, length], rest) = bytes.split_first_chunk()?;
        let (payload, rest) = rest.split_at(rest.len().min(length.into()));
        *bytes = rest;
        let all = [None, FlipBit, SkipSequenceNumber, ContentType, MajorVersion, Unencrypted, Truncate, Lengthen];
        Some(RecordSpec {
            kind: kind.into(),
            corruption: all.get(usize::from(corruption)).copied().unwrap_or(None),
            argument,
            payload,
        })
    }
}

/// A client that has the session keys of a TLS connection, and so can send arbitrary records.
struct RawClient {
    is_tls13: bool,
    encrypter: Box<dyn MessageEncrypter>,
    write_seq: u64,
    decrypter: Box<dyn MessageDecrypter>,
    read_seq: u64,
}

impl RawClient {
    fn new(connection: ClientConnection) -> RawClient {
        use ConnectionTrafficSecrets::{Aes128Gcm, Aes256Gcm, Chacha20Poly1305};
        let suite = connection.negotiated_cipher_suite().expect("the handshake is complete");
        let secrets = connection.dangerous_extract_secrets().expect("extraction is enabled");
        let ((write_seq, tx), (read_seq, rx)) = (secrets.tx, secrets.rx);
        let [(tx_key, tx_iv), (rx_key, rx_iv)] = [tx, rx].map(|secrets| match secrets {
            Aes128Gcm { key, iv } | Aes256Gcm { key, iv } | Chacha20Poly1305 { key, iv } => (key, iv),
            _ => panic!("an unknown cipher"),
        });
        let (encrypter, decrypter) = match suite {
            SupportedCipherSuite::Tls13(suite) => {
                (suite.aead_alg.encrypter(tx_key, tx_iv), suite.aead_alg.decrypter(rx_key, rx_iv))
            }
            SupportedCipherSuite::Tls12(suite) => {
                let fixed = suite.aead_alg.key_block_shape().fixed_iv_len;
                let (tx_fixed, tx_explicit) = tx_iv.as_ref().split_at(fixed);
                let encrypter = suite.aead_alg.encrypter(tx_key, tx_fixed, tx_explicit);
                (encrypter, suite.aead_alg.decrypter(rx_key, &rx_iv.as_ref()[..fixed]))
            }
        };
        RawClient { is_tls13: suite.tls13().is_some(), encrypter, write_seq, decrypter, read_seq }
    }

    /// Encrypts a record and applies the corruption that `step` specifies. The length in the record's header stays
    /// correct.
    fn encrypt(&mut self, step: &RecordSpec<'_>) -> Vec<u8> {
        let (argument, mut payload) = (usize::from(step.argument), step.payload.to_vec());
        if step.corruption == Corruption::Lengthen {
            payload.resize(payload.len() + argument.min(80) * 256, 1);
        }
        self.write_seq += u64::from(step.corruption == Corruption::SkipSequenceNumber);
        let plain =
            OutboundPlainMessage { typ: step.kind, version: ProtocolVersion::TLSv1_2, payload: payload[..].into() };
        let mut record =
            self.encrypter.encrypt(plain, self.write_seq).expect("the record fits the size limit").encode();
        self.write_seq += 1;
        let body_bytes = record.len() - HEADER_BYTES;
        match step.corruption {
            Corruption::FlipBit => record[HEADER_BYTES + argument % body_bytes] ^= 1,
            Corruption::ContentType => record[0] = step.argument,
            Corruption::MajorVersion => record[1] = step.argument,
            Corruption::Unencrypted => record = [&[step.kind.into(), 3, 3, 0, 0], step.payload].concat(),
            Corruption::Truncate => record.truncate(HEADER_BYTES + argument % body_bytes),
            Corruption::None | Corruption::SkipSequenceNumber | Corruption::Lengthen => {}
        }
        let length = u16::try_from(record.len() - HEADER_BYTES).expect("the record fits the size limit");
        record[3..HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        record
    }
}

fn configurations() -> &'static [(ServerTls, Arc<ClientConfig>)] {
    static CONFIGURATIONS: OnceLock<Vec<(ServerTls, Arc<ClientConfig>)>> = OnceLock::new();
    let load = |suite: &str| {
        let ca = CertificateAuthority::create("fuzz", 365)?;
        let issued = ca.issue("kafka", &["kafka".to_owned()], 365)?;
        let get = |key: &str| match key {
            "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
            "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
            "ssl.truststore.certificates" => Some(ca.certificate_pem().to_owned()),
            "ssl.cipher.suites" => Some(suite.to_owned()),
            _ => None,
        };
        let mut client = ClientConfig::clone(&ClientTls::load(&TlsSettings::for_client(&get)?)?.config());
        client.enable_secret_extraction = true;
        client.resumption = rustls::client::Resumption::disabled();
        Ok::<_, String>((ServerTls::load(&TlsSettings::for_server(&get)?)?, Arc::new(client)))
    };
    CONFIGURATIONS.get_or_init(|| SUITES.map(|suite| load(suite).expect("the settings are valid")).into())
}

fn connect(config: &Arc<ClientConfig>) -> ClientConnection {
    ClientConnection::new(Arc::clone(config), ServerName::try_from("kafka").expect("a valid server name"))
        .expect("a connection")
}

/// Feeds the server's bytes to the client and returns the client's next flight.
fn exchange(client: &mut ClientConnection, mut received: &[u8]) -> Vec<u8> {
    while !received.is_empty() {
        client.read_tls(&mut received).expect("the read buffer has space");
        client.process_new_packets().expect("a valid handshake");
    }
    let mut sent = Vec::new();
    while client.wants_write() {
        client.write_tls(&mut sent).expect("writing to memory cannot fail");
    }
    sent
}

fn handshake_with_ottla(tls: &ServerTls, config: &Arc<ClientConfig>) -> (TlsSession, RawClient) {
    let (mut client, mut hello) = (connect(config), ClientHelloReader::default());
    hello.incoming = exchange(&mut client, &[]);
    let mut handshake = hello.read(tls).ok().flatten().expect("a complete ClientHello");
    loop {
        let is_complete = handshake.advance().expect("a valid handshake");
        let sent = exchange(&mut client, &std::mem::take(&mut handshake.outgoing));
        handshake.incoming.extend(sent);
        if is_complete {
            return (handshake.finish().expect("the handshake is complete").session, RawClient::new(client));
        }
    }
}

fn handshake_with_rustls(tls: &ServerTls, config: &Arc<ClientConfig>) -> (ServerConnection, RawClient) {
    let (mut client, mut server) = (connect(config), ServerConnection::new(tls.config()).expect("a connection"));
    while client.is_handshaking() || server.is_handshaking() {
        let mut sent = Vec::new();
        while server.wants_write() {
            server.write_tls(&mut sent).expect("writing to memory cannot fail");
        }
        receive(&mut server, &exchange(&mut client, &sent)).expect("a valid handshake");
    }
    (server, RawClient::new(client))
}
