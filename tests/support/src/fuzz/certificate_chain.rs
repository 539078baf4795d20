//! Fuzz checks for client certificate chains. Most seeds are certificates that webpki rejects, such as X.509 v1, and
//! that `TrustStore::check_directly` verifies instead.

use std::sync::OnceLock;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use security::{ServerTls, TlsSettings};

const CA_PEM: &str = include_str!("../../../../protocol/security/tests/tls/stores/odd-ca.pem");
/// Each file has a key, a certificate and optionally an intermediate CA.
const VALID: [&str; 4] = [
    include_str!("../../../../protocol/security/tests/tls/stores/odd-authority.pem"),
    include_str!("../../../../protocol/security/tests/tls/stores/odd-any.pem"),
    include_str!("../../../../protocol/security/tests/tls/stores/odd-chain.pem"),
    include_str!("../../../../protocol/security/tests/tls/stores/odd-old.pem"),
];
/// A server-only certificate, one with an unknown critical extension, and one from another CA.
const INVALID: [&str; 3] = [
    include_str!("../../../../protocol/security/tests/tls/stores/odd-server.pem"),
    include_str!("../../../../protocol/security/tests/tls/stores/odd-unheard-of.pem"),
    include_str!("../../../../protocol/security/tests/tls/stores/old-client.pem"),
];

/// Seed chains, valid ones first. Each certificate has a two-byte length prefix.
pub fn seeds() -> Vec<Vec<u8>> {
    let framed = |der: CertificateDer<'_>| [&(der.len() as u16).to_be_bytes(), &der[..]].concat();
    VALID.into_iter().chain(INVALID).map(|pem| certificates(pem).into_iter().flat_map(framed).collect()).collect()
}

/// Returns whether the chain is accepted. The fuzzer cannot forge signatures, so an accepted certificate must have the
/// same signed content as one of the valid certificates.
pub fn check(mut bytes: &[u8]) -> bool {
    let mut chain = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk() {
        let (der, rest) = rest.split_at(rest.len().min(u16::from_be_bytes(*length).into()));
        chain.push(CertificateDer::from(der));
        bytes = rest;
    }
    if server_tls().check_client_chain(&chain, UnixTime::now()).is_err() {
        return false;
    }
    let contains_tbs = |der: &[u8], genuine: &[u8]| {
        der.windows(tbs_certificate(genuine).len()).any(|part| part == tbs_certificate(genuine))
    };
    let is_presented = |genuine: &[CertificateDer<'_>]| {
        contains_tbs(&chain[0], &genuine[0])
            && genuine[1..].iter().all(|issuer| chain[1..].iter().any(|der| contains_tbs(der, issuer)))
    };
    // Accept any suffix of a genuine chain, because a CA certificate may itself be presented as the client certificate.
    let mut genuine = VALID.into_iter().chain([CA_PEM]).map(certificates);
    assert!(genuine.any(|genuine| (0..genuine.len()).any(|start| is_presented(&genuine[start..]))), "a forged chain");
    true
}

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect()
}

/// Returns the signed part of a DER certificate (`tbsCertificate` in RFC 5280).
fn tbs_certificate(der: &[u8]) -> &[u8] {
    let element = |der: &[u8]| match der[1] {
        0x81 => 3..3 + usize::from(der[2]),
        _ => 4..4 + usize::from(u16::from_be_bytes([der[2], der[3]])),
    };
    let content = &der[element(der)];
    &content[..element(content).end]
}

fn server_tls() -> &'static ServerTls {
    static SERVER_TLS: OnceLock<ServerTls> = OnceLock::new();
    let get = |key: &str| match key {
        "ssl.keystore.key" => Some(VALID[1].to_owned()),
        "ssl.truststore.certificates" => Some(CA_PEM.to_owned()),
        "ssl.client.auth" => Some("required".to_owned()),
        _ => None,
    };
    let load = || ServerTls::load(&TlsSettings::for_server(&get)?);
    SERVER_TLS.get_or_init(|| load().expect("the settings are valid"))
}
