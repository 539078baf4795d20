//! Tests the server's record layer against a rustls client and against a client that violates the protocol.

use std::io::{IoSlice, Read, Write};
use std::sync::Arc;

use fastrand::Rng;
use rustls::crypto::cipher::{MessageEncrypter, OutboundPlainMessage};
use rustls::pki_types::ServerName;
use rustls::{
    AlertDescription, ClientConnection, ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion,
    SupportedCipherSuite,
};
use security::{CertificateAuthority, ClientHelloReader, ServerTls, TlsHandshake, TlsSession, record_bytes};

use super::{Settings, client, server};

/// One suite for each distinct record format.
const SUITES: [&str; 5] = [
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
];
const TLS13: &str = SUITES[0];
const TLS12: &str = SUITES[2];
const PLAINTEXT_MAX_BYTES: usize = 1 << 14;

/// Both ends of a connection, and the bytes in transit to the server.
struct ConnectionPair {
    client: ClientConnection,
    session: TlsSession,
    wire: Vec<u8>,
    received: Vec<u8>,
}

/// Returns a server with the `extra` settings and a certificate from `ca`, and a client that trusts `ca`.
fn endpoints(ca: &CertificateAuthority, extra: Settings<'_>, fragment: Option<usize>) -> (ServerTls, ClientConnection) {
    let issued = ca.issue("kafka", &["kafka".to_owned()], 2).unwrap();
    let mut settings: Vec<(&str, &str)> = extra.to_vec();
    settings.push(("ssl.keystore.certificate.chain", &issued.certificate_pem));
    settings.push(("ssl.keystore.key", issued.key_pem.reveal()));
    let tls = server(&settings).unwrap();
    let mut config = (*client(&[("ssl.ca.pem", ca.certificate_pem())]).unwrap().config()).clone();
    config.enable_secret_extraction = true;
    config.max_fragment_size = fragment;
    (tls, ClientConnection::new(Arc::new(config), ServerName::try_from("kafka").unwrap()).unwrap())
}

fn connect(suite: &str, fragment: Option<usize>) -> ConnectionPair {
    let ca = CertificateAuthority::create("town", 3).unwrap();
    let (tls, client) = endpoints(&ca, &[("ssl.cipher.suites", suite)], fragment);
    complete_handshake(&tls, client)
}

fn complete_handshake(tls: &ServerTls, mut client: ClientConnection) -> ConnectionPair {
    let mut hello = ClientHelloReader::default();
    let mut handshake = loop {
        // Deliver one byte at a time, as a slow network might.
        let mut bytes = Vec::new();
        client.write_tls(&mut bytes).unwrap();
        let mut started = None;
        for byte in bytes {
            assert!(started.is_none());
            hello.incoming.push(byte);
            started = hello.read(tls).unwrap();
        }
        if let Some(handshake) = started {
            break handshake;
        }
    };
    assert_eq!(handshake.server_name.as_deref(), Some("kafka"));
    while !advance(&mut handshake, &mut client) {
        client.write_tls(&mut handshake.incoming).unwrap();
    }
    let accepted = handshake.finish().unwrap();
    ConnectionPair { client, session: accepted.session, wire: accepted.incoming, received: Vec::new() }
}

fn advance(handshake: &mut TlsHandshake, client: &mut ClientConnection) -> bool {
    let is_complete = handshake.advance().unwrap();
    let mut response = &std::mem::take(&mut handshake.outgoing)[..];
    while !response.is_empty() {
        client.read_tls(&mut response).unwrap();
        client.process_new_packets().unwrap();
    }
    is_complete
}

impl ConnectionPair {
    /// Sends data from the client.
    fn client_write(&mut self, data: &[u8]) {
        let mut rest = data;
        while !rest.is_empty() {
            rest = &rest[self.client.writer().write(rest).unwrap()..];
            self.flush_client();
        }
    }

    fn flush_client(&mut self) {
        while self.client.wants_write() {
            self.client.write_tls(&mut self.wire).unwrap();
        }
    }

    /// Makes the server read all complete records.
    fn server_read(&mut self) -> Result<(), Error> {
        while let Some(bytes) = record_bytes(&self.wire)?.filter(|bytes| *bytes <= self.wire.len()) {
            let data = self.session.decrypt_record(&mut self.wire[..bytes])?;
            self.received.extend_from_slice(&self.wire[data]);
            self.wire.drain(..bytes);
        }
        Ok(())
    }

    /// Makes the client read the server's output, at most `step` bytes at a time.
    fn client_read(&mut self, step: usize) -> Result<Vec<u8>, Error> {
        let mut data = Vec::new();
        while self.session.wants_to_send() {
            let mut slices = [IoSlice::new(&[]); 3];
            let count = self.session.outgoing_slices(&mut slices);
            let bytes: Vec<u8> = slices[..count].iter().flat_map(|slice| slice.iter().copied()).take(step).collect();
            self.session.mark_sent(bytes.len());
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                self.client.read_tls(&mut rest).unwrap();
                self.client.process_new_packets()?;
                // Ignore the result: while the connection is open, the read ends with `WouldBlock` after the available
                // data.
                let _ = self.client.reader().read_to_end(&mut data);
            }
        }
        Ok(data)
    }

    /// Extracts the client's keys from rustls, so that the test can send arbitrary records.
    fn forge(self) -> RecordForger {
        let suite = self.client.negotiated_cipher_suite().unwrap();
        let (write_sequence, secrets) = self.client.dangerous_extract_secrets().unwrap().tx;
        let (ConnectionTrafficSecrets::Aes128Gcm { key, iv } | ConnectionTrafficSecrets::Aes256Gcm { key, iv }) =
            secrets
        else {
            panic!("unexpected cipher suite")
        };
        let encrypter = match suite {
            SupportedCipherSuite::Tls13(suite) => suite.aead_alg.encrypter(key, iv),
            SupportedCipherSuite::Tls12(suite) => suite.aead_alg.encrypter(key, &iv.as_ref()[..4], &iv.as_ref()[4..]),
        };
        RecordForger { session: self.session, encrypter, write_sequence }
    }
}

struct RecordForger {
    session: TlsSession,
    encrypter: Box<dyn MessageEncrypter>,
    write_sequence: u64,
}

impl RecordForger {
    fn send_record(&mut self, typ: ContentType, payload: &[u8]) -> Result<usize, Error> {
        let plain = OutboundPlainMessage { typ, version: ProtocolVersion::TLSv1_2, payload: payload.into() };
        let mut record = self.encrypter.encrypt(plain, self.write_sequence).unwrap().encode();
        self.write_sequence += 1;
        self.session.decrypt_record(&mut record).map(|data| data.len())
    }

    /// The content types of the server's queued records.
    fn queued_record_types(&self) -> Vec<ContentType> {
        let mut slices = [IoSlice::new(&[]); 4];
        let count = self.session.outgoing_slices(&mut slices);
        slices[..count].iter().map(|record| ContentType::from(record[0])).collect()
    }
}

fn random_bytes(random: &mut Rng, length: usize) -> Vec<u8> {
    std::iter::repeat_with(|| random.u8(..)).take(length).collect()
}

#[test]
fn data_round_trips_at_every_size() {
    for (seed, suite) in SUITES.into_iter().enumerate() {
        let mut random = Rng::with_seed(seed as u64);
        for fragment in [None, Some(40)] {
            let mut pair = connect(suite, fragment);
            for length in
                [1, PLAINTEXT_MAX_BYTES - 1, PLAINTEXT_MAX_BYTES, PLAINTEXT_MAX_BYTES + 1, 100_000, 3, 0, 40_000]
            {
                let (request, response) = (random_bytes(&mut random, length), random_bytes(&mut random, length));
                pair.client_write(&request);
                pair.server_read().unwrap();
                assert!(std::mem::take(&mut pair.received) == request, "{suite}: {length} bytes to the server");
                let (first, rest) = response.split_at(length / 3);
                pair.session.write(&[first, &[], rest]).unwrap();
                let step = random.usize(1..30_000);
                assert!(pair.client_read(step).unwrap() == response, "{suite}: {length} bytes to the client");
            }
        }
    }
}

#[test]
fn data_sent_with_final_handshake_flight_is_received() {
    let ca = CertificateAuthority::create("town", 3).unwrap();
    let (tls, mut client) = endpoints(&ca, &[("ssl.cipher.suites", TLS13)], None);
    // rustls buffers data that is written during the handshake, and sends it directly after its Finished message.
    client.writer().write_all(b"soon").unwrap();
    let mut pair = complete_handshake(&tls, client);
    assert!(!pair.wire.is_empty(), "the handshake leaves the data record for the session");
    pair.server_read().unwrap();
    assert_eq!(pair.received, b"soon");
}

#[test]
fn client_key_updates_are_honored() {
    let mut pair = connect(TLS13, None);
    for round in 0..100_u8 {
        pair.client.refresh_traffic_keys().unwrap();
        if round % 3 == 0 {
            // Update the traffic keys a second time before the server responds.
            pair.client.refresh_traffic_keys().unwrap();
        }
        pair.client_write(&[round; 70]);
        pair.server_read().unwrap();
        pair.session.write(&[&[round; 20_000]]).unwrap();
        assert!(pair.client_read(7_000).unwrap() == [round; 20_000]);
    }
    assert!(
        pair.received.chunks(70).zip(0..).all(|(chunk, round)| chunk == [round; 70]) && pair.received.len() == 7_000
    );
}

#[test]
fn key_update_may_be_fragmented_but_not_interleaved() {
    let update = [24, 0, 0, 1, 0];
    let mut forger = connect(TLS13, None).forge();
    assert_eq!(forger.send_record(ContentType::Handshake, &update[..2]), Ok(0));
    assert_eq!(forger.send_record(ContentType::Handshake, &update[2..]), Ok(0));
    assert!(!forger.session.wants_to_send(), "the client requested no key update");
    assert_eq!(forger.send_record(ContentType::ApplicationData, b"old keys"), Err(Error::DecryptError));

    let mut forger = connect(TLS13, None).forge();
    forger.send_record(ContentType::Handshake, &update[..2]).unwrap();
    forger.send_record(ContentType::ApplicationData, b"between").unwrap_err();

    for wrong in [&[24, 0, 0, 1, 2][..], &[24, 0, 0, 1, 0, 24], &[24, 0, 0, 2], &[1, 0, 0, 1, 0]] {
        let mut forger = connect(TLS13, None).forge();
        forger.send_record(ContentType::Handshake, wrong).unwrap_err();
        assert!(forger.session.wants_to_send(), "{wrong:?}: the client gets an alert");
    }
}

#[test]
fn close_notify_works_in_both_directions() {
    for suite in [TLS13, TLS12] {
        let mut pair = connect(suite, None);
        pair.client_write(b"last");
        pair.client.send_close_notify();
        pair.flush_client();
        pair.server_read().unwrap();
        assert!(pair.session.has_peer_closed() && pair.received == b"last");
        // The server can still send after the client's close_notify.
        pair.session.write(&[b"answer"]).unwrap();
        pair.session.close();
        pair.session.close();
        assert_eq!(pair.client_read(usize::MAX).unwrap(), b"answer");
        assert!(pair.client.process_new_packets().unwrap().peer_has_closed());
    }
}

#[test]
fn tampered_record_fails_with_bad_record_mac_alert() {
    for suite in SUITES {
        let mut pair = connect(suite, None);
        pair.client_write(b"a request");
        *pair.wire.last_mut().unwrap() ^= 1;
        assert_eq!(pair.server_read(), Err(Error::DecryptError));
        assert_eq!(pair.server_read(), Err(Error::DecryptError), "a retry fails too");
        pair.session.close();
        assert_eq!(pair.client_read(usize::MAX), Err(Error::AlertReceived(AlertDescription::BadRecordMac)));
    }
}

#[test]
fn renegotiation_is_declined() {
    let hello = [1, 0, 0, 1, 0];
    let mut forger = connect(TLS12, None).forge();
    assert_eq!(forger.send_record(ContentType::Handshake, &hello), Ok(0));
    assert_eq!(forger.queued_record_types(), [ContentType::Alert]);
    // A client that requests renegotiation again without reading gets no second alert.
    assert_eq!(forger.send_record(ContentType::ApplicationData, b"data"), Ok(4));
    assert_eq!(forger.send_record(ContentType::Handshake, &hello), Ok(0));
    assert_eq!(forger.queued_record_types(), [ContentType::Alert]);
}

#[test]
fn too_many_records_without_data_end_the_connection() {
    const EMPTY: (ContentType, &[u8]) = (ContentType::ApplicationData, &[]);
    const CANCELED: (ContentType, &[u8]) = (ContentType::Alert, &[1, 90]);
    for (suite, (kind, payload)) in [(TLS13, EMPTY), (TLS12, EMPTY), (TLS13, CANCELED), (TLS12, CANCELED)] {
        let mut forger = connect(suite, None).forge();
        let mut accepted = 0;
        while forger.send_record(kind, payload).is_ok() {
            accepted += 1;
            assert!(accepted < 100);
        }
        assert!(accepted > 8, "a few records are tolerated");
    }
}

#[test]
fn fatal_alert_ends_the_connection_without_a_response() {
    let mut forger = connect(TLS13, None).forge();
    let received = forger.send_record(ContentType::Alert, &[2, 80]);
    assert_eq!(received, Err(Error::AlertReceived(AlertDescription::InternalError)));
    assert!(!forger.session.wants_to_send());
    let mut forger = connect(TLS12, None).forge();
    assert_eq!(forger.send_record(ContentType::Alert, &[1, 80]), Ok(0), "a warning, which only TLS 1.2 has");
    forger.send_record(ContentType::Alert, &[2]).unwrap_err();
}

#[test]
fn invalid_record_header_is_rejected() {
    assert_eq!(record_bytes(&[23, 3, 3, 0]), Ok(None));
    assert_eq!(record_bytes(&[23, 3, 3, 1, 2]), Ok(Some(263)));
    for wrong in [[99, 3, 3, 0, 1], [23, 2, 3, 0, 1], [23, 3, 3, 0x48, 1]] {
        record_bytes(&wrong).unwrap_err();
    }
    let mut pair = connect(TLS13, None);
    pair.session.decrypt_record(&mut [23, 3, 3]).unwrap_err();
    pair.session.decrypt_record(&mut [20, 3, 3, 0, 1, 1]).unwrap_err();
}

/// A client without the required certificate must get an alert and must not cause a panic, which would abort the
/// broker.
#[test]
fn missing_client_certificate_gets_an_alert() {
    let ca = CertificateAuthority::create("town", 3).unwrap();
    let settings: Settings<'_> =
        &[("ssl.truststore.certificates", ca.certificate_pem()), ("ssl.client.auth", "required")];
    let (tls, mut client) = endpoints(&ca, settings, None);
    let mut hello = ClientHelloReader::default();
    client.write_tls(&mut hello.incoming).unwrap();
    let mut handshake = hello.read(&tls).unwrap().unwrap();
    assert!(!advance(&mut handshake, &mut client));
    // Deliver Certificate and Finished together, so that the server rejects Certificate while Finished is still
    // buffered.
    while client.wants_write() {
        client.write_tls(&mut handshake.incoming).unwrap();
    }
    let error = handshake.advance().unwrap_err();
    assert!(!error.alert.is_empty(), "{:?}", error.reason);
    client.read_tls(&mut &error.alert[..]).unwrap();
    assert!(matches!(client.process_new_packets(), Err(Error::AlertReceived(_))));
}

#[test]
fn truncated_handshake_message_is_rejected() {
    let ca = CertificateAuthority::create("town", 3).unwrap();
    let (tls, mut client) = endpoints(&ca, &[("ssl.cipher.suites", TLS12)], None);
    let mut hello = ClientHelloReader::default();
    client.write_tls(&mut hello.incoming).unwrap();
    let mut handshake = hello.read(&tls).unwrap().unwrap();
    assert!(!advance(&mut handshake, &mut client));
    // Send the start of a long handshake message, followed by a record of another type.
    handshake.incoming.extend_from_slice(&[22, 3, 3, 0, 6, 16, 0, 1, 0, 7, 7]);
    handshake.incoming.extend_from_slice(&[23, 3, 3, 0, 1, 0]);
    assert!(handshake.advance().is_err());
}
