//! Any bytes as a client's certificate chain. Most seeds are certificates that webpki refuses, such as those of X.509 version 1,
//! which `Trust::check_directly` checks instead.

use std::sync::OnceLock;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use security::{ServerTls, TlsSettings};

const AUTHORITY: &str = include_str!("../../security/tests/tls/stores/odd-ca.pem");
/// Each has a key, a certificate, and the intermediate authority if there is one.
const VALID: [&str; 4] = [
    include_str!("../../security/tests/tls/stores/odd-authority.pem"),
    include_str!("../../security/tests/tls/stores/odd-any.pem"),
    include_str!("../../security/tests/tls/stores/odd-chain.pem"),
    include_str!("../../security/tests/tls/stores/odd-old.pem"),
];
/// For servers only, with an unknown critical extension, and of another authority.
const INVALID: [&str; 3] = [
    include_str!("../../security/tests/tls/stores/odd-server.pem"),
    include_str!("../../security/tests/tls/stores/odd-unheard-of.pem"),
    include_str!("../../security/tests/tls/stores/old-client.pem"),
];

/// Chains, the valid ones first. Each certificate follows its length in two bytes.
pub fn seeds() -> Vec<Vec<u8>> {
    let framed = |der: CertificateDer<'_>| [&(der.len() as u16).to_be_bytes(), &der[..]].concat();
    VALID.into_iter().chain(INVALID).map(|pem| certificates(pem).into_iter().flat_map(framed).collect()).collect()
}

/// Returns whether the chain is accepted. The fuzzer cannot sign, so an accepted chain must have the signed content of a valid one.
pub fn check(mut bytes: &[u8]) -> bool {
    let mut chain = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk() {
        let (der, rest) = rest.split_at(rest.len().min(u16::from_be_bytes(*length).into()));
        chain.push(CertificateDer::from(der));
        bytes = rest;
    }
    if listener().check_client_chain(&chain, UnixTime::now()).is_err() {
        return false;
    }
    let has = |der: &[u8], genuine: &[u8]| der.windows(signed(genuine).len()).any(|part| part == signed(genuine));
    let is_presented = |genuine: &[CertificateDer<'_>]| {
        has(&chain[0], &genuine[0]) && genuine[1..].iter().all(|issuer| chain[1..].iter().any(|der| has(der, issuer)))
    };
    // An authority's certificate may stand for itself.
    let mut genuine = VALID.into_iter().chain([AUTHORITY]).map(certificates);
    assert!(genuine.any(|genuine| (0..genuine.len()).any(|start| is_presented(&genuine[start..]))), "a forged chain");
    true
}

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect()
}

/// The `tbsCertificate`.
fn signed(der: &[u8]) -> &[u8] {
    let element = |der: &[u8]| match der[1] {
        0x81 => 3..3 + usize::from(der[2]),
        _ => 4..4 + usize::from(u16::from_be_bytes([der[2], der[3]])),
    };
    let content = &der[element(der)];
    &content[..element(content).end]
}

fn listener() -> &'static ServerTls {
    static LISTENER: OnceLock<ServerTls> = OnceLock::new();
    let get = |key: &str| match key {
        "ssl.keystore.key" => Some(VALID[1].to_owned()),
        "ssl.truststore.certificates" => Some(AUTHORITY.to_owned()),
        "ssl.client.auth" => Some("required".to_owned()),
        _ => None,
    };
    let load = || ServerTls::load(&TlsSettings::of_server(&get)?);
    LISTENER.get_or_init(|| load().expect("the settings are valid"))
}
