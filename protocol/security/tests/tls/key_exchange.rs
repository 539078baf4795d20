//! Tests the choice of key exchange group, which determines the cost of a new connection.

use std::sync::Arc;

use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{CryptoProvider, SupportedKxGroup, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::Acceptor;
use rustls::{ClientConfig, ClientConnection, HandshakeKind, NamedGroup, RootCertStore};
use security::CertificateAuthority;

use super::server;

/// Returns the negotiated group and handshake kind for a client that supports `groups` and sends a key share for the
/// first.
fn negotiate(groups: &[&'static dyn SupportedKxGroup]) -> (NamedGroup, HandshakeKind) {
    let ca = CertificateAuthority::create("ca", 3).unwrap();
    let issued = ca.issue("kafka", &["kafka".into()], 2).unwrap();
    let keystore =
        [("ssl.keystore.certificate.chain", &*issued.certificate_pem), ("ssl.keystore.key", issued.key_pem.reveal())];
    let broker = server(&keystore).unwrap();

    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca.certificate_pem().as_bytes()).unwrap()).unwrap();
    #[allow(deprecated, reason = "as the product does")]
    let provider = CryptoProvider { kx_groups: groups.to_vec(), ..ring::default_provider() };
    let config = ClientConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions().unwrap();
    let config = config.with_root_certificates(roots).with_no_client_auth();
    let mut client = ClientConnection::new(Arc::new(config), ServerName::try_from("kafka").unwrap()).unwrap();

    let mut bytes = Vec::new();
    client.write_tls(&mut bytes).unwrap();
    let mut acceptor = Acceptor::default();
    acceptor.read_tls(&mut &*bytes).unwrap();
    let accepted = acceptor.accept().unwrap().unwrap();
    let config = broker.config_for(&accepted.client_hello());
    let mut broker = accepted.into_connection(config).unwrap();
    for _ in 0..4 {
        super::handshake::transfer(&mut broker, &mut client).unwrap();
        super::handshake::transfer(&mut client, &mut broker).unwrap();
    }
    (broker.negotiated_key_exchange_group().unwrap().name(), broker.handshake_kind().unwrap())
}

#[test]
fn cheapest_group_supported_by_client_is_chosen() {
    // The groups that Java and OpenSSL clients offer.
    assert_eq!(negotiate(&[X25519, SECP256R1, SECP384R1]), (NamedGroup::X25519, HandshakeKind::Full));
    assert_eq!(negotiate(&[SECP256R1, SECP384R1]), (NamedGroup::secp256r1, HandshakeKind::Full));
    // A client whose policy allows only P-384.
    assert_eq!(negotiate(&[SECP384R1]), (NamedGroup::secp384r1, HandshakeKind::Full));
}
